//! A broker's check of a JSON Web Token (RFC 7519). Claims are read only after the signature has been verified.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::base64url;
use super::keys::KeySet;
use crate::Settings;
use crate::sasl::{MALFORMED, OTHER_IDENTITY, gs2};

/// A stranger's header is parsed, which takes many times its size.
const HEADER_BYTES_MAX: usize = 16 << 10;

pub(crate) struct Validator {
    keys: Arc<KeySet>,
    settings: Settings,
    skew: Duration,
}

impl Validator {
    pub(crate) fn new(settings: &Settings, options: &Settings) -> Result<Self, String> {
        if options.under("unsecuredValidator").chain(options.under("oauth.")).next().is_some() {
            return Err("sasl.jaas.config: the options unsecuredValidator* and oauth.* are not supported: use sasl.oauthbearer.*".to_owned());
        }
        let skew = Duration::from_secs(settings.number("sasl.oauthbearer.clock.skew.seconds", 30)?);
        Ok(Self { keys: KeySet::new(settings, options)?, settings: settings.clone(), skew })
    }

    /// Checks a client's message. Returns the user, and how long the token stays valid.
    pub(crate) async fn check(&self, message: &str) -> Result<(String, Duration), String> {
        let (identity, pairs) = gs2(message).ok_or(MALFORMED)?;
        let token = bearer(pairs).ok_or(MALFORMED)?;
        let (signed, signature) = token.rsplit_once('.').ok_or("its token is not a JWT")?;
        let (header, claims) =
            signed.split_once('.').filter(|(header, _)| header.len() <= HEADER_BYTES_MAX).ok_or(MALFORMED)?;
        let json = |part| {
            base64url(part).and_then(|bytes| serde_json::from_slice::<Value>(&bytes).ok()).ok_or(MALFORMED)
        };
        let header = json(header)?;
        if !header["crit"].is_null() {
            return Err("its token has a critical header".to_owned());
        }
        if !self.keys.verifies(&header, signed, &base64url(signature).ok_or(MALFORMED)?).await? {
            return Err("its token is not signed by a key of the key set".to_owned());
        }
        let claims = json(claims)?;
        let name = self.settings.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub");
        let user = claims[name].as_str().map(str::trim).filter(|user| !user.is_empty());
        let user = user.ok_or_else(|| format!("its token has no claim {name}"))?;
        if identity.is_some_and(|identity| identity != user) {
            return Err(OTHER_IDENTITY.to_owned());
        }
        let left = self.time_left(&claims).map_err(|why| format!("the token of {user:?} {why}"))?;
        Ok((user.to_owned(), left))
    }

    fn time_left(&self, claims: &Value) -> Result<Duration, &'static str> {
        if self.settings.get("sasl.oauthbearer.expected.issuer").is_some_and(|issuer| claims["iss"] != issuer)
        {
            return Err("is not from sasl.oauthbearer.expected.issuer");
        }
        let expected = self.settings.list("sasl.oauthbearer.expected.audience", "");
        let is_expected =
            |audience: &Value| audience.as_str().is_some_and(|audience| expected.contains(&audience));
        let is_for_us = match &claims["aud"] {
            Value::Null => expected.is_empty(),
            Value::Array(audiences) => audiences.iter().any(is_expected),
            audience => is_expected(audience),
        };
        if !is_for_us {
            return Err("is not for sasl.oauthbearer.expected.audience");
        }
        let time = |name: &str| Duration::try_from_secs_f64(claims[name].as_f64()?).ok();
        let now = Duration::from_millis(highwater_net::wall_ms().unsigned_abs());
        let expiry = time("iat").and(time("exp")).ok_or("lacks iat or exp")?;
        if !claims["nbf"].is_null() && time("nbf").is_none_or(|start| start.saturating_sub(self.skew) > now) {
            return Err("is not valid yet");
        }
        // A token that only the allowed skew keeps valid gets what is left of that.
        expiry.checked_sub(now).or(expiry.saturating_add(self.skew).checked_sub(now)).ok_or("has expired")
    }
}

/// The token among a message's pairs. Extensions are ignored.
fn bearer(pairs: &str) -> Option<&str> {
    let mut pairs = pairs.strip_prefix('\x01')?.strip_suffix("\x01\x01")?.split('\x01');
    let (scheme, token) = pairs.find_map(|pair| pair.strip_prefix("auth="))?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}
