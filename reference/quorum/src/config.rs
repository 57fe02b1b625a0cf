//! A member's settings, and its errors.

use std::fmt;
use std::time::Duration;

use highwater_core::quorum::{self, ReplicaKey};
use highwater_core::{NodeId, Uuid};
use highwater_log::LogError;

use crate::log::LogSettings;

/// The settings of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The quorum's name. Disks and requests with another name are rejected.
    pub cluster_id: String,
    /// This member's id.
    pub id: NodeId,
    /// All voting members; the list must be the same on each. A directory id of [`Uuid::ZERO`] matches any
    /// directory. With the id that [`Replica::format`] returned, a member that lost its disk cannot vote
    /// twice in an epoch.
    ///
    /// In a quorum whose voters can change, these are only the members to ask for the leader.
    ///
    /// [`Replica::format`]: crate::Replica::format
    pub voters: Vec<ReplicaKey>,
    /// The minimum time that a member without a leader waits before it campaigns. Random jitter adds up to
    /// the same again. Default: 1 s.
    pub election_timeout: Duration,
    /// The maximum wait for a starting member that knows no leader; its pre-vote binds no one (KIP-996).
    /// Default: 50 ms. `None` uses `election_timeout`, as Kafka does.
    pub first_election_timeout_max: Option<Duration>,
    /// How long followers tolerate a silent leader. A leader resigns if it has not heard from a majority for
    /// 1.5 times this. Default: 2 s.
    pub fetch_timeout: Duration,
    /// The maximum backoff after a lost election. Default: 1 s.
    pub election_backoff_max: Duration,
    /// The timeout for requests between members. Default: 2 s.
    pub request_timeout: Duration,
    /// The delay before retrying a failed request. Default: 20 ms.
    pub retry_backoff: Duration,
    /// How long a leader may hold a fetch when it has nothing to return. Must be less than half of
    /// `fetch_timeout`. Default: 500 ms.
    pub fetch_wait_max: Duration,
    /// Whether a candidate requests pre-votes first, so that a member returning from a partition does not
    /// depose the leader (KIP-996). Default: true.
    pub pre_vote: bool,
    /// The maximum bytes of records per response, and of a snapshot per part. Default: 8 MiB.
    pub fetch_bytes_max: u32,
    /// The maximum record size. Default: 1 MiB.
    pub record_bytes_max: usize,
    /// The maximum number of pending proposals and reads. Default: 10,000.
    pub waiting_max: usize,
    /// A snapshot is taken after this many bytes of log, and the log before it is discarded. Default: 20 MiB,
    /// as in Kafka.
    pub snapshot_bytes: u64,
    /// The size of a log segment. Default: 64 MiB.
    pub segment_bytes: u32,
    /// The wall-clock time at the driver's time zero, in milliseconds since 1970. Used only for timestamps in
    /// files.
    pub clock_origin_ms: i64,
}

impl Config {
    /// The default settings, with Kafka's timeouts.
    pub fn new(cluster_id: impl Into<String>, id: i32, voters: impl IntoIterator<Item = i32>) -> Self {
        let key = |id| ReplicaKey { id: NodeId(id), directory: Uuid::ZERO };
        Self {
            cluster_id: cluster_id.into(),
            id: NodeId(id),
            voters: voters.into_iter().map(key).collect(),
            election_timeout: Duration::from_millis(1_000),
            first_election_timeout_max: Some(Duration::from_millis(50)),
            fetch_timeout: Duration::from_millis(2_000),
            election_backoff_max: Duration::from_millis(1_000),
            request_timeout: Duration::from_millis(2_000),
            retry_backoff: Duration::from_millis(20),
            fetch_wait_max: Duration::from_millis(500),
            pre_vote: true,
            fetch_bytes_max: 8 << 20,
            record_bytes_max: 1 << 20,
            waiting_max: 10_000,
            snapshot_bytes: 20 << 20,
            segment_bytes: 64 << 20,
            clock_origin_ms: 0,
        }
    }

    /// Scales all timeouts so that a silent leader is detected after `silence`.
    #[must_use]
    pub fn with_fetch_timeout(mut self, silence: Duration) -> Self {
        self.fetch_timeout = silence;
        self.election_timeout = silence / 2;
        self.election_backoff_max = silence / 2;
        self.request_timeout = silence;
        self.fetch_wait_max = silence / 4;
        self
    }

    pub(crate) fn of_log(&self) -> LogSettings {
        LogSettings {
            fetch_bytes_max: self.fetch_bytes_max,
            snapshot_part_bytes: self.fetch_bytes_max,
            snapshot_bytes: self.snapshot_bytes,
            clock_origin_ms: self.clock_origin_ms,
        }
    }

    pub(crate) fn of_core(&self, directory: Uuid) -> quorum::Config {
        quorum::Config {
            me: ReplicaKey { id: self.id, directory },
            voters: self.voters.clone(),
            election_timeout: self.election_timeout,
            first_election_timeout_max: self.first_election_timeout_max,
            fetch_timeout: self.fetch_timeout,
            election_backoff_max: self.election_backoff_max,
            request_timeout: self.request_timeout,
            retry_backoff: self.retry_backoff,
            fetch_max_wait_ms: u32::try_from(self.fetch_wait_max.as_millis()).unwrap_or(u32::MAX),
            pre_vote: self.pre_vote,
        }
    }
}

/// Why a member cannot start. Nothing was changed.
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

/// Why a member must stop: its disk failed or holds inconsistent data. Its pending outputs are discarded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fatal(pub String);

impl Fatal {
    /// Builds the error from the failed operation and its cause.
    pub fn new(doing: impl fmt::Display, error: impl fmt::Display) -> Self {
        Self(format!("{doing}: {error}"))
    }
}

impl From<LogError> for Fatal {
    fn from(error: LogError) -> Self {
        Self(error.to_string())
    }
}

impl From<Fatal> for OpenError {
    fn from(Fatal(message): Fatal) -> Self {
        Self { place: "start".to_owned(), message }
    }
}
