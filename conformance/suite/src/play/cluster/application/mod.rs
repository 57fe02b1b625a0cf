//! Application steps. The suite behaves like a client library: it finds leaders and coordinators, and retries
//! the errors that Kafka marks as retriable.
//!
//! Any other error reaches the application and violates `clients/errors/1`. A wrong response fails the step
//! immediately, because a client would have acted on it.

mod groups;
mod offsets;
mod producer;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use super::Player;
use crate::checks::Observation;
use crate::checks::clients::errors::ErrorResponse;
use crate::play::End;
use crate::play::environment::{HasEnvironment, not_yet, polled, retried};
use crate::scenario::{Action, Member, Usage};
use crate::targets::Fault;
use crate::targets::cluster::application::{Applications, Membership};

/// Client-side state of a scenario's applications.
#[derive(Default)]
pub(super) struct Memory {
    /// By topic.
    producers: BTreeMap<String, producer::Producer>,
    /// By topic.
    reported: BTreeMap<String, offsets::Reported>,
    /// By group.
    members: BTreeMap<String, Membership>,
    has_coordinator: bool,
}

/// Extracts the Kafka error name at the start of a fault's message.
fn error_name<T>(answer: &Result<T, Fault>) -> Option<&str> {
    let Err(Fault::Refused(why) | Fault::InDoubt(why)) = answer else { return None };
    let name = why.split(':').next()?;
    // A code without a name is written as `error 200`.
    let is_name =
        name.starts_with("error ") || name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
    (is_name && !name.is_empty()).then_some(name)
}

/// Interprets a node's response the way a client would.
fn tried<T>(node: Member, request: &str, answer: Result<T, Fault>) -> Result<T, End> {
    if let Some(error) = error_name(&answer) {
        ErrorResponse { node, request, error }.check()?;
    }
    retried(answer, &format!("{request} failing at {node}: "), "its success")
}

impl Player {
    pub(super) fn apply(&mut self, usage: &Usage) -> Result<(), End> {
        let topic = &usage.topic;
        if let Some(group) = usage.group() {
            self.await_first_coordinator(group)?;
        }
        match &usage.action {
            Action::Send { to, values, fate: expected } => {
                let to = to.map(|who| self.resolve(who)).transpose()?;
                values.iter().try_for_each(|value| self.send_idempotent(topic, to, value, expected))
            }
            Action::Retry(values) => values.iter().try_for_each(|value| self.retry(topic, value)),
            Action::Join(group) => self.wait(|player| player.join(group, topic)),
            Action::Locate(group) => {
                self.environment.former = Some(self.wait(|player| player.coordinator(group))?);
                Ok(())
            }
            Action::Commit { group, offset } => self.wait(|player| player.commit(group, topic, *offset)),
            Action::Committed { group, offset } => {
                self.wait(|player| player.is_committed(group, topic, *offset))
            }
            Action::Assigned(group) => self.wait(|player| player.is_assigned(group, topic)),
            Action::OffsetsHold => self.offsets_hold(topic),
            Action::Served => self.wait(|player| player.is_served(topic)),
        }
    }

    /// Skips the scenario up front if the target does not support these clients.
    pub(super) fn can_apply(&mut self, usage: &Usage) -> Result<(), Fault> {
        if usage.group().is_some() { self.groups().map(drop) } else { self.applications().map(drop) }
    }

    fn applications(&mut self) -> Result<&mut dyn Applications, Fault> {
        let missing =
            || Fault::Unsupported("the target has no idempotent producers, lookups or groups".to_owned());
        self.clients()?.applications().ok_or_else(missing)
    }

    /// Returns the node named as `role` by all nodes that reach a majority. It must reach a majority itself.
    fn agreed(
        &mut self,
        (request, role): (&str, &str),
        mut ask: impl FnMut(&mut Self, Member) -> Result<Member, Fault>,
    ) -> Result<Member, End> {
        let nodes = self.environment.in_touch();
        let mut agreed = None;
        for &node in &nodes {
            let named = tried(node, request, ask(self, node))?;
            if !nodes.contains(&named) || *agreed.get_or_insert(named) != named {
                let found = format!("{node}, which names {named} as {role}");
                return Err(not_yet(found, "a running leader that all nodes name"));
            }
        }
        agreed.ok_or_else(|| not_yet("no node that runs", role))
    }

    pub(super) fn agreed_leader(&mut self, topic: &str) -> Result<Member, End> {
        let role = format!("the leader of {topic}");
        self.agreed(("Metadata", &role), |player, node| player.applications()?.leader(node, topic))
    }

    /// The leader of a topic according to one node's Metadata.
    fn leader_at(&mut self, node: Member, topic: &str) -> Result<Member, End> {
        tried(node, "Metadata", self.applications()?.leader(node, topic))
    }

    /// Checks that every node names a leader that responds. The other nodes must not return a fatal error to
    /// a client that asks them by mistake.
    fn is_served(&mut self, topic: &str) -> Result<(), End> {
        let mut leaders = Vec::new();
        for node in self.environment.in_touch() {
            let leader = self.leader_at(node, topic)?;
            if !self.environment.running().contains(&leader) {
                return Err(not_yet(names_leader(node, leader, topic), "one that runs"));
            }
            leaders.push(leader);
        }
        for node in self.environment.running() {
            let end = polled(tried(node, "ListOffsets", self.applications()?.lookup(node, topic, None)))?;
            if leaders.contains(&node) {
                end?;
            }
        }
        if leaders.is_empty() { Err(not_yet("no node that runs", "a leader")) } else { Ok(()) }
    }
}

fn names_leader(node: Member, leader: Member, topic: &str) -> String {
    format!("{node}, which names {leader} as the leader of {topic}")
}
