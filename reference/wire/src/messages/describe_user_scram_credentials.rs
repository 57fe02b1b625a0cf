//! `DescribeUserScramCredentials` (50): lists SCRAM credentials, without their keys (KIP-554).

crate::message! { request;
    DescribeUserScramCredentialsRequest: key 50, versions 0..=0, flexible 0.. {
        users: Option<Vec<UserName>>, 0.., null 0..;
    }

    struct UserName {
        name: Str, 0..;
    }
}

crate::message! { response;
    DescribeUserScramCredentialsResponse: key 50, versions 0..=0, flexible 0.. {
        throttle_time_ms: i32, 0..;
        error_code: i16, 0..;
        error_message: Option<Str>, 0.., null 0..;
        results: Vec<DescribeUserScramCredentialsResult>, 0..;
    }

    struct DescribeUserScramCredentialsResult {
        user: Str, 0..;
        error_code: i16, 0..;
        error_message: Option<Str>, 0.., null 0..;
        credential_infos: Vec<CredentialInfo>, 0..;
    }

    struct CredentialInfo {
        mechanism: i8, 0..;
        iterations: i32, 0..;
    }
}
