//! Scripts that compare each result of requests that change topics, leaders and replicas.

use highwater_wire::messages::alter_partition_reassignments::request::ReassignablePartition;
use highwater_wire::messages::create_partitions::request::CreatePartitionsAssignment;
use highwater_wire::messages::create_topics::request::CreatableTopic;
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::{
    AlterPartitionReassignmentsRequest, CreateTopicsRequest, DeleteTopicsRequest, ElectLeadersRequest,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::script::Script;
use super::topics::{OF_TOPIC, PREFERRED, TIMEOUT_MS, UNCLEAN, creating};
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Roles, Stage, Step, eventually, same, sorted};

const UNKNOWN: i16 = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0;
const INVALID: i16 = ErrorCode::INVALID_REQUEST.0;

fn validating(topics: Vec<CreatableTopic>) -> CreateTopicsRequest {
    CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: true }
}

impl Script {
    /// The name, id and error of each topic in the response.
    async fn delete_all(&mut self, topics: Vec<DeleteTopicState>) -> Step<Vec<(Option<Str>, Uuid, i16)>> {
        let found = self.whole("some topics", DeleteTopicsRequest { topics, ..self.delete_topic() }).await?;
        Ok(sorted(found.responses.into_iter().map(|it| (it.name, it.topic_id, it.error_code))))
    }

    /// Each partition's leader and leader epoch.
    async fn leaders(&mut self) -> Step<Vec<(i32, i32)>> {
        let mut all = self.ok("a topic", self.metadata()).await?.partitions;
        all.sort_by_key(|it| it.partition_index);
        Ok(all.into_iter().map(|it| (it.leader_id, it.leader_epoch)).collect())
    }
}

