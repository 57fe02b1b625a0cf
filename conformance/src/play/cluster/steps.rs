//! Implements cluster steps in terms of a target's individual acts.

use super::history::{Outcome, Produced};
use super::{NotYet, Player, REQUEST};
use crate::play::ground::Grounded;
use crate::play::post::Postal;
use crate::play::steps::wrong;
use crate::play::{Act, End};
use crate::scenario::{Expectation, Fate, Member, OfTopic, Produce, Sight, Step, Value};
use crate::targets::Fault;
use crate::targets::cluster::Topic;

impl Player {
    /// Performs a step.
    pub(super) fn perform(&mut self, step: &Step) -> Result<(), End> {
        if self.perform_on_ground(step)? || self.perform_on_post(step)? {
            if let Step::Hold(post) | Step::Copy(post) = step
                && !self.watched.contains(post)
            {
                self.watched.push(*post);
            }
            return Ok(());
        }
        if let Some(step) = step.voter_step() {
            return self.perform_on_voters(&step);
        }
        if let Some(usage) = step.usage() {
            return self.apply(&usage);
        }
        match step {
            Step::Create(topic) => self.create(topic),
            Step::Produce(produce) => self.produce(produce),
            Step::Elect { topic, election, refused } => {
                let asked = format!("the election of {topic}");
                self.change(&asked, refused.as_deref(), |player| {
                    Ok(player.partitions()?.elect(topic, *election))
                })
            }
            Step::Delete { topic } => self.delete(topic),
            Step::Configure { topic, key, value, refused } => {
                self.change(&format!("{key}={value}"), refused.as_deref(), |player| {
                    Ok(player.partitions()?.configure(topic, key, value))
                })
            }
            Step::Settle => self.settle(),
            Step::Ask(ask) => self.ask(ask),
            Step::Expect(expectation) => self.expect(expectation),
            _ => Err(wrong("a step of quorums".to_owned(), "one of clusters")),
        }
    }

    // ---- topics ----

    /// Deletes a topic, and waits until no running node that hears from the controller knows it.
    fn delete(&mut self, topic: &str) -> Result<(), End> {
        self.wait(|player| match player.partitions()?.delete(topic) {
            Ok(()) => Ok(Ok(())),
            // An earlier request that was in doubt may already have deleted it.
            Err(Fault::Refused(why)) if why.starts_with("UNKNOWN_TOPIC_OR_PARTITION") => Ok(Ok(())),
            Err(Fault::Refused(why) | Fault::InDoubt(why)) => {
                Ok(Err(NotYet { found: why, expected: format!("{topic} to be deleted") }))
            }
            Err(fault) => Err(fault.into()),
        })?;
        self.topics.retain(|known| known.name != topic);
        self.wait(|player| {
            for node in player.ground.in_touch() {
                if player.partitions()?.partition(node, topic)?.is_some() {
                    let found = format!("{node}, which still knows {topic}");
                    return Ok(Err(NotYet { found, expected: "that it is gone".to_owned() }));
                }
            }
            Ok(Ok(()))
        })
    }

    /// Creates a topic, and waits until all running nodes know it and its running replicas are in sync.
    fn create(&mut self, topic: &Topic) -> Result<(), End> {
        self.wait(|player| match player.partitions()?.create(topic) {
            Ok(()) => Ok(Ok(())),
            // An earlier request that was in doubt may already have created it.
            Err(Fault::Refused(why)) if why.starts_with("TOPIC_ALREADY_EXISTS") => Ok(Ok(())),
            Err(Fault::Refused(why) | Fault::InDoubt(why)) => {
                Ok(Err(NotYet { found: why, expected: format!("{} to be created", topic.name) }))
            }
            Err(fault) => Err(fault.into()),
        })?;
        self.topics.push(topic.clone());
        let running = self.ground.in_touch();
        let in_sync: Vec<Member> =
            topic.replicas.iter().filter(|node| running.contains(node)).copied().collect();
        self.wait(|player| player.look_at(&topic.name, &Sight::Led, None))?;
        let of =
            OfTopic { topic: topic.name.clone(), sight: Sight::Isr(in_sync), at: None, for_seconds: None };
        match self.partitions()?.offers(&Step::Expect(Expectation::Topic(of.clone()))) {
            // The broker places replicas itself, which matters only to steps that name them.
            Err(Fault::Unsupported(_)) => return Ok(()),
            offered => offered?,
        }
        self.wait(|player| player.look_at(&topic.name, &of.sight, None))
    }

