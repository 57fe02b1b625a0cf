//! The compact search state: servers, links and the history that the properties need.

use bytemuck::{Pod, Zeroable};
use highwater_model::zab::state::{History, SERVERS_MAX};

/// The state of the whole ensemble. Servers and links are stored as names (content hashes).
///
/// - A learner has at most one link, to its actual or presumed leader. The link has the learner's number.
/// - The history variables mirror the model's. The search maintains them, and no core sees them.
#[derive(Debug, Clone, Copy, Eq, Pod, Zeroable)]
#[repr(C)]
pub struct State {
    /// The servers. Those beyond the bound are 0.
    pub servers: [u64; SERVERS_MAX],
    /// The link of each server as a learner; 0 for none.
    pub links: [u64; SERVERS_MAX],
    /// History: the longest sequence that any server has delivered.
    pub delivered: History,
    /// One bit per property violated in this state. This is not history.
    pub broken: u16,
    /// History: the epoch in which `delivered` last grew.
    pub delivered_in: u8,
    /// History: a bit for each epoch in which a leader was established.
    pub established: u8,
    /// History: a bit for each epoch that a quorum has acknowledged to a leader.
    pub acknowledged: u8,
    /// History: the model's ghost flags for violations in a step.
    pub stain: u8,
    /// Transactions so far.
    pub transactions: u8,
    /// Crashes so far.
    pub restarts: u8,
    /// Unnecessary snapshots sent so far.
    pub snapshots: u8,
    /// Always 0.
    pub padding: [u8; 3],
}

highwater_model::whole_words!(State);
