//! Observes each step of a quorum, so that a bug fails where it happens and not only once a record is lost.
//!
//! Messages are opaque. The judge keeps every observed state of each node, and stamps each message with its
//! sender's state when it first appears. A message can only reflect states that its sender has been in by
//! then, which bounds what the receiver can know. `safety` builds the observations for every design,
//! `declared` those that depend on a target's capabilities, and `voters` those of voter changes. The checks are in
//! `checks::kraft`, and `specs/search/quorums.md` lists them.

mod declared;
mod safety;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::Views;
use super::steps::selector_of;
use crate::checks::Violation;
use crate::checks::kraft::shared_log::SharedLog;
pub(crate) use crate::checks::kraft::state::{Membership, NodeState};
use crate::checks::kraft::voters::VoterSet;
use crate::scenario::{Kind, Member, MessageSelector, Role};
use crate::targets::design::Design;
use crate::targets::voters::VoterView;
use crate::targets::{Capability, Entry, Envelope, NodeView};
pub(crate) use voters::Ledger;

/// What is known about a message.
#[derive(Debug, Clone)]
pub(crate) struct Stamp {
    pub(crate) selector: MessageSelector,
    /// The sender's state when the message appeared.
    pub(crate) sender: Rc<NodeState>,
    /// Whether it is a pre-vote request or response.
    pub(crate) pre_vote: bool,
    /// Whether it has been delivered before.
    pub(crate) duplicate: bool,
    /// Whether the sender's epoch, role or log end had changed by the time it arrived.
    pub(crate) late: bool,
}

/// What the player did before a look.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Input {
    Delivered(u64),
    Expired(Member),
    #[default]
    Other,
}

/// Why a node took a step.
#[derive(Debug, Clone)]
pub(crate) enum Trigger {
    Message(Stamp),
    Timer,
    Restart,
    Other,
}

/// One step of one node.
#[derive(Debug, Clone)]
pub(crate) struct Transition {
    pub(crate) node: Member,
    pub(crate) trigger: Trigger,
    pub(crate) before: Rc<NodeState>,
    pub(crate) after: Rc<NodeState>,
    /// The number of other voters that have responded since its timer last fired or its role changed.
    pub(crate) answers: usize,
}

/// The judge's record of one node.
#[derive(Default)]
struct Node {
    states: Vec<Rc<NodeState>>,
    down: bool,
    /// The look at which it first lost its disk.
    wiped: Option<usize>,
    /// How many disks it has lost.
    disk: u8,
    /// For each other node, the starting look of its latest state from which a message has arrived here.
    heard: BTreeMap<Member, usize>,
    /// See [`Transition::answers`].
    answered: BTreeSet<Member>,
    /// The epoch in which it last stayed leader after its timer fired.
    checked: Option<u64>,
    /// Its latest vote that others may rely on: the epoch and the candidate.
    vote: Option<(u64, Member)>,
    /// Its state when it last reported a log to its leader that matches the leader's.
    acknowledged: Option<Rc<NodeState>>,
    /// Whether a flush was in progress at the last look.
    flushing: bool,
    /// Its last state that may be on its disk.
    flushed: Option<Rc<NodeState>>,
}

/// Checks each step of one run.
#[derive(Default)]
pub(crate) struct StepJudge {
    can: BTreeSet<Capability>,
    pre_vote: bool,
    pub(super) design: Design,
    looks: usize,
    nodes: BTreeMap<Member, Node>,
    stamps: BTreeMap<u64, Stamp>,
    /// The leader of each epoch, as last seen leading.
    leaders: BTreeMap<u64, (Member, Rc<NodeState>)>,
    /// All observed entries, by offset and epoch.
    entries: BTreeMap<(u64, u64), Entry>,
    /// The highest high watermark reached by any node.
    committed: u64,
    /// Whether a node may have received a message that the judge never saw sent. Nothing is checked after
    /// that.
    pub(super) blind: bool,
    /// Whether a node has stopped reporting its vote within an epoch. That is safe only if it votes for
    /// nobody else.
    pub(super) vote_gone: bool,
    /// The voter sets so far, when voters can change.
    pub(crate) ledger: Option<Ledger>,
    /// The voter sets that each node last reported.
    pub(super) reported: BTreeMap<Member, Rc<VoterView>>,
    /// The steps so far, for coverage.
    pub(crate) transitions: Vec<Transition>,
}

impl StepJudge {
    pub(super) fn new(can: BTreeSet<Capability>, pre_vote: bool) -> Self {
        Self { blind: !can.contains(&Capability::Messages), can, pre_vote, ..Self::default() }
    }

    pub(crate) fn can(&self, capability: Capability) -> bool {
        self.can.contains(&capability)
    }

    pub(crate) fn has_pre_vote(&self) -> bool {
        self.pre_vote
    }

