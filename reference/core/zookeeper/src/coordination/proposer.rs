//! Turns requests into transactions on the leader.
//!
//! A request is validated against the tree as it will be when its turn comes: the [`Database`] plus
//! everything proposed since. For each node that a transaction in flight modifies, a [`Change`] holds what
//! later requests need to know. It is dropped once the database has caught up. Each request's changes are
//! journalled, so a multi that fails halfway leaves no trace.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Write;
use core::time::Duration;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use highwater_jute::data::perms;
use highwater_jute::request::{CreateRequest, CreateTtlRequest};
use highwater_jute::txn::{
    CheckVersionTxn, CloseSessionTxn, CreateContainerTxn, CreateSessionTxn, CreateTtlTxn, CreateTxn,
    DeleteTxn, ErrorTxn, MultiTxn, SetAclTxn, SetDataTxn,
};
use highwater_jute::{Acl, CreateMode, ErrorCode, Id, Request, Transaction, Txn, TxnHeader};

use super::acl::{allows, resolve};
use super::expiry::Expiry;
use super::tree::{Owner, TTL_MAX};
use super::{ClosingSession, Database, is_valid_path, path};
use crate::{Instant, ServerId, Zxid, invariant};

/// The maximum bytes of identities that `auth` may expand to in one transaction. Without this limit and the
/// next, small requests could produce a transaction too large to be read back from the log.
const AUTH_BYTES_MAX: usize = 2 << 20;

/// The maximum bytes of paths listed in a session's close transaction. Servers that apply it find the
/// session's other nodes in the tree.
const CLOSED_BYTES_MAX: usize = 16 << 20;

/// A request as the leader receives it.
#[derive(Debug, Clone)]
pub struct IncomingRequest<'a> {
    /// The client's session.
    pub session: i64,
    /// The client's request number.
    pub cxid: i32,
    /// The server that the client is connected to.
    pub via: ServerId,
    /// The client's identities.
    pub identities: &'a [Id],
    /// A request that [becomes a transaction](super::is_proposed).
    pub request: Request,
}

/// A leader's state besides its [`Database`]: transactions in flight, and when each session was last heard
/// from.
///
/// - Transactions returned by [`prepare`](Self::prepare) must be proposed in that order, and applied to the
///   database once committed.
/// - A proposer lasts for one leadership. The next one gives every session its full timeout again.
#[derive(Debug, Clone)]
pub struct Proposer {
    /// Each path's state after the last transaction in flight that touches it.
    changes: HashMap<Arc<str>, Change, FixedState>,
    /// The changed paths, in transaction order.
    queue: VecDeque<(i64, Arc<str>)>,
    /// The entries that the current request has replaced.
    undo: Vec<(Arc<str>, Option<Change>)>,
    /// How much of [`AUTH_BYTES_MAX`] the current request has left.
    auth_room: usize,
    providers: Vec<&'static str>,
    /// The ephemeral nodes in `changes`, by session.
    ephemerals: BTreeSet<(i64, Arc<str>)>,
    /// Session closes in flight.
    closing: VecDeque<(i64, i64)>,
    expiry: Expiry,
}

#[derive(Debug, Clone)]
struct Change {
    zxid: i64,
    /// `None` if the node is deleted.
    node: Option<Known>,
}

/// The node state that requests depend on.
#[derive(Debug, Clone)]
struct Known {
    version: i32,
    cversion: i32,
    aversion: i32,
    children: u32,
    owner: Owner,
    acl: Arc<[Acl]>,
}

/// A requested node.
struct Child {
    path: String,
    acl: Vec<Acl>,
    flags: i32,
    ttl: Option<i64>,
    is_container: bool,
}

/// A node whose creation was accepted.
struct Created {
    /// The path, including any sequence number.
    path: String,
    acl: Vec<Acl>,
    /// The parent's new `cversion`.
    parent_cversion: i32,
    ephemeral: bool,
}

