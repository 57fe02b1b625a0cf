//! The coordination core: the state that ZooKeeper's clients see, as a state machine over committed
//! transactions.
//!
//! The servers of an ensemble agree on a sequence of transactions ([`zab`](crate::zab)). This core defines
//! what they mean, and how a leader derives them from requests:
//!
//! ```text
//!            at the leader                                at every server
//! request ─► Proposer::prepare ─► Transaction ══ Zab ══►  Database::apply ─► Response, Notices
//!                                                         Database::read  ─► Response
//! ```
//!
//! - A [`Database`] holds the node tree, the sessions, and the watches of this server's own clients. It
//!   changes only through transactions, which never fail: **a request is validated before it becomes a
//!   transaction.** Watches belong to connections, and are not part of snapshots.
//! - A [`Proposer`] holds the leader's additional state: the effects of transactions in flight, and when each
//!   session was last heard from. It validates a request against the tree as it will be once all earlier
//!   requests are applied, so requests can be pipelined. It is created when a server starts leading, and
//!   dropped when it stops.
//!
//! # The driver's contract
//! 1. Apply each transaction once, in zxid order. After a snapshot, apply all from the one at which the
//!    snapshot began (`coordination/snapshot/1`).
//! 2. After each [`apply`](Database::apply) and [`read`](Database::read), take all
//!    [notices](Database::poll_notice) and send them **before** the response and before any later read.
//!    Clients rely on this order (`coordination/watch/2`).
//! 3. End sessions only through transactions. When the leader finds that a session has expired
//!    ([`Proposer::expire`]), it proposes closing it.
//!
//! # Not implemented
//! Quotas, local sessions and membership changes. A `check` outside a multi is rejected, because
//! ZooKeeper writes it to its log and then cannot read it back. ZooKeeper also writes a tree digest with each
//! snapshot, and ignores it if it is empty. [`Database::digest`] computes the digest on demand, and it is
//! maintained only after [`Database::keep_digests`].
//!
//! # Source
//! Hunt, Konar, Junqueira, Reed: *ZooKeeper: Wait-free coordination for Internet-scale systems* (2010);
//! ZooKeeper 3.9 (`DataTree`, `PrepRequestProcessor`, `FinalRequestProcessor`, `SessionTrackerImpl`,
//! `WatchManager`). The numbered rules are in `specs/coordination.md`.

mod acl;
mod database;
mod digest;
mod expiry;
#[cfg(feature = "flaws")]
mod flaws;
mod identity;
mod path;
mod proposer;
mod read;
mod rules;
mod session;
mod snapshot;
mod tree;
mod watch;

pub use acl::allows;
pub use database::{Counts, Database, Settings};
#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use identity::{address_identity, authenticate};
pub use path::is_valid_path;
pub use proposer::{IncomingRequest, Proposer};
pub use read::Client;
pub use rules::{ClosingSession, Rules, SynchronisedSession};
pub use session::{SessionIds, negotiate, password};
pub use snapshot::{Loader, Progress, Snapshot, SnapshotError};
pub use tree::Owner;
pub use watch::Notice;

// The former name.
#[doc(hidden)]
pub use IncomingRequest as Asked;

use highwater_jute::Request;

/// Whether a request becomes a transaction. All others are [read](Database::read) on the client's own server.
/// A `sync` is answered only once that server has applied everything that the leader had proposed when it
/// received the `sync`.
pub const fn is_proposed(request: &Request) -> bool {
    matches!(
        request,
        Request::Create(_)
            | Request::Create2(_)
            | Request::CreateContainer(_)
            | Request::CreateTtl(_)
            | Request::Delete(_)
            | Request::DeleteContainer(_)
            | Request::SetData(_)
            | Request::SetAcl(_)
            | Request::Multi(_)
            | Request::Reconfig(_)
            | Request::CreateSession(_)
            | Request::CloseSession(_)
    )
}
