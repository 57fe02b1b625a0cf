//! Recognises a connection's protocol, splits its bytes into messages, and decodes them.

mod kafka;
mod kafka_apis;
pub(crate) mod names;
mod outstanding;
mod topics;
mod zab;
mod zookeeper;

use std::sync::Arc;

use bytes::Bytes;
use highwater_supervisor::proxy::Direction;

use crate::message::Message;
pub(crate) use topics::Topics;
pub(crate) use zab::election_dialler;

/// What the next bytes in one direction are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// More bytes are needed to tell.
    Incomplete,
    /// This many bytes that are no message.
    Bytes(usize),
    /// A message of this length. Unless its body is needed, its start is enough to decode it.
    Message { length: usize, needs_body: bool },
    /// Not this protocol.
    Malformed,
}

/// A message's bytes, or the first of them.
#[derive(Debug, Clone)]
pub(crate) struct Frame {
    pub(crate) bytes: Bytes,
    pub(crate) is_whole: bool,
}

#[derive(Debug)]
pub(crate) enum Decoded {
    Message(Arc<Message>),
    /// The response to a request that [`Protocol::refuse`] replaced. These bytes go in its place.
    Refusal(Bytes),
    /// Something that passes as it is.
    Unknown,
}

/// The state of one connection, in both directions.
pub(crate) trait Protocol: Send {
    /// Looks at the bytes that follow the previous message. There is at least one.
    fn next(&mut self, direction: Direction, bytes: &[u8]) -> Next;

    /// Decodes the message that `next` announced. `has_rules` asks for more than the checks need.
    fn decode(&mut self, direction: Direction, frame: &Frame, has_rules: bool) -> Decoded;

    /// The node that opened the connection, by its own account.
    fn dialler(&self) -> Option<i32> {
        None
    }

    /// Returns a harmless request to send instead of the one just decoded, whose response becomes one with this error.
    /// That way the server keeps the responses in order.
    fn refuse(&mut self, _request: &Frame, _error: i64) -> Option<Bytes> {
        None
    }

    /// Returns the response just decoded, with this error in the parts that are `chosen`.
    fn fail(&mut self, _response: &Frame, _error: i64, _chosen: &[bool]) -> Option<Bytes> {
        None
    }

    /// Returns the response just decoded, with higher offsets in the parts that are `chosen`.
    fn shift(&mut self, _response: &Frame, _offsets: i64, _chosen: &[bool]) -> Option<Bytes> {
        None
    }
}

pub(crate) enum Recognised {
    Incomplete,
    Known(Box<dyn Protocol>),
    Unknown,
}

/// Recognises a protocol by the first bytes that the dialler sends.
pub(crate) fn recognise(bytes: &[u8], topics: &Topics) -> Recognised {
    // Text and TLS are told by their first byte.
    if bytes.first().is_some_and(|first| (8..0xff).contains(first)) {
        return Recognised::Unknown;
    }
    let known = || -> Option<Option<Box<dyn Protocol>>> {
        Some(if zab::begins_election(bytes)? {
            Some(Box::new(zab::Election::default()))
        } else if zab::begins_quorum(bytes)? {
            Some(Box::new(zab::Quorum::default()))
        } else if zookeeper::begins(bytes)? {
            Some(Box::new(zookeeper::Client::default()))
        } else if kafka::begins(bytes)? {
            Some(Box::new(kafka::Kafka::new(topics.clone())))
        } else {
            None
        })
    };
    match known() {
        None => Recognised::Incomplete,
        Some(Some(protocol)) => Recognised::Known(protocol),
        Some(None) => Recognised::Unknown,
    }
}

fn short_at(bytes: &[u8], at: usize) -> Option<i16> {
    bytes.get(at..)?.first_chunk().copied().map(i16::from_be_bytes)
}

fn int_at(bytes: &[u8], at: usize) -> Option<i32> {
    bytes.get(at..)?.first_chunk().copied().map(i32::from_be_bytes)
}

fn long_at(bytes: &[u8], at: usize) -> Option<i64> {
    bytes.get(at..)?.first_chunk().copied().map(i64::from_be_bytes)
}

/// The next frame that is a four-byte size and that many bytes.
fn sized(bytes: &[u8], sizes: std::ops::RangeInclusive<i32>, needs_body: bool) -> Next {
    match int_at(bytes, 0) {
        None => Next::Incomplete,
        Some(size) if sizes.contains(&size) => Next::Message { length: 4 + size as usize, needs_body },
        Some(_) => Next::Malformed,
    }
}
