//! Plays `judge: invariants` scenarios one step at a time, for both `replay` and the search.
//!
//! Any list of steps passes on a correct system, because steps that are impossible or exceed the faults that
//! Zab tolerates are skipped.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Player, View};
use crate::play::environment::HasEnvironment;
use crate::play::held_messages::HoldsMessages;
use crate::play::{Act, BEGINNING, End, OnlineRun, Played, Scene, Verdict, caught, open, verdict};
use crate::scenario::{
    Client, ClientAction, ClientMessage, Expectation, Kind, Line, Member, MessageSelector, NodeRef, Role,
    Scenario, Step,
};
use crate::targets::ensemble::{Peer, Transition};
use crate::targets::{Builder, Fault, System};

/// How long a step waits for a response, and how much time passes after it.
const SIMULATED: (Duration, Duration) = (Duration::from_millis(60), Duration::from_millis(20));
const REAL: (Duration, Duration) = (Duration::from_secs(3), Duration::from_millis(100));
/// Maximum number of pauses spent waiting for a message that is to be held.
const PAUSES_MAX: usize = 30;

/// A run in progress.
pub(crate) struct Schedule {
    pub(super) player: Player,
    observers: Vec<Member>,
    /// Whether every step gets a scene. A search records only those that it takes in real time.
    records: bool,
    restarted: BTreeSet<Member>,
    pub(super) isolated: BTreeSet<Client>,
    pub(super) letters: Vec<ClientMessage>,
    /// Messages named by `hold` and not yet released. Some may have been lost with their connection.
    pub(crate) selectors: Vec<MessageSelector>,
    /// The view after the last step.
    pub(crate) view: View,
    /// The acts of the last step.
    pub(crate) acts: Vec<Act>,
    pub(crate) transitions: Vec<Transition>,
    /// The steps that had an effect, even if only that time passed.
    pub(crate) taken: Vec<Step>,
    pub(crate) verdict: Verdict,
}

pub(super) fn play(system: Box<dyn System>, scenario: &Scenario) -> Played {
    let mut schedule = Schedule::new(system, scenario, true);
    scenario.steps.iter().for_each(|line| schedule.take(line));
    schedule.finish();
    OnlineRun { played: schedule.player.environment.played(schedule.verdict), taken: schedule.taken }.judged()
}

impl Schedule {
    /// Starts a system that meets the scenario's needs, without playing any steps.
    pub(crate) fn open(scenario: &Scenario, builder: &mut dyn Builder, seed: u64) -> Result<Self, Verdict> {
        Ok(Self::new(open(scenario, builder, seed)?, scenario, false))
    }

    fn new(mut system: Box<dyn System>, head: &Scenario, records: bool) -> Self {
        if let Some(servers) = system.servers() {
            servers.audit();
        }
        let mut schedule = Self {
            player: Player::new(system, head),
            observers: head.observers.clone(),
            records,
            restarted: BTreeSet::new(),
            isolated: BTreeSet::new(),
            letters: Vec::new(),
            selectors: Vec::new(),
            view: View::default(),
            acts: Vec::new(),
            transitions: Vec::new(),
            taken: Vec::new(),
            verdict: Verdict::Pass,
        };
        schedule.player.write_timeout = Some(schedule.pace().0);
        schedule.phase(BEGINNING, |_| Ok(()));
        if schedule.verdict == Verdict::Pass {
            schedule.player.environment.scenes.clear();
        }
        schedule
    }

    pub(super) fn pace(&self) -> (Duration, Duration) {
        if self.player.is_simulated { SIMULATED } else { REAL }
    }

    /// Takes a step, unless the run has already failed.
    pub(crate) fn take(&mut self, line: &Line) {
        self.judged(line, |schedule| {
            let step = &line.step;
            if let Some(why) = schedule.obstacle(step) {
                schedule.player.environment.acts.push(Act::PassedOver(why.to_owned()));
                return Ok(());
            }
            schedule.taken.push(step.clone());
            let why = match schedule.perform(step) {
                Err(end) if matches!(step, Step::Expect(_)) => return Err(end),
                Err(end) => end.reason_to_skip()?,
                Ok(()) => return Ok(()),
            };
            schedule.player.environment.acts.push(Act::PassedOver(why));
            Ok(())
        });
    }

