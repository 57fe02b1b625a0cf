//! Requests that a server handles locally: reads and watch operations.

use alloc::string::String;
use alloc::vec::Vec;

use highwater_jute::codec::write_bytes;
use highwater_jute::connect::event;
use highwater_jute::data::perms;
use highwater_jute::request::{MultiRequest, SetWatches2Request, watcher};
use highwater_jute::response::{GetAclResponse, MultiResponse, OpResult, WhoAmIResponse};
use highwater_jute::{ErrorCode, Id, Record, Request};

use super::acl::allows;
use super::tree::NodeId;
use super::watch::{CHILD, DATA, PERSISTENT, RECURSIVE};
use super::{Database, identity};
use crate::Token;

/// A multi-read is rejected once its response exceeds this size, since a small request can name a large node
/// many times.
const MULTI_READ_BYTES_MAX: usize = 64 << 20;

/// A generous estimate of the bytes that a child's name takes in a response.
const CHILD_BYTES: usize = 128;

/// The client that makes a request.
#[derive(Debug, Clone, Copy)]
pub struct Client<'a> {
    /// The connection, which identifies its watches. The driver chooses it and never reuses it.
    pub connection: Token,
    /// Its session.
    pub session: i64,
    /// Its identities.
    pub identities: &'a [Id],
}

impl Database {
    /// Appends the response body for `request` to `out`, and sets or removes watches. The response reflects a
    /// single point in time, and is never older than earlier responses to the same client
    /// (`coordination/watch/2`).
    ///
    /// # Errors
    /// The error to send instead, with no body. [`Unimplemented`](ErrorCode::Unimplemented) for a request
    /// that [becomes a transaction](super::is_proposed) or does not concern the tree.
    pub fn read(
        &mut self,
        client: &Client<'_>,
        request: &Request,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        match request {
            Request::Ping(()) => {}
            Request::Exists(request) => {
                if request.path.contains('\0') {
                    return Err(ErrorCode::BadArguments);
                }
                let id = self.tree.find(&request.path);
                if let Some(id) = id {
                    self.check(id, perms::READ, client)?;
                }
                // A missing node can be watched too.
                if request.watch {
                    self.watches.add(client.connection, &request.path, DATA);
                }
                self.tree.stat(id.ok_or(ErrorCode::NoNode)?).write(out);
            }
            Request::GetData(request) => {
                let id = self.readable(&request.path, client)?;
                if request.watch {
                    self.watches.add(client.connection, &request.path, DATA);
                }
                self.write_data(id, out);
            }
            Request::GetChildren(read) | Request::GetChildren2(read) => {
                let id = self.readable(&read.path, client)?;
                if read.watch {
                    self.watches.add(client.connection, &read.path, CHILD);
                }
                self.write_children(id, out);
                if matches!(request, Request::GetChildren2(_)) {
                    self.tree.stat(id).write(out);
                }
            }
            Request::GetAcl(request) => self.write_acl(&request.path, client, out)?,
            Request::Sync(request) => request.write(out),
            Request::MultiRead(request) => self.multi_read(request, client, out)?,
            Request::SetWatches(request) => {
                let (relative, none) = (request.relative_zxid, &[][..]);
                self.set_watches(
                    client,
                    relative,
                    [&request.data, &request.exist, &request.child, none, none],
                );
            }
            Request::SetWatches2(request) => {
                let SetWatches2Request { relative_zxid, data, exist, child, persistent, recursive } = request;
                self.set_watches(client, *relative_zxid, [data, exist, child, persistent, recursive]);
            }
            Request::AddWatch(request) => {
                let modes = match request.mode {
                    0 => PERSISTENT,
                    1 => RECURSIVE,
                    _ => return Err(ErrorCode::MarshallingError),
                };
                self.watches.add(client.connection, &request.path, modes);
                0_i32.write(out);
            }
            Request::CheckWatches(request) | Request::RemoveWatches(request)
                if !(watcher::CHILDREN..=watcher::PERSISTENT_RECURSIVE).contains(&request.kind) =>
            {
                return Err(ErrorCode::MarshallingError);
            }
            Request::CheckWatches(request) => {
                let found = self.watches.has(client.connection, &request.path, request.kind);
                found.then_some(()).ok_or(ErrorCode::NoWatcher)?;
            }
            Request::RemoveWatches(request) => {
                let found = self.watches.remove(client.connection, &request.path, request.kind);
                found.then_some(()).ok_or(ErrorCode::NoWatcher)?;
            }
            Request::WhoAmI(()) => {
                let clients = client.identities.iter().map(identity::describe).collect();
                WhoAmIResponse { clients }.write(out);
            }
            Request::GetEphemerals(request) => {
                let prefix = if matches!(request.path.trim(), "" | "/") { "/" } else { &request.path };
                let paths = self.tree.ephemerals(client.session).map(|id| self.tree.path(id));
                paths.filter(|path| path.starts_with(prefix)).collect::<Vec<_>>().write(out);
            }
            Request::GetAllChildrenNumber(request) => {
                let id = self.readable(&request.path, client)?;
                (self.tree.count_below(id) as i32).write(out);
            }
            _ => return Err(ErrorCode::Unimplemented),
        }
        Ok(())
    }

