//! A Metadata request with trailing bytes, as librdkafka sends it. The client library cannot write one.

use std::error::Error;
use std::time::Duration;

use highwater_client::{Connection, Connector};
use highwater_conformance_suite::targets::Fault;
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::{MetadataRequest, MetadataResponse};

use crate::compat::AllVersions;
use crate::wire::connection_config;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends the request in the newest version that the broker supports, followed by `count` zeros in the same
/// frame.
pub(crate) async fn ask(
    address: &str,
    connector: &Connector,
    request: &MetadataRequest,
    count: u8,
) -> Result<MetadataResponse, Fault> {
    let answer = tokio::time::timeout(RESPONSE_TIMEOUT, exchange(address, connector, request, count)).await;
    let answer = answer.unwrap_or_else(|elapsed| Err(elapsed.into()));
    answer.map_err(|error| {
        Fault::InDoubt(format!("{address}, sent a request with {count} trailing bytes: {error}"))
    })
}

async fn exchange(
    address: &str,
    connector: &Connector,
    request: &MetadataRequest,
    count: u8,
) -> Result<MetadataResponse, Box<dyn Error>> {
    let version = Connection::open_secured(address, &connection_config(RESPONSE_TIMEOUT), connector)
        .await?
        .version::<MetadataRequest>(i16::MAX)?;
    let mut frame = Frame::request(request, version, 1, None)?.pieces.concat();
    frame.resize(frame.len() + usize::from(count), 0);
    let length = u32::try_from(frame.len() - 4)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    let (host, port) = address.rsplit_once(':').ok_or("it has no port")?;
    let answer = connector
        .connect(host.trim_matches(['[', ']']), port.parse()?)
        .await?
        .exchange(&frame, u32::MAX)
        .await?;
    Ok(decode_response::<AllVersions<MetadataRequest>>(version, answer)?.0)
}
