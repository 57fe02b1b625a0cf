//! Random decisions that depend only on a seed and a key, not on earlier events.
//!
//! With a single random sequence, removing one fault derails the whole run, because every later number takes
//! on a different meaning. So each decision about a message is keyed by its sequence number on its link.

use highwater_core::Dice;

/// What random numbers are drawn for. Streams of different purposes are independent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u64)]
pub(crate) enum Purpose {
    /// The shape of the world: nodes, timing, which faults.
    Shape = 1,
    /// Which faults strike, and when.
    Faults = 2,
    /// What clients do.
    Clients = 3,
    /// What happens to a message.
    Message = 4,
    /// A node's own RNG, per start.
    Node = 5,
    /// Disk latency.
    Disk = 6,
}

/// An RNG for a purpose.
pub(crate) fn dice(seed: u64, purpose: Purpose) -> Dice {
    keyed(seed, purpose, 0, 0)
}

/// An RNG for a purpose and a key.
pub(crate) fn keyed(seed: u64, purpose: Purpose, which: u64, number: u64) -> Dice {
    let mut state = Dice::new(seed).roll();
    for part in [purpose as u64, which, number] {
        state = Dice::new(state ^ part.wrapping_mul(0xd6e8_feb8_6659_fd93)).roll();
    }
    Dice::new(state)
}

/// Helpers for drawing random values.
pub(crate) trait Draw {
    /// A number from `low` to `high`, both inclusive.
    fn between(&mut self, low: u64, high: u64) -> u64;
    /// True with a probability of `rate` in 1,000.
    fn permille(&mut self, rate: u32) -> bool;
    /// A random element of a non-empty slice.
    fn one_of<'a, T>(&mut self, of: &'a [T]) -> &'a T;
}

impl Draw for Dice {
    fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    fn permille(&mut self, rate: u32) -> bool {
        rate > 0 && self.below(1000) < u64::from(rate)
    }

    fn one_of<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.below(of.len() as u64) as usize]
    }
}
