//! Listeners: `NAME://HOST:PORT`, which of them are for controllers, and what is advertised to clients.

use std::collections::BTreeMap;
use std::fmt;

use highwater_settings::{Place, shown};

use super::Roles;
use super::security::PROTOCOL_NAMES;
use super::table::elements;
use super::values::Values;

/// The address a listener without a host is bound to. This is the only departure from Kafka's defaults.
pub const LOOPBACK: &str = "127.0.0.1";

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
const PROTOCOLS: &str = "listener.security.protocol.map";
const CONTROLLERS: &str = "controller.listener.names";
const INTER_BROKER: &str = "inter.broker.listener.name";
const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";
const METRICS: &str = "highwater.metrics.listener";

const FORM: &str = "a comma-separated list of NAME://HOST:PORT";

/// A bound or advertised listener.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Listener {
    /// Its name, in upper case.
    pub name: String,
    /// The bind address, or the advertised host.
    pub host: String,
    /// The port, or 0 for any free port.
    pub port: u16,
}

/// All the listener settings in the file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Listeners {
    pub(super) bound: Vec<Listener>,
    pub(super) advertised: Vec<Listener>,
    /// The controller listeners in `advertised.listeners`.
    pub(super) advertised_controllers: Vec<Listener>,
    pub(super) controller_names: Vec<String>,
    pub(super) inter_broker: Option<String>,
    /// The protocol of each listener that this node binds or connects to.
    pub(super) protocols: BTreeMap<String, String>,
    pub(super) metrics: Option<(String, u16)>,
}

impl Listener {
    /// The host at which others can reach this bound listener.
    pub(super) fn reachable_host(&self) -> String {
        if is_wildcard(&self.host) { host_name() } else { self.host.clone() }
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "{}://[{}]:{}", self.name, self.host, self.port)
        } else {
            write!(f, "{}://{}:{}", self.name, self.host, self.port)
        }
    }
}

/// Parses `HOST:PORT`, `[HOST]:PORT` or `:PORT`. The host is only checked for valid characters.
pub(super) fn host_and_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?,
        None if host.contains(':') => return None,
        None => host,
    };
    let can_be = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b':' | b'%');
    let digits = port.bytes().all(|byte| byte.is_ascii_digit());
    (host.bytes().all(can_be) && digits).then_some(())?;
    Some((host, port.parse().ok()?))
}

fn listener(text: &str) -> Option<Listener> {
    let (name, address) = text.split_once("://")?;
    let can_be = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    let (host, port) = host_and_port(address)?;
    let is_name = !name.is_empty() && name.bytes().all(can_be);
    is_name.then(|| Listener { name: name.to_ascii_uppercase(), host: host.to_owned(), port })
}

/// Whether a host is the wildcard address.
pub(super) fn is_wildcard(host: &str) -> bool {
    host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// The machine's host name, which Kafka advertises for a listener without a host. Falls back to loopback if
/// it cannot be read.
fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname");
    name.map_or_else(|_| LOOPBACK.to_owned(), |name| name.trim().to_owned())
}

impl Listeners {
    /// If `zookeeper` is set, there is no quorum and no controller listener.
    pub(super) fn read(values: &mut Values, roles: Roles, zookeeper: bool) -> Self {
        let mut listeners = Self {
            bound: bound(values),
            controller_names: names(values, CONTROLLERS),
            metrics: metrics(values),
            ..Self::default()
        };
        listeners.protocols = listeners.read_protocols(values);
        if !zookeeper {
            listeners.check_controllers(values, roles);
        }
        if roles.broker {
            listeners.advertised = listeners.read_advertised(values);
            listeners.inter_broker = listeners.read_inter_broker(values);
        } else {
            listeners.check_unused(values);
        }
        // Their errors have been reported already. A wildcard counts as no host.
        let advertised = elements(values.given(ADVERTISED).unwrap_or_default()).filter_map(listener);
        let advertised =
            advertised.filter(|each| listeners.is_controllers(&each.name) && !is_wildcard(&each.host));
        listeners.advertised_controllers = advertised.collect();
        listeners
    }

    fn is_controllers(&self, name: &str) -> bool {
        self.controller_names.iter().any(|controller| controller == name)
    }

