//! Runs the suite's cases on a target made of real processes.

use std::time::{Duration, Instant};

use highwater_conformance_suite::case::cases;
use highwater_conformance_suite::play::{Verdict, play};
use highwater_conformance_suite::scenario::{RequirementLevel, ScenarioKind};
use highwater_conformance_suite::selection;
use highwater_conformance_suite::suite;
use highwater_conformance_suite::targets::Builder;

/// Reads `HIGHWATER_SAMPLE=K/N`, which selects every Nth case, starting with the Kth. The default is `1/1`.
fn sample() -> (usize, usize) {
    let text = std::env::var("HIGHWATER_SAMPLE").unwrap_or_else(|_| "1/1".to_owned());
    let parsed = text.split_once('/').and_then(|(k, n)| Some((k.parse().ok()?, n.parse().ok()?)));
    let valid = parsed.filter(|(first, every)| (1..=*every).contains(first));
    valid.unwrap_or_else(|| panic!("HIGHWATER_SAMPLE={text}: expected K/N with K from 1 to N, such as 1/2"))
}

/// Plays the cases about clusters or about ensembles: all, a [`sample`], or those that `HIGHWATER_CASES` names. Fails if a MUST case fails or passes
/// unexpectedly, a case is inconclusive, or the run takes longer than `within`.
pub(crate) fn hold(
    builder: &mut dyn Builder,
    about: ScenarioKind,
    expected_failures: &str,
    within: Duration,
) {
    let only = std::env::var("HIGHWATER_CASES").unwrap_or_default();
    let only: Vec<&str> = only.split(',').filter(|id| !id.is_empty()).collect();
    let items = suite::all().unwrap_or_else(|error| panic!("{error}"));
    let expected = selection::expected_failures(expected_failures, &items);
    let expected = expected.unwrap_or_else(|error| panic!("the expected failures: {error}"));
    let began = Instant::now();
    let (mut passed, mut skipped, mut failed) = (0, 0, Vec::new());
    let mut selected = cases().unwrap_or_else(|(id, error)| panic!("{id}: {error}"));
    selected.retain(|case| case.scenario.about() == about && (only.is_empty() || only.contains(&case.id)));
    let (first, every) = if only.is_empty() { sample() } else { (1, 1) };
    println!("sample {first}/{every} of {} cases", selected.len());
    for case in selected.iter().skip(first - 1).step_by(every) {
        let start = Instant::now();
        let played = play(&case.scenario, builder, 1);
        let took = start.elapsed().as_secs_f64();
        match played.verdict {
            Verdict::Pass if expected.contains_key(case.id) => {
                println!("{} PASSED, {took:.1} s", case.id);
                failed.push(format!("{}: it passes, though it is expected to fail; take it out", case.id));
            }
            Verdict::Pass => {
                passed += 1;
                println!("{} passed, {took:.1} s", case.id);
            }
            Verdict::Skip { because } => {
                skipped += 1;
                println!("{} SKIPPED: {because}", case.id);
            }
            Verdict::Fail(failure) if case.scenario.demand != RequirementLevel::Must => {
                println!("{} differs, {took:.1} s: {failure}", case.id);
            }
            Verdict::Fail(failure) if expected.contains_key(case.id) => {
                passed += 1;
                println!("{} fails as expected, {took:.1} s: {failure}", case.id);
            }
            Verdict::Fail(failure) => {
                println!("{} FAILED, {took:.1} s: {failure}", case.id);
                for scene in &played.scenes {
                    println!("  {}: {:?}", scene.step, scene.acts);
                }
                failed.push(format!("{}: {failure}", case.id));
            }
            Verdict::Inconclusive { because } => {
                println!("{} INCONCLUSIVE, {took:.1} s: {because}", case.id);
                failed.push(format!("{}: {because}", case.id));
            }
        }
    }
    let took = began.elapsed();
    println!(
        "{}: {passed} passed, {skipped} skipped, {} failed, in {} s",
        builder.name(),
        failed.len(),
        took.as_secs()
    );
    assert!(failed.is_empty(), "{} of {}:\n{}", failed.len(), builder.name(), failed.join("\n"));
    assert!(only.len() == passed + skipped || only.is_empty(), "expected the cases {only:?}, found others");
    assert!(passed > 0, "no case was played");
    assert!(took < within, "found {took:?}, expected at most {within:?}");
}
