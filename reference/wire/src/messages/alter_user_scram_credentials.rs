//! `AlterUserScramCredentials` (51): sets and deletes SCRAM credentials (KIP-554).

crate::message! { request;
    AlterUserScramCredentialsRequest: key 51, versions 0..=0, flexible 0.. {
        deletions: Vec<ScramCredentialDeletion>, 0..;
        upsertions: Vec<ScramCredentialUpsertion>, 0..;
    }

    struct ScramCredentialDeletion {
        name: Str, 0..;
        mechanism: i8, 0..;
    }

    struct ScramCredentialUpsertion {
        name: Str, 0..;
        mechanism: i8, 0..;
        iterations: i32, 0..;
        salt: Bytes, 0..;
        salted_password: Secret, 0..;
    }
}

crate::message! { response;
    AlterUserScramCredentialsResponse: key 51, versions 0..=0, flexible 0.. {
        throttle_time_ms: i32, 0..;
        results: Vec<AlterUserScramCredentialsResult>, 0..;
    }

    struct AlterUserScramCredentialsResult {
        user: Str, 0..;
        error_code: i16, 0..;
        error_message: Option<Str>, 0.., null 0..;
    }
}
