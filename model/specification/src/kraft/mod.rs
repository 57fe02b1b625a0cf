//! KRaft, the Raft of Kafka's controllers (KIP-595), with pre-vote (KIP-996), voter changes (KIP-853) and snapshots (KIP-630).
//!
//! Raft's leader pushes entries. KRaft's followers fetch them, and a fetch acknowledges everything below its offset.
//!
//! | in Raft | here |
//! |---|---|
//! | term, commitIndex, matchIndex | `epoch`, `high_watermark`, `end_offsets` |
//! | **the commit rule** | `maybe_update_high_watermark` |
//! | RequestVote and the election restriction | `handle_vote_request` |
//! | AppendEntries and its consistency check | `handle_fetch_request`, `handle_fetch_response` |
//! | membership changes | `change_voters` |
//!
//! Each action is a function of one node. `require` states its guard. Messages arrive in any order, late, twice or never,
//! and a timer may expire at any moment. `self.has(..)` is false unless a known bug is switched on.
//!
//! `properties.rs` has what must hold, and `kafka.rs` where Kafka 4.3.1 differs. The clauses are in `specs/kraft.md`, and
//! `specs/specifications/kraft.md` lists what is left out.

use stateright::{Model, Property};

mod availability;
mod bounds;
pub(crate) mod command;
mod flaws;
mod kafka;
mod properties;
mod story;
mod symmetry;

pub use bounds::{Bounds, Kraft};
pub use flaws::Flaw;
pub use kafka::Difference;
pub use properties::History;

use crate::collections::{BitSet, List, Map, Set, Shared};

// ---- State ----

// Read `List` as `Vec`, and `Shared<T>` as `T`. A number in a collection's type is a size hint, and no bound.

/// An index into [`State::nodes`].
pub type Id = u8;
pub type Epoch = u8;
pub type Offset = usize;
pub type VoterSet = BitSet<ReplicaKey>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct State {
    pub nodes: Vec<Shared<Node>>,
    pub network: Set<Message, 2>,
    pub initial_voters: VoterSet,
    /// What the properties and the bounds need to know of the past. No node reads it.
    pub history: Shared<History>,
}

/// A node with a new disk is a new replica (kraft/epoch/3).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    pub id: Id,
    pub directory: u8,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Node {
    // On disk (kraft/vote/3).
    pub key: ReplicaKey,
    pub epoch: Epoch,
    pub voted: Option<ReplicaKey>,
    pub leader: Option<ReplicaKey>,
    /// From offset 0. The records below `log_start` stand for the contents of the snapshot.
    pub log: List<Record>,
    /// A crash loses the records from this offset on.
    pub flushed: Offset,
    pub log_start: Offset,
    pub snapshot_voters: VoterSet,
    // In memory.
    pub role: Role,
    pub high_watermark: Offset,
    /// The last voter set in the log, committed or not (kraft/voters/2). A node outside it is an observer.
    pub voters: VoterSet,
    kafka: kafka::Memory,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    #[default]
    Unattached,
    Prospective {
        granted: BitSet<ReplicaKey>,
    },
    Candidate {
        granted: BitSet<ReplicaKey>,
    },
    Leader {
        end_offsets: Map<ReplicaKey, Offset>,
    },
    Resigned,
    Follower {
        has_fetched: bool,
        fetching_snapshot: Option<OffsetAndEpoch>,
    },
}

const NEW_FOLLOWER: Role = Role::Follower { has_fetched: false, fetching_snapshot: None };

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Record {
    pub epoch: Epoch,
    pub value: Value,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Value {
    #[default]
    LeaderChange,
    Data(u8),
    Voters(VoterSet),
}

/// An end offset, and the epoch of the record before it. The greater one is more up to date.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OffsetAndEpoch {
    pub epoch: Epoch,
    pub offset: Offset,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    pub from: ReplicaKey,
    pub to: ReplicaKey,
    /// The sender's epoch.
    pub epoch: Epoch,
    pub body: Body,
}

