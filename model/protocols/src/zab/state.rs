//! What an ensemble is made of: servers, their histories and disks, and what claims need to remember.

use bytemuck::{Pod, Zeroable};

/// The most servers that a [`State`] has room for.
pub const SERVERS_MAX: usize = 3;
/// The most transactions that a [`History`] has room for.
pub const HISTORY_MAX: u8 = 6;

/// The whole ensemble at one moment.
///
/// - What is under way on a link follows from its two ends, which is why there are no packets here: see the
///   [module's essay](super).
/// - Servers are numbered from 1 in fields that may name nobody (0), and by index in arrays.
#[derive(Debug, Clone, Copy, Eq, Pod, Zeroable)]
#[repr(C, align(8))]
pub struct State {
    /// The servers. Those beyond the bound are all zero.
    pub servers: [Server; SERVERS_MAX],
    /// Ghost: the longest history that any server ever delivered.
    pub delivered: History,
    /// Ghost: the epoch in which [`State::delivered`] grew last.
    pub delivered_in: u8,
    /// Ghost: a bit for each epoch in which a leader was established.
    pub established: u8,
    /// Ghost: a bit for each epoch that a quorum has acknowledged to a leader.
    pub acknowledged: u8,
    /// Ghost: what went wrong in a step; see [`stain`].
    pub stain: u8,
    /// Transactions proposed so far.
    pub transactions: u8,
    /// Restarts so far.
    pub restarts: u8,
    /// Snapshots sent so far where the missing transactions would have done.
    pub snapshots: u8,
    /// 1 once nothing fails any more (liveness bounds only).
    pub stable: u8,
    /// Always 0.
    pub padding: [u8; 4],
}

/// What a step may have broken: bits of [`State::stain`].
pub mod stain {
    /// A second leader was established in an epoch.
    pub const SECOND_LEADER: u8 = 1;
    /// An epoch was proposed that a quorum had acknowledged to another leader.
    pub const EPOCH_AGAIN: u8 = 2;
    /// A server that was up cut off what it had delivered.
    pub const TAKEN_BACK: u8 = 4;
    /// A learner got from its leader what does not follow on what it has.
    pub const STREAM_BROKEN: u8 = 8;
    /// Votes elected a server with a history that is older than a voter's.
    pub const STALE_ELECTED: u8 = 16;
}

/// One server.
///
/// `disk`, `accepted` and `current` outlive a crash; all else is memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
#[repr(C)]
pub struct Server {
    /// Its history as it knows it.
    pub log: History,
    /// What of it a crash leaves.
    pub disk: History,
    /// Its part in the full election; zero in the other grain.
    pub ballot: Ballot,
    /// One of [`phase`].
    pub phase: u8,
    /// Whom it follows; itself if it leads; 0 while it looks for a leader.
    pub leader: u8,
    /// The accepted epoch.
    pub accepted: u8,
    /// The current epoch.
    pub current: u8,
    /// Of a leader: the epoch that it proposes or leads.
    pub epoch: u8,
    /// Of a leader that waits for the epoch to be acknowledged: one more than its current epoch when it began.
    pub summary: u8,
    /// How many transactions it has delivered since its process started.
    pub delivered: u8,
    /// Of a learner: what it is being synchronised with, packed by [`Plan`], until the leader has counted it.
    pub plan: u8,
    /// Of a learner from then on: how many of the leader's transactions have reached it.
    pub received: u8,
    /// And of how many of those the leader has the acknowledgement.
    pub acked: u8,
    /// And how many of the leader's commits have reached it.
    pub told: u8,
    /// How many of its leader's transactions it still counts for there, whatever it has lost since (flaw C35 only).
    pub vouched: u8,
    /// A zxid that it takes for its last although its history ends otherwise (flaw C18 only).
    pub claimed: Zxid,
    /// A bit for each transaction of its history that it cannot pass on (flaw C16 only).
    pub unlisted: u8,
}

/// Where a server stands, the values of [`Server::phase`]. The table is in the [module's essay](super).
pub mod phase {
    /// Looks for a leader.
    pub const LOOKING: u8 = 0;
    /// Leads, and waits until a quorum acknowledges its epoch.
    pub const DISCOVERING: u8 = 1;
    /// Leads, and waits until a quorum has its history.
    pub const SYNCHRONISING: u8 = 2;
    /// Leads, and takes requests.
    pub const ESTABLISHED: u8 = 3;
    /// Learner: LEADERINFO is on its way to it.
    pub const REGISTERED: u8 = 4;
    /// Learner: its ACKEPOCH is on its way, and counts.
    pub const ACCEPTED: u8 = 5;
    /// Learner: its ACKEPOCH is on its way, and does not count, since it had accepted that epoch before.
    pub const REPEATING: u8 = 6;
    /// Learner: DIFF, TRUNC or SNAP is on its way to it.
    pub const SYNCING: u8 = 7;
    /// Learner: NEWLEADER is on its way to it, behind the transactions that it lacks.
    pub const SYNCED: u8 = 8;
    /// Learner: its ACK of NEWLEADER is on its way.
    pub const READY: u8 = 9;
    /// Learner: counted by the leader, which sends UPTODATE when it is established.
    pub const JOINED: u8 = 10;
    /// Learner: has UPTODATE, and serves.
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

