//! Matches the effects of a step against the expected ones. They may come in any order unless a clause
//! depends on it.

use highwater_conformance_suite::checks::{Mismatch, Observation, Outcome};
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Zxid;
use highwater_core::zab::{self, Effect, Input, Link, Packet, Reason, ServerState};

use super::causes::{Cause, Emission};
use super::log::{end_of, single, zxids};
use super::{CheckResult, Model, Role, Stage};

pub(super) struct ExpectedEffect {
    cause: Cause,
    effect: Effect,
    /// Exactly how far transactions must have been delivered when the effect is emitted.
    delivered: Option<Zxid>,
}

impl ExpectedEffect {
    /// Checks the effect that came in its place.
    fn check(&self, emitted: Option<Effect>, delivered: Zxid) -> CheckResult {
        self.cause.check(&Emission {
            expected: self.effect,
            expected_delivered: self.delivered,
            emitted,
            delivered,
        })
    }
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

impl Model {
    /// Adds an expected effect. Runs are expected one transaction at a time.
    pub(super) fn expect(&mut self, cause: Cause, effect: Effect) {
        self.expected.push(ExpectedEffect { cause, effect, delivered: None });
    }

    pub(super) fn expect_once_delivered(&mut self, cause: Cause, effect: Effect, delivered: Zxid) {
        self.expected.push(ExpectedEffect { cause, effect, delivered: Some(delivered) });
    }

    pub(super) fn check_effects(&mut self, is_time: bool) -> CheckResult {
        for at in 0..self.effects.len() {
            let mut effect = self.effects[at];
            if let Effect::Close { reason, .. } = &mut effect {
                *reason = Reason::Unexpected;
            }
            let Some(run) = run_of(&mut effect).copied() else {
                self.check_effect(effect, is_time)?;
                continue;
            };
            EmittedRun { effect, run }.check()?;
            for zxid in zxids(run) {
                run_of(&mut effect).into_iter().for_each(|run| *run = single(zxid));
                self.check_effect(effect, is_time)?;
            }
        }
        self.expected.first().map_or(Ok(()), |missing| missing.check(None, self.delivered))
    }

    fn check_effect(&mut self, effect: Effect, is_time: bool) -> CheckResult {
        if let Effect::Notify { to, .. } = effect
            && let Role::Looking(looking) = &mut self.role
        {
            looking.notified.insert(to, self.now);
        }
        let Some(place) = self.expected.iter().position(|it| it.effect == effect) else {
            return self.check_optional(effect, is_time);
        };
        // It takes the place of any effect that it must not overtake.
        let first = self.expected[..place].iter().position(|it| precedes(&it.effect, &effect));
        self.expected.remove(first.unwrap_or(place)).check(Some(effect), self.delivered)?;
        if let Effect::Restore { through } = effect {
            self.delivered = through;
        }
        Ok(())
    }

    /// Checks and records an effect that the model does not require.
    fn check_optional(&mut self, effect: Effect, is_time: bool) -> CheckResult {
        Optional { effect, is_time, model: self }.check()?;
        match (effect, &mut self.role) {
            (Effect::Flush { through, turn }, _) => self.flush = Some(Input::Flushed { through, turn }),
            (Effect::Committed { through }, _) => self.delivered = through,
            (Effect::Connect { .. }, Role::Learning(it)) => it.refused_at = None,
            (Effect::Send { link, packet: Packet::Ping { .. } }, Role::Leading(it)) => {
                it.note_ping(link, self.now)
            }
            (
                Effect::Notify { .. }
                | Effect::Close { .. }
                | Effect::Send { packet: Packet::Ping { .. }, .. },
                _,
            )
            | (Effect::Connect { .. }, Role::Looking(_)) => {}
            _ => match self.expected.first() {
                Some(first) => first.check(Some(effect), self.delivered)?,
                None => Surplus(effect).check()?,
            },
        }
        Ok(())
    }

