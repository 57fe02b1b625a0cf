//! What Kafka's requests and responses carry, and where their error codes are.

use bytes::Bytes;
use highwater_core::batch::batches;
use highwater_wire::frame::Frame;
use highwater_wire::header::{ApiHeader, correlation_of, decode_response};
use highwater_wire::messages::*;
use highwater_wire::{ApiRequest, ErrorCode, Message as _, Uuid};

use super::Topics;
use crate::message::Field::{self, *};
use crate::message::{Fields, METADATA_TOPIC, Message, Value};

/// What a request does to the connection's fetch session.
pub(super) enum Session {
    Full,
    Incremental { forgotten: Vec<Fields> },
}

/// The functions for one API. Frames are without their size. `None` means that one cannot be decoded.
pub(super) struct Api {
    pub(super) fields: &'static [Field],
    /// Adds what a request carries to the message.
    pub(super) request: fn(Bytes, &mut Message) -> Option<Session>,
    /// The same for a response of this version.
    pub(super) response: fn(i16, Bytes, &mut Message, &Topics),
    /// The response that refuses a request with this error.
    pub(super) refusal: fn(Bytes, i16) -> Option<Bytes>,
    /// A response of this version, with this error in the chosen parts.
    pub(super) failure: fn(i16, Bytes, i16, &[bool]) -> Option<Bytes>,
}

macro_rules! apis {
    ($($request:ident: $($field:ident)*;)*) => {
        /// The API with this key, if more than its header is decoded.
        pub(super) fn api(key: i16) -> Option<Api> {
            match key {
                $($request::KEY => Some(Api {
                    fields: &[$($field),*],
                    request: request::<$request>,
                    response: response::<$request>,
                    refusal: refusal::<$request>,
                    failure: failure::<$request>,
                }),)*
                _ => None,
            }
        }
    };
}

apis! {
    ProduceRequest: Topic Partition Acks Records Offset Error;
    FetchRequest: Topic Partition Replica Epoch Offset LastEpoch HighWatermark LogStartOffset Records Diverging Error;
    ListOffsetsRequest: Topic Partition Error;
    MetadataRequest: Topic Error;
    OffsetCommitRequest: Group Epoch Topic Partition Error;
    OffsetFetchRequest: Group Error;
    FindCoordinatorRequest: Group Error;
    JoinGroupRequest: Group Epoch Error;
    HeartbeatRequest: Group Epoch Error;
    LeaveGroupRequest: Group Error;
    SyncGroupRequest: Group Epoch Error;
    CreateTopicsRequest: Topic Error;
    DeleteTopicsRequest: Topic Error;
    DeleteRecordsRequest: Topic Partition Error;
    InitProducerIdRequest: Error;
    AddPartitionsToTxnRequest: Topic Partition Error;
    AddOffsetsToTxnRequest: Group Epoch Error;
    EndTxnRequest: Epoch Error;
    WriteTxnMarkersRequest: Topic Partition Error;
    TxnOffsetCommitRequest: Group Epoch Topic Partition Error;
    ConsumerGroupHeartbeatRequest: Group Epoch Error;
    OffsetForLeaderEpochRequest: Topic Partition Error;
    VoteRequest: Replica Epoch PreVote Offset LastEpoch Leader Granted Error;
    BeginQuorumEpochRequest: Replica Epoch Leader Error;
    EndQuorumEpochRequest: Replica Epoch Leader Error;
    AlterPartitionRequest: Topic Partition Replica Epoch Leader Isr MemberEpochs Error;
    BrokerRegistrationRequest: Replica PreviousEpoch Error;
    BrokerHeartbeatRequest: Replica Epoch Offset ShutDown Error;
    LeaderAndIsrRequest: Topic Partition Epoch Leader;
}

/// Takes the fields and the error code of one part of a response. Returns whether it has set an error.
type Visit<'a> = &'a mut dyn FnMut(Fields, &mut i16) -> bool;

trait Carries: ApiRequest {
    /// Adds the request's fields and parts.
    fn describe(&self, message: &mut Message);

    /// A response with an empty part for each part of the request.
    fn blank(&self) -> Self::Response {
        Self::Response::default()
    }

