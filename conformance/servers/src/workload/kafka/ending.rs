//! The end of a round: the groups settle, every node leads in turn, and everything is read from each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_conformance_history::kafka::{Membership, Op};
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use highwater_wire::ErrorCode;
use highwater_wire::messages::DeleteGroupsRequest;
use tokio::task::JoinHandle;

use super::client::{Client, Failure, TIMEOUT, at_any_node};
use super::lookups::range;
use super::producers::write_to_leader;
use super::read_committed::await_stable;
use super::readers::wait_at_end;
use super::sessions::Reader;
use super::stale_high_watermarks::FollowerWait;
use super::topics::{NewTopic, Partition, Policy, create_topic};
use super::txn_producer::TxnProducer;
use super::whole_logs::{read_as_follower, read_as_leader, read_at_once};
use super::{
    Kafka, STANDALONE_GROUPS, TRANSFORM_GROUP, admin, authorizer, batches, commits, corruption, hanging,
    last_settings, members, minority, opposite_defaults, other_settings, peers, reassignments,
    reconfiguration, retention, scripts, settling, stalled_forwarding, stalled_recovery, strict_offsets,
    transactions, unregistration, voters,
};
use crate::workload::recorder::lock;
use crate::workload::{DELETES_OFFSETS, Nemesis, Reason, Requirement, Stop, Workload, early_end};

/// How many of each partition's last records are read again in a fetch session.
const BACKLOG: i64 = 40;

const WAKES_FETCH: Requirement =
    ("clients/records/4", "that a waiting fetch returns once records are committed");

struct Ending<'a, 'n> {
    kafka: Kafka,
    nemesis: &'a mut Nemesis<'n, Op>,
    client: Client,
    partitions: Vec<Partition>,
    /// The partitions, by their places, that were read from a node while it led them.
    led: BTreeSet<(usize, Node)>,
}

pub(super) async fn run(kafka: Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let (mut client, partitions) = (kafka.client("final"), kafka.partitions.to_vec());
    client.reads_committed = kafka.shared.support().transactions;
    let mut ending = Ending { kafka, nemesis, client, partitions, led: BTreeSet::new() };
    opposite_defaults::end(&ending.kafka, ending.nemesis).await?;
    strict_offsets::end(&ending.kafka, ending.nemesis).await?;
    reassignments::finish(&ending.kafka, ending.nemesis).await?;
    ending.kafka.move_leaders().await;
    let settled = settling::run(&ending.kafka, ending.nemesis).await;
    ending.nemesis.unless_accepted("the groups' last rebalances", settled)?;
    ending.kafka.writers.values().for_each(tokio::task::AbortHandle::abort);
    ending
        .kafka
        .readers
        .iter()
        .filter(|(name, _)| {
            !name.starts_with("metadata") && !["quorum", hanging::NAME].contains(&name.as_str())
        })
        .for_each(|(_, task)| task.abort());
    ending.kafka.await_health(ending.nemesis).await?;
    ending.add_temporary_topics();
    ending.nemesis.recovered();
    let read = ending.read_in_sessions().await;
    ending.nemesis.unless_accepted("the last fetch sessions", read)?;
    ending.write_last_records().await?;
    let committed = ending.commit_last_transaction().await;
    ending.nemesis.unless_accepted("the last transaction", committed)?;
    let deleted = ending.delete_topic_with_offsets().await;
    ending.nemesis.unless_accepted("the deletion of a topic with offsets", deleted)?;
    ending.read_from_leaders().await?;
    ending.read_from_followers().await?;
    for node in ending.client.nodes() {
        ending.let_lead(node).await?;
    }
    // The nodes that have lost indexes now follow.
    if ending.nemesis.can_corrupt().is_ok() && ending.kafka.shared.support().is_current {
        ending.read_from_followers().await?;
    }
    ending.report_turns();
    if ending.client.shared.context.is_shared {
        return ending.clean_up().await;
    }
    ending.restart_single_node().await?;
    // This is reported only if no cluster has got further.
    let unplayed = Reason::needs("a node that exits on its stop signal");
    ending.client.shared.context.statuses.record_sequence(corruption::LOST_INDEXES, Some(unplayed));
    ending.kafka.readers.get(hanging::NAME).inspect(|task| task.abort());
    early_end::close_history(&ending.client.shared.context, ending.nemesis)?;
    retention::run(&mut ending.client, ending.nemesis, &ending.kafka.partitions).await?;
    corruption::damage_snapshot(&ending.kafka, ending.nemesis).await?;
    minority::run(&ending.kafka, ending.nemesis).await?;
    scripts::run(&ending.kafka, ending.nemesis).await?;
    last_faults(&ending.kafka, ending.nemesis).await
}