    /// Estimates the current size of a read's response, in bytes. It is cheap, and sets no watch.
    pub fn estimate_answer(&self, request: &Request) -> usize {
        let node = |path: &str| self.tree.find(path).map(|id| self.tree.stat(id));
        match request {
            Request::GetData(read) => node(&read.path).map_or(0, |stat| stat.data_length as usize),
            Request::GetChildren(read) | Request::GetChildren2(read) => {
                node(&read.path).map_or(0, |stat| stat.num_children as usize * CHILD_BYTES)
            }
            Request::MultiRead(multi) => multi.ops.iter().map(|read| self.estimate_answer(read)).sum(),
            _ => 0,
        }
    }

    fn check(&self, id: NodeId, wanted: i32, client: &Client<'_>) -> Result<(), ErrorCode> {
        allows(self.tree.list(id), wanted, client.identities).then_some(()).ok_or(ErrorCode::NoAuth)
    }

    fn readable(&self, path: &str, client: &Client<'_>) -> Result<NodeId, ErrorCode> {
        let id = self.tree.find(path).ok_or(ErrorCode::NoNode)?;
        self.check(id, perms::READ, client)?;
        Ok(id)
    }

    fn write_data(&self, id: NodeId, out: &mut Vec<u8>) {
        write_bytes(self.tree.node(id).data.as_deref(), out);
        self.tree.stat(id).write(out);
    }

    fn write_children(&self, id: NodeId, out: &mut Vec<u8>) {
        (self.tree.node(id).children as i32).write(out);
        for name in self.tree.children(id) {
            write_bytes(Some(name.as_bytes()), out);
        }
    }

    /// Writes a node's ACL. Any client that may read the node can see it, but only its admins see the
    /// password hashes (`coordination/acl/4`).
    fn write_acl(&self, path: &str, client: &Client<'_>, out: &mut Vec<u8>) -> Result<(), ErrorCode> {
        let id = self.tree.find(path).ok_or(ErrorCode::NoNode)?;
        self.check(id, perms::READ | perms::ADMIN, client)?;
        let mut acl = self.tree.list(id).to_vec();
        if self.check(id, perms::ADMIN, client).is_err() {
            for entry in acl.iter_mut().filter(|entry| entry.id.scheme == "digest") {
                if let Some(colon) = entry.id.id.find(':') {
                    entry.id.id.truncate(colon);
                    entry.id.id.push_str(":x");
                }
            }
        }
        GetAclResponse { acl, stat: self.tree.stat(id) }.write(out);
        Ok(())
    }

    /// Performs all reads at one point in time, each with its own error.
    fn multi_read(
        &self,
        request: &MultiRequest,
        client: &Client<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        let start = out.len();
        for request in &request.ops {
            if out.len() - start > MULTI_READ_BYTES_MAX {
                out.truncate(start);
                return Err(ErrorCode::BadArguments);
            }
            let (Request::GetData(read) | Request::GetChildren(read)) = request else {
                OpResult::Error(ErrorCode::Unimplemented.number()).write(out);
                continue;
            };
            match self.readable(&read.path, client) {
                Ok(id) => {
                    OpResult::write_header(request.op(), 0, out);
                    if matches!(request, Request::GetData(_)) {
                        self.write_data(id, out);
                    } else {
                        self.write_children(id, out);
                    }
                }
                Err(error) => OpResult::Error(error.number()).write(out),
            }
        }
        MultiResponse::default().write(out);
        Ok(())
    }

    /// Restores the watches of a client that was connected elsewhere (`coordination/watch/5`). `paths` holds
    /// the data, existence, child, persistent and recursive watches. Changes after `relative` trigger events
    /// immediately.
    fn set_watches(&mut self, client: &Client<'_>, relative: i64, paths: [&[String]; 5]) {
        let connection = client.connection;
        let [data, exist, child, persistent, recursive] = paths;
        for path in data {
            let changed = match self.tree.find(path) {
                None => Some(event::NODE_DELETED),
                Some(id) if self.tree.node(id).stat.mzxid > relative => Some(event::NODE_DATA_CHANGED),
                Some(_) => None,
            };
            match changed {
                Some(kind) => self.watches.tell(connection, kind, path.clone()),
                None => self.watches.add(connection, path, DATA),
            }
        }
        for path in exist {
            match self.tree.find(path) {
                Some(_) => self.watches.tell(connection, event::NODE_CREATED, path.clone()),
                None => self.watches.add(connection, path, DATA),
            }
        }
        for path in child {
            let changed = match self.tree.find(path) {
                None => Some(event::NODE_DELETED),
                Some(id) if self.tree.node(id).stat.pzxid > relative => Some(event::NODE_CHILDREN_CHANGED),
                Some(_) => None,
            };
            match changed {
                Some(kind) => self.watches.tell(connection, kind, path.clone()),
                None => self.watches.add(connection, path, CHILD),
            }
        }
        for path in persistent {
            self.watches.add(connection, path, PERSISTENT);
        }
        for path in recursive {
            self.watches.add(connection, path, RECURSIVE);
        }
    }
}
