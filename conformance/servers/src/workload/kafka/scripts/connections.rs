//! Scripts about what a broker keeps between requests: their order on a connection, topic names and fetch sessions.

use std::time::Duration;

use highwater_conformance_history::kafka::{ALL, LATEST};
use highwater_wire::ErrorCode;
use highwater_wire::messages::{FetchRequest, ProduceRequest};

use super::records::{BY_NAME, batch_counts, batch_of};
use super::requests::Request;
use super::script::{LONG_MS, Script};
use crate::client::now;
use crate::workload::kafka::client::Failure;
use crate::workload::scripts::{End, Stage, Step, eventually, same};

/// The end after a request that cannot be retried. It is no wrong response by itself.
pub(super) fn interrupted(s: &Script, failure: impl Into<Failure>) -> End {
    let failure = failure.into();
    match failure {
        Failure::NoResponse(_) => s.attempt.note_disconnection(),
        _ => s.attempt.disturb(),
    }
    End::Wrong { step: "requests on one connection".to_owned(), found: failure.to_string() }
}

/// Writes behind a fetch that waits keep their order. One with acks=0 gets no response, and closes its connection if it fails.
pub(super) async fn pipelining(s: &mut Script) -> Step {
    const WRITES: i64 = 150;
    s.create(&[]).await?;
    s.append(s.produce_one("0"), 0).await?;
    let (leader, _) = s.partition.known_leader(&s.client).map_err(|it| interrupted(s, it))?;
    let wait = Duration::from_millis(LONG_MS as u64);
    let connection = s.client.connect(leader).await.map_err(|it| interrupted(s, it))?;
    let pipeline = async {
        let request = FetchRequest { max_wait_ms: 300, min_bytes: 1 << 20, ..s.fetch(1) };
        let (fetch, mut writes) = (connection.submit(&request, BY_NAME).await?, Vec::new());
        for (offset, acks) in (1..=WRITES).zip([1, 0, 0, 1, ALL].into_iter().cycle()) {
            let request = ProduceRequest { acks, ..s.produce_one(&offset.to_string()) };
            let version = BY_NAME + i16::from(offset % 2 == 0);
            match acks {
                0 => connection.send_without_response(&request, version).await?,
                _ => writes.push((offset, connection.submit(&request, version).await?)),
            }
        }
        fetch.within(wait).await?;
        let mut offsets = Vec::new();
        for (offset, write) in writes {
            let (code, part) =
                ProduceRequest::part(write.within(wait).await?).ok_or(Failure::missing("partition"))?;
            code.check().map_err(Failure::Code)?;
            offsets.push((part.base_offset, offset));
        }
        Ok::<_, Failure>(offsets)
    };
    // An election gives an error code. It neither ends a client's connection nor mixes up its responses.
    let offsets = pipeline.await.map_err(|failure| match failure {
        Failure::Code(_) => interrupted(s, failure),
        _ => End::Wrong { step: "pipelined writes".to_owned(), found: failure.to_string() },
    })?;
    for (found, expected) in offsets {
        same("the offset of a pipelined write", found, expected)?;
    }
    let keys: Vec<_> = (0..=WRITES).map(|offset| offset.to_string()).collect();
    same("the pipelined records", s.keys(false).await?, keys.join(" "))?;
    for node in s.client.nodes() {
        let refused = if node == leader { s.produce(Vec::new()) } else { s.produce_one("k") };
        let request = ProduceRequest { acks: 0, ..refused };
        let connection = s.client.connect(node).await.map_err(|it| interrupted(s, it))?;
        if connection.send_without_response(&request, BY_NAME).await.is_ok() {
            eventually!(
                s,
                "whether a refusal with acks=0 closes the connection",
                connection.is_closed(),
                true
            );
        }
    }
    Ok(())
}

/// A session takes over each field of a partition, and keeps it. Names follow a topic that is created again.
pub(super) async fn session_updates(s: &mut Script) -> Step {
    for round in 0..3 {
        if round > 0 {
            s.ok("a topic", s.delete_topic()).await?;
        }
        s.create_partitions(1).await?;
        // This request has the topic's id, so the others cannot reach the old log.
        s.append(s.produce_one("k"), 0).await?;
        for writes in [round != 1, round == 1] {
            s.version = Some(BY_NAME);
            match writes {
                true => s.append(s.produce_one("k"), 1).await?,
                false => drop(s.read("a topic's name", s.fetch(0)).await?),
            }
        }
    }
    let epoch = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    let session_id = s.ok("a new session", FetchRequest { session_epoch: 0, ..s.fetch(2) }).await?.session_id;
    if session_id == 0 || !s.has_session_slots() {
        return Err(End::NotDrawn("room for a fetch session"));
    }
    let (none, later) = (ErrorCode::NONE, epoch.saturating_add(100));
    let cases = [
        ("a smaller limit", (0, 1, -1, -1), none, [Some(1); 2]),
        ("a larger limit", (0, 9999, -1, -1), none, [Some(2); 2]),
        ("a later leader epoch", (2, 9999, later, -1), ErrorCode::UNKNOWN_LEADER_EPOCH, [Some(0); 2]),
        ("the end of an error", (2, 9999, -1, -1), none, [Some(0), None]),
        ("a diverging log", (3, 9999, -1, epoch), none, [Some(0); 2]),
    ];
    let mut session_epoch = 0;
    for (step, fields, code, counts) in cases {
        let mut topics = s.fetch(0).topics;
        let one = &mut topics[0].partitions[0];
        (one.fetch_offset, one.partition_max_bytes, one.current_leader_epoch, one.last_fetched_epoch) =
            fields;
        for (topics, count) in [topics, Vec::new()].into_iter().zip(counts) {
            session_epoch += 1;
            let request = FetchRequest { session_id, session_epoch, topics, ..Default::default() };
            let found = batch_counts(s.gets(step, request, code).await?).pop().map(|it| it.1);
            same(&format!("a session's batches after {step}"), found, count)?;
        }
    }
    Ok(())
}

/// Requests give their share of `queued.max.request.bytes` back, also if they are refused and their connections stay open.
pub(super) async fn large_requests(s: &mut Script) -> Step {
    let node = s.client.any_node();
    s.create_replicas(&[node], &[("max.message.bytes", "1000")]).await?;
    s.append(s.produce_one("k"), 0).await?;
    s.await_stage(Stage::Busy).await?;
    // Four of these exceed the smaller limit that is drawn.
    let request = s.produce(batch_of("k", &vec![now(); 4400]));
    let mut producers = [(); 4].map(|()| s.fork());
    let mut connections = Vec::new();
    for producer in &mut producers {
        connections.push(producer.client.connect(node).await.map_err(|it| interrupted(s, it))?);
        producer.gets("a large batch", request.clone(), ErrorCode::MESSAGE_TOO_LARGE).await?;
    }
    let closed = connections.iter().filter(|it| it.is_closed()).count();
    same("the connections that were closed after a large request", closed, 0)
}
