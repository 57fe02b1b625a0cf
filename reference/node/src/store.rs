//! A node's disk: its identity, its logs, and the state saved alongside them.

use std::sync::Arc;

use highwater_core::batch::{Record, Voter};
use highwater_core::controller::{Image, KeptRecords, MetadataRecord, MetadataVersion};
use highwater_core::quorum::{ElectionState, SnapshotId};
use highwater_core::{NodeId, Offset, Uuid};
use highwater_log::disk::Disk;
use highwater_log::files::clean_shutdown::{self, CleanShutdown};
use highwater_log::files::meta_properties::{self, MetaProperties};
use highwater_log::files::snapshot::{self, SnapshotReader};
use highwater_log::files::{partition_metadata, quorum_state, uuid};
use highwater_log::{
    DataDirectory, Log, LogConfig, LogError, METADATA, PartitionDirectory, Recorded, Recovery, directory_name,
};

use crate::config::NodeConfig;
use crate::message::TopicPartition;
use crate::node::OpenError;
use crate::ports::{Fatal, Ports};
use crate::settings::TopicSettings;

/// A replica found on disk.
pub(crate) struct FoundReplica<D: Disk> {
    pub(crate) id: TopicPartition,
    pub(crate) topic: String,
    pub(crate) log: Log<D>,
    pub(crate) high_watermark: Offset,
    pub(crate) settings: Arc<TopicSettings>,
}

/// The contents of a snapshot.
#[derive(Default)]
pub(crate) struct Loaded {
    pub(crate) image: Image,
    pub(crate) kept: KeptRecords,
    /// The timestamp of its last record.
    pub(crate) contained: i64,
}

/// The state saved on a disk besides the logs.
pub(crate) struct Opened<D: Disk> {
    pub(crate) directory: DataDirectory<D>,
    /// The broker epoch at the last shutdown, if it was clean and the broker had one. Otherwise -1.
    pub(crate) previous_broker_epoch: i64,
    pub(crate) election: ElectionState,
    pub(crate) latest_snapshot: Option<SnapshotId>,
}

impl From<LogError> for Fatal {
    fn from(error: LogError) -> Self {
        Fatal(error.to_string())
    }
}

impl From<highwater_quorum::Fatal> for Fatal {
    fn from(highwater_quorum::Fatal(why): highwater_quorum::Fatal) -> Self {
        Fatal(why)
    }
}

impl From<LogError> for OpenError {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Damaged(damage) => {
                let position = damage.position.map_or_else(String::new, |at| format!("at byte {at} "));
                let (found, expected, advice) = (&damage.found, &damage.expected, &damage.cure);
                let message = format!("{position}found {found}, expected {expected}. {advice}");
                OpenError { place: damage.file, message }
            }
            LogError::Io { file, doing, error } => {
                let message = format!("could not {doing}: {error}. {}", highwater_log::advice(&error));
                OpenError { place: file, message }
            }
            error => OpenError { place: "the data directory".to_owned(), message: error.to_string() },
        }
    }
}

// ---- disk identity ----

/// See [`Node::format`](crate::Node::format).
pub(crate) fn format<D: Disk>(config: &NodeConfig, disk: &D) -> Result<(), OpenError> {
    let properties = MetaProperties {
        cluster_id: config.cluster_id.clone(),
        node_id: config.node_id,
        directory_id: Some(config.directory_id),
    };
    check_directory_id(config, disk)?;
    Ok(DataDirectory::format(disk, &properties)?)
}

/// Opens the node's disk. All checks run before anything is modified.
pub(crate) fn open<D: Disk>(config: &NodeConfig, disk: &D) -> Result<Opened<D>, OpenError> {
    check_directory_id(config, disk)?;
    let election = quorum_state::load(disk, METADATA)?.unwrap_or_default();
    let latest_snapshot = snapshot::latest(disk, METADATA)?;
    let directory = DataDirectory::open(disk, &config.cluster_id, config.node_id)?;
    let previous_broker_epoch = directory.clean_shutdown().and_then(|clean| clean.broker_epoch).unwrap_or(-1);
    Ok(Opened { directory, previous_broker_epoch, election, latest_snapshot })
}