    fn read_protocols(&self, values: &mut Values) -> BTreeMap<String, String> {
        let mapped = protocols(values);
        let names = self.bound.iter().map(|listener| (LISTENERS, &listener.name));
        let names = names.chain(self.controller_names.iter().map(|name| (CONTROLLERS, name)));
        // As in Kafka, a controller listener is PLAINTEXT if there is no explicit map and no other listener is secured.
        let is_plain = values.given(PROTOCOLS).is_none()
            && !names.clone().any(|(_, name)| PROTOCOL_NAMES[1..].contains(&name.as_str()));
        let mut all = BTreeMap::new();
        for (key, name) in names {
            let protocol = mapped.get(name).map_or("PLAINTEXT", String::as_str);
            if all.insert(name.clone(), protocol.to_owned()).is_some() {
                continue;
            }
            let expected = "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
            if !PROTOCOL_NAMES.contains(&protocol) {
                values.refuse(PROTOCOLS, format!("{name}:{protocol}"), expected, "Correct it.");
            } else if !(mapped.contains_key(name) || is_plain && self.is_controllers(name)) {
                let found = format!("the listener {name}, which is not in {PROTOCOLS}");
                let advice = format!("Add {name}:PROTOCOL to {PROTOCOLS}, along with all other listeners.");
                values.refuse(key, found, expected, advice);
            }
        }
        all
    }

    fn check_controllers(&self, values: &mut Values, roles: Roles) {
        if self.controller_names.is_empty() {
            if !values.is_tried(CONTROLLERS) || values.given(CONTROLLERS).is_some() {
                let expected = "the name of the controller listener";
                values.refuse(CONTROLLERS, "nothing", expected, format!("Set {CONTROLLERS}=CONTROLLER."));
            }
            return;
        }
        let here: Vec<String> = self
            .bound
            .iter()
            .filter(|each| self.is_controllers(&each.name))
            .map(Listener::to_string)
            .collect();
        if !roles.controller {
            for listener in here {
                let advice = format!(
                    "Remove it from {LISTENERS}; or add controller to process.roles, and this node to controller.quorum.voters."
                );
                let found = format!("the controller listener {listener}");
                values.refuse(LISTENERS, found, "only broker listeners on a broker-only node", advice);
            }
            return;
        }
        for name in &self.controller_names {
            if !self.bound.iter().any(|listener| listener.name == *name) {
                let expected = format!("names that are in {LISTENERS}");
                let advice = format!("Add {name}://HOST:PORT to {LISTENERS}.");
                values.refuse(CONTROLLERS, format!("{name}, which is not in {LISTENERS}"), expected, advice);
            }
        }
        if !roles.broker {
            for listener in self.bound.iter().filter(|each| !self.is_controllers(&each.name)) {
                let advice = format!(
                    "Remove it from {LISTENERS}, add it to {CONTROLLERS}, or add broker to process.roles."
                );
                let found = format!("the listener {listener}");
                values.refuse(
                    LISTENERS,
                    found,
                    "only controller listeners on a controller-only node",
                    advice,
                );
            }
        }
    }

    /// The listeners that a broker advertises to clients.
    fn read_advertised(&self, values: &mut Values) -> Vec<Listener> {
        let mut advertised = Vec::new();
        let (key, entries) = match values.given(ADVERTISED).map(str::to_owned) {
            Some(text) if !text.is_empty() => (ADVERTISED, parse(values, ADVERTISED, &text)),
            _ => (LISTENERS, self.bound.clone()),
        };
        for mut listener in entries {
            // Controller listeners are advertised to the quorum, not to clients.
            if self.is_controllers(&listener.name) {
                continue;
            }
            let Some(bound) = self.bound.iter().find(|bound| bound.name == listener.name) else {
                let found = format!("{listener}, but {LISTENERS} has no {}", listener.name);
                let advice = format!("Add {} to {LISTENERS}, or remove it here.", listener.name);
                values.refuse(key, found, format!("names that are in {LISTENERS}"), advice);
                continue;
            };
            if listener.host.is_empty() {
                listener.host = bound.reachable_host();
            }
            if is_wildcard(&listener.host) {
                let advice = format!("Set {ADVERTISED}={}://HOST:{}.", listener.name, listener.port);
                let expected = "a host that clients can connect to";
                values.refuse(key, format!("{listener} as the advertised address"), expected, advice);
                continue;
            }
            advertised.push(listener);
        }
        if advertised.is_empty() && !values.findings.has_faults() {
            let advice = format!("Add PLAINTEXT://HOST:PORT to {LISTENERS}.");
            let expected =
                format!("at least one that is not in {CONTROLLERS}, for clients and other brokers");
            values.refuse(LISTENERS, "only controller listeners", expected, advice);
        }
        advertised
    }

