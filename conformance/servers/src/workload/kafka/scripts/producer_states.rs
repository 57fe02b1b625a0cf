//! Sends random batches and markers, valid or not, and compares what a leader knows of their producers with a model.

use std::collections::BTreeMap;

use fastrand::Rng;
use highwater_conformance_history::kafka::LATEST;
use highwater_core::batch::BatchBuilder;
use highwater_wire::ErrorCode;

use super::records::batch_from;
use super::script::{HOUR_MS, Script};
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Stage, Step, eventually, same};

const REQUESTS_PER_STAGE: usize = 75;

/// A leader takes any producer id. These are the first, one with the same low bits, and the last.
const IDS: [i64; 3] = [0, 1 << 32, i64::MAX];

/// How many of a producer's batches a leader recognises.
const REMEMBERED: usize = 5;

/// What a leader knows of a producer.
#[derive(Clone)]
struct Known {
    epoch: i16,
    next_sequence: i32,
    coordinator_epoch: i32,
    timestamp: i64,
    /// The first sequence, size and offset of the batches in this epoch, oldest first.
    batches: Vec<(i32, i32, i64)>,
    /// How many of the last ones a restart cannot have taken.
    certain: usize,
}

impl Known {
    const NEW: Self = Self {
        epoch: -1,
        next_sequence: 0,
        coordinator_epoch: -1,
        timestamp: -1,
        batches: Vec::new(),
        certain: 0,
    };

    fn enter(&mut self, epoch: i16) {
        if self.epoch != epoch {
            *self = Self { epoch, coordinator_epoch: self.coordinator_epoch, ..Self::NEW };
        }
    }

    /// Mostly its own. The producer with the last id begins near the last epoch, and the others in epoch 1.
    fn draw_epoch(&self, rng: &mut Rng, id: i64) -> i16 {
        let first = if id == i64::MAX { i16::MAX - 4 } else { 1 };
        self.epoch.max(first).saturating_add([-1, 2].get(rng.usize(..14)).copied().unwrap_or(0))
    }

    /// Sends its next batch, a retry, or one that differs from either by a record. Returns the log's new end.
    async fn write(&mut self, s: &mut Script, rng: &mut Rng, id: i64, end: i64) -> Step<i64> {
        let (epoch, recent) =
            (self.draw_epoch(rng, id), self.batches.iter().rev().nth(rng.usize(..=REMEMBERED)));
        let next = if epoch == self.epoch { self.next_sequence } else { 0 };
        let (sequence, count) = match (recent, rng.u8(..10)) {
            (Some(&(first, count, _)), 0..=2) => (first, count),
            (Some(&(first, count @ 2.., _)), 3) => (first + i32::from(rng.bool()), count - 1),
            (_, 4) => (next + 1, 1),
            _ => (next, rng.i32(1..=2)),
        };
        let times: Vec<_> = (0..count).map(|_| now() - rng.i64(2 * HOUR_MS..9 * HOUR_MS)).collect();
        let request =
            s.produce(batch_from(BatchBuilder::default().producer(id, epoch, sequence), "k", &times));
        let mut remembered = self.batches.iter().rev().take(REMEMBERED).enumerate();
        match remembered.find(|(_, it)| (epoch, sequence, count) == (self.epoch, it.0, it.1)) {
            Some((age, _)) if age >= self.certain => {}
            Some((_, it)) => same("a retry's offset", s.ok("a retry", request).await?.base_offset, it.2)?,
            None if epoch < self.epoch => {
                s.gets("an older epoch", request, ErrorCode::INVALID_PRODUCER_EPOCH).await?;
            }
            None if self.epoch >= 0 && sequence != next => {
                s.gets("a gap or an overlap", request, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER).await?;
            }
            None => {
                same("a batch's offset", s.ok("the next batch", request).await?.base_offset, end)?;
                self.enter(epoch);
                self.batches.push((sequence, count, end));
                (self.next_sequence, self.certain) = (sequence + count, self.certain + 1);
                self.timestamp = times.into_iter().max().unwrap_or_default();
                return Ok(end + i64::from(count));
            }
        }
        Ok(end)
    }

