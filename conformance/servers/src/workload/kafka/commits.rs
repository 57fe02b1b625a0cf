//! Finds coordinators, and commits, fetches and deletes offsets.

use std::sync::Arc;
use std::time::Duration;

use highwater_conformance_history::kafka::{Commit, Membership, Op};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::offset_commit::request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use highwater_wire::messages::offset_delete::request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use highwater_wire::messages::offset_fetch::request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use highwater_wire::messages::offset_fetch::response::{
    OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use highwater_wire::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, OffsetCommitRequest, OffsetDeleteRequest,
    OffsetFetchRequest, OffsetFetchResponse,
};
use highwater_wire::{ErrorCode, Str};

use super::STANDALONE_GROUPS;
use super::client::{Client, Failure, TIMEOUT, check, record, record_read};
use super::topics::Partition;
use crate::application::{COMMIT_BY_NAME, FETCH_ONE_GROUP, FIND_ONE_COORDINATOR};
use crate::workload::recorder::lock;

/// The first version of OffsetFetch that can ask for all topics, and the last that names them.
const FETCH_ALL_TOPICS: i16 = 2;
pub(super) const FETCH_GROUPS_BY_NAME: i16 = 9;

/// The types of key in FindCoordinator.
pub(super) const GROUP_KEY: i8 = 0;
pub(super) const TRANSACTION_KEY: i8 = 1;

/// Longer than Kafka's `offsets.commit.timeout.ms`.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(7);

pub(super) fn committer(number: usize) -> String {
    format!("committer-{number}")
}

pub(super) fn standalone_group(client: &Client, number: usize) -> String {
    format!("{}offsets-{number}", client.shared.context.prefix)
}

/// Whether the client should look for its coordinator again.
pub(super) fn loses_coordinator(failure: &Failure) -> bool {
    !matches!(failure, Failure::Code(code) if ![ErrorCode::NOT_COORDINATOR, ErrorCode::COORDINATOR_NOT_AVAILABLE, ErrorCode::REQUEST_TIMED_OUT].contains(code))
}

pub(super) async fn coordinator(client: &mut Client, group: &str) -> Result<Node, Failure> {
    find_coordinator(client, group, GROUP_KEY).await
}

/// Asks a random node that responds.
pub(super) async fn find_coordinator(client: &mut Client, key: &str, key_type: i8) -> Result<Node, Failure> {
    let mut nodes = client.nodes();
    nodes.retain(|node| !lock(&client.shared.view).is_silent(*node));
    let node = client.rng.choice(nodes).unwrap_or_else(|| client.any_node());
    let result = client
        .ask(
            node,
            FindCoordinatorRequest { key: key.into(), key_type, ..Default::default() },
            FIND_ONE_COORDINATOR,
            TIMEOUT,
        )
        .await;
    let result = result.and_then(|response| {
        check(response.error_code)?;
        // A single broker may give itself another id here than in Metadata.
        let only = (client.shared.context.ids.len() == 1).then_some(node);
        client.node_of(response.node_id).or(only).ok_or(Failure::Code(ErrorCode::COORDINATOR_NOT_AVAILABLE))
    });
    result.inspect_err(|failure| client.report_failure(node, "FindCoordinator", failure))
}

fn operation(group: &str, partition: &Partition) -> Commit {
    Commit {
        group: group.to_owned(),
        topic: partition.topic.clone(),
        partition: partition.index,
        ..Commit::default()
    }
}

/// Its metadata makes it unique.
pub(super) fn unique_commit(
    client: &mut Client,
    from: &Membership,
    partition: &Partition,
    offset: i64,
) -> Commit {
    Commit {
        member: from.member.clone(),
        instance: from.instance.clone(),
        generation: from.generation.or(Some(-1)),
        offset: Some(offset),
        metadata: client.unique(),
        ..operation(&from.group, partition)
    }
}

