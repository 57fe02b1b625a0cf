//! An abstraction changes a search's counts, but no verdict and no path.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use stateright::Model;

use super::shared::{every_level, resuming, scratch, shared};
use super::transcript;
use crate::{Abstraction, Observer, Options, Progress, Saved, Spec, SpecProperty, Verdict, search};

/// Counts its steps up to `LAST`, and records a choice of two in each of the first fifteen.
struct Choices {
    abstraction: Abstraction<Self>,
    witness: u32,
    forbidden: u32,
    may_end: bool,
}

const LAST: u32 = 18;
const CORRECT: Choices =
    Choices { abstraction: |_, state| state[1] = 0, witness: 3, forbidden: 99, may_end: true };

impl Model for Choices {
    type State = [u32; 2];
    type Action = u32;

    fn init_states(&self) -> Vec<[u32; 2]> {
        vec![[0, 0]]
    }

    fn actions(&self, &[steps, _]: &[u32; 2], actions: &mut Vec<u32>) {
        actions.extend(0..u32::from(steps < 15) + u32::from(steps < LAST));
    }

    fn next_state(&self, &[steps, choices]: &[u32; 2], choice: u32) -> Option<[u32; 2]> {
        Some([steps + 1, if steps < 15 { 2 * choices + choice } else { choices % 4 }])
    }
}

impl Spec for Choices {
    fn action_kinds(&self) -> &'static [&'static str] {
        &["choose"]
    }

    fn kind_of(&self, _: &u32) -> usize {
        0
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        vec![
            SpecProperty::always("allowed", "test/1", "", |model: &Self, state: &[u32; 2]| {
                state[0] != model.forbidden
            }),
            SpecProperty::sometimes("reached", "test/2", "", |model: &Self, state: &[u32; 2]| {
                state[0] == model.witness
            }),
        ]
    }

    fn abstraction(&self) -> Option<Abstraction<Self>> {
        Some(self.abstraction)
    }

    fn may_end(&self, _: &[u32; 2]) -> bool {
        self.may_end
    }
}

/// Allows abstractions, and cancels the search after the checkpoint of a level.
#[derive(Default)]
struct Abstracting {
    level: u32,
    cancel: AtomicBool,
}

impl Abstracting {
    fn options(&self) -> Options<'_> {
        Options { observer: Some(self), cancel: Some(&self.cancel), ..Options::default() }
    }
}

impl Observer for Abstracting {
    fn progress(&self, _: &Progress) {}

    fn checkpoint(&self, saved: Result<Saved, &str>) {
        self.cancel.fetch_or(saved.expect("a checkpoint").level == self.level, Relaxed);
    }

    fn abstracts(&self) -> bool {
        true
    }
}

#[test]
fn invariants_are_proved_on_abstract_states() {
    let outcome = search(&CORRECT, &Abstracting::default().options());
    assert_eq!((outcome.verdict, outcome.unique), (Verdict::Holds, u64::from(LAST) + 1));
}

#[test]
fn violations_and_witnesses_come_from_the_model_itself() {
    for (model, verdict) in [
        (Choices { forbidden: LAST, ..CORRECT }, Verdict::Violated),
        (Choices { may_end: false, ..CORRECT }, Verdict::Violated),
        (Choices { abstraction: |_, state| state[0] = 99, ..CORRECT }, Verdict::Holds),
        (Choices { abstraction: |_, state| state[0] = 50, witness: 50, ..CORRECT }, Verdict::Violated),
    ] {
        let outcome = search(&model, &Abstracting::default().options());
        assert_eq!(outcome.verdict, verdict);
        assert_eq!(transcript(&outcome), transcript(&search(&model, &Options::default())));
    }
}

#[test]
fn every_stage_resumes_in_other_processes() {
    // The first stage has 16 levels, and the second at most 19.
    for (forbidden, level) in [(99, 16), (99, 20), (LAST, 34), (LAST, 40)] {
        let (model, directory) = (Choices { forbidden, ..CORRECT }, scratch());
        let (stopping, going) = (Abstracting { level, ..Abstracting::default() }, Abstracting::default());
        let stopped = shared(&model, 1, &stopping.options(), Some(every_level(directory.path())));
        let stopped = stopped[0].as_ref().expect("a search");
        assert_eq!((stopped.verdict, stopped.checkpoint), (Verdict::Incomplete, Some(level)));
        if level > 16 {
            let exact = shared(&model, 1, &Options::default(), resuming(directory.path()));
            assert!(exact[0].as_ref().is_err_and(|error| error.contains("the stage is")));
        }
        let whole = transcript(&search(&model, &going.options()));
        for resumed in shared(&model, 2, &going.options(), resuming(directory.path())) {
            assert_eq!(transcript(&resumed.expect("a search")), whole, "level {level}");
        }
    }
}
