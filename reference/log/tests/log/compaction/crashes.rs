//! Crashes, a full disk and damage during a pass.

use highwater_core::batch::BatchBuilder;
use highwater_log::LogError;
use highwater_log::disk::{Disk, Failure, Loss, Operation, SimulatedDisk};

use super::{RETENTION_MS, Replica, Written, batch, table};
use crate::support::write;

const SEGMENT_BYTES: u32 = 250;

/// A log whose next pass merges segments, empties some, removes expired tombstones and gives others their horizon.
fn dirty() -> (SimulatedDisk, Vec<Written>) {
    let mut replica = Replica::with(&["a=1 k=1", "b=1", "b", "c=1 =x"]);
    replica.clean(0);
    ["a=2", "d=1", "c d=2", "a=3", "e=1", "e=2", "z=1"]
        .into_iter()
        .for_each(|records| replica.append(records));
    replica.log.flush().expect("flushed");
    replica.checkpoint().expect("written");
    (replica.disk.clone(), replica.read().1)
}

fn pass(replica: &mut Replica) -> Result<(), LogError> {
    replica.step(u64::MAX, RETENTION_MS, replica.end())?;
    replica.checkpoint()
}

/// Opens the log, checks that all latest values survived, and compacts it fully.
fn assert_recovers(disk: &SimulatedDisk, before: &[Written], what: &str) {
    let mut replica = Replica::open(disk, SEGMENT_BYTES).unwrap_or_else(|error| panic!("{what}: {error}"));
    let records = replica.read().1;
    assert!(records.iter().all(|record| before.contains(record)), "{what}");
    assert_eq!((table(&records), replica.unfinished_files().len()), (table(before), 0), "{what}");
    pass(&mut replica).expect("compacted");
    assert_eq!(replica.shown(), "1:k=1 5:=x 8:c 9:d=2 10:a=3 12:e=2 13:z=1", "{what}");
}

#[test]
fn crash_at_any_operation_of_a_pass_or_of_its_recovery_loses_nothing() {
    let (disk, before) = dirty();
    for operations in 0.. {
        let mut replica = Replica::open(&disk.snapshot(), SEGMENT_BYTES).expect("opened");
        replica.disk.cut_power_after(operations);
        let finished = pass(&mut replica).is_ok();
        for loss in [Loss::Nothing, Loss::Everything, Loss::Any] {
            let disk = replica.disk.snapshot();
            disk.crash(loss);
            let what = format!("{loss:?} after {operations}");
            let has_swap = disk.exists("t-0/00000000000000000000.log.swap");
            for again in (0..).take_while(|_| has_swap && loss == Loss::Everything && operations % 4 == 0) {
                let disk = disk.snapshot();
                disk.cut_power_after(again);
                if Replica::open(&disk, SEGMENT_BYTES).is_ok() {
                    break;
                }
                disk.crash(Loss::Any);
                assert_recovers(&disk, &before, &format!("{what}, and after {again} of the recovery"));
            }
            assert_recovers(&disk, &before, &what);
        }
        if finished {
            return assert!(operations > 50, "{operations}");
        }
    }
}

#[test]
fn full_disk_ends_the_pass_and_leaves_the_log_usable() {
    let (disk, before) = dirty();
    for room in [0, 40, 90] {
        let mut replica = Replica::open(&disk.snapshot(), SEGMENT_BYTES).expect("opened");
        replica.disk.set_capacity(replica.disk.used() + room);
        let error = pass(&mut replica).expect_err("no room").to_string();
        assert!(error.contains(".cleaned: could not write it: no storage space"), "{error}");
        replica.log.cancel_compaction().expect("the log is usable");
        assert_eq!((table(&replica.read().1), replica.unfinished_files().len()), (table(&before), 0));
        replica.disk.set_capacity(u64::MAX);
        pass(&mut replica).expect("compacted");
        assert_recovers(&replica.disk, &before, "a full disk");
    }
}

#[test]
fn one_failed_operation_loses_nothing() {
    let (disk, before) = dirty();
    for (operation, after) in (0..20).flat_map(|after| [(Operation::Name, after), (Operation::Sync, after)]) {
        let mut replica = Replica::open(&disk.snapshot(), SEGMENT_BYTES).expect("opened");
        replica.disk.fail(Failure { operation, path: "t-0".to_owned(), after, times: 1 });
        assert!(pass(&mut replica).is_err());
        let again = pass(&mut replica);
        assert!(matches!(again, Ok(()) | Err(LogError::Poisoned { .. })), "{again:?}");
        replica.disk.crash(Loss::Any);
        assert_recovers(&replica.disk, &before, &format!("{operation:?} after {after}"));
    }
}

