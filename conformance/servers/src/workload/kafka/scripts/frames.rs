//! A script about what a broker does with bytes that are no request of a version that it serves.

use std::io;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_net::TcpStream;
use highwater_wire::{ApiKey, ErrorCode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::connections::interrupted;
use super::script::Script;
use super::topics::UNKNOWN_BROKER;
use crate::workload::Context;
use crate::workload::kafka::client::Failure;
use crate::workload::scripts::{Step, same, sleep_ms};

/// Far more than a response to ApiVersions.
const RESPONSE_BYTES_MAX: u32 = 1 << 16;

/// A request without a client id. `rest` begins with the header's tagged fields, if its version has them.
pub(super) fn frame(key: i16, version: i16, correlation: i32, rest: &[u8]) -> Vec<u8> {
    let header = [&key.to_be_bytes()[..], &version.to_be_bytes(), &correlation.to_be_bytes(), &[0xff; 2]];
    let request = [&header.concat(), rest].concat();
    [&(request.len() as u32).to_be_bytes()[..], &request].concat()
}

/// The start of the next response, in 16-bit numbers. It is empty if the connection ends instead.
pub(super) async fn receive(stream: &mut (impl AsyncRead + Unpin), count: usize) -> Vec<i16> {
    let mut bytes = vec![0; stream.read_u32().await.unwrap_or(0).min(RESPONSE_BYTES_MAX) as usize];
    if stream.read_exact(&mut bytes).await.is_err() {
        bytes.clear();
    }
    bytes.chunks_exact(2).take(count).map(|pair| i16::from_be_bytes([pair[0], pair[1]])).collect()
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A connection on which no request has been sent.
pub(super) async fn connect(context: &Context<Op>, node: Node) -> io::Result<Box<dyn Stream>> {
    let address = context.addresses[&node].as_str();
    let host = address.rsplit_once(':').map_or("", |it| it.0.trim_matches(['[', ']']));
    Ok(Box::new(context.connector.secure(TcpStream::connect(address).await?, host).await?))
}

/// Opens a connection, and sends these pieces with pauses between them.
pub(super) async fn send(s: &mut Script, pieces: &[&[u8]]) -> Step<Box<dyn Stream>> {
    let (node, context) = (s.client.any_node(), &s.client.shared.context);
    let sent = async {
        let mut stream = connect(context, node).await?;
        for piece in pieces {
            stream.write_all(piece).await?;
            stream.flush().await?;
            sleep_ms(10).await;
        }
        Ok::<_, io::Error>(stream)
    };
    sent.await.map_err(|error| interrupted(s, Failure::Unsent(error.to_string())))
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
        same(&format!("the response before {step}"), receive(&mut stream, 3).await, vec![0, 7, 0])?;
        same(&format!("the response to {step}"), receive(&mut stream, 3).await, vec![])?;
    }

    s.attempt.note_wait("the responses to requests in pieces".to_owned())?;
    let both = [frame(versions, 999, 6, &[0]), valid].concat();
    let mut stream = send(s, &[&both[..2], &both[2..9], &both[9..18], &both[18..28], &both[28..]]).await?;
    // The correlation id, the error, and one API with its lowest version.
    let refusal = vec![0, 6, ErrorCode::UNSUPPORTED_VERSION.0, 0, 1, versions, 0];
    same("the response to an unknown version of ApiVersions", receive(&mut stream, 7).await, refusal)?;
    same("the response to a known version after it", receive(&mut stream, 3).await, vec![0, 7, 0])
}