/// Commits random offsets for partitions of one topic.
pub(super) async fn commit(
    client: &mut Client,
    node: Node,
    from: &Membership,
    partitions: &[Partition],
) -> Result<(), Failure> {
    let (mut topic, mut pending) = (OffsetCommitRequestTopic::default(), Vec::new());
    let generation = from.generation.unwrap_or(-1);
    for partition in partitions {
        let offset = client.rng.i64(0..=partition.end());
        let op = unique_commit(client, from, partition, offset);
        topic.name = partition.name.clone();
        topic.partitions.push(OffsetCommitRequestPartition {
            partition_index: partition.index,
            committed_offset: offset,
            committed_metadata: Some(op.metadata.as_str().into()),
            ..Default::default()
        });
        pending.push((partition.index, client.begin(node, Op::OffsetCommit(op))));
    }
    let request = OffsetCommitRequest {
        group_id: from.group.as_str().into(),
        generation_id_or_member_epoch: generation,
        member_id: from.member.as_str().into(),
        group_instance_id: from.instance.as_deref().map(Str::from),
        topics: vec![topic],
        ..Default::default()
    };
    let response = client.ask(node, request, COMMIT_BY_NAME, COMMIT_TIMEOUT).await;
    let mut all = Ok(());
    for (index, pending) in pending {
        let result = response.as_ref().map_err(Failure::clone).and_then(|response| {
            let found = response
                .topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .find(|one| one.partition_index == index);
            check(found.ok_or_else(|| Failure::missing("partition"))?.error_code)
        });
        record(pending, &result, |_, ()| {});
        all = all.and(result);
    }
    all
}

pub(super) async fn commit_at_coordinator(
    client: &mut Client,
    from: &Membership,
    partitions: &[Partition],
) -> Result<(), Failure> {
    let node = coordinator(client, &from.group).await?;
    commit(client, node, from, partitions).await
}

/// Sends OffsetFetch for one group or for a list of groups, at random. Returns the response in the first form.
async fn offset_fetch(
    client: &mut Client,
    node: Node,
    group: &str,
    name: &Str,
    partition_indexes: Vec<i32>,
) -> Result<OffsetFetchResponse, Failure> {
    let highest = if client.rng.bool() { FETCH_ONE_GROUP } else { FETCH_GROUPS_BY_NAME };
    let version = client.version::<OffsetFetchRequest>(node, highest).await?;
    // A response for all topics leaves out a partition whose first offset is still pending.
    let name = (version < FETCH_ALL_TOPICS || client.reads_committed || client.rng.u8(..4) > 0)
        .then(|| name.clone());
    // As Kafka's consumer does. Without it, a new coordinator may return what was committed at its high watermark.
    let request = OffsetFetchRequest { require_stable: true, ..Default::default() };
    if version <= FETCH_ONE_GROUP {
        let topics = name.map(|name| vec![OffsetFetchRequestTopic { name, partition_indexes }]);
        return client
            .ask(
                node,
                OffsetFetchRequest { group_id: group.into(), topics, ..request },
                version,
                COMMIT_TIMEOUT,
            )
            .await;
    }
    let topics =
        name.map(|name| vec![OffsetFetchRequestTopics { name, partition_indexes, ..Default::default() }]);
    let groups = vec![OffsetFetchRequestGroup { group_id: group.into(), topics, ..Default::default() }];
    let mut response =
        client.ask(node, OffsetFetchRequest { groups, ..request }, version, COMMIT_TIMEOUT).await?;
    let group = response.groups.pop().ok_or_else(|| Failure::missing("group"))?;
    response.error_code = group.error_code;
    for topic in group.topics {
        let partitions = topic.partitions.into_iter().map(|one| OffsetFetchResponsePartition {
            partition_index: one.partition_index,
            committed_offset: one.committed_offset,
            committed_leader_epoch: one.committed_leader_epoch,
            metadata: one.metadata,
            error_code: one.error_code,
        });
        response.topics.push(OffsetFetchResponseTopic { name: topic.name, partitions: partitions.collect() });
    }
    Ok(response)
}

/// Fetches the offsets of partitions of one topic. Returns the first that there is.
pub(super) async fn fetch_offsets(
    client: &mut Client,
    node: Node,
    group: &str,
    partitions: &[Partition],
) -> Result<Option<i64>, Failure> {
    let Some(first) = partitions.first() else { return Ok(None) };
    let pending: Vec<_> = partitions
        .iter()
        .map(|one| (one, client.begin(node, Op::OffsetFetch(operation(group, one)))))
        .collect();
    let response =
        offset_fetch(client, node, group, &first.name, partitions.iter().map(|one| one.index).collect())
            .await;
    let mut all: Result<Option<i64>, Failure> = Ok(None);
    for (partition, pending) in pending {
        let result = response.as_ref().map_err(Failure::clone).and_then(|response| {
            // Kafka has no error for a group that does not exist, but other brokers do.
            if response.error_code == ErrorCode::GROUP_ID_NOT_FOUND.0 {
                return Ok(None);
            }
            check(response.error_code)?;
            let found = response
                .topics
                .iter()
                .filter(|topic| topic.name == partition.name)
                .flat_map(|topic| &topic.partitions)
                .find(|one| one.partition_index == partition.index);
            found.map_or(Ok(()), |found| check(found.error_code))?;
            Ok(found.filter(|found| found.committed_offset >= 0))
        });
        record_read(pending, &result, |op, found| {
            if let (Op::OffsetFetch(op), Some(found)) = (op, found) {
                (op.offset, op.metadata) = (
                    Some(found.committed_offset),
                    found.metadata.as_deref().unwrap_or_default().chars().take(40).collect(),
                );
            }
        });
        all = all.and_then(|first| Ok(first.or(result?.map(|found| found.committed_offset))));
    }
    all
}

