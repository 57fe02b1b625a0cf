//! Draws batches, and writes them to a partition and to its model.

use fastrand::Rng;
use highwater_conformance_history::kafka::Producer;
use highwater_conformance_history::operation::Node;
use highwater_core::batch::{BatchBuilder, Codec};
use highwater_wire::messages::{ProduceRequest, WriteTxnMarkersRequest};
use highwater_wire::{ErrorCode, Str};

use super::model::{Batch, Kind, Model};
use crate::client::now;
use crate::workload::kafka::scripts::records::compressed;
use crate::workload::kafka::scripts::script::{HOUR_MS, LONG_MS, Script};
use crate::workload::kafka::scripts::transactions;
use crate::workload::kafka::txn_producer::OLD_PRODUCE;
use crate::workload::scripts::{Step, same};

/// How long a leader that is cut off gets to acknowledge something wrongly.
const WAIT_MS: i32 = 100;

pub(super) struct Log {
    pub(super) model: Model,
    pub(super) rng: Rng,
    /// Each with its first epoch, and its transactional id if it has one.
    pub(super) producers: Vec<(Producer, Option<Str>)>,
    /// Kafka may miss a time on a node that has restarted and then truncated (specs/verdicts/workloads.md).
    pub(super) has_exact_times: bool,
    /// The timestamp of the first record. It is later than those of the markers.
    first_time: i64,
    /// The most bytes in a value.
    pub(super) value_bytes: usize,
}

impl Log {
    /// Creates the script's topic. Each attempt draws the same batches.
    pub(super) async fn create(
        s: &mut Script,
        nodes: &[Node],
        config: &[(&str, &str)],
        value_bytes: usize,
    ) -> Step<Self> {
        let script = s.name.trim_end_matches(|it: char| it.is_ascii_digit());
        let mut rng = Rng::with_seed(s.client.rng.get_seed() ^ u64::from(crc32fast::hash(script.as_bytes())));
        let segment_bytes = (value_bytes * [12, 12, 24, 700][rng.usize(..4)]).to_string();
        let drawn = [
            ("internal.segment.bytes", segment_bytes.as_str()),
            ("index.interval.bytes", ["1", "300"][rng.usize(..2)]),
        ];
        let drawn = Vec::from_iter(drawn.into_iter().filter(|it| config.iter().all(|own| own.0 != it.0)));
        let created = s.create_replicas(nodes, &[config, &drawn].concat()).await;
        s.unless_segments_are_refused(created).await?;
        let (model, first_time) = (Model::default(), now() + HOUR_MS / 2);
        let mut log =
            Self { model, rng, producers: Vec::new(), has_exact_times: true, first_time, value_bytes };
        for _ in 0..3 {
            log.producers.push((Producer { id: s.producer_id().await?, epoch: 0, sequence: 0 }, None));
        }
        Ok(log)
    }

    /// Their coordinators never hear of an end: the script writes the markers, so it knows their offsets.
    pub(super) async fn add_transactions(&mut self, s: &mut Script) -> Step {
        if !s.client.shared.support().version_2 {
            let what = "transactions in the scripts about logs, which need transaction.version 2";
            s.client.shared.context.statuses.leave_out(what.to_owned());
            return Ok(());
        }
        for name in ["a", "b"] {
            let mut own = s.other(name);
            let it = transactions::Producer::new(&mut own, false, LONG_MS).await?;
            own.ok("a partition", it.add(&own)).await?;
            self.producers.push((Producer { id: it.id, epoch: it.epoch, sequence: 0 }, Some(own.name)));
        }
        Ok(())
    }

    /// A leader that `is_cut_off` gets no batch that needs another node. Its timestamps are the largest.
    fn draw(&mut self, is_cut_off: bool) -> Batch {
        let (rng, base) = (&mut self.rng, self.model.end());
        let written = self.model.batches.first().map_or(0, |first| base - first.base);
        let (mut kind, mut producer) = (Kind::Plain, None);
        // The first producers write seldom, so that their last batches are in older segments.
        let place = rng.usize(..=self.producers.len()).max(rng.usize(..self.producers.len()));
        if let Some((first, name)) = self.producers.get(place) {
            let next = self.model.next_of(first.id).unwrap_or_else(|| first.clone());
            (kind, producer) = match (name, self.model.transaction_of(first.id), rng.u8(..6)) {
                (None, _, 0) => (kind, Some(Producer { epoch: next.epoch + 1, sequence: 0, ..next })),
                (None, ..) => (kind, Some(next)),
                (_, None, _) if is_cut_off => (kind, None),
                (_, Some(_), 0 | 1) if !is_cut_off => (Kind::Abort, Some(next)),
                (_, Some(_), 2) if !is_cut_off => (Kind::Commit, Some(next)),
                _ => (Kind::Transactional, Some(next)),
            };
        }
        let mut batch = Batch { base, kind, timestamps: Vec::new(), producer, bytes: Vec::new() };
        if batch.is_marker() {
            return batch;
        }
        let mut builder = BatchBuilder::default();
        if let Some(it) = &batch.producer {
            builder = builder.producer(it.id, it.epoch, it.sequence);
        }
        if kind == Kind::Transactional {
            builder = builder.transactional();
        }
        for number in written..written + rng.i64(1..=3) {
            let ahead = if rng.u8(..12) == 0 { 25 } else { rng.i64(-5..=5) } + 400 * i64::from(is_cut_off);
            let time = self.first_time + 1000 * (number + ahead) + number;
            builder.record(time, Some(b"k"), Some(&vec![b'v'; rng.usize(..self.value_bytes)]));
            batch.timestamps.push(time);
        }
        batch.bytes =
            if rng.u8(..4) == 0 { compressed(builder.build(), Codec::Lz4) } else { builder.build() };
        batch
    }