    /// Whether the target serves KIP-595's requests, and so must follow KRaft's own rules.
    pub(super) fn is_kraft(&self) -> bool {
        self.can(Capability::Probes) && self.can(Capability::Pull) && self.can(Capability::Announcements)
    }

    /// The last state of a node, whether it is up or down.
    pub(crate) fn state(&self, node: Member) -> Option<&Rc<NodeState>> {
        self.nodes.get(&node)?.states.last()
    }

    pub(crate) fn stamp(&self, id: u64) -> Option<&Stamp> {
        self.stamps.get(&id)
    }

    /// The candidate that a node voted for in its current epoch, whether or not it remembers.
    pub(crate) fn vote(&self, node: Member) -> Option<Member> {
        let (epoch, candidate) = self.nodes.get(&node)?.vote?;
        (self.state(node)?.epoch == epoch).then_some(candidate)
    }

    /// Whether a message is addressed to the leader of the epoch in which it was sent.
    pub(crate) fn is_to_leader(&self, id: u64) -> bool {
        self.stamp(id).is_some_and(|stamp| {
            self.leaders.get(&stamp.sender.epoch).is_some_and(|(leader, _)| *leader == stamp.selector.to)
        })
    }

    /// The last state of a node in each epoch that it has led, oldest first.
    pub(crate) fn terms_led(&self, node: Member) -> impl Iterator<Item = &NodeState> {
        self.leaders.values().filter(move |(leader, _)| *leader == node).map(|(_, state)| &**state)
    }

