//! Scripts whose requests name three topics or groups, of which an [authorizer](crate::workload::kafka::authorizer) denies the second.
//!
//! A denial must neither spread to the other entries nor shift their results, and they must not carry the denied one through.

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::ErrorCode;
use highwater_wire::acl::AclOperation::{self, All, Delete, Describe, Read};
use highwater_wire::acl::AclPermissionType::{Allow, Deny};
use highwater_wire::acl::ResourceType::{Group, Topic};
use highwater_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, CreatePartitionsRequest,
    DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, MetadataRequest,
};

use super::acls::Acl;
use super::consumer_groups::Consumer;
use super::offsets::COMMIT_BY_ID;
use super::records::{BY_NAME, batch_of};
use super::script::{LONG_MS, OFFSET_FETCH_BY_NAME, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::topic_settings::describing;
use crate::workload::scripts::{Step, eventually, same, sorted};

const DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const GROUP_DENIED: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;

const STEP: &str = "a denied entry between two others";

/// A version of TxnOffsetCommit that comes after AddOffsetsToTxn.
const OLD_TXN_COMMIT: i16 = 3;

/// Joins three requests of one entry each, by their list of entries.
macro_rules! joined {
    ($all:ident, $list:ident, |$one:ident| $request:expr) => {{
        let [mut first, second, third] = $all.each_ref().map(|$one| $request);
        first.$list.extend(second.$list.into_iter().chain(third.$list));
        first
    }};
}

/// The error and a value of each entry, in the order of a key.
macro_rules! results {
    ($entries:expr, $key:ident, |$one:ident| $value:expr) => {{
        let all = sorted($entries.map(|$one| ($one.$key.clone(), ErrorCode($one.error_code), $value)));
        Vec::from_iter(all.into_iter().map(|it| (it.1, it.2)))
    }};
}

fn compare<T: PartialEq + std::fmt::Debug>(
    what: &str,
    found: Vec<(ErrorCode, T)>,
    denial: ErrorCode,
    values: [T; 3],
) -> Step {
    let expected = [ErrorCode::NONE, denial, ErrorCode::NONE].into_iter().zip(values);
    same(&format!("{what} for {STEP}"), found, expected.collect())
}

pub(super) fn bits(operations: &[AclOperation]) -> i32 {
    operations.iter().map(|it| 1 << *it as i8).sum()
}

/// Their names are in order, and the first is the script's own.
fn three(s: &mut Script) -> [Script; 3] {
    [s.fork(), s.other("denied"), s.other("open")]
}

/// Each topic uses the partition of its place, which tells the results apart.
async fn create_topics(s: &mut Script) -> Step<[Script; 3]> {
    let mut all = three(s);
    for (index, one) in (0..).zip(&mut all) {
        one.create_partitions(3).await?;
        one.partition.index = index;
        one.offset(LATEST).await?;
    }
    s.partition = all[0].partition.clone();
    Ok(all)
}

/// 1, 2 or 3, by the topic's place.
fn number(one: &Script) -> i64 {
    i64::from(one.partition.index) + 1
}

async fn deny_topic(s: &mut Script, name: &str) -> Step {
    s.set_acls(&[name], &[Acl::new(Deny, All, Topic, name)]).await
}

pub(super) async fn mixed_topics(s: &mut Script) -> Step {
    let mut all = create_topics(s).await?;
    let write = |one: &Script| one.produce(batch_of("k", &vec![now(); number(one) as usize]));
    for one in &mut all {
        one.ok("a topic without ACLs", write(one)).await?;
    }
    deny_topic(s, &all[1].name).await?;
    for (round, version) in [(1, Some(BY_NAME)), (2, None)] {
        s.version = version;
        let found = s.whole(STEP, joined!(all, topic_data, |one| write(one))).await?.responses;
        let found = results!(found.iter().flat_map(|it| &it.partition_responses), index, |it| it.base_offset);
        compare("the offsets in Produce", found, DENIED, [round, -1, 3 * round])?;

        s.version = version;
        let found = s.whole(STEP, joined!(all, topics, |one| one.fetch(0))).await?.responses;
        let found = results!(found.iter().flat_map(|it| &it.partitions), partition_index, |it| {
            (it.high_watermark, it.records.as_ref().is_some_and(|bytes| !bytes.is_empty()))
        });
        let expected = [(round + 1, true), (-1, false), (3 * round + 3, true)];
        compare("the high watermarks and presence of records in Fetch", found, DENIED, expected)?;
    }
    let found = s.whole(STEP, joined!(all, topics, |one| one.look_up(LATEST, -1))).await?.topics;
    let found = results!(found.iter().flat_map(|it| &it.partitions), partition_index, |it| it.offset);
    compare("the offsets in ListOffsets", found, DENIED, [3, -1, 9])?;

    let found = s.whole(STEP, joined!(all, topics, |one| one.describe_producers())).await?.topics;
    let found = results!(found.iter().flat_map(|it| &it.partitions), partition_index, |it| ());
    compare("the errors in DescribeProducers", found, DENIED, [(); 3])?;

    let found = s.whole(STEP, joined!(all, topics, |one| one.delete_records(number(one)))).await?.topics;
    let found = results!(found.iter().flat_map(|it| &it.partitions), partition_index, |it| it.low_watermark);
    compare("the low watermarks in DeleteRecords", found, DENIED, [1, -1, 3])?;
    try_admin_requests(s, &mut all).await?;

    s.set_acls(&[&all[1].name], &[]).await?;
    let denied = &mut all[1];
    let found = denied.read("a topic that was denied", denied.fetch(0)).await?;
    same("a log after denied changes", (found.log_start_offset, found.high_watermark), (0, 2))
}

/// Deletes the two topics that are allowed.
async fn try_admin_requests(s: &mut Script, all: &mut [Script; 3]) -> Step {
    let topics = Some(all.iter().flat_map(|one| one.metadata().topics).flatten().collect());
    let found = s.whole(STEP, MetadataRequest { topics, ..s.metadata() }).await?.topics;
    let found = results!(found.iter(), name, |it| it.partitions.len());
    compare("the partitions in Metadata", found, DENIED, [3, 0, 3])?;

    let found =
        s.whole(STEP, joined!(all, resources, |one| describing(TOPIC, &one.name, None))).await?.results;
    let found = results!(found.iter(), resource_name, |it| it.configs.is_empty());
    compare("the absence of settings in DescribeConfigs", found, DENIED, [false, true, false])?;

    let request = joined!(all, resources, |one| one.alter(SET, "retention.ms", "-1"));
    let found = s.whole(STEP, request).await?.responses;
    let found = results!(found.iter(), resource_name, |it| ());
    compare("the errors in IncrementalAlterConfigs", found, DENIED, [(); 3])?;

    let request = joined!(all, topics, |one| one.extend(4, None));
    let found = s.whole(STEP, CreatePartitionsRequest { validate_only: true, ..request }).await?.results;
    compare("the errors in CreatePartitions", results!(found.iter(), name, |it| ()), DENIED, [(); 3])?;

    s.version = Some(5);
    let found = s.whole(STEP, joined!(all, topic_names, |one| one.delete_topic())).await?.responses;
    compare("the errors in DeleteTopics", results!(found.iter(), name, |it| ()), DENIED, [(); 3])
}

/// The group and the transactional id are open.
pub(super) async fn mixed_offsets(s: &mut Script) -> Step {
    let mut all = create_topics(s).await?;
    s.ok("topics without ACLs", joined!(all, topics, |one| one.commit(1, ""))).await?;
    let mut producer = Producer::new(s, false, LONG_MS).await?;
    let add = joined!(all, v3_and_below_topics, |one| producer.add(one));
    s.ok("topics without ACLs", add.clone()).await?;
    deny_topic(s, &all[1].name).await?;

    for (base, commit, fetch) in [(10, 2, 7), (20, 9, OFFSET_FETCH_BY_NAME), (30, COMMIT_BY_ID, 10)] {
        s.version = Some(commit);
        let request = joined!(all, topics, |one| one.commit(base + number(one), ""));
        let found = s.whole(STEP, request).await?.topics;
        let found = results!(found.iter().flat_map(|it| &it.partitions), partition_index, |it| ());
        compare("the errors in OffsetCommit", found, DENIED, [(); 3])?;
        let found = fetch_offsets(s, &mut all, fetch).await?;
        compare("the offsets in OffsetFetch", found, DENIED, [base + 1, -1, base + 3])?;
    }

    let topics = sorted(s.await_state("Ongoing").await?.topics.into_iter().map(|it| it.topic));
    same("the topics in DescribeTransactions", topics, vec![all[0].name.clone(), all[2].name.clone()])?;
    let found = s.whole(STEP, add).await?.results_by_topic_v3_and_below;
    let found = Vec::from_iter(found.into_iter().flat_map(|it| it.results_by_partition));
    let skipped = ErrorCode::OPERATION_NOT_ATTEMPTED;
    same(
        &format!("the errors in AddPartitionsToTxn for {STEP}"),
        sorted(found.iter().map(|it| (it.partition_index, ErrorCode(it.partition_error_code)))),
        vec![(0, skipped), (1, DENIED), (2, skipped)],
    )?;

    s.ok("a group", producer.add_group(s)).await?;
    // This one is retried until the coordinators are ready.
    s.version = Some(OLD_TXN_COMMIT);
    s.ok("an allowed topic", producer.commit(s, 40)).await?;
    s.version = Some(OLD_TXN_COMMIT);
    let found =
        s.whole(STEP, joined!(all, topics, |one| producer.commit(one, 40 + number(one)))).await?.topics;
    let found = results!(found.iter().flat_map(|it| &it.partitions), partition_index, |it| ());
    compare("the errors in TxnOffsetCommit", found, DENIED, [(); 3])?;
    producer.end(s, true).await?;
    eventually!(s, "the offsets that may be described", s.offsets().await?, vec![41, 43]);

    let found = s.whole(STEP, joined!(all, topics, |one| one.delete_offset())).await?.topics;
    let found = results!(found.iter().flat_map(|it| &it.partitions), partition_index, |it| ());
    compare("the errors in OffsetDelete", found, DENIED, [(); 3])?;
    s.set_acls(&[&all[1].name], &[]).await?;
    same("the offsets after denied commits and a deletion", s.offsets().await?, vec![1])
}

async fn fetch_offsets(s: &mut Script, all: &mut [Script; 3], version: i16) -> Step<Vec<(ErrorCode, i64)>> {
    let mut request = s.fetch_offset(false);
    for one in &all[1..] {
        let mut other = one.fetch_offset(false);
        request.topics.get_or_insert_default().extend(other.topics.take().into_iter().flatten());
        request.groups[0]
            .topics
            .get_or_insert_default()
            .extend(other.groups.remove(0).topics.into_iter().flatten());
    }
    s.version = Some(version);
    let found = s.whole(STEP, request).await?;
    // A version has only one of these lists.
    let old = found.topics.iter().flat_map(|it| &it.partitions);
    let new = found.groups.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
    let mut offsets = results!(old, partition_index, |it| it.committed_offset);
    offsets.extend(results!(new, partition_index, |it| it.committed_offset));
    Ok(offsets)
}

/// A pattern matches only what its member may describe, and a group's description does not give a topic away.
pub(super) async fn mixed_subscriptions(s: &mut Script) -> Step {
    let all = create_topics(s).await?;
    let names = all.each_ref().map(|one| one.name.clone());
    s.lengthen_sessions().await?;
    deny_topic(s, &names[1]).await?;
    let subscribed_topic_names = Some(names.to_vec());
    s.gets(STEP, ConsumerGroupHeartbeatRequest { subscribed_topic_names, ..s.first_heartbeat() }, DENIED)
        .await?;

    let mut member = Consumer::new(s, "pattern");
    member.join.subscribed_topic_names = Some(Vec::new());
    member.join.subscribed_topic_regex = Some(format!("{}.*", s.name).as_str().into());
    eventually!(s, "whether a pattern has partitions", member.beat(s).await? > 0, true);
    let has_topics = all.each_ref().map(|one| member.assigned.iter().any(|it| it.0 == one.partition.id));
    same(&format!("which topics a pattern matches, for {STEP}"), has_topics, [true, false, true])?;

    let acls = [Acl::new(Allow, Read, Group, &names[0]), Acl::new(Deny, All, Group, &names[1])];
    s.set_acls(&[&names[0], &names[1]], &acls).await?;
    let request =
        ConsumerGroupDescribeRequest { group_ids: names[..2].to_vec(), include_authorized_operations: true };
    let found = s.whole("an allowed and a denied group", request).await?.groups;
    same(
        "the members and operations in ConsumerGroupDescribe for an allowed and a denied group",
        results!(found.iter(), group_id, |it| (it.members.len(), it.authorized_operations)),
        vec![(ErrorCode::NONE, (1, bits(&[Read, Describe]))), (GROUP_DENIED, (0, i32::MIN))],
    )?;

    deny_topic(s, &names[2]).await?;
    let step = "a group that has a denied topic";
    let found = s.gets(step, s.describe_consumer_group(), DENIED).await?;
    same(&format!("the members of {step}"), found.members.len(), 0)?;
    s.set_acls(&[&names[0], &names[1], &names[2]], &[]).await
}

pub(super) async fn mixed_groups(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let mut all = three(s);
    for (offset, one) in (1..).zip(&mut all) {
        one.ok("a new group", one.commit(offset, "")).await?;
    }
    let names = all.each_ref().map(|one| one.name.clone());
    let acls = [(Allow, Delete, 0), (Deny, All, 1), (Allow, Delete, 2), (Allow, Read, 2)]
        .map(|(permission, operation, place)| Acl::new(permission, operation, Group, &names[place]));
    s.set_acls(&[&names[0], &names[1], &names[2]], &acls).await?;

    let request = FindCoordinatorRequest { coordinator_keys: names.to_vec(), ..Default::default() };
    let found = s.whole(STEP, request).await?.coordinators;
    let found = results!(found.iter(), key, |it| it.node_id >= 0);
    compare("the presence of a node in FindCoordinator", found, GROUP_DENIED, [true, false, true])?;

    let request = DescribeGroupsRequest { groups: names.to_vec(), include_authorized_operations: true };
    let found = s.whole(STEP, request).await?.groups;
    let found = results!(found.iter(), group_id, |it| it.authorized_operations);
    let expected = [bits(&[Delete, Describe]), i32::MIN, bits(&[Read, Delete, Describe])];
    compare("the operations in DescribeGroups", found, GROUP_DENIED, expected)?;

    let found = s.whole(STEP, joined!(all, groups, |one| one.fetch_all_offsets())).await?.groups;
    let found = results!(found.iter(), group_id, |it| {
        it.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.committed_offset).max()
    });
    compare("the offsets in OffsetFetch", found, GROUP_DENIED, [Some(1), None, Some(3)])?;

    let found = s.whole(STEP, DeleteGroupsRequest { groups_names: names.to_vec() }).await?.results;
    compare("the errors in DeleteGroups", results!(found.iter(), group_id, |it| ()), GROUP_DENIED, [(); 3])?;
    s.set_acls(&[&names[0], &names[1], &names[2]], &[]).await?;
    for (one, expected) in all.iter_mut().zip([vec![], vec![2], vec![]]) {
        same("a group's offsets after DeleteGroups", one.offsets().await?, expected)?;
    }
    Ok(())
}
