//! Watches set by this server's clients (`coordination/watch/…`).
//!
//! A watch belongs to a connection and names a path, whether or not a node exists there. Each watched path
//! has a number. One ordered table maps paths to their watchers, and another maps clients to their paths. So
//! an unwatched change costs only a path lookup, ten thousand clients on one path are no worse than ten
//! thousand paths, and a closed connection is cleaned up without a scan.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use highwater_jute::connect::{event, state, xid};
use highwater_jute::data::perms;
use highwater_jute::request::watcher;
use highwater_jute::{Acl, Id, Record};

use super::{acl, path};
use crate::Token;

/// Bit set of the modes in which a client watches a path.
type Modes = u8;
/// One-shot. Fires on creation, deletion or a data change.
pub(super) const DATA: Modes = 1;
/// One-shot. Fires when a child is added or removed, or on deletion.
pub(super) const CHILD: Modes = 2;
/// Fires on both sets of events until the watch is removed.
pub(super) const PERSISTENT: Modes = 4;
/// Fires on creation, deletion or a data change anywhere in the subtree, until the watch is removed.
pub(super) const RECURSIVE: Modes = 8;

/// A watch notification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notice {
    /// Connections to notify, in ascending order.
    pub clients: Vec<Token>,
    /// One of [`event`].
    pub kind: i32,
    /// The node's path.
    pub path: String,
    /// The transaction that caused the event, or −1 if it happened before the client re-registered the watch.
    pub zxid: i64,
    /// The node's ACL, or `None` if no check is needed.
    acl: Option<Arc<[Acl]>>,
}

impl Notice {
    /// Whether a client may be notified, which requires read permission on the node (`coordination/watch/7`).
    pub fn is_for(&self, identities: &[Id]) -> bool {
        self.acl.as_ref().is_none_or(|acl| acl::allows(acl, perms::READ, identities))
    }

    /// Appends the header and the event, which are the same for all clients.
    pub fn write(&self, out: &mut Vec<u8>) {
        xid::NOTIFICATION.write(out);
        self.zxid.write(out);
        0_i32.write(out);
        self.kind.write(out);
        state::SYNC_CONNECTED.write(out);
        highwater_jute::codec::write_bytes(Some(self.path.as_bytes()), out);
    }
}

#[derive(Debug, Clone)]
struct Watched {
    path: Arc<str>,
    watchers: u32,
}

#[derive(Debug, Clone)]
pub(super) struct Watches {
    numbers: HashMap<Arc<str>, u32, FixedState>,
    paths: Vec<Watched>,
    free: Vec<u32>,
    by_path: BTreeMap<(u32, Token), Modes>,
    by_client: BTreeSet<(Token, u32)>,
    /// Number of [`RECURSIVE`] watches. While it is zero, ancestors are not checked.
    recursive: usize,
    /// The sum of [`tables`] over all watches.
    entries: usize,
    notices: VecDeque<Notice>,
}

/// ZooKeeper keeps a table of data watches and one of child watches. Returns how many hold such a watch.
fn tables(modes: Modes) -> usize {
    usize::from(modes & !CHILD != 0) + usize::from(modes & (CHILD | PERSISTENT) != 0)
}