    /// Takes the recorded scenes, if the run has failed.
    pub(crate) fn scenes_of_failure(&mut self) -> Vec<Scene> {
        self.player.environment.scenes_of_failure(&self.verdict)
    }

    /// Repairs all faults and requires progress.
    pub(crate) fn finish(&mut self) {
        self.phase("in the end all is healed, and the service recovers", Self::recover);
    }

    /// Runs a phase that has no line in the scenario.
    fn phase(&mut self, name: &str, act: impl FnOnce(&mut Self) -> Result<(), End>) {
        if self.verdict != Verdict::Pass {
            return;
        }
        self.judged(&Line { line: 0, step: Step::Heal { node: None } }, act);
        self.verdict = self.player.environment.during(name, self.verdict.clone());
    }

    fn judged(&mut self, line: &Line, act: impl FnOnce(&mut Self) -> Result<(), End>) {
        if self.verdict != Verdict::Pass {
            return;
        }
        self.transitions.clear();
        let taken = self.taken.len();
        let result = caught(|| {
            let result = act(self);
            let looked = if matches!(line.step, Step::Hold(_)) { Ok(()) } else { self.look() };
            result.and(looked)
        });
        if let Err(end) = result.flatten() {
            self.verdict = verdict(line, end);
        }
        self.acts = std::mem::take(&mut self.player.environment.acts);
        let matters = self.taken.len() > taken || self.verdict != Verdict::Pass;
        if self.records || !self.player.is_simulated && matters {
            let scene = self.player.environment.scene(&line.step);
            (scene.acts, scene.ensemble) = (self.acts.clone(), Some(self.view.clone()));
        }
    }

    fn look(&mut self) -> Result<(), End> {
        if let Some(servers) = self.player.environment.system.servers() {
            self.transitions.append(&mut servers.transitions());
        }
        self.view = self.player.view()?;
        let view = &self.view;
        self.restarted.retain(|node| !view.serves(*node));
        self.restarted.extend(&view.down);
        self.player.judge(view)?;
        Ok(self.player.environment.system.self_check()?)
    }

