//! Implements quorum steps in terms of a target's individual acts.

use std::rc::Rc;

use super::adapt::IdleDetector;
use super::judge::Input;
use super::{Act, End, Player, unsupported};
use crate::checks::kraft::state::{entry_at, log_text};
use crate::scenario::{Kind, Member, MessageSelector, NodeRef, Role, Step, Value};
use crate::targets::design::Quirk;
use crate::targets::{Capability, Envelope, Fault, Lifecycle, Messages, NodeView, Quorum, Timers};

/// Maximum number of campaigns for a node to become leader. Its epoch may be behind, which the first campaign
/// reveals.
const ROUNDS: usize = 4;
/// Maximum number of messages in an exchange between two nodes.
const EXCHANGE_MAX: usize = 300;
/// Maximum number of messages for the quorum to settle.
const SETTLING_MAX: usize = 3_000;
/// Number of beats without any change after which two nodes count as stuck.
const IDLE_BEATS_MAX: usize = 4;
/// The same, for a non-textbook design, which may back off.
const BACKOFF_IDLE_BEATS_MAX: usize = 16;

impl Player {
    /// Performs a step.
    pub(super) fn perform(&mut self, step: &Step) -> Result<(), End> {
        // The judge needs the state before the first step.
        self.look()?;
        match step {
            Step::Kill { node } => self.end(named(*node)?, |nodes, node| nodes.kill(node)),
            Step::Crash { node } => {
                let node = named(*node)?;
                self.end(node, |nodes, node| nodes.crash(node))?;
                self.history.crashed(node);
                Ok(())
            }
            Step::Start { node } => {
                let node = named(*node)?;
                if !self.down.contains(&node) {
                    return Err(wrong(format!("{node} up"), "a node that is down"));
                }
                self.lifecycle()?.start(node)?;
                self.down.remove(&node);
                Ok(())
            }
            Step::Wipe { node } => {
                let node = named(*node)?;
                self.lose_where(|envelope| envelope.from == node || envelope.to == node)?;
                self.lifecycle()?.wipe(node)?;
                self.down.remove(&node);
                self.history.wiped(node);
                self.judge.wipe(node);
                let view = self.view(node)?;
                if self.system.events().is_none() {
                    self.recorder.wiped(node, view);
                }
                Ok(())
            }
            Step::Cut { from, to } => {
                self.cut.insert((named(*from)?, named(*to)?));
                self.under_way().map(drop)
            }
            Step::Isolate { node } => {
                let node = named(*node)?;
                for other in self.members.iter().filter(|other| **other != node) {
                    self.cut.extend([(node, *other), (*other, node)]);
                }
                self.under_way().map(drop)
            }
            Step::Heal { node } => {
                let node = node.map(named).transpose()?;
                self.cut.retain(|(from, to)| node.is_some_and(|node| *from != node && *to != node));
                Ok(())
            }
            Step::Expire { node } if self.skips_pre_vote => self.time_out(*node),
            Step::Expire { node } => self.expire(*node),
            Step::Beat { node } => self.beat(*node),
            Step::Campaign { node, loses } => self.campaign(*node, *loses),
            Step::Deliver(selector) => {
                // Searching for a message completes any flushes that are not held.
                let pending = self.pending()?;
                let flush =
                    pending.iter().find(|one| one.kind == Kind::Flush && selector_of(one) == *selector);
                let envelope =
                    match flush.filter(|_| !self.holding.contains(selector) && self.held.is_empty()) {
                        Some(flush) => flush.clone(),
                        None => self.find(*selector)?,
                    };
                self.deliver(envelope)
            }
            Step::Bring(selector) => self.bring(*selector),
            Step::Drop(selector) => {
                let envelope = self.find(*selector)?;
                self.lose(envelope)
            }
            Step::Hold(selector) => {
                self.holding.push(*selector);
                self.under_way().map(drop)
            }
            Step::Copy(selector) => {
                self.copying.push(*selector);
                Ok(())
            }
            Step::Exchange { one, other } => self.exchange(*one, *other),
            Step::Append { node, value, refused } => match (self.quorum()?.append(*node, value), refused) {
                (Ok(()), false) | (Err(Fault::Refused(_)), true) => Ok(()),
                (Ok(()), true) => Err(wrong(format!("{value} taken"), "a refusal")),
                (Err(fault), _) => Err(fault.into()),
            },
            Step::Replicate { leader, follower, until } => self.replicate(*leader, *follower, until.as_ref()),
            Step::Resign { node } => Ok(self.quorum()?.resign(*node)?),
            Step::Settle => self.settle(),
            Step::Ask(ask) => self.ask(ask),
            Step::Forge { leader, follower, records } => self.forge(*leader, *follower, records),
            Step::Expect(expectation) => self.expect(expectation),
            Step::Voters(step) => self.perform_on_voters(step),
            _ => Err(of_clusters()),
        }
    }

