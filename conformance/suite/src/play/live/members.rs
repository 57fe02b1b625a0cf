//! Membership changes and leadership transfers requested by a scenario.

use std::collections::BTreeSet;

use super::{LOOK, Player, answered};
use crate::checks::live::progress::Awaited;
use crate::play::End;
use crate::play::environment::HasEnvironment;
use crate::play::steps::wrong;
use crate::scenario::{Member, NodeRef};
use crate::wording::names;

impl Player {
    /// Sends one request to one node. After this, the suite cannot know who the voters are.
    pub(super) fn request_voters(&mut self, at: NodeRef, voters: &[Member]) -> Result<(), End> {
        let node = self.running_node(at)?;
        self.voters = None;
        answered(self.live()?.reconfigure(node, voters))?;
        Ok(())
    }

    /// Retries at the leader until all nodes have these voters.
    pub(super) fn reconfigure(&mut self, voters: &[Member]) -> Result<(), End> {
        let all = self.environment.members.clone();
        if self.majority().as_ref() != Some(&all) {
            let found = "a node that is down, paused or cut off".to_owned();
            return Err(wrong(found, "all nodes running and connected, or `reconfigure … at NODE`"));
        }
        let since = self.now;
        loop {
            let leader = self.await_leader()?;
            self.request_voters(NodeRef::Node(leader), voters)?;
            self.commit(&all, "s")?;
            if self.other_voters(voters)?.is_none() {
                // Once every node has applied a later record, no log holds a change that could still take effect.
                self.settle()?;
            }
            let Some(found) = self.other_voters(voters)? else {
                self.voters = Some(voters.to_vec());
                return Ok(());
            };
            self.still_awaits(Awaited::Voters(voters, &found), since)?;
            self.pass(LOOK)?;
        }
    }

    /// Makes all nodes voters again.
    pub(super) fn restore_voters(&mut self) -> Result<(), End> {
        let all = self.environment.members.clone();
        if self.voters.as_ref() == Some(&all) { Ok(()) } else { self.reconfigure(&all) }
    }

    /// Describes a node whose voters differ from `voters`, if there is one.
    fn other_voters(&mut self, voters: &[Member]) -> Result<Option<String>, End> {
        for node in self.environment.members.clone() {
            match answered(self.live()?.members(node))?.flatten() {
                Some(found) if BTreeSet::from_iter(&found) == BTreeSet::from_iter(voters) => {}
                Some(found) => return Ok(Some(format!("{node} with the voters {}", names(&found)))),
                None => return Ok(Some(format!("{node} in the middle of a change"))),
            }
        }
        Ok(None)
    }

    pub(super) fn request_transfer(&mut self, from: NodeRef, to: Member) -> Result<(), End> {
        let from = self.running_node(from)?;
        answered(self.live()?.transfer(from, to))?;
        Ok(())
    }

    /// Transfers leadership until `node` is the leader.
    pub(super) fn campaign(&mut self, node: Member) -> Result<(), End> {
        let among = |nodes: Option<&Vec<Member>>| nodes.is_some_and(|nodes| nodes.contains(&node));
        if !(among(self.voters.as_ref()) && among(self.majority().as_ref())) {
            let found = format!("{node} cut off, stopped or not known to be a voter");
            return Err(wrong(found, "a voter in a connected majority"));
        }
        let since = self.now;
        loop {
            self.settle()?;
            let leader = self.await_leader()?;
            if leader == node {
                return Ok(());
            }
            self.still_awaits(Awaited::TransferTo(node), since)?;
            self.request_transfer(NodeRef::Node(leader), node)?;
            self.pass(4 * LOOK)?;
        }
    }

    pub(super) fn running_node(&mut self, who: NodeRef) -> Result<Member, End> {
        let node = self.resolve(who)?;
        if !self.environment.running().contains(&node) {
            return Err(wrong(format!("{node} down or paused"), "a node that runs"));
        }
        Ok(node)
    }
}