/// CreateTopics describes what it creates (KIP-525). Entries that come twice, and too many partitions, are refused.
pub(super) async fn creation_results(s: &mut Script) -> Step {
    let (ids, mut other) = (s.broker_ids(), s.other("other"));
    let [first, last] = [ids[0], ids[ids.len() - 1]].map(|id| vec![id]);
    let mut topic = s.assigned_topic(vec![first.clone(), last.clone()]);
    topic.assignments.reverse();
    topic.configs =
        s.topic(1, 1, &[("flush.ms", "10"), ("retention.bytes", "900000"), ("flush.ms", "20")]).configs;
    for version in 2..=7 {
        s.version = Some(version);
        let it = s.ok("validation", validating(vec![topic.clone()])).await?;
        let all = it.configs.unwrap_or_default();
        let own = all.iter().filter(|it| it.config_source == OF_TOPIC && !it.read_only && !it.is_sensitive);
        let own = sorted(own.map(|it| format!("{}={}", it.name, it.value.as_deref().unwrap_or_default())))
            .join(" ");
        let has_default = all.iter().any(|it| it.name == "cleanup.policy" && it.value.is_some());
        same(
            "a new topic's partitions, replicas and settings",
            (it.num_partitions, it.replication_factor, own.as_str(), has_default, it.topic_config_error_code),
            if version < 5 {
                (-1, -1, "", false, 0)
            } else {
                (2, 1, "flush.ms=20 retention.bytes=900000", true, 0)
            },
        )?;
    }
    let (mut repeated, reserved) =
        (topic.clone(), CreatableTopic { name: "__cluster_metadata".into(), ..s.topic(1, 1, &[]) });
    repeated.assignments[0].partition_index = 0;
    for (step, topics, code) in [
        ("one partition twice", vec![repeated], ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        ("the metadata log's name", vec![reserved], ErrorCode::INVALID_REQUEST),
        ("10001 partitions", vec![topic.clone(), other.topic(9999, 1, &[])], ErrorCode::POLICY_VIOLATION),
    ] {
        let it = s.gets(step, validating(topics), code).await?;
        same("a refused topic's id and partitions", (it.topic_id, it.num_partitions), (Uuid::default(), -1))?;
    }
    let topics = vec![topic.clone(), other.topic(-1, -1, &[]), topic.clone()];
    let mut found =
        s.whole("one topic twice", CreateTopicsRequest { topics, ..creating(topic.clone()) }).await?.topics;
    found.sort_by_key(|it| it.name.len());
    found.dedup_by_key(|it| (it.name.clone(), it.error_code));
    same("one topic twice, and another", found.iter().map(|it| it.error_code).collect(), vec![INVALID, 0])?;
    let defaults = vec![found[1].replication_factor as usize; found[1].num_partitions.max(0) as usize];
    same("the default replicas", other.replicas().await?.iter().map(Vec::len).collect(), defaults)?;
    let other_id = found[1].topic_id;

    s.create_as(topic).await?;
    s.await_settings("flush.ms=20 retention.bytes=900000").await?;
    let mut twice = s.extend(9, None);
    twice.topics.extend_from_within(..);
    s.gets("one topic twice", twice, ErrorCode::INVALID_REQUEST).await?;
    let mut request = s.extend(4, Some(last.clone()));
    request.topics[0]
        .assignments
        .get_or_insert_default()
        .push(CreatePartitionsAssignment { broker_ids: first.clone() });
    for version in (0..=3).rev() {
        (s.version, request.validate_only) = (Some(version), version > 0);
        s.ok("two assigned partitions", request.clone()).await?;
    }
    let assigned = vec![first.clone(), last.clone(), last, first];
    eventually!(s, "the assigned replicas", &s.replicas().await?, &assigned);

    let (id, unknown) = (s.partition.id, Uuid(!other_id.0));
    let by_id = |topic_id| DeleteTopicState { name: None, topic_id };
    let by_name = |name: &Str| DeleteTopicState { name: Some(name.clone()), topic_id: Uuid::default() };
    let [absent, also_absent] = ["unknown", "unknown-too"].map(|suffix| s.other(suffix).name);
    let topics =
        vec![by_id(unknown), by_name(&s.name), by_name(&absent), by_id(other_id), by_name(&also_absent)];
    same(
        "topics that are deleted by name and by id",
        s.delete_all(topics).await?,
        vec![
            (None, unknown, ErrorCode::UNKNOWN_TOPIC_ID.0),
            (Some(s.name.clone()), id, 0),
            (Some(other.name.clone()), other_id, 0),
            (Some(absent), Uuid::default(), UNKNOWN),
            (Some(also_absent), Uuid::default(), UNKNOWN),
        ],
    )
}

/// The oldest versions create and delete a topic, and a request that names one twice gets an error.
pub(super) async fn deletion_versions(s: &mut Script) -> Step {
    s.version = Some(2);
    s.ok("the oldest version", creating(s.topic(1, 1, &[]))).await?;
    for version in 1..=5 {
        s.version = Some(version);
        let expected = (Some(s.name.clone()), Uuid::default(), if version == 1 { 0 } else { UNKNOWN });
        same("a topic that is deleted in an older version", s.delete_all(vec![]).await?, vec![expected])?;
    }
    let mut other = s.other("other");
    other.create_partitions(1).await?;
    let mut topics = other.delete_topic().topics;
    topics.push(DeleteTopicState { name: Some(other.name.clone()), topic_id: Uuid::default() });
    let found = other.delete_all(topics).await?;
    same(
        "whether a topic's id and its name are refused together",
        found.iter().any(|it| it.2 == INVALID),
        true,
    )
}

/// Another order of the replicas changes no leader. An election changes only those that it names, by one epoch.
pub(super) async fn election_results(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    let ([old, new], unknown) = ([spare, lagging].map(|node| s.id_of(node)), s.other("unknown"));
    s.create_as(s.assigned_topic(vec![vec![old, new]; 4])).await?;
    for index in 0..4 {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
        s.await_isr(&[spare, lagging]).await?;
    }
    let (mut leaders, name) = (s.leaders().await?, s.name.clone());
    for version in 0..=1 {
        let mut request = AlterPartitionReassignmentsRequest {
            allow_replication_factor_change: version == 0,
            ..unknown.reassign(Some(&[new]))
        };
        request.topics.extend(s.reassign(None).topics);
        let swap =
            |partition_index| ReassignablePartition { partition_index, replicas: Some(vec![new, old]) };
        request.topics[1].partitions.extend([2, 99, 0, 1].map(swap));
        s.version = Some(version);
        let found = s.whole("six moves", request).await?;
        let all = found.responses.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (topic.name == name, it.partition_index, it.error_code))
        });
        let own = [0, 1, 2].map(|index| (true, index, 0));
        let refused =
            [(false, 0, UNKNOWN), (true, 3, ErrorCode::NO_REASSIGNMENT_IN_PROGRESS.0), (true, 99, UNKNOWN)];
        same("the results of six moves", sorted(all), sorted(own.into_iter().chain(refused)))?;
        same(
            "whether the factor may change",
            (found.error_code, found.allow_replication_factor_change),
            (0, version == 0),
        )?;
    }
    same("the moves to the same replicas", s.moves_among(None).await?, vec![])?;
    s.gets("an unknown type", s.elect(9, 0), ErrorCode::INVALID_REQUEST).await?;
    s.ok("no partitions", ElectLeadersRequest { topic_partitions: Some(vec![]), ..s.elect(PREFERRED, 0) })
        .await?;
    for version in 0..=2 {
        let (index, mut request) = (i32::from(version), unknown.elect(PREFERRED, 0));
        let topics = request.topic_partitions.get_or_insert_default();
        topics.extend(s.elect(PREFERRED, 99).topic_partitions.into_iter().flatten());
        topics[1].partitions.extend([index, 3]);
        s.version = Some(version);
        let found = s.whole("four elections", request).await?.replica_election_results;
        let all = found.iter().flat_map(|topic| {
            topic.partition_result.iter().map(|it| (topic.topic == name, it.partition_id, it.error_code))
        });
        let needless = ErrorCode::ELECTION_NOT_NEEDED.0;
        same(
            "the results of four elections",
            sorted(all),
            vec![(false, 0, UNKNOWN), (true, index, 0), (true, 3, needless), (true, 99, UNKNOWN)],
        )?;
        let elected = &mut leaders[index as usize];
        *elected = (new, elected.1 + 1);
        let mut found;
        eventually!(
            s,
            "the elected leader",
            {
                found = s.leaders().await?;
                found.get(index as usize).map(|it| it.0)
            },
            Some(new)
        );
        same("the leaders and their epochs", &found, &leaders)?;
    }
    Ok(())
}

