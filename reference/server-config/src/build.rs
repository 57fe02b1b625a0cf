//! Builds a consistent configuration from individually validated values.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use highwater_core::controller::topic_config_of_broker;
use highwater_core::quorum::ReplicaKey;
use highwater_core::transaction;
use highwater_core::{NodeId, Uuid};
use highwater_node::{NodeConfig, Roles};
use highwater_settings::shown;

use super::hosted::hosted;
use super::listener::{LOOPBACK, Listeners, host_and_port, is_wildcard};
use super::quorum::{self, BOOTSTRAP_SERVERS};
use super::security::{self, Hidden};
use super::values::Values;
use super::zookeeper::{self, ZOOKEEPER};
use super::{ConfigError, ConsumerGroups, Groups, Limits, Place, ServerConfig, Topics, VoterAddress};

pub(super) const ROLES: &str = "process.roles";
const NODE_ID: &str = "node.id";
const VOTERS: &str = "controller.quorum.voters";
const LAST_KNOWN_LEADER: &str = "highwater.last.known.leader.election.enable";
const RECOPY: &str = "highwater.replica.recopy.enable";
const VERIFICATION: &str = "transaction.partition.verification.enable";

pub(super) const NOBODY_CONNECTS: &str =
    "Raise it, or list the allowed hosts in max.connections.per.ip.overrides.";

/// How often a broker on ZooKeeper checks that its session is alive.
const SESSION_LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// The maximum number of voters.
const VOTERS_MAX: usize = 64;

pub(super) fn build(mut values: Values) -> Result<ServerConfig, ConfigError> {
    let zookeeper = zookeeper::read(&mut values);
    let (coordination, coordination_security) = hosted(&mut values, zookeeper.is_some()).unzip();
    let sets_zookeeper_acls = values.is_on(zookeeper::ACLS);
    let roles = if zookeeper.is_some() { Some(Roles::BROKER) } else { roles(&mut values) };
    let Some(roles) = roles else { return Err(values.findings.into_error()) };
    let generated_ids_above = zookeeper.as_ref().and_then(|_| zookeeper::generated_ids_above(&mut values));
    let node_id = if generated_ids_above.is_some() { NodeId(-1) } else { node_id(&mut values) };
    let voters = if zookeeper.is_some() { no_voters(&mut values) } else { voters(&mut values, node_id) };
    check_voters(&mut values, node_id, roles, &voters);
    let bootstrap_servers = quorum::bootstrap_servers(&mut values, zookeeper.is_some());
    let joins_by_itself = quorum::joins_by_itself(&mut values, roles);
    let listeners = Listeners::read(&mut values, roles, zookeeper.is_some());
    let security = security::read(&mut values, &listeners.protocols);
    let (log_directory, mut further_directories) = log_directories(&mut values);
    let main_takes_partitions = further_directories.contains(&log_directory);
    // A controller has no partitions.
    further_directories.retain(|directory| roles.broker && *directory != log_directory);
    let mut node = node(&mut values, node_id, roles, &voters);
    if zookeeper.is_some() {
        node.zookeeper = true;
        if !node.last_known_leader_election {
            let advice = "Remove it: on ZooKeeper the last member of an ISR always leads again.";
            values.refuse(LAST_KNOWN_LEADER, "false", format!("true when {ZOOKEEPER} is set"), advice);
        }
        // The broker's liveness comes from its own session, not from a controller.
        node.broker_heartbeat_interval = node.broker_heartbeat_interval.min(SESSION_LOOK_INTERVAL);
    }
    let limits = limits(&mut values);
    let topics = topics(&mut values);
    let transactions = transactions(&mut values);
    let flaw = values.some_text("highwater.flaw").map(str::to_owned);
    let groups = groups(&mut values);
    let consumer_groups = ConsumerGroups::read(&mut values);
    let authorizer = super::authorizer::read(&mut values, zookeeper.is_some());
    let windows = values.count::<u64>("quota.window.num").max(2) - 1;
    let quota_window = Duration::from_secs(windows * values.count::<u64>("quota.window.size.seconds"));
    let add_partitions_retry_backoff = (
        values.milliseconds("add.partitions.to.txn.retry.backoff.ms", 1),
        values.milliseconds("add.partitions.to.txn.retry.backoff.max.ms", 0),
    );
    node.producer_id_expiration = values.milliseconds("producer.id.expiration.ms", 1);
    let controlled_shutdown = values.is_on("controlled.shutdown.enable");
    let quorum_trace_file = quorum_trace_file(&mut values, zookeeper.is_some());
    let (findings, settings) = values.into_parts();
    let warnings = findings.finish()?;
    Ok(ServerConfig {
        node_id,
        roles,
        zookeeper,
        coordination,
        coordination_security,
        sets_zookeeper_acls,
        voters,
        bootstrap_servers,
        joins_by_itself,
        add_partitions_retry_backoff,
        advertised_controllers: listeners.advertised_controllers,
        log_directory,
        further_directories,
        main_takes_partitions,
        listeners: listeners.bound,
        advertised_listeners: listeners.advertised,
        controller_listener_names: listeners.controller_names,
        inter_broker_listener: listeners.inter_broker,
        metrics_listener: listeners.metrics,
        quorum_trace_file,
        limits,
        topics,
        groups,
        transactions,
        flaw,
        consumer_groups,
        authorizer,
        quota_window,
        controlled_shutdown,
        warnings,
        node,
        settings: Hidden(settings),
        security,
        generated_ids_above,
    })
}

