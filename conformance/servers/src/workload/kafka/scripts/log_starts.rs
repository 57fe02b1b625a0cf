//! Scripts in which the log start moves into a batch, into transactions, and to the log's end.

use highwater_conformance_history::kafka::{EARLIEST, LATEST};
use highwater_core::batch::Codec;
use highwater_wire::ErrorCode;
use highwater_wire::messages::FetchRequest;

use super::cleaner_passes::header_at;
use super::cleanup::SEGMENTS;
use super::records::{batch_from, batch_of, compressed};
use super::script::{LONG_MS, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::scripts::{End, Stage, Step, eventually, same, sorted};

/// The start moves record by record. There is one replica, since a follower of Kafka 4.3.1 may stop within a batch.
pub(super) async fn trimmed_batches(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let first = now();
    for (offset, codec) in [(0, Codec::None), (3, Codec::Lz4)] {
        let times = [0, 1, 2].map(|more| first + offset + more);
        s.append(s.produce(compressed(batch_of("k", &times), codec)), offset).await?;
    }
    for start in 1..6 {
        same("the low watermark", s.ok("a record", s.delete_records(start)).await?.low_watermark, start)?;
        let it = s.ok("a deleted record's time", s.look_up(first, -1)).await?;
        same("the first record that is left", (it.offset, it.timestamp), (start, first + start))?;
        same(
            "the records that are left",
            s.keys_from(start, 1, false).await?.matches('k').count() as i64,
            6 - start,
        )?;
        s.gets("a deleted offset", s.fetch(start - 1), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    }
    same("the log start after a write", s.ok("a record", s.produce_one("k")).await?.log_start_offset, 5)?;
    let later = now() + 100;
    for (offset, codec) in [(7, Codec::None), (11, Codec::Lz4)] {
        let time = later + 10 * offset;
        for (offset, times) in [(offset, [time + 9, time]), (offset + 2, [time + 1, time + 7])] {
            s.append(s.produce(compressed(batch_of("k", &times), codec)), offset).await?;
        }
        s.ok("a batch's newest record", s.delete_records(offset + 1)).await?;
        same("a time that only the next batch still has", s.offset(time + 5).await?, offset + 3)?;
    }
    Ok(())
}

/// An aborted transaction and an open one lose their first segment. The rest of each stays hidden.
pub(super) async fn trimmed_transactions(s: &mut Script) -> Step {
    let (mut open, nodes) = (Producer::newest(s).await?, s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &[]).await?;
    let (mut other, mut start) = (s.other("aborted"), 0);
    let mut aborted = Producer::newest(&mut other).await?;
    for _ in 0..2 {
        open.write(s, "open").await?;
        start = aborted.write(&mut other, "aborted").await?;
    }
    aborted.end(&mut other, false).await?;
    other.await_state("CompleteAbort").await?;
    open.write(s, "open").await?;
    s.ok("a record", s.produce_one("a")).await?;
    s.roll().await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.ok("the first records of transactions", s.delete_records(start)).await?;
        same("the stable keys", s.keys_from(start, 1, true).await?.as_str(), "")?;
    }
    open.end(s, true).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys_from(start, 1, true).await?.as_str(), "open a")
}

/// A segment fills to its last byte. `retention.bytes=0` deletes the active one too, and the empty log keeps its offsets.
pub(super) async fn emptied_log(s: &mut Script) -> Step {
    let (size, nodes) = (batch_of("k", &[0]).len(), s.client.shared.context.nodes());
    let (segment, retained) = ((3 * size).to_string(), (size + 1).to_string());
    let config = [(SEGMENTS.0, segment.as_str()), ("retention.bytes", &retained), ("retention.ms", "-1")];
    s.create_segmented_on(Some(&nodes[..1]), &config).await?;
    for offset in 0..7 {
        s.append(s.produce_one("k"), offset).await?;
    }
    s.await_start("the log start at a segment that retention.bytes needs one byte of", 3).await?;
    s.ok("retention.bytes", s.alter(SET, "retention.bytes", "0")).await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the start of an emptied log", s.offset(EARLIEST).await?, 7);
        same("the end of an emptied log", s.offset(LATEST).await?, 7)?;
        same("a time in an emptied log", s.offset(0).await?, -1)?;
    }
    s.append(s.produce_one("k"), 7).await
}