    fn read_inter_broker(&self, values: &mut Values) -> Option<String> {
        let by_protocol = values.text(INTER_BROKER_PROTOCOL).unwrap_or_default().to_ascii_uppercase();
        let (key, name) = match values.some_text(INTER_BROKER) {
            Some(name) => (INTER_BROKER, name.to_ascii_uppercase()),
            // Default to the listener named after the protocol.
            None => (INTER_BROKER_PROTOCOL, by_protocol),
        };
        if key == INTER_BROKER && values.given(INTER_BROKER_PROTOCOL).is_some() {
            let expected = format!("only one of {INTER_BROKER} and {INTER_BROKER_PROTOCOL}");
            values.refuse(INTER_BROKER_PROTOCOL, "both", expected, "Remove it.");
        }
        if let Some(other) = self.protocols.get(&name).filter(|other| {
            **other != name && values.given(INTER_BROKER_PROTOCOL).is_some() && key != INTER_BROKER
        }) {
            let expected = format!("{other}, the protocol of the listener {name}");
            values.refuse(key, &name, expected, format!("Set {INTER_BROKER} instead."));
        }
        if self.advertised.iter().any(|listener| listener.name == name) {
            return Some(name);
        }
        // Invalid listeners have been reported already.
        if !self.advertised.is_empty() {
            let names: Vec<&str> = self.advertised.iter().map(|listener| listener.name.as_str()).collect();
            let advice = format!("Set {INTER_BROKER} to one of them.");
            let expected = format!("one that is advertised: {}", names.join(", "));
            values.refuse(INTER_BROKER, format!("the inter-broker listener {name}"), expected, advice);
        }
        None
    }

    /// Checks what a controller without a broker advertises.
    fn check_unused(&self, values: &mut Values) {
        let Some(text) = values.given(ADVERTISED).map(str::to_owned) else { return };
        for listener in parse(values, ADVERTISED, &text) {
            if is_wildcard(&listener.host) {
                let advice = "Use a host that others can connect to, or remove it.";
                values.refuse(ADVERTISED, listener.to_string(), "a host that others can connect to", advice);
            }
        }
    }
}

/// Parses a list of listeners in order, and reports invalid entries.
fn parse(values: &mut Values, key: &'static str, text: &str) -> Vec<Listener> {
    let mut listeners: Vec<Listener> = Vec::new();
    for element in elements(text) {
        let Some(listener) = listener(element) else {
            let advice = "Use a value such as PLAINTEXT://127.0.0.1:9092.";
            values.refuse(key, shown(element), FORM, advice);
            continue;
        };
        if let Some(other) = listeners.iter().find(|other| other.name == listener.name) {
            let found = format!("{} twice, {other} and {listener}", listener.name);
            values.refuse(key, found, "each name once", "Rename one of them.");
            continue;
        }
        listeners.push(listener);
    }
    listeners
}

/// `listeners`, each bound to loopback where it has no host.
fn bound(values: &mut Values) -> Vec<Listener> {
    let text = values.text(LISTENERS).unwrap_or_default().to_owned();
    let mut listeners = parse(values, LISTENERS, &text);
    warn_of_loopback(values, &listeners);
    for listener in &mut listeners {
        if listener.host.is_empty() {
            listener.host = LOOPBACK.to_owned();
        }
    }
    for (index, one) in listeners.iter().enumerate() {
        let same = |other: &&Listener| other.port == one.port && other.port != 0 && other.host == one.host;
        if let Some(other) = listeners[..index].iter().find(same) {
            let found = format!("{other} and {one} on the same port");
            values.refuse(LISTENERS, found, "a separate port for each", "Change one of the ports.");
        }
    }
    if listeners.is_empty() && values.place(LISTENERS) != Place::Unset && elements(&text).next().is_none() {
        values.refuse(LISTENERS, "nothing", FORM, "List a listener, or remove the key to use the default.");
    }
    listeners
}

