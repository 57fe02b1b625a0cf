//! A Zab core's configuration: its identity, the other servers and the timeouts.

use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use crate::{ServerId, Zxid};

/// The settings of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// This server (`myid`).
    pub me: ServerId,
    /// The servers that vote and may be elected (`server.N=...:participant`). A sole participant leads
    /// without asking any other server.
    pub participants: Vec<ServerId>,
    /// The servers that only learn committed transactions (`server.N=...:observer`).
    pub observers: Vec<ServerId>,
    /// The unit of the two limits (`tickTime`). A leader pings twice per tick.
    pub tick: Duration,
    /// How many ticks a leader and its learners have for each step until they are in sync (`initLimit`).
    pub init_limit: u32,
    /// How many ticks either side may be silent after that (`syncLimit`).
    pub sync_limit: u32,
    /// How long to wait for a better vote once a quorum agrees (`zookeeper.fastleader.finalizeWait`).
    pub finalize_wait: Duration,
    /// The initial wait for notifications before resending this server's own. It doubles each time
    /// (`zookeeper.fastleader.minNotificationInterval`).
    pub notification_min: Duration,
    /// The upper limit of that wait (`zookeeper.fastleader.maxNotificationInterval`).
    pub notification_max: Duration,
    /// The largest transaction counter, after which the leader gives up its epoch (ZOOKEEPER-1277). Lowered
    /// only in tests.
    pub counter_max: u32,
    /// Election rounds saturate at this value, and the log's turn counter wraps after it. Lowered only for
    /// exhaustive searches.
    pub round_max: u64,
}

impl Config {
    /// ZooKeeper's defaults, for an ensemble without observers.
    pub fn new(me: ServerId, participants: Vec<ServerId>) -> Self {
        Self {
            me,
            participants,
            observers: Vec::new(),
            tick: Duration::from_millis(2000),
            init_limit: 10,
            sync_limit: 5,
            finalize_wait: Duration::from_millis(200),
            notification_min: Duration::from_millis(200),
            notification_max: Duration::from_secs(60),
            counter_max: u32::MAX - 1,
            round_max: u64::MAX,
        }
    }
}

/// Transactions were rejected because this server does not lead the epoch they were meant for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotLeader {
    /// The leader, if known.
    pub leader: Option<ServerId>,
}

/// The configuration and stored state are inconsistent. The server must not start, and nothing has been
/// changed.
///
/// The message says what was found, what was expected, and what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenError {
    /// This server is not in the configuration.
    NotAServer(ServerId),
    /// A server is configured twice.
    DuplicateServer(ServerId),
    /// No server may be elected.
    NoParticipants,
    /// The accepted epoch is lower than the current one.
    AcceptedBeforeCurrent {
        /// `acceptedEpoch`.
        accepted: u32,
        /// `currentEpoch`.
        current: u32,
    },
    /// The log has transactions from an epoch after the accepted one.
    AcceptedBeforeLog {
        /// `acceptedEpoch`.
        accepted: u32,
        /// The last zxid of the log.
        last: Zxid,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAServer(me) => write!(
                f,
                "found myid {}, expected one of the servers of the ensemble: correct myid, or add a line server.{}=...",
                me.0, me.0
            ),
            Self::DuplicateServer(id) => {
                write!(
                    f,
                    "found server.{} twice, expected each server once: correct the lines server.N=...",
                    id.0
                )
            }
            Self::NoParticipants => {
                write!(
                    f,
                    "found only observers, expected at least one participant: correct the lines server.N=..."
                )
            }
            Self::AcceptedBeforeCurrent { accepted, current } => write!(
                f,
                "found acceptedEpoch {accepted}, expected at least currentEpoch, {current}: one of the files is damaged or \
                 was copied; restore it, or let this server start with a blank directory"
            ),
            Self::AcceptedBeforeLog { accepted, last } => write!(
                f,
                "found acceptedEpoch {accepted}, expected at least the epoch of the last transaction, {last}: the file is \
                 damaged or was copied; restore it, or let this server start with a blank directory"
            ),
        }
    }
}

impl core::error::Error for OpenError {}
