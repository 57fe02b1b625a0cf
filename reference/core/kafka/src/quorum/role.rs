//! The roles and their transitions. A transition that is not a method here does not compile.

use alloc::vec::Vec;

use super::voters::VoterSet;
use super::{ReplicaKey, SnapshotId};
use crate::{Epoch, Instant, NodeId, Offset, Token};

/// A node's role, without the role's state. See the table in the [module docs](super).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RoleName {
    /// A voter that knows no leader and has not voted.
    Unattached,
    /// A voter that knows no leader and has voted.
    Voted,
    /// A voter that is running a pre-vote.
    Prospective,
    /// A voter that is requesting votes.
    Candidate,
    /// The leader.
    Leader,
    /// A voter that fetches from the leader.
    Follower,
    /// A former leader that has stepped down.
    Resigned,
    /// A node that is not a voter.
    Observer,
}

/// A role and its state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Role {
    Unattached(Unattached),
    Voted(Voted),
    Prospective(Prospective),
    Candidate(Candidate),
    Leader(Leader),
    Follower(Follower),
    Resigned(Resigned),
    Observer(Observer),
}

/// Prevents roles from being constructed outside this module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Seal;

/// When a voter campaigns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum ElectionTimer {
    /// At this instant.
    Until(Instant),
    /// As soon as its whole log is flushed.
    Flushing,
}

impl ElectionTimer {
    pub(super) fn deadline(self) -> Option<Instant> {
        match self {
            Self::Until(moment) => Some(moment),
            Self::Flushing => None,
        }
    }
}

/// The search for a leader, which asks one voter after another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Search {
    /// The index of the voter to ask next.
    pub(super) next: usize,
    /// When to ask.
    pub(super) retry: Instant,
}

/// The state of a follower's or observer's request to its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct FetchState {
    pub(super) in_flight: InFlightRequest,
    /// When to send or retry the request. `None` while waiting for the log to be flushed.
    pub(super) retry: Option<Instant>,
}

/// The outstanding request to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum InFlightRequest {
    /// Nothing yet.
    Nothing,
    /// The records after the end of the log.
    Records,
    /// The chunk of this snapshot that starts at `position`.
    Snapshot { snapshot: SnapshotId, position: u64 },
    /// Nothing more. The driver has the whole snapshot and is making it durable.
    Durability(SnapshotId),
}

impl FetchState {
    fn from(now: Instant) -> Self {
        Self { in_flight: InFlightRequest::Nothing, retry: Some(now) }
    }
}

/// A voter that knows no leader of its epoch, and has not voted in it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Unattached {
    pub(super) election_timer: ElectionTimer,
    pub(super) search: Search,
    seal: Seal,
}

/// A voter that knows no leader of its epoch, and has voted in it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Voted {
    pub(super) candidate: ReplicaKey,
    pub(super) election_timer: ElectionTimer,
    pub(super) search: Search,
    seal: Seal,
}

/// A voter that is running a pre-vote, without starting a new epoch (KIP-996).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Prospective {
    /// The epoch's leader, which has timed out, or this node if it has resigned.
    pub(super) leader: Option<NodeId>,
    /// Whether that leader has announced its resignation.
    pub(super) resigned: bool,
    pub(super) voted: Option<ReplicaKey>,
    pub(super) ballots: Ballots,
    pub(super) election_timer: ElectionTimer,
    pub(super) retry: Instant,
    seal: Seal,
}

/// A voter that has voted for itself and is requesting votes in that epoch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Candidate {
    pub(super) ballots: Ballots,
    pub(super) election_timer: ElectionTimer,
    pub(super) retry: Instant,
    seal: Seal,
}

/// The votes received in one round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct Ballots {
    pub(super) granted: VoterSet,
    pub(super) refused: VoterSet,
}

/// The leader of the epoch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    /// The offset of its LeaderChange record.
    pub(super) start: Offset,
    /// Each voter's last known log end, by voter index.
    pub(super) reached: Vec<Offset>,
    /// Fetches waiting for something new, oldest first. At most one per replica.
    pub(super) held: Vec<Held>,
    /// The voters that have fetched since the last time a majority had.
    pub(super) fetched: VoterSet,
    /// When to resign, unless a majority has fetched by then.
    pub(super) check: Option<Instant>,
    /// The voters heard from since the last beat.
    pub(super) heard: VoterSet,
    pub(super) beat: Option<Instant>,
    seal: Seal,
}

/// A fetch that waits at the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Held {
    pub(super) replica: ReplicaKey,
    pub(super) token: Token,
    pub(super) offset: Offset,
    pub(super) last_epoch: Epoch,
    pub(super) high_watermark: Option<Offset>,
    pub(super) deadline: Instant,
}

