//! The choices of a controller that creates partitions: ids and replicas.

use std::collections::BTreeMap;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::controller::{BrokerRegistration, Topic};
use highwater_core::{NodeId, Uuid};

use crate::checks::isr::metadata::Registration;

/// The id of a topic that the controller had to create.
pub(super) struct TopicId<'a> {
    pub(super) name: &'a str,
    pub(super) id: Option<Uuid>,
    /// The topics before it.
    pub(super) topics: &'a BTreeMap<Uuid, Topic>,
}

fn topic_has_new_id(&TopicId { name, id, topics }: &TopicId<'_>) -> Outcome {
    // In the text form of Kafka's tools, 62 is a dash.
    ensure!(
        id.is_some_and(|id| id.0 > 1 && id.0 >> 122 != 62 && !topics.contains_key(&id)),
        "a new id",
        "the id {id:?} for {name:?}"
    );
    Ok(())
}

/// The replicas that the controller chose for consecutive partitions in one request.
pub(crate) struct Placement<'a> {
    pub(crate) brokers: &'a BTreeMap<NodeId, BrokerRegistration>,
    pub(crate) partitions: &'a [Vec<NodeId>],
    pub(crate) replication_factor: usize,
}

impl Placement<'_> {
    /// The brokers that are not shutting down, by rack.
    fn racks(&self) -> Vec<Vec<NodeId>> {
        let mut racks: BTreeMap<_, Vec<NodeId>> = BTreeMap::new();
        for (id, broker) in self.brokers.iter().filter(|(_, broker)| !broker.in_controlled_shutdown) {
            racks.entry(&broker.rack).or_default().push(*id);
        }
        racks.into_values().collect()
    }

    fn is_active(&self, id: NodeId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| Registration::of(broker).is_active)
    }
}

fn replicas_are_spread_over_racks(placement: &Placement<'_>) -> Outcome {
    let (racks, factor) = (placement.racks(), placement.replication_factor);
    for replicas in placement.partitions {
        let taken = |rack: &[NodeId]| rack.iter().filter(|id| replicas.contains(id)).count();
        let is_distinct = racks.iter().map(|rack| taken(rack)).sum::<usize>() == factor;
        ensure!(
            replicas.len() == factor && is_distinct && placement.is_active(replicas[0]),
            "{factor} distinct brokers that are not shutting down, the first of them unfenced",
            "the replicas {replicas:?}"
        );
        let most = racks.iter().map(|rack| taken(rack)).max().unwrap_or(0);
        for rack in &racks {
            ensure!(
                taken(rack) == rack.len() || taken(rack) + 1 >= most,
                "them to be spread evenly",
                "the replicas {replicas:?}, in too few racks"
            );
            let active = rack.iter().filter(|id| placement.is_active(**id));
            let used = active.clone().filter(|id| replicas.contains(id)).count();
            ensure!(
                used == taken(rack).min(active.count()),
                "the unfenced brokers of a rack to come first",
                "the replicas {replicas:?}, needlessly on a fenced broker"
            );
        }
    }
    Ok(())
}

fn partitions_are_balanced(placement @ Placement { partitions, .. }: &Placement<'_>) -> Outcome {
    let (racks, factor) = (placement.racks(), placement.replication_factor);
    let brokers = racks.concat();
    let is_even = racks.iter().all(|rack| rack.len() * racks.len() == brokers.len());
    if is_even && brokers.iter().all(|id| placement.is_active(*id)) {
        for round in partitions.chunks_exact(brokers.len()) {
            let leads = |id: &NodeId| round.iter().any(|replicas| replicas[0] == *id);
            let holds = |id: &NodeId| round.iter().filter(|replicas| replicas.contains(id)).count() == factor;
            ensure!(
                brokers.iter().all(|id| leads(id) && holds(id)),
                "the same number of leaders and replicas on each broker",
                "the unbalanced placement {partitions:?}"
            );
        }
    }
    Ok(())
}

/// The leaders of many new topics of one partition, with at least two active brokers.
pub(crate) struct FirstLeaders<'a>(pub(crate) &'a [Option<NodeId>]);

fn first_leaders_vary(FirstLeaders(leaders): &FirstLeaders<'_>) -> Outcome {
    ensure!(
        leaders.iter().any(|leader| *leader != leaders[0]),
        "a first broker that is chosen at random",
        "{} new topics with the same leader",
        leaders.len()
    );
    Ok(())
}

checks! {
    TopicId<'_>: ["controller/topic/1" => topic_has_new_id];
    Placement<'_>: [
        "controller/topic/2" => replicas_are_spread_over_racks,
        "controller/topic/2" => partitions_are_balanced,
    ];
    FirstLeaders<'_>: ["controller/topic/2" => first_leaders_vary];
}
