//! `AlterReplicaLogDirs` (34): moves replicas between a broker's log directories (KIP-113).

crate::message! { request;
    AlterReplicaLogDirsRequest: key 34, versions 1..=2, flexible 2.. {
        dirs: Vec<AlterReplicaLogDir>, 0..;
    }

    struct AlterReplicaLogDir {
        path: Str, 0..;
        topics: Vec<AlterReplicaLogDirTopic>, 0..;
    }

    struct AlterReplicaLogDirTopic {
        name: Str, 0..;
        partitions: Vec<i32>, 0..;
    }
}

crate::message! { response;
    AlterReplicaLogDirsResponse: key 34, versions 1..=2, flexible 2.. {
        throttle_time_ms: i32, 0..;
        results: Vec<AlterReplicaLogDirTopicResult>, 0..;
    }

    struct AlterReplicaLogDirTopicResult {
        topic_name: Str, 0..;
        partitions: Vec<AlterReplicaLogDirPartitionResult>, 0..;
    }

    struct AlterReplicaLogDirPartitionResult {
        partition_index: i32, 0..;
        error_code: i16, 0..;
    }
}
