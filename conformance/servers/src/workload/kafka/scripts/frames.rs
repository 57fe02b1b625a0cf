//! Scripts that write their own frames: invalid ones, those of APIs that no client here has, and the last of a connection.

use highwater_conformance_history::operation::Node;
use highwater_wire::codec::Input;
use highwater_wire::frame::Frame;
use highwater_wire::messages::ProduceRequest;
use highwater_wire::{ApiKey, DecodeError, ErrorCode};

use super::raw_connection::{send, send_to, unsent};
use super::records::BY_NAME;
use super::script::{Script, needs};
use super::topics::UNKNOWN_BROKER;
use crate::workload::scripts::{End, Step, eventually, same, wrong};

/// A request without a client id. `rest` begins with the header's tagged fields, if its version has them.
pub(super) fn frame(key: i16, version: i16, correlation: i32, rest: &[u8]) -> Vec<u8> {
    let header = [&key.to_be_bytes()[..], &version.to_be_bytes(), &correlation.to_be_bytes(), &[0xff; 2]];
    let request = [&header.concat(), rest].concat();
    [&(request.len() as u32).to_be_bytes()[..], &request].concat()
}

/// An invalid frame ends its connection, after the responses before it. ApiVersions gets an error instead.
pub(super) async fn invalid_frames(s: &mut Script) -> Step {
    let (versions, metadata) = (ApiKey::ApiVersions.key(), ApiKey::Metadata.key());
    let valid = frame(versions, 0, 7, &[]);
    let heartbeat = [&[0][..], &UNKNOWN_BROKER.to_be_bytes(), &[0; 19]].concat();
    let invalid = [
        ("a negative length", (-1_i32).to_be_bytes().to_vec()),
        ("a length above socket.request.max.bytes", i32::MAX.to_be_bytes().to_vec()),
        ("half a header", vec![0, 0, 0, 4, 0, 3, 0, 1]),
        ("an unknown API", frame(9999, 0, 8, &[0])),
        ("an unknown version", frame(metadata, 999, 8, &[0, 1, 0, 0, 0])),
        ("half a body", frame(metadata, 1, 8, &[0, 0, 0, 1, 0, 9])),
        ("half a Produce", frame(ApiKey::Produce.key(), 3, 8, &[0xff, 0xff, 0, 1])),
        ("half a Fetch", frame(ApiKey::Fetch.key(), 4, 8, &[0xff; 4])),
        ("a request for a controller", frame(ApiKey::BrokerHeartbeat.key(), 0, 8, &heartbeat)),
    ];
    for (step, bytes) in invalid {
        s.attempt.note_wait(format!("the end of a connection after {step}"))?;
        let mut stream = send(s, &[&[&valid[..], &bytes].concat()]).await?;
        same(&format!("the response before {step}"), stream.receive(3).await, vec![0, 7, 0])?;
        same(&format!("the response to {step}"), stream.receive(3).await, vec![])?;
    }

    s.attempt.note_wait("the responses to requests in pieces".to_owned())?;
    let both = [frame(versions, 999, 6, &[0]), valid].concat();
    let mut stream = send(s, &[&both[..2], &both[2..9], &both[9..18], &both[18..28], &both[28..]]).await?;
    // The correlation id, the error, and one API with its lowest version.
    let refusal = vec![0, 6, ErrorCode::UNSUPPORTED_VERSION.0, 0, 1, versions, 0];
    same("the response to an unknown version of ApiVersions", stream.receive(7).await, refusal)?;
    same("the response to a known version after it", stream.receive(3).await, vec![0, 7, 0])
}

/// The correlation ids count from 1.
fn pipeline(s: &Script, writes: impl IntoIterator<Item = ProduceRequest>) -> Step<Vec<u8>> {
    let mut bytes = Vec::new();
    for (correlation, request) in (1..).zip(writes) {
        let frame = Frame::request(&request, BY_NAME, correlation, Some(s.name.clone()));
        bytes.extend(frame.map_err(|error| End::Unsupported(error.to_string()))?.to_bytes());
    }
    Ok(bytes)
}

/// Returns the topic's only replica, which has shown that it leads.
async fn create_with_record(s: &mut Script, key: &str) -> Step<Node> {
    let node = s.client.any_node();
    s.attempt.rely_on_leader();
    s.create_replicas(&[node], &[]).await?;
    s.append(s.produce_one(key), 0).await?;
    Ok(node)
}

