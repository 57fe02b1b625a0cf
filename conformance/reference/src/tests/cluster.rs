//! Scenarios of clusters on the reference.

#[cfg(feature = "flaws")]
#[test]
fn finding_of_the_monitor_has_its_clause_and_the_last_view() {
    use highwater_conformance_suite::play::{Verdict, play};
    let cases = highwater_conformance_suite::case::cases().expect("cases");
    let case = cases.iter().find(|case| case.scenario.kills == ["E20"]).expect("a case");
    let mut flawed = crate::Reference::with_flaw("E20").expect("a flaw");
    let played = play(&case.scenario, &mut flawed, 1);
    let Verdict::Fail(failure) = played.verdict else { panic!("{:?}", played.verdict) };
    assert_eq!(failure.invariant.as_deref(), Some("isr/commit/2"), "{failure}");
    assert_eq!(
        failure.expected,
        "the high watermark not to advance while the ISR is below min.insync.replicas"
    );
    let last = played.scenes.last().and_then(|scene| scene.cluster.as_ref());
    assert!(last.is_some_and(|view| !view.topics.is_empty()));
}
