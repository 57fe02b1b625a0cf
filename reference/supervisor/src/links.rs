//! Links between nodes, and which of them are cut.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// What goes from the first node to the second.
pub type Link = (i32, i32);

/// What is said over a link: which port of the other node it goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Talk {
    /// To a controller: votes, the metadata log, heartbeats, requests of brokers.
    Quorum,
    /// To a broker: replication, and what a controller that ZooKeeper elected has to tell.
    Brokers,
    /// Of a broker with a coordination server.
    Sessions,
    /// Among coordination servers.
    Ensemble,
}

/// How many bytes went between nodes, both ways. What a process says to itself, or to clients, is not in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// With controllers.
    pub quorum: u64,
    /// With brokers.
    pub brokers: u64,
    /// Of brokers with coordination servers.
    pub sessions: u64,
    /// Among coordination servers.
    pub ensemble: u64,
}

impl Traffic {
    /// All of it.
    pub fn total(&self) -> u64 {
        self.quorum + self.brokers + self.sessions + self.ensemble
    }

    /// What has been added since.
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

/// Which links are cut, and what went over all. Clones are of the same network.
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
    /// Cuts these.
    pub fn cut(&self, links: impl IntoIterator<Item = Link>) {
        self.cut.send_modify(|cut| cut.extend(links));
    }

    /// Heals those of which `heals` says so.
    pub fn heal(&self, heals: impl Fn(Link) -> bool) {
        self.cut.send_modify(|cut| cut.retain(|link| !heals(*link)));
    }

    /// Those that are cut.
    pub fn all_cut(&self) -> BTreeSet<Link> {
        self.cut.borrow().clone()
    }

    /// What went between nodes so far.
    pub fn traffic(&self) -> Traffic {
        let [quorum, brokers, sessions, ensemble] = [0, 1, 2, 3].map(|talk| self.bytes[talk].load(Relaxed));
        Traffic { quorum, brokers, sessions, ensemble }
    }

    pub(crate) fn count(&self, talk: Talk, bytes: usize) {
        self.bytes[talk as usize].fetch_add(bytes as u64, Relaxed);
    }

    /// Whether a link to or from this node is cut.
    pub(crate) fn has_cut_at(&self, node: i32) -> bool {
        touches(&self.cut.borrow(), node)
    }

    /// Waits until one is.
    pub(crate) async fn until_cut_at(&self, node: i32) {
        self.until(|cut| touches(cut, node)).await;
    }

    /// Waits until none of these is cut.
    pub(crate) async fn until_whole(&self, links: [Link; 2]) {
        self.until(|cut| !links.iter().any(|link| cut.contains(link))).await;
    }

    async fn until(&self, is_so: impl FnMut(&BTreeSet<Link>) -> bool) {
        // It fails only without a sender, and `self` is one.
        let _ = self.cut.subscribe().wait_for(is_so).await;
    }
}

fn touches(cut: &BTreeSet<Link>, node: i32) -> bool {
    cut.iter().any(|&(from, to)| from == node || to == node)
}
