//! Scripts that play a follower whose own fetches are held, and so choose what ends each wait.
//!
//! Each deletes its topic, since the real follower lacks what was confirmed in its name.

use highwater_conformance_history::kafka::{EARLIEST, LATEST};
use highwater_core::batch::BatchBuilder;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{DeleteRecordsRequest, FetchRequest, ProduceRequest};
use tokio::time::Instant;

use super::purgatory::{PAUSE_MS, of_future_replica, waiting};
use super::records::{batch_from, batch_of};
use super::script::{LONG_MS, Script, has_taken};
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same, sleep_ms, sorted};

const TIMEOUT_MS: i32 = 250;

/// Its partition commits nothing without the follower, even if that leaves the ISR.
async fn create(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_replicas(&[spare, lagging], &[(MIN_ISR, "2")]).await?;
    s.append(s.produce_one("k"), 0).await
}

async fn report(s: &mut Script, start: i64, end: i64) -> Step {
    let mut request = s.follower_fetch((s.attempt.roles()?.lagging, -1), end, (0, 0));
    request.topics[0].partitions[0].log_start_offset = start;
    s.ok("a follower", request).await?;
    s.attempt.note_wait("a request that the follower has confirmed".to_owned())
}

/// A follower that has left the ISR meanwhile needs several fetches.
async fn commit(s: &mut Script, end: i64) -> Step {
    eventually!(
        s,
        "the high watermark at the follower's end",
        {
            report(s, 0, end).await?;
            s.offset(LATEST).await?
        },
        end
    );
    s.attempt.note_wait("a request whose records are committed".to_owned())
}

async fn await_end(s: &mut Script, end: i64) -> Step {
    let leader = s.attempt.roles()?.spare;
    eventually!(s, "the leader's end", s.log_end(leader).await?, end);
    Ok(())
}

async fn write(mut s: Script, request: ProduceRequest, expected: ErrorCode) -> Step {
    match s.once(s.attempt.roles()?.spare, request, LONG_MS).await?.map(|it| it.0) {
        Some(ErrorCode::NOT_ENOUGH_REPLICAS) => Err(End::TooSlow),
        code => same("the error of a write that waits among others", code, Some(expected)),
    }
}

async fn time_out(mut s: Script, request: ProduceRequest, timeout_ms: i32) -> Step {
    let (began, request) = (Instant::now(), ProduceRequest { timeout_ms, ..request });
    let timed = write(s.fork(), request, ErrorCode::REQUEST_TIMED_OUT);
    // Fetches that wait in turn are a clock that is as slow as the broker.
    let clock = async {
        for _ in 0..8 + timeout_ms / 100 {
            s.ok("too few bytes", FetchRequest { max_wait_ms: 100, ..waiting(&s, &[1], 1 << 20) }).await?;
        }
        same("whether a write among others ends at its timeout", false, true)
    };
    tokio::select! {
        biased;
        result = timed => result,
        result = clock => result,
    }?;
    has_taken("the wait of a write among others", began, timeout_ms)
}

/// A write keeps its timeout when an earlier one commits or times out. So does a retry that waits before a later batch.
pub(super) async fn mixed_timeouts(s: &mut Script) -> Step {
    create(s).await?;
    let batch = BatchBuilder::default().producer(s.producer_id().await?, 0, 0);
    let (plain, retried) = (s.produce_one("a"), s.produce(batch_from(batch, "a", &[now()])));
    s.await_stage(Stage::Lagging).await?;
    commit(s, 1).await?;
    tokio::try_join!(write(s.fork(), plain.clone(), ErrorCode::NONE), async {
        await_end(s, 2).await?;
        tokio::try_join!(time_out(s.fork(), plain.clone(), TIMEOUT_MS), async {
            await_end(s, 3).await?;
            commit(s, 2).await
        })
    })?;

    commit(s, 3).await?;
    s.append(ProduceRequest { acks: 1, ..retried.clone() }, 3).await?;
    tokio::try_join!(write(s.fork(), plain.clone(), ErrorCode::NONE), async {
        await_end(s, 5).await?;
        time_out(s.fork(), retried.clone(), TIMEOUT_MS).await?;
        tokio::try_join!(write(s.fork(), retried, ErrorCode::NONE), async {
            sleep_ms(PAUSE_MS).await;
            commit(s, 4).await
        })?;
        commit(s, 5).await
    })?;

    tokio::try_join!(time_out(s.fork(), plain.clone(), 2 * TIMEOUT_MS), async {
        await_end(s, 6).await?;
        time_out(s.fork(), plain, TIMEOUT_MS / 2).await
    })?;
    s.ok("a topic", s.delete_topic()).await
}

async fn reads(s: &mut Script, step: &str, request: FetchRequest, offsets: &[i64]) -> Step {
    let data = s.read(step, request).await?;
    let found = Vec::from_iter(whole_batches(&data).map(|it| it.header().base_offset));
    let found = (&found[..], data.diverging_epoch.end_offset);
    same(&format!("the batches and the diverging offset for {step}"), found, (offsets, -1))
}

