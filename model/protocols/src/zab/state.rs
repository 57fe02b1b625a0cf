//! The ensemble's state: servers, their histories and disks, and ghost variables for properties.

use bytemuck::{Pod, Zeroable};

// The former names.
#[doc(hidden)]
pub use {self::ghost as stain, LastNotification as Heard};

/// The maximum number of servers in a [`State`].
pub const SERVERS_MAX: usize = 3;
/// The maximum number of transactions in a [`History`].
pub const HISTORY_MAX: u8 = 6;

/// The state of the whole ensemble.
///
/// - There are no packets, because what is in flight on a link follows from its two ends. See the [module
///   docs](super).
/// - Fields that can name nobody (0) number servers from 1. Arrays use indices.
#[derive(Debug, Clone, Copy, Eq, Pod, Zeroable)]
#[repr(C, align(8))]
pub struct State {
    /// The servers. Those beyond the bound are all zero.
    pub servers: [Server; SERVERS_MAX],
    /// Ghost: the longest history that any server ever delivered.
    pub delivered: History,
    /// Ghost: the epoch in which [`State::delivered`] last grew.
    pub delivered_in: u8,
    /// Ghost: a bit for each epoch in which a leader was established.
    pub established: u8,
    /// Ghost: a bit for each epoch that a quorum has acknowledged to a leader.
    pub acknowledged: u8,
    /// Ghost: flags for violations in earlier steps. See [`ghost`].
    pub stain: u8,
    /// Transactions proposed so far.
    pub transactions: u8,
    /// Restarts so far.
    pub restarts: u8,
    /// Snapshots sent so far where the missing transactions would have been enough.
    pub snapshots: u8,
    /// 1 once faults have stopped (liveness bounds only).
    pub stable: u8,
    /// Always 0.
    pub padding: [u8; 4],
}

/// Ghost flags for violations in a step: the bits of [`State::stain`].
pub mod ghost {
    /// A second leader was established in an epoch.
    pub const SECOND_LEADER: u8 = 1;
    /// A leader proposed an epoch that a quorum had already acknowledged to another leader.
    pub const EPOCH_AGAIN: u8 = 2;
    /// A running server truncated transactions that it had delivered.
    pub const TAKEN_BACK: u8 = 4;
    /// A learner received something from its leader that does not continue its history.
    pub const STREAM_BROKEN: u8 = 8;
    /// The elected server's history is older than that of one of its voters.
    pub const STALE_ELECTED: u8 = 16;
}

/// One server.
///
/// `disk`, `accepted` and `current` survive a crash. Everything else is in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
#[repr(C)]
pub struct Server {
    /// Its history in memory.
    pub log: History,
    /// Its history on disk.
    pub disk: History,
    /// Its state in the full election. Zero at the other granularity.
    pub ballot: Ballot,
    /// One of [`phase`].
    pub phase: u8,
    /// The server it follows, itself if it leads, or 0 while it is looking.
    pub leader: u8,
    /// The accepted epoch.
    pub accepted: u8,
    /// The current epoch.
    pub current: u8,
    /// For a leader: the epoch that it proposes or leads.
    pub epoch: u8,
    /// For a leader waiting for its epoch to be acknowledged: its initial current epoch plus one.
    pub summary: u8,
    /// How many transactions it has delivered since its process started.
    pub delivered: u8,
    /// For a learner: its packed synchronisation [`Plan`], until the leader has counted it.
    pub plan: u8,
    /// For a learner after that: how many of the leader's transactions have reached it.
    pub received: u8,
    /// How many of its acknowledgements of those have reached the leader.
    pub acked: u8,
    /// How many of the leader's commits have reached it.
    pub told: u8,
    /// How many transactions its leader still counts it as having acknowledged, whatever it has lost since
    /// (flaw C35 only).
    pub vouched: u8,
    /// A zxid that it believes is its last, although its history ends elsewhere (flaw C18 only).
    pub claimed: Zxid,
    /// A bit for each transaction of its history that it cannot pass on (flaw C16 only).
    pub unlisted: u8,
}

