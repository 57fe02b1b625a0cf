//! Links between nodes, and which of them are cut.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// A directed link from the first node to the second.
pub type Link = (i32, i32);

/// The kind of traffic on a link, determined by the destination port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrafficKind {
    /// To a controller: votes, the metadata log, heartbeats and broker requests.
    Quorum,
    /// To a broker: replication, and requests from a ZooKeeper-elected controller.
    Brokers,
    /// From a broker to a coordination server.
    Sessions,
    /// Between coordination servers.
    Ensemble,
}

/// Bytes sent between nodes, in both directions. Excludes a process's traffic with itself and with clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Traffic with controllers.
    pub quorum: u64,
    /// Traffic with brokers.
    pub brokers: u64,
    /// Traffic between brokers and coordination servers.
    pub sessions: u64,
    /// Traffic between coordination servers.
    pub ensemble: u64,
}

impl Traffic {
    /// The total bytes.
    pub fn total(&self) -> u64 {
        self.quorum + self.brokers + self.sessions + self.ensemble
    }

    /// The traffic added since `before`.
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        Self {
            quorum: self.quorum - before.quorum,
            brokers: self.brokers - before.brokers,
            sessions: self.sessions - before.sessions,
            ensemble: self.ensemble - before.ensemble,
        }
    }
}

/// The cut links and the traffic counters. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Links {
    cut: Arc<watch::Sender<BTreeSet<Link>>>,
    bytes: Arc<[AtomicU64; 4]>,
}

impl Default for Links {
    fn default() -> Self {
        Self { cut: Arc::new(watch::Sender::new(BTreeSet::new())), bytes: Arc::default() }
    }
}

impl Links {
    /// Cuts these links.
    pub fn cut(&self, links: impl IntoIterator<Item = Link>) {
        self.cut.send_modify(|cut| cut.extend(links));
    }

    /// Heals the links for which `heals` returns true.
    pub fn heal(&self, heals: impl Fn(Link) -> bool) {
        self.cut.send_modify(|cut| cut.retain(|link| !heals(*link)));
    }

    /// The links that are cut.
    pub fn all_cut(&self) -> BTreeSet<Link> {
        self.cut.borrow().clone()
    }

    /// The traffic between nodes so far.
    pub fn traffic(&self) -> Traffic {
        let [quorum, brokers, sessions, ensemble] = [0, 1, 2, 3].map(|talk| self.bytes[talk].load(Relaxed));
        Traffic { quorum, brokers, sessions, ensemble }
    }

    pub(crate) fn count(&self, talk: TrafficKind, bytes: usize) {
        self.bytes[talk as usize].fetch_add(bytes as u64, Relaxed);
    }

    /// Whether a link to or from this node is cut.
    pub(crate) fn has_cut_at(&self, node: i32) -> bool {
        touches(&self.cut.borrow(), node)
    }

    /// Waits until a link to or from this node is cut.
    pub(crate) async fn until_cut_at(&self, node: i32) {
        self.until(|cut| touches(cut, node)).await;
    }

    /// Waits until neither link is cut.
    pub(crate) async fn until_whole(&self, links: [Link; 2]) {
        self.until(|cut| !links.iter().any(|link| cut.contains(link))).await;
    }

    async fn until(&self, is_so: impl FnMut(&BTreeSet<Link>) -> bool) {
        // This fails only without a sender, and `self` holds one.
        let _ = self.cut.subscribe().wait_for(is_so).await;
    }
}

fn touches(cut: &BTreeSet<Link>, node: i32) -> bool {
    cut.iter().any(|&(from, to)| from == node || to == node)
}

// The former name.
#[doc(hidden)]
pub use TrafficKind as Talk;