/// Warns about listeners without a host, and gives the options that bind them as Kafka does. Silent if the
/// file does not mention listeners.
fn warn_of_loopback(values: &mut Values, listeners: &[Listener]) {
    let is_advertised = values.given(ADVERTISED).is_some_and(|text| !text.is_empty());
    let hostless: Vec<&str> =
        listeners.iter().filter(|each| each.host.is_empty()).map(|each| each.name.as_str()).collect();
    if hostless.is_empty() || !is_advertised && values.given(LISTENERS).is_none() {
        return;
    }
    let given = listeners.iter().map(Listener::to_string).collect::<Vec<_>>().join(",");
    let advertise = if is_advertised { String::new() } else { format!(" --override {ADVERTISED}={given}") };
    let message = format!(
        "without a host, a listener ({}) is bound to loopback only, so other machines and containers cannot connect. To bind all \
         addresses as Kafka does, add --override {LISTENERS}={}{advertise}",
        hostless.join(", "),
        given.replace("://:", "://0.0.0.0:")
    );
    values.warn(values.place(LISTENERS), LISTENERS, message);
}

fn names(values: &Values, key: &'static str) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for name in values.list(key) {
        let name = name.to_ascii_uppercase();
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// `listener.security.protocol.map`: protocols by listener name.
fn protocols(values: &mut Values) -> BTreeMap<String, String> {
    let mut map = BTreeMap::new();
    let text = values.text(PROTOCOLS).unwrap_or_default().to_owned();
    for element in elements(&text) {
        let Some((name, protocol)) = element.split_once(':') else {
            let expected = "a comma-separated list of NAME:PROTOCOL";
            values.refuse(PROTOCOLS, shown(element), expected, "Use a value such as CONTROLLER:PLAINTEXT.");
            continue;
        };
        let (name, protocol) = (name.trim().to_ascii_uppercase(), protocol.trim().to_ascii_uppercase());
        if map.insert(name.clone(), protocol.clone()).is_some_and(|other| other != protocol) {
            values.refuse(
                PROTOCOLS,
                format!("{name} with two protocols"),
                "each name once",
                "Remove one of them.",
            );
        }
    }
    map
}

/// `highwater.metrics.listener`: `HOST:PORT`, `:PORT` or `PORT`; on loopback where it has no host.
fn metrics(values: &mut Values) -> Option<(String, u16)> {
    let text = values.some_text(METRICS)?.to_owned();
    let port_only = format!(":{text}");
    let found = host_and_port(&text).or_else(|| host_and_port(&port_only));
    match found {
        Some(("", port)) => Some((LOOPBACK.to_owned(), port)),
        Some((host, port)) => Some((host.to_owned(), port)),
        None => {
            let advice = "Use a value such as 127.0.0.1:9404, or remove it to turn metrics off.";
            values.refuse(METRICS, shown(&text), "HOST:PORT or PORT", advice);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_all_forms_are_read() {
        let read = |text| host_and_port(text).map(|(host, port)| (host.to_owned(), port));
        assert_eq!(read("a-b.c:1"), Some(("a-b.c".into(), 1)));
        assert_eq!(read(":65535"), Some((String::new(), 65535)));
        assert_eq!(read("[::1]:9092"), Some(("::1".into(), 9092)));
        for wrong in ["a", "a:", "a:65536", "a:-1", "a:+1", "::1:9092", "[::1:9092", "a b:1", "a/b:1"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn listeners_are_written_as_they_are_read() {
        for text in ["PLAINTEXT://h:9092", "A.B_C-1://[::1]:0"] {
            assert_eq!(listener(text).map(|listener| listener.to_string()).as_deref(), Some(text));
        }
        for wrong in ["://h:1", "A:h:1", "A B://h:1", "A://h"] {
            assert_eq!(listener(wrong), None, "{wrong}");
        }
    }
}
