//! Scripts that write random batches, and compare each replica with a model after each way of getting its log.

mod model;
mod reads;
mod writes;

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;

use super::script::{Script, needs};
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};
use crate::workload::scripts::{Roles, Stage, Step, same};
use writes::Log;

/// How many of a producer's batches a replica knows if it has appended them, and if it has restored them from a snapshot.
const APPENDED: usize = 5;
const RESTORED: usize = 1;

/// That many batches fill a few of the smallest segments.
const BATCHES: usize = 14;

/// Sizes of values. A broker may send a large response straight from its files.
const SMALL: usize = 90;
const LARGE: usize = 30_000;

const ONE_REPLICA: (&str, &str) = (MIN_ISR, "1");

async fn begin(s: &mut Script, replicas: &[Node], config: &[(&str, &str)], value_bytes: usize) -> Step<Log> {
    fill(Log::create(s, replicas, config, value_bytes).await?, s, replicas).await
}

async fn fill(mut log: Log, s: &mut Script, replicas: &[Node]) -> Step<Log> {
    log.add_transactions(s).await?;
    log.write(s, 2 * BATCHES).await?;
    log.open_transaction(s).await?;
    log.check(s, replicas, APPENDED).await?;
    Ok(log)
}

/// Lets the first of these replicas lead, and write on.
async fn resume(log: &mut Log, s: &mut Script, stage: Stage, replicas: &[Node]) -> Step {
    s.await_stage(stage).await?;
    s.move_to(replicas).await?;
    log.check(s, replicas, RESTORED).await?;
    log.write(s, BATCHES / 2).await?;
    log.check(s, &replicas[..1], RESTORED).await
}

/// The former leader truncates, leads again, and then does so from its files.
async fn rejoin(mut log: Log, s: &mut Script, replicas: &[Node]) -> Step {
    log.has_exact_times = !s.client.shared.context.has_crashes;
    resume(&mut log, s, Stage::Rejoined, replicas).await?;
    resume(&mut log, s, Stage::Restarted, replicas).await
}

/// A log has only its own files to recover from. Then it moves to another broker, and back.
pub(super) async fn recovered_log(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    let mut log = begin(s, &nodes[..1], &[], SMALL).await?;
    resume(&mut log, s, Stage::Restarted, &nodes[..1]).await?;
    resume(&mut log, s, Stage::Restarted, &nodes[nodes.len() - 1..]).await?;
    resume(&mut log, s, Stage::Restarted, &nodes[..1]).await
}

/// A leader that is cut off takes a longer tail than its successor, or a shorter one.
pub(super) async fn long_tail(s: &mut Script) -> Step {
    uncommitted_tail(s, BATCHES, 2, SMALL).await
}

pub(super) async fn short_tail(s: &mut Script) -> Step {
    uncommitted_tail(s, 1, BATCHES, SMALL).await
}

/// No later record takes its place.
pub(super) async fn unreplaced_tail(s: &mut Script) -> Step {
    uncommitted_tail(s, BATCHES / 2, 0, SMALL).await
}

/// It has only the markers of the open transactions.
pub(super) async fn marker_tail(s: &mut Script) -> Step {
    uncommitted_tail(s, 0, 2, SMALL).await
}

pub(super) async fn large_tail(s: &mut Script) -> Step {
    uncommitted_tail(s, 4, 2, LARGE).await
}

async fn uncommitted_tail(s: &mut Script, lost: usize, kept: usize, value_bytes: usize) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    let log = begin(s, &[isolated, spare], &[ONE_REPLICA], value_bytes).await?;
    lose_tail(log, s, lost, kept).await
}

/// The log's offsets are beyond 2^32. Its replicas begin there, without a gap.
pub(super) async fn large_offsets(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    let mut log = Log::create(s, &[spare, lagging], &[ONE_REPLICA], SMALL).await?;
    let start = s.skip_offsets([spare, lagging]).await?;
    log.start_at(s, start).await?;
    s.move_to(&[isolated, spare]).await?;
    let log = fill(log, s, &[isolated, spare]).await?;
    lose_tail(log, s, BATCHES / 2, 2).await
}

