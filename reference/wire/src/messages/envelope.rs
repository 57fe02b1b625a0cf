//! `Envelope` (58): a client's request that a broker forwards to the active controller (KIP-590).

crate::message! { request;
    EnvelopeRequest: key 58, versions 0..=0, flexible 0.. {
        request_data: Bytes, 0..;
        request_principal: Option<Bytes>, 0.., null 0..;
        client_host_address: Bytes, 0..;
    }
}

crate::message! { response;
    EnvelopeResponse: key 58, versions 0..=0, flexible 0.. {
        response_data: Option<Bytes>, 0.., null 0..;
        error_code: i16, 0..;
    }
}
