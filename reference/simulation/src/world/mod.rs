//! A world: a cluster, its network and its clients, on one thread in virtual time.
//!
//! A run depends only on its [`Scenario`], never on a clock, a memory address, the order of a hash map or a
//! thread. It has three phases:
//! 1. **Forming**: the nodes start, elect a leader, register; the first topics are created. Nothing breaks yet.
//! 2. **Faults**: the scenario runs for its number of steps. After each step the invariants are checked on what changed.
//! 3. **Settling**: all faults are healed, and the cluster must converge and serve within a time limit.

mod client;
mod event;
mod external_client;
mod fault_free;
mod faults;
mod idempotent;
mod machine;
mod monitor;
mod network;
mod node;
mod observe;
mod recovery_times;
mod settle;

use std::iter::Peekable;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use highwater_core::{Epoch, Instant, NodeId, Offset};
use highwater_lab::network::Network;
use highwater_lab::{Clock, Driver, Holds, Lab};
use highwater_node::Rules;

use crate::history::History;
use crate::ledger::Ledger;
use crate::report::{Counts, Outcome, Place};
use crate::scenario::{Drawing, Scenario, Script, ScriptEntry};
use crate::violation::Check;
use crate::{Invariant, Violation};

use client::Client;
use event::{Event, Message};
pub use monitor::{Moment, Monitor, Snapshot};
pub(crate) use network::Channel;
pub use network::{Delivery, MessageKind};
use node::Running;
pub(crate) use recovery_times::{ClusterRoles, Seen};

/// How long a cluster may take to form, in microseconds.
const FORMING_US: u64 = 60_000_000;
/// How often the world checks whether the cluster has formed or settled.
const LOOK_US: u64 = 20_000;

/// A world.
pub(crate) struct World {
    scenario: Scenario,
    rules: Rules,
    pub(crate) lab: Lab<usize, Event, Violation>,
    /// When the fault phase began.
    faults_from_us: u64,
    /// The epochs of all logs at that time.
    formed_with: Vec<(Epoch, i32)>,
    part: Part,
    network: Network,
    pub(crate) nodes: Vec<Running>,
    clients: Vec<Client>,
    pub(crate) ledger: Ledger,
    history: History,
    source: Peekable<Source>,
    /// The faults and operations so far, for the script.
    done: Vec<ScriptEntry>,
    /// The ledger has applied the committed metadata below this offset.
    applied: Offset,
    settling: settle::Settling,
    counts: Counts,
    /// Whether unclean elections are allowed.
    pub(crate) unclean_allowed: bool,
    /// The client of a stage.
    external_client: external_client::ExternalClient,
    /// Held messages between nodes.
    pub(crate) holds: Holds<Channel, Message>,
    /// Latency measurements, if requested.
    watch: Option<recovery_times::Watch>,
    monitored: Option<monitor::Monitored>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Forming,
    Faults,
    Settling,
    Over,
}

/// The faults and operations to come, in time order.
type Source = Box<dyn Iterator<Item = ScriptEntry> + Send + Sync + UnwindSafe + RefUnwindSafe>;

/// Timers are events here (`set_timer`), so that they keep their order among the other events of an instant.
impl Driver for World {
    type Id = usize;
    type Event = Event;
    type Violation = Violation;

    fn lab(&mut self) -> &mut Lab<usize, Event, Violation> {
        &mut self.lab
    }

    fn receive(&mut self, event: Event) {
        self.trace("", &event);
        let event = match event {
            Event::Message(message) => self.intercept(message).map(Event::Message),
            event => Some(event),
        };
        let result = event.map_or(Ok(()), |event| self.dispatch(event));
        self.lab.report(result);
    }
}

