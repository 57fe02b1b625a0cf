//! AlterReplicaLogDirs and DescribeLogDirs.

use std::path::Path;

use highwater_core::batch::batches;
use highwater_server::Server;
use highwater_wire::messages::alter_replica_log_dirs::request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::{
    AlterReplicaLogDirsRequest, DescribeLogDirsRequest, IncrementalAlterConfigsRequest,
};
use highwater_wire::{ErrorCode, Uuid};

use crate::harness::{SOON, append, fetch, fetched};
use crate::support::{Connection, create, delete, format, places, run, until};

/// The ids of the two directories.
const IDS: [Uuid; 2] = [Uuid(0xa000), Uuid(0xb000)];

fn with_directories(test: impl AsyncFnOnce(&Server, &mut Connection, [&Path; 2])) {
    run(async {
        let home = tempfile::tempdir().unwrap();
        let [a, b] = ["a", "b"].map(|name| home.path().join(name));
        format(&a, 1, IDS[0]);
        format(&b, 1, IDS[1]);
        let place = &places(1, &[SOON[0], ("log.dirs", &format!("{},{}", a.display(), b.display()))])[0];
        let (server, mut connection) = place.serve().await;
        test(&server, &mut connection, [&a, &b]).await;
        server.abandon().await;
    });
}

/// A request to move partition 0 of a topic.
pub(crate) fn moving(name: &str, to: &Path) -> AlterReplicaLogDirsRequest {
    let topics = vec![AlterReplicaLogDirTopic { name: name.into(), partitions: vec![0] }];
    AlterReplicaLogDirsRequest {
        dirs: vec![AlterReplicaLogDir { path: to.display().to_string().into(), topics }],
    }
}

async fn alter(connection: &mut Connection, name: &str, to: &Path) -> ErrorCode {
    ErrorCode(connection.ask(&moving(name, to), 2).await.results[0].partitions[0].error_code)
}

/// The directory's index, whether it is a future log, and the lag of each log.
async fn logs(connection: &mut Connection) -> Vec<(usize, bool, i64)> {
    let mut found = Vec::new();
    for (index, directory) in
        connection.ask(&DescribeLogDirsRequest { topics: None }, 4).await.results.iter().enumerate()
    {
        let partitions = directory.topics.iter().flat_map(|topic| &topic.partitions);
        found.extend(partitions.map(|it| (index, it.is_future_key, it.offset_lag)));
    }
    found
}

fn has_no_log(directory: &Path) -> bool {
    !directory
        .read_dir()
        .unwrap()
        .any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with("t-0"))
}

#[test]
fn replica_arrives_where_it_is_preferred_and_moves_while_it_takes_records() {
    with_directories(async |server, c, directories @ [a, b]| {
        assert_eq!(alter(c, &"t".repeat(214), a).await, ErrorCode::INVALID_TOPIC_EXCEPTION);
        assert_eq!(alter(c, &"t".repeat(213), &a.join("c")).await, ErrorCode::LOG_DIR_NOT_FOUND);
        assert_eq!(alter(c, "t", b).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let (id, mut count) = (create(c, "t", 1, 1).await, 1);
        append(c, id, "x").await;
        assert_eq!(logs(c).await, [(1, false, 0)]);
        for to in [0, 1] {
            assert_eq!(alter(c, "t", directories[to]).await, ErrorCode::NONE);
            until("the controller knows, and the old folder is gone", async || {
                append(c, id, "x").await;
                count += 1;
                let known = server
                    .node()
                    .look(move |node| node.image().topic(id).unwrap().partitions[&0].directories[0]);
                known.await.unwrap() == IDS[to] && has_no_log(directories[1 - to])
            })
            .await;
            assert_eq!(logs(c).await, [(to, false, 0)]);
        }
        let (.., records) = fetched(&c.ask(&fetch("t", id, 0), 13).await);
        assert_eq!(batches(&records).count(), count);
        assert_eq!(std::fs::read(b.join("t-0/00000000000000000000.log")).unwrap(), records);
    });
}

#[test]
fn future_log_goes_with_a_cancellation_or_with_its_topic() {
    with_directories(async |_, c, [a, b]| {
        let name = "replica.alter.log.dirs.io.max.bytes.per.second".into();
        let configs = vec![AlterableConfig { name, config_operation: 0, value: Some("0".into()) }];
        let resources = vec![AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs }];
        c.ask(&IncrementalAlterConfigsRequest { resources, validate_only: false }, 1).await;
        let id = create(c, "t", 1, 1).await;
        append(c, id, "x").await;
        let both = [(0, false, 0), (1, true, 1)];
        for (to, expected) in [(b, &both[..]), (b, &both), (a, &both[..1]), (b, &both)] {
            assert_eq!(alter(c, "t", to).await, ErrorCode::NONE);
            assert_eq!(logs(c).await, expected);
            assert_eq!(has_no_log(b), to == a);
        }
        delete(c, "t").await;
        until("both are removed", async || has_no_log(a) && has_no_log(b)).await;
    });
}