fn quorum_trace_file(values: &mut Values, on_zookeeper: bool) -> Option<PathBuf> {
    const KEY: &str = "highwater.quorum.trace.file";
    let path = PathBuf::from(values.some_text(KEY)?);
    if on_zookeeper {
        values.refuse(KEY, "a quorum trace file", format!("none when {ZOOKEEPER} is set"), "Remove it.");
    } else if values.list(VOTERS).is_empty() && !values.list(BOOTSTRAP_SERVERS).is_empty() {
        let advice = "Remove it: traces cannot show voters that change.";
        values.refuse(KEY, "a quorum trace file", format!("none unless {VOTERS} is set"), advice);
    }
    Some(path)
}

/// Rejects voters when there is no quorum.
fn no_voters(values: &mut Values) -> Vec<VoterAddress> {
    if values.some_text(VOTERS).is_some() {
        let advice = format!("Remove it; or set {ROLES} and remove {ZOOKEEPER}.");
        values.refuse(VOTERS, "a quorum", format!("none when {ZOOKEEPER} is set"), advice);
    }
    Vec::new()
}

/// `process.roles`. Nothing else can be validated without it.
fn roles(values: &mut Values) -> Option<Roles> {
    if !values.is_tried(ROLES) {
        let advice = "Set process.roles=broker,controller, node.id and controller.quorum.voters; or, for a broker on ZooKeeper, \
                    zookeeper.connect.";
        let expected = "broker, controller or both";
        values.refuse(ROLES, "nothing, which means ZooKeeper mode", expected, advice);
        return None;
    }
    let list = values.list(ROLES);
    let has = |role: &str| list.iter().any(|found| found.eq_ignore_ascii_case(role));
    let roles = Roles { broker: has("broker"), controller: has("controller") };
    if list.len() != usize::from(roles.broker) + usize::from(roles.controller) {
        values.refuse(ROLES, list.join(","), "each role once", "Remove the duplicate.");
    }
    if values.given(ROLES).is_some() && list.is_empty() {
        let advice = "Set process.roles=broker,controller, or one of them.";
        values.refuse(ROLES, "nothing", "broker, controller or both", advice);
    }
    (roles.broker || roles.controller).then_some(roles)
}

/// `node.id`, or `broker.id`, its old name.
fn node_id(values: &mut Values) -> NodeId {
    let old = values.some_number("broker.id").filter(|id| *id != -1);
    let id = match (values.some_number(NODE_ID), old) {
        (Some(id), Some(old)) if id != old => {
            let advice = "Remove broker.id: it is the old name of node.id.";
            values.refuse("broker.id", old.to_string(), format!("{id}, the same as node.id"), advice);
            id
        }
        (Some(id), _) => id,
        (None, Some(old)) if old >= 0 => old,
        (None, Some(old)) => {
            values.refuse("broker.id", old.to_string(), "0 or more", "Set node.id instead.");
            0
        }
        (None, None) => {
            if !values.is_tried(NODE_ID) {
                let advice = "Set node.id to a number that no other node has.";
                values.refuse(NODE_ID, "nothing", "a whole number, 0 or more", advice);
            }
            0
        }
    };
    NodeId(i32::try_from(id).unwrap_or_default())
}

