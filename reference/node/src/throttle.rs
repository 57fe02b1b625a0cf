//! Replication throttles (KIP-73). A broker has one rate as a leader and one as a follower.
//!
//! As in Kafka, all replication of a throttled replica counts towards the rate, and only followers that are out of
//! sync wait. Kafka compares the rate with an average over 11 seconds. Here each response delays the next by the
//! time that its bytes take, so a move keeps to the rate from its start.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_core::controller::Image;
use highwater_core::partition::Reader;
use highwater_core::{Instant, NodeId, Offset};
use highwater_log::disk::Disk;

use crate::broker::Broker;
use crate::config::NodeConfig;
use crate::message::{FetchedPartition, TopicPartition};
use crate::replica::Replica;
use crate::settings;

/// The longest wait before a throttle is checked again. A response stops growing at this much of the rate.
const INTERVAL: Duration = Duration::from_millis(100);

/// A transfer that is late by less than this may make up for it.
const CREDIT_MAX: Duration = Duration::from_secs(1);

/// For how long in-sync followers can use up the rate in advance.
const DEBT_MAX: Duration = Duration::from_secs(11);

#[derive(Debug, Default)]
pub(crate) struct Throttles {
    pub(crate) leader: Option<Throttle>,
    pub(crate) follower: Option<Throttle>,
}

impl Throttles {
    /// Reads the rates. A new one applies at once, whatever was sent under the old.
    pub(crate) fn configure(&mut self, config: &NodeConfig, image: &Image) {
        for (throttle, name) in [
            (&mut self.leader, "leader.replication.throttled.rate"),
            (&mut self.follower, "follower.replication.throttled.rate"),
        ] {
            let rate = settings::of_broker(config, image, name).map(|rate| (rate as u64).max(1));
            if rate != throttle.map(|throttle| throttle.rate) {
                *throttle = rate.map(|rate| Throttle { rate, free_at: Instant(0) });
            }
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Throttle {
    /// Bytes per second, at least 1.
    rate: u64,
    /// When the bytes so far will have passed at that rate.
    free_at: Instant,
}

impl Throttle {
    /// How long to wait before checking again, if the rate is exceeded.
    pub(crate) fn delay(self, now: Instant) -> Option<Duration> {
        (self.free_at > now).then(|| self.free_at.since(now).clamp(Duration::from_millis(1), INTERVAL))
    }

    /// Whether a response that has this many throttled bytes takes no more.
    pub(crate) fn is_exceeded(self, now: Instant, bytes: usize) -> bool {
        self.free_at > now || self.time_of(bytes) > INTERVAL
    }

    pub(crate) fn record(&mut self, now: Instant, bytes: usize, is_in_sync: bool) {
        let from = if self.free_at + CREDIT_MAX < now { now } else { self.free_at };
        let until = from + self.time_of(bytes);
        self.free_at = if is_in_sync { until.min(now + DEBT_MAX).max(from) } else { until };
    }

    fn time_of(self, bytes: usize) -> Duration {
        Duration::from_micros(bytes as u64 * 1_000_000 / self.rate)
    }
}

/// How long a follower's fetch may wait for records, given that the throttle may soon let more pass.
pub(crate) fn fetch_wait(throttle: Option<Throttle>, now: Instant, wait: Duration) -> Duration {
    throttle.and_then(|throttle| throttle.delay(now)).map_or(wait, |delay| delay.min(wait))
}

/// The partitions of a topic that are throttled on this broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ThrottledReplicas {
    All,
    Partitions(BTreeSet<i32>),
}

impl ThrottledReplicas {
    /// Parses `*`, or a list of `PARTITION:BROKER`. [`settings::warnings`] reports any other item.
    pub(crate) fn parse(list: &str, me: NodeId) -> Self {
        let own = |item: &str| {
            let (partition, broker) = item.trim().split_once(':')?;
            partition.parse().ok().filter(|_| broker.parse() == Ok(me.0))
        };
        if list.trim() == "*" {
            Self::All
        } else {
            Self::Partitions(list.split(',').filter_map(own).collect())
        }
    }

    pub(crate) fn contains(&self, id: TopicPartition) -> bool {
        match self {
            Self::All => true,
            Self::Partitions(partitions) => partitions.contains(&id.partition),
        }
    }
}

impl<D: Disk> Replica<D> {
    /// Whether a fetch from this offset waits for the leader's throttle. A follower at the high watermark does not: it is
    /// joining the ISR, and producers wait for it.
    pub(crate) fn throttles(&self, id: TopicPartition, reader: Reader, offset: Offset) -> bool {
        matches!(reader, Reader::Replica { id: follower, .. } if !self.core.isr().contains(&follower))
            && offset < self.core.high_watermark()
            && self.settings.leader_throttled.contains(id)
    }

    /// Whether its own fetches wait for the follower's throttle.
    pub(crate) fn is_throttled(&self, id: TopicPartition) -> bool {
        self.core.log().end() < self.leader_high_watermark
            && !self.core.isr().contains(&self.core.config().me)
            && self.settings.follower_throttled.contains(id)
    }
}

impl<D: Disk> Broker<D> {
    /// Counts a response to a follower towards the leader's throttle.
    pub(crate) fn record_sent<'a>(
        &mut self,
        now: Instant,
        follower: NodeId,
        parts: impl IntoIterator<Item = &'a FetchedPartition>,
    ) {
        let Some(throttle) = &mut self.throttles.leader else { return };
        for part in parts.into_iter().filter(|part| !part.records.is_empty()) {
            if let Some(replica) = self.replicas.get(&part.partition)
                && replica.settings.leader_throttled.contains(part.partition)
            {
                throttle.record(now, part.records.len(), replica.core.isr().contains(&follower));
            }
        }
    }
}
