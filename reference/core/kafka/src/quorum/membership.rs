//! Dynamic voters (KIP-853). The voter set is the log's last VotersRecord, committed or not
//! (`kraft/voters/2`).
//!
//! A core sees no records, so its driver reports the VotersRecords it finds: through [`Membership::history`]
//! at startup, and through [`Quorum::voters_fetched`] and [`Quorum::voters_restored`] later. Truncation needs
//! no report.

use alloc::vec::Vec;
use core::fmt;

use super::role::{ElectionTimer, Follower, Observer, Role};
use super::voters::{VOTERS_MAX, VoterSet, Voters};
use super::{Candidates, Effect, OpenError, Quorum, QuorumRules, ReplicaKey, Request};
use crate::batch::Voter;
use crate::{Extent, Instant, NodeId, Offset, Uuid};

/// What a core needs in addition to its [`Config`](super::Config) when voters can change. The default is a
/// static quorum.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Membership {
    /// The voter sets in the latest snapshot and the log after it, with their offsets, oldest first. A
    /// snapshot's set has the offset of its last record, so the initial voters are at -1.
    pub history: Vec<(Offset, Vec<Voter>)>,
    /// Nodes other than the voters to ask for the leader. The driver may make up ids for addresses.
    pub contacts: Vec<NodeId>,
    /// Whether the node stays an observer whatever the voter set says, as a broker does.
    pub never_votes: bool,
    /// Whether a static quorum may have been upgraded while this node was away, in which case its voters can
    /// name a leader that it does not know.
    pub may_be_upgraded: bool,
    /// Only for [`Quorum::open_with`]: the rules that its argument lacks.
    #[doc(hidden)]
    pub rules: QuorumRules,
}

/// A change to the voter set.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum VoterChange {
    /// AddRaftVoter.
    Add(Voter),
    /// RemoveRaftVoter.
    Remove(ReplicaKey),
    /// UpdateRaftVoter: new endpoints or supported versions for a voter.
    Update(Voter),
    /// From `kraft.version` 0 to 1: the static voters, with their directory ids.
    Upgrade(Vec<Voter>),
}

/// Why a change to the voter set was rejected. Nothing was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeError {
    /// This node is not the leader.
    NotLeader,
    /// The leader has not committed a record of its epoch yet.
    EpochNotCommitted,
    /// The previous change is not committed yet.
    Pending,
    /// The voters are static.
    Static,
    /// The voters are already in the log.
    Upgraded,
    /// A voter already has this node id.
    Duplicate(NodeId),
    /// No voter has this node id and directory id.
    NotFound,
    /// It is the only voter.
    LastVoter,
    /// The quorum is at its maximum size.
    TooMany,
    /// The node id is negative, or the directory id is missing.
    InvalidKey,
    /// This voter has not fetched recently, so its directory id is unknown.
    Absent(NodeId),
    /// The new voter has not caught up with the leader recently.
    NotCaughtUp,
    /// The voters that are running would not be a majority of the new set.
    NoMajority,
}

impl fmt::Display for ChangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotLeader => "this node does not lead the quorum; ask the leader",
            Self::EpochNotCommitted => {
                "the leader has not committed a record in its epoch yet; try again when a majority of the voters is running"
            }
            Self::Pending => {
                "the previous change of the voters is not committed yet; try again when a majority of the new set has fetched it"
            }
            Self::Static => "the voters are static (kraft.version 0); upgrade kraft.version to 1 first",
            Self::Upgraded => "kraft.version is 1 already",
            Self::Duplicate(NodeId(id)) => {
                return write!(f, "node {id} is a voter already; to replace its disk, remove the old voter first");
            }
            Self::NotFound => "no voter has this node id and directory id; describe the quorum to see the voters",
            Self::LastVoter => "it is the only voter; add another first",
            Self::TooMany => return write!(f, "a quorum has at most {VOTERS_MAX} voters; remove one first"),
            Self::InvalidKey => "a voter needs a node id of 0 or more and the directory.id from its meta.properties",
            Self::Absent(NodeId(id)) => {
                return write!(f, "voter {id} is not fetching, so its directory id is unknown; start it first");
            }
            Self::NotCaughtUp => {
                "no observer with this node id and directory id has caught up with the leader; start it, check its cluster id and \
                 directory id, and wait until its lag is 0"
            }
            Self::NoMajority => {
                "the running voters would not be a majority afterwards; start the stopped voters, or remove those first"
            }
        })
    }
}

