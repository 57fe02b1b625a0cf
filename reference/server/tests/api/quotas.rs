//! Client quotas.

use highwater_wire::ErrorCode;
use highwater_wire::messages::alter_client_quotas::request::{EntityData, EntryData, OpData};
use highwater_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use tokio::time::Instant;

use crate::harness::{append, batch, error, fetch, fetched, produce, with_node};
use crate::support::{Connection, create};

/// Sets or removes a quota of a client id.
async fn set(connection: &mut Connection, client: &str, key: &str, value: Option<f64>) -> ErrorCode {
    let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: Some(client.into()) }];
    let ops = vec![OpData { key: key.into(), value: value.unwrap_or(0.0), remove: value.is_none() }];
    let request = AlterClientQuotasRequest { entries: vec![EntryData { entity, ops }], validate_only: false };
    error(connection.ask(&request, 1).await.entries[0].error_code)
}

#[test]
fn producer_over_its_quota_is_told_and_made_to_wait() {
    with_node(&[], async |_server, mut c| {
        let id = create(&mut c, "t", 1, 1).await;
        let request = produce("t", id, -1, Some(batch(&[&"x".repeat(102_000)])));
        assert_eq!(set(&mut c, "other", "producer_byte_rate", Some(1.0)).await, ErrorCode::NONE);
        assert_eq!(c.ask(&request, 13).await.throttle_time_ms, 0);
        assert_eq!(set(&mut c, "test", "producer_byte_rate", Some(10_000.0)).await, ErrorCode::NONE);
        let began = Instant::now();
        assert!((200..220).contains(&c.ask(&request, 13).await.throttle_time_ms));
        append(&mut c, id, "x").await;
        assert!(began.elapsed().as_millis() >= 200);
    });
}

#[test]
fn consumer_over_its_quota_gets_nothing_on_a_new_connection_until_the_quota_is_removed() {
    with_node(&[], async |server, mut c| {
        let id = create(&mut c, "t", 1, 1).await;
        append(&mut c, id, &"x".repeat(100_000)).await;
        assert_eq!(set(&mut c, "test", "consumer_byte_rate", Some(1.0)).await, ErrorCode::NONE);
        let first = c.ask(&fetch("t", id, 0), 17).await;
        assert!(first.throttle_time_ms > 99_000_000 && fetched(&first).2.len() > 100_000);
        let second = Connection::to(&server).await.ask(&fetch("t", id, 0), 17).await;
        assert!(second.throttle_time_ms > 99_000_000 && second.responses.is_empty());
        assert_eq!(set(&mut c, "test", "consumer_byte_rate", None).await, ErrorCode::NONE);
        assert_eq!(fetched(&c.ask(&fetch("t", id, 0), 17).await), fetched(&first));
    });
}

#[test]
fn invalid_quotas_are_not_stored() {
    with_node(&[], async |_server, mut c| {
        for value in [0.0, -1.0, 1.5, 1e30, f64::NAN] {
            assert_eq!(set(&mut c, "a", "producer_byte_rate", Some(value)).await, ErrorCode::INVALID_REQUEST);
        }
        assert_eq!(set(&mut c, "a", "connection_creation_rate", Some(1.0)).await, ErrorCode::INVALID_REQUEST);
        assert_eq!(c.ask(&DescribeClientQuotasRequest::default(), 1).await.entries, Some(Vec::new()));
    });
}
