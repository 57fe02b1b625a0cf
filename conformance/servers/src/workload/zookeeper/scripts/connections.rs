//! Scripts about when a server closes a connection, and what it sends before that.

use std::time::Duration;

use highwater_jute::connect::{ConnectRequest, xid};
use highwater_jute::request::CreateRequest;
use highwater_jute::{CreateMode, Request};
use tokio::time::Instant;

use super::client::{OK, Script, creation, exists, new_session, reading, set};
use crate::workload::scripts::{Stage, Step, same, sleep_ms};
use crate::workload::zookeeper::connection::frame;
use crate::workload::zookeeper::session::write_request;

/// Longer than a connection may be without a session.
const SILENCE_MS: u32 = 12_000;

/// A silent connection stays open for its negotiated timeout. A server without a leader would close the busy one too.
pub(super) async fn silent_connections(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Restarted).await?;
    s.begin().await?;
    let node = s.server(false).await;
    let mut busy = s.open(node).await?;
    let resumption = s.open(node).await?.resumption();
    for (timeout, request) in [(1, new_session()), (1, resumption), (i32::MAX, new_session())] {
        let began = Instant::now();
        let mut silent = s.connect(node, ConnectRequest { timeout, ..request }).await?;
        let granted = silent.session.timeout.unsigned_abs();
        while began.elapsed().as_millis() < SILENCE_MS.min(granted / 3 * 2).into() {
            sleep_ms(50).await;
            busy.gets("a busy connection", exists("/"), OK).await?;
        }
        let is_early = silent.is_closed().await? && began.elapsed().as_millis() < granted.into();
        busy.gets("a busy connection", set(&s.root), OK).await?;
        same("whether a connection is closed within its session's timeout", is_early, false)?;
    }
    Ok(())
}

/// Requests may follow a handshake at once, and pings never use a connection up. The session's old connection is closed unprompted.
pub(super) async fn eager_requests(s: &mut Script) -> Step {
    let mut pings = Vec::new();
    (0..100).for_each(|_| frame(&mut pings, |out| write_request(out, xid::PING, &Request::Ping(()))));
    for is_leader in [true, false] {
        let node = s.server(is_leader).await;
        let mut old = s.open(node).await?;
        let mut client = s.connect_with(node, old.resumption(), &[exists("/"), exists("/")]).await?;
        client.skip_responses().await?;
        same(
            "whether an idle connection is closed for its successor",
            old.ends_within(Duration::from_secs(10)).await,
            true,
        )?;
        for _ in 0..12 {
            client.post_bytes(&pings).await?;
            client.gets("a read behind pings", exists("/"), OK).await?;
        }
    }
    Ok(())
}

/// A slow reader gets all responses before the close that it has asked for.
pub(super) async fn last_responses(s: &mut Script) -> Step {
    const READS: usize = 24;
    s.attempt.await_stage(Stage::Rejoined).await?;
    let (mut other, path) = (s.begin().await?, s.path("large"));
    let large = CreateRequest { data: Some(vec![1; 300_000]), ..creation(&path, CreateMode::Ephemeral) };
    let mut client = s.open(Some(other.node())).await?;
    client.ok("a large znode", Request::Create(large)).await?;
    let reads = vec![Request::GetData(reading(&path)); READS];
    // Requests arrive while the server cannot write.
    for requests in [reads.clone(), reads.clone(), vec![exists("/")], vec![exists("/")]] {
        client.post(requests).await?;
        sleep_ms(100).await;
    }
    client.skip_responses().await?;
    // A later ping could make the closed socket drop what it has not sent.
    s.attempt.set_deadline(2000);
    client.post([reads, vec![Request::CloseSession(())]].concat()).await?;
    let mut count = 0;
    while count <= READS && client.receive().await.is_ok() {
        count += 1;
        sleep_ms(10).await;
    }
    s.attempt.end_deadline();
    other.gets("another connection", set(&s.root), OK).await?;
    same("the responses before a connection ends", count, READS + 1)
}
