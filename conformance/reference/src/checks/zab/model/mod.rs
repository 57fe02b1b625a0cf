//! The clauses as a model of one Zab server. It takes each input that a core takes, lists the effects that
//! the clauses require, and compares the core's effects and state with its own.

mod causes;
mod effects;
mod election;
mod leader;
mod learner;
mod log;
mod state;

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_conformance_suite::checks::zab::is_quorum;
use highwater_conformance_suite::checks::{Check, Observation, Violation};
use highwater_core::zab::{Config, Effect, Epochs, Input, Link, Packet, Reason, RoleName, Run, Vote, Zab};
use highwater_core::{Instant, ServerId, Zxid};

use super::broadcast::Applied;
use super::discovery::Waiting;
use super::liveness::RefusedConnection;
use super::observed::wide;
use causes::Cause;
use effects::ExpectedEffect;
use election::Looking;
use leader::Leading;
pub(crate) use leader::{Phase, Progress};
pub(crate) use learner::{Learning, Stage};
pub(crate) use log::{Log, end_of, single};
use state::{Append, LogStart, State};
pub(crate) use state::{HistoryQueries, NewRun};

pub(super) const CAUSES: &[Check] = causes::CHECKS;
pub(super) const EFFECTS: &[Check] = effects::CHECKS;
pub(super) const STATE: &[Check] = state::CHECKS;

pub(crate) const TICK: Duration = Duration::from_millis(100);
const INIT_LIMIT: Duration = Duration::from_millis(600);
const SYNC_LIMIT: Duration = Duration::from_millis(300);
pub(crate) const OBSERVER: ServerId = ServerId(2);
pub(crate) const NON_MEMBER: ServerId = ServerId(67);

type CheckResult = Result<(), Violation>;

/// A call to a core.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Start,
    Input(Input),
    /// The completion of a flush that began before the log was truncated.
    StaleFlush(Input),
    Time,
    Append(u32),
    ForgetThrough(Zxid),
    SendLogFrom(Zxid),
}

/// What a core's call returned.
#[derive(Clone, Copy)]
pub(crate) enum Returned {
    Nothing,
    Appended(Run),
    LogStart(Zxid),
}

pub(crate) enum Role {
    Looking(Looking),
    Learning(Learning),
    Leading(Leading),
}

pub(crate) struct Model {
    pub(crate) config: Config,
    pub(crate) now: Instant,
    pub(crate) epochs: Epochs,
    pub(crate) log: Log,
    /// What it knows to be committed, and what it has told its driver to apply.
    pub(crate) committed: Zxid,
    delivered: Zxid,
    pub(crate) flush: Option<Input>,
    pub(crate) stale_flush: Option<Input>,
    pub(crate) role: Role,
    pub(crate) round: u64,
    elected: Option<Vote>,
    unreachable: BTreeSet<ServerId>,
    /// The latest epoch that any learner has reported since the start.
    reported: u32,
    /// Whether its log could not be truncated as a leader requested.
    needs_snapshot: bool,
    log_from: Zxid,
    /// The core's effects in this step, and its role after it. Where a server may choose, they show its choice.
    pub(crate) effects: Vec<Effect>,
    core_role: RoleName,
    expected: Vec<ExpectedEffect>,
}

impl Model {
    pub(crate) fn new(config: Config, epochs: Epochs, log: Log) -> Self {
        Self {
            config,
            now: Instant(0),
            epochs,
            log,
            committed: Zxid::ZERO,
            delivered: Zxid::ZERO,
            flush: None,
            stale_flush: None,
            role: Role::Looking(Looking::default()),
            round: 0,
            elected: None,
            unreachable: BTreeSet::new(),
            reported: 0,
            needs_snapshot: false,
            log_from: Zxid::ZERO,
            effects: Vec::new(),
            core_role: RoleName::Looking,
            expected: Vec::new(),
        }
    }

    fn votes(&self, id: ServerId) -> bool {
        self.config.participants.contains(&id)
    }

    fn is_quorum(&self, count: usize) -> bool {
        is_quorum(count, self.config.participants.len())
    }

    /// Forgets what is not on disk, where a snapshot shows that `committed` is committed.
    pub(crate) fn crash(&mut self, committed: Zxid) {
        self.committed = committed.clamp(self.log.base, self.log.last());
        (self.delivered, self.flush, self.stale_flush) = (self.committed, None, None);
        (self.round, self.reported, self.needs_snapshot, self.log_from) = (0, 0, false, Zxid::ZERO);
        self.unreachable.clear();
    }

    /// Checks that no action is overdue.
    pub(crate) fn check_timers(&self) -> CheckResult {
        match &self.role {
            Role::Looking(looking) => self.check_election_timers(looking),
            Role::Leading(leading) => self.check_leader_timers(leading),
            Role::Learning(learning) => {
                let now = self.now;
                Waiting { waits_for: "a silent leader", now, deadline: learning.deadline }.check()?;
                learning.refused_at.map_or(Ok(()), |at| RefusedConnection { at, now, tick: TICK }.check())
            }
        }
    }

