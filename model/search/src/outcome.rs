//! What a search found.

use std::time::Duration;

use stateright::Model;

use super::spec::Spec;

/// What a search found.
pub struct Outcome<M: Model> {
    /// The overall verdict.
    pub verdict: Verdict,
    /// What cut the search short. Also `None` if [`Stop`](super::Stop) ended it, which leaves properties
    /// unknown.
    pub cut: Option<Cut>,
    /// If it was cut short: the last level that the latest checkpoint covers.
    pub checkpoint: Option<u32>,
    /// Successors generated, including the initial states.
    pub generated: u64,
    /// Distinct states (orbits, under symmetry).
    pub unique: u64,
    /// Levels, including that of the initial states.
    pub depth: u32,
    /// States without successors.
    pub terminal: u64,
    /// Wall time.
    pub elapsed: Duration,
    /// Peak memory of the visited set, frontier and graph.
    pub memory_bytes_peak: u64,
    /// The probability that any two distinct states shared a fingerprint.
    pub collision_probability: f64,
    /// The verdict on each property that this kind of search decides, `deadlock` last (safety only).
    pub claims: Vec<PropertyOutcome<M>>,
    /// How often each kind of action led to a state, in the order of [`Spec::action_kinds`].
    pub actions: Vec<Fired>,
}

/// The overall verdict of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Every reachable state was visited, and every property holds.
    Holds,
    /// Some property is violated.
    Violated,
    /// Some property is unknown, because the search was cut short or had found what it was asked for. No
    /// violation was found, but that proves nothing.
    Incomplete,
}

/// What cut a search short.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Cut {
    /// [`Options::memory_bytes_max`](super::Options::memory_bytes_max) was reached.
    Memory,
    /// [`Options::time_max`](super::Options::time_max) was reached.
    Time,
    /// [`Options::cancel`](super::Options::cancel) was set.
    Interrupted,
    /// A process of the search was lost, along with the states that it owned.
    PeerLost,
}

impl Cut {
    const ALL: [Self; 4] = [Self::Memory, Self::Time, Self::Interrupted, Self::PeerLost];

    /// The code sent between processes. 0 means no cut.
    pub(crate) fn code(self) -> u64 {
        Self::ALL.iter().position(|cut| *cut == self).map_or(0, |position| position as u64 + 1)
    }

    pub(crate) fn from_code(code: u64) -> Option<Self> {
        Self::ALL.get(usize::try_from(code).ok()?.checked_sub(1)?).copied()
    }
}

/// The result for one property.
pub struct PropertyOutcome<M: Model> {
    /// [`SpecProperty::name`](super::SpecProperty::name), or `deadlock`.
    pub name: &'static str,
    /// [`SpecProperty::clause`](super::SpecProperty::clause).
    pub clause: &'static str,
    /// `always`, `sometimes`, `leads-to` or `deadlock`.
    pub kind: &'static str,
    /// What was found.
    pub verdict: PropertyVerdict,
    /// The shortest path to the violation, or to the witness if [`Options::witness`](super::Options::witness)
    /// names this property. `None` also if there was not enough memory or time to find it.
    pub walk: Option<Walk<M>>,
}

/// The verdict on one property.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ClaimVerdict")]
pub enum PropertyVerdict {
    /// Proven over all reachable states or, for a `sometimes`, witnessed.
    Holds,
    /// Refuted by a counterexample or, for a `sometimes`, by a complete search without a witness.
    Violated,
    /// The search ended before deciding it.
    Unknown,
}

/// A path through a model from an initial state. With `loop_to` it is an infinite lasso.
pub struct Walk<M: Model> {
    /// The initial state.
    pub start: M::State,
    /// Each action and the state that it led to.
    pub steps: Vec<(M::Action, M::State)>,
    /// After the last step, the path loops back to the state with this index (0 is `start`).
    pub loop_to: Option<usize>,
}

/// How often a kind of action fired.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
pub struct Fired {
    /// One of [`Spec::action_kinds`].
    pub name: String,
    /// How often it led to a state, new or known.
    pub fired: u64,
}

impl Fired {
    pub(crate) fn list<M: Spec>(model: &M, fired: &[u64]) -> Vec<Self> {
        let name = |(name, fired): (&&str, &u64)| Self { name: (*name).to_owned(), fired: *fired };
        model.action_kinds().iter().zip(fired).map(name).collect()
    }
}

/// Combines the properties' verdicts. One violation is enough to fail. A search that was cut short, or
/// stopped once the requested properties were decided, proves nothing about the rest.
pub(crate) fn sum<M: Model>(properties: &[PropertyOutcome<M>], cut: Option<Cut>) -> Verdict {
    if properties.iter().any(|property| property.verdict == PropertyVerdict::Violated) {
        Verdict::Violated
    } else if cut.is_some() || properties.iter().any(|property| property.verdict == PropertyVerdict::Unknown)
    {
        Verdict::Incomplete
    } else {
        Verdict::Holds
    }
}
