//! Random decisions that depend only on a seed and a key, not on earlier events.
//!
//! With a single random sequence, removing one fault derails the whole run, because every later number takes
//! on a different meaning. So each decision about a message is keyed by its sequence number on its link.

use highwater_core::Rng;

/// An RNG that depends only on the seed and the key: a stream, a subject within it, and a sequence number.
pub fn keyed(seed: u64, key: [u64; 3]) -> Rng {
    let mut state = Rng::new(seed).roll();
    for part in key {
        state = Rng::new(state ^ part.wrapping_mul(0xd6e8_feb8_6659_fd93)).roll();
    }
    Rng::new(state)
}

/// Helpers for drawing random values.
pub trait Draw {
    /// A number from `low` to `high`, both inclusive.
    fn between(&mut self, low: u64, high: u64) -> u64;
    /// True with a probability of `rate` in 1,000.
    fn permille(&mut self, rate: u32) -> bool;
    /// A random element of a non-empty slice.
    fn one_of<'a, T>(&mut self, of: &'a [T]) -> &'a T;
}

impl Draw for Rng {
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
