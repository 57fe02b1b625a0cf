//! Settings of the tools, from property files and `KEY=VALUE` arguments.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use highwater_client::connection::SocketBuffers;
use highwater_client::{Cluster, ClusterConfig, Connector, SecuritySettings};
use highwater_settings::{FILE_SIZE_MAX, properties};
use highwater_wire::Str;

use crate::unsupported::{self, CLIENT};
use crate::{ToolError, input};

/// Client settings under Kafka's names, from a file and from arguments. Reading a setting removes it, so any
/// left at the end are unknown.
#[derive(Clone, Default)]
pub(crate) struct Settings {
    left: BTreeMap<String, String>,
}

/// Client settings that Kafka's tools override too.
const PASSED_OVER: &[&str] = &[
    "bootstrap.servers",
    "key.serializer",
    "value.serializer",
    "key.deserializer",
    "value.deserializer",
    "bootstrap.controllers",
];

impl Settings {
    /// Loads a property file. `pairs` override it.
    pub(crate) fn load(file: Option<&Path>, pairs: &[(String, String)]) -> Result<Self, ToolError> {
        let mut left = BTreeMap::new();
        if let Some(path) = file {
            let (found, malformed) = properties::parse_text(&input::read(path, FILE_SIZE_MAX)?);
            if let Some(first) = malformed.first() {
                return Err(ToolError::Usage(format!(
                    "{}:{}: found '{}', expected \\u and four hexadecimal digits. Write a literal backslash twice.",
                    path.display(),
                    first.line,
                    first.found
                )));
            }
            left.extend(found.into_iter().map(|property| (property.key.trim().to_owned(), property.value)));
        }
        Ok(Self { left }.with(pairs))
    }

    /// Overrides settings.
    pub(crate) fn with(mut self, pairs: &[(String, String)]) -> Self {
        self.left.extend(pairs.iter().cloned());
        self
    }

    /// Overrides a setting with the value of an option, if that was given.
    pub(crate) fn put(&mut self, key: &str, value: Option<impl ToString>) {
        self.left.extend(value.map(|value| (key.to_owned(), value.to_string())));
    }

    /// Gives a setting a value, unless it has one.
    pub(crate) fn or(&mut self, key: &str, value: &str) {
        self.left.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }

    /// A value with its surrounding whitespace, for separators and markers.
    pub(crate) fn verbatim(&mut self, key: &str) -> Option<String> {
        self.left.remove(key)
    }

    pub(crate) fn text(&mut self, key: &str) -> Option<String> {
        self.verbatim(key).map(|text| text.trim().to_owned())
    }

    /// A keyword, in lower case.
    pub(crate) fn word(&mut self, key: &str) -> Option<String> {
        self.text(key).map(|text| text.to_ascii_lowercase())
    }

    /// `true` or `false`, in any case.
    pub(crate) fn flag(&mut self, key: &str) -> Result<Option<bool>, ToolError> {
        let parse = |word: String| {
            word.parse().map_err(|_| ToolError::Usage(format!("{key}={word}: expected true or false")))
        };
        self.word(key).map(parse).transpose()
    }

    /// A value parsed as `T`.
    pub(crate) fn value<T: std::str::FromStr>(&mut self, key: &str) -> Result<Option<T>, ToolError> {
        let Some(text) = self.text(key) else { return Ok(None) };
        let value = text.parse().map_err(|_| {
            let expected = std::any::type_name::<T>();
            ToolError::Usage(format!("{key}={text}: expected a value of type {expected}"))
        });
        value.map(Some)
    }

    /// A duration in milliseconds.
    pub(crate) fn millis(&mut self, key: &str) -> Result<Option<Duration>, ToolError> {
        Ok(self.value::<u64>(key)?.map(Duration::from_millis))
    }

    /// Reads the settings of TLS and SASL, and the stores that they name.
    fn connector(&mut self, err: &mut dyn Write) -> Result<Connector, ToolError> {
        let own: BTreeMap<_, _>;
        (own, self.left) = std::mem::take(&mut self.left)
            .into_iter()
            .partition(|(key, _)| SecuritySettings::is_client_key(key));
        let connector = Connector::new(&own.iter().map(|(key, value)| (key, value.trim())).collect())
            .map_err(ToolError::Usage)?;
        for key in own.keys().filter(|key| connector.is_plaintext() && *key != "security.protocol") {
            writeln!(err, "warning: {key} has no effect: security.protocol is PLAINTEXT")?;
        }
        Ok(connector)
    }

    /// Reads the connection settings, and warns about any settings left over. Does not connect yet.
    pub(crate) fn into_cluster(mut self, bootstrap: &str, err: &mut dyn Write) -> Result<Cluster, ToolError> {
        let connector = self.connector(err)?;
        let mut config = ClusterConfig::secured(bootstrap, &connector)?;
        if let Some(id) = self.text("client.id") {
            config.connection.client_id = Str::from(id);
        }
        set(&mut config.connection.request_timeout, self.millis("request.timeout.ms")?);
        set(&mut config.connection.connect_timeout, self.millis("socket.connection.setup.timeout.ms")?);
        set(&mut config.api_timeout, self.millis("default.api.timeout.ms")?);
        set(&mut config.retry_backoff, self.millis("retry.backoff.ms")?);
        set(&mut config.retry_backoff_max, self.millis("retry.backoff.max.ms")?);
        set(&mut config.metadata_max_age, self.millis("metadata.max.age.ms")?);
        // -1 leaves the size to the operating system.
        let mut size =
            |key| self.value::<i32>(key).map(|bytes| bytes.and_then(|bytes| u32::try_from(bytes).ok()));
        let mut buffers = SocketBuffers::default();
        (buffers.send, buffers.receive) = (size("send.buffer.bytes")?, size("receive.buffer.bytes")?);
        self.done(CLIENT, err)?;
        Ok(Cluster::secured(config, buffers, connector))
    }

    /// Warns about unused settings. They are not errors, so one file can serve every tool, as in Kafka.
    pub(crate) fn done(self, tool: &str, err: &mut dyn Write) -> Result<(), ToolError> {
        for key in self.left.keys().filter(|key| !PASSED_OVER.contains(&key.as_str())) {
            if !unsupported::warn(tool, key, err)? {
                writeln!(err, "warning: the setting {key} is not known to this tool and has no effect")?;
            }
        }
        Ok(())
    }

    /// All remaining settings.
    pub(crate) fn into_pairs(self) -> BTreeMap<String, String> {
        self.left.into_iter().map(|(key, value)| (key, value.trim().to_owned())).collect()
    }
}

/// The `bootstrap.servers`, TLS and SASL of a file of client properties. Warnings go to `err`.
///
/// # Errors
/// If the file or a store cannot be read, or a setting is missing or not supported.
pub fn client_properties(file: &Path, err: &mut dyn Write) -> Result<(String, Connector), ToolError> {
    let mut settings = Settings::load(Some(file), &[])?;
    let missing = || ToolError::Usage(format!("{}: bootstrap.servers is not set", file.display()));
    Ok((settings.text("bootstrap.servers").ok_or_else(missing)?, settings.connector(err)?))
}

/// Overrides a default, if a value is given.
pub(crate) fn set<T: Copy>(to: &mut T, value: Option<T>) {
    *to = value.unwrap_or(*to);
}
