//! Reads a server's files, so that durability is judged from the disk and not from what the server believes.

use std::cell::{Ref, RefCell};

use highwater_log::disk::{Loss, SimulatedDisk};

/// The sizes of a log file's header, and of the checksum and length before each record.
const FILE_HEADER: usize = 16;
const RECORD_HEADER: usize = 12;

/// A server's disk. Reading it is slow, so that happens only when a check asks.
pub(crate) struct Disk {
    disk: SimulatedDisk,
    /// A sync count, and the files that were durable at that count.
    durable: RefCell<(u64, Files)>,
}

impl Disk {
    pub(crate) fn new(disk: &SimulatedDisk) -> Self {
        Self { disk: disk.clone(), durable: RefCell::default() }
    }

    pub(crate) fn syncs(&self) -> u64 {
        self.disk.operations().syncs
    }

    /// The files as a power failure would leave them now.
    pub(crate) fn durable(&self) -> Ref<'_, Files> {
        let syncs = self.syncs();
        if syncs != self.durable.borrow().0 {
            let copy = self.disk.snapshot();
            copy.crash(Loss::Everything);
            self.durable.replace((syncs, Files::read(&copy)));
        }
        Ref::map(self.durable.borrow(), |(_, files)| files)
    }

    /// The files with everything written, flushed or not.
    pub(crate) fn written(&self) -> Files {
        Files::read(&self.disk)
    }
}

/// The contents of a data directory.
#[derive(Default)]
pub(crate) struct Files {
    pub(crate) accepted: u64,
    pub(crate) current: u64,
    /// The zxid of the latest snapshot.
    snapshot: u64,
    /// Each log file with its first zxid.
    logs: Vec<(u64, Vec<u8>)>,
}

/// Reads a big-endian number, or returns 0 if it is out of bounds.
pub(crate) fn number(bytes: &[u8], mut at: usize, length: usize) -> u64 {
    let (end, mut number) = (at + length, 0);
    while at < end && end <= bytes.len() {
        number = number << 8 | bytes[at] as u64;
        at += 1;
    }
    number
}

impl Files {
    fn read(disk: &SimulatedDisk) -> Self {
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
    pub(crate) fn transaction(&self, zxid: u64) -> Option<&[u8]> {
        let mut logs = self.logs.iter().rev().filter(|(first, _)| *first <= zxid);
        logs.find_map(|(_, log)| records(log).find(|(own, _)| *own == zxid)).map(|(_, bytes)| bytes)
    }

    pub(crate) fn holds(&self, zxid: u64) -> bool {
        zxid <= self.snapshot || self.transaction(zxid).is_some()
    }

    pub(crate) fn last(&self) -> u64 {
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
