//! The compact search state: replicas, controller, in-flight messages and the history that the properties
//! need.

use bytemuck::{Pod, Zeroable};
use highwater_model::isr::state::NODES_MAX;
use highwater_model::slots;

/// Maximum number of fetch requests and responses in flight.
pub(super) const FETCHES_MAX: usize = 3;
/// Maximum number of messages: the fetches, plus one proposal per replica.
const MESSAGES_MAX: usize = FETCHES_MAX + NODES_MAX;
/// Maximum number of leader epochs, including leaderless ones.
const EPOCHS_MAX: usize = 8;

/// In [`State::leaders`], an epoch with no leader.
pub(super) const LED_BY_NOBODY: u8 = 4;
/// In [`State::leaders`], an epoch whose leader no replica remembers any more.
pub(super) const LED_BY_SOMEBODY: u8 = 5;

/// The state of the whole partition. Replicas, the controller and messages are stored as names (content
/// hashes).
///
/// - `messages` is sorted, so send order does not matter.
/// - The history variables mirror the model's. The search maintains them, and no core sees them.
#[derive(Debug, Clone, Copy, Eq, Pod, Zeroable)]
#[repr(C)]
pub struct State {
    /// The replicas. Those beyond the bound are 0.
    pub replicas: [u64; NODES_MAX],
    /// The controller's register.
    pub controller: u64,
    /// Messages in flight, largest name first, then empty slots.
    pub messages: [u64; MESSAGES_MAX],
    /// History: the leader of each epoch, as replica index plus one. 4 means no leader, 5 forgotten, 0 not
    /// started.
    pub leaders: [u8; EPOCHS_MAX],
    /// One bit per property violated in this state. This is not history.
    pub broken: u16,
    /// Number of values produced so far, which is also the next value.
    pub produced: u8,
    /// History: bitmask of the values that are safe because a leader with a large enough ISR committed them.
    pub acknowledged: u8,
    /// History: bitmask of the values that a consumer may have read.
    pub exposed: u8,
    /// History: the model's ghost flags for violations and events observed in a step.
    pub stain: u8,
    /// History: bitmask of the replicas that crashed uncleanly and have not rejoined the ISR.
    pub unclean: u8,
    /// Brokers stopped so far.
    pub crashes: u8,
    /// AlterPartition requests and responses lost so far.
    pub losses: u8,
    /// Always 0.
    pub padding: [u8; 7],
}

highwater_model::whole_words!(State);

impl State {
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

    /// Converts a leader epoch to the model's numbering, which starts at 1 and skips leaderless epochs. 0
    /// means none.
    pub(super) fn epoch(&self, epoch: i32) -> u8 {
        let epochs_started = usize::try_from(epoch + 1).unwrap_or(0);
        self.leaders.iter().take(epochs_started).filter(|leader| **leader != LED_BY_NOBODY).count() as u8
    }
}
