//! Scripts about when a server closes a connection, and what it sends before that.

use std::time::Duration;

use highwater_jute::connect::{ConnectRequest, xid};
use highwater_jute::request::CreateRequest;
use highwater_jute::{CreateMode, Record, Request, Response};
use tokio::time::Instant;

use super::client::{OK, Script, creation, exists, new_session, reading, set};
use crate::workload::scripts::{End, Stage, Step, same, sleep_ms, wrong};
use crate::workload::zookeeper::connection::{Broken, Connection, frame};
use crate::workload::zookeeper::session::write_request;

/// Longer than a connection may be without a session.
const SILENCE_MS: u32 = 12_000;

/// The default of `zookeeper.nio.sessionlessCnxnTimeout`.
const SESSIONLESS_TIMEOUT: Duration = Duration::from_secs(10);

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

/// A connection that stops before or within its handshake is closed, and not early. Otherwise it would count against the limits for ever.
pub(super) async fn unfinished_handshakes(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Restarted).await?;
    s.begin().await?;
    let node = s.server(false).await;
    let mut busy = s.open(node).await?;
    let mut handshake = Vec::new();
    frame(&mut handshake, |out| new_session().write(out));
    let (node, began, mut open) = (busy.node(), Instant::now(), Vec::new());
    for length in [0, 2, 4, handshake.len() - 1] {
        let opened = async {
            let deadline = Instant::now() + SESSIONLESS_TIMEOUT;
            let mut connection = Connection::open(node, &s.context.addresses[&node], deadline).await?;
            connection.send(&handshake[..length], deadline).await.map(|()| connection)
        };
        open.push((length, opened.await.map_err(|broken| busy.fail("part of a handshake", broken))?));
    }
    // ZooKeeper closes them at the next multiple of the timeout. The rounds after that pass only while the server runs.
    let (due, mut late_rounds) = (Instant::now() + 2 * SESSIONLESS_TIMEOUT, 0);
    while !open.is_empty() && late_rounds < 50 {
        sleep_ms(100).await;
        busy.gets("a busy connection", exists("/"), OK).await?;
        late_rounds += u32::from(Instant::now() > due);
        for (length, mut connection) in std::mem::take(&mut open) {
            let step = format!("a connection with {length} bytes of its handshake");
            match connection.receive(Instant::now()).await {
                Err(Broken::TimedOut) => open.push((length, connection)),
                Err(Broken::Closed(_)) if began.elapsed() >= SESSIONLESS_TIMEOUT * 9 / 10 => {}
                found => {
                    busy.gets("a busy connection", set(&s.root), OK).await?;
                    return Err(wrong(&step, &found, &"no response, and no close within 9 s"));
                }
            }
        }
    }
    let lengths: Vec<usize> = open.iter().map(|(length, _)| *length).collect();
    same("the bytes of each unfinished handshake whose connection is open after 25 s", lengths, Vec::new())
}

/// Each byte restarts a connection's timeout, so a whole frame may take longer than that.
pub(super) async fn slow_handshake(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Restarted).await?;
    let mut busy = s.begin().await?;
    let mut handshake = Vec::new();
    frame(&mut handshake, |out| new_session().write(out));
    let (node, deadline) = (busy.node(), || Instant::now() + SESSIONLESS_TIMEOUT);
    let in_time = SESSIONLESS_TIMEOUT.as_millis() as u64 / 3;
    s.attempt.set_deadline(in_time);
    let opened = Connection::open(node, &s.context.addresses[&node], deadline()).await;
    let mut connection = opened.map_err(|broken| busy.fail("a new connection", broken))?;
    let (pieces, mut sent) = (handshake.chunks(4), Ok(()));
    let gap = u64::from(SILENCE_MS) / pieces.len() as u64;
    for piece in pieces {
        sleep_ms(gap).await;
        sent = sent.and(connection.send(piece, deadline()).await);
        busy.gets("a busy connection", exists("/"), OK).await?;
        s.attempt.set_deadline(in_time);
    }
    let response = sent.and(connection.receive(deadline()).await);
    busy.gets("a busy connection", set(&s.root), OK).await?;
    same("the failure of a handshake that arrives slowly", response.err(), None)
}

/// A session has moved, so no expiry ends its old connection. That must time out by itself, and leave the session alive.
pub(super) async fn abandoned_connection(s: &mut Script) -> Step {
    const TIMEOUT_MS: i32 = 4000;
    const ROUND_MS: u64 = 100;
    let [from, .., to] = s.context.nodes()[..] else { return Err(End::NotDrawn("several servers")) };
    s.attempt.await_stage(Stage::Restarted).await?;
    s.begin().await?;
    let mut busy = s.open(Some(from)).await?;
    let in_time = u64::from(busy.session.timeout.min(TIMEOUT_MS).unsigned_abs()) / 3;
    s.attempt.set_deadline(in_time);
    let mut old = s.connect(Some(from), ConnectRequest { timeout: TIMEOUT_MS, ..new_session() }).await?;
    let mut next = s.connect(Some(to), old.resumption()).await?;
    // ZooKeeper rounds the timeout up to a multiple of the sessionless one. Rounds pass only while the server runs.
    let limit_ms = u64::from(old.session.timeout.unsigned_abs()) + 2 * SESSIONLESS_TIMEOUT.as_millis() as u64;
    for _ in 0..limit_ms / ROUND_MS {
        s.attempt.set_deadline(in_time);
        let is_ended = old.ends_within(Duration::from_millis(ROUND_MS)).await;
        busy.gets("a busy connection", exists("/"), OK).await?;
        next.gets("a moved session", exists("/"), OK).await?;
        if is_ended {
            return next.gets("a session whose old connection has ended", set(&s.root), OK).await;
        }
    }
    Err(wrong("a moved session's old connection, 20 s after its timeout", &"open", &"closed"))
}

/// Requests may follow a handshake at once, and pings never use a connection up. The session's old connection is closed unprompted.
pub(super) async fn eager_requests(s: &mut Script) -> Step {
    let mut pings = Vec::new();
    (0..100).for_each(|_| frame(&mut pings, |out| write_request(out, xid::PING, &Request::Ping(()))));
    for is_leader in [true, false] {
        let node = s.server(is_leader).await;
        let mut old = s.open(node).await?;
        let mut client = s.connect_with(node, old.resumption(), &[exists("/"), exists("/")]).await?;
        for _ in 0..2 {
            same("the error of a read behind a handshake", client.next_response().await?.err(), None)?;
        }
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
    let data = Some(vec![1; 300_000]);
    let large = CreateRequest { data: data.clone(), ..creation(&path, CreateMode::Ephemeral) };
    let mut client = s.open(Some(other.node())).await?;
    client.ok("a large znode", Request::Create(large)).await?;
    let reads = vec![Request::GetData(reading(&path)); READS];
    // Requests arrive while the server cannot write.
    for requests in [reads.clone(), reads.clone(), vec![exists("/")], vec![exists("/")]] {
        client.post(requests).await?;
        sleep_ms(100).await;
    }
    for _ in 0..2 * READS {
        let is_intact = matches!(client.next_response().await?, Ok(Response::GetData(it)) if it.data == data);
        same("whether a slow reader's data is intact", is_intact, true)?;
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