/// A voter that follows the leader of its epoch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Follower {
    pub(super) leader: NodeId,
    pub(super) voted: Option<ReplicaKey>,
    pub(super) pull: FetchState,
    /// When to campaign if the leader does not respond.
    pub(super) election_timer: ElectionTimer,
    /// Whether the leader has answered a fetch and is not known to have resigned.
    pub(super) heard: bool,
    /// Whether the leader has announced its resignation. No more fetches are sent to it.
    pub(super) resigned: bool,
    seal: Seal,
}

/// A voter that led its epoch. It never leads or votes in that epoch again.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Resigned {
    pub(super) election_timer: ElectionTimer,
    /// The preferred successors, as sent in EndQuorumEpoch.
    pub(super) successors: Vec<NodeId>,
    /// The voters that have acknowledged the resignation.
    pub(super) acknowledged: VoterSet,
    pub(super) retry: Instant,
    seal: Seal,
}

/// A non-voter: a broker, or a controller whose disk is not the one in the voter set.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Observer {
    /// It knows no leader.
    Searching(Search),
    /// It fetches from the leader.
    Following { leader: NodeId, pull: FetchState, deadline: Instant },
}

/// A voter that knows no leader, or suspects the one it knew. It follows whichever node turns out to lead.
pub(super) trait Leaderless {
    /// Its vote in this epoch, which lasts for the whole epoch.
    fn voted(&self, me: ReplicaKey) -> Option<ReplicaKey>;

    fn follow(&self, me: ReplicaKey, leader: NodeId, now: Instant, deadline: Instant) -> Follower {
        Follower::new(leader, self.voted(me), now, deadline)
    }
}

/// A voter that may campaign. Leaders and observers may not.
pub(super) trait Electable {
    /// The epoch's leader and vote, which a pre-vote leaves unchanged.
    fn bound_by(&self, me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>);

    /// Whether that leader has announced its resignation.
    fn leader_resigned(&self) -> bool {
        false
    }

    fn ask(&self, me: ReplicaKey, own: Option<usize>, deadline: Instant, retry: Instant) -> Prospective {
        let (leader, voted) = self.bound_by(me);
        let (ballots, resigned) = (Ballots::own(own), self.leader_resigned());
        Prospective {
            leader,
            resigned,
            voted,
            ballots,
            election_timer: ElectionTimer::Until(deadline),
            retry,
            seal: Seal,
        }
    }

    fn campaign(&self, own: Option<usize>, deadline: Instant, retry: Instant) -> Candidate {
        Candidate {
            ballots: Ballots::own(own),
            election_timer: ElectionTimer::Until(deadline),
            retry,
            seal: Seal,
        }
    }
}

/// The role that a prospective candidate returns to.
pub(super) enum PreviousRole {
    Unattached(Unattached),
    Voted(Voted),
    Follower(Follower),
    Resigned(Resigned),
}

impl Ballots {
    /// Starts a round with the voter's own vote.
    fn own(me: Option<usize>) -> Self {
        let mut ballots = Self::default();
        if let Some(me) = me {
            ballots.granted.insert(me);
        }
        ballots
    }
}

impl Unattached {
    /// The role on entering a new epoch, or at startup.
    pub(super) fn new(election_timer: ElectionTimer, search: Search) -> Self {
        Self { election_timer, search, seal: Seal }
    }

    pub(super) fn vote(&self, candidate: ReplicaKey, election_timer: ElectionTimer) -> Voted {
        Voted { candidate, election_timer, search: self.search, seal: Seal }
    }
}

impl Voted {
    /// Restores the saved role at startup.
    pub(super) fn restarted(candidate: ReplicaKey, election_timer: ElectionTimer, search: Search) -> Self {
        Self { candidate, election_timer, search, seal: Seal }
    }
}

impl Prospective {
    /// Casts a vote. Only valid if it has not voted and knows no leader.
    pub(super) fn vote(&self, candidate: ReplicaKey, election_timer: ElectionTimer, search: Search) -> Voted {
        Voted { candidate, election_timer, search, seal: Seal }
    }

    /// Returns to the role it had in this epoch before the pre-vote.
    pub(super) fn give_up(
        &self,
        me: NodeId,
        now: Instant,
        fetch: Instant,
        election_timer: ElectionTimer,
        search: Search,
    ) -> PreviousRole {
        match (self.leader, self.voted) {
            (Some(leader), _) if leader == me => {
                let acknowledged = VoterSet::default();
                PreviousRole::Resigned(Resigned {
                    election_timer,
                    successors: Vec::new(),
                    acknowledged,
                    retry: now,
                    seal: Seal,
                })
            }
            (Some(leader), voted) => {
                let mut follower = Follower::new(leader, voted, now, fetch);
                if self.resigned {
                    // There is no leader to wait for, though the voters that refused may not know that yet.
                    follower.resigned = true;
                    follower.election_timer = election_timer;
                }
                PreviousRole::Follower(follower)
            }
            (None, Some(candidate)) => {
                PreviousRole::Voted(Voted { candidate, election_timer, search, seal: Seal })
            }
            (None, None) => PreviousRole::Unattached(Unattached { election_timer, search, seal: Seal }),
        }
    }
}

