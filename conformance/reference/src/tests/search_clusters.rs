//! Plays search schedules on the reference.

use crate::Reference;
use highwater_conformance_suite::explore::cluster::Clusters;
use highwater_conformance_suite::explore::cluster::steps::{Loss, head};
use highwater_conformance_suite::explore::domain::{Domain, Job};
use highwater_conformance_suite::play::Verdict;
use highwater_conformance_suite::scenario::parse;

#[test]
fn follower_whose_deleted_records_diverge_rejoins() {
    let steps = "cut n1 -> n2; produce t to n1 acks 1 a; stop n1; produce t to n2 acks 1 b\n\
        ask n2 delete-records t before=end -> done; stop n2";
    let scenario = parse(&format!("{}\n{steps}", head(3, 1, 2, 1, Loss::Unclean))).expect("a scenario");
    let run = Clusters.run(&Job::of(&scenario), &mut Reference::default(), 5);
    assert_eq!((run.verdict, run.steps.len()), (Verdict::Pass, 6));
}
