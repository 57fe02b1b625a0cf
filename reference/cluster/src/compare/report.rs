//! The measurement results, for display and as JSON.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::links::Traffic;

/// How the controller is elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// By the quorum that it leads.
    KRaft,
    /// By ZooKeeper.
    ZooKeeper,
}

impl Mode {
    /// Both modes, in table order.
    pub const ALL: [Self; 2] = [Self::ZooKeeper, Self::KRaft];
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::KRaft => "KRaft",
            Self::ZooKeeper => "ZooKeeper",
        })
    }
}

/// All results.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The version of this program.
    pub version: String,
    /// The number of brokers.
    pub nodes: u16,
    /// The timeout after which a broker counts as dead, in both modes.
    pub session_timeout_ms: u64,
    /// ZooKeeper's granularity for that timeout. Sessions expire on a tick.
    pub tick_ms: u64,
    /// The controller's death, by mode and number of partitions.
    pub deaths: Vec<Case>,
    /// The leader pause, by mode.
    pub pauses: Vec<PauseCase>,
}

/// The results for one partition count in one mode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Case {
    /// How the controller was elected.
    pub mode: Mode,
    /// The number of partitions, all led by the controller.
    pub partitions: u32,
    /// All rounds, of which there is at least one.
    pub rounds: Vec<ControllerFailover>,
}

impl Case {
    /// The median of a figure over all rounds. Pass a difference as its own figure, since its median is not
    /// the difference of two medians.
    pub fn median(&self, figure: impl Fn(&ControllerFailover) -> f64) -> f64 {
        let mut figures: Vec<f64> = self.rounds.iter().map(figure).collect();
        figures.sort_by(f64::total_cmp);
        figures[figures.len() / 2]
    }
}

/// The recovery from the death of a controller that led every partition. Times are in milliseconds since the
/// kill.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct ControllerFailover {
    /// When a new controller was elected, according to the log of the quorum or ensemble.
    pub controller_ms: f64,
    /// When the dead broker's session expired, according to the same log.
    pub session_over_ms: f64,
    /// When another broker first reported leading a partition.
    pub first_leader_ms: f64,
    /// When the last partition had a new leader.
    pub last_leader_ms: f64,
    /// How late the two leader times may be, which is the gap between polls of a broker.
    pub resolution_ms: f64,
    /// Bytes sent between processes, from the kill until the last partition had a leader.
    pub bytes: Traffic,
}

impl ControllerFailover {
    /// The recovery time that no timeout explains. It starts once the session has expired and, with a quorum,
    /// there is a controller to notice.
    pub fn work_ms(&self) -> f64 {
        self.last_leader_ms - self.session_over_ms
    }

    /// The same, up to the first leader change.
    pub fn first_work_ms(&self) -> f64 {
        self.first_leader_ms - self.session_over_ms
    }

    /// The total bytes sent.
    pub fn moved(&self) -> f64 {
        self.bytes.total() as f64
    }
}

/// The results of the pause experiment in one mode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PauseCase {
    /// How the controller was elected.
    pub mode: Mode,
    /// The number of partitions, with leaders spread evenly over the brokers.
    pub partitions: u32,
    /// How long the leader was paused.
    pub pause_ms: u64,
    /// All rounds.
    pub rounds: Vec<Pause>,
}

/// The effects of pausing the leader of the quorum or ensemble.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Pause {
    /// How many brokers were declared dead, although all were alive.
    pub sessions_lost: u32,
    /// How many times a controller was elected.
    pub controllers: u32,
    /// How many partitions ended with a different leader, or the same one in a later epoch.
    pub partitions_moved: u32,
    /// The total number of partition leader elections, counted from leader epochs.
    pub elections: u32,
    /// How long some partition had no broker that reported leading it.
    pub leaderless_ms: f64,
}
