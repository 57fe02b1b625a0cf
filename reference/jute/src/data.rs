//! Types shared by requests, responses and transactions.

use alloc::string::String;
use alloc::vec::Vec;

use crate::codec::{DecodeError, Record, records};

records! {
    /// An identity: a scheme and a name within it, such as `world:anyone` or `digest:NAME:HASH`.
    #[derive(Hash, PartialOrd, Ord)]
    pub struct Id {
        /// The authentication scheme.
        scheme: String,
        /// The name.
        id: String,
    }

    /// An ACL entry: an identity's permissions on a node.
    #[derive(Hash, PartialOrd, Ord)]
    pub struct Acl {
        /// Bits of [`perms`].
        perms: i32,
        /// The identity.
        id: Id,
    }

    /// A node's metadata.
    #[derive(Copy, Hash)]
    pub struct Stat {
        /// The transaction that created it.
        czxid: i64,
        /// The transaction that last changed its data.
        mzxid: i64,
        /// When it was created, in milliseconds since 1970, by the leader's clock.
        ctime: i64,
        /// When its data was last changed, by the same clock.
        mtime: i64,
        /// The number of changes to its data.
        version: i32,
        /// The number of changes to its children. See `coordination/node/5` and `6`.
        cversion: i32,
        /// The number of changes to its ACL.
        aversion: i32,
        /// The owning session if the node is ephemeral, otherwise 0.
        ephemeral_owner: i64,
        /// The size of its data in bytes.
        data_length: i32,
        /// The number of children.
        num_children: i32,
        /// The transaction that last created or deleted a child.
        pzxid: i64,
    }

    /// The part of a [`Stat`] that a snapshot stores.
    #[derive(Copy, Hash)]
    pub struct StatPersisted {
        /// The creating transaction. All fields are as in [`Stat`].
        czxid: i64,
        /// The transaction that last changed the data.
        mzxid: i64,
        /// The creation time.
        ctime: i64,
        /// The time of the last data change.
        mtime: i64,
        /// The number of data changes.
        version: i32,
        /// The number of child changes.
        cversion: i32,
        /// The number of ACL changes.
        aversion: i32,
        /// The owning session, or a marker for a container or a TTL node.
        ephemeral_owner: i64,
        /// The transaction that last changed the children.
        pzxid: i64,
    }

    /// A client identity as the server sees it.
    pub struct ClientInfo {
        /// The authentication scheme.
        auth_scheme: String,
        /// The user name, without credentials.
        user: String,
    }
}

/// The permission bits of an [`Acl`].
pub mod perms {
    /// Read data and list children.
    pub const READ: i32 = 1;
    /// Replace data.
    pub const WRITE: i32 = 2;
    /// Create children.
    pub const CREATE: i32 = 4;
    /// Delete children.
    pub const DELETE: i32 = 8;
    /// Replace the ACL.
    pub const ADMIN: i32 = 16;
    /// All of these.
    pub const ALL: i32 = 31;
}

impl Acl {
    /// An entry that grants `perms` to anyone.
    pub fn world(perms: i32) -> Self {
        Self { perms, id: Id { scheme: "world".into(), id: "anyone".into() } }
    }

    /// The ACL that nearly all nodes have, which allows anyone to do anything.
    pub fn open() -> Vec<Self> {
        [Self::world(perms::ALL)].into()
    }
}

/// The kind of node to create, from a request's `flags`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[repr(i32)]
pub enum CreateMode {
    /// Stays until it is deleted.
    #[default]
    Persistent = 0,
    /// Deleted when its session ends.
    Ephemeral = 1,
    /// Persistent, with a sequence number appended to its name.
    PersistentSequential = 2,
    /// Ephemeral, with a sequence number appended to its name.
    EphemeralSequential = 3,
    /// Deleted some time after its last child is.
    Container = 4,
    /// Deleted once it has had no children and no changes for its TTL.
    PersistentWithTtl = 5,
    /// The same, with a sequence number appended to its name.
    PersistentSequentialWithTtl = 6,
}

impl CreateMode {
    /// Parses a request's `flags`.
    ///
    /// # Errors
    /// If they are not a valid mode.
    pub const fn from_flags(flags: i32) -> Result<Self, DecodeError> {
        Ok(match flags {
            0 => Self::Persistent,
            1 => Self::Ephemeral,
            2 => Self::PersistentSequential,
            3 => Self::EphemeralSequential,
            4 => Self::Container,
            5 => Self::PersistentWithTtl,
            6 => Self::PersistentSequentialWithTtl,
            _ => return Err(DecodeError::CreateMode(flags)),
        })
    }

    /// The value of `flags` in a request.
    pub const fn flags(self) -> i32 {
        self as i32
    }

    /// Whether the node is deleted when its session ends.
    pub const fn is_ephemeral(self) -> bool {
        matches!(self, Self::Ephemeral | Self::EphemeralSequential)
    }

    /// Whether a sequence number is appended to the name.
    pub const fn is_sequential(self) -> bool {
        matches!(
            self,
            Self::PersistentSequential | Self::EphemeralSequential | Self::PersistentSequentialWithTtl
        )
    }

    /// Whether the node has a time to live.
    pub const fn has_ttl(self) -> bool {
        matches!(self, Self::PersistentWithTtl | Self::PersistentSequentialWithTtl)
    }
}

/// A trailing byte that old clients omit.
impl Record for Option<bool> {
    const LEAST: usize = 0;

    fn write(&self, out: &mut Vec<u8>) {
        if let Some(some) = self {
            some.write(out);
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        if input.is_empty() { Ok(None) } else { bool::read(input).map(Some) }
    }
}