/// A response repeats the `position` or `id` of its request, in place of a correlation id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Body {
    VoteRequest { pre_vote: bool, log_end: OffsetAndEpoch },
    VoteGranted { pre_vote: bool },
    BeginQuorumEpoch,
    EndQuorumEpoch,
    FetchRequest { position: OffsetAndEpoch },
    FetchResponse { position: OffsetAndEpoch, fetched: Fetched, high_watermark: Offset },
    FetchSnapshotRequest { id: OffsetAndEpoch },
    FetchSnapshotResponse { id: OffsetAndEpoch, snapshot: Option<Snapshot> },
    FencedLeaderEpoch,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fetched {
    Records(Option<Record>),
    DivergingEpoch(OffsetAndEpoch),
    SnapshotId(OffsetAndEpoch),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Snapshot {
    pub records: Vec<Record>,
    pub voters: VoterSet,
}

impl Node {
    fn formatted(key: ReplicaKey, voters: &VoterSet) -> Self {
        Self { key, voters: *voters, snapshot_voters: *voters, ..Self::default() }
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader { .. })
    }

    fn is_voter(&self) -> bool {
        self.voters.contains(&self.key)
    }

    fn position_at(&self, offset: Offset) -> OffsetAndEpoch {
        OffsetAndEpoch { offset, epoch: self.log[..offset].last().map_or(0, |record| record.epoch) }
    }

    pub fn log_end(&self) -> OffsetAndEpoch {
        self.position_at(self.log.len())
    }

    /// The last epoch in the log that is at most `epoch`, and where it ends.
    fn end_offset_for_epoch(&self, epoch: Epoch) -> OffsetAndEpoch {
        self.position_at(self.log.iter().rposition(|record| record.epoch <= epoch).map_or(0, |last| last + 1))
    }

    /// Where a leader's LeaderChange record is.
    fn epoch_start_offset(&self) -> Offset {
        self.end_offset_for_epoch(self.epoch - 1).offset
    }

    /// The last voter set below `end`: from the log, or else from the snapshot.
    fn voters_below(&self, end: Offset) -> VoterSet {
        let records = self.log.iter().take(end).skip(self.log_start);
        *voter_sets(records).last().unwrap_or(&self.snapshot_voters)
    }

    /// The offset of the last voter change, unless the node knows that it is committed.
    fn uncommitted_change(&self) -> Option<Offset> {
        (self.high_watermark..self.log.len()).rfind(|&at| matches!(self.log[at].value, Value::Voters(_)))
    }

    fn truncate(&mut self, end: Offset) {
        self.log.truncate(end.max(self.log_start));
        self.flushed = self.flushed.min(self.log.len());
        self.voters = self.voters_below(end); // kraft/voters/2
    }

    fn send(&self, to: ReplicaKey, body: Body) -> Step {
        Ok(Some(Message { from: self.key, to, epoch: self.epoch, body }))
    }
}

fn voter_sets<'a>(records: impl IntoIterator<Item = &'a Record>) -> impl Iterator<Item = &'a VoterSet> {
    records.into_iter().filter_map(|record| match &record.value {
        Value::Voters(voters) => Some(voters),
        _ => None,
    })
}

/// Only voters count, and only with the directory id that the set lists (kraft/observers/1, kraft/voters/8).
fn is_majority(voters: &VoterSet, counts: impl Fn(&ReplicaKey) -> bool) -> bool {
    voters.iter().filter(|voter| counts(voter)).count() > voters.len() / 2
}

// ---- Actions ----

/// A step of one node: the one with that id, or the receiver of the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Timeout(Id),
    SendVoteRequest(Id, ReplicaKey),
    SendBeginQuorumEpoch(Id, ReplicaKey),
    Resign(Id),
    SendEndQuorumEpoch(Id, ReplicaKey),
    Append(Id, u8),
    SendFetch(Id),
    ChangeVoters(Id, VoterSet),
    TakeSnapshot(Id),
    Flush(Id),
    Restart(Id),
    LoseDisk(Id, VoterSet),
    Receive(Message),
    /// The message is received, and also stays in the network.
    Duplicate(Message),
    Lose(Message),
}

/// The message that an action sends, if any.
type Step = Result<Option<Message>, Disabled>;
struct Disabled;

fn require(guard: bool) -> Result<(), Disabled> {
    if guard { Ok(()) } else { Err(Disabled) }
}

impl Kraft {
    fn step(&self, node: &mut Node, action: &Action) -> Step {
        match action {
            Action::Timeout(_) => self.timeout(node),
            Action::SendVoteRequest(_, to) => self.send_vote_request(node, *to),
            Action::SendBeginQuorumEpoch(_, to) => self.send_begin_quorum_epoch(node, *to),
            Action::Resign(_) => self.resign(node),
            Action::SendEndQuorumEpoch(_, to) => self.send_end_quorum_epoch(node, *to),
            Action::Append(_, data) => self.append_as_leader(node, Value::Data(*data)),
            Action::SendFetch(_) => self.send_fetch(node),
            Action::ChangeVoters(_, voters) => self.change_voters(node, voters),
            Action::TakeSnapshot(_) => self.take_snapshot(node),
            Action::Flush(_) => self.flush(node),
            Action::Restart(_) => self.restart(node),
            Action::LoseDisk(_, initial_voters) => self.lose_disk(node, initial_voters),
            Action::Receive(message) | Action::Duplicate(message) => self.receive(node, message),
            Action::Lose(_) => Ok(None),
        }
    }

