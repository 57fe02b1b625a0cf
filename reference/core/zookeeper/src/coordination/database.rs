//! The state built from committed transactions: nodes, sessions, and notifications for this server's clients.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use highwater_jute::connect::event;
use highwater_jute::data::perms;
use highwater_jute::response::{Create2Response, GetDataResponse, MultiResponse, OpResult, PathResponse};
use highwater_jute::txn::{CloseSessionTxn, CreateTxn, MultiTxn, SetDataTxn};
use highwater_jute::{Acl, ErrorCode, Response, Stat, Transaction, Txn, TxnHeader};

use super::digest::Digests;
use super::tree::{NodeId, Owner, Times, Tree};
use super::watch::{Notice, Watches};
use super::{Rules, SynchronisedSession};
use crate::{Token, Zxid};

/// Settings that are fixed when a database is created.
#[derive(Debug, Clone, Copy, Default)]
pub struct Settings {
    /// A random seed for path hashes, so that clients cannot choose colliding paths. It has no observable
    /// effect.
    pub seed: u64,
    /// Whether TTL nodes are enabled (`zookeeper.extendedTypesEnabled`, off by default). All servers in an
    /// ensemble must agree.
    pub ttl_nodes: bool,
    /// The rules. They are always the correct ones unless the `flaws` feature is on.
    pub rules: Rules,
}

/// Size statistics, for operators.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Nodes, including the root.
    pub nodes: usize,
    /// Ephemeral nodes.
    pub ephemerals: usize,
    /// Sessions.
    pub sessions: usize,
    /// Watches, counted once per client and path.
    pub watches: usize,
    /// Bytes of paths and data.
    pub bytes: u64,
}

/// A server's nodes, sessions and watches.
///
/// - Two databases that have applied the same transactions hold the same nodes and sessions.
/// - An ephemeral node is gone once the transaction that closes its session has been applied.
#[derive(Debug, Clone)]
pub struct Database {
    pub(super) settings: Settings,
    pub(super) tree: Tree,
    pub(super) watches: Watches,
    /// Sessions and their timeouts, in milliseconds.
    pub(super) sessions: BTreeMap<i64, i32>,
    pub(super) zxid: Zxid,
    pub(super) digests: Option<Digests>,
}

impl Database {
    /// The database of a new ensemble: the root, `/zookeeper` and its children.
    pub fn new(settings: Settings) -> Self {
        let mut database = Self::empty(settings);
        for path in ["/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
            let (parent, _) = database.tree.parent(path).expect("the parent was created before");
            // Only the superuser may change the membership. ZooKeeper leaves its ACL at a version that no
            // write can produce.
            let (allowed, aversion) =
                if path == "/zookeeper/config" { (perms::READ, -1) } else { (perms::ALL, 0) };
            let acl = database.tree.lists.share(&[Acl::world(allowed)]);
            database.tree.insert(parent, path, Some(Vec::new()), acl, Times { aversion, ..Times::default() });
        }
        database
    }

    /// A database with only the root, to be filled from a snapshot.
    pub(super) fn empty(settings: Settings) -> Self {
        Self {
            settings,
            tree: Tree::new(settings.seed, settings.ttl_nodes),
            watches: Watches::new(settings.seed),
            sessions: BTreeMap::new(),
            zxid: Zxid::ZERO,
            digests: None,
        }
    }

    /// The last transaction that was applied.
    pub const fn last_zxid(&self) -> Zxid {
        self.zxid
    }

    /// Sets the data of `/zookeeper/config`, which lists the members. Each server does this at startup and
    /// when the membership changes.
    pub fn set_members(&mut self, members: &str, version: i64, time_ms: i64) {
        if let Some(id) = self.tree.find("/zookeeper/config") {
            self.tree.set_data(id, Some(members.as_bytes().to_vec()));
            let stat = &mut self.tree.node_mut(id).stat;
            (stat.version, stat.mzxid, stat.mtime) = (-1, version, time_ms);
        }
    }

