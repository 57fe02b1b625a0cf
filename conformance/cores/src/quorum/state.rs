//! The compact search state: voters, in-flight messages and the history that the properties need.

use bytemuck::{Pod, Zeroable};
use highwater_model::kraft::state::{Leaders, Log};
use highwater_model::slots;

/// Maximum number of voters in a [`State`].
pub(super) const VOTERS_MAX: usize = 4;
/// Maximum number of messages in flight.
pub(super) const MESSAGES_MAX: usize = 4;

/// The state of the whole quorum. Voters and messages are stored as names (content hashes).
///
/// - `messages` is sorted, so send order does not matter.
/// - The history variables mirror the model's. The search maintains them, and no core sees them.
#[derive(Debug, Clone, Copy, Eq, Pod, Zeroable)]
#[repr(C)]
pub struct State {
    /// The voters. Those beyond the bound are 0.
    pub voters: [u64; VOTERS_MAX],
    /// Messages in flight, largest name first, then empty slots.
    pub messages: [u64; MESSAGES_MAX],
    /// The set of persistent requests.
    pub lasting: u64,
    /// History: the longest log that any leader's high watermark has covered.
    pub committed: Log,
    /// History: the first leader elected in each epoch.
    pub leaders: Leaders,
    /// One bit per property violated in this state. This is not history.
    pub broken: u16,
    /// History: the highest epoch whose leader extended `committed`.
    pub committed_in: u8,
    /// History: the model's ghost flags for violations in a step.
    pub stain: u8,
    /// Client records so far.
    pub produced: u8,
    /// Restarts so far.
    pub restarts: u8,
    /// Messages duplicated so far.
    pub duplicates: u8,
    /// Leader resignations so far.
    pub resignations: u8,
    /// One bit for each voter whose disk was lost.
    pub wiped: u8,
    /// Always 0.
    pub padding: [u8; 7],
}

highwater_model::whole_words!(State);

impl State {
    /// Restarts, resignations and duplicates so far.
    pub const fn faults(&self) -> u8 {
        self.restarts + self.resignations + self.duplicates
    }

    /// The messages in flight, without empty slots.
    pub fn in_flight(&self) -> impl Iterator<Item = u64> {
        slots::filled(self.messages)
    }

    /// Puts `message` in flight, unless it already is. There must be a free slot.
    pub(crate) fn send(&mut self, message: u64) {
        slots::put(&mut self.messages, message);
    }

    /// Removes `message` from the network.
    pub(crate) fn take(&mut self, message: u64) {
        slots::take(&mut self.messages, message);
    }
}
