//! A coordination server without a network or a clock. It runs the [`zab`](highwater_core::zab) and
//! [`coordination`](highwater_core::coordination) cores over a transaction log and snapshots on disk, in
//! ZooKeeper's own formats and protocols.
//!
//! ```text
//!               client frames ─►┌───────────────────────── Replica ───────────────────────────┐─► responses, events
//!   notifications, link bytes ─►│ requests ─► transactions ─► zab ─► log ─► tree ─► responses │─► notifications, link bytes
//!               time, flushes ─►└─────────────────────────────────────────────────────────────┘─► flush requests
//! ```
//! The driver (sockets and clocks in `highwater-coordination`, a simulation in the tests) supplies [`Input`]s
//! and the time, and carries out the outputs of [`Replica::poll`] in order. All connection traffic is bytes,
//! so the simulation exercises the codecs too, and this server can join an ensemble of real ZooKeeper
//! servers.
//!
//! # A write, step by step
//! 1. The client's server reads the request, records it as pending, and forwards it to the leader
//!    ([`quorum`](highwater_jute::quorum) packet REQUEST).
//! 2. The leader turns it into a transaction, possibly an error. All transactions between two polls are
//!    appended to its log in one write, proposed, and flushed together.
//! 3. Learners append, flush and acknowledge it. Once a majority has, it is committed, and every server
//!    applies it.
//! 4. The client's server sends the events first, then the response, then the responses to the client's later
//!    requests.
//!
//! # Guarantees
//! - Anything a client has seen survives the crash of any minority, or of all servers if their disks keep
//!   what was flushed.
//! - A client gets responses in request order and never goes back in time, even across servers. A server that
//!   is behind the client turns it away.
//! - The cost of a step is proportional to what it changes. Snapshots are taken in slices, with clients
//!   served in between. A learner that is far behind is fed from the log as fast as it reads.
//! - Malformed data fails the request, the connection or startup, with a reason. A disk failure stops the
//!   server, and it sends nothing further.
//! - The same seed, disk and inputs give the same outputs.
//!
//! # Differences from ZooKeeper
//! - On restart the log is applied only as far as it is known to be committed. ZooKeeper applies all of it,
//!   and reloads everything if it has to truncate.
//! - A snapshot gets its final name only once it is complete. One from the leader replaces nothing until it
//!   is on disk.
//! - Sessions expire within a tenth of a tick after their timeout, a thousand at a time. ZooKeeper waits for
//!   the end of a tick and proposes them all at once.
//! - Log corruption is an error. ZooKeeper treats it as the end of the log.
//!
//! # Not implemented
//! Dynamic reconfiguration, local sessions, read-only mode, quotas and compressed snapshots. Tree
//! digests in logs and snapshots are neither written nor checked.

use std::collections::VecDeque;

mod config;
mod files;
pub mod message;
mod replica;
mod wire;

pub use config::{Config, OpenError};
pub use highwater_core::{Instant, ServerId, Zxid};
pub use message::{ClientId, Input, LinkId, Mode, Output, Status};
pub use replica::{Authentication, BufferStats, Flushed, Flusher, Metrics, Replica, SaslServer};

/// Pops the front element if it matches. `VecDeque::pop_front_if` is too new to use.
pub(crate) fn pop_front_if<T>(queue: &mut VecDeque<T>, is_wanted: impl FnOnce(&T) -> bool) -> Option<T> {
    if is_wanted(queue.front()?) { queue.pop_front() } else { None }
}

/// Pops the back element if it matches.
pub(crate) fn pop_back_if<T>(queue: &mut VecDeque<T>, is_wanted: impl FnOnce(&T) -> bool) -> Option<T> {
    if is_wanted(queue.back()?) { queue.pop_back() } else { None }
}
