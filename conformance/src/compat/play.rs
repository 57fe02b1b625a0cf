//! Playing one scenario, and telling it as a story or a witness.

use std::collections::BTreeSet;

use highwater_conformance_suite as suite;
use highwater_model::trace::Story;
use suite::play::{Played, Situation};

use super::capability::Capability;
use super::each;
use super::registry::Target;
use super::scenario::Scenario;
use super::step::Step;
use super::system::{AsCurrent, Builder};

/// See [`suite::play::play`].
pub fn play(scenario: &Scenario, builder: &mut dyn Builder, seed: u64) -> Played {
    suite::play::play(&scenario.current(), &mut AsCurrent(builder), seed)
}

/// See [`suite::suite::play_caught`].
pub fn play_caught(
    scenario: &Scenario,
    mut builder: Box<dyn Builder>,
    seed: u64,
) -> (Played, Option<Box<dyn Builder>>) {
    match suite::suite::try_play(|| play(scenario, builder.as_mut(), seed)) {
        Ok(played) => (played, Some(builder)),
        Err(panicked) => (*panicked, None),
    }
}

/// See [`suite::play::needs`].
pub fn needs(scenario: &Scenario) -> BTreeSet<Capability> {
    Capability::among(&suite::play::needs(&scenario.current()))
}

/// The result of an online run, whose steps were chosen while it was played.
#[derive(Debug, Clone)]
pub struct OnlineRun {
    /// What happened, and how it ended.
    pub played: Played,
    /// The steps as they were actually taken. They form a plain scenario in which no step needs skipping.
    pub taken: Vec<Step>,
}

/// See [`suite::play::play_online`].
pub fn play_online(
    head: &Scenario,
    builder: &mut dyn Builder,
    seed: u64,
    next: &mut dyn FnMut(&Situation) -> Option<Step>,
) -> OnlineRun {
    let mut next = |at: &Situation| next(at).map(Into::into);
    let run = suite::play::play_online(&head.current(), &mut AsCurrent(builder), seed, &mut next);
    OnlineRun { taken: each(&run.taken), played: run.played }
}

/// What a story is about.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    /// The case's id.
    pub id: &'a str,
    /// The scenario that was played.
    pub scenario: &'a Scenario,
    /// The target it was played on.
    pub target: &'a Target,
    /// The command that repeats it.
    pub repeat: &'a str,
}

/// See [`suite::results::story::tell`].
pub fn tell(subject: &Subject<'_>, played: &Played) -> Story {
    let (target, scenario) = (subject.target.current(), subject.scenario.current());
    suite::results::story::tell(&target.subject(subject.id, &scenario, subject.repeat), played)
}

/// See [`suite::witness::Witness`].
pub struct Witness {
    /// The number of moments that it passes through.
    pub moments: usize,
    /// The number of states that the search visited.
    pub states: usize,
    inner: suite::witness::Witness,
}

impl Witness {
    /// The number of the model's actions.
    pub fn actions(&self) -> usize {
        self.inner.actions()
    }

    /// The path as a story.
    pub fn story(&self, id: &str, scenario: &Scenario) -> Story {
        self.inner.story(id, &scenario.current())
    }
}

/// See [`suite::witness::needs_witness`].
pub fn needs_witness(scenario: &Scenario) -> bool {
    suite::witness::needs_witness(&scenario.current())
}

/// See [`suite::witness::of`].
pub fn witness(scenario: &Scenario) -> Result<Witness, String> {
    let inner = suite::witness::of(&scenario.current())?;
    Ok(Witness { moments: inner.moments, states: inner.states, inner })
}
