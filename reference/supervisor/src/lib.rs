//! Runs servers as processes and injects faults. The conformance suite, `highwater cluster`, `compare` and
//! `launch` all use it.
//!
//! | part | purpose |
//! |---|---|
//! | [`Process`] | starts a command, and signals, stops or kills it along with its descendants |
//! | [`tethered`] | ties a shell script run by someone else, such as an adapter, to this process |
//! | [`Tree`] | finds those processes and their sockets |
//! | [`Scratch`] | a temporary directory |
//! | [`links`], [`proxy`] | cuts links between nodes on loopback, without root |
//! | [`network`] | cuts links between network namespaces, as root |
//!
//! No [`Process`] or [`Scratch`] outlives this process, even if it is killed. Each has a guard: a shell that
//! waits for a pipe to close and then cleans up. Without Linux's `/proc`, only the process group is tracked.

mod guard;
pub mod links;
pub mod network;
mod owners;
mod process;
pub mod proxy;
#[cfg(target_os = "linux")]
mod sock_diag;
mod stall;
mod tcp_table;
mod tree;

pub use guard::Scratch;
pub use process::{Process, tail, tethered};
pub use rustix::process::Signal;
#[doc(hidden)]
pub use stall::{DiskError, FileChange, Stall, Unflushed};
pub use tree::Tree;
