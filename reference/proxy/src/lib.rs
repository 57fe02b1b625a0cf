//! Proxies that understand Kafka's and ZooKeeper's protocols. They inject faults on single messages, and check the votes,
//! epochs and high watermarks that pass. `specs/message-faults.md` describes the rules and the checks.
//!
//! ```text
//! sender ─► supervisor's proxy ─► protocols ─► checks ─► rules ─► receiver
//!           cuts                  splits, decodes        holds, delays, drops, repeats, replaces
//! ```
//!
//! [`Messages`] is the handle. It serves the proxies of one cluster, and takes [`Rule`]s.
//!
//! # Invariants
//! - Within a connection, order is kept. A message that is held stops those behind it, and one that is dropped closes the
//!   connection.
//! - Bytes that no rule replaces pass unchanged. That includes other protocols, TLS, and whatever follows a malformed frame.
//! - Memory is bounded: about 256 KiB of buffers for a connection, 256 MiB for all larger messages together, and a fixed number of
//!   entries in each table. A message that does not fit is streamed, and is known only by its header.
//! - Without rules, only what the checks need is buffered and decoded. Produced and consumed records are streamed.
//! - The checks see what a node sent, not what a rule made of it.

mod arrivals;
mod checks;
mod forward;
mod message;
mod messages;
mod protocols;
mod rule;
#[cfg(test)]
mod tests;

pub use checks::{PassedMessage, Violation};
pub use messages::{Held, HeldId, Messages, RuleId, RuleStatus};
#[doc(hidden)]
pub use protocols::names::packet_name;
pub use rule::{Rule, RuleError};

/// Locks a mutex, even if a thread has panicked while it held it.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
