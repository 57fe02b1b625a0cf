//! Scripts that add a replica whose fetches are held. It is alive, and out of the ISR for as long as they like.

use highwater_conformance_history::kafka::{EARLIEST, LATEST, MAX_TIMESTAMP};
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{
    AlterPartitionReassignmentsRequest, DeleteRecordsRequest, FetchRequest, ListOffsetsRequest,
};

use super::records::{DEBUGGING, batch_counts, batch_of};
use super::script::{HOUR_MS, LONG_MS, Script};
use super::topics::PREFERRED;
use crate::client::now;
use crate::wire::CONSUMER;
use crate::workload::scripts::{Roles, Stage, Step, eventually, same, sleep_ms};

/// Time for a request to begin its wait, or to succeed wrongly.
const PAUSE_MS: i32 = 80;

/// The offset of DeleteRecords that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

impl Script {
    async fn leader_epoch(&mut self) -> Step<i32> {
        Ok(self.ok("the end", self.look_up(LATEST, -1)).await?.leader_epoch)
    }

    async fn delete_in_vain(&mut self, step: &str, offset: i64) -> Step {
        let request = DeleteRecordsRequest { timeout_ms: PAUSE_MS, ..self.delete_records(offset) };
        self.gets(step, request, ErrorCode::REQUEST_TIMED_OUT).await.map(drop)
    }
}

/// A third replica raises the effective `min.insync.replicas`. Nothing is committed until it is removed, not by a new leader either.
pub(super) async fn frozen_watermark(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    s.create_in_sync(&[spare, isolated], "3").await?;

    s.await_stage(Stage::Lagging).await?;
    let (first, time, follower) = (s.leader_epoch().await?, now() + HOUR_MS / 2, (lagging, -1));
    s.ok("a third replica", s.reassign(Some(&[isolated, spare, lagging].map(|node| s.id_of(node))))).await?;
    let fetch = s.follower_fetch(follower, 0, (-1, -1));
    s.ok("a new follower", fetch.clone()).await?;
    s.gets("two replicas of three", s.produce_one("refused"), ErrorCode::NOT_ENOUGH_REPLICAS).await?;
    let (mut reader, mut write) = (s.fork(), s.produce(batch_of("a", &[time])));
    write.acks = 1;
    let min_bytes = 2 * batch_of("a", &[time]).len() as i32;
    let fetch = FetchRequest { max_wait_ms: LONG_MS, min_bytes, max_bytes: 1 << 20, ..fetch };
    let (found, ()) = tokio::try_join!(reader.ok("a follower that waits", fetch), async {
        sleep_ms(PAUSE_MS as u64).await;
        s.append(write, 1).await?;
        s.attempt.note_wait("a follower's fetch of an uncommitted record".to_owned())
    })?;
    same("the batches for a follower", batch_counts(found), vec![(0, 2)])?;
    eventually!(s, "a follower's end", s.log_end(isolated).await?, 2);
    for offset in [1, 2] {
        s.node = Some(isolated);
        let found = batch_counts(s.ok("a follower's uncommitted offset", s.fetch(offset)).await?);
        same("the uncommitted batches that a follower gives a consumer", found, vec![(0, 0)])?;
    }

    let mut fetch = FetchRequest { max_wait_ms: LONG_MS, min_bytes, ..s.fetch(1) };
    (fetch.topics[0].partitions[0].current_leader_epoch, reader.node) = (first, Some(spare));
    tokio::try_join!(reader.gets("an epoch that ends", fetch, ErrorCode::FENCED_LEADER_EPOCH), async {
        look_up_uncommitted(s, spare, time, ErrorCode::NONE).await?;
        s.until("another leader", s.elect(PREFERRED, 0), ErrorCode::ELECTION_NOT_NEEDED).await?;
        s.attempt.note_wait("a fetch whose leader epoch has ended".to_owned())
    })?;
    s.node = Some(isolated);
    let request = ListOffsetsRequest { replica_id: s.id_of(lagging), ..s.look_up(LATEST, -1) };
    let second = s.ok("a follower", request).await?.leader_epoch;
    let fetches = [
        ("a follower below the epoch's start", isolated, (second, first), ErrorCode::NONE),
        ("a follower in the last epoch", isolated, (first, first), ErrorCode::FENCED_LEADER_EPOCH),
        ("a record from a later epoch", isolated, (second, i32::MAX), ErrorCode::OFFSET_OUT_OF_RANGE),
        ("a follower of a follower", spare, (second, first), ErrorCode::NOT_LEADER_OR_FOLLOWER),
        ("a follower of the last leader", spare, (first, first), ErrorCode::FENCED_LEADER_EPOCH),
    ];
    for (step, node, epochs, code) in fetches {
        s.node = Some(node);
        s.gets(step, s.follower_fetch(follower, 1, epochs), code).await?;
    }
    look_up_uncommitted(s, isolated, time, ErrorCode::OFFSET_NOT_AVAILABLE).await?;
    (s.node, s.version) = (Some(isolated), Some(4));
    s.gets("an older version", s.look_up(LATEST, -1), ErrorCode::LEADER_NOT_AVAILABLE).await?;
    s.delete_in_vain("the committed records", HIGH_WATERMARK).await?;
    same("the start after the committed records", s.offset(EARLIEST).await?, 1)?;

    s.ok("a move whose replica has not reached the epoch's start", s.reassign(None)).await?;
    eventually!(s, "the end with two replicas of two", s.offset(LATEST).await?, 2);
    let third = s.leader_epoch().await?;
    same("whether a replica's removal begins an epoch", third > second, true)?;
    s.ok("all records", s.delete_records(HIGH_WATERMARK)).await?;
    let start = s.ok("an empty log", s.look_up(EARLIEST, -1)).await?;
    same("the start of an empty log and its epoch", (start.offset, start.leader_epoch), (2, third))
}

