//! The shape of a world: its nodes, timing and fault rates.

use serde::{Deserialize, Serialize};

/// A world's setup, without its events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Shape {
    /// The kind of world, for display.
    pub profile: String,
    /// The nodes.
    pub nodes: Vec<NodeSetup>,
    /// The timeouts of all nodes.
    pub timing: Timing,
    /// Topic settings.
    pub topics: Topics,
    /// The network's behaviour without faults.
    pub network: Network,
    /// The disks' behaviour without faults.
    pub disk: Disk,
    /// The length of the run.
    pub limits: Limits,
    /// Whether more replicas may lose their tails than replication tolerates. If so, the loss is not a
    /// violation.
    pub loss_is_legal: bool,
    /// The fault rates, used when faults are drawn.
    pub rates: Rates,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSetup {
    /// `node.id`.
    pub id: i32,
    /// Whether it is a broker.
    pub broker: bool,
    /// Whether it is a controller.
    pub controller: bool,
    /// How far ahead its clock starts, in microseconds.
    pub clock_offset_us: u64,
    /// How many microseconds its clock gains (or loses) per second.
    pub clock_drift_ppm: i32,
}

/// Timeouts, in milliseconds. See the node configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs, reason = "each is the field of the node's configuration of the same name")]
pub struct Timing {
    pub quorum_election_timeout: u64,
    pub quorum_fetch_timeout: u64,
    pub quorum_election_backoff_max: u64,
    pub quorum_request_timeout: u64,
    pub quorum_retry_backoff: u64,
    pub quorum_fetch_wait_max: u64,
    pub quorum_pre_vote: bool,
    pub broker_session_timeout: u64,
    pub broker_heartbeat_interval: u64,
    pub controller_request_timeout: u64,
    pub controlled_shutdown_timeout: u64,
    pub replica_lag_time_max: u64,
    pub replica_fetch_wait_max: u64,
    pub replica_fetch_backoff: u64,
    pub replica_socket_timeout: u64,
    pub high_watermark_checkpoint_interval: u64,
    pub client_timeout: u64,
    pub metadata_snapshot_bytes: u64,
    /// The most bytes (not milliseconds) of the metadata log in one response. A response may always hold one
    /// batch.
    #[serde(default = "plenty")]
    pub quorum_fetch_max_bytes: u32,
}

/// The default fetch size for scenarios that set none. It exceeds any simulated metadata log.
pub(super) const fn plenty() -> u32 {
    8 << 20
}

/// Topic settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topics {
    /// The initial number of topics.
    pub count: u32,
    /// Partitions per topic.
    pub partitions: u32,
    /// Replicas per partition.
    pub replication_factor: i16,
    /// `min.insync.replicas`.
    pub min_insync_replicas: usize,
    /// `unclean.leader.election.enable`.
    pub unclean: bool,
    /// Whether eligible leader replicas (KIP-966) are enabled.
    pub eligible_leader_replicas: bool,
    /// `log.flush.interval.messages`: the number of records per flush. `None` leaves flushing to the OS.
    pub flush_every: Option<u64>,
}

/// The network's behaviour without faults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// The minimum message delay, in microseconds.
    pub delay_us_min: u64,
    /// The maximum message delay, in microseconds. Messages can overtake one another.
    pub delay_us_max: u64,
}

/// A disk's behaviour without faults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Disk {
    /// The minimum flush time, in microseconds.
    pub flush_us_min: u64,
    /// The maximum flush time, in microseconds.
    pub flush_us_max: u64,
}

/// The length of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The number of steps in the fault phase.
    pub steps: u64,
    /// The virtual time of the fault phase, in microseconds. Set it to end the phase early, or to run for
    /// this long regardless of steps.
    pub time_us: Option<u64>,
    /// The virtual time allowed for the healed cluster to converge and serve, in microseconds.
    pub settle_us: u64,
    /// For worlds without faults, the maximum response time in the fault phase, in microseconds. If set, no
    /// leader or replica may be given up for dead either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer_us: Option<u64>,
}

