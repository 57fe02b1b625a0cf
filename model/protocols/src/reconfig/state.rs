//! Voter sets, logs and nodes, packed into plain bytes.

use bytemuck::{Pod, Zeroable};

pub(crate) const NODES_MAX: usize = 4;
pub(crate) const EPOCHS_MAX: u8 = 6;
pub(crate) const LOG_MAX: u8 = 8;

/// A set of nodes, one bit for each.
pub(crate) type Nodes = u8;

#[inline]
pub(crate) fn only(node: usize) -> Nodes {
    1 << node
}

#[inline]
pub(crate) fn has(nodes: Nodes, node: usize) -> bool {
    nodes >> node & 1 != 0
}

#[inline]
pub(crate) fn each(nodes: Nodes) -> impl Iterator<Item = usize> {
    (0..NODES_MAX).filter(move |&node| has(nodes, node))
}

/// Whether `nodes` are more than half of `set`.
#[inline]
pub(crate) fn is_majority(nodes: Nodes, set: Nodes) -> bool {
    2 * size(nodes & set) > size(set)
}

/// `count_ones` from a table, because the default x86-64 target has no instruction for it.
#[inline]
pub(crate) fn size(nodes: Nodes) -> u8 {
    [0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4][usize::from(nodes & 15)]
}

/// A voter set (Raft: a configuration), as three sets of nodes in four bits each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Pod, Zeroable)]
#[repr(transparent)]
pub struct Voters(u16);

impl Voters {
    pub(crate) const NONE: Self = Self(0);

    #[inline]
    pub(crate) fn new(incoming: Nodes, outgoing: Nodes, new_disks: Nodes) -> Self {
        Self(u16::from(incoming) | u16::from(outgoing) << 4 | u16::from(new_disks) << 8)
    }

    /// Each voter, counted from 0, and whether it is listed with its second directory id.
    #[inline]
    pub fn entries(self) -> impl Iterator<Item = (usize, bool)> {
        each(self.ids()).map(move |node| (node, has(self.new_disks(), node)))
    }

    /// The voters; in a joint configuration, C-new. Each node is one bit.
    #[inline]
    pub fn incoming(self) -> u8 {
        self.0 as u8 & 15
    }

    /// C-old in a joint configuration, otherwise empty.
    #[inline]
    pub(crate) fn outgoing(self) -> Nodes {
        self.0 as u8 >> 4
    }

    /// The voters that are listed with their second directory id.
    #[inline]
    pub(crate) fn new_disks(self) -> Nodes {
        (self.0 >> 8) as u8
    }

    #[inline]
    pub(crate) fn ids(self) -> Nodes {
        self.incoming() | self.outgoing()
    }

    /// The nodes that are voters by both node id and directory id, if `new_disks` are on their second disk.
    #[inline]
    pub(crate) fn replicas(self, new_disks: Nodes) -> Nodes {
        self.ids() & !(self.new_disks() ^ new_disks)
    }

    /// Whether `nodes` are a majority; in a joint configuration, of both halves.
    #[inline]
    pub(crate) fn is_quorum(self, nodes: Nodes) -> bool {
        is_majority(nodes, self.incoming()) && (self.outgoing() == 0 || is_majority(nodes, self.outgoing()))
    }

    /// Bit `nodes` is set if those nodes are a quorum, counting only `counted`.
    pub(crate) fn quorums(self, counted: Nodes) -> u16 {
        (0..16).fold(0, |quorums, nodes| quorums | u16::from(self.is_quorum(nodes & counted)) << nodes)
    }
}

/// A record: its epoch, and a voter set if it changes the voters. Zero is no record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Pod, Zeroable)]
#[repr(transparent)]
pub(crate) struct Record(u16);

impl Record {
    #[inline]
    pub(crate) fn new(epoch: u8, voters: Voters) -> Self {
        Self(u16::from(epoch) << 12 | voters.0)
    }

    #[inline]
    pub(crate) fn epoch(self) -> u8 {
        (self.0 >> 12) as u8
    }

    #[inline]
    pub(crate) fn voters(self) -> Option<Voters> {
        Some(Voters(self.0 & 0xfff)).filter(|voters| *voters != Voters::NONE)
    }
}

/// A log from offset 0, sixteen bits for each record. Records that a snapshot has replaced stay in it, as the snapshot's contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
#[repr(transparent)]
pub(crate) struct Log(u128);

impl Log {
    #[inline]
    pub(crate) fn len(self) -> u8 {
        (128 - self.0.leading_zeros()).div_ceil(16) as u8
    }

    /// The record at `offset`. Beyond the end, this is a record of epoch 0.
    #[inline]
    pub(crate) fn get(self, offset: u8) -> Record {
        Record(self.0.unbounded_shr(16 * u32::from(offset)) as u16)
    }

