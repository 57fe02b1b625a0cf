//! The `raft` model's flaws stand in for bugs in push-based libraries.

use highwater_conformance_suite::explore::{self, Plan};
use highwater_conformance_suite::scenario::ScenarioKind;
use highwater_conformance_suite::suite::{Options, Silent, Target};
use highwater_model::family::Family;
use highwater_model::raft::{Raft, Rules};

use super::raft::RaftModel;

#[test]
fn generated_tests_and_search_kill_the_flaws_of_raft() {
    let mut plan = Plan::default();
    plan.parts.retain(|part| part.about == ScenarioKind::Quorum && part.id != "generated-kraft");
    (plan.shrink_runs, plan.schedules) = (0, Some(500));
    let options = Options { fail_fast: true, ..Options::default() };
    let mut survivors = Vec::new();
    // E18 leaves out the no-op, which only delays commits.
    for flaw in Raft::flaws().iter().filter(|flaw| flaw.id != "E18") {
        let mut rules = Rules::default();
        (flaw.change)(&mut rules);
        let target = Target::new("raft", 2, move || Ok(Box::new(RaftModel(rules))));
        let explored = explore::run(&target, &plan, &options, &Silent).expect("a run");
        if !explored.cases.iter().any(|case| case.violates) {
            survivors.push(flaw.id);
        }
    }
    assert_eq!(survivors, [""; 0]);
}