/// Fault rates. An interval is the mean time between two occurrences, in milliseconds, and 0 means never. A
/// rate is per thousand messages.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs, reason = "each is a kind of fault or of operation under its own name")]
pub struct Rates {
    pub lost_permille: u32,
    pub broken_permille: u32,
    pub twice_permille: u32,
    pub late_permille: u32,
    pub late_ms_max: u64,
    #[serde(default)]
    pub late_fetch_permille: u32,
    #[serde(default)]
    pub late_fetch_ms_max: u64,
    #[serde(default)]
    pub late_alter_permille: u32,
    #[serde(default)]
    pub late_alter_ms_max: u64,
    pub cut_every_ms: u64,
    pub one_way_cut_every_ms: u64,
    pub cut_ms_max: u64,
    pub crash_every_ms: u64,
    pub power_loss_every_ms: u64,
    pub shut_down_every_ms: u64,
    pub down_ms_max: u64,
    pub pause_every_ms: u64,
    pub pause_ms_max: u64,
    pub jump_every_ms: u64,
    pub jump_ms_max: u64,
    pub disk_full_every_ms: u64,
    pub flush_fails_every_ms: u64,
    pub read_fails_every_ms: u64,
    pub wipe_every_ms: u64,
    pub clients: u32,
    #[serde(default)]
    pub idempotent_clients: u32,
    #[serde(default)]
    pub copies_permille: u32,
    #[serde(default)]
    pub copies_ms_max: u64,
    pub produce_every_ms: u64,
    pub weak_acks_permille: u32,
    pub consume_every_ms: u64,
    pub create_topic_every_ms: u64,
    pub delete_topic_every_ms: u64,
    pub grow_topic_every_ms: u64,
    pub elect_every_ms: u64,
    pub unclean_every_ms: u64,
    pub configure_every_ms: u64,
}

/// The bound for drawing a duration of up to `ms_max` milliseconds, in microseconds.
pub(crate) fn bound_us(ms_max: u64) -> u64 {
    ms_max.max(1) * 1000
}

impl Shape {
    /// An endless world without topics, clients or faults. Each node is given as (id, broker, controller). The timeouts are Kafka's defaults,
    /// but shorter for clients.
    pub(crate) fn plain(profile: &str, nodes: impl Iterator<Item = (i32, bool, bool)>) -> Self {
        let node = |(id, broker, controller)| NodeSetup {
            id,
            broker,
            controller,
            clock_offset_us: 0,
            clock_drift_ppm: 0,
        };
        Self {
            profile: profile.to_owned(),
            nodes: nodes.map(node).collect(),
            timing: Timing {
                quorum_election_timeout: 1_000,
                quorum_fetch_timeout: 2_000,
                quorum_election_backoff_max: 1_000,
                quorum_request_timeout: 2_000,
                quorum_retry_backoff: 20,
                quorum_fetch_wait_max: 500,
                quorum_pre_vote: true,
                broker_session_timeout: 9_000,
                broker_heartbeat_interval: 2_000,
                controller_request_timeout: 30_000,
                controlled_shutdown_timeout: 300_000,
                replica_lag_time_max: 30_000,
                replica_fetch_wait_max: 500,
                replica_fetch_backoff: 1_000,
                replica_socket_timeout: 30_000,
                high_watermark_checkpoint_interval: 5_000,
                client_timeout: 1_000,
                metadata_snapshot_bytes: 20 << 20,
                quorum_fetch_max_bytes: plenty(),
            },
            topics: Topics {
                count: 0,
                partitions: 1,
                replication_factor: 1,
                min_insync_replicas: 1,
                unclean: false,
                eligible_leader_replicas: true,
                flush_every: None,
            },
            network: Network { delay_us_min: 100, delay_us_max: 2_000 },
            disk: Disk { flush_us_min: 100, flush_us_max: 2_000 },
            limits: Limits { steps: u64::MAX, time_us: None, settle_us: 0, answer_us: None },
            loss_is_legal: false,
            rates: Rates::default(),
        }
    }

    /// Rejects an impossible world.
    pub(crate) fn admit(&self) -> Result<(), String> {
        let mut ids: Vec<i32> = self.nodes.iter().map(|node| node.id).collect();
        ids.sort_unstable();
        let doubled = ids.windows(2).any(|pair| pair[0] == pair[1]);
        if doubled || ids.first().is_some_and(|&id| id < 0) {
            return Err("nodes: each needs a unique id of 0 or more".to_owned());
        }
        if self.nodes.len() > 16 {
            return Err(format!("nodes: {} given; the limit is 16", self.nodes.len()));
        }
        if !self.nodes.iter().any(|node| node.controller) {
            return Err("nodes: at least one must be a controller".to_owned());
        }
        if let Some(idle) = self.nodes.iter().find(|node| !node.controller && !node.broker) {
            return Err(format!("node {}: it is neither broker nor controller", idle.id));
        }
        if self.network.delay_us_min > self.network.delay_us_max {
            return Err("network: delay_us_min is above delay_us_max".to_owned());
        }
        if self.disk.flush_us_min > self.disk.flush_us_max {
            return Err("disk: flush_us_min is above flush_us_max".to_owned());
        }
        Ok(())
    }
}
