//! Drives one member of a quorum, and simulates its disk.

mod election;
mod inputs;
mod replication;

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::quorum::{
    Config, Effect, ElectionState, FetchRequest, Input, Quorum, ReplicaKey, Request, RoleName, Rules,
    SnapshotId, Timer,
};
use highwater_core::{Epoch, Extent, Instant, LogView, NodeId, Offset, Rng, Token, Uuid};

use super::{Chance, CheckResult, Wait, ms};

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "there is one at a time")]
enum Step {
    Start,
    Input(Input),
    Time,
    Append(Epoch, u32),
    ForgetBefore(Offset),
}

/// What a voter has done or learned in its epoch.
#[derive(Default)]
struct Term {
    voted: Option<NodeId>,
    leader: Option<NodeId>,
    /// Whether that leader has announced its resignation. A restart clears this.
    resigned: bool,
}

/// A follower's request to its leader.
#[derive(Clone, Copy, PartialEq)]
enum Ask {
    Records(Epoch, Offset, Epoch),
    Part(Epoch, SnapshotId, u64),
}

/// What has happened since the role, the epoch or the followed leader changed.
#[derive(Default)]
struct Seat {
    since: Instant,
    /// When it must give up this role.
    due: Option<Instant>,
    /// When it last sent each voter a request, or had no reason to.
    contact: BTreeMap<NodeId, Instant>,
    granted: BTreeSet<NodeId>,
    /// The voters that refused their vote or acknowledged the resignation.
    answered: BTreeSet<NodeId>,
    /// For a leader: the start of its epoch, each voter's last and highest valid offset, and when each
    /// fetched.
    start: Offset,
    reached: BTreeMap<NodeId, (Offset, Offset)>,
    fetched: BTreeMap<NodeId, Instant>,
    /// For a follower: a request that is known to be outstanding.
    asked: Option<Ask>,
    /// Whether its leader has responded. `None` if it was free to accept or drop the response.
    heard: Option<bool>,
    answered_at: Instant,
    /// How much of a snapshot it has written, and the snapshot that it has completed.
    written: Option<(SnapshotId, u64)>,
    complete: Option<SnapshotId>,
}

struct Run<'a> {
    chance: &'a mut Chance,
    rules: Rules,
    config: Config,
    is_voter: bool,
    /// The other voters.
    others: Vec<NodeId>,
    core: Quorum,
    now: Instant,
    saved: ElectionState,
    log: LogView,
    snapshot: Option<SnapshotId>,
    /// The flush in progress.
    flush: Option<Offset>,
    committed: Offset,
    /// Whether the state machine leads.
    active: bool,
    /// The role and the election state before the step.
    role: RoleName,
    was: ElectionState,
    term: Term,
    seat: Seat,
    effects: Vec<Effect>,
    /// Its latest requests.
    sent: Vec<(NodeId, Request)>,
    /// Its pending fetches, each with its deadline.
    held: Vec<(Token, FetchRequest, Instant)>,
}

pub(super) fn key(id: i32) -> ReplicaKey {
    ReplicaKey { id: NodeId(id), directory: Uuid(100 + id as u128) }
}