impl Candidate {
    /// Restores the saved role at startup.
    pub(super) fn restarted(me: Option<usize>, deadline: Instant, retry: Instant) -> Self {
        Self { ballots: Ballots::own(me), election_timer: ElectionTimer::Until(deadline), retry, seal: Seal }
    }

    pub(super) fn win(&self, start: Offset, voters: usize) -> Leader {
        Leader::new(start, voters)
    }
}

impl Leader {
    fn new(start: Offset, voters: usize) -> Self {
        Self {
            start,
            reached: alloc::vec![0; voters],
            held: Vec::new(),
            fetched: VoterSet::default(),
            check: None,
            heard: VoterSet::default(),
            beat: None,
            seal: Seal,
        }
    }

    /// Resumes leading as if there had been no restart, which no leader may do (A23).
    pub(super) fn restarted(start: Offset, voters: usize) -> Self {
        Self::new(start, voters)
    }

    pub(super) fn resign(
        &self,
        election_timer: ElectionTimer,
        successors: Vec<NodeId>,
        retry: Instant,
    ) -> Resigned {
        Resigned { election_timer, successors, acknowledged: VoterSet::default(), retry, seal: Seal }
    }
}

impl Follower {
    fn new(leader: NodeId, voted: Option<ReplicaKey>, now: Instant, deadline: Instant) -> Self {
        Self {
            leader,
            voted,
            pull: FetchState::from(now),
            election_timer: ElectionTimer::Until(deadline),
            heard: false,
            resigned: false,
            seal: Seal,
        }
    }

    /// Restores the saved role at startup.
    pub(super) fn restarted(
        leader: NodeId,
        voted: Option<ReplicaKey>,
        now: Instant,
        deadline: Instant,
    ) -> Self {
        Self::new(leader, voted, now, deadline)
    }
}

impl Follower {
    /// Handles the leader's resignation. Stops fetching from it and stops refusing candidates on its account.
    pub(super) fn lose_leader(&mut self, campaign: Instant, frees: bool) {
        self.resigned = true;
        self.heard &= !frees;
        self.pull = FetchState { in_flight: InFlightRequest::Nothing, retry: None };
        self.election_timer = ElectionTimer::Until(campaign);
    }
}

impl Resigned {
    /// The role of a former leader at startup.
    pub(super) fn restarted(election_timer: ElectionTimer, now: Instant) -> Self {
        Self {
            election_timer,
            successors: Vec::new(),
            acknowledged: VoterSet::default(),
            retry: now,
            seal: Seal,
        }
    }
}

impl Observer {
    pub(super) fn follow(leader: NodeId, now: Instant, deadline: Instant) -> Self {
        Self::Following { leader, pull: FetchState::from(now), deadline }
    }
}

impl Leaderless for Unattached {
    fn voted(&self, _me: ReplicaKey) -> Option<ReplicaKey> {
        None
    }
}

impl Leaderless for Voted {
    fn voted(&self, _me: ReplicaKey) -> Option<ReplicaKey> {
        Some(self.candidate)
    }
}

impl Leaderless for Prospective {
    fn voted(&self, _me: ReplicaKey) -> Option<ReplicaKey> {
        self.voted
    }
}

impl Leaderless for Candidate {
    fn voted(&self, me: ReplicaKey) -> Option<ReplicaKey> {
        Some(me)
    }
}

impl Electable for Unattached {
    fn bound_by(&self, _me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>) {
        (None, None)
    }
}

impl Electable for Voted {
    fn bound_by(&self, _me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>) {
        (None, Some(self.candidate))
    }
}

impl Electable for Prospective {
    fn bound_by(&self, _me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>) {
        (self.leader, self.voted)
    }

    fn leader_resigned(&self) -> bool {
        self.resigned
    }
}

impl Electable for Candidate {
    fn bound_by(&self, me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>) {
        (None, Some(me))
    }
}

impl Electable for Follower {
    fn bound_by(&self, _me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>) {
        (Some(self.leader), self.voted)
    }

    fn leader_resigned(&self) -> bool {
        self.resigned
    }
}

impl Electable for Resigned {
    fn bound_by(&self, me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>) {
        (Some(me.id), Some(me))
    }
}

/// Only flaw A43 lets an observer campaign.
#[cfg(feature = "flaws")]
impl Electable for Observer {
    fn bound_by(&self, _me: ReplicaKey) -> (Option<NodeId>, Option<ReplicaKey>) {
        (None, None)
    }
}