/// `controller.quorum.voters`: a comma-separated list of `ID@HOST:PORT`.
fn voters(values: &mut Values, own: NodeId) -> Vec<VoterAddress> {
    let mut voters: Vec<VoterAddress> = Vec::new();
    let list = values.list(VOTERS);
    for element in &list {
        let parsed = element.split_once('@').and_then(|(id, address)| {
            let id: i32 = id.trim().parse().ok().filter(|id| *id >= 0)?;
            let (host, port) = host_and_port(address)?;
            // A node can always reach itself on loopback.
            let host = if id == own.0 && (host.is_empty() || is_wildcard(host)) { LOOPBACK } else { host };
            let is_address = !host.is_empty() && port > 0;
            is_address.then(|| VoterAddress { id: NodeId(id), host: host.to_owned(), port })
        });
        let Some(voter) = parsed else {
            let expected = "a comma-separated list of ID@HOST:PORT";
            values.refuse(VOTERS, shown(element), expected, "Use a value such as 1@127.0.0.1:9093.");
            continue;
        };
        if is_wildcard(&voter.host) {
            let expected = "an address that other nodes can connect to";
            values.refuse(VOTERS, shown(element), expected, "Use the controller's host name or address.");
            continue;
        }
        if let Some(other) = voters.iter().find(|other| other.id == voter.id) {
            let found = format!(
                "voter {} twice, at {}:{} and {}:{}",
                voter.id.0, other.host, other.port, voter.host, voter.port
            );
            values.refuse(VOTERS, found, "each voter once", "Remove one of them.");
            continue;
        }
        voters.push(voter);
    }
    if voters.len() > VOTERS_MAX {
        let found = format!("{} voters", voters.len());
        let advice = "Remove some; three or five are enough.";
        values.refuse(VOTERS, found, format!("at most {VOTERS_MAX}"), advice);
    }
    let is_dynamic = !values.list(BOOTSTRAP_SERVERS).is_empty();
    if list.is_empty() && !is_dynamic && !(values.is_tried(VOTERS) && values.given(VOTERS).is_none()) {
        let advice = format!(
            "Set {VOTERS}=ID@HOST:PORT, listing every controller of the cluster. For voters that change, set {BOOTSTRAP_SERVERS}=HOST:PORT instead."
        );
        values.refuse(VOTERS, "nothing", "the controllers of the cluster", advice);
    }
    voters.sort();
    voters
}

/// Checks that the roles and the voters agree about this node.
fn check_voters(values: &mut Values, id: NodeId, roles: Roles, voters: &[VoterAddress]) {
    if values.some_number(NODE_ID).is_none() || voters.is_empty() {
        return;
    }
    let votes = voters.iter().any(|voter| voter.id == id);
    let ids: Vec<String> = voters.iter().map(|voter| voter.id.0.to_string()).collect();
    let found = format!("voters {}", ids.join(", "));
    if roles.controller && !votes {
        let advice = format!("Add {}@HOST:PORT, or remove controller from {ROLES}.", id.0);
        let expected = format!("a list that includes this node, {}, since it is a controller", id.0);
        values.refuse(VOTERS, found, expected, advice);
    } else if !roles.controller && votes {
        let advice = format!("Remove {}, or add controller to {ROLES}.", id.0);
        let expected = format!("a list without this node, {}, since it is not a controller", id.0);
        values.refuse(VOTERS, found, expected, advice);
    }
}

/// The main directory, and all of `log.dirs`.
fn log_directories(values: &mut Values) -> (PathBuf, Vec<PathBuf>) {
    let key = if values.some_text("log.dirs").is_some() { "log.dirs" } else { "log.dir" };
    let directories: Vec<PathBuf> = values.list(key).into_iter().map(PathBuf::from).collect();
    if directories.is_empty() {
        values.refuse(key, "nothing", "a comma-separated list of directories", "List at least one.");
    }
    let main =
        values.some_text("metadata.log.dir").map(PathBuf::from).or_else(|| directories.first().cloned());
    let mut seen = BTreeSet::new();
    if let Some(twice) = directories.iter().find(|directory| !seen.insert(*directory)) {
        let advice = "Remove one of them.";
        values.refuse(key, format!("{} twice", twice.display()), "each directory once", advice);
    }
    (main.unwrap_or_default(), directories)
}

