//! Scripts about partitions while one of their brokers is down, and after it has returned.

use std::time::Duration;

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::alter_partition_reassignments::request::{
    ReassignablePartition, ReassignableTopic,
};
use highwater_wire::messages::list_partition_reassignments::request::ListPartitionReassignmentsTopics;
use highwater_wire::messages::{
    AlterPartitionReassignmentsRequest, DescribeClusterRequest, ListPartitionReassignmentsRequest,
    ProduceRequest,
};
use highwater_wire::{ErrorCode, Str};
use tokio::time::{Instant, sleep_until};

use super::requests::Request;
use super::script::{LONG_MS, Script, needs, same_code};
use super::topics::{PREFERRED, SET, TIMEOUT_MS, UNCLEAN, UNKNOWN_BROKER, creating};
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::topic_settings::describing;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms, sorted};

/// A partition's leader, ISR and offline replicas.
type State = (i32, Vec<i32>, Vec<i32>);

/// A partition's index, with its replicas and those that are being added and removed, each in the order of the response.
type Reassignment = (i32, Vec<i32>, Vec<i32>, Vec<i32>);

/// Time for a controller to elect wrongly.
const ELECTION_MS: u64 = 300;

/// The default of `replica.high.watermark.checkpoint.interval.ms`. No seed draws a longer one.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);

impl Script {
    /// Gives each broker a partition with this many replicas, of which it is the first, and with one record.
    pub(super) async fn create_ring(&mut self, replicas: usize, config: &[(&str, &str)]) -> Step {
        let ids = self.broker_ids();
        let from = |first| ids.iter().cycle().skip(first).take(replicas.min(ids.len())).copied().collect();
        let mut topic = self.assigned_topic((0..ids.len()).map(from).collect());
        topic.configs = self.topic(1, 1, config).configs;
        self.create_as(topic).await?;
        for index in 0..ids.len() as i32 {
            self.partition.index = index;
            self.append(self.produce_one("k"), 0).await?;
        }
        Ok(())
    }

    /// Waits until a broker is lost and fenced. Returns its id and those of the next two, and turns to its partition in the ring.
    pub(super) async fn await_loss(&mut self) -> Step<[i32; 3]> {
        self.await_stage(Stage::NodeLost).await?;
        let node = self.attempt.lost()?;
        let (ids, lost) = (self.broker_ids(), self.client.shared.context.ids[&node]);
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        eventually!(
            self,
            "the fenced brokers",
            {
                let all = self.ok("all brokers", request.clone()).await?.brokers;
                all.iter().filter(|it| it.is_fenced).map(|it| it.broker_id).collect::<Vec<_>>()
            },
            vec![lost]
        );
        let place = ids.iter().position(|id| *id == lost).unwrap_or_default();
        self.partition.index = place as i32;
        Ok([0, 1, 2].map(|next| ids[(place + next) % ids.len()]))
    }

    /// Waits for a partition without offline replicas, whose ISR is these nodes. The first leads.
    pub(super) async fn await_isr(&mut self, nodes: &[Node]) -> Step {
        let isr = sorted(nodes.iter().map(|node| self.id_of(*node)));
        self.await_partition("the leader and the ISR", (self.id_of(nodes[0]), isr, vec![])).await
    }

    pub(super) async fn await_partition(&mut self, step: &str, expected: State) -> Step {
        eventually!(
            self,
            step,
            {
                let all = self.ok("a topic", self.metadata()).await?.partitions;
                let found = all.into_iter().find(|it| it.partition_index == self.partition.index);
                found.map(|it| (it.leader_id, sorted(it.isr_nodes), it.offline_replicas))
            },
            Some(expected.clone())
        );
        Ok(())
    }