    /// Retries a controller request until it succeeds or is refused as expected. The request may be sent
    /// twice.
    fn change(
        &mut self,
        what: &str,
        refused: Option<&str>,
        mut ask: impl FnMut(&mut Self) -> Result<Result<(), Fault>, End>,
    ) -> Result<(), End> {
        self.wait(|player| match (ask(player)?, refused) {
            (Ok(()), None) => Ok(Ok(())),
            (Ok(()), Some(name)) => Err(wrong(format!("{what} done"), name)),
            (Err(Fault::Refused(why)), Some(name)) if why.starts_with(name) => Ok(Ok(())),
            (Err(Fault::Refused(why)), None) if why.starts_with("INVALID_CONFIG") && !player.is_simulated => {
                Err(Fault::Unsupported(format!("the broker has no setting {what}: {why}")).into())
            }
            (Err(Fault::Refused(why) | Fault::InDoubt(why)), _) => {
                let expected = refused.map_or_else(|| format!("{what} to be done"), str::to_owned);
                Ok(Err(NotYet { found: why, expected }))
            }
            (Err(fault), _) => Err(fault.into()),
        })
    }

    // ---- producers ----

    fn produce(&mut self, produce: &Produce) -> Result<(), End> {
        let to = produce.to.map(|who| self.resolve(who)).transpose()?;
        produce.values.iter().try_for_each(|value| match &produce.fate {
            // A record that was not accepted can be resent.
            Fate::Acknowledged => self.wait(|player| {
                let (outcome, told) = player.send(produce, to, value)?;
                let is_misdirected = told.starts_with("NOT_LEADER_OR_FOLLOWER");
                match outcome {
                    Outcome::Acknowledged { .. } | Outcome::Sent => Ok(Ok(())),
                    Outcome::InDoubt if !is_misdirected => {
                        Err(wrong(format!("{value} in doubt, {told}"), "its acknowledgement"))
                    }
                    Outcome::InDoubt | Outcome::Refused => {
                        let found = format!("{value} not acknowledged, {told}");
                        Ok(Err(NotYet { found, expected: "its acknowledgement".to_owned() }))
                    }
                }
            }),
            Fate::Anyhow => self.send(produce, to, value).map(drop),
            Fate::Fails => match self.send(produce, to, value)? {
                (Outcome::Refused | Outcome::InDoubt, _) => Ok(()),
                (outcome, _) => Err(wrong(format!("{value} {outcome}"), "no acknowledgement")),
            },
            Fate::Refused(name) => match (self.send(produce, to, value)?, name) {
                ((Outcome::Refused, _), None) => Ok(()),
                ((Outcome::Refused | Outcome::InDoubt, told), Some(name))
                    if told.starts_with(name.as_str()) =>
                {
                    Ok(())
                }
                ((outcome, told), name) => {
                    let expected = name.as_deref().unwrap_or("a refusal");
                    Err(wrong(format!("{value} {outcome} {told}").trim_end().to_owned(), expected))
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
        let topic = &produce.topic;
        let values = std::slice::from_ref(value);
        self.history.sends(topic, value);
        let answer = match to {
            None => self.clients()?.produce(topic, produce.acks, values, REQUEST),
            Some(node) => self.clients()?.produce_to(node, topic, produce.acks, values, REQUEST),
        };
        let (outcome, told) = match answer {
            Ok(offsets) => match offsets.first() {
                Some(offset) => (Outcome::Acknowledged { offset: *offset }, String::new()),
                None => (Outcome::Sent, String::new()),
            },
            Err(Fault::Refused(why)) => (Outcome::Refused, why),
            Err(Fault::InDoubt(why)) => (Outcome::InDoubt, why),
            Err(fault) => return Err(fault.into()),
        };
        let produced = Produced {
            topic: topic.clone(),
            to,
            acks: produce.acks,
            value: value.clone(),
            outcome,
            told: told.clone(),
        };
        let judged = self.history.produced(&produced);
        self.acts.push(Act::Produced(produced));
        judged?;
        Ok((outcome, told))
    }
}