/// A clean stop keeps a log start within a segment, also one that has just moved, and the leader epoch there.
pub(super) async fn checkpointed_start(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    let node = nodes[nodes.len() - 1];
    s.create_segmented_on(Some(&[node]), &[]).await?;
    for offset in 0..5 {
        s.append(s.produce_one("k"), offset).await?;
    }
    let epoch = s.ok("the start", s.look_up(EARLIEST, -1)).await?.leader_epoch;
    s.ok("a record", s.delete_records(1)).await?;

    s.await_without_kill(Stage::StillLost, node).await?;
    s.ok("more records", s.delete_records(3)).await?;

    s.await_without_kill(Stage::Restarted, node).await?;
    for time in [EARLIEST, 0] {
        let found = s.ok("the start", s.look_up(time, -1)).await?;
        same("the log start and its epoch", (found.offset, found.leader_epoch), (3, epoch))?;
    }
    s.gets("a deleted offset", s.fetch(2), ErrorCode::OFFSET_OUT_OF_RANGE).await.map(drop)
}

/// A topic's name may begin like a hidden file's, and end like that of a deleted segment or log. A broker still loads
/// its directory, and keeps its entries in the checkpoints.
pub(super) async fn dotted_directory(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    let (node, name) = (nodes[nodes.len() - 1], format!(".{}.log.deleted-delete", s.name));
    let mut s = Script { name: name.as_str().into(), ..s.fork() };
    s.create_segmented_on(Some(&[node]), &[]).await?;
    // The clients follow only the leaders of topics with the run's prefix, so each request names its node.
    for (offset, key) in (0..).zip(["deleted", "a", "b"]) {
        s.node = Some(node);
        s.append(s.produce_one(key), offset).await?;
    }
    s.node = Some(node);
    s.ok("a record", s.delete_records(1)).await?;

    s.await_stage(Stage::Restarted).await?;
    s.node = Some(node);
    s.append(s.produce_one("c"), 3).await?;
    s.node = Some(node);
    same(
        "the keys of a topic that begins with a dot",
        s.keys_from(1, 1 << 20, false).await?.as_str(),
        "a b c",
    )?;
    if s.stops_cleanly(node) {
        s.node = Some(node);
        same("the log start of a topic that begins with a dot", s.offset(EARLIEST).await?, 1)?;
    }
    Ok(())
}

/// A new replica copies a log that starts within an aborted batch. It takes the whole batch, and keeps the start.
pub(super) async fn copied_start(s: &mut Script) -> Step {
    let (mut producer, nodes) = (Producer::new(s, false, LONG_MS).await?, s.client.shared.context.nodes());
    let (node, time) = (nodes[nodes.len() - 1], now());
    s.create_replicas(&nodes[..1], &[]).await?;
    s.append(s.produce_one("deleted"), 0).await?;
    s.ok("a partition", producer.add(s)).await?;
    let request =
        producer.write_of(s, batch_from(producer.next_batch(s), "aborted", &[time, time + 1, time + 2]));
    s.append(request, 1).await?;
    s.append(s.produce_one("a"), 4).await?;
    producer.end(s, false).await?;
    s.await_stable().await?;

    s.await_stage(Stage::Rejoined).await?;
    s.ok("a part of a batch", s.delete_records(2)).await?;
    s.move_to(&[node]).await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        if stage == Stage::Rejoined || s.stops_cleanly(node) {
            same("a copy's start", (s.offset(EARLIEST).await?, s.offset(0).await?), (2, 2))?;
            s.gets("a deleted offset", s.fetch(1), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
        }
        for (is_committed, keys) in [(false, "aborted aborted a"), (true, "a")] {
            same("a copy's keys", s.keys_from(2, 1, is_committed).await?.as_str(), keys)?;
        }
    }
    Ok(())
}