impl core::error::Error for ChangeError {}

/// Queries on the voter sets.
impl Quorum {
    /// The last VotersRecord and its offset. `None` while the voters are static or unknown.
    pub fn recorded_voters(&self) -> Option<(Offset, &[Voter])> {
        self.membership().history.last().map(|(offset, voters)| (*offset, &voters[..]))
    }

    /// The last VotersRecord below `end`, which a snapshot ending there must contain (`kraft/voters/7`).
    pub fn voters_below(&self, end: Offset) -> Option<&[Voter]> {
        let end = if self.rules().snapshot_voters_at_end() { end } else { Offset::MAX };
        self.last_set_below(end).filter(|_| self.rules().snapshot_has_voters())
    }

    pub(super) fn last_set_below(&self, end: Offset) -> Option<&[Voter]> {
        let mut sets = self.membership().history.iter().rev();
        sets.find(|(offset, _)| *offset < end).map(|(_, voters)| &voters[..])
    }

    /// Whether the voters come from the log, in which case this node's view of them may be stale
    /// (`kraft/voters/6`).
    pub(super) fn is_dynamic(&self) -> bool {
        !self.membership().history.is_empty() || self.config().voters.is_empty()
    }

    /// Whether a leader or candidate may treat this node as a voter. If so, it votes, and flushes before it
    /// fetches.
    pub(super) fn may_be_counted(&self) -> bool {
        self.is_voter() || self.is_dynamic() && !self.membership().never_votes
    }

    /// Whether this node may campaign. Voters may, and so may one whose removal is not known to be committed,
    /// since it may have the only log that can win (`kraft/voters/4`).
    pub(super) fn may_campaign(&self) -> bool {
        self.may_lead() && (self.rules().leaving_voter_campaigns() || self.is_voter())
    }

    fn may_lead(&self) -> bool {
        let is_leaving = match &self.membership().history[..] {
            [.., (_, before), (offset, _)] => {
                *offset >= self.committed_end() && before.iter().any(|voter| voter.key == self.me())
            }
            _ => false,
        };
        self.is_voter()
            || is_leaving && self.may_be_counted()
            || self.rules().candidates() == Candidates::Anyone
    }

    pub(super) fn contacts(&self) -> &[NodeId] {
        if self.is_dynamic() { &self.membership().contacts } else { &[] }
    }

    /// Indexes into the voters followed by the contacts.
    pub(super) fn peer(&self, index: usize) -> Option<NodeId> {
        self.voters().ids().chain(self.contacts().iter().copied()).nth(index)
    }
}