/// Rejects a directory that has this node's id but a different directory id.
fn check_directory_id<D: Disk>(config: &NodeConfig, disk: &D) -> Result<(), OpenError> {
    let found = meta_properties::load(disk)?.filter(|found| found.node_id == config.node_id);
    match found.and_then(|found| found.directory_id) {
        Some(found) if found != config.directory_id => {
            let (found, expected) = (uuid::format(found), uuid::format(config.directory_id));
            let message = format!(
                "found directory.id={found}, expected directory.id={expected}. controller.quorum.voters lists a \
                 different disk for this node: mount the right one, or correct the configuration."
            );
            Err(OpenError { place: meta_properties::NAME.to_owned(), message })
        }
        _ => Ok(()),
    }
}

// ---- markers ----

/// Records a clean shutdown under this broker epoch.
pub(crate) fn note_clean_stop<D: Disk>(disk: &D, broker_epoch: Option<i64>) -> Result<(), Fatal> {
    Ok(clean_shutdown::note(disk, CleanShutdown { broker_epoch })?)
}

/// Restores the marker that [`open`] removed, for a node that refuses to start before it has opened any replica.
pub(crate) fn give_up<D: Disk>(directory: &DataDirectory<D>, mut refusal: OpenError) -> OpenError {
    if let Some(Err(error)) =
        directory.clean_shutdown().map(|clean| clean_shutdown::note(directory.disk(), clean))
    {
        refusal.message += &format!(" Also {error}");
    }
    refusal
}

// ---- logs ----

/// Opens the metadata log.
pub(crate) fn open_metadata_log<D: Disk>(
    directory: &DataDirectory<D>,
    config: &NodeConfig,
    latest: Option<SnapshotId>,
    ports: &mut Ports,
) -> Result<Log<D>, OpenError> {
    let mut recorded = directory.recorded(METADATA);
    recorded.base = latest.map(|snapshot| (snapshot.end, snapshot.epoch));
    // The checkpoints do not move with the log, which may have been removed or restored from an older copy. Only a snapshot
    // makes its records dispensable.
    recorded.start = recorded.start.min(latest.map_or(0, |snapshot| snapshot.end));
    // Kafka's marker does not cover the metadata log.
    recorded.clean &= directory.is_recorded(METADATA);
    // No retention here: snapshots decide what may be deleted from the metadata log.
    let settings = LogConfig {
        segment_bytes: config.log_segment_bytes,
        index_interval_bytes: config.log_index_interval_bytes,
        ..LogConfig::default()
    };
    let (log, recovery) = Log::open(directory.disk(), METADATA, settings, recorded)?;
    report(METADATA, &recovery, ports);
    Ok(log)
}

/// Opens the logs of all replicas on the disk. Nothing is synced: unflushed data stays unflushed.
pub(crate) fn open_replicas<D: Disk>(
    directory: &DataDirectory<D>,
    partitions: Vec<PartitionDirectory>,
    config: &NodeConfig,
    image: &Image,
    ports: &mut Ports,
) -> Result<Vec<FoundReplica<D>>, OpenError> {
    let mut found: Vec<FoundReplica<D>> = Vec::new();
    for partition in partitions {
        let name = partition.name();
        let Some(topic_id) = partition.topic_id else { continue };
        let recorded = Recorded { leaves_unflushed: true, ..directory.recorded(&name) };
        // A topic's partitions are consecutive.
        let known = found.last().filter(|last| last.topic == partition.topic);
        let settings = known.map_or_else(
            || Arc::new(TopicSettings::of(config, image, &partition.topic)),
            |last| last.settings.clone(),
        );
        let (mut log, recovery) = Log::open(directory.disk(), &name, settings.log.clone(), recorded)?;
        log.resume_compaction(directory.cleaned_to(&name))?;
        report(&name, &recovery, ports);
        let id = TopicPartition { topic: topic_id, partition: partition.partition };
        let high_watermark = directory.high_watermark(&name);
        found.push(FoundReplica { id, topic: partition.topic, log, high_watermark, settings });
    }
    Ok(found)
}

/// Reports what recovery truncated.
fn report(directory: &str, recovery: &Recovery, ports: &mut Ports) {
    if let Some(cut) = &recovery.cut {
        let (file, position, bytes, found) = (&cut.file, cut.position, cut.bytes, cut.found);
        ports.report(format!(
            "{directory}: truncated {bytes} bytes from {file}, starting at byte {position}: {found}"
        ));
    }
}