/// A move that waits for a lost broker keeps its lists through changes of the ISR, the leader and the controller.
pub(super) async fn listed_moves(s: &mut Script) -> Step {
    s.attempt.roles()?;
    s.create_ring(1, &[(MIN_ISR, "1")]).await?;
    let ([lost, next, third], name) = (s.await_loss().await?, s.name.clone());
    let (offline, index) = (s.partition.index, (s.partition.index + 1) % s.broker_ids().len() as i32);
    s.partition.index = index;
    s.ok("two new replicas", s.reassign(Some(&[third, lost]))).await?;
    let pending = vec![(index, vec![third, lost, next], sorted([third, lost]), vec![next])];
    same("a move among all", &s.moves_among(None).await?, &pending)?;
    for partitions in [(name.clone(), vec![offline]), (s.other("unknown").name, vec![index])] {
        same("the moves of another partition", s.moves_among(Some(partitions)).await?, vec![])?;
    }
    for leader in [next, third] {
        if leader == third {
            s.until("a new replica", s.elect(PREFERRED, index), ErrorCode::ELECTION_NOT_NEEDED).await?;
        }
        s.await_partition("a partition during its move", (leader, sorted([next, third]), vec![lost])).await?;
        same("a move after a change", &s.moves_among(Some((name.clone(), vec![index]))).await?, &pending)?;
    }

    s.await_stage(Stage::StillLost).await?;
    eventually!(s, "a move under the next controller", &s.moves_among(None).await?, &pending);
    s.await_stage(Stage::Restarted).await?;
    eventually!(
        s,
        "the replicas after the move",
        s.replicas().await?.get(index as usize),
        Some(&vec![third, lost])
    );
    same("the moves after the broker has returned", s.moves_among(None).await?, vec![])
}

/// An election among all partitions lists each topic, without the partitions that need none.
/// It must not run beside scripts that keep a partition offline.
pub(super) async fn cluster_election(s: &mut Script) -> Step {
    s.attempt.rely_on_leader();
    s.create_partitions(1).await?;
    for node in s.client.nodes() {
        s.node = Some(node);
        let request = ElectLeadersRequest { topic_partitions: None, ..s.elect(UNCLEAN, 0) };
        let found = s.whole("all partitions", request).await?;
        let own = found.replica_election_results.iter().filter(|it| it.topic == s.name);
        let counts = own.map(|it| it.partition_result.len()).collect();
        same(
            "the error, and the elections of a topic with a leader",
            (found.error_code, counts),
            (0, vec![0]),
        )?;
    }
    Ok(())
}
