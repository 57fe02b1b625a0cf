//! Session ids, passwords and timeouts.

use crate::ServerId;

/// Generates session ids that no other server in the ensemble will ever generate (`coordination/session/1`).
#[derive(Debug, Clone)]
pub struct SessionIds {
    next: i64,
}

impl SessionIds {
    /// Creates the generator for `server`, started at `time_ms` (milliseconds since 1970). An id has the
    /// server id in its high bits, then the time, then a counter. A restarted server repeats no id if it
    /// averaged fewer than 65,536 sessions per millisecond.
    pub fn new(server: ServerId, time_ms: i64) -> Self {
        let time = ((time_ms as u64) << 24) >> 8;
        Self { next: ((u64::from(server.0) << 56) | time) as i64 }
    }

    /// Returns the next id.
    pub fn next_id(&mut self) -> i64 {
        let mut id = self.next;
        if id == super::tree::CONTAINER {
            id += 1;
        }
        self.next = id + 1;
        id
    }
}

/// The password that a client needs to resume a session (`coordination/session/2`).
///
/// Every server in an ensemble must compute the same one, including real ZooKeeper servers. This is therefore
/// ZooKeeper's own function of the session id, which guards against mistakes but not attackers.
pub fn password(session: i64) -> [u8; 16] {
    const MULTIPLIER: u64 = 0x5_deec_e66d;
    const MASK: u64 = (1 << 48) - 1;
    // Java's linear congruential generator, four bytes per step.
    let mut state = ((session ^ 0xb341_5c00) as u64 ^ MULTIPLIER) & MASK;
    let mut password = [0; 16];
    for word in password.chunks_exact_mut(4) {
        state = state.wrapping_mul(MULTIPLIER).wrapping_add(0xb) & MASK;
        word.copy_from_slice(&((state >> 16) as u32).to_le_bytes());
    }
    password
}

/// The timeout granted to a client that requests `wanted`, all in milliseconds (`coordination/session/1`).
pub fn negotiate(wanted: i32, least: i32, most: i32) -> i32 {
    wanted.max(least).min(most)
}