impl Watches {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            numbers: HashMap::with_hasher(FixedState::with_seed(seed)),
            paths: Vec::new(),
            free: Vec::new(),
            by_path: BTreeMap::new(),
            by_client: BTreeSet::new(),
            recursive: 0,
            entries: 0,
            notices: VecDeque::new(),
        }
    }

    /// The number of watches, counting one per client and path.
    pub(super) fn len(&self) -> usize {
        self.by_path.len()
    }

    /// Clients and their watched paths, ordered by client.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Token, &str)> {
        self.by_client.iter().map(|(client, number)| (*client, &*self.paths[*number as usize].path))
    }

    /// Like [`iter`](Self::iter), without those that only watch for children.
    pub(super) fn on_data(&self) -> impl Iterator<Item = (Token, &str)> {
        let watches = self.by_path.iter().filter(|(_, modes)| **modes != CHILD);
        watches.map(|((number, client), _)| (*client, &*self.paths[*number as usize].path))
    }

    /// The number of data watches plus the number of child watches.
    pub(super) fn entries(&self) -> usize {
        self.entries
    }

    pub(super) fn add(&mut self, client: Token, path: &str, modes: Modes) {
        let number = match self.numbers.get(path) {
            Some(number) => *number,
            None => {
                let path: Arc<str> = path.into();
                let watched = Watched { path: path.clone(), watchers: 0 };
                let number = match self.free.pop() {
                    Some(number) => {
                        self.paths[number as usize] = watched;
                        number
                    }
                    None => {
                        self.paths.push(watched);
                        (self.paths.len() - 1) as u32
                    }
                };
                self.numbers.insert(path, number);
                number
            }
        };
        let mine = self.by_path.entry((number, client)).or_insert(0);
        if *mine == 0 {
            self.by_client.insert((client, number));
            self.paths[number as usize].watchers += 1;
        }
        self.recursive += usize::from(modes & !*mine & RECURSIVE != 0);
        self.entries += tables(*mine | modes) - tables(*mine);
        *mine |= modes;
    }

    /// The modes that a [`watcher`] kind covers.
    const fn modes(kind: i32) -> Modes {
        match kind {
            watcher::CHILDREN => CHILD,
            watcher::DATA => DATA,
            watcher::ANY => DATA | CHILD | PERSISTENT | RECURSIVE,
            watcher::PERSISTENT => PERSISTENT,
            watcher::PERSISTENT_RECURSIVE => RECURSIVE,
            _ => 0,
        }
    }

    pub(super) fn has(&self, client: Token, path: &str, kind: i32) -> bool {
        let number = self.numbers.get(path);
        let mine = number.and_then(|number| self.by_path.get(&(*number, client)));
        mine.is_some_and(|mine| mine & Self::modes(kind) != 0)
    }

    /// Removes matching watches and returns whether there were any.
    pub(super) fn remove(&mut self, client: Token, path: &str, kind: i32) -> bool {
        let found = self.has(client, path, kind);
        if found {
            let number = self.numbers[path];
            self.clear(number, client, Self::modes(kind));
        }
        found
    }

    /// Removes all watches of a closed connection.
    pub(super) fn forget(&mut self, client: Token) {
        while let Some(&(_, number)) = self.by_client.range((client, 0)..=(client, u32::MAX)).next() {
            self.clear(number, client, Modes::MAX);
        }
    }

    fn clear(&mut self, number: u32, client: Token, modes: Modes) {
        let mine = self.by_path.get_mut(&(number, client)).expect("a watch that was found");
        self.recursive -= usize::from(*mine & modes & RECURSIVE != 0);
        self.entries -= tables(*mine) - tables(*mine & !modes);
        *mine &= !modes;
        if *mine != 0 {
            return;
        }
        self.by_path.remove(&(number, client));
        self.by_client.remove(&(client, number));
        let watched = &mut self.paths[number as usize];
        watched.watchers -= 1;
        if watched.watchers == 0 {
            self.numbers.remove(&watched.path);
            watched.path = "".into();
            self.free.push(number);
        }
    }

    /// Fires watches for a node that was created or had its data replaced.
    pub(super) fn changed(&mut self, kind: i32, path: &str, zxid: i64, acl: &Arc<[Acl]>) {
        self.trigger(kind, path, DATA, DATA | PERSISTENT | RECURSIVE, zxid, acl);
    }

    /// Fires watches for a deleted node.
    pub(super) fn deleted(&mut self, path: &str, zxid: i64, acl: &Arc<[Acl]>) {
        self.trigger(event::NODE_DELETED, path, DATA | CHILD, Modes::MAX, zxid, acl);
    }

    /// Fires watches for a node whose child was created or deleted.
    pub(super) fn children_changed(&mut self, path: &str, zxid: i64, acl: &Arc<[Acl]>) {
        let path = if path.is_empty() { "/" } else { path };
        self.trigger(event::NODE_CHILDREN_CHANGED, path, CHILD, CHILD | PERSISTENT, zxid, acl);
    }

    /// Notifies clients that watch `path` in one of the `notified` modes, and those with a recursive watch on an
    /// ancestor. Clears the `spent` modes.
    fn trigger(&mut self, kind: i32, path: &str, spent: Modes, notified: Modes, zxid: i64, acl: &Arc<[Acl]>) {
        if self.by_path.is_empty() {
            return;
        }
        let mut clients = Vec::new();
        if let Some(&number) = self.numbers.get(path) {
            let watching = self.by_path.range((number, 0)..=(number, Token::MAX));
            clients
                .extend(watching.filter(|(_, modes)| *modes & notified != 0).map(|((_, client), _)| *client));
            for client in &clients {
                self.clear(number, *client, spent);
            }
        }
        if self.recursive > 0 && notified & RECURSIVE != 0 {
            let above = |path: &str| path::split(path).map(|(above, _)| above.len());
            let mut end = above(path).filter(|_| path != "/");
            while let Some(length) = end {
                let parent = if length == 0 { "/" } else { &path[..length] };
                if let Some(&number) = self.numbers.get(parent) {
                    let watching = self.by_path.range((number, 0)..=(number, Token::MAX));
                    clients.extend(
                        watching.filter(|(_, modes)| *modes & RECURSIVE != 0).map(|((_, client), _)| *client),
                    );
                }
                end = above(&path[..length]);
            }
            clients.sort_unstable();
            clients.dedup();
        }
        if !clients.is_empty() {
            self.notices.push_back(Notice { clients, kind, path: path.into(), zxid, acl: Some(acl.clone()) });
        }
    }

    /// Notifies one client of an event it missed.
    pub(super) fn tell(&mut self, client: Token, kind: i32, path: String) {
        self.notices.push_back(Notice { clients: [client].into(), kind, path, zxid: -1, acl: None });
    }

    pub(super) fn poll(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }
}
