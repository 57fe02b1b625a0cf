//! Profiles: which cases apply to which kind of system.

use crate::explore::Part;
use crate::play::needs;
use crate::scenario::{Scenario, ScenarioKind};
use crate::targets::Capability;

/// The capabilities that KRaft has and Raft libraries lack.
const OF_KRAFT: [Capability; 7] = [
    Capability::Pull,
    Capability::Announcements,
    Capability::ResignedAfterRestart,
    Capability::DirectoryIds,
    Capability::Searches,
    Capability::Probes,
    Capability::Forgeries,
];

/// A kind of system, which selects a set of cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Profile {
    /// Raft, tested message by message or live, with its own timers.
    RaftLibrary,
    /// Kafka's metadata quorum.
    KraftQuorum,
    /// Brokers that speak Kafka's protocol.
    KafkaBroker,
    /// Servers that speak ZooKeeper's protocol.
    ZooKeeperService,
}

impl Profile {
    /// All profiles.
    pub const ALL: &[Self] =
        &[Self::RaftLibrary, Self::KraftQuorum, Self::KafkaBroker, Self::ZooKeeperService];

    /// Its name for `--profile`.
    pub fn name(self) -> &'static str {
        match self {
            Self::RaftLibrary => "raft-library",
            Self::KraftQuorum => "kraft-quorum",
            Self::KafkaBroker => "kafka-broker",
            Self::ZooKeeperService => "zookeeper-service",
        }
    }

    /// The systems that it is for, in the plural.
    pub fn systems(self) -> &'static str {
        match self {
            Self::RaftLibrary => "Raft libraries",
            Self::KraftQuorum => "KRaft quorums",
            Self::KafkaBroker => "Kafka brokers",
            Self::ZooKeeperService => "ZooKeeper services",
        }
    }

    /// Whether a system of this kind can play the scenario, given the capabilities that it needs.
    pub fn includes(self, scenario: &Scenario) -> bool {
        scenario.about() == self.about()
            && match self {
                Self::RaftLibrary => !needs(scenario).iter().any(|need| OF_KRAFT.contains(need)),
                Self::KraftQuorum => !scenario.is_live() && !needs(scenario).contains(&Capability::Push),
                Self::KafkaBroker | Self::ZooKeeperService => true,
            }
    }

    /// Whether these generated tests, or this search, are for systems of this kind.
    pub fn includes_part(self, part: &Part) -> bool {
        part.about == self.about()
    }

    fn about(self) -> ScenarioKind {
        match self {
            Self::RaftLibrary | Self::KraftQuorum => ScenarioKind::Quorum,
            Self::KafkaBroker => ScenarioKind::Cluster,
            Self::ZooKeeperService => ScenarioKind::Ensemble,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_case_is_in_a_profile() {
        for item in crate::suite::all().unwrap() {
            assert!(Profile::ALL.iter().any(|profile| profile.includes(&item.scenario)), "{}", item.id);
        }
    }
}
