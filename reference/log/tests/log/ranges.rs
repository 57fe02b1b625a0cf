//! Reads that stay in the segment file and go to a socket from there.

use std::io::{self, Read};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use highwater_core::{Offset, Rng};
use highwater_log::disk::{Disk, RealDisk, SimulatedDisk};
use highwater_log::{FileRange, Log, LogConfig, Records, records};

use crate::support::{Directory, batch, open};

/// A log of several segments, with batches of 100 bytes to 200 kB.
fn filled<D: Disk>(disk: &D, index_interval_bytes: u32) -> Log<D> {
    let config = LogConfig { segment_bytes: 1 << 20, index_interval_bytes, ..LogConfig::default() };
    let (mut log, mut rng) = (open(disk, config).0, Rng::new(1));
    for _ in 0..200 {
        let size = [10, 300, 5_000, 50_000][rng.below(4) as usize];
        log.append(&batch(log.view().end(), 1, 1 + rng.below(4) as usize, size)).unwrap();
    }
    log
}

fn received(mut range: FileRange) -> io::Result<Vec<u8>> {
    let (sender, mut receiver) = UnixStream::pair()?;
    let reader = std::thread::spawn(move || {
        let mut bytes = Vec::new();
        receiver.read_to_end(&mut bytes).map(|_| bytes)
    });
    while range.remaining() > 0 {
        range.send_to(sender.as_fd())?;
    }
    drop(sender);
    reader.join().unwrap()
}

fn first_range<D: Disk>(log: &Log<D>) -> Option<FileRange> {
    match log.read_or_range(0, Offset::MAX, 1 << 19).unwrap() {
        Records::Range(range) => Some(range),
        Records::Bytes(_) => None,
    }
}

#[test]
fn range_holds_what_a_read_returns() {
    for index_interval_bytes in [0, 4096, u32::MAX] {
        let directory = Directory::new();
        let (log, mut rng, mut ranges) = (filled(&directory.disk(), index_interval_bytes), Rng::new(2), 0);
        for _ in 0..300 {
            let from = rng.below(log.view().end() as u64) as Offset;
            let (limit, bytes_max) = (from + rng.below(60) as Offset, rng.below(1 << 19) as usize);
            let read = log.read(from, limit, bytes_max).unwrap();
            let got = match log.read_or_range(from, limit, bytes_max).unwrap() {
                Records::Bytes(bytes) => bytes.to_vec(),
                Records::Range(range) => {
                    ranges += 1;
                    assert_eq!(Some(range.end()), records::end(&read));
                    received(range).unwrap()
                }
            };
            assert!(got == read, "from {from} to {limit}, at most {bytes_max} bytes");
        }
        assert!(ranges > 100, "only {ranges} reads stayed in their file");
    }
}

#[test]
fn range_survives_the_removal_of_its_segment() {
    let directory = Directory::new();
    let mut log = filled(&directory.disk(), 4096);
    let (range, read) = (first_range(&log).unwrap(), log.read(0, Offset::MAX, 1 << 19).unwrap());
    log.truncate(0).unwrap();
    log.append(&batch(0, 2, 20, 50_000)).unwrap();
    assert!(received(range).unwrap() == read);
}

#[test]
fn range_of_a_truncated_segment_is_not_sent() {
    let directory = Directory::new();
    let mut log = filled(&directory.disk(), 4096);
    let range = first_range(&log).unwrap();
    let end = log.truncate(10).unwrap();
    log.append(&batch(end, 2, 12, 50_000)).unwrap();
    let error = received(range).unwrap_err().to_string();
    assert!(error.contains("was truncated"), "{error}");
    assert!(first_range(&log).is_some());
}

#[test]
fn segment_that_cannot_be_sent_is_read_from_then_on() {
    let directory = Directory::new();
    let log = filled(&directory.disk(), 4096);
    let not_writable = std::fs::File::open("/dev/null").unwrap();
    first_range(&log).unwrap().send_to(not_writable.as_fd()).unwrap_err();
    assert!(first_range(&log).is_none());
}

#[test]
fn file_without_a_descriptor_is_read() {
    assert!(first_range(&filled(&SimulatedDisk::new(1), 4096)).is_none());
    let directory = Directory::new();
    assert!(first_range(&filled(&RealDisk::open_with_descriptors(&directory.0, 0).unwrap(), 4096)).is_none());
}
