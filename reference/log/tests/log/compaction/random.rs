//! Runs seeded random operations on a leader and a follower, and checks them against the list of all written
//! records.

use highwater_core::batch::BatchBuilder;
use highwater_core::{Epoch, NO_EPOCH, Offset, Rng};
use highwater_log::disk::Loss;

use super::{RETENTION_MS, Replica, Written, batch, table, timestamp};
use crate::support::effort;

const SEGMENT_BYTES: u32 = 260;
const LEADER: usize = 0;
const FOLLOWER: usize = 1;

struct World {
    rng: Rng,
    replicas: [Replica; 2],
    /// The oracle: the record at each offset.
    written: Vec<Written>,
    /// The end offsets of the batches.
    ends: Vec<Offset>,
    epoch: Epoch,
    high_watermark: Offset,
    now_ms: i64,
    /// The high watermark when time last advanced. Only tombstones below it may have expired, and the
    /// follower has seen those.
    aged: Offset,
}

impl World {
    /// Picks a batch boundary between `from` and `to`, or `from` if there is none.
    fn boundary(&mut self, from: Offset, to: Offset) -> Offset {
        let ends: Vec<Offset> = self.ends.iter().copied().filter(|end| (from..=to).contains(end)).collect();
        ends.get(self.rng.below(ends.len().max(1) as u64) as usize).copied().unwrap_or(from)
    }

    fn append(&mut self) {
        let base = self.replicas[LEADER].end();
        let mut texts = Vec::new();
        for offset in base..=base + self.rng.below(3) as i64 {
            let key = self.rng.below(6);
            let text = match self.rng.below(20) {
                0 => "=x".to_owned(),
                1..5 => key.to_string(),
                _ => format!("{key}={offset}"),
            };
            texts.push(text.clone());
            self.written.push(Written { offset, epoch: self.epoch, timestamp: timestamp(offset), text });
        }
        let leader = &mut self.replicas[LEADER];
        leader.append_batch(&batch(BatchBuilder::new(base, self.epoch), base, &texts.join(" ")));
        self.ends.push(leader.end());
    }

    fn copy(&mut self, bytes_max: usize) {
        let [leader, follower] = &mut self.replicas;
        let start = leader.log.view().start();
        if follower.end() < start {
            follower.log.restart(start, NO_EPOCH).expect("restarted");
        }
        let bytes = leader.log.read(follower.end(), Offset::MAX, bytes_max).expect("read");
        follower.log.append_replicated(&bytes).expect("appended");
        if start > follower.log.view().start() {
            follower.log.forget_before(start).expect("deleted");
            follower.checkpoint().expect("written");
        }
    }

    fn catch_up(&mut self) {
        self.copy(1 << 20);
        while self.replicas[FOLLOWER].end() < self.replicas[LEADER].end() {
            self.copy(1 << 20);
        }
    }

    fn clean(&mut self, which: usize, steps: u64) -> bool {
        let replica = &mut self.replicas[which];
        replica.settings.map_bytes = [3 * 36, 1 << 20][self.rng.below(2) as usize];
        replica.step(steps, self.now_ms, self.high_watermark.min(replica.end())).is_ok()
    }

    fn act(&mut self) {
        let which = self.rng.below(2) as usize;
        let (start, end) = (self.replicas[LEADER].log.view().start(), self.replicas[LEADER].end());
        match self.rng.below(32) {
            0..11 => self.append(),
            11..14 => self.high_watermark = self.boundary(self.high_watermark.max(end - 4), end),
            14..19 => {
                let steps = self.rng.below(30);
                assert!(self.clean(which, steps));
            }
            19..22 => self.copy([1, 1 << 20][which]),
            22 | 23 => {
                self.catch_up();
                self.replicas[FOLLOWER].log.flush().expect("flushed");
                (self.now_ms, self.aged) = (self.now_ms + RETENTION_MS, self.high_watermark);
            }
            24 => {
                let to = self.boundary(self.high_watermark, end);
                for replica in &mut self.replicas {
                    replica.log.truncate(to).expect("cut");
                }
                self.written.truncate(to as usize);
                self.ends.retain(|end| *end <= to);
                self.epoch += 1;
            }
            25 => {
                let to = self.boundary(self.aged.max(start), end);
                self.replicas[FOLLOWER].log.truncate(to).expect("cut");
            }
            26 if which == LEADER => {
                let to = self.boundary(start, self.high_watermark.min(start + 8));
                self.replicas[LEADER].log.forget_before(to).expect("deleted");
                self.replicas[LEADER].checkpoint().expect("written");
            }
            26 => self.replicas[FOLLOWER] = Replica::new(self.rng.roll(), SEGMENT_BYTES),
            27 | 28 => self.replicas[which].checkpoint().expect("written"),
            _ => {
                self.replicas[LEADER].log.flush().expect("flushed");
                let disk = self.replicas[which].disk.clone();
                disk.cut_power_after(self.rng.below(50));
                self.clean(which, u64::MAX);
                disk.crash(Loss::Any);
                self.replicas[which] = Replica::open(&disk, SEGMENT_BYTES).expect("recovered");
            }
        }
    }

    /// Checks that a caught-up replica holds every required record, and nothing that was not written.
    fn check(&mut self, which: usize) {
        let replica = &self.replicas[which];
        let (view, records) = (replica.log.view(), replica.read().1);
        let written = &self.written[view.start() as usize..];
        assert_eq!(view.end(), self.written.len() as Offset);
        for record in &records {
            assert_eq!(*record, self.written[record.offset as usize]);
            assert_eq!(view.epochs().epoch_at(record.offset), Some(record.epoch), "{record:?}");
        }
        assert_eq!(table(&records), table(written));
        let committed = |records: &[Written]| records.partition_point(|it| it.offset < self.high_watermark);
        assert_eq!(table(&records[..committed(&records)]), table(&written[..committed(written)]));
        let key = |record: &Written| record.text.as_bytes()[0];
        for (at, record) in written.iter().enumerate().filter(|(_, record)| record.offset >= self.aged) {
            let mut later = written[at + 1..].iter().take_while(|later| later.offset < self.high_watermark);
            assert!(later.any(|later| key(later) == key(record)) || records.contains(record), "{record:?}");
        }
        let since = timestamp(self.rng.below(view.end() as u64 + 1) as Offset);
        let found = replica.log.offset_for_timestamp(since).expect("searched").map(|found| found.offset);
        assert_eq!(
            found,
            records.iter().find(|record| record.timestamp >= since).map(|record| record.offset)
        );
    }
}

#[test]
fn replicas_keep_the_latest_values_through_random_operations() {
    let mut removed = 0;
    for seed in 0..u64::from(20 * effort()) {
        let run = std::panic::catch_unwind(|| {
            let mut world = World {
                rng: Rng::new(seed),
                replicas: [0, 1].map(|_| Replica::new(seed, SEGMENT_BYTES)),
                written: Vec::new(),
                ends: vec![0],
                epoch: 0,
                high_watermark: 0,
                now_ms: 0,
                aged: 0,
            };
            for step in 1..=120 {
                world.act();
                if step % 4 == 0 {
                    world.check(LEADER);
                }
                if step % 30 == 0 {
                    world.catch_up();
                    world.check(FOLLOWER);
                }
            }
            let leader = &world.replicas[LEADER];
            (leader.end() - leader.log.view().start()) as usize - leader.read().1.len()
        });
        removed += run.unwrap_or_else(|_| panic!("seed {seed}"));
    }
    assert!(removed > 300, "compaction removed only {removed} records");
}
