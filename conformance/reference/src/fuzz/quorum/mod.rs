//! Drives one member of a quorum, and simulates its disk.

mod election;
mod inputs;
mod replication;

use highwater_conformance_suite::checks::Observation;
use highwater_core::quorum::{
    Config, Effect, ElectionState, Input, Membership, OpenError, Quorum, QuorumRules, ReplicaKey, Request,
    SnapshotId, Timer,
};
use highwater_core::{Epoch, Extent, Instant, LogView, NodeId, Offset, Rng, Uuid};

use super::{CheckResult, FuzzRng, Wait, ms};
use crate::checks::kraft::commit::{Append, LogAppend};
use crate::checks::kraft::epoch::Start;
use crate::checks::kraft::model::{EpochHistory, Model, RoleHistory};
use crate::checks::kraft::snapshot::LogStart;
use crate::checks::kraft::vote::ElectionTimeouts;

/// What a finding calls the fuzzed node.
pub(super) const NODE: &dyn std::fmt::Display = &"a node";

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "there is one at a time")]
enum Step {
    Start,
    Input(Input),
    Time,
    Append(Epoch, u32),
    ForgetBefore(Offset),
}

struct Run<'a> {
    random: &'a mut FuzzRng,
    rules: QuorumRules,
    core: Quorum,
    model: Model,
    effects: Vec<Effect>,
    /// Its latest requests.
    sent: Vec<(NodeId, Request)>,
}

pub(super) fn key(id: i32) -> ReplicaKey {
    ReplicaKey { id: NodeId(id), directory: Uuid(100 + id as u128) }
}

pub(super) fn run(rules: QuorumRules, random: &mut FuzzRng) -> CheckResult {
    let count = random.pick(&[1, 2, 3, 3, 3, 4, 4, 5]);
    let own = key(random.between(1, count.into()) as i32);
    let me = match random.below(10) {
        0 => key(9),
        1 if count > 1 => ReplicaKey { directory: key(9).directory, ..own },
        _ => own,
    };
    let mut config = Config::new(me, (1..=count).rev().map(key).collect());
    if me == own && random.one_in(6) {
        config.voters.iter_mut().for_each(|voter| voter.directory = Uuid::ZERO);
    }
    config.pre_vote = !random.one_in(3);
    config.first_election_timeout_max = random.one_in(2).then_some(ms(100));
    (config.election_timeout, config.election_backoff_max, config.retry_backoff) = (ms(400), ms(200), ms(50));
    config.request_timeout = ms(random.pick(&[120, 300, 2000]));
    config.fetch_max_wait_ms = random.pick(&[50, 5000]);

    let mut log = LogView::default();
    for epoch in random.most_of(&[0, 1, 3]) {
        let base = log.end();
        append(&mut log, Extent { epoch, base, end: base + random.between(1, 3) })?;
    }
    log.flush_to(log.end());
    // The state file may be older than the log.
    let voted = (me == own && random.one_in(3)).then(|| key(random.between(1, count.into()) as i32));
    let leader =
        random.one_in(3).then(|| NodeId(random.between(1, count.into()) as i32)).filter(|id| *id != me.id);
    let saved = ElectionState { epoch: random.pick(&[0, 3, 4]), leader, voted };
    refuses_bad_starts(&config, rules, random)?;
    if me == own && random.one_in(20) {
        // The start time seeds its RNG.
        let timeout = |at| {
            open(&config, rules, ElectionState::default(), &log, None, Instant(at))
                .map(|core| core.deadline_of(Timer::Election).map(|due| due.0 - at))
        };
        ElectionTimeouts(&(0..8).map(timeout).collect::<CheckResult<Vec<_>>>()?).check()?;
    }
    let (core, now) = (open(&config, rules, saved, &log, None, Instant(0))?, Instant(0));
    let epoch = saved.epoch.max(log.last_epoch());
    let was = if epoch == saved.epoch { saved } else { ElectionState { epoch, voted: None, leader: None } };
    let model = Model {
        is_voter: me == own,
        others: (1..=count).map(NodeId).filter(|id| *id != me.id).collect(),
        config,
        now,
        saved,
        log,
        snapshot: None,
        flush: None,
        committed: 0,
        active: false,
        role: core.role(),
        election: was,
        in_epoch: EpochHistory {
            voted: was.voted.map(|voted| voted.id),
            leader: was.leader,
            resigned: false,
        },
        in_role: RoleHistory::default(),
        held: Vec::new(),
    };
    let mut run = Run { random, rules, core, model, effects: Vec::new(), sent: Vec::new() };
    run.step(&Step::Start)?;
    while run.random.goes_on() {
        run.act()?;
    }
    Ok(())
}

fn append(log: &mut LogView, extent: Extent) -> CheckResult {
    LogAppend { log, extent }.check()?;
    log.append(extent).map_err(|error| format!("{error:?}"))
}

/// Observes a start from files that are consistent.
pub(super) fn started(opened: Result<Quorum, OpenError>) -> CheckResult<Quorum> {
    Start { node: NODE, is_damaged: false, error: opened.as_ref().err() }.check()?;
    opened.map_err(|error| error.to_string())
}