async fn lose_tail(mut log: Log, s: &mut Script, lost: usize, kept: usize) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    s.await_isr(&[isolated, spare]).await?;

    s.await_stage(Stage::Isolated).await?;
    if log.write_tail(s, isolated, lost).await? {
        let epochs = log.check_replica(s, isolated).await?;
        log.check_lookups(s, Some(isolated), &epochs).await?;
        s.node = Some(isolated);
        let end = s.ok("the last epoch", s.end_of(epochs.last().map_or(0, |it| it.0), -1)).await?.end_offset;
        same("whether a leader's epoch includes its uncommitted records", end >= log.model.end(), true)?;
    }
    log.model.truncate(log.model.high_watermark);
    s.await_takeover().await?;
    log.check(s, &[spare], APPENDED).await?;
    log.write(s, kept).await?;
    rejoin(log, s, &[isolated, spare]).await
}

/// The log starts within its only segment. It has no snapshot, so a truncation replays it from there.
pub(super) async fn trimmed_tail(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    let (replicas, config) = ([isolated, spare], [ONE_REPLICA, ("internal.segment.bytes", "1048576")]);
    let mut log = Log::create(s, &replicas, &config, SMALL).await?;
    log.write(s, 2).await?;
    log.delete_all_but(s, 1).await?;
    log.add_transactions(s).await?;
    log.write(s, BATCHES).await?;
    log.open_transaction(s).await?;
    s.await_isr(&replicas).await?;

    s.await_stage(Stage::Isolated).await?;
    log.write_tail(s, isolated, 2).await?;
    log.model.truncate(log.model.high_watermark);
    s.await_takeover().await?;
    log.write(s, 1).await?;
    log.has_exact_times = !s.client.shared.context.has_crashes;
    resume(&mut log, s, Stage::Rejoined, &replicas).await
}

/// The former leader truncates all that it has.
pub(super) async fn whole_tail(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    let mut log = Log::create(s, &[isolated, spare], &[ONE_REPLICA], SMALL).await?;
    s.await_isr(&[isolated, spare]).await?;

    s.await_stage(Stage::Isolated).await?;
    log.write_tail(s, isolated, BATCHES / 2).await?;
    log.model.truncate(0);
    s.await_takeover().await?;
    log.write(s, 2).await?;
    rejoin(log, s, &[isolated, spare]).await
}

/// After an unclean election, the former leader truncates below its high watermark.
pub(super) async fn committed_tail(s: &mut Script) -> Step {
    let Roles { isolated, lagging, .. } = s.attempt.roles()?;
    let mut log = begin(s, &[isolated, lagging], &[ONE_REPLICA, (UNCLEAN_ELECTION, "true")], SMALL).await?;
    let replicated = log.model.end();

    s.await_stage(Stage::Lagging).await?;
    log.write(s, BATCHES).await?;

    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    // The follower's last fetch may have got one more batch.
    let end = s.offset(LATEST).await?;
    log.model.truncate(end.max(replicated));
    same("the end after an unclean election", end, log.model.end())?;
    log.write(s, BATCHES / 2).await?;
    rejoin(log, s, &[isolated, lagging]).await
}

/// A follower returns to a log that starts after its own has ended, and then leads. At last all records are deleted.
pub(super) async fn deleted_backlog(s: &mut Script) -> Step {
    needs(s.is_kafka_4_3(), "moves that complete while an old replica lags (Kafka 4.3)")?;
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    let mut log = Log::create(s, &[spare, isolated], &[ONE_REPLICA], SMALL).await?;
    log.write(s, BATCHES).await?;
    log.delete_all_but(s, BATCHES / 3).await?;
    log.check(s, &[spare, isolated], APPENDED).await?;

    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    log.write(s, BATCHES).await?;
    log.delete_all_but(s, BATCHES / 2).await?;
    // The records that are left are then from an earlier epoch.
    s.move_to(&[lagging, spare, isolated]).await?;
    resume(&mut log, s, Stage::Rejoined, &[isolated, spare]).await?;
    log.delete_all_but(s, 0).await?;

    s.await_stage(Stage::Restarted).await?;
    // The log start reaches the disk late, and so does the high watermark.
    log.write(s, 1).await?;
    log.delete_all_but(s, 1).await?;
    resume(&mut log, s, Stage::Restarted, &[spare, isolated]).await
}