async fn last_faults(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    nemesis.show("changes of settings, brokers and voters");
    stalled_forwarding::run(kafka, nemesis).await?;
    stalled_recovery::of_two_nodes(kafka, nemesis).await?;
    reconfiguration::run(kafka, nemesis).await?;
    other_settings::run(kafka, nemesis).await?;
    last_settings::run(kafka, nemesis).await?;
    // A run has no time for both in one cluster.
    match kafka.shared.context.has_voter_changes {
        true => voters::run(kafka, nemesis).await?,
        false => unregistration::run(kafka, nemesis).await?,
    }
    authorizer::run(kafka, nemesis).await?;
    peers::run(kafka, nemesis).await
}

impl Ending<'_, '_> {
    fn add_temporary_topics(&mut self) {
        let view = lock(&self.kafka.shared.view);
        for topic in view.topics().into_iter().filter(|topic| topic.contains(admin::TEMPORARY)) {
            let (name, id) =
                (topic.split('#').next().unwrap_or_default(), view.topic(&topic).map(|topic| topic.id));
            self.partitions.push(Partition {
                topic: topic.clone(),
                ..Partition::new(name, 0, id.unwrap_or_default(), 0, Policy::Nothing)
            });
        }
    }

    /// The start and the end of each lasting partition.
    async fn ranges(&mut self) -> Result<Vec<(i64, i64)>, Stop> {
        let mut ranges = Vec::new();
        for partition in self.kafka.partitions.iter() {
            let look_up =
                async || range(&mut self.client, partition).await.map_err(|failure| failure.to_string());
            ranges.push(self.nemesis.until(&format!("the offsets of {partition}"), look_up).await?);
        }
        Ok(ranges)
    }

    /// Nothing is written any more, so a session returns a backlog, and a follower learns the high watermark, only if they do so unprompted.
    async fn read_in_sessions(&mut self) -> Result<(), Stop> {
        let ranges: Vec<_> =
            self.ranges().await?.into_iter().map(|(start, end)| (start.max(end - BACKLOG), end)).collect();
        for node in self.client.nodes() {
            let mut reader =
                Reader::new(self.kafka.client("final"), node, Arc::clone(&self.kafka.partitions), &ranges);
            let wait = FollowerWait::new(self.nemesis, node);
            self.nemesis
                .until("a consumer to read the last records", async || reader.catch_up(&wait).await)
                .await?;
        }
        Ok(())
    }

    /// It has no other replica to learn from what it does not restore.
    async fn restart_single_node(&mut self) -> Result<(), Stop> {
        let ([node], true) = (&self.nemesis.all()[..], self.nemesis.can(Capability::GracefulStop)) else {
            return Ok(());
        };
        // A clean shutdown flushes all logs.
        if self.nemesis.stop(*node).await? {
            self.nemesis.power_off(*node)?;
            corruption::remove_indexes(&mut self.client, self.nemesis, *node)?;
        }
        self.nemesis.start(&[*node])?;
        self.kafka.await_health(self.nemesis).await?;
        self.led.clear();
        self.read_from_leaders().await
    }

    /// A lost tail then shows as two records at one offset, and a consumer that waits at the first partition must wake up.
    /// Temporary topics are left out, since a deletion may still be on its way.
    async fn write_last_records(&mut self) -> Result<(), Stop> {
        let (end, first) = (self.ranges().await?[0].1, &self.kafka.partitions[0]);
        let waiting = first.leader(&self.client).map(|(node, _)| {
            (node, tokio::spawn(wait_at_end(self.kafka.client("waiter"), node, first.clone(), end)))
        });
        for partition in self.kafka.partitions.iter().rev() {
            let client = &mut self.client;
            let write = async || write_to_leader(client, partition, 1).await.map(drop);
            self.nemesis.until(&format!("a write to {partition}"), write).await?;
        }
        let Some((node, fetch)) = waiting else { return Ok(()) };
        let what = format!("n{node} to respond to a fetch from offset {end} of {first}");
        let woken = self.await_fetch(&what, fetch).await;
        self.nemesis.unless_accepted("the wait at the end of a log", woken)
    }

