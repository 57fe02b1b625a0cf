//! What a model declares about itself: bounds, rules, flaws, controls and granularities.

use bytemuck::Pod;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::check::{Spec, Walk};
use crate::trace::Storyboard;

pub(crate) mod ghost_flags;
pub(crate) mod tables;
#[cfg(test)]
pub(crate) mod testing;

/// A model, its parameters and its flaws. Its states are plain bytes, so that they can be sent to other
/// processes and written to disk.
pub trait Family: Spec<State: Pod> + Storyboard {
    /// The name on the command line: `kraft`.
    const NAME: &'static str;
    /// One line for `--help`.
    const SUMMARY: &'static str;
    /// The integer parameters.
    type Bounds: Copy + std::fmt::Debug + PartialEq;
    /// The protocol's rules; `Default` is the correct protocol.
    type Rules: Copy + Default + std::fmt::Debug + PartialEq;
    /// A state as JSON: readable, and enough to start from (`--from`). Lossless.
    type Readable: Serialize + DeserializeOwned;

    /// Creates the model. The bounds have been checked against [`Family::bounds`].
    fn new(bounds: Self::Bounds, rules: Self::Rules) -> Self;
    /// The current bounds.
    fn bounds(&self) -> Self::Bounds;
    /// The same model, with `state` as its only initial state.
    fn starting_from(self, state: Self::State) -> Self;
    /// Checks combinations of bounds, which the table cannot. The message names the flag, the limit and the
    /// nearest valid choice.
    fn admit(_bounds: &Self::Bounds, _rules: &Self::Rules) -> Result<(), String> {
        Ok(())
    }

    /// The table of bounds, in report order.
    fn bound_table() -> &'static [Bound<Self::Bounds>];
    /// The bounds of each scale.
    fn bounds_at(scale: Scale) -> Self::Bounds;
    /// The protocol's rules.
    fn rules() -> &'static [Rule<Self::Rules>];
    /// The known bugs.
    fn flaws() -> &'static [Flaw<Self::Bounds, Self::Rules>];
    /// The changes that must violate nothing.
    fn controls() -> &'static [Control<Self::Bounds, Self::Rules>] {
        &[]
    }
    /// The granularities other than the default, fine one.
    fn grains() -> &'static [Granularity<Self::Bounds>] {
        &[]
    }

    /// The states that the rules allow after `action`, for comparing with `taken`, its outcome under other rules. A model
    /// overrides this if its reductions depend on its rules: a step that is only left out of the search is not forbidden.
    /// The search's own outcome comes first.
    fn outcomes(&self, state: &Self::State, action: Self::Action, _taken: &Self::State) -> Vec<Self::State> {
        outcomes(self, state, action, false)
    }

    /// The same steps, to the same last state, in an order that is easier to follow; `None` to keep the search's.
    fn reordered(&self, _walk: &Walk<Self>) -> Option<Walk<Self>> {
        None
    }

    /// Converts a state to the form used for display and for `--from`.
    fn readable(&self, state: &Self::State) -> Self::Readable;
    /// Converts a readable state back. The error says why the state is impossible.
    fn state_from(&self, readable: &Self::Readable) -> Result<Self::State, String>;
}

/// The state after an action that is enabled or `always_allowed`.
pub(crate) fn outcomes<M: Spec>(
    model: &M,
    state: &M::State,
    action: M::Action,
    always_allowed: bool,
) -> Vec<M::State> {
    let mut enabled = Vec::new();
    model.actions(state, &mut enabled);
    if always_allowed {
        vec![model.next_state(state, action).unwrap_or(*state)]
    } else if enabled.contains(&action) {
        model.next_state(state, action).into_iter().collect()
    } else {
        Vec::new()
    }
}

/// The sizes at which a model is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    /// Small enough for a test to compare with Stateright's own search in seconds, without symmetry.
    Test,
    /// `highwater check` without arguments.
    Default,
    /// `--deep`.
    Deep,
    /// The bounds of the liveness run: the whole graph is kept, without symmetry.
    Liveness,
    /// The base to which each flaw applies its own change of bounds.
    Flaw,
}

/// One integer parameter.
#[derive(Debug, Clone, Copy)]
pub struct Bound<B> {
    /// The flag without its dashes: `nodes`.
    pub name: &'static str,
    /// What it bounds.
    pub summary: &'static str,
    /// The smallest meaningful value.
    pub min: u8,
    /// The largest value that fits the packed state.
    pub max: u8,
    /// The getter.
    pub get: fn(&B) -> u8,
    /// The setter.
    pub set: fn(&mut B, u8),
}

/// One rule of the protocol.
#[derive(Debug, Clone, Copy)]
pub struct Rule<R> {
    /// `commit-gate`: the name for `--without`.
    pub name: &'static str,
    /// The clause in `specs/`.
    pub clause: &'static str,
    /// What the rule requires, in one sentence.
    pub summary: &'static str,
    /// Turns the rule off.
    pub off: fn(&mut R),
}

/// A known bug: a change to the rules.
#[derive(Debug, Clone, Copy)]
pub struct Flaw<B, R> {
    /// `A01`, as in `specs/flaws/A01.md`.
    pub id: &'static str,
    /// `commit-old-epoch`.
    pub name: &'static str,
    /// What goes wrong, in one sentence.
    pub summary: &'static str,
    /// The name of the rule that it breaks.
    pub rule: &'static str,
    /// The change.
    pub change: fn(&mut R),
    /// Adjusts the [`Scale::Flaw`] bounds so that the bug shows.
    pub bounds: fn(&mut B),
    /// The properties that it must violate, each with the length of its shortest counterexample. The first is
    /// shown by default.
    pub breaks: &'static [Break],
    /// Properties that must still hold.
    pub keeps: &'static [&'static str],
    /// Whether this is a trade-off that an operator may choose, rather than a bug.
    pub legal: bool,
    /// The granularity to search at, if not the default.
    pub grain: Option<&'static str>,
    /// Where the bug is reported: `KAFKA-12619`.
    pub source: &'static str,
}

/// A property that a flaw violates.
#[derive(Debug, Clone, Copy)]
pub struct Break {
    /// The property's name. A `leads-to` property is decided by the liveness search.
    pub claim: &'static str,
    /// The length of the shortest counterexample (for a lasso: stem plus loop).
    pub steps: usize,
}

/// A change that must break nothing.
#[derive(Debug, Clone, Copy)]
pub struct Control<B, R> {
    /// `leader-starts-without-high-watermark`.
    pub name: &'static str,
    /// Why one might think that it is a flaw.
    pub summary: &'static str,
    /// The change.
    pub change: fn(&mut R),
    /// Adjusts the [`Scale::Flaw`] bounds.
    pub bounds: fn(&mut B),
}

/// A coarser model of the same protocol.
#[derive(Debug, Clone, Copy)]
pub struct Granularity<B> {
    /// `atomic-fetch`: the name for `--granularity`.
    pub name: &'static str,
    /// What is coarser, and what it can no longer show.
    pub summary: &'static str,
    /// Applies it. The granularity is part of the bounds.
    pub apply: fn(&mut B),
    /// Its own default bounds.
    pub bounds: fn() -> B,
}

/// The error for a name in a readable state that is none of the `known` ones.
#[inline]
pub(crate) fn unknown(what: &str, found: &str, known: &[&str]) -> String {
    format!("unknown {what} `{found}`; expected one of {}", known.join(", "))
}

// The former name.
#[doc(hidden)]
pub use Granularity as Grain;
