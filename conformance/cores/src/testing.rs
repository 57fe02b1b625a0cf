//! Assertions shared by the tests of the core models.

use std::fmt::Debug;

use highwater_model::check::{Outcome, PropertyVerdict, Spec, Verdict};

/// Asserts that a search completed without violations, with this state count and depth.
pub(super) fn assert_holds<M: Spec>(outcome: &Outcome<M>, bounds: impl Debug, unique: u64, depth: u32) {
    let failed = outcome.claims.iter().filter(|property| property.verdict != PropertyVerdict::Holds);
    let failed: Vec<_> = failed.map(|property| property.name).collect();
    assert_eq!((outcome.verdict, failed), (Verdict::Holds, vec![]), "{bounds:?}");
    assert_eq!((outcome.unique, outcome.depth), (unique, depth), "{bounds:?}");
}

/// Returns the counts that must not depend on the number of threads.
pub(super) fn counts<M: Spec>(outcome: &Outcome<M>) -> (u64, u64, u32, u64) {
    (outcome.unique, outcome.generated, outcome.depth, outcome.terminal)
}

/// Helpers for testing flawed cores.
#[cfg(feature = "flaws")]
pub(super) mod flaws {
    use highwater_core::Flaw;
    use highwater_model::check::{Options, Spec, Stop, search};

    /// Returns the rules with flaw `id` applied.
    pub(crate) fn changed<R: Default>(flaws: &[Flaw<R>], id: &str) -> R {
        let mut rules = R::default();
        (flaws.iter().find(|flaw| flaw.id == id).expect("a flaw of the core").change)(&mut rules);
        rules
    }

    /// Returns the number of steps it takes to violate each of these properties.
    pub(crate) fn breaks<M: Spec, const PROPERTIES: usize>(
        model: &M,
        properties: [&'static str; PROPERTIES],
    ) -> [Option<usize>; PROPERTIES] {
        let options = Options { threads: 2, stop: Stop::Decided(&properties), ..Options::default() };
        let outcome = search(model, &options);
        properties.map(|property| {
            let found = outcome.claims.iter().find(|found| found.name == property).expect("a property");
            found.walk.as_ref().map(|walk| walk.steps.len())
        })
    }
}