    /// Whether it takes part at all.
    pub const fn is_up(&self) -> bool {
        self.phase != phase::GONE
    }

    /// The last zxid, as it tells others.
    pub const fn last(&self) -> Zxid {
        if self.claimed != 0 { self.claimed } else { self.log.last() }
    }

    /// Looks for a leader again: what belonged to the old one is forgotten.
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

/// The zxid of `epoch` and `counter`.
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

/// Up to [`HISTORY_MAX`] transactions, each by its zxid in five bits, the first lowest.
///
/// No zxid is zero, hence the length is where the set bits end. A history is not always in order: flaws see to that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Pod, Zeroable)]
#[repr(transparent)]
pub struct History(pub u32);

const ZXID_BITS: u32 = 5;
const ZXID_MASK: u32 = (1 << ZXID_BITS) - 1;

impl History {
    /// How many transactions it has.
    pub const fn len(self) -> u8 {
        (u32::BITS - self.0.leading_zeros()).div_ceil(ZXID_BITS) as u8
    }

    /// Whether it has none.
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

    /// With `zxid` at its end. Only a broken protocol can fill a history; then nothing is added.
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

    /// Whether `other` is how it begins.
    pub const fn starts_with(self, other: Self) -> bool {
        self.prefix(other.len()).0 == other.0
    }

    /// How many transactions both begin with.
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

    /// Up to the last transaction that is not beyond `zxid`: what a log is truncated to.
    #[must_use]
    pub fn truncated(self, zxid: Zxid) -> Self {
        let kept = self.zxids().take_while(|own| *own <= zxid).count();
        self.prefix(kept as u8)
    }
}

/// How a learner is synchronised, packed into [`Server::plan`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// What the first packet says.
    pub mode: Mode,
    /// The first of the leader's transactions, by index, that it is sent.
    pub from: u8,
    /// The end of the leader's transactions that it is sent before NEWLEADER.
    pub to: u8,
}

/// What the first packet of a synchronisation says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// DIFF: keep what you have.
    Diff,
    /// TRUNC: cut off what is beyond this.
    Trunc,
    /// SNAP: here is all that there is.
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
    /// Packs; never 0.
    pub const fn pack(self) -> u8 {
        (self.mode as u8 + 1) << 6 | self.from << 3 | self.to
    }

    /// Unpacks what [`Plan::pack`] packed.
    pub const fn unpack(plan: u8) -> Self {
        let mode = match plan >> 6 {
            2 => Mode::Trunc,
            3 => Mode::Snap,
            _ => Mode::Diff,
        };
        Self { mode, from: plan >> 3 & 7, to: plan & 7 }
    }
}

/// A server's part in the full election: four bits for each server of what was heard of it, two for the vote, two for
/// the round. Zero in the other grain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Pod, Zeroable)]
#[repr(transparent)]
pub struct Ballot(pub u16);

/// The most rounds that a [`Ballot`] has room for.
pub const ROUNDS_MAX: u8 = 3;

/// What a looking server remembers of another one's last notification. Servers are numbered from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Heard {
    /// Nothing that counts.
    Nothing,
    /// A vote for this server, cast in the own round by one who looks.
    Vote(u8),
    /// It follows this server, or is it; elected in another round.
    Settled(u8),
    /// The same, elected in the own round.
    SettledHere(u8),
}

impl Ballot {
    /// The first ballot of a round: for itself, and nothing heard.
    pub const fn new(round: u8, vote: u8) -> Self {
        Self((round as u16) << 14 | (vote as u16) << 12)
    }

    /// The round, from 1.
    pub const fn round(self) -> u8 {
        (self.0 >> 14) as u8
    }

    /// The server that it is for, from 1.
    pub const fn vote(self) -> u8 {
        (self.0 >> 12 & 3) as u8
    }

    /// The same with another vote.
    #[must_use]
    pub const fn voting(self, vote: u8) -> Self {
        Self(self.0 & !(3 << 12) | (vote as u16) << 12)
    }

    /// What was heard of the server with this index.
    pub const fn heard(self, server: usize) -> Heard {
        let bits = (self.0 >> (4 * server)) as u8 & 15;
        let named = bits & 3;
        match bits >> 2 {
            0 => Heard::Nothing,
            1 => Heard::Vote(named),
            2 => Heard::Settled(named),
            _ => Heard::SettledHere(named),
        }
    }

    /// The same with what was heard of the server with this index.
    #[must_use]
    pub const fn hearing(self, server: usize, heard: Heard) -> Self {
        let bits = match heard {
            Heard::Nothing => 0,
            Heard::Vote(named) => 1 << 2 | named,
            Heard::Settled(named) => 2 << 2 | named,
            Heard::SettledHere(named) => 3 << 2 | named,
        };
        Self(self.0 & !(15 << (4 * server)) | (bits as u16) << (4 * server))
    }
}

crate::whole_words!(State);

impl State {
    /// Whether nothing fails any more.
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
