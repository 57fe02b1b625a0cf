//! `AssignReplicasToDirs` (73): tells the controller which log directory holds each replica (KIP-858).

crate::message! { request;
    AssignReplicasToDirsRequest: key 73, versions 0..=0, flexible 0.. {
        broker_id: i32, 0..;
        broker_epoch: i64 = -1, 0..;
        directories: Vec<DirectoryData>, 0..;
    }

    struct DirectoryData {
        id: Uuid, 0..;
        topics: Vec<TopicData>, 0..;
    }

    struct TopicData {
        topic_id: Uuid, 0..;
        partitions: Vec<PartitionData>, 0..;
    }

    struct PartitionData {
        partition_index: i32, 0..;
    }
}

crate::message! { response;
    AssignReplicasToDirsResponse: key 73, versions 0..=0, flexible 0.. {
        throttle_time_ms: i32, 0..;
        error_code: i16, 0..;
        directories: Vec<DirectoryData>, 0..;
    }

    struct DirectoryData {
        id: Uuid, 0..;
        topics: Vec<TopicData>, 0..;
    }

    struct TopicData {
        topic_id: Uuid, 0..;
        partitions: Vec<PartitionData>, 0..;
    }

    struct PartitionData {
        partition_index: i32, 0..;
        error_code: i16, 0..;
    }
}