    /// A later epoch ends the node's role (kraft/epoch/1). An earlier one is fenced (kraft/vote/4, kraft/fetch/2).
    fn receive(&self, node: &mut Node, message: &Message) -> Step {
        use Body::*;
        let Message { from, to, epoch, body } = message.clone();
        require(to == node.key)?;
        if epoch > node.epoch {
            (node.epoch, node.voted, node.leader, node.role) = (epoch, None, None, Role::Unattached);
        }
        match body {
            FencedLeaderEpoch => Ok(None),
            VoteGranted { .. } | FetchResponse { .. } | FetchSnapshotResponse { .. }
                if epoch < node.epoch =>
            {
                Ok(None)
            }
            _ if epoch < node.epoch => node.send(from, FencedLeaderEpoch),
            VoteRequest { pre_vote: true, log_end } => self.handle_pre_vote_request(node, from, log_end),
            VoteRequest { pre_vote: false, log_end } => self.handle_vote_request(node, from, log_end),
            VoteGranted { pre_vote } => self.handle_vote_granted(node, from, pre_vote),
            BeginQuorumEpoch => self.handle_begin_quorum_epoch(node, from),
            EndQuorumEpoch => self.handle_end_quorum_epoch(node, from),
            FetchRequest { position } => self.handle_fetch_request(node, from, position),
            FetchResponse { position, fetched, high_watermark } => {
                self.handle_fetch_response(node, from, position, fetched, high_watermark)
            }
            FetchSnapshotRequest { id } => self.handle_fetch_snapshot_request(node, from, id),
            FetchSnapshotResponse { id, snapshot } => self.handle_fetch_snapshot_response(node, id, snapshot),
        }
    }

    // ---- Elections ----

    /// The fetch timeout or the election timeout expires. A voter first asks whether it could win (kraft/prevote/1), and
    /// keeps its epoch and its vote meanwhile (kraft/prevote/4).
    fn timeout(&self, node: &mut Node) -> Step {
        require(!node.is_leader())?;
        // A voter may campaign until it knows that its removal is committed (kraft/voters/4).
        let was_voter = node.uncommitted_change().is_some_and(|at| node.voters_below(at).contains(&node.key));
        let may_campaign = node.is_voter() || was_voter && !self.has(Flaw::LeavingVoterNeverCampaigns);
        if !may_campaign || matches!(node.role, Role::Prospective { .. }) {
            node.role = match node.leader {
                Some(leader) if leader == node.key => Role::Resigned,
                Some(_) => NEW_FOLLOWER,
                None => Role::Unattached,
            };
            Ok(None)
        } else if self.bounds.pre_vote {
            node.role = Role::Prospective { granted: BitSet::new() };
            self.handle_vote_granted(node, node.key, true)
        } else {
            self.become_candidate(node)
        }
    }

    fn become_candidate(&self, node: &mut Node) -> Step {
        node.flushed = node.log.len(); // kraft/flush/3
        (node.epoch, node.voted, node.leader) = (node.epoch + 1, Some(node.key), None);
        node.role = Role::Candidate { granted: BitSet::new() };
        self.handle_vote_granted(node, node.key, false)
    }

    /// Only voters are asked (kraft/observers/1), again and again until they grant.
    fn send_vote_request(&self, node: &Node, to: ReplicaKey) -> Step {
        let (pre_vote, granted) = match &node.role {
            Role::Prospective { granted } => (true, granted),
            Role::Candidate { granted } => (false, granted),
            _ => return Err(Disabled),
        };
        require(node.voters.contains(&to) && !granted.contains(&to))?;
        node.send(to, Body::VoteRequest { pre_vote, log_end: node.log_end() })
    }

