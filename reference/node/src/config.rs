//! A node's startup configuration, with Kafka's names and defaults.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::controller::{Endpoint, MetadataVersion};
use highwater_core::quorum::ReplicaKey;
use highwater_core::{Instant, NodeId, Uuid};

/// `process.roles`: a node's roles. At least one must be set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Roles {
    /// It holds partitions and serves clients.
    pub broker: bool,
    /// It is a voter in the metadata quorum, and may become the active controller.
    pub controller: bool,
}

impl Roles {
    /// Only a broker, which observes the metadata quorum.
    pub const BROKER: Roles = Roles { broker: true, controller: false };
    /// Only a controller.
    pub const CONTROLLER: Roles = Roles { broker: false, controller: true };
    /// Both in one process.
    pub const COMBINED: Roles = Roles { broker: true, controller: true };
}

/// A node's configuration. Each field's documentation gives its Kafka name, if it has one.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// `node.id`.
    pub node_id: NodeId,
    /// `process.roles`.
    pub roles: Roles,
    /// The cluster that this node belongs to: `cluster.id` of `meta.properties`.
    pub cluster_id: String,
    /// The id of this node's one log directory: `directory.id` of `meta.properties`.
    pub directory_id: Uuid,
    /// `controller.quorum.voters`. A node is a controller if and only if it is one of them. A voter set in
    /// the log or a snapshot overrides them. With
    /// [`Node::open_with_contacts`](crate::Node::open_with_contacts) the list may be empty.
    pub voters: Vec<ReplicaKey>,
    /// Whether the cluster elects its controller through ZooKeeper instead of having a metadata quorum
    /// (`zookeeper.connect`). The node is then a broker, and learns about the cluster from
    /// [`Input::Told`](crate::message::Input::Told).
    pub zookeeper: bool,
    /// `advertised.listeners`.
    pub listeners: Vec<Endpoint>,
    /// `broker.rack`.
    pub rack: Option<String>,

    /// `controller.quorum.election.timeout.ms`: how long a candidate waits for votes. Default: 1 s.
    pub quorum_election_timeout: Duration,
    /// The longest that a starting voter waits if it knows of no leader. Applies only with pre-vote. `None`
    /// uses the election timeout, as Kafka does.
    pub quorum_first_election_timeout_max: Option<Duration>,
    /// `controller.quorum.fetch.timeout.ms`: how long a voter goes without hearing from a leader before it
    /// campaigns. Default: 2 s.
    pub quorum_fetch_timeout: Duration,
    /// `controller.quorum.election.backoff.max.ms`: the maximum backoff after a lost election. Default: 1 s.
    pub quorum_election_backoff_max: Duration,
    /// `controller.quorum.request.timeout.ms`: the timeout for requests between controllers. Default: 2 s.
    pub quorum_request_timeout: Duration,
    /// `controller.quorum.retry.backoff.ms`: the delay before retrying a failed request. Default: 20 ms.
    pub quorum_retry_backoff: Duration,
    /// How long the quorum leader may hold a fetch while it has nothing to send. Default: 500 ms.
    pub quorum_fetch_wait_max: Duration,
    /// Whether voters run a pre-vote before an election (KIP-996). Default: true.
    pub quorum_pre_vote: bool,
    /// The maximum bytes of records in a response between controllers, though at least one batch is sent.
    /// Default: 8 MiB.
    pub quorum_fetch_max_bytes: u32,
    /// The maximum bytes of a snapshot in one response. Default: 8 MiB.
    pub quorum_snapshot_chunk_bytes: u32,
    /// `metadata.log.max.record.bytes.between.snapshots`: how many bytes of log trigger the next snapshot.
    /// Default: 20 MiB.
    pub metadata_snapshot_bytes: u64,

    /// `broker.session.timeout.ms`: how long a broker may be silent before it is fenced. Default: 9 s.
    pub broker_session_timeout: Duration,
    /// `broker.heartbeat.interval.ms`. Default: 2 s.
    pub broker_heartbeat_interval: Duration,
    /// The delay between registration attempts. A broker retries until it is registered, so
    /// `initial.broker.registration.timeout.ms` has no counterpart. Default: 100 ms.
    pub broker_registration_backoff: Duration,
    /// `controller.socket.timeout.ms`: the timeout for requests to the active controller. Default: 30 s.
    pub controller_request_timeout: Duration,
    /// How long a stopping broker waits for its leaderships to move. Default: 5 min.
    pub controlled_shutdown_timeout: Duration,

    /// `replica.lag.time.max.ms`: how long a follower may lag before it leaves the ISR. Default: 30 s.
    pub replica_lag_time_max: Duration,
    /// `replica.fetch.wait.max.ms`: how long a leader may hold a follower's fetch. Default: 500 ms.
    pub replica_fetch_wait_max: Duration,
    /// `replica.fetch.backoff.ms`: how long a follower waits after a failed fetch. Default: 1 s.
    pub replica_fetch_backoff: Duration,
    /// `replica.fetch.min.bytes`: how many bytes a follower's fetch waits for, up to its maximum wait.
    /// Default: 1.
    pub replica_fetch_min_bytes: u32,
    /// `replica.fetch.max.bytes`: the most that a follower fetches per partition. Default: 1 MiB.
    pub replica_fetch_max_bytes: u32,
    /// `replica.fetch.response.max.bytes`: the most that a follower fetches in total. Default: 10 MiB.
    pub replica_fetch_response_max_bytes: u32,
    /// `replica.socket.timeout.ms`: the timeout for a follower's fetch, on top of the time that the leader
    /// may hold it. Default: 30 s.
    pub replica_socket_timeout: Duration,
    /// The delay before retrying an unanswered AlterPartition. Default: 50 ms, as in Kafka.
    pub alter_partition_retry: Duration,
    /// `replica.high.watermark.checkpoint.interval.ms`. Default: 5 s.
    pub high_watermark_checkpoint_interval: Duration,

    /// `min.insync.replicas`, unless a topic overrides it. Default: 1.
    pub min_insync_replicas: usize,
    /// `unclean.leader.election.enable`, unless a topic overrides it. Default: false.
    pub unclean_leader_election_enable: bool,
    /// `default.replication.factor`. Default: 1.
    pub default_replication_factor: i16,
    /// `num.partitions`. Default: 1.
    pub num_partitions: i32,
    /// `leader.imbalance.check.interval.seconds`: how often leadership is automatically moved back to
    /// preferred replicas. `None` disables this (`auto.leader.rebalance.enable=false`). Default: 5 min.
    pub leader_rebalance_interval: Option<Duration>,
    /// The maximum number of metadata records in a batch. Default: 10,000.
    pub metadata_records_per_batch_max: usize,
    /// Whether a partition with an empty ISR and ELR elects its last known leader as soon as that returns,
    /// even though it may have lost committed records (KIP-966, balanced recovery). Default: true, as in
    /// Kafka. The key is `highwater.last.known.leader.election.enable`.
    pub last_known_leader_election: bool,
    /// Whether the controller tracks eligible leader replicas (KIP-966). Default: true.
    pub eligible_leader_replicas: bool,
    /// The initial `metadata.version` of a new cluster.
    pub metadata_version: MetadataVersion,

    /// `message.max.bytes`: the largest batch that a producer may send. Default: 1 MiB plus 12 bytes.
    pub message_max_bytes: usize,
    /// `log.segment.bytes`. Default: 1 GiB.
    pub log_segment_bytes: u32,
    /// `log.index.interval.bytes`. Default: 4 KiB.
    pub log_index_interval_bytes: u32,
    /// `log.retention.bytes`: whole segments are deleted as long as this many bytes remain. `None`, Kafka's
    /// default, means no limit.
    pub log_retention_bytes: Option<u64>,
    /// `log.retention.ms`: a segment is deleted when its newest record reaches this age. Default: 7 days.
    pub log_retention: Option<Duration>,
    /// `log.retention.check.interval.ms`. Default: 5 min.
    pub log_retention_check_interval: Duration,
    /// `log.flush.interval.messages`: the number of records after which a partition's log is flushed. `None`,
    /// Kafka's default, leaves flushing to the operating system, so acknowledged records may be only in the
    /// ISR's page caches.
    pub log_flush_interval_messages: Option<u64>,
    /// `producer.id.expiration.ms`: how long an idempotent producer may be idle before it is forgotten.
    /// Checked as often as retention. Default: 1 day.
    pub producer_id_expiration: Duration,
    /// The topic defaults from the node's config file, with keys and values as written there
    /// (`log.segment.bytes`, `log.retention.hours`). A missing key falls back to the field of the same name
    /// above, if there is one, so a config file parser only needs to fill this map. It also holds the
    /// cleaner's settings (`log.cleaner.*`) and `highwater.replica.recopy.enable`.
    pub topic_defaults: BTreeMap<String, String>,
    /// The maximum number of requests waiting on this node (fetches, produces, forwarded requests), across
    /// all clients and peers. Further requests are answered immediately. Default: 10,000.
    pub waiting_requests_max: usize,
    /// The wall-clock time at [`Instant`]`(0)`, in milliseconds since 1970. Used for the timestamps of
    /// metadata records.
    pub clock_origin_ms: i64,
}

