//! Snapshots, which are written in slices while transactions continue, and loaded as they arrive
//! (`coordination/snapshot/…`).
//!
//! A snapshot is fuzzy: it shows each node as it was when the traversal reached it. Reapplying the
//! transactions since its start makes it consistent, because each gives the resulting state rather than a
//! delta, and tolerates being applied late. ACLs are written first. A node that got a new ACL later refers to
//! an undefined id until its transaction is reapplied.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use highwater_jute::codec::write_bytes;
use highwater_jute::snapshot::{AclEntry, NodeRecord, SessionTimeout};
use highwater_jute::{Acl, DecodeError, Record};

use super::acl::{ListId, OPEN};
use super::tree::{NodeId, ROOT};
use super::{Database, Settings};
use crate::Zxid;

/// A snapshot being written. It must be [finished](Database::finish_snapshot), even if it is abandoned.
#[derive(Debug)]
pub struct Snapshot {
    walker: u32,
    zxid: Zxid,
    has_started: bool,
}

impl Snapshot {
    /// The last transaction that is fully included. Later ones must be reapplied.
    pub const fn zxid(&self) -> Zxid {
        self.zxid
    }
}

impl Database {
    /// Starts a snapshot. Several can be in progress at once.
    pub fn begin_snapshot(&mut self) -> Snapshot {
        Snapshot { walker: self.tree.walk(), zxid: self.zxid, has_started: false }
    }

    /// Appends the next piece, about `size` bytes, and returns whether there is more. The format is
    /// ZooKeeper's, as found after a file's header or sent by a leader after a SNAP.
    pub fn write_snapshot(&mut self, snapshot: &mut Snapshot, size: usize, out: &mut Vec<u8>) -> bool {
        let end = out.len().saturating_add(size);
        if !core::mem::replace(&mut snapshot.has_started, true) {
            self.write_tables(out);
        }
        while out.len() < end {
            let Some(id) = self.tree.step(snapshot.walker) else {
                write_bytes(Some(b"/"), out);
                return false;
            };
            self.write_node(id, out);
        }
        true
    }

    /// Ends a snapshot.
    pub fn finish_snapshot(&mut self, snapshot: Snapshot) {
        self.tree.stop(snapshot.walker);
    }

    fn write_tables(&self, out: &mut Vec<u8>) {
        (self.sessions.len() as i32).write(out);
        for (&session_id, &timeout) in &self.sessions {
            SessionTimeout { session_id, timeout }.write(out);
        }
        (self.tree.lists.iter().count() as i32).write(out);
        for (id, list) in self.tree.lists.iter() {
            i64::from(id).write(out);
            (list.len() as i32).write(out);
            for acl in &**list {
                acl.write(out);
            }
        }
    }

    fn write_node(&self, id: NodeId, out: &mut Vec<u8>) {
        let length = out.len();
        0_i32.write(out);
        self.tree.write_path(id, out);
        let written = (out.len() - length - 4) as i32;
        out[length..length + 4].copy_from_slice(&written.to_be_bytes());
        let node = self.tree.node(id);
        write_bytes(node.data.as_deref(), out);
        let acl = if node.acl == OPEN { -1 } else { i64::from(node.acl) };
        acl.write(out);
        node.stat.write(out);
    }
}

/// A [`Loader`]'s progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The number of bytes consumed. Pass the rest again, with more data appended.
    pub used: usize,
    /// Whether the snapshot is complete.
    pub is_complete: bool,
}

/// Why a snapshot cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SnapshotError {
    /// A record is malformed.
    Record(DecodeError),
    /// A negative count of sessions or ACLs.
    Count(i32),
    /// A node appears before its parent.
    Orphan(String),
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(error) => write!(f, "the snapshot cannot be read: {error}"),
            Self::Count(count) => write!(f, "the snapshot says that {count} sessions or ACLs follow"),
            Self::Orphan(path) => write!(f, "the snapshot has the node {path} before its parent"),
        }
    }
}

impl core::error::Error for SnapshotError {}