    pub(super) fn reassign(&self, replicas: Option<&[i32]>) -> AlterPartitionReassignmentsRequest {
        let partition = ReassignablePartition {
            partition_index: self.partition.index,
            replicas: replicas.map(Vec::from),
        };
        let topics = vec![ReassignableTopic { name: self.name.clone(), partitions: vec![partition] }];
        AlterPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics, ..Default::default() }
    }

    pub(super) async fn reassignments(&mut self) -> Step<Vec<Reassignment>> {
        let indexes = (0..self.broker_ids().len() as i32).collect();
        self.moves_among(Some((self.name.clone(), indexes))).await
    }

    /// The topic's moves in a response about these partitions of some topic, or about all.
    pub(super) async fn moves_among(
        &mut self,
        partitions: Option<(Str, Vec<i32>)>,
    ) -> Step<Vec<Reassignment>> {
        let topics = partitions.map(|(name, partition_indexes)| {
            vec![ListPartitionReassignmentsTopics { name, partition_indexes }]
        });
        let request = ListPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics };
        let all = self.ok("some moves", request).await?.topics;
        same(
            "whether a topic without moves is listed",
            all.iter().any(|it| it.partitions.is_empty()),
            false,
        )?;
        let own = all.into_iter().filter(|it| it.name == self.name).flat_map(|it| it.partitions);
        Ok(sorted(own.map(|it| (it.partition_index, it.replicas, it.adding_replicas, it.removing_replicas))))
    }
}

