//! Implements cluster steps in terms of a target's individual acts.

use super::history::{Outcome, Produced};
use super::{Player, REQUEST};
use crate::play::environment::{HasEnvironment, met, not_yet, retried};
use crate::play::held_messages::HoldsMessages;
use crate::play::steps::wrong;
use crate::play::{Act, End};
use crate::scenario::{ExpectedOutcome, Member, PartitionExpectation, Produce, Step, Value};
use crate::targets::Fault;
use crate::targets::cluster::{Partitions, Topic};

/// A request to the controller.
type Request<'a> = &'a dyn Fn(&mut dyn Partitions) -> Result<(), Fault>;

impl Player {
    /// Performs a step.
    pub(super) fn perform(&mut self, step: &Step) -> Result<(), End> {
        if self.perform_on_environment(step)? || self.perform_on_messages(step)? {
            if let Step::Hold(selector) | Step::Copy(selector) = step
                && !self.watched.contains(selector)
            {
                self.watched.push(*selector);
            }
            return Ok(());
        }
        match step {
            Step::Create(topic) => self.create(topic),
            Step::Produce(produce) => self.produce(produce),
            Step::Elect { topic, election, refused } => {
                let requested = format!("the election of {topic}");
                self.change(&requested, refused.as_deref(), &|cluster| cluster.elect(topic, *election))
            }
            Step::Delete { topic } => self.delete(topic),
            Step::Configure { topic, key, value, refused } => {
                self.change(&format!("{key}={value}"), refused.as_deref(), &|cluster| {
                    cluster.configure(topic, key, value)
                })
            }
            Step::Settle => self.settle(),
            Step::Ask(ask) => self.ask(ask),
            Step::Expect(expectation) => self.expect(expectation),
            Step::Voters(step) => self.perform_on_voters(step),
            Step::Application(usage) => self.apply(usage),
            _ => Err(wrong("a step of quorums", "one of clusters")),
        }
    }

    // ---- topics ----

    /// Deletes a topic, and waits until no running node that hears from the controller knows it.
    fn delete(&mut self, topic: &str) -> Result<(), End> {
        let expected = format!("{topic} to be deleted");
        self.request(&expected, "UNKNOWN_TOPIC_OR_PARTITION", &|cluster| cluster.delete(topic))?;
        self.topics.retain(|known| known.name != topic);
        self.wait(|player| {
            for node in player.environment.in_touch() {
                let is_gone = player.partitions()?.partition(node, topic)?.is_none();
                met(is_gone, format!("{node}, which still knows {topic}"), "that it is gone")?;
            }
            Ok(())
        })
    }

    /// Creates a topic, and waits until all running nodes know it and its running replicas are in sync.
    fn create(&mut self, topic: &Topic) -> Result<(), End> {
        let expected = format!("{} to be created", topic.name);
        self.request(&expected, "TOPIC_ALREADY_EXISTS", &|cluster| cluster.create(topic))?;
        self.topics.push(topic.clone());
        let running = self.environment.in_touch();
        let in_sync: Vec<Member> =
            topic.replicas.iter().filter(|node| running.contains(node)).copied().collect();
        self.wait(|player| player.look_at(&topic.name, &PartitionExpectation::Led, None))?;
        // If the broker places replicas itself, that matters only to steps that name them.
        if !self.can_have_isr(&topic.name, &in_sync)? {
            return Ok(());
        }
        let expectation = PartitionExpectation::Isr(in_sync);
        self.wait(|player| player.look_at(&topic.name, &expectation, None))
    }

    /// Retries a request until it succeeds. The error `repeated` means that an earlier attempt did, although
    /// it was in doubt.
    fn request(&mut self, expected: &str, repeated: &str, send: Request<'_>) -> Result<(), End> {
        self.wait(|player| match send(player.partitions()?) {
            Err(Fault::Refused(why)) if why.starts_with(repeated) => Ok(()),
            response => retried(response, "", expected),
        })
    }

