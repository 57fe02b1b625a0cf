//! How leaders, ISRs and ELRs change in the model.

use highwater_core::controller::{ControllerError as Error, ElectionKind, Image, MIN_ISR, UNCLEAN_ELECTION};
use highwater_core::partition::{AlterPartition, LeaderRecovery, PartitionError, PartitionState};
use highwater_core::{NodeId, Uuid};

use super::{Content, Expected, Model, unless};
use crate::checks::isr::metadata::Registration;
use crate::checks::isr::proposal::proposal_errors;

/// Why a partition is being reviewed.
#[derive(Clone, Copy)]
pub(super) enum Cause<'a> {
    /// It may need a leader.
    Review,
    /// A broker stops leading and leaves the ISR. After an unclean shutdown it also leaves the ELR.
    Leaves {
        broker: NodeId,
        unclean: bool,
    },
    Proposal(&'a AlterPartition),
    Election(ElectionKind),
}

impl Model {
    pub(crate) fn partitions(&self) -> Vec<(Uuid, i32)> {
        let topics = self.topics.iter();
        topics.flat_map(|(id, topic)| topic.partitions.keys().map(|index| (*id, *index))).collect()
    }

    pub(crate) fn state(&self, topic: Uuid, index: i32) -> Option<&PartitionState> {
        Some(&self.topics.get(&topic)?.partitions.get(&index)?.state)
    }

    pub(crate) fn hosted_by(&self, broker: NodeId) -> Vec<(Uuid, i32)> {
        let mut hosted = self.partitions();
        hosted.retain(|&(topic, index)| {
            self.state(topic, index).is_some_and(|it| it.replicas.contains(&broker))
        });
        hosted
    }

    pub(crate) fn leads_anything(&self, broker: NodeId) -> bool {
        self.topics.values().any(|topic| topic.partitions.values().any(|it| it.state.leader == Some(broker)))
    }

    /// The directory of a new replica: the broker's only one, or else a reserved id.
    pub(super) fn new_directory(&self, broker: NodeId) -> Uuid {
        match self.brokers.get(&broker).map(|broker| &broker.directories[..]) {
            Some([only]) => *only,
            Some([_, _, ..]) => Uuid(1),
            _ => Uuid(0),
        }
    }

    fn has_lost_disk(&self, topic: Uuid, index: i32, id: NodeId) -> bool {
        let partition = &self.topics[&topic].partitions[&index];
        let placed = partition.state.replicas.iter().zip(&partition.directories).find(|it| *it.0 == id);
        placed.zip(self.brokers.get(&id)).is_some_and(|((_, directory), broker)| {
            directory.0 >= 100 && !broker.directories.is_empty() && !broker.directories.contains(directory)
        })
    }

    /// A new process keeps the replicas of its lost directories if it stopped cleanly, or if they have no other replica.
    pub(super) fn follow_replicas(&mut self, id: NodeId, was_clean: bool) {
        let new = self.new_directory(id);
        for (topic, index) in self.hosted_by(id) {
            let has_lost_disk = self.has_lost_disk(topic, index, id);
            let Some(partition) = self.topics.get_mut(&topic).and_then(|it| it.partitions.get_mut(&index))
            else {
                continue;
            };
            if has_lost_disk && (was_clean || partition.state.replicas.len() == 1) {
                let placed = partition.state.replicas.iter().zip(&mut partition.directories);
                placed.filter(|it| *it.0 == id).for_each(|(_, directory)| *directory = new);
                partition.state.partition_epoch += 1;
            }
        }
    }

