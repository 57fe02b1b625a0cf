//! Runs the ensemble search on the reference.

use crate::ReferenceEnsemble;
use highwater_conformance_suite::explore::PARTS;
use highwater_conformance_suite::explore::domain::scenario;
use highwater_conformance_suite::explore::domain::{Domain, Extend, Job};
use highwater_conformance_suite::explore::ensemble::*;
use highwater_conformance_suite::play::Verdict;
use highwater_conformance_suite::scenario::parse;
use highwater_conformance_suite::targets::Builder;

fn random_jobs() -> impl Iterator<Item = Job> {
    let heads = Ensembles.heads(&ReferenceEnsemble::default().capabilities()).expect("it has ensembles");
    heads.into_iter().cycle().zip(0..).map(|(head, seed)| Job {
        extend: Extend::Much,
        seed,
        ..Job::of(&head)
    })
}

#[test]
fn random_schedules_pass_and_replay_from_their_text() {
    let mut reference = ReferenceEnsemble::default();
    let heads = Ensembles.heads(&reference.capabilities()).expect("it has ensembles");
    for job in random_jobs().take(heads.len()) {
        let run = Ensembles.run(&job, &mut reference, 1);
        let text = scenario(&job.head, &run.steps).to_string();
        assert_eq!(run.verdict, Verdict::Pass, "{text}");
        let again = Ensembles.run(&Job::of(&parse(&text).expect("it parses")), &mut reference, 1);
        assert_eq!((again.states, again.classes), (run.states, run.classes), "{text}");
    }
}

#[test]
fn generated_tests_reach_most_classes_of_their_model() {
    for (model, percent) in [("zab", 80), ("zk-controller", 100)] {
        let part = PARTS.iter().find(|part| part.model() == Some(model)).expect("a part");
        let set = part.set().expect("it parses");
        let mut missed = set.classes.clone();
        for test in &set.scenarios {
            let run = Ensembles.run(&Job::of(test), &mut ReferenceEnsemble::default(), 1);
            assert_eq!(run.verdict, Verdict::Pass, "{test}");
            missed.retain(|class| !run.classes.contains_key(class));
        }
        assert!(
            !set.classes.is_empty() && missed.len() * 100 <= set.classes.len() * (100 - percent),
            "{missed:#?}"
        );
    }
}

#[cfg(feature = "flaws")]
#[test]
fn flaws_are_caught_at_their_first_wrong_step() {
    for (flaw, clause) in
        [("C14", "zab/sync/8"), ("C19", "coordination/session/3"), ("C20", "coordination/session/5")]
    {
        let mut flawed = ReferenceEnsemble::with_flaw(flaw).expect("a flaw");
        let found =
            random_jobs().take(100).find_map(|job| match Ensembles.run(&job, &mut flawed, 1).verdict {
                Verdict::Fail(failure) => Some(failure.invariant),
                _ => None,
            });
        assert_eq!(found.flatten().as_deref(), Some(clause), "{flaw}");
    }
}
