//! `StopReplica` (5): a ZooKeeper-elected controller tells a broker to stop replicas. As in Kafka 3.9;
//! removed in Kafka 4.

crate::message! { request;
    StopReplicaRequest: key 5, versions 0..=4, flexible 2.. {
        controller_id: i32, 0..;
        is_kraft_controller: bool, 4..;
        controller_epoch: i32, 0..;
        broker_epoch: i64 = -1, 1..;
        delete_partitions: bool, 0..=2;
        ungrouped_partitions: Vec<PartitionV0>, 0..=0;
        topics: Vec<TopicV1>, 1..=2;
        topic_states: Vec<TopicState>, 3..;
    }

    struct PartitionV0 {
        topic_name: Str, 0..=0;
        partition_index: i32, 0..=0;
    }

    struct TopicV1 {
        name: Str, 1..=2;
        partition_indexes: Vec<i32>, 1..=2;
    }

    struct TopicState {
        topic_name: Str, 3..;
        partition_states: Vec<PartitionState>, 3..;
    }

    struct PartitionState {
        partition_index: i32, 3..;
        leader_epoch: i32 = -1, 3..;
        delete_partition: bool, 3..;
    }
}

crate::message! { response;
    StopReplicaResponse: key 5, versions 0..=4, flexible 2.. {
        error_code: i16, 0..;
        partition_errors: Vec<PartitionError>, 0..;
    }

    struct PartitionError {
        topic_name: Str, 0..;
        partition_index: i32, 0..;
        error_code: i16, 0..;
    }
}
