//! Client requests, which servers also forward to the leader.

use alloc::string::String;
use alloc::vec::Vec;

use crate::codec::{DecodeError, Record, operations, records};
use crate::{Acl, CreateMode, OpCode};

operations! {
    /// A request without its header.
    pub enum Request {
        /// Creates a node. See [`OpCode`] for this and all other variants.
        Create(CreateRequest),
        /// Deletes a node.
        Delete(DeleteRequest),
        /// Returns a node's stat, if it exists.
        Exists(ReadRequest),
        /// Returns a node's data and stat.
        GetData(ReadRequest),
        /// Replaces data.
        SetData(SetDataRequest),
        /// Returns the ACL.
        GetAcl(PathRequest),
        /// Replaces the ACL.
        SetAcl(SetAclRequest),
        /// Lists a node's children.
        GetChildren(ReadRequest),
        /// Catches up with the leader.
        Sync(PathRequest),
        /// Keeps the session alive.
        Ping(()),
        /// Lists a node's children and returns its stat.
        GetChildren2(ReadRequest),
        /// A condition, only valid in a multi.
        Check(CheckRequest),
        /// Applies several writes atomically.
        Multi(MultiRequest),
        /// Like create, but also returns the stat.
        Create2(CreateRequest),
        /// Changes the ensemble's members.
        Reconfig(ReconfigRequest),
        /// Checks whether a watch is set.
        CheckWatches(WatchesRequest),
        /// Removes watches.
        RemoveWatches(WatchesRequest),
        /// Creates a container.
        CreateContainer(CreateRequest),
        /// Leader-internal: deletes a container or an expired TTL node.
        DeleteContainer(PathRequest),
        /// Creates a node with a time to live.
        CreateTtl(CreateTtlRequest),
        /// Performs several reads.
        MultiRead(MultiRequest),
        /// Authenticates the client.
        Auth(AuthRequest),
        /// Restores the watches of an earlier connection.
        SetWatches(SetWatchesRequest),
        /// Exchanges SASL tokens.
        Sasl(SaslRequest),
        /// Lists the session's ephemeral nodes.
        GetEphemerals(PathRequest),
        /// Counts a node's descendants.
        GetAllChildrenNumber(PathRequest),
        /// Restores the watches of an earlier connection, including persistent ones.
        SetWatches2(SetWatches2Request),
        /// Sets a persistent watch.
        AddWatch(AddWatchRequest),
        /// Returns the client's identities as the server sees them.
        WhoAmI(()),
        /// Server-internal: creates a session for a connecting client.
        CreateSession(CreateSessionRequest),
        /// Ends the session.
        CloseSession(()),
    }
}