/// The leader's side.
impl Quorum {
    /// The voter set that would result from this change.
    ///
    /// # Errors
    /// If the change is invalid or currently unsafe. The driver must check whether the voters are running.
    pub fn voters_after(&self, change: &VoterChange) -> Result<Vec<Voter>, ChangeError> {
        let Role::Leader(leader) = &self.role else { return Err(ChangeError::NotLeader) };
        // `kraft/voters/3`
        if self.committed_end() <= leader.start && self.rules().own_epoch_commit() {
            return Err(ChangeError::EpochNotCommitted);
        }
        let mut voters = match (self.recorded_voters(), change) {
            (None, VoterChange::Upgrade(voters)) => return self.upgraded(voters),
            (None, _) => return Err(ChangeError::Static),
            // `kraft/voters/1`
            (Some((offset, _)), _)
                if offset >= self.committed_end() && self.rules().one_change_at_a_time() =>
            {
                return Err(ChangeError::Pending);
            }
            (Some((_, voters)), _) => voters.to_vec(),
        };
        let index_of = |key| voters.iter().position(|voter| voter.key == key).ok_or(ChangeError::NotFound);
        match change {
            VoterChange::Add(voter) => {
                check_key(voter.key)?;
                if !self.rules().one_voter_per_change() {
                    voters.retain(|old| old.key.id != voter.key.id);
                }
                if voters.iter().any(|old| old.key.id == voter.key.id) {
                    return Err(ChangeError::Duplicate(voter.key.id));
                }
                if voters.len() == VOTERS_MAX {
                    return Err(ChangeError::TooMany);
                }
                voters.push(voter.clone());
            }
            VoterChange::Remove(key) => {
                check_key(*key)?;
                voters.remove(index_of(*key)?);
                if voters.is_empty() {
                    return Err(ChangeError::LastVoter);
                }
            }
            VoterChange::Update(voter) => {
                let index = index_of(voter.key)?;
                voters[index] = voter.clone();
            }
            VoterChange::Upgrade(_) => return Err(ChangeError::Upgraded),
        }
        Ok(voters)
    }

    /// The replica that must have caught up before this change is made (`kraft/voters/5`). The driver checks
    /// that.
    pub fn must_catch_up(&self, change: &VoterChange) -> Option<ReplicaKey> {
        match change {
            VoterChange::Add(voter) if self.rules().catch_up() => Some(voter.key),
            _ => None,
        }
    }

    fn upgraded(&self, given: &[Voter]) -> Result<Vec<Voter>, ChangeError> {
        let mut voters = Vec::new();
        for id in self.voters().ids() {
            let voter = given.iter().find(|voter| voter.key.id == id && check_key(voter.key).is_ok());
            voters.push(voter.ok_or(ChangeError::Absent(id))?.clone());
        }
        Ok(voters)
    }

    /// Changes the voter set. The driver appends one control batch at the returned extent, then polls for
    /// effects. The batch holds a VotersRecord with [`Quorum::recorded_voters`], preceded by a
    /// KRaftVersionRecord if the extent has room for two.
    ///
    /// # Errors
    /// As for [`Quorum::voters_after`].
    pub fn change_voters(&mut self, now: Instant, change: &VoterChange) -> Result<Extent, ChangeError> {
        let voters = self.voters_after(change)?;
        let count = if matches!(change, VoterChange::Upgrade(_)) { 2 } else { 1 };
        let (before, base) = (self.before(), self.log.end());
        let extent = Extent { epoch: self.epoch, base, end: base + count };
        self.append_own(extent);
        let former = self.voters().clone();
        self.constant.edit_history(|history| history.push((extent.end - 1, voters)));
        self.recount(now, &former);
        self.advance();
        self.answer_held();
        self.assert_invariants(before);
        Ok(extent)
    }

    /// Moves each voter's progress to its new index. A new voter starts at zero.
    fn recount(&mut self, now: Instant, before: &Voters) {
        let Role::Leader(old) = &self.role else { return };
        let mut leader = old.clone();
        leader.reached = alloc::vec![0; self.voters().count()];
        (leader.fetched, leader.heard) = (VoterSet::default(), VoterSet::default());
        for (index, key) in self.voters().keys().iter().enumerate() {
            if let Some(was) = before.keys().iter().position(|known| known == key) {
                leader.reached[index] = old.reached[was];
                leader.heard.insert(index);
            }
        }
        (leader.check, leader.beat) = (None, None);
        self.arm(&mut leader, now);
        self.role = Role::Leader(leader);
    }

    /// Has the first leader copy the initial voters into the log, so that nodes formatted without them can
    /// find them. Returns the number of records this takes.
    pub(super) fn record_initial_voters(&mut self, after: Offset) -> Offset {
        let Some((..0, voters)) = self.recorded_voters() else { return 0 };
        let voters = voters.to_vec();
        self.constant.edit_history(|history| history.push((after + 2, voters)));
        2
    }

