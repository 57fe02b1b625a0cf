//! What a log's owner shares with other threads: its bounds, its records, and the requests waiting on it.
//!
//! The broker uses none of this, because its node reads the log and tracks waiting requests itself. It is
//! kept for other programs.
//!
//! A log has one owner, which appends, truncates and rolls. Other threads may:
//! - get its bounds from [`Published`], without a lock;
//! - read it with [`LogReader`], which locates a batch under a lock and reads its bytes without one;
//! - wait for it to advance with [`Delayed`].
//!
//! # Invariants
//! - A reader never sees a high watermark that is above the end or that decreases.
//! - A reader only gets bytes that were all in the log at one moment. A truncation during a read is an error.
//! - A reader's files stay readable after they are removed.
//! - A waiting request is answered exactly once.
//!
//! `tests/loom/readers.rs` checks these.

#[expect(deprecated)]
mod delayed;
#[expect(deprecated)]
mod published;
#[expect(deprecated)]
mod reader;

#[expect(deprecated)]
pub use delayed::{Delayed, Registered};
#[expect(deprecated)]
pub use published::{Bounds, Published};
pub use reader::LogReader;
pub(crate) use reader::Shared;
