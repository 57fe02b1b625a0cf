//! TLS and SASL under Kafka's settings, for both ends of a connection.
//!
//! A listener has an [`Acceptor`], and a client a [`Connector`]. Both turn a socket into a [`Stream`].
//! [`zookeeper`] has their counterparts under ZooKeeper's settings.
//!
//! # Invariants
//! - A setting that asks for something that is not implemented is an error.
//! - No error, log line or `Debug` output has a password, a key or a token.
//! - TLS, ciphers, hashes and signatures come from rustls, ring and RustCrypto. This crate reads the formats around them.
//! - A PLAINTEXT connection reads no clock and draws no random number, so it can be simulated.
//!
//! # Not implemented
//! Kerberos, delegation tokens, unsigned OAuth tokens, JAAS files for Kafka's listeners, and anything that needs a Java class.

mod der;
mod ends;
mod kubernetes;
pub mod sasl;
mod settings;
mod store;
mod stream;
#[cfg(test)]
mod tests;
mod tls;
mod web;
pub mod zookeeper;

pub use ends::{Acceptor, Connector};
pub use kubernetes::KubernetesResource;
pub use settings::Settings;
pub use stream::{Channel, OwnedReadHalf, OwnedWriteHalf, ReadHalf, Stream, WriteHalf};
pub use tls::{Authority, looks_like_tls};

fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Runs work that reads files or calls a web server on another thread.
async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    highwater_net::spawn_blocking(work).await.map_err(|error| error.to_string())?
}