    /// A `read_committed` consumer that waits at an open transaction must wake up when it ends.
    async fn commit_last_transaction(&mut self) -> Result<(), Stop> {
        let client = &mut self.client;
        let Some(partition) = self.kafka.partitions.iter().find(|one| one.is_transactional(client)) else {
            return Ok(());
        };
        if !client.shared.context.statuses.was_served(&transactions::name(1)) {
            return Ok(());
        }
        await_stable(client, self.nemesis, partition, i64::MAX).await?;
        let mut producer = TxnProducer::new(client, self.kafka.shared.support().version_2);
        let mut commit = async || {
            let ((node, _), (_, end)) = (partition.known_leader(client)?, range(client, partition).await?);
            producer.init(client, false).await?;
            producer.begin(client);
            let mut waiter = self.kafka.client("waiter");
            waiter.reads_committed = true;
            let fetch = tokio::spawn(wait_at_end(waiter, node, partition.clone(), end));
            let records = batches::draw(client, partition);
            producer.write(client, partition, records).await?;
            client.pause(50).await;
            producer.end(client, true).await?;
            Ok::<_, Failure>((
                format!("n{node} to respond to a read_committed fetch from offset {end} of {partition}"),
                fetch,
            ))
        };
        let (what, fetch) = self
            .nemesis
            .until("a transaction", async || commit().await.map_err(|failure| failure.to_string()))
            .await?;
        self.await_fetch(&what, fetch).await
    }

    async fn await_fetch(&mut self, what: &str, fetch: JoinHandle<Result<(), Failure>>) -> Result<(), Stop> {
        let has_returned =
            async || fetch.is_finished().then_some(()).ok_or_else(|| "it still waits".to_owned());
        self.nemesis.require(WAKES_FETCH, what, has_returned).await?;
        if let Ok(Err(failure)) = fetch.await {
            self.client.leave_out("waking a fetch that waits", &failure);
        }
        Ok(())
    }

    /// Kafka's coordinators miss a deletion while they load, so this is tried only without faults.
    async fn delete_topic_with_offsets(&mut self) -> Result<(), Stop> {
        let (client, context) = (&mut self.client, &self.kafka.shared.context);
        if !context.statuses.was_served(&commits::committer(1)) {
            return Ok(());
        }
        let name = format!("{}committed", context.prefix);
        let topic = NewTopic { name, incarnation: 0, partitions: 1, replicas: 1, config: BTreeMap::new() };
        let left_out = "deleting a topic that has committed offsets";
        let id =
            match at_any_node(client, async |client, node| create_topic(client, node, &topic).await).await {
                Ok(id) => id,
                Err(failure) => {
                    client.leave_out(left_out, &failure);
                    return Ok(());
                }
            };
        let partition = [Partition::new(&topic.name, 0, id, 0, Policy::Nothing)];
        let from = Membership { group: commits::standalone_group(client, 1), ..Membership::default() };
        let commit = async || {
            commits::commit_at_coordinator(client, &from, &partition)
                .await
                .map_err(|failure| failure.to_string())
        };
        self.nemesis.until(&format!("a commit for {}", partition[0]), commit).await?;
        let delete = async |client: &mut Client, node| admin::delete_topic(client, node, &partition[0]).await;
        if let Err(failure) = at_any_node(client, delete).await {
            client.leave_out(left_out, &failure);
            return Ok(());
        }
        let is_gone = async || {
            let node =
                commits::coordinator(client, &from.group).await.map_err(|failure| failure.to_string())?;
            match commits::fetch_offsets(client, node, &from.group, &partition).await {
                Ok(None) | Err(Failure::Code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) => Ok(()),
                Ok(Some(_)) => Err(format!("n{node} still returns it for {}", from.group)),
                Err(failure) => Err(format!("OffsetFetch at n{node}: {failure}")),
            }
        };
        let what = format!("the committed offset of {} to be deleted with its topic", partition[0]);
        self.nemesis.require(DELETES_OFFSETS, &what, is_gone).await
    }