fn open(
    config: &Config,
    rules: QuorumRules,
    saved: ElectionState,
    log: &LogView,
    snapshot: Option<SnapshotId>,
    now: Instant,
) -> CheckResult<Quorum> {
    started(Quorum::open_under(
        config.clone(),
        Membership::default(),
        rules,
        saved,
        log.clone(),
        snapshot,
        Rng::new(now.0),
        now,
    ))
}

fn refuses_bad_starts(config: &Config, rules: QuorumRules, random: &mut FuzzRng) -> CheckResult {
    let (mut config, mut saved) = (Config { me: key(1), ..config.clone() }, ElectionState::default());
    let (mut log, mut snapshot) = (LogView::default(), None);
    config.voters = vec![key(1), key(2)];
    let elsewhere = |id| ReplicaKey { directory: key(9).directory, ..key(id) };
    match random.below(10) {
        0 => config.voters.clear(),
        1 => config.voters.push(elsewhere(2)),
        2 => {
            config.voters = (1..=64).map(key).collect();
            open(&config, rules, saved, &log, None, Instant(0))?;
            config.voters.push(key(65));
        }
        3 => saved.epoch = -1,
        4 => saved.leader = Some(NodeId(3)),
        5 => saved.voted = Some(random.pick(&[key(3), elsewhere(2)])),
        6 => (config.me, saved.voted) = (elsewhere(1), Some(key(1))),
        7 => (config.me, saved.leader) = (key(3), Some(NodeId(3))),
        _ => {
            log = LogView::empty_from(2, 0);
            snapshot = random.pick(&[None, Some(SnapshotId { end: 1, epoch: 0 })]);
        }
    }
    let opened = Quorum::open_under(
        config.clone(),
        Membership::default(),
        rules,
        saved,
        log.clone(),
        snapshot,
        Rng::new(0),
        Instant(0),
    );
    Start {
        node: &format_args!("a node with {saved:?}, {log:?} and the voters {:?}", config.voters),
        is_damaged: true,
        error: opened.as_ref().err(),
    }
    .check()?;
    Ok(())
}

impl Run<'_> {
    /// Loses some unflushed data and restarts.
    fn crash(&mut self) -> CheckResult {
        self.model.log.truncate_to(self.random.between(self.model.log.flushed(), self.model.log.end()));
        self.model.log.flush_to(self.model.log.end());
        // A fetched snapshot is on disk before the log is emptied.
        self.model.snapshot =
            self.model.in_role.complete.filter(|it| it.end > self.model.log.end()).or(self.model.snapshot);
        self.core = open(
            &self.model.config,
            self.rules,
            self.model.saved,
            &self.model.log,
            self.model.snapshot,
            self.model.now,
        )?;
        self.model.committed = self.model.snapshot.map_or(0, |snapshot| snapshot.end);
        (self.model.flush, self.model.active, self.model.in_epoch.resigned) = (None, false, false);
        self.model.held.clear();
        self.step(&Step::Start)
    }

    /// Lets time pass, firing each timer on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let mut wait = Wait::new(self.model.now + ms(millis));
        while wait.advance(&mut self.model.now, self.core.deadline())? {
            self.step(&Step::Time)?;
        }
        self.step(&Step::Time)
    }

    fn step(&mut self, step: &Step) -> CheckResult {
        let (now, role, epoch) = (self.model.now, self.model.role, self.model.election.epoch);
        self.random.step(format_args!("{role:?} in epoch {epoch} at {} ms: {step:?}", now.0 / 1000));
        if !matches!(step, Step::Start) {
            self.observe_timers()?;
        }
        match *step {
            Step::Start => {}
            Step::Input(ref input) => self.core.handle(now, input.clone()),
            Step::Time => self.core.elapse(now),
            Step::Append(decided_in, count) => {
                let base = self.model.log.end();
                let requested = Extent { epoch: decided_in, base, end: base + Offset::from(count) };
                let appended = self.core.append(now, decided_in, count).ok();
                Append { node: NODE, led_epoch: self.model.leads().then_some(epoch), requested, appended }
                    .check()?;
                appended.map_or(Ok(()), |extent| append(&mut self.model.log, extent))?;
            }
            Step::ForgetBefore(requested) => {
                let after = self.core.forget_before(requested);
                LogStart {
                    node: NODE,
                    before: self.model.log.start(),
                    requested,
                    snapshot: self.model.snapshot,
                    after,
                }
                .check()?;
                self.model.log.forget_before(after);
            }
        }
        if let Step::Input(Input::Flushed { through }) = *step {
            self.model.log.flush_to(through);
            self.model.flush.take_if(|requested| *requested <= through);
        }
        self.effects.clear();
        while let Some(effect) = self.core.poll() {
            self.effects.push(effect);
        }
        self.observe_election(step)?;
        let is_new_role = self.take_role(step)?;
        self.observe_replication(step, is_new_role)
    }
}
