//! ZooKeeper's records, as version 3.9 writes them on the wire and on disk.
//!
//! The format, called jute, has no tags, versions or padding. Fields follow each other in declaration order,
//! and numbers are big-endian. Strings, buffers and vectors begin with a 32-bit length, where −1 means null.
//! So each record is declared once, by [its fields in order](codec), and its reader and writer cannot
//! disagree.
//!
//! | module | contents | source in ZooKeeper |
//! |---|---|---|
//! | [`data`] | shared types: [`Stat`], [`Acl`], [`Id`] | `zookeeper.jute`, module `data` |
//! | [`code`] | operation and error codes | `ZooDefs.OpCode`, `KeeperException.Code` |
//! | [`connect`] | the client handshake, and request and response headers | `proto` |
//! | [`request`], [`response`] | client requests and responses | `proto` |
//! | [`txn`] | transactions, as proposed to other servers and as logged | `txn` |
//! | [`snapshot`] | the parts of a snapshot | `FileSnap`, `DataTree` |
//! | [`quorum`] | packets between servers | `server.quorum` |
//!
//! # Bad input
//! A reader gets all of its input at once. Lengths are checked against the remaining input before anything is
//! allocated, so a decoded record is never larger than a small multiple of the input. Nothing panics.
//! Limiting the input size is up to the code that reads frames; [`MAX_BUFFER`] is ZooKeeper's own limit.
#![no_std]

extern crate alloc;

pub mod code;
pub mod codec;
pub mod connect;
pub mod data;
pub mod quorum;
pub mod request;
pub mod response;
pub mod snapshot;
pub mod txn;

pub use code::{ErrorCode, OpCode};
pub use codec::{DecodeError, Record, decode, encode};
pub use data::{Acl, CreateMode, Id, Stat};
pub use request::Request;
pub use response::Response;
pub use txn::{Transaction, Txn, TxnHeader};

/// The default maximum frame size in bytes: ZooKeeper's `jute.maxbuffer`, one less than 1 MiB.
pub const MAX_BUFFER: usize = 0xf_ffff;
