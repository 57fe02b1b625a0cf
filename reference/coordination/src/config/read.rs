//! Parses a file into a [`ServiceConfig`], or a list of all its errors.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_core::ServerId;
use highwater_security::zookeeper::system_properties;
use highwater_settings::{Findings, shown};

use super::member::FORM;
use super::table::{self, Kind, Support};
use super::{ConfigError, LOOPBACK, Member, Place, SecurityConfig, ServiceConfig, security};
use crate::words::Word;

/// The default listen backlog. Java uses 50, and drops connections if a thousand arrive at once.
const BACKLOG: u32 = 1024;

/// The default `tickTime`.
const TICK: Duration = Duration::from_secs(3);

/// The id of a standalone server. ZooKeeper uses the same value in its session ids.
const ALONE: ServerId = ServerId(1);

/// The maximum size of a `myid` file.
const MYID_BYTES_MAX: u64 = 4 << 10;

/// The minimum number of snapshots kept.
const SNAPSHOTS_MIN: i64 = 3;

/// The settings read so far, each valid for its key's kind, and the problems found.
pub(super) struct Reader {
    findings: Findings,
    pub(super) set: BTreeMap<String, (String, Place)>,
    /// The environment variable of each key that came from one.
    variables: BTreeMap<String, &'static str>,
    /// Keys that were set to an unusable value.
    invalid_keys: Vec<String>,
    /// Takes the place of `myid`.
    id: Option<ServerId>,
}

/// The environment variables in which the scripts of ZooKeeper and Kafka take system properties. Later ones take precedence.
const VARIABLES: [&str; 4] = ["JAVA_TOOL_OPTIONS", "KAFKA_OPTS", "SERVER_JVMFLAGS", "JVMFLAGS"];

impl Reader {
    /// Reads a file and its overrides.
    pub(super) fn of_file(
        file: &str,
        bytes: &[u8],
        overrides: &[(String, String)],
        id: Option<ServerId>,
    ) -> Self {
        let mut reader = Self { id, ..Self::new(file) };
        for (key, (place, value)) in reader.findings.last_values(bytes, overrides, name) {
            if is_checked(&key) {
                reader.take(place, key, value);
            } else {
                // ZooKeeper accepts any key, so real files contain stray and misspelt ones.
                let hint =
                    table::nearest(&key).map(|near| format!("; did you mean {near}?")).unwrap_or_default();
                reader.findings.warn(place, &key, format!("is an unknown key and has no effect{hint}"));
            }
        }
        reader
    }

    /// Reads keys embedded in another file. Each key appears once.
    pub(super) fn of_keys(file: &str, keys: Vec<(Place, String, String)>) -> Self {
        let mut reader = Self::new(file);
        for (place, key, value) in keys {
            reader.take(place, key, value);
        }
        reader
    }

    /// Adds the system properties in the environment. As in ZooKeeper, the file at `path` takes precedence.
    pub(super) fn with_environment(mut self, path: &Path) -> Self {
        for variable in VARIABLES.into_iter().rev() {
            for (property, value) in system_properties(variable).into_iter().rev() {
                let key = name(&property);
                let is_security = table::find(key).is_some_and(|key| key.support == Support::Security);
                let is_meant = key != property || is_security || key == "jute.maxbuffer";
                // `zookeeper.server.principal` is a setting of clients, not a member.
                if is_meant && !key.starts_with("server.") && is_checked(key) && self.is_missing(key) {
                    self.variables.insert(key.to_owned(), variable);
                    self.take(Place::Unset, key.to_owned(), value);
                }
            }
        }
        for script in ["java.env", "zookeeper-env.sh"] {
            if self.variables.is_empty() && path.with_file_name(script).exists() {
                self.warn(script, "is beside this file, but is not run: export the JVM flags that it sets");
            }
        }
        self
    }
}

/// Whether a key is known, or is a misspelling that must be rejected, such as that of a TLS or SASL key.
fn is_checked(key: &str) -> bool {
    let meant = || table::nearest(key).and_then(table::find);
    table::find(key).is_some()
        || meant().is_some_and(|meant| matches!(meant.support, Support::Only(..) | Support::Security))
}

/// Strips the `zookeeper.` prefix, which some users carry over from the Java command line.
fn name(key: &str) -> &str {
    key.strip_prefix("zookeeper.").unwrap_or(key)
}

