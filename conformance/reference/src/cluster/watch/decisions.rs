//! Observes how each committed batch of metadata changes the partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_core::controller::{Image, MIN_ISR, RegisterBroker};
use highwater_core::partition::{AlterPartition, PartitionState};
use highwater_core::{NodeId, Uuid};
use highwater_node::message::TopicPartition;

use super::Check;
use crate::checks::isr::broker::Session;
use crate::checks::isr::elect::{CommittedPartition, Isr, NewPartition, PartitionChange, has_restarted};
use crate::checks::isr::metadata::setting;

/// The most recently committed metadata, and the requests that can justify the next decision.
#[derive(Default)]
pub(super) struct Decisions {
    unclean_by_default: bool,
    /// The number of requests for an unclean election that have not yet led to one.
    pub(super) unclean_requests: usize,
    /// When each broker's last heartbeat arrived, and how long that keeps it from being fenced.
    pub(super) sessions: BTreeMap<NodeId, (Duration, Duration)>,
    broker_epochs: BTreeMap<NodeId, i64>,
    partitions: BTreeMap<TopicPartition, Known>,
    proposals: Vec<(TopicPartition, AlterPartition)>,
    /// The broker epoch of the last clean shutdown, as stated by each process. `None` if a process stated
    /// several.
    clean_shutdowns: BTreeMap<Uuid, Option<i64>>,
}

struct Known {
    state: PartitionState,
    min_isr: Option<String>,
    last_leader: Option<NodeId>,
}

impl Decisions {
    pub(super) fn new(unclean_by_default: bool) -> Self {
        Self { unclean_by_default, ..Self::default() }
    }

    pub(super) fn proposed(&mut self, id: TopicPartition, proposal: &AlterPartition) {
        if !self.proposals.iter().rev().any(|(of, known)| *of == id && known == proposal) {
            self.proposals.push((id, proposal.clone()));
        }
    }

    pub(super) fn registers(&mut self, request: &RegisterBroker) {
        let stated = request.previous_broker_epoch;
        self.clean_shutdowns.entry(request.incarnation).or_insert(Some(stated)).take_if(|it| *it != stated);
    }

    pub(super) fn committed(&mut self, now: Duration, image: &Image) -> Check {
        for (&broker, &(heard, timeout)) in &self.sessions {
            Session { broker, silence: now.saturating_sub(heard), timeout, image }.check()?;
        }
        for (topic, of_topic) in image.topics() {
            for (partition, placed) in &of_topic.partitions {
                let id = TopicPartition { topic: *topic, partition: *partition };
                self.partition(image, id, &placed.state)?;
            }
        }
        for (id, broker) in image.brokers() {
            self.broker_epochs.insert(*id, broker.epoch);
        }
        Ok(())
    }

    fn partition(&mut self, image: &Image, id: TopicPartition, state: &PartitionState) -> Check {
        let restarted =
            state.isr.iter().copied().filter(|node| has_restarted(image, &self.broker_epochs, *node));
        Isr { image, state, restarted: &restarted.collect::<Vec<_>>() }.check()?;
        let new = CommittedPartition { image, id, state, unclean_by_default: self.unclean_by_default };
        new.check()?;
        let mut last_leader = state.leader;
        if let Some(known) = self.partitions.remove(&id) {
            let change = PartitionChange {
                new,
                old: &known.state,
                old_min_isr: known.min_isr.as_deref(),
                last_leader: known.last_leader,
                broker_epochs: &self.broker_epochs,
                proposals: &self.proposals,
                unclean_requests: self.unclean_requests,
                clean_shutdowns: &self.clean_shutdowns,
            };
            change.check()?;
            change.elr().check()?;
            self.unclean_requests -= usize::from(change.needs_request());
            last_leader = last_leader.or(known.last_leader);
        } else {
            NewPartition { image, state }.check()?;
        }
        let min_isr = setting(image, id, MIN_ISR).map(str::to_owned);
        self.partitions.insert(id, Known { state: state.clone(), min_isr, last_leader });
        self.proposals
            .retain(|(of, proposal)| *of != id || proposal.partition_epoch >= state.partition_epoch);
        Ok(())
    }
}
