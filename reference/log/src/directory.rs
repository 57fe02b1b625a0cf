//! A data directory: its owner, its logs, and their checkpoints.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::{NodeId, Offset, Uuid};

use crate::disk::{Disk, File, TEMPORARY, join, with_suffix};
use crate::files::clean_shutdown::{self, CleanShutdown};
use crate::files::meta_properties::{self, MetaProperties};
use crate::files::offset_file::OffsetFile;
use crate::files::offsets::{CLEANER_OFFSETS, HIGH_WATERMARKS, LOG_STARTS, RECOVERY_POINTS};
use crate::files::{epochs, partition_metadata, quorum_state, restart, snapshot, stray_start};
use crate::segment::{self, LOG};
use crate::{Damage, Log, LogError, Recorded};

/// The directory of the metadata log.
pub const METADATA: &str = "__cluster_metadata-0";

/// The suffix of a log that was set aside: kept, but not served.
pub(crate) const STRAY: &str = "-stray";

/// Whether this is a directory that Kafka or the file system keeps alongside the served logs.
fn is_passed_over(name: &str) -> bool {
    ["-delete", "-future", STRAY].iter().any(|suffix| name.ends_with(suffix))
        || [METADATA, "lost+found", "remote-log-index-cache"].contains(&name)
        // Such as `.snapshot`. A topic's name may begin with a dot too.
        || name.starts_with('.') && parse_name(name).is_none()
}

/// The inverse of [`directory_name`].
pub(crate) fn parse_name(name: &str) -> Option<(&str, i32)> {
    let (topic, partition) = name.rsplit_once('-')?;
    let partition = partition.parse().ok().filter(|index| *index >= 0)?;
    (!topic.is_empty() && directory_name(topic, partition) == name).then_some((topic, partition))
}

/// Whether we or Kafka write a file of this name in the directory of a log.
pub(crate) fn is_file_of_a_log(name: &str) -> bool {
    let small =
        [partition_metadata::NAME, epochs::NAME, quorum_state::NAME, restart::NAME, stray_start::NAME];
    segment::parse_name(name).is_some() || small.contains(&name.strip_suffix(TEMPORARY).unwrap_or(name))
}

