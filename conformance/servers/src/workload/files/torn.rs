//! Leaves a torn write at the end of a stopped node's logs, as a crash in the middle of an append does.
//!
//! Nothing that the node wrote is lost. The torn bytes are a damaged copy of the last entry, so a node that accepts them serves a duplicate
//! or a wrong checksum. Only files in the formats of Kafka and ZooKeeper are touched.

use std::io;

use fastrand::Rng;
use highwater_core::batch::BatchHeader;
use highwater_log::disk::join;

use super::{Files, folders_with};
use crate::log_names::{base_offset, place, zxid};

/// The magic number and version of ZooKeeper's log, and the size of its header.
const ZOOKEEPER_MAGIC: &[u8] = b"ZKLG\0\0\0\x02";
const ZOOKEEPER_HEADER: usize = 16;

const SNAPSHOT_MAGIC: &[u8] = b"ZKSN\0\0\0\x02";

/// A transaction follows its checksum and length, and ends with this byte.
const TRANSACTION_HEADER: usize = 12;
const END_OF_RECORD: u8 = b'B';

/// A disk may write blocks of this size in any order.
const BLOCK: usize = 4096;

/// Returns how many logs were torn.
pub(in crate::workload) fn tear(files: &dyn Files, rng: &mut Rng) -> io::Result<usize> {
    extend_logs(files, |name, log| {
        if base_offset(name).is_some() { torn_batch(log, rng) } else { torn_transaction(log, rng) }
    })
}

/// Leaves zeros behind ZooKeeper's log, and a whole transaction in the next block, as if only that block of
/// an append had reached the disk. Returns the number of such logs.
pub(in crate::workload) fn skip_zookeeper_block(files: &dyn Files) -> io::Result<usize> {
    extend_logs(files, |_, log| {
        let (end, entry) = last_transaction(log)?;
        let zeros = vec![0; (end + entry.len()).next_multiple_of(BLOCK) - end];
        Some((end, [&zeros[..], entry].concat()))
    })
}

/// Given the name and bytes of a log's last file, `tear` says where to write what.
fn extend_logs(
    files: &dyn Files,
    mut tear: impl FnMut(&str, &[u8]) -> Option<(usize, Vec<u8>)>,
) -> io::Result<usize> {
    let mut count = 0;
    for (folder, names) in folders_with(files, |name| place(name).is_some()) {
        let Some(name) = names.iter().max_by_key(|name| place(name)) else { continue };
        let path = join(&folder, name);
        if let Some((position, torn)) = files.read(&path)?.and_then(|bytes| tear(name, &bytes)) {
            files.write(&path, position as u64, &torn)?;
            count += 1;
        }
    }
    Ok(count)
}

/// Leaves half a snapshot and an empty log file with these zxids. Returns how many of them it could leave.
pub(in crate::workload) fn begin_zookeeper_files(
    files: &dyn Files,
    snapshot: i64,
    log: i64,
) -> io::Result<usize> {
    let mut count = 0;
    for (folder, names) in
        folders_with(files, |name| zxid(name, "log.").or(zxid(name, "snapshot.")).is_some())
    {
        for (prefix, magic, new) in [("snapshot.", SNAPSHOT_MAGIC, snapshot), ("log.", ZOOKEEPER_MAGIC, log)]
        {
            let latest = names.iter().filter_map(|name| Some((zxid(name, prefix)?, name))).max();
            if let Some((_, name)) = latest.filter(|(latest, _)| *latest < new as u64)
                && let Some(bytes) = files.read(&join(&folder, name))?.filter(|it| it.starts_with(magic))
            {
                let written = if magic == SNAPSHOT_MAGIC { bytes.len() / 2 } else { 0 };
                files.create(&join(&folder, &format!("{prefix}{new:x}")), &bytes[..written])?;
                count += 1;
            }
        }
    }
    Ok(count)
}

