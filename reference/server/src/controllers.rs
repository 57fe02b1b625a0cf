//! Controller addresses, from the voter set in the log, from `controller.quorum.voters`, or from other nodes'
//! reports of the leader.
//!
//! A node may have to reach a leader that is not in its voter set, because the node is behind or the leader
//! is leaving. So the addresses of former voters are kept, and the quorum's messages carry the leader's
//! (KIP-853).

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use highwater_core::batch::VoterEndpoint;
use highwater_core::quorum::Quorum;
use highwater_core::{Epoch, NodeId};

use crate::config::ServerConfig;

/// The maximum number of reported leader addresses kept. Anyone who reaches the listener can report one.
const HEARD_MAX: usize = 256;

/// A host and a port.
pub(crate) type Address = (String, u16);

/// The addresses of controllers, shared by all tasks of a server.
#[derive(Debug)]
pub(crate) struct Controllers {
    me: NodeId,
    /// The listener at which controllers are reached: the first of `controller.listener.names`.
    listener: String,
    /// This node's own endpoints.
    pub(crate) own: Vec<VoterEndpoint>,
    configured: BTreeMap<NodeId, Address>,
    /// `controller.quorum.bootstrap.servers`, under ids counting down from -2.
    contacts: BTreeMap<NodeId, Address>,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    epoch: Epoch,
    voters: Vec<NodeId>,
    /// Each voter's endpoints, from the last VotersRecord that included it.
    recorded: BTreeMap<NodeId, Vec<VoterEndpoint>>,
    /// Each leader's reported address, with the epoch it led.
    heard: BTreeMap<NodeId, (Epoch, Address)>,
}

impl Controllers {
    pub(crate) fn new(config: &ServerConfig, own: Vec<VoterEndpoint>) -> Self {
        let (mut configured, mut contacts) = (BTreeMap::new(), BTreeMap::new());
        for voter in &config.voters {
            configured.insert(voter.id, (voter.host.clone(), voter.port));
        }
        for (index, address) in (2..).zip(config.bootstrap_servers()) {
            contacts.insert(NodeId(-index), address.clone());
        }
        let listener = config.controller_listener_names.first().cloned().unwrap_or_default();
        Self { me: config.node_id, listener, own, configured, contacts, known: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The placeholder ids of the bootstrap servers.
    pub(crate) fn contacts(&self) -> Vec<NodeId> {
        self.contacts.keys().rev().copied().collect()
    }

    /// Copies the quorum's epoch and voters.
    pub(crate) fn follow(&self, quorum: &Quorum) {
        let mut known = self.known();
        known.epoch = quorum.epoch();
        known.voters = quorum.voters().ids().collect();
        for voter in quorum.recorded_voters().map_or(&[][..], |(_, voters)| voters) {
            known.recorded.insert(voter.key.id, voter.endpoints.clone());
        }
    }

    /// Records the address that a message gave for an epoch's leader.
    pub(crate) fn heard(&self, epoch: Epoch, leader: NodeId, address: Address) {
        let heard = &mut self.known().heard;
        if heard.len() >= HEARD_MAX {
            heard.clear();
        }
        if heard.get(&leader).is_none_or(|(known, _)| *known <= epoch) {
            heard.insert(leader, (epoch, address));
        }
    }

    /// The current voters.
    pub(crate) fn voters(&self) -> Vec<NodeId> {
        self.known().voters.clone()
    }

    /// Picks the endpoint through which this node reaches a controller.
    pub(crate) fn pick(&self, endpoints: &[VoterEndpoint]) -> Option<Address> {
        let endpoint =
            endpoints.iter().find(|endpoint| endpoint.name.eq_ignore_ascii_case(&self.listener))?;
        Some((endpoint.host.clone(), endpoint.port))
    }

    /// The current address of a controller or bootstrap server.
    pub(crate) fn address(&self, id: NodeId) -> Option<Address> {
        let known = self.known();
        let heard = known.heard.get(&id);
        let Some(recorded) = known.recorded.get(&id) else {
            let configured = self.configured.get(&id).or_else(|| self.contacts.get(&id));
            return configured.or(heard.map(|(_, address)| address)).cloned();
        };
        match heard {
            _ if id == self.me => self.pick(&self.own),
            // The leader may have moved since the record was written.
            Some((epoch, address)) if *epoch >= known.epoch => Some(address.clone()),
            _ => self.pick(recorded),
        }
    }

    /// All endpoints of a voter, from the voter set or the configuration.
    pub(crate) fn endpoints(&self, id: NodeId) -> Vec<VoterEndpoint> {
        let recorded = self.known().recorded.get(&id).cloned();
        let configured = |(host, port)| VoterEndpoint { name: self.listener.clone(), host, port };
        recorded.unwrap_or_else(|| Vec::from_iter(self.configured.get(&id).cloned().map(configured)))
    }
}
