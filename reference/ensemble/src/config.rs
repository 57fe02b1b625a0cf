//! Server configuration.

use std::fmt;
use std::time::Duration;

use highwater_core::ServerId;
use highwater_log::LogError;

/// The settings of a server. Names in `zoo.cfg` are given where they differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// This server's id, as in `myid`.
    pub id: ServerId,
    /// All voting servers. A sole voter leads immediately.
    pub voters: Vec<ServerId>,
    /// Servers that follow without voting.
    pub observers: Vec<ServerId>,
    /// The membership in `zoo.cfg` format: `server.N=…` and `version=…` lines, as ZooKeeper servers exchange
    /// them and clients read them from `/zookeeper/config`. Empty for a single server.
    pub members: String,
    /// The unit of the two limits below (`tickTime`). Default: 2 s.
    pub tick: Duration,
    /// How many ticks a learner may take to sync with the leader (`initLimit`). Default: 10.
    pub init_limit: u32,
    /// How many ticks a learner and its leader may be silent (`syncLimit`). Default: 5.
    pub sync_limit: u32,
    /// The minimum session timeout (`minSessionTimeout`). Default: 2 ticks.
    pub session_timeout_min: Duration,
    /// The maximum session timeout (`maxSessionTimeout`). Default: 20 ticks.
    pub session_timeout_max: Duration,
    /// The approximate number of transactions between snapshots (`snapCount`). Default: 100,000.
    pub snapshot_every: u32,
    /// The approximate number of log bytes between snapshots (`snapSizeLimitInKb`). Default: 4 GiB.
    pub snapshot_log_bytes: u64,
    /// The approximate number of snapshot bytes written per slice. Clients are served between slices.
    /// Default: 256 KiB.
    pub snapshot_slice: usize,
    /// How many snapshots to keep, along with the log since the oldest of them (`autopurge.snapRetainCount`,
    /// at least 3). `None` keeps all (`autopurge.purgeInterval` 0).
    pub snapshots_kept: Option<usize>,
    /// How many recently committed transactions to cache for returning learners (`commitLogCount`). Default:
    /// 500.
    pub recent_max: usize,
    /// A learner that is further behind gets the log from disk if that is at most this many thousandths of
    /// the latest snapshot's size, and otherwise the tree (`snapshotSizeFactor`). 0 always sends the log, if
    /// it reaches back far enough. `None` always sends the tree. Default: 330.
    pub log_sent_permille: Option<u32>,
    /// The size limit in bytes for the cache of recent transactions. Default: 32 MiB.
    pub recent_bytes_max: usize,
    /// The maximum size of a client request (`jute.maxbuffer`). Default: 1,048,575.
    pub frame_bytes_max: usize,
    /// The limit on outstanding requests across all clients. Writes beyond it are rejected with
    /// `ThrottledOp`. Default: 100,000.
    pub outstanding_max: usize,
    /// How many bytes of zeros to preallocate at a time, which makes log flushes faster (`preAllocSize`). 0
    /// disables it. Default: 1 MiB.
    pub log_preallocated: usize,
    /// The superuser's `NAME:HASH`, which may do anything
    /// (`zookeeper.DigestAuthenticationProvider.superDigest`). Default: none.
    pub super_digest: Option<String>,
    /// Whether znodes can have a TTL (`extendedTypesEnabled`). Must be the same on all servers. Default:
    /// false.
    pub ttl_nodes: bool,
    /// The wall-clock time at the driver's time zero, in milliseconds since 1970. It gives znodes
    /// their times. See also [`Replica::set_wall_clock`](crate::Replica::set_wall_clock).
    pub clock_origin_ms: i64,
}

impl Config {
    /// ZooKeeper's defaults.
    pub fn new(id: u8, voters: impl IntoIterator<Item = u8>) -> Self {
        let tick = Duration::from_secs(2);
        Self {
            id: ServerId(id),
            voters: voters.into_iter().map(ServerId).collect(),
            observers: Vec::new(),
            members: String::new(),
            tick,
            init_limit: 10,
            sync_limit: 5,
            session_timeout_min: tick * 2,
            session_timeout_max: tick * 20,
            snapshot_every: 100_000,
            snapshot_log_bytes: 4 << 30,
            snapshot_slice: 256 << 10,
            snapshots_kept: None,
            recent_max: 500,
            log_sent_permille: Some(330),
            recent_bytes_max: 32 << 20,
            frame_bytes_max: 0xf_ffff,
            outstanding_max: 100_000,
            log_preallocated: 1 << 20,
            super_digest: None,
            ttl_nodes: false,
            clock_origin_ms: 0,
        }
    }

    /// Sets the tick, and bounds session timeouts to 2 to 20 ticks.
    #[must_use]
    pub fn with_tick(mut self, tick: Duration) -> Self {
        self.tick = tick;
        self.session_timeout_min = tick * 2;
        self.session_timeout_max = tick * 20;
        self
    }
}

/// Why a server cannot start. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenError {
    /// The file or setting at fault.
    pub place: String,
    /// What was found, what was expected, and how to fix it.
    pub message: String,
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

impl std::error::Error for OpenError {}

impl From<LogError> for OpenError {
    fn from(error: LogError) -> Self {
        Self { place: "the data directory".to_owned(), message: error.to_string() }
    }
}