pub(super) fn run(rules: Rules, chance: &mut Chance) -> CheckResult {
    let count = chance.pick(&[1, 2, 3, 3, 3, 4, 4, 5]);
    let own = key(chance.between(1, count.into()) as i32);
    let me = match chance.below(10) {
        0 => key(9),
        1 if count > 1 => ReplicaKey { directory: key(9).directory, ..own },
        _ => own,
    };
    let mut config = Config::new(me, (1..=count).rev().map(key).collect());
    if me == own && chance.one_in(6) {
        config.voters.iter_mut().for_each(|voter| voter.directory = Uuid::ZERO);
    }
    config.pre_vote = !chance.one_in(3);
    config.first_election_timeout_max = chance.one_in(2).then_some(ms(100));
    (config.election_timeout, config.election_backoff_max, config.retry_backoff) = (ms(400), ms(200), ms(50));
    config.request_timeout = ms(chance.pick(&[120, 300, 2000]));
    config.fetch_max_wait_ms = chance.pick(&[50, 5000]);

    let mut log = LogView::default();
    for epoch in chance.most_of(&[0, 1, 3]) {
        extend(&mut log, epoch, chance.between(1, 3))?;
    }
    log.flush_to(log.end());
    // The state file may be older than the log.
    let voted = (me == own && chance.one_in(3)).then(|| key(chance.between(1, count.into()) as i32));
    let leader =
        chance.one_in(3).then(|| NodeId(chance.between(1, count.into()) as i32)).filter(|id| *id != me.id);
    let saved = ElectionState { epoch: chance.pick(&[0, 3, 4]), leader, voted };
    refuses_bad_starts(&config, rules, chance)?;
    if me == own && chance.one_in(20) {
        // The start time seeds its RNG.
        let timeout = |at| {
            open(&config, rules, ElectionState::default(), &log, None, Instant(at))
                .map(|core| core.deadline_of(Timer::Election).map(|due| due.0 - at))
        };
        let timeouts = (0..8).map(timeout).collect::<CheckResult<BTreeSet<_>>>()?;
        rule!(timeouts.len() > 1, "kraft/vote/7", "the same election timeout {timeouts:?} at every start");
    }
    let (core, now) = (open(&config, rules, saved, &log, None, Instant(0))?, Instant(0));
    let epoch = saved.epoch.max(log.last_epoch());
    let was = if epoch == saved.epoch { saved } else { ElectionState { epoch, voted: None, leader: None } };
    let mut run = Run {
        chance,
        rules,
        is_voter: me == own,
        others: (1..=count).map(NodeId).filter(|id| *id != me.id).collect(),
        config,
        role: core.role(),
        core,
        now,
        saved,
        log,
        snapshot: None,
        flush: None,
        committed: 0,
        active: false,
        was,
        term: Term { voted: was.voted.map(|voted| voted.id), leader: was.leader, resigned: false },
        seat: Seat::default(),
        effects: Vec::new(),
        sent: Vec::new(),
        held: Vec::new(),
    };
    run.step(&Step::Start)?;
    while run.chance.goes_on() {
        run.act()?;
    }
    Ok(())
}

fn extend(log: &mut LogView, epoch: Epoch, count: i64) -> CheckResult<Extent> {
    let extent = Extent { epoch, base: log.end(), end: log.end() + count };
    rule!(log.append(extent).is_ok(), "kraft/safety/4", "records that do not fit the log: {extent:?}");
    Ok(extent)
}

fn open(
    config: &Config,
    rules: Rules,
    saved: ElectionState,
    log: &LogView,
    snapshot: Option<SnapshotId>,
    now: Instant,
) -> CheckResult<Quorum> {
    Quorum::open(config.clone(), rules, saved, log.clone(), snapshot, Rng::new(now.0), now)
        .map_err(|error| format!("kraft/epoch/9: a refusal to start: {error}"))
}

fn refuses_bad_starts(config: &Config, rules: Rules, chance: &mut Chance) -> CheckResult {
    let (mut config, mut saved) = (Config { me: key(1), ..config.clone() }, ElectionState::default());
    let (mut log, mut snapshot) = (LogView::default(), None);
    config.voters = vec![key(1), key(2)];
    let elsewhere = |id| ReplicaKey { directory: key(9).directory, ..key(id) };
    match chance.below(10) {
        0 => config.voters.clear(),
        1 => config.voters.push(elsewhere(2)),
        2 => {
            config.voters = (1..=64).map(key).collect();
            open(&config, rules, saved, &log, None, Instant(0))?;
            config.voters.push(key(65));
        }
        3 => saved.epoch = -1,
        4 => saved.leader = Some(NodeId(3)),
        5 => saved.voted = Some(chance.pick(&[key(3), elsewhere(2)])),
        6 => (config.me, saved.voted) = (elsewhere(1), Some(key(1))),
        7 => (config.me, saved.leader) = (key(3), Some(NodeId(3))),
        _ => {
            log = LogView::empty_from(2, 0);
            snapshot = chance.pick(&[None, Some(SnapshotId { end: 1, epoch: 0 })]);
        }
    }
    let opened = open(&config, rules, saved, &log, snapshot, Instant(0));
    rule!(opened.is_err(), "kraft/epoch/9", "a start from {saved:?}, {log:?} and {:?}", config.voters);
    Ok(())
}

