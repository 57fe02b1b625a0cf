//! What Kafka leaves in a data directory: gaps in offsets, old formats, directories that are not served.

use highwater_core::{Offset, Uuid};
use highwater_log::disk::{Disk, Loss, RealDisk, SimulatedDisk};
use highwater_log::{Log, LogError, METADATA, Recorded};

use crate::support::{self, Directory, all, batch, data_directory, open, reopen, shape, small};

fn write(disk: &impl Disk, directory: &str, base: Offset, bytes: &[u8]) {
    disk.create_directory(directory).expect("made");
    support::write(disk, &format!("{directory}/{base:020}.log"), bytes);
}

/// Batches of two records at these offsets, with a new leader epoch every ten offsets.
fn at(bases: &[Offset]) -> Vec<u8> {
    bases.iter().flat_map(|base| batch(*base, (base / 10) as i32, 2, 5)).collect()
}

#[test]
fn gaps_before_between_and_inside_segments_lose_nothing() {
    let disk = SimulatedDisk::new(1);
    write(&disk, "topic-0", 0, &at(&[3, 12]));
    write(&disk, "topic-0", 20, &at(&[21, 23, 40, 50]));
    disk.create("topic-0/00000000000000000000.log.cleaned").expect("made");
    let bases = [3, 12, 21, 23, 40, 50];
    for (clean, recovery_point) in [(false, 0), (true, 52), (false, 52)] {
        let recorded = Recorded { clean, recovery_point, ..Recorded::default() };
        let (mut log, recovery) = reopen(&disk, recorded).expect("opened");
        assert_eq!((recovery.cut, log.view().start(), all(&log)), (None, 0, at(&bases)));
        for from in 0..52 {
            let read = log.read(from, Offset::MAX, 1).expect("read");
            assert_eq!(Some(shape(&read)[0].0), bases.into_iter().find(|base| base + 2 > from));
            #[expect(deprecated)]
            let reader = log.reader();
            assert_eq!(reader.read(from, Offset::MAX, 1).expect("read"), read);
        }
        log.close().expect("closed");
    }
}

#[test]
fn damaged_base_offset_is_not_taken_for_a_gap() {
    for (byte, bit) in (0..8).flat_map(|byte| (0..8).map(move |bit| (byte, bit))) {
        let disk = SimulatedDisk::new(1);
        let mut bytes = at(&[0, 2, 4]);
        bytes[at(&[0]).len() + byte] ^= 1 << bit;
        write(&disk, "topic-0", 0, &bytes);
        assert_eq!(all(&open(&disk, small()).0), at(&[0]), "byte {byte}, bit {bit}");
    }
}

#[test]
fn damaged_base_offset_of_the_last_flushed_batch_is_refused() {
    for (bases, clean) in [(&[0][..], true), (&[0, 2, 4], true), (&[0, 2, 4], false)] {
        for bit in 0..64 {
            let disk = SimulatedDisk::new(1);
            write(&disk, "topic-0", 0, &at(bases));
            open(&disk, small()).0.close().expect("closed");
            let last = at(&bases[1..]).len() as u64;
            disk.flip_bit("topic-0/00000000000000000000.log", last + u64::from(bit / 8), bit % 8);
            let recorded =
                Recorded { clean, recovery_point: 2 * bases.len() as Offset, ..Recorded::default() };
            let opened = reopen(&disk, recorded);
            assert!(matches!(opened, Err(LogError::Damaged(_))), "{bases:?}, clean {clean}, bit {bit}");
        }
    }
}

#[test]
fn metadata_log_has_no_gaps() {
    let disk = SimulatedDisk::new(1);
    write(&disk, METADATA, 0, &at(&[0, 5]));
    let (log, _) = Log::open(&disk, METADATA, small(), Recorded::default()).expect("opened");
    assert_eq!(log.view().end(), 2);
}

#[test]
fn intact_records_of_an_old_kafka_are_refused_and_not_cut() {
    // Format 0: magic, attributes, no key, a value of one byte.
    let body = [0, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 1, b'x'];
    let sum = crc::Crc::<u32>::new(&crc::CRC_32_ISO_HDLC).checksum(&body);
    let message = [&[0; 8][..], &15_u32.to_be_bytes(), &sum.to_be_bytes(), &body].concat();
    for bytes in [message, batch(0, -1, 1, 1)] {
        let disk = SimulatedDisk::new(1);
        write(&disk, "topic-0", 0, &bytes);
        let before = disk.files();
        let opened = reopen(&disk, Recorded::default());
        assert!(matches!(opened, Err(LogError::Damaged(_))));
        assert_eq!(disk.files(), before);
    }
}

#[test]
fn directories_that_are_not_served_are_left_alone() {
    let disk = SimulatedDisk::new(1);
    data_directory(&disk);
    for name in ["t-0.1f-stray", "t-0.1f-future", "t-0.1f-delete", "remote-log-index-cache", ".snapshot"] {
        write(&disk, name, 0, &at(&[0]));
    }
    let mut directory = data_directory(&disk);
    for topic in [".hidden", "t-stray"] {
        directory.create(topic, 0, Uuid(7)).expect("made");
    }
    let found: Vec<String> =
        directory.partitions().expect("listed").iter().map(|found| found.name()).collect();
    assert_eq!(found, [".hidden-0", "t-stray-0"]);
}

