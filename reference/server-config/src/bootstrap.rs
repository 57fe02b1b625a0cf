//! `bootstrap.checkpoint`: a new cluster's initial features, as written by `storage format`.
//!
//! It is a synthetic snapshot: header, feature records, footer. A controller that leads an empty log writes
//! these records to it. After that the file has no effect.

use std::io;
use std::path::Path;

use highwater_core::controller::{
    FeatureLevelRecord, KeptRecord, KeptRecords, MetadataRecord, MetadataVersion,
};
use highwater_core::quorum::SnapshotId;
use highwater_log::files::snapshot;

/// Kafka's name for the eligible leader replicas feature (KIP-966).
const ELIGIBLE_LEADER_REPLICAS: &str = "eligible.leader.replicas.version";

/// The maximum file size.
const SIZE_MAX: u64 = 1 << 20;

/// A new cluster's initial features.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bootstrap {
    /// The level of `metadata.version`.
    pub metadata_version: MetadataVersion,
    /// Whether eligible leader replicas are tracked.
    pub eligible_leader_replicas: bool,
}

impl Default for Bootstrap {
    fn default() -> Self {
        Self { metadata_version: MetadataVersion::DEFAULT, eligible_leader_replicas: true }
    }
}

impl Bootstrap {
    /// The file's name, in the data directory.
    pub const FILE: &'static str = "bootstrap.checkpoint";

    /// Reads the file from a data directory, or returns the default if there is none. Other features and
    /// records are left to the node.
    ///
    /// # Errors
    /// A message, if the file is damaged or asks for something this version does not support.
    pub fn load(directory: &Path) -> Result<Self, String> {
        let path = directory.join(Self::FILE);
        let advice = "Restore it from another node of the cluster, or reformat the directory if you do not need its data.";
        let place = path.display();
        let bytes = match highwater_text::read_bytes(&path, SIZE_MAX) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(format!("{place}: could not read it: {error}. {advice}")),
            Ok(bytes) => bytes,
        };
        let mut found = Self { metadata_version: MetadataVersion(0), eligible_leader_replicas: false };
        let mut unreadable = None;
        let decoded = snapshot::decode(&bytes, |record| {
            match KeptRecords::default().take(record.value.unwrap_or_default()) {
                Ok(Some(MetadataRecord::FeatureLevel(feature)))
                    if feature.name == MetadataVersion::FEATURE =>
                {
                    found.metadata_version = MetadataVersion(feature.level);
                }
                Ok(Some(MetadataRecord::FeatureLevel(feature)))
                    if feature.name == ELIGIBLE_LEADER_REPLICAS =>
                {
                    found.eligible_leader_replicas = feature.level > 0;
                }
                Ok(_) => {}
                Err(error) => unreadable = Some(error.to_string()),
            }
        });
        if let Err((position, error)) = decoded {
            return Err(format!("{place}, byte {position}: found {error}, expected a snapshot. {advice}"));
        }
        if let Some(error) = unreadable {
            return Err(format!("{place}: {error}. {advice}"));
        }
        if !found.metadata_version.is_known() {
            let (lowest, highest) = (MetadataVersion::LOWEST, MetadataVersion::HIGHEST);
            return Err(format!(
                "{place}: found metadata.version {}, expected {lowest} to {highest}. {advice}",
                found.metadata_version
            ));
        }
        Ok(found)
    }

    /// The feature records it represents.
    pub fn records(self) -> Vec<FeatureLevelRecord> {
        self.records_with(&[])
    }

    /// The feature records, followed by those of further features whose level is above 0.
    pub fn records_with(self, further: &[(&str, i16)]) -> Vec<FeatureLevelRecord> {
        let own = [
            (MetadataVersion::FEATURE, self.metadata_version.0),
            (ELIGIBLE_LEADER_REPLICAS, self.eligible_leader_replicas.into()),
        ];
        let levels = own.iter().chain(further).filter(|(_, level)| *level > 0);
        levels.map(|&(name, level)| FeatureLevelRecord { name: name.to_owned(), level }).collect()
    }

    /// Encodes the file. `now` is the creation time in milliseconds since 1970.
    pub fn encode(self, now: i64) -> Vec<u8> {
        self.encode_with(&[], now)
    }

    /// Encodes the file with further features, such as `transaction.version`.
    pub fn encode_with(self, further: &[(&str, i16)], now: i64) -> Vec<u8> {
        self.encode_with_credentials(further, &[], now)
    }

    /// Encodes the file with further features and SCRAM credentials.
    pub fn encode_with_credentials(
        self,
        further: &[(&str, i16)],
        credentials: &[KeptRecord],
        now: i64,
    ) -> Vec<u8> {
        let values = self.records_with(further).into_iter().map(|record| {
            let mut bytes = Vec::new();
            MetadataRecord::from(record).encode(0, &mut bytes);
            bytes
        });
        let values = values.chain(credentials.iter().map(|record| record.bytes().to_vec()));
        snapshot::encode(SnapshotId { end: 0, epoch: 0 }, now, 0, values)
    }
}