    pub(crate) fn is_wiped(&self, node: Member) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.wiped.is_some())
    }

    pub(super) fn wipe(&mut self, member: Member) {
        let node = self.nodes.entry(member).or_default();
        node.wiped.get_or_insert(self.looks + 1);
        node.disk = node.disk.saturating_add(1);
        (node.down, node.vote, node.acknowledged) = (true, None, None);
    }

    /// The voters according to a node in this state.
    fn voters<'a>(&self, state: &'a NodeState) -> VoterSet<'a> {
        state
            .membership
            .as_ref()
            .map_or(VoterSet::Count(self.nodes.len()), |own| VoterSet::Listed(own.voters()))
    }

    /// Observes and checks the result of `input`.
    pub(super) fn look(
        &mut self,
        input: Input,
        views: &Views,
        pending: &[Envelope],
    ) -> Result<(), Violation> {
        self.looks += 1;
        let arrived = if let Input::Delivered(id) = input { self.arrive(id) } else { None };
        let mut verdict = Ok(());
        for (member, view) in views {
            let trigger = match (&arrived, input) {
                (Some(stamp), _) if stamp.selector.to == *member => Trigger::Message(stamp.clone()),
                (_, Input::Expired(node)) if node == *member => Trigger::Timer,
                _ => Trigger::Other,
            };
            let Some(step) = self.observe(*member, view.as_ref(), trigger) else { continue };
            // Do not check what the system did while it was being built.
            if self.looks > 1 {
                if !self.blind {
                    verdict = verdict.and_then(|()| self.safety(&step)).and_then(|()| self.declared(&step));
                }
                self.transitions.push(step.clone());
            }
            self.remember(&step);
        }
        self.nodes.values_mut().for_each(|node| node.flushing = false);
        for envelope in pending {
            self.send(envelope, arrived.as_ref());
        }
        for node in self.nodes.values_mut().filter(|node| !node.flushing) {
            node.flushed = node.states.last().cloned();
        }
        verdict
    }

    fn arrive(&mut self, id: u64) -> Option<Stamp> {
        let kept = self.stamps.get_mut(&id)?;
        let mut stamp = kept.clone();
        kept.duplicate = true;
        let MessageSelector { kind, from, to } = stamp.selector;
        let place = |state: &NodeState| (state.epoch, state.role, state.log_end());
        stamp.late = place(self.state(from)?) != place(&stamp.sender);
        let node = self.nodes.get_mut(&to)?;
        if kind == Kind::Flush {
            node.flushed = node.states.last().cloned();
        }
        let heard = node.heard.entry(from).or_default();
        *heard = stamp.sender.since.max(*heard);
        if matches!(kind, Kind::VoteAnswer | Kind::AnnouncementAnswer | Kind::Position | Kind::Other) {
            node.answered.insert(from);
        }
        Some(stamp)
    }

    /// Returns a node's transition, if anything happened to it.
    fn observe(&mut self, member: Member, view: Option<&NodeView>, trigger: Trigger) -> Option<Transition> {
        let node = self.nodes.entry(member).or_default();
        let restarted = std::mem::replace(&mut node.down, view.is_none());
        let (view, before) = (view?, node.states.last().cloned());
        let prospective = self.pre_vote
            && view.role == Role::Candidate
            && !restarted
            && before.as_ref().is_some_and(|before| {
                before.epoch == view.epoch
                    && (before.prospective
                        || before.role != Role::Candidate
                        || matches!(trigger, Trigger::Timer))
            });
        let same = before.as_ref().is_some_and(|before| before.prospective == prospective && before.is(view));
        if restarted || !same {
            let reported = self.ledger.as_ref().zip(self.reported.get(&member));
            let membership =
                reported.map(|(ledger, voters)| ledger.membership(member, node.disk, view, voters));
            let NodeView { role, epoch, leader, voted, log_start, ref log, committed } = *view;
            let log = SharedLog::new(log, before.as_ref().map(|before| &before.log));
            let state = NodeState {
                role,
                epoch,
                leader,
                voted,
                log_start,
                log,
                committed,
                since: self.looks,
                prospective,
                restarted,
                membership,
            };
            node.states.push(Rc::new(state));
        } else if matches!(trigger, Trigger::Other) {
            return None;
        }
        let after = Rc::clone(node.states.last()?);
        let before = before.unwrap_or_else(|| Rc::clone(&after));
        let trigger = if restarted { Trigger::Restart } else { trigger };
        let votes = |other: &&Member| {
            before.membership.as_ref().is_none_or(|membership| membership.lists_node(**other))
        };
        let answers = node.answered.iter().filter(votes).count();
        Some(Transition { node: member, trigger, before, after, answers })
    }

    fn remember(&mut self, Transition { node: member, trigger, before, after, .. }: &Transition) {
        let node = self.nodes.entry(*member).or_default();
        // A node that is waiting for its disk has no timer running.
        let expired =
            matches!(trigger, Trigger::Timer) && (before.role == Role::Leader || !Rc::ptr_eq(before, after));
        if expired || (before.epoch, before.role) != (after.epoch, after.role) {
            node.answered.clear();
            node.checked = (expired && before.role == Role::Leader).then_some(after.epoch);
        }
        if matches!(trigger, Trigger::Restart) {
            node.flushed = Some(Rc::clone(after));
        }
        if after.role == Role::Leader {
            node.vote = Some((after.epoch, *member));
            self.leaders.insert(after.epoch, (*member, Rc::clone(after)));
        }
        self.vote_gone |= before.epoch == after.epoch && before.voted.is_some() && after.voted.is_none();
        self.committed = self.committed.max(after.committed);
        if let Some(ledger) = &mut self.ledger {
            ledger.note(after);
        }
        if let Some(last) = after.log.last() {
            self.entries.entry((after.log_end() - 1, last.epoch)).or_insert_with(|| last.clone());
        }
    }

    /// Whether `leader` leads the node's epoch and was seen holding the node's log in that epoch. A snapshot
    /// does not count, since it may cover different entries.
    fn matches_leader(&self, node: Member, leader: Member) -> bool {
        let Some(own) = self.state(node) else { return false };
        let shows = |state: &Rc<NodeState>| {
            state.epoch == own.epoch
                && own.is_prefix_of(state)
                && (own.log.is_empty() || state.log_start < own.log_end())
        };
        self.leaders.get(&own.epoch).is_some_and(|(elected, _)| *elected == leader)
            && self.nodes[&leader].states.iter().rev().any(shows)
    }

    fn send(&mut self, envelope: &Envelope, arrived: Option<&Stamp>) {
        if envelope.kind != Kind::Flush && self.stamps.contains_key(&envelope.id) {
            return;
        }
        let follows = envelope.kind == Kind::Position && self.matches_leader(envelope.from, envelope.to);
        let Some(node) = self.nodes.get_mut(&envelope.from) else { return };
        let Some(sender) = node.states.last().cloned() else { return };
        let selector = selector_of(envelope);
        // An adapter may give the copy of a duplicated message a new id.
        if let Some(original) =
            arrived.filter(|arrived| arrived.selector == selector && selector.kind != Kind::Flush)
        {
            self.stamps.insert(envelope.id, Stamp { duplicate: true, ..original.clone() });
            return;
        }
        // A node that finds its leader and appends records in one step may have fetched in between.
        let differs = |last: &Rc<NodeState>| (last.epoch, last.role) != (sender.epoch, sender.role);
        let joined = sender.since == self.looks
            && self.can.contains(&Capability::Pull)
            && node.states.iter().nth_back(1).is_some_and(differs);
        let acknowledges = node.wiped.is_none() && !joined;
        match selector.kind {
            Kind::Flush => node.flushing = true,
            Kind::VoteAnswer
                if self.can.contains(&Capability::Votes) && sender.voted == Some(selector.to) =>
            {
                node.vote = Some((sender.epoch, selector.to))
            }
            Kind::Position if acknowledges && follows => {
                node.acknowledged = Some(Rc::clone(&sender));
            }
            _ => {}
        }
        let pre_vote = match selector.kind {
            Kind::Vote => sender.prospective,
            Kind::VoteAnswer => arrived.is_some_and(|request| request.pre_vote),
            _ => false,
        };
        self.stamps.insert(envelope.id, Stamp { selector, sender, pre_vote, duplicate: false, late: false });
    }
}