    /// Returns whether the partition changes.
    fn review(&mut self, topic: Uuid, index: i32, cause: Cause<'_>, image: &Image) -> bool {
        let old = &self.topics[&topic].partitions[&index];
        let (mut new, mut gone, mut lost) = (old.clone(), None, None);
        let (old, state) = (&old.state, &mut new.state);
        let mut unclean =
            self.setting(topic, UNCLEAN_ELECTION).map_or(self.config.unclean_election, |it| it == "true");
        match cause {
            Cause::Review => {}
            Cause::Leaves { broker, unclean } => (gone, lost) = (Some(broker), unclean.then_some(broker)),
            Cause::Election(kind) => unclean = kind == ElectionKind::Unclean,
            Cause::Proposal(proposal) => {
                (state.isr, state.recovery) =
                    (proposal.isr.iter().map(|it| it.0).collect(), proposal.recovery);
                for (id, directory) in state.replicas.iter().zip(&mut new.directories) {
                    if state.isr.contains(id) && self.has_lost_disk(topic, index, *id) {
                        *directory = self.new_directory(*id);
                    }
                }
            }
        }
        // Without an ELR, the last member stays in the ISR to record who has the complete log.
        if self.has_elr() || state.isr.len() > 1 {
            state.isr.retain(|id| Some(*id) != gone);
        }
        if self.has_elr() {
            let min_isr = self.min_isr(topic);
            let is_small = state.isr.len() < min_isr.min(old.replicas.len());
            let had_all = |id: &NodeId| old.isr.contains(id) || old.elr.contains(id);
            let is_eligible =
                |id: &NodeId| is_small && had_all(id) && !state.isr.contains(id) && Some(*id) != lost;
            state.elr = old.replicas.iter().copied().filter(is_eligible).collect();
            state.elr.sort_unstable();
        }

        let may_lead =
            |id: &NodeId| Some(*id) != gone && self.is_active(*id) && !self.has_lost_disk(topic, index, *id);
        let chosen = image.partition(topic, index).and_then(|found| found.leader);
        let among = |list: &[NodeId], first: Option<NodeId>| {
            let all = [first, old.leader, chosen].into_iter().flatten().chain(old.replicas.iter().copied());
            all.into_iter().find(|id| list.contains(id) && may_lead(id))
        };
        let preferred = matches!(cause, Cause::Election(ElectionKind::Preferred)).then_some(old.replicas[0]);
        let clean = among(if state.isr.is_empty() { &state.elr } else { &state.isr }, preferred);
        let remembers = self.has_elr() && self.config.last_known_leader;
        let is_forsaken = remembers && state.isr.is_empty() && state.elr.is_empty();
        state.leader = clean
            .or_else(|| among(&old.last_known_elr, None).filter(|_| is_forsaken))
            .or_else(|| among(&old.replicas, None).filter(|_| unclean));
        if let Some(leader) = state.leader.filter(|_| state.leader != old.leader) {
            if clean.is_none() {
                (state.isr, state.elr, state.recovery) =
                    (vec![leader], Vec::new(), LeaderRecovery::Recovering);
            } else if state.isr.is_empty() {
                state.isr = vec![leader];
                state.elr.retain(|id| *id != leader);
            }
        }
        if !self.has_elr() {
            state.elr.clear();
        }
        let shrinks = old.isr.iter().any(|id| !state.isr.contains(id));
        if state.leader != old.leader || shrinks && self.version() < 12 {
            state.leader_epoch += 1;
            if remembers && (state.leader.is_some() || old.last_known_elr.is_empty()) {
                state.last_known_elr = old.leader.filter(|_| state.leader.is_none()).into_iter().collect();
            }
        }
        let Some(place) = self.topics.get_mut(&topic).and_then(|it| it.partitions.get_mut(&index)) else {
            return false;
        };
        let has_changed = new != *place;
        new.state.partition_epoch += i32::from(has_changed);
        *place = new;
        has_changed
    }

    pub(super) fn remove_from_partitions(&mut self, broker: NodeId, unclean: bool, image: &Image) {
        for (topic, index) in self.hosted_by(broker) {
            self.review(topic, index, Cause::Leaves { broker, unclean }, image);
        }
    }

    pub(super) fn elect_leaderless(&mut self, image: &Image) {
        for (topic, index) in self.partitions() {
            if self.state(topic, index).is_some_and(|state| state.leader.is_none()) {
                self.review(topic, index, Cause::Review, image);
            }
        }
    }

    pub(super) fn rebalance(&mut self, image: &Image) {
        for (topic, index) in self.partitions() {
            if self
                .state(topic, index)
                .is_some_and(|it| it.leader.is_some_and(|leader| leader != it.replicas[0]))
            {
                self.review(topic, index, Cause::Election(ElectionKind::Preferred), image);
            }
        }
    }

