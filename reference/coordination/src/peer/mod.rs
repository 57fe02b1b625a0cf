//! The other servers of the ensemble, over the two ports that ZooKeeper has for them.
//!
//! - [`election`]: one connection for each pair of servers, on which they tell each other what they vote for.
//! - [`link`]: a connection from each learner to its leader, for all that Zab and clients need.
//!
//! All that goes over both is the replica's: here streams are cut, and connections kept. The bytes are ZooKeeper's own, so that its servers may be among the others.

mod election;
mod link;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::ServerId;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::config::{Member, ServiceConfig};
use crate::runtime::Handle;

/// How long it may take to connect to another server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The listeners of a server in an ensemble.
pub(crate) struct Ports {
    /// For learners.
    pub(crate) learners: TcpListener,
    /// For notifications of elections.
    pub(crate) elections: TcpListener,
}

/// Reaches the other servers.
pub(crate) struct Peers {
    config: Arc<ServiceConfig>,
    replica: Handle,
    lanes: HashMap<ServerId, mpsc::UnboundedSender<election::Event>>,
}

impl Peers {
    /// Of this server. `ports` are there if it is not alone.
    pub(crate) fn new(config: &Arc<ServiceConfig>, replica: Handle, ports: Option<Ports>) -> Self {
        let lanes = match (config.own(), ports) {
            (Some(own), Some(ports)) => {
                highwater_net::spawn(link::accept(ports.learners, replica.clone()));
                election::start(config, own, ports.elections, &replica)
            }
            _ => HashMap::new(),
        };
        Self { config: config.clone(), replica, lanes }
    }

    /// Sends a notification.
    pub(crate) fn notify(&self, to: ServerId, frame: Bytes) {
        if let Some(lane) = self.lanes.get(&to) {
            // A lane ends with the replica only.
            let _ = lane.send(election::Event::Say(frame));
        }
    }

    /// Connects to the port for learners.
    pub(crate) fn dial(&self, to: ServerId) {
        highwater_net::spawn(link::dial(self.config.clone(), to, self.replica.clone()));
    }
}

/// Connects to a port of another server.
async fn connect(member: &Member, port: u16) -> io::Result<TcpStream> {
    let connecting = TcpStream::connect((member.host.as_str(), port));
    let stream = timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| io::ErrorKind::TimedOut)??;
    highwater_net::prepare(&stream)?;
    Ok(stream)
}
