//! The ports of a cluster, reserved while it runs.

use std::io;

use highwater_ports::{Reservations, probe};

use crate::ClusterError;
use crate::layout::{Layout, ServerPorts};

/// Ports that no other cluster will pick until this is dropped.
#[derive(Default)]
pub(crate) struct Ports(Reservations);

fn refused(error: io::Error) -> ClusterError {
    ClusterError::Refused(error.to_string())
}

impl Ports {
    /// Takes a port that the user chose. The user may already hold its reservation.
    pub(crate) fn take(&mut self, port: u16) -> Result<u16, ClusterError> {
        probe(port).map_err(|error| {
            ClusterError::Refused(format!(
                "127.0.0.1:{port}: {error}. Stop the process that uses the port, or choose another with --port; \
                 brokers use consecutive ports."
            ))
        })?;
        self.0.try_reserve(port).map_err(refused)?;
        Ok(port)
    }

    /// Reserves the nodes' ports of a stored layout again. If one is in use, its node reports that when it starts.
    pub(crate) fn retake(&mut self, layout: &Layout) -> Result<(), ClusterError> {
        for node in &layout.nodes {
            let mut ports = Vec::from_iter(node.controller);
            if let Some(broker) = node.broker {
                ports.extend([broker.client, broker.internal]);
            }
            if let Some(server) = node.coordination {
                ports.extend([server.client, server.learners, server.election]);
            }
            for port in ports {
                self.0.try_reserve(port).map_err(refused)?;
            }
        }
        Ok(())
    }

    /// Picks the three ports of a coordination server.
    pub(crate) fn of_server(&mut self) -> Result<ServerPorts, ClusterError> {
        Ok(ServerPorts { client: self.free()?, learners: self.free()?, election: self.free()? })
    }

    pub(crate) fn free(&mut self) -> Result<u16, ClusterError> {
        self.0.any().map_err(refused)
    }

    /// Releases the reservation of a port that this process listens on until it exits. A large cluster has
    /// hundreds, and each reservation costs a file descriptor.
    pub(crate) fn release(&mut self, port: u16) {
        self.0.release(port);
    }
}
