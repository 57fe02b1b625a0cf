//! A JSON Web Key Set (RFC 7517), and signatures by its keys (RFC 7518). There are no symmetric keys.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde_json::Value;

use super::base64url;
use super::endpoint::Endpoint;
use crate::{Settings, lock, unblock};

/// Strangers can cause a request to the web server no more often than this.
const RETRY: Duration = Duration::from_secs(10);

pub(super) struct KeySet {
    endpoint: Endpoint,
    refresh: Duration,
    /// The keys, and when they were read.
    keys: Mutex<(Arc<[Value]>, Instant)>,
    /// When the last attempt ended, and its error. It is locked during one.
    attempt: Arc<tokio::sync::Mutex<(Option<Instant>, Option<String>)>>,
}

impl KeySet {
    pub(super) fn new(settings: &Settings, options: &Settings) -> Result<Arc<Self>, String> {
        let endpoint = Endpoint::new("sasl.oauthbearer.jwks.endpoint.url", settings, options)?;
        let refresh = settings.number("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)?;
        let refresh = Duration::from_millis(if endpoint.is_file() { 0 } else { refresh });
        let keys = Mutex::new((read(&endpoint)?, Instant::now()));
        Ok(Arc::new(Self { endpoint, refresh, keys, attempt: Arc::default() }))
    }

    /// Whether a key of the set has signed a token with this header. The set is read again if it is old or lacks the key.
    pub(super) async fn verifies(
        self: &Arc<Self>,
        header: &Value,
        signed: &str,
        signature: &[u8],
    ) -> Result<bool, String> {
        let is_meant = |key: &&Value| header["kid"].is_null() || key["kid"] == header["kid"];
        let (mut keys, read_at) = lock(&self.keys).clone();
        if read_at.elapsed() >= self.refresh || !keys.iter().any(|key| is_meant(&key)) {
            self.clone().reload().await?;
            keys = lock(&self.keys).0.clone();
        }
        let algorithm = header["alg"].as_str().unwrap_or_default();
        Ok(keys
            .iter()
            .filter(is_meant)
            .any(|key| verify(key, algorithm, signed.as_bytes(), signature).is_some()))
    }

    async fn reload(self: Arc<Self>) -> Result<(), String> {
        let mut attempt = self.attempt.clone().lock_owned().await;
        if attempt.0.is_some_and(|ended| ended.elapsed() < RETRY.min(self.refresh)) {
            return Ok(());
        }
        unblock(move || {
            let error = read(&self.endpoint).map(|keys| *lock(&self.keys) = (keys, Instant::now())).err();
            if let Some(why) = error.as_ref().filter(|_| error != attempt.1) {
                tracing::warn!("keeping the former keys: {why}");
            }
            *attempt = (Some(Instant::now()), error);
            Ok(())
        })
        .await
    }
}

fn read(endpoint: &Endpoint) -> Result<Arc<[Value]>, String> {
    let set: Value = serde_json::from_str(&endpoint.read(None)?).map_err(|error| endpoint.blame(&error))?;
    let keys = set["keys"].as_array().ok_or_else(|| endpoint.blame(&"expected a JSON Web Key Set"))?;
    Ok(keys.iter().filter(|key| key["use"].is_null() || key["use"] == "sig").cloned().collect())
}

fn verify(key: &Value, algorithm: &str, signed: &[u8], signature: &[u8]) -> Option<()> {
    if !key["alg"].is_null() && key["alg"] != algorithm {
        return None;
    }
    let part = |name: &str| base64url(key[name].as_str()?);
    let number = |name| Some(part(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
    let rsa = |scheme| {
        RsaPublicKeyComponents { n: number("n")?, e: number("e")? }.verify(scheme, signed, signature).ok()
    };
    let curve = |scheme: &'static dyn VerificationAlgorithm, point: Vec<u8>| {
        UnparsedPublicKey::new(scheme, point).verify(signed, signature).ok()
    };
    let uncompressed = || Some([vec![4], part("x")?, part("y")?].concat());
    match (algorithm, key["kty"].as_str()?, key["crv"].as_str()) {
        ("RS256", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
        ("RS384", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
        ("RS512", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
        ("PS256", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA256),
        ("PS384", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA384),
        ("PS512", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA512),
        ("ES256", "EC", Some("P-256")) => curve(&signature::ECDSA_P256_SHA256_FIXED, uncompressed()?),
        ("ES384", "EC", Some("P-384")) => curve(&signature::ECDSA_P384_SHA384_FIXED, uncompressed()?),
        ("EdDSA", "OKP", Some("Ed25519")) => curve(&signature::ED25519, part("x")?),
        _ => None,
    }
}