/// Uncommitted records belong to the log and its epoch, but no consumer's `min_bytes` counts them.
pub(super) async fn uncommitted_reads(s: &mut Script) -> Step {
    create(s).await?;
    s.await_stage(Stage::Lagging).await?;
    let (size, mut consumer, mut copier) = (batch_of("k", &[0]).len() as i32, s.fork(), s.fork());
    for (offset, batches, expected) in [(1, 1, &[1][..]), (2, 2, &[2, 3])] {
        let request = of_future_replica(waiting(s, &[offset], batches * size));
        tokio::try_join!(reads(&mut copier, "a future replica that waits", request, expected), async {
            for offset in expected {
                sleep_ms(PAUSE_MS).await;
                s.append_uncommitted("k", *offset).await?;
            }
            s.attempt.note_wait("a future replica's fetch of uncommitted records".to_owned())
        })?;
    }
    for (offset, max_bytes, expected) in [
        (0, 9 * size, &[0, 1, 2, 3][..]),
        (1, 1, &[1]),
        (1, 2 * size - 1, &[1]),
        (1, 2 * size, &[1, 2]),
        (1, 3 * size, &[1, 2, 3]),
    ] {
        let request = of_future_replica(FetchRequest { max_bytes, ..s.fetch(offset) });
        reads(s, "a limit among uncommitted records", request, expected).await?;
    }
    for (offset, epoch) in [(2, -1), (4, -1), (4, 0)] {
        let mut request = s.fetch(offset);
        request.topics[0].partitions[0].last_fetched_epoch = epoch;
        reads(s, "an offset above the high watermark", request, &[]).await?;
    }
    same("the end of an uncommitted epoch", s.ok("an epoch", s.end_of(0, -1)).await?.end_offset, 4)?;
    for offset in [2, 4, -2] {
        s.gets("an offset that is not committed", s.delete_records(offset), ErrorCode::OFFSET_OUT_OF_RANGE)
            .await?;
    }
    same("the start after refused deletions", s.offset(EARLIEST).await?, 0)?;

    let request = waiting(s, &[0], 3 * size);
    tokio::try_join!(reads(&mut consumer, "records that commit in turn", request, &[0, 1, 2]), async {
        for end in [2, 3] {
            sleep_ms(PAUSE_MS).await;
            commit(s, end).await?;
        }
        s.attempt.note_wait("a fetch whose min_bytes are committed".to_owned())
    })?;
    let request = waiting(s, &[3], 1);
    let stable = FetchRequest { isolation_level: 1, ..request.clone() };
    tokio::try_join!(
        reads(&mut consumer, "a wait through an uncommitted write", request, &[3]),
        reads(&mut copier, "a read_committed wait through an uncommitted write", stable, &[3]),
        async {
            sleep_ms(PAUSE_MS).await;
            s.append_uncommitted("k", 4).await?;
            commit(s, 4).await
        }
    )?;
    s.ok("a topic", s.delete_topic()).await
}

async fn deletes(mut s: Script, request: DeleteRecordsRequest, low_watermarks: &[i64]) -> Step {
    let all = s.whole("a deletion among others", request).await?.topics;
    let found = all.iter().flat_map(|it| &it.partitions).map(|it| (it.error_code, it.low_watermark));
    same("the errors and low watermarks", sorted(found), low_watermarks.iter().map(|it| (0, *it)).collect())
}

/// Deletions wait on one partition together. Each ends at its own offset or timeout, and after all its partitions.
pub(super) async fn overlapping_deletions(s: &mut Script) -> Step {
    let mut other = s.other("other");
    tokio::try_join!(create(s), create(&mut other))?;
    for offset in 1..4 {
        s.append(s.produce_one("k"), offset).await?;
    }
    s.await_stage(Stage::Lagging).await?;
    let mut both = s.delete_records(2);
    both.topics.extend(other.delete_records(1).topics);
    tokio::try_join!(deletes(s.fork(), both, &[1, 2]), async {
        eventually!(s, "the leader's start", s.offset(EARLIEST).await?, 2);
        tokio::try_join!(deletes(s.fork(), s.delete_records(1), &[1]), async {
            let began = Instant::now();
            let request = DeleteRecordsRequest { timeout_ms: TIMEOUT_MS, ..s.delete_records(1) };
            s.gets("a silent follower", request, ErrorCode::REQUEST_TIMED_OUT).await?;
            has_taken("the wait of a deletion", began, TIMEOUT_MS)?;
            report(s, 1, 4).await
        })?;
        // The low watermark does not pass the leader's own start.
        for start in [3, 4] {
            report(s, start, 4).await?;
        }
        eventually!(s, "the other partition's start", other.offset(EARLIEST).await?, 1);
        report(&mut other, 1, 1).await
    })?;
    for last_epoch in [-1, 0] {
        let request = s.follower_fetch((s.attempt.roles()?.lagging, -1), 1, (0, last_epoch));
        s.gets("a follower below the log start", request, ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    }
    for s in [s, &mut other] {
        s.ok("a topic", s.delete_topic()).await?;
    }
    Ok(())
}