/// Creates the log of a new replica.
pub(crate) fn create_replica<D: Disk>(
    directory: &mut DataDirectory<D>,
    settings: LogConfig,
    topic: &str,
    id: TopicPartition,
) -> Result<Log<D>, Fatal> {
    let is_new = directory.create(topic, id.partition, id.topic)?;
    let name = directory_name(topic, id.partition);
    if is_new {
        return Ok(Log::create(directory.disk(), &name, settings)?);
    }
    let (mut log, _) = Log::open(directory.disk(), &name, settings, directory.recorded(&name))?;
    log.resume_compaction(directory.cleaned_to(&name))?;
    Ok(log)
}

/// Opens a log that was not opened at startup. If it has no topic id, it gets this one.
pub(crate) fn adopt_replica<D: Disk>(
    directory: &DataDirectory<D>,
    settings: LogConfig,
    name: &str,
    topic: Uuid,
    ports: &mut Ports,
) -> Result<Log<D>, Fatal> {
    if partition_metadata::load(directory.disk(), name)?.is_none() {
        partition_metadata::save(directory.disk(), name, topic)?;
    }
    // The last clean stop may not have closed this log.
    let recorded = Recorded { clean: false, ..directory.recorded(name) };
    let (mut log, recovery) = Log::open(directory.disk(), name, settings, recorded)?;
    log.resume_compaction(directory.cleaned_to(name))?;
    report(name, &recovery, ports);
    Ok(log)
}

/// Deletes the logs of replicas.
pub(crate) fn delete_replicas<D: Disk>(
    directory: &mut DataDirectory<D>,
    logs: Vec<Log<D>>,
) -> Result<(), Fatal> {
    let names: Vec<String> = logs.iter().map(|log| log.directory().to_owned()).collect();
    drop(logs);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    Ok(directory.remove(&names)?)
}

// ---- snapshots ----

/// Encodes a snapshot of an image. `contained` is the timestamp of its last record. Like `now`, it is in
/// milliseconds since 1970.
pub(crate) fn snapshot_of(
    id: SnapshotId,
    image: &Image,
    kept: &KeptRecords,
    voters: Option<&[Voter]>,
    now: i64,
    contained: i64,
) -> Vec<u8> {
    let version = image.metadata_version().unwrap_or(MetadataVersion::DEFAULT);
    let encode = |record: MetadataRecord| {
        let mut value = Vec::new();
        record.encode(version.of(&record), &mut value);
        value
    };
    let values = image.records().into_iter().map(encode).chain(kept.records().map(<[u8]>::to_vec));
    snapshot::encode_with_voters(id, now, contained, voters, values)
}

/// Loads a snapshot.
pub(crate) fn load_snapshot<D: Disk>(disk: &D, id: SnapshotId) -> Result<Loaded, Fatal> {
    let name = snapshot::name(id);
    let reader = SnapshotReader::open(disk, METADATA, id)?;
    let reader =
        reader.ok_or_else(|| Fatal::new(&name, "found no such file, expected the latest snapshot"))?;
    let mut loaded = Loaded::default();
    let mut failed = None;
    let contained = reader.load(|record: &Record<'_>| {
        if failed.is_none() {
            failed = apply(&mut loaded, record).err();
        }
    })?;
    match failed {
        None => Ok(Loaded { contained, ..loaded }),
        Some(why) => Err(Fatal::new(&name, why)),
    }
}

fn apply(loaded: &mut Loaded, record: &Record<'_>) -> Result<(), String> {
    let decoded = loaded.kept.take(record.value.unwrap_or_default());
    if let Some(decoded) = decoded.map_err(|error| format!("record {}: {error}", record.offset))? {
        loaded.image.apply(&decoded).map_err(|error| format!("record {}: {error}", record.offset))?;
    }
    Ok(())
}

/// Describes a leader's response for a partition in human-readable form.
pub(crate) fn describe_response(leader: NodeId, topic: Uuid, partition: i32) -> String {
    format!("the response from {leader} for partition {partition} of {}", uuid::format(topic))
}
