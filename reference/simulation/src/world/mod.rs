//! A world: a cluster, its network and its clients, on one thread in virtual time.
//!
//! A run depends only on its [`Scenario`], never on a clock, a memory address, the order of a hash map or a
//! thread. It has three phases:
//! 1. **Forming**: the nodes start, elect a leader, register; the first topics are created. Nothing breaks yet.
//! 2. **Faults**: the scenario runs for its number of steps. After each step the invariants are checked on what changed.
//! 3. **Settling**: all faults are healed, and the cluster must converge and serve within a time limit.

mod calm;
mod client;
mod event;
mod faults;
mod idempotent;
mod monitor;
mod node;
mod observe;
mod pace;
mod post;
mod settle;
mod stage;

use highwater_core::{Epoch, Instant, NodeId, Offset};
use highwater_lab::{Driver, Lab};
use highwater_node::Rules;

use crate::ledger::Ledger;
use crate::network::Network;
use crate::report::{Counts, Outcome, Place};
use crate::scenario::{Drawing, Happening, Scenario, Script, What};
use crate::{Invariant, Violation};

use client::Client;
use event::Event;
pub use monitor::{Moment, Monitor, Snapshot};
use node::Running;
pub(crate) use pace::{Seen, Standing};
pub(crate) use post::Way;
pub use post::{Delivery, Letter};

/// How long a cluster may take to form, in microseconds.
const FORMING_US: u64 = 60_000_000;
/// How often the world checks whether the cluster has formed or settled.
const LOOK_US: u64 = 20_000;

/// A world.
pub(crate) struct World {
    scenario: Scenario,
    rules: Rules,
    lab: Lab<usize, Event, Violation>,
    /// When the fault phase began.
    faults_from_us: u64,
    /// The epochs of all logs at that time.
    formed_with: Vec<(Epoch, i32)>,
    part: Part,
    network: Network,
    nodes: Vec<Running>,
    clients: Vec<Client>,
    ledger: Ledger,
    history: crate::history::History,
    source: Source,
    /// The faults and operations so far, for the script.
    done: Vec<Happening>,
    /// The ledger has applied the committed metadata below this offset.
    applied: Offset,
    settling: settle::Settling,
    counts: Counts,
    /// Whether unclean elections are allowed.
    unclean_allowed: bool,
    /// The client of a stage.
    guest: stage::Guest,
    /// Events for nodes that are paused until they are resumed.
    held: Vec<Event>,
    /// Held messages between nodes.
    post: post::Post,
    /// Latency measurements, if requested.
    watch: Option<pace::Watch>,
    monitored: Option<monitor::Monitored>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Forming,
    Faults,
    Settling,
    Over,
}

/// Where faults and operations come from.
enum Source {
    Drawn(Box<std::iter::Peekable<Drawing>>),
    Written(std::iter::Peekable<std::vec::IntoIter<Happening>>),
    Dry,
}

impl Source {
    fn next_at(&mut self) -> Option<u64> {
        match self {
            Source::Drawn(drawing) => drawing.peek().map(|happening| happening.at_us),
            Source::Written(written) => written.peek().map(|happening| happening.at_us),
            Source::Dry => None,
        }
    }

    fn take(&mut self) -> Option<Happening> {
        match self {
            Source::Drawn(drawing) => drawing.next(),
            Source::Written(written) => written.next(),
            Source::Dry => None,
        }
    }
}

impl Driver for World {
    type Id = usize;
    type Event = Event;
    type Violation = Violation;

    fn lab(&mut self) -> &mut Lab<usize, Event, Violation> {
        &mut self.lab
    }

    fn receive(&mut self, event: Event) {
        let result = self.handle(event);
        self.lab.report(result);
    }

    /// Timers are events here (`set_timer`), because each node has its own clock.
    fn deadline(&self, _node: usize) -> Option<Instant> {
        None
    }

    fn wake(&mut self, _node: usize) {}
}

impl World {
    /// Creates a world that has not taken a step yet.
    pub(crate) fn new(scenario: Scenario, rules: Rules, trace: bool) -> Self {
        let shape = &scenario.shape;
        let ids: Vec<NodeId> = shape.nodes.iter().map(|node| NodeId(node.id)).collect();
        let voters = shape.nodes.iter().enumerate().filter(|(_, node)| node.controller);
        let voters = voters.fold(0, |set, (index, _)| set | 1 << index);
        let ledger =
            Ledger::new(ids, voters, shape.topics.min_insync_replicas, shape.topics.eligible_leader_replicas);
        let network =
            Network::new(scenario.seed, shape, scenario.script.as_ref().map(|script| &script.mischief[..]));
        let source = match &scenario.script {
            None => Source::Drawn(Box::new(Drawing::new(scenario.seed, shape).peekable())),
            Some(script) => Source::Written(script.happenings.clone().into_iter().peekable()),
        };
        let clients = (0..=shape.rates.clients)
            .map(|id| Client::new(id, id < shape.rates.idempotent_clients))
            .collect();
        let unclean_allowed = shape.topics.unclean || shape.loss_is_legal;
        let mut world = Self {
            rules,
            lab: Lab::new(scenario.seed),
            faults_from_us: 0,
            formed_with: Vec::new(),
            part: Part::Forming,
            network,
            nodes: Vec::new(),
            clients,
            ledger,
            history: crate::history::History::default(),
            source,
            done: Vec::new(),
            applied: 0,
            settling: settle::Settling::default(),
            counts: Counts::default(),
            unclean_allowed,
            guest: stage::Guest::default(),
            held: Vec::new(),
            post: post::Post::default(),
            watch: None,
            monitored: None,
            scenario,
        };
        if trace {
            world.lab.story.record();
        }
        world.nodes =
            (0..world.scenario.shape.nodes.len()).map(|index| Running::new(&world.scenario, index)).collect();
        for (member, running) in world.ledger.nodes.iter_mut().zip(&world.nodes) {
            member.directory = running.directory();
        }
        world
    }