    pub(super) fn min_isr(&self, topic: Uuid) -> usize {
        self.setting(topic, MIN_ISR).and_then(|it| it.parse().ok()).unwrap_or(self.config.min_isr)
    }

    /// Bumps a topic's partition epochs if its min.insync.replicas has risen (`isr/elr/4`).
    pub(super) fn bump_epochs_if_above(&mut self, topic: Uuid, min_isr: usize) {
        if self.min_isr(topic) > min_isr
            && let Some(topic) = self.topics.get_mut(&topic)
        {
            topic.partitions.values_mut().for_each(|it| it.state.partition_epoch += 1);
        }
    }

    /// Clears the ELRs of one topic, or of all topics.
    pub(super) fn clear_elr(&mut self, only: Option<Uuid>) {
        let topics = self.topics.iter_mut().filter(|(id, _)| only.is_none_or(|only| only == **id));
        for state in topics.flat_map(|(_, topic)| topic.partitions.values_mut()).map(|it| &mut it.state) {
            state.partition_epoch += i32::from(state.elr.len() + state.last_known_elr.len() > 0);
            (state.elr, state.last_known_elr) = Default::default();
        }
    }

    pub(super) fn elect_leaders(
        &mut self,
        kind: ElectionKind,
        named: Option<&[(String, i32)]>,
        image: &Image,
    ) -> Vec<Expected> {
        let partitions = match named {
            Some(named) => {
                named.iter().map(|(name, index)| (self.topic_id(name).unwrap_or_default(), *index)).collect()
            }
            None => self.partitions(),
        };
        let mut elect = |(topic, index)| {
            let state = self.state(topic, index).ok_or(vec![Error::UNKNOWN_TOPIC_OR_PARTITION])?;
            let (is_needless, failure) = match kind {
                ElectionKind::Preferred => {
                    (state.leader == Some(state.replicas[0]), Error::PREFERRED_LEADER_NOT_AVAILABLE)
                }
                ElectionKind::Unclean => (state.leader.is_some(), Error::ELIGIBLE_LEADERS_NOT_AVAILABLE),
            };
            unless(&[(is_needless, Error::ELECTION_NOT_NEEDED)])?;
            unless(&[(!self.review(topic, index, Cause::Election(kind), image), failure)])
                .map(|()| Content::None)
        };
        let results = partitions.into_iter().map(&mut elect);
        results.filter(|result| named.is_some() || *result != Err(vec![Error::ELECTION_NOT_NEEDED])).collect()
    }

    pub(super) fn alter(
        &mut self,
        topic: Uuid,
        index: i32,
        proposal: &AlterPartition,
        image: &Image,
    ) -> Expected {
        let is_stale = self.check_broker_epoch(proposal.leader, proposal.broker_epoch).is_err();
        unless(&[
            (is_stale, PartitionError::StaleBrokerEpoch as i16),
            (!self.topics.contains_key(&topic), PartitionError::UnknownTopicId as i16),
        ])?;
        let state = self.state(topic, index).ok_or(vec![PartitionError::UnknownTopicOrPartition as i16])?;
        unless(&proposal_errors(state, proposal).map(|(applies, error)| (applies, error as i16)))?;
        let is_eligible = |&(id, epoch): &(NodeId, i64)| {
            self.brokers.get(&id).is_some_and(|broker| Registration::of(broker).is_eligible(epoch))
        };
        if !proposal.isr.iter().all(is_eligible) {
            let partition = self.topics.get_mut(&topic).and_then(|topic| topic.partitions.get_mut(&index));
            partition.into_iter().for_each(|partition| partition.state.partition_epoch += 1);
            return Err(vec![PartitionError::IneligibleReplica as i16]);
        }
        self.review(topic, index, Cause::Proposal(proposal), image);
        let state = image.partition(topic, index).filter(|state| state.leader == Some(proposal.leader));
        state
            .map(|state| Content::Partition(topic, index, state.clone()))
            .ok_or(vec![PartitionError::NewLeaderElected as i16])
    }
}
