//! Kafka's protocol. Frames and headers are the same in all versions, so any message is known by its API.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use highwater_supervisor::proxy::Direction;
use highwater_wire::messages::ApiVersionsRequest;
use highwater_wire::{ApiKey, Uuid};

use super::kafka_apis::{Session, api, shifted};
use super::outstanding::Outstanding;
use super::{Decoded, Frame, Next, Protocol, Topics, int_at, short_at, sized};
use crate::message::{Field, Fields, Kind, Message, PARTS_MAX, Side, Value};

/// The size of a request with an empty client id and body.
const REQUEST_MIN: i32 = 10;

/// After version 0 of this API, SASL's tokens follow without headers.
const SASL_HANDSHAKE: i16 = 17;

/// Whether a connection begins with a request. `None` if more bytes are needed.
pub(super) fn begins(bytes: &[u8]) -> Option<bool> {
    let size = int_at(bytes, 0)?;
    let is_header = (REQUEST_MIN..1 << 27).contains(&size)
        && (0..1000).contains(&short_at(bytes, 4)?)
        && (0..100).contains(&short_at(bytes, 6)?)
        && (-1..=size - REQUEST_MIN).contains(&short_at(bytes, 12)?.into());
    Some(is_header)
}

/// A partition, by its topic's id or else its name.
type Partition = (Option<Uuid>, Option<Arc<str>>, Option<i64>);

fn partition(part: &Fields) -> Partition {
    let name = part.text(Field::Topic).filter(|_| part.topic_id().is_none());
    (part.topic_id(), name.cloned(), part.number(Field::Partition))
}

pub(super) struct Kafka {
    topics: Topics,
    outstanding: Outstanding,
    /// The partitions of the fetch session, as last requested. An incremental fetch names only those that have changed.
    session: BTreeMap<Partition, Fields>,
    /// The version of the response just decoded.
    version: i16,
    key: i16,
    replica: Option<i32>,
    has_sasl_tokens: bool,
}

impl Kafka {
    pub(super) fn new(topics: Topics) -> Self {
        let (outstanding, session) = Default::default();
        Self { topics, outstanding, session, version: 0, key: 0, replica: None, has_sasl_tokens: false }
    }

    fn request(&mut self, frame: &Frame, has_rules: bool) -> Option<Decoded> {
        let bytes = &frame.bytes;
        let (key, version, id) = (short_at(bytes, 4)?, short_at(bytes, 6)?, int_at(bytes, 8)?);
        self.has_sasl_tokens |= (key, version) == (SASL_HANDSHAKE, 0);
        let mut message = Message::new(Kind::Api(key), Some(Side::Request));
        let client = usize::try_from(short_at(bytes, 12)?).ok().and_then(|length| bytes.get(14..14 + length));
        if let Some(client) = client {
            message.common.set(Field::ClientId, Value::text(&String::from_utf8_lossy(client)));
        }
        let api = api(key).filter(|_| frame.is_whole && (has_rules || key != ApiKey::Produce.key()));
        let session = api.and_then(|api| (api.request)(bytes.slice(4..), &mut message));
        message.parts.iter_mut().for_each(|part| self.topics.complete(part));
        if key == ApiKey::Fetch.key() {
            self.update_session(session, &mut message, has_rules);
        }
        let replica = message.common.number(Field::Replica).and_then(|id| id.try_into().ok());
        self.replica = replica.or(self.replica);
        let message = Arc::new(message);
        if message.common.number(Field::Acks) != Some(0) {
            self.outstanding.push(id, version, message.clone());
        }
        Some(Decoded::Message(message))
    }

    /// For the rules, an incremental fetch gets all the partitions of its session.
    fn update_session(&mut self, change: Option<Session>, fetch: &mut Message, has_rules: bool) {
        match change {
            Some(Session::Incremental { forgotten }) => {
                forgotten.iter().for_each(|part| drop(self.session.remove(&partition(part))));
            }
            _ => self.session.clear(),
        }
        self.session.extend(fetch.parts.iter().map(|part| (partition(part), part.clone())));
        if self.session.len() >= PARTS_MAX || fetch.parts.len() >= PARTS_MAX {
            self.session.clear();
        } else if has_rules && self.session.len() > fetch.parts.len() {
            fetch.parts = self.session.values().cloned().collect();
            fetch.parts.iter_mut().for_each(|part| self.topics.complete(part));
        }
    }