    // ---- access to the target ----

    fn lifecycle(&mut self) -> Result<&mut dyn Lifecycle, Fault> {
        self.acting().lifecycle().ok_or_else(|| unsupported(Capability::Processes))
    }

    fn timers(&mut self) -> Result<&mut dyn Timers, Fault> {
        self.acting().timers().ok_or_else(|| unsupported(Capability::Timers))
    }

    fn messages(&mut self) -> Result<&mut dyn Messages, Fault> {
        self.acting().messages().ok_or_else(|| unsupported(Capability::Messages))
    }

    pub(super) fn quorum(&mut self) -> Result<&mut dyn Quorum, Fault> {
        self.acting().quorum().ok_or_else(|| unsupported(Capability::Quorum))
    }

    /// Takes a running node down. Messages in flight to and from it are lost with its connections.
    fn end(
        &mut self,
        node: Member,
        how: impl FnOnce(&mut dyn Lifecycle, Member) -> Result<(), Fault>,
    ) -> Result<(), End> {
        if self.down.contains(&node) {
            return Err(down(node));
        }
        self.lose_where(|envelope| envelope.from == node || envelope.to == node)?;
        how(self.lifecycle()?, node)?;
        self.down.insert(node);
        self.history.stopped(node);
        Ok(())
    }

    pub(super) fn expire(&mut self, node: Member) -> Result<(), End> {
        self.timers()?.expire(node)?;
        self.acts.push(Act::Expired(node));
        self.input = Input::Expired(node);
        self.look()
    }

    pub(super) fn beat(&mut self, node: Member) -> Result<(), End> {
        self.timers()?.beat(node)?;
        self.acts.push(Act::Beat(node));
        self.look()
    }

    pub(super) fn deliver(&mut self, envelope: Envelope) -> Result<(), End> {
        let (id, touched) = (envelope.id, self.cache.judged.then_some([envelope.from, envelope.to]));
        if let Some(place) = self.copying.iter().position(|selector| *selector == selector_of(&envelope)) {
            self.copying.swap_remove(place);
            self.messages()?.duplicate(id)?;
            self.held.insert(id);
            self.copies.insert(id);
            self.acts.push(Act::Copied(envelope));
        } else {
            self.messages()?.deliver(id)?;
            self.held.remove(&id);
            self.acts.push(Act::Delivered(envelope));
        }
        (self.input, self.cache.touched) = (Input::Delivered(id), touched);
        self.look()
    }

    fn lose(&mut self, envelope: Envelope) -> Result<(), End> {
        self.messages()?.lose(envelope.id)?;
        self.held.remove(&envelope.id);
        self.acts.push(Act::Lost(envelope));
        Ok(())
    }

    pub(super) fn lose_where(&mut self, lost: impl Fn(&Envelope) -> bool) -> Result<(), End> {
        if self.system.messages().is_none() {
            return Ok(());
        }
        let pending = self.pending()?;
        pending.iter().filter(|envelope| lost(envelope)).try_for_each(|envelope| self.lose(envelope.clone()))
    }

