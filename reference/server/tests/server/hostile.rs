//! Bad input closes its own connection and affects nothing else.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use highwater_wire::header::{RequestHeader, decode_response};
use highwater_wire::messages::{ApiVersionsRequest, FetchRequest, MetadataRequest};
use highwater_wire::{Api, ErrorCode};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use crate::support::{Connection, address, api_versions, places, run, until, with_server};

/// A frame of these bytes.
fn framed(content: &[u8]) -> Vec<u8> {
    let mut frame = (content.len() as u32).to_be_bytes().to_vec();
    frame.extend_from_slice(content);
    frame
}

/// A request header with API, version and correlation id, and a null client id.
fn header(key: i16, version: i16) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.extend_from_slice(&key.to_be_bytes());
    bytes.extend_from_slice(&version.to_be_bytes());
    bytes.extend_from_slice(&5_i32.to_be_bytes());
    bytes.extend_from_slice(&(-1_i16).to_be_bytes());
    bytes
}

/// Sends these bytes on a new connection, and checks that it is closed without a response while another keeps
/// working.
fn closes(bytes: &[u8]) {
    with_server(&[("socket.request.max.bytes", "1000")], async |server| {
        let mut other = Connection::to(server).await;
        let mut connection = Connection::to(server).await;
        connection.write(bytes).await;
        assert_eq!(connection.frame().await, None);
        assert_eq!(other.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
        until("only the other is left", async || server.connections() == 1).await;
    });
}

#[test]
fn frame_of_negative_length_closes_its_connection() {
    closes(&[0xff, 0xff, 0xff, 0xff]);
}

#[test]
fn frame_beyond_the_limit_closes_its_connection_before_it_is_read() {
    closes(&1001_u32.to_be_bytes());
}

#[test]
fn request_that_multiplies_names_or_stored_data_closes_its_connection() {
    let text = |length: u16| [&length.to_be_bytes()[..], &vec![b'x'; length.into()]].concat();
    let list = |count: u32, item: &[u8]| [&count.to_be_bytes()[..], &item.repeat(count as usize)].concat();
    let topic = |name, count, size| list(1, &[text(name), list(count, &vec![0; size])].concat());
    with_server(&[], async |server| {
        for (api, version, body) in [
            (Api::OffsetFetch, 5, vec![text(1), topic(1, 102, 4)]),
            (Api::OffsetCommit, 5, vec![text(32_000), vec![0; 6], topic(1, 5000, 14)]),
            (Api::OffsetDelete, 0, vec![text(1), topic(1, 102, 4)]),
            (Api::DescribeGroups, 0, vec![list(102, &text(1))]),
            (Api::ElectLeaders, 0, vec![topic(32_000, 5000, 4), vec![0; 4]]),
        ] {
            let mut connection = Connection::to(server).await;
            connection.write(&framed(&[header(api.key(), version), body.concat()].concat())).await;
            assert!(connection.frame().await.is_none(), "{api:?} gets a response");
        }
    });
}

#[test]
fn garbage_closes_its_connection() {
    closes(&framed(&[0xa5; 100]));
}

#[test]
fn empty_frame_closes_its_connection() {
    closes(&framed(&[]));
}

#[test]
fn unknown_api_closes_its_connection() {
    closes(&framed(&header(999, 0)));
}

#[test]
fn unknown_version_closes_its_connection() {
    closes(&framed(&header(Api::Metadata.key(), 999)));
}

#[test]
fn truncated_body_closes_its_connection() {
    closes(&framed(&[header(Api::Metadata.key(), 1), vec![0, 0]].concat()));
}

#[test]
fn count_that_lies_closes_its_connection() {
    closes(&framed(&[header(Api::Metadata.key(), 1), vec![0x7f, 0xff, 0xff, 0xff]].concat()));
}

#[test]
fn api_of_the_other_listener_closes_its_connection() {
    closes(&framed(&header(Api::Vote.key(), 0)));
}

#[test]
fn unknown_version_of_api_versions_is_answered_with_those_that_are_known() {
    with_server(&[], async |server| {
        let mut connection = Connection::to(server).await;
        connection.write(&framed(&[header(Api::ApiVersions.key(), 99), vec![0]].concat())).await;
        let frame = connection.frame().await.expect("a response");
        let response = decode_response::<ApiVersionsRequest>(0, frame).expect("a response in version 0");
        assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_VERSION.0);
        let of_itself = response.api_keys.iter().find(|api| api.api_key == Api::ApiVersions.key());
        assert_eq!(of_itself.map(|api| api.max_version), Some(*Api::ApiVersions.versions().end()));
        // The client can retry on the same connection.
        assert_eq!(connection.ask(&api_versions(), 3).await.error_code, 0);
    });
}