/// Elections and new topics. The returning broker leads again only when asked to.
pub(super) async fn offline_partitions(s: &mut Script) -> Step {
    let mut single = s.other("single");
    s.create_ring(2, &[]).await?;
    single.create_ring(1, &[]).await?;
    s.gets("an unknown partition", s.elect(PREFERRED, 99), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.gets("a partition with a leader", s.elect(UNCLEAN, 0), ErrorCode::ELECTION_NOT_NEEDED).await?;

    let [lost, next, _] = s.await_loss().await?;
    let index = s.partition.index;
    s.await_partition("a partition that lost its leader", (next, vec![next], vec![lost])).await?;
    s.gets("a lost broker", s.elect(PREFERRED, index), ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE).await?;
    s.gets("a lost replica", single.elect(UNCLEAN, index), ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE).await?;
    eventually!(
        s,
        "the brokers, and the error and leader of a partition that is offline",
        {
            let found = s.whole("a topic", single.metadata()).await?;
            let all =
                found.topics.iter().flat_map(|it| &it.partitions).filter(|it| it.partition_index == index);
            (found.brokers.len(), all.map(|it| (ErrorCode(it.error_code), it.leader_id)).collect::<Vec<_>>())
        },
        (s.broker_ids().len() - 1, vec![(ErrorCode::LEADER_NOT_AVAILABLE, -1)])
    );
    let (mut new, mut placed) = (s.other("new"), s.other("placed"));
    let request = creating(new.assigned_topic(vec![vec![next], vec![lost]]));
    new.gets("only a lost broker", request, ErrorCode::INVALID_REPLICA_ASSIGNMENT).await?;
    let request = single.extend(s.broker_ids().len() as i32 + 1, Some(vec![lost]));
    s.gets("only a lost broker", request, ErrorCode::INVALID_REPLICA_ASSIGNMENT).await?;
    new.begin_topic(new.assigned_topic(vec![vec![lost, next]])).await?;
    new.await_partition("a new partition on a lost broker", (next, vec![next], vec![lost])).await?;
    new.append(new.produce_one("k"), 0).await?;
    placed.begin_topic(placed.topic(s.broker_ids().len() as i32, 1, &[])).await?;
    same(
        "whether a lost broker got a partition's only replica",
        placed.replicas().await?.contains(&vec![lost]),
        false,
    )?;

    tokio::try_join!(
        s.await_stage(Stage::Restarted),
        new.await_stage(Stage::Restarted),
        single.await_stage(Stage::Restarted)
    )?;
    single.partition.index = index;
    same("the records of a partition that was offline", single.keys(false).await?.as_str(), "k")?;
    new.until("a broker that has returned", new.elect(PREFERRED, 0), ErrorCode::ELECTION_NOT_NEEDED).await?;
    new.await_partition("a partition with its preferred leader", (lost, sorted([lost, next]), vec![]))
        .await?;
    eventually!(new, "the records of a replica that began late", new.keys(false).await?, "k".to_owned());
    Ok(())
}

/// A move to or from the lost broker waits for it, and outlasts the controller. Another is cancelled.
pub(super) async fn pending_reassignments(s: &mut Script) -> Step {
    s.create_ring(1, &[]).await?;
    let ids = s.broker_ids();
    for target in [&[][..], &[UNKNOWN_BROKER], &[ids[0]; 2]] {
        s.gets("an invalid target", s.reassign(Some(target)), ErrorCode::INVALID_REPLICA_ASSIGNMENT).await?;
    }
    s.gets("no move", s.reassign(None), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS).await?;
    if ids.len() > 1 {
        let request = AlterPartitionReassignmentsRequest {
            allow_replication_factor_change: false,
            ..s.reassign(Some(&ids))
        };
        s.gets("another replication factor", request, ErrorCode::INVALID_REPLICATION_FACTOR).await?;
    }
    s.partition.index = 99;
    s.gets("an unknown partition", s.reassign(Some(&ids)), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;

    let [lost, next, third] = s.await_loss().await?;
    let offline = s.partition.index;
    let [moved, kept] = [1, 2].map(|later| (offline + later) % ids.len() as i32);
    for index in [moved, kept] {
        s.partition.index = index;
        s.ok("a lost broker", s.reassign(Some(&[lost]))).await?;
    }
    let pending = |index, from| (index, vec![lost, from], vec![lost], vec![from]);
    same("the moves", s.reassignments().await?, sorted([pending(moved, next), pending(kept, third)]))?;
    s.append(s.produce_one("during"), 1).await?;
    s.ok("a move", s.reassign(None)).await?;
    same("the moves after one was cancelled", s.reassignments().await?, vec![pending(moved, next)])?;
    s.partition.index = moved;
    s.append(s.produce_one("during"), 1).await?;
    s.partition.index = offline;
    s.ok("a partition without a leader", s.reassign(Some(&[next]))).await?;
    // Otherwise the lost broker stays in the ISR.
    if s.client.shared.support().eligible_leaders {
        s.gets("a move without an ISR", s.reassign(None), ErrorCode::INVALID_REPLICA_ASSIGNMENT).await?;
    }

    s.await_stage(Stage::Restarted).await?;
    eventually!(s, "the moves after the broker has returned", s.reassignments().await?, Vec::new());
    s.await_partition("a partition that moved while offline", (next, vec![next], vec![])).await?;
    eventually!(s, "the records that moved from a lost broker", s.keys(false).await?, "k".to_owned());
    for (index, broker) in [(moved, lost), (kept, third)] {
        s.partition.index = index;
        s.await_partition("a partition after its move", (broker, vec![broker], vec![])).await?;
        s.append(s.produce_one("after"), 2).await?;
        same("the records after a move", s.keys(false).await?.as_str(), "k during after")?;
    }
    Ok(())
}

/// Below `min.insync.replicas` nothing is committed, until the minimum is lowered (KIP-966).
pub(super) async fn minimum_isr(s: &mut Script) -> Step {
    s.create_ring(2, &[(MIN_ISR, "2")]).await?;
    let [lost, ..] = s.await_loss().await?;
    // The follower's loss leaves the leader with its high watermark.
    let ids = s.broker_ids();
    s.partition.index = (s.partition.index + ids.len() as i32 - 1) % ids.len() as i32;
    let leader = ids[s.partition.index as usize];
    s.await_partition("a partition that lost its follower", (leader, vec![leader], vec![lost])).await?;
    // The leader may learn of it later than the node that said so.
    let refused = ProduceRequest { timeout_ms: 100, ..s.produce_one("refused") };
    eventually!(
        s,
        "the leader's own ISR",
        {
            s.node = s.client.node_of(leader);
            let all = s.ok("a topic", s.metadata()).await?.partitions;
            all.iter().find(|it| it.partition_index == s.partition.index).map(|it| it.isr_nodes.len())
        },
        Some(1)
    );
    sleep_ms(200).await;
    s.gets("too few replicas", refused, ErrorCode::NOT_ENOUGH_REPLICAS).await?;
    s.append(ProduceRequest { acks: 1, ..s.produce_one("uncommitted") }, 1).await?;
    sleep_ms(200).await;
    same(
        "the records below the minimum",
        (s.offset(LATEST).await?, s.keys(false).await?.as_str()),
        (1, "k"),
    )?;
    s.ok("a lower minimum", s.alter(SET, MIN_ISR, "1")).await?;
    s.append(s.produce_one("accepted"), 2).await?;
    same("the records under a lower minimum", s.keys(false).await?.as_str(), "k uncommitted accepted")
}

/// A fenced broker counts for the replication factor, but is neither preferred nor in sync.
pub(super) async fn fenced_placement(s: &mut Script) -> Step {
    let ([lost, next, _], ids) = (s.await_loss().await?, sorted(s.broker_ids()));
    s.begin_topic(s.topic(1, ids.len() as i16, &[])).await?;
    s.gets("fewer replicas", s.extend(2, Some(vec![next])), ErrorCode::INVALID_REPLICA_ASSIGNMENT).await?;
    s.ok("one more partition", s.extend(2, None)).await?;
    eventually!(s, "the number of partitions", s.replicas().await?.len(), 2);
    for it in s.ok("a topic", s.metadata()).await?.partitions {
        let is_used = it.isr_nodes.contains(&lost) || it.replica_nodes.first() == Some(&lost);
        same("whether a lost broker is preferred or in sync", is_used, false)?;
        same("a partition's brokers", &sorted(it.replica_nodes), &ids)?;
    }
    Ok(())
}

/// A broker that has crashed may have lost records. So it is no eligible leader once it returns, and must catch up first (KIP-966).
/// Until then it serves consumers up to the high watermark in its checkpoint.
pub(super) async fn crashed_replica(s: &mut Script) -> Step {
    needs(s.client.shared.support().eligible_leaders, "eligible leader replicas")?;
    s.attempt.roles()?;
    s.create_ring(2, &[(MIN_ISR, "2")]).await?;
    let checkpointed = Instant::now() + CHECKPOINT_INTERVAL;
    s.await_stage(Stage::Quiet).await?;
    sleep_until(checkpointed).await;
    let ([_, next, _], lost) = (s.await_loss().await?, s.attempt.lost()?);
    let leader = s.client.node_of(next);
    eventually!(s, "the leader and the eligible replicas", s.candidates().await?, (leader, vec![lost]));

    // The last leader has crashed too. It is elected only once no eligible replica is left.
    s.await_stage(Stage::StillLost).await?;
    if !s.client.shared.context.restarts_cleanly() {
        eventually!(
            s,
            "the leader and the eligible replicas after the leader's crash",
            {
                s.node = leader;
                s.candidates().await?
            },
            (None, vec![lost])
        );
        sleep_ms(ELECTION_MS).await;
        s.node = leader;
        same("the leader while an eligible replica is down", s.candidates().await?.0, None)?;
    }

    s.await_stage(Stage::Returned).await?;
    eventually!(
        s,
        "whether a broker that has returned is listed",
        {
            s.node = leader;
            s.whole("the brokers", s.metadata()).await?.brokers.iter().any(|it| it.node_id == s.id_of(lost))
        },
        true
    );
    s.node = leader;
    let (leader, eligible) = s.candidates().await?;
    same(
        "whether a crashed replica leads or is eligible",
        leader == Some(lost) || eligible.contains(&lost),
        false,
    )?;
    s.node = Some(lost);
    same("the records of a crashed replica that no leader hears", s.keys(false).await?.as_str(), "k")
}

/// A starting broker responds only once it knows what has happened in its absence.
pub(super) async fn starting_broker(s: &mut Script) -> Step {
    let ([_, next, _], lost) = (s.await_loss().await?, s.attempt.lost()?);
    s.begin_topic(s.assigned_topic(vec![vec![next]])).await?;
    s.await_stage(Stage::Returned).await?;
    let _rule =
        s.attempt.add_rule(&format!("delay 300ms Fetch response to n{lost} topic=__cluster_metadata"))?;
    tokio::try_join!(
        first_response(s.fork(), lost, s.metadata(), ErrorCode::NONE),
        first_response(s.fork(), lost, describing(TOPIC, &s.name, Some(&[MIN_ISR])), ErrorCode::NONE),
        first_response(s.fork(), lost, s.look_up(LATEST, -1), ErrorCode::NOT_LEADER_OR_FOLLOWER),
    )
    .map(drop)
}

/// Until then the node may refuse or close connections.
async fn first_response<R: Request>(mut s: Script, node: Node, request: R, expected: ErrorCode) -> Step {
    loop {
        if let Some((code, _)) = s.once(node, request.clone(), LONG_MS).await? {
            return same_code(R::API_KEY, "a topic that a starting broker has missed", code, expected);
        }
        sleep_ms(30).await;
    }
}