    /// Visits the parts of a response, and clears the results of those that get an error.
    fn visit(response: &mut Self::Response, visit: Visit<'_>);

    /// The response for an error that Kafka reports for the whole request, although the API has parts.
    fn whole(_error: ErrorCode) -> Option<Self::Response> {
        None
    }

    fn session(&self) -> Session {
        Session::Full
    }

    /// Learns the names of topics from a response's records.
    fn learn(_response: &Self::Response, _topics: &Topics) {}
}

fn decode<R: Carries>(frame: Bytes) -> Option<(ApiHeader, R)> {
    let (header, body) = ApiHeader::decode(frame).ok()?;
    let request = R::decode_lenient(header.version, body).ok()?;
    Some((header, request))
}

fn request<R: Carries>(frame: Bytes, message: &mut Message) -> Option<Session> {
    let (_, request) = decode::<R>(frame)?;
    request.describe(message);
    Some(request.session())
}

fn response<R: Carries>(version: i16, frame: Bytes, message: &mut Message, topics: &Topics) {
    let Ok(mut response) = decode_response::<R>(version, frame) else { return };
    R::learn(&response, topics);
    R::visit(&mut response, &mut |part, error| {
        message.push(part.with(Error, *error));
        false
    });
}

fn refusal<R: Carries>(frame: Bytes, error: i16) -> Option<Bytes> {
    let (header, request) = decode::<R>(frame)?;
    encode::<R>(request.blank(), (header.version, header.correlation), error, &mut std::iter::repeat(true))
}

fn failure<R: Carries>(version: i16, frame: Bytes, error: i16, chosen: &[bool]) -> Option<Bytes> {
    let correlation = correlation_of(&frame).ok()?;
    let response = decode_response::<R>(version, frame).ok()?;
    encode::<R>(response, (version, correlation), error, &mut chosen.iter().copied())
}

/// A Fetch response whose chosen partitions have higher offsets. `None` if they have no batch.
pub(super) fn shifted(version: i16, frame: Bytes, offsets: i64, chosen: &[bool]) -> Option<Bytes> {
    let (correlation, mut has_batch) = (correlation_of(&frame).ok()?, false);
    let mut response = decode_response::<FetchRequest>(version, frame).ok()?;
    let partitions = response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
    for (partition, _) in partitions.zip(chosen).filter(|(_, is_chosen)| **is_chosen) {
        // A cleaner leaves gaps only below these.
        for limit in [&mut partition.high_watermark, &mut partition.last_stable_offset] {
            *limit = if *limit < 0 { *limit } else { limit.checked_add(offsets)? };
        }
        let Some(records) = &mut partition.records else { continue };
        let mut bytes = Vec::new();
        // A batch begins with its base offset, which its checksum does not cover. One that is cut off is left out.
        for batch in batches(records).map_while(Result::ok) {
            bytes.extend(batch.header().base_offset.checked_add(offsets)?.to_be_bytes());
            bytes.extend(&batch.bytes()[size_of::<i64>()..]);
            has_batch = true;
        }
        *records = bytes.into();
    }
    let frame = Frame::response::<FetchRequest>(&response, version, correlation).ok()?;
    has_batch.then(|| frame.to_bytes().into())
}

/// Encodes a response with the error in the chosen parts. `None` if there are none.
fn encode<R: Carries>(
    mut response: R::Response,
    (version, correlation): (i16, i32),
    error: i16,
    chosen: &mut dyn Iterator<Item = bool>,
) -> Option<Bytes> {
    let mut has_error = false;
    R::visit(&mut response, &mut |_, code| {
        let is_chosen = chosen.next() == Some(true);
        if is_chosen {
            (*code, has_error) = (error, true);
        }
        is_chosen
    });
    let response = R::whole(ErrorCode(error)).or(has_error.then_some(response))?;
    Some(Frame::response::<R>(&response, version, correlation).ok()?.to_bytes().into())
}

/// Maps the elements of a list to structures of a response that have these fields.
macro_rules! each {
    ($list:expr, |$one:ident| $($path:ident)::+ { $($field:ident: $value:expr),* }) => {
        $list.iter().map(|$one| {
            #[allow(clippy::needless_update, reason = "only some of the types have more fields")]
            let made = $($path)::+ { $($field: $value,)* ..Default::default() };
            made
        }).collect()
    };
}

/// Runs the block for each partition of each topic.
macro_rules! partitions {
    ($topic:ident in $topics:expr, $one:ident in $partitions:expr => $block:expr) => {
        for $topic in $topics {
            for $one in $partitions {
                $block;
            }
        }
    };
}

const NO_ID: Uuid = Uuid(0);

fn has_bytes(records: Option<&Bytes>) -> bool {
    records.is_some_and(|records| !records.is_empty())
}

fn group(id: &str) -> Fields {
    Fields::default().with_text(Group, id)
}

fn set(message: &mut Message, field: Field, number: impl Into<i64>) {
    message.common = std::mem::take(&mut message.common).with_known(field, number);
}

fn set_group(message: &mut Message, id: &str, generation: i32) {
    message.common.set(Group, Value::text(id));
    set(message, Epoch, generation);
}

/// What a message of KRaft says of an epoch and its leader.
fn leader(id: i32, epoch: i32) -> Fields {
    Fields::default().with_known(Leader, id).with_known(Epoch, epoch)
}

// After the macros, which they use.
mod controllers;
mod groups;
mod topics;
mod transactions;
