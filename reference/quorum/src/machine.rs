//! The replicated state machine.

use std::io::{self, Read, Write};

use highwater_core::{Epoch, Offset};

/// A deterministic state that changes only by applying records in order. It must not depend on clocks,
/// randomness or hash table order, so that all members that applied the same records are equal.
pub trait StateMachine: Send + Sized + 'static {
    /// The result of applying a record, returned to its proposer.
    type Answer: Send + 'static;

    /// Applies a committed record. Offsets increase, with gaps for the quorum's own control records.
    ///
    /// For an invalid record, return an error as the answer; do not panic. The record is in the log, so every
    /// member will apply it.
    fn apply(&mut self, offset: Offset, epoch: Epoch, record: &[u8]) -> Self::Answer;

    /// Writes the whole state. The records before it are then discarded.
    ///
    /// # Errors
    /// Errors from `out`. The member keeps running, and retries once the log has grown by the same amount
    /// again.
    fn snapshot(&self, out: &mut dyn Write) -> io::Result<()>;

    /// Reads a state that `snapshot` wrote.
    ///
    /// # Errors
    /// If the data is not a valid state. The member then stops.
    fn restore(from: &mut dyn Read) -> io::Result<Self>;
}
