//! `LeaderAndIsr` (4): a ZooKeeper-elected controller tells a broker which partitions it leads and follows.
//! As in Kafka 3.9; removed in Kafka 4.

crate::message! { request;
    LeaderAndIsrRequest: key 4, versions 0..=7, flexible 4.. {
        controller_id: i32, 0..;
        is_kraft_controller: bool, 7..;
        controller_epoch: i32, 0..;
        broker_epoch: i64 = -1, 2..;
        kind: i8, 5..;
        ungrouped_partition_states: Vec<PartitionState>, 0..=1;
        topic_states: Vec<TopicState>, 2..;
        live_leaders: Vec<LiveLeader>, 0..;
    }

    struct TopicState {
        topic_name: Str, 2..;
        topic_id: Uuid, 5..;
        partition_states: Vec<PartitionState>, 2..;
    }

    struct LiveLeader {
        broker_id: i32, 0..;
        host_name: Str, 0..;
        port: i32, 0..;
    }

    struct PartitionState {
        topic_name: Str, 0..=1;
        partition_index: i32, 0..;
        controller_epoch: i32, 0..;
        leader: i32, 0..;
        leader_epoch: i32, 0..;
        isr: Vec<i32>, 0..;
        partition_epoch: i32, 0..;
        replicas: Vec<i32>, 0..;
        adding_replicas: Vec<i32>, 3..;
        removing_replicas: Vec<i32>, 3..;
        is_new: bool, 1..;
        leader_recovery_state: i8, 6..;
    }
}

crate::message! { response;
    LeaderAndIsrResponse: key 4, versions 0..=7, flexible 4.. {
        error_code: i16, 0..;
        partition_errors: Vec<PartitionError>, 0..=4;
        topics: Vec<TopicError>, 5..;
    }

    struct TopicError {
        topic_id: Uuid, 5..;
        partition_errors: Vec<PartitionError>, 5..;
    }

    struct PartitionError {
        topic_name: Str, 0..=4;
        partition_index: i32, 0..;
        error_code: i16, 0..;
    }
}
