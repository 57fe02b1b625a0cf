//! The keys of a launch file. specs/launch.md describes each.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use highwater_supervisor::Signal;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

const TIMEOUT: Timeout = Timeout(Duration::from_secs(60));
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct File {
    pub(crate) name: Option<String>,
    pub(crate) protocol: Protocol,
    pub(crate) nodes: Option<Sizes>,
    pub(crate) single_process: bool,
    pub(crate) srvr: Option<bool>,
    pub(crate) faults: Option<Vec<Injected>>,
    pub(crate) transient_disk_errors: Option<bool>,
    pub(crate) power_loss: Option<PowerLoss>,
    pub(crate) capabilities: Vec<Feature>,
    pub(crate) cuts: Option<Vec<Method>>,
    pub(crate) reuse: bool,
    pub(crate) at_once: Option<usize>,
    pub(crate) topic_prefix: String,
    pub(crate) java_class_archive: Option<String>,
    pub(crate) vars: BTreeMap<String, TextOr<Variable>>,
    pub(crate) lists: BTreeMap<String, List>,
    pub(crate) settings: Settings,
    pub(crate) services: Vec<Program>,
    pub(crate) node: Option<Program>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Protocol {
    #[default]
    Kafka,
    ZooKeeper,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a number of nodes, or a list such as [1, 3]")]
pub(crate) enum Sizes {
    One(usize),
    Several(Vec<usize>),
}

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Injected {
    Kill,
    Stop,
    Pause,
    Wipe,
    Cut,
    DiskError,
    Corruption,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Feature {
    EligibleLeaders,
    VoterChanges,
    DedicatedControllers,
}

/// Which of a node's files lose their unflushed data in a power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum PowerLoss {
    AllFiles,
    /// The last file of each log that is named as Kafka's or ZooKeeper's.
    LastSegments,
}

/// How links are cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Method {
    Proxies,
    Namespaces,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a string, or a table such as { env = \"NAME\" }")]
pub(crate) struct Variable {
    pub(crate) env: Option<String>,
    pub(crate) default: Option<String>,
    #[serde(default)]
    pub(crate) path: bool,
    pub(crate) contains: Option<String>,
    pub(crate) help: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the key `each`")]
pub(crate) struct List {
    pub(crate) each: String,
    pub(crate) own: Option<String>,
    #[serde(default)]
    pub(crate) only_controllers: bool,
    pub(crate) separator: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub(crate) struct Settings {
    pub(crate) each: Option<String>,
    pub(crate) separator: Option<String>,
    pub(crate) env_prefix: Option<String>,
    pub(crate) only: Option<Vec<String>>,
    #[serde(default)]
    pub(crate) rename: BTreeMap<String, String>,
}

/// `[node]`, or a service.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with the key `command`")]
pub(crate) struct Program {
    pub(crate) name: Option<String>,
    pub(crate) command: Script,
    #[serde(default = "client_port")]
    pub(crate) ports: Vec<String>,
    #[serde(default)]
    pub(crate) fixed_ports: BTreeMap<String, u16>,
    #[serde(default)]
    pub(crate) udp_ports: Vec<String>,
    #[serde(default)]
    pub(crate) files: BTreeMap<String, Text>,
    #[serde(default)]
    pub(crate) env: BTreeMap<String, Text>,
    pub(crate) directory: Option<String>,
    pub(crate) setup: Option<Script>,
    pub(crate) wipe: Option<Script>,
    pub(crate) ready: Option<Ready>,
    pub(crate) after_ready: Option<Script>,
    pub(crate) log: Option<String>,
    #[serde(default)]
    pub(crate) ready_timeout: Timeout,
    #[serde(default)]
    pub(crate) stop_signal: StopSignal,
    #[serde(default)]
    pub(crate) stop_timeout: Timeout,
}

fn client_port() -> Vec<String> {
    vec![super::CLIENT.to_owned()]
}

/// A shell command line, or a list of arguments.
pub(crate) type Script = TextOr<Vec<String>>;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Ready {
    Port(String),
    Log(String),
    Command(Script),
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum StopSignal {
    #[default]
    Term,
    Int,
    Hup,
    Quit,
}

impl From<StopSignal> for Signal {
    fn from(signal: StopSignal) -> Self {
        match signal {
            StopSignal::Term => Self::TERM,
            StopSignal::Int => Self::INT,
            StopSignal::Hup => Self::HUP,
            StopSignal::Quit => Self::QUIT,
        }
    }
}

/// `"90s"`, or a number of seconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeout(pub(crate) Duration);

impl Default for Timeout {
    fn default() -> Self {
        TIMEOUT
    }
}

impl<'de> Deserialize<'de> for Timeout {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Text(text) = Text::deserialize(deserializer)?;
        let time = text.parse().map(Duration::from_secs).or_else(|_| humantime::parse_duration(&text));
        let time = time.ok().filter(|time| !time.is_zero() && *time <= TIMEOUT_MAX);
        let wrong =
            || D::Error::custom(format!("found {text:?}, expected a time such as \"90s\", up to 24 hours"));
        time.map(Self).ok_or_else(wrong)
    }
}

/// A string. Numbers and booleans are converted to text.
#[derive(Debug)]
pub(crate) struct Text(pub(crate) String);

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match TextOr::<serde::de::IgnoredAny>::deserialize(deserializer)? {
            TextOr::Text(text) => Ok(Self(text)),
            TextOr::Other(_) => Err(D::Error::custom(
                "expected a string; a name with a dot needs quotes, as in files.\"server.properties\"",
            )),
        }
    }
}

/// A string, or a list or table. Unlike an untagged enum, it keeps the errors of `T`.
#[derive(Debug)]
pub(crate) enum TextOr<T> {
    Text(String),
    Other(T),
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for TextOr<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Either(PhantomData))
    }
}

struct Either<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Either<T> {
    type Value = TextOr<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Ok(TextOr::Text(text.to_owned()))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self::Value, E> {
        Ok(TextOr::Text(number.to_string()))
    }

    fn visit_bool<E: Error>(self, truth: bool) -> Result<Self::Value, E> {
        Ok(TextOr::Text(truth.to_string()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self::Value, A::Error> {
        T::deserialize(SeqAccessDeserializer::new(list)).map(TextOr::Other)
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Self::Value, A::Error> {
        T::deserialize(MapAccessDeserializer::new(table)).map(TextOr::Other)
    }
}