    /// Applies a committed transaction (`coordination/node/2`), and returns the response for the client that
    /// requested it.
    ///
    /// # Errors
    /// The error with which the leader rejected the request. After a snapshot, also any error from reapplying
    /// a transaction that is already reflected. No client waits for those.
    pub fn apply(&mut self, transaction: Transaction) -> Result<Response, ErrorCode> {
        let Transaction { header, txn, .. } = transaction;
        let touched = self.before_digest(&header, &txn);
        let response = self.perform(&header, txn);
        self.after_digest(header.zxid, &touched);
        self.zxid = self.zxid.max(header.zxid.into());
        response
    }

    /// Applies a transaction from a time when this server was not serving, either from its own log at startup
    /// or from a leader during sync. Sessions are still tracked (`coordination/session/3`).
    pub fn catch_up(&mut self, transaction: Transaction) {
        let session = transaction.header.session_id;
        let creates_session = matches!(transaction.txn, Txn::CreateSession(_));
        // Reapplying a transaction after a snapshot may fail. See `coordination/snapshot/1`.
        _ = self.apply(transaction);
        if creates_session && self.settings.rules.synchronised_session() == SynchronisedSession::Forgotten {
            self.sessions.remove(&session);
        }
    }

    /// Takes the next notification for clients. Drain these after each [`apply`](Self::apply) and
    /// [`read`](Self::read), before sending the response.
    pub fn poll_notice(&mut self) -> Option<Notice> {
        self.watches.poll()
    }

    /// Removes the watches of a closed connection.
    pub fn disconnect(&mut self, client: Token) {
        self.watches.forget(client);
    }

    fn perform(&mut self, header: &TxnHeader, txn: Txn) -> Result<Response, ErrorCode> {
        let created = |(path, stat)| Create2Response { path, stat };
        Ok(match txn {
            Txn::Create(txn) => {
                let (path, _) = self.create_by(header, txn)?;
                Response::Create(PathResponse { path })
            }
            Txn::Create2(txn) => Response::Create2(created(self.create_by(header, txn)?)),
            Txn::CreateContainer(txn) => {
                let child = Child { path: txn.path, data: txn.data, acl: txn.acl, owner: Owner::Container };
                Response::CreateContainer(created(self.create(header, child, txn.parent_cversion)?))
            }
            Txn::CreateTtl(txn) => {
                let child =
                    Child { path: txn.path, data: txn.data, acl: txn.acl, owner: Owner::Ttl(txn.ttl) };
                Response::CreateTtl(created(self.create(header, child, txn.parent_cversion)?))
            }
            Txn::Delete(txn) => {
                self.delete(header.zxid, &txn.path)?;
                Response::Delete(())
            }
            Txn::DeleteContainer(txn) => {
                self.delete(header.zxid, &txn.path)?;
                Response::DeleteContainer(())
            }
            Txn::SetData(txn) => Response::SetData(self.set_data(header, txn)?),
            Txn::Reconfig(txn) => {
                let data = txn.data.clone();
                Response::Reconfig(GetDataResponse { data, stat: self.set_data(header, txn)? })
            }
            Txn::SetAcl(txn) => {
                let id = self.tree.find(&txn.path).ok_or(ErrorCode::NoNode)?;
                self.replace_acl(id, &txn.acl);
                self.tree.node_mut(id).stat.aversion = txn.version;
                Response::SetAcl(self.tree.stat(id))
            }
            Txn::Check(_) => Response::Check(()),
            Txn::Multi(txn) => Response::Multi(self.multi(header, txn)),
            Txn::CreateSession(txn) => {
                self.sessions.insert(header.session_id, txn.timeout);
                Response::CreateSession(())
            }
            Txn::CloseSession(txn) => {
                self.close(header, txn);
                Response::CloseSession(())
            }
            Txn::Error(txn) => {
                return Err(ErrorCode::from_number(txn.err).unwrap_or(ErrorCode::SystemError));
            }
        })
    }

