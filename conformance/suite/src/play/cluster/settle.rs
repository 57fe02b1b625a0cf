//! Letting time pass: the `settle` step, and convergence at the end of a schedule.

use std::time::{Duration, Instant};

use super::Player;
use crate::checks::Observation;
use crate::checks::isr::liveness::ReplicaOffsets;
use crate::play::End;
use crate::play::environment::{HasEnvironment, not_yet};
use crate::play::held_messages::HoldsMessages;
use crate::scenario::{Expectation, Member, MessageSelector, OfTopic, PartitionExpectation, Step};
use crate::targets::Fault;
use crate::targets::cluster::{PartitionView, Topic};

/// Delays between the polls of `settle`, in milliseconds. Together they exceed the 3 s broker session used in
/// tests.
const PAUSES: [u64; 8] = [50, 250, 400, 700, 1100, 500, 500, 500];

impl Player {
    /// Lets time pass until a node reports a different leader, ISR or ELR, or a message is caught.
    pub(super) fn settle(&mut self) -> Result<(), End> {
        let running = self.environment.running();
        let before = (self.reports(&running)?, self.held()?);
        // A poll of a node that does not respond takes seconds, which count too.
        let end = Instant::now() + Duration::from_millis(PAUSES.iter().sum());
        for pause in PAUSES {
            if !self.is_simulated && Instant::now() >= end {
                break;
            }
            self.environment.clock()?.pass(Duration::from_millis(pause))?;
            let now = self.reports(&running)?;
            // A lone broker waits for nobody's session.
            if !self.is_simulated
                && self.environment.members.len() == 1
                && running.is_empty() == now.is_empty()
            {
                break;
            }
            // A node merely catching up with the others does not count as a change.
            if now.iter().any(|view| !before.0.contains(view)) || self.held()? != before.1 {
                break;
            }
        }
        Ok(())
    }

    /// Returns these nodes' views of each topic, with the topic's index.
    fn reports(&mut self, nodes: &[Member]) -> Result<Vec<(usize, PartitionView)>, End> {
        let mut views = Vec::new();
        for place in 0..self.topics.len() {
            let topic = self.topics[place].name.clone();
            for node in nodes {
                views.extend(self.partitions()?.partition(*node, &topic)?.map(|view| (place, view)));
            }
        }
        Ok(views)
    }

    /// Returns one entry for each held message.
    pub(super) fn held(&mut self) -> Result<Vec<MessageSelector>, End> {
        let mut held = Vec::new();
        for selector in self.watched.clone() {
            held.extend(std::iter::repeat_n(selector, self.letters()?.held(&selector)?));
        }
        Ok(held)
    }

    /// Checks that, without faults, every replica of a topic that was written to eventually gets in sync.
    pub(super) fn converge(&mut self) -> Result<(), End> {
        for topic in self.topics.clone() {
            if self.history.knows(&topic.name) && self.can_have_isr(&topic.name, &topic.replicas)? {
                self.wait(|player| player.has_converged(&topic))
                    .map_err(|end| end.violating(ReplicaOffsets::CLAUSE))?;
            }
        }
        Ok(())
    }

    /// False for a broker that places replicas itself.
    pub(super) fn can_have_isr(&mut self, topic: &str, isr: &[Member]) -> Result<bool, End> {
        let of = OfTopic {
            topic: topic.to_owned(),
            sight: PartitionExpectation::Isr(isr.to_vec()),
            at: None,
            for_seconds: None,
        };
        match self.partitions()?.offers(&Step::Expect(Expectation::Topic(of))) {
            Err(Fault::Unsupported(_)) => Ok(false),
            offered => Ok(offered.map(|()| true)?),
        }
    }

    fn has_converged(&mut self, topic: &Topic) -> Result<(), End> {
        self.look_at(&topic.name, &PartitionExpectation::Isr(topic.replicas.clone()), None)?;
        let (leader, mut offsets) = (self.leader_now(&topic.name)?, Vec::new());
        for node in &topic.replicas {
            let replica = self.partitions()?.replica(*node, &topic.name)?.unwrap_or_default();
            offsets.extend(replica.log_end);
            offsets.extend(replica.high_watermark.filter(|_| self.is_simulated || leader == Some(*node)));
        }
        let replicas = ReplicaOffsets { topic: &topic.name, offsets: &offsets };
        replicas.check().map_err(|violation| not_yet(violation.found, violation.expected))
    }
}
