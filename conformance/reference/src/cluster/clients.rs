//! Producers and consumers of a simulated cluster.

use std::time::Duration;

use bytes::Bytes;
use highwater_core::NO_EPOCH;
use highwater_core::batch::BatchBuilder;
use highwater_core::batch::batches;
use highwater_core::partition::{self, PartitionError, PartitionFetch};
use highwater_node::message::{
    ClientRequest, ClientResponse, Fetch, FetchPartition, FetchReader, FetchedPartition, Produce,
    TopicPartition,
};

use super::{Cluster, errors, only, unexpected};
use crate::probes::{Placed, records};
use highwater_conformance_suite::scenario::{Member, Value};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::application::{Applications, Sequence};
use highwater_conformance_suite::targets::cluster::{Acks, Clients};

/// The number of bytes that a consumer requests per fetch.
const FETCH_BYTES: u32 = 64 << 10;

/// A partition's leader, according to the metadata.
#[derive(Clone, Copy)]
pub(super) struct Led {
    pub(super) node: Member,
    pub(super) partition: TopicPartition,
    pub(super) epoch: i32,
}

impl Cluster {
    /// Returns the leader according to the newest metadata among the running nodes.
    pub(super) fn led(&self, topic: &str) -> Result<Led, Fault> {
        let mut newest: Option<(i32, Option<highwater_core::NodeId>, TopicPartition)> = None;
        for node in self.running() {
            let Some(partition) = self.partition_of(node, topic) else { continue };
            let image = self.stage.node(node.0.into()).map(highwater_node::Node::image);
            let Some(state) = image.and_then(|image| image.partition(partition.topic, 0)) else { continue };
            if newest.as_ref().is_none_or(|(epoch, ..)| *epoch < state.leader_epoch) {
                newest = Some((state.leader_epoch, state.leader, partition));
            }
        }
        match newest {
            None => Err(Fault::Refused(format!("UNKNOWN_TOPIC_OR_PARTITION: {topic}"))),
            Some((_, None, _)) => Err(Fault::Refused(format!("LEADER_NOT_AVAILABLE: {topic}"))),
            Some((epoch, Some(leader), partition)) => {
                Ok(Led { node: super::member_of(leader)?, partition, epoch })
            }
        }
    }

    pub(super) fn produce_one(
        &mut self,
        node: Member,
        partition: TopicPartition,
        (acks, sequence): (Acks, Option<Sequence>),
        value: &str,
        within: Duration,
    ) -> Result<Option<u64>, Fault> {
        let milliseconds = i64::try_from(self.stage.now().as_millis()).unwrap_or(i64::MAX);
        let mut builder = BatchBuilder::new(0, NO_EPOCH);
        if let Some(Sequence { producer, epoch, number }) = sequence {
            builder = builder.producer(producer, epoch, number);
        } else if let Some(producer) = &mut self.next_producer {
            builder = builder.producer(*producer, 0, 0);
            *producer += 1;
        }
        builder.record(milliseconds, None, Some(value.as_bytes()));
        let produce = Produce {
            acks: match acks {
                Acks::None => partition::Acks::None,
                Acks::Leader => partition::Acks::Leader,
                Acks::All => partition::Acks::All,
            },
            // The leader times out slightly before its client does.
            timeout_ms: u32::try_from(within.as_millis() * 9 / 10).unwrap_or(u32::MAX),
            partitions: vec![(partition, Bytes::from(builder.build()))],
        };
        let results = match self.request(node, ClientRequest::Produce(produce), within, Fault::Refused) {
            Ok(_) | Err(Fault::InDoubt(_)) if acks == Acks::None => return Ok(None),
            Ok(ClientResponse::Produce(results)) => results,
            other => return unexpected(node, &other?),
        };
        match only(node, results)?.1 {
            Ok(produced) => u64::try_from(produced.base)
                .map(Some)
                .map_err(|_| Fault::Broken(format!("{node} reports offset {}", produced.base))),
            Err(refusal) => {
                let why =
                    errors::describe(refusal.error as i16, refusal.message.as_deref().unwrap_or_default());
                Err(if is_open(refusal.error, acks) { Fault::InDoubt(why) } else { Fault::Refused(why) })
            }
        }
    }