/// Whether the directory of a log holds records, a snapshot, or a file that is not a log's.
fn holds_anything<D: Disk>(disk: &D, directory: &str) -> Result<bool, LogError> {
    for name in crate::files::list(disk, directory, |name| Some(name.to_owned()))? {
        let path = join(directory, &name);
        let size =
            || disk.open(&path).and_then(|file| file.size()).map_err(LogError::io(&path, "read its size"));
        if !is_file_of_a_log(&name)
            || snapshot::parse_name(&name).is_some()
            || name.contains(LOG) && size()? > 0
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a data directory has a metadata log that is not empty. A broker on ZooKeeper has an empty one.
pub fn has_metadata<D: Disk>(disk: &D) -> Result<bool, LogError> {
    Ok(holds_anything(disk, METADATA)? || quorum_state::load(disk, METADATA)?.is_some())
}

/// An unused name of the form `NAME.ID-stray`. The id is the topic's, unless that name is taken.
pub(crate) fn stray_name<D: Disk>(disk: &D, name: &str, Uuid(mut id): Uuid) -> Result<String, LogError> {
    loop {
        let stray = with_suffix(name, &format!(".{id:032x}{STRAY}"));
        match disk.list(&stray) {
            Ok(_) => id = id.wrapping_add(1),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(stray),
            Err(error) => return Err(LogError::io(&stray, "list it")(error)),
        }
    }
}

/// This node's open data directory.
///
/// - While it is open there is no `.kafka_cleanshutdown`.
/// - Offsets are checkpointed only for logs whose directory exists, and none is above an offset that the log
///   has since been truncated to.
#[derive(Debug)]
pub struct DataDirectory<D: Disk> {
    disk: D,
    properties: MetaProperties,
    clean: Option<CleanShutdown>,
    recovery_points: OffsetFile,
    log_starts: OffsetFile,
    high_watermarks: OffsetFile,
    cleaner_offsets: OffsetFile,
    /// The directories that were set aside, by their name in lower case, which is all that some disks keep.
    strays: BTreeMap<String, String>,
}

/// The directory of a partition's log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionDirectory {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The topic's id, if it was written. The metadata log's id is always known.
    pub topic_id: Option<Uuid>,
}

impl PartitionDirectory {
    /// The directory's name, relative to the data directory.
    pub fn name(&self) -> String {
        directory_name(&self.topic, self.partition)
    }
}

/// The name of the directory of a partition's log.
pub fn directory_name(topic: &str, partition: i32) -> String {
    format!("{topic}-{partition}")
}

impl<D: Disk> DataDirectory<D> {
    /// Formats an empty directory for this node. Does nothing if it is already formatted for it.
    ///
    /// Fails if it belongs to another node or cluster.
    pub fn format(disk: &D, properties: &MetaProperties) -> Result<(), LogError> {
        match meta_properties::load(disk)? {
            None => meta_properties::save(disk, properties),
            Some(found) => check(&found, &properties.cluster_id, properties.node_id),
        }
    }

    /// Opens this node's directory.
    ///
    /// Fails without changing anything if it is unformatted or belongs to another cluster or node. Removes
    /// the clean shutdown marker. If a log then fails to open, [`DataDirectory::close`] restores the marker,
    /// so the next attempt finds everything as it was.
    pub fn open(disk: &D, cluster_id: &str, node_id: NodeId) -> Result<Self, LogError> {
        let Some(properties) = meta_properties::load(disk)? else {
            let advice = "Format the directory first, or mount the right one: a node that starts on an empty disk may have \
                        forgotten its votes.";
            return Err(Damage::new(meta_properties::NAME, "no such file", "this node's file", advice).into());
        };
        check(&properties, cluster_id, node_id)?;
        let recovery_points = OffsetFile::load(disk, RECOVERY_POINTS)?;
        let log_starts = OffsetFile::load(disk, LOG_STARTS)?;
        let high_watermarks = OffsetFile::load(disk, HIGH_WATERMARKS)?;
        let directory = Self {
            disk: disk.clone(),
            properties,
            clean: None,
            recovery_points,
            log_starts,
            high_watermarks,
            cleaner_offsets: OffsetFile::load(disk, CLEANER_OFFSETS)?,
            strays: crate::files::list(disk, "", |name| {
                name.ends_with(STRAY).then(|| (name.to_lowercase(), name.to_owned()))
            })?
            .into_iter()
            .collect(),
        };
        directory.partitions()?;
        let clean = clean_shutdown::take(disk)?;
        Ok(Self { clean, ..directory })
    }

    /// The disk.
    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// The cluster and node that own it.
    pub fn properties(&self) -> &MetaProperties {
        &self.properties
    }

    /// The previous process's shutdown marker, if it shut down cleanly.
    pub fn clean_shutdown(&self) -> Option<CleanShutdown> {
        self.clean
    }

    /// The checkpoints of the log in the directory `name`, as loaded at open or last written, for
    /// [`Log::open`].
    pub fn recorded(&self, name: &str) -> Recorded {
        let offset = |file: &OffsetFile| file.get(name).unwrap_or(0);
        Recorded {
            clean: self.clean.is_some(),
            recovery_point: offset(&self.recovery_points),
            start: offset(&self.log_starts),
            leaves_unflushed: false,
            base: None,
        }
    }

    /// Whether the recovery point checkpoint lists the log in the directory `name`.
    pub fn is_recorded(&self, name: &str) -> bool {
        self.recovery_points.get(name).is_some()
    }

    /// The checkpointed high watermark of the log in the directory `name`, or 0 if there is none.
    pub fn high_watermark(&self, name: &str) -> Offset {
        self.high_watermarks.get(name).unwrap_or(0)
    }

    /// The checkpointed cleaner offset of the log in the directory `name`, for [`Log::resume_compaction`].
    pub fn cleaned_to(&self, name: &str) -> Offset {
        self.cleaner_offsets.get(name).unwrap_or(0)
    }

    /// Lists its partition logs, sorted by name. The metadata log is excluded.
    ///
    /// Fails if it contains a directory that is not a log.
    pub fn partitions(&self) -> Result<Vec<PartitionDirectory>, LogError> {
        let mut found = Vec::new();
        for name in self.disk.list("").map_err(LogError::io("", "list the data directory"))? {
            // Skip it before listing it, because only root may read `lost+found`.
            if is_passed_over(&name) {
                continue;
            }
            let is_file = match self.disk.list(&name) {
                Ok(_) => false,
                Err(error) if error.kind() == std::io::ErrorKind::NotADirectory => true,
                Err(error) => return Err(LogError::io(&name, "list it")(error)),
            };
            if is_file {
                continue;
            }
            let Some((topic, partition)) = parse_name(&name) else {
                let advice = "Move it out of the data directory, which may hold only logs.";
                return Err(
                    Damage::new(&name, "a directory that is not a log", "TOPIC-PARTITION", advice).into()
                );
            };
            let topic_id = partition_metadata::load(&self.disk, &name)?;
            found.push(PartitionDirectory { topic: topic.to_owned(), partition, topic_id });
        }
        found.sort();
        Ok(found)
    }

    /// Creates the directory of a partition's log, with its topic's id. It becomes durable with the log's
    /// first flush ([`Log::create`]). Returns whether it is new.
    ///
    /// Fails if it exists and belongs to another topic of the same name.
    pub fn create(&mut self, topic: &str, partition: i32, topic_id: Uuid) -> Result<bool, LogError> {
        let name = directory_name(topic, partition);
        match partition_metadata::load(&self.disk, &name)? {
            Some(found) if found == topic_id => return Ok(false),
            Some(found) => {
                let found = format!("topic_id {}", crate::files::uuid::format(found));
                let expected = format!("the topic's current id, {}", crate::files::uuid::format(topic_id));
                let advice = "The topic was deleted and recreated: remove the directory.";
                return Err(Damage::new(&name, found, expected, advice).into());
            }
            // An operator may have removed the directory by hand, as some errors advise, and left its
            // checkpoints behind.
            None => self.forget(&[&name])?,
        }
        self.disk.create_directory(&name).map_err(LogError::io(&name, "create the directory"))?;
        partition_metadata::save(&self.disk, &name, topic_id)?;
        Ok(true)
    }

    /// Removes the logs in these directories, and their checkpoints.
    pub fn remove(&mut self, names: &[&str]) -> Result<(), LogError> {
        if names.is_empty() {
            return Ok(());
        }
        // Remove the checkpoints first, so that after a crash they cannot apply to a new log of the same
        // name.
        self.forget(names)?;
        for name in names {
            self.disk.remove_directory(name).map_err(LogError::io(name, "remove the directory"))?;
        }
        self.disk.sync_directory("").map_err(LogError::io("", "sync the data directory"))
    }

    /// Renames the directory of a log to `NAME.ID-stray`, as Kafka does, and returns the new name.
    pub fn set_aside(&mut self, name: &str, topic_id: Uuid) -> Result<String, LogError> {
        Ok(self.set_all_aside(&[(name, topic_id)])?.remove(0))
    }

    /// [`DataDirectory::set_aside`] for many logs at once.
    pub fn set_all_aside(&mut self, logs: &[(&str, Uuid)]) -> Result<Vec<String>, LogError> {
        let mut strays = Vec::new();
        if logs.is_empty() {
            return Ok(strays);
        }
        for (name, _) in logs {
            stray_start::save(&self.disk, name, self.log_starts.get(name).unwrap_or(0))?;
        }
        self.forget(&logs.iter().map(|(name, _)| *name).collect::<Vec<_>>())?;
        for (name, topic_id) in logs {
            let stray = stray_name(&self.disk, name, *topic_id)?;
            self.disk.rename(name, &stray).map_err(LogError::io(name, "rename the directory"))?;
            self.strays.insert(stray.to_lowercase(), stray.clone());
            strays.push(stray);
        }
        self.disk.sync_directory("").map_err(LogError::io("", "sync the data directory"))?;
        Ok(strays)
    }

    /// Undoes [`DataDirectory::set_aside`] for the log of this topic that was called `name`, which must be free. Returns the
    /// stray's name, if there was one.
    pub fn take_back(&mut self, name: &str, topic_id: Uuid) -> Result<Option<String>, LogError> {
        let stray = with_suffix(name, &format!(".{:032x}{STRAY}", topic_id.0));
        let Some(stray) = self.strays.remove(&stray.to_lowercase()) else { return Ok(None) };
        if partition_metadata::load(&self.disk, &stray)? != Some(topic_id) {
            return Ok(None);
        }
        self.forget(&[name])?;
        self.disk.rename(&stray, name).map_err(LogError::io(&stray, "rename the directory"))?;
        self.disk.sync_directory("").map_err(LogError::io("", "sync the data directory"))?;
        self.restore_start(name)?;
        Ok(Some(stray))
    }

    /// Checkpoints the start offset that a log had when it was set aside, if it was. Call this before it is opened again.
    pub fn restore_start(&mut self, name: &str) -> Result<(), LogError> {
        let Some(start) = stray_start::load(&self.disk, name)? else { return Ok(()) };
        self.forget(&[name])?;
        self.log_starts.record(&self.disk, &[(name, start)])?;
        stray_start::remove(&self.disk, name)
    }

    /// Whether the directory of a log holds neither records nor files that are not a log's.
    pub fn is_empty(&self, name: &str) -> Result<bool, LogError> {
        Ok(!holds_anything(&self.disk, name)?)
    }

    /// Removes the checkpoints of logs that are not among `partitions`. Returns those that had flushed records.
    pub fn forget_missing(&mut self, partitions: &[PartitionDirectory]) -> Result<Vec<String>, LogError> {
        let present: BTreeSet<String> = partitions.iter().map(PartitionDirectory::name).collect();
        let is_missing = |name: &&str| *name != METADATA && !present.contains(*name);
        let mut missing: Vec<String> =
            self.recovery_points.logs().filter(is_missing).map(str::to_owned).collect();
        let had_records =
            |name: &&String| self.recovery_points.get(name) > self.log_starts.get(name).or(Some(0));
        let lost = missing.iter().filter(had_records).cloned().collect();
        missing.extend(self.log_starts.logs().filter(is_missing).map(str::to_owned));
        self.forget(&missing.iter().map(String::as_str).collect::<Vec<_>>())?;
        Ok(lost)
    }

    /// Removes the checkpoints of the logs in these directories.
    fn forget(&mut self, names: &[&str]) -> Result<(), LogError> {
        let Self { disk, recovery_points, log_starts, high_watermarks, cleaner_offsets, .. } = self;
        [recovery_points, log_starts, high_watermarks, cleaner_offsets]
            .into_iter()
            .try_for_each(|file| file.forget(disk, names))
    }

    /// Checkpoints the recovery points, cleaner offsets, start offsets and high watermarks of these logs.
    /// Other logs' entries are unchanged.
    pub fn checkpoint<'l>(
        &mut self,
        logs: impl IntoIterator<Item = (&'l Log<D>, Offset)>,
    ) -> Result<(), LogError> {
        let (mut starts, mut high_watermarks, mut flushed, mut cleaned) = (vec![], vec![], vec![], vec![]);
        let mut logs: Vec<_> = logs.into_iter().map(|(log, offset)| (log.directory(), log, offset)).collect();
        logs.sort_by_key(|(name, ..)| *name);
        for (name, log, high_watermark) in logs {
            starts.push((name, log.view().start()));
            high_watermarks.push((name, high_watermark));
            flushed.push((name, log.view().flushed()));
            cleaned.extend((log.cleaned_to() > 0).then(|| (name, log.cleaned_to())));
        }
        // Starts go first: a log may start after its recovery point, but not the other way round.
        self.log_starts.record(&self.disk, &starts)?;
        self.high_watermarks.record(&self.disk, &high_watermarks)?;
        self.recovery_points.record(&self.disk, &flushed)?;
        if !cleaned.is_empty() {
            self.cleaner_offsets.record(&self.disk, &cleaned)?;
        }
        Ok(())
    }

    /// Marks all logs as closed, so that their checkpoints are trusted. This is the last step of a clean
    /// shutdown.
    pub fn close(self, broker_epoch: Option<i64>) -> Result<(), LogError> {
        clean_shutdown::note(&self.disk, CleanShutdown { broker_epoch })
    }
}

pub(crate) fn check(found: &MetaProperties, cluster_id: &str, node_id: NodeId) -> Result<(), LogError> {
    let differs = |property: &str, found: String, expected: String| {
        let advice = "This data directory belongs to another node or cluster: mount the right one, or correct the configuration.";
        let (found, expected) = (format!("{property}={found}"), format!("{property}={expected}"));
        Err(Damage::new(meta_properties::NAME, found, expected, advice).into())
    };
    if found.cluster_id != cluster_id {
        return differs("cluster.id", found.cluster_id.clone(), cluster_id.to_owned());
    }
    if found.node_id != node_id {
        return differs("node.id", found.node_id.0.to_string(), node_id.0.to_string());
    }
    Ok(())
}
