//! The `raft` model's flaws stand in for bugs in push-based libraries.

use highwater_conformance_suite::explore::{self, Plan};
use highwater_conformance_suite::play::{Verdict, play};
use highwater_conformance_suite::scenario::{ScenarioKind, parse};
use highwater_conformance_suite::suite::{Options, Silent, Target};
use highwater_model::check;
use highwater_model::family::{Execution, Family, Request, Switch, find};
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

#[test]
fn counterexample_of_raft_fails_as_a_scenario_with_its_flaw_alone() {
    for flaw in Raft::flaws().iter().filter(|flaw| ["E14", "E19", "E51", "E52"].contains(&flaw.id)) {
        let request = Request { switch: Switch::Flaw(flaw.id.to_owned()), ..Request::default() };
        let run = find("raft").unwrap().plan(&request).unwrap()[0].run(&check::Options::default());
        let scenario = parse(&Execution::of_run(&run).unwrap().unwrap().scenario().unwrap()).unwrap();
        let mut rules = Rules::default();
        assert_eq!(play(&scenario, &mut RaftModel(rules), 1).verdict, Verdict::Pass, "{}", flaw.id);
        (flaw.change)(&mut rules);
        assert!(matches!(play(&scenario, &mut RaftModel(rules), 1).verdict, Verdict::Fail(_)), "{}", flaw.id);
    }
}
