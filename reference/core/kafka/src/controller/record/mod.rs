//! Kafka's metadata records, in Kafka's own encoding.
//!
//! The value of a `__cluster_metadata` record is a frame. It starts with three unsigned varints: the frame
//! version (always 1), the record type (`apiKey`) and the schema version. The fields follow. All schemas are
//! flexible (KIP-482), with compact strings and arrays, and tagged fields at the end of each structure. A
//! tagged field is written only if it differs from its default.
//!
//! The schemas are those of Kafka 4.3 (`metadata/src/main/resources/common/metadata`), in every version that
//! Kafka has had. `metadata.version` determines the version written ([`MetadataVersion`]).
//!
//! # Invariants
//! - [`MetadataRecord::decode`] neither panics nor hangs on any input. It allocates at most a constant times
//!   the input's size, since each count is checked against the remaining bytes first.
//! - A record encoded at the version that its `metadata.version` selects decodes to an equal record.
//! - An unknown record type or version is an error that names both. An unknown tagged field is skipped, as
//!   KIP-482 requires.
//!
//! # Records that are only kept
//! Access control (types 18 and 19), quotas (14), SCRAM credentials (11 and 22), delegation tokens (10
//! and 26) and migration from ZooKeeper (21) are not [`MetadataRecord`]s. [`KeptRecords::take`] reads both kinds.

mod codec;
mod kept;
mod schema;
mod scram;
mod version;

use alloc::vec::Vec;

pub use codec::DecodeError;
use codec::{Reader, put_varint};
pub use kept::{KeptKind, KeptRecord, KeptRecords, KeptValue};
pub use schema::*;
pub use scram::ScramCredential;
pub use version::MetadataVersion;

/// In a [`PartitionChangeRecord`], means that the leader and the leader epoch are unchanged.
pub const NO_LEADER_CHANGE: i32 = -2;

/// In a partition's records, means that there is no leader.
pub const NO_LEADER: i32 = -1;

/// In a [`PartitionChangeRecord`], means that the recovery state is unchanged.
pub const NO_RECOVERY_CHANGE: i8 = -1;

const FRAME_VERSION: u32 = 1;

impl MetadataRecord {
    /// Appends the framed record at this schema version, omitting the fields that the version lacks.
    pub fn encode(&self, version: u16, out: &mut Vec<u8>) {
        put_varint(FRAME_VERSION, out);
        put_varint(self.api_key().into(), out);
        put_varint(version.into(), out);
        self.put(version, out);
    }

    /// Decodes a framed record, which must use all of `bytes`.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let frame = reader.varint()?;
        if frame != FRAME_VERSION {
            return Err(DecodeError::FrameVersion { found: frame });
        }
        let (api_key, version) = (reader.varint()?, reader.varint()?);
        let record = Self::take(api_key, version, &mut reader)?;
        match reader.left() {
            0 => Ok(record),
            bytes => Err(DecodeError::Trailing { bytes }),
        }
    }
}
