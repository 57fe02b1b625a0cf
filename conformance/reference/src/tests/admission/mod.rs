//! Tests that the traces of the cases are admitted, and that bad traces are refused.

mod agreement;
mod lines;

use highwater_conformance_suite::scenario::Member;
use highwater_model::family::Family;
use highwater_model::kraft::{Kraft, Rules};

use crate::ReferenceQuorum;
use highwater_conformance_suite::admission::*;
use highwater_conformance_suite::case::cases;
use highwater_conformance_suite::model::KraftModel;
use highwater_conformance_suite::play::{Verdict, needs, unjudged};
use highwater_conformance_suite::scenario::Scenario;
use highwater_conformance_suite::targets::{Builder, Capability};

fn trace(scenario: &Scenario, builder: &mut dyn Builder) -> Option<Trace> {
    let played = unjudged::play(scenario, builder, 1);
    let was_played = matches!(played.verdict, Verdict::Pass | Verdict::Fail(_));
    // The model `kraft` has fixed voters and no snapshots.
    let beyond_the_model = [Capability::Live, Capability::VoterChanges, Capability::Snapshots].into();
    (was_played && !scenario.quorum.is_empty() && needs(scenario).is_disjoint(&beyond_the_model)).then(|| {
        Trace {
            quorum: scenario.quorum.clone(),
            pre_vote: scenario.pre_vote == Some(true),
            push: builder.capabilities().contains(&Capability::Push),
            watched: None,
            events: played.events,
        }
    })
}

/// Cases with events that the model lacks and so rejects: a vote for a node that never campaigned, a forged
/// response, or a follower taking a snapshot.
const BEYOND: [&str; 3] = ["KE-12", "KH-08", "KH-17b"];

/// Returns the cases whose traces on a target are not admitted, each with its verdict.
fn not_admitted(builder: &mut dyn Builder) -> Vec<String> {
    let cases = cases().expect("cases that can be read");
    let within = cases.iter().filter(|case| !BEYOND.contains(&case.id));
    let said = within.filter_map(|case| {
        let said = admit(&trace(&case.scenario, builder)?, Rules::default());
        let is_admitted = matches!(said, Admission::Admitted { .. });
        (!is_admitted).then(|| format!("{}: {said}", case.id))
    });
    said.collect()
}

/// Whether any case's trace is refused. Cases that kill `flaw` are tried first.
fn is_refused(flaw: &str, builder: &mut dyn Builder) -> bool {
    let mut cases = cases().expect("cases that can be read");
    cases.retain(|case| !BEYOND.contains(&case.id));
    cases.sort_by_key(|case| !case.scenario.kills.iter().any(|killed| killed == flaw));
    cases.iter().any(|case| {
        let trace = trace(&case.scenario, builder);
        trace.is_some_and(|trace| matches!(admit(&trace, Rules::default()), Admission::Refused { .. }))
    })
}

#[test]
fn what_the_model_does_is_a_behaviour_of_the_model() {
    assert_eq!(not_admitted(&mut KraftModel::default()), Vec::<String>::new());
}

#[test]
fn what_the_reference_does_is_a_behaviour_of_the_model() {
    assert_eq!(not_admitted(&mut ReferenceQuorum::default()), Vec::<String>::new());
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_what_a_flawed_model_does_is_refused() {
    let admitted =
        |flaw: &&str| !is_refused(flaw, &mut KraftModel::with_flaw(flaw).expect("the model has it"));
    let all: Vec<&str> = Kraft::flaws().iter().map(|flaw| flaw.id).filter(admitted).collect();
    // E08 does too little rather than anything wrong. E09 needs a vote that outlives its candidate's machine.
    assert_eq!(all, ["E08", "E09"]);
}

#[cfg(feature = "flaws")]
#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_what_the_flawed_reference_does_is_refused() {
    let ids = highwater_core::quorum::FLAWS.iter().map(|flaw| flaw.id);
    let admitted = |flaw: &&str| !is_refused(flaw, &mut ReferenceQuorum::with_flaw(flaw).expect("it has it"));
    let all: Vec<&str> = ids.filter(admitted).collect();
    // A20: traces do not show flushes. A35, A36 and E08 only do too little. E09: same as for the model. E42
    // needs a forged response, and E46 and E47 need pre-vote.
    assert_eq!(all, ["A20", "A35", "A36", "E08", "E09", "E42", "E46", "E47"]);
}

/// The core of the Figure 8 scenario, played on the reference.
fn figure_8() -> Trace {
    let case = cases().expect("cases that can be read").into_iter().find(|case| case.id == "KH-01");
    trace(&case.expect("the case").scenario, &mut ReferenceQuorum::default()).expect("it is played")
}

#[test]
fn first_event_that_does_not_fit_is_named_with_what_could_have_been() {
    let mut trace = figure_8();
    let at = trace.events.len() / 2;
    let (Seen::Up(partial_state) | Seen::Started(partial_state)) = &mut trace.events[at].seen else {
        panic!("{:?}", trace.events[at]);
    };
    partial_state.high_watermark = Some(6);
    let said = admit(&trace, Rules::default());
    let Admission::Refused { at: found, event, possible } = &said else { panic!("{said}") };
    assert_eq!((*found, event), (at, &trace.events[at]));
    assert!(!possible.is_empty());
    assert!(said.to_string().contains(&format!("event {} is not a step of the model", at + 1)), "{said}");
}

#[test]
fn part_of_what_was_seen_is_admitted_as_well() {
    let mut trace = figure_8();
    for event in &mut trace.events {
        if let Seen::Up(partial_state) | Seen::Started(partial_state) = &mut event.seen {
            partial_state.high_watermark = None;
        }
    }
    let said = admit(&trace, Rules::default());
    assert!(matches!(said, Admission::Admitted { .. }), "{said}");
}

#[test]
fn node_that_nobody_watched_may_have_done_anything() {
    let mut trace = figure_8();
    trace.watched = Some(trace.quorum[..2].to_vec());
    trace.events.retain(|event| event.node != trace.quorum[2]);
    let said = admit(&trace, Rules::default());
    assert!(matches!(said, Admission::Admitted { .. }), "{said}");
}

#[test]
fn event_that_is_missing_is_not_made_up() {
    let mut trace = figure_8();
    trace.events.remove(3);
    let said = admit(&trace, Rules::default());
    assert!(
        matches!(&said, Admission::Incomplete { because, .. } if because.contains("an event is missing")),
        "{said}"
    );
}