/// The maximum wait for a starting voter that knows no leader. Kafka waits for an election timeout. With
/// pre-vote, campaigning at once is harmless, and the cluster is up a second earlier.
const FIRST_ELECTION_TIMEOUT_MAX: Duration = Duration::from_millis(100);

/// The node's settings. The cluster id, directory id and listeners are filled in at startup.
fn node(values: &mut Values, id: NodeId, roles: Roles, voters: &[VoterAddress]) -> NodeConfig {
    let keys = voters.iter().map(|voter| ReplicaKey { id: voter.id, directory: Uuid::ZERO }).collect();
    let mut node = NodeConfig::new(id, roles, String::new(), Uuid::ZERO, keys);
    node.rack = values.some_text("broker.rack").map(str::to_owned);

    node.quorum_election_timeout = values.milliseconds("controller.quorum.election.timeout.ms", 1);
    node.quorum_first_election_timeout_max =
        Some(FIRST_ELECTION_TIMEOUT_MAX.min(node.quorum_election_timeout));
    node.quorum_fetch_timeout = values.milliseconds("controller.quorum.fetch.timeout.ms", 1);
    node.quorum_election_backoff_max = values.milliseconds("controller.quorum.election.backoff.max.ms", 0);
    node.quorum_request_timeout = values.milliseconds("controller.quorum.request.timeout.ms", 1);
    node.quorum_retry_backoff = values.milliseconds("controller.quorum.retry.backoff.ms", 0);
    node.quorum_fetch_max_bytes = values.count("controller.quorum.fetch.max.bytes");
    node.quorum_snapshot_chunk_bytes = values.count("controller.quorum.fetch.snapshot.max.bytes");
    // Followers would abandon a leader that held fetches for longer than they wait.
    node.quorum_fetch_wait_max = node.quorum_fetch_wait_max.min(node.quorum_fetch_timeout / 2);
    node.metadata_snapshot_bytes = values.count("metadata.log.max.record.bytes.between.snapshots");

    node.broker_session_timeout = values.milliseconds("broker.session.timeout.ms", 1);
    node.broker_heartbeat_interval = values.milliseconds("broker.heartbeat.interval.ms", 1);
    node.controller_request_timeout = values.milliseconds("controller.socket.timeout.ms", 1);
    if node.broker_heartbeat_interval >= node.broker_session_timeout {
        let (heartbeat, session) = (node.broker_heartbeat_interval, node.broker_session_timeout);
        let expected = format!("less than broker.session.timeout.ms, {}", session.as_millis());
        let advice = "Set it to a quarter of that, so that a lost heartbeat does no harm.";
        values.refuse("broker.heartbeat.interval.ms", heartbeat.as_millis().to_string(), expected, advice);
    }

    node.replica_lag_time_max = values.milliseconds("replica.lag.time.max.ms", 1);
    node.replica_fetch_wait_max = values.milliseconds("replica.fetch.wait.max.ms", 0);
    node.replica_fetch_backoff = values.milliseconds("replica.fetch.backoff.ms", 0);
    node.replica_fetch_min_bytes = values.count("replica.fetch.min.bytes");
    node.replica_fetch_max_bytes = values.count("replica.fetch.max.bytes");
    node.replica_fetch_response_max_bytes = values.count("replica.fetch.response.max.bytes");
    node.replica_socket_timeout = values.milliseconds("replica.socket.timeout.ms", 1);
    node.high_watermark_checkpoint_interval =
        values.milliseconds("replica.high.watermark.checkpoint.interval.ms", 1);
    let bounds = [
        ("replica.socket.timeout.ms", node.replica_socket_timeout, "fetches would time out"),
        (
            "replica.lag.time.max.ms",
            node.replica_lag_time_max,
            "followers would leave the ISR while they wait",
        ),
    ];
    for (key, bound, reason) in bounds {
        if node.replica_fetch_wait_max > bound {
            let wait = node.replica_fetch_wait_max.as_millis().to_string();
            let expected = format!("at most {key}, {}, since {reason}", bound.as_millis());
            let advice = "Lower it, or raise the other setting.";
            values.refuse("replica.fetch.wait.max.ms", wait, expected, advice);
        }
    }

    node.min_insync_replicas = values.count("min.insync.replicas");
    node.unclean_leader_election_enable = values.is_on("unclean.leader.election.enable");
    node.last_known_leader_election = values.is_on(LAST_KNOWN_LEADER);
    node.default_replication_factor = values.count("default.replication.factor");
    if node.default_replication_factor == 0 {
        let advice = "Correct it, or remove it to use the default, 1.";
        values.refuse("default.replication.factor", "0", "1 or more", advice);
    }
    node.num_partitions = values.count("num.partitions");
    let interval = Duration::from_secs(values.count("leader.imbalance.check.interval.seconds"));
    node.leader_rebalance_interval = values.is_on("auto.leader.rebalance.enable").then_some(interval);

    node.message_max_bytes = values.count("message.max.bytes");
    node.log_segment_bytes = values.count("log.segment.bytes");
    node.log_index_interval_bytes = values.count("log.index.interval.bytes");
    node.log_retention_bytes = retention_bytes(values);
    node.log_retention = retention(values);
    node.log_retention_check_interval = values.milliseconds("log.retention.check.interval.ms", 1);
    let every = values.number("log.flush.interval.messages");
    node.log_flush_interval_messages = (every != i64::MAX).then_some(every.unsigned_abs());
    node.topic_defaults = topic_defaults(values);
    node
}

