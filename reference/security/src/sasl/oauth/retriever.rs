//! A client's token: from a file, or by the client credentials grant (RFC 6749, 4.4).

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use super::endpoint::Endpoint;
use crate::{Settings, lock, unblock};

pub(crate) struct Retriever {
    endpoint: Endpoint,
    /// The `Authorization` header and the form, unless the endpoint is a file.
    request: Option<(String, String)>,
    extensions: String,
    /// The last token, and when half of its life is over.
    last: Mutex<Option<(String, Instant)>>,
}

impl Retriever {
    pub(crate) fn new(settings: &Settings, options: &Settings) -> Result<Self, String> {
        let endpoint = Endpoint::new("sasl.oauthbearer.token.endpoint.url", settings, options)?;
        let either = |key: &str, option| {
            settings
                .required(&format!("sasl.oauthbearer.{key}"))
                .or_else(|why| options.get(option).ok_or(why))
        };
        let mut request = None;
        if !endpoint.is_file() {
            let pair = [
                either("client.credentials.client.id", "clientId")?,
                either("client.credentials.client.secret", "clientSecret")?,
            ];
            let pair = pair.map(if settings.is("sasl.oauthbearer.header.urlencode", "true") {
                url_encoded
            } else {
                str::to_owned
            });
            let scope = either("scope", "scope")
                .map(|scope| format!("&scope={}", url_encoded(scope)))
                .unwrap_or_default();
            request = Some((
                format!("Basic {}", BASE64_STANDARD.encode(pair.join(":"))),
                format!("grant_type=client_credentials{scope}"),
            ));
        }
        let extensions =
            options.under("extension_").flat_map(|(key, value)| [key, "=", value, "\x01"]).collect();
        Ok(Self { endpoint, request, extensions, last: Mutex::default() })
    }

    /// The client's only message.
    pub(crate) async fn message(self: Arc<Self>) -> Result<String, String> {
        unblock(move || Ok(format!("n,,\x01auth=Bearer {}\x01{}\x01", self.token()?.trim(), self.extensions)))
            .await
    }

    fn token(&self) -> Result<String, String> {
        if let Some((token, _)) = lock(&self.last).clone().filter(|(_, until)| Instant::now() < *until) {
            return Ok(token);
        }
        let text = self.endpoint.read(self.request.as_ref())?;
        if self.request.is_none() {
            return Ok(text);
        }
        let response: Value = serde_json::from_str(&text).map_err(|error| self.endpoint.blame(&error))?;
        let token = response["access_token"]
            .as_str()
            .ok_or_else(|| self.endpoint.blame(&"the response has no access_token"))?;
        let until = response["expires_in"]
            .as_u64()
            .and_then(|life| Instant::now().checked_add(Duration::from_secs(life) / 2));
        *lock(&self.last) = until.map(|until| (token.to_owned(), until));
        Ok(token.to_owned())
    }
}

fn url_encoded(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}
