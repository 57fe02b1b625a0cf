//! `ControlledShutdown` (7): a broker asks the ZooKeeper-elected controller to move its leaderships. As in
//! Kafka 3.9; removed in Kafka 4. Version 0 has its own header format and is not supported.

crate::message! { request;
    ControlledShutdownRequest: key 7, versions 1..=3, flexible 3.. {
        broker_id: i32, 0..;
        broker_epoch: i64 = -1, 2..;
    }
}

crate::message! { response;
    ControlledShutdownResponse: key 7, versions 1..=3, flexible 3.. {
        error_code: i16, 0..;
        remaining_partitions: Vec<RemainingPartition>, 0..;
    }

    struct RemainingPartition {
        topic_name: Str, 0..;
        partition_index: i32, 0..;
    }
}
