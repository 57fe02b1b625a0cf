//! Scripts about the controllers' quorum, and about the metadata of a node that was away.

use highwater_conformance_history::operation::Node;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_quorum::response::{PartitionData, ReplicaState};
use highwater_wire::messages::{
    AlterPartitionReassignmentsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeConfigsRequest,
};
use highwater_wire::{ErrorCode, Str};

use super::script::Script;
use super::topics::{DELETE, SET, creating};
use crate::wire::describe_quorum;
use crate::workload::kafka::admin::{GROUP, GROUP_SETTING, metadata_records};
use crate::workload::scripts::{Roles, Stage, Step, eventually, is_current, same, sorted};

/// How long a controller that is cut off gets to confirm something wrongly.
const WAIT_MS: i32 = 150;

/// More records than its successor writes in the meantime.
const TAIL_RECORDS: usize = 800;

impl Script {
    async fn quorum(&mut self) -> Step<PartitionData> {
        let it = self.ok("the quorum", describe_quorum()).await?;
        let context = &self.client.shared.context;
        let voters = Vec::from_iter(context.ids.values().copied().take(context.voters));
        // Other launch files may start their controllers as services.
        if voters.contains(&it.leader_id) {
            same("the voters", sorted(it.current_voters.iter().map(|it| it.replica_id)), sorted(voters))?;
        }
        let holders = it.current_voters.iter().filter(|voter| voter.log_end_offset >= it.high_watermark);
        same(
            "whether a majority has the high watermark",
            2 * holders.count() > it.current_voters.len(),
            true,
        )?;
        let ahead = replicas(&it).find(|it| it.last_caught_up_timestamp > it.last_fetch_timestamp);
        same("a replica that caught up after its last fetch", ahead, None)?;
        if let Some(time) = replicas(&it).map(|it| it.last_fetch_timestamp).max().filter(|time| *time != -1) {
            is_current("the time of the quorum's last fetch", time)?;
        }
        Ok(it)
    }

    async fn group_setting(&mut self, node: Node, group: &Str) -> Step<Option<Str>> {
        let resources = vec![DescribeConfigsResource {
            resource_type: GROUP,
            resource_name: group.clone(),
            configuration_keys: Some(vec![GROUP_SETTING.into()]),
        }];
        self.node = Some(node);
        let mut found =
            self.ok("a group", DescribeConfigsRequest { resources, ..Default::default() }).await?;
        Ok(found.configs.pop().and_then(|it| it.value))
    }
}

fn replicas(quorum: &PartitionData) -> impl Iterator<Item = &ReplicaState> {
    quorum.current_voters.iter().chain(&quorum.observers)
}

/// Each running node follows the quorum's leader and catches up, and a lost one does not (KIP-836).
pub(super) async fn described_quorum(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let mut before = s.quorum().await?;
    for (number, stage) in (1..).zip([Stage::Healthy, Stage::NodeLost, Stage::Restarted]) {
        s.await_stage(stage).await?;
        let lost = s.attempt.lost().ok().filter(|_| stage == Stage::NodeLost).map(|node| s.id_of(node));
        s.ok("a setting", s.alter(SET, "flush.messages", &number.to_string())).await?;
        let now = s.quorum().await?;
        let has_grown = now.leader_epoch >= before.leader_epoch && now.high_watermark > before.high_watermark;
        same("whether the epoch and the high watermark have grown", has_grown, true)?;
        let since = replicas(&now).map(|it| it.last_fetch_timestamp).max().unwrap_or_default();
        eventually!(
            s,
            "the brokers that have caught up",
            {
                let later = s.quorum().await?;
                let current = replicas(&later).filter(|it| {
                    it.log_end_offset >= now.high_watermark && it.last_caught_up_timestamp > since
                });
                sorted(current.map(|it| it.replica_id).filter(|id| s.broker_ids().contains(id)))
            },
            sorted(s.broker_ids().into_iter().filter(|id| Some(*id) != lost))
        );
        before = now;
    }
    Ok(())
}

/// A controller that is cut off decides much, and confirms nothing. Afterwards its node has the same metadata as the others.
pub(super) async fn deposed_controller(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    let tail =
        s.client.shared.support().consumer_protocol.then(|| metadata_records(&s.name, TAIL_RECORDS, 0));
    let last = tail.as_ref().map(|it| it.resources[TAIL_RECORDS - 1].resource_name.clone());

    s.await_stage(Stage::Isolated).await?;
    let (mut admin, topic) = (s.fork(), creating(s.assigned_topic(vec![vec![s.id_of(isolated)]; 2])));
    // A broker may forward one request at a time, so the long one goes first.
    if let Some(request) = tail {
        admin.once(isolated, request, WAIT_MS).await?;
    }
    let created = s.once(isolated, topic, WAIT_MS).await?;
    same(
        "whether a topic is confirmed without a quorum",
        created.is_some_and(|it| it.0 == ErrorCode::NONE),
        false,
    )?;
    s.await_takeover().await?;
    let id = s.begin_topic(s.assigned_topic(vec![vec![s.id_of(spare), s.id_of(isolated)]])).await?;
    s.append(s.produce_one("k"), 0).await?;

    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.node = Some(isolated);
        let found = s.ok("a topic", s.metadata()).await?;
        same("the topic's id and partitions", (found.topic_id, found.partitions.len()), (id, 1))?;
        // The broker may have passed the request on to the next controller.
        if let Some(group) = &last {
            eventually!(
                s,
                "a setting at the deposed controller",
                s.group_setting(isolated, group).await?,
                s.group_setting(spare, group).await?
            );
        }
    }
    Ok(())
}

