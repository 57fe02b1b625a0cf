//! Scripts about which settings a log is cleaned up by, above all while its broker starts and has only a part of the metadata.

use highwater_conformance_history::kafka::EARLIEST;

use super::cleanup::{COMPACT, HOUR};
use super::records::batch_of;
use super::script::{HOUR_MS, Script};
use super::topics::SET;
use crate::client::now;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::topic_settings::describing;
use crate::workload::kafka::{RETENTION_INTERVAL, ROLL};
use crate::workload::scripts::{End, Stage, Step, same};

/// Far more than the brokers' retention.
const AGE_MS: i64 = 30 * 24 * HOUR_MS;

async fn write_old(s: &mut Script, first: i64, keys: &[&str]) -> Step {
    for (offset, key) in (first..).zip(keys) {
        s.append(s.produce(batch_of(key, &[now() - AGE_MS])), offset).await?;
    }
    Ok(())
}

/// Each setting that keeps records longer than the brokers' default does so across a restart.
pub(super) async fn longer_retention(s: &mut Script) -> Step {
    let (longer, mut all) = ((2 * AGE_MS).to_string(), Vec::new());
    let kinds = [
        ("unlimited", ("retention.ms", "-1")),
        ("longer", ("retention.ms", &longer)),
        ("compacted", COMPACT[0]),
    ];
    for (suffix, setting) in kinds {
        let mut one = s.other(suffix);
        one.create_segmented(&[setting]).await?;
        write_old(&mut one, 0, &["a", "b", "c", "d", "e"]).await?;
        all.push((one, format!("{}={}", setting.0, setting.1)));
    }
    s.await_stage(Stage::Restarted).await?;
    for (mut one, setting) in all {
        let start = one.offset(EARLIEST).await?;
        s.attempt.same_data(&format!("the start of an old log with {setting}"), start, 0)?;
    }
    Ok(())
}

/// A topic gives up retention and compaction just before the restart. Its former settings are still in the metadata log, or in the
/// last snapshot.
pub(super) async fn revoked_cleanup(s: &mut Script) -> Step {
    // Once a write succeeds, the log has the new settings.
    let settings = [
        ("max.message.bytes", "50", "100000"),
        ("cleanup.policy", "compact,delete", "delete"),
        ("retention.ms", HOUR, "-1"),
        ("retention.bytes", "1", "-1"),
    ];
    let nodes = s.client.shared.context.nodes();
    let mut config = settings.map(|(key, former, _)| (key, former)).to_vec();
    config.push(COMPACT[1]);
    // The first node is the first to stop, unless it is lost.
    let mut all = Vec::new();
    for (suffix, node) in [("first", nodes[0]), ("last", nodes[nodes.len() - 1])] {
        let mut one = s.other(suffix);
        one.create_segmented_on(Some(&[node]), &config).await?;
        all.push((one, node));
    }

    s.await_stage(Stage::LastMoment).await?;
    let running = s.running_nodes(Stage::NodeLost);
    let (mut s, _) = all.into_iter().find(|it| running.contains(&it.1)).expect("only one node is lost");
    let [mut request, rest @ ..] = settings.map(|(key, _, new)| s.alter(SET, key, new));
    request.resources[0].configs.extend(rest.into_iter().flat_map(|mut it| it.resources.remove(0).configs));
    s.ok("no more cleanup", request).await?;
    let write = s.produce(batch_of("a", &[now() - AGE_MS]));
    while let Err(end) = s.ok("a batch under the new settings", write.clone()).await {
        s.attempt.retry(end).await?;
    }
    write_old(&mut s, 1, &["a", "b", "b", "c"]).await?;

    s.await_stage(Stage::Restarted).await?;
    same("the start of a log whose cleanup was revoked", s.offset(EARLIEST).await?, 0)?;
    same("the keys of a log whose cleanup was revoked", s.keys(false).await?.as_str(), "a a b b c")
}

/// A topic without settings rolls and expires by those of the nodes' files, as it describes them.
pub(super) async fn inherited_retention(s: &mut Script) -> Step {
    const MARGIN_MS: i64 = HOUR_MS / 6;
    s.needs_setting(RETENTION_INTERVAL)?;
    s.needs_setting(ROLL)?;
    s.create_partitions(1).await?;
    let all = s.ok("a topic", describing(TOPIC, &s.name, Some(&["retention.ms"]))).await?.configs;
    let limit = all.first().and_then(|it| it.value.as_deref()?.parse::<i64>().ok());
    let limit =
        limit.filter(|it| (HOUR_MS..AGE_MS).contains(it)).ok_or(End::NotDrawn("a retention of some days"))?;
    s.attempt.set_deadline(MARGIN_MS.unsigned_abs() / 2);
    for (offset, age) in (0..).zip([limit + MARGIN_MS, limit - MARGIN_MS, 0]) {
        s.append(s.produce(batch_of("k", &[now() - age])), offset).await?;
    }
    s.await_start("the log start under the brokers' retention", 1).await
}
