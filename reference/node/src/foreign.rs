//! Metadata that Kafka wrote: what a node refuses before it starts, and what it keeps without acting on it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use highwater_core::batch;
use highwater_core::controller::{
    Image, KeptKind, KeptRecord, KeptRecords, MetadataRecord, MetadataVersion, TOLERATED_FEATURES,
};
use highwater_log::disk::{Disk, read_whole};
use highwater_log::files::snapshot;
use highwater_log::{Log, METADATA};

use crate::config::NodeConfig;
use crate::metadata::{APPLY_BYTES, Metadata};
use crate::node::OpenError;
use crate::ports::Ports;

const BOOTSTRAP: &str = "bootstrap.checkpoint";
const BOOTSTRAP_SIZE_MAX: u64 = 1 << 20;

/// Each kind that an operator may rely on, with its name and what happens instead.
const UNENFORCED: [(KeptKind, &str, &str); 1] =
    [(KeptKind::DelegationToken, "delegation tokens", "no client can authenticate with one")];

/// Warns of each kind of record in `kept` that is not yet in `reported`.
pub(crate) fn report(kept: &KeptRecords, reported: &mut BTreeSet<KeptKind>, ports: &mut Ports) {
    for (kind, name, instead) in UNENFORCED {
        if !reported.contains(&kind)
            && let count @ 1.. = kept.count(kind)
        {
            reported.insert(kind);
            ports.report(format!(
                "the metadata has {name} ({count}), which are kept for Kafka but NOT ENFORCED: on this node {instead}"
            ));
        }
    }
}

/// Reads the log that is not applied yet, so that a node does not join its quorum and then stop at a record.
pub(crate) fn check<D: Disk>(
    config: &NodeConfig,
    metadata: &mut Metadata<D>,
    ports: &mut Ports,
) -> Result<(), OpenError> {
    let refuse = |message: String| Err(OpenError { place: METADATA.to_owned(), message });
    let mut kept = metadata.kept.clone();
    if let Err(found) = read_ahead(metadata.quorum.log(), metadata.applied, &metadata.image, &mut kept) {
        let (lowest, highest) = (MetadataVersion::LOWEST, MetadataVersion::HIGHEST);
        return refuse(format!(
            "{found}. This version reads what Kafka 3.3 to 4.3 write, at metadata.version {lowest} to {highest}. Run the \
             program that wrote it. If the level is lower, raise it there and let it take a snapshot."
        ));
    }
    if config.roles.controller && kept.is_migrating() {
        return refuse(
            "found a migration from ZooKeeper in progress, and this controller would not keep ZooKeeper up to date. Finalise \
             the migration with Kafka 3.9 first."
                .to_owned(),
        );
    }
    report(&kept, &mut metadata.reported, ports);
    Ok(())
}

fn read_ahead<D: Disk>(log: &Log<D>, from: i64, image: &Image, kept: &mut KeptRecords) -> Result<(), String> {
    let (mut at, end) = (from.max(log.view().start()), log.view().end());
    let (mut has_version, mut has_brokers) =
        (image.metadata_version().is_some(), !image.brokers().is_empty());
    while at < end {
        let bytes = log.read(at, end, APPLY_BYTES).map_err(|error| error.to_string())?;
        if bytes.is_empty() {
            return Err(format!("no record at offset {at}"));
        }
        for batch in batch::batches(&bytes) {
            let batch = batch.map_err(|error| format!("offset {at}: {error}"))?;
            for record in crate::metadata::decode(&batch, kept).map_err(|error| error.0)? {
                match record {
                    MetadataRecord::FeatureLevel(feature) if feature.name == MetadataVersion::FEATURE => {
                        if !MetadataVersion(feature.level).is_known() {
                            return Err(format!("found metadata.version {} at offset {at}", feature.level));
                        }
                        has_version = true;
                    }
                    MetadataRecord::RegisterBroker(_) => has_brokers = true,
                    _ => {}
                }
            }
            at = batch.header().end_offset();
        }
    }
    // Kafka before 3.3 recorded no level, and a controller would take this for a new cluster.
    if has_brokers && !has_version { Err("found brokers and no metadata.version".to_owned()) } else { Ok(()) }
}

/// What `storage format` put into `bootstrap.checkpoint` besides the features in the configuration.
#[derive(Default)]
pub(crate) struct Bootstrap {
    pub(crate) features: BTreeMap<String, i16>,
    pub(crate) credentials: VecDeque<KeptRecord>,
}

/// Reads the file. Fails if it has records that a new cluster would lose.
pub(crate) fn bootstrap<D: Disk>(disk: &D, is_new: bool) -> Result<Bootstrap, OpenError> {
    let refusal = |message: String| OpenError { place: BOOTSTRAP.to_owned(), message };
    let bytes = read_whole(disk, BOOTSTRAP, BOOTSTRAP_SIZE_MAX);
    let Some(bytes) = bytes.map_err(|error| refusal(format!("could not read it: {error}")))? else {
        return Ok(Bootstrap::default());
    };
    let (mut kept, mut records) = (KeptRecords::default(), Vec::new());
    snapshot::decode(&bytes, |record| records.push(kept.take(record.value.unwrap_or_default()))).map_err(
        |(position, found)| refusal(format!("at byte {position} found {found}, expected a snapshot")),
    )?;
    let mut features = BTreeMap::new();
    for record in records {
        if let Some(MetadataRecord::FeatureLevel(feature)) =
            record.map_err(|error| refusal(error.to_string()))?
            && TOLERATED_FEATURES
                .iter()
                .any(|(name, top)| *name == feature.name && (1..=*top).contains(&feature.level))
        {
            features.insert(feature.name, feature.level);
        }
    }
    let credentials: VecDeque<_> = kept.of(KeptKind::ScramCredential).cloned().collect();
    if is_new && kept.records().count() > credentials.len() {
        return Err(refusal(
            "found records other than features and SCRAM credentials. Format the directory again.".to_owned(),
        ));
    }
    Ok(Bootstrap { features, credentials })
}
