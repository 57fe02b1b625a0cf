//! Background flushes, logs that are not durable yet, and deferred syncs.

use highwater_core::Uuid;
use highwater_log::disk::{Disk, File, Loss, SimulatedDisk};
use highwater_log::files::{epochs, partition_metadata};
use highwater_log::{Log, LogConfig, Recorded};

use crate::support::{self, data_directory, open};

fn batch(base: i64, count: usize, epoch: i32) -> Vec<u8> {
    support::batch(base, epoch, count, 10)
}

/// A log that was just created, and its disk.
fn empty() -> (SimulatedDisk, Log<SimulatedDisk>) {
    let disk = SimulatedDisk::new(1);
    disk.create_directory("topic-0").expect("made");
    partition_metadata::save(&disk, "topic-0", Uuid(7)).expect("saved");
    let log = Log::create(&disk, "topic-0", LogConfig::default()).expect("created");
    (disk, log)
}

/// The same, with two records that are not flushed.
fn unflushed() -> (SimulatedDisk, Log<SimulatedDisk>) {
    let (disk, mut log) = empty();
    log.append(&batch(0, 2, 0)).expect("appended");
    (disk, log)
}

#[test]
fn flusher_claims_what_there_was_when_it_was_made() {
    let (_, mut log) = unflushed();
    let flusher = log.flusher().expect("sound").expect("something to flush");
    log.append(&batch(2, 2, 0)).expect("appended");
    assert_eq!(log.flushed(flusher.flush()).expect("flushed"), 2);
    assert_eq!((log.view().flushed(), log.view().end()), (2, 4));
}

#[test]
fn flusher_claims_nothing_after_a_truncation() {
    let (_, mut log) = unflushed();
    log.append(&batch(2, 2, 0)).expect("appended");
    let flusher = log.flusher().expect("sound").expect("something to flush");
    let flushed = flusher.flush();
    log.truncate(2).expect("truncated");
    // Unflushed records take the place of the truncated ones.
    log.append(&batch(2, 2, 1)).expect("appended");
    assert_eq!(log.flushed(flushed).expect("taken"), 2);
}

#[test]
fn flusher_claims_nothing_in_another_log() {
    let ((_, mut deleted), (_, mut log)) = (unflushed(), unflushed());
    let flusher = deleted.flusher().expect("sound").expect("something to flush");
    assert_eq!(log.flushed(flusher.flush()).expect("taken"), 0);
}

#[test]
fn flusher_of_a_segment_that_ended_claims_no_more_than_that() {
    let (_, mut log) = unflushed();
    let flusher = log.flusher().expect("sound").expect("something to flush");
    log.set_config(LogConfig { segment_bytes: 14, ..LogConfig::default() });
    log.append(&batch(2, 2, 0)).expect("appended");
    assert_eq!(log.segment_bases().collect::<Vec<_>>(), [0, 2]);
    assert_eq!(log.flushed(flusher.flush()).expect("flushed"), 2);
}

#[test]
fn log_that_was_never_flushed_may_be_gone_after_a_crash() {
    let (disk, log) = unflushed();
    drop(log);
    disk.crash(Loss::Everything);
    assert!(disk.list("topic-0").is_err());
}

#[test]
fn log_that_was_flushed_is_there_after_a_crash_and_so_is_whose_it_is() {
    for off_step in [false, true] {
        let (disk, mut log) = unflushed();
        if off_step {
            let flusher = log.flusher().expect("sound").expect("something to flush");
            log.flushed(flusher.flush()).expect("flushed");
        } else {
            log.flush().expect("flushed");
        }
        drop(log);
        disk.crash(Loss::Everything);
        assert_eq!(partition_metadata::load(&disk, "topic-0").expect("sound"), Some(Uuid(7)));
        assert_eq!(open(&disk, LogConfig::default()).0.view().end(), 2);
    }
}

#[test]
fn file_of_a_topics_id_that_a_crash_tore_counts_as_missing_and_other_damage_is_refused() {
    let disk = SimulatedDisk::new(1);
    disk.create_directory("topic-0").expect("made");
    let whole = partition_metadata::encode(Uuid(7));
    let write = |bytes: &[u8]| {
        support::write(&disk, "topic-0/partition.metadata", bytes);
        partition_metadata::load(&disk, "topic-0")
    };
    for length in 0..whole.len() {
        let torn = [&whole[..length], &[0; 8]].concat();
        assert!(matches!(write(&whole[..length]), Ok(None)), "{length} bytes of it");
        assert!(matches!(write(&torn), Ok(None)), "{length} bytes of it, then zeros");
    }
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        // A flip gives either another topic's id or damage, never a torn file.
        assert!(!matches!(write(&flipped), Ok(None)), "byte {at} flipped");
    }
    assert!(matches!(write(&whole), Ok(Some(Uuid(7)))));
}

