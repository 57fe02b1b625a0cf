//! Rebalances and group timers.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use super::context::{CoordinatorContext, Write};
use super::message::{Blob, GroupError, GroupResponse, SyncGroupResponse};
use super::state::{Completing, Group, Initial, Preparing, Stable, State};
use crate::Instant;
use crate::collect::CollectTree;

impl Group {
    /// Handles a member joining, changing or leaving. Starts a rebalance, or completes one that was waiting
    /// only for this member. Returns the write of the group's record if the group is now empty.
    pub(super) fn rebalance(&mut self, context: &mut CoordinatorContext, now: Instant) -> Option<u64> {
        match self.state {
            State::Empty | State::CompletingRebalance(_) | State::Stable(_) => self.prepare(context, now),
            State::PreparingRebalance(_) => self.complete_if_joined(context, now),
            State::Dead { .. } => None,
        }
    }

    /// Begins a rebalance.
    pub(super) fn prepare(&mut self, context: &mut CoordinatorContext, now: Instant) -> Option<u64> {
        if let State::CompletingRebalance(_) = self.state {
            self.take_assignments_back(context, now, GroupError::RebalanceInProgress);
        }
        let is_initial = matches!(self.state, State::Empty);
        let timeout = self.rebalance_timeout();
        let delay = if is_initial { context.config.initial_rebalance_delay } else { timeout };
        let initial = is_initial.then(|| Initial {
            delay,
            remaining: timeout.saturating_sub(delay),
            member_added: false,
        });
        self.enter(
            State::PreparingRebalance(Preparing { deadline: now + delay, initial }),
            context.wall(now),
        );
        self.complete_if_joined(context, now)
    }

    /// Ends the join phase if all members have joined. The initial delay ends only on its timer.
    pub(super) fn complete_if_joined(
        &mut self,
        context: &mut CoordinatorContext,
        now: Instant,
    ) -> Option<u64> {
        match &self.state {
            State::PreparingRebalance(Preparing { initial: None, .. }) if self.all_joined() => {
                self.complete_join(context, now)
            }
            _ => None,
        }
    }

    /// Ends the join phase. The next generation consists of the members that joined and all static members.
    pub(super) fn complete_join(&mut self, context: &mut CoordinatorContext, now: Instant) -> Option<u64> {
        let is_absent =
            |member: &super::state::Member| member.joining.is_none() && member.instance_id.is_none();
        let absent: Vec<String> =
            self.members.iter().filter(|(_, member)| is_absent(member)).map(|(id, _)| id.clone()).collect();
        for id in absent {
            self.remove(context, &id);
        }
        if !self.elect_joined_leader() && !self.members.is_empty() {
            // Only static members remain, and none has joined. Wait until they join or their sessions expire.
            let deadline = now + self.rebalance_timeout().max(LEADERLESS_WAIT_MIN);
            self.state = State::PreparingRebalance(Preparing { deadline, initial: None });
            return None;
        }
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        self.protocol = self.select_protocol();
        self.note_subscriptions();
        if self.members.is_empty() {
            self.enter(State::Empty, context.wall(now));
            self.logged = true;
            let record = self.record(|_, _| Blob::from([]));
            return Some(context.append(now, vec![record], Write::default()));
        }
        let completing = Completing {
            unsynced: self.members.keys().cloned().collect_tree(),
            deadline: Some(now + self.rebalance_timeout()),
            storing: None,
        };
        self.enter(State::CompletingRebalance(completing), context.wall(now));
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            let response = self.joined(&id);
            let Some(member) = self.members.get_mut(&id) else { continue };
            if let Some(token) = member.joining.take() {
                context.reply(token, GroupResponse::Join(response));
            }
            member.heard(now);
            member.is_new = false;
        }
        None
    }

    /// Ensures that the leader is a member that has joined. Returns whether there is such a member.
    fn elect_joined_leader(&mut self) -> bool {
        let has_joined = |id: &String| self.members.get(id).is_some_and(|member| member.joining.is_some());
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        let joined = self.members.iter().find(|(_, member)| member.joining.is_some());
        let joined = joined.map(|(id, _)| id.clone());
        if joined.is_some() {
            self.leader = joined;
            return true;
        }
        false
    }

    /// Clears all assignments and fails pending syncs with `error`.
    pub(super) fn take_assignments_back(
        &mut self,
        context: &mut CoordinatorContext,
        now: Instant,
        error: GroupError,
    ) {
        for member in self.members.values_mut() {
            member.assignment = Blob::from([]);
            if let Some(token) = member.syncing.take() {
                context.reply(token, GroupResponse::Sync(SyncGroupResponse::refused(error)));
                member.heard(now);
            }
        }
    }

    /// Handles the timers that are due.
    pub(super) fn elapse(&mut self, context: &mut CoordinatorContext, now: Instant) {
        let due = |deadline: &Instant| *deadline <= now;
        let pending = self.pending.len();
        self.pending.retain(|_, deadline| !due(deadline));
        if self.pending.len() < pending {
            self.complete_if_joined(context, now);
        }
        let silent: Vec<String> = self
            .members
            .iter()
            .filter(|(_, member)| member.expires.as_ref().is_some_and(due))
            .map(|(id, _)| id.clone())
            .collect();
        for id in silent {
            self.expire(context, now, &id);
        }
        match &mut self.state {
            State::PreparingRebalance(preparing) if due(&preparing.deadline) => {
                match &mut preparing.initial {
                    Some(initial) if initial.member_added && !initial.remaining.is_zero() => {
                        let last = initial.delay;
                        initial.delay = context.config.initial_rebalance_delay.min(initial.remaining);
                        initial.remaining = initial.remaining.saturating_sub(last);
                        initial.member_added = false;
                        preparing.deadline = now + initial.delay;
                    }
                    _ => {
                        self.complete_join(context, now);
                    }
                }
            }
            State::CompletingRebalance(Completing { unsynced, deadline, .. })
            | State::Stable(Stable { unsynced, deadline })
                if deadline.as_ref().is_some_and(due) =>
            {
                *deadline = None;
                let late = core::mem::take(unsynced);
                if !late.is_empty() {
                    late.iter().for_each(|id| self.remove(context, id));
                    self.prepare(context, now);
                }
            }
            _ => {}
        }
    }

    /// Removes a member if its session has expired.
    fn expire(&mut self, context: &mut CoordinatorContext, now: Instant, id: &str) {
        let Some(member) = self.members.get_mut(id) else { return };
        let expires = member.expires.filter(|expires| *expires <= now);
        if expires.is_none() {
            // An earlier timer renewed the session.
            return;
        }
        if !member.is_new && (member.joining.is_some() || member.syncing.is_some()) {
            // The member is waiting for a response. Its session resumes when that is sent.
            member.expires = None;
            return;
        }
        self.remove(context, id);
        self.rebalance(context, now);
    }
}

/// The minimum time a rebalance is postponed when only static members remain and none has joined. Keeps a
/// zero timeout from causing an endless loop.
const LEADERLESS_WAIT_MIN: Duration = Duration::from_secs(1);