    /// Returns the messages in flight, and records any new ones as sent.
    pub(super) fn pending(&mut self) -> Result<Rc<[Envelope]>, Fault> {
        if let Some(pending) = &self.cache.pending {
            return Ok(Rc::clone(pending));
        }
        let mut pending =
            self.system.messages().ok_or_else(|| unsupported(Capability::Messages))?.pending()?;
        for envelope in &mut pending {
            if !self.records {
                envelope.text.clear();
            } else if self.seen.insert(envelope.id) {
                self.acts.push(Act::Sent(envelope.clone()));
            }
        }
        Ok(Rc::clone(self.cache.pending.insert(pending.into())))
    }

    /// Whether a message is on a working link between nodes that are up.
    pub(super) fn arrives(&self, Envelope { from, to, .. }: &Envelope) -> bool {
        self.cut.is_empty() && self.down.is_empty()
            || !self.cut.contains(&(*from, *to)) && !self.down.contains(from) && !self.down.contains(to)
    }

    /// Records the messages sent since the last look.
    pub(super) fn notice(&mut self) -> Result<(), Fault> {
        if self.system.messages().is_some() { self.pending().map(drop) } else { Ok(()) }
    }

    /// Returns the unheld messages on working links, oldest first. Messages on other links are dropped
    /// immediately.
    pub(super) fn under_way(&mut self) -> Result<Vec<Envelope>, End> {
        let mut all = self.all_under_way()?;
        all.retain(|envelope| !self.held.contains(&envelope.id));
        Ok(all)
    }

    fn all_under_way(&mut self) -> Result<Vec<Envelope>, End> {
        for _ in 0..SETTLING_MAX {
            let all = self.sweep()?;
            let flush =
                all.iter().find(|envelope| envelope.kind == Kind::Flush && !self.held.contains(&envelope.id));
            match flush.cloned() {
                Some(flush) => self.deliver(flush)?,
                None => return Ok(all),
            }
        }
        Err(wrong(format!("more after {SETTLING_MAX} flushes"), "disks to come to rest"))
    }

    /// Returns the messages on working links.
    fn sweep(&mut self) -> Result<Vec<Envelope>, End> {
        let (stays, goes): (Vec<Envelope>, Vec<Envelope>) =
            self.pending()?.iter().cloned().partition(|envelope| self.arrives(envelope));
        goes.into_iter().try_for_each(|envelope| self.lose(envelope))?;
        for envelope in &stays {
            let place = self.holding.iter().position(|selector| *selector == selector_of(envelope));
            if let Some(place) = place.filter(|_| !self.held.contains(&envelope.id)) {
                self.holding.swap_remove(place);
                self.held.insert(envelope.id);
            }
        }
        Ok(stays)
    }

    pub(super) fn find(&mut self, selector: MessageSelector) -> Result<Envelope, End> {
        let mut under_way = self.all_under_way()?;
        under_way.sort_by_key(|envelope| !self.held.contains(&envelope.id));
        let found = under_way.iter().find(|envelope| selector_of(envelope) == selector);
        found.cloned().ok_or_else(|| {
            let text: Vec<String> =
                under_way.iter().map(|envelope| selector_of(envelope).to_string()).collect();
            let text = if text.is_empty() { "nothing".to_owned() } else { text.join("; ") };
            wrong(format!("{text} under way"), format!("{selector}"))
        })
    }

    // ---- compound steps ----

    /// Delivers the latest matching message, prompting a resend if there is none. The messages it overtakes
    /// are lost.
    fn bring(&mut self, selector: MessageSelector) -> Result<(), End> {
        let is_it = |envelope: &Envelope| selector_of(envelope) == selector;
        if !self.under_way()?.iter().any(is_it) {
            self.beat(selector.from)?;
        }
        let mut all = self.under_way()?;
        all.retain(is_it);
        let latest = all.pop().ok_or_else(|| {
            wrong(format!("{} with nothing of the kind to say", selector.from), selector.to_string())
        })?;
        all.into_iter().try_for_each(|overtaken| self.lose(overtaken))?;
        self.deliver(latest)
    }

