//! `UpdateMetadata` (6): a ZooKeeper-elected controller sends cluster metadata to a broker. As in Kafka 3.9;
//! removed in Kafka 4.

crate::message! { request;
    UpdateMetadataRequest: key 6, versions 0..=8, flexible 6.. {
        controller_id: i32, 0..;
        is_kraft_controller: bool, 8..;
        controller_epoch: i32, 0..;
        broker_epoch: i64 = -1, 5..;
        ungrouped_partition_states: Vec<PartitionState>, 0..=4;
        topic_states: Vec<TopicState>, 5..;
        live_brokers: Vec<Broker>, 0..;
    } tagged {
        0: kind: i8, 8..;
    }

    struct TopicState {
        topic_name: Str, 5..;
        topic_id: Uuid, 7..;
        partition_states: Vec<PartitionState>, 5..;
    }

    struct Broker {
        id: i32, 0..;
        v0_host: Str, 0..=0;
        v0_port: i32, 0..=0;
        endpoints: Vec<Endpoint>, 1..;
        rack: Option<Str>, 2.., null 0..;
    }

    struct Endpoint {
        port: i32, 1..;
        host: Str, 1..;
        listener: Str, 3..;
        security_protocol: i16, 1..;
    }

    struct PartitionState {
        topic_name: Str, 0..=4;
        partition_index: i32, 0..;
        controller_epoch: i32, 0..;
        leader: i32, 0..;
        leader_epoch: i32, 0..;
        isr: Vec<i32>, 0..;
        zk_version: i32, 0..;
        replicas: Vec<i32>, 0..;
        offline_replicas: Vec<i32>, 4..;
    }
}

crate::message! { response;
    UpdateMetadataResponse: key 6, versions 0..=8, flexible 6.. {
        error_code: i16, 0..;
    }
}
