//! The broker's disk threads, which sync a segment while the node appends, rolls and truncates.

use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_log::{Flushed, Log};
use loom::thread::{self, JoinHandle};

use crate::{TWO_BATCHES, batch, explore, log_on, open};

fn begin_flush(log: &mut Log<SimulatedDisk>) -> JoinHandle<Flushed> {
    let flusher = log.flusher().expect("the log is sound").expect("something is not flushed");
    thread::spawn(move || flusher.flush())
}

fn end_flush(log: &mut Log<SimulatedDisk>, flush: JoinHandle<Flushed>) -> i64 {
    log.flushed(flush.join().expect("joined")).expect("flushed")
}

/// Cuts the power, and checks that every record below the flush point is still there.
fn assert_durable(disk: &SimulatedDisk, log: Log<SimulatedDisk>) {
    let (start, flushed) = (log.view().start(), log.view().flushed());
    let records = |log: &Log<SimulatedDisk>| -> Vec<_> {
        (start..flushed).map(|offset| log.read(offset, offset + 1, 1000).ok()).collect()
    };
    let after_crash = disk.snapshot();
    after_crash.crash(Loss::Everything);
    assert_eq!(records(&open(&after_crash, TWO_BATCHES)), records(&log), "flushed up to {flushed}");
}

#[test]
fn flush_beside_appends_and_a_roll_reports_only_what_is_durable() {
    explore(|| {
        let disk = SimulatedDisk::new(1);
        let mut log = log_on(&disk, TWO_BATCHES);
        let flush = begin_flush(&mut log);
        for base in 1..3 {
            log.append(&batch(base, 1)).expect("appended");
        }
        assert!(end_flush(&mut log, flush) >= 1);
        assert_durable(&disk, log);
    });
}

#[test]
fn flush_beside_a_truncation_does_not_cover_the_records_that_replace_its_own() {
    explore(|| {
        let disk = SimulatedDisk::new(1);
        let mut log = log_on(&disk, TWO_BATCHES);
        log.append(&batch(1, 1)).expect("appended");
        let flush = begin_flush(&mut log);
        log.truncate(1).expect("truncated");
        log.append(&batch(1, 2)).expect("appended");
        assert!(end_flush(&mut log, flush) >= 1);
        assert_durable(&disk, log);
    });
}

#[test]
fn flush_of_a_segment_that_retention_removes_does_not_fail_the_log() {
    explore(|| {
        let disk = SimulatedDisk::new(1);
        let mut log = log_on(&disk, TWO_BATCHES);
        let flush = begin_flush(&mut log);
        for base in 1..3 {
            log.append(&batch(base, 1)).expect("appended");
        }
        log.forget_before(2).expect("the first segment is removed");
        end_flush(&mut log, flush);
        assert_eq!(log.flush().expect("flushed"), 3);
        assert_durable(&disk, log);
    });
}

#[test]
fn flushes_that_end_out_of_order_do_not_lower_the_flush_point() {
    explore(|| {
        let disk = SimulatedDisk::new(1);
        let mut log = log_on(&disk, TWO_BATCHES);
        let first = begin_flush(&mut log);
        log.append(&batch(1, 1)).expect("appended");
        let second = begin_flush(&mut log);
        assert_eq!(end_flush(&mut log, second), 2);
        assert_eq!(end_flush(&mut log, first), 2);
        assert_durable(&disk, log);
    });
}
