//! The stages in which a safety search decides its properties (`check/abstraction/1`).

use super::parameters::SearchParameters;

/// A search with fewer states stays exact, since an abstraction would save it little.
pub(crate) const ABSTRACT_FROM_STATES: u64 = 50_000;

const STAGE: &str = "the stage";
const EARLIER_LEVELS: &str = "the levels of earlier stages";

/// Each stage starts over from the initial states. Without an abstraction there is only the first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Visits the model's own states, at least until it has every witness.
    Exact,
    /// Visits abstract states, until one violates a property.
    Abstract,
    /// Visits the model's own states again, to find that violation or rule it out.
    Confirming,
}

impl Stage {
    fn name(self) -> &'static str {
        match self {
            Self::Exact => "exact",
            Self::Abstract => "abstract",
            Self::Confirming => "confirming",
        }
    }

    /// The parameters of a checkpoint of this stage. Those of a later stage match no search without an abstraction.
    pub(crate) fn parameters(self, search: &SearchParameters, earlier_levels: u32) -> SearchParameters {
        let mut parameters = search.clone();
        if self != Self::Exact {
            parameters.add(STAGE, self.name());
            parameters.add(EARLIER_LEVELS, earlier_levels);
        }
        parameters
    }

    /// The stage of a checkpoint and the levels before it, unless it is the first stage.
    pub(crate) fn of(parameters: &SearchParameters) -> Option<(Self, u32)> {
        let name = parameters.get(STAGE)?;
        let stage = [Self::Abstract, Self::Confirming].into_iter().find(|stage| stage.name() == name)?;
        Some((stage, parameters.get(EARLIER_LEVELS)?.parse().ok()?))
    }
}