    /// `kraft/voters/4`
    pub(super) fn resign_if_removed(&mut self, now: Instant) {
        if matches!(self.role, Role::Leader(_)) && !self.may_lead() && self.rules().removed_leader_resigns() {
            self.resign(now);
        }
    }
}

/// The followers' side.
impl Quorum {
    /// Reports a VotersRecord at `offset` among the records of the [`Effect::AppendFetched`] just polled.
    ///
    /// # Errors
    /// If it is not a valid voter set. See [`Voters::recorded`].
    pub fn voters_fetched(
        &mut self,
        now: Instant,
        offset: Offset,
        voters: Vec<Voter>,
    ) -> Result<(), OpenError> {
        Voters::recorded(&voters)?;
        let before = self.before();
        self.constant.edit_history(|history| history.push((offset, voters)));
        self.stop_observing(now);
        self.assert_invariants(before);
        Ok(())
    }

    /// Reports the voters, if any, in the snapshot of the [`Effect::RestartFromSnapshot`] just polled.
    ///
    /// # Errors
    /// As for [`Quorum::voters_fetched`].
    pub fn voters_restored(&mut self, now: Instant, voters: Option<Vec<Voter>>) -> Result<(), OpenError> {
        if !self.rules().install_replaces_voters() {
            return Ok(());
        }
        self.forget_voters_from(0);
        let Some(voters) = voters else { return Ok(()) };
        self.voters_fetched(now, self.log.start() - 1, voters)
    }

    /// Drops the voter sets removed by a truncation to `end`.
    pub(super) fn forget_voters_from(&mut self, end: Offset) {
        if self.recorded_voters().is_some_and(|(offset, _)| offset >= end) {
            self.constant.edit_history(|history| history.retain(|(offset, _)| *offset < end));
        }
    }

    /// Drops the voter sets before the log's start, except the last.
    pub(super) fn forget_old_voters(&mut self) {
        let start = self.log.start();
        let old = self.membership().history.partition_point(|(offset, _)| *offset < start);
        if old > 1 {
            self.constant.edit_history(|history| drop(history.drain(..old - 1)));
        }
    }

    /// Called when an observer of what it thought was a static quorum may start to count as a voter. Its next
    /// fetch must wait for the flush.
    fn stop_observing(&mut self, now: Instant) {
        if !self.may_be_counted() {
            return;
        }
        let waiting = self.effects.len();
        self.effects.retain(|effect| !matches!(effect, Effect::Send { request: Request::Fetch(_), .. }));
        if let Role::Observer(Observer::Following { leader, deadline, .. }) = self.role {
            self.role = Role::Follower(Follower::restarted(leader, self.saved_vote(), now, deadline));
            self.pull(now);
        } else if self.effects.len() < waiting {
            // It is a follower already if an earlier upgrade was truncated.
            self.pull_again(now);
        }
    }

    /// Asks every peer for the leader. A node that may not campaign does this instead. It keeps its role, and
    /// therefore its vote.
    pub(super) fn ask_around(&mut self, now: Instant) {
        let again = ElectionTimer::Until(now + self.config().fetch_timeout / 8);
        if let Some(election_timer) = self.election_timer_mut() {
            *election_timer = again;
        }
        if let Role::Follower(follower) = &mut self.role {
            follower.heard = false;
        }
        if self.flush() {
            return;
        }
        for index in 0..self.voters().count() + self.contacts().len() {
            if let Some(to) = self.peer(index).filter(|&to| to != self.me().id && Some(to) != self.leader()) {
                self.send(to, self.fetch_request(0));
            }
        }
    }
}

fn check_key(key: ReplicaKey) -> Result<(), ChangeError> {
    if key.id.0 < 0 || key.directory == Uuid::ZERO { Err(ChangeError::InvalidKey) } else { Ok(()) }
}
