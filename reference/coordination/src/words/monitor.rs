//! The words that report a server's numbers: `srvr`, `stat` and `mntr`.

use std::fmt::{self, Display, Write};
use std::sync::LazyLock;
use std::sync::atomic::Ordering::Relaxed;

use highwater_ensemble::{BufferStats, Metrics, Mode, Replica, Status};
use rustix::process::{Resource, getrlimit};

use super::listing;
use crate::clock::{formatted, millis};
use crate::disk::Disks;
use crate::server::Context;

/// The ZooKeeper version whose protocol is implemented, our own version, and when the executable was written.
pub(super) fn version() -> String {
    static BUILT_MS: LazyLock<i64> = LazyLock::new(|| {
        std::env::current_exe().and_then(|path| path.metadata()?.modified()).map_or(0, millis)
    });
    let built = formatted(*BUILT_MS, "%Y-%m-%d %H:%M UTC");
    format!("3.9.5-highwater-{}, built on {built}", env!("CARGO_PKG_VERSION"))
}

/// A replica's numbers at one moment, counted as ZooKeeper counts.
pub(super) struct Seen {
    status: Status,
    metrics: Metrics,
}

impl Seen {
    pub(super) fn of(replica: &mut Replica<Disks>) -> Self {
        let mut status = replica.status();
        // ZooKeeper holds the root twice, with an empty path and as `/`.
        status.nodes += 1;
        status.data_bytes += 1;
        status.watches = replica.database().watch_count();
        Self { status, metrics: replica.metrics() }
    }
}

/// `srvr` and `stat`.
pub(super) fn server(text: &mut String, context: &Context, seen: &Seen, with_clients: bool) -> fmt::Result {
    let status = &seen.status;
    writeln!(text, "Zookeeper version: {}", version())?;
    if with_clients {
        writeln!(text, "Clients:")?;
        listing::connections(text, context, true)?;
    }
    let latency = context.traffic.latency();
    let (min, max) = (latency.min / 1000, latency.max / 1000);
    writeln!(text, "Latency min/avg/max: {min}/{}/{max}", decimal(latency.average_ms()))?;
    writeln!(text, "Received: {}", context.traffic.received.load(Relaxed))?;
    writeln!(text, "Sent: {}", context.traffic.sent.load(Relaxed))?;
    writeln!(text, "Connections: {}", context.gate.clients().len())?;
    writeln!(text, "Outstanding: {}", status.outstanding)?;
    writeln!(text, "Zxid: {:#x}", i64::from(status.processed))?;
    writeln!(text, "Mode: {}", status.mode.name())?;
    writeln!(text, "Node count: {}", status.nodes)?;
    if status.mode == Mode::Leading {
        let BufferStats { last, min, max, .. } = seen.metrics.proposals;
        writeln!(text, "Proposal sizes last/min/max: {last}/{min}/{max}")?;
    }
    Ok(())
}

/// `mntr`.
pub(super) fn pairs(text: &mut String, context: &Context, seen: &Seen) -> fmt::Result {
    let Seen { status, metrics } = seen;
    let (latency, responses) = (context.traffic.latency(), *context.traffic.sizes());
    let mut pair = |key: &str, value: &dyn Display| writeln!(text, "zk_{key}\t{value}");
    pair("version", &version())?;
    pair("server_state", &status.mode.name())?;
    match status.mode {
        Mode::Standalone | Mode::Looking => {}
        Mode::Leading => pair("peer_state", &"leading - broadcast")?,
        Mode::Following => pair("peer_state", &"following - broadcast")?,
        Mode::Observing => {
            pair("peer_state", &"observing - broadcast")?;
            pair("observer_master_id", &status.leader.map_or(-1, |leader| i16::from(leader.0)))?;
        }
    }
    pair("min_latency", &(latency.min / 1000))?;
    pair("avg_latency", &decimal(latency.average_ms()))?;
    pair("max_latency", &(latency.max / 1000))?;
    pair("packets_received", &context.traffic.received.load(Relaxed))?;
    pair("packets_sent", &context.traffic.sent.load(Relaxed))?;
    pair("num_alive_connections", &context.gate.clients().len())?;
    pair("outstanding_requests", &status.outstanding)?;
    pair("znode_count", &status.nodes)?;
    pair("watch_count", &status.watches)?;
    pair("ephemerals_count", &status.ephemerals)?;
    pair("approximate_data_size", &status.data_bytes)?;
    pair("global_sessions", &status.sessions)?;
    pair("uptime", &context.began.elapsed().as_millis())?;
    pair("auth_failed_count", &(metrics.auth_failed + context.failed_handshakes.load(Relaxed)))?;
    pair("invalid_peer_messages", &metrics.invalid_messages)?;
    pair("last_client_response_size", &responses.last)?;
    pair("min_client_response_size", &responses.min)?;
    pair("max_client_response_size", &responses.max)?;
    // There are no local sessions, no connection throttle and no TLS.
    pair("local_sessions", &0)?;
    pair("connection_drop_probability", &decimal(0.0))?;
    pair("outstanding_tls_handshake", &0)?;
    if let Ok(open) = std::fs::read_dir("/dev/fd") {
        pair("open_file_descriptor_count", &open.count())?;
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        pair("max_file_descriptor_count", &limit)?;
    }
    if status.mode != Mode::Standalone {
        pair("quorum_size", &context.config.replica.voters.len())?;
    }
    if status.mode == Mode::Leading {
        pair("learners", &metrics.learners)?;
        pair("synced_followers", &(status.synced_followers - metrics.synced_observers))?;
        pair("synced_observers", &metrics.synced_observers)?;
        // Only a reconfiguration has followers without a vote.
        pair("synced_non_voting_followers", &0)?;
        pair("pending_syncs", &metrics.pending_syncs)?;
        pair("leader_uptime", &metrics.leader_uptime.as_millis())?;
        pair("last_proposal_size", &metrics.proposals.last)?;
        pair("min_proposal_size", &metrics.proposals.min)?;
        pair("max_proposal_size", &metrics.proposals.max)?;
    }
    Ok(())
}

/// Formats a floating-point number as Java does.
fn decimal(number: f64) -> String {
    format!("{:?}", (number * 10_000.0).round() / 10_000.0)
}