    pub(crate) fn open_links(&self) -> Vec<Link> {
        match &self.role {
            Role::Looking(looking) => looking.early.values().map(|early| early.link).collect(),
            Role::Learning(learning) => Vec::from_iter(learning.link),
            Role::Leading(leading) => leading.learners.values().map(|learner| learner.link).collect(),
        }
    }
}

/// An effect with a run of transactions.
struct EmittedRun {
    effect: Effect,
    run: zab::Run,
}

fn run_is_valid(&EmittedRun { effect, run }: &EmittedRun) -> Outcome {
    ensure!(end_of(run).is_some(), "counters from 1, in order", "{effect:?}");
    Ok(())
}

/// An effect that the model does not require, and the model before it.
struct Optional<'a> {
    effect: Effect,
    /// Whether the step is the passing of time.
    is_time: bool,
    model: &'a Model,
}

fn flushes_what_is_new(&Optional { effect, model, .. }: &Optional<'_>) -> Outcome {
    let Effect::Flush { through, .. } = effect else { return Ok(()) };
    ensure!(
        model.flush.is_none() && model.log.flushed < through && through <= model.log.last(),
        "one flush at a time, of what is logged and not flushed",
        "{effect:?}"
    );
    Ok(())
}

fn delivers_only_commits(&Optional { effect, model, .. }: &Optional<'_>) -> Outcome {
    let Effect::Committed { through } = effect else { return Ok(()) };
    let Model { delivered, committed, .. } = *model;
    ensure!(
        delivered <= through && through <= committed,
        "a zxid from {delivered} to {committed}",
        "{effect:?}"
    );
    Ok(())
}

fn repeats_its_vote_on_a_timer(&Optional { effect, is_time, model }: &Optional<'_>) -> Outcome {
    let Effect::Notify { to, notification } = effect else { return Ok(()) };
    // Repeating its vote in reply to a notification could loop forever.
    let repeats = is_time && notification.state == ServerState::Looking;
    ensure!(
        repeats && notification == model.notification() && to != model.config.me,
        "only its vote again, when a timer expires",
        "{effect:?}"
    );
    Ok(())
}

fn connects_only_to_its_leader(&Optional { effect, is_time, model }: &Optional<'_>) -> Outcome {
    let is_allowed = match (effect, &model.role) {
        (Effect::Connect { to }, Role::Learning(it)) => {
            it.refused_at.is_some() && it.stage == Stage::Connecting && to == it.leader
        }
        // A learner may connect and give up in one step.
        (Effect::Connect { .. }, Role::Looking(_)) => is_time && !model.expected.is_empty(),
        _ => true,
    };
    ensure!(is_allowed, "only a retry of a connection that its leader refused", "{effect:?}");
    Ok(())
}

fn pings_only_its_learners(&Optional { effect, model, .. }: &Optional<'_>) -> Outcome {
    let Effect::Send { link, packet: Packet::Ping { last } } = effect else { return Ok(()) };
    let is_allowed = match &model.role {
        Role::Leading(it) => it.may_ping(link) && last == model.log.last(),
        // A leader may ping and give up in one step.
        _ => model.expected.iter().any(|it| link_of(&it.effect) == Some(link)),
    };
    ensure!(is_allowed, "pings with its last zxid, to learners that it has synchronised", "{effect:?}");
    Ok(())
}

fn keeps_its_links(&Optional { effect, model, .. }: &Optional<'_>) -> Outcome {
    let Effect::Close { link, .. } = effect else { return Ok(()) };
    ensure!(!model.open_links().contains(&link), "the link to stay open", "{effect:?}");
    Ok(())
}

/// An effect that is not of an optional kind, after all expected ones.
struct Surplus(Effect);

fn emits_nothing_else(Surplus(effect): &Surplus) -> Outcome {
    Err(Mismatch::new(format!("{effect:?}"), "no further effect"))
}

checks! {
    EmittedRun: ["zab/broadcast/1" => run_is_valid];
    Optional<'_>: [
        "zab/log/1" => flushes_what_is_new,
        "zab/broadcast/4" => delivers_only_commits,
        "zab/vote/6" => repeats_its_vote_on_a_timer,
        "zab/vote/7" => connects_only_to_its_leader,
        "zab/broadcast/8" => pings_only_its_learners,
        "zab/liveness/1" => keeps_its_links
    ];
    Surplus: ["zab/broadcast/8" => emits_nothing_else];
}