/// Reads a snapshot piece by piece.
#[derive(Debug)]
pub struct Loader {
    database: Database,
    stage: Stage,
    /// The ACLs, by their ids in this snapshot.
    lists: BTreeMap<i64, Vec<Acl>>,
}

#[derive(Debug, Clone, Copy)]
enum Stage {
    SessionCount,
    Sessions(i32),
    ListCount,
    Lists(i32),
    Nodes,
    Complete,
}

impl Loader {
    /// Creates a loader that has read nothing yet.
    pub fn new(settings: Settings) -> Self {
        Self { database: Database::empty(settings), stage: Stage::SessionCount, lists: BTreeMap::new() }
    }

    /// Reads all complete records in `input`. If there are none, more input is needed, which should not
    /// exceed the size of the largest node.
    ///
    /// # Errors
    /// If the input is not a valid snapshot.
    pub fn read(&mut self, input: &[u8]) -> Result<Progress, SnapshotError> {
        let mut rest = input;
        while !matches!(self.stage, Stage::Complete) {
            let mut ahead = rest;
            match self.record(&mut ahead) {
                Ok(()) => rest = ahead,
                Err(SnapshotError::Record(DecodeError::Truncated)) => break,
                Err(error) => return Err(error),
            }
        }
        let is_complete = matches!(self.stage, Stage::Complete);
        Ok(Progress { used: input.len() - rest.len(), is_complete })
    }

    /// Returns the loaded database, or `None` if the snapshot is incomplete. The snapshot began after `zxid`,
    /// and later transactions must be [applied](Database::catch_up).
    pub fn finish(mut self, zxid: Zxid) -> Option<Database> {
        self.database.zxid = zxid;
        matches!(self.stage, Stage::Complete).then_some(self.database)
    }

    fn record(&mut self, input: &mut &[u8]) -> Result<(), SnapshotError> {
        let count = |input: &mut &[u8]| {
            let count = i32::read(input).map_err(SnapshotError::Record)?;
            if count < 0 { Err(SnapshotError::Count(count)) } else { Ok(count) }
        };
        self.stage = match self.stage {
            Stage::SessionCount => Stage::Sessions(count(input)?),
            Stage::Sessions(0) => Stage::ListCount,
            Stage::Sessions(left) => {
                let session = SessionTimeout::read(input).map_err(SnapshotError::Record)?;
                self.database.sessions.insert(session.session_id, session.timeout);
                Stage::Sessions(left - 1)
            }
            Stage::ListCount => Stage::Lists(count(input)?),
            Stage::Lists(0) => Stage::Nodes,
            Stage::Lists(left) => {
                let AclEntry { id, acl } = Record::read(input).map_err(SnapshotError::Record)?;
                self.lists.insert(id, acl);
                Stage::Lists(left - 1)
            }
            Stage::Nodes => {
                let path = String::read(input).map_err(SnapshotError::Record)?;
                if path == "/" {
                    Stage::Complete
                } else {
                    let node = NodeRecord::read(input).map_err(SnapshotError::Record)?;
                    self.place(path, node)?;
                    Stage::Nodes
                }
            }
            Stage::Complete => Stage::Complete,
        };
        Ok(())
    }

    fn place(&mut self, path: String, node: NodeRecord) -> Result<(), SnapshotError> {
        let tree = &mut self.database.tree;
        let list: ListId = match self.lists.get(&node.acl) {
            Some(list) => tree.lists.share(list),
            // Deny all access until a transaction supplies the ACL.
            None if node.acl != -1 => tree.lists.share(&[Acl::world(0)]),
            None => OPEN,
        };
        if path.is_empty() {
            tree.set_data(ROOT, node.data);
            let root = tree.node_mut(ROOT);
            root.stat = node.stat;
            let before = core::mem::replace(&mut root.acl, list);
            tree.lists.release(before);
            return Ok(());
        }
        let Some((parent, _)) = tree.parent(&path) else { return Err(SnapshotError::Orphan(path)) };
        if let Some(earlier) = tree.find(&path) {
            tree.remove(earlier, &path);
        }
        tree.insert(parent, &path, node.data, list, node.stat);
        Ok(())
    }
}