    /// Runs the world to its end, or to the first violation.
    pub(crate) fn run(&mut self) -> Result<(), Violation> {
        self.open();
        self.run_until(|world| world.part == Part::Over)
    }

    /// Schedules the start of the nodes.
    fn open(&mut self) {
        self.counts.worlds = 1;
        for node in 0..self.nodes.len() {
            self.lab.schedule(Instant(node as u64 * 700), Event::Start { node });
        }
        self.lab.schedule(Instant(LOOK_US), Event::Look);
    }

    /// Takes steps until `done` holds.
    fn run_until(&mut self, done: impl Fn(&World) -> bool) -> Result<(), Violation> {
        while !done(self) {
            self.part_ends()?;
            if let Some((at_us, happening)) = self.next_happening() {
                self.lab.now.0 = self.lab.now.0.max(at_us);
                self.receive(Event::Happens(Box::new(happening)));
            } else if !self.step() {
                break;
            }
            self.lab.check()?;
        }
        Ok(())
    }

    /// The scenario's next fault or operation, unless a queued event is earlier.
    fn next_happening(&mut self) -> Option<(u64, Happening)> {
        if self.part != Part::Faults {
            return None;
        }
        let at_us = self.faults_from_us + self.source.next_at()?;
        if self.lab.queue.next_at().is_some_and(|queued| queued.0 < at_us) {
            return None;
        }
        Some((at_us, self.source.take()?))
    }

    fn part_ends(&mut self) -> Result<(), Violation> {
        match self.part {
            Part::Forming if self.lab.now.0 > FORMING_US => Err(Violation::new(
                Invariant::Liveness,
                "a cluster that did not form, although no fault occurred",
                format!("a leader, all brokers and all topics within {} s", FORMING_US / 1_000_000),
            )),
            Part::Faults => {
                let limits = &self.scenario.shape.limits;
                let late =
                    limits.time_us.is_some_and(|time_us| self.lab.now.0 >= self.faults_from_us + time_us);
                if self.counts.steps >= limits.steps || late {
                    self.settle()?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Begins the fault phase.
    fn formed(&mut self) {
        self.part = Part::Faults;
        self.faults_from_us = self.lab.now.0;
        self.formed_with = self.epochs();
        self.network.unleash();
        self.note(|| "the cluster has formed; faults begin".to_owned());
    }

    fn handle(&mut self, event: Event) -> Result<(), Violation> {
        if self.lab.story.is_recording() && event.is_told() {
            let told = self.told(&event);
            self.note(|| told);
        }
        match event {
            Event::Look => self.look(),
            Event::Happens(happening) => {
                self.count();
                self.done.push((*happening).clone());
                match happening.what {
                    What::Fault(fault) => self.fault(fault),
                    What::Operation { client, wants } => self.operate(client, wants),
                }
            }
            event => self.happen(event),
        }
    }

    /// Counts an event.
    fn count(&mut self) {
        self.counts.events += 1;
        if self.part == Part::Faults {
            self.counts.steps += 1;
        }
    }

    /// Adds a line to the trace.
    fn note(&mut self, line: impl FnOnce() -> String) {
        let (step, now_us) = (self.counts.events, self.lab.now.0);
        self.lab.story.tell(|| format!("{step:>7} {:>6}.{:03} ms  {}", now_us / 1000, now_us % 1000, line()));
    }

    /// The current step and time.
    pub(crate) fn place(&self) -> Place {
        Place { step: self.counts.events, time_us: self.lab.now.0 }
    }

    /// The outcome of the run.
    pub(crate) fn outcome(&mut self, result: Result<(), Violation>) -> Outcome {
        let mischief = self.network.drawn().to_vec();
        let script = match &self.scenario.script {
            Some(script) => script.clone(),
            None => Script { happenings: self.done.clone(), mischief },
        };
        self.counts.acknowledged = self.history.acknowledged;
        self.counts.read = self.history.records_read;
        self.counts.time_us = self.lab.now.0;
        self.counts.forsaken = self.ledger.forsaken;
        for why in self.ledger.logs.iter().filter_map(|log| log.tainted) {
            *self.counts.tainted.entry(why).or_default() += 1;
        }
        self.counts.profiles.insert(self.scenario.shape.profile.clone(), 1);
        Outcome {
            scenario: self.scenario.clone(),
            place: self.place(),
            violation: result.err(),
            script,
            counts: self.counts.clone(),
            trace: self.lab.story.is_recording().then(|| self.lab.story.take()),
        }
    }
}
