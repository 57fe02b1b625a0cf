//! A data directory's offset checkpoints. Each holds one offset per log, keyed by the log's directory name.

use std::collections::BTreeMap;
use std::fmt;

use highwater_core::Offset;

use super::checkpoint;
use crate::disk::{Disk, read_whole, replace};
use crate::{Damage, LogError};

/// How far each log is flushed.
pub const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
/// Each log's start offset, if it differs from that of its first segment.
pub const LOG_STARTS: &str = "log-start-offset-checkpoint";
/// The high watermark of each log.
pub const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
/// The first offset of each compacted log that the cleaner has not seen.
pub const CLEANER_OFFSETS: &str = "cleaner-offset-checkpoint";

/// Offsets by the log's directory, such as `topic-0`.
pub type OffsetMap = BTreeMap<String, Offset>;

/// Parses an offset checkpoint, or describes what was found instead.
pub fn decode(bytes: &[u8]) -> Result<OffsetMap, String> {
    let mut offsets = OffsetMap::new();
    for line in checkpoint::parse(bytes)? {
        let mut fields = line.split_whitespace();
        let entry = (|| {
            let topic = fields.next()?;
            let partition: u32 = fields.next()?.parse().ok()?;
            let offset: Offset = fields.next()?.parse().ok().filter(|offset| *offset >= 0)?;
            fields.next().is_none().then(|| (format!("{topic}-{partition}"), offset))
        })();
        let (name, offset) = entry.ok_or_else(|| format!("the line {line:?}"))?;
        if offsets.insert(name, offset).is_some() {
            return Err(format!("a second entry in the line {line:?}"));
        }
    }
    Ok(offsets)
}

/// Encodes an offset checkpoint. Names that are not a topic and partition are omitted.
pub fn encode(offsets: &OffsetMap) -> Vec<u8> {
    let entries = || offsets.iter().filter_map(|(name, offset)| Some((name.rsplit_once('-')?, offset)));
    let lines = entries().map(|((topic, partition), offset)| Line { topic, partition, offset: *offset });
    checkpoint::format(entries().count(), lines)
}

struct Line<'a> {
    topic: &'a str,
    partition: &'a str,
    offset: Offset,
}

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.topic, self.partition, self.offset)
    }
}

/// Loads one of these files. The result is empty if it does not exist.
pub fn load<D: Disk>(disk: &D, name: &str) -> Result<OffsetMap, LogError> {
    parse(name, &read(disk, name)?)
}

pub(super) fn read<D: Disk>(disk: &D, name: &str) -> Result<Vec<u8>, LogError> {
    if let Some(bytes) = disk.cached_checkpoint(name) {
        return Ok(bytes);
    }
    let bytes = read_whole(disk, name, checkpoint::SIZE_MAX).map_err(LogError::io(name, "read it"))?;
    let bytes = bytes.unwrap_or_default();
    disk.cache_checkpoint(name, &bytes);
    Ok(bytes)
}

pub(super) fn write<D: Disk>(disk: &D, name: &str, bytes: &[u8]) -> Result<(), LogError> {
    replace(disk, name, bytes).map_err(LogError::io(name, "replace it"))?;
    disk.cache_checkpoint(name, bytes);
    Ok(())
}

pub(super) fn parse(name: &str, bytes: &[u8]) -> Result<OffsetMap, LogError> {
    decode(bytes).map_err(|found| {
        let advice = match name {
            CLEANER_OFFSETS => "Remove it: compaction then begins at the start of each log.",
            _ => "Remove it: recovery then scans each log from its last segment, and high watermarks are recomputed.",
        };
        Damage::new(name, found, checkpoint::EXPECTED, advice).into()
    })
}

/// Replaces one of these files.
pub fn save<D: Disk>(disk: &D, name: &str, offsets: &OffsetMap) -> Result<(), LogError> {
    write(disk, name, &encode(offsets))
}

/// Lowers the offset of one log, if it is above `offset`.
pub(crate) fn lower<D: Disk>(disk: &D, name: &str, log: &str, offset: Offset) -> Result<(), LogError> {
    let bytes = read(disk, name)?;
    // Most calls change nothing, and a search is far cheaper than parsing the entries of all logs.
    if find(&bytes, log).is_some_and(|recorded| recorded <= offset) {
        return Ok(());
    }
    let mut offsets = parse(name, &bytes)?;
    match offsets.get_mut(log) {
        Some(recorded) if *recorded > offset => {
            *recorded = offset;
            save(disk, name, &offsets)
        }
        _ => Ok(()),
    }
}

/// The offset of one log, if its line is spelled as [`encode`] writes it.
fn find(bytes: &[u8], log: &str) -> Option<Offset> {
    let (topic, partition) = log.rsplit_once('-')?;
    let (_, rest) = std::str::from_utf8(bytes).ok()?.split_once(&format!("\n{topic} {partition} "))?;
    rest.lines().next()?.parse().ok()
}
