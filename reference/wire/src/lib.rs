//! Kafka's wire protocol: messages in all their versions, headers, frames and error codes.
//!
//! A message is declared once, in the notation of Kafka's schemas ([`schema`](crate::message!)), and can then
//! be encoded in any of its versions. A [`frame`] is a length followed by that many bytes: a header and a
//! message. Record batches are opaque byte strings here, and `highwater_core::batch` handles their contents.
//!
//! # Why not a library
//! `kafka-protocol` allocates from unchecked counts, so a twenty-byte request can demand hundreds of
//! gigabytes and abort the process. We use it as a test oracle instead: every version of every message
//! encoded here round-trips through it to the same bytes.
//!
//! # Invariants
//! - No input makes a decoder panic or loop more often than the input has bytes. Allocation is bounded by the
//!   input's size and by [`codec::STRUCTURE_MAX`].
//! - Strings and byte strings are not copied out of an incoming frame, and long ones are not copied into an
//!   outgoing frame.
//! - A null where the version requires a value, an overlong string and an unknown version are errors in both
//!   encoding and decoding.
//!
//! # Where it differs from Kafka
//! - A field that a version lacks is silently omitted, whatever its value. (Kafka fails unless the schema
//!   marks it `ignorable`.)
//! - Unknown tagged fields are skipped and not preserved.
//! - A repeated tag is not rejected. The last one wins.

pub mod acl;
pub mod api;
pub mod codec;
mod compat;
mod error_code;
pub mod frame;
pub mod header;
mod message;
pub mod messages;
pub mod pattern;
mod schema;
#[cfg(test)]
mod tests;

pub use api::{ApiKey, ApiRequest};
pub use bytestring::ByteString as Str;
pub use codec::{DecodeError, EncodeError};
pub use compat::{Api, Request, extension};
pub use error_code::ErrorCode;
pub use highwater_core::Uuid;
pub use message::Message;

/// The names that message declarations need in scope.
mod prelude {
    pub(crate) use super::codec::{DecodeError, Form, Input, Output, Secret, Wire};
    pub(crate) use super::message::Message;
    #[cfg(test)]
    pub(crate) use super::tests::Sample;
    pub(crate) use super::{Str, Uuid};
    pub(crate) use bytes::Bytes;
    #[cfg(test)]
    pub(crate) use highwater_core::Rng;
}
