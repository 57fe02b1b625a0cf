//! The state of the topic under test between steps, assembled from what the nodes report.

use std::collections::BTreeMap;

use super::class::{ReplicaStatus, Role};
use crate::play::cluster::{Observed, PartitionReport, View};
use crate::scenario::{Member, MessageSelector, Scenario};
use crate::targets::cluster::{PartitionView, Topic};

pub(super) struct TopicState<'a> {
    pub(super) head: &'a Scenario,
    pub(super) topic: &'a Topic,
    pub(super) view: &'a View,
    pub(super) held: &'a [MessageSelector],
    /// The active controller, or any controller if none is active.
    pub(super) controller: Member,
    /// The newest partition state known to any running node.
    pub(super) newest: PartitionView,
    pub(super) min_isr: usize,
    said: &'a BTreeMap<Member, PartitionReport>,
}

impl<'a> TopicState<'a> {
    /// `min_isr` is set once a step has changed it.
    pub(super) fn of(head: &'a Scenario, observed: &Observed<'a>, min_isr: Option<usize>) -> Option<Self> {
        let (topic, view) = (head.topics.first()?, observed.view);
        let said = view.topics.get(&topic.name)?;
        let active = view.controller.iter().find(|(node, named)| **named == Some(**node)).map(|it| it.0);
        let controller = *active.or(head.controllers.last()).or(head.cluster.last())?;
        let known = said.iter().filter_map(|(node, said)| Some((*node, said.partition.as_ref()?)));
        let newest = known.max_by_key(|(node, view)| (view.leader_epoch, *node == controller));
        let newest = newest.map(|(_, view)| view.clone()).unwrap_or_default();
        let min_isr = min_isr.unwrap_or(topic.min_isr.into()).min(topic.replicas.len());
        Some(Self { head, topic, view, held: observed.held, controller, newest, min_isr, said })
    }

    pub(super) fn runs(&self, node: Member) -> bool {
        self.said.contains_key(&node)
    }

    pub(super) fn may_lose(&self) -> bool {
        self.head.loses.contains(&self.topic.name)
    }

    pub(super) fn is_controller(&self, node: Member) -> bool {
        self.head.controllers.is_empty() || self.head.controllers.contains(&node)
    }

    /// Whether no link is cut and a majority of the controllers are running.
    pub(super) fn reaches_quorum(&self) -> bool {
        let controllers = || self.head.cluster.iter().filter(|node| self.is_controller(**node));
        self.view.cut.is_empty()
            && 2 * controllers().filter(|node| self.runs(**node)).count() > controllers().count()
    }

    /// Whether all controllers are running and every running node knows the newest state.
    pub(super) fn is_agreed(&self) -> bool {
        self.head.cluster.iter().all(|node| match self.runs(*node) {
            true => self.known(*node) == Some(&self.newest),
            false => !self.is_controller(*node),
        })
    }

    pub(super) fn known(&self, node: Member) -> Option<&PartitionView> {
        self.said.get(&node)?.partition.as_ref()
    }

    /// High watermark and log end.
    pub(super) fn offsets(&self, node: Member) -> Option<(u64, u64)> {
        let replica = self.said.get(&node)?.replica?;
        let end = replica.log_end?;
        Some((replica.high_watermark.unwrap_or(end), end))
    }

    pub(super) fn role(&self, node: Member) -> Role {
        self.known(node).map_or(Role::Idle, |known| {
            let outdated = known.leader_epoch < self.newest.leader_epoch;
            Role::of(known.leader == Some(node), known.leader.is_some(), outdated)
        })
    }

    pub(super) fn replica_status(&self, node: Member) -> ReplicaStatus {
        if self.newest.leader == Some(node) {
            ReplicaStatus::Leader
        } else if self.newest.isr.contains(&node) {
            ReplicaStatus::InSync
        } else if self.newest.elr.contains(&node) {
            ReplicaStatus::Eligible
        } else {
            ReplicaStatus::Outside
        }
    }
}