    /// Returns the oldest wanted message, unless the wanted messages are only repeating themselves.
    fn next_of(
        &mut self,
        idle_detector: &mut IdleDetector,
        wanted: impl Fn(&Envelope) -> bool,
    ) -> Result<Option<Envelope>, End> {
        let mut messages = self.under_way()?;
        messages.retain(wanted);
        if messages.is_empty() || self.is_idle(idle_detector, &messages)? {
            *idle_detector = IdleDetector::default();
            return Ok(None);
        }
        Ok(messages.into_iter().next())
    }

    fn idle_beats_max(&self) -> usize {
        if self.design.is_textbook() { IDLE_BEATS_MAX } else { BACKOFF_IDLE_BEATS_MAX }
    }

    /// Maximum number of messages in an exchange between two nodes.
    fn exchange_max(&self) -> usize {
        if self.design.is_textbook() { EXCHANGE_MAX } else { SETTLING_MAX }
    }

    fn campaign(&mut self, node: Member, loses: bool) -> Result<(), End> {
        let mut left = SETTLING_MAX;
        for round in 0..if loses { 1 } else { ROUNDS } {
            self.clear_the_way(node, round)?;
            if !self.design.is_textbook() && self.up(node)?.role == Role::Leader {
                break;
            }
            self.expire(node)?;
            let is_wanted =
                |one: &Envelope| one.kind.is_of_election() && (one.from == node || one.to == node);
            self.deliver_all(&mut left, is_wanted, || {
                wrong(format!("more after {SETTLING_MAX} messages of elections"), "an election to end")
            })?;
            if self.up(node)?.role == Role::Leader {
                break;
            }
        }
        let view = self.up(node)?;
        let found = || format!("{node} {} in epoch {}", view.role.word(), view.epoch);
        match (view.role == Role::Leader, loses) {
            (true, false) | (false, true) => Ok(()),
            (false, false) => Err(wrong(found(), "it to lead")),
            (true, true) => Err(wrong(found(), "it not to lead")),
        }
    }

    fn replicate(&mut self, leader: Member, follower: Member, until: Option<&Value>) -> Result<(), End> {
        let (mut idle, mut rested, mut before) = (0, None, None);
        let mut idle_detector = IdleDetector::default();
        for _ in 0..self.exchange_max() {
            let (at, from) = (self.up(follower)?, self.up(leader)?);
            // Only rounds without progress count as idle, since some followers need a beat for every fetch.
            let now = Some((at.clone(), from.clone()));
            if now != before {
                idle = 0;
                before = now;
            }
            if until.is_some_and(|value| at.values().contains(value)) {
                return self.acknowledge(leader, follower);
            }
            let between = self.next_of(&mut idle_detector, |envelope| {
                !matches!(envelope.kind, Kind::Vote | Kind::VoteAnswer)
                    && [(leader, follower), (follower, leader)].contains(&(envelope.from, envelope.to))
            })?;
            if let Some(envelope) = between {
                self.deliver(envelope)?;
                continue;
            }
            // The state is unchanged after a full exchange between the two, so the leader knows it.
            let now = Some((at, from));
            if let Some((at, from)) = now.as_ref().filter(|_| until.is_none() && now == rested)
                && is_same(at, from)
                && (at.committed == from.committed || self.design.has(Quirk::LazyCommit))
            {
                return Ok(());
            }
            if idle == self.idle_beats_max() {
                break;
            }
            idle += 1;
            rested = now;
            self.seek(leader, follower)?;
            self.beat(follower)?;
            self.beat(leader)?;
        }
        let (at, from) = (self.up(follower)?, self.up(leader)?);
        let expected = match until {
            Some(value) => format!("{value} in its log"),
            None => format!("what {leader} has, {}", log_text(&from)),
        };
        Err(wrong(format!("{follower} with {}", log_text(&at)), &expected))
    }

