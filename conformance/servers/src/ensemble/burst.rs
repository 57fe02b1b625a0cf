//! A client that requests far more data than fits in a connection's buffers.

use std::time::Duration;

use highwater_conformance_suite::targets::Fault;
use highwater_election::zookeeper_client::{Acls, CreateMode, Error as Cause};

use super::version::ProtocolVersion;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const NODE_BYTES: usize = 1_000_000;

/// The number of requests with small responses to send first, so that a server cannot predict the burst from
/// the client's history.
const SMALL_REQUESTS: usize = 1000;

/// Sends `count` reads of a large znode at once, in a separate session. Every read must be answered in full.
/// It has no proxy, whose buffers would relieve the server's.
pub(super) async fn read(edition: ProtocolVersion, servers: &str, count: u16) -> Result<(), Fault> {
    let found = match tokio::time::timeout(RESPONSE_TIMEOUT, answered(edition, servers, count)).await {
        Ok(Ok(answered)) if answered == count => return Ok(()),
        Ok(Ok(answered)) => format!("{answered} responses"),
        Ok(Err(cause)) => cause.to_string(),
        Err(_) => format!("no completion within {} s", RESPONSE_TIMEOUT.as_secs()),
    };
    Err(Fault::Misbehaved { found, expected: format!("responses to {count} reads of {NODE_BYTES} bytes") })
}

async fn answered(edition: ProtocolVersion, servers: &str, count: u16) -> Result<u16, Cause> {
    let session = edition.connector().with_session_timeout(RESPONSE_TIMEOUT).connect(servers).await?;
    let data = vec![7; NODE_BYTES];
    let options = CreateMode::EphemeralSequential.with_acls(Acls::anyone_all());
    let (_, number) = session.create("/burst-", &data, &options).await?;
    let path = format!("/burst-{number}");
    // The library sends each request as soon as it is created.
    for small in (0..SMALL_REQUESTS).map(|_| session.check_stat(&path)).collect::<Vec<_>>() {
        small.await?;
    }
    let mut answered = 0;
    for read in (0..count).map(|_| session.get_data(&path)).collect::<Vec<_>>() {
        answered += u16::from(read.await.is_ok_and(|(found, _)| found == data));
    }
    Ok(answered)
}
