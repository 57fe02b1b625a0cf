//! Accepts connections, within the limits.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, io};

use highwater_net::{LogLimit, Refusal, Slot, Slots, TcpListener, TcpStream};
use highwater_security::Acceptor;
use socket2::SockRef;
use tokio::sync::watch;

use super::Stage;
use super::exchange::{self, ConnectionLimits, End};
use super::memory::MemoryPool;
use crate::api::{CONNECTION, Client, Context, ListenerKind};
use crate::config::{Limits, ServerConfig};

/// Applies `max.connections` and `max.connections.per.ip`, and ends the connections when the server stops.
///
/// As in Kafka, clients cannot crowd out the cluster: controller listeners are counted apart, and a separate inter-broker listener is
/// exempt from `max.connections`.
#[derive(Debug)]
pub(crate) struct Gate {
    limits: RwLock<Arc<Limits>>,
    slots: Slots,
    controller_slots: Slots,
    exempt_listener: Option<String>,
    memory: MemoryPool,
    log: LogLimit,
    /// How many connections have been admitted.
    admitted: AtomicU64,
    stage: watch::Sender<Stage>,
}

impl Gate {
    /// Creates a gate with the limits of the properties file.
    pub(crate) fn new(config: &ServerConfig) -> Arc<Self> {
        Arc::new(Self {
            limits: RwLock::new(Arc::new(config.limits.clone())),
            slots: Slots::default(),
            controller_slots: Slots::default(),
            exempt_listener: config
                .inter_broker_listener
                .clone()
                .filter(|_| config.advertised_listeners.len() > 1),
            memory: MemoryPool::new(config),
            log: LogLimit::default(),
            admitted: AtomicU64::new(0),
            stage: watch::Sender::new(Stage::Serving),
        })
    }

    /// Changes the limits for new connections.
    pub(crate) fn set_limits(&self, limits: Limits) {
        *self.limits.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(limits);
    }

    fn limits(&self) -> Arc<Limits> {
        self.limits.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The number of open connections.
    pub(crate) fn count(&self) -> usize {
        self.slots.count() + self.controller_slots.count()
    }

    /// Stops accepting connections, and closes each one once its requests are answered.
    pub(crate) fn close(&self) {
        self.stage.send_replace(Stage::Draining);
    }

    /// Stops accepting connections, and closes them all at once.
    pub(crate) fn cut(&self) {
        self.stage.send_replace(Stage::Cut);
    }

    /// Waits until all connections have closed.
    pub(crate) async fn empty(&self) {
        // Every connection and every listener holds a receiver.
        self.stage.closed().await;
    }

    fn enter(
        &self,
        stream: &TcpStream,
        ip: IpAddr,
        kind: ListenerKind,
        listener: &str,
    ) -> Result<Slot, String> {
        let limits = self.limits();
        let slots = if kind == ListenerKind::Controller { &self.controller_slots } else { &self.slots };
        let max = if self.exempt_listener.as_deref() == Some(listener) {
            usize::MAX
        } else {
            limits.connections_max
        };
        let overridden = limits.connections_per_ip_overrides.get(&ip.to_string());
        let ip_max = overridden.copied().unwrap_or(limits.connections_per_ip_max);
        slots.admit(stream, ip, max, ip_max).map_err(|refusal| match refusal {
            Refusal::Total(count) => format!("{count} connections are open, the limit of max.connections"),
            Refusal::PerAddress(count) => {
                format!("{count} connections from this address are open, the limit of max.connections.per.ip")
            }
            Refusal::Descriptors(message) => message,
        })
    }

    fn closed(&self, address: SocketAddr, listener: &str, reason: &dyn fmt::Display) {
        if self.log.allows() {
            tracing::warn!(%address, listener, "closed a connection: {reason}");
        }
    }
}

/// Accepts connections until the gate is closed.
pub(crate) async fn listen(
    mut listener: TcpListener,
    kind: ListenerKind,
    name: Arc<str>,
    acceptor: Arc<Acceptor>,
    context: Arc<Context>,
    gate: Arc<Gate>,
) {
    let mut stage = gate.stage.subscribe();
    loop {
        tokio::select! {
            biased;
            _ = stage.wait_for(|stage| *stage != Stage::Serving) => return,
            (stream, address) = listener.accept(&name) => admit(stream, address, kind, &name, acceptor.clone(), &context, &gate),
        }
    }
}

fn admit(
    stream: TcpStream,
    address: SocketAddr,
    kind: ListenerKind,
    name: &Arc<str>,
    acceptor: Arc<Acceptor>,
    context: &Arc<Context>,
    gate: &Arc<Gate>,
) {
    let slot = match gate.enter(&stream, address.ip(), kind, name) {
        Ok(slot) => slot,
        Err(reason) => return gate.closed(address, name, &reason),
    };
    let limits = gate.limits();
    if let Err(error) = prepare(&stream, &limits) {
        return gate.closed(address, name, &error);
    }
    let (context, name, stage) = (context.clone(), name.clone(), gate.stage.subscribe());
    let gate = gate.clone();
    let closed = context.metrics.connections_closed.clone();
    let number = gate.admitted.fetch_add(1, Ordering::Relaxed);
    highwater_net::spawn(async move {
        let client = Client::new(address, kind, name.clone());
        let terms = ConnectionLimits {
            request_bytes_max: limits.request_bytes_max,
            idle_max: limits.connections_idle_max,
            memory: &gate.memory,
            acceptor: &acceptor,
            setup_timeout: limits.connection_setup_timeout,
        };
        let end = CONNECTION.scope(number, exchange::run(context, client, stream, terms, stage)).await;
        match end {
            End::Closed => tracing::debug!(%address, listener = &*name, "a connection ended"),
            End::Idle => tracing::debug!(%address, listener = &*name, "closed a connection: it was idle"),
            End::Because(reason) => {
                closed.inc();
                gate.closed(address, &name, &reason);
            }
        }
        drop(slot);
    });
}

fn prepare(stream: &TcpStream, limits: &Limits) -> io::Result<()> {
    let Some(stream) = stream.as_real() else { return Ok(()) };
    highwater_net::prepare(stream)?;
    let socket = SockRef::from(stream);
    if let Some(bytes) = limits.send_buffer_bytes {
        socket.set_send_buffer_size(bytes)?;
    }
    if let Some(bytes) = limits.receive_buffer_bytes {
        socket.set_recv_buffer_size(bytes)?;
    }
    Ok(())
}