    fn exchange(&mut self, one: Member, other: Member) -> Result<(), End> {
        let is_between =
            |envelope: &Envelope| [(one, other), (other, one)].contains(&(envelope.from, envelope.to));
        let (mut rested, mut idle_detector) = (None, IdleDetector::default());
        for _ in 0..self.exchange_max() {
            if let Some(envelope) = self.next_of(&mut idle_detector, is_between)? {
                self.deliver(envelope)?;
                continue;
            }
            // A node waiting for a held message would only repeat itself.
            let all = self.all_under_way()?;
            let is_held = all.iter().any(|envelope| {
                is_between(envelope)
                    && self.held.contains(&envelope.id)
                    && !self.copies.contains(&envelope.id)
            });
            let now = Some((self.up(one)?, self.up(other)?));
            if is_held || now == rested {
                return Ok(());
            }
            rested = now;
            self.beat(one)?;
            self.beat(other)?;
        }
        Err(wrong(format!("more after {EXCHANGE_MAX} messages"), "the two to come to rest"))
    }

    /// Delivers the follower's position to the leader.
    fn acknowledge(&mut self, leader: Member, follower: Member) -> Result<(), End> {
        let position = MessageSelector { kind: Kind::Position, from: follower, to: leader };
        for _ in 0..IDLE_BEATS_MAX {
            let is_it = |envelope: &Envelope| selector_of(envelope) == position;
            let mut answers: Vec<Envelope> = self.under_way()?.into_iter().filter(is_it).collect();
            if self.design.is_textbook() {
                answers.truncate(1);
            }
            if !answers.is_empty() {
                return answers.into_iter().try_for_each(|envelope| self.deliver(envelope));
            }
            self.beat(follower)?;
        }
        Err(wrong(format!("no word from {follower} of what it holds"), format!("{leader} to be told")))
    }

    fn settle(&mut self) -> Result<(), End> {
        let mut left = SETTLING_MAX;
        let too_many = || wrong(format!("more after {SETTLING_MAX} messages"), "the quorum to come to rest");
        let (mut before, mut idle) = (self.views()?, 0);
        loop {
            self.deliver_all(&mut left, |_| true, too_many)?;
            for node in self.members.clone() {
                if !self.down.contains(&node) {
                    self.beat(node)?;
                }
            }
            self.deliver_all(&mut left, |_| true, too_many)?;
            let after = self.views()?;
            idle = if after == before { idle + 1 } else { 0 };
            let waits = self.design.has(Quirk::SlowCatchUp)
                && idle < BACKOFF_IDLE_BEATS_MAX
                && self.somebody_lags()?;
            if idle > 0 && !waits {
                return Ok(());
            }
            before = after;
        }
    }

    /// Delivers the wanted messages until none are in flight, up to a limit of `left`.
    fn deliver_all(
        &mut self,
        left: &mut usize,
        wanted: impl Fn(&Envelope) -> bool,
        too_many: fn() -> End,
    ) -> Result<(), End> {
        let mut idle_detector = IdleDetector::default();
        while let Some(envelope) = self.next_of(&mut idle_detector, &wanted)? {
            *left = left.checked_sub(1).ok_or_else(too_many)?;
            self.deliver(envelope)?;
        }
        Ok(())
    }

    /// Returns the view of a node that must be up.
    pub(super) fn up(&mut self, node: Member) -> Result<NodeView, End> {
        self.view(node)?.ok_or_else(|| down(node))
    }
}

/// Resolves a quorum node, which can only be referred to by name.
fn named(who: NodeRef) -> Result<Member, End> {
    who.member().ok_or_else(of_clusters)
}

/// The error for a cluster step, which the scenario parser already rejects.
pub(super) fn of_clusters() -> End {
    wrong("a step of clusters", "one of quorums")
}

/// Whether two nodes have the same log, over the range that both still retain.
pub(super) fn is_same(one: &NodeView, other: &NodeView) -> bool {
    let start = one.log_start.max(other.log_start);
    one.log_end() == other.log_end()
        && (start..one.log_end()).all(|offset| entry_at(one, offset) == entry_at(other, offset))
}

pub(super) fn selector_of(envelope: &Envelope) -> MessageSelector {
    MessageSelector { kind: envelope.kind, from: envelope.from, to: envelope.to }
}

pub(super) fn wrong(found: impl Into<String>, expected: impl Into<String>) -> End {
    End::Wrong { found: found.into(), expected: expected.into() }
}

/// The error for a step that needs this node to be up.
pub(super) fn down(node: Member) -> End {
    wrong(format!("{node} down"), "a node that is up")
}
