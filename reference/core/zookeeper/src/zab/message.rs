//! The Zab core's inputs and outputs.
//!
//! Packets and notifications mirror ZooKeeper's, with the fields that the protocol needs. Details that only
//! the codec needs (protocol versions, the text of the ensemble's configuration) are left to it. **A run of
//! transactions stands for one packet per transaction**, which is how ZooKeeper sends them. A driver may pass
//! on all that arrived together as one run.

use core::fmt;

use super::{History, Run};
use crate::{ServerId, Token, Zxid};

/// A connection between a learner and its leader, on the quorum port. The driver numbers connections and
/// never reuses a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link(pub u64);

/// A server's durable epochs: ZooKeeper's files `acceptedEpoch` and `currentEpoch`.
///
/// - `current <= accepted`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Epochs {
    /// The latest epoch that a leader has proposed to this server, which no longer takes part in earlier
    /// ones.
    pub accepted: u32,
    /// The latest epoch whose initial history this server holds.
    pub current: u32,
}

/// A server's choice of leader. The later epoch wins, then the later zxid, then the larger id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Vote {
    /// The `currentEpoch` of the proposed leader (`peerEpoch`).
    pub epoch: u32,
    /// The last zxid of the proposed leader.
    pub zxid: Zxid,
    /// The proposed leader.
    pub leader: ServerId,
}

/// A server's state as sent in its notifications, with the protocol's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i32)]
pub enum ServerState {
    /// It is looking for a leader.
    Looking = 0,
    /// It follows the leader that it votes for.
    Following = 1,
    /// It leads.
    Leading = 2,
    /// It observes the leader that it votes for.
    Observing = 3,
}

/// A message on the election port. Notifications are connectionless and unordered, and any may be lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Notification {
    /// The sender's state.
    pub state: ServerState,
    /// Its vote. `None` for a looking observer, which has no vote (on the wire, `i64::MIN` in all three
    /// fields).
    pub vote: Option<Vote>,
    /// Its election round (`electionEpoch`, the logical clock), counted from 1. For a server that is not
    /// looking, the round in which its leader was elected.
    pub round: u64,
}

/// A message between a learner and its leader on the quorum port. Packets arrive in order.
///
/// | from | packet | in ZooKeeper |
/// |---|---|---|
/// | learner | `LearnerInfo` | FOLLOWERINFO, OBSERVERINFO |
/// | leader | `LeaderInfo` | LEADERINFO |
/// | learner | `AckEpoch` | ACKEPOCH |
/// | leader | one of `Diff`, `Truncate`, `Snapshot`, then `Proposals` and `Commits` | DIFF, TRUNC, SNAP, PROPOSAL, COMMIT |
/// | leader | `NewLeader` | NEWLEADER |
/// | learner | `AckNewLeader` | ACK |
/// | leader | `UpToDate`, then `Proposals`, `Commits`, `Informs`, `Ping` | UPTODATE, PROPOSAL, COMMIT, INFORM, PING |
/// | learner | `AckNewLeader` once more, then `Acks`, `Ping` | ACK, PING |
///
/// The core does not handle REQUEST, REVALIDATE and SYNC. The driver sends and receives them on the same
/// links, between [`Effect::Follow`] and [`Effect::Unfollow`]. See [`Input::Sync`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Packet {
    /// Identifies the connecting learner and its accepted epoch.
    LearnerInfo {
        /// The learner.
        from: ServerId,
        /// Whether it is an observer (OBSERVERINFO), which counts towards no quorum.
        observer: bool,
        /// Its accepted epoch. On the wire, a zxid with this epoch and counter 0.
        accepted: u32,
    },
    /// The new epoch. On the wire, a zxid with this epoch and counter 0.
    LeaderInfo {
        /// The epoch.
        epoch: u32,
    },
    /// The learner promises to take no part in earlier epochs, and reports its history.
    AckEpoch {
        /// Its current epoch, or `None` (-1) if it had already accepted this epoch, in which case this is not
        /// an acknowledgement.
        current: Option<u32>,
        /// Its last zxid.
        last: Zxid,
    },
    /// The learner's history is a prefix of the leader's. The missing transactions follow.
    Diff {
        /// The last zxid that the leader knows to be committed.
        through: Zxid,
    },
    /// The learner truncates after this zxid (TRUNC), then continues as for `Diff`.
    Truncate {
        /// The last zxid that both have.
        through: Zxid,
    },
    /// The learner discards its state and loads the snapshot as of this zxid (SNAP), whose bytes follow. It
    /// then continues as for `Diff`.
    ///
    /// When sending, the driver follows the packet with the tree as applied at the time the packet goes out.
    /// When receiving, the driver passes the packet to the core only once all the bytes have arrived and are
    /// **durable** in a file that is not in use yet. Until then it holds back whatever follows on the link.
    Snapshot {
        /// The last transaction that the snapshot is guaranteed to hold. It may also hold some later ones.
        through: Zxid,
    },
    /// Transactions to log. The driver handles their bytes.
    Proposals(Run),
    /// Previously proposed transactions that are committed.
    Commits(Run),
    /// Committed transactions, sent to observers. The driver handles their bytes.
    Informs(Run),
    /// The learner has been sent the whole initial history of this epoch.
    NewLeader {
        /// The epoch.
        epoch: u32,
    },
    /// The first time, the learner has flushed everything sent before NEWLEADER. The second time, it has
    /// received UPTODATE. On the wire, an ACK with counter 0.
    AckNewLeader {
        /// The epoch.
        epoch: u32,
    },
    /// The learner has these transactions on disk. On the wire, one ACK for each.
    Acks(Run),
    /// The epoch is established, and the learner may serve.
    UpToDate,
    /// A ping or its response. The driver adds the sessions that the learner has heard from to the response.
    Ping {
        /// The last zxid that the leader proposed.
        last: Zxid,
    },
}