#[test]
fn requests_that_come_byte_by_byte_are_answered() {
    with_server(&[], async |server| {
        let mut connection = Connection::to(server).await;
        let frame = framed(&header(Api::ApiVersions.key(), 0));
        for byte in [frame.clone(), frame].concat() {
            connection.write(&[byte]).await;
        }
        for _ in 0..2 {
            assert_eq!(connection.receive::<ApiVersionsRequest>(0).await.error_code, 0);
        }
    });
}

#[test]
fn requests_at_once_are_answered_in_their_order() {
    with_server(&[], async |server| {
        let mut connection = Connection::to(server).await;
        for number in 0..200_i32 {
            let mut request = header(Api::ApiVersions.key(), 0);
            request[4..8].copy_from_slice(&number.to_be_bytes());
            connection.write(&framed(&request)).await;
        }
        for number in 0..200_i32 {
            let frame = connection.frame().await.expect("a response");
            assert_eq!(frame[..4], number.to_be_bytes());
        }
    });
}

#[test]
fn client_that_does_not_read_is_not_read_from() {
    with_server(&[("socket.send.buffer.bytes", "4096")], async |server| {
        let mut connection = Connection::to(server).await;
        let request = framed(&header(Api::ApiVersions.key(), 0)).repeat(1000);
        // Write until the server stops reading. It must, since its queues are bounded.
        let mut written = 0;
        while timeout(Duration::from_millis(500), connection.stream.write_all(&request)).await.is_ok() {
            written += request.len();
            assert!(written < 1 << 28, "the server takes everything");
        }
        let mut other = Connection::to(server).await;
        assert_eq!(other.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
    });
}

#[test]
fn connections_beyond_the_limit_of_an_address_are_closed() {
    with_server(&[("max.connections.per.ip", "2")], async |server| {
        let mut first = Connection::to(server).await;
        let second = Connection::to(server).await;
        until("both are in", async || server.connections() == 2).await;
        assert_eq!(Connection::to(server).await.frame().await, None);
        assert_eq!(first.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
        drop(second);
        until("there is room again", async || server.connections() == 1).await;
        let mut third = Connection::to(server).await;
        assert_eq!(third.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
    });
}

#[test]
fn idle_connection_is_closed() {
    with_server(&[("connections.max.idle.ms", "50")], async |server| {
        let mut connection = Connection::to(server).await;
        assert_eq!(connection.frame().await, None);
    });
}

#[test]
fn random_requests_end_their_connections_only() {
    with_server(&[], async |server| {
        let broker = address(server, "PLAINTEXT");
        let controller = address(server, "CONTROLLER");
        let mut rng = highwater_core::Rng::new(1);
        for api in Api::ALL {
            for version in api.versions() {
                let body: Vec<u8> = (0..rng.below(60)).map(|_| rng.below(6) as u8).collect();
                let request = framed(&[header(api.key(), version), body].concat());
                for address in [broker, controller] {
                    let mut connection = Connection::open(address).await;
                    connection.write(&request).await;
                    connection.stream.shutdown().await.expect("its end");
                    // The connection ends, with or without a response.
                    while connection.frame().await.is_some() {}
                }
            }
        }
        let mut connection = Connection::open(broker).await;
        let metadata = connection.ask(&MetadataRequest::default(), 12).await;
        assert_eq!(metadata.cluster_id.as_deref(), Some(crate::support::CLUSTER));
    });
}

#[test]
fn header_of_these_tests_is_one() {
    let (decoded, rest) = RequestHeader::decode(Bytes::from(header(18, 0))).expect("a header");
    assert_eq!(
        (decoded.api, decoded.correlation, decoded.client, rest.len()),
        (Api::ApiVersions, 5, None, 0)
    );
}

#[test]
fn half_a_request_is_waited_for_no_longer_than_an_idle_connection() {
    with_server(&[("connections.max.idle.ms", "50")], async |server| {
        let mut connection = Connection::to(server).await;
        let request = framed(&header(Api::ApiVersions.key(), 0));
        connection.write(&request[..request.len() - 1]).await;
        assert_eq!(connection.frame().await, None);
        until("it is out", async || server.connections() == 0).await;
    });
}

#[test]
fn client_that_only_listens_any_more_is_answered_and_then_closed() {
    with_server(&[], async |server| {
        let mut connection = Connection::to(server).await;
        connection.send(&ApiVersionsRequest::default(), 0).await;
        connection.stream.shutdown().await.expect("its end");
        assert_eq!(connection.receive::<ApiVersionsRequest>(0).await.error_code, 0);
        assert_eq!(connection.frame().await, None);
    });
}

#[test]
fn clients_that_vanish_leave_nothing_behind() {
    with_server(&[], async |server| {
        server.serves().await.expect("it serves");
        for _ in 0..50 {
            let mut connection = Connection::to(server).await;
            let fetch = FetchRequest { max_wait_ms: i32::MAX, min_bytes: i32::MAX, ..Default::default() };
            connection.send(&fetch, 4).await;
            // Close with a reset instead of gracefully.
            connection.stream.set_zero_linger().expect("a socket");
        }
        until("all are out", async || server.connections() == 0).await;
        let mut other = Connection::to(server).await;
        assert_eq!(other.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
    });
}

#[cfg(target_os = "linux")]
#[test]
fn frames_that_are_announced_and_do_not_come_take_no_memory() {
    /// The length that each client announces: the maximum allowed.
    const ANNOUNCED: u32 = 100 << 20;
    const CLIENTS: u64 = 200;
    with_server(&[], async |server| {
        let before = address_space();
        let mut connections = Vec::new();
        for _ in 0..CLIENTS {
            let mut connection = Connection::to(server).await;
            connection.write(&ANNOUNCED.to_be_bytes()).await;
            connection.write(&header(Api::Produce.key(), 9)).await;
            connections.push(connection);
        }
        until("all are in", async || server.connections() == connections.len()).await;
        let mut other = Connection::to(server).await;
        assert_eq!(other.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
        // Other tests allocate in the meantime, but far less than this.
        let grown = address_space().saturating_sub(before);
        assert!(grown < CLIENTS * u64::from(ANNOUNCED) / 4, "{grown} bytes more were asked of the system");
    });
}

/// The peak number of bytes that this process has had mapped, touched or not.
#[cfg(target_os = "linux")]
fn address_space() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("it is there");
    let line = status.lines().find_map(|line| line.strip_prefix("VmPeak:")).expect("a line for it");
    let kib = line.trim().trim_end_matches("kB").trim().parse::<u64>().expect("a number");
    kib << 10
}

/// The warnings logged by the servers of all tests.
static LOGGED: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// A subscriber that collects warnings.
struct Log;

impl tracing::Subscriber for Log {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::WARN
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::Id {
        tracing::Id::from_u64(1)
    }

    fn record(&self, _: &tracing::Id, _: &tracing::span::Record<'_>) {}

    fn record_follows_from(&self, _: &tracing::Id, _: &tracing::Id) {}

    fn event(&self, event: &tracing::Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            line.push_str(&format!("{field}={value:?} "));
        });
        LOGGED.lock().expect("no panic").push(line);
    }

    fn enter(&self, _: &tracing::Id) {}

    fn exit(&self, _: &tracing::Id) {}
}

#[test]
fn reason_for_closing_a_connection_is_logged_once_with_its_client() {
    // No other test sets a subscriber.
    tracing::subscriber::set_global_default(Log).expect("there is no other");
    run(async {
        let place = &places(1, &[])[0];
        let server = place.start().await;
        let mut connection = Connection::to(&server).await;
        let client = connection.stream.local_addr().expect("an address").to_string();
        connection.write(&framed(&header(999, 0)).repeat(20)).await;
        assert_eq!(connection.frame().await, None);
        let about = || {
            let logged = LOGGED.lock().expect("no panic");
            logged.iter().filter(|line| line.contains(&client)).cloned().collect::<Vec<_>>()
        };
        until("it is logged", async || !about().is_empty()).await;
        server.abandon().await;
        let about = about();
        assert!(about.len() == 1 && about[0].contains("999"), "{about:?}");
    });
}
