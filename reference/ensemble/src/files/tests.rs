//! Tests of the files under data loss and corruption.

use bytes::Bytes;
use highwater_core::{Rng, Zxid};
use highwater_log::disk::{Disk, File, Loss, SimulatedDisk};

use super::scan::{HEADER, write_entry};
use super::snapshot::{self, ChunkProgress, Writer};
use super::{LogSettings, Opened, TransactionLog, create, path};

const SETTINGS: LogSettings = LogSettings { preallocated: 0, recent_max: 3, recent_bytes_max: 1000 };

fn zxid(epoch: u32, counter: u32) -> Zxid {
    Zxid { epoch, counter }
}

/// A fake transaction with a valid header.
fn transaction(zxid: Zxid, length: usize) -> Bytes {
    let mut bytes = vec![7; 32 + length];
    bytes[12..20].copy_from_slice(&i64::from(zxid).to_be_bytes());
    bytes.into()
}

fn disk() -> SimulatedDisk {
    let disk = SimulatedDisk::new(1);
    create(&disk).unwrap();
    disk
}

fn open(disk: &SimulatedDisk, settings: LogSettings) -> (TransactionLog<SimulatedDisk>, Opened) {
    TransactionLog::open(disk, settings, Zxid::ZERO, 0).unwrap()
}

/// Appends a transaction with ten bytes of data.
fn append(log: &mut TransactionLog<SimulatedDisk>, epoch: u32, counter: u32) {
    log.append(zxid(epoch, counter), transaction(zxid(epoch, counter), 10)).unwrap();
}

/// A flushed log of `count` transactions in epoch 1, with the second half in its own file.
fn filled(count: u32) -> (SimulatedDisk, TransactionLog<SimulatedDisk>) {
    let disk = disk();
    let (mut log, _) = open(&disk, SETTINGS);
    for counter in 1..=count {
        if counter == count / 2 + 1 {
            log.roll().unwrap();
        }
        append(&mut log, 1, counter);
    }
    log.flush().unwrap();
    (disk, log)
}

/// Returns the error of a log that does not open, after checking that nothing was changed.
fn refusal(disk: &SimulatedDisk) -> String {
    let before = disk.files();
    let error = TransactionLog::open(disk, SETTINGS, Zxid::ZERO, 0).unwrap_err();
    assert_eq!(disk.files(), before, "nothing is changed");
    error.to_string()
}

fn numbers(read: &[(Zxid, Bytes)]) -> Vec<u32> {
    read.iter().map(|(zxid, _)| zxid.counter).collect()
}

#[test]
fn log_reads_any_part_of_itself() {
    let (_, mut log) = filled(20);
    let mut read =
        |after, through, bytes| numbers(&log.read(zxid(1, after), zxid(1, through), bytes).unwrap());
    assert_eq!(read(0, 4, 10_000), [1, 2, 3, 4], "from the files");
    assert_eq!(read(8, 13, 10_000), [9, 10, 11, 12, 13], "from two files");
    assert_eq!(read(18, 20, 10_000), [19, 20], "from memory");
    assert_eq!(read(3, 20, 90), [4, 5], "no more bytes than are wanted");
    assert_eq!(read(3, 20, 1), [4], "though one at least");
    assert_eq!(read(20, 20, 1), [0; 0]);
}

#[test]
fn torn_end_of_the_log_is_cut_and_reported() {
    let (disk, mut log) = filled(4);
    append(&mut log, 1, 5);
    log.write().unwrap();
    drop(log);
    let name = path("log", zxid(1, 3));
    let file = disk.open(&name).unwrap();
    file.truncate(file.size().unwrap() - 5).unwrap();
    let (log, opened) = open(&disk, SETTINGS);
    assert_eq!((log.last(), opened.history.last()), (zxid(1, 4), zxid(1, 4)));
    assert!(opened.reports[0].contains(&name), "{:?}", opened.reports);
    assert!(open(&disk, SETTINGS).1.reports.is_empty(), "once cut it is sound");
}

#[test]
fn damage_before_the_last_file_is_refused_with_its_place() {
    let (disk, _) = filled(8);
    let name = path("log", zxid(1, 1));
    disk.flip_bit(&name, 16 + 20, 3);
    let error = refusal(&disk);
    let expected = format!("{name}, byte 16: found a transaction with a wrong checksum");
    assert!(error.starts_with(&expected), "{error}");
}

