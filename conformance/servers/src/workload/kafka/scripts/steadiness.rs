//! Scripts about what must stay as it is: a sole controller's epoch, a group's timers and unstored generation, and a replica's directory.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_wire::messages::alter_replica_log_dirs::request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use highwater_wire::messages::describe_log_dirs::request::DescribableLogDirTopic;
use highwater_wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};
use highwater_wire::{ApiKey, ErrorCode};
use tokio::time::{Instant, sleep_until};

use super::consumer_groups::Consumer;
use super::group_failover::OVERSIZE;
use super::groups::Member;
use super::script::{Script, same_code};
use crate::wire::describe_quorum;
use crate::workload::kafka::commits::GROUP_KEY;
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same, sleep_ms};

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

/// A generation is stored only with its assignment, so it shows a coordinator that reloads without need. Meanwhile its broker
/// loses followers, takes over the coordinators of the node that is cut off, and hands them back.
pub(super) async fn unstored_generation(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    let mut groups = Vec::new();
    for node in [spare, lagging] {
        let mut group = s.other(&format!("n{node}"));
        if !group.try_name_at(node, GROUP_KEY).await? {
            continue;
        }
        let (before, mut member) = (Coordinators::at(&mut group, node).await?, Member::new(&group, None));
        member.join(&mut group).await?;
        groups.push((group, node, before, member));
    }
    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    let mut gainers = Vec::new();
    for (group, node, before, _) in &mut groups {
        gainers.extend((Coordinators::at(group, *node).await?.led != before.led).then_some(*node));
    }
    s.await_stage(Stage::Rejoined).await?;
    let mut result =
        Err(End::NotDrawn("a coordinator that keeps its leader epoch and gains another partition"));
    for (mut group, node, before, member) in groups {
        let step = "a member without an assignment, whose coordinator has not changed";
        let (code, _) = group.ask(step, member.heartbeat(), ErrorCode::NONE).await?;
        if Coordinators::at(&mut group, node).await?.epoch == before.epoch {
            same_code(ApiKey::Heartbeat, step, code, ErrorCode::NONE)?;
            result = if gainers.contains(&node) { Ok(()) } else { result };
        }
        group.ask("the last member", member.leave(), ErrorCode::NONE).await?;
    }
    result
}

/// What a node knows of `__consumer_offsets`.
struct Coordinators {
    /// The leader epoch of a group's partition.
    epoch: Option<i32>,
    /// How many partitions the node leads.
    led: usize,
}

impl Coordinators {
    async fn at(group: &mut Script, node: Node) -> Step<Self> {
        let (log, all) = group.internal_partition(OFFSETS_TOPIC, Some(node)).await?;
        Ok(Self {
            epoch: all.iter().find(|it| it.partition_index == log.partition.index).map(|it| it.leader_epoch),
            led: all.iter().filter(|it| it.leader_id == group.id_of(node)).count(),
        })
    }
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