/// An event that the driver reports to the core.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Input {
    /// A notification arrived on the election port.
    Notification {
        /// The sender.
        from: ServerId,
        /// The notification.
        notification: Notification,
    },
    /// A notification could not be delivered, because the server's election port refused the connection or
    /// its host did not respond. This lets an election stop waiting for that server. A false or missing
    /// report is harmless.
    Unreachable {
        /// The unreachable server.
        server: ServerId,
    },
    /// The connection requested by [`Effect::Connect`] is established.
    Connected {
        /// Its number.
        link: Link,
        /// The peer.
        to: ServerId,
    },
    /// The connection requested by [`Effect::Connect`] failed.
    Refused {
        /// The peer.
        to: ServerId,
    },
    /// An inbound or outbound connection broke, and carries no more traffic.
    Broken {
        /// The connection.
        link: Link,
    },
    /// A packet arrived on an inbound or outbound connection.
    Packet {
        /// The connection.
        link: Link,
        /// The packet.
        packet: Packet,
    },
    /// Other traffic arrived on a connection, such as a snapshot chunk or a client request. It shows that the
    /// peer is alive.
    Heard {
        /// The connection.
        link: Link,
    },
    /// The flush requested by [`Effect::Flush`] is complete.
    Flushed {
        /// The requested zxid. Every transaction in the log up to it is on disk.
        through: Zxid,
        /// The `turn` of the request.
        turn: u32,
    },
    /// Asks the leader to emit [`Effect::Synced`] once everything proposed so far is committed (a client's
    /// `sync`).
    Sync {
        /// Identifies the request.
        token: Token,
    },
    /// Stop leading or following, and start a new election.
    Resign,
}