    /// Reads each partition from its leader, unless that node has been read as its leader, and all committed offsets.
    async fn read_from_leaders(&mut self) -> Result<(), Stop> {
        for partition in &self.partitions {
            await_stable(&mut self.client, self.nemesis, partition, i64::MAX).await?;
        }
        let unled = &self.replicas(|node, leader| leader == Some(node)) - &self.led;
        let read = async |client: &mut Client, node, partition: &Partition| {
            let view = partition.newest(client).filter(|view| view.leader == Some(node));
            let epoch = view.ok_or(Failure::Code(ErrorCode::NOT_LEADER_OR_FOLLOWER))?.epoch;
            read_as_leader(client, node, partition, epoch).await
        };
        self.led.extend(read_at_once(&mut self.client, self.nemesis, &self.partitions, &unled, read).await?);
        for (place, partition) in self.partitions.iter().enumerate() {
            let (client, led) = (&mut self.client, &mut self.led);
            let read = async || {
                let Some(view) = partition.newest(client) else { return is_temporary(partition) };
                let node = view.leader.ok_or("it has no leader")?;
                if !led.contains(&(place, node)) {
                    read_as_leader(client, node, partition, view.epoch)
                        .await
                        .map_err(|failure| format!("n{node}: {failure}"))?;
                    led.insert((place, node));
                }
                Ok(())
            };
            self.nemesis.until(&format!("the leader of {partition} to return its records"), read).await?;
        }
        let statuses = &self.kafka.shared.context.statuses;
        let of_members = (1..=TRANSFORM_GROUP)
            .filter(|group| statuses.was_served(&members::name(*group, 1)))
            .map(|group| members::group_name(&self.client, group));
        let standalone =
            (1..=STANDALONE_GROUPS).filter(|group| statuses.was_served(&commits::committer(*group)));
        let of_transactions =
            (1..=transactions::PRODUCERS).filter(|_| self.kafka.shared.support().transactional_offsets);
        let groups: Vec<String> = of_members
            .chain(of_transactions.map(|number| transactions::group(&self.client, number)))
            .chain(standalone.map(|group| commits::standalone_group(&self.client, group)))
            .collect();
        let subscribed: Vec<Partition> =
            self.partitions.iter().filter(|one| one.topic == self.partitions[0].topic).cloned().collect();
        for group in groups {
            let client = &mut self.client;
            let read = async || {
                let node = commits::coordinator(client, &group)
                    .await
                    .map_err(|failure| format!("FindCoordinator: {failure}"))?;
                commits::fetch_offsets(client, node, &group, &subscribed)
                    .await
                    .map(|_| node)
                    .map_err(|failure| format!("OffsetFetch at n{node}: {failure}"))
            };
            let coordinator = self.nemesis.until(&format!("the offsets of {group}"), read).await?;
            // A former coordinator must refuse, or give the same offsets. The history has what it gives.
            for node in self.client.shared.context.nodes_except(coordinator) {
                drop(commits::fetch_offsets(&mut self.client, node, &group, &subscribed).await);
            }
        }
        Ok(())
    }

    async fn read_from_followers(&mut self) -> Result<(), Stop> {
        let followers = self.replicas(|node, leader| leader != Some(node));
        let (client, partitions) = (&mut self.client, &self.partitions);
        let done = read_at_once(client, self.nemesis, partitions, &followers, read_as_follower).await?;
        for &(place, node) in followers.difference(&done) {
            let (partition, wait) = (&partitions[place], FollowerWait::new(self.nemesis, node));
            let read = async || {
                if partition.newest(client).is_none() {
                    return is_temporary(partition);
                }
                match read_as_follower(client, node, partition).await {
                    Err(_) if wait.is_excused(client, partition).await => Ok(()),
                    result => result.map_err(|failure| failure.to_string()),
                }
            };
            self.nemesis
                .until(&format!("the follower n{node} to return the records of {partition}"), read)
                .await?;
        }
        Ok(())
    }

