//! The processes that share a search out among them, as one of them sees the others.
//!
//! A search knows nothing of networks. It hands parcels to [`Peers`], and is told when a *step* is over: when every
//! process has closed its part of it, and all that was sent in it has come. A level of the search is a step, and
//! so is each question that the processes put to each other between levels. `highwater-dataflow` has the implementation on
//! timely dataflow.

use std::sync::Arc;
use std::time::Duration;

/// Bytes on their way from one process to another, wherever they lie.
pub type Parcel = Arc<dyn AsRef<[u8]> + Send + Sync>;

/// The other processes of a search.
///
/// All processes run the same search and ask for the same steps in the same order. Within a step anybody sends to anybody:
///
/// ```text
/// send … receive … close        until closed(): turn, receive        receive the rest, next_step
/// ```
///
/// What a process sends after it closed a step belongs to the next one, and is not received before `next_step`.
pub trait Peers {
    /// This process, from 0.
    fn index(&self) -> usize;
    /// All of them, this one too.
    fn count(&self) -> usize;
    /// Sends a parcel to another process. Never waits.
    fn send(&mut self, to: usize, parcel: Parcel);
    /// The next parcel of this step, and who sent it.
    fn receive(&mut self) -> Option<(usize, Parcel)>;
    /// This process sends nothing more in this step.
    fn close(&mut self);
    /// Whether every process has closed this step, and all that was sent in it can be received.
    fn closed(&self) -> bool;
    /// Turns to the next step.
    fn next_step(&mut self);
    /// Tells all others something at once, whatever step they are in.
    fn notify(&mut self, notice: Parcel);
    /// The next notice, and whose it is.
    fn notice(&mut self) -> Option<(usize, Parcel)>;
    /// Does what the links need done; waits so long at the most for something to come.
    fn turn(&mut self, patience: Duration);
    /// Whether a process was lost. Then nothing more comes of anybody, and nothing is closed any more.
    fn is_broken(&self) -> bool;
    /// Bytes that wait to be sent: while they are many, a search should not make more.
    fn waiting_bytes(&self) -> u64;
    /// Bytes sent to other processes so far.
    fn sent_bytes(&self) -> u64;
}

/// The part of all fingerprints that a process owns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) index: usize,
    pub(crate) count: usize,
}

impl Share {
    /// Everything: there is no other process, or nothing is to be sent.
    pub(crate) const WHOLE: Self = Self { index: 0, count: 1 };

    /// Who owns a fingerprint. The table places it by its upper bits, so its lower ones decide here.
    #[inline(always)]
    pub(crate) fn owner(self, fingerprint: u64) -> usize {
        (((fingerprint & u64::from(u32::MAX)) * self.count as u64) >> 32) as usize
    }

    #[inline(always)]
    pub(crate) fn owns(self, fingerprint: u64) -> bool {
        self.count == 1 || self.owner(fingerprint) == self.index
    }
}
