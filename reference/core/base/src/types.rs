//! Types shared by all cores.

use core::fmt;
use core::ops::Add;
use core::time::Duration;

/// A leader epoch, counted from 0. Same integer type as in Kafka.
pub type Epoch = i32;

/// No epoch, as for an empty log or a client that sends none.
pub const NO_EPOCH: Epoch = -1;

/// The position of a record in a log, counted from 0.
pub type Offset = i64;

/// Identifies a pending request. Chosen by the driver and opaque to a core.
pub type Token = u64;

/// A broker or controller: Kafka's `node.id`, never negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub i32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A server in a ZooKeeper ensemble: its `myid`, 1 to 255.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerId(pub u8);

impl fmt::Display for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

/// A transaction id: the epoch of the leader that proposed it, and its number in that epoch, starting at 1.
/// Zxids sort in transaction order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Zxid {
    /// Zab's epoch, starting at 1. It is 0 before any leader.
    pub epoch: u32,
    /// The number within the epoch. 0 marks the epoch's start and is not used by any transaction.
    pub counter: u32,
}

impl Zxid {
    /// Before any transaction.
    pub const ZERO: Self = Self { epoch: 0, counter: 0 };
}

/// ZooKeeper's encoding, with the epoch in the upper 32 bits.
impl From<Zxid> for i64 {
    fn from(zxid: Zxid) -> Self {
        (i64::from(zxid.epoch) << 32) | i64::from(zxid.counter)
    }
}

impl From<i64> for Zxid {
    fn from(wire: i64) -> Self {
        Self { epoch: (wire >> 32) as u32, counter: wire as u32 }
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.counter)
    }
}

/// A point in time, in microseconds since an origin that only the driver knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Instant(pub u64);

impl Instant {
    /// The time elapsed since `earlier`, or zero if `earlier` is later.
    pub fn since(self, earlier: Instant) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, duration: Duration) -> Instant {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        Instant(self.0.saturating_add(micros))
    }
}

/// Kafka's 128-bit id of a topic, directory or incarnation. Zero means none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Uuid(pub u128);

impl Uuid {
    /// No id.
    pub const ZERO: Uuid = Uuid(0);
    /// The topic id of the metadata log itself.
    pub const METADATA: Uuid = Uuid(1);
}

/// An injected RNG for the jitter of election timeouts: SplitMix64, seeded by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rng {
    state: u64,
}

impl Rng {
    /// Creates an RNG. The same seed always gives the same sequence.
    pub const fn new(seed: u64) -> Self {
        Self { state: seed }
    }

    /// The next 64 bits.
    pub fn roll(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `bound`, which must not be 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.roll()) * u128::from(bound)) >> 64) as u64
    }
}
