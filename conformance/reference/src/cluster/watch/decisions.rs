//! Rules for how one committed batch of metadata may change a partition.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use highwater_core::controller::{Image, MIN_ISR, RegisterBroker, UNCLEAN_ELECTION};
use highwater_core::partition::{AlterPartition, LeaderRecovery, PartitionState};
use highwater_core::{NodeId, Uuid};
use highwater_node::message::TopicPartition;

use super::{Check, broker_epoch, is_active, min_isr, names, setting};
use crate::oracle::same_members;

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

/// One partition before and after a batch.
struct Change<'a> {
    id: TopicPartition,
    image: &'a Image,
    known: &'a Known,
    new: &'a PartitionState,
}

impl fmt::Display for Change<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a change from {} to {}", describe(&self.known.state), describe(self.new))
    }
}

fn describe(state: &PartitionState) -> String {
    let (leader, isr, elr) = (names(state.leader.as_slice()), names(&state.isr), names(&state.elr));
    format!("leader {leader} in epoch {}, ISR {isr}, ELR {elr}", state.leader_epoch)
}

/// Whether a broker is active and still has the disk of its replica.
fn may_lead(image: &Image, id: TopicPartition, node: NodeId) -> bool {
    let (Some(placed), Some(broker)) = (image.registration(id.topic, id.partition), image.broker(node))
    else {
        return false;
    };
    is_active(image, node) && placed.directories.iter().any(|disk| broker.directories.contains(disk))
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
        for (broker, (heard, lasts)) in &self.sessions {
            demand!(
                now >= *heard + *lasts || is_active(image, *broker),
                "isr/broker/3",
                "a broker to keep its registration while its session lasts",
                "{broker} fenced or replaced {:?} after a heartbeat",
                now - *heard
            );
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

    fn registered_anew(&self, image: &Image, node: NodeId) -> bool {
        self.broker_epochs.get(&node) != Some(&broker_epoch(image, node))
    }

    fn allows_unclean(&self, image: &Image, id: TopicPartition) -> bool {
        setting(image, id, UNCLEAN_ELECTION)
            .map_or(self.unclean_by_default, |it| it.eq_ignore_ascii_case("true"))
    }

    fn partition(&mut self, image: &Image, id: TopicPartition, new: &PartitionState) -> Check {
        demand!(
            new.isr.iter().all(|node| is_active(image, *node) && !self.registered_anew(image, *node)),
            "isr/safety/10",
            "no member that is fenced, shutting down or newly registered",
            "{}",
            describe(new)
        );
        if new.leader.is_none() {
            let candidates = if self.allows_unclean(image, id) { &new.replicas } else { &new.elr };
            demand!(
                !new.isr.iter().chain(candidates).any(|node| may_lead(image, id, *node)),
                "isr/elect/1",
                "a leader, since a candidate is available",
                "{}",
                describe(new)
            );
        }
        let mut last_leader = new.leader;
        if let Some(known) = self.partitions.remove(&id) {
            let change = Change { id, image, known: &known, new };
            let unclean = self.election(&change)?;
            self.isr(&change)?;
            self.elr(&change, unclean)?;
            last_leader = last_leader.or(known.last_leader);
        } else {
            demand!(
                new.replicas.iter().all(|node| new.isr.contains(node) || !is_active(image, *node)),
                "isr/isr/6",
                "every active replica in the first ISR",
                "{}",
                describe(new)
            );
        }
        let min_isr = setting(image, id, MIN_ISR).map(str::to_owned);
        self.partitions.insert(id, Known { state: new.clone(), min_isr, last_leader });
        self.proposals.retain(|(of, proposal)| *of != id || proposal.partition_epoch >= new.partition_epoch);
        Ok(())
    }

    /// Returns whether there was an unclean election.
    fn election(&mut self, change: &Change<'_>) -> Result<bool, String> {
        let Change { id, image, known, new } = *change;
        let old = &known.state;
        if new.leader == old.leader {
            return Ok(false);
        }
        let available = |node: &NodeId| may_lead(image, id, *node);
        demand!(
            new.leader_epoch > old.leader_epoch
                && new.leader.iter().all(available)
                && (!old.leader.iter().any(available) || new.leader == new.replicas.first().copied()),
            "isr/elect/1",
            "a new epoch, and a live leader replaced only by the preferred replica",
            "{change}"
        );
        let Some(leader) = new.leader.filter(|leader| !old.isr.contains(leader)) else { return Ok(false) };
        let unclean = !old.elr.contains(&leader);
        let better = old.isr.iter().chain(old.elr.iter().filter(|_| unclean)).any(available);
        demand!(
            !better && new.isr == [leader],
            "isr/elect/1",
            "a leader from the ISR, else the ELR, else any replica; one from outside the ISR becomes its \
             only member",
            "{change}"
        );
        if !unclean {
            return Ok(false);
        }
        let forsaken = old.isr.iter().chain(&old.elr).all(|node| self.registered_anew(image, *node));
        let unasked = self.allows_unclean(image, id) || forsaken && known.last_leader == new.leader;
        demand!(
            (unasked || self.unclean_requests > 0) && new.recovery == LeaderRecovery::Recovering,
            "isr/elect/3",
            "an unclean election only where it is allowed, and a recovering leader after it",
            "{change}"
        );
        self.unclean_requests -= usize::from(!unasked);
        Ok(true)
    }

    fn isr(&self, change: &Change<'_>) -> Check {
        let Change { id, image, known, new } = *change;
        let old = &known.state;
        let recovers = old.recovery == LeaderRecovery::Recovering && new.recovery != old.recovery;
        let stay: Vec<NodeId> = old.isr.iter().copied().filter(|node| is_active(image, *node)).collect();
        if !recovers && (same_members(&stay, &new.isr) || stay.is_empty() && new.isr == new.leader.as_slice())
        {
            return Ok(());
        }
        let is_current =
            |&(node, stated): &(NodeId, i64)| stated == -1 || stated == broker_epoch(image, node);
        let asked = self.proposals.iter().any(|(of, proposal)| {
            (*of, Some(proposal.leader), proposal.partition_epoch) == (id, old.leader, old.partition_epoch)
                && same_members(&proposal.isr.iter().map(|(node, _)| *node).collect::<Vec<_>>(), &new.isr)
                && proposal.isr.iter().all(is_current)
        });
        demand!(
            asked,
            "isr/isr/2",
            "a proposal by the leader, with current partition and broker epochs",
            "{change}"
        );
        Ok(())
    }

    fn elr(&self, change: &Change<'_>, unclean: bool) -> Check {
        let Change { id, image, known, new } = *change;
        let reconfigured = known.min_isr.as_deref() != setting(image, id, MIN_ISR);
        if unclean || reconfigured || new.isr.len() >= min_isr(image, id) {
            demand!(
                new.elr.is_empty(),
                "isr/elr/3",
                "an empty ELR once records can be committed without its members",
                "{change}"
            );
            return Ok(());
        }
        for node in &new.replicas {
            let had_all = known.state.isr.contains(node) || known.state.elr.contains(node);
            let mut eligible = had_all && !new.isr.contains(node);
            if eligible && self.registered_anew(image, *node) {
                // A broker that registers with the controller in its own process sends no message.
                let stated = image.broker(*node).and_then(|it| *self.clean_shutdowns.get(&it.incarnation)?);
                let Some(stated) = stated else { continue };
                eligible = self.broker_epochs.get(node) == Some(&stated);
            }
            demand!(
                new.elr.contains(node) == eligible,
                "isr/elr/1",
                "an ELR of exactly the replicas that left a small ISR and have had no unclean shutdown since",
                "{change}"
            );
        }
        Ok(())
    }
}
