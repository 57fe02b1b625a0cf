//! Consumer groups: committed offsets, and the single member that the suite simulates.

use super::{error_name, tried};
use crate::checks::Observation;
use crate::checks::clients::group::{Assignment, EVICTED, FetchedOffset, MemberError, Rejoin};
use crate::play::End;
use crate::play::cluster::Player;
use crate::play::environment::{HasEnvironment, not_yet, polled};
use crate::play::steps::wrong;
use crate::scenario::Member;
use crate::targets::Fault;
use crate::targets::cluster::application::Groups;

/// Like [`tried`], for a group member's request.
fn tried_as_member<T>(node: Member, request: &str, answer: Result<T, Fault>) -> Result<T, End> {
    if let Some(error) = error_name(&answer) {
        MemberError { node, request, error }.check()?;
    }
    tried(node, request, answer)
}

impl Player {
    pub(super) fn groups(&mut self) -> Result<&mut dyn Groups, Fault> {
        let missing = || Fault::Unsupported("the target has no consumer groups".to_owned());
        self.applications()?.groups().ok_or_else(missing)
    }

    /// Waits for the first coordinator. A healthy cluster that has none is not configured for groups.
    pub(super) fn await_first_coordinator(&mut self, group: &str) -> Result<(), End> {
        if self.memory.has_coordinator {
            return Ok(());
        }
        let is_whole =
            self.environment.cut.is_empty() && self.environment.running() == self.environment.members;
        match self.wait(|player| player.coordinator(group)) {
            Err(End::Wrong { found, .. }) if is_whole && found.contains("COORDINATOR_NOT_AVAILABLE") => {
                let why = "the cluster has no group coordinator; is offsets.topic.replication.factor above its number of nodes?";
                Err(Fault::Unsupported(why.to_owned()).into())
            }
            found => found.map(|_| self.memory.has_coordinator = true),
        }
    }

    pub(super) fn coordinator(&mut self, group: &str) -> Result<Member, End> {
        let role = format!("the coordinator of {group}");
        self.agreed(("FindCoordinator", &role), |player, node| player.groups()?.coordinator(node, group))
    }

    pub(super) fn join(&mut self, group: &str, topic: &str) -> Result<(), End> {
        let node = self.coordinator(group)?;
        let before = self.memory.members.get(group).cloned();
        let answer = self.groups()?.join(node, group, topic, before.as_ref());
        if let Some(name) = error_name(&answer).filter(|name| EVICTED.contains(name)) {
            // A client rejoins, as a new member if necessary.
            if name == "UNKNOWN_MEMBER_ID" {
                self.memory.members.remove(group);
            }
            let found = format!("the coordinator {node}, which responds to JoinGroup with {name}");
            return Err(not_yet(found, "its success"));
        }
        let member = tried(node, "JoinGroup", answer)?;
        if let Some(before) = &before {
            Rejoin { group, before, now: &member }.check()?;
        }
        self.memory.members.insert(group.to_owned(), member);
        Ok(())
    }

    pub(super) fn is_assigned(&mut self, group: &str, topic: &str) -> Result<(), End> {
        let node = self.coordinator(group)?;
        let member = self.memory.members.get(group).cloned();
        let member = member.ok_or_else(|| wrong(format!("no member of {group}"), "a join before it"))?;
        let answer = self.groups()?.is_assigned(node, group, topic, &member);
        // Kafka also returns this for SyncGroup while the coordinator is loading. A real rebalance ends in a
        // different error.
        if error_name(&answer) == Some("REBALANCE_IN_PROGRESS") {
            let found = format!("the coordinator {node}, which rebalances {group}");
            return Err(not_yet(found, "the member in its generation"));
        }
        let has_topic = tried_as_member(node, "Heartbeat or SyncGroup", answer)?;
        Ok(Assignment { node, group, topic, has_topic }.check()?)
    }

    pub(super) fn commit(&mut self, group: &str, topic: &str, offset: u64) -> Result<(), End> {
        let node = self.coordinator(group)?;
        let member = self.memory.members.get(group).cloned();
        let answer = self.groups()?.commit(node, group, topic, member.as_ref(), offset);
        if member.is_some() {
            tried_as_member(node, "OffsetCommit", answer)
        } else {
            tried(node, "OffsetCommit", answer)
        }
    }

    pub(super) fn is_committed(&mut self, group: &str, topic: &str, offset: u64) -> Result<(), End> {
        let node = self.coordinator(group)?;
        let fetched = match self.groups()?.committed(node, group, topic) {
            answer if error_name(&answer) == Some("GROUP_ID_NOT_FOUND") => None,
            answer => tried(node, "OffsetFetch", answer)?,
        };
        FetchedOffset { node, group, topic, committed: offset, fetched }.check()?;
        // A client with a stale coordinator must be redirected, not given a fatal error.
        for other in self.environment.in_touch().into_iter().filter(|other| *other != node) {
            drop(polled(tried(other, "OffsetFetch", self.groups()?.committed(other, group, topic)))?);
        }
        Ok(())
    }
}
