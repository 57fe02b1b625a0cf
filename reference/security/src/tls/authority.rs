//! A certificate authority for a local cluster.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use crate::store::pem;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Signs certificates. Its own key is never stored.
#[non_exhaustive]
pub struct Authority {
    /// Its certificate: a PEM trust store.
    pub certificate: String,
    /// When the certificates that it signs expire; at first in ten years.
    pub expiry: SystemTime,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Makes an authority with this common name.
    ///
    /// # Errors
    /// If the system gives no random numbers.
    pub fn new(name: &str) -> Result<Self, String> {
        let expiry = SystemTime::now() + DAY * 3650;
        let (mut fields, key) = draft(name, &[], expiry)?;
        fields.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        fields.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let signed = fields.self_signed(&key).map_err(|error| error.to_string())?;
        Ok(Self {
            certificate: pem::write("CERTIFICATE", signed.der()),
            expiry,
            issuer: Issuer::new(fields, key),
        })
    }

    /// Makes a PEM key store with this common name, for a client or for a server on these hosts.
    ///
    /// # Errors
    /// If a host is not ASCII.
    pub fn issue(&self, name: &str, hosts: &[&str]) -> Result<String, String> {
        let (mut fields, key) = draft(name, hosts, self.expiry)?;
        fields.use_authority_key_identifier_extension = true;
        fields.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let signed = fields.signed_by(&key, &self.issuer).map_err(|error| error.to_string())?;
        Ok(pem::write("PRIVATE KEY", key.serialized_der()) + &pem::write("CERTIFICATE", signed.der()))
    }
}

fn draft(name: &str, hosts: &[&str], expiry: SystemTime) -> Result<(CertificateParams, KeyPair), String> {
    let hosts: Vec<String> = hosts.iter().map(|&host| host.to_owned()).collect();
    let mut fields = CertificateParams::new(hosts).map_err(|error| error.to_string())?;
    fields.distinguished_name.push(DnType::CommonName, name);
    let date = |time: SystemTime| {
        rcgen::date_time_ymd(1970, 1, 1) + time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
    };
    (fields.not_before, fields.not_after) = (date(expiry.min(SystemTime::now()) - DAY), date(expiry));
    Ok((fields, KeyPair::generate().map_err(|error| error.to_string())?))
}