/// A controller that is cut off creates, extends, moves and deletes topics. Whichever of that its successor hears of, all nodes agree.
pub(super) async fn undone_decisions(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    let [mut deleted, mut created] = ["deleted", "created"].map(|suffix| s.other(suffix));
    let ids = vec![s.id_of(spare), s.id_of(isolated)];
    s.create_replicas(&[isolated, spare], &[]).await?;
    deleted.create_replicas(&[isolated, spare], &[]).await?;

    s.await_stage(Stage::Isolated).await?;
    let (mut mover, creation) = (s.fork(), creating(created.assigned_topic(vec![ids.clone()])));
    let (extension, deletion) = (s.extend(3, None), deleted.delete_topic());
    // A broker that waits to see a change must not hide an early confirmation by that.
    let reassignment =
        AlterPartitionReassignmentsRequest { timeout_ms: WAIT_MS / 5, ..s.reassign(Some(&ids)) };
    let found = tokio::try_join!(
        s.once(isolated, CreatePartitionsRequest { timeout_ms: WAIT_MS, ..extension }, WAIT_MS),
        mover.once(isolated, reassignment, WAIT_MS),
        deleted.once(isolated, DeleteTopicsRequest { timeout_ms: WAIT_MS, ..deletion }, WAIT_MS),
        created.once(isolated, CreateTopicsRequest { timeout_ms: WAIT_MS, ..creation.clone() }, WAIT_MS),
    )?;
    let is_confirmed = [found.0, found.1, found.2].contains(&Some((ErrorCode::NONE, ())));
    same("whether a change is confirmed without a quorum", is_confirmed, false)?;

    s.await_stage(Stage::Rejoined).await?;
    s.ask("a topic that may exist", creation, ErrorCode::NONE).await?;
    s.ask("a partition that may exist", s.extend(2, Some(ids)), ErrorCode::NONE).await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        for name in [s.name.clone(), deleted.name.clone(), created.name.clone()] {
            eventually!(
                s,
                "a topic at the deposed controller",
                s.listing(isolated, i16::MAX, &name).await?.topics,
                s.listing(spare, i16::MAX, &name).await?.topics
            );
        }
        eventually!(s, "whether a topic has been extended", s.replicas().await?.len() > 1, true);
        s.ok("a topic that was created again", created.metadata()).await?;
    }
    Ok(())
}

/// While a running broker is cut off, one of its topics is replaced, and another gets a partition and loses a setting.
pub(super) async fn missed_metadata(s: &mut Script) -> Step {
    let (Roles { isolated, spare, .. }, mut replaced) = (s.attempt.roles()?, s.other("replaced"));
    let ids = vec![s.id_of(isolated), s.id_of(spare)];
    s.create_replicas(&[isolated, spare], &[("max.message.bytes", "50")]).await?;
    replaced.create_replicas(&[isolated, spare], &[]).await?;
    replaced.append(replaced.produce_one("old"), 0).await?;

    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    s.ok("a setting", s.alter(DELETE, "max.message.bytes", "")).await?;
    s.ok("one more partition", s.extend(2, Some(ids.clone()))).await?;
    replaced.ok("a topic", replaced.delete_topic()).await?;
    replaced.begin_topic(replaced.assigned_topic(vec![ids])).await?;

    tokio::try_join!(s.await_stage(Stage::Rejoined), replaced.await_stage(Stage::Rejoined))?;
    replaced.append(replaced.produce_one("new"), 0).await?;
    for index in 0..2 {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
    }
    same("the records of a topic that was replaced", replaced.keys(false).await?.as_str(), "new")
}

/// What a lost broker leaves pending is the same after the others have restarted from a snapshot.
pub(super) async fn restored_metadata(s: &mut Script) -> Step {
    s.create_ring(1, &[]).await?;
    let [lost, ..] = s.await_loss().await?;
    let offline = s.partition.index;
    s.partition.index = (offline + 1) % s.broker_ids().len() as i32;
    s.ok("a lost broker", s.reassign(Some(&[lost]))).await?;
    s.partition.index = offline;
    let mut partition;
    eventually!(
        s,
        "the leader of a lost broker's partition",
        {
            partition = s.describe_partition().await?;
            (partition.leader_id, partition.offline_replicas.len())
        },
        (-1, 1)
    );
    let moves = s.reassignments().await?;
    if s.client.shared.support().consumer_protocol {
        s.ok("enough for a snapshot", metadata_records(&s.name, 100, 0)).await?;
    }

    s.await_stage(Stage::StillLost).await?;
    // A request to a node that is still starting may go unanswered, which changes nothing here.
    eventually!(s, "the pending moves", &s.reassignments().await?, &moves);
    eventually!(s, "a partition that is offline", &s.describe_partition().await?, &partition);
    Ok(())
}
