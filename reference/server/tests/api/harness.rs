//! Shared helpers: a single node, topics, records.

use std::future::Future;

use bytes::Bytes;
use highwater_core::batch::{BatchBuilder, Codec};
use highwater_server::Server;
use highwater_wire::messages::create_partitions::request::CreatePartitionsTopic;
use highwater_wire::messages::delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic};
use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic};
use highwater_wire::messages::list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic};
use highwater_wire::messages::produce::request::{PartitionProduceData, TopicProduceData};
use highwater_wire::messages::{
    CreatePartitionsRequest, DeleteRecordsRequest, FetchRequest, FetchResponse, ListOffsetsRequest,
    ProduceRequest, ProduceResponse,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use crate::support::{Connection, places, run};

/// Makes a node elect itself quickly, since these tests are not about elections.
pub(crate) const SOON: [(&str, &str); 1] = [("controller.quorum.election.timeout.ms", "20")];

/// Runs a test with a connection to a single ready node.
pub(crate) fn with_node<F: Future<Output = ()>>(
    further: &[(&str, &str)],
    test: impl FnOnce(Server, Connection) -> F,
) {
    run(async {
        let place = &places(1, &[&SOON, further].concat())[0];
        let (server, connection) = place.serve().await;
        test(server, connection).await;
    });
}

pub(crate) fn error(code: i16) -> ErrorCode {
    ErrorCode(code)
}

/// A batch of records with these values.
pub(crate) fn batch(values: &[&str]) -> Bytes {
    let mut batch = BatchBuilder::new(0, -1);
    for value in values {
        batch.record(now_ms(), None, Some(value.as_bytes()));
    }
    batch.build().into()
}

pub(crate) fn now_ms() -> i64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
    now.as_millis() as i64
}

/// The same, compressed.
pub(crate) fn compressed(values: &[&str], codec: Codec) -> Bytes {
    highwater_compression::compressed(batch(values).to_vec(), codec).expect("compressed").into()
}

/// A request to append to partition 0 of a topic, by its name or id.
pub(crate) fn produce(name: &'static str, id: Uuid, acks: i16, records: Option<Bytes>) -> ProduceRequest {
    let partition = PartitionProduceData { index: 0, records };
    let topic =
        TopicProduceData { name: Str::from_static(name), topic_id: id, partition_data: vec![partition] };
    ProduceRequest { acks, timeout_ms: 5_000, topic_data: vec![topic], ..Default::default() }
}

/// Appends a record to partition 0 of the topic `t`.
pub(crate) async fn append(connection: &mut Connection, id: Uuid, value: &str) {
    let response = connection.ask(&produce("t", id, -1, Some(batch(&[value]))), 13).await;
    assert_eq!(produced(&response).0, ErrorCode::NONE);
}

/// The error and offset of the only partition.
pub(crate) fn produced(response: &ProduceResponse) -> (ErrorCode, i64) {
    let partition = &response.responses[0].partition_responses[0];
    (error(partition.error_code), partition.base_offset)
}

/// A request to read partition 0 of a topic, by its name or id, without a session.
pub(crate) fn fetch(name: &'static str, id: Uuid, offset: i64) -> FetchRequest {
    let partition = FetchPartition {
        partition: 0,
        fetch_offset: offset,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let topic = FetchTopic { topic: Str::from_static(name), topic_id: id, partitions: vec![partition] };
    FetchRequest { max_wait_ms: 100, min_bytes: 1, topics: vec![topic], ..Default::default() }
}

/// The error, high watermark and records of the only partition.
pub(crate) fn fetched(response: &FetchResponse) -> (ErrorCode, i64, Bytes) {
    let partition = &response.responses[0].partitions[0];
    let records = partition.records.clone().unwrap_or_default();
    (error(partition.error_code), partition.high_watermark, records)
}

/// A request for an offset of partition 0 of a topic.
pub(crate) fn list(name: &str, timestamp: i64) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition { timestamp, ..Default::default() };
    let topic = ListOffsetsTopic { name: name.into(), partitions: vec![partition] };
    ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() }
}

/// A request to delete records of partition 0 of a topic.
pub(crate) fn delete_records(name: &str, offset: i64) -> DeleteRecordsRequest {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic { name: name.into(), partitions }],
        timeout_ms: 10_000,
    }
}

/// A request to grow a topic to this many partitions.
pub(crate) fn more_partitions(name: &str, count: i32) -> CreatePartitionsRequest {
    let topics = vec![CreatePartitionsTopic { name: name.into(), count, assignments: None }];
    CreatePartitionsRequest { topics, timeout_ms: 10_000, validate_only: false }
}
