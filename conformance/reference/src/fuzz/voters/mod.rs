//! Drives one member of a quorum whose voters change. The other nodes follow the protocol. Invalid inputs are
//! covered by `quorum`.

mod changes;
mod inputs;
mod observe;

use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_suite::checks::Observation;
use highwater_core::batch::Voter;
use highwater_core::quorum::{
    Config, Effect, ElectionState, Input, Membership, Quorum, QuorumRules, ReplicaKey, Request, RoleName,
    SnapshotId,
};
use highwater_core::{Instant, LogView, NodeId, Offset, Rng, Uuid};

use super::quorum::{NODE, key, started};
use super::{CheckResult, FuzzRng, Wait, ms};
use crate::checks::kraft::names;
use crate::checks::kraft::vote::ElectionSaved;
use crate::checks::kraft::voters::{OpeningRecords, ReceivedVoters, set_below};

/// Node ids run from 1 to this.
const NODES: i32 = 5;
/// The ids that a driver assigns to `controller.quorum.bootstrap.servers`.
const CONTACTS: [NodeId; 2] = [NodeId(-2), NodeId(-3)];

/// The same node with another disk.
fn wiped(key: ReplicaKey) -> ReplicaKey {
    ReplicaKey { directory: Uuid(key.directory.0 ^ 1 << 20), ..key }
}

fn voter(key: ReplicaKey) -> Voter {
    Voter { key, endpoints: Vec::new(), kraft_version_min: 0, kraft_version_max: 1 }
}

/// What a leader has learned in its epoch.
#[derive(Default)]
struct LeaderState {
    start: Offset,
    /// The highest offset that each replica has fetched from.
    highest: BTreeMap<ReplicaKey, Offset>,
    /// Each replica's last fetch offset, if it was a voter then and has been ever since.
    counted: BTreeMap<ReplicaKey, Offset>,
    /// When it was elected, or last changed the voters.
    since: Instant,
}

struct Run<'a> {
    random: &'a mut FuzzRng,
    rules: QuorumRules,
    config: Config,
    /// Its history covers the whole log, and starts with the voter set of the last installed snapshot.
    membership: Membership,
    core: Quorum,
    now: Instant,
    saved: ElectionState,
    /// The voter set in the response or snapshot being handled. In a response it is the last record.
    incoming: Option<Vec<Voter>>,
    /// The role and the high watermark before the step.
    role: RoleName,
    committed: Offset,
    /// The epoch of its campaign, and the nodes that have granted their vote.
    granted: (i32, BTreeSet<NodeId>),
    leader_state: LeaderState,
    effects: Vec<Effect>,
    /// Its latest requests.
    sent: Vec<(NodeId, Request)>,
}

pub(super) fn run(rules: QuorumRules, random: &mut FuzzRng) -> CheckResult {
    let me = key(random.between(1, NODES.into()) as i32);
    let first: Vec<ReplicaKey> = (1..=random.between(1, 4) as i32).map(key).collect();
    let mut config = Config::new(me, Vec::new());
    let mut membership = Membership::default();
    membership.never_votes = random.one_in(10);
    match random.below(5) {
        0 | 1 => {
            config.voters = first.iter().map(|key| ReplicaKey { directory: Uuid::ZERO, ..*key }).collect();
            membership.may_be_upgraded = true;
            membership.never_votes &= !first.contains(&me);
        }
        2 => membership.contacts = CONTACTS.into(),
        _ => {
            membership.history.push((-1, first.into_iter().map(voter).collect()));
            membership.contacts = random.most_of(&CONTACTS);
        }
    }
    config.pre_vote = !random.one_in(3);
    (config.election_timeout, config.election_backoff_max, config.retry_backoff) = (ms(400), ms(200), ms(50));
    (config.request_timeout, config.fetch_timeout) = (ms(300), ms(2_000));
    let (saved, now) = (ElectionState::default(), Instant(0));
    let core = open(rules, &config, membership.clone(), saved, LogView::default(), None, now)?;
    let mut run = Run {
        random,
        rules,
        config,
        membership,
        role: core.role(),
        core,
        now,
        saved,
        incoming: None,
        committed: 0,
        granted: (0, BTreeSet::new()),
        leader_state: LeaderState::default(),
        effects: Vec::new(),
        sent: Vec::new(),
    };
    run.step(format_args!("Start"), |_| ())?;
    while run.random.goes_on() {
        run.act()?;
    }
    Ok(())
}

fn open(
    rules: QuorumRules,
    config: &Config,
    membership: Membership,
    saved: ElectionState,
    log: LogView,
    snapshot: Option<SnapshotId>,
    now: Instant,
) -> CheckResult<Quorum> {
    started(Quorum::open_under(config.clone(), membership, rules, saved, log, snapshot, Rng::new(now.0), now))
}