    /// Retries a controller request until it succeeds or is refused as expected. The request may be sent
    /// twice.
    fn change(&mut self, what: &str, refused: Option<&str>, send: Request<'_>) -> Result<(), End> {
        let expected = refused.map_or_else(|| format!("{what} to be done"), str::to_owned);
        self.wait(|player| match (send(player.partitions()?), refused) {
            (Ok(()), Some(name)) => Err(wrong(format!("{what} done"), name)),
            (Err(Fault::Refused(why)), Some(name)) if why.starts_with(name) => Ok(()),
            (Err(Fault::Refused(why)), None) if why.starts_with("INVALID_CONFIG") && !player.is_simulated => {
                Err(Fault::Unsupported(format!("the broker has no setting {what}: {why}")).into())
            }
            (response, _) => retried(response, "", &expected),
        })
    }

    // ---- producers ----

    fn produce(&mut self, produce: &Produce) -> Result<(), End> {
        let to = produce.to.map(|who| self.resolve(who)).transpose()?;
        produce.values.iter().try_for_each(|value| match &produce.fate {
            // A record that was not accepted can be resent.
            ExpectedOutcome::Acknowledged => self.wait(|player| {
                let (outcome, message) = player.send(produce, to, value)?;
                let is_misdirected = message.starts_with("NOT_LEADER_OR_FOLLOWER");
                match outcome {
                    Outcome::Acknowledged { .. } | Outcome::Sent => Ok(()),
                    Outcome::InDoubt if !is_misdirected => {
                        Err(wrong(format!("{value} in doubt, {message}"), "its acknowledgement"))
                    }
                    Outcome::InDoubt | Outcome::Refused => {
                        Err(not_yet(format!("{value} not acknowledged, {message}"), "its acknowledgement"))
                    }
                }
            }),
            ExpectedOutcome::Anyhow => self.send(produce, to, value).map(drop),
            ExpectedOutcome::Fails => match self.send(produce, to, value)? {
                (Outcome::Refused | Outcome::InDoubt, _) => Ok(()),
                (outcome, _) => Err(wrong(format!("{value} {outcome}"), "no acknowledgement")),
            },
            ExpectedOutcome::Refused(name) => match (self.send(produce, to, value)?, name) {
                ((Outcome::Refused, _), None) => Ok(()),
                ((Outcome::Refused | Outcome::InDoubt, message), Some(name))
                    if message.starts_with(name.as_str()) =>
                {
                    Ok(())
                }
                ((outcome, message), name) => {
                    let expected = name.as_deref().unwrap_or("a refusal");
                    Err(wrong(format!("{value} {outcome} {message}").trim_end().to_owned(), expected))
                }
            },
        })
    }

    /// Sends a record once. Returns the outcome and the target's message.
    fn send(
        &mut self,
        produce: &Produce,
        to: Option<Member>,
        value: &Value,
    ) -> Result<(Outcome, String), End> {
        let (topic, acks) = (&produce.topic, produce.acks);
        let values = std::slice::from_ref(value);
        self.history.sends(topic, value);
        let answer = match to {
            None => self.clients()?.produce(topic, acks, values, REQUEST),
            Some(node) => self.clients()?.produce_to(node, topic, acks, values, REQUEST),
        };
        let (outcome, message) = match answer {
            Ok(offsets) => match offsets.first() {
                Some(offset) => (Outcome::Acknowledged { offset: *offset }, String::new()),
                None => (Outcome::Sent, String::new()),
            },
            Err(Fault::Refused(why)) => (Outcome::Refused, why),
            Err(Fault::InDoubt(why)) => (Outcome::InDoubt, why),
            Err(fault) => return Err(fault.into()),
        };
        let produced =
            Produced { topic: topic.clone(), to, acks, value: value.clone(), outcome, told: message.clone() };
        let judged = self.history.produced(&produced);
        self.environment.acts.push(Act::Produced(produced));
        judged?;
        Ok((outcome, message))
    }
}
