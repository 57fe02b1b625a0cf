//! The tree of znodes, with lookup by path.
//!
//! A node takes 128 bytes plus its name and data. It links to its parent, its first child and its adjacent
//! siblings, so neither paths nor sets of children are stored. A hash table maps a path to its node. A match
//! is confirmed by comparing names from the node up to the root, where all but the last name are in cache.
//! The table stores hashes so that it can grow without touching the nodes, and it is split into many small
//! tables so that no client waits for a large resize.
//!
//! A new child is inserted before its siblings, so a traversal of a changing tree (a
//! [snapshot](super::snapshot)) never visits a path twice.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{BuildHasher, Hasher};

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use highwater_jute::data::StatPersisted;
use highwater_jute::{Acl, Stat};

use super::acl::{self, ListId, Lists};
use super::path;
use crate::invariant;

/// Identifies a node. The ids of deleted nodes are reused.
pub(super) type NodeId = u32;

/// No node.
const NONE: NodeId = NodeId::MAX;
/// The node `/`.
pub(super) const ROOT: NodeId = 0;

/// `ephemeralOwner` of a container.
pub(super) const CONTAINER: i64 = i64::MIN;
/// The top byte of a TTL node's `ephemeralOwner`.
const TTL_MARK: i64 = 0xff_i64 << 56;
/// The maximum TTL in milliseconds: 40 bits, about 34 years.
pub(super) const TTL_MAX: i64 = (1 << 40) - 1;

/// Nodes are allocated in chunks of this size, so they never move.
const CHUNK: usize = 1024;
/// Number of hash tables. The lowest byte of a path's hash selects one.
const TABLES: usize = 256;

/// What determines a node's lifetime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The node persists until it is deleted.
    Nobody,
    /// A session.
    Session(i64),
    /// The node is removed some time after its last child.
    Container,
    /// The node is removed once it has been childless and unchanged for this many milliseconds.
    Ttl(i64),
}

impl Owner {
    /// Decodes a stat's `ephemeralOwner`. With TTL nodes disabled, TTL values are session ids of server 255.
    pub(super) const fn of(number: i64, ttl_nodes: bool) -> Self {
        match number {
            0 => Self::Nobody,
            CONTAINER => Self::Container,
            _ if ttl_nodes && number & TTL_MARK == TTL_MARK => Self::Ttl(number & TTL_MAX),
            session => Self::Session(session),
        }
    }

