//! Random schedules: any enabled action may come next, and the properties must hold after every step.

use std::time::Duration;

use highwater_core::partition::{Acks, PartitionFetch, Role, Rules, Timer};
use highwater_core::{NO_EPOCH, Offset};
use highwater_lab::{Cluster, Driver};
use proptest::prelude::*;

use crate::partition::invariants;
use crate::partition::show;
use crate::partition::world::{Message, Settings, World};

/// What a run may do.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    pub(crate) settings: Settings,
    pub(crate) records: usize,
    pub(crate) messages: usize,
    /// Changes of leader or ISR by the controller.
    pub(crate) changes: usize,
    pub(crate) crashes: usize,
    pub(crate) unclean_elections: bool,
    /// Whether timers fire by the clock. Otherwise they fire at any step.
    pub(crate) timed: bool,
    /// Replicas delete old records.
    pub(crate) retention: bool,
}

/// Something that may happen.
#[derive(Debug, Clone, Copy)]
enum Action {
    Produce { index: usize, acks: Acks },
    Fetch { index: usize },
    Deliver { slot: usize },
    Lose { slot: usize },
    Duplicate { slot: usize },
    LoseDecision { slot: usize },
    Learn { index: usize, change: usize },
    Expire { index: usize, timer: Timer },
    Elapse { millis: u64 },
    Fence { index: usize, unfence: bool },
    Unfence { index: usize },
    Elect { index: usize },
    ShutDown { index: usize },
    Crash { index: usize, keep: Offset },
    Restart { index: usize },
    Retain { index: usize, from: Offset },
}

/// A run in progress.
pub(crate) struct Run {
    pub(crate) world: World,
    limits: Limits,
    taste: u32,
    produced: usize,
    crashes: usize,
}

impl Limits {
    pub(crate) fn new(replicas: usize, min_isr: usize, rules: Rules) -> Self {
        let settings = Settings { replicas, min_isr, wait_for_joining: false, answer_max: 1, rules };
        Self {
            settings,
            records: 4,
            messages: 4,
            changes: 12,
            crashes: 2,
            unclean_elections: false,
            timed: false,
            retention: false,
        }
    }
}

impl Run {
    pub(crate) fn new(limits: Limits, taste: u32) -> Self {
        Self { world: World::new(limits.settings.clone()), limits, taste, produced: 0, crashes: 0 }
    }

    /// Swarm testing: the seed switches some kinds of action off and weights others. Rare bugs show in
    /// runs that leave out most actions.
    fn weight(&self, action: &Action) -> u32 {
        let tastes = |bit: u32| u32::from(self.taste >> bit & 1 == 1);
        match action {
            Action::Deliver { .. } => [1, 3, 3, 6][(self.taste & 3) as usize],
            Action::Fetch { .. } | Action::Restart { .. } => 3,
            Action::Learn { .. } | Action::Unfence { .. } | Action::Elect { .. } => 2,
            Action::Produce { .. } | Action::Elapse { .. } | Action::Retain { .. } => 1,
            Action::Lose { .. } => tastes(2),
            Action::Duplicate { .. } => tastes(3),
            Action::LoseDecision { .. } => tastes(4),
            Action::Expire { .. } => tastes(5),
            Action::Fence { .. } => 1 + tastes(6),
            Action::ShutDown { .. } => tastes(7),
            Action::Crash { .. } => tastes(8),
        }
    }

    fn actions(&self) -> Vec<Action> {
        let mut actions = Vec::new();
        for index in 0..self.world.brokers.len() {
            self.actions_of_broker(index, &mut actions);
            self.actions_of_controller(index, &mut actions);
        }
        for (slot, message) in self.world.lab.queue.iter().enumerate() {
            actions.push(Action::Deliver { slot });
            actions.push(Action::Lose { slot });
            if self.world.lab.queue.len() < self.limits.messages {
                actions.push(Action::Duplicate { slot });
            }
            if matches!(message, Message::Alter { .. }) {
                actions.push(Action::LoseDecision { slot });
            }
        }
        if self.limits.timed {
            actions.extend([1, 10, 60].map(|millis| Action::Elapse { millis }));
        }
        actions
    }

    fn actions_of_broker(&self, index: usize, actions: &mut Vec<Action>) {
        let broker = &self.world.brokers[index];
        let Some(core) = &broker.host.core else { return };
        if core.role() == Role::Leader && self.produced < self.limits.records {
            let acks = if self.produced % 4 == 3 { Acks::Leader } else { Acks::All };
            actions.push(Action::Produce { index, acks });
        }
        if core.position().is_some() && self.world.lab.queue.len() < self.limits.messages {
            actions.push(Action::Fetch { index });
        }
        if self.limits.retention && core.high_watermark() > broker.host.start {
            actions.push(Action::Retain { index, from: core.high_watermark() });
        }
        let newest = self.world.controller.newest();
        if broker.known < newest {
            actions.push(Action::Learn { index, change: newest });
            actions.push(Action::Learn { index, change: broker.known + 1 });
        }
        if !self.limits.timed {
            actions.extend(core.timers().map(|timer| Action::Expire { index, timer }));
        }
        if self.crashes < self.limits.crashes {
            actions.push(Action::ShutDown { index });
            // At any time, fewer than min.insync.replicas replicas have lost data. See `specs/isr.md`.
            let others = self.world.brokers.iter().filter(|other| other.unclean && other.id != broker.id);
            if others.count() + 1 < self.world.settings.min_isr {
                actions.push(Action::Crash { index, keep: broker.host.end() });
                actions.push(Action::Crash { index, keep: broker.host.end() / 2 });
                actions.push(Action::Crash { index, keep: 0 });
            }
        }
    }

