use super::*;
use crate::case::cases;
use crate::scenario::parse;

fn of(steps: &str) -> Result<Witness, String> {
    let head = "title: t\nclauses: isr/commit/1\ncluster: n1 n2 n3\ntopic: t on n1 n2 n3 min-isr 2\n\n";
    super::of(&parse(&format!("{head}{steps}\n")).expect("a scenario"))
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_case_that_is_told_of_has_a_witness_or_a_reason() {
    let mut reasons = unwitnessed();
    let mut wrong = Vec::new();
    for case in cases().expect("cases that can be read") {
        if !needs_witness(&case.scenario) {
            continue;
        }
        match (super::of(&case.scenario), reasons.remove(case.id)) {
            (Ok(_), None) | (Err(_), Some(_)) => {}
            (Ok(_), Some(reason)) => {
                wrong.push(format!("{} has a witness, but a reason, too: {reason}", case.id))
            }
            (Err(why), None) => wrong.push(format!("{} {why}", case.id)),
        }
    }
    wrong.extend(reasons.keys().map(|id| format!("{id} is no case that a witness tells of")));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn what_cannot_happen_has_no_witness() {
    // Only a member of the ISR can lead.
    assert!(
        of("stop n2\nexpect t isr n1 n3\nproduce t a\nstop n1\nstop n3\nstart n2\nexpect t leader n2")
            .is_err()
    );
    // An acknowledged record is never lost.
    assert!(of("produce t a\nkill n1\nexpect t leader n2\nexpect t log-end 0 at n2").is_err());
    // Nothing happens unless the case does it.
    assert!(of("expect t isr n1 n2").is_err());
    assert!(of("expect t leader n2").is_err());
    assert!(of("expect t log-end 1").is_err());
}

#[test]
fn walk_goes_where_the_case_goes() {
    let witness = of("produce t a\nkill n1\nexpect t leader n2\nproduce t b\nexpect t reads is a b\nstart n1\nexpect t isr n1 n2 n3")
        .unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(witness.moments, 7);
    let ModelPath::Partition(_, walk) = &witness.way else { panic!("it is about a partition") };
    let last = walk.steps.last().expect("it has steps").1;
    assert_eq!((last.controller.leader, last.controller.isr, last.ghost.acknowledged), (1, 0b111, 0b11));
}

fn of_servers(steps: &str) -> Result<Witness, String> {
    let head = "title: t\nclauses: zab/vote/1\nensemble: n1 n2 n3\n\n";
    super::of(&parse(&format!("{head}{steps}\n")).expect("a scenario"))
}

#[test]
fn what_cannot_happen_to_servers_has_no_witness() {
    // An acknowledged write is never lost.
    assert!(of_servers("create c1 /a x\nkill n3\nexpect leader n2\nexpect /a missing").is_err());
    // A server cannot lead alone, and a leader with followers does not give up.
    assert!(of_servers("kill n1; kill n2\nexpect leader n3").is_err());
    assert!(of_servers("expect leader n2").is_err());
    // A held packet does not arrive.
    assert!(of_servers("hold ack-epoch n1 -> n2\nkill n3\nexpect leader n2").is_err());
}