/// An action for the driver to perform, in order and each before the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Make this the durable `acceptedEpoch`, before any later effect.
    SaveAccepted {
        /// The epoch.
        epoch: u32,
    },
    /// Make this the durable `currentEpoch`, before any later effect.
    SaveCurrent {
        /// The epoch.
        epoch: u32,
    },
    /// Append these transactions from the packet being handled. Its other transactions are already in the
    /// log. Do not apply them yet.
    Append(Run),
    /// Durably truncate the log after this zxid, before any later effect. No truncated transaction was ever
    /// applied.
    Truncate {
        /// The last zxid to keep.
        through: Zxid,
    },
    /// Durably replace the log and the tree with the snapshot of the packet being handled, before any later
    /// effect. The log continues after this zxid.
    Restore {
        /// The snapshot's zxid.
        through: Zxid,
    },
    /// Flush the log, and report [`Input::Flushed`] when done.
    Flush {
        /// Flush at least up to this zxid.
        through: Zxid,
        /// Echo this in the report. It increases whenever the log is truncated or replaced, so that this
        /// flush is not mistaken for a flush of later writes.
        turn: u32,
    },
    /// Everything up to this zxid is committed. Apply it to the tree.
    Committed {
        /// The last committed zxid.
        through: Zxid,
    },
    /// Send a notification to a server's election port. Only the latest for each server matters. Keep an
    /// undeliverable one and send it once the server is reachable, unless it has been superseded. Otherwise a
    /// server that was cut off may wait a minute for the next one
    /// ([`Config::notification_max`](super::Config)).
    Notify {
        /// The receiver.
        to: ServerId,
        /// The notification.
        notification: Notification,
    },
    /// Connect to this server's quorum port, and report [`Input::Connected`] or [`Input::Refused`].
    Connect {
        /// The server.
        to: ServerId,
    },
    /// Send a packet on a connection, in order. Transactions are read from the log, which may be deferred
    /// until they are about to be sent.
    Send {
        /// The connection.
        link: Link,
        /// The packet.
        packet: Packet,
    },
    /// Close a connection. The core has forgotten it, so no [`Input::Broken`] is needed.
    Close {
        /// The connection.
        link: Link,
        /// The reason, which the server should log.
        reason: Reason,
    },
    /// This server leads an established epoch. It may serve, prepare transactions and
    /// [`append`](super::Zab::append) them. Everything already in its log has been reported as
    /// [`Effect::Committed`].
    Lead {
        /// The epoch.
        epoch: u32,
    },
    /// This server no longer leads. What it appended may or may not be committed.
    Unlead {
        /// The epoch that it led.
        epoch: u32,
    },
    /// This server has everything its leader had committed when the epoch was established or when it joined.
    /// It may serve, and forwards writes to its leader.
    Follow {
        /// The epoch.
        epoch: u32,
        /// The epoch's leader.
        leader: ServerId,
        /// The connection to the leader.
        link: Link,
    },
    /// This server no longer follows or observes, and must not serve. The connection is closed.
    Unfollow {
        /// The epoch in which it followed.
        epoch: u32,
    },
    /// Everything proposed before the [`Input::Sync`] is committed. Not emitted for requests that were
    /// pending when the leader lost its leadership.
    Synced {
        /// Identifies the request.
        token: Token,
    },
}

/// Why a connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// This server's role has changed, so it does not need the connection.
    RoleChanged,
    /// A learner connected, but this server does not lead.
    NotLeading,
    /// The peer is not one of the ensemble's servers.
    UnknownServer,
    /// The same learner reconnected on another connection.
    Replaced,
    /// The peer has been silent for too long.
    Silent,
    /// A learner has left a proposal unacknowledged for too long.
    Unacknowledged,
    /// The leader's epoch is older than this learner's accepted epoch.
    OldEpoch,
    /// The learner's history is more recent than this leader's, whose epoch is not established yet.
    AheadOfLeader,
    /// The transactions received do not follow the end of the log.
    Gap,
    /// The log does not reach back to the leader's truncation point. The next synchronisation will use a
    /// snapshot.
    CannotTruncate,
    /// The packet is not valid at this point in the protocol.
    Unexpected,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::RoleChanged => "this server has taken another role",
            Self::NotLeading => "a learner came, but this server does not lead",
            Self::UnknownServer => "whoever came is not among the servers of the ensemble: compare the lines server.N=... of both",
            Self::Replaced => "the same server has connected anew",
            Self::Silent => "nothing came for too long: see initLimit and syncLimit",
            Self::Unacknowledged => "a proposal was not acknowledged within syncLimit: see the disk of that server",
            Self::OldEpoch => "the leader's epoch is before the one that this server has accepted",
            Self::AheadOfLeader => "the learner's history is more recent than that of this server, which does not lead yet",
            Self::Gap => "transactions came that do not follow the end of the log",
            Self::CannotTruncate => "the leader wants the log cut further back than it reaches: a snapshot will be asked for",
            Self::Unexpected => "a packet came that makes no sense at this point",
        })
    }
}

/// The state found on disk when a server starts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Saved {
    /// The files `acceptedEpoch` and `currentEpoch`. Both are 0 if the files are missing.
    pub epochs: Epochs,
    /// The shape of the log, which is fully flushed.
    pub history: History,
    /// The last zxid known to be committed, because the snapshot that the server starts from holds it. At
    /// most the end of the log.
    pub committed: Zxid,
}