    /// Encodes the owner as a stat's `ephemeralOwner`.
    pub(super) const fn number(self) -> i64 {
        match self {
            Self::Nobody => 0,
            Self::Session(session) => session,
            Self::Container => CONTAINER,
            Self::Ttl(ttl) => TTL_MARK | ttl,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Node {
    name: Box<str>,
    pub(super) data: Option<Box<[u8]>>,
    pub(super) stat: Times,
    pub(super) acl: ListId,
    /// Number of children.
    pub(super) children: u32,
    /// Number of descendants. Each insert and removal updates all ancestors, which are few and were just
    /// visited by the lookup.
    below: u32,
    parent: NodeId,
    /// In a free slot, the next free slot.
    first_child: NodeId,
    next: NodeId,
    previous: NodeId,
}

/// The part of a stat that a snapshot stores.
pub(super) type Times = StatPersisted;

#[derive(Debug, Clone, Copy)]
struct Entry {
    hash: u32,
    node: NodeId,
}

impl Entry {
    /// Widens the hash, because the table uses both its high and its low bits.
    const fn spread(hash: u32) -> u64 {
        (hash as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Tree {
    nodes: Vec<Vec<Node>>,
    free: NodeId,
    count: usize,
    tables: Vec<HashTable<Entry>>,
    hasher: FixedState,
    ttl_nodes: bool,
    /// The ACLs that nodes refer to.
    pub(super) lists: Lists,
    /// Ephemeral nodes by session.
    ephemerals: BTreeSet<(i64, NodeId)>,
    /// Container and TTL nodes.
    expirable: BTreeSet<NodeId>,
    /// Total size of paths and data in bytes.
    bytes: u64,
    /// Traversals in progress, each with the next node it will visit.
    walkers: Vec<(u32, NodeId)>,
}

impl Tree {
    /// Creates a tree with only the root.
    pub(super) fn new(seed: u64, ttl_nodes: bool) -> Self {
        let mut tree = Self {
            nodes: Vec::new(),
            free: NONE,
            count: 0,
            tables: (0..TABLES).map(|_| HashTable::new()).collect(),
            hasher: FixedState::with_seed(seed),
            ttl_nodes,
            lists: Lists::new(),
            ephemerals: BTreeSet::new(),
            expirable: BTreeSet::new(),
            bytes: 0,
            walkers: Vec::new(),
        };
        tree.place(Node {
            name: Box::default(),
            data: Some(Box::default()),
            stat: Times::default(),
            acl: acl::OPEN,
            children: 0,
            below: 0,
            parent: NONE,
            first_child: NONE,
            next: NONE,
            previous: NONE,
        });
        tree
    }

    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id as usize / CHUNK][id as usize % CHUNK]
    }

    pub(super) fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id as usize / CHUNK][id as usize % CHUNK]
    }

    /// A node's ACL.
    pub(super) fn list(&self, id: NodeId) -> &Arc<[Acl]> {
        self.lists.get(self.node(id).acl)
    }

    fn place(&mut self, node: Node) -> NodeId {
        self.count += 1;
        if self.free != NONE {
            let id = self.free;
            self.free = self.node(id).first_child;
            *self.node_mut(id) = node;
            return id;
        }
        if self.nodes.last().is_none_or(|chunk| chunk.len() == CHUNK) {
            self.nodes.push(Vec::with_capacity(CHUNK));
        }
        let chunks = self.nodes.len();
        let chunk = &mut self.nodes[chunks - 1];
        chunk.push(node);
        let id = (chunks - 1) * CHUNK + chunk.len() - 1;
        assert!(id < NONE as usize, "fewer than 2³² nodes");
        id as NodeId
    }

    fn hash(&self, path: &str) -> u32 {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(path.as_bytes());
        hasher.finish() as u32
    }

    /// The node at `path`. `/` and the empty path are the root.
    pub(super) fn find(&self, path: &str) -> Option<NodeId> {
        if matches!(path, "" | "/") { Some(ROOT) } else { self.find_hashed(path, self.hash(path)) }
    }

    /// Returns the parent of `path` and the parent's path. The node at `path` need not exist.
    pub(super) fn parent<'a>(&self, path: &'a str) -> Option<(NodeId, &'a str)> {
        // Reject `/` as a prefix, or `//a` would resolve to `/a`.
        let (above, _) = path::split(path).filter(|(above, _)| *above != "/")?;
        Some((self.find(above)?, above))
    }

    fn find_hashed(&self, path: &str, hash: u32) -> Option<NodeId> {
        let is_it = |entry: &Entry| entry.hash == hash && self.is_at(entry.node, path);
        self.tables[hash as usize % TABLES].find(Entry::spread(hash), is_it).map(|entry| entry.node)
    }

    /// Whether `path` leads to this node.
    fn is_at(&self, mut id: NodeId, path: &str) -> bool {
        let mut rest = path.as_bytes();
        while id != ROOT {
            let node = self.node(id);
            let above = rest.strip_suffix(node.name.as_bytes()).and_then(|above| above.strip_suffix(b"/"));
            let Some(above) = above else { return false };
            rest = above;
            id = node.parent;
        }
        rest.is_empty()
    }

    /// Inserts a node under `parent`, which must not have a child of that name.
    pub(super) fn insert(
        &mut self,
        parent: NodeId,
        path: &str,
        data: Option<Vec<u8>>,
        acl: ListId,
        stat: Times,
    ) -> NodeId {
        let (_, name) = path::split(path).expect("a path of a node has a parent");
        self.bytes += (path.len() + data.as_ref().map_or(0, Vec::len)) as u64;
        let first = self.node(parent).first_child;
        let id = self.place(Node {
            name: name.into(),
            data: data.map(Vec::into_boxed_slice),
            stat,
            acl,
            children: 0,
            below: 0,
            parent,
            first_child: NONE,
            next: first,
            previous: NONE,
        });
        if first != NONE {
            self.node_mut(first).previous = id;
        }
        let above = self.node_mut(parent);
        above.first_child = id;
        above.children += 1;
        self.count_above(id, 1);
        match Owner::of(stat.ephemeral_owner, self.ttl_nodes) {
            Owner::Nobody => {}
            Owner::Session(session) => _ = self.ephemerals.insert((session, id)),
            Owner::Container | Owner::Ttl(_) => _ = self.expirable.insert(id),
        }
        let hash = self.hash(path);
        self.tables[hash as usize % TABLES].insert_unique(
            Entry::spread(hash),
            Entry { hash, node: id },
            |entry| Entry::spread(entry.hash),
        );
        id
    }

    /// Removes the node at `path` and its descendants. It can have descendants only just after a fuzzy
    /// snapshot.
    pub(super) fn remove(&mut self, id: NodeId, path: &str) {
        let mut at = id;
        loop {
            while self.node(at).first_child != NONE {
                at = self.node(at).first_child;
            }
            if at == id {
                return self.remove_leaf(id, path);
            }
            let parent = self.node(at).parent;
            self.remove_leaf(at, &self.path(at));
            at = parent;
        }
    }

    fn remove_leaf(&mut self, id: NodeId, path: &str) {
        let Node { children, below, .. } = *self.node(id);
        invariant!(
            children == 0 && below == 0,
            "coordination/node/8",
            "{path:?} is removed with {children} children and {below} descendants"
        );
        let after = self.after(id);
        for (_, next) in self.walkers.iter_mut().filter(|(_, next)| *next == id) {
            *next = after;
        }
        let hash = self.hash(path);
        let entry =
            self.tables[hash as usize % TABLES].find_entry(Entry::spread(hash), |entry| entry.node == id);
        entry.expect("a node of the tree is found by its path").remove();
        let node = self.node_mut(id);
        let (parent, next, previous) = (node.parent, node.next, node.previous);
        let (acl, owner) = (node.acl, node.stat.ephemeral_owner);
        node.name = Box::default();
        let data = node.data.take();
        if previous == NONE {
            self.node_mut(parent).first_child = next;
        } else {
            self.node_mut(previous).next = next;
        }
        if next != NONE {
            self.node_mut(next).previous = previous;
        }
        self.node_mut(parent).children -= 1;
        self.count_above(id, -1);
        match Owner::of(owner, self.ttl_nodes) {
            Owner::Nobody => {}
            Owner::Session(session) => _ = self.ephemerals.remove(&(session, id)),
            Owner::Container | Owner::Ttl(_) => _ = self.expirable.remove(&id),
        }
        self.lists.release(acl);
        self.bytes -= (path.len() + data.map_or(0, |data| data.len())) as u64;
        self.node_mut(id).first_child = self.free;
        self.free = id;
        self.count -= 1;
    }

    /// Adds `change` to the descendant count of each of a node's ancestors.
    fn count_above(&mut self, id: NodeId, change: i32) {
        let mut above = self.node(id).parent;
        while above != NONE {
            let node = self.node_mut(above);
            node.below = node.below.wrapping_add_signed(change);
            above = node.parent;
        }
    }

    /// Replaces the data of a node.
    pub(super) fn set_data(&mut self, id: NodeId, data: Option<Vec<u8>>) {
        let length = |data: Option<usize>| data.unwrap_or(0) as u64;
        let added = length(data.as_ref().map(Vec::len));
        let node = self.node_mut(id);
        let removed = length(node.data.as_ref().map(|data| data.len()));
        node.data = data.map(Vec::into_boxed_slice);
        self.bytes = self.bytes + added - removed;
    }

    /// Appends a node's path, which is empty for the root.
    pub(super) fn write_path(&self, id: NodeId, out: &mut Vec<u8>) {
        let above = |id| core::iter::successors(Some(id), |id| Some(self.node(*id).parent));
        let names = || above(id).take_while(|id| *id != ROOT).map(|id| self.node(id).name.as_bytes());
        // Fill in backwards, starting with the node's own name.
        let mut end = out.len() + names().map(|name| name.len() + 1).sum::<usize>();
        out.resize(end, b'/');
        for name in names() {
            out[end - name.len()..end].copy_from_slice(name);
            end -= name.len() + 1;
        }
    }

    /// A node's path, which is empty for the root.
    pub(super) fn path(&self, id: NodeId) -> String {
        let mut path = Vec::new();
        self.write_path(id, &mut path);
        String::from_utf8(path).expect("names are UTF-8")
    }

    /// A node's stat as clients see it (`coordination/node/6`).
    pub(super) fn stat(&self, id: NodeId) -> Stat {
        let node = self.node(id);
        let stat = node.stat;
        let session = match Owner::of(stat.ephemeral_owner, self.ttl_nodes) {
            Owner::Session(session) => session,
            _ => 0,
        };
        Stat {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime: stat.ctime,
            mtime: stat.mtime,
            version: stat.version,
            // Count both creates and deletes. Deletes are the creates minus the remaining children.
            cversion: stat.cversion.wrapping_mul(2).wrapping_sub(node.children as i32),
            aversion: stat.aversion,
            ephemeral_owner: session,
            data_length: node.data.as_ref().map_or(0, |data| data.len() as i32),
            num_children: node.children as i32,
            pzxid: stat.pzxid,
        }
    }

    pub(super) fn owner(&self, id: NodeId) -> Owner {
        Owner::of(self.node(id).stat.ephemeral_owner, self.ttl_nodes)
    }

    /// Names of children, newest first.
    pub(super) fn children(&self, id: NodeId) -> impl Iterator<Item = &str> {
        let mut next = self.node(id).first_child;
        core::iter::from_fn(move || {
            let node = (next != NONE).then(|| self.node(next))?;
            next = node.next;
            Some(&*node.name)
        })
    }

    /// A session's ephemeral nodes.
    pub(super) fn ephemerals(&self, session: i64) -> impl Iterator<Item = NodeId> {
        self.ephemerals.range((session, 0)..=(session, NONE)).map(|(_, id)| *id)
    }

    /// All ephemeral nodes, ordered by session.
    pub(super) fn all_ephemerals(&self) -> impl ExactSizeIterator<Item = (i64, NodeId)> {
        self.ephemerals.iter().copied()
    }

    /// Container and TTL nodes.
    pub(super) fn expirable(&self) -> impl Iterator<Item = NodeId> {
        self.expirable.iter().copied()
    }

    /// The number of nodes, including the root.
    pub(super) const fn len(&self) -> usize {
        self.count
    }

    /// Total size of paths and data in bytes.
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// All nodes, parents before children.
    pub(super) fn iter(&self) -> impl Iterator<Item = NodeId> {
        core::iter::successors(Some(ROOT), |id| Some(self.following(*id)).filter(|next| *next != NONE))
    }

    /// The number of descendants of a node.
    pub(super) fn count_below(&self, id: NodeId) -> u32 {
        self.node(id).below
    }

    /// The next node in pre-order, or [`NONE`] after the last.
    fn following(&self, id: NodeId) -> NodeId {
        let child = self.node(id).first_child;
        if child == NONE { self.after(id) } else { child }
    }

    /// The first node after this node's subtree.
    fn after(&self, mut id: NodeId) -> NodeId {
        while id != ROOT {
            let node = self.node(id);
            if node.next != NONE {
                return node.next;
            }
            id = node.parent;
        }
        NONE
    }

    /// Starts a traversal from the root. It stays valid while the tree changes, until [`stop`](Self::stop)
    /// ends it.
    pub(super) fn walk(&mut self) -> u32 {
        let walker = self.walkers.last().map_or(0, |(walker, _)| walker + 1);
        self.walkers.push((walker, ROOT));
        walker
    }

    /// Returns the next node of a traversal.
    pub(super) fn step(&mut self, walker: u32) -> Option<NodeId> {
        let index = self.walkers.iter().position(|(other, _)| *other == walker)?;
        let id = self.walkers[index].1;
        if id == NONE {
            return None;
        }
        self.walkers[index].1 = self.following(id);
        Some(id)
    }

    pub(super) fn stop(&mut self, walker: u32) {
        self.walkers.retain(|(other, _)| *other != walker);
    }
}
