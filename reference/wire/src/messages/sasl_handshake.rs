//! `SaslHandshake` (17): chooses a SASL mechanism (KIP-43).

crate::message! { request;
    SaslHandshakeRequest: key 17, versions 0..=1, flexible none {
        mechanism: Str, 0..;
    }
}

crate::message! { response;
    SaslHandshakeResponse: key 17, versions 0..=1, flexible none {
        error_code: i16, 0..;
        mechanisms: Vec<Str>, 0..;
    }
}
