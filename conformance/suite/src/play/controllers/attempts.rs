//! Plays a counterexample again if a controller's own timer may have made it miss a step.
//!
//! A correct controller refuses a step in every attempt. A slow one misses steps by chance, and then a pass says nothing.

use crate::play::{Played, SLOW, Verdict};

const ATTEMPTS_MAX: usize = 5;

/// The first step that the controllers could have taken, and did not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Missed {
    /// Its place in the scenario.
    pub(super) place: usize,
    /// The step, and why it was skipped.
    pub(super) text: String,
    /// Whether a correct controller may miss it too, however fast the machine is.
    pub(super) may_be_refusal: bool,
}

/// A pass counts if it missed no step, or if an earlier attempt was refused at the same one.
pub(super) fn confirmed(mut attempt: impl FnMut() -> (Played, Option<Missed>)) -> Played {
    let mut earlier = Vec::new();
    loop {
        let (mut played, missed) = attempt();
        let Some(missed) = missed.filter(|_| played.verdict == Verdict::Pass) else { return played };
        if missed.may_be_refusal && earlier.contains(&missed.place) {
            return played;
        }
        earlier.push(missed.place);
        if earlier.len() == ATTEMPTS_MAX {
            let because = format!(
                "{SLOW}: the controllers timed out before a step in each of {ATTEMPTS_MAX} attempts, at last before {}",
                missed.text
            );
            played.verdict = Verdict::Inconclusive { because };
            return played;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict after attempts that pass and miss these steps. All of them must be made.
    fn after(attempts: &[Option<usize>], may_be_refusal: bool) -> Verdict {
        let mut attempts = attempts.iter();
        let played = confirmed(|| {
            let place = attempts.next().expect("no further attempt");
            let missed = place.map(|place| Missed { place, text: String::new(), may_be_refusal });
            (Played::new(Verdict::Pass, Vec::new()), missed)
        });
        assert_eq!(attempts.next(), None);
        played.verdict
    }

    #[test]
    fn pass_needs_every_step_or_the_same_refusal_twice() {
        assert_eq!(after(&[None], true), Verdict::Pass);
        assert_eq!(after(&[Some(3), None], true), Verdict::Pass);
        assert_eq!(after(&[Some(7), Some(3), Some(7)], true), Verdict::Pass);
    }

    #[test]
    fn steps_that_are_missed_by_chance_give_no_verdict() {
        assert!(after(&[1, 2, 3, 4, 5].map(Some), true).was_too_slow());
        assert!(after(&[Some(2); ATTEMPTS_MAX], false).was_too_slow());
    }
}
