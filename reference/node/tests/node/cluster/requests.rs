//! Client requests, and the parts of their responses. The benchmark uses this file too.

use bytes::Bytes;
use highwater_core::batch::{BatchBuilder, batches};
use highwater_core::controller::{ControllerRequest, NewTopic};
use highwater_core::partition::{Acks, PartitionError, PartitionFetch, PartitionFetched};
use highwater_core::{NO_EPOCH, Offset};
use highwater_node::message::{
    ClientRequest, ClientResponse, Fetch, FetchPartition, FetchReader, ListOffsets, ListedOffset, OffsetAt,
    OffsetQuery, OffsetReader, Produce, TopicPartition,
};

pub(crate) fn new_topic(name: &str, partitions: i32, replication_factor: i16) -> NewTopic {
    let name = name.to_owned();
    NewTopic { name, partitions, replication_factor, assignments: Vec::new(), configs: Vec::new() }
}

pub(crate) fn create_request(topic: NewTopic) -> ClientRequest {
    ClientRequest::Controller(ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false })
}

/// A batch of these values, as a producer sends it.
pub(crate) fn records(values: &[&str]) -> Bytes {
    let mut batch = BatchBuilder::new(0, NO_EPOCH);
    for value in values {
        batch.record(0, Some(b""), Some(value.as_bytes()));
    }
    batch.build().into()
}

pub(crate) fn produce_request(partition: TopicPartition, acks: Acks, values: &[&str]) -> ClientRequest {
    batch_request(partition, acks, 30_000, records(values))
}

/// A request to append these bytes.
pub(crate) fn batch_request(
    partition: TopicPartition,
    acks: Acks,
    timeout_ms: u32,
    bytes: Bytes,
) -> ClientRequest {
    ClientRequest::Produce(Produce { acks, timeout_ms, partitions: vec![(partition, bytes)] })
}

pub(crate) fn fetch_request(partition: TopicPartition, offset: Offset, max_wait_ms: u32) -> ClientRequest {
    let fetch = PartitionFetch { leader_epoch: NO_EPOCH, offset, last_epoch: NO_EPOCH };
    let partitions = vec![FetchPartition { partition, fetch, max_bytes: 1 << 20 }];
    let reader = FetchReader::Consumer;
    ClientRequest::Fetch(Fetch { reader, max_wait_ms, min_bytes: 1, max_bytes: 1 << 20, partitions })
}

/// The result of a produce request for one partition.
pub(crate) fn produced(response: ClientResponse) -> Result<Offset, PartitionError> {
    match response {
        ClientResponse::Produce(answers) if answers.len() == 1 => {
            answers[0].1.as_ref().map(|produced| produced.base).map_err(|refusal| refusal.error)
        }
        other => panic!("{other:?}"),
    }
}

/// The result of a fetch for one partition.
pub(crate) fn fetched(response: ClientResponse) -> (PartitionFetched, Bytes) {
    match response {
        ClientResponse::Fetch(mut answers) if answers.len() == 1 => {
            let part = answers.remove(0);
            (part.answer, part.records)
        }
        other => panic!("{other:?}"),
    }
}

/// A ListOffsets request for one partition.
pub(crate) fn offset_request(partition: TopicPartition, at: OffsetAt) -> ClientRequest {
    let partitions = vec![OffsetQuery { partition, leader_epoch: NO_EPOCH, at }];
    ClientRequest::ListOffsets(ListOffsets { reader: OffsetReader::Client, partitions })
}

/// The result of a ListOffsets request for one partition.
pub(crate) fn listed(response: ClientResponse) -> Result<Option<ListedOffset>, PartitionError> {
    match response {
        ClientResponse::ListOffsets(answers) if answers.len() == 1 => answers[0].1,
        other => panic!("{other:?}"),
    }
}

/// The values of the data records of these batches.
pub(crate) fn values_of(bytes: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    for batch in batches(bytes).map(|batch| batch.expect("a sound batch")) {
        if !batch.header().is_control() {
            for record in batch.records().expect("not compressed") {
                let value = record.expect("a sound record").value.unwrap_or_default().to_vec();
                values.push(String::from_utf8(value).expect("text"));
            }
        }
    }
    values
}
