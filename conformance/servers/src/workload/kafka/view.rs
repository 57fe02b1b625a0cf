//! What each node's Metadata says, and whether that is a healthy cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_conformance_history::kafka::{ListTopics, Metadata, Op};
use highwater_conformance_history::operation::{Node, Operation, Outcome, Time};
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::{MetadataRequest, MetadataResponse};
use highwater_wire::{ErrorCode, Str, Uuid};
use tokio::time::sleep;

use super::Shared;
use super::admin::TEMPORARY;
use super::client::{Client, Failure, TIMEOUT};
use super::polls::{Polls, Topics};
use super::topics::Partition;
use crate::wire::describe_quorum;
use crate::workload::recorder::lock;
use crate::workload::schedule::MAIN_ROLE;

pub(super) const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub(super) const TRANSACTIONS_TOPIC: &str = "__transaction_state";
pub(super) const INTERNAL_TOPICS: [&str; 2] = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC];

/// The interval between two Metadata requests to a node.
const POLL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PartitionView {
    pub(super) leader: Option<Node>,
    pub(super) epoch: Option<i32>,
    pub(super) replicas: Vec<Node>,
    pub(super) isr: Vec<Node>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct TopicView {
    pub(super) id: Uuid,
    pub(super) partitions: BTreeMap<i32, PartitionView>,
}

#[derive(Debug, Default)]
struct NodeView {
    /// Why the last request failed. The rest is then from an earlier one.
    failure: Option<Failure>,
    /// `None` for one that is no node of the cluster.
    brokers: Vec<Option<Node>>,
    /// By their names in the history.
    topics: BTreeMap<String, TopicView>,
}

impl NodeView {
    /// A topic that was asked for and not found has been deleted.
    fn update(&mut self, asked: &Topics, found: BTreeMap<String, TopicView>) {
        match asked {
            Topics::All => self.topics = found,
            Topics::Named(names) => {
                names.iter().for_each(|name| drop(self.topics.remove(&**name)));
                self.topics.extend(found);
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct View {
    nodes: BTreeMap<Node, NodeView>,
    pub(super) polls: Polls,
    /// The active controller, with its epoch if it has one.
    controller: Option<(Node, Option<i32>)>,
    /// The partitions that may have had no leader since [`super::hanging`] last looked at them.
    pub(super) leaderless: BTreeSet<(String, i32)>,
}

impl View {
    /// An epoch that nobody saw counts as one without a leader.
    fn note_leaderless(&mut self, node: Node, topics: &BTreeMap<String, TopicView>) {
        for (name, topic) in topics {
            let is_new = self.nodes.get(&node).and_then(|view| view.topics.get(name)) != Some(topic);
            for (index, now) in &topic.partitions {
                let known = self
                    .nodes
                    .values()
                    .filter_map(|node| node.topics.get(name)?.partitions.get(index)?.epoch);
                let has_gap = is_new
                    && known.max().zip(now.epoch).is_some_and(|(old, new)| new.saturating_sub(old) > 1);
                if now.leader.is_none() || has_gap {
                    self.leaderless.insert((name.clone(), *index));
                }
            }
        }
    }

    /// A partition as one node last described it.
    pub(super) fn at(&self, node: Node, partition: &Partition) -> Option<&PartitionView> {
        self.nodes.get(&node)?.topics.get(&partition.topic)?.partitions.get(&partition.index)
    }

    /// Whether a node failed to respond to the last request.
    pub(super) fn is_silent(&self, node: Node) -> bool {
        self.nodes.get(&node).is_none_or(|view| view.failure.is_some())
    }

    /// Whether a node responds, and lists this broker.
    pub(super) fn lists(&self, node: Node, broker: Node) -> bool {
        !self.is_silent(node) && self.nodes[&node].brokers.contains(&Some(broker))
    }

    /// A replicated partition for which a node that responds names this leader.
    pub(super) fn partition_led_by(&self, node: Node, leader: Node) -> Option<String> {
        self.nodes.get(&node).filter(|view| view.failure.is_none())?.topics.iter().find_map(
            |(name, topic)| {
                let mut all = topic.partitions.iter();
                let (index, _) = all.find(|(_, it)| it.leader == Some(leader) && it.isr.len() > 1)?;
                Some(format!("{name}-{index}"))
            },
        )
    }

    /// The description with the newest leader epoch. Without epochs, the one that most responding nodes give.
    pub(super) fn newest(&self, topic: &str, index: i32) -> Option<&PartitionView> {
        let all = || {
            self.nodes
                .values()
                .filter_map(|node| Some((node, node.topics.get(topic)?.partitions.get(&index)?)))
        };
        let agreeing = |view: &PartitionView| {
            all().filter(|(node, other)| node.failure.is_none() && other.leader == view.leader).count()
        };
        all().map(|(_, view)| view).max_by_key(|view| (view.epoch, agreeing(view)))
    }

    /// Like [`Self::newest`], and keeps the partition among those that are asked for most often.
    pub(super) fn follow(&mut self, partition: &Partition) -> Option<&PartitionView> {
        self.polls.note_use(&partition.name);
        self.newest(&partition.topic, partition.index)
    }

    /// Whether a partition has enough replicas to be written without this node. Its ISR may have shrunk to that node just before it was lost.
    pub(super) fn survives(&self, topic: &str, index: i32, lost: Node) -> bool {
        let others = self.nodes.iter().filter(|(node, _)| **node != lost);
        let mut views =
            others.filter_map(|(_, view)| view.topics.get(topic)?.partitions.get(&index)).peekable();
        views.peek().is_some()
            && views.all(|view| view.replicas.len() >= 3 && view.isr.iter().any(|node| *node != lost))
    }

    pub(super) fn controller(&self) -> Option<Node> {
        self.controller.map(|(node, _)| node)
    }

    /// Only a controller on ZooKeeper is named without an epoch.
    pub(super) fn has_zookeeper_controller(&self) -> bool {
        matches!(self.controller, Some((_, None)))
    }

    pub(super) fn topic(&self, topic: &str) -> Option<&TopicView> {
        self.nodes
            .values()
            .filter_map(|node| node.topics.get(topic))
            .max_by_key(|topic| topic.partitions.len())
    }

    pub(super) fn name_of(&self, id: Uuid) -> Option<String> {
        self.nodes
            .values()
            .flat_map(|node| &node.topics)
            .find(|(_, topic)| topic.id == id)
            .map(|(name, _)| name.clone())
    }

    pub(super) fn topics(&self) -> Vec<String> {
        self.nodes
            .values()
            .next()
            .map(|node| {
                node.topics
                    .keys()
                    .filter(|topic| !INTERNAL_TOPICS.contains(&topic.as_str()))
                    .cloned()
                    .collect()
            })
            .unwrap_or_default()
    }

    /// The most replicas that any partition has, up to three.
    pub(super) fn replication_factor(&self) -> usize {
        let all = self
            .nodes
            .values()
            .flat_map(|node| node.topics.values())
            .flat_map(|topic| topic.partitions.values());
        all.map(|partition| partition.replicas.len()).max().unwrap_or(1).clamp(1, 3)
    }

    /// The leaders of these partitions, the coordinators and the controller.
    pub(super) fn leaders(&mut self, partitions: &[Partition]) -> BTreeMap<String, Node> {
        for name in partitions.iter().map(|one| &one.name).chain(&INTERNAL_TOPICS.map(Str::from)) {
            self.polls.note_use(name);
        }
        let internal = INTERNAL_TOPICS.into_iter().flat_map(|name| (0..3).map(move |index| (name, index)));
        let all = partitions.iter().map(|one| (one.topic.as_str(), one.index)).chain(internal);
        let leader = |(topic, index): (&str, i32)| {
            // A fault waits for a successor, which a partition with fewer replicas may never get.
            let view =
                self.newest(topic, index).filter(|view| view.replicas.len() >= self.nodes.len().min(3))?;
            Some((format!("{topic}-{index}"), view.leader?))
        };
        all.filter_map(leader).chain(self.controller.map(|(node, _)| (MAIN_ROLE.to_owned(), node))).collect()
    }

    /// Whether any node names this one as the controller, or as a leader in a topic that lasts.
    pub(super) fn leads_anything(&self, node: Node) -> bool {
        let lasting =
            self.nodes.values().flat_map(|it| &it.topics).filter(|(name, _)| !name.contains(TEMPORARY));
        let leaders = lasting.flat_map(|(_, topic)| topic.partitions.values()).map(|it| it.leader);
        leaders.chain([self.controller()]).any(|leader| leader == Some(node))
    }

    /// The other nodes must respond, and lead each partition that has one of them in its ISR.
    pub(super) fn problem_without(&self, lost: &[Node]) -> Result<(), String> {
        for (node, view) in self.nodes.iter().filter(|(node, _)| !lost.contains(node)) {
            if let Some(failure) = &view.failure {
                return Err(format!("Metadata at n{node}: {failure}"));
            }
            for (name, topic) in &view.topics {
                for (index, PartitionView { leader, isr, .. }) in &topic.partitions {
                    let runs = |node: &Node| !lost.contains(node);
                    if isr.iter().any(runs) && !leader.as_ref().is_some_and(runs) {
                        return Err(format!(
                            "n{node} names no running leader of {name}-{index}, whose ISR is {isr:?}"
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    fn problem(&self, nodes: &[Node]) -> Result<(), String> {
        let mut first: BTreeMap<(&str, i32), (Node, &PartitionView)> = BTreeMap::new();
        for (node, view) in &self.nodes {
            if let Some(failure) = &view.failure {
                return Err(format!("Metadata at n{node}: {failure}"));
            }
            if view.brokers.len() != nodes.len() {
                return Err(format!("n{node} lists {} of {} brokers", view.brokers.len(), nodes.len()));
            }
            for (name, index, partition) in view
                .topics
                .iter()
                .flat_map(|(name, topic)| topic.partitions.iter().map(move |(index, one)| (name, index, one)))
            {
                let (other, its) = *first.entry((name, *index)).or_insert((*node, partition));
                let PartitionView { leader, replicas, isr, .. } = partition;
                match leader {
                    None => return Err(format!("n{node} knows no leader of {name}-{index}")),
                    _ if replicas.iter().any(|replica| !isr.contains(replica)) => {
                        return Err(format!(
                            "n{node} has the ISR {isr:?} for {name}-{index}, whose replicas are {replicas:?}"
                        ));
                    }
                    _ if (leader, partition.epoch) != (&its.leader, its.epoch) => {
                        return Err(format!(
                            "n{node} and n{other} disagree about the leader of {name}-{index} or its epoch"
                        ));
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

/// All nodes must name the same leaders now, with all replicas in sync.
pub(super) async fn health(shared: &Shared) -> Result<(), String> {
    refresh(shared).await;
    lock(&shared.view).problem(&shared.context.nodes())
}

/// Waits until a new request for all topics has ended at each node.
pub(super) async fn refresh(shared: &Shared) {
    let (since, nodes) = (shared.context.recorder.now(), shared.context.nodes());
    lock(&shared.view).polls.wanted = since;
    while !nodes.iter().all(|node| lock(&shared.view).polls.has_listed(*node, since)) {
        sleep(POLL / 4).await;
    }
}

/// Keeps one node's view up to date, and records its changes.
pub(super) async fn poll(mut client: Client, node: Node) {
    let shared = std::sync::Arc::clone(&client.shared);
    let interval = POLL * if shared.context.is_shared { 5 } else { shared.context.slowdown };
    loop {
        let Some(asked) = lock(&shared.view).polls.begin(node, interval) else {
            sleep(POLL / 4).await;
            continue;
        };
        // The history needs every change, and older brokers create a topic that is named.
        let is_recorded = !shared.context.recorder.is_closed();
        let asked = if is_recorded || !shared.support().is_current { Topics::All } else { asked };
        let requested = shared.context.recorder.now();
        let result = metadata(&mut client, node, &asked).await;
        client.report(node, "Metadata", &result);
        {
            let mut all = lock(&shared.view);
            all.nodes.entry(node).or_default().failure = result.as_ref().err().cloned();
            let count = result.ok().map(|response| {
                let topics = topics(&client, &response);
                if is_recorded {
                    record_changes(&client, node, requested, &all.nodes[&node].topics, &topics);
                    all.note_leaderless(node, &topics);
                }
                let view = all.nodes.entry(node).or_default();
                view.brokers = response.brokers.iter().map(|it| client.node_of(it.node_id)).collect();
                view.update(&asked, topics);
                view.topics.len()
            });
            all.polls.end(node, requested, &asked, count);
        }
        sleep(interval).await;
    }
}

/// Keeps track of the active controller. Only brokers on ZooKeeper name it in Metadata.
pub(super) async fn poll_controller(mut client: Client) {
    loop {
        client.pause(300).await;
        // All brokers may be cut off from dedicated controllers.
        let node = client.rng.choice(client.shared.context.all_nodes()).unwrap_or_default();
        // No node is held to the order of these responses, which it only forwards.
        let op = Metadata { topic: "__cluster_metadata".to_owned(), ..Metadata::default() };
        let pending = client.shared.context.recorder.begin(&client.name, None, Op::Metadata(op.clone()));
        let found = match client.ask(node, describe_quorum(), i16::MAX, 5 * POLL).await {
            Ok(response) => {
                let quorum = response
                    .topics
                    .into_iter()
                    .flat_map(|topic| topic.partitions)
                    .find(|one| one.error_code == 0);
                quorum.map(|quorum| (quorum.leader_id, Some(quorum.leader_epoch)))
            }
            Err(failure) if failure.is_unsupported() => metadata(&mut client, node, &Topics::All)
                .await
                .ok()
                .map(|response| (response.controller_id, None)),
            Err(_) => None,
        };
        let found = found.and_then(|(id, epoch)| Some((client.node_of(id)?, epoch)));
        let mut view = lock(&client.shared.view);
        match found.filter(|found| view.controller.is_none_or(|known| known != *found && known.1 <= found.1))
        {
            Some((leader, leader_epoch)) => {
                view.controller = found;
                pending.ok(|recorded| {
                    *recorded = Op::Metadata(Metadata { leader: Some(leader), leader_epoch, ..op })
                });
            }
            None => pending.discard(),
        }
        // Knowing the controller only helps to aim faults, so this client need not be served.
        client.report(node, "DescribeQuorum", &Ok(()));
    }
}

/// Whether a node says that it leads the quorum.
pub(super) async fn names_itself(client: &mut Client, node: Node) -> bool {
    let response = client.ask(node, describe_quorum(), i16::MAX, 5 * POLL).await;
    let mut all = response.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
    all.any(|it| it.error_code == 0 && client.node_of(it.leader_id) == Some(node))
}

/// Records what a node says about a partition now.
pub(super) async fn record_partition(
    client: &mut Client,
    node: Node,
    partition: &Partition,
) -> Result<(), Failure> {
    let start = client.shared.context.recorder.now();
    let response = metadata(client, node, &Topics::All).await?;
    let after = topics(client, &response);
    let mut before = after.clone();
    before
        .get_mut(&partition.topic)
        .and_then(|topic| topic.partitions.insert(partition.index, PartitionView::default()));
    record_changes(client, node, start, &before, &after);
    Ok(())
}

async fn metadata(client: &mut Client, node: Node, asked: &Topics) -> Result<MetadataResponse, Failure> {
    let topic = |name: &Str| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
    let topics = match asked {
        // In version 0 an empty list stands for all.
        Topics::All => (client.version::<MetadataRequest>(node, i16::MAX).await? == 0).then(Vec::new),
        Topics::Named(names) => Some(names.iter().map(topic).collect()),
    };
    client
        .ask(
            node,
            MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() },
            i16::MAX,
            TIMEOUT,
        )
        .await
}

/// The workload's own topics, and those of the coordinators.
fn topics(client: &Client, response: &MetadataResponse) -> BTreeMap<String, TopicView> {
    let (context, incarnations) = (&client.shared.context, lock(&client.shared.incarnations));
    let nodes = |ids: &[i32]| ids.iter().filter_map(|id| client.node_of(*id)).collect::<Vec<_>>();
    let mut topics = BTreeMap::new();
    for topic in
        response.topics.iter().filter(|topic| topic.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0)
    {
        let Some(name) = topic.name.as_deref() else { continue };
        let is_own = if name.starts_with("__") {
            INTERNAL_TOPICS.contains(&name) && !context.is_shared
        } else {
            name.starts_with(&context.prefix)
        };
        // The admin client may not have the response with this id yet.
        let incarnation =
            incarnations.get(name).map_or(Some(0), |ids| ids.iter().position(|id| *id == topic.topic_id));
        let Some(incarnation) = incarnation.filter(|_| is_own) else { continue };
        let partitions = topic.partitions.iter().map(|partition| {
            let (replicas, mut isr) = (nodes(&partition.replica_nodes), nodes(&partition.isr_nodes));
            isr.sort_unstable();
            let epoch = (partition.leader_epoch >= 0).then_some(partition.leader_epoch);
            (
                partition.partition_index,
                PartitionView { leader: client.node_of(partition.leader_id), epoch, replicas, isr },
            )
        });
        topics.insert(
            super::topics::in_history(name, incarnation),
            TopicView { id: topic.topic_id, partitions: partitions.collect() },
        );
    }
    topics
}

fn record_changes(
    client: &Client,
    node: Node,
    start: Time,
    before: &BTreeMap<String, TopicView>,
    after: &BTreeMap<String, TopicView>,
) {
    let recorder = &client.shared.context.recorder;
    let add = |op: Op| {
        let (client, end) = (client.name.clone(), Some(recorder.now()));
        recorder.add(Operation {
            client,
            start,
            end,
            node: Some(node),
            outcome: Outcome::Ok,
            error: None,
            op,
        });
    };
    if recorder.is_closed() || before == after {
        return;
    }
    let counts = |topics: &BTreeMap<String, TopicView>| -> BTreeMap<String, i32> {
        topics.iter().map(|(name, topic)| (name.clone(), topic.partitions.len() as i32)).collect()
    };
    if counts(before) != counts(after) {
        add(Op::ListTopics(ListTopics { topics: counts(after) }));
    }
    for (name, topic) in after {
        for (&partition, view) in &topic.partitions {
            if before.get(name).and_then(|topic| topic.partitions.get(&partition)) != Some(view) {
                let PartitionView { leader, epoch, replicas, isr } = view.clone();
                add(Op::Metadata(Metadata {
                    topic: name.clone(),
                    partition,
                    leader,
                    leader_epoch: epoch,
                    replicas,
                    isr,
                }));
            }
        }
    }
}
