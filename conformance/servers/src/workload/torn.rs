//! Leaves a torn write at the end of a stopped node's logs, as a crash in the middle of an append does.
//!
//! Nothing that the node wrote is lost. The torn bytes are a damaged copy of the last entry, so a node that accepts them serves a duplicate
//! or a wrong checksum. Only files in the formats of Kafka and ZooKeeper are touched.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use fastrand::Rng;
use highwater_core::batch::BatchHeader;
use highwater_log::disk::{Disk, File, SimulatedDisk, join, read_whole};

/// How far below a node's directory its logs are looked for.
const DEPTH: u8 = 4;

/// Larger files are left alone. ZooKeeper preallocates 64 MiB.
const FILE_BYTES_MAX: u64 = 128 << 20;

/// The magic number and version of ZooKeeper's log, and the size of its header.
const ZOOKEEPER_MAGIC: &[u8] = b"ZKLG\0\0\0\x02";
const ZOOKEEPER_HEADER: usize = 16;

/// A transaction follows its checksum and length, and ends with this byte.
const TRANSACTION_HEADER: usize = 12;
const END_OF_RECORD: u8 = b'B';

/// A node's directory.
pub(super) trait Files {
    /// The names in a folder. `None` for anything else.
    fn names(&self, path: &str) -> Option<Vec<String>>;
    fn read(&self, path: &str) -> io::Result<Vec<u8>>;
    fn write(&self, path: &str, position: u64, bytes: &[u8]) -> io::Result<()>;
}

impl Files for &Path {
    fn names(&self, path: &str) -> Option<Vec<String>> {
        // A link may lead out of the node's directory.
        let entries = fs::read_dir(self.join(path)).ok()?.flatten();
        let own = entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink()));
        Some(own.filter_map(|entry| entry.file_name().into_string().ok()).collect())
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        let metadata = fs::metadata(self.join(path))?;
        if metadata.is_file() && metadata.len() <= FILE_BYTES_MAX {
            fs::read(self.join(path))
        } else {
            Ok(Vec::new())
        }
    }

    fn write(&self, path: &str, position: u64, bytes: &[u8]) -> io::Result<()> {
        OpenOptions::new().write(true).open(self.join(path))?.write_all_at(bytes, position)
    }
}

impl Files for SimulatedDisk {
    fn names(&self, path: &str) -> Option<Vec<String>> {
        self.list(path).ok()
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        read_whole(self, path, FILE_BYTES_MAX).map(Option::unwrap_or_default)
    }

    fn write(&self, path: &str, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.open(path)?.write_at(position, bytes)
    }
}

/// Returns how many logs were torn.
pub(super) fn tear(files: &impl Files, rng: &mut Rng) -> io::Result<usize> {
    tear_below(files, "", DEPTH, rng)
}

fn tear_below(files: &impl Files, folder: &str, depth: u8, rng: &mut Rng) -> io::Result<usize> {
    let mut names = files.names(folder).unwrap_or_default();
    names.sort_unstable();
    let segment =
        |name: &String| name.strip_suffix(".log").filter(|base| base.len() == 20)?.parse::<u64>().ok();
    let transactions = |name: &String| u64::from_str_radix(name.strip_prefix("log.")?, 16).ok();
    let last = names.iter().filter_map(|name| Some((segment(name).or(transactions(name))?, name))).max();
    let Some((_, name)) = last else {
        let below = names.iter().filter(|_| depth > 0);
        return below.map(|name| tear_below(files, &join(folder, name), depth - 1, rng)).sum();
    };
    let path = join(folder, name);
    let bytes = files.read(&path)?;
    let torn = if segment(name).is_some() { torn_batch(&bytes, rng) } else { torn_transaction(&bytes, rng) };
    torn.map_or(Ok(0), |(position, torn)| files.write(&path, position as u64, &torn).map(|()| 1))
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
    let (mut end, mut last) = (Some(ZOOKEEPER_HEADER).filter(|_| log.starts_with(ZOOKEEPER_MAGIC))?, None);
    while let Some(header) =
        log.get(end..end + TRANSACTION_HEADER).filter(|header| header.iter().any(|byte| *byte != 0))
    {
        let size = TRANSACTION_HEADER + u32::from_be_bytes(*header.last_chunk()?) as usize + 1;
        last = Some(log.get(end..end + size).filter(|entry| entry.ends_with(&[END_OF_RECORD]))?);
        end += size;
    }
    last.map(|entry| (end, entry[..rng.usize(TRANSACTION_HEADER..entry.len())].to_vec()))
}

#[cfg(test)]
mod tests {
    use highwater_core::batch::{BatchBuilder, RecordBatch};
    use highwater_supervisor::Scratch;

    use super::*;

    /// Tears a directory with these files, and returns the number of torn logs and the files' new contents.
    fn torn<const N: usize>(seed: u64, files: [(&str, &[u8]); N]) -> (usize, [Vec<u8>; N]) {
        let scratch = Scratch::new("hw-torn-").unwrap();
        let paths = files.map(|(name, bytes)| {
            let path = scratch.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, bytes).unwrap();
            path
        });
        (tear(&scratch.path(), &mut Rng::with_seed(seed)).unwrap(), paths.map(|path| fs::read(path).unwrap()))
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