    /// The epoch of the record before `end`, or 0.
    #[inline]
    pub(crate) fn epoch_before(self, end: u8) -> u8 {
        self.get(end.wrapping_sub(1)).epoch()
    }

    #[inline]
    pub(crate) fn last_epoch(self) -> u8 {
        self.epoch_before(self.len())
    }

    #[inline]
    pub(crate) fn prefix(self, end: u8) -> Self {
        Self(self.0 & !u128::MAX.unbounded_shl(16 * u32::from(end)))
    }

    #[inline]
    pub(crate) fn with(self, record: Record) -> Self {
        debug_assert!(self.len() < LOG_MAX, "the bounds leave room in the log");
        Self(self.0 | u128::from(record.0) << (16 * u32::from(self.len())))
    }

    /// The length of the common prefix.
    #[inline]
    pub(crate) fn shared(self, other: Self) -> u8 {
        (((self.0 ^ other.0).trailing_zeros() / 16) as u8).min(self.len())
    }

    #[inline]
    pub(crate) fn starts_with(self, other: Self) -> bool {
        self.prefix(other.len()) == other
    }

    /// The end of the last record whose epoch is at most `epoch`.
    #[inline]
    pub(crate) fn end_of_epoch(self, epoch: u8) -> u8 {
        (1..self.len() + 1).rfind(|&end| self.epoch_before(end) <= epoch).unwrap_or(0)
    }

    /// The last voter set below `end`, and its offset.
    #[inline]
    pub(crate) fn last_voters(self, end: u8) -> Option<(u8, Voters)> {
        const VOTER_BITS: u128 = u128::MAX / 0xffff * 0xfff;
        let offset = Self(self.prefix(end).0 & VOTER_BITS).len().checked_sub(1)?;
        Some((offset, self.get(offset).voters()?))
    }

    /// The log with `rename` applied to every voter set.
    #[inline]
    pub(crate) fn map_voters(self, rename: impl Fn(Voters) -> Voters) -> Self {
        let (mut log, mut end) = (self, LOG_MAX);
        while let Some((offset, voters)) = self.last_voters(end) {
            log.0 ^= u128::from(voters.0 ^ rename(voters).0) << (16 * u32::from(offset));
            end = offset;
        }
        log
    }
}

/// The values of [`Node::role`].
pub(crate) mod role {
    pub(crate) const FOLLOWER: u8 = 0;
    /// A follower to which its leader has sent TimeoutNow.
    pub(crate) const SUCCESSOR: u8 = 1;
    pub(crate) const LEADER: u8 = 2;
    /// A leader that has sent TimeoutNow.
    pub(crate) const TRANSFERRING: u8 = 3;
    pub(crate) const NAMES: [&str; 4] = ["follower", "successor", "leader", "leader, transferring"];
}

/// One node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Node {
    pub(crate) log: Log,
    /// The voter set that the node acts on. Under the correct rules its log determines it.
    pub(crate) voters: Voters,
    /// The voter set in its snapshot. At first, the initial voters.
    pub(crate) snapshot_voters: Voters,
    /// The end of its snapshot, which is also the start of its log.
    pub(crate) snapshot: u8,
    pub(crate) epoch: u8,
    pub(crate) role: u8,
    /// Its high watermark (Raft: commitIndex).
    pub(crate) commit: u8,
    /// 1 if it has heard from a leader within its election timeout.
    pub(crate) heard: u8,
    /// 1 if it has forgotten its vote in `epoch`. Only a flaw causes this.
    pub(crate) forgot_vote: u8,
    /// A leader's view: the nodes that have responded within the lease time.
    pub(crate) contacts: Nodes,
    /// A leader's view: the nodes that last fetched with their second directory id.
    pub(crate) new_disks: Nodes,
    /// A leader's view: the offset that each node has acknowledged, or 0 if that is below the high watermark.
    pub(crate) matched: [u8; NODES_MAX],
}

impl Node {
    /// A node with a freshly formatted disk.
    #[inline]
    pub(crate) fn blank(initial: Voters) -> Self {
        Self { voters: initial, snapshot_voters: initial, ..Self::zeroed() }
    }

    #[inline]
    pub(crate) fn leads(&self) -> bool {
        self.role >= role::LEADER
    }

    /// The last voter set below `end`: from the log, or else from the snapshot.
    #[inline]
    pub(crate) fn voters_below(&self, end: u8) -> Voters {
        match self.log.last_voters(end) {
            Some((offset, voters)) if offset >= self.snapshot => voters,
            _ => self.snapshot_voters,
        }
    }