    /// A pre-vote promises nothing. It is refused while a leader seems alive (kraft/prevote/2), or to a log that is behind
    /// (kraft/prevote/3).
    fn handle_pre_vote_request(&self, node: &Node, from: ReplicaKey, log_end: OffsetAndEpoch) -> Step {
        let has_live_leader = match node.role {
            Role::Leader { .. } => true,
            Role::Follower { has_fetched, .. } => has_fetched && node.leader != Some(from),
            _ => false,
        };
        if has_live_leader || log_end < node.log_end() {
            return Ok(None);
        }
        node.send(from, Body::VoteGranted { pre_vote: true })
    }

    /// The node's own voter set may be out of date, so it plays no part here (kraft/voters/6).
    fn handle_vote_request(&self, node: &mut Node, from: ReplicaKey, log_end: OffsetAndEpoch) -> Step {
        let may_vote = node.leader.is_none() && node.voted.is_none_or(|voted| voted == from); // kraft/vote/1
        let is_up_to_date = log_end >= node.log_end(); // kraft/vote/2
        if !(may_vote && is_up_to_date) {
            return Ok(None);
        }
        (node.voted, node.role) = (Some(from), Role::Unattached);
        node.send(from, Body::VoteGranted { pre_vote: false })
    }

    /// A majority of pre-votes makes a candidate, and a majority of votes a leader (kraft/vote/5).
    fn handle_vote_granted(&self, node: &mut Node, from: ReplicaKey, pre_vote: bool) -> Step {
        let granted = match &mut node.role {
            Role::Prospective { granted } if pre_vote => granted,
            Role::Candidate { granted } if !pre_vote => granted,
            _ => return Ok(None),
        };
        granted.insert(from);
        if !is_majority(&node.voters, |voter| granted.contains(voter)) {
            return Ok(None);
        }
        if pre_vote { self.become_candidate(node) } else { self.become_leader(node) }
    }

    fn become_leader(&self, node: &mut Node) -> Step {
        (node.leader, node.role) = (Some(node.key), Role::Leader { end_offsets: Map::new() });
        self.append_as_leader(node, Value::LeaderChange) // kraft/commit/2
    }

    /// kraft/epoch/4. This message also stands for any response that names the leader, which is how observers find it.
    fn send_begin_quorum_epoch(&self, node: &Node, to: ReplicaKey) -> Step {
        require(node.is_leader())?;
        node.send(to, Body::BeginQuorumEpoch)
    }

    /// A node follows a leader even from outside its own voter set (kraft/voters/6).
    fn handle_begin_quorum_epoch(&self, node: &mut Node, from: ReplicaKey) -> Step {
        if node.leader.is_none() {
            (node.leader, node.role) = (Some(from), NEW_FOLLOWER);
        }
        Ok(None)
    }

    /// The leader shuts down, or a majority has not fetched for too long (kraft/epoch/5).
    fn resign(&self, node: &mut Node) -> Step {
        require(node.is_leader())?;
        node.role = Role::Resigned;
        Ok(None)
    }

    /// kraft/epoch/5
    fn send_end_quorum_epoch(&self, node: &Node, to: ReplicaKey) -> Step {
        require(node.role == Role::Resigned && node.voters.contains(&to))?;
        node.send(to, Body::EndQuorumEpoch)
    }

    /// The follower grants pre-votes again (kraft/epoch/8).
    fn handle_end_quorum_epoch(&self, node: &mut Node, from: ReplicaKey) -> Step {
        if let Role::Follower { has_fetched, .. } = &mut node.role {
            *has_fetched = false;
        }
        self.handle_begin_quorum_epoch(node, from)
    }

    // ---- Replication ----

    /// A leader only ever appends to its log (kraft/safety/2).
    fn append_as_leader(&self, node: &mut Node, value: Value) -> Step {
        require(node.is_leader())?;
        self.append(node, Record { epoch: node.epoch, value });
        self.maybe_update_high_watermark(node);
        Ok(None)
    }

    fn append(&self, node: &mut Node, record: Record) {
        if let Value::Voters(voters) = &record.value {
            node.voters = *voters; // kraft/voters/2
        }
        node.log.push(record);
        if !self.bounds.late_flushes {
            node.flushed = node.log.len();
        }
    }

    /// A fetch acknowledges the whole log, so the follower flushes first (kraft/flush/1).
    fn send_fetch(&self, node: &mut Node) -> Step {
        let (&Role::Follower { fetching_snapshot, .. }, Some(leader)) = (&node.role, node.leader) else {
            return Err(Disabled);
        };
        node.flushed = node.log.len();
        match fetching_snapshot {
            Some(id) => node.send(leader, Body::FetchSnapshotRequest { id }),
            None => node.send(leader, Body::FetchRequest { position: node.log_end() }),
        }
    }