    /// Sends a marker, and compares its batch. Returns the log's new end.
    async fn mark(&mut self, s: &mut Script, rng: &mut Rng, id: i64, end: i64) -> Step<i64> {
        let (epoch, coordinator_epoch) =
            (self.draw_epoch(rng, id), self.coordinator_epoch.max(1) + rng.i32(-1..=1));
        let (mut request, is_commit) = (s.abort_marker((id, epoch), coordinator_epoch), rng.bool());
        request.markers[0].transaction_result = is_commit;
        if epoch < self.epoch {
            return s.gets("an older epoch", request, ErrorCode::INVALID_PRODUCER_EPOCH).await.map(|()| end);
        }
        if coordinator_epoch < self.coordinator_epoch {
            let fenced = ErrorCode::TRANSACTION_COORDINATOR_FENCED;
            return s.gets("an earlier coordinator", request, fenced).await.map(|()| end);
        }
        s.ok("a marker", request).await?;
        let data = s.read("a marker", s.fetch(end)).await?;
        let batches: Vec<_> = whole_batches(&data).collect();
        let it = batches[0].header();
        same(
            "a marker's offset, flags, producer, epoch and sequence",
            (
                it.base_offset,
                it.is_control(),
                it.is_transactional(),
                it.producer_id,
                it.producer_epoch,
                it.base_sequence,
            ),
            (end, true, true, id, epoch, -1),
        )?;
        // Both begin with their version.
        let (key, value) =
            ([0, 0, 0, is_commit.into()], [&[0, 0], &coordinator_epoch.to_be_bytes()[..]].concat());
        let records = batches[0].records().into_iter().flatten().flatten();
        let found: Vec<_> = records.map(|it| it.key.zip(it.value)).collect();
        same("a marker's key and value", found, vec![Some((&key[..], &value[..]))])?;
        same("whether a marker's time is recent", it.max_timestamp.abs_diff(now()) < HOUR_MS as u64, true)?;
        self.enter(epoch);
        (self.coordinator_epoch, self.timestamp) = (coordinator_epoch, it.max_timestamp);
        Ok(end + 1)
    }
}

async fn compare(s: &mut Script, all: &BTreeMap<i64, Known>) -> Step {
    let known = all.iter().filter(|(_, it)| it.epoch >= 0);
    let described = known
        .map(|(id, it)| (*id, it.epoch.into(), it.next_sequence - 1, it.timestamp, it.coordinator_epoch, -1));
    same("the producers", s.producers().await?, described.collect())
}

/// There is one replica, which moves to another broker. At last each producer expires through a batch that is a day old.
pub(super) async fn random_producers(s: &mut Script) -> Step {
    let (mut rng, nodes) = (s.client.rng.fork(), s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &[("internal.segment.bytes", "8000")]).await?;
    let (mut all, mut end) = (BTreeMap::from(IDS.map(|id| (id, Known::NEW))), 0);
    for stage in [Stage::Healthy, Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        if stage == Stage::Rejoined {
            s.move_to(&nodes[nodes.len() - 1..]).await?;
        }
        all.values_mut().for_each(|it| it.certain = it.certain.min(1));
        compare(s, &all).await?;
        for _ in 0..REQUESTS_PER_STAGE {
            let id = IDS[rng.usize(..IDS.len())];
            let known = all.entry(id).or_insert(Known::NEW);
            end = match rng.u8(..5) {
                0 => known.mark(s, &mut rng, id, end).await?,
                _ => known.write(s, &mut rng, id, end).await?,
            };
            compare(s, &all).await?;
        }
        same("the end", s.offset(LATEST).await?, end)?;
    }
    let from = |id, epoch, sequence, time| {
        batch_from(BatchBuilder::default().producer(id, epoch, sequence), "k", &[time])
    };
    for ((id, it), offset) in all.iter().zip(end..) {
        s.append(s.produce(from(*id, it.epoch.max(1), it.next_sequence, now() - 30 * HOUR_MS)), offset)
            .await?;
    }
    eventually!(s, "the producers that have not expired", s.producers().await?, Vec::new());
    for (id, offset) in IDS.into_iter().zip(end + IDS.len() as i64..) {
        s.append(s.produce(from(id, 0, 7, now())), offset).await?;
    }
    Ok(())
}