    fn response(&mut self, frame: &Frame, has_rules: bool) -> Option<Decoded> {
        let request = self.outstanding.take(int_at(&frame.bytes, 4)?)?;
        if let Some(refusal) = request.refusal {
            return Some(Decoded::Refusal(refusal));
        }
        let Kind::Api(key) = request.message.kind else { return None };
        (self.key, self.version) = (key, request.version);
        let mut message = Message::response_to(&request.message);
        message.is_pipelined = request.is_pipelined;
        if let Some(api) = api(key).filter(|_| frame.is_whole && (has_rules || is_checked(&request.message)))
        {
            (api.response)(request.version, frame.bytes.slice(4..), &mut message, &self.topics);
        }
        message.parts.iter_mut().for_each(|part| self.topics.complete(part));
        if key == ApiKey::Fetch.key() && !request.is_pipelined {
            // A partition without an error is served in the epoch that was requested.
            for part in message.parts.iter_mut().filter(|part| part.number(Field::Error) == Some(0)) {
                let requested = self.session.get(&partition(part)).and_then(|part| part.get(Field::Epoch));
                if let (Some(epoch), None) = (requested, part.get(Field::Epoch)) {
                    part.set(Field::Epoch, epoch.clone());
                }
            }
        }
        Some(Decoded::Message(Arc::new(message)))
    }
}

/// Whether the checks need the response to this request, or it names topics.
fn is_checked(request: &Message) -> bool {
    use ApiKey::*;
    let Kind::Api(key) = request.kind else { return false };
    match ApiKey::of_key(key) {
        Some(Fetch) => request.common.get(Field::Replica).is_some(),
        Some(Vote | BeginQuorumEpoch | EndQuorumEpoch | AlterPartition | Metadata | CreateTopics) => true,
        _ => false,
    }
}

impl Protocol for Kafka {
    fn next(&mut self, direction: Direction, bytes: &[u8]) -> Next {
        let Some(start) = int_at(bytes, 4) else { return Next::Incomplete };
        match direction {
            Direction::There if self.has_sasl_tokens || start < 0 => Next::Malformed,
            Direction::There => {
                sized(bytes, REQUEST_MIN..=i32::MAX, start >> 16 != i32::from(ApiKey::Produce.key()))
            }
            Direction::Back => {
                let request = self.outstanding.get(start);
                let is_needed = request.is_some_and(|one| one.refusal.is_some() || is_checked(&one.message));
                sized(bytes, 4..=i32::MAX, is_needed)
            }
        }
    }

    fn decode(&mut self, direction: Direction, frame: &Frame, has_rules: bool) -> Decoded {
        let decoded = match direction {
            Direction::There => self.request(frame, has_rules),
            Direction::Back => self.response(frame, has_rules),
        };
        decoded.unwrap_or(Decoded::Unknown)
    }

    fn dialler(&self) -> Option<i32> {
        self.replica
    }

    fn refuse(&mut self, request: &Frame, error: i64) -> Option<Bytes> {
        let (key, id) = (short_at(&request.bytes, 4)?, int_at(&request.bytes, 8)?);
        let refusal = (api(key)?.refusal)(request.bytes.slice(4..), error.try_into().ok()?)?;
        let harmless =
            highwater_wire::frame::Frame::request(&ApiVersionsRequest::default(), 0, id, None).ok()?;
        self.outstanding.refuse(id, refusal)?;
        if key == ApiKey::Fetch.key() {
            // The refusal ends the session.
            self.session.clear();
        }
        Some(harmless.to_bytes().into())
    }

    fn fail(&mut self, response: &Frame, error: i64, chosen: &[bool]) -> Option<Bytes> {
        (api(self.key)?.failure)(self.version, response.bytes.slice(4..), error.try_into().ok()?, chosen)
    }

    fn shift(&mut self, response: &Frame, offsets: i64, chosen: &[bool]) -> Option<Bytes> {
        shifted(self.version, response.bytes.slice(4..), offsets, chosen)
    }
}