    fn actions_of_controller(&self, index: usize, actions: &mut Vec<Action>) {
        let broker = &self.world.brokers[index];
        let controller = &self.world.controller;
        let fenced = controller.broker(broker.id).fenced;
        if fenced && broker.host.core.is_some() {
            actions.push(Action::Unfence { index });
        }
        if fenced && broker.host.core.is_none() {
            actions.push(Action::Restart { index });
        }
        if controller.state.partition_epoch as usize >= self.limits.changes {
            return;
        }
        if !fenced {
            actions.push(Action::Fence { index, unfence: broker.host.core.is_some() });
            let clean = controller.candidates();
            let unclean = self.limits.unclean_elections && controller.state.leader.is_none();
            let may_lead = clean.contains(&broker.id) || unclean && clean.is_empty();
            if may_lead && controller.state.leader != Some(broker.id) {
                actions.push(Action::Elect { index });
            }
        }
    }

    /// Takes the enabled action that `choice` selects.
    pub(crate) fn step(&mut self, choice: u32) {
        let actions = self.actions();
        let total: u32 = actions.iter().map(|action| self.weight(action)).sum();
        let mut left = choice.checked_rem(total).unwrap_or(0);
        let chosen = actions.iter().find(|action| {
            let weight = self.weight(action);
            let chosen = left < weight;
            left = left.saturating_sub(weight);
            chosen
        });
        let Some(&action) = chosen else { return };
        self.world.lab.story.tell(|| format!("> {action:?}"));
        self.act(action);
        self.world.note_recovered();
        for index in 0..self.world.brokers.len() {
            self.read_all(index);
        }
    }

    fn act(&mut self, action: Action) {
        let world = &mut self.world;
        match action {
            Action::Produce { index, acks } => {
                let value = char::from_u32('a' as u32 + self.produced as u32).expect("few records");
                if world.produce(index, &[value], acks, Duration::from_millis(50)).is_ok() {
                    self.produced += 1;
                }
            }
            Action::Fetch { index } => {
                world.fetch(index);
            }
            Action::Deliver { slot } => world.deliver(slot),
            Action::Lose { slot } => {
                // A leader that waits for an AlterPartition response notices the broken connection.
                match world.lab.queue.remove(slot) {
                    Message::Alter { request } => world.decided(request, None),
                    Message::Altered { request: requested, .. } => world.decided(requested, None),
                    _ => {}
                }
            }
            Action::Duplicate { slot } => {
                let message = world.lab.queue[slot].clone();
                world.lab.send(message);
            }
            Action::LoseDecision { slot } => {
                if let Message::Alter { request } = world.lab.queue.remove(slot) {
                    let _ = world.controller.alter(&request);
                    world.decided(request, None);
                }
            }
            Action::Learn { index, change } => world.learn(index, change),
            Action::Expire { index, timer } => world.expire(index, timer),
            Action::Elapse { millis } => world.elapse(Duration::from_millis(millis)),
            Action::Fence { index, unfence } => {
                let id = world.brokers[index].id;
                world.controller.fence(id);
                if unfence {
                    world.controller.unfence(id);
                }
            }
            Action::Unfence { index } => world.controller.unfence(world.brokers[index].id),
            Action::Elect { index } => world.controller.elect(world.brokers[index].id),
            Action::ShutDown { index } => {
                self.crashes += 1;
                world.host_mut(index).shut_down();
            }
            Action::Crash { index, keep } => {
                self.crashes += 1;
                world.crash(index, keep);
            }
            Action::Restart { index } => world.restart(index),
            Action::Retain { index, from } => world.act(index, &[], |core, _| core.forget_before(from)),
        }
    }

    /// A consumer reads everything it is allowed to, on a leader or a follower.
    fn read_all(&mut self, index: usize) {
        let Some(core) = &self.world.brokers[index].host.core else { return };
        let offset = core.log().start();
        let fetch = PartitionFetch { leader_epoch: NO_EPOCH, offset, last_epoch: NO_EPOCH };
        if core.role() != Role::Unassigned {
            self.world.consume(index, &fetch);
        }
    }

