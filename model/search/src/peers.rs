//! One process's view of the other processes of a search.
//!
//! The search knows nothing about networks. It hands payloads to [`Peers`], and learns when a *step* is over:
//! when every process has closed it, and everything sent in it has arrived. Each level of the search is a
//! step, and so is each exchange between levels. `highwater-dataflow` implements this on timely dataflow.

use std::sync::Arc;
use std::time::Duration;

/// Bytes sent from one process to another, in any kind of buffer.
pub type Payload = Arc<dyn AsRef<[u8]> + Send + Sync>;

/// The other processes of a search.
///
/// All processes run the same search and go through the same steps in the same order. Within a step, any
/// process may send to any other:
///
/// ```text
/// send … receive … close        until closed(): turn, receive        receive the rest, next_step
/// ```
///
/// What a process sends after it closed a step belongs to the next one, and is not received before `next_step`.
pub trait Peers {
    /// This process's index, from 0.
    fn index(&self) -> usize;
    /// The number of processes, including this one.
    fn count(&self) -> usize;
    /// Sends a payload to another process. Never blocks.
    fn send(&mut self, to: usize, payload: Payload);
    /// The next payload of this step, and its sender.
    fn receive(&mut self) -> Option<(usize, Payload)>;
    /// Declares that this process sends nothing more in this step.
    fn close(&mut self);
    /// Whether every process has closed this step, and all that was sent in it can be received.
    fn closed(&self) -> bool;
    /// Advances to the next step.
    fn next_step(&mut self);
    /// Sends a notice to all other processes immediately, whatever step they are in.
    fn notify(&mut self, notice: Payload);
    /// The next notice, and its sender.
    fn notice(&mut self) -> Option<(usize, Payload)>;
    /// Drives the links, waiting at most this long for input.
    fn turn(&mut self, timeout: Duration);
    /// Whether a process was lost. If so, nothing more arrives and no step closes.
    fn is_broken(&self) -> bool;
    /// Bytes waiting to be sent. While this is high, the search should not produce more.
    fn waiting_bytes(&self) -> u64;
    /// Bytes sent to other processes so far.
    fn sent_bytes(&self) -> u64;
}

/// The share of the fingerprint space that a process owns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) index: usize,
    pub(crate) count: usize,
}

impl Share {
    /// The whole space, for when there is no other process or nothing must be sent.
    pub(crate) const WHOLE: Self = Self { index: 0, count: 1 };

    /// The process that owns a fingerprint. This uses the lower bits, since the table uses the upper ones.
    #[inline(always)]
    pub(crate) fn owner(self, fingerprint: u64) -> usize {
        (((fingerprint & u64::from(u32::MAX)) * self.count as u64) >> 32) as usize
    }

    #[inline(always)]
    pub(crate) fn owns(self, fingerprint: u64) -> bool {
        self.count == 1 || self.owner(fingerprint) == self.index
    }
}
