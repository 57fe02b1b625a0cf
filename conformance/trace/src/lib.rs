//! Checks traces of Raft and KRaft quorums of any length, in one pass. `specs/traces.md` has the format and
//! the rules.
//!
//! A trace shows node states but no messages. Each event is therefore checked against the evidence from
//! earlier events: who could have voted, what each leader appended, and who held which records. This is a
//! separate crate so that release builds optimise it.

mod event;
mod lines;
mod logs;
mod merge;
mod monitor;
mod rule;
mod verdict;

pub use event::{Document, Entry, Event, NodeName, Position, Role, Seen, State};
pub use lines::{Lines, is_lines};
pub use merge::{check_document, check_lines};
pub use verdict::Verdict;
