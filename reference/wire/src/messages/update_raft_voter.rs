//! `UpdateRaftVoter` (82): a voter tells the leader its endpoints and versions (KIP-853).

crate::message! { request;
    UpdateRaftVoterRequest: key 82, versions 0..=0, flexible 0.. {
        cluster_id: Option<Str>, 0.., null 0..;
        current_leader_epoch: i32, 0..;
        voter_id: i32, 0..;
        voter_directory_id: Uuid, 0..;
        listeners: Vec<Listener>, 0..;
        k_raft_version_feature: KRaftVersionFeature, 0..;
    }

    struct Listener {
        name: Str, 0..;
        host: Str, 0..;
        port: u16, 0..;
    }

    struct KRaftVersionFeature {
        min_supported_version: i16, 0..;
        max_supported_version: i16, 0..;
    }
}

crate::message! { response;
    UpdateRaftVoterResponse: key 82, versions 0..=0, flexible 0.. {
        throttle_time_ms: i32, 0..;
        error_code: i16, 0..;
    } tagged {
        0: current_leader: CurrentLeader, 0..;
    }

    struct CurrentLeader {
        leader_id: i32 = -1, 0..;
        leader_epoch: i32 = -1, 0..;
        host: Str, 0..;
        port: i32, 0..;
    }
}