/// The next batch of a segment and its position. It is too short, or has its size and lacks its last bytes.
fn torn_batch(segment: &[u8], rng: &mut Rng) -> Option<(usize, Vec<u8>)> {
    let (mut end, mut last) = (0, None);
    while end < segment.len() {
        let header = BatchHeader::parse(&segment[end..]).ok()?;
        last = Some((header.end_offset(), segment.get(end..end + header.size)?));
        end += header.size;
    }
    let (offset, batch) = last?;
    let mut torn = [&offset.to_be_bytes(), &batch[size_of::<i64>()..]].concat();
    let written = rng.usize(1..=torn.iter().rposition(|byte| *byte != 0)?);
    torn.truncate(written);
    if rng.bool() {
        torn.resize(batch.len(), 0);
    }
    Some((end, torn))
}

/// The start of the next transaction of a log, with its whole length, and its position. The rest of the file is zeros.
fn torn_transaction(log: &[u8], rng: &mut Rng) -> Option<(usize, Vec<u8>)> {
    let (end, entry) = last_transaction(log)?;
    Some((end, entry[..rng.usize(TRANSACTION_HEADER..entry.len())].to_vec()))
}

/// Where a log ends, and its last entry.
fn last_transaction(log: &[u8]) -> Option<(usize, &[u8])> {
    let (mut end, mut last) = (Some(ZOOKEEPER_HEADER).filter(|_| log.starts_with(ZOOKEEPER_MAGIC))?, None);
    while let Some(header) =
        log.get(end..end + TRANSACTION_HEADER).filter(|header| header.iter().any(|byte| *byte != 0))
    {
        let size = TRANSACTION_HEADER + u32::from_be_bytes(*header.last_chunk()?) as usize + 1;
        last = Some(log.get(end..end + size).filter(|entry| entry.ends_with(&[END_OF_RECORD]))?);
        end += size;
    }
    last.map(|entry| (end, entry))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use highwater_core::batch::{BatchBuilder, RecordBatch};

    use super::super::directory_with;
    use super::*;

    /// Tears a directory with these files, and returns the number of torn logs and the files' new contents.
    fn torn<const N: usize>(seed: u64, files: [(&str, &[u8]); N]) -> (usize, [Vec<u8>; N]) {
        let scratch = directory_with(&files);
        let paths = files.map(|(name, _)| scratch.path().join(name));
        (
            tear(&scratch.path().to_owned(), &mut Rng::with_seed(seed)).unwrap(),
            paths.map(|path| fs::read(path).unwrap()),
        )
    }

    #[test]
    fn only_the_last_segment_gets_a_batch_and_never_a_valid_one() {
        let mut batch = BatchBuilder::default();
        batch.record(1, Some(b"key"), Some(b"value"));
        let batch = batch.build();
        for seed in 0..200 {
            let (count, [closed, last, other]) = torn(
                seed,
                [
                    ("data/t-0/00000000000000000000.log", &batch),
                    ("data/t-0/00000000000000000001.log", &batch),
                    ("data/u-0/00000000000000000000.log", b"another format"),
                ],
            );
            assert_eq!((count, &closed, &other[..]), (1, &batch, &b"another format"[..]));
            let tail = last.strip_prefix(&batch[..]).unwrap();
            assert!(!tail.is_empty() && RecordBatch::parse(tail).is_err(), "seed {seed}");
        }
    }

    #[test]
    fn latest_log_of_zookeeper_gets_a_transaction_without_its_end() {
        let entry = [&[0, 0, 0, 0, 1, 2, 3, 4, 0, 0, 0, 5][..], b"helloB"].concat();
        let written = [ZOOKEEPER_MAGIC, &[0; 8], &entry].concat();
        let log = [&written[..], &[0; 100]].concat();
        for seed in 0..50 {
            let (count, [older, latest]) =
                torn(seed, [("version-2/log.f", &log), ("version-2/log.10", &log)]);
            assert_eq!((count, &older), (1, &log));
            let tail = latest.strip_prefix(&written[..]).unwrap();
            assert!(tail.starts_with(&entry[..TRANSACTION_HEADER]) && !tail.contains(&END_OF_RECORD));
        }
    }
}
