//! The idempotent producer of a topic.

use std::time::Duration;

use super::{error_name, names_leader, tried};
use crate::checks::Observation;
use crate::checks::clients::producer::{ProduceError, Retry};
use crate::play::cluster::{Outcome, Player, Produced, REQUEST};
use crate::play::environment::{HasEnvironment, not_yet, polled};
use crate::play::steps::wrong;
use crate::play::{Act, End};
use crate::scenario::{ExpectedOutcome, Member, Value};
use crate::targets::Fault;
use crate::targets::cluster::Acks;
use crate::targets::cluster::application::Sequence;

/// Timeout for a request that is allowed to fail.
const ONE_TRY: Duration = Duration::from_secs(2);

pub(super) struct Producer {
    first: Sequence,
    /// By sequence number.
    batches: Vec<Batch>,
}

struct Batch {
    value: Value,
    is_acknowledged: bool,
    /// The offset in its first acknowledgement.
    offset: Option<u64>,
    /// The end offset of all records acknowledged before this batch was first sent.
    after: u64,
}

impl Player {
    pub(super) fn send_idempotent(
        &mut self,
        topic: &str,
        to: Option<Member>,
        value: &Value,
        expected: &ExpectedOutcome,
    ) -> Result<(), End> {
        if !self.memory.producers.contains_key(topic) {
            let first = self.wait(|player| {
                let node = player.route(topic)?;
                tried(node, "InitProducerId", player.applications()?.producer(node))
            })?;
            self.memory.producers.insert(topic.to_owned(), Producer { first, batches: Vec::new() });
        }
        // A producer has one request in flight.
        if let Some(last) = self.producer(topic)?.batches.last().filter(|last| !last.is_acknowledged) {
            let last = last.value.clone();
            self.retry(topic, &last)?;
        }
        self.history.sends(topic, value);
        let after = self.history.acknowledged_end(topic);
        let batch = Batch { value: value.clone(), is_acknowledged: false, offset: None, after };
        self.producer(topic)?.batches.push(batch);
        match expected {
            ExpectedOutcome::Acknowledged => self.wait(|player| player.attempt(topic, to, value, REQUEST)),
            ExpectedOutcome::Anyhow => polled(self.attempt(topic, to, value, ONE_TRY)).map(drop),
            ExpectedOutcome::Fails | ExpectedOutcome::Refused(_) => {
                match polled(self.attempt(topic, to, value, ONE_TRY))? {
                    Ok(()) => Err(wrong(format!("{value} acknowledged"), "no acknowledgement")),
                    Err(_) => Ok(()),
                }
            }
        }
    }

    pub(super) fn retry(&mut self, topic: &str, value: &Value) -> Result<(), End> {
        self.wait(|player| player.attempt(topic, None, value, REQUEST))
    }

    fn producer(&mut self, topic: &str) -> Result<&mut Producer, End> {
        let producer = self.memory.producers.get_mut(topic);
        producer.ok_or_else(|| wrong(format!("no producer of {topic}"), "a send before it"))
    }

    /// Finds a node that reaches a majority and reports itself as the leader.
    pub(super) fn route(&mut self, topic: &str) -> Result<Member, End> {
        let mut last = not_yet("no node that runs", "a leader");
        for node in self.environment.in_touch() {
            last = match polled(self.leader_at(node, topic))? {
                Ok(leader) if leader == node => return Ok(node),
                Ok(leader) => {
                    not_yet(names_leader(node, leader, topic), "a node that confirms that it leads")
                }
                Err(not_yet) => not_yet,
            };
        }
        Err(last)
    }

    /// Sends a batch once.
    fn attempt(
        &mut self,
        topic: &str,
        to: Option<Member>,
        value: &Value,
        within: Duration,
    ) -> Result<(), End> {
        let node = to.map_or_else(|| self.route(topic), Ok)?;
        let producer = self.producer(topic)?;
        let index = producer.batches.iter().position(|batch| batch.value == *value);
        let index =
            index.ok_or_else(|| wrong(format!("{value}, which was never sent"), "a send before it"))?;
        let sequence = Sequence { number: i32::try_from(index).unwrap_or(i32::MAX), ..producer.first };
        let answer = self.applications()?.send(node, topic, value, sequence, within);
        let (outcome, message) = match &answer {
            Ok(Some(offset)) => (Outcome::Acknowledged { offset: *offset }, String::new()),
            Ok(None) => (Outcome::Sent, "DUPLICATE_SEQUENCE_NUMBER".to_owned()),
            Err(Fault::Refused(why)) => (Outcome::Refused, why.clone()),
            Err(Fault::InDoubt(why)) => (Outcome::InDoubt, why.clone()),
            Err(fault) => return Err(fault.clone().into()),
        };
        let (to, acks) = (Some(node), Acks::All);
        let produced =
            Produced { topic: topic.to_owned(), to, acks, value: value.clone(), outcome, told: message };
        self.environment.note_once(Act::Produced(produced.clone()));
        if let Some(error) = error_name(&answer) {
            ProduceError { node, value, sequence: index, error }.check()?;
        }
        let offset = tried(node, "Produce", answer)?;
        let end = self.history.acknowledged_end(topic);
        let batch = &mut self.producer(topic)?.batches[index];
        batch.is_acknowledged = true;
        match (batch.offset, offset) {
            (Some(first), Some(again)) => Retry { value, first, again }.check()?,
            (None, Some(_)) => {
                batch.offset = offset;
                // If other producers have written in the meantime, its first attempt may precede their
                // records.
                if batch.after == end {
                    self.history.produced(&produced)?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}
