//! Compares the unbounded rules with the bounded model, and tests them on runs too large for the model.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use serde_json::json;

use super::*;
use crate::tests::changed;
use highwater_conformance_suite::play::play_online;
use highwater_conformance_suite::random::draw::{Mix, Resolver, draws};

#[cfg(feature = "flaws")]
fn refused_at(admission: &Admission) -> Option<usize> {
    match admission {
        Admission::Refused { at, .. } => Some(*at),
        _ => None,
    }
}

#[cfg(feature = "flaws")]
fn changes_nothing(trace: &Trace, at: usize) -> bool {
    let event = &trace.events[at];
    let previous = trace.events[..at].iter().rfind(|earlier| earlier.node == event.node);
    matches!((previous.map(|earlier| &earlier.seen), &event.seen), (Some(Seen::Up(old) | Seen::Started(old)), Seen::Up(new)) if old == new)
}

/// Checks the trace as one file per watched node, which loses the order between nodes.
fn merged(trace: &Trace) -> stream::Verdict {
    let file = |node: &Member| {
        let header = json!({"highwater-trace": 1, "quorum": trace.quorum, "pre-vote": trace.pre_vote, "watched": [node]});
        let events = trace.events.iter().filter(|event| event.node == *node);
        events.fold(header.to_string(), |text, event| text + "\n" + &json!(event).to_string())
    };
    let files: Vec<String> = trace.watched.as_ref().unwrap_or(&trace.quorum).iter().map(file).collect();
    lines::check(&files).expect("readable files")
}

/// Asserts that a sound trace is admitted, whole or with parts omitted, both in its own order and merged.
fn assert_sound(trace: &Trace) {
    let without = |omit: fn(u64, &mut PartialState)| {
        let mut partial = trace.clone();
        for event in &mut partial.events {
            if let Seen::Up(partial_state) | Seen::Started(partial_state) = &mut event.seen {
                omit(event.number, partial_state);
            }
        }
        partial
    };
    let mut unwatched = Trace { watched: Some(trace.quorum[1..].to_vec()), ..trace.clone() };
    unwatched.events.retain(|event| event.node != trace.quorum[0]);
    let variants = [
        trace.clone(),
        unwatched,
        without(|number, partial_state| {
            partial_state.log = partial_state.log.take().filter(|_| number % 3 != 0)
        }),
        without(|number, partial_state| {
            partial_state.high_watermark = partial_state.high_watermark.filter(|_| number % 3 != 0)
        }),
    ];
    for variant in variants.iter().filter(|variant| !variant.events.is_empty()) {
        let events = || variant.events.iter().map(Event::to_string).collect::<Vec<_>>().join("\n");
        assert_eq!(admit_by_rules(variant).to_string(), "admitted", "\n{}", events());
        assert_eq!(merged(variant).to_string(), "admitted", "\n{}", events());
    }
}

/// Random runs of 1 to 7 voters, with and without pre-vote.
fn random_traces(count: u8) -> impl Iterator<Item = Trace> {
    let (mut runner, mut builder) = (TestRunner::deterministic(), ReferenceQuorum::default());
    (0..count).map(move |number| {
        let (quorum, pre_vote) = ((1..=number % 7 + 1).map(Member).collect(), number % 3 == 0);
        let head =
            changed(Scenario::default(), |head| (head.quorum, head.pre_vote) = (quorum, Some(pre_vote)));
        let strategy = draws(&builder.capabilities(), Mix::of(number.into()));
        let drawn: Vec<_> =
            (0..4).flat_map(|_| strategy.new_tree(&mut runner).expect("draws").current()).collect();
        let mut resolver = Resolver::new(&drawn);
        let played = play_online(&head, &mut builder, 1, &mut |at| resolver.next(at)).played;
        assert_eq!(played.verdict, Verdict::Pass);
        Trace { quorum: head.quorum, pre_vote, events: played.events, ..Trace::default() }
    })
}

#[test]
fn sound_cases_are_admitted_without_the_model() {
    let cases = cases().expect("cases that can be read");
    for case in cases.iter().filter(|case| !BEYOND.contains(&case.id)) {
        trace(&case.scenario, &mut ReferenceQuorum::default()).iter().for_each(assert_sound);
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_sound_random_runs_are_admitted() {
    let events: usize = random_traces(42).inspect(assert_sound).map(|trace| trace.events.len()).sum();
    assert!(events > 1000, "only {events} events");
}

#[cfg(feature = "flaws")]
#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_flawed_runs_that_the_model_refuses_are_refused_without_it() {
    // Try one case per flaw, because the model is slow to refuse a trace.
    let mut tried = std::collections::BTreeSet::new();
    let (mut refused, mut differences) = (0, Vec::new());
    for case in cases().expect("cases that can be read").iter().filter(|case| !BEYOND.contains(&case.id)) {
        for flaw in case.scenario.kills.iter().filter(|flaw| tried.insert((*flaw).clone())) {
            let model =
                KraftModel::with_flaw(flaw).ok().and_then(|mut model| trace(&case.scenario, &mut model));
            let reference =
                ReferenceQuorum::with_flaw(flaw).ok().and_then(|mut it| trace(&case.scenario, &mut it));
            for trace in model.iter().chain(&reference) {
                let (bounded, unbounded) = (admit_by_search(trace, Rules::default()), admit_by_rules(trace));
                let Some(at) = refused_at(&bounded) else { continue };
                // These traces omit votes, so a wrong vote appears as an event that changes nothing. Only the
                // model refuses that.
                if changes_nothing(trace, at) {
                    continue;
                }
                refused += 1;
                if refused_at(&unbounded).is_none_or(|found| found > at) {
                    differences.push(format!("{} with {flaw}: {bounded}, but {unbounded}", case.id));
                }
                // Without the order between nodes, a lost tail may have been fetched again before the commit.
                let needs_order = unbounded.to_string().contains("kraft/safety/8");
                if !needs_order && !matches!(merged(trace), stream::Verdict::Refused { .. }) {
                    differences
                        .push(format!("{} with {flaw}: admitted once merged, but {unbounded}", case.id));
                }
            }
        }
    }
    assert!(refused > 20 && differences.is_empty(), "{refused} refused\n{}", differences.join("\n"));
}
