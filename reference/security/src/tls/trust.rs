//! Decides whether to accept a peer's certificate.
//!
//! rustls checks chains, names and signatures. Java's users rely on three more things: a certificate may itself be in the
//! trust store, a common name may stand for the host, and the check of the host can be switched off.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
};

use super::Certificate;
use crate::Settings;

#[derive(Debug)]
pub(super) struct Trust {
    listed: Vec<CertificateDer<'static>>,
    subjects: Vec<DistinguishedName>,
    /// The listed certificates that may sign others.
    authorities: Arc<RootCertStore>,
    /// `None` if there is no authority.
    clients: Option<Arc<dyn ClientCertVerifier>>,
    algorithms: WebPkiSupportedAlgorithms,
    checks_host: bool,
    is_required: bool,
}

impl Trust {
    pub(super) fn new(listed: Vec<CertificateDer<'static>>, settings: &Settings) -> Arc<Self> {
        let (mut authorities, mut subjects) = (RootCertStore::empty(), Vec::new());
        for (der, certificate) in listed.iter().filter_map(|der| Some((der, Certificate::parse(der)?))) {
            if certificate.is_authority()
                && let Err(error) = authorities.add(der.clone())
            {
                tracing::warn!(
                    subject = certificate.distinguished_name(),
                    "an authority is not trusted: {error}"
                );
            }
            subjects.push(certificate.subject.0.into());
        }
        let (authorities, provider) = (Arc::new(authorities), Arc::new(super::provider()));
        Arc::new(Self {
            listed,
            subjects,
            algorithms: provider.signature_verification_algorithms,
            clients: WebPkiClientVerifier::builder_with_provider(authorities.clone(), provider).build().ok(),
            authorities,
            checks_host: !settings.is("ssl.endpoint.identification.algorithm", ""),
            is_required: !settings.is("ssl.client.auth", "requested"),
        })
    }

    /// Whether the certificate is itself in the trust store. Fails if it could not be accepted either way.
    fn lists(&self, der: &CertificateDer<'_>, now: UnixTime) -> Result<bool, CertificateError> {
        let certificate = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
        if certificate.is_version_1 {
            let why = std::io::Error::other(
                "it is X.509 version 1; sign it again with an extension, such as subjectAltName",
            );
            return Err(CertificateError::Other(OtherError(Arc::new(why))));
        }
        if !self.listed.contains(der) {
            return Ok(false);
        }
        let validity = certificate.validity().ok_or(CertificateError::BadEncoding)?;
        match now.as_secs().cast_signed() {
            now if now < *validity.start() => Err(CertificateError::NotValidYet),
            now if now > *validity.end() => Err(CertificateError::Expired),
            _ => Ok(true),
        }
    }

    /// Checks that a certificate is made out to this host.
    pub(super) fn check_host(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
    ) -> Result<(), Error> {
        if self.subject_names(own, issuers, host) {
            return Ok(());
        }
        verify_server_name(&ParsedCertificate::try_from(own)?, host)
    }

    /// Nothing checks a common name against name constraints, so it counts only where there are none.
    fn subject_names(&self, own: &[u8], issuers: &[CertificateDer<'_>], host: &ServerName<'_>) -> bool {
        let name = Certificate::parse(own).and_then(|own| own.host_in_subject());
        let (ServerName::DnsName(host), Some(name)) = (host, name) else { return false };
        let is_named = match (name.strip_prefix("*."), host.as_ref().split_once('.')) {
            (Some(domain), Some((_, parent))) => domain.contains('.') && domain.eq_ignore_ascii_case(parent),
            _ => name.eq_ignore_ascii_case(host.as_ref()),
        };
        let is_free =
            |der: &CertificateDer<'_>| Certificate::parse(der).is_some_and(|each| !each.constrains_names());
        is_named && issuers.iter().all(is_free) && self.listed.iter().all(is_free)
    }
}

/// The methods that both sides have.
macro_rules! signatures {
    ($($method:ident),*) => {
        $(fn $method(&self, message: &[u8], own: &CertificateDer<'_>, signed: &DigitallySignedStruct) -> Result<HandshakeSignatureValid, Error> {
            crypto::$method(message, own, signed, &self.algorithms)
        })*

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (is_listed, parsed) = (self.lists(own, now)?, ParsedCertificate::try_from(own)?);
        if !is_listed {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.authorities,
                issuers,
                now,
                self.algorithms.all,
            )?;
        }
        if self.checks_host {
            self.check_host(own, issuers, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}

impl ClientCertVerifier for Trust {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.lists(own, now)? {
            return Ok(ClientCertVerified::assertion());
        }
        self.clients.as_ref().ok_or(CertificateError::UnknownIssuer)?.verify_client_cert(own, issuers, now)
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}