    fn create_by(&mut self, header: &TxnHeader, txn: CreateTxn) -> Result<(String, Stat), ErrorCode> {
        let owner = if txn.ephemeral { Owner::Session(header.session_id) } else { Owner::Nobody };
        let child = Child { path: txn.path, data: txn.data, acl: txn.acl, owner };
        self.create(header, child, txn.parent_cversion)
    }

    /// Creates a node. If a snapshot already contained it, only updates its ACL and its parent.
    fn create(
        &mut self,
        header: &TxnHeader,
        child: Child,
        cversion: i32,
    ) -> Result<(String, Stat), ErrorCode> {
        let Child { path, data, acl, owner } = child;
        let (parent, above) = self.tree.parent(&path).ok_or(ErrorCode::NoNode)?;
        let stat = &mut self.tree.node_mut(parent).stat;
        // Servers before 3.4 do not send it.
        let cversion = if cversion == -1 { stat.cversion.wrapping_add(1) } else { cversion };
        if cversion > stat.cversion {
            stat.cversion = cversion;
            stat.pzxid = header.zxid;
        }
        if let Some(id) = self.tree.find(&path) {
            self.replace_acl(id, &acl);
            return Err(ErrorCode::NodeExists);
        }
        let stat = Times {
            czxid: header.zxid,
            mzxid: header.zxid,
            pzxid: header.zxid,
            ctime: header.time,
            mtime: header.time,
            ephemeral_owner: owner.number(),
            ..Times::default()
        };
        let list = self.tree.lists.share(&acl);
        let id = self.tree.insert(parent, &path, data, list, stat);
        self.watches.changed(event::NODE_CREATED, &path, header.zxid, self.tree.list(id));
        self.watches.children_changed(above, header.zxid, self.tree.list(parent));
        Ok((path, self.tree.stat(id)))
    }

    fn delete(&mut self, zxid: i64, path: &str) -> Result<(), ErrorCode> {
        let (parent, above) = self.tree.parent(path).ok_or(ErrorCode::NoNode)?;
        // Do this even if the snapshot no longer had the node, since its parent may be older.
        let stat = &mut self.tree.node_mut(parent).stat;
        stat.pzxid = stat.pzxid.max(zxid);
        let id = self.tree.find(path).filter(|id| *id != super::tree::ROOT).ok_or(ErrorCode::NoNode)?;
        let acl = self.tree.list(id).clone();
        if let Some(digests) = self.digests.as_mut().filter(|_| self.tree.node(id).children > 0) {
            digests.invalidate();
        }
        self.tree.remove(id, path);
        self.watches.deleted(path, zxid, &acl);
        self.watches.children_changed(above, zxid, self.tree.list(parent));
        Ok(())
    }

    fn set_data(&mut self, header: &TxnHeader, txn: SetDataTxn) -> Result<Stat, ErrorCode> {
        let id = self.tree.find(&txn.path).ok_or(ErrorCode::NoNode)?;
        self.tree.set_data(id, txn.data);
        let stat = &mut self.tree.node_mut(id).stat;
        (stat.mtime, stat.mzxid, stat.version) = (header.time, header.zxid, txn.version);
        self.watches.changed(event::NODE_DATA_CHANGED, &txn.path, header.zxid, self.tree.list(id));
        Ok(self.tree.stat(id))
    }

    fn replace_acl(&mut self, id: NodeId, acl: &[Acl]) {
        let list = self.tree.lists.share(acl);
        let before = core::mem::replace(&mut self.tree.node_mut(id).acl, list);
        self.tree.lists.release(before);
    }

