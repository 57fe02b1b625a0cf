//! A server's inputs and outputs.
//!
//! All traffic in both directions is bytes in ZooKeeper's wire formats. The driver only splits streams into
//! frames:
//!
//! | connection | a frame is | the driver |
//! |---|---|---|
//! | client | a four-byte length and that many bytes | strips the length on input; output already has its length prefix |
//! | election (usually port 3888) | the same, after the handshake | strips and adds the length, does the handshake, and keeps one connection per pair |
//! | learner to leader (port 2888) | the stream itself | passes on what it reads, in any chunks, and writes what it is given |
//!
//! Malformed input is rejected and reported here. The driver rejects only oversized frames: above
//! [`Config::frame_bytes_max`](crate::Config::frame_bytes_max) from clients, and above 512 KiB on election
//! connections.

use std::net::IpAddr;

use bytes::Bytes;
use highwater_core::{ServerId, Zxid};

/// A client connection, numbered by the driver. Ids are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// A connection between a learner and its leader, numbered by the driver. Ids are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// An event that the driver passes to a server.
#[derive(Debug, Clone)]
pub enum Input {
    /// A client has connected. Its first frame is its ConnectRequest.
    ClientOpened {
        /// The new connection's id.
        client: ClientId,
        /// The client's address, for the ACL scheme `ip`.
        address: IpAddr,
    },
    /// A client frame, without its length prefix. Each client's frames arrive in order.
    ClientFrame {
        /// The sender.
        client: ClientId,
        /// The payload.
        frame: Bytes,
    },
    /// A client connection was closed by either side. Must not be sent after [`Output::CloseClient`]. The
    /// session lives on until it expires.
    ClientClosed {
        /// The connection.
        client: ClientId,
    },
    /// An election frame, without its length prefix.
    Notification {
        /// The sender, as identified by its connection.
        from: ServerId,
        /// The payload.
        frame: Bytes,
    },
    /// An [`Output::Notify`] cannot be delivered: the peer's election port refuses connections, or its host
    /// does not respond. Elections then do not wait for that peer. A false or missing report is harmless.
    Unreachable {
        /// The peer.
        server: ServerId,
    },
    /// A connection to the leader was established after [`Output::Dial`], or a learner has connected to this
    /// server.
    LinkOpened {
        /// The new link's id.
        link: LinkId,
        /// The server that was dialled, or `None` for an incoming connection.
        dialled: Option<ServerId>,
    },
    /// A dialled server could not be reached.
    DialFailed {
        /// The server.
        to: ServerId,
    },
    /// Bytes arrived on a link. Chunks may be of any size, but are in order.
    LinkBytes {
        /// The link.
        link: LinkId,
        /// The data.
        bytes: Bytes,
    },
    /// All data queued on a link has been written, following an [`Output::LinkSend`] that asked for a report.
    LinkDrained {
        /// The link.
        link: LinkId,
    },
    /// A link was closed. Must not be sent after [`Output::CloseLink`].
    LinkClosed {
        /// The link.
        link: LinkId,
    },
}

/// An action for the driver to carry out, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send one or more length-prefixed frames to a client.
    ///
    /// The driver drops a client that does not read. If more than a few megabytes are queued for it, the
    /// driver closes the connection and reports [`Input::ClientClosed`].
    ClientSend {
        /// The recipient.
        client: ClientId,
        /// The frames.
        bytes: Bytes,
        /// How many of the client's frames this answers. Each frame is answered once, in order, and watch
        /// events answer none. The driver can use this to stop reading from a client with too many
        /// outstanding requests.
        answered: u32,
    },
    /// Close a client connection after sending its queued data. No further inputs or outputs refer to it.
    CloseClient {
        /// The connection.
        client: ClientId,
    },
    /// Send a frame, given without its length prefix, on the election connection to a server. The driver
    /// connects if necessary, and meanwhile only needs to keep the latest frame for each server.
    Notify {
        /// The recipient.
        to: ServerId,
        /// The payload.
        frame: Bytes,
    },
    /// Connect to a server's learner port. Results in [`Input::LinkOpened`] or [`Input::DialFailed`]. Nothing
    /// else is dialled until then.
    Dial {
        /// The server.
        to: ServerId,
    },
    /// Write to a link. If more than a few tens of megabytes are queued, the driver closes the link and
    /// reports [`Input::LinkClosed`].
    LinkSend {
        /// The link.
        link: LinkId,
        /// The data.
        bytes: Bytes,
        /// Whether to report [`Input::LinkDrained`] once everything is written, at which point more data
        /// follows.
        report: bool,
    },
    /// Close a link after sending its queued data. No further inputs or outputs refer to it.
    CloseLink {
        /// The link.
        link: LinkId,
    },
    /// Call [`Replica::flush`](crate::Replica::flush) on this thread, or run
    /// [`Replica::flusher`](crate::Replica::flusher) on another.
    Flush,
    /// A message for the operator.
    Report(String),
    /// The disk has failed. This is the last output, and further inputs are ignored.
    Stopped(String),
}

/// A server's current role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Looking for a leader or syncing with it. Clients are refused.
    Looking,
    /// Following a leader and serving clients.
    Following,
    /// Following a leader without voting, and serving clients.
    Observing,
    /// Leading and serving clients.
    Leading,
    /// Serving clients as the only server in its ensemble.
    Standalone,
}

impl Mode {
    /// The name used by the four-letter commands.
    pub fn name(self) -> &'static str {
        match self {
            Self::Looking => "looking",
            Self::Following => "follower",
            Self::Observing => "observer",
            Self::Leading => "leader",
            Self::Standalone => "standalone",
        }
    }
}

/// A server's status, as reported by `srvr`, `stat` and `mntr`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// The server's id.
    pub id: ServerId,
    /// Its role.
    pub mode: Mode,
    /// The leader, which may be this server.
    pub leader: Option<ServerId>,
    /// The epoch of the last established leader that it followed or was.
    pub epoch: u32,
    /// The last transaction in its tree.
    pub zxid: Zxid,
    /// The zxid that ZooKeeper would report. For a leader with no transactions yet this is the start of its
    /// epoch, even after it stops leading.
    pub processed: Zxid,
    /// The last transaction in its log.
    pub logged: Zxid,
    /// The number of connected clients that have a session.
    pub connections: usize,
    /// The number of sessions in the whole ensemble.
    pub sessions: usize,
    /// The number of requests received but not yet answered.
    pub outstanding: usize,
    /// The number of znodes.
    pub nodes: usize,
    /// The number of ephemeral znodes.
    pub ephemerals: usize,
    /// The number of watches set by this server's clients.
    pub watches: usize,
    /// The approximate size of all paths and data, in bytes.
    pub data_bytes: u64,
    /// On a leader, the number of learners that are in sync.
    pub synced_followers: usize,
}