    /// Stops all faults: brokers restart, messages and metadata arrive, and a leader is elected.
    fn stop_faults(&mut self) {
        let world = &mut self.world;
        for index in 0..world.brokers.len() {
            let id = world.brokers[index].id;
            if world.brokers[index].host.core.is_none() {
                if !world.controller.broker(id).fenced {
                    world.controller.fence(id);
                }
                world.restart(index);
            } else if world.controller.broker(id).fenced {
                world.controller.unfence(id);
            }
        }
        for _ in 0..40 {
            if world.controller.state.leader.is_none() {
                let candidate = world.controller.candidates().first().copied();
                world.controller.elect(candidate.expect("somebody may lead"));
            }
            let newest = world.controller.newest();
            for index in 0..world.brokers.len() {
                world.learn(index, newest);
                world.fetch(index);
            }
            world.deliver_all();
            world.note_recovered();
            world.elapse(Duration::from_millis(10));
        }
    }

    /// Whether there is one leader, every broker is in the ISR, and all logs are equal and fully committed.
    fn has_converged(&self) -> bool {
        let world = &self.world;
        invariants::true_leader(world).is_some_and(|leader| {
            let is_same =
                |broker: &crate::partition::world::Broker| {
                    broker.host.records.ends_with(
                        leader.host.slice(leader.host.start.max(broker.host.start), leader.host.end()),
                    ) && broker.high_watermark == broker.host.end()
                };
            world
                .brokers
                .iter()
                .all(|broker| world.controller.state.isr.contains(&broker.id) && is_same(broker))
                && leader.host.core.as_ref().is_some_and(|core| core.isr().len() == world.brokers.len())
        })
    }

    pub(crate) fn broken(&self) -> Vec<&'static str> {
        let mut broken = invariants::broken(&self.world);
        if self.limits.unclean_elections {
            broken.retain(|property| invariants::UNDER_UNCLEAN_ELECTION.contains(property));
        }
        broken
    }
}

/// Runs until the choices are used up. If a property is violated, returns it with a trace of the run.
pub(crate) fn run(limits: &Limits, taste: u32, choices: &[u32]) -> Result<Run, String> {
    let mut run = Run::new(limits.clone(), taste);
    for (step, choice) in choices.iter().enumerate() {
        run.step(*choice);
        let broken = run.broken();
        if !broken.is_empty() {
            return Err(format!("{broken:?} at step {step}\n{}", story(limits, taste, &choices[..=step])));
        }
    }
    Ok(run)
}

/// Replays a run and returns its trace.
fn story(limits: &Limits, taste: u32, choices: &[u32]) -> String {
    let mut run = Run::new(limits.clone(), taste);
    run.world.lab.story.record();
    for choice in choices {
        run.step(*choice);
    }
    run.world.lab.story.take() + &show::status(&run.world)
}

fn choices() -> impl Strategy<Value = (u32, Vec<u32>)> {
    (any::<u32>(), proptest::collection::vec(any::<u32>(), 1..160))
}

fn holds(limits: &Limits, (taste, choices): &(u32, Vec<u32>)) -> Result<(), TestCaseError> {
    run(limits, *taste, choices).map(|_| ()).map_err(TestCaseError::fail)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn clean_elections_of_three_replicas_keep_every_property(choices in choices()) {
        holds(&Limits::new(3, 2, Rules::default()), &choices)?;
    }

    #[test]
    fn clean_elections_with_a_minimum_of_one_keep_every_property(choices in choices()) {
        holds(&Limits::new(3, 1, Rules::default()), &choices)?;
    }

    #[test]
    fn clean_elections_of_two_replicas_keep_every_property(choices in choices()) {
        holds(&Limits::new(2, 2, Rules::default()), &choices)?;
    }

    #[test]
    fn time_and_the_wait_for_joining_keep_every_property(choices in choices()) {
        let mut limits = Limits::new(3, 2, Rules::default());
        limits.timed = true;
        limits.settings.wait_for_joining = true;
        limits.settings.answer_max = 3;
        holds(&limits, &choices)?;
    }

    #[test]
    fn replicas_converge_once_nothing_fails((taste, choices) in choices(), timed in any::<bool>(), waits in any::<bool>(), retention in any::<bool>()) {
        let mut limits = Limits { timed, retention, ..Limits::new(3, 2, Rules::default()) };
        limits.settings.wait_for_joining = waits;
        let mut run = run(&limits, taste, &choices).map_err(TestCaseError::fail)?;
        let before = show::status(&run.world);
        run.stop_faults();
        prop_assert_eq!(run.broken(), Vec::<&str>::new());
        prop_assert!(run.has_converged(), "{}\n\n{}", before, show::status(&run.world));
    }

    #[test]
    fn retention_keeps_every_property(choices in choices()) {
        let limits = Limits { retention: true, records: 8, ..Limits::new(3, 2, Rules::default()) };
        holds(&limits, &choices)?;
    }

    #[test]
    fn unclean_elections_with_retention_keep_logs_matching(choices in choices()) {
        let mut limits = Limits { retention: true, records: 8, ..Limits::new(3, 1, Rules::default()) };
        limits.unclean_elections = true;
        holds(&limits, &choices)?;
    }

    #[test]
    fn unclean_elections_keep_logs_matching(choices in choices()) {
        let limits = Limits { unclean_elections: true, ..Limits::new(3, 1, Rules::default()) };
        holds(&limits, &choices)?;
    }
}
