//! Code shared by the probes of the reference's quorums and clusters.

use bytes::Bytes;
use highwater_core::batch::{BatchBuilder, batches};
use highwater_core::quorum::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, FetchRequest, FetchResponse, QuorumError, ReplicaKey,
    Request, Response, VoteRequest,
};
use highwater_core::{Epoch, NodeId, Offset, Uuid};

use super::errors;
use super::oracle::fetch_response;
use highwater_conformance_suite::scenario::{Member, Value};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::probe::{ProbeRequest, ProbeResponse};

/// A client record and its position.
pub(super) struct Placed {
    pub(super) offset: Offset,
    pub(super) epoch: Epoch,
    pub(super) time: i64,
    pub(super) value: Value,
}

/// Converts an epoch to the type used in messages.
pub(super) fn epoch(number: i64) -> Result<Epoch, Fault> {
    Epoch::try_from(number)
        .map_err(|_| Fault::Unsupported(format!("epoch {number}: it does not fit a signed 32-bit integer")))
}

/// Extracts the client records from batches.
pub(super) fn records(bytes: &[u8]) -> Result<Vec<Placed>, Fault> {
    let broken =
        |error: &dyn std::fmt::Display| Fault::Broken(format!("a response has invalid batches: {error}"));
    let mut all = Vec::new();
    for batch in batches(bytes) {
        let batch = batch.map_err(|error| broken(&error))?;
        if batch.header().is_control() {
            continue;
        }
        for record in batch.records().map_err(|error| broken(&error))? {
            let record = record.map_err(|error| broken(&error))?;
            let value = String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned();
            let epoch = batch.header().leader_epoch;
            all.push(Placed { offset: record.offset, epoch, time: record.timestamp, value });
        }
    }
    Ok(all)
}

/// Converts a quorum probe to a request, or returns `None` for a topic probe. `key` looks up a voter's key.
/// An unknown voter gets a made-up one.
pub(super) fn quorum_request(
    node: Member,
    question: &ProbeRequest,
    key: impl Fn(Member) -> Option<ReplicaKey>,
) -> Result<Option<Request>, Fault> {
    let id = |member: Member| NodeId(member.0.into());
    let key = |member: Member| {
        key(member).unwrap_or(ReplicaKey { id: id(member), directory: Uuid(member.0.into()) })
    };
    Ok(Some(match question {
        ProbeRequest::Vote { from, epoch: at, last_epoch, end, pre } => Request::Vote(VoteRequest {
            epoch: epoch(*at)?,
            candidate: key(from.unwrap_or(node)),
            voter: key(node),
            last_epoch: epoch(*last_epoch)?,
            last_offset: *end,
            pre_vote: *pre,
        }),
        ProbeRequest::QuorumFetch { reader, epoch: at, offset, last_epoch } => Request::Fetch(FetchRequest {
            replica: key(reader.unwrap_or(node)),
            epoch: epoch(*at)?,
            offset: *offset,
            last_epoch: epoch(*last_epoch)?,
            high_watermark: None,
            max_wait_ms: 0,
        }),
        ProbeRequest::BeginEpoch { from, epoch: at } => {
            let (epoch, leader, voter) = (epoch(*at)?, id(*from), key(node));
            Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch, leader, voter })
        }
        ProbeRequest::EndEpoch { from, epoch: at } => {
            let (epoch, leader, successors) = (epoch(*at)?, id(*from), Vec::new());
            Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch, leader, successors })
        }
        _ => return Ok(None),
    }))
}

/// Builds a fetch response from `leader` and its bytes. Each record is in its own batch with the given epoch.
pub(super) fn forged_answer(
    requested: &FetchRequest,
    leader: NodeId,
    records: &[(Value, u64)],
) -> Result<(Response, Bytes), Fault> {
    let (mut offset, mut bytes) = (requested.offset, Vec::new());
    for (value, number) in records {
        let mut batch = BatchBuilder::new(offset, epoch(i64::try_from(*number).unwrap_or(i64::MAX))?);
        batch.record(0, None, Some(value.as_bytes()));
        bytes.extend(batch.build());
        offset += 1;
    }
    // The node derives the response's records from the bytes.
    let (leader, high_watermark) = (Some(leader), requested.high_watermark);
    let response = FetchResponse { leader, high_watermark, ..fetch_response(requested.epoch) };
    Ok((Response::Fetch(response), bytes.into()))
}

/// Converts a quorum response to a probe answer, taking the client records from `bytes`.
pub(super) fn quorum_answer(response: &Response, bytes: &[u8]) -> Result<ProbeResponse, Fault> {
    let refused = |error: QuorumError| Ok(ProbeResponse::Refused { error: errors::name(error as i16) });
    match response {
        Response::Vote(vote) => match vote.error {
            Some(error) => refused(error),
            None if vote.granted => Ok(ProbeResponse::Granted),
            None => Ok(ProbeResponse::Denied),
        },
        Response::Fetch(fetch) => match (fetch.error, fetch.diverging, fetch.snapshot) {
            (Some(error), ..) => refused(error),
            (None, Some(end), _) => Ok(ProbeResponse::Diverging { epoch: end.epoch.into(), end: end.end }),
            (None, None, Some(_)) => Ok(ProbeResponse::Snapshot),
            (None, None, None) => {
                let values = records(bytes)?.into_iter().map(|record| record.value);
                Ok(ProbeResponse::Records { values: values.collect() })
            }
        },
        Response::BeginQuorumEpoch(answer) | Response::EndQuorumEpoch(answer) => {
            answer.error.map_or(Ok(ProbeResponse::Done), refused)
        }
        other => Err(Fault::Broken(format!("unexpected response to a probe: {other:?}"))),
    }
}
