//! Connections to the other ensemble members, over ZooKeeper's two peer ports.
//!
//! - [`election`]: one connection per pair of servers, over which they exchange votes.
//! - [`link`]: a connection from each learner to its leader, for all Zab and client traffic.
//! - [`handshake`] and [`sasl`]: how both kinds begin.
//!
//! The replica produces and interprets the messages. This module only frames streams and maintains
//! connections. The wire format is ZooKeeper's, so the ensemble may include ZooKeeper servers.

mod election;
mod handshake;
mod link;
mod sasl;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use highwater_core::ServerId;
use highwater_net::TcpListener;
use tokio::sync::mpsc;

use self::handshake::Handshakes;
use crate::config::ServiceConfig;
use crate::runtime::Handle;
use crate::security::QuorumSecurity;

/// The listeners of a server in an ensemble.
pub(crate) struct Ports {
    /// For learners.
    pub(crate) learners: TcpListener,
    /// For election notifications.
    pub(crate) elections: TcpListener,
}

/// A handle for reaching the other servers.
pub(crate) struct Peers {
    config: Arc<ServiceConfig>,
    replica: Handle,
    handshakes: Arc<Handshakes>,
    lanes: HashMap<ServerId, mpsc::UnboundedSender<election::Event>>,
}

impl Peers {
    /// Sets up this server's peer connections. `ports` is `None` for a standalone server.
    pub(crate) fn new(
        config: &Arc<ServiceConfig>,
        security: QuorumSecurity,
        replica: Handle,
        ports: Option<Ports>,
    ) -> Self {
        let handshakes = Arc::new(Handshakes::new(security));
        let lanes = match (config.own(), ports) {
            (Some(own), Some(ports)) => {
                highwater_net::spawn(link::accept(ports.learners, handshakes.clone(), replica.clone()));
                election::start(config, own, ports.elections, &handshakes, &replica)
            }
            _ => HashMap::new(),
        };
        Self { config: config.clone(), replica, handshakes, lanes }
    }

    /// Sends a notification.
    pub(crate) fn notify(&self, to: ServerId, frame: Bytes) {
        if let Some(lane) = self.lanes.get(&to) {
            // A lane stops only when the replica does.
            let _ = lane.send(election::Event::Say(frame));
        }
    }

    /// Connects to a server's learner port.
    pub(crate) fn dial(&self, to: ServerId) {
        highwater_net::spawn(link::dial(
            self.config.clone(),
            self.handshakes.clone(),
            to,
            self.replica.clone(),
        ));
    }
}
