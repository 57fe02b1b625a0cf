//! A blocking HTTP client, for key sets, tokens and secrets.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use ureq::http::Response;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body};

const TIMEOUT: Duration = Duration::from_secs(5);

/// A client that follows no redirect and uses no proxy.
pub(crate) fn agent(trusted: &[CertificateDer<'_>]) -> Agent {
    let trusted: Vec<_> = trusted.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(crate::tls::provider()))
        .root_certs(RootCerts::new_with_certs(&trusted));
    let agent = Agent::config_builder()
        .tls_config(tls.build())
        .timeout_global(Some(TIMEOUT))
        .max_redirects(0)
        .proxy(None);
    agent.build().new_agent()
}

/// The body of a successful response.
pub(crate) fn text(mut response: Response<Body>, bytes_max: u64) -> Result<String, ureq::Error> {
    match response.status() {
        status if status.is_success() => response.body_mut().with_config().limit(bytes_max).read_to_string(),
        status => Err(ureq::Error::StatusCode(status.as_u16())),
    }
}