    /// Only a position that matches the leader's log is an acknowledgement (kraft/fetch/1).
    fn handle_fetch_request(&self, node: &mut Node, from: ReplicaKey, position: OffsetAndEpoch) -> Step {
        let OffsetAndEpoch { epoch, offset } = position;
        let (start, epoch_end) = (node.position_at(node.log_start), node.end_offset_for_epoch(epoch));
        let Role::Leader { end_offsets } = &mut node.role else { return Ok(None) };
        let fetched = if epoch < start.epoch || offset <= start.offset && position != start {
            Fetched::SnapshotId(start) // kraft/snapshot/1
        } else if epoch_end.epoch != epoch || epoch_end.offset < offset {
            Fetched::DivergingEpoch(epoch_end) // kraft/fetch/3
        } else {
            end_offsets.insert(from, offset);
            self.maybe_update_high_watermark(node);
            Fetched::Records(node.log.get(offset).copied())
        };
        node.send(from, Body::FetchResponse { position, fetched, high_watermark: node.high_watermark })
    }

    /// **The commit rule.** A leader commits up to an offset that a majority has reached (kraft/commit/3), if the last
    /// record below it is of the leader's own epoch (kraft/commit/1). Without that condition, Raft's Figure 8 happens.
    fn maybe_update_high_watermark(&self, node: &mut Node) {
        let Role::Leader { end_offsets } = &node.role else { return };
        // The leader counts itself only for what it has flushed (kraft/flush/2).
        let reached = |voter| if voter == node.key { Some(&node.flushed) } else { end_offsets.get(&voter) };
        for offset in node.high_watermark + 1..=node.log.len() {
            let is_on_majority = is_majority(&node.voters, |&voter| reached(voter) >= Some(&offset));
            if is_on_majority && node.log[offset - 1].epoch == node.epoch {
                node.high_watermark = offset;
            }
        }
        // A leader that has removed itself resigns once that is committed (kraft/voters/4).
        if !node.is_voter() && node.uncommitted_change().is_none() && !self.has(Flaw::RemovedLeaderStays) {
            node.role = Role::Resigned;
        }
    }

    /// A follower accepts only the response to its outstanding fetch (kraft/fetch/4).
    fn handle_fetch_response(
        &self,
        node: &mut Node,
        from: ReplicaKey,
        position: OffsetAndEpoch,
        fetched: Fetched,
        high_watermark: Offset,
    ) -> Step {
        let is_fetching = matches!(node.role, Role::Follower { fetching_snapshot: None, .. });
        if !is_fetching || node.leader != Some(from) || position != node.log_end() {
            return Ok(None);
        }
        let mut fetching_snapshot = None;
        match fetched {
            Fetched::Records(records) => {
                records.into_iter().for_each(|record| self.append(node, record));
                // kraft/commit/4, kraft/commit/5
                node.high_watermark = node.high_watermark.max(high_watermark.min(node.log.len()));
            }
            Fetched::DivergingEpoch(end) => {
                node.truncate(end.offset.min(node.end_offset_for_epoch(end.epoch).offset)); // kraft/fetch/3
            }
            Fetched::SnapshotId(id) => fetching_snapshot = Some(id),
        }
        node.role = Role::Follower { has_fetched: self.bounds.pre_vote, fetching_snapshot };
        Ok(None)
    }

    // ---- Voter changes ----

    /// AddRaftVoter or RemoveRaftVoter.
    fn change_voters(&self, node: &mut Node, voters: &VoterSet) -> Step {
        let Role::Leader { end_offsets } = &node.role else { return Err(Disabled) };
        // One voter at a time, and one change at a time (kraft/voters/1).
        require(
            voters.symmetric_difference(&node.voters).count() == 1 || self.has(Flaw::TwoVotersInOneChange),
        )?;
        require(node.uncommitted_change().is_none() || self.has(Flaw::OverlappingChanges))?;
        // The leader has committed a record of its own epoch (kraft/voters/3).
        require(node.high_watermark > node.epoch_start_offset() || self.has(Flaw::ChangeBeforeOwnCommit))?;
        for added in voters.difference(&node.voters) {
            // A new voter has caught up (kraft/voters/5), and its old disk has been removed (kraft/voters/8).
            require(
                end_offsets.get(added) >= Some(&node.high_watermark) || self.has(Flaw::AddedBeforeCaughtUp),
            )?;
            require(node.voters.iter().all(|voter| voter.id != added.id))?;
        }
        require(!voters.is_empty())?;
        self.append_as_leader(node, Value::Voters(*voters))
    }