#[test]
fn replicated_log_may_start_inside_a_batch_and_skip_any_distance() {
    let disk = SimulatedDisk::new(1);
    let recorded = Recorded { start: 1, ..Recorded::default() };
    let (mut log, _) = reopen(&disk, recorded).expect("opened");
    let bytes = at(&[0, 15, 1 << 32]);
    log.append_replicated(&bytes).expect("appended");
    assert!(log.append_replicated(&at(&[(1 << 32) + 1])).is_err(), "an overlap");
    log.flush().expect("flushed");
    disk.crash(Loss::Everything);
    let (mut log, _) = reopen(&disk, recorded).expect("opened");
    assert_eq!((log.view().start(), all(&log)), (1, bytes));
    assert_eq!(log.truncate(7).expect("cut in a gap"), 7);
    // An empty batch marks the end.
    assert_eq!(shape(&log.read(1, 7, 1 << 20).expect("read")), [(0, 0, 2), (6, 0, 0)]);
    disk.crash(Loss::Everything);
    assert_eq!(reopen(&disk, recorded).expect("opened").0.view().end(), 7);
}

#[test]
#[cfg(target_os = "linux")]
fn log_may_have_more_segments_than_descriptors() {
    let directory = Directory::new();
    let (mut log, _) = open(&RealDisk::open_with_descriptors(&directory.0, 2).expect("opened"), small());
    let bytes: Vec<u8> = (0..6).flat_map(|base| batch(base, 0, 1, 900)).collect();
    log.append(&bytes).expect("appended");
    assert_eq!((log.segment_bases().count(), all(&log)), (6, bytes));
    let home = directory.0.join("topic-0").canonicalize().expect("there");
    let held = std::fs::read_dir("/proc/self/fd").expect("listed").flatten();
    assert_eq!(held.flat_map(|fd| fd.path().read_link()).filter(|path| path.starts_with(&home)).count(), 2);
    let flusher = log.flusher().expect("sound").expect("something to flush");
    log.truncate(3).expect("cut");
    assert_eq!(log.flushed(flusher.flush()).expect("a removed segment needs no flush"), 3);
}

#[test]
fn start_after_a_clean_stop_syncs_nothing() {
    let disk = SimulatedDisk::new(1);
    let (mut log, _) = open(&disk, small());
    log.append(&(0..6).flat_map(|base| batch(base, 0, 1, 900)).collect::<Vec<_>>()).expect("appended");
    log.close().expect("closed");
    let before = disk.operations().syncs;
    let recorded = Recorded { clean: true, recovery_point: 6, ..Recorded::default() };
    assert_eq!(reopen(&disk, recorded).expect("opened").0.segment_bases().count(), 6);
    assert_eq!(disk.operations().syncs, before);
}

#[test]
fn transaction_index_goes_with_its_segment_and_other_files_stay() {
    let disk = SimulatedDisk::new(1);
    let index = |base: Offset| format!("topic-0/{base:020}.txnindex");
    for base in [2, 4] {
        write(&disk, "topic-0", base, &at(&[base]));
    }
    for path in [index(0), index(2), index(4), "topic-0/notes.tmp".to_owned()] {
        disk.create(&path).expect("made");
    }
    let (mut log, _) = open(&disk, small());
    assert_eq!([0, 2, 4].map(|base| disk.exists(&index(base))), [false, true, true]);
    log.forget_before(4).expect("forgotten");
    assert_eq!([2, 4].map(|base| disk.exists(&index(base))), [false, true]);
    assert!(disk.exists("topic-0/notes.tmp"));
}

#[test]
fn meta_properties_of_a_broker_on_zookeeper_is_read_and_written_in_version_0() {
    use highwater_log::files::meta_properties::{NAME, is_of_zookeeper, load, save_for_zookeeper};
    let (disk, text) = (SimulatedDisk::new(1), "#\ncluster.id=c\nbroker.id=7\nversion=0\n");
    support::write(&disk, NAME, text.as_bytes());
    let found = load(&disk).expect("read").expect("there");
    assert_eq!((found.node_id.0, is_of_zookeeper(&disk).expect("read")), (7, true));
    save_for_zookeeper(&disk, &found).expect("written");
    assert_eq!(disk.files()[NAME], text.as_bytes());
}

#[test]
fn quorum_state_stays_in_version_0_and_keeps_the_whole_vote() {
    use highwater_core::NodeId;
    use highwater_core::quorum::{ElectionState, ReplicaKey};
    use highwater_log::files::quorum_state::{NAME, encode_version_0, load, save};
    let disk = SimulatedDisk::new(1);
    support::write(&disk, NAME, &encode_version_0(&ElectionState::default(), &[NodeId(1)]));
    let voted = Some(ReplicaKey { id: NodeId(1), directory: Uuid(200) });
    let state = ElectionState { epoch: 2, leader: None, voted };
    save(&disk, "", &state).expect("saved");
    assert!(disk.files()[NAME].ends_with(br#""currentVoters":[],"data_version":0}"#));
    assert_eq!(load(&disk, "").expect("read"), Some(state));
}