/// Other servers may rely on the flushed part of the last file. A crash cannot have damaged it, so it must
/// not be truncated.
#[test]
fn damage_of_what_was_flushed_is_refused_in_the_last_file_too() {
    let refused = |harm: fn(&SimulatedDisk, &str)| {
        let (disk, mut log) = filled(8);
        // Never flushed.
        append(&mut log, 1, 9);
        log.write().unwrap();
        drop(log);
        harm(&disk, &path("log", zxid(1, 5)));
        refusal(&disk)
    };
    let entry = 13 + 32 + 10;
    let flipped = refused(|disk, name| disk.flip_bit(name, 16 + 20, 3));
    assert!(
        flipped.contains("log.100000005, byte 16: found a transaction with a wrong checksum"),
        "{flipped}"
    );
    let cut = refused(|disk, name| disk.open(name).unwrap().truncate(16 + 2 * 55).unwrap());
    assert!(cut.contains(&format!("byte {}: found the end of the log", 16 + 2 * entry)), "{cut}");
    let removed = refused(|disk, name| disk.remove(name).unwrap());
    assert!(removed.contains("log.100000005: found no such file"), "{removed}");
}

#[test]
fn damage_is_refused_after_a_clean_stop_and_a_power_loss() {
    let (disk, log) = filled(8);
    log.sync_mark().unwrap();
    drop(log);
    disk.crash(Loss::Everything);
    disk.flip_bit(&path("log", zxid(1, 5)), 16 + 20, 3);
    let error = refusal(&disk);
    assert!(error.contains("since the file was flushed"), "{error}");
}

#[test]
fn log_that_zookeeper_cut_and_went_on_with_is_read() {
    let disk = disk();
    let (mut log, _) = open(&disk, SETTINGS);
    for counter in 1..=4 {
        append(&mut log, 1, counter);
    }
    log.flush().unwrap();
    drop(log);
    disk.open(&path("log", zxid(1, 1))).unwrap().truncate(16 + 2 * 55).unwrap();
    let mut next = HEADER.to_vec();
    write_entry(&transaction(zxid(2, 1), 10), &mut next);
    disk.create(&path("log", zxid(2, 1))).unwrap().write_at(0, &next).unwrap();
    let (_, opened) = open(&disk, SETTINGS);
    assert_eq!((opened.history.last(), opened.reports), (zxid(2, 1), Vec::new()));
}

#[test]
fn log_opens_after_two_failed_attempts_to_begin_a_file() {
    let (disk, _) = filled(4);
    disk.create(&path("log", zxid(1, 5))).unwrap().write_at(0, &HEADER).unwrap();
    let (mut log, _) = open(&disk, SETTINGS);
    append(&mut log, 1, 5);
    drop(log);
    assert_eq!(open(&disk, SETTINGS).1.history.last(), zxid(1, 4));
}

#[test]
fn missing_file_of_the_log_is_refused() {
    let (disk, _) = filled(8);
    disk.remove(&path("log", zxid(1, 1))).unwrap();
    let error = refusal(&disk);
    assert!(error.contains("transaction 1.5, expected what follows 0.0") || error.contains("1.5"), "{error}");
}

/// Opens the log from the snapshot at `base`. Returns the start of the known history, and the reports.
fn known_from(disk: &SimulatedDisk, base: Zxid, reach: u64) -> (Zxid, Vec<String>) {
    let (_, opened) = TransactionLog::open(disk, SETTINGS, base, reach).unwrap();
    assert_eq!(opened.history.last(), zxid(2, 4));
    (opened.history.base(), opened.reports)
}

#[test]
fn log_before_the_snapshot_is_known_as_far_as_it_would_be_sent() {
    let (disk, mut log) = filled(8);
    snapshot(&disk, Zxid::ZERO, b"nodes");
    for counter in 1..=4 {
        log.roll().unwrap();
        append(&mut log, 2, counter);
    }
    log.flush().unwrap();
    snapshot(&disk, zxid(2, 3), b"nodes");
    assert_eq!(known_from(&disk, zxid(2, 3), 0).0, zxid(2, 2), "the file that may go on after the snapshot");
    assert_eq!(known_from(&disk, zxid(2, 3), 100).0, zxid(2, 1), "a file more");
    assert_eq!(known_from(&disk, zxid(2, 3), 10_000).0, zxid(1, 0));
    disk.flip_bit(&path("log", zxid(1, 5)), 16 + 20, 3);
    let (from, reports) = known_from(&disk, zxid(2, 3), 10_000);
    assert_eq!(from, zxid(2, 0), "what is damaged, and before, is of no use");
    assert!(reports[0].starts_with("skipped version-2/log.100000005"), "{reports:?}");
}

