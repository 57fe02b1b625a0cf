//! Cuts a run short on processes that keep case after case waiting for its deadline.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use super::timing::has_deadline;
use crate::play::{Played, Verdict};
use crate::results::CaseReport;

/// The run ends once so many cases have violated it by a wait in vain.
pub(super) const WAITS_IN_VAIN_MAX: usize = 10;

/// No more scenarios are played if so many got no system, and none got one.
pub(super) const WITHOUT_SYSTEM_MAX: usize = 3;

/// Counts the cases of a run that had to wait.
#[derive(Default)]
pub(super) struct Waits {
    in_vain: AtomicUsize,
    without_system: AtomicUsize,
    has_had_system: AtomicBool,
}

impl Waits {
    pub(super) fn count(&self, played: &Played, case: &CaseReport) {
        let is_in_vain = case.violates && case.failure.as_ref().is_some_and(has_deadline);
        self.in_vain.fetch_add(is_in_vain.into(), Relaxed);
        self.without_system.fetch_add(has_no_system(played).into(), Relaxed);
        self.has_had_system.fetch_or(!played.scenes.is_empty(), Relaxed);
    }

    pub(super) fn has_been_in_vain(&self) -> bool {
        self.in_vain.load(Relaxed) > 0
    }

    /// Why the rest of the run is skipped.
    pub(super) fn too_many(&self) -> Option<String> {
        let advice = "to play the others, name them, or list these in --expected-failures";
        (self.in_vain.load(Relaxed) >= WAITS_IN_VAIN_MAX)
            .then(|| format!("{WAITS_IN_VAIN_MAX} cases have waited in vain; {advice}"))
    }

    pub(super) fn never_has_system(&self) -> bool {
        self.without_system.load(Relaxed) >= WITHOUT_SYSTEM_MAX && !self.has_had_system.load(Relaxed)
    }
}

pub(super) fn has_no_system(played: &Played) -> bool {
    matches!(played.verdict, Verdict::Inconclusive { .. }) && played.scenes.is_empty()
}
