//! What a pass keeps, and when it runs.

use highwater_core::batch::{BatchBuilder, ControlRecord, assign, control_batch, seal, stamp};
use highwater_core::producer::Marker;
use highwater_log::disk::Loss;
use highwater_log::{LogConfig, Retention};

use super::{NoCodecs, RETENTION_MS, Replica, batch, timestamp};

const NOW: i64 = 1_000_000;

#[test]
fn latest_values_and_keyless_records_stay_with_their_offsets_and_timestamps() {
    let mut replica = Replica::with(&["a=1 b=1 =x c=1", "a=2", "c=2 a=3", "b=2"]);
    assert_eq!(replica.clean(NOW), 1);
    assert_eq!(replica.shown(), "1:b=1 2:=x 5:c=2 6:a=3 7:b=2", "the active segment supersedes nothing");
    let (headers, records) = replica.read();
    assert!(records.iter().all(|record| record.timestamp == timestamp(record.offset)));
    assert_eq!((headers[0].base_offset, headers[0].last_offset()), (0, 3));
    assert_eq!(headers[0].max_timestamp, timestamp(1));
    assert_eq!(replica.unfinished_files(), [""; 0]);
}

#[test]
fn headers_and_the_append_time_stay() {
    let mut replica = Replica::with(&[]);
    let mut builder = BatchBuilder::new(0, 0);
    builder.record(5, Some(b"a"), Some(b"1"));
    builder.record_with_headers(7, Some(b"a"), None, &[("trace", Some(b"id")), ("none", None)]);
    let mut bytes = builder.build();
    stamp(&mut bytes, 99);
    replica.append_batch(&bytes);
    replica.append("z=1");
    replica.clean(NOW);
    let read = replica.log.read(0, 2, 1).expect("read");
    let records = |bytes| highwater_core::batch::RecordBatch::parse(bytes).and_then(|batch| batch.records());
    let [before, after] = [&bytes[..], &read].map(|bytes| records(bytes).expect("valid").collect::<Vec<_>>());
    assert_eq!(after, before[1..]);
}

#[test]
fn nothing_above_the_high_watermark_supersedes() {
    let mut replica = Replica::with(&["a=1", "a=2", "a=3", "z=1"]);
    replica.step(u64::MAX, NOW, 2).expect("compacted");
    assert_eq!(replica.shown(), "1:a=2 2:a=3 3:z=1");
}

#[test]
fn tombstone_stays_until_its_horizon_which_a_restart_keeps() {
    let mut replica = Replica::with(&["a=1", "a b=1", "c=1"]);
    replica.clean(NOW);
    let header = replica.read().0[0];
    assert_eq!((header.attributes, header.base_timestamp), (0x40, NOW + RETENTION_MS));
    replica.append("d=1");
    let mut replica = Replica::open(&replica.disk, 1).expect("opened");
    replica.clean(NOW + RETENTION_MS - 1);
    assert_eq!(replica.shown(), "1:a 2:b=1 3:c=1 4:d=1");
    replica.append("e=1");
    replica.clean(NOW + RETENTION_MS);
    assert_eq!(replica.shown(), "2:b=1 3:c=1 4:d=1 5:e=1");
    assert_eq!(replica.read().1[0].timestamp, timestamp(2));
}

#[test]
fn unreadable_batch_stays_and_so_do_the_tombstones_after_it() {
    let mut replica = Replica::with(&[]);
    let mut bytes = batch(BatchBuilder::new(0, 0), 0, "a=1");
    bytes[22] |= 1;
    seal(&mut bytes);
    replica.append_batch(&bytes);
    for (records, now) in [("a", 0), ("b=1", 0), ("b=2", NOW)] {
        replica.append(records);
        replica.clean(now);
    }
    assert_eq!(replica.log.read(0, 1, 1).expect("read"), bytes);
    assert_eq!(replica.shown(), "1:a 2:b=1 3:b=2");
}

