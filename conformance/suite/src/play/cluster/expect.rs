//! Checks expectations about a cluster.

use super::{Player, REQUEST};
use crate::checks::isr::safety::FinalRead;
use crate::play::environment::{HasEnvironment, met, not_yet, polled, retried};
use crate::play::held_messages::HoldsMessages;
use crate::play::{Act, End};
use crate::scenario::{Content, Expectation, Member, NodeRef, OfTopic, PartitionExpectation};
use crate::targets::cluster::PartitionView;
use crate::wording::{names, names_or, prefixed, when};

use super::history::Consumed;

impl Player {
    /// Waits until the expectation holds, then checks that it keeps holding for the required time.
    pub(super) fn expect(&mut self, expectation: &Expectation) -> Result<(), End> {
        match expectation {
            Expectation::Topic(of) => {
                let condition = match &of.sight {
                    PartitionExpectation::Leader(who) => {
                        PartitionExpectation::Leader(NodeRef::Node(self.resolve(*who)?))
                    }
                    PartitionExpectation::LeaderNot(who) => {
                        PartitionExpectation::LeaderNot(NodeRef::Node(self.resolve(*who)?))
                    }
                    other => other.clone(),
                };
                let watched = self
                    .wait_and_watch(of.for_seconds, |player| player.look_at(&of.topic, &condition, of.at));
                match watched {
                    Err(end @ End::Wrong { .. }) if self.has_lost_what_it_expects(of)? => {
                        Err(end.violating(FinalRead::CLAUSE))
                    }
                    watched => watched,
                }
            }
            Expectation::Controller { node, not } => {
                let node = node.map(|node| self.resolve(node)).transpose()?;
                let expected = format!("{}{}", when(*not, "another than "), names(node));
                self.wait(|player| {
                    let found = player.agreed_controller()?;
                    let holds = node.is_none_or(|node| (node == found) != *not);
                    met(holds, format!("{found} the active controller"), &expected)
                })
            }
            Expectation::Held(selector) => self.expect_held(selector),
            Expectation::NotHeld { post: selector, for_seconds } => {
                self.expect_not_held(selector, *for_seconds)
            }
            _ => Err(super::super::steps::wrong("an expectation of quorums", "one of clusters")),
        }
    }

    /// Whether the leader serves a topic without an acknowledged record that the case expects. That is a
    /// violation even if the rest of the case is no MUST. A simulated target has its own checks for it.
    fn has_lost_what_it_expects(&mut self, of: &OfTopic) -> Result<bool, End> {
        let PartitionExpectation::Reads(Content::Is(values) | Content::Has(values)) = &of.sight else {
            return Ok(false);
        };
        if self.is_must || self.is_simulated || polled(self.consume(&of.topic, None))?.is_err() {
            return Ok(false);
        }
        let read = self.history.last_read(&of.topic);
        Ok(values.iter().any(|value| self.history.is_acknowledged(&of.topic, value) && !read.contains(value)))
    }

    /// Describes a node that gives no value for `what`, with the cause if the target knows it.
    fn silent(&mut self, node: Member, what: &str) -> Result<String, End> {
        Ok(match self.partitions()?.last_error(node) {
            Some(error) => format!("{node}, which {error} when asked for {what}"),
            None => format!("{node}, which does not report {what}"),
        })
    }

    /// Checks a partition once.
    pub(super) fn look_at(
        &mut self,
        topic: &str,
        expectation: &PartitionExpectation,
        at: Option<Member>,
    ) -> Result<(), End> {
        match expectation {
            PartitionExpectation::Reads(content) => {
                self.consume(topic, at)?;
                let values = self.history.last_read(topic);
                let (at, read) = (prefixed(" at ", at), names_or(&values, "nothing"));
                let expected = match content {
                    Content::Is(values) => format!("one that reads just {}", values.join(" ")),
                    Content::Has(values) => format!("one that reads {}", values.join(" ")),
                    Content::Lacks(values) => format!("one that does not read {}", values.join(" ")),
                };
                met(content.holds(&values), format!("a consumer of {topic}{at} that reads {read}"), expected)
            }
            PartitionExpectation::HighWatermark(offset) => {
                self.look_at_replica(topic, "high watermark", *offset, at)
            }
            PartitionExpectation::LogEnd(offset) => self.look_at_replica(topic, "log end", *offset, at),
            _ => {
                let nodes = self.environment.one_or_in_touch(at);
                if nodes.is_empty() {
                    return Err(not_yet("no node that runs", format!("{topic} {expectation}")));
                }
                for node in nodes {
                    let found = match self.partitions()?.partition(node, topic)? {
                        Some(view) if self.is_like(&view, expectation) => continue,
                        Some(view) => partition_text(node, topic, &view),
                        None => self.silent(node, &format!("the leader of {topic}"))?,
                    };
                    return Err(not_yet(found, format!("{topic} {expectation}")));
                }
                Ok(())
            }
        }
    }