/// The values of [`Server::phase`]. The [module docs](super) have a table of them.
pub mod phase {
    /// Looking for a leader.
    pub const LOOKING: u8 = 0;
    /// Leader: waiting for a quorum to acknowledge its epoch.
    pub const DISCOVERING: u8 = 1;
    /// Leader: waiting for a quorum to have its history.
    pub const SYNCHRONISING: u8 = 2;
    /// Leader: accepting requests.
    pub const ESTABLISHED: u8 = 3;
    /// Learner: LEADERINFO is in flight to it.
    pub const REGISTERED: u8 = 4;
    /// Learner: its ACKEPOCH is in flight, and counts.
    pub const ACCEPTED: u8 = 5;
    /// Learner: its ACKEPOCH is in flight, but does not count because it had already accepted that epoch.
    pub const REPEATING: u8 = 6;
    /// Learner: DIFF, TRUNC or SNAP is in flight to it.
    pub const SYNCING: u8 = 7;
    /// Learner: NEWLEADER is in flight to it, after the transactions that it lacks.
    pub const SYNCED: u8 = 8;
    /// Learner: its ACK of NEWLEADER is in flight.
    pub const READY: u8 = 9;
    /// Learner: counted by the leader, which sends UPTODATE when it is established.
    pub const JOINED: u8 = 10;
    /// Learner: has received UPTODATE and is serving.
    pub const SERVING: u8 = 11;
    /// Stopped for good (liveness bounds only).
    pub const GONE: u8 = 12;
    /// The names, by value.
    pub const NAMES: [&str; 13] = [
        "looking",
        "discovering",
        "synchronising",
        "established",
        "registered",
        "accepted",
        "repeating",
        "syncing",
        "synced",
        "ready",
        "joined",
        "serving",
        "gone",
    ];
}

impl Server {
    /// Whether it leads, established or not.
    pub const fn leads(&self) -> bool {
        matches!(self.phase, phase::DISCOVERING | phase::SYNCHRONISING | phase::ESTABLISHED)
    }

    /// Whether it follows a leader, synchronised or not.
    pub const fn learns(&self) -> bool {
        self.phase >= phase::REGISTERED && self.phase <= phase::SERVING
    }

    /// Whether it has not stopped for good.
    pub const fn is_up(&self) -> bool {
        self.phase != phase::GONE
    }

    /// The last zxid that it reports to others.
    pub const fn last(&self) -> Zxid {
        if self.claimed != 0 { self.claimed } else { self.log.last() }
    }

    /// Starts looking for a leader again, and clears the state tied to the old one.
    pub fn look(&mut self) {
        *self = Self {
            log: self.log,
            disk: self.disk,
            accepted: self.accepted,
            current: self.current,
            delivered: self.delivered,
            vouched: self.vouched,
            claimed: self.claimed,
            unlisted: self.unlisted,
            ..Self::zeroed()
        };
    }
}

/// An epoch (1 to 7) and a counter (0 to 3) in five bits; 0 is none.
pub type Zxid = u8;

const COUNTER_BITS: u8 = 2;

/// Packs a zxid from `epoch` and `counter`.
pub const fn zxid(epoch: u8, counter: u8) -> Zxid {
    epoch << COUNTER_BITS | counter
}

/// The epoch of a zxid.
pub const fn epoch_of(zxid: Zxid) -> u8 {
    zxid >> COUNTER_BITS
}

/// The counter of a zxid.
pub const fn counter_of(zxid: Zxid) -> u8 {
    zxid & ((1 << COUNTER_BITS) - 1)
}

/// Up to [`HISTORY_MAX`] transactions, stored as five-bit zxids with the first lowest.
///
/// No zxid is zero, so the highest set bit gives the length. Flaws can put a history out of order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Pod, Zeroable)]
#[repr(transparent)]
pub struct History(pub u32);

const ZXID_BITS: u32 = 5;
const ZXID_MASK: u32 = (1 << ZXID_BITS) - 1;

impl History {
    /// The number of transactions.
    pub const fn len(self) -> u8 {
        (u32::BITS - self.0.leading_zeros()).div_ceil(ZXID_BITS) as u8
    }

    /// Whether the history is empty.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The transaction at `index`, 0 beyond the end.
    pub const fn get(self, index: u8) -> Zxid {
        (self.0 >> (ZXID_BITS * index as u32) & ZXID_MASK) as Zxid
    }

    /// The last transaction, 0 if there is none.
    pub const fn last(self) -> Zxid {
        if self.is_empty() { 0 } else { self.get(self.len() - 1) }
    }

    /// Returns the history with `zxid` appended, or unchanged if it is full. Only a broken protocol can fill
    /// one.
    #[must_use]
    pub const fn with(self, zxid: Zxid) -> Self {
        let len = self.len();
        if len >= HISTORY_MAX { self } else { Self(self.0 | (zxid as u32) << (ZXID_BITS * len as u32)) }
    }

    /// Its first `len` transactions, or all if it has fewer.
    #[must_use]
    pub const fn prefix(self, len: u8) -> Self {
        Self(self.0 & ((1 << (ZXID_BITS * len as u32)) - 1))
    }

    /// Whether `other` is a prefix of this history.
    pub const fn starts_with(self, other: Self) -> bool {
        self.prefix(other.len()).0 == other.0
    }

    /// The length of the common prefix.
    pub const fn common(self, other: Self) -> u8 {
        let difference = self.0 ^ other.0;
        if difference == 0 { self.len() } else { (difference.trailing_zeros() / ZXID_BITS) as u8 }
    }

