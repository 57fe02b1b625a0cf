//! Snapshots of the metadata log (KIP-630): `OFFSET-EPOCH.checkpoint`, with batches between a header and a
//! footer.
//!
//! Whether it is taken locally or fetched from the leader in chunks, a snapshot is written under a temporary
//! name (`.part`). It is renamed once it is complete, validated and durable, so any snapshot with its final
//! name is usable.

use highwater_core::batch::{
    self, BatchBuilder, BatchError, ControlRecord, HEADER_SIZE, Voter, control_batch,
};
use highwater_core::quorum::SnapshotId;
use highwater_core::{Offset, batch::Record};

use crate::disk::{Disk, File, join, parent};
use crate::{Damage, LogError};

const SUFFIX: &str = ".checkpoint";
const PART: &str = ".checkpoint.part";
/// The approximate size of a snapshot's batches, in bytes.
const BATCH_SIZE: usize = 1 << 16;

/// The snapshot that `storage format` writes. It holds the initial voters and covers no log records.
pub const INITIAL: SnapshotId = SnapshotId { end: 0, epoch: 0 };

const ADVICE: &str =
    "Remove it: the state is rebuilt from an older snapshot and the log, or from the leader.";

/// The name of a snapshot's file.
pub fn name(id: SnapshotId) -> String {
    format!("{:020}-{:010}{SUFFIX}", id.end, id.epoch)
}

/// Parses a snapshot id from a file name.
pub fn parse_name(name: &str) -> Option<SnapshotId> {
    let (end, rest) = name.split_at_checked(20)?;
    let epoch = rest.strip_prefix('-')?.strip_suffix(SUFFIX)?;
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if epoch.len() != 10 || !is_number(end) || !is_number(epoch) {
        return None;
    }
    Some(SnapshotId { end: end.parse().ok()?, epoch: epoch.parse().ok()? })
}

/// Encodes a snapshot with these record values, in order. Timestamps are in milliseconds since 1970.
/// `last_contained_timestamp` is that of the last log record that the snapshot covers.
pub fn encode<V: AsRef<[u8]>>(
    id: SnapshotId,
    now: i64,
    last_contained_timestamp: i64,
    values: impl IntoIterator<Item = V>,
) -> Vec<u8> {
    encode_with_voters(id, now, last_contained_timestamp, None, values)
}

/// Like [`encode`], with the voter set of a quorum at `kraft.version` 1 (KIP-853).
pub fn encode_with_voters<V: AsRef<[u8]>>(
    id: SnapshotId,
    now: i64,
    last_contained_timestamp: i64,
    voters: Option<&[Voter]>,
    values: impl IntoIterator<Item = V>,
) -> Vec<u8> {
    let mut front = vec![ControlRecord::SnapshotHeader { last_contained_timestamp }];
    if let Some(voters) = voters {
        front.extend([ControlRecord::KRaftVersion { version: 1 }, ControlRecord::Voters(voters.to_vec())]);
    }
    let mut bytes = control_batch(0, id.epoch, now, &front);
    let mut end = front.len() as Offset;
    let mut records = BatchBuilder::new(end, id.epoch);
    for value in values {
        records.record(now, None, Some(value.as_ref()));
        if records.size() >= BATCH_SIZE {
            end += i64::from(records.count());
            let full = std::mem::replace(&mut records, BatchBuilder::new(end, id.epoch));
            bytes.extend_from_slice(&full.build());
        }
    }
    if records.count() > 0 {
        end += i64::from(records.count());
        bytes.extend_from_slice(&records.build());
    }
    bytes.extend_from_slice(&control_batch(end, id.epoch, now, &[ControlRecord::SnapshotFooter]));
    bytes
}