    /// Takes the step that the core has just taken, and compares the two.
    pub(crate) fn check_step(&mut self, step: Step, returned: Returned, core: &Zab) -> CheckResult {
        self.core_role = core.role();
        if let Role::Leading(leading) = &mut self.role
            && is_quorum(leading.connected(), self.config.participants.len())
        {
            leading.quorum_at = self.now;
        }
        match step {
            Step::Start => self.start(),
            Step::Input(input) => self.take(input),
            Step::StaleFlush(_) => {}
            Step::Time => self.elapse(),
            Step::Append(count) => {
                let found = if let Returned::Appended(run) = returned { Some(run) } else { None };
                Append { found, expected: self.append(count) }.check()?;
            }
            Step::ForgetThrough(base) => self.log.forget_through(base.min(self.committed)),
            Step::SendLogFrom(zxid) => self.log_from = zxid,
        }
        if let Returned::LogStart(found) = returned {
            LogStart { found, expected: self.log.base }.check()?;
        }
        self.check_effects(matches!(step, Step::Time))?;
        State { core, model: self }.check()?;
        let committed = wide(self.committed);
        Applied { delivered: wide(self.delivered), committed }.check()?;
        Applied { delivered: wide(core.committed()), committed }.check()
    }

    fn start(&mut self) {
        let last = self.log.last().epoch;
        if self.epochs.accepted < last {
            self.accept(last, Cause::NoEpochFiles);
        }
        if self.epochs.current < last {
            self.enter(last, Cause::NoEpochFiles);
        }
        self.begin_round();
    }

    fn take(&mut self, input: Input) {
        let is_leaders = |link: Link| matches!(&self.role, Role::Learning(it) if it.link == Some(link));
        match input {
            Input::Notification { from, notification } => self.notified(from, notification),
            Input::Unreachable { server } => {
                if self.votes(server) && self.unreachable.insert(server) {
                    self.count_votes();
                }
            }
            Input::Connected { link, to } => self.connected(link, to),
            Input::Refused { to } => self.refused(to),
            Input::Broken { link } if is_leaders(link) => self.lose_leader(),
            Input::Broken { link } => self.lose_learner(link),
            Input::Packet { link, packet } if is_leaders(link) => self.hear_leader(link, Some(packet)),
            Input::Heard { link } if is_leaders(link) => self.hear_leader(link, None),
            Input::Packet { link, packet } => self.hear_learner(link, Some(packet)),
            Input::Heard { link } => self.hear_learner(link, None),
            Input::Flushed { through, .. } => {
                (self.flush, self.log.flushed) = (None, through.max(self.log.flushed));
                self.acknowledge();
                self.advance();
            }
            Input::Sync { token } => self.sync(token),
            Input::Resign => self.look(),
        }
    }

    fn elapse(&mut self) {
        match &self.role {
            Role::Looking(_) => self.conclude(),
            Role::Learning(learning) if self.now >= learning.deadline => self.look(),
            Role::Learning(_) => {}
            Role::Leading(_) => self.beat(),
        }
    }

    /// Gives up its role and starts looking.
    fn look(&mut self) {
        let end = match &self.role {
            Role::Looking(_) => return,
            Role::Learning(it) => {
                (it.stage == Stage::Serving).then_some(Effect::Unfollow { epoch: it.epoch })
            }
            Role::Leading(it) => (it.phase == Phase::Broadcast).then_some(Effect::Unlead { epoch: it.epoch }),
        };
        end.into_iter().for_each(|effect| self.expect(Cause::RoleEnded, effect));
        self.open_links().into_iter().for_each(|link| self.close(link));
        self.begin_round();
    }

    fn accept(&mut self, epoch: u32, cause: Cause) {
        self.epochs.accepted = epoch;
        self.expect(cause, Effect::SaveAccepted { epoch });
    }

    fn enter(&mut self, epoch: u32, cause: Cause) {
        self.epochs.current = epoch;
        self.expect(cause, Effect::SaveCurrent { epoch });
    }

    fn send(&mut self, cause: Cause, link: Link, packet: Packet) {
        self.expect(cause, Effect::Send { link, packet });
    }

    fn close(&mut self, link: Link) {
        self.expect(Cause::LinkEnded, Effect::Close { link, reason: Reason::Unexpected });
    }

    pub(crate) fn role_name(&self) -> RoleName {
        match &self.role {
            Role::Looking(_) => RoleName::Looking,
            Role::Learning(it) if it.stage != Stage::Serving => RoleName::Joining,
            Role::Learning(_) if self.config.me == OBSERVER => RoleName::Observing,
            Role::Learning(_) => RoleName::Following,
            Role::Leading(it) if it.phase == Phase::Broadcast => RoleName::Leading,
            Role::Leading(_) => RoleName::Elected,
        }
    }
}