    /// The transactions in order.
    pub fn zxids(self) -> impl Iterator<Item = Zxid> {
        (0..self.len()).map(move |index| self.get(index))
    }

    /// Whether `zxid` is in it.
    pub fn contains(self, zxid: Zxid) -> bool {
        self.zxids().any(|own| own == zxid)
    }

    /// Returns the history truncated before its first transaction beyond `zxid`.
    #[must_use]
    pub fn truncated(self, zxid: Zxid) -> Self {
        let kept = self.zxids().take_while(|own| *own <= zxid).count();
        self.prefix(kept as u8)
    }
}

/// A learner's synchronisation plan, packed into [`Server::plan`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// The type of the first packet.
    pub mode: Mode,
    /// The index of the first of the leader's transactions that it is sent.
    pub from: u8,
    /// The end of the leader's transactions that it is sent before NEWLEADER.
    pub to: u8,
}

/// The type of a synchronisation's first packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// DIFF: keep the existing history.
    Diff,
    /// TRUNC: truncate to the given zxid.
    Trunc,
    /// SNAP: replace everything with a snapshot.
    Snap,
}

impl Mode {
    /// The packet's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Diff => "DIFF",
            Self::Trunc => "TRUNC",
            Self::Snap => "SNAP",
        }
    }
}

impl Plan {
    /// Packs the plan into a nonzero byte.
    pub const fn pack(self) -> u8 {
        (self.mode as u8 + 1) << 6 | self.from << 3 | self.to
    }

    /// The inverse of [`Plan::pack`].
    pub const fn unpack(plan: u8) -> Self {
        let mode = match plan >> 6 {
            2 => Mode::Trunc,
            3 => Mode::Snap,
            _ => Mode::Diff,
        };
        Self { mode, from: plan >> 3 & 7, to: plan & 7 }
    }
}

/// A server's state in the full election: four bits for what it heard from each server, two for the vote and
/// two for the round. Zero at the other granularity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Pod, Zeroable)]
#[repr(transparent)]
pub struct Ballot(pub u16);

/// The maximum number of rounds in a [`Ballot`].
pub const ROUNDS_MAX: u8 = 3;

/// What a looking server remembers of another server's last notification. Servers are numbered from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastNotification {
    /// Nothing that counts.
    Nothing,
    /// A looking server's vote for this server, in the current round.
    Vote(u8),
    /// The sender follows this server, or is this server, elected in another round.
    Settled(u8),
    /// The same, but elected in the current round.
    SettledHere(u8),
}

impl Ballot {
    /// A round's first ballot, with `vote` and nothing heard yet.
    pub const fn new(round: u8, vote: u8) -> Self {
        Self((round as u16) << 14 | (vote as u16) << 12)
    }

    /// The round, from 1.
    pub const fn round(self) -> u8 {
        (self.0 >> 14) as u8
    }

    /// The server that it votes for, from 1.
    pub const fn vote(self) -> u8 {
        (self.0 >> 12 & 3) as u8
    }

    /// Returns the ballot with a different vote.
    #[must_use]
    pub const fn voting(self, vote: u8) -> Self {
        Self(self.0 & !(3 << 12) | (vote as u16) << 12)
    }

    /// What was heard from the server with this index.
    pub const fn heard(self, server: usize) -> LastNotification {
        let bits = (self.0 >> (4 * server)) as u8 & 15;
        let named = bits & 3;
        match bits >> 2 {
            0 => LastNotification::Nothing,
            1 => LastNotification::Vote(named),
            2 => LastNotification::Settled(named),
            _ => LastNotification::SettledHere(named),
        }
    }

    /// Returns the ballot with `heard` recorded for the server with this index.
    #[must_use]
    pub const fn hearing(self, server: usize, heard: LastNotification) -> Self {
        let bits = match heard {
            LastNotification::Nothing => 0,
            LastNotification::Vote(named) => 1 << 2 | named,
            LastNotification::Settled(named) => 2 << 2 | named,
            LastNotification::SettledHere(named) => 3 << 2 | named,
        };
        Self(self.0 & !(15 << (4 * server)) | (bits as u16) << (4 * server))
    }
}

crate::whole_words!(State);

impl State {
    /// Whether faults have stopped.
    pub const fn is_stable(&self) -> bool {
        self.stable != 0
    }

    /// The leader that a learner follows, by index.
    pub const fn leader_of(&self, learner: usize) -> usize {
        (self.servers[learner].leader - 1) as usize
    }

    /// The learners of a leader, by index.
    pub fn learners(&self, leader: usize) -> impl Iterator<Item = usize> + '_ {
        let follows = move |server: &Server| server.learns() && usize::from(server.leader) == leader + 1;
        (0..SERVERS_MAX).filter(move |index| follows(&self.servers[*index]))
    }
}
