//! Fetches that are large enough to be sent straight from the segment files.

use bytes::Bytes;
use highwater_core::batch::batches;
use highwater_wire::messages::fetch::request::FetchPartition;
use highwater_wire::messages::{FetchRequest, FetchResponse};
use highwater_wire::{ErrorCode, Message, Uuid};

use crate::harness::{batch, fetch, produce, produced, with_node};
use crate::support::{Connection, create};

/// The size of each partition's one record. Small and large ones alternate, and together they overfill a socket.
const SIZES: [usize; 6] = [900_000, 10, 800_000, 700_000, 20_000, 100_000];

fn value(partition: usize) -> String {
    partition.to_string().repeat(SIZES[partition])
}

async fn append(connection: &mut Connection, id: Uuid, partition: usize) {
    let mut request = produce("t", id, -1, Some(batch(&[&value(partition)])));
    request.topic_data[0].partition_data[0].index = partition as i32;
    assert_eq!(produced(&connection.ask(&request, 13).await).0, ErrorCode::NONE);
}

async fn filled(connection: &mut Connection) -> FetchRequest {
    let id = create(connection, "t", SIZES.len() as i32, 1).await;
    for partition in 0..SIZES.len() {
        append(connection, id, partition).await;
    }
    let mut request = fetch("t", id, 0);
    let first = request.topics[0].partitions[0].clone();
    let partitions = (0..SIZES.len() as i32).map(|partition| FetchPartition { partition, ..first.clone() });
    request.topics[0].partitions = partitions.collect();
    request
}

/// The partitions that have records. Checks that those are their own.
fn with_records(response: &FetchResponse) -> Vec<i32> {
    let mut found = Vec::new();
    for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
        let records: Bytes = partition.records.clone().unwrap_or_default();
        for batch in batches(&records) {
            let record = batch.expect("a valid checksum").records().unwrap().next().unwrap().unwrap();
            assert!(record.value == Some(value(partition.partition_index as usize).as_bytes()));
            found.push(partition.partition_index);
        }
    }
    found
}

#[test]
fn pipelined_fetches_get_their_own_records_in_every_version() {
    with_node(&[], async |_server, mut connection| {
        let request = filled(&mut connection).await;
        for version in FetchRequest::VERSIONS {
            connection.send(&request, version).await;
        }
        for version in FetchRequest::VERSIONS {
            let response = connection.receive::<FetchRequest>(version).await;
            assert_eq!(with_records(&response), [0, 1, 2, 3, 4, 5], "v{version}");
        }
    });
}

#[test]
fn limit_of_the_request_counts_records_in_files() {
    with_node(&[], async |_server, mut connection| {
        let request = filled(&mut connection).await;
        for (max_bytes, expected) in [(1, &[0][..]), (1_650_000, &[0, 1, 3, 4])] {
            let response = connection.ask(&FetchRequest { max_bytes, ..request.clone() }, 18).await;
            assert_eq!(with_records(&response), expected, "at most {max_bytes} bytes");
        }
    });
}

/// Closed segments are sent from other threads. The responses overfill the socket, so those find it full too.
#[test]
fn pipelined_fetches_of_closed_segments_get_their_own_records() {
    with_node(&[("log.segment.bytes", "1048576")], async |_server, mut connection| {
        let mut request = filled(&mut connection).await;
        request.topics[0].partitions.retain(|partition| [0, 2, 3].contains(&partition.partition));
        for partition in [0, 2, 3] {
            append(&mut connection, request.topics[0].topic_id, partition).await;
        }
        for _ in 0..10 {
            connection.send(&request, 18).await;
        }
        for _ in 0..10 {
            assert_eq!(with_records(&connection.receive::<FetchRequest>(18).await), [0, 2, 3]);
        }
    });
}
