//! Scripts about consumers and followers whose next offset the cleaner has removed.

use highwater_conformance_history::kafka::EARLIEST;

use super::cleaner_passes::header_at;
use super::cleanup::{COMPACT, HOUR, SEGMENTS, commit_after_abort};
use super::records::batch_of;
use super::script::{HOUR_MS, LONG_MS, Script};
use super::topics::{NO_ROLL_BY_AGE, SET};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::RETENTION_INTERVAL;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Roles, Stage, Step, eventually, same};

/// One pass empties whole segments, at the start of a log and within it. A fetch from any offset gets the next batch.
pub(super) async fn emptied_segments(s: &mut Script) -> Step {
    const LEFT: [i64; 4] = [4, 10, 11, 12];
    let nodes = s.client.shared.context.nodes();
    s.create_segmented_on(Some(&nodes[..1]), &[COMPACT[1]]).await?;
    for (offset, key) in (0..).zip("a a a a a b b b b b b c d".split(' ')) {
        s.append(s.produce_one(key), offset).await?;
    }
    s.ok("another policy", s.alter(SET, COMPACT[0].0, COMPACT[0].1)).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the keys after compaction", s.keys(false).await?.as_str(), "a b c d");
        same("the start of a log that begins with a gap", s.offset(EARLIEST).await?, 0)?;
        for offset in 0..=13 {
            let found = header_at(s, offset).await?.map(|it| it.base_offset);
            same("the next batch in a log with gaps", found, LEFT.into_iter().find(|it| *it >= offset))?;
        }
    }
    Ok(())
}

/// A follower lags with an open transaction, and with records older than `delete.retention.ms`. Its leader aborts that
/// transaction, and compacts beyond the follower's end. The follower must catch up, and may then lead.
pub(super) async fn compacted_backlog(s: &mut Script) -> Step {
    const AGE_MS: i64 = 2 * HOUR_MS;
    let Roles { spare, lagging, .. } = s.attempt.roles()?;
    let mut producer = Producer { age_ms: AGE_MS, ..Producer::new(s, false, LONG_MS).await? };
    let config = [COMPACT[0], COMPACT[1], (MIN_ISR, "1"), ("delete.retention.ms", HOUR)];
    s.create_segmented_on(Some(&[spare, lagging]), &config).await?;
    s.append(s.produce(batch_of("a", &[now() - AGE_MS])), 0).await?;
    producer.write(s, "a").await?;
    s.await_isr(&[spare, lagging]).await?;
    s.await_stage(Stage::Lagging).await?;
    for offset in 2..6 {
        s.append(s.produce(batch_of("b", &[now() - AGE_MS])), offset).await?;
    }
    // The coordinator's own log may wait for the follower.
    s.ok("a marker", s.abort_marker((producer.id, producer.epoch), 0)).await?;
    s.await_compaction("a b", "a b").await?;
    s.await_stage(Stage::Rejoined).await?;
    s.move_to(&[lagging, spare]).await?;
    commit_after_abort(s, &mut producer, "c").await?;
    s.await_compaction("a b c", "a b c").await
}

/// A replica is moved away while its broker is down, and a tombstone comes and goes. When the replica is moved back, the
/// broker must not go on from its former log, which still has the deleted key.
pub(super) async fn missed_tombstone(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_INTERVAL)?;
    let config =
        [COMPACT[0], COMPACT[1], SEGMENTS, NO_ROLL_BY_AGE, (MIN_ISR, "1"), ("delete.retention.ms", "0")];
    let created = s.create_ring(2, &config).await;
    s.unless_segments_are_refused(created).await?;

    let [lost, next, _] = s.await_loss().await?;
    s.await_partition("a partition that lost its leader", (next, vec![next], vec![lost])).await?;
    s.ok("one replica", s.reassign(Some(&[next]))).await?;
    s.await_partition("a partition without its lost replica", (next, vec![next], vec![])).await?;
    s.append(s.produce_tombstone("k"), 1).await?;
    s.append(s.produce_one("kept"), 2).await?;
    s.await_compaction("kept", "kept").await?;

    s.await_stage(Stage::Restarted).await?;
    s.move_to(&[s.attempt.lost()?, s.broker("a replica", next)?]).await?;
    eventually!(s, "whether a new leader has the last key", s.keys(false).await?.ends_with("kept"), true);
    same("the keys of a replica that was moved away and back", s.keys(false).await?.as_str(), "kept")
}
