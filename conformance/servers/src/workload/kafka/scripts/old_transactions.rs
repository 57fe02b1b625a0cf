//! Scripts for [a cluster](crate::workload::kafka::last_settings) whose `transaction.version` is below 2. Its coordinators abort and fence in
//! another way, whatever versions the clients use.

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::ErrorCode;

use super::script::{LONG_MS, Script};
use super::transactions::{Producer, producer_epochs, version_1};
use crate::workload::scripts::{Stage, Step, same};

const TIMEOUT_MS: i32 = 200;

pub(super) async fn old_transactions(s: &mut Script) -> Step {
    version_1(s).await
}

pub(super) async fn old_epochs(s: &mut Script) -> Step {
    producer_epochs(s).await
}

pub(super) async fn old_timeout(s: &mut Script) -> Step {
    let producer = begin(s, TIMEOUT_MS).await?;
    s.ok("a partition", producer.add(s)).await?;
    // On a slow machine the timeout comes first.
    let write = producer.next_write(s, "aborted");
    s.ask("a transaction", write, ErrorCode::NONE).await?;
    let found = s.await_state("CompleteAbort").await?;
    same(
        "the producer after a timeout",
        (found.producer_id, found.producer_epoch),
        (producer.id, producer.epoch.wrapping_add(1)),
    )?;
    is_fenced(s, &producer).await
}

/// The successor's first request aborts the transaction. That alone fences the producer.
pub(super) async fn old_successor(s: &mut Script) -> Step {
    let mut producer = begin(s, LONG_MS).await?;
    producer.write(s, "aborted").await?;
    s.ask("a successor", s.init(LONG_MS, (-1, -1)), ErrorCode::CONCURRENT_TRANSACTIONS).await?;
    s.await_stable().await?;
    is_fenced(s, &producer).await
}

async fn begin(s: &mut Script, timeout_ms: i32) -> Step<Producer> {
    s.create_partitions(1).await?;
    s.offset(LATEST).await?;
    Producer::new(s, false, timeout_ms).await
}

/// The producer can do nothing more, not even ask for its next epoch. A successor can.
async fn is_fenced(s: &mut Script, old: &Producer) -> Step {
    let (step, fenced) = ("a producer whose transaction was aborted", ErrorCode::PRODUCER_FENCED);
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets(step, old.add(s), fenced).await?;
        s.gets(step, old.add_group(s), fenced).await?;
        old.produce(s, step, "late", ErrorCode::INVALID_PRODUCER_EPOCH).await?;
        for is_commit in [true, false] {
            old.try_end(s, step, is_commit, fenced).await?;
        }
        s.gets(step, s.init(LONG_MS, (old.id, old.epoch)), fenced).await?;
    }
    let mut new = Producer::new(s, false, LONG_MS).await?;
    same(
        "the successor's id, and whether its epoch is later",
        (new.id, new.epoch > old.epoch),
        (old.id, true),
    )?;
    new.write(s, "a").await?;
    new.end(s, true).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a")
}
