//! Records in `__consumer_offsets` that no coordinator wrote.

use highwater_core::batch::BatchBuilder;
use highwater_wire::ErrorCode;

use crate::harness::{Member, committed, fetched, loaded, one, write_offsets};
use crate::support::{Connection, run};

#[test]
fn stray_record_does_not_end_the_groups_of_its_partition() {
    run(async {
        let (place, server, mut connection) = one().await;

        let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as i64;
        let mut stray = BatchBuilder::default();
        stray.record(now, Some(b"k"), Some(b"hello")).record(now, Some(b"\0\x01cut"), None);
        write_offsets(&server, "g", stray.build()).await;
        assert_eq!(committed(&connection.ask(&Member::of("g").commit(7), 9).await), ErrorCode::NONE);
        server.stop().await.expect("it stops");
        let server = place.start().await;
        let mut connection = Connection::to(&server).await;
        loaded(&mut connection, "g").await;
        assert_eq!(fetched(&mut connection, "g", 0).await, (0, 7));
    });
}