    fn look_at_replica(
        &mut self,
        topic: &str,
        what: &str,
        offset: u64,
        at: Option<Member>,
    ) -> Result<(), End> {
        let leaderless =
            || not_yet(format!("{topic} without a leader"), format!("one whose {what} is {offset}"));
        let node = match at {
            Some(node) => node,
            None => self.leader_now(topic)?.ok_or_else(leaderless)?,
        };
        let view = self.partitions()?.replica(node, topic)?.unwrap_or_default();
        let value = if what == "log end" { view.log_end } else { view.high_watermark };
        let found = match value {
            Some(value) => format!("{value} as the {what} of {topic} at {node}"),
            None => self.silent(node, &format!("the {what} of {topic}"))?,
        };
        met(value == Some(offset), found, offset.to_string())
    }

    /// Returns the leader of the newest epoch known to any node that reaches a majority.
    pub(super) fn leader_now(&mut self, topic: &str) -> Result<Option<Member>, End> {
        let mut newest: Option<PartitionView> = None;
        for node in self.environment.in_touch() {
            let view = self.partitions()?.partition(node, topic)?;
            if let Some(view) = view
                && newest.as_ref().is_none_or(|known| known.leader_epoch < view.leader_epoch)
            {
                newest = Some(view);
            }
        }
        Ok(newest.and_then(|view| view.leader))
    }

    fn is_like(&self, view: &PartitionView, expectation: &PartitionExpectation) -> bool {
        let same = |one: &[Member], other: &[Member]| {
            one.len() == other.len() && one.iter().all(|node| other.contains(node))
        };
        match expectation {
            PartitionExpectation::Leader(who) => view.leader.is_some() && view.leader == who.member(),
            PartitionExpectation::LeaderNot(who) => view.leader.is_some() && view.leader != who.member(),
            PartitionExpectation::NoLeader => view.leader.is_none(),
            PartitionExpectation::Led => {
                view.leader.is_some_and(|leader| self.environment.in_touch().contains(&leader))
            }
            PartitionExpectation::Isr(nodes) => same(&view.isr, nodes),
            PartitionExpectation::IsrLacks(node) => !view.isr.contains(node),
            PartitionExpectation::Elr(nodes) => same(&view.elr, nodes),
            PartitionExpectation::Reads(_)
            | PartitionExpectation::HighWatermark(_)
            | PartitionExpectation::LogEnd(_) => false,
        }
    }

    /// Returns the active controller, if all nodes that reach a majority agree on one among them.
    pub(super) fn agreed_controller(&mut self) -> Result<Member, End> {
        const EXPECTED: &str = "one active controller, named by all nodes that reach a majority";
        let nodes = self.environment.in_touch();
        let mut agreed = None;
        for node in &nodes {
            let none = || not_yet(format!("{node}, which knows of no active controller"), EXPECTED);
            let controller = self.partitions()?.controller(*node)?.ok_or_else(none)?;
            if !nodes.contains(&controller) || *agreed.get_or_insert(controller) != controller {
                let found = format!("{node}, which takes {controller} for the active controller");
                return Err(not_yet(found, EXPECTED));
            }
        }
        agreed.ok_or_else(|| not_yet("no node that runs", EXPECTED))
    }

    /// Consumes all available records from the leader or a given node, and checks them against the history.
    pub(super) fn consume(&mut self, topic: &str, at: Option<Member>) -> Result<(), End> {
        let answer = match at {
            None => self.clients()?.consume(topic, REQUEST),
            Some(node) => self.clients()?.consume_at(node, topic, REQUEST),
        };
        let context = format!("a consumer of {topic} that is given nothing, ");
        let records = retried(answer, &context, "one that is given records")?;
        let consumed = Consumed { topic: topic.to_owned(), at, records };
        let judged = self.history.consumed(&consumed);
        self.environment.note_once(Act::Consumed(consumed));
        Ok(judged?)
    }
}

/// Describes a node's view of a partition.
fn partition_text(node: Member, topic: &str, view: &PartitionView) -> String {
    let leader = view.leader.map_or_else(|| "no leader".to_owned(), |leader| format!("leader {leader}"));
    let elr = if view.elr.is_empty() { String::new() } else { format!(", ELR {}", names(&view.elr)) };
    let (epoch, isr) = (view.leader_epoch, names_or(&view.isr, "empty"));
    format!("{topic} with {leader} in epoch {epoch}, ISR {isr}{elr}, as {node} says")
}
