//! Finds the node whose process owns a socket.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use crate::tcp_table::sockets;
use crate::tree::Tree;

/// The kernel's table can skip a socket while others come and go. One that this many scans miss is gone.
const SCANS: usize = 3;

/// The processes of each node. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Owners {
    trees: Arc<Mutex<BTreeMap<i32, Tree>>>,
    /// Locked during a scan, so that at most one thread scans, for all the connections that wait.
    latest: Arc<tokio::sync::Mutex<Option<Scan>>>,
}

// A scan is stored whole or not at all, so a panic leaves nothing half done.
impl UnwindSafe for Owners {}
impl RefUnwindSafe for Owners {}

/// The sockets at one time.
#[derive(Debug)]
struct Scan {
    began: Instant,
    /// The inodes of all sockets, by their own and their peer's address. Empty if the kernel can look up a single one.
    inodes: BTreeMap<(SocketAddr, SocketAddr), u64>,
    /// The node that has each inode open.
    nodes: BTreeMap<u64, i32>,
}

impl Scan {
    fn new(trees: &BTreeMap<i32, Tree>, needs_inodes: bool) -> Self {
        let (began, all) = (Instant::now(), if needs_inodes { sockets("self") } else { Vec::new() });
        let of_node = |(node, tree): (&i32, &Tree)| tree.sockets().into_iter().zip(std::iter::repeat(*node));
        let inodes = all.iter().map(|one| ((one.local, one.remote), one.inode)).collect();
        Self { began, inodes, nodes: trees.iter().flat_map(of_node).collect() }
    }
}

impl Owners {
    /// Sets a node's processes. `None` means that it is down.
    pub fn set(&self, node: i32, tree: Option<Tree>) {
        let mut trees = self.trees.lock().unwrap_or_else(PoisonError::into_inner);
        trees.remove(&node);
        trees.extend(tree.map(|tree| (node, tree)));
    }

    /// The processes of the nodes that are up.
    #[doc(hidden)]
    pub fn trees(&self) -> BTreeMap<i32, Tree> {
        self.trees.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn runs(&self, node: i32) -> bool {
        self.trees.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&node)
    }

    /// The node that owns the socket with these two addresses, which has existed since `since`.
    pub(crate) async fn of(&self, ends: (SocketAddr, SocketAddr), mut since: Instant) -> Option<i32> {
        #[cfg(target_os = "linux")]
        let inode = crate::sock_diag::inode(ends);
        #[cfg(not(target_os = "linux"))]
        let inode: Option<u64> = None;
        for _ in 0..SCANS {
            let mut latest = self.latest.clone().lock_owned().await;
            if latest.as_ref().is_none_or(|scan| scan.began <= since) {
                let trees = self.trees.lock().unwrap_or_else(PoisonError::into_inner).clone();
                if trees.is_empty() {
                    return None;
                }
                // The thread keeps the lock, even if this connection ends meanwhile.
                let scan = move || {
                    *latest = Some(Scan::new(&trees, inode.is_none()));
                    latest
                };
                latest = tokio::task::spawn_blocking(scan).await.ok()?;
            }
            let scan = latest.as_ref()?;
            match inode.or_else(|| scan.inodes.get(&ends).copied()) {
                Some(inode) => return scan.nodes.get(&inode).copied(),
                None => since = scan.began,
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::task::JoinSet;

    use super::*;

    #[test]
    fn many_connections_share_a_few_scans_and_threads() {
        let threads = Arc::new(AtomicUsize::new(0));
        let counter = threads.clone();
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.on_thread_start(move || {
            counter.fetch_add(1, Ordering::SeqCst);
        });
        let (owners, since) = (Owners::default(), Instant::now());
        owners.set(1, Some(Tree::new(i32::MAX, String::new())));
        builder.build().expect("a runtime").block_on(async {
            let mut searches = JoinSet::new();
            for port in 1..=200 {
                let (owners, address) = (owners.clone(), ([127, 0, 0, 1], port).into());
                searches.spawn(async move { owners.of((address, address), since).await });
            }
            assert_eq!(searches.join_all().await, [None; 200]);
        });
        assert!(threads.load(Ordering::SeqCst) <= SCANS);
    }
}