/// The file's validated log cleaner settings and topic defaults.
fn topic_defaults(values: &mut Values) -> BTreeMap<String, String> {
    // Kafka documents negative values as unlimited for the topic keys, but not for the broker keys.
    for (key, least) in [("log.flush.interval.ms", 0), ("log.roll.ms", 1)] {
        if let Some(found) = values.some_number(key).filter(|number| *number < least) {
            values.refuse(key, found.to_string(), format!("{least} ms or more"), "Correct it, or remove it.");
        }
    }
    let set = values.set();
    let set = set.filter(|(key, _)| {
        topic_config_of_broker(key).is_some()
            || key.starts_with("log.cleaner.")
            || [RECOPY, VERIFICATION].contains(key)
    });
    set.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn retention_bytes(values: &mut Values) -> Option<u64> {
    let bytes = values.number("log.retention.bytes");
    if bytes < -1 {
        let advice = "Correct it, or remove it to use the default, -1.";
        values.refuse("log.retention.bytes", bytes.to_string(), "0 or more, or -1 for no limit", advice);
    }
    u64::try_from(bytes).ok()
}

/// The first of `log.retention.ms`, `.minutes` and `.hours` that is set. `None` for no limit.
fn retention(values: &mut Values) -> Option<Duration> {
    let keys =
        [("log.retention.ms", 1), ("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000)];
    let (key, number, unit) =
        keys.into_iter().find_map(|(key, unit)| Some((key, values.some_number(key)?, unit)))?;
    match number {
        -1 => None,
        1.. => Some(Duration::from_millis(number.unsigned_abs().saturating_mul(unit))),
        _ => {
            let advice = "Correct it, or remove it.";
            values.refuse(key, number.to_string(), "1 or more, or -1 for no limit", advice);
            None
        }
    }
}

fn limits(values: &mut Values) -> Limits {
    let overrides = per_ip_overrides(values);
    let per_ip: usize = values.count("max.connections.per.ip");
    if per_ip == 0 && overrides.is_empty() {
        values.refuse("max.connections.per.ip", "0, which lets nobody connect", "1 or more", NOBODY_CONNECTS);
    }
    let idle = values.number("connections.max.idle.ms");
    Limits {
        connections_max: values.count("max.connections"),
        connections_per_ip_max: per_ip,
        connections_per_ip_overrides: overrides,
        connections_idle_max: u64::try_from(idle).ok().map(Duration::from_millis),
        request_bytes_max: values.count("socket.request.max.bytes"),
        queued_requests_max: values.count("queued.max.requests"),
        network_threads: values.count("num.network.threads"),
        send_buffer_bytes: buffer(values, "socket.send.buffer.bytes"),
        receive_buffer_bytes: buffer(values, "socket.receive.buffer.bytes"),
        listen_backlog: values.count("socket.listen.backlog.size"),
        connection_setup_timeout: values.milliseconds("socket.connection.setup.timeout.ms", 1),
        request_timeout: values.milliseconds("request.timeout.ms", 1),
    }
}

fn buffer(values: &mut Values, key: &'static str) -> Option<usize> {
    match values.number(key) {
        -1 => None,
        size @ 1.. => usize::try_from(size).ok(),
        other => {
            let advice = "Correct it, or remove it to use the default, -1.";
            values.refuse(key, other.to_string(), "1 or more, or -1 for the system default", advice);
            None
        }
    }
}

/// `max.connections.per.ip.overrides`: a comma-separated list of `HOST:COUNT`.
fn per_ip_overrides(values: &mut Values) -> BTreeMap<String, usize> {
    const KEY: &str = "max.connections.per.ip.overrides";
    let mut overrides = BTreeMap::new();
    for element in values.list(KEY) {
        match per_ip_override(&element) {
            Some((host, count)) => {
                overrides.insert(host, count);
            }
            None => {
                let advice = "Use a value such as 127.0.0.1:200.";
                values.refuse(KEY, shown(&element), "a comma-separated list of HOST:COUNT", advice);
            }
        }
    }
    overrides
}

/// Parses `HOST:COUNT`. An address is written as the server knows its clients.
pub(super) fn per_ip_override(element: &str) -> Option<(String, usize)> {
    let (host, count) = element.rsplit_once(':')?;
    let host = host.trim();
    let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    let host = bare.parse::<IpAddr>().map_or_else(|_| bare.to_owned(), |ip| ip.to_canonical().to_string());
    Some((host, count.trim().parse().ok()?)).filter(|(host, _)| !host.is_empty())
}

fn topics(values: &mut Values) -> Topics {
    Topics {
        auto_create: values.is_on("auto.create.topics.enable"),
        may_delete: values.is_on("delete.topic.enable"),
        fetch_bytes_max: values.count("fetch.max.bytes"),
        fetch_sessions_max: values.count("max.incremental.fetch.session.cache.slots"),
        partitions_per_answer_max: values.count("max.request.partition.size.limit"),
    }
}

fn transactions(values: &mut Values) -> transaction::Config {
    let mut config = transaction::Config::default();
    config.timeout_max = values.milliseconds("transaction.max.timeout.ms", 1);
    config.id_expiration = values.milliseconds("transactional.id.expiration.ms", 1);
    config.id_expiration_interval =
        values.milliseconds("transaction.remove.expired.transaction.cleanup.interval.ms", 1);
    config
}

fn groups(values: &mut Values) -> Groups {
    let minutes: u64 = values.count("offsets.retention.minutes");
    let groups = Groups {
        session_timeout_min: values.milliseconds("group.min.session.timeout.ms", 0),
        session_timeout_max: values.milliseconds("group.max.session.timeout.ms", 0),
        initial_rebalance_delay: values.milliseconds("group.initial.rebalance.delay.ms", 0),
        size_max: values.count("group.max.size"),
        metadata_bytes_max: values.count("offset.metadata.max.bytes"),
        offsets_retention: Duration::from_secs(minutes.saturating_mul(60)),
        offsets_retention_check_interval: values.milliseconds("offsets.retention.check.interval.ms", 1),
        commit_timeout: values.milliseconds("offsets.commit.timeout.ms", 1),
        topic_partitions: values.count("offsets.topic.num.partitions"),
        topic_replication_factor: values.count("offsets.topic.replication.factor"),
        topic_segment_bytes: values.count("offsets.topic.segment.bytes"),
    };
    if groups.session_timeout_min > groups.session_timeout_max {
        let key = "group.min.session.timeout.ms";
        let (found, most) = (groups.session_timeout_min.as_millis(), groups.session_timeout_max.as_millis());
        let key = if values.place(key) == Place::Unset { "group.max.session.timeout.ms" } else { key };
        let expected = "group.min.session.timeout.ms to be at most group.max.session.timeout.ms";
        let advice = "Lower the minimum or raise the maximum.";
        values.refuse(key, format!("minimum {found} and maximum {most}"), expected, advice);
    }
    groups
}
