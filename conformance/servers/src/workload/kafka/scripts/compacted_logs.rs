//! Writes random batches and transactions to a compacted topic, and compares what is left with a model.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use highwater_core::batch::{BatchBuilder, Codec};
use highwater_wire::messages::{FetchRequest, ProduceRequest};
use tokio::time::Instant;

use super::cleanup::{COMPACT, HOUR};
use super::records::{FILLER, batch_from, compressed, decode};
use super::script::{HOUR_MS, LONG_MS, Script};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Stage, Step, eventually, same};

const BATCHES_PER_STAGE: usize = 24;
const KEYS: u8 = 24;
const CODECS: [Codec; 6] = [Codec::None, Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Written {
    offset: i64,
    key: String,
    value: Option<String>,
    timestamp: i64,
}

/// Some records are tombstones or have empty values. All are older than `delete.retention.ms`, in no order.
fn random_batch(rng: &mut Rng, mut batch: BatchBuilder) -> (Vec<u8>, Vec<Written>) {
    let mut records = Vec::new();
    for offset in 0..rng.i64(1..=4) {
        let value = match rng.u8(..8) {
            0 | 1 => None,
            2 => Some(String::new()),
            _ => Some(rng.u32(..).to_string()),
        };
        let (key, timestamp) = (rng.u8(..KEYS).to_string(), now() - rng.i64(2 * HOUR_MS..3 * HOUR_MS));
        batch.record(timestamp, Some(key.as_bytes()), value.as_deref().map(str::as_bytes));
        records.push(Written { offset, key, value, timestamp });
    }
    (compressed(batch.build(), CODECS[rng.usize(..CODECS.len())]), records)
}

/// Returns the records as the log has them.
async fn store(s: &mut Script, request: ProduceRequest, mut records: Vec<Written>) -> Step<Vec<Written>> {
    let stored = s.ok("a random batch", request).await?;
    for record in &mut records {
        record.offset = record.offset.saturating_add(stored.base_offset);
        record.timestamp = record.timestamp.max(stored.log_append_time_ms);
    }
    Ok(records)
}

/// A transactional producer, with the records of its open transaction.
struct Writer {
    script: Script,
    producer: Producer,
    open: Vec<Written>,
}

impl Writer {
    async fn new(mut script: Script, is_version_2: bool) -> Step<Self> {
        Ok(Self {
            producer: Producer::new(&mut script, is_version_2, LONG_MS).await?,
            script,
            open: Vec::new(),
        })
    }

    async fn write(&mut self, rng: &mut Rng) -> Step {
        let Self { script: s, producer, open } = self;
        if open.is_empty() && !producer.is_version_2 {
            s.ok("a partition", producer.add(s)).await?;
        }
        let (batch, records) = random_batch(rng, producer.next_batch(s));
        *producer.sequences.entry(0).or_default() += records.len() as i32;
        let request = producer.write_of(s, batch);
        open.extend(store(s, request, records).await?);
        Ok(())
    }

    /// Returns the records that it commits.
    async fn end(&mut self, is_commit: bool) -> Step<Vec<Written>> {
        if !self.open.is_empty() {
            self.producer.end(&mut self.script, is_commit).await?;
        }
        Ok(self.open.drain(..).filter(|_| is_commit).collect())
    }
}

async fn read_committed(s: &mut Script) -> Step<BTreeSet<Written>> {
    let (mut all, mut offset) = (BTreeSet::new(), 0);
    loop {
        let data = s.read("all records", FetchRequest { isolation_level: 1, ..s.fetch(offset) }).await?;
        let (records, next) = decode(&data, offset)?;
        for header in whole_batches(&data).map(|batch| *batch.header()) {
            let own = records.iter().filter(|it| {
                it.offset.is_some_and(|at| (header.base_offset..header.end_offset()).contains(&at))
            });
            let latest = own.filter_map(|it| it.timestamp).max().unwrap_or(header.max_timestamp);
            same("a compacted batch's largest timestamp", header.max_timestamp, latest)?;
        }
        all.extend(records.into_iter().filter(|it| it.key.as_deref() != Some(FILLER)).map(|it| Written {
            offset: it.offset.unwrap_or(-1),
            key: it.key.unwrap_or_default(),
            // The rest is a remark on the padding that other clients add.
            value: it.value.and_then(|value| value.split(' ').next().map(str::to_owned)),
            timestamp: it.timestamp.unwrap_or(-1),
        }));
        let Some(next) = next.filter(|next| *next > offset) else { return Ok(all) };
        offset = next;
    }
}

/// Checks that nothing is lost or changed. Returns a record that compaction has yet to remove.
async fn obsolete(
    s: &mut Script,
    committed: &BTreeSet<Written>,
    keeps_tombstones: bool,
) -> Step<Option<Written>> {
    let last: BTreeMap<_, _> = committed.iter().map(|it| (&it.key, it)).collect();
    let kept: BTreeSet<_> =
        last.into_values().filter(|it| keeps_tombstones || it.value.is_some()).cloned().collect();
    s.await_stable().await?;
    let found = read_committed(s).await?;
    same("a record that was not committed", found.difference(committed).next(), None)?;
    same("a key's last record that is missing", kept.difference(&found).next(), None)?;
    Ok(found.difference(&kept).next().cloned())
}

pub(super) async fn kept_tombstones(s: &mut Script) -> Step {
    compact(s, &[("delete.retention.ms", HOUR)], true).await
}

pub(super) async fn expired_tombstones(s: &mut Script) -> Step {
    compact(s, &[("delete.retention.ms", "1"), ("message.timestamp.type", "LogAppendTime")], false).await
}

/// The log has one replica, since a follower could miss a tombstone. Once compacted, it moves to another node, which must
/// find the producers and transactions in what is left.
async fn compact(s: &mut Script, config: &[(&str, &str)], keeps_tombstones: bool) -> Step {
    let mut rng = Rng::with_seed(s.client.rng.u64(..) ^ u64::from(keeps_tombstones));
    let nodes = s.client.shared.context.nodes();
    s.create_segmented_on(Some(&nodes[..1]), &[config, &COMPACT].concat()).await?;
    let mut writers = [Writer::new(s.other("old"), false).await?, Writer::new(s.other("new"), true).await?];
    let (id, mut committed) = (s.producer_id().await?, BTreeSet::new());
    let emptied = [0, 2]
        .map(|sequence| batch_from(BatchBuilder::default().producer(id, 0, sequence), FILLER, &[now(); 2]));
    for (batch, offset) in emptied.iter().zip([0, 2]) {
        s.append(s.produce(batch.clone()), offset).await?;
    }
    let producer = s.producer_state(id).await?;
    for stage in [Stage::Healthy, Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        for writer in &mut writers {
            writer.script.await_stage(stage).await?;
        }
        if stage == Stage::Rejoined {
            s.move_to(&nodes[nodes.len() - 1..]).await?;
        }
        obsolete(s, &committed, keeps_tombstones).await?;
        same("a producer whose records were superseded", &s.producer_state(id).await?, &producer)?;
        s.append(s.produce(emptied[1].clone()), 2).await?;
        for _ in 0..BATCHES_PER_STAGE {
            if let Some(writer) = writers.get_mut(rng.usize(..3)) {
                writer.write(&mut rng).await?;
                if rng.u8(..3) == 0 {
                    committed.extend(writer.end(rng.bool()).await?);
                }
            } else {
                let (batch, records) = random_batch(&mut rng, BatchBuilder::default());
                committed.extend(store(s, s.produce(batch), records).await?);
            }
        }
        for writer in &mut writers {
            committed.extend(writer.end(rng.bool()).await?);
        }
        let began = Instant::now();
        eventually!(
            s,
            "an obsolete record",
            {
                s.roll_again(began).await?;
                obsolete(s, &committed, keeps_tombstones).await?
            },
            None
        );
        // One more pass runs before the next stage, and may remove markers.
        s.roll().await?;
    }
    Ok(())
}