    /// Applies all operations or none (`coordination/multi/1`). If one is an error, so are all the others.
    fn multi(&mut self, header: &TxnHeader, txn: MultiTxn) -> MultiResponse {
        let failed = txn.txns.iter().position(|txn| matches!(txn, Txn::Error(_)));
        let results = txn.txns.into_iter().enumerate().map(|(index, txn)| match (txn, failed) {
            (Txn::Error(error), _) => OpResult::Error(error.err),
            (_, Some(failed)) if index < failed => OpResult::Error(0),
            (_, Some(_)) => OpResult::Error(ErrorCode::RuntimeInconsistency.number()),
            (txn, None) => match self.perform(header, txn) {
                Ok(Response::Create(created)) => OpResult::Create(created),
                Ok(
                    Response::Create2(created)
                    | Response::CreateContainer(created)
                    | Response::CreateTtl(created),
                ) => OpResult::Create2(created),
                Ok(Response::SetData(stat)) => OpResult::SetData(stat),
                Ok(Response::Check(())) => OpResult::Check,
                Ok(_) => OpResult::Delete,
                Err(error) => OpResult::Error(error.number()),
            },
        });
        MultiResponse { results: results.collect() }
    }

    /// Closes a session and deletes its ephemeral nodes (`coordination/session/4`).
    fn close(&mut self, header: &TxnHeader, txn: CloseSessionTxn) {
        let session = header.session_id;
        self.sessions.remove(&session);
        // Delete the nodes that the leader listed first. Any others come from a snapshot that had more, or
        // from an old leader that sends no list.
        for path in txn.paths.unwrap_or_default() {
            _ = self.delete(header.zxid, &path);
        }
        let left: Vec<String> = self.tree.ephemerals(session).map(|id| self.tree.path(id)).collect();
        for path in left {
            _ = self.delete(header.zxid, &path);
        }
    }
}

/// A node to be created.
struct Child {
    path: String,
    data: Option<Vec<u8>>,
    acl: Vec<Acl>,
    owner: Owner,
}

/// Queries for operators.
impl Database {
    /// Size statistics.
    pub fn counts(&self) -> Counts {
        Counts {
            nodes: self.tree.len(),
            ephemerals: self.tree.all_ephemerals().len(),
            sessions: self.sessions.len(),
            watches: self.watches.len(),
            bytes: self.tree.bytes(),
        }
    }

    /// The sessions in ascending order, with their timeouts in milliseconds.
    pub fn sessions(&self) -> impl ExactSizeIterator<Item = (i64, i32)> {
        self.sessions.iter().map(|(session, timeout)| (*session, *timeout))
    }

    /// Whether this session exists.
    pub fn has_session(&self, session: i64) -> bool {
        self.sessions.contains_key(&session)
    }

    /// The ephemeral nodes, by session.
    pub fn ephemerals(&self) -> impl ExactSizeIterator<Item = (i64, String)> {
        self.tree.all_ephemerals().map(|(session, id)| (session, self.tree.path(id)))
    }

    /// The watched paths, by connection.
    pub fn watches(&self) -> impl Iterator<Item = (Token, &str)> {
        self.watches.iter()
    }

    /// The paths with a data, existence or persistent watch, each with its connection. These are what `wchs`,
    /// `wchc` and `wchp` report.
    pub fn data_watches(&self) -> impl Iterator<Item = (Token, &str)> {
        self.watches.on_data()
    }

    /// The number of watches as `mntr` reports it: data watches plus child watches. A persistent watch is both.
    pub fn watch_count(&self) -> usize {
        self.watches.entries()
    }

    /// Returns the empty containers, and the childless TTL nodes that have expired by `time_ms` (milliseconds
    /// since 1970). The leader proposes a `deleteContainer` for each (`coordination/node/9`).
    pub fn outlived(&self, time_ms: i64) -> Vec<String> {
        let is_outlived = |id: &NodeId| {
            let node = self.tree.node(*id);
            let is_over = match self.tree.owner(*id) {
                // A container that has never had children may still get some.
                Owner::Container => node.stat.cversion > 0,
                Owner::Ttl(ttl) => ttl != 0 && time_ms.saturating_sub(node.stat.mtime) > ttl,
                _ => false,
            };
            node.children == 0 && is_over
        };
        self.tree.expirable().filter(is_outlived).map(|id| self.tree.path(id)).collect()
    }
}