/// A consumer has read all of an epoch whose records are then deleted. It is not told to truncate, not by a
/// new replica that never had that epoch either. Nor is an empty follower of that replica.
pub(super) async fn deleted_epochs(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    let &[first, .., last] = &nodes[..] else { return Err(End::NotDrawn("two brokers")) };
    s.create_replicas(&[last], &[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    s.move_to(&[first]).await?;
    s.append(s.produce_one("k"), 1).await?;
    let epoch = delete_epoch(s, 1).await?;
    for node in [last, first] {
        s.move_to(&[node]).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        check_deleted_epoch(s, epoch, 1).await?;
    }
    delete_epoch(s, 2).await.map(drop)
}

/// Deletes the records before this offset, at which an epoch ends. Returns that epoch.
async fn delete_epoch(s: &mut Script, end: i64) -> Step<i32> {
    eventually!(s, "the end offset", s.offset(LATEST).await?.min(end), end);
    let epoch = header_at(s, end - 1).await?.map_or(-1, |it| it.leader_epoch);
    s.ok("an epoch's records", s.delete_records(end)).await?;
    check_deleted_epoch(s, epoch, end).await.map(|()| epoch)
}

async fn check_deleted_epoch(s: &mut Script, epoch: i32, end: i64) -> Step {
    let found = s.ok("a deleted epoch", s.end_of(epoch, -1)).await?;
    same("a deleted epoch and its end", (found.leader_epoch, found.end_offset), (epoch, end))?;
    for (offset, expected) in [(end, (-1, -1)), (end + 1, (epoch, end))] {
        let mut request = s.fetch(offset);
        request.topics[0].partitions[0].last_fetched_epoch = epoch;
        let found = s.read("a deleted epoch", request).await?.diverging_epoch;
        same("the diverging epoch after a deleted one", (found.epoch, found.end_offset), expected)?;
    }
    Ok(())
}

/// The last marker is in the active segment, or in a closed one.
pub(super) async fn active_aborts(s: &mut Script) -> Step {
    indexed_aborts(s, false).await
}

pub(super) async fn closed_aborts(s: &mut Script) -> Step {
    indexed_aborts(s, true).await
}

/// Aborted transactions lose their first records. Only the transaction indexes then have their first offsets, which a
/// clean stop keeps.
async fn indexed_aborts(s: &mut Script, is_closed: bool) -> Step {
    let nodes = s.client.shared.context.nodes();
    let (node, mut writers, mut expected) = (nodes[nodes.len() - 1], Vec::new(), Vec::new());
    s.create_segmented_on(Some(&[node]), &[]).await?;
    for name in ["a", "b", "c"] {
        let mut own = s.other(name);
        let mut producer = Producer::newest(&mut own).await?;
        expected.push((producer.write(&mut own, "deleted").await?, producer.id));
        writers.push((own, producer));
    }
    s.roll().await?;
    let start = s.offset(LATEST).await?;
    for ((own, producer), rolls) in writers.iter_mut().zip([false, true, is_closed]) {
        producer.write(own, "aborted").await?;
        producer.end(own, false).await?;
        own.await_state("CompleteAbort").await?;
        if rolls {
            s.roll().await?;
        }
    }
    s.ok("the first records of transactions", s.delete_records(start)).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.await_stable().await?;
        same("the committed keys", s.keys_from(start, 1, true).await?.as_str(), "")?;
        if stage == Stage::Healthy || s.stops_cleanly(node) {
            let data = s.read("the log start", FetchRequest { isolation_level: 1, ..s.fetch(start) }).await?;
            let found =
                data.aborted_transactions.iter().flatten().map(|it| (it.first_offset, it.producer_id));
            same("the aborted transactions that begin before the log start", &sorted(found), &expected)?;
        }
    }
    Ok(())
}
