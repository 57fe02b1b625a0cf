//! Server-to-server packets on the quorum port. They are sent back to back, without framing.

use alloc::vec::Vec;

use crate::codec::records;
use crate::data::Id;

records! {
    /// Any message between a leader and a learner, except for the nodes of a snapshot.
    pub struct QuorumPacket {
        /// One of [`packet`].
        kind: i32,
        /// Its meaning depends on the kind.
        zxid: i64,
        /// Its meaning depends on the kind.
        data: Option<Vec<u8>>,
        /// The client's identities, for a forwarded request.
        auth: Option<Vec<Id>>,
    }

    /// The payload of FOLLOWERINFO and OBSERVERINFO.
    #[derive(Copy)]
    pub struct LearnerInfo {
        /// The learner's `myid`.
        server_id: i64,
        /// 0x10000.
        protocol_version: i32,
        /// The learner's config version.
        config_version: i64,
    }

    /// The response to a REVALIDATE.
    #[derive(Copy)]
    pub struct Revalidation {
        /// The session.
        session_id: i64,
        /// Whether it is still valid.
        valid: bool,
    }
}

/// Kinds of a [`QuorumPacket`] (`Leader`).
pub mod packet {
    /// A client request, forwarded to the leader.
    pub const REQUEST: i32 = 1;
    /// A proposed transaction.
    pub const PROPOSAL: i32 = 2;
    /// The transaction is on the learner's disk.
    pub const ACK: i32 = 3;
    /// The transaction is committed.
    pub const COMMIT: i32 = 4;
    /// A heartbeat. The response lists active sessions.
    pub const PING: i32 = 5;
    /// Checks whether a session is still valid.
    pub const REVALIDATE: i32 = 6;
    /// The response to a client's sync.
    pub const SYNC: i32 = 7;
    /// A committed transaction, for observers.
    pub const INFORM: i32 = 8;
    /// A committed membership change.
    pub const COMMIT_AND_ACTIVATE: i32 = 9;
    /// Marks the end of the learner's catch-up data.
    pub const NEW_LEADER: i32 = 10;
    /// A follower reports its accepted epoch.
    pub const FOLLOWER_INFO: i32 = 11;
    /// The learner may serve clients.
    pub const UP_TO_DATE: i32 = 12;
    /// The transactions that the learner has missed follow.
    pub const DIFF: i32 = 13;
    /// The learner must truncate its log.
    pub const TRUNC: i32 = 14;
    /// A snapshot follows.
    pub const SNAP: i32 = 15;
    /// An observer reports its accepted epoch.
    pub const OBSERVER_INFO: i32 = 16;
    /// The leader proposes its epoch.
    pub const LEADER_INFO: i32 = 17;
    /// The learner accepts the epoch.
    pub const ACK_EPOCH: i32 = 18;
    /// A committed membership change, for observers.
    pub const INFORM_AND_ACTIVATE: i32 = 19;
}
