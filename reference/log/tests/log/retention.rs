//! Retention of the last segment, and of batches without a maximum timestamp.

use std::time::UNIX_EPOCH;

use highwater_core::batch::seal;
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_log::{LogConfig, Retention};

use crate::support::{Directory, batch, open, small};

#[test]
fn last_segment_expires_once_it_is_committed_and_offsets_go_on() {
    for retention in [Retention { bytes: Some(0), ms: None }, Retention { bytes: None, ms: Some(1) }] {
        let disk = SimulatedDisk::new(1);
        let (mut log, _) = open(&disk, LogConfig { retention, ..small() });
        log.append(&batch(0, 4, 3, 1)).expect("appended");
        assert!(!log.retain(9_000, 2).expect("retained"));
        assert!(log.retain(9_000, 3).expect("retained"));
        assert!(!log.retain(9_000, 3).expect("retained"), "an empty segment stays");
        disk.crash(Loss::Everything);
        let (mut log, _) = open(&disk, small());
        assert_eq!((log.view().start(), log.size(), log.view().last_epoch()), (3, 0, 4));
        log.append(&batch(3, 4, 1, 1)).expect("appended");
    }
}

#[test]
fn last_segment_is_removed_when_all_its_records_were_deleted() {
    let (mut log, _) = open(&SimulatedDisk::new(1), small());
    log.append(&batch(0, 0, 3, 1)).expect("appended");
    log.forget_before(3).expect("forgotten");
    log.retain(0, 3).expect("retained");
    assert_eq!(log.size(), 0);
}

#[test]
fn stored_batch_without_a_maximum_timestamp_is_found_and_expires_with_its_file() {
    const HOUR: i64 = 3_600_000;
    let directory = Directory::new();
    let retention = Retention { bytes: None, ms: Some(HOUR as u64) };
    let (mut log, _) = open(&directory.disk(), LogConfig { retention, ..small() });
    let mut bytes = batch(0, 0, 3, 1);
    bytes[35..43].fill(0xff);
    seal(&mut bytes);
    log.append(&bytes).expect("appended");
    assert_eq!(log.offset_for_timestamp(1_001).expect("searched").map(|found| found.offset), Some(1));
    let now = UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as i64;
    assert!(!log.retain(now, 3).expect("retained"));
    assert!(log.retain(now + 2 * HOUR, 3).expect("retained"));
}