/// A refused write with acks=0 closes its connection, but only after the response to the write before it.
pub(super) async fn last_response(s: &mut Script) -> Step {
    let node = create_with_record(s, "k").await?;
    let mut refused = ProduceRequest { acks: 0, ..s.produce_one("k") };
    refused.topic_data[0].partition_data[0].index = 1;
    let bytes = pipeline(s, [s.produce_one("k"), refused])?;
    s.attempt.note_wait("the end of a connection after a refused write".to_owned())?;
    let mut stream = send_to(s, node, &[&bytes]).await?;
    let ids = [stream.receive(2).await, stream.receive(2).await];
    same("the correlation ids before a refusal with acks=0 closes the connection", ids, [vec![0, 1], vec![]])
}

/// A producer with acks=0 closes its side right after its last write. The broker appends them all, and closes its own.
pub(super) async fn last_writes(s: &mut Script) -> Step {
    let node = create_with_record(s, "0").await?;
    let keys = Vec::from_iter((0..60).map(|key| key.to_string()));
    let bytes = pipeline(s, keys[1..].iter().map(|key| ProduceRequest { acks: 0, ..s.produce_one(key) }))?;
    s.attempt.note_wait("the end of a connection that its client has closed".to_owned())?;
    let mut stream = send_to(s, node, &[&bytes]).await?;
    stream.shutdown().await.map_err(|error| unsent(s, &error))?;
    same("the response to writes with acks=0", stream.receive(3).await, vec![])?;
    eventually!(s, "the records of a producer that has gone", s.keys(false).await?, keys.join(" "));
    Ok(())
}

/// The error of a group's heartbeat, and how many bytes follow its message and member id.
fn heartbeat_result(body: &[u8]) -> Result<(ErrorCode, usize), DecodeError> {
    let mut input = Input::new(body.to_vec().into());
    let code = input.take(size_of::<i16>())?;
    for _ in 0..2 {
        let length = input.varint()?.saturating_sub(1);
        input.take(length as usize)?;
    }
    Ok((ErrorCode(i16::from_be_bytes([code[0], code[1]])), input.left()))
}

/// A heartbeat without a group or member gets a whole refusal, whether or not such groups are enabled.
/// `fields` follow the two ids, and the response has `fixed_bytes` after its strings.
async fn refuse_heartbeat(
    s: &mut Script,
    (api, key, version): (&'static str, i16, i16),
    fields: &[u8],
    fixed_bytes: usize,
) -> Step {
    needs(s.advertised().await?.has(key, version), api)?;
    s.attempt.note_wait(format!("{api}: no response"))?;
    let rest = [&[0, 1, 1], fields, &[0]].concat();
    let mut stream = send(s, &[&frame(key, version, 7, &rest), &frame(key, 999, 8, &rest)]).await?;
    let response = stream.receive_bytes().await;
    // The correlation id, no tagged fields, and no throttle time.
    let header = [0, 0, 0, 7, 0, 0, 0, 0, 0];
    same(&format!("the header of a response to {api}"), response.get(..header.len()), Some(&header[..]))?;
    let (code, left) =
        heartbeat_result(&response[header.len()..]).map_err(|error| wrong(api, &error, &"a response"))?;
    if code != ErrorCode::UNSUPPORTED_VERSION {
        same(&format!("the error of {api}"), code, ErrorCode::INVALID_REQUEST)?;
    }
    same(&format!("the bytes after the member id in a response to {api}"), left, fixed_bytes)?;
    same(&format!("the response to an unknown version of {api}"), stream.receive(3).await, vec![])
}

/// The client of a share group can read why it is refused (KIP-932).
pub(super) async fn share_heartbeat(s: &mut Script) -> Step {
    // Epoch 0, no rack and no topics. The response has two numbers, no assignment and no tagged fields.
    refuse_heartbeat(s, ("ShareGroupHeartbeat", 76, 1), &[0; 6], 2 * 4 + 2).await
}

/// So can that of a streams group (KIP-1071).
pub(super) async fn streams_heartbeat(s: &mut Script) -> Step {
    const NO_STRUCTURE: &[u8] = &[0xff];
    // All is 0 or null. The response has five numbers, five lists without entries, and no tagged fields.
    let fields = [&[0; 14], NO_STRUCTURE, &[0; 4], NO_STRUCTURE, &[0; 4]].concat();
    refuse_heartbeat(s, ("StreamsGroupHeartbeat", 88, 0), &fields, 5 * 4 + 6).await
}
