//! `AlterPartitionReassignments` (45): starts or cancels reassignments (KIP-455, KIP-860).

crate::message! { request;
    AlterPartitionReassignmentsRequest: key 45, versions 0..=1, flexible 0.. {
        timeout_ms: i32 = 60000, 0..;
        allow_replication_factor_change: bool = true, 1..;
        topics: Vec<ReassignableTopic>, 0..;
    }

    struct ReassignableTopic {
        name: Str, 0..;
        partitions: Vec<ReassignablePartition>, 0..;
    }

    struct ReassignablePartition {
        partition_index: i32, 0..;
        replicas: Option<Vec<i32>>, 0.., null 0..;
    }
}

crate::message! { response;
    AlterPartitionReassignmentsResponse: key 45, versions 0..=1, flexible 0.. {
        throttle_time_ms: i32, 0..;
        allow_replication_factor_change: bool = true, 1..;
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
        responses: Vec<ReassignableTopicResponse>, 0..;
    }

    struct ReassignableTopicResponse {
        name: Str, 0..;
        partitions: Vec<ReassignablePartitionResponse>, 0..;
    }

    struct ReassignablePartitionResponse {
        partition_index: i32, 0..;
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
    }
}
