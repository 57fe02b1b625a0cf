//! The memory of requests that are being read.

use highwater_wire::messages::ApiVersionsRequest;

use crate::support::{Connection, with_server};

/// More than the sockets' buffers hold, so a write of nearly all of it ends only if the server reads.
const LENGTH: usize = 16_000_000;

/// ApiVersions v0, with trailing bytes.
fn large_request() -> Vec<u8> {
    let mut frame = (LENGTH as u32).to_be_bytes().to_vec();
    frame.extend(b"\0\x12\0\0\0\0\0\x01\xff\xff");
    frame.resize(4 + LENGTH, 0);
    frame
}

#[test]
fn large_request_waits_for_memory_while_small_ones_pass() {
    let by_size = [("queued.max.request.bytes", "20000000")];
    let by_count = [("queued.max.requests", "1"), ("socket.request.max.bytes", "20000000")];
    for settings in [&by_size[..], &by_count] {
        with_server(settings, async |server| {
            let request = large_request();
            let (most, last) = request.split_at(LENGTH);
            let mut slow = Connection::to(server).await;
            slow.write(most).await;

            // Send as much as the server takes while it serves many small requests.
            let (mut waiting, mut small) = (Connection::to(server).await, Connection::to(server).await);
            let mut sent = 0;
            for _ in 0..500 {
                sent += waiting.stream.try_write(&most[sent..]).unwrap_or(0);
                assert_eq!(small.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
            }
            assert!(sent < LENGTH / 2, "{sent} bytes were read without memory for them");

            slow.write(last).await;
            assert!(slow.frame().await.is_some());
            waiting.write(&request[sent..]).await;
            assert!(waiting.frame().await.is_some());
        });
    }
}
