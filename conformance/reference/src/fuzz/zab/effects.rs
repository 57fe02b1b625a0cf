//! Matches the effects of a step against the expected ones. They may come in any order unless a clause
//! depends on it.

use highwater_core::Zxid;
use highwater_core::zab::{self, Effect, Input, Link, Packet, Reason, ServerState};

use super::log::{end_of, single, zxids};
use super::{CheckResult, Role, Run, Stage};

pub(super) struct DueEffect {
    clause: &'static str,
    effect: Effect,
    /// Exactly how far transactions must have been delivered when the effect is emitted.
    delivered: Option<Zxid>,
}

fn link_of(effect: &Effect) -> Option<Link> {
    match effect {
        Effect::Send { link, .. } | Effect::Close { link, .. } => Some(*link),
        _ => None,
    }
}

/// Whether `first`, which is expected before `second`, must also be emitted before it.
fn precedes(first: &Effect, second: &Effect) -> bool {
    use Effect as E;
    match (first, second) {
        (
            E::SaveAccepted { .. }
            | E::SaveCurrent { .. }
            | E::Append(_)
            | E::Truncate { .. }
            | E::Restore { .. },
            _,
        ) => true,
        (E::Notify { .. }, _) | (_, E::Notify { .. }) => false,
        (E::Send { packet: Packet::Commits(_), .. }, E::Send { packet: Packet::Proposals(_), .. }) => false,
        (E::Send { packet: Packet::Proposals(one), .. }, E::Send { packet: Packet::Commits(other), .. })
            if one > other =>
        {
            false
        }
        _ => link_of(first) == link_of(second),
    }
}

/// The run of transactions in an effect, if it has one.
fn run_of(effect: &mut Effect) -> Option<&mut zab::Run> {
    match effect {
        Effect::Append(run)
        | Effect::Send {
            packet: Packet::Proposals(run) | Packet::Commits(run) | Packet::Informs(run) | Packet::Acks(run),
            ..
        } => Some(run),
        _ => None,
    }
}

impl Run<'_> {
    /// Adds an expected effect. Runs are expected one transaction at a time.
    pub(super) fn owe(&mut self, clause: &'static str, effect: Effect) {
        self.owed.push(DueEffect { clause, effect, delivered: None });
    }

    pub(super) fn owe_once_delivered(&mut self, clause: &'static str, effect: Effect, delivered: Zxid) {
        self.owed.push(DueEffect { clause, effect, delivered: Some(delivered) });
    }

    pub(super) fn judge_effects(&mut self, is_time: bool) -> CheckResult {
        for at in 0..self.effects.len() {
            let mut effect = self.effects[at];
            if let Effect::Close { reason, .. } = &mut effect {
                *reason = Reason::Unexpected;
            }
            let Some(run) = run_of(&mut effect).copied() else {
                self.judge_effect(effect, is_time)?;
                continue;
            };
            rule!(end_of(run).is_some(), "zab/broadcast/1", "{effect:?}");
            for zxid in zxids(run) {
                run_of(&mut effect).into_iter().for_each(|run| *run = single(zxid));
                self.judge_effect(effect, is_time)?;
            }
        }
        match self.owed.first() {
            Some(DueEffect { clause, effect, .. }) => Err(format!("{clause}: no {effect:?}")),
            None => Ok(()),
        }
    }

    fn judge_effect(&mut self, effect: Effect, is_time: bool) -> CheckResult {
        if let Effect::Notify { to, .. } = effect
            && let Role::Looking(looking) = &mut self.role
        {
            looking.notified.insert(to, self.now);
        }
        if let Some(place) = self.owed.iter().position(|owed| owed.effect == effect) {
            let DueEffect { clause, delivered, .. } = self.owed.remove(place);
            if let Some(first) = self.owed[..place].iter().find(|owed| precedes(&owed.effect, &effect)) {
                return Err(format!("{}: {effect:?} before {:?}", first.clause, first.effect));
            }
            rule!(
                delivered.is_none_or(|it| it == self.delivered),
                clause,
                "{effect:?} at {}",
                self.delivered
            );
            if let Effect::Restore { through } = effect {
                self.delivered = through;
            }
            return Ok(());
        }
        let (is_allowed, clause) = match (effect, &mut self.role) {
            (Effect::Flush { through, turn }, _) => {
                // The driver runs one flush at a time.
                let is_free = self.flush.replace(Input::Flushed { through, turn }).is_none();
                (is_free && self.log.flushed < through && through <= self.log.last(), "zab/log/1")
            }
            (Effect::Committed { through }, _) => {
                let before = std::mem::replace(&mut self.delivered, through);
                (before <= through && through <= self.committed, "zab/broadcast/4")
            }
            (Effect::Notify { to, notification }, _) => {
                // Repeating its vote in reply to a notification could loop forever.
                let repeats = is_time && notification.state == ServerState::Looking;
                (repeats && notification == self.notification() && to != self.config.me, "zab/vote/6")
            }
            (Effect::Connect { to }, Role::Learning(it)) => (
                it.refused_at.take().is_some() && it.stage == Stage::Connecting && to == it.leader,
                "zab/vote/7",
            ),
            (Effect::Send { link, packet: Packet::Ping { last } }, Role::Leading(it)) => {
                (it.pings(link, self.now) && last == self.log.last(), "zab/broadcast/8")
            }
            // A learner may connect and give up in one step, just as a leader may ping and give up.
            (Effect::Connect { .. }, Role::Looking(_)) => (is_time && !self.owed.is_empty(), "zab/vote/7"),
            (Effect::Send { packet: Packet::Ping { .. }, link }, _) => {
                (self.owed.iter().any(|owed| link_of(&owed.effect) == Some(link)), "zab/broadcast/8")
            }
            (Effect::Close { link, .. }, _) => (!self.open_links().contains(&link), "zab/liveness/1"),
            _ => (false, self.owed.first().map_or("zab/broadcast/8", |owed| owed.clause)),
        };
        let instead = self.owed.first().map(|owed| owed.effect);
        rule!(is_allowed, clause, "{effect:?}, but {instead:?} is due");
        Ok(())
    }

    pub(super) fn open_links(&self) -> Vec<Link> {
        match &self.role {
            Role::Looking(looking) => looking.early.values().map(|early| early.link).collect(),
            Role::Learning(learning) => Vec::from_iter(learning.link),
            Role::Leading(leading) => leading.learners.values().map(|learner| learner.link).collect(),
        }
    }
}