impl Reader {
    fn new(file: &str) -> Self {
        Self {
            findings: Findings::of(file),
            set: BTreeMap::new(),
            variables: BTreeMap::new(),
            invalid_keys: Vec::new(),
            id: None,
        }
    }

    /// Returns the configuration, or all its errors.
    pub(super) fn end(mut self) -> Result<(ServiceConfig, SecurityConfig), ConfigError> {
        let (config, security) = self.build();
        let locate = |key: &mut String| {
            if let Some(variable) = self.variables.get(key) {
                *key = format!("{key} in {variable}");
            }
        };
        let mut warnings = self.findings.finish().map_err(|mut error| {
            error.faults.iter_mut().for_each(|fault| locate(&mut fault.key));
            error
        })?;
        warnings.iter_mut().for_each(|warning| locate(&mut warning.key));
        Ok((ServiceConfig { warnings, ..config }, security))
    }

    /// Likewise, for a caller that would drop the security settings.
    pub(super) fn end_without_security(mut self) -> Result<ServiceConfig, ConfigError> {
        security::refuse(&mut self);
        self.end().map(|(config, _)| config)
    }

    fn take(&mut self, place: Place, name: String, mut value: String) {
        let Some(key) = table::find(&name) else {
            let advice = match table::nearest(&name) {
                Some(near) => format!("Did you mean {near}?"),
                None => "Remove it.".to_owned(),
            };
            return self.findings.fault(place, &name, "an unknown key", "a ZooKeeper 3.9 key", advice);
        };
        if key.support == Support::Security && value.is_empty() && key.kind != Kind::Flag {
            return;
        }
        if let Err(expected) = key.kind.check(&value) {
            self.findings.fault(place, &name, shown(&value), expected, "Correct it.");
            return self.invalid_keys.push(name);
        }
        if let (Kind::Clamped(least, most), Some(number)) = (key.kind, table::integer(&value))
            && !(least..=most).contains(&number)
        {
            value = number.clamp(least, most).to_string();
            self.findings.warn(place, &name, format!("{number} is out of range; using {value}"));
        }
        match key.support {
            Support::Full | Support::Security => {}
            Support::NoEffect(why) => self.findings.warn(place, &name, format!("has no effect: {why}")),
            Support::Only(only, advice) if !value.eq_ignore_ascii_case(only) => {
                let expected = if only.is_empty() { "no value" } else { only };
                self.findings.fault(place, &name, shown(&value), expected, advice);
            }
            Support::Only(..) => {}
        }
        self.set.insert(name, (value, place));
    }

    /// Records an error about a key, at the place where it is set.
    pub(super) fn fault(&mut self, key: &str, found: &str, expected: &str, advice: &str) {
        self.findings.fault(self.place(key), key, found, expected, advice);
    }

    /// Records a warning about a key, at the place where it is set.
    pub(super) fn warn(&mut self, key: &str, message: impl Into<String>) {
        self.findings.warn(self.place(key), key, message);
    }