impl Run<'_> {
    fn set_below(&self, end: Offset) -> Option<&[Voter]> {
        set_below(&self.membership.history, end)
    }

    /// Its effective voters, sorted by id.
    fn voters(&self) -> Vec<ReplicaKey> {
        let recorded = self.set_below(Offset::MAX).map(|set| set.iter().map(|voter| voter.key).collect());
        let mut keys: Vec<ReplicaKey> = recorded.unwrap_or_else(|| self.config.voters.clone());
        keys.sort_unstable();
        keys
    }

    /// The voter that this replica counts as.
    fn voter_for(&self, replica: ReplicaKey) -> Option<ReplicaKey> {
        self.voters().into_iter().find(|voter| names(*voter, replica))
    }

    fn is_voter(&self) -> bool {
        !self.membership.never_votes && self.voter_for(self.config.me).is_some()
    }

    fn is_dynamic(&self) -> bool {
        !self.membership.history.is_empty() || self.config.voters.is_empty()
    }

    /// Whether others may treat it as a voter (`kraft/voters/6`).
    fn may_be_counted(&self) -> bool {
        self.is_voter() || self.is_dynamic() && !self.membership.never_votes
    }

    /// Whether the last change removed it, and it does not yet know that this is committed (`kraft/voters/4`).
    fn is_leaving(&self) -> bool {
        let [.., (_, before), (offset, _)] = &self.membership.history[..] else { return false };
        !self.membership.never_votes
            && *offset >= self.core.high_watermark().unwrap_or(0)
            && before.iter().any(|voter| voter.key == self.config.me)
    }

    fn may_lead(&self) -> bool {
        self.is_voter() || self.is_leaving()
    }

    /// Loses some unflushed data, and restarts from the snapshot and the log.
    fn crash(&mut self) -> CheckResult {
        let (mut log, snapshot) = (self.core.log().clone(), self.core.snapshot());
        let covered = snapshot.map_or(0, |snapshot| snapshot.end);
        log.truncate_to(self.random.between(log.flushed().max(covered), log.end()));
        log.flush_to(log.end());
        let first = self.set_below(covered).map(|set| (covered - 1, set.to_vec()));
        self.membership.history.retain(|(offset, _)| (covered..log.end()).contains(offset));
        self.membership.history.splice(..0, first);
        self.core =
            open(self.rules, &self.config, self.membership.clone(), self.saved, log, snapshot, self.now)?;
        (self.role, self.committed) = (self.core.role(), covered);
        self.sent.clear();
        self.granted.1.clear();
        self.step(format_args!("Restart"), |_| ())
    }

    fn input(&mut self, input: Input) -> CheckResult {
        let now = self.now;
        self.step(format_args!("{input:?}"), |core| core.handle(now, input.clone()))
    }

    /// Lets time pass, firing each timer on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let mut wait = Wait::new(self.now + ms(millis));
        while wait.advance(&mut self.now, self.core.deadline())? {
            self.elapse()?;
        }
        Ok(())
    }

    /// Calls the core, carries out its effects as a driver would, and observes the result.
    fn step(&mut self, what: std::fmt::Arguments<'_>, call: impl FnOnce(&mut Quorum)) -> CheckResult {
        let (role, epoch, now) = (self.role, self.core.epoch(), self.now);
        self.random.step(format_args!("{role:?} in epoch {epoch} at {} ms: {what}", now.0 / 1000));
        call(&mut self.core);
        self.effects.clear();
        while let Some(effect) = self.core.poll() {
            self.apply(&effect)?;
            self.effects.push(effect);
        }
        self.observe()?;
        (self.role, self.committed) = (self.core.role(), self.core.high_watermark().unwrap_or(0));
        Ok(())
    }

    fn apply(&mut self, effect: &Effect) -> CheckResult {
        let history = &mut self.membership.history;
        let reported = match effect {
            Effect::AppendFetched { end } => self.incoming.take().map(|set| {
                history.push((end - 1, set.clone()));
                self.core.voters_fetched(self.now, end - 1, set)
            }),
            Effect::RestartFromSnapshot(snapshot) => {
                *history = Vec::from_iter(self.incoming.clone().map(|set| (snapshot.end - 1, set)));
                Some(self.core.voters_restored(self.now, self.incoming.take()))
            }
            _ => None,
        };
        reported.map_or(Ok(()), |result| ReceivedVoters(result).check())?;
        match effect {
            Effect::SaveElection(election) => {
                ElectionSaved { old: self.saved, new: *election }.check()?;
                self.saved = *election;
            }
            Effect::Truncate { end } => history.retain(|(offset, _)| offset < end),
            Effect::Send { to, request } => self.sent.push((*to, request.clone())),
            Effect::AppendLeaderChange { extent, .. } => {
                let initial = history.last().filter(|(offset, _)| *offset < 0).map(|(_, set)| set.clone());
                OpeningRecords { extent: *extent, has_initial_voters: initial.is_some() }.check()?;
                history.extend(initial.map(|set| (extent.end - 1, set)));
                self.leader_state =
                    LeaderState { start: extent.base, since: self.now, ..LeaderState::default() };
            }
            _ => {}
        }
        Ok(())
    }
}