    pub(super) fn request(&self, s: &mut Script, batch: &Batch) -> ProduceRequest {
        let id = batch.producer.as_ref().map(|it| it.id);
        let own = self.producers.iter().find(|(it, _)| Some(it.id) == id);
        let transactional_id = own.and_then(|(_, name)| name.clone());
        s.version = transactional_id.is_some().then_some(OLD_PRODUCE);
        ProduceRequest { transactional_id, ..s.produce(batch.bytes.clone()) }
    }

    /// Writes this many batches with `acks=all`.
    pub(super) async fn write(&mut self, s: &mut Script, count: usize) -> Step {
        for _ in 0..count {
            let batch = self.draw(false);
            match batch.producer.as_ref().filter(|_| batch.is_marker()) {
                Some(producer) => s.ok("a marker", marker(s, producer, batch.kind == Kind::Commit)).await?,
                None => {
                    let request = self.request(s, &batch);
                    same("a batch's offset", s.ok("the next batch", request).await?.base_offset, batch.base)?;
                }
            }
            self.model.high_watermark = batch.end();
            self.model.batches.push(batch);
        }
        Ok(())
    }

    /// Writes on until a transaction is open, if there are any.
    pub(super) async fn open_transaction(&mut self, s: &mut Script) -> Step {
        while self.producers.iter().any(|it| it.1.is_some()) && self.model.limit(true) == self.model.end() {
            self.write(s, 1).await?;
        }
        Ok(())
    }

    /// Writes to a leader that is cut off, which must commit nothing. Returns whether it took all batches.
    pub(super) async fn write_tail(&mut self, s: &mut Script, node: Node, count: usize) -> Step<bool> {
        for _ in 0..count {
            let batch = self.draw(true);
            let request = ProduceRequest { acks: 1, ..self.request(s, &batch) };
            let Some((ErrorCode::NONE, taken)) = s.once(node, request, 50 * WAIT_MS).await? else {
                return Ok(false);
            };
            same("an uncommitted batch's offset", taken.base_offset, batch.base)?;
            self.model.batches.push(batch);
        }
        let mut codes = Vec::new();
        if let Some(batch) = self.model.batches.iter().rev().take(count).find(|it| it.producer.is_some()) {
            let retry = ProduceRequest { timeout_ms: WAIT_MS, ..self.request(s, batch) };
            codes.push(("a retry", s.once(node, retry, LONG_MS).await?.map(|it| it.0)));
        }
        for (producer, _) in self.producers.iter().filter(|it| self.model.transaction_of(it.0.id).is_some()) {
            let request = marker(s, producer, self.rng.bool());
            codes.push(("a marker", s.once(node, request, WAIT_MS).await?.map(|it| it.0)));
        }
        let deletion = s.delete_records(self.model.high_watermark + 1);
        codes.push(("a deletion", s.once(node, deletion, WAIT_MS).await?.map(|it| it.0)));
        let confirmed = codes.iter().find(|(_, code)| *code == Some(ErrorCode::NONE));
        same("what a leader confirms without its follower", confirmed.map(|it| it.0), None).map(|()| true)
    }

    /// Deletes the records before a batch. A follower of Kafka 4.3.1 may stop at a start within one.
    pub(super) async fn delete_all_but(&mut self, s: &mut Script, batches: usize) -> Step {
        let last = self.model.batches.iter().rev().nth(batches);
        self.start_at(s, last.map_or(0, Batch::end).max(self.model.start)).await
    }

    pub(super) async fn start_at(&mut self, s: &mut Script, start: i64) -> Step {
        self.model.start = start;
        same("the low watermark", s.ok("older batches", s.delete_records(start)).await?.low_watermark, start)
    }
}

fn marker(s: &Script, producer: &Producer, transaction_result: bool) -> WriteTxnMarkersRequest {
    let mut request = s.abort_marker((producer.id, producer.epoch), 0);
    request.markers[0].transaction_result = transaction_result;
    request
}