/// Decodes a snapshot, which must consist of valid batches from a header to a footer. Passes the non-control
/// records to `take`. Returns the last contained timestamp, or the byte position and a description of the
/// problem.
pub fn decode(bytes: &[u8], mut take: impl FnMut(&Record<'_>)) -> Result<i64, (u64, String)> {
    let mut batches = batch::batches(bytes);
    let mut last_contained = None;
    let mut footer = false;
    loop {
        let position = batches.position() as u64;
        let fault = |found: &dyn std::fmt::Display| (position, found.to_string());
        let Some(batch) = batches.next() else { break };
        let batch = batch.map_err(|error| fault(&error))?;
        if footer {
            return Err(fault(&"a batch after the footer"));
        }
        let is_control = batch.header().is_control();
        if last_contained.is_none() && !is_control {
            return Err(fault(&"a batch before the header"));
        }
        for (index, record) in (0..).zip(batch.records().map_err(|error| fault(&error))?) {
            let record = record.map_err(|error| fault(&BatchError::Record { index, error }))?;
            if footer {
                return Err(fault(&"a record after the footer"));
            }
            if !is_control {
                take(&record);
                continue;
            }
            match ControlRecord::decode(&record).map_err(|error| fault(&error))? {
                ControlRecord::SnapshotHeader { last_contained_timestamp } if last_contained.is_none() => {
                    last_contained = Some(last_contained_timestamp);
                }
                ControlRecord::SnapshotHeader { .. } => return Err(fault(&"a second header")),
                _ if last_contained.is_none() => return Err(fault(&"another record before the header")),
                ControlRecord::SnapshotFooter => footer = true,
                // The voters and their protocol version (KIP-853) are read by the quorum.
                _ => {}
            }
        }
    }
    match last_contained {
        Some(timestamp) if footer => Ok(timestamp),
        Some(_) => Err((bytes.len() as u64, "no footer".to_owned())),
        None => Err((0, "no header".to_owned())),
    }
}

/// The snapshots of a log, oldest first.
pub fn list<D: Disk>(disk: &D, directory: &str) -> Result<Vec<SnapshotId>, LogError> {
    super::list(disk, directory, parse_name)
}

/// The latest snapshot of a log. [`INITIAL`] does not count.
pub fn latest<D: Disk>(disk: &D, directory: &str) -> Result<Option<SnapshotId>, LogError> {
    Ok(list(disk, directory)?.into_iter().max().filter(|id| *id != INITIAL))
}

/// Durably writes [`INITIAL`] with these voters, creating the directory if necessary.
pub fn save_initial<D: Disk>(disk: &D, directory: &str, now: i64, voters: &[Voter]) -> Result<(), LogError> {
    let created = disk.create_directory(directory).and_then(|()| disk.sync_directory(parent(directory)));
    created.map_err(LogError::io(directory, "create it"))?;
    let mut writer = SnapshotWriter::create(disk, directory, INITIAL)?;
    writer.write(&encode_with_voters::<&[u8]>(INITIAL, now, 0, Some(voters), []))?;
    writer.finish()
}

/// Removes incomplete snapshots.
pub fn remove_parts<D: Disk>(disk: &D, directory: &str) -> Result<(), LogError> {
    for name in disk.list(directory).map_err(LogError::io(directory, "list it"))? {
        if name.ends_with(PART) {
            let path = join(directory, &name);
            disk.remove(&path).map_err(LogError::io(&path, "remove it"))?;
        }
    }
    Ok(())
}

/// Removes a snapshot.
pub fn remove<D: Disk>(disk: &D, directory: &str, id: SnapshotId) -> Result<(), LogError> {
    let path = join(directory, &name(id));
    disk.remove(&path).map_err(LogError::io(&path, "remove it"))?;
    disk.sync_directory(directory).map_err(LogError::io(directory, "sync the directory"))
}

/// A snapshot that can be read.
#[derive(Debug)]
pub struct SnapshotReader<D: Disk> {
    path: String,
    file: D::File,
    size: u64,
}

/// A snapshot that is being written.
#[derive(Debug)]
pub struct SnapshotWriter<D: Disk> {
    disk: D,
    directory: String,
    id: SnapshotId,
    path: String,
    file: D::File,
    size: u64,
}

impl<D: Disk> SnapshotReader<D> {
    /// Opens a snapshot, or returns `None` if it does not exist.
    pub fn open(disk: &D, directory: &str, id: SnapshotId) -> Result<Option<Self>, LogError> {
        let path = join(directory, &name(id));
        let file = match disk.open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(LogError::io(&path, "open it")(error)),
        };
        let size = file.size().map_err(LogError::io(&path, "read its size"))?;
        Ok(Some(Self { path, file, size }))
    }

    /// The size in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Reads at most `bytes_max` bytes at `position`, for a follower's fetch.
    pub fn read_at(&self, position: u64, bytes_max: usize) -> Result<Vec<u8>, LogError> {
        let left = usize::try_from(self.size.saturating_sub(position)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; bytes_max.min(left)];
        let read = self.file.read_at(position, &mut bytes).map_err(LogError::io(&self.path, "read it"))?;
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Reads and validates the whole snapshot, passing its records to `take`. Returns the last contained
    /// timestamp.
    pub fn load(&self, take: impl FnMut(&Record<'_>)) -> Result<i64, LogError> {
        let bytes = self.read_at(0, usize::MAX)?;
        check(&self.path, &bytes, take)
    }
}

impl<D: Disk> SnapshotWriter<D> {
    /// Starts a snapshot.
    pub fn create(disk: &D, directory: &str, id: SnapshotId) -> Result<Self, LogError> {
        let path = format!("{}.part", join(directory, &name(id)));
        let file = disk.create(&path).map_err(LogError::io(&path, "create it"))?;
        Ok(Self { disk: disk.clone(), directory: directory.to_owned(), id, path, file, size: 0 })
    }

    /// The snapshot's id.
    pub fn id(&self) -> SnapshotId {
        self.id
    }

    /// The number of bytes written so far, which is the next write position.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Appends bytes.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.file.write_at(self.size, bytes).map_err(LogError::io(&self.path, "write it"))?;
        self.size += bytes.len() as u64;
        Ok(())
    }

    /// Validates the snapshot, makes it durable and gives it its final name. An invalid snapshot is not
    /// renamed.
    pub fn finish(self) -> Result<(), LogError> {
        let size = usize::try_from(self.size).unwrap_or(usize::MAX);
        let mut bytes = vec![0; size];
        let read = self.file.read_at(0, &mut bytes).map_err(LogError::io(&self.path, "read it"))?;
        check(&self.path, &bytes[..read], |_| {})?;
        self.file.sync().map_err(LogError::io(&self.path, "sync it"))?;
        let path = join(&self.directory, &name(self.id));
        self.disk.rename(&self.path, &path).map_err(LogError::io(&self.path, "rename it"))?;
        self.disk.sync_directory(&self.directory).map_err(LogError::io(&self.directory, "sync the directory"))
    }
}

fn check(path: &str, bytes: &[u8], take: impl FnMut(&Record<'_>)) -> Result<i64, LogError> {
    decode(bytes, take).map_err(|(position, found)| {
        let expected =
            if bytes.len() < HEADER_SIZE { "batches" } else { "valid batches between a header and a footer" };
        Damage::new(path, found, expected, ADVICE).at(position).into()
    })
}
