//! Moves partitions between brokers while faults are injected (KIP-455).
//!
//! Each sequence of faults gets only a few requests, so that a slow cluster still becomes healthy. The history has
//! the moves as changes of the replicas in Metadata.

use std::collections::BTreeSet;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::AlterPartitionReassignmentsRequest;
use highwater_wire::messages::alter_partition_reassignments::request::{
    ReassignablePartition, ReassignableTopic,
};

use super::Kafka;
use super::client::{Client, Failure, at_any_node, check};
use super::topics::{ADMIN_TIMEOUT, ADMIN_TIMEOUT_MS, MIN_ISR_1, MIN_ISR_ALL, Policy};
use super::view::INTERNAL_TOPICS;
use crate::workload::recorder::lock;
use crate::workload::{Nemesis, Requirement, Stop, Workload};

const CLIENT: &str = "reassigner";

/// Only this partition of a topic moves. A move deletes a replica, and with it what the faults did to it.
const INDEX: i32 = 1;

/// The number of requests during a sequence of faults.
const REQUESTS: usize = 4;

const COMPLETES: Requirement =
    ("clients/recovery/6", "that a reassignment completes in a cluster without faults");

/// A topic with a partition that moves.
#[derive(Debug, Clone)]
pub(super) struct Movable {
    topic: String,
    original: Vec<Node>,
}

impl Movable {
    fn may_shrink(&self) -> bool {
        self.topic.ends_with(MIN_ISR_1) && self.original.len() > 2
    }

    fn draw_target(&self, client: &mut Client) -> Vec<Node> {
        let mut nodes = client.shared.context.nodes();
        client.rng.shuffle(&mut nodes);
        nodes.truncate(self.original.len() - usize::from(self.may_shrink() && client.rng.bool()));
        nodes
    }

    /// Cancels the reassignment if there is no target.
    async fn alter(&self, client: &mut Client, node: Node, target: Option<&[Node]>) -> Result<(), Failure> {
        let replicas = target.map(|nodes| nodes.iter().map(|node| client.shared.context.ids[node]).collect());
        let partitions = vec![ReassignablePartition { partition_index: INDEX, replicas }];
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: ADMIN_TIMEOUT_MS,
            topics: vec![ReassignableTopic { name: self.topic.as_str().into(), partitions }],
            ..Default::default()
        };
        let response = client.ask(node, request, i16::MAX, ADMIN_TIMEOUT).await?;
        check(response.error_code)?;
        let result = response.responses.iter().flat_map(|topic| &topic.partitions).next();
        match ErrorCode(result.ok_or_else(|| Failure::missing("partition"))?.error_code) {
            ErrorCode::NO_REASSIGNMENT_IN_PROGRESS if target.is_none() => Ok(()),
            code => check(code.0),
        }
    }

    async fn alter_anywhere(&self, client: &mut Client, target: Option<&[Node]>) -> Result<(), Failure> {
        at_any_node(client, async |client, node| self.alter(client, node, target).await).await
    }
}

fn replicas(client: &Client, topic: &str) -> Option<Vec<Node>> {
    Some(lock(&client.shared.view).newest(topic, INDEX)?.replicas.clone())
}

/// Starts the client for the topics that have somewhere to go, and whose reassignment the brokers accept.
pub(super) async fn start(kafka: &mut Kafka) {
    if kafka.shared.context.is_shared {
        return;
    }
    let (mut client, nodes) = (kafka.client(CLIENT), kafka.shared.context.nodes().len());
    // The checks of DeleteRecords and of `min.insync.replicas` take the replicas to be fixed.
    let own = kafka.partitions.iter().filter(|one| {
        one.index == INDEX && one.policy != Policy::Deleted && !one.topic.ends_with(MIN_ISR_ALL)
    });
    for topic in own.map(|one| one.topic.as_str()).chain(INTERNAL_TOPICS) {
        let Some(original) = replicas(&client, topic) else { continue };
        let movable = Movable { topic: topic.to_owned(), original };
        if movable.original.len() < nodes || movable.may_shrink() {
            match movable.alter_anywhere(&mut client, Some(&movable.original)).await {
                Ok(()) => kafka.movable.push(movable),
                Err(failure) if kafka.movable.is_empty() => {
                    return client.leave_out("reassignments", &failure);
                }
                Err(failure) => client.leave_out(&format!("reassignments of {topic}"), &failure),
            }
        }
    }
    if !kafka.movable.is_empty() {
        let all = kafka.movable.clone();
        kafka.spawn(CLIENT.to_owned(), true, |client| run(client, all));
        kafka.shared.context.statuses.exempt(CLIENT);
    }
}

async fn run(mut client: Client, all: Vec<Movable>) {
    while !client.shared.is_ending() {
        client.shared.faults.notified().await;
        let mut last = None;
        for _ in 0..REQUESTS {
            // Half of the requests cancel or change the last move.
            let again = last.take().filter(|_| client.rng.bool());
            let Some(movable) = again.or_else(|| client.rng.choice(&all)) else { return };
            let at_most_ms = if client.rng.bool() { 50 } else { 1500 };
            client.pause(at_most_ms).await;
            if client.shared.is_ending() {
                return;
            }
            let target = (again.is_none() || client.rng.bool()).then(|| movable.draw_target(&mut client));
            let controller = lock(&client.shared.view).controller().filter(|_| client.rng.bool());
            let node = controller.unwrap_or_else(|| client.any_node());
            // A fault may fail any of these. `finish` requires success.
            let result = movable.alter(&mut client, node, target.as_deref()).await;
            last = (result.is_ok() && target.is_some()).then_some(movable);
        }
    }
}

/// Moves each partition back to its first replicas.
pub(super) async fn finish(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let Some(task) = kafka.writers.get(CLIENT) else { return Ok(()) };
    let has_ended = async || task.is_finished().then_some(()).ok_or_else(|| "it has no response".to_owned());
    nemesis.until("the last reassignment", has_ended).await?;
    let mut client = kafka.client(CLIENT);
    // A move whose target was changed may never complete (isr/reassign/1), so it is cancelled first.
    for cancels in [true, false] {
        for movable in &kafka.movable {
            let target = (!cancels).then_some(&movable.original[..]);
            let alter = async || {
                movable.alter_anywhere(&mut client, target).await.map_err(|failure| failure.to_string())
            };
            nemesis
                .require(COMPLETES, &format!("a reassignment of {}-{INDEX}", movable.topic), alter)
                .await?;
        }
    }
    let are_back = async || {
        kafka.health().await?;
        for Movable { topic, original } in &kafka.movable {
            let found = replicas(&client, topic).unwrap_or_default();
            if found.iter().collect::<BTreeSet<_>>() != original.iter().collect() {
                return Err(format!(
                    "{topic}-{INDEX} has the replicas {found:?}, and the target {original:?}"
                ));
            }
        }
        Ok(())
    };
    nemesis.require(COMPLETES, "the reassignments to complete", are_back).await
}