/// The requester, and the transaction that its request becomes.
struct RequestContext<'a, 'd> {
    database: &'d Database,
    header: &'a TxnHeader,
    identities: &'a [Id],
    via: ServerId,
}

impl Proposer {
    /// Starts a leadership. The database must have applied the leader's whole log.
    ///
    /// `tick` is ZooKeeper's `tickTime`. Sessions expire up to a tenth of it after their timeout.
    pub fn new(database: &Database, tick: Duration, now: Instant) -> Self {
        let seed = database.settings.seed;
        let mut expiry = Expiry::new(tick, seed);
        for (session, timeout) in database.sessions() {
            expiry.track(session, timeout, None, now);
        }
        Self {
            changes: HashMap::with_hasher(FixedState::with_seed(seed)),
            queue: VecDeque::new(),
            undo: Vec::new(),
            auth_room: AUTH_BYTES_MAX,
            providers: Vec::new(),
            ephemerals: BTreeSet::new(),
            closing: VecDeque::new(),
            expiry,
        }
    }

    /// Says which of the schemes `sasl` and `x509` a new ACL may name (`coordination/acl/3`). At first it is neither.
    pub fn set_providers(&mut self, schemes: &[&'static str]) {
        self.providers = schemes.to_vec();
    }

    /// Turns a request into the transaction `zxid`, at `time_ms` (milliseconds since 1970). A rejected
    /// request becomes an [error](Txn::Error) transaction, which is ordered like any other so that the client
    /// gets its responses in order (`coordination/node/3`).
    pub fn prepare(
        &mut self,
        database: &Database,
        requested: IncomingRequest<'_>,
        zxid: Zxid,
        time_ms: i64,
        now: Instant,
    ) -> Transaction {
        self.settle(database);
        let IncomingRequest { session, cxid, via, identities, request } = requested;
        let op = request.op().number();
        let mut header = TxnHeader { session_id: session, cxid, zxid: zxid.into(), time: time_ms, op };
        let turn = RequestContext { database, header: &header, identities, via };
        self.undo.clear();
        self.auth_room = AUTH_BYTES_MAX;
        let txn = match request {
            Request::Multi(request) => Ok(self.multi(&turn, request.ops)),
            Request::CreateSession(request) => {
                self.expiry.track(session, request.timeout, Some(via), now);
                Ok(Txn::CreateSession(CreateSessionTxn { timeout: request.timeout }))
            }
            Request::CloseSession(()) => Ok(self.close(&turn)),
            request => self.write(&turn, request),
        };
        self.assert_invariants(txn.as_ref().err());
        let txn = txn.unwrap_or_else(error);
        header.op = txn.op().number();
        Transaction { header, txn, digest: None }
    }

    /// Runs after each request, with its error if it was rejected.
    fn assert_invariants(&self, rejected: Option<&ErrorCode>) {
        invariant!(
            rejected.is_none() || self.undo.is_empty(),
            "coordination/node/3",
            "a request changed {} nodes, and was rejected with {rejected:?}",
            self.undo.len()
        );
        // A change that is not queued would hide its node from all later requests.
        let (ephemerals, changes, queued) = (self.ephemerals.len(), self.changes.len(), self.queue.len());
        invariant!(
            ephemerals <= changes && changes <= queued,
            "coordination/node/3",
            "{ephemerals} ephemeral nodes among {changes} changes in flight, of which {queued} are queued"
        );
    }

    /// Builds the error transaction `zxid` for a write that cannot be decoded, or is rejected for an external
    /// reason. The client gets `code`, in order.
    pub fn refuse(session: i64, cxid: i32, code: ErrorCode, zxid: Zxid, time_ms: i64) -> Transaction {
        let txn = error(code);
        let op = txn.op().number();
        let header = TxnHeader { session_id: session, cxid, zxid: zxid.into(), time: time_ms, op };
        Transaction { header, txn, digest: None }
    }

    /// Drops the changes that the database has applied by now.
    fn settle(&mut self, database: &Database) {
        let applied = i64::from(database.last_zxid());
        while self.queue.front().is_some_and(|(zxid, _)| *zxid <= applied) {
            let (zxid, path) = self.queue.pop_front().expect("a front");
            if self.changes.get(&path).is_some_and(|change| change.zxid == zxid) {
                self.replace(path, None);
            }
        }
        while self.closing.front().is_some_and(|(zxid, _)| *zxid <= applied) {
            let (_, session) = self.closing.pop_front().expect("a front");
            self.expiry.remove(session);
        }
    }

    /// Replaces a path's change, and returns the previous one.
    fn replace(&mut self, path: Arc<str>, change: Option<Change>) -> Option<Change> {
        let session = |change: &Option<Change>| match change.as_ref()?.node.as_ref()?.owner {
            Owner::Session(session) => Some(session),
            _ => None,
        };
        let after = session(&change);
        let before = match change {
            Some(change) => self.changes.insert(path.clone(), change),
            None => self.changes.remove(&path),
        };
        let earlier = session(&before);
        if earlier != after {
            if let Some(session) = earlier {
                self.ephemerals.remove(&(session, path.clone()));
            }
            if let Some(session) = after {
                self.ephemerals.insert((session, path));
            }
        }
        before
    }

    /// Records a node's state after a transaction.
    fn note(&mut self, zxid: i64, path: &str, node: Option<Known>) {
        let path = key(path);
        let path = self.changes.get_key_value(path).map_or_else(|| path.into(), |(path, _)| path.clone());
        self.queue.push_back((zxid, path.clone()));
        let before = self.replace(path.clone(), Some(Change { zxid, node }));
        self.undo.push((path, before));
    }

    /// The node's state after all transactions in flight.
    fn find(&self, database: &Database, path: &str) -> Result<Known, ErrorCode> {
        let path = key(path);
        if let Some(change) = self.changes.get(path) {
            return change.node.clone().ok_or(ErrorCode::NoNode);
        }
        let id = database.tree.find(path).ok_or(ErrorCode::NoNode)?;
        let node = database.tree.node(id);
        Ok(Known {
            version: node.stat.version,
            cversion: node.stat.cversion,
            aversion: node.stat.aversion,
            children: node.children,
            owner: database.tree.owner(id),
            acl: database.tree.list(id).clone(),
        })
    }

    fn check_session(&mut self, turn: &RequestContext<'_, '_>) -> Result<(), ErrorCode> {
        let serve_closing = turn.database.settings.rules.closing_session() == ClosingSession::Served;
        self.expiry.check(turn.header.session_id, turn.via, serve_closing)
    }

    /// Prepares the operations in order, each seeing the effects of those before it. If one fails, all become
    /// errors (`coordination/multi/1`).
    fn multi(&mut self, turn: &RequestContext<'_, '_>, requests: Vec<Request>) -> Txn {
        let queued = self.queue.len();
        let count = requests.len();
        let mut txns = Vec::with_capacity(count);
        for request in requests {
            match self.write(turn, typed_by_flags(request)) {
                Ok(txn) => txns.push(txn),
                Err(code) => {
                    let failed = txns.len();
                    self.queue.truncate(queued);
                    while let Some((path, before)) = self.undo.pop() {
                        self.replace(path, before);
                    }
                    let inconsistent = ErrorCode::RuntimeInconsistency.number();
                    let code = |index: usize| match index.cmp(&failed) {
                        core::cmp::Ordering::Less => 0,
                        core::cmp::Ordering::Equal => code.number(),
                        core::cmp::Ordering::Greater => inconsistent,
                    };
                    txns = (0..count).map(|index| Txn::Error(ErrorTxn { err: code(index) })).collect();
                    break;
                }
            }
        }
        Txn::Multi(MultiTxn { txns })
    }

    /// Prepares a session's close, which deletes its ephemeral nodes, including those in flight
    /// (`coordination/session/4`).
    fn close(&mut self, turn: &RequestContext<'_, '_>) -> Txn {
        let TxnHeader { session_id: session, zxid, .. } = *turn.header;
        let tree = &turn.database.tree;
        let under_way =
            self.ephemerals.range((session, Arc::from(""))..).take_while(|(owner, _)| *owner == session);
        let mut paths: Vec<String> = under_way.map(|(_, path)| String::from(&**path)).collect();
        let there = tree.ephemerals(session).map(|id| tree.path(id));
        paths.extend(there.filter(|path| !self.changes.contains_key(&**path)));
        for path in &paths {
            self.delete(turn.database, zxid, path);
        }
        let mut bytes = 0;
        paths.retain(|path| {
            bytes += path.len();
            bytes <= CLOSED_BYTES_MAX
        });
        self.expiry.close(session);
        self.closing.push_back((zxid, session));
        Txn::CloseSession(CloseSessionTxn { paths: Some(paths) })
    }

    /// Records a node's deletion.
    fn delete(&mut self, database: &Database, zxid: i64, path: &str) {
        let (above, _) = path::split(path).expect("a node of the tree has a parent");
        if let Ok(mut parent) = self.find(database, above) {
            parent.children -= 1;
            self.note(zxid, above, Some(parent));
        }
        self.note(zxid, path, None);
    }

    /// Prepares a single write.
    fn write(&mut self, turn: &RequestContext<'_, '_>, request: Request) -> Result<Txn, ErrorCode> {
        let RequestContext { database, header, identities, .. } = *turn;
        let may = |node: &Known, wanted: i32| {
            allows(&node.acl, wanted, identities).then_some(()).ok_or(ErrorCode::NoAuth)
        };
        match request {
            Request::Create(create) => Ok(Txn::Create(self.create_node(turn, create)?)),
            Request::Create2(create) => Ok(Txn::Create2(self.create_node(turn, create)?)),
            Request::CreateContainer(create) => {
                let CreateRequest { path, data, acl, flags } = create;
                let child = Child { path, acl, flags, ttl: None, is_container: true };
                let Created { path, acl, parent_cversion, .. } = self.create(turn, child)?;
                Ok(Txn::CreateContainer(CreateContainerTxn { path, data, acl, parent_cversion }))
            }
            Request::CreateTtl(create) => {
                let CreateTtlRequest { path, data, acl, flags, ttl } = create;
                let child = Child { path, acl, flags, ttl: Some(ttl), is_container: false };
                let Created { path, acl, parent_cversion, .. } = self.create(turn, child)?;
                Ok(Txn::CreateTtl(CreateTtlTxn { path, data, acl, parent_cversion, ttl }))
            }
            Request::Delete(delete) => {
                self.check_session(turn)?;
                let above = deletable(&delete.path)?;
                may(&self.find(database, above)?, perms::DELETE)?;
                let node = self.find(database, &delete.path)?;
                next_version(node.version, delete.version)?;
                if node.children > 0 {
                    return Err(ErrorCode::NotEmpty);
                }
                self.delete(database, header.zxid, &delete.path);
                Ok(Txn::Delete(DeleteTxn { path: delete.path }))
            }
            Request::DeleteContainer(delete) => {
                deletable(&delete.path)?;
                let node = self.find(database, &delete.path)?;
                if node.children > 0 {
                    return Err(ErrorCode::NotEmpty);
                }
                if matches!(node.owner, Owner::Session(_)) {
                    return Err(ErrorCode::BadVersion);
                }
                self.delete(database, header.zxid, &delete.path);
                Ok(Txn::DeleteContainer(DeleteTxn { path: delete.path }))
            }
            Request::SetData(set) => {
                self.check_session(turn)?;
                let mut node = self.find_valid(database, &set.path)?;
                may(&node, perms::WRITE)?;
                let version = next_version(node.version, set.version)?;
                node.version = version;
                self.note(header.zxid, &set.path, Some(node));
                Ok(Txn::SetData(SetDataTxn { path: set.path, data: set.data, version }))
            }
            Request::SetAcl(set) => {
                self.check_session(turn)?;
                is_valid_path(&set.path).then_some(()).ok_or(ErrorCode::BadArguments)?;
                let acl = resolve(set.acl, identities, &self.providers, &mut self.auth_room)?;
                let mut node = self.find(database, &set.path)?;
                may(&node, perms::ADMIN)?;
                let version = next_version(node.aversion, set.version)?;
                node.aversion = version;
                node.acl = database.tree.lists.find(&acl);
                self.note(header.zxid, &set.path, Some(node));
                Ok(Txn::SetAcl(SetAclTxn { path: set.path, acl, version }))
            }
            Request::Check(check) => {
                self.check_session(turn)?;
                let node = self.find_valid(database, &check.path)?;
                may(&node, perms::READ)?;
                let version = next_version(node.version, check.version)?;
                Ok(Txn::Check(CheckVersionTxn { path: check.path, version }))
            }
            Request::Reconfig(_) => Err(ErrorCode::ReconfigDisabled),
            _ => Err(ErrorCode::Unimplemented),
        }
    }

    fn find_valid(&self, database: &Database, path: &str) -> Result<Known, ErrorCode> {
        if is_valid_path(path) { self.find(database, path) } else { Err(ErrorCode::BadArguments) }
    }

    fn create_node(
        &mut self,
        turn: &RequestContext<'_, '_>,
        create: CreateRequest,
    ) -> Result<CreateTxn, ErrorCode> {
        let CreateRequest { path, data, acl, flags } = create;
        let child = Child { path, acl, flags, ttl: None, is_container: false };
        let Created { path, acl, parent_cversion, ephemeral } = self.create(turn, child)?;
        Ok(CreateTxn { path, data, acl, ephemeral, parent_cversion })
    }

    /// Validates and records a new node (`coordination/node/4`, `coordination/node/5`).
    fn create(&mut self, turn: &RequestContext<'_, '_>, child: Child) -> Result<Created, ErrorCode> {
        let RequestContext { database, header, identities, .. } = *turn;
        let Child { mut path, acl, flags, ttl, is_container } = child;
        let mode = CreateMode::from_flags(flags).map_err(|_| ErrorCode::BadArguments)?;
        if mode.has_ttl() && !database.settings.ttl_nodes {
            return Err(ErrorCode::Unimplemented);
        }
        let ephemeral = mode.is_ephemeral();
        let owner = match ttl {
            Some(ttl) if mode.has_ttl() && (1..=TTL_MAX).contains(&ttl) => Owner::Ttl(ttl),
            Some(_) => return Err(ErrorCode::BadArguments),
            None if mode.has_ttl() => return Err(ErrorCode::BadArguments),
            None if is_container => Owner::Container,
            None if ephemeral => Owner::Session(header.session_id),
            // A plain create with the container flag gets a persistent node.
            None => Owner::Nobody,
        };
        self.check_session(turn)?;
        let (above, _) = path::split(&path).ok_or(ErrorCode::BadArguments)?;
        let above_length = above.len();
        if path.contains('\0') {
            return Err(ErrorCode::BadArguments);
        }
        let acl = resolve(acl, identities, &self.providers, &mut self.auth_room)?;
        let mut parent = self.find(database, above)?;
        if !allows(&parent.acl, perms::CREATE, identities) {
            return Err(ErrorCode::NoAuth);
        }
        if mode.is_sequential() {
            write!(path, "{:010}", parent.cversion).expect("a string takes all");
        }
        if !is_valid_path(&path) {
            return Err(ErrorCode::BadArguments);
        }
        if self.find(database, &path).is_ok() {
            return Err(ErrorCode::NodeExists);
        }
        if matches!(parent.owner, Owner::Session(_)) {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        parent.cversion = parent.cversion.wrapping_add(1);
        parent.children += 1;
        let cversion = parent.cversion;
        self.note(header.zxid, &path[..above_length], Some(parent));
        let list = database.tree.lists.find(&acl);
        let node = Known { version: 0, cversion: 0, aversion: 0, children: 0, owner, acl: list };
        self.note(header.zxid, &path, Some(node));
        Ok(Created { path, acl, parent_cversion: cversion, ephemeral })
    }
}

/// Session tracking on the leader.
impl Proposer {
    /// Extends a session that a server has heard from, using the given timeout. Returns whether the session
    /// is still live.
    pub fn touch(&mut self, session: i64, timeout_ms: i32, now: Instant) -> bool {
        self.expiry.touch(session, timeout_ms, now)
    }

    /// Moves a session to the server `via`, where its client has resumed it. Requests in flight from other
    /// servers are rejected from now on (`coordination/session/6`). Returns whether the session is still
    /// live.
    pub fn adopt(&mut self, session: i64, timeout_ms: i32, via: ServerId, now: Instant) -> bool {
        let goes_on = self.touch(session, timeout_ms, now);
        if goes_on {
            self.expiry.adopt(session, via);
        }
        goes_on
    }

    /// Whether the session has moved away from the server `via` (`coordination/session/6`).
    pub fn has_left(&self, session: i64, via: ServerId) -> bool {
        self.expiry.has_left(session, via)
    }

    /// The live sessions in no particular order, each with the time at which it expires unless it is touched.
    pub fn expiries(&self) -> impl Iterator<Item = (i64, Instant)> {
        self.expiry.iter()
    }

    /// Takes the next expired session, which must be closed by its own transaction, requested on its behalf.
    /// The driver may take any number at a time, interleaved with other requests.
    pub fn expire(&mut self, now: Instant) -> Option<i64> {
        self.expiry.expire(now)
    }

    /// The number of session closes in flight.
    pub fn closing(&self, database: &Database) -> usize {
        let applied = i64::from(database.last_zxid());
        self.closing.len() - self.closing.partition_point(|(zxid, _)| *zxid <= applied)
    }

    /// When [`expire`](Self::expire) may next return a session.
    pub fn deadline(&self) -> Option<Instant> {
        self.expiry.deadline()
    }
}

/// In a multi, ZooKeeper lets the flags overrule the type of a create. The container flag makes a container, and a
/// `createTTL` without a TTL flag is a plain create.
fn typed_by_flags(request: Request) -> Request {
    let is_container = |flags: i32| flags == CreateMode::Container.flags();
    match request {
        Request::Create(create) | Request::Create2(create) if is_container(create.flags) => {
            Request::CreateContainer(create)
        }
        Request::CreateTtl(create)
            if !CreateMode::from_flags(create.flags).is_ok_and(CreateMode::has_ttl) =>
        {
            let CreateTtlRequest { path, data, acl, flags, .. } = create;
            let create = CreateRequest { path, data, acl, flags };
            if is_container(flags) { Request::CreateContainer(create) } else { Request::Create(create) }
        }
        request => request,
    }
}

/// Normalizes the root's two spellings to one key in `changes`.
fn key(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

fn error(code: ErrorCode) -> Txn {
    Txn::Error(ErrorTxn { err: code.number() })
}

/// Checks that a path may be deleted, and returns its parent.
fn deletable(path: &str) -> Result<&str, ErrorCode> {
    let parent = path::split(path).filter(|_| !path.contains('\0') && !path::is_special(path));
    parent.map(|(above, _)| above).ok_or(ErrorCode::BadArguments)
}

/// Checks the node's version against `expected` (−1 matches any), and returns the next version. It skips −1,
/// which no client could match exactly.
fn next_version(version: i32, expected: i32) -> Result<i32, ErrorCode> {
    if expected != -1 && expected != version {
        return Err(ErrorCode::BadVersion);
    }
    let next = version.wrapping_add(1);
    Ok(if next == -1 { 0 } else { next })
}
