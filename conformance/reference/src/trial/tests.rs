//! Tests that trials find flaws that no short schedule exposes by itself.

use crate::Reference;
use highwater_conformance_suite::explore::domain::{Extend, Job, scenario};
use highwater_conformance_suite::explore::domain_of;
use highwater_conformance_suite::play::{Verdict, play};
use highwater_conformance_suite::scenario::ScenarioKind;
use highwater_conformance_suite::targets::Builder;

#[test]
fn trials_find_stale_answers_and_a_counter_overflow_and_replay() {
    for (flaw, about, clause) in [
        ("E06", ScenarioKind::Quorum, "kraft/fetch/4"),
        ("B15", ScenarioKind::Cluster, "isr/truncate/2"),
        ("C30", ScenarioKind::Ensemble, "zab/broadcast/"),
    ] {
        let (mut flawed, domain) = (Reference::with_flaw(flaw).expect("a flaw"), domain_of(about));
        let head = &domain.heads(&flawed.capabilities()).expect("heads")[0];
        let mut runs = (0..200)
            .map(|seed| domain.run(&Job { extend: Extend::Much, seed, ..Job::of(head) }, &mut flawed, 1));
        let found = scenario(head, &runs.find(|run| run.verdict != Verdict::Pass).expect(flaw).steps);
        let Verdict::Fail(failure) = play(&found, &mut flawed, 1).verdict else { panic!("{found}") };
        assert!(failure.invariant.as_ref().is_some_and(|it| it.starts_with(clause)), "{flaw}: {failure}");
        assert_eq!(play(&found, &mut Reference::default(), 1).verdict, Verdict::Pass, "{flaw}");
    }
}