    fn place(&self, key: &str) -> Place {
        self.set.get(key).map_or(Place::Unset, |(_, place)| *place)
    }

    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.set.get(key).map(|(value, _)| value.as_str()).filter(|value| !value.is_empty())
    }

    pub(super) fn number(&self, key: &str) -> Option<i64> {
        table::integer(self.text(key)?)
    }

    fn count(&self, key: &str) -> Option<usize> {
        usize::try_from(self.number(key)?.max(0)).ok()
    }

    pub(super) fn is_on(&self, key: &str, default: bool) -> bool {
        self.text(key).map_or(default, |value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether a required key is absent, as opposed to set to an invalid value.
    fn is_missing(&self, key: &str) -> bool {
        !self.set.contains_key(key) && !self.invalid_keys.iter().any(|spoilt| spoilt == key)
    }

    /// Builds the configuration. The result is meaningful only if no errors were found.
    fn build(&mut self) -> (ServiceConfig, SecurityConfig) {
        let data_directory = PathBuf::from(self.text("dataDir").unwrap_or_default());
        if self.is_missing("dataDir") {
            self.fault("dataDir", "nothing", "a directory", "Set it to the data directory.");
        }
        let log_directory = self.text("dataLogDir").map_or_else(|| data_directory.clone(), PathBuf::from);
        let directories = [&data_directory, &log_directory].map(|directory| directory.join("version-2"));
        if !self.is_on("datadir.autocreate", true)
            && let Some(missing) = directories.iter().find(|directory| !directory.is_dir())
        {
            let found = format!("no directory {}", missing.display());
            self.fault(
                "datadir.autocreate",
                &found,
                "one, since this is false",
                "Mount its disk, or create it.",
            );
        }
        self.take_dynamic_file();
        let mut members = self.members();
        let lone = self.take_lone(&mut members);
        let id = if members.is_empty() {
            // A standalone server needs no `myid`. A damaged one is reported when the directory is opened.
            self.id.map_or_else(|| read_myid(&data_directory), Ok).unwrap_or(ALONE)
        } else {
            self.require_ensemble_limits();
            self.own_id(&data_directory, &members)
        };
        let own = members.iter().find(|member| member.id == id);
        // For a standalone server `clientPort` overrides its line.
        let plain = self.client(own.or(lone.as_ref().filter(|_| self.is_missing("clientPort"))));
        let security = security::read(self, plain.is_some(), own);
        let (client_host, client_port) =
            plain.or_else(|| security.secure_address.clone()).unwrap_or_default();
        let limit = |count: Option<usize>, default| match count {
            None => default,
            Some(0) => usize::MAX,
            Some(count) => count,
        };
        let backlog = self.number("clientPortListenBacklog").and_then(|backlog| u32::try_from(backlog).ok());
        let config = ServiceConfig {
            id,
            client_host,
            client_port,
            client_backlog: backlog.unwrap_or(BACKLOG),
            connections_max: limit(self.count("maxCnxns"), usize::MAX),
            connections_per_ip_max: limit(self.count("maxClientCnxns"), 60),
            words: self.words(),
            listens_everywhere: self.is_on("quorumListenOnAllIPs", false),
            warnings: Vec::new(),
            replica: self.replica(id, &members),
            data_directory,
            log_directory,
            members,
        };
        (config, security)
    }

    /// Adds the members listed in `dynamicConfigFile`. Their errors are reported at the line that names the
    /// file.
    fn take_dynamic_file(&mut self) {
        const KEY: &str = "dynamicConfigFile";
        let Some(path) = self.text(KEY).map(PathBuf::from) else { return };
        let place = self.place(KEY);
        let lines = highwater_settings::load(&path).and_then(|(file, bytes)| {
            let mut findings = Findings::of(&file);
            let lines = findings.last_values(&bytes, &[], name);
            findings.finish().map(|_| lines)
        });
        let lines = lines.unwrap_or_else(|error| {
            for fault in error.faults {
                self.fault(KEY, &format!("in {}: {}", error.file, fault.found), &fault.expected, &fault.cure);
            }
            BTreeMap::new()
        });
        for (key, (_, value)) in lines.into_iter().filter(|(key, _)| key != "version") {
            let found = format!("{key} in {}", path.display());
            if !["server.", "group.", "weight."].iter().any(|prefix| key.starts_with(prefix)) {
                self.fault(KEY, &found, "only server.N lines", "Move it to the main file.");
            } else if self.text(&key).is_some_and(|other| other != value) {
                self.fault(KEY, &found, "each server in one file only", "Remove one of the two lines.");
            } else {
                self.take(place, key, value);
            }
        }
    }

    fn members(&mut self) -> Vec<Member> {
        let mut members = Vec::new();
        for (key, (value, place)) in &self.set {
            let Some(number) = key.strip_prefix("server.") else { continue };
            let mut fault =
                |found, expected, advice| self.findings.fault(*place, key, found, expected, advice);
            let Ok(id) = number.parse() else {
                fault(format!("the number {number:?}"), "0 to 255", "Correct it.");
                continue;
            };
            match Member::parse(ServerId(id), value) {
                Ok(member) => members.push(member),
                Err(found) => fault(found, FORM, "Use a value such as 10.0.0.1:2888:3888."),
            }
        }
        members.sort_by_key(|member| member.id);
        let voters = members.iter().filter(|member| !member.is_observer).count();
        if voters == 0 && !members.is_empty() {
            let (expected, advice) = ("at least one voting server", "Add the voting servers.");
            self.findings.fault(Place::Unset, "server.N", "observers only", expected, advice);
        }
        members
    }

    /// If there is only one member, removes and returns it. As in ZooKeeper, one line does not make an
    /// ensemble.
    fn take_lone(&mut self, members: &mut Vec<Member>) -> Option<Member> {
        if members.len() != 1 || !self.is_on("standaloneEnabled", true) {
            return None;
        }
        let key = format!("server.{}", members[0].id.0);
        self.warn(&key, "is the only server: running standalone, without the ensemble ports");
        members.pop()
    }

    fn require_ensemble_limits(&mut self) {
        for (key, usual) in [("initLimit", 10), ("syncLimit", 5)] {
            if self.is_missing(key) {
                let expected = "a number of ticks, which an ensemble requires";
                self.fault(key, "nothing", expected, &format!("A typical value is {key}={usual}."));
            }
        }
    }

    /// Reads `extendedTypesEnabled`. It cannot be used with server id 255, whose session ids look like the
    /// owners of TTL nodes.
    fn ttl_nodes(&mut self, id: ServerId, members: &[Member]) -> bool {
        const KEY: &str = "extendedTypesEnabled";
        let has_last_id = id.0 == u8::MAX || members.iter().any(|member| member.id.0 == u8::MAX);
        let problem = match self.text(KEY) {
            Some(value) if Kind::Flag.check(value).is_err() => "it is neither true nor false",
            _ if !self.is_on(KEY, false) => return false,
            _ if has_last_id => "they need server ids below 255",
            _ => return true,
        };
        self.warn(KEY, format!("TTL nodes stay off: {problem}"));
        false
    }

    /// Reads this server's id from `myid`.
    fn own_id(&mut self, data_directory: &Path, members: &[Member]) -> ServerId {
        let path = data_directory.join("myid");
        let numbers: Vec<String> = members.iter().map(|member| member.id.0.to_string()).collect();
        let expected = format!("this server's id, one of {}", numbers.join(", "));
        let advice = format!("Write it there: echo {} > {}", numbers.join("|"), path.display());
        let found = match self.id.map_or_else(|| read_myid(data_directory), Ok) {
            Ok(id) if members.iter().any(|member| member.id == id) => return id,
            Ok(id) => shown(&id.0.to_string()),
            Err(found) => found,
        };
        if !data_directory.as_os_str().is_empty() {
            self.fault("dataDir", &format!("in {}: {found}", path.display()), &expected, &advice);
        }
        // The client port may be in this server's line, which cannot be identified, so do not report it as
        // missing.
        self.invalid_keys.push("clientPort".to_owned());
        ServerId(0)
    }

    /// The address on which to serve clients without TLS.
    fn client(&mut self, own: Option<&Member>) -> Option<(String, u16)> {
        let port = self.number("clientPort").and_then(|port| u16::try_from(port).ok());
        let address = self.text("clientPortAddress").map(str::to_owned);
        let in_line = own.and_then(|own| own.client.clone());
        if let (Some(port), Some((_, other))) = (port, &in_line)
            && port != *other
        {
            let expected = format!("{other}, as in this server's server.N line");
            self.fault("clientPort", &port.to_string(), &expected, "Remove one of them.");
        }
        let Some(port) = port.or(in_line.as_ref().map(|(_, port)| *port)) else {
            if self.is_missing("clientPort") && self.is_missing("secureClientPort") {
                let advice = "A typical value is clientPort=2181.";
                self.fault("clientPort", "nothing", "the client port", advice);
            }
            return None;
        };
        let host = address.or(in_line.map(|(host, _)| host).filter(|host| !host.is_empty()));
        Some((self.host_or_loopback("clientPort", host, own), port))
    }

    /// The host that the port `key` is bound to.
    pub(super) fn host_or_loopback(
        &mut self,
        key: &str,
        host: Option<String>,
        own: Option<&Member>,
    ) -> String {
        if host.is_none() && own.is_some_and(|own| !is_loopback(&own.host)) {
            let advice = format!("to accept others, set {key}Address (0.0.0.0 for all addresses)");
            self.warn(key, format!("serving clients on 127.0.0.1 only; {advice}"));
        }
        host.unwrap_or_else(|| LOOPBACK.to_owned())
    }

    fn words(&mut self) -> BTreeSet<String> {
        let mut words: BTreeSet<String> = [Word::Srvr.name().to_owned()].into();
        let Some((given, _)) = self.set.get("4lw.commands.whitelist").cloned() else { return words };
        let known = Word::ALL.map(|(_, name)| name);
        for name in given.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            if name == "*" {
                words.extend(known.map(str::to_owned));
            } else if known.contains(&name) {
                words.insert(name.to_owned());
            } else {
                let message =
                    format!("{name} is not supported; the supported commands are {}", known.join(", "));
                self.warn("4lw.commands.whitelist", message);
            }
        }
        words
    }

    fn replica(&mut self, id: ServerId, members: &[Member]) -> highwater_ensemble::Config {
        let mut config = highwater_ensemble::Config::new(id.0, [id.0]);
        if !members.is_empty() {
            let (observers, voters) =
                members.iter().partition::<Vec<&Member>, _>(|member| member.is_observer);
            config.voters = voters.iter().map(|member| member.id).collect();
            config.observers = observers.iter().map(|member| member.id).collect();
            let lines = members.iter().map(|member| format!("{member}\n"));
            config.members = lines.chain(["version=0".to_owned()]).collect();
        }
        let tick = self.number("tickTime").and_then(|tick| u64::try_from(tick).ok());
        config = config.with_tick(tick.map_or(TICK, Duration::from_millis));
        let ticks = |count: Option<i64>| u32::try_from(count?).ok();
        config.init_limit = ticks(self.number("initLimit")).unwrap_or(config.init_limit);
        config.sync_limit = ticks(self.number("syncLimit")).unwrap_or(config.sync_limit);
        let time = |key| u64::try_from(self.number(key)?).ok().map(Duration::from_millis);
        config.session_timeout_min = time("minSessionTimeout").unwrap_or(config.session_timeout_min);
        config.session_timeout_max = time("maxSessionTimeout").unwrap_or(config.session_timeout_max);
        let (least, most) = (config.session_timeout_min, config.session_timeout_max);
        config.snapshot_every = ticks(self.number("snapCount")).unwrap_or(config.snapshot_every);
        match self.number("snapSizeLimitInKb").map(u64::try_from) {
            // No limit.
            Some(Err(_) | Ok(0)) => config.snapshot_log_bytes = u64::MAX,
            Some(Ok(size)) => config.snapshot_log_bytes = size << 10,
            None => {}
        }
        config.log_preallocated =
            self.count("preAllocSize").map_or(config.log_preallocated, |size| size << 10);
        config.recent_max = self.count("commitLogCount").unwrap_or(config.recent_max);
        if let Some(share) = self.text("snapshotSizeFactor").and_then(|share| share.parse::<f64>().ok()) {
            // Round up, since 0 means no limit.
            config.log_sent_permille = (share >= 0.0).then_some((share * 1000.0).ceil() as u32);
        }
        config.frame_bytes_max = self.count("jute.maxbuffer").unwrap_or(config.frame_bytes_max);
        config.ttl_nodes = self.ttl_nodes(id, members);
        let super_digest = self.text("DigestAuthenticationProvider.superDigest").map(str::to_owned);
        config.super_digest = super_digest.or(config.super_digest);
        if self.number("autopurge.purgeInterval").unwrap_or_default() > 0 {
            let kept = self.number("autopurge.snapRetainCount").unwrap_or(SNAPSHOTS_MIN);
            if kept < SNAPSHOTS_MIN {
                self.warn("autopurge.snapRetainCount", format!("is too low: keeping {SNAPSHOTS_MIN}"));
            }
            config.snapshots_kept = usize::try_from(kept.max(SNAPSHOTS_MIN)).ok();
        }
        if least > most {
            let expected = format!("at most maxSessionTimeout, which is {most:?}");
            self.fault("minSessionTimeout", &format!("{least:?}"), &expected, "Correct one of them.");
        }
        config
    }
}

/// Returns the id in `myid`, or a description of what was found instead.
fn read_myid(data_directory: &Path) -> Result<ServerId, String> {
    let text = highwater_text::read(&data_directory.join("myid"), MYID_BYTES_MAX)
        .map_err(|error| error.to_string())?;
    let line = text.trim_start().lines().next().unwrap_or_default().trim();
    line.parse().map(ServerId).map_err(|_| shown(line))
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}