    // ---- Snapshots ----

    /// A snapshot replaces the committed records (kraft/snapshot/2), and holds their last voter set (kraft/voters/7).
    fn take_snapshot(&self, node: &mut Node) -> Step {
        let end = node.high_watermark.min(node.log.len());
        require(end > node.log_start)?;
        node.snapshot_voters = node.voters_below(end);
        (node.log_start, node.flushed) = (end, node.flushed.max(end));
        Ok(None)
    }

    /// kraft/snapshot/1. The response is SNAPSHOT_NOT_FOUND if the leader has taken another snapshot since.
    fn handle_fetch_snapshot_request(&self, node: &Node, from: ReplicaKey, id: OffsetAndEpoch) -> Step {
        if !node.is_leader() {
            return Ok(None);
        }
        let (records, voters) = (node.log[..node.log_start].to_vec(), node.snapshot_voters);
        let snapshot = (id == node.position_at(node.log_start)).then_some(Snapshot { records, voters });
        node.send(from, Body::FetchSnapshotResponse { id, snapshot })
    }

    /// The follower discards its whole log, and takes the snapshot's voter set (kraft/snapshot/5).
    fn handle_fetch_snapshot_response(
        &self,
        node: &mut Node,
        id: OffsetAndEpoch,
        snapshot: Option<Snapshot>,
    ) -> Step {
        if !matches!(node.role, Role::Follower { fetching_snapshot, .. } if fetching_snapshot == Some(id)) {
            return Ok(None);
        }
        if let Some(Snapshot { records, voters }) = snapshot {
            (node.log, node.log_start, node.flushed) = (records[..].into(), id.offset, id.offset);
            (node.voters, node.snapshot_voters) = (voters, voters);
            node.high_watermark = node.high_watermark.max(id.offset);
        }
        node.role = Role::Follower { has_fetched: self.bounds.pre_vote, fetching_snapshot: None };
        Ok(None)
    }

    // ---- Disks and crashes ----

    /// One more record reaches the disk (kraft/flush/2).
    fn flush(&self, node: &mut Node) -> Step {
        require(node.flushed < node.log.len())?;
        node.flushed += 1;
        self.maybe_update_high_watermark(node);
        Ok(None)
    }

    /// The node crashes and starts from its disk. A leader comes back resigned (kraft/epoch/2).
    fn restart(&self, node: &mut Node) -> Step {
        node.truncate(node.flushed);
        node.high_watermark = node.log_start;
        node.role = match node.leader {
            Some(leader) if leader == node.key => Role::Resigned,
            Some(_) => NEW_FOLLOWER,
            None if node.voted == Some(node.key) => Role::Candidate { granted: [node.key].into() },
            None => Role::Unattached,
        };
        Ok(None)
    }

    /// The node comes back with an empty disk, which has a new directory id (kraft/epoch/3).
    fn lose_disk(&self, node: &mut Node, initial_voters: &VoterSet) -> Step {
        *node = Node::formatted(ReplicaKey { directory: node.key.directory + 1, ..node.key }, initial_voters);
        Ok(None)
    }
}

// ---- The model ----

impl Model for Kraft {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let key = |id| ReplicaKey { id, directory: 0 };
        let initial_voters = (0..self.bounds.nodes - self.bounds.observers).map(key).collect();
        let nodes =
            (0..self.bounds.nodes).map(|id| Node::formatted(key(id), &initial_voters).into()).collect();
        vec![State { nodes, network: Set::new(), initial_voters, history: Shared::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.bounds.actions(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let id = usize::from(action.node());
        let mut node = Node::clone(&state.nodes[id]);
        let sent = self.step_by_rules(&mut node, &action).ok()?;
        let mut next = state.clone();
        if let Action::Receive(message) | Action::Lose(message) = &action {
            next.network.remove(message);
        }
        next.network.extend(sent);
        History::record(&mut next.history, state, &action, &node);
        if node != *state.nodes[id] {
            next.nodes[id] = node.into();
        }
        Some(next)
    }

    fn within_boundary(&self, state: &State) -> bool {
        state.network.len() <= self.bounds.messages.into()
            && state.nodes.iter().all(|node| node.epoch <= self.bounds.epochs)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::selected(self)
    }

    fn format_action(&self, action: &Action) -> String {
        action.to_string()
    }
}
