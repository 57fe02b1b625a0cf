//! `SaslAuthenticate` (36): one step of a SASL mechanism (KIP-152, KIP-368).

crate::message! { request;
    SaslAuthenticateRequest: key 36, versions 0..=2, flexible 2.. {
        auth_bytes: Secret, 0..;
    }
}

crate::message! { response;
    SaslAuthenticateResponse: key 36, versions 0..=2, flexible 2.. {
        error_code: i16, 0..;
        error_message: Option<Str>, 0.., null 0..;
        auth_bytes: Bytes, 0..;
        session_lifetime_ms: i64, 1..;
    }
}
