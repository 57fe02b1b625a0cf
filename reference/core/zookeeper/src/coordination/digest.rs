//! ZooKeeper's tree digest, version 2: the sum of the CRC-32s of all nodes except those under `/zookeeper`.
//! Operators compare it between servers with the four-letter word `hash`.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use crc::{CRC_32_ISO_HDLC, Crc, Table};
use highwater_jute::{Txn, TxnHeader};

use super::tree::{NodeId, Times};
use super::{Database, path};

static CRC: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_ISO_HDLC);

/// The digest is logged at every zxid that is a multiple of this.
const INTERVAL: i64 = 128;

/// The number of digests that are kept.
const KEPT: usize = 1024;

/// The digest as transactions change it, and its recent values.
#[derive(Debug, Clone)]
pub(super) struct Digests {
    /// `None` if it has to be computed from the whole tree.
    sum: Option<i64>,
    log: VecDeque<(i64, i64)>,
}

impl Digests {
    /// Notes a change that is not tracked: a deletion of descendants, just after a fuzzy snapshot.
    pub(super) fn invalidate(&mut self) {
        self.sum = None;
    }
}

impl Database {
    /// Computes ZooKeeper's tree digest, version 2: the sum of the CRC-32s of all nodes except those under
    /// `/zookeeper`. This scans the whole tree.
    pub fn digest(&self) -> i64 {
        let mut path = Vec::new();
        self.tree.iter().fold(0, |sum: i64, id| {
            path.clear();
            self.tree.write_path(id, &mut path);
            sum.wrapping_add(self.node_digest(id, &path))
        })
    }

    /// Maintains the digest from now on, for [`Database::digest_log`]. This scans the whole tree once, and
    /// each transaction then costs checksums of the nodes that it changes.
    pub fn keep_digests(&mut self) {
        self.digests = Some(Digests { sum: Some(self.digest()), log: VecDeque::new() });
    }

    /// The digest after every 128th transaction, with its zxid: the latest 1,024, oldest first.
    pub fn digest_log(&self) -> impl Iterator<Item = (i64, i64)> {
        self.digests.iter().flat_map(|digests| &digests.log).copied()
    }

    /// Takes the nodes that a transaction may change out of the digest, and returns their paths.
    pub(super) fn before_digest(&mut self, header: &TxnHeader, txn: &Txn) -> Vec<String> {
        let mut paths = Vec::new();
        if self.digests.is_some() {
            self.list_touched(header, txn, &mut paths);
            paths.sort_unstable();
            paths.dedup();
            self.add_to_digest(&paths, -1);
        }
        paths
    }

    /// Puts those nodes back, as the transaction has left them.
    pub(super) fn after_digest(&mut self, zxid: i64, paths: &[String]) {
        self.add_to_digest(paths, 1);
        if zxid % INTERVAL == 0
            && let Some(mut digests) = self.digests.take()
        {
            if digests.log.len() == KEPT {
                digests.log.pop_front();
            }
            digests.log.push_back((zxid, *digests.sum.get_or_insert_with(|| self.digest())));
            self.digests = Some(digests);
        }
    }

    fn add_to_digest(&mut self, paths: &[String], sign: i64) {
        let digest = |path: &String| Some(self.node_digest(self.tree.find(path)?, path.as_bytes()));
        let change: i64 = paths.iter().filter_map(digest).sum();
        if let Some(Digests { sum: Some(sum), .. }) = &mut self.digests {
            *sum = sum.wrapping_add(sign * change);
        }
    }

    /// Lists the nodes that a transaction names, and the parents of those that it creates or deletes. The
    /// root's path is empty.
    fn list_touched(&self, header: &TxnHeader, txn: &Txn, paths: &mut Vec<String>) {
        let mut note = |path: &str, with_parent: bool| {
            paths.push(if path == "/" { "" } else { path }.into());
            paths.extend(path::split(path).filter(|_| with_parent).map(|(above, _)| above.into()));
        };
        match txn {
            Txn::Create(txn) | Txn::Create2(txn) => note(&txn.path, true),
            Txn::CreateContainer(txn) => note(&txn.path, true),
            Txn::CreateTtl(txn) => note(&txn.path, true),
            Txn::Delete(txn) | Txn::DeleteContainer(txn) => note(&txn.path, true),
            Txn::SetData(txn) | Txn::Reconfig(txn) => note(&txn.path, false),
            Txn::SetAcl(txn) => note(&txn.path, false),
            Txn::CloseSession(txn) => {
                txn.paths.iter().flatten().for_each(|path| note(path, true));
                self.tree.ephemerals(header.session_id).for_each(|id| note(&self.tree.path(id), true));
            }
            Txn::Multi(multi) => multi.txns.iter().for_each(|txn| self.list_touched(header, txn, paths)),
            Txn::Check(_) | Txn::CreateSession(_) | Txn::Error(_) => {}
        }
    }

    fn node_digest(&self, id: NodeId, path: &[u8]) -> i64 {
        if path.starts_with(b"/zookeeper/") {
            return 0;
        }
        let node = self.tree.node(id);
        let mut checksum = CRC.digest();
        checksum.update(path);
        checksum.update(node.data.as_deref().unwrap_or_default());
        // The field order differs from a snapshot's.
        let Times { czxid, mzxid, ctime, mtime, version, cversion, aversion, ephemeral_owner, pzxid } =
            node.stat;
        checksum.update([czxid, mzxid, pzxid, ctime, mtime].map(i64::to_be_bytes).as_flattened());
        checksum.update([version, cversion, aversion].map(i32::to_be_bytes).as_flattened());
        checksum.update(&ephemeral_owner.to_be_bytes());
        checksum.finalize().into()
    }
}
