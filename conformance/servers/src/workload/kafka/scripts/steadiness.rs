//! Scripts about what must stay as it is: a sole controller's epoch, a group's timers, and a replica's directory.

use std::time::Duration;

use highwater_wire::ErrorCode;
use highwater_wire::messages::alter_replica_log_dirs::request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use highwater_wire::messages::describe_log_dirs::request::DescribableLogDirTopic;
use highwater_wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};
use tokio::time::{Instant, sleep_until};

use super::consumer_groups::Consumer;
use super::group_failover::OVERSIZE;
use super::script::Script;
use crate::wire::describe_quorum;
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms};

/// Twice this is more than a leader of several voters lasts without them, by default.
const QUIET: Duration = Duration::from_millis(1700);

/// A sole voter needs nobody's fetches, so it keeps its epoch until it stops.
pub(super) async fn sole_controller(s: &mut Script) -> Step {
    let first = s.ok("the quorum", describe_quorum()).await?;
    if first.current_voters.len() > 1 || s.client.shared.context.voters > 1 {
        return Err(End::NotDrawn("one voter"));
    }
    let began = Instant::now();
    for (waits, stage) in [(1, Stage::Healthy), (2, Stage::NodeLost)] {
        s.await_stage(stage).await?;
        sleep_until(began + QUIET * waits).await;
        same(
            "a sole voter's epoch",
            s.ok("the quorum", describe_quorum()).await?.leader_epoch,
            first.leader_epoch,
        )?;
    }
    Ok(())
}

/// Joins that are too large for the coordinator's log give no other member more time.
pub(super) async fn unrenewed_timers(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let [mut slow, mut other, large] = ["a", "b", "c"].map(|id| Consumer::new(s, id));
    let (mut large, names) =
        (large.full(), (0..OVERSIZE / 20_000).map(|number| format!("{number:020000}").as_str().into()));
    large.subscribed_topic_names.get_or_insert_default().extend(names);
    slow.join.rebalance_timeout_ms = 900;
    s.settle(&mut [&mut slow], &[2]).await?;
    other.beat(s).await?;
    eventually!(s, "the partitions that a member keeps", slow.beat(s).await?, 1);
    eventually!(
        s,
        "whether a member that does not revoke is left among refused joins",
        {
            sleep_ms(400).await;
            let (code, _) = s.ask("a join above message.max.bytes", large.clone(), ErrorCode::NONE).await?;
            same("whether a join above message.max.bytes fails", code.is_error(), true)?;
            s.describe_consumers().await?.members.iter().any(|it| it.member_id == slow.join.member_id)
        },
        false
    );
    s.settle(&mut [&mut other], &[2]).await
}

/// AlterReplicaLogDirs for the directory that a replica is in, and for directories and replicas that a broker lacks (KIP-113).
pub(super) async fn unmoved_replica(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    s.create_replicas(&nodes[..1], &[]).await?;
    s.append(s.produce_one("a"), 0).await?;
    for &node in nodes.iter().take(2) {
        let topics = Some(vec![DescribableLogDirTopic { topic: s.name.clone(), partitions: vec![0] }]);
        s.node = Some(node);
        let all = s.ok("the directories", DescribeLogDirsRequest { topics }).await?.results;
        let holder = all.iter().find(|it| it.topics.iter().any(|topic| !topic.partitions.is_empty()));
        let path = &holder.unwrap_or(&all[0]).log_dir;
        let own = if node == nodes[0] { ErrorCode::NONE } else { ErrorCode::REPLICA_NOT_AVAILABLE };
        for (step, path, index, code) in [
            ("a broker's directory", path.clone(), 0, own),
            (
                "an unknown directory",
                format!("{path}-unknown").as_str().into(),
                0,
                ErrorCode::LOG_DIR_NOT_FOUND,
            ),
            ("an unknown partition", path.clone(), 1, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ] {
            let topics = vec![AlterReplicaLogDirTopic { name: s.name.clone(), partitions: vec![index] }];
            s.node = Some(node);
            let request = AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path, topics }] };
            same("the partition with a result", s.gets(step, request, code).await?.partition_index, index)?;
        }
    }
    s.append(s.produce_one("b"), 1).await
}
