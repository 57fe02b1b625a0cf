//! Reads that run on another thread than the log's.

use highwater_core::batch::BatchBuilder;
use highwater_core::{EpochEnd, Offset, Rng};
use highwater_log::disk::{Disk, QueuedDisk, SimulatedDisk};
use highwater_log::{Log, LogConfig, LogProducers, LogRead, ReadState};

use crate::support::{Directory, batch, open};

fn queued<D: Disk>(inner: D, config: LogConfig) -> (QueuedDisk<D>, Log<QueuedDisk<D>>) {
    let disk = QueuedDisk::new(inner);
    let log = open(&disk, config).0;
    disk.start();
    disk.queue_reads();
    (disk, log)
}

fn done<D: Disk, T: Clone>(disk: &QueuedDisk<D>, log: &Log<QueuedDisk<D>>, read: &LogRead<T>) -> T {
    assert!(matches!(read.state(log), Ok(ReadState::Running)));
    disk.read().expect("a queued read").run();
    match read.state(log) {
        Ok(ReadState::Done(result)) => result.clone(),
        _ => panic!("no result"),
    }
}

/// Appends 60 batches of three producers, some of them after gaps.
fn fill<D: Disk>(log: &mut Log<D>, seed: u64) -> LogProducers {
    let (mut rng, mut producers) = (Rng::new(seed), LogProducers::open(log, false).unwrap().0);
    for sequence in 0..60 {
        let base = log.view().end() + if rng.below(8) == 0 { 3 } else { 0 };
        let mut builder = BatchBuilder::new(base, 1).producer(rng.below(3) as i64, 0, sequence);
        for _ in 0..=rng.below(3) {
            builder.record(rng.below(1_000) as i64, None, Some(&vec![1; rng.below(200) as usize]));
        }
        let bytes = builder.build();
        log.append_replicated(&bytes).unwrap();
        producers.append(log, &bytes).unwrap();
    }
    producers
}

fn small() -> LogConfig {
    LogConfig { segment_bytes: 4_000, index_interval_bytes: 300, ..LogConfig::default() }
}

#[test]
fn queued_read_returns_what_a_read_returns() {
    let (disk, mut log) = queued(SimulatedDisk::new(1), small());
    fill(&mut log, 1);
    for from in 0..=log.view().end() {
        for (limit, bytes_max) in [(Offset::MAX, 1), (Offset::MAX, 1_000), (from + 4, 1 << 20)] {
            let read = done(&disk, &log, &log.queue_read(from, limit, bytes_max));
            assert_eq!(read, log.read(from, limit, bytes_max).unwrap());
        }
    }
}

#[test]
fn read_is_stale_once_its_records_are_truncated_or_removed() {
    let (disk, mut log) = queued(SimulatedDisk::new(1), small());
    fill(&mut log, 1);
    let (active, end) = (log.active_base(), log.view().end());
    let (old, new) = (log.queue_read(0, end, 1), log.queue_read(active, end, 1));
    log.forget_before(active).unwrap();
    disk.wait().unwrap();
    disk.read().expect("a queued read").run();
    assert!(matches!(old.state(&log), Ok(ReadState::Stale)), "its index is gone, which is no error");
    assert!(!done(&disk, &log, &new).is_empty());
    log.truncate(end - 1).unwrap();
    assert!(matches!(new.state(&log), Ok(ReadState::Stale)));
}

#[test]
fn only_the_active_segment_of_a_real_disk_is_read_at_once() {
    let directory = Directory::new();
    let (_disk, mut log) = queued(directory.disk(), small());
    let batches = [batch(0, 1, 1, 3_000), batch(1, 1, 1, 3_000)];
    batches.iter().for_each(|batch| log.append(batch).unwrap());
    assert_eq!(log.try_read(0, 2, 1).unwrap(), None);
    assert_eq!(log.try_read(1, 2, 1).unwrap().as_deref(), Some(&batches[1][..]));
}

#[test]
fn truncation_from_queued_reads_reads_nothing_and_leaves_the_same_files() {
    for seed in 0..100 {
        let [(files, state), (expected_files, expected_state)] = [true, false].map(|is_queued| {
            let (disk, mut log) = queued(SimulatedDisk::new(1), small());
            let mut producers = fill(&mut log, seed);
            disk.wait().unwrap();
            disk.inner().evict(|_| true);
            let end = Rng::new(seed).below(log.view().end() as u64 - 10) as Offset + 10;
            let read = done(&disk, &log, &producers.queue_truncation(&log, EpochEnd { epoch: 1, end }));
            let (end, before) = (read.diverging().unwrap().end, disk.inner().cold_reads());
            let read = is_queued.then_some(read);
            assert_eq!(log.truncate_with(end, read.as_ref()).unwrap(), end);
            assert!(producers.truncated_with(&log, read).unwrap().is_empty());
            assert_eq!(disk.inner().cold_reads() == before, is_queued, "seed {seed}");
            fill(&mut log, seed + 1);
            log.close_files().unwrap();
            disk.wait().unwrap();
            (disk.inner().files(), producers.state().clone())
        });
        assert!(files == expected_files, "seed {seed}");
        assert_eq!(state, expected_state, "seed {seed}");
    }
}