#[test]
fn last_batch_of_a_producer_and_of_a_pass_stay_empty() {
    let mut replica = Replica::with(&[]);
    for (base, records) in [(0, "a=1 a=2"), (2, "a=3 a=4")] {
        replica.append_batch(&batch(BatchBuilder::new(base, 0).producer(9, 1, base as i32), base, records));
    }
    ["a=5", "z=1"].into_iter().for_each(|records| replica.append(records));
    replica.clean(NOW);
    let mut follower = Replica::with(&[]);
    follower.append_batch(&replica.log.read(0, 6, 1).expect("read"));
    assert_eq!((follower.end(), follower.shown()), (4, String::new()));
    assert_eq!(follower.producers.state().get(9).map(|producer| producer.last_sequence()), Some(3));

    // A follower gets tombstones whose horizon has passed.
    let mut leader = Replica::with(&["a", "z=1"]);
    leader.clean(0);
    let mut follower = Replica::with(&[]);
    follower.append_batch(&leader.log.read(0, 1, 1).expect("read"));
    follower.append("z=1");
    follower.clean(NOW);
    assert_eq!(follower.read().0.iter().map(|header| header.count).collect::<Vec<_>>(), [0, 1]);
}

#[test]
fn full_map_takes_several_passes_even_inside_a_batch() {
    let mut replica = Replica::with(&["a=1 b=1 c=1 d=1 a=2 b=2 c", "d=2 a=3", "z=1"]);
    (replica.settings.map_bytes, replica.settings.min_dirty_ratio) = (2 * 36, 0.9);
    assert_eq!(replica.clean(NOW), 5);
    assert_eq!(replica.shown(), "5:b=2 6:c 7:d=2 8:a=3 9:z=1");
}

#[test]
fn committed_tombstone_expires_although_the_map_filled_within_its_batch() {
    let mut replica = Replica::new(1, 1);
    let transactional = BatchBuilder::new(0, 0).producer(7, 0, 0).transactional();
    replica.append_batch(&batch(transactional, 0, "a b=1 c=1"));
    let mut marker = Marker::new(7, 0, 0, true, 0).batch(0);
    assign(&mut marker, 3, 0).expect("assigned");
    replica.append_batch(&marker);
    replica.append("z=1");
    replica.producers.state_mut().replicated(5);
    replica.settings.map_bytes = 2 * 36;
    assert_eq!(replica.clean(NOW), 2);
    replica.append("y=1");
    replica.clean(NOW + RETENTION_MS);
    let (_, records) = replica.read();
    let kept = Vec::from_iter(records.iter().filter(|it| it.offset < 3).map(|it| it.text.as_str()));
    assert_eq!(kept, ["b=1", "c=1"]);
}

#[test]
fn dirty_ratio_and_lags_decide_when_a_pass_runs() {
    let mut replica = Replica::with(&["a=1", "b=1", "c=1", "a=2"]);
    replica.clean(NOW);
    replica.append("z=1");
    replica.settings.min_dirty_ratio = 0.25;
    assert_eq!(replica.clean(NOW), 0, "a quarter is dirty");
    replica.settings.max_lag_ms = Some(50);
    assert_eq!(replica.clean(timestamp(3) + 50), 0);
    replica.settings.min_lag_ms = 52;
    assert_eq!(replica.clean(timestamp(3) + 51), 0);
    replica.settings.min_lag_ms = 51;
    assert_eq!(replica.clean(timestamp(3) + 51), 1);
    assert_eq!(replica.shown(), "1:b=1 2:c=1 3:a=2 4:z=1");
    let mut rolls = |now| replica.log.roll_for_compaction(&replica.settings, now).expect("rolled");
    assert_eq!([50, 51, 52].map(|lag| rolls(timestamp(4) + lag)), [false, true, false]);
}

#[test]
fn small_segments_are_merged() {
    let mut replica = Replica::with(&["a=1", "b=1", "c=1", "d=1", "e=1", "f=1", "z=1"]);
    let before = replica.read();
    replica.set_segment_bytes(3 * before.0[0].size as u32);
    replica.clean(NOW);
    assert_eq!(replica.log.segment_bases().collect::<Vec<_>>(), [0, 3, 6]);
    assert_eq!(replica.read(), before);
}