    /// The offset of the last voter change, unless the node knows that it is committed.
    #[inline]
    pub(crate) fn pending_change(&self) -> Option<u8> {
        self.log.last_voters(LOG_MAX).map(|(offset, _)| offset).filter(|&offset| offset >= self.commit)
    }

    #[inline]
    pub(crate) fn has_committed_in_epoch(&self) -> bool {
        self.log.epoch_before(self.commit) == self.epoch
    }

    /// Appends a record. A voter set takes effect as soon as it is in the log.
    #[inline]
    pub(crate) fn append(&mut self, record: Record) {
        self.log = self.log.with(record);
        self.voters = record.voters().unwrap_or(self.voters);
    }

    #[inline]
    pub(crate) fn step_down(&mut self) {
        (self.role, self.contacts, self.new_disks, self.matched) = (role::FOLLOWER, 0, 0, [0; NODES_MAX]);
    }

    /// Enters `epoch`, to vote or follow in it.
    #[inline]
    pub(crate) fn enter(&mut self, epoch: u8) {
        if epoch > self.epoch {
            self.step_down();
        }
        (self.epoch, self.forgot_vote) = (epoch, 0);
    }
}

/// The bits of [`State::ghosts`], which flag violations in a step.
pub(crate) mod ghost {
    use crate::family::ghost_flags::GhostFlag;

    pub(crate) const EPOCH_WON_TWICE: u8 = 1;
    pub(crate) const STALE_READ: u8 = 2;
    pub(crate) const DISRUPTED: u8 = 4;
    pub(crate) const DISRUPTED_BY_NON_VOTER: u8 = 8;
    pub(crate) const QUORUM_BEHIND: u8 = 16;
    pub(crate) const NAMES: &[GhostFlag] = &[
        (EPOCH_WON_TWICE, "epoch-won-twice"),
        (STALE_READ, "stale-read"),
        (DISRUPTED, "disrupted"),
        (DISRUPTED_BY_NON_VOTER, "disrupted-by-non-voter"),
        (QUORUM_BEHIND, "quorum-behind"),
    ];
}

/// How much of each bound a behaviour has used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
#[repr(C)]
pub(crate) struct Used {
    pub(crate) changes: u8,
    pub(crate) records: u8,
    pub(crate) snapshots: u8,
    pub(crate) transfers: u8,
}

/// A state of the cluster.
#[derive(Debug, Clone, Copy, Eq, Pod, Zeroable)]
#[repr(C)]
pub struct State {
    pub(crate) nodes: [Node; NODES_MAX],
    /// Ghost: the longest prefix that any leader has committed.
    pub(crate) committed: Log,
    pub(crate) initial: Voters,
    /// The nodes that have lost their first disk.
    pub(crate) new_disks: Nodes,
    /// Ghost: the epoch of the leader that last extended `committed`.
    pub(crate) committed_in: u8,
    /// Ghost: a bit for each epoch that was won.
    pub(crate) won: u8,
    pub(crate) ghosts: u8,
    pub(crate) used: Used,
    pub(crate) padding: [u8; 6],
}

crate::whole_words!(State);

/// A summary of a node's role and voter sets, for generating tests from the model's steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Outline {
    /// Whether it leads.
    pub leads: bool,
    /// Its epoch.
    pub epoch: u8,
    /// The start and the end of its log.
    pub log: (u8, u8),
    /// Whether it has lost its first disk.
    pub has_new_disk: bool,
    /// The voters that it acts on.
    pub voters: Voters,
    /// The voters before its last change, unless it knows that the change is committed.
    pub outgoing: Option<Voters>,
}

impl State {
    /// The outline of a node, counted from 0.
    #[inline]
    pub fn outline(&self, node: u8) -> Outline {
        let own = &self.nodes[usize::from(node)];
        Outline {
            leads: own.leads(),
            epoch: own.epoch,
            log: (own.snapshot, own.log.len()),
            has_new_disk: has(self.new_disks, node.into()),
            voters: own.voters,
            outgoing: own.pending_change().map(|offset| own.voters_below(offset)),
        }
    }

    /// The last voter set in a whole log, regardless of what a node believes.
    #[inline]
    pub(crate) fn voters_in(&self, log: Log) -> Voters {
        log.last_voters(LOG_MAX).map_or(self.initial, |(_, voters)| voters)
    }

    /// The nodes for which `test` is true. Unused slots hold zeros.
    #[inline]
    pub(crate) fn such(&self, test: impl Fn(&Node) -> bool) -> Nodes {
        (0..NODES_MAX).fold(0, |nodes, node| nodes | u8::from(test(&self.nodes[node])) << node)
    }

    #[inline]
    pub(crate) fn leaders(&self) -> Nodes {
        self.such(Node::leads)
    }
}