impl NodeConfig {
    /// Returns a configuration with Kafka's defaults.
    pub fn new(
        node_id: NodeId,
        roles: Roles,
        cluster_id: impl Into<String>,
        directory_id: Uuid,
        voters: Vec<ReplicaKey>,
    ) -> Self {
        Self {
            node_id,
            roles,
            cluster_id: cluster_id.into(),
            directory_id,
            voters,
            zookeeper: false,
            listeners: Vec::new(),
            rack: None,
            quorum_election_timeout: Duration::from_millis(1_000),
            quorum_first_election_timeout_max: None,
            quorum_fetch_timeout: Duration::from_millis(2_000),
            quorum_election_backoff_max: Duration::from_millis(1_000),
            quorum_request_timeout: Duration::from_millis(2_000),
            quorum_retry_backoff: Duration::from_millis(20),
            quorum_fetch_wait_max: Duration::from_millis(500),
            quorum_pre_vote: true,
            quorum_fetch_max_bytes: 8 << 20,
            quorum_snapshot_chunk_bytes: 8 << 20,
            metadata_snapshot_bytes: 20 << 20,
            broker_session_timeout: Duration::from_millis(9_000),
            broker_heartbeat_interval: Duration::from_millis(2_000),
            broker_registration_backoff: Duration::from_millis(100),
            controller_request_timeout: Duration::from_millis(30_000),
            controlled_shutdown_timeout: Duration::from_secs(300),
            replica_lag_time_max: Duration::from_millis(30_000),
            replica_fetch_wait_max: Duration::from_millis(500),
            replica_fetch_backoff: Duration::from_millis(1_000),
            replica_fetch_min_bytes: 1,
            replica_fetch_max_bytes: 1 << 20,
            replica_fetch_response_max_bytes: 10 << 20,
            replica_socket_timeout: Duration::from_millis(30_000),
            alter_partition_retry: Duration::from_millis(50),
            high_watermark_checkpoint_interval: Duration::from_millis(5_000),
            min_insync_replicas: 1,
            unclean_leader_election_enable: false,
            default_replication_factor: 1,
            num_partitions: 1,
            leader_rebalance_interval: Some(Duration::from_secs(300)),
            metadata_records_per_batch_max: 10_000,
            last_known_leader_election: true,
            eligible_leader_replicas: true,
            metadata_version: MetadataVersion::DEFAULT,
            message_max_bytes: (1 << 20) + 12,
            log_segment_bytes: 1 << 30,
            log_index_interval_bytes: 4 << 10,
            log_retention_bytes: None,
            log_retention: Some(Duration::from_secs(7 * 24 * 3600)),
            log_retention_check_interval: Duration::from_secs(300),
            log_flush_interval_messages: None,
            producer_id_expiration: Duration::from_secs(24 * 3600),
            topic_defaults: BTreeMap::new(),
            waiting_requests_max: 10_000,
            clock_origin_ms: 0,
        }
    }

    /// Converts an instant to a record timestamp, in milliseconds since 1970.
    pub fn timestamp_ms(&self, moment: Instant) -> i64 {
        self.clock_origin_ms.saturating_add(i64::try_from(moment.0 / 1_000).unwrap_or(i64::MAX))
    }

    /// Moves [`NodeConfig::clock_origin_ms`] so that the timestamp of `now` is `wall_ms`.
    pub fn set_clock(&mut self, now: Instant, wall_ms: i64) {
        self.clock_origin_ms = wall_ms.saturating_sub_unsigned(now.0 / 1_000);
    }

    /// This node as a replica of the metadata log.
    pub fn replica_key(&self) -> ReplicaKey {
        ReplicaKey { id: self.node_id, directory: self.directory_id }
    }
}
