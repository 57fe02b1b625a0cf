//! A `file:`, `http:` or `https:` address from the settings. Errors name its key, since an address may hold a password.

use std::path::PathBuf;

use ureq::Agent;

use crate::{Settings, store, web};

const BYTES_MAX: u64 = 1 << 20;

pub(super) struct Endpoint {
    key: &'static str,
    place: Place,
}

enum Place {
    File(PathBuf),
    Web(String, Agent),
}

impl Endpoint {
    /// As in Kafka, the trust store for HTTPS is among the login module's `options`.
    pub(super) fn new(key: &'static str, settings: &Settings, options: &Settings) -> Result<Self, String> {
        let url =
            settings.required(key).map_err(|why| format!("{why}, and unsigned tokens are not supported"))?;
        let trusted = match url.split_once(':') {
            Some(("file", path)) => {
                return Ok(Self { key, place: Place::File(path.strip_prefix("//").unwrap_or(path).into()) });
            }
            Some(("http", _)) => Vec::new(),
            Some(("https", _)) => store::trusted_or_system(options)?,
            _ => return Err(format!("{key}: expected an address that begins with https:, http: or file:")),
        };
        if let Some((name, _)) =
            options.under("ssl.").find(|(name, _)| !name.starts_with("truststore.") && *name != "protocol")
        {
            return Err(format!("sasl.jaas.config: the option ssl.{name} is not supported"));
        }
        Ok(Self { key, place: Place::Web(url.to_owned(), web::agent(&trusted)) })
    }

    pub(super) fn is_file(&self) -> bool {
        matches!(self.place, Place::File(_))
    }

    /// Adds the place to an error.
    pub(super) fn blame(&self, why: &dyn std::fmt::Display) -> String {
        match &self.place {
            Place::File(path) => format!("{}: {}: {why}", self.key, path.display()),
            Place::Web(url, _) => format!("{}: {why}", self.key).replace(url, "the address"),
        }
    }

    /// Reads it, which blocks. With an `Authorization` header and a form, the request is a POST.
    pub(super) fn read(&self, post: Option<&(String, String)>) -> Result<String, String> {
        let response = match (&self.place, post) {
            (Place::File(path), _) => {
                return highwater_text::read(path, BYTES_MAX).map_err(|error| self.blame(&error));
            }
            (Place::Web(url, agent), None) => agent.get(url).call(),
            (Place::Web(url, agent), Some((authorization, form))) => agent
                .post(url)
                .header("Authorization", authorization)
                .content_type("application/x-www-form-urlencoded")
                .send(form),
        };
        response.and_then(|response| web::text(response, BYTES_MAX)).map_err(|error| self.blame(&error))
    }
}
