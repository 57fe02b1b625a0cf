//! The independent streams of random numbers in a world.

use highwater_core::Rng;
pub(crate) use highwater_lab::random::Draw;

/// What random numbers are drawn for. Streams of different purposes are independent. Stream 4 is the network's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u64)]
pub(crate) enum Purpose {
    /// The shape of the world: nodes, timing, which faults.
    Shape = 1,
    /// Which faults strike, and when.
    Faults = 2,
    /// What clients do.
    Clients = 3,
    /// A node's own RNG, per start.
    Node = 5,
    /// Disk latency.
    Disk = 6,
    /// Whether the machines are imperfect, and how often each disk stalls.
    Machine = 7,
    /// How long a queued disk operation takes.
    Stall = 8,
    /// Where a wall clock jumps to.
    Clock = 9,
}

/// An RNG for a purpose and a key.
pub(crate) fn keyed(seed: u64, purpose: Purpose, which: u64, number: u64) -> Rng {
    highwater_lab::random::keyed(seed, [purpose as u64, which, number])
}