/// The second of two records has this time, and is uncommitted. Only a consumer that asks past the first gets `code` (KIP-207).
async fn look_up_uncommitted(s: &mut Script, leader: Node, time: i64, code: ErrorCode) -> Step {
    let (none, follower) = (ErrorCode::NONE, s.id_of(s.attempt.roles()?.lagging));
    let lookups = [
        ("the start", CONSUMER, EARLIEST, none, 0),
        ("a committed time", CONSUMER, 0, none, 0),
        ("the committed end", CONSUMER, LATEST, code, 1),
        ("an uncommitted time", CONSUMER, time, code, -1),
        ("a time after all records", CONSUMER, time + 1, code, -1),
        ("an uncommitted largest timestamp", CONSUMER, MAX_TIMESTAMP, code, -1),
        ("the end for a follower", follower, LATEST, none, 2),
        ("an uncommitted time for a tool", DEBUGGING, time, none, 1),
    ];
    for (step, replica_id, timestamp, code, offset) in lookups {
        s.node = Some(leader);
        let found = s.gets(step, ListOffsetsRequest { replica_id, ..s.look_up(timestamp, -1) }, code).await?;
        same(step, found.offset, if code == none { offset } else { -1 })?;
    }
    Ok(())
}

/// The low watermark is the lowest log start that a live replica has reported in a valid fetch (KIP-107).
pub(super) async fn low_watermarks(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[spare], "1").await?;
    for offset in 1..4 {
        s.append(s.produce_one("k"), offset).await?;
    }
    let report = |s: &Script, start, epoch| {
        let mut request = s.follower_fetch((lagging, -1), 3, (epoch, -1));
        request.topics[0].partitions[0].log_start_offset = start;
        request
    };

    s.await_stage(Stage::Lagging).await?;
    let epoch = s.leader_epoch().await?;
    for (epoch, code) in [(epoch, ErrorCode::UNKNOWN_LEADER_EPOCH), (-1, ErrorCode::NOT_LEADER_OR_FOLLOWER)] {
        s.gets("a broker without a replica", report(s, 0, epoch), code).await?;
    }
    s.ok("a second replica", s.reassign(Some(&[spare, lagging].map(|node| s.id_of(node))))).await?;
    s.ok("a new follower", report(s, 0, -1)).await?;
    s.gets("a later epoch", report(s, 3, i32::MAX), ErrorCode::UNKNOWN_LEADER_EPOCH).await?;
    s.delete_in_vain("a start that was reported in another epoch", 3).await?;
    for start in [2, 3, 1] {
        s.ok("a follower's start", report(s, start, epoch)).await?;
        same("the low watermark", s.ok("deleted records", s.delete_records(1)).await?.low_watermark, start)?;
    }
    s.delete_in_vain("records that only a follower still has", 2).await?;
    s.ok("a move whose replica is one record behind", s.reassign(None)).await
}

/// A pending move keeps its adding replicas when it is repeated, and its target gives the replication factor (KIP-860).
pub(super) async fn repeated_move(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    let [new, old] = [lagging, spare].map(|node| s.id_of(node));
    s.create_in_sync(&[spare], "1").await?;
    let moving = |s: &Script, target: &[i32]| AlterPartitionReassignmentsRequest {
        allow_replication_factor_change: false,
        ..s.reassign(Some(target))
    };

    s.await_stage(Stage::Lagging).await?;
    for _ in 0..2 {
        s.ok("the same replication factor", moving(s, &[new])).await?;
        let found = s.reassignments().await?.pop().map(|it| (it.2, it.3));
        same("the adding and removing replicas", found, Some((vec![new], vec![old])))?;
    }
    s.gets("all replicas of a move", moving(s, &[new, old]), ErrorCode::INVALID_REPLICATION_FACTOR).await?;
    eventually!(s, "the replicas during a move", s.replicas().await?, vec![vec![new, old]]);
    s.ok("a follower that diverges", s.follower_fetch((lagging, -1), 9, (-1, 0))).await?;
    s.delete_in_vain("a follower whose start is unknown", 0).await?;
    s.ok("a move", s.reassign(None)).await?;
    s.gets("a cancelled move", s.reassign(None), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS).await?;
    eventually!(s, "the replicas after a cancelled move", s.replicas().await?, vec![vec![old]]);
    Ok(())
}