impl Run<'_> {
    fn me(&self) -> NodeId {
        self.config.me.id
    }

    fn majority(&self) -> usize {
        self.config.voters.len() / 2 + 1
    }

    fn is_flushed(&self) -> bool {
        self.log.flushed() == self.log.end()
    }

    fn votes(&self, replica: ReplicaKey) -> bool {
        self.config.voters.iter().any(|voter| names(*voter, replica))
    }

    /// The leader that it fetched from before the step.
    fn followed(&self) -> Option<NodeId> {
        self.was.leader.filter(|_| matches!(self.role, RoleName::Follower | RoleName::Observer))
    }

    /// Loses some unflushed data and restarts.
    fn crash(&mut self) -> CheckResult {
        self.log.truncate_to(self.chance.between(self.log.flushed(), self.log.end()));
        self.log.flush_to(self.log.end());
        // A fetched snapshot is on disk before the log is emptied.
        self.snapshot = self.seat.complete.filter(|it| it.end > self.log.end()).or(self.snapshot);
        self.core = open(&self.config, self.rules, self.saved, &self.log, self.snapshot, self.now)?;
        self.committed = self.snapshot.map_or(0, |snapshot| snapshot.end);
        (self.flush, self.active, self.term.resigned) = (None, false, false);
        self.held.clear();
        self.step(&Step::Start)
    }

    /// Lets time pass, firing each timer on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let mut wait = Wait::new(self.now + ms(millis), "kraft/liveness/1");
        while wait.advance(&mut self.now, self.core.deadline())? {
            self.step(&Step::Time)?;
        }
        self.step(&Step::Time)
    }

    fn step(&mut self, step: &Step) -> CheckResult {
        let (now, role, epoch) = (self.now, self.role, self.was.epoch);
        self.chance.step(format_args!("{role:?} in epoch {epoch} at {} ms: {step:?}", now.0 / 1000));
        if !matches!(step, Step::Start) {
            self.is_on_time()?;
        }
        match *step {
            Step::Start => {}
            Step::Input(ref input) => self.core.handle(now, input.clone()),
            Step::Time => self.core.elapse(now),
            Step::Append(asked, count) => {
                let leads = role == RoleName::Leader && asked == epoch;
                let expected = leads.then(|| extend(&mut self.log, epoch, count.into())).transpose()?;
                let found = self.core.append(now, asked, count).ok();
                rule!(found == expected, "kraft/activation/1", "{found:?} appended instead of {expected:?}");
            }
            Step::ForgetBefore(start) => {
                self.log.forget_before(start.min(self.snapshot.map_or(0, |snapshot| snapshot.end)));
                let found = self.core.forget_before(start);
                rule!(found == self.log.start(), "kraft/snapshot/2", "a log that starts at {found}");
            }
        }
        if let Step::Input(Input::Flushed { through }) = *step {
            self.log.flush_to(through);
            self.flush.take_if(|asked| *asked <= through);
        }
        self.effects.clear();
        while let Some(effect) = self.core.poll() {
            self.effects.push(effect);
        }
        self.judge_election(step)?;
        let is_new_seat = self.take_seat(step)?;
        self.judge_replication(step, is_new_seat)
    }
}

/// Whether a voter's key matches this replica.
pub(super) fn names(voter: ReplicaKey, replica: ReplicaKey) -> bool {
    voter.id == replica.id && (voter.directory == Uuid::ZERO || voter.directory == replica.directory)
}

/// Whether this is a valid log end.
fn is_position(offset: Offset, last_epoch: Epoch) -> bool {
    offset >= 0 && (last_epoch >= 0 || (offset, last_epoch) == (0, -1))
}
