//! Key stores and trust stores. As in Java, a file's content says which format it has.

mod encryption;
mod jks;
pub(crate) mod pem;
mod pkcs12;

use std::path::Path;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::Settings;
use crate::der::Der;
use crate::tls::Certificate;

pub(crate) const KEYSTORE: &str = "ssl.keystore.location";
pub(crate) const TRUSTSTORE: &str = "ssl.truststore.location";

const FILE_BYTES_MAX: u64 = 16 << 20;

const DAMAGED: &str = "it is damaged, or is not a JKS, PKCS12 or PEM store";
const WRONG_PASSWORD: &str = "the store's password is wrong, or the store is damaged";

/// What a store holds.
#[derive(Default)]
pub(crate) struct Store {
    keys: Vec<Key>,
    /// The certificates that count in a trust store.
    trusted: Vec<Vec<u8>>,
    /// Those that only complete a key's chain.
    issuers: Vec<Vec<u8>>,
}

enum Key {
    Plain(Vec<u8>),
    /// An `EncryptedPrivateKeyInfo` (RFC 5958).
    Encrypted(Der),
}

impl Store {
    pub(crate) fn parse(bytes: &[u8], password: Option<&str>) -> Result<Self, String> {
        match bytes {
            _ if bytes.starts_with(&jks::MAGIC) => jks::parse(bytes, password),
            [0x30, 0x80..=0x84, ..] => pkcs12::parse(bytes, password),
            _ => pem::parse(&highwater_text::decode(bytes).map_err(|_| DAMAGED)?),
        }
    }

    fn read(path: &str, password: Option<&str>) -> Result<Self, String> {
        let bytes =
            highwater_text::read_bytes(Path::new(path), FILE_BYTES_MAX).map_err(|error| error.to_string())?;
        Self::parse(&bytes, password)
    }

    /// The first key, with its certificate and that certificate's issuers.
    pub(crate) fn identity(self, password: Option<&str>) -> Result<CertifiedKey, String> {
        let key = match self.keys.into_iter().next().ok_or("it has no private key")? {
            Key::Plain(key) => key,
            Key::Encrypted(key) => {
                let [algorithm, data] = key.first().ok_or(DAMAGED)?;
                let key = encryption::decrypt(&algorithm, &data, password.unwrap_or_default())?;
                key.ok_or("its key cannot be decrypted: check ssl.key.password")?.0
            }
        };
        let all = self.trusted.iter().chain(&self.issuers).map(|der| Some((Certificate::parse(der)?, der)));
        let mut all: Vec<_> = all.collect::<Option<_>>().ok_or(DAMAGED)?;
        let completed = all.iter().filter_map(|(each, _)| with_public_key(&key, each));
        let mut forms = PrivateKeyDer::try_from(key.clone()).into_iter().chain(completed);
        let key = forms.find_map(|key| any_supported_type(&key).ok());
        let key =
            key.ok_or("its key is not RSA of 2048 to 4096 bits, ECDSA on P-256 or P-384, or Ed25519")?;
        let public = key.public_key().ok_or(DAMAGED)?.to_vec();
        let mut next = all.iter().position(|(each, _)| each.public_key.0 == public);
        let mut chain = Vec::new();
        while let Some((last, der)) = next.map(|index| all.remove(index)) {
            chain.push(CertificateDer::from(der.clone()));
            next =
                all.iter().position(|(each, _)| each.subject == last.issuer && last.subject != last.issuer);
        }
        if chain.is_empty() {
            return Err("it has no certificate for its private key".to_owned());
        }
        Ok(CertifiedKey::new(chain, key))
    }
}

/// An EC key (RFC 5915) with a certificate's public key. keytool leaves that out, but ring needs it, and checks that it fits.
fn with_public_key(pkcs8: &[u8], certificate: &Certificate) -> Option<PrivateKeyDer<'static>> {
    let [version, private] = Der(Der(pkcs8.to_vec()).item(2)?.bytes()?).first()?;
    let public = certificate.public_key.item(1)?;
    let key = yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields.next().write_der(&version.0);
            fields.next().write_der(&private.0);
            fields.next().write_tagged(yasna::Tag::context(1), |field| field.write_der(&public.0));
        })
    });
    Some(PrivateKeyDer::Sec1(key.into()))
}

/// The key store's identity, if the settings have a key store.
pub(crate) fn identity(settings: &Settings) -> Result<Option<CertifiedKey>, String> {
    const KEY: &str = "ssl.keystore.key";
    const CHAIN: &str = "ssl.keystore.certificate.chain";
    let password = settings.get("ssl.keystore.password");
    let (place, store) = match (settings.get(KEYSTORE), settings.get(KEY), settings.get(CHAIN)) {
        (None, None, None) => return Ok(None),
        (Some(path), None, None) => (format!("{KEYSTORE}={path}"), Store::read(path, password)),
        (None, Some(key), Some(chain)) => {
            (format!("{KEY} and {CHAIN}"), pem::parse(&format!("{key}\n{chain}")))
        }
        _ => return Err(format!("set either {KEYSTORE}, or both {KEY} and {CHAIN}")),
    };
    let identity = store.and_then(|store| store.identity(settings.get("ssl.key.password").or(password)));
    identity.map(Some).map_err(|why| format!("{place}: {why}"))
}

/// The trust store's certificates, if the settings have a trust store.
pub(crate) fn trusted(settings: &Settings) -> Result<Option<Vec<CertificateDer<'static>>>, String> {
    const INLINE: &str = "ssl.truststore.certificates";
    let (place, store) = match (settings.get(TRUSTSTORE), settings.get(INLINE)) {
        (None, None) => return Ok(None),
        (Some(path), None) => {
            (format!("{TRUSTSTORE}={path}"), Store::read(path, settings.get("ssl.truststore.password")))
        }
        (None, Some(text)) => (INLINE.to_owned(), pem::parse(text)),
        _ => return Err(format!("set only one of {TRUSTSTORE} and {INLINE}")),
    };
    let trusted = store.map_err(|why| format!("{place}: {why}"))?.trusted;
    if trusted.is_empty() || trusted.iter().any(|der| Certificate::parse(der).is_none()) {
        return Err(format!("{place}: it has no certificate, or a damaged one"));
    }
    Ok(Some(trusted.into_iter().map(CertificateDer::from).collect()))
}

/// The trust store's certificates, or else the operating system's.
pub(crate) fn trusted_or_system(settings: &Settings) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = trusted(settings)?.unwrap_or_else(|| rustls_native_certs::load_native_certs().certs);
    if all.is_empty() {
        return Err(format!("the system has no trusted certificates: set {TRUSTSTORE}"));
    }
    Ok(all)
}

/// A password as JKS and PKCS12 hash it.
fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}