    /// Reads a node's replica from its log start, until a fetch returns nothing new.
    pub(super) fn scan(
        &mut self,
        Led { node, partition, epoch }: Led,
        mut fetch: impl FnMut(&mut Self, PartitionFetch) -> Result<FetchedPartition, Fault>,
    ) -> Result<Vec<Placed>, Fault> {
        // The offset that a consumer would get from ListOffsets.
        let replica = self.stage.node(node.0.into()).and_then(|node| node.replica(partition));
        let (mut offset, mut all) = (replica.map_or(0, |replica| replica.log.start()), Vec::new());
        loop {
            let fetched = fetch(self, PartitionFetch { leader_epoch: epoch, offset, last_epoch: NO_EPOCH })?;
            if batches(&fetched.records).flatten().any(|batch| batch.header().is_control()) {
                return Err(Fault::Violated(format!("{node} serves a control batch that nobody wrote")));
            }
            all.extend(records(&fetched.records)?.into_iter().filter(|record| record.offset >= offset));
            match highwater_log::records::end(&fetched.records) {
                Some(end) if end > offset => offset = end,
                _ => return Ok(all),
            }
        }
    }

    /// Reads everything that a node serves to consumers, using the known leader epoch.
    fn read(&mut self, led: Led, within: Duration) -> Result<Vec<(u64, Value)>, Fault> {
        let (Led { node, partition, .. }, until) = (led, self.stage.now() + within);
        let records = self.scan(led, |cluster, fetch| {
            let fetch =
                Fetch { min_bytes: 1, ..fetch_request(FetchReader::Consumer, partition, fetch, FETCH_BYTES) };
            let left = until.saturating_sub(cluster.stage.now());
            match cluster.request(node, ClientRequest::Fetch(fetch), left, Fault::Refused)? {
                ClientResponse::Fetch(results) => served(only(node, results)?),
                other => unexpected(node, &other),
            }
        })?;
        // No log starts below offset 0.
        Ok(records.into_iter().map(|record| (record.offset.unsigned_abs(), record.value)).collect())
    }
}

/// A fetch from one partition that does not wait.
pub(super) fn fetch_request(
    reader: FetchReader,
    partition: TopicPartition,
    fetch: PartitionFetch,
    max_bytes: u32,
) -> Fetch {
    let partitions = vec![FetchPartition { partition, fetch, max_bytes }];
    Fetch { reader, max_wait_ms: 0, min_bytes: 0, max_bytes, partitions }
}

/// Turns a fetch's error into a refusal.
pub(super) fn served(fetched: FetchedPartition) -> Result<FetchedPartition, Fault> {
    fetched.answer.error.map_or(Ok(fetched), |error| Err(Fault::Refused(errors::name(error as i16))))
}

/// Whether the records may have been appended despite the error. With acks=all, it may have come while
/// waiting for replication.
fn is_open(error: PartitionError, acks: Acks) -> bool {
    match error {
        PartitionError::RequestTimedOut
        | PartitionError::NotEnoughReplicasAfterAppend
        | PartitionError::StorageError => true,
        PartitionError::NotLeaderOrFollower | PartitionError::UnknownTopicOrPartition => acks == Acks::All,
        _ => false,
    }
}

impl Clients for Cluster {
    fn applications(&mut self) -> Option<&mut dyn Applications> {
        Some(self)
    }

    fn produce(
        &mut self,
        topic: &str,
        acks: Acks,
        values: &[Value],
        within: Duration,
    ) -> Result<Vec<u64>, Fault> {
        let node = self.led(topic)?.node;
        self.produce_to(node, topic, acks, values, within)
    }

    fn produce_to(
        &mut self,
        node: Member,
        topic: &str,
        acks: Acks,
        values: &[Value],
        within: Duration,
    ) -> Result<Vec<u64>, Fault> {
        let running = self.running();
        let partition = running.iter().find_map(|node| self.partition_of(*node, topic));
        let partition =
            partition.ok_or_else(|| Fault::Refused(format!("UNKNOWN_TOPIC_OR_PARTITION: {topic}")))?;
        let mut offsets = Vec::new();
        for value in values {
            offsets.extend(self.produce_one(node, partition, (acks, None), value, within)?);
        }
        Ok(offsets)
    }

    fn consume(&mut self, topic: &str, within: Duration) -> Result<Vec<(u64, Value)>, Fault> {
        self.read(self.led(topic)?, within)
    }

    fn consume_at(
        &mut self,
        node: Member,
        topic: &str,
        within: Duration,
    ) -> Result<Vec<(u64, Value)>, Fault> {
        self.read(Led { node, ..self.led(topic)? }, within)
    }
}
