//! Compares all that a client can learn of a partition with its model.

use highwater_conformance_history::kafka::{EARLIEST, LATEST, MAX_TIMESTAMP};
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{FetchRequest, ListOffsetsRequest};

use super::model::{Kind, Record};
use super::writes::Log;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::kafka::scripts::records::decode;
use crate::workload::kafka::scripts::script::Script;
use crate::workload::scripts::{Step, eventually, same};

/// How many random offsets a replica is read from, and how many times a leader looks up.
const SEEKS: usize = 6;
const LOOKUPS: usize = 10;

const UNLISTED: &str =
    "a replica that has caught up returns records of an aborted transaction to a read_committed fetch";

/// Each batch's leader epoch and first offset.
type Epochs = Vec<(i32, i64)>;

impl Log {
    /// The first of these replicas leads. It must recognise each producer's last `retries` batches.
    pub(super) async fn check(&mut self, s: &mut Script, replicas: &[Node], retries: usize) -> Step {
        let epochs = self.check_replica(s, replicas[0]).await?;
        for &node in &replicas[1..] {
            same("the leader epochs of two replicas", &self.check_replica(s, node).await?, &epochs)?;
        }
        self.check_lookups(s, None, &epochs).await?;
        self.check_epochs(s, &epochs).await?;
        self.check_producers(s, retries).await
    }