async fn delete_offset(
    client: &mut Client,
    node: Node,
    group: &str,
    partition: &Partition,
) -> Result<(), Failure> {
    let topic = OffsetDeleteRequestTopic {
        name: partition.name.clone(),
        partitions: vec![OffsetDeleteRequestPartition { partition_index: partition.index }],
    };
    let pending = client.begin(node, Op::OffsetDelete(operation(group, partition)));
    let result = client
        .ask(
            node,
            OffsetDeleteRequest { group_id: group.into(), topics: vec![topic] },
            i16::MAX,
            COMMIT_TIMEOUT,
        )
        .await
        .and_then(|response| {
            check(response.error_code)?;
            check(
                response
                    .topics
                    .iter()
                    .flat_map(|topic| &topic.partitions)
                    .next()
                    .ok_or_else(|| Failure::missing("partition"))?
                    .error_code,
            )
        });
    record(pending, &result, |_, ()| {});
    result
}

/// In the history, this deletes the offset of each of the group's partitions.
async fn delete_group(client: &mut Client, node: Node, group: &str, partitions: &[Partition]) {
    let pending: Vec<_> =
        partitions.iter().map(|one| client.begin(node, Op::OffsetDelete(operation(group, one)))).collect();
    let request = DeleteGroupsRequest { groups_names: vec![group.into()] };
    let result = client.ask(node, request, i16::MAX, COMMIT_TIMEOUT).await.and_then(|response| {
        check(response.results.first().ok_or_else(|| Failure::missing("group"))?.error_code)
    });
    pending.into_iter().for_each(|pending| record(pending, &result, |_, ()| {}));
}

/// A consumer that assigns its own partitions. It reads the group's offsets before each commit, which shows that the node was the coordinator.
/// Most commits go to one partition, so that the others keep their offsets across failovers and compaction.
pub(super) async fn standalone(mut client: Client, number: usize, partitions: Arc<[Partition]>) {
    let from = Membership { group: standalone_group(&client, number), ..Membership::default() };
    let mut known = None;
    loop {
        client.pause(if known.is_some() { 200 } else { 30 }).await;
        let result = async {
            let node = match known {
                Some(node) => node,
                None => *known.insert(coordinator(&mut client, &from.group).await?),
            };
            let partition = client
                .rng
                .choice(&*partitions)
                .filter(|_| client.rng.u8(..12) == 0)
                .unwrap_or(&partitions[0]);
            let result = async {
                fetch_offsets(&mut client, node, &from.group, &partitions).await?;
                commit(&mut client, node, &from, std::slice::from_ref(partition)).await
            }
            .await;
            client.report(node, &format!("committing in {}", from.group), &result);
            if result.is_ok() && partition.index != partitions[0].index && client.rng.u8(..3) == 0 {
                // The history has its outcome, and the next commit finds a new coordinator.
                drop(delete_offset(&mut client, node, &from.group, partition).await);
            } else if result.is_ok() && number == STANDALONE_GROUPS && client.rng.u8(..40) == 0 {
                delete_group(&mut client, node, &from.group, &partitions).await;
            }
            result
        }
        .await;
        match result {
            Err(failure) if failure.is_unsupported() => {
                return client.leave_out("committed offsets", &failure);
            }
            Err(failure) if loses_coordinator(&failure) => known = None,
            _ => {}
        }
    }
}

/// Reads the offsets of the groups without members at one node, also while a commit waits there.
pub(super) async fn watch(mut client: Client, node: Node, partitions: Arc<[Partition]>) {
    for number in (1..=STANDALONE_GROUPS).cycle() {
        client.pause(150).await;
        let group = standalone_group(&client, number);
        let result = match fetch_offsets(&mut client, node, &group, &partitions[..1]).await {
            Err(failure) if failure.is_unsupported() => return,
            // The node need not be the coordinator.
            Err(Failure::Code(_)) => Ok(()),
            result => result.map(drop),
        };
        client.report(node, "OffsetFetch", &result);
    }
}