    /// Returns the reason to skip a step without trying it, if any.
    fn obstacle(&self, step: &Step) -> Option<&'static str> {
        let environment = &self.player.environment;
        let is_down = |who: &NodeRef| who.member().is_some_and(|node| environment.down.contains(&node));
        let is_candidate = |client| self.player.candidates.contains_key(client);
        let is_hindered = |client: &Client| {
            self.isolated.contains(client) || self.letters.iter().any(|message| message.client == *client)
        };
        Some(match step {
            Step::Kill { node } | Step::Crash { node } | Step::Stop { node } | Step::Pause { node }
                if is_down(node) =>
            {
                "the server is down"
            }
            Step::Start { node: NodeRef::Node(node) } if !environment.down.contains(node) => {
                "the server is up"
            }
            Step::Resume { node: NodeRef::Node(node) } if !environment.paused.contains(node) => {
                "the server is not paused"
            }
            Step::Wipe { node } if !node.member().is_some_and(|node| self.observers.contains(&node)) => {
                "Zab is not safe if a voter loses its disk"
            }
            Step::Hold(MessageSelector { kind: Kind::Flush, .. }) if !self.player.is_simulated => {
                "the flushes of real servers cannot be held"
            }
            Step::Drop(MessageSelector { kind: Kind::Flush, .. }) => "a flush is lost only with its machine",
            Step::Deliver(selector) | Step::Drop(selector) if !self.selectors.contains(selector) => {
                "no such message was held"
            }
            Step::Client(ClientAction::Deliver(message) | ClientAction::Drop(message))
                if !self.letters.contains(message) =>
            {
                "no such message was held"
            }
            Step::Client(ClientAction::Offer { client } | ClientAction::Connect { client, .. })
                if is_candidate(client) =>
            {
                "it is a candidate already"
            }
            Step::Client(ClientAction::Resign { client }) if !is_candidate(client) || is_hindered(client) => {
                "it is not a candidate that reaches the service"
            }
            _ => return None,
        })
    }

    fn perform(&mut self, step: &Step) -> Result<(), End> {
        let (write_timeout, pause) = self.pace();
        match step {
            // A server never pings itself, so this only lets time pass.
            Step::Expect(Expectation::NotHeld {
                post: MessageSelector { kind: Kind::Ping, from, to },
                for_seconds: Some(seconds),
            }) if from == to => {
                return Ok(self.player.environment.clock()?.pass(Duration::from_secs((*seconds).into()))?);
            }
            Step::Expect(_) => return self.player.perform(step),
            Step::Deliver(selector) | Step::Drop(selector) => self.await_held(selector)?,
            _ => {}
        }
        let transition = match step {
            Step::Deliver(selector) if selector.kind != Kind::Notification => self
                .peer(selector.from)
                .zip(self.peer(selector.to))
                .map(|(from, to)| Transition::of_packet(selector.kind, &from, &to)),
            Step::ForgeNotification(notification) => self
                .peer(notification.to)
                .map(|to| Transition::of_notice(&super::steps::notice(notification, &to.zab), &to)),
            _ => None,
        };
        let within = std::mem::replace(&mut self.player.environment.within, write_timeout);
        let result = self.player.perform(step);
        self.player.environment.within = within;
        result?;
        self.transitions.extend(transition);
        match step {
            Step::Hold(selector) => self.selectors.push(*selector),
            Step::Deliver(selector) | Step::Drop(selector) => remove_one(&mut self.selectors, selector),
            Step::Client(ClientAction::Hold(message)) => self.letters.push(*message),
            Step::Client(ClientAction::Deliver(message) | ClientAction::Drop(message)) => {
                remove_one(&mut self.letters, message)
            }
            Step::Isolate { node: NodeRef::Client(client) } => _ = self.isolated.insert(*client),
            Step::Heal { node: Some(NodeRef::Client(client)) } => _ = self.isolated.remove(client),
            _ => {}
        }
        // These take no time, so that several can happen at the same instant.
        let is_instant = matches!(
            step,
            Step::Hold(_)
                | Step::Crash { .. }
                | Step::Wipe { .. }
                | Step::Pause { .. }
                | Step::Cut { .. }
                | Step::Isolate { .. }
                | Step::Kill { node: NodeRef::Client(_) }
                | Step::Client(ClientAction::Hold(_) | ClientAction::Change(_))
        );
        if is_instant { Ok(()) } else { Ok(self.player.environment.clock()?.pass(pause)?) }
    }

    fn await_held(&mut self, selector: &MessageSelector) -> Result<(), End> {
        let (pause, mut pauses) = (self.pace().1, 0);
        while pauses < PAUSES_MAX && self.player.letters()?.held(selector)? == 0 {
            self.player.environment().clock()?.pass(pause)?;
            pauses += 1;
        }
        if pauses > 0 { self.look() } else { Ok(()) }
    }

    /// Returns the currently held messages. If the target cannot report them, the run fails.
    pub(crate) fn held(&mut self) -> Vec<MessageSelector> {
        self.try_held().unwrap_or_else(|fault| {
            self.phase("looking for held messages", |_| Err(fault.into()));
            Vec::new()
        })
    }

    pub(super) fn try_held(&mut self) -> Result<Vec<MessageSelector>, Fault> {
        let mut held = Vec::new();
        for selector in &self.selectors {
            if !held.contains(selector) && self.player.letters()?.held(selector)? > 0 {
                held.push(*selector);
            }
        }
        Ok(held)
    }

    /// Returns a running server's state, if the target reports its epochs.
    pub(crate) fn peer(&self, node: Member) -> Option<Peer> {
        let (observes, restarted) = (self.observers.contains(&node), self.restarted.contains(&node));
        let (zab, serves) = (*self.view.zab.get(&node)?, self.view.serves(node));
        Some(Peer { node, zab, serves, observes, restarted })
    }
}

impl View {
    pub(crate) fn role(&self, node: Member) -> Option<Role> {
        self.servers.get(&node)?.map(|server| server.role)
    }

    pub(crate) fn serves(&self, node: Member) -> bool {
        matches!(self.role(node), Some(Role::Leader | Role::Follower | Role::Observer))
    }
}

pub(super) fn remove_one<T: PartialEq>(list: &mut Vec<T>, item: &T) {
    if let Some(at) = list.iter().position(|other| other == item) {
        list.remove(at);
    }
}