#[test]
fn what_a_process_left_in_the_page_cache_counts_as_not_flushed_where_that_is_wanted() {
    let (disk, mut log) = unflushed();
    log.flush().expect("flushed");
    log.append(&batch(2, 2, 0)).expect("appended");
    drop(log);
    disk.crash(Loss::Nothing);
    let recorded = Recorded { recovery_point: 2, leaves_unflushed: true, ..Recorded::default() };
    let syncs = disk.operations().syncs;
    let (mut log, _) = Log::open(&disk, "topic-0", LogConfig::default(), recorded).expect("opened");
    assert_eq!((log.view().flushed(), log.view().end()), (2, 4));
    assert_eq!(disk.operations().syncs, syncs, "nothing is synced for it");
    assert_eq!(log.flush().expect("flushed"), 4);
    drop(log);
    disk.crash(Loss::Everything);
    assert_eq!(open(&disk, LogConfig::default()).0.view().end(), 4);
}

#[test]
fn syncs_that_are_put_off_are_done_at_the_end_of_the_deferral() {
    let (disk, mut log) = unflushed();
    let syncs = disk.operations().syncs;
    disk.begin_deferral();
    log.close_files().expect("closed");
    assert_eq!(disk.operations().syncs, syncs);
    disk.end_deferral().expect("synced");
    assert_eq!(disk.operations().syncs, syncs + 1);
    drop(log);
    disk.crash(Loss::Everything);
    let (log, recovery) =
        Log::open(&disk, "topic-0", LogConfig::default(), support::clean()).expect("opened");
    assert_eq!((log.view().end(), recovery.scanned_bytes), (2, 0));
}

#[test]
fn segment_ends_when_an_index_is_full() {
    let (_, mut log) = empty();
    // Room for two time index entries, one of which is the final one.
    log.set_config(LogConfig { index_interval_bytes: 0, index_bytes_max: 24, ..LogConfig::default() });
    for base in 0..20 {
        log.append(&batch(base, 1, 0)).expect("appended");
    }
    assert!(log.segment_bases().count() > 5, "{:?}", log.segment_bases().collect::<Vec<_>>());
    log.set_config(LogConfig { index_interval_bytes: 0, ..LogConfig::default() });
    let before = log.segment_bases().count();
    for base in 20..40 {
        log.append(&batch(base, 1, 0)).expect("appended");
    }
    assert_eq!(log.segment_bases().count(), before);
}

#[test]
fn bytes_between_offsets_are_those_of_whole_batches_over_all_segments() {
    let (_, mut log) = empty();
    let size = batch(0, 2, 0).len() as u64;
    for (index, base) in [0, 2, 4, 6].into_iter().enumerate() {
        let segment_bytes = if index == 2 { 14 } else { 1 << 20 };
        log.set_config(LogConfig { segment_bytes, ..LogConfig::default() });
        log.append(&batch(base, 2, 0)).expect("appended");
    }
    assert_eq!(log.segment_bases().collect::<Vec<_>>(), [0, 4]);
    let between = |from, to| log.bytes_between(from, to).expect("sound");
    assert_eq!(between(0, 8), 4 * size);
    assert_eq!(between(3, 8), 3 * size);
    assert_eq!(between(3, 5), size);
    assert_eq!(between(4, 4), 0);
    assert_eq!(between(8, 8), 0);
}

#[test]
fn directory_of_a_replica_is_made_once() {
    let mut directory = data_directory(&SimulatedDisk::new(1));
    assert!(directory.create("topic", 0, Uuid(7)).expect("made"));
    assert!(!directory.create("topic", 0, Uuid(7)).expect("there"));
    assert!(directory.create("topic", 0, Uuid(8)).is_err());
    directory.remove(&["topic-0"]).expect("removed");
    assert!(directory.create("topic", 0, Uuid(8)).expect("made"));
}

#[test]
fn epoch_of_an_interrupted_roll_survives_a_second_kill() {
    let config = LogConfig { segment_bytes: 2 * batch(0, 1, 0).len() as u32, ..LogConfig::default() };
    let disk = empty().0;
    let reopen = |recovery_point| {
        disk.crash(Loss::Nothing);
        let recorded = Recorded { recovery_point, leaves_unflushed: true, ..Recorded::default() };
        Log::open(&disk, "topic-0", config.clone(), recorded).expect("opened").0
    };
    let mut log = reopen(0);
    log.append(&batch(0, 1, 0)).expect("appended");
    log.flush().expect("flushed");
    let before = epochs::encode(log.view().epochs());
    for offset in [1, 2] {
        log.append(&batch(offset, 1, 1)).expect("appended");
    }
    drop(log);
    // A queued disk may not have replaced the checkpoint yet.
    disk.create("topic-0/leader-epoch-checkpoint")
        .and_then(|file| file.write_at(0, &before))
        .expect("written");

    let flushed = reopen(1).view().flushed();
    assert_eq!(flushed, 2);
    assert_eq!(reopen(flushed).view().end_of(0).end, 1);
}
