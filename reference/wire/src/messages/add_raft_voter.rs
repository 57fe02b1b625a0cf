//! `AddRaftVoter` (80): makes an observer a voter (KIP-853).

crate::message! { request;
    AddRaftVoterRequest: key 80, versions 0..=1, flexible 0.. {
        cluster_id: Option<Str>, 0.., null 0..;
        timeout_ms: i32, 0..;
        voter_id: i32, 0..;
        voter_directory_id: Uuid, 0..;
        listeners: Vec<Listener>, 0..;
        ack_when_committed: bool = true, 1..;
    }

    struct Listener {
        name: Str, 0..;
        host: Str, 0..;
        port: u16, 0..;
    }
}

crate::message! { response;
    AddRaftVoterResponse: key 80, versions 0..=1, flexible 0.. {
        throttle_time_ms: i32, 0..;
        error_code: i16, 0..;
        error_message: Option<Str>, 0.., null 0..;
    }
}
