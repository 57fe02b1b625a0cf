//! `RemoveRaftVoter` (81): makes a voter an observer (KIP-853).

crate::message! { request;
    RemoveRaftVoterRequest: key 81, versions 0..=0, flexible 0.. {
        cluster_id: Option<Str>, 0.., null 0..;
        voter_id: i32, 0..;
        voter_directory_id: Uuid, 0..;
    }
}

crate::message! { response;
    RemoveRaftVoterResponse: key 81, versions 0..=0, flexible 0.. {
        throttle_time_ms: i32, 0..;
        error_code: i16, 0..;
        error_message: Option<Str>, 0.., null 0..;
    }
}