    pub(super) async fn check_replica(&mut self, s: &mut Script, node: Node) -> Step<Epochs> {
        let (start, end) = (self.model.start, self.model.high_watermark);
        eventually!(
            s,
            "a replica's log start and high watermark",
            {
                s.node = Some(node);
                let all = s.whole("a replica", s.fetch(start)).await?.responses;
                let first = all.iter().flat_map(|it| &it.partitions).next();
                first.map(|it| (it.error_code, it.log_start_offset.min(start), it.high_watermark.min(end)))
            },
            Some((0, start, end))
        );
        let mut epochs = Vec::new();
        for is_committed in [true, false] {
            let mut offset = start;
            epochs.clear();
            while offset < self.model.limit(is_committed) {
                offset = self.read(s, node, (offset, 1 << 20, is_committed), &mut epochs).await?;
            }
        }
        for _ in 0..SEEKS {
            let seek = (
                self.rng.i64(start..=end),
                self.rng.i32(1..8 * self.value_bytes as i32),
                self.rng.u8(..3) > 0,
            );
            self.read(s, node, seek, &mut Vec::new()).await?;
        }
        if start > 0 {
            s.node = Some(node);
            s.gets("a deleted offset", s.fetch(start - 1), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
        }
        Ok(epochs)
    }

    /// Returns the offset of the next fetch.
    async fn read(
        &self,
        s: &mut Script,
        node: Node,
        (offset, max_bytes, is_committed): (i64, i32, bool),
        epochs: &mut Epochs,
    ) -> Step<i64> {
        let (model, limit) = (&self.model, self.model.limit(is_committed));
        let request = FetchRequest { max_bytes, isolation_level: is_committed.into(), ..s.fetch(offset) };
        s.node = Some(node);
        let data = s.read("a replica", request).await?;
        same(
            "a replica's log start, last stable offset and high watermark",
            (data.log_start_offset, data.last_stable_offset, data.high_watermark),
            (model.start, model.limit(true), model.high_watermark),
        )?;
        let sizes = Vec::from_iter(whole_batches(&data).map(|it| it.header().size));
        let fits = sizes.len() == 1 || sizes.iter().sum::<usize>() <= max_bytes as usize;
        same("whether several batches are within max_bytes", fits, true)?;
        let (records, next) = decode(&data, offset)?;
        let next = next.unwrap_or(offset);
        same(
            "the offset after a fetch",
            next,
            if offset < limit { next.clamp(offset + 1, limit) } else { offset },
        )?;
        let found = Vec::from_iter(records.iter().map(|it| it.offset.zip(it.timestamp).unwrap_or_default()));
        let is_read = |record: &Record| (offset..next).contains(&record.0);
        let expected = Vec::from_iter(model.records(is_committed).filter(is_read));
        let is_unlisted =
            |marker| model.records_without_aborted_below(marker).filter(is_read).eq(found.iter().copied());
        let has_followers = s.client.shared.context.nodes().len() > 1;
        if is_committed
            && has_followers
            && found != expected
            && model.markers_that_may_end_the_list(next).any(is_unlisted)
        {
            s.client.shared.context.statuses.warn("transactions/safety/1", UNLISTED.to_owned());
        } else {
            let step = if is_committed {
                "the committed offsets and timestamps"
            } else {
                "the offsets and timestamps"
            };
            same(step, found, expected)?;
        }
        epochs.extend(whole_batches(&data).map(|it| (it.header().leader_epoch, it.header().base_offset)));
        Ok(next)
    }

    /// Asks this node, or else the leader.
    pub(super) async fn check_lookups(
        &mut self,
        s: &mut Script,
        node: Option<Node>,
        epochs: &Epochs,
    ) -> Step {
        let records: Vec<_> = self.model.records(false).collect();
        let newest = records.iter().map(|it| it.1).max().unwrap_or_default();
        let mut times = vec![EARLIEST, LATEST, LATEST];
        if self.has_exact_times {
            times.extend([MAX_TIMESTAMP, MAX_TIMESTAMP, newest, newest + 1]);
            times.extend(
                (0..LOOKUPS).map(|_| records[self.rng.usize(..records.len())].1 + self.rng.i64(0..2)),
            );
        }
        for (time, is_committed) in times.into_iter().zip([true, false].into_iter().cycle()) {
            let request = ListOffsetsRequest { isolation_level: is_committed.into(), ..s.look_up(time, -1) };
            s.node = node;
            let (found, limit) = (s.ok("a time", request).await?, self.model.limit(is_committed));
            let first = records.iter().find(|it| it.1 >= if time == MAX_TIMESTAMP { newest } else { time });
            match (time, first.copied()) {
                (EARLIEST, _) => same(
                    "the earliest offset and its epoch",
                    (found.offset, found.leader_epoch),
                    (self.model.start, epochs.first().map_or(found.leader_epoch, |it| it.0)),
                )?,
                (LATEST, _) => same("the latest offset", found.offset, limit)?,
                // Kafka searches only the segment with the deleted record.
                (_, Some((offset, _))) if offset < self.model.start => {}
                (_, Some((offset, time))) if offset < limit => same(
                    "the offset, timestamp and epoch for a time",
                    (found.offset, found.timestamp, Some(found.leader_epoch)),
                    (offset, time, epochs.iter().rfind(|it| it.1 <= offset).map(|it| it.0)),
                )?,
                (MAX_TIMESTAMP, _) => {
                    same("whether the newest record is hidden", found.offset < limit, true)?
                }
                _ => same("the offset for a time that no visible record has", found.offset, -1)?,
            }
        }
        Ok(())
    }

    async fn check_epochs(&self, s: &mut Script, epochs: &Epochs) -> Step {
        let current = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
        for epoch in (0..current).rev().take(LOOKUPS) {
            let end = epochs.iter().find(|it| it.0 > epoch).map_or(self.model.end(), |it| it.1);
            let found = s.ok("an epoch", s.end_of(epoch, -1)).await?;
            let Some((last, _)) = epochs.iter().rfind(|it| it.0 <= epoch) else {
                let step = "whether an epoch before the log start gives a later one, and its end";
                same(step, (found.leader_epoch > epoch, found.end_offset), (false, self.model.start))?;
                continue;
            };
            same(
                "the last epoch with records, and its end",
                (found.leader_epoch, found.end_offset),
                (*last, end),
            )?;
            for offset in [end, end + 1] {
                let mut request = FetchRequest { max_bytes: 1, ..s.fetch(offset) };
                request.topics[0].partitions[0].last_fetched_epoch = epoch;
                let found = s.read("the end of an epoch", request).await?.diverging_epoch;
                let expected = if (epoch, offset) == (*last, end) { (-1, -1) } else { (*last, end) };
                same("the diverging epoch", (found.epoch, found.end_offset), expected)?;
            }
        }
        Ok(())
    }

    async fn check_producers(&self, s: &mut Script, retries: usize) -> Step {
        let model = &self.model;
        for id in self.producers.iter().map(|(it, _)| it.id) {
            // A replica may forget a producer with its records.
            if model.batches_of(id).next_back().is_some_and(|last| last.base < model.start) {
                continue;
            }
            let (found, next) = (s.producer_state(id).await?, model.next_of(id));
            // The time of a marker is the leader's.
            if let Some(time) = model.batches_of(id).next_back().and_then(|it| it.timestamps.iter().max()) {
                same("a producer's last timestamp", found.as_ref().map(|it| it.last_timestamp), Some(*time))?;
            }
            same(
                "a producer's epoch, last sequence and open transaction",
                found.map(|it| (it.producer_epoch, it.last_sequence, it.current_txn_start_offset)),
                next.as_ref()
                    .map(|it| (it.epoch.into(), it.sequence - 1, model.transaction_of(id).unwrap_or(-1))),
            )?;
            for batch in model.batches_of(id).rev().take(retries) {
                if batch.kind != Kind::Plain || batch.base < model.start {
                    break;
                }
                let request = self.request(s, batch);
                if batch.producer.as_ref().map(|it| it.epoch) == next.as_ref().map(|it| it.epoch) {
                    let found = s.ok("a retry", request).await?;
                    same("a retry's offset", found.base_offset, batch.base)?;
                    // The protocol has -1 for CreateTime. Kafka gives the timestamp that it remembers.
                    if found.log_append_time_ms != -1 {
                        same(
                            "a retry's timestamp",
                            Some(&found.log_append_time_ms),
                            batch.timestamps.iter().max(),
                        )?;
                    }
                } else {
                    s.gets("an older epoch", request, ErrorCode::INVALID_PRODUCER_EPOCH).await?;
                }
            }
        }
        Ok(())
    }
}