impl World {
    /// Creates a world that has not taken a step yet.
    pub(crate) fn new(scenario: Scenario, rules: Rules, trace: bool) -> Self {
        let (seed, shape) = (scenario.seed, &scenario.shape);
        let ids: Vec<NodeId> = shape.nodes.iter().map(|node| NodeId(node.id)).collect();
        let voters = shape.nodes.iter().enumerate().filter(|(_, node)| node.controller);
        let voters = voters.fold(0, |set, (index, _)| set | 1 << index);
        let mut ledger =
            Ledger::new(ids, voters, shape.topics.min_insync_replicas, shape.topics.eligible_leader_replicas);
        let nodes: Vec<Running> =
            (0..shape.nodes.len()).map(|index| Running::new(&scenario, index)).collect();
        let mut lab = Lab::new(seed);
        for (index, setup) in shape.nodes.iter().enumerate() {
            *lab.clock(index) = Clock::new(setup.clock_offset_us, setup.clock_drift_ppm);
            ledger.nodes[index].directory = nodes[index].config.directory_id;
        }
        if trace {
            lab.story.record();
        }
        let source: Source = match &scenario.script {
            None => Box::new(Drawing::new(seed, shape)),
            Some(script) => Box::new(script.happenings.clone().into_iter()),
        };
        let client = |id| Client::new(id, id < shape.rates.idempotent_clients);
        Self {
            rules,
            lab,
            faults_from_us: 0,
            formed_with: Vec::new(),
            part: Part::Forming,
            network: Network::new(seed, nodes.len(), shape.network.delay_us_min..=shape.network.delay_us_max),
            nodes,
            clients: (0..=shape.rates.clients).map(client).collect(),
            ledger,
            history: History::default(),
            source: source.peekable(),
            done: Vec::new(),
            applied: 0,
            settling: settle::Settling::default(),
            counts: Counts { worlds: 1, ..Counts::default() },
            unclean_allowed: shape.topics.unclean || shape.loss_is_legal,
            external_client: external_client::ExternalClient::default(),
            holds: Holds::default(),
            watch: None,
            monitored: None,
            scenario,
        }
    }

    /// Runs the world to its end, or to the first violation.
    pub(crate) fn run(&mut self) -> Check {
        self.form()?;
        self.run_until(|world| world.part == Part::Over)
    }

    /// Starts the nodes, and runs until the cluster has formed.
    pub(crate) fn form(&mut self) -> Check {
        for node in 0..self.nodes.len() {
            self.lab.schedule(Instant(node as u64 * 700), Event::Start { node });
        }
        self.lab.schedule(Instant(LOOK_US), Event::Look);
        self.run_until(|world| world.part != Part::Forming)
    }

    /// Handles queued events for `micros` microseconds, or until `done` holds.
    pub(crate) fn wait(&mut self, micros: u64, done: impl Fn(&World) -> bool) -> Check {
        self.pass_until(Duration::from_micros(micros), done);
        self.lab.check()
    }

    /// The index of the node with this `node.id`.
    pub(crate) fn index(&self, id: i32) -> Option<usize> {
        self.ledger.node(NodeId(id))
    }

    /// Takes steps until `done` holds.
    fn run_until(&mut self, done: impl Fn(&World) -> bool) -> Check {
        while !done(self) {
            self.part_ends()?;
            if let Some((at_us, entry)) = self.next_script_entry() {
                self.lab.now.0 = self.lab.now.0.max(at_us);
                self.receive(Event::Happens(Box::new(entry)));
            } else if !self.step() {
                break;
            }
            self.lab.check()?;
        }
        Ok(())
    }

    /// The scenario's next fault or operation, unless a queued event is earlier.
    fn next_script_entry(&mut self) -> Option<(u64, ScriptEntry)> {
        if self.part != Part::Faults {
            return None;
        }
        let at_us = self.faults_from_us + self.source.peek()?.at_us;
        if self.lab.queue.next_at().is_some_and(|queued| queued.0 < at_us) {
            return None;
        }
        Some((at_us, self.source.next()?))
    }

    fn part_ends(&mut self) -> Check {
        let limits = &self.scenario.shape.limits;
        let has_passed = |time_us| self.lab.now.0 >= self.faults_from_us + time_us;
        match self.part {
            Part::Forming if self.lab.now.0 > FORMING_US => Invariant::Liveness.fails(
                "a cluster that did not form, although no fault occurred",
                format!("a leader, all brokers and all topics within {} s", FORMING_US / 1_000_000),
            ),
            Part::Faults if self.counts.steps >= limits.steps || limits.time_us.is_some_and(has_passed) => {
                self.settle()
            }
            _ => Ok(()),
        }
    }

    /// Begins the fault phase.
    fn formed(&mut self) {
        self.part = Part::Faults;
        self.faults_from_us = self.lab.now.0;
        self.formed_with = self.epochs();
        self.begin_message_faults();
        self.note(|| "the cluster has formed; faults begin".to_owned());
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

    /// The outcome of the run.
    pub(crate) fn outcome(&mut self, result: Check) -> Outcome {
        let script = match &self.scenario.script {
            Some(script) => script.clone(),
            None => Script { happenings: self.done.clone(), mischief: self.drawn_message_faults() },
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
            place: Place { step: self.counts.events, time_us: self.lab.now.0 },
            violation: result.err(),
            script,
            counts: self.counts.clone(),
            trace: self.lab.story.is_recording().then(|| self.lab.story.take()),
        }
    }
}
