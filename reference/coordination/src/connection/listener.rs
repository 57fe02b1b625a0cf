//! Accepts client connections, subject to the limits.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use highwater_ensemble::ClientId;
use highwater_net::{LogLimit, Refusal, Slot, Slots, TcpListener, TcpStream};
use tokio::sync::watch;

use super::client::Client;
use super::exchange::{self, End};
use crate::security::Transport;
use crate::server::Context;

/// A server's shutdown stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Not shutting down.
    Serving,
    /// No more requests are read.
    Draining,
}

/// Enforces the connection limits and tracks connected clients.
#[derive(Debug)]
pub(crate) struct Gate {
    max: usize,
    per_ip_max: usize,
    slots: Slots,
    clients: Mutex<BTreeMap<ClientId, Arc<Client>>>,
    log: LogLimit,
    stage: watch::Sender<Stage>,
}

/// A connected client. Dropping it removes the client from the gate's list.
pub(super) struct Presence {
    gate: Arc<Gate>,
    id: ClientId,
}

impl Gate {
    /// Creates a gate with the limits `maxCnxns` and `maxClientCnxns`.
    pub(crate) fn new(max: usize, per_ip_max: usize) -> Arc<Self> {
        let (slots, clients, log) = Default::default();
        Arc::new(Self { max, per_ip_max, slots, clients, log, stage: watch::Sender::new(Stage::Serving) })
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<ClientId, Arc<Client>>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of open connections.
    pub(crate) fn count(&self) -> usize {
        self.slots.count()
    }

    /// The connections, with or without a session, oldest first.
    pub(crate) fn clients(&self) -> Vec<Arc<Client>> {
        self.known().values().cloned().collect()
    }

    /// Stops accepting connections and reading requests.
    pub(crate) fn close(&self) {
        self.stage.send_replace(Stage::Draining);
    }

    /// Waits until all connections have closed.
    pub(crate) async fn empty(&self) {
        // The listener and every connection each hold a receiver.
        self.stage.closed().await;
    }

    fn closed(&self, address: SocketAddr, reason: &dyn fmt::Display) {
        if self.log.allows() {
            tracing::warn!("closed the connection of {address}: {reason}");
        }
    }

    pub(super) fn know(self: &Arc<Self>, client: Arc<Client>) -> Presence {
        let id = client.id;
        self.known().insert(id, client);
        Presence { gate: self.clone(), id }
    }

    fn enter(&self, stream: &TcpStream, address: SocketAddr) -> Result<Slot, String> {
        let ip = address.ip();
        self.slots.admit(stream, ip, self.max, self.per_ip_max).map_err(|refusal| match refusal {
            Refusal::Total(count) => format!("{count} connections are open, the limit of maxCnxns"),
            Refusal::PerAddress(count) => {
                format!("Too many connections from {ip} - max is {count} (maxClientCnxns)")
            }
            Refusal::Descriptors(message) => message,
        })
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.gate.known().remove(&self.id);
    }
}

/// A port for clients.
pub(crate) struct ClientPort {
    /// Its setting.
    pub(crate) key: &'static str,
    pub(crate) listener: TcpListener,
    pub(crate) address: SocketAddr,
    pub(crate) transport: Transport,
}

/// Accepts connections until the gate is closed.
pub(crate) async fn listen(mut port: ClientPort, context: Arc<Context>) {
    let mut stage = context.gate.stage.subscribe();
    loop {
        tokio::select! {
            biased;
            _ = stage.wait_for(|stage| *stage != Stage::Serving) => return,
            (stream, address) = port.listener.accept(port.key) => admit(stream, address, port.transport.clone(), &context),
        }
    }
}

fn admit(stream: TcpStream, address: SocketAddr, transport: Transport, context: &Arc<Context>) {
    // On a dual-stack socket an IPv4 client has the address `::ffff:a.b.c.d`.
    let address = SocketAddr::new(address.ip().to_canonical(), address.port());
    let gate = &context.gate;
    let slot = match gate.enter(&stream, address) {
        Ok(slot) => slot,
        Err(reason) => return gate.closed(address, &reason),
    };
    if let Err(error) = stream.prepare() {
        return gate.closed(address, &error);
    }
    let (context, stage) = (context.clone(), gate.stage.subscribe());
    highwater_net::spawn(async move {
        match exchange::run(&context, stream, address, &transport, stage).await {
            End::Closed => tracing::debug!(%address, "a connection ended"),
            End::Because(reason) => context.gate.closed(address, &reason),
        }
        drop(slot);
    });
}