records! {
    /// Creates a node.
    pub struct CreateRequest {
        /// Its path, or for a sequential node the prefix of its path.
        path: String,
        /// Its data. Readers can tell null from empty.
        data: Option<Vec<u8>>,
        /// Its ACL.
        acl: Vec<Acl>,
        /// A [`CreateMode`].
        flags: i32,
    }

    /// Creates a node with a time to live.
    pub struct CreateTtlRequest {
        /// Its path. All fields but the last are as in [`CreateRequest`].
        path: String,
        /// Its data.
        data: Option<Vec<u8>>,
        /// Its ACL.
        acl: Vec<Acl>,
        /// A [`CreateMode`].
        flags: i32,
        /// How long it survives without children or changes, in milliseconds.
        ttl: i64,
    }

    /// Deletes a node.
    pub struct DeleteRequest {
        /// The node.
        path: String,
        /// The expected version, or −1 for any.
        version: i32,
    }

    /// Reads a node.
    pub struct ReadRequest {
        /// The node.
        path: String,
        /// Whether to set a watch for the next change.
        watch: bool,
    }

    /// A request that consists of a path.
    pub struct PathRequest {
        /// The node, or for `getEphemerals` the path prefix.
        path: String,
    }

    /// Replaces the data of a node.
    pub struct SetDataRequest {
        /// The node.
        path: String,
        /// Its new data.
        data: Option<Vec<u8>>,
        /// The expected version, or −1 for any.
        version: i32,
    }

    /// Replaces the ACL of a node.
    pub struct SetAclRequest {
        /// The node.
        path: String,
        /// Its new ACL.
        acl: Vec<Acl>,
        /// The expected `aversion`, or −1 for any.
        version: i32,
    }

    /// A condition.
    pub struct CheckRequest {
        /// The node, which must exist.
        path: String,
        /// The expected version, or −1 for any.
        version: i32,
    }

    /// Changes the membership. Null fields change nothing.
    pub struct ReconfigRequest {
        /// Servers to add.
        joining: Option<String>,
        /// Ids to remove.
        leaving: Option<String>,
        /// The complete new membership.
        members: Option<String>,
        /// The config version that this is based on, or −1 for any.
        current: i64,
    }

    /// Checks for watches, or removes them.
    pub struct WatchesRequest {
        /// The node.
        path: String,
        /// One of [`watcher`].
        kind: i32,
    }

    /// Authenticates the client.
    pub struct AuthRequest {
        /// 0.
        kind: i32,
        /// Such as `digest`.
        scheme: String,
        /// For `digest`, `NAME:PASSWORD`.
        auth: Vec<u8>,
    }

    /// A SASL token.
    pub struct SaslRequest {
        /// The mechanism-specific bytes.
        token: Option<Vec<u8>>,
    }

    /// Watches that a client had at another server.
    pub struct SetWatchesRequest {
        /// The last transaction that the client has seen. Later changes trigger their watches immediately.
        relative_zxid: i64,
        /// Nodes whose data is watched.
        data: Vec<String>,
        /// Nonexistent nodes that are watched for creation.
        exist: Vec<String>,
        /// Nodes whose children are watched.
        child: Vec<String>,
    }

    /// Like `SetWatchesRequest`, with persistent watches.
    pub struct SetWatches2Request {
        /// This and the next three fields are as in [`SetWatchesRequest`].
        relative_zxid: i64,
        /// Data watches.
        data: Vec<String>,
        /// Existence watches.
        exist: Vec<String>,
        /// Child watches.
        child: Vec<String>,
        /// Persistent watches.
        persistent: Vec<String>,
        /// Persistent recursive watches.
        recursive: Vec<String>,
    }

    /// Sets a persistent watch.
    pub struct AddWatchRequest {
        /// The node, which need not exist.
        path: String,
        /// 0 watches the node, and 1 also its descendants.
        mode: i32,
    }

    /// Server-internal: creates a session for a connecting client.
    pub struct CreateSessionRequest {
        /// The negotiated timeout, in milliseconds.
        timeout: i32,
    }

    /// The separator between the operations of a multi, and between its results.
    #[derive(Copy)]
    pub(crate) struct MultiHeader {
        /// The operation, or −1 at the end.
        op: i32,
        /// Whether this is the end.
        done: bool,
        /// The error code, in results.
        err: i32,
    }
}

/// Kinds of watches, for `checkWatches` and `removeWatches`.
pub mod watcher {
    /// Child watches.
    pub const CHILDREN: i32 = 1;
    /// Data or existence watches.
    pub const DATA: i32 = 2;
    /// Watches of any kind.
    pub const ANY: i32 = 3;
    /// Persistent watches.
    pub const PERSISTENT: i32 = 4;
    /// Persistent recursive watches.
    pub const PERSISTENT_RECURSIVE: i32 = 5;
}

/// Several operations, either all writes or all reads.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MultiRequest {
    /// `create`, `create2`, `createContainer`, `createTTL`, `delete`, `setData` and `check`; or `getData` and `getChildren`.
    pub ops: Vec<Request>,
}

impl MultiHeader {
    pub(crate) const END: Self = Self { op: -1, done: true, err: -1 };
}

impl Record for MultiRequest {
    const LEAST: usize = MultiHeader::LEAST;

    fn write(&self, out: &mut Vec<u8>) {
        for request in &self.ops {
            MultiHeader { op: request.op().number(), done: false, err: -1 }.write(out);
            // Reads in a multi cannot set watches.
            request.write(out);
        }
        MultiHeader::END.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let mut ops: Vec<Request> = Vec::new();
        loop {
            let header = MultiHeader::read(input)?;
            if header.done {
                return Ok(Self { ops });
            }
            let unknown = DecodeError::OpCode(header.op);
            let op = OpCode::from_number(header.op).ok_or(unknown)?;
            let reads = match op {
                OpCode::GetData | OpCode::GetChildren => true,
                OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => false,
                OpCode::Delete | OpCode::SetData | OpCode::Check => false,
                _ => return Err(unknown),
            };
            let mut request = Request::read(op, input)?;
            match &mut request {
                Request::Create(create) | Request::Create2(create) | Request::CreateContainer(create) => {
                    CreateMode::from_flags(create.flags)?;
                }
                Request::CreateTtl(create) => {
                    CreateMode::from_flags(create.flags)?;
                }
                Request::GetData(read) | Request::GetChildren(read) => read.watch = false,
                _ => {}
            }
            let others_read =
                ops.first().map(|first| matches!(first, Request::GetData(_) | Request::GetChildren(_)));
            if others_read.is_some_and(|others_read| others_read != reads) {
                return Err(DecodeError::MixedMulti);
            }
            ops.push(request);
        }
    }
}
