//! The named assignors, which decide which group member reads which partitions.
//!
//! The group leader assigns partitions with an assignor that all members support. Kafka's Java client has the
//! same three under the same names. The algorithms and the messages between members are in
//! [`highwater_core::group::assign`]. This module adapts them to the client's types.
//!
//! # Not implemented
//! Racks (KIP-881) and the cooperative protocol (KIP-429).

use std::collections::BTreeMap;

use highwater_core::group::assign::{Assigned, Member, StickyMember, TopicPartitions};
use highwater_core::group::assign::{range, round_robin, sticky};

use crate::admin::by_topic;
use crate::cluster::TopicPartition;

/// A partition assignment strategy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assignor {
    /// Gives each member a contiguous range of each topic's partitions: [`range`].
    Range,
    /// Deals out all partitions in turn: [`round_robin`].
    RoundRobin,
    /// Balances as evenly as possible, then preserves previous assignments: [`sticky`].
    Sticky,
}

impl Assignor {
    /// All assignors.
    pub const ALL: [Assignor; 3] = [Self::Range, Self::RoundRobin, Self::Sticky];

    /// Its name in the group protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::Sticky => "sticky",
        }
    }

    /// Looks up an assignor by its name or its Java class name.
    pub fn named(name: &str) -> Option<Self> {
        let name = name.strip_prefix("org.apache.kafka.clients.consumer.").unwrap_or(name);
        match name {
            "range" | "RangeAssignor" => Some(Self::Range),
            "roundrobin" | "RoundRobinAssignor" => Some(Self::RoundRobin),
            "sticky" | "StickyAssignor" => Some(Self::Sticky),
            _ => None,
        }
    }

    /// Assigns partitions to `members`. `partitions` gives each topic's partition count, and a missing topic
    /// has none.
    pub fn assign(self, members: &[StickyMember], partitions: &BTreeMap<String, i32>) -> Assigned {
        let plain = || members.iter().map(|member| member.member.clone()).collect::<Vec<Member>>();
        match self {
            Self::Range => range(&plain(), partitions),
            Self::RoundRobin => round_robin(&plain(), partitions),
            Self::Sticky => sticky(members, partitions),
        }
    }
}

/// Converts partitions to the form that members exchange.
pub(crate) fn member_partitions(partitions: &[TopicPartition]) -> Vec<TopicPartitions> {
    let topics = by_topic(partitions).into_iter();
    topics.map(|(topic, partitions)| TopicPartitions { topic: topic.to_string(), partitions }).collect()
}

/// Converts partitions from the form that members exchange.
pub(crate) fn heard(topics: Vec<TopicPartitions>) -> impl Iterator<Item = (String, i32)> {
    topics.into_iter().flat_map(|TopicPartitions { topic, partitions }| {
        partitions.into_iter().map(move |partition| (topic.clone(), partition))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignor_is_found_by_its_name_and_by_its_java_class() {
        for assignor in Assignor::ALL {
            assert_eq!(Assignor::named(assignor.name()), Some(assignor));
        }
        let class = "org.apache.kafka.clients.consumer.RoundRobinAssignor";
        assert_eq!(Assignor::named(class), Some(Assignor::RoundRobin));
        assert_eq!(Assignor::named("cooperative-sticky"), None);
    }

    #[test]
    fn partitions_told_are_heard_in_order() {
        let partitions =
            [TopicPartition::new("u", 1), TopicPartition::new("t", 2), TopicPartition::new("u", 0)];
        let heard: Vec<(String, i32)> = heard(member_partitions(&partitions)).collect();
        assert_eq!(heard, [("t".to_owned(), 2), ("u".to_owned(), 1), ("u".to_owned(), 0)]);
    }
}