#[test]
fn damaged_batch_ends_the_pass_and_is_not_rewritten() {
    let mut replica = Replica::with(&["a=1 b=1", "a=2", "z=1"]);
    replica.disk.flip_bit("t-0/00000000000000000000.log", 70, 0);
    let before = replica.disk.files();
    let error = pass(&mut replica).expect_err("damaged").to_string();
    assert!(error.starts_with("t-0: found") && error.contains("offset 0"), "{error}");
    assert_eq!(replica.disk.files(), before);
}

#[test]
fn swap_that_kafka_left_is_completed_unless_it_is_uncommitted_or_damaged() {
    let mut cleaned = Replica::with(&["a=1", "a=2", "z=1"]);
    let old = cleaned.disk.snapshot();
    cleaned.set_segment_bytes(1000);
    cleaned.clean(0);
    let first = "t-0/00000000000000000000";
    let new = cleaned.disk.files()[&format!("{first}.log")].clone();
    let open = |log: &[u8], other: &str| {
        let disk = old.snapshot();
        write(&disk, &format!("{first}.log.swap"), log);
        disk.create(&format!("{first}{other}")).expect("made");
        let shown = Replica::open(&disk, 1000).map(|replica| replica.shown());
        (shown.map_err(|error| error.to_string()), disk.exists(&format!("{first}.txnindex")))
    };
    assert_eq!(open(&new, ".txnindex.swap"), (Ok("1:a=2 2:z=1".to_owned()), true));
    assert_eq!(open(&new, ".index.cleaned"), (Ok("0:a=1 1:a=2 2:z=1".to_owned()), false));
    assert!(
        open(&new[..new.len() - 1], ".index.swap").0.is_err_and(|error| error.contains(".log.swap, byte 0"))
    );
}

#[test]
fn recovery_point_inside_a_new_gap_is_not_taken_for_damage() {
    for (end, shown) in [(3, "1:a=2 2:z=1"), (2, "1:a=2")] {
        let mut replica = Replica::new(1, 1000);
        replica.append("a=1");
        replica.log.flush().and_then(|_| replica.checkpoint()).expect("written");
        replica.append("a=2");
        replica.set_segment_bytes(1);
        replica.append("z=1");
        replica.clean(0);
        replica.log.truncate(end).expect("cut");
        replica.disk.crash(Loss::Nothing);
        assert_eq!(Replica::open(&replica.disk, 1).expect("opened").shown(), shown);
    }
}

#[test]
fn epoch_that_began_with_a_removed_batch_survives_a_rebuilt_index() {
    let mut replica = Replica::new(1, 1000);
    for (base, records) in (0..).zip(["b=1", "a=1", "a=2", "z=1"]) {
        replica.set_segment_bytes(if base < 2 { 1000 } else { 1 });
        replica.append_batch(&batch(BatchBuilder::new(base, base.min(1) as i32), base, records));
    }
    pass(&mut replica).expect("compacted");
    replica.disk.remove("t-0/00000000000000000000.index").expect("removed");
    let replica = Replica::open(&replica.disk, 1).expect("opened");
    assert_eq!(replica.log.view().epochs().epoch_at(2), Some(1));
}

/// Otherwise a reader below the log's end would find no batch, and wait for ever.
#[test]
fn follower_that_crashes_as_it_rolls_across_a_gap_ends_with_a_batch() {
    let mut replica = Replica::with(&["a=1"]);
    replica.log.flush().expect("flushed");
    for operations in 0.. {
        let mut replica = Replica::open(&replica.disk.snapshot(), 1).expect("opened");
        replica.disk.cut_power_after(operations);
        let finished = replica.log.append_replicated(&batch(BatchBuilder::new(5, 0), 5, "b=1")).is_ok();
        for loss in [Loss::Nothing, Loss::Everything] {
            let disk = replica.disk.snapshot();
            disk.crash(loss);
            let recovered = Replica::open(&disk, 1).expect("recovered");
            let found = (recovered.end(), recovered.shown());
            assert!(
                matches!((found.0, found.1.as_str()), (1, "0:a=1") | (6, "0:a=1 5:b=1")),
                "{loss:?} after {operations}: {found:?}"
            );
        }
        if finished {
            break;
        }
    }
}
