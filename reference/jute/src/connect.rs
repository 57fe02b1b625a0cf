//! The client handshake, and request and response headers.

use alloc::string::String;
use alloc::vec::Vec;

use crate::codec::records;

records! {
    /// The first frame of a connection.
    pub struct ConnectRequest {
        /// 0.
        protocol_version: i32,
        /// The last transaction that the client has seen. A server that is behind it turns the client away.
        last_zxid_seen: i64,
        /// The requested session timeout, in milliseconds.
        timeout: i32,
        /// The session to resume, or 0 for a new one.
        session_id: i64,
        /// The 16 bytes that prove ownership of the session.
        password: Vec<u8>,
        /// Whether a read-only server is acceptable. Clients before 3.4 omit it.
        read_only: Option<bool>,
    }

    /// The response to a `ConnectRequest`.
    pub struct ConnectResponse {
        /// 0.
        protocol_version: i32,
        /// The negotiated timeout in milliseconds, or 0 if the session has expired.
        timeout: i32,
        /// The session id, or 0 if the session has expired.
        session_id: i64,
        /// Proves ownership of the session on reconnect.
        password: Vec<u8>,
        /// Whether this server is read-only. Omitted if the client omitted it.
        read_only: Option<bool>,
    }

    /// The header of each request.
    #[derive(Copy)]
    pub struct RequestHeader {
        /// The client's number for the request, or one of [`xid`].
        xid: i32,
        /// The number of an [`OpCode`](crate::OpCode).
        op: i32,
    }

    /// The header of each response.
    #[derive(Copy)]
    pub struct ReplyHeader {
        /// The request's xid.
        xid: i32,
        /// The last transaction that the server had applied.
        zxid: i64,
        /// The number of an [`ErrorCode`](crate::ErrorCode), or 0. After an error nothing follows.
        err: i32,
    }

    /// A watch event, which follows a [`ReplyHeader`] with [`xid::NOTIFICATION`].
    pub struct WatcherEvent {
        /// One of [`event`].
        kind: i32,
        /// One of [`state`].
        state: i32,
        /// The node.
        path: String,
    }
}

/// Reserved xids, outside a client's own sequence.
pub mod xid {
    /// A watch event.
    pub const NOTIFICATION: i32 = -1;
    /// A ping.
    pub const PING: i32 = -2;
    /// An `auth`.
    pub const AUTH: i32 = -4;
    /// A `setWatches`.
    pub const SET_WATCHES: i32 = -8;
}

/// Kinds of a [`WatcherEvent`].
pub mod event {
    /// The node was created.
    pub const NODE_CREATED: i32 = 1;
    /// The node was deleted.
    pub const NODE_DELETED: i32 = 2;
    /// Its data was replaced.
    pub const NODE_DATA_CHANGED: i32 = 3;
    /// A child was created or deleted.
    pub const NODE_CHILDREN_CHANGED: i32 = 4;
}

/// The client states that a [`WatcherEvent`] reports.
pub mod state {
    /// Connected. All node events have this state.
    pub const SYNC_CONNECTED: i32 = 3;
}
