//! Reads a server's files, so that durability is judged from the disk and not from what the server believes.

use highwater_log::disk::{Loss, SimulatedDisk};

/// The sizes of a log file's header, and of the checksum and length before each record.
const FILE_HEADER: usize = 16;
const RECORD_HEADER: usize = 12;

/// The contents of a data directory.
#[derive(Default)]
pub(super) struct Files {
    pub(super) accepted: u64,
    pub(super) current: u64,
    /// The zxid of the latest snapshot.
    snapshot: u64,
    /// Each log file with its first zxid.
    logs: Vec<(u64, Vec<u8>)>,
}

/// Reads a big-endian number, or returns 0 if it is out of bounds.
pub(super) fn number(bytes: &[u8], mut at: usize, length: usize) -> u64 {
    let (end, mut number) = (at + length, 0);
    while at < end && end <= bytes.len() {
        number = number << 8 | bytes[at] as u64;
        at += 1;
    }
    number
}

impl Files {
    /// The files as a power failure would leave them now.
    pub(super) fn durable(disk: &SimulatedDisk) -> Self {
        let copy = disk.snapshot();
        copy.crash(Loss::Everything);
        Self::written(&copy)
    }

    /// The files with everything written, flushed or not.
    pub(super) fn written(disk: &SimulatedDisk) -> Self {
        let mut files = Self::default();
        let epoch = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_ascii().parse().unwrap_or(0);
        for (name, bytes) in disk.files() {
            let zxid = |prefix| u64::from_str_radix(name.strip_prefix(prefix)?, 16).ok();
            if name == "version-2/acceptedEpoch" {
                files.accepted = epoch(&bytes);
            } else if name == "version-2/currentEpoch" {
                files.current = epoch(&bytes);
            } else if let Some(first) = zxid("version-2/log.") {
                files.logs.push((first, bytes));
            } else if let Some(zxid) = zxid("version-2/snapshot.") {
                files.snapshot = files.snapshot.max(zxid);
            }
        }
        files
    }

    /// The bytes of a logged transaction.
    pub(super) fn transaction(&self, zxid: u64) -> Option<&[u8]> {
        let mut logs = self.logs.iter().rev().filter(|(first, _)| *first <= zxid);
        logs.find_map(|(_, log)| records(log).find(|(own, _)| *own == zxid)).map(|(_, bytes)| bytes)
    }

    pub(super) fn holds(&self, zxid: u64) -> bool {
        zxid <= self.snapshot || self.transaction(zxid).is_some()
    }

    pub(super) fn last(&self) -> u64 {
        self.logs
            .iter()
            .flat_map(|(_, log)| records(log))
            .fold(self.snapshot, |last, (zxid, _)| last.max(zxid))
    }
}

fn records(log: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    let mut at = FILE_HEADER;
    std::iter::from_fn(move || {
        let start = at + RECORD_HEADER;
        let end = start + number(log, start - 4, 4) as usize;
        // One byte ends the record. The zxid follows the session and the client's request number.
        at = end + 1;
        if start < end && end < log.len() {
            Some((number(log, start + 12, 8), &log[start..end]))
        } else {
            None
        }
    })
}
