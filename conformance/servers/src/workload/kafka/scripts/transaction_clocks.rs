//! Scripts about when transactions begin and time out, and about what a producer may do afterwards.

use std::time::Duration;

use highwater_wire::ErrorCode;
use tokio::time::Instant;

use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::workload::kafka::commits::TRANSACTION_KEY;
use crate::workload::scripts::{Stage, Step, same, sleep_ms};

/// Some of these are likely to end in another coordinator's term, and some after the scripts.
const TIMEOUTS_MS: [u16; 7] = [2000, 3500, 5500, 8000, 12_000, 18_000, 27_000];

const CLOCK_MS: u16 = 400;

/// How far a coordinator's clock may drift from the suite's.
const DRIFT: Duration = Duration::from_millis(100);

fn millis(time: u16) -> Duration {
    Duration::from_millis(time.into())
}

/// Lets a transaction time out. Its coordinator has then seen those that were due before it began.
async fn run_clock(s: &mut Script) -> Step {
    let (producer, began) = (Producer::new(s, false, CLOCK_MS.into()).await?, Instant::now());
    s.ask("a partition", producer.add(s), ErrorCode::NONE).await?;
    let epoch = s.await_state("CompleteAbort").await?.producer_epoch;
    same("whether a transaction timed out early", began.elapsed() + DRIFT < millis(CLOCK_MS), false)?;
    let given = s.ok("a bump after a timeout", s.init(LONG_MS, (producer.id, producer.epoch))).await?;
    same("the producer after a timeout", (given.producer_id, given.producer_epoch), (producer.id, epoch))
}

/// A new coordinator neither restarts a timeout nor shortens it.
pub(super) async fn inherited_timeouts(s: &mut Script) -> Step {
    s.needs_transactions()?;
    s.create_partitions(1).await?;
    let node = match s.attempt.roles() {
        Ok(roles) => roles.isolated,
        Err(_) => s.transaction_coordinator().await?,
    };
    s.take_name_at(node, TRANSACTION_KEY).await?;
    let mut all = Vec::new();
    for timeout_ms in TIMEOUTS_MS {
        let mut own = s.other(&timeout_ms.to_string());
        own.take_name_at(node, TRANSACTION_KEY).await?;
        let (producer, before) = (Producer::new(&mut own, false, timeout_ms.into()).await?, Instant::now());
        own.ok("a partition", producer.add(&own)).await?;
        let due = before + millis(timeout_ms) - DRIFT..Instant::now() + millis(timeout_ms) + DRIFT;
        all.push((own, producer, due));
    }
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        // Each coordinator must have loaded its transactions before the clock runs.
        for (own, producer, _) in &mut all {
            own.await_stage(stage).await?;
            own.ask("a partition that it has", producer.add(own), ErrorCode::NONE).await?;
        }
        let began = Instant::now();
        run_clock(s).await?;
        let node = s.transaction_coordinator().await?;
        for (own, producer, due) in &mut all {
            let (code, ()) = own.ask("a partition that it has", producer.add(own), ErrorCode::NONE).await?;
            if Instant::now() < due.start {
                same("the result of a transaction before its timeout", code, ErrorCode::NONE)?;
            } else if due.end < began && own.transaction_coordinator().await? == node {
                same("the result of a transaction after its timeout", code, ErrorCode::PRODUCER_FENCED)?;
            }
        }
    }
    Ok(())
}

/// Each transaction has its own start, also an empty one. After each, a producer that missed its new epoch may ask for it.
pub(super) async fn renewed_producer(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_partitions(1).await?;
    let (mut last_start, mut timeout_ms) = (-1, LONG_MS);
    for round in
        [[(false, false), (true, true)], [(true, true), (false, false)], [(false, false), (true, false)]]
    {
        for (has_partition, is_commit) in round {
            sleep_ms(5).await;
            let mut ongoing = None;
            if has_partition {
                s.ok("a partition", producer.add(s)).await?;
                ongoing = Some(s.await_state("Ongoing").await?.transaction_start_time_ms);
                sleep_ms(5).await;
            }
            producer.end(s, is_commit).await?;
            let it = s.await_state(if is_commit { "CompleteCommit" } else { "CompleteAbort" }).await?;
            let start = it.transaction_start_time_ms;
            same(
                "whether a transaction began after the last, and its start and timeout at its end",
                (start > last_start, start, it.transaction_timeout_ms),
                (true, ongoing.unwrap_or(start), timeout_ms),
            )?;
            last_start = start;
        }
        for _ in 0..2 {
            timeout_ms -= 1;
            let given =
                s.ok("the epoch before", s.init(timeout_ms, (producer.id, producer.epoch - 1))).await?;
            let it = s.await_state("Empty").await?;
            same(
                "the epoch, timeout and start after a bump from the epoch before",
                (given.producer_epoch, it.transaction_timeout_ms, it.transaction_start_time_ms),
                (producer.epoch, timeout_ms, -1),
            )?;
        }
        for epoch in [producer.epoch - 2, producer.epoch + 1] {
            s.gets("another epoch", s.init(LONG_MS, (producer.id, epoch)), ErrorCode::PRODUCER_FENCED)
                .await?;
        }
    }
    retry_after_timeout(&mut s.other("brief")).await
}

/// The retry of a commit succeeds, also once the transaction would have timed out.
async fn retry_after_timeout(s: &mut Script) -> Step {
    const TIMEOUT_MS: u16 = 800;
    let producer = Producer::new(s, true, TIMEOUT_MS.into()).await?;
    s.ask("a partition", producer.add(s), ErrorCode::NONE).await?;
    let commit = producer.decision(s, true);
    // On a slow machine the timeout comes first.
    if s.ask("a transaction", commit, ErrorCode::NONE).await?.0 != ErrorCode::NONE {
        return Ok(());
    }
    sleep_ms(TIMEOUT_MS.into()).await;
    let epoch = producer.try_end(s, "a retry after the timeout", true, ErrorCode::NONE).await?;
    same("the epoch after a late retry", epoch, producer.epoch + 1)
}
