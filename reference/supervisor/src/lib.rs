//! Runs servers as processes and injects faults. The conformance suite, `highwater cluster`, `compare` and `launch` all use it.
//!
//! | part | does |
//! |---|---|
//! | [`Process`] | starts a command; signals, stops and kills it with all that it forked |
//! | [`tethered`] | ties a shell script that others run, such as an adapter, to this process |
//! | [`Tree`] | finds those processes, and their sockets |
//! | [`Scratch`] | a temporary directory |
//! | [`links`], [`proxy`] | cuts between nodes on loopback, without root |
//! | [`network`] | cuts between network namespaces, for root |
//!
//! No [`Process`] or [`Scratch`] outlives this process, even if it is killed: each has a guard, a shell that waits for the end of a pipe and then cleans up.
//! Without Linux's `/proc`, a process is its process group and nothing more.

mod guard;
pub mod links;
pub mod network;
mod process;
pub mod proxy;
mod tree;

pub use guard::Scratch;
pub use process::{Process, tail, tethered};
pub use rustix::process::Signal;
pub use tree::Tree;
