//! The parts of a snapshot, in file order:
//! - a [`FileHeader`]
//! - the session count, and a [`SessionTimeout`] for each session
//! - the ACL count, and an [`AclEntry`] for each ACL
//! - a path and a [`NodeRecord`] for each node, parents before children
//! - the path `/` as the end marker

use alloc::vec::Vec;

use crate::Acl;
use crate::codec::records;
use crate::data::StatPersisted;

/// The magic of a snapshot: `ZKSN`.
pub const SNAPSHOT_MAGIC: i32 = i32::from_be_bytes(*b"ZKSN");
/// The magic of a transaction log: `ZKLG`.
pub const LOG_MAGIC: i32 = i32::from_be_bytes(*b"ZKLG");
/// The format version of both.
pub const FILE_VERSION: i32 = 2;

records! {
    /// The header of a log or a snapshot.
    #[derive(Copy)]
    pub struct FileHeader {
        /// [`SNAPSHOT_MAGIC`] or [`LOG_MAGIC`].
        magic: i32,
        /// [`FILE_VERSION`].
        version: i32,
        /// −1 in a snapshot, 0 in a log.
        dbid: i64,
    }

    /// A session and its timeout. Learners report active sessions in the same form.
    #[derive(Copy)]
    pub struct SessionTimeout {
        /// The session.
        session_id: i64,
        /// In milliseconds.
        timeout: i32,
    }

    /// An ACL that nodes refer to by id.
    pub struct AclEntry {
        /// The id. Never −1, which means "anyone may do anything".
        id: i64,
        /// The ACL.
        acl: Vec<Acl>,
    }

    /// A node.
    pub struct NodeRecord {
        /// Its data.
        data: Option<Vec<u8>>,
        /// An [`AclEntry`], or −1.
        acl: i64,
        /// Its metadata.
        stat: StatPersisted,
    }
}