#[test]
fn log_is_not_believed_across_a_snapshot_that_came_from_the_leader() {
    let (disk, mut log) = filled(8);
    snapshot(&disk, Zxid::ZERO, b"nodes");
    // The log lacks the last transaction of epoch 1.
    snapshot(&disk, zxid(1, 9), b"nodes");
    log.restart(zxid(1, 9)).unwrap();
    for counter in 1..=4 {
        append(&mut log, 2, counter);
    }
    log.flush().unwrap();
    snapshot(&disk, zxid(2, 3), b"nodes");
    assert_eq!(known_from(&disk, zxid(2, 3), 10_000).0, zxid(2, 0));
    // The log before the oldest snapshot is not trusted either, since there may have been other snapshots.
    disk.remove(&path("snapshot", Zxid::ZERO)).unwrap();
    disk.remove(&path("snapshot", zxid(1, 9))).unwrap();
    assert_eq!(known_from(&disk, zxid(2, 3), 10_000).0, zxid(2, 3));
}

#[test]
fn place_is_found_after_which_there_is_no_more_than_so_much() {
    let disk = disk();
    let (mut log, _) = open(&disk, SETTINGS);
    for counter in 1..=100 {
        if counter == 41 {
            log.roll().unwrap();
        }
        log.append(zxid(1, counter), transaction(zxid(1, counter), 10_000)).unwrap();
    }
    log.flush().unwrap();
    let entry = 13 + 32 + 10_000;
    let before_last = |count: u64| log.before_last(count * entry).counter;
    assert_eq!((before_last(0), before_last(1000)), (100, 0));
    for count in 1..100 {
        let left = 100 - before_last(count);
        // The index has an entry every 64 KiB.
        assert!(u64::from(left) <= count && u64::from(left) + 8 >= count, "{left} of {count}");
    }
    drop(log);
    let (log, _) = open(&disk, SETTINGS);
    assert_eq!(log.before_last(60 * entry + 16).counter, 40, "also after a start");
}

#[test]
fn file_that_zookeeper_left_torn_is_read_like_one_that_ends_there() {
    let (disk, _) = filled(8);
    let file = disk.open(&path("log", zxid(1, 1))).unwrap();
    let size = file.size().unwrap();
    // The beginning of an entry, and padding.
    file.write_at(size, &[0, 0, 0, 0, 9, 9, 9, 9, 0, 0, 0, 90, 1, 2, 3]).unwrap();
    file.write_at(size + 15, &[0; 400]).unwrap();
    assert_eq!(open(&disk, SETTINGS).0.last(), zxid(1, 8));
}

