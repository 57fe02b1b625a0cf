//! Shorthands for the specification. No rule of the protocol is here.

use super::{
    Broker, BrokerId, Controller, Epoch, Fetch, Leader, Message, Offset, Proposal, Record, Role, State, Value,
};
use crate::collections::BitSet;

pub(super) fn values(log: &[Record]) -> impl Iterator<Item = Value> {
    log.iter().map(|record| record.value)
}

/// The log's largest epoch up to `epoch`, and the offset after its last record.
pub(super) fn end_of_epoch(log: &[Record], epoch: Epoch) -> (Epoch, Offset) {
    let last = log.iter().rposition(|record| record.leader_epoch <= epoch);
    last.map_or((0, 0), |offset| (log[offset].leader_epoch, offset + 1))
}

impl State {
    /// The leader of the newest epoch, once it knows that it leads.
    pub fn leader(&self) -> Option<&Broker> {
        let broker = &*self.brokers[self.controller.leader?];
        (broker.leader()?.leader_epoch == self.controller.leader_epoch).then_some(broker)
    }

    pub(super) fn isr_and_elr(&self) -> impl Iterator<Item = &Broker> {
        self.controller.isr.iter().chain(&self.controller.elr).map(|&id| &*self.brokers[id])
    }

    /// Whether its leader still waits for the outcome.
    pub(super) fn is_pending(&self, proposal: &Proposal) -> bool {
        self.brokers[proposal.leader].leader().is_some_and(|leader| {
            leader.partition_epoch == proposal.partition_epoch
                && leader.pending_isr.as_ref() == Some(&proposal.isr)
        })
    }

    /// The fetches whose request or response is in flight.
    pub(super) fn fetches(&self) -> impl Iterator<Item = &Fetch> {
        self.messages.iter().filter_map(|message| match message {
            Message::Fetch { fetch, .. } | Message::FetchResponse { fetch, .. } => Some(fetch),
            Message::AlterPartition { .. } | Message::AlterPartitionResponse { .. } => None,
        })
    }
}

impl Controller {
    pub(super) fn replicas(&self) -> BitSet<BrokerId> {
        (0..self.broker_epochs.len()).filter(|id| !self.unassigned.contains(id)).collect()
    }
}

impl Broker {
    pub fn is_up(&self) -> bool {
        !matches!(self.role, Role::Down)
    }

    /// Its state as leader, if it believes that it leads.
    pub fn leader(&self) -> Option<&Leader> {
        if let Role::Leader(leader) = &self.role { Some(leader) } else { None }
    }

    pub(super) fn leader_mut(&mut self) -> Option<&mut Leader> {
        if let Role::Leader(leader) = &mut self.role { Some(leader) } else { None }
    }

    pub(super) fn has(&self, value: &Value) -> bool {
        values(&self.log).any(|own| own == *value)
    }
}

impl Leader {
    /// The union of the ISR and the proposed one. A proposal only adds or only removes, so it is the larger.
    pub fn maximal_isr(&self) -> &BitSet<BrokerId> {
        self.pending_isr.as_ref().filter(|pending| pending.len() > self.isr.len()).unwrap_or(&self.isr)
    }
}

impl Message {
    /// `None` is the controller.
    pub(super) fn receiver(&self) -> Option<BrokerId> {
        match self {
            Self::Fetch { fetch, .. } => Some(fetch.leader),
            Self::FetchResponse { fetch, .. } => Some(fetch.follower),
            Self::AlterPartition { .. } => None,
            Self::AlterPartitionResponse { proposal, .. } => Some(proposal.leader),
        }
    }
}