#[test]
fn only_committed_transactions_supersede_and_a_marker_outlives_its_records() {
    let mut replica = Replica::with(&["a=0 b=0 c=0 d=0"]);
    let commit = || Some(ControlRecord::Commit { coordinator_epoch: 0 });
    let abort = Some(ControlRecord::Abort { coordinator_epoch: 0 });
    let steps = [(1, "a=1", None), (2, "b", None), (3, "c=1", None), (2, "", abort), (1, "", commit())];
    for (producer, records, marker) in steps.into_iter().chain([(2, "d", None), (2, "", commit())]) {
        let base = replica.end();
        let mut bytes = match marker {
            Some(marker) => control_batch(base, 0, 0, &[marker]),
            None => batch(BatchBuilder::new(base, 0), base, records),
        };
        bytes[22] |= 0x10;
        bytes[43..51].copy_from_slice(&i64::to_be_bytes(producer));
        seal(&mut bytes);
        replica.append_batch(&bytes);
    }
    replica.clean(0);
    assert_eq!(replica.shown(), "1:b=0 2:c=0 4:a=1 6:c=1 9:d");
    replica.append("z=1");
    replica.clean(NOW);
    assert_eq!(replica.shown(), "1:b=0 2:c=0 4:a=1 6:c=1 11:z=1");
    // The last pass was the first to find the marker at 7 alone. That at 10 follows its producer's last batch.
    for (now_ms, expected) in [(NOW + RETENTION_MS - 1, &[7, 8, 10][..]), (NOW + RETENTION_MS, &[8, 10])] {
        replica.append("z=1");
        replica.clean(now_ms);
        let markers = replica.read().0.into_iter().filter(|header| header.is_control());
        assert_eq!(markers.map(|header| header.base_offset).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn checkpoint_is_kept_lowered_by_a_truncation_and_dropped_with_the_log() {
    let mut replica = Replica::with(&["a=1", "b=1", "c=1", "z=1"]);
    replica.clean(NOW);
    replica.checkpoint().expect("written");
    let file = |replica: &Replica| replica.disk.files()["cleaner-offset-checkpoint"].clone();
    assert_eq!(file(&replica), b"0\n1\nt 0 3\n");
    replica.disk.crash(Loss::Everything);
    let mut replica = Replica::open(&replica.disk, 1).expect("opened");
    assert_eq!(replica.clean(NOW), 0);
    replica.log.truncate(2).expect("cut");
    assert_eq!(file(&replica), b"0\n1\nt 0 1\n");
    replica.directory.remove(&["t-0"]).expect("removed");
    assert_eq!(file(&replica), b"0\n0\n");
}

#[test]
fn retention_passes_emptied_segments_and_may_come_during_a_pass() {
    for steps in 0..20 {
        let mut replica = Replica::with(&["a=1", "b=1", "a=2", "c=1", "c=2", "z=1"]);
        replica.step(steps, NOW, 6).expect("compacted");
        let retention = Retention { bytes: None, ms: Some(0) };
        replica.log.set_config(LogConfig { retention, ..replica.log.config().clone() });
        replica.log.retain(timestamp(0) + 1, 3).expect("retained");
        while !replica.log.compact(replica.producers.state(), &NoCodecs).expect("compacted").is_done {}
        replica.clean(NOW);
        assert_eq!((replica.shown().as_str(), replica.unfinished_files().len()), ("4:c=2 5:z=1", 0));
    }
}

#[test]
fn steps_are_bounded() {
    let mut replica = Replica::new(1, 1 << 20);
    let record = format!("a={}", "x".repeat(100_000));
    (0..11).for_each(|_| replica.append(&record));
    assert!(replica.log.begin_compaction(&replica.settings, NOW, 11).expect("begun"));
    let step = || replica.log.compact(replica.producers.state(), &NoCodecs).ok().filter(|step| !step.is_done);
    let largest = std::iter::from_fn(step).map(|step| step.bytes).max();
    assert!(largest.is_some_and(|bytes| bytes <= 512 << 10), "{largest:?}");
    assert_eq!(replica.read().1.len(), 2);
}

#[test]
fn tombstone_that_is_still_in_the_log_can_be_kept_at_any_step_of_a_pass() {
    for steps in 0.. {
        let mut replica = Replica::with(&["a=1", "a b=1", "c=1"]);
        replica.clean(NOW);
        replica.append("d=1");
        let (later, end) = (NOW + RETENTION_MS, replica.end());
        replica.step(steps, later, end).expect("compacted");
        if !replica.shown().starts_with("1:a") {
            assert!(steps > 2);
            break;
        }
        while replica.log.begin_compaction(&replica.settings, later, end).expect("begun") {
            replica.log.keep_tombstones().expect("kept");
            replica.log.compact(replica.producers.state(), &super::NoCodecs).expect("compacted");
        }
        assert_eq!(replica.shown(), "1:a 2:b=1 3:c=1 4:d=1", "after {steps} steps");
    }
}
