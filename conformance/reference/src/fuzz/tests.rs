//! Tests that the fuzzers pass the unmodified cores and find their flaws.

use highwater_core::{controller, partition, quorum, zab};

use super::Cores;
use crate::tests::changed;
use highwater_conformance_suite::explore::{PARTS, Plan, run};
use highwater_conformance_suite::results::Verdict;
use highwater_conformance_suite::suite::{Options, Silent};

#[test]
fn cores_pass_and_each_of_their_flaws_is_found() {
    let quorum = || quorum::QUORUM_FLAWS.iter().map(|flaw| flaw.id);
    let flaws = [
        ("quorum", quorum().filter(|id| *id < "F01").collect::<Vec<_>>()),
        // The later flaws are about snapshots and pre-votes, not about who votes.
        ("voters", quorum().filter(|id| ("F01".."F18").contains(id)).collect()),
        ("partition", partition::FLAWS.iter().map(|flaw| flaw.id).collect()),
        ("controller", controller::FLAWS.iter().map(|flaw| flaw.id).collect()),
        ("zab", zab::FLAWS.iter().map(|flaw| flaw.id).collect()),
    ];
    let mut missed = Vec::new();
    for (core, ids) in flaws {
        let finding =
            |cores: Cores, runs| (0..runs).find_map(|seed| cores.fuzz(core, seed).expect(core).err());
        assert_eq!(finding(Cores::default(), 30), None, "{core}");
        missed.extend(ids.into_iter().filter(|id| finding(Cores::with_flaw(id), 2000).is_none()));
    }
    assert_eq!(missed, [""; 0]);
}

#[test]
fn failure_names_its_clause_on_any_number_of_threads_and_other_targets_are_skipped() {
    let parts = PARTS.iter().filter(|part| part.is_named("fuzz-quorum")).copied().collect();
    let plan = changed(Plan::default(), |plan| plan.parts = parts);
    let case = |target, threads| {
        let target = crate::registry().open(target, Some("A06")).expect("a target");
        run(&target, &plan, &Options { threads, ..Options::default() }, &Silent)
            .expect("a run")
            .cases
            .remove(0)
    };
    let (one, three) = (case("reference", 1), case("reference", 3));
    assert!(
        one.violates && (&one.title, &one.failure) == (&three.title, &three.failure),
        "{one:?} {three:?}"
    );
    assert_eq!(one.failure.and_then(|failure| failure.invariant).as_deref(), Some("kraft/vote/2"));
    assert_eq!(case("model", 1).verdict, Verdict::Skip);
}
