//! SCRAM credentials among the [`KeptRecords`].

use alloc::vec::Vec;
use core::fmt;

use super::KeptValue::{Bytes, Integer, Text};
use super::{KeptKind, KeptRecord, KeptRecords, KeptValue, MetadataVersion};

/// What a server stores of a SCRAM password (RFC 5802).
#[derive(Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ScramCredential {
    /// The salt.
    pub salt: Vec<u8>,
    /// Checks the client's proof.
    pub stored_key: Vec<u8>,
    /// Signs the server's last message.
    pub server_key: Vec<u8>,
    /// How often the password was hashed.
    pub iterations: i32,
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

impl ScramCredential {
    /// The first `metadata.version` that has these records, 3.5-IV2.
    pub const SINCE: MetadataVersion = MetadataVersion(11);

    /// The record that sets a user's credential for a mechanism, or removes it. `None` if the name is too long.
    pub fn record(user: &str, mechanism: i8, credential: Option<Self>) -> Option<KeptRecord> {
        let mut values = key(user, mechanism);
        if let Some(Self { salt, stored_key, server_key, iterations }) = credential {
            values.extend([Bytes(salt), Bytes(stored_key), Bytes(server_key), Integer(iterations.into())]);
        }
        KeptRecord::new(KeptKind::ScramCredential, values)
    }
}

impl KeptRecords {
    /// A user's credential for a mechanism.
    pub fn scram_credential(&self, user: &str, mechanism: i8) -> Option<ScramCredential> {
        Some(read(self.latest.get(&(KeptKind::ScramCredential, key(user, mechanism)))?)?.2)
    }

    /// All credentials, by user and mechanism.
    pub fn scram_credentials(&self) -> impl Iterator<Item = (&str, i8, ScramCredential)> {
        self.of(KeptKind::ScramCredential).filter_map(read)
    }
}

fn key(user: &str, mechanism: i8) -> Vec<KeptValue> {
    [Text(Some(user.into())), Integer(mechanism.into())].into()
}

fn read(record: &KeptRecord) -> Option<(&str, i8, ScramCredential)> {
    let [Text(Some(user)), Integer(kind), Bytes(salt), Bytes(stored), Bytes(server), Integer(count)] =
        record.values()
    else {
        return None;
    };
    let (salt, stored_key, server_key) = (salt.clone(), stored.clone(), server.clone());
    let credential = ScramCredential { salt, stored_key, server_key, iterations: (*count).try_into().ok()? };
    Some((user, (*kind).try_into().ok()?, credential))
}