/// Flushed transactions survive any crash, and each surviving zxid holds the transaction last appended with
/// it.
#[test]
fn log_keeps_what_was_flushed_whatever_is_lost() {
    for seed in 0..400 {
        let mut rng = Rng::new(seed);
        let disk = SimulatedDisk::new(seed);
        create(&disk).unwrap();
        let settings = LogSettings { preallocated: if seed % 2 == 0 { 0 } else { 300 }, ..SETTINGS };
        let mut appended: Vec<(Zxid, usize)> = Vec::new();
        let mut flushed = 0;
        for _ in 0..6 {
            let (mut log, opened) = open(&disk, settings);
            let last = log.last();
            let kept = appended.iter().position(|(zxid, _)| *zxid == last).map_or(0, |at| at + 1);
            assert!(kept >= flushed, "seed {seed}: {kept} of {flushed} are left: {:?}", opened.reports);
            appended.truncate(kept);
            let (mut found, mut after) = (Vec::new(), Zxid::ZERO);
            while after < last {
                let read = log.read(after, last, 500).unwrap();
                after = read.last().expect("what the log says it has").0;
                found.extend(read.iter().map(|(zxid, bytes)| (*zxid, bytes.len() - 32)));
            }
            assert_eq!(found, appended, "seed {seed}");
            flushed = kept;
            for _ in 0..rng.below(30) {
                match rng.below(12) {
                    0 => {
                        log.flush().unwrap();
                        flushed = appended.len();
                    }
                    1 => {
                        log.roll().unwrap();
                        flushed = appended.len();
                    }
                    2 => {
                        appended.truncate(rng.below(appended.len() as u64 + 1) as usize);
                        log.truncate(appended.last().map_or(Zxid::ZERO, |(zxid, _)| *zxid)).unwrap();
                        flushed = appended.len();
                    }
                    3 => log.write().unwrap(),
                    _ => {
                        let last = log.last();
                        // Zxids are reused after a truncation.
                        let next = if last.epoch == 0 || rng.below(9) == 0 {
                            zxid(last.epoch + 1, 1)
                        } else {
                            zxid(last.epoch, last.counter + 1)
                        };
                        let most = if rng.below(5) == 0 { 1500 } else { 40 };
                        let length = rng.below(most) as usize;
                        log.append(next, transaction(next, length)).unwrap();
                        appended.push((next, length));
                    }
                }
            }
            let losses = [Loss::Nothing, Loss::Everything, Loss::Tail, Loss::Sectors, Loss::Any];
            drop(log);
            disk.crash(losses[rng.below(5) as usize]);
        }
    }
}

/// Writes a snapshot whose nodes are `bytes`, and publishes it.
fn snapshot(disk: &SimulatedDisk, zxid: Zxid, bytes: &[u8]) {
    let mut writer = Writer::create(disk, zxid).unwrap();
    writer.write(bytes).unwrap();
    writer.finish().unwrap().publish(disk).unwrap();
}

fn read(disk: &SimulatedDisk, zxid: Zxid, length: usize) -> Result<Vec<u8>, String> {
    let mut found = Vec::new();
    let taken = snapshot::read(disk, zxid, |bytes| {
        let used = bytes.len().min(length - found.len());
        found.extend_from_slice(&bytes[..used]);
        let left = bytes.len() - used;
        Ok(if found.len() == length { ChunkProgress::Done(left) } else { ChunkProgress::More(left) })
    });
    taken.map(|()| found).map_err(|error| error.to_string())
}

#[test]
fn snapshot_comes_back_whole_or_is_refused() {
    let disk = disk();
    let bytes: Vec<u8> = (0..600_000_u32).map(|at| (at % 251) as u8).collect();
    snapshot(&disk, zxid(1, 5), &bytes);
    assert_eq!(read(&disk, zxid(1, 5), bytes.len()), Ok(bytes.clone()));
    disk.flip_bit(&path("snapshot", zxid(1, 5)), 300_000, 0);
    let error = read(&disk, zxid(1, 5), bytes.len()).unwrap_err();
    assert!(error.contains("snapshot.100000005, byte 600016: found a checksum of"), "{error}");
}

#[test]
fn half_a_snapshot_is_passed_over() {
    let disk = disk();
    snapshot(&disk, zxid(1, 5), b"whole");
    snapshot(&disk, zxid(1, 9), b"half of it");
    disk.open(&path("snapshot", zxid(1, 9))).unwrap().truncate(25).unwrap();
    Writer::create(&disk, zxid(1, 11)).unwrap();
    let mut reports = Vec::new();
    assert_eq!(snapshot::latest(&disk, &mut reports).unwrap(), Some(zxid(1, 5)));
    assert!(reports[0].contains("snapshot.100000009"), "{reports:?}");
    assert!(!disk.exists(&path("unfinished", zxid(1, 11))), "what was never finished is removed");
}

#[test]
fn old_snapshots_and_the_log_before_them_are_forgotten() {
    let (disk, mut log) = filled(8);
    for counter in [2, 5, 8] {
        snapshot(&disk, zxid(1, counter), b"nodes");
    }
    let oldest = snapshot::forget(&disk, 2).unwrap().unwrap();
    log.forget_through(oldest).unwrap();
    assert_eq!(oldest, zxid(1, 5));
    let left: Vec<String> = disk.list("version-2").unwrap();
    assert_eq!(left, ["flushed", "log.100000005", "snapshot.100000005", "snapshot.100000008"]);
}