    /// The replicas that `has_role` accepts beside their leader, by their partitions' places.
    fn replicas(&self, has_role: impl Fn(Node, Option<Node>) -> bool) -> BTreeSet<(usize, Node)> {
        let mut all = BTreeSet::new();
        for (place, partition) in self.partitions.iter().enumerate() {
            let Some(view) = partition.newest(&self.client) else { continue };
            all.extend(
                view.replicas.iter().filter(|it| has_role(**it, view.leader)).map(|node| (place, *node)),
            );
        }
        all
    }

    /// Stops the other replicas of a partition that the node has not led, one by one, and starts them again.
    async fn let_lead(&mut self, node: Node) -> Result<(), Stop> {
        let unled =
            self.kafka.partitions.iter().enumerate().filter(|(place, _)| !self.led.contains(&(*place, node)));
        let views: Vec<_> = unled
            .filter_map(|(_, partition)| partition.newest(&self.client))
            .filter(|view| view.replicas.contains(&node))
            .collect();
        // A majority must be left to record the last stop.
        let at_most = self.client.shared.context.voters.div_ceil(2);
        let Some(view) = views
            .iter()
            .max_by_key(|view| view.replicas.len().min(at_most + 1))
            .filter(|_| self.nemesis.can(Capability::GracefulStop))
        else {
            return Ok(());
        };
        // The first replica that is in sync is elected, so those after the node may stay.
        let ahead = view
            .replicas
            .iter()
            .copied()
            .take_while(|other| *other != node)
            .filter(|other| Some(*other) != view.leader);
        let others: Vec<Node> = ahead.take(at_most - 1).chain(view.leader).collect();
        for other in others.iter() {
            if self.nemesis.stop(*other).await? {
                corruption::remove_indexes(&mut self.client, self.nemesis, *other)?;
            }
        }
        self.nemesis.start(&others)?;
        self.kafka.await_health(self.nemesis).await?;
        self.read_from_leaders().await
    }

    /// Says so if a node with a replica has led nothing that was read.
    fn report_turns(&self) {
        let has_replica = |node: &Node| {
            let mut views = self.kafka.partitions.iter().filter_map(|one| one.newest(&self.client));
            views.any(|view| view.replicas.contains(node))
        };
        let has_led = |node: &Node| self.led.iter().any(|(_, leader)| leader == node);
        let reason = match self.nemesis.all().into_iter().filter(has_replica).find(|node| !has_led(node)) {
            _ if !self.nemesis.can(Capability::GracefulStop) => {
                Some("nodes cannot be stopped cleanly".to_owned())
            }
            unled => unled.map(|node| format!("n{node} was not elected")),
        };
        self.kafka.shared.context.statuses.record_sequence("each-node-leads", reason.map(Into::into));
    }

    async fn clean_up(&mut self) -> Result<(), Stop> {
        let groups = (1..=TRANSFORM_GROUP).map(|group| members::group_name(&self.client, group));
        let groups: Vec<String> = groups
            .chain((1..=transactions::PRODUCERS).map(|number| transactions::group(&self.client, number)))
            .chain((1..=STANDALONE_GROUPS).map(|group| commits::standalone_group(&self.client, group)))
            .collect();
        for partition in self.partitions.iter().filter(|partition| partition.index == 0) {
            let delete = async |client: &mut Client, node| admin::delete_topic(client, node, partition).await;
            at_any_node(&mut self.client, delete).await.unwrap_or_else(|failure| {
                self.client.leave_out(&format!("deleting the topic {}", partition.name), &failure)
            });
        }
        // A group whose members' sessions still last is refused. It has no offsets left, so the broker removes it later.
        for node in self.nemesis.all() {
            let request = DeleteGroupsRequest {
                groups_names: groups.iter().map(|group| group.as_str().into()).collect(),
            };
            drop(self.client.ask(node, request, i16::MAX, TIMEOUT).await);
        }
        Ok(())
    }
}

/// For a partition that no node lists.
fn is_temporary(partition: &Partition) -> Result<(), String> {
    partition.topic.contains(admin::TEMPORARY).then_some(()).ok_or_else(|| "no node lists it".to_owned())
}
