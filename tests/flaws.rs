//! Each buggy election candidate fails a case of the suite, either on the model or on three
//! `highwater coordination` processes. The latter mostly wait for sessions to expire, so `.ci/wire-cases`
//! runs them alongside CPU-bound work. The `compaction` module has the log cleaner's flaws.

#[path = "flaws/compaction.rs"]
mod compaction;

use highwater_conformance_reference::ReferenceQuorum;
use highwater_conformance_servers::{Product, StartedEnsemble};
use highwater_conformance_suite::case::cases;
use highwater_conformance_suite::model::ElectionModel;
use highwater_conformance_suite::play::{Verdict, play};

/// The timeout for expectations. A session expires after 4 s.
const WITHIN_SECONDS: u32 = 10;

fn service() -> StartedEnsemble {
    let program = env!("CARGO_BIN_EXE_highwater").into();
    StartedEnsemble::new(Product::Coordination { program }).unwrap_or_else(|fault| panic!("{fault}"))
}

fn played(id: &str, service: &mut StartedEnsemble) -> Verdict {
    let case = cases().expect("cases that can be read").into_iter().find(|case| case.id == id);
    let mut scenario = case.expect("it is there").scenario;
    scenario.within_seconds = Some(WITHIN_SECONDS);
    play(&scenario, service, 1).verdict
}

/// If the model can play a case that names a `zk-election` flaw, the case fails with that flaw.
#[test]
fn flaws_of_the_model_fall_in_the_cases_that_name_them() {
    let mut fallen = Vec::new();
    for case in cases().expect("cases that can be read") {
        for flaw in &case.scenario.kills {
            let Ok(mut model) = ElectionModel::with_flaw(flaw) else { continue };
            match play(&case.scenario, &mut model, 1).verdict {
                Verdict::Fail(_) => fallen.push(case.id),
                Verdict::Skip { .. } => {}
                other => panic!("{} with {flaw}: {other:?}", case.id),
            }
        }
    }
    assert_eq!(fallen, ["ZE-02", "ZE-03", "ZE-03b", "ZE-04", "ZE-04b", "ZE-05", "ZE-10", "ZE-15"]);
}

/// The flaws of voter changes, snapshots and pre-vote. The kill matrix plays every case with each.
#[test]
fn reconfig_flaws_fail_a_case() {
    let cases = cases().expect("cases that can be read");
    for flaw in highwater_core::quorum::QUORUM_FLAWS.iter().filter(|flaw| ("F01".."F29").contains(&flaw.id)) {
        let mut flawed = ReferenceQuorum::with_flaw(flaw.id).expect("the reference has it");
        let mut named = cases.iter().filter(|case| case.scenario.kills.iter().any(|id| id == flaw.id));
        let fails =
            named.any(|case| matches!(play(&case.scenario, &mut flawed, 1).verdict, Verdict::Fail(_)));
        assert!(fails, "{} {}", flaw.id, flaw.name);
    }
}

/// F29 deliberately has no written case, so that it keeps showing what the generated tests find by
/// themselves.
#[test]
fn forgotten_vote_is_found_without_a_case() {
    let run = std::process::Command::new(env!("CARGO_BIN_EXE_highwater"))
        .args(["conformance", "--target", "reference", "--flaw", "F29", "generated-kraft"])
        .output()
        .expect("the command runs");
    let report = String::from_utf8_lossy(&run.stdout);
    assert!(run.status.code() == Some(1) && report.contains("breaks kraft/vote/1"), "{report}");
    assert!(report.contains("are left after shrinking"), "the failure replays: {report}");
}

#[track_caller]
fn falls(flaw: &str, cases: &[&str]) {
    let mut flawed = service().with_flaw(flaw).expect("there is such a flaw");
    for case in cases {
        let verdict = played(case, &mut flawed);
        assert!(matches!(verdict, Verdict::Fail(_)), "{case} with {flaw}: {verdict:?}");
    }
    drop(flawed);
    let mut sound = service();
    for case in cases {
        assert_eq!(played(case, &mut sound), Verdict::Pass, "{case} without it");
    }
}

#[test]
#[ignore = "waits for sessions to end: .ci/wire-cases"]
fn create_that_is_repeated_blindly_leaves_an_offer() {
    falls("D07", &["ZE-11"]);
}

#[test]
#[ignore = "waits for sessions to end: .ci/wire-cases"]
fn candidate_that_is_woken_leads_beside_the_leader() {
    falls("D08", &["ZE-12"]);
}

#[test]
#[ignore = "waits for sessions to end: .ci/wire-cases"]
fn predecessor_that_went_unseen_strands_a_candidate() {
    falls("D10", &["ZE-06"]);
}

#[test]
#[ignore = "waits for sessions to end: .ci/wire-cases"]
fn leader_in_doubt_leads_beside_its_successor() {
    falls("E70", &["ZE-07", "ZE-08", "ZE-09"]);
}

#[test]
#[ignore = "waits for sessions to end: .ci/wire-cases"]
fn leader_in_doubt_loses_its_place() {
    falls("E71", &["ZE-14"]);
}

#[test]
#[ignore = "waits for sessions to end: .ci/wire-cases"]
fn everybody_who_offers_leads() {
    falls("E72", &["ZE-01"]);
}
