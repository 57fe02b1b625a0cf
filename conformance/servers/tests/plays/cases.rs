//! Runs the suite's cases on a target made of real processes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use highwater_conformance_servers::{Product, Started, StartedEnsemble};
use highwater_conformance_suite::report::terminal;
use highwater_conformance_suite::results::{CaseReport, Outcome};
use highwater_conformance_suite::scenario::ScenarioKind;
use highwater_conformance_suite::selection;
use highwater_conformance_suite::suite::{self, Observer, Options, Target};
use highwater_conformance_suite::targets::{Builder, Fault};

/// Reads `HIGHWATER_SAMPLE=K/N`, which selects every Nth case, starting with the Kth. The default is `1/1`.
fn sample() -> (usize, usize) {
    let text = std::env::var("HIGHWATER_SAMPLE").unwrap_or_else(|_| "1/1".to_owned());
    let parsed = text.split_once('/').and_then(|(k, n)| Some((k.parse().ok()?, n.parse().ok()?)));
    let valid = parsed.filter(|(first, every)| (1..=*every).contains(first));
    valid.unwrap_or_else(|| panic!("HIGHWATER_SAMPLE={text}: expected K/N with K from 1 to N, such as 1/2"))
}

struct Printer;

impl Observer for Printer {
    fn played(&self, case: &CaseReport, done: usize, total: usize) {
        println!("{done} of {total}: {} {}, {:.1} s", case.id, case.verdict.word(), case.seconds);
    }

    fn note(&self, text: &str) {
        println!("{text}");
    }
}

/// Plays the cases about the product's clusters or ensembles: all, a [`sample`], or those that `HIGHWATER_CASES` names. Fails if links cannot
/// be cut, the run does not hold, or it takes longer than `within`.
pub(crate) fn hold(product: &Product, expected_failures: &str, within: Duration) {
    let launch = Arc::new(product.launch().unwrap_or_else(|fault| panic!("{fault}")));
    assert_eq!(launch.obstacle_to_cuts(), None, "links cannot be cut; the script in .ci sees to it");
    let about = if launch.is_ensemble() { ScenarioKind::Ensemble } else { ScenarioKind::Cluster };
    let (name, is_tried) = (launch.name().to_owned(), AtomicBool::new(false));
    let make = move || -> Result<Box<dyn Builder>, Fault> {
        Ok(match (launch.is_ensemble(), is_tried.swap(true, Ordering::Relaxed)) {
            (true, false) => Box::new(StartedEnsemble::launched(launch.clone())?.tried()?),
            (true, true) => Box::new(StartedEnsemble::launched(launch.clone())?),
            (false, false) => Box::new(Started::launched(launch.clone())?.tried()?),
            (false, true) => Box::new(Started::launched(launch.clone())?),
        })
    };
    let target = Target::of_processes(name, move || make().map_err(|fault| fault.to_string()));

    let only = std::env::var("HIGHWATER_CASES").unwrap_or_default();
    let only: Vec<&str> = only.split(',').filter(|id| !id.is_empty()).collect();
    let mut items = suite::all().unwrap_or_else(|error| panic!("{error}"));
    let expected = selection::expected_failures(expected_failures, &items);
    let expected = expected.unwrap_or_else(|error| panic!("the expected failures: {error}"));
    items.retain(|item| item.scenario.about() == about && (only.is_empty() || only.contains(&&*item.id)));
    assert!(only.is_empty() || only.len() == items.len(), "expected the cases {only:?}, found others");
    let (first, every) = if only.is_empty() { sample() } else { (1, 1) };
    println!("sample {first}/{every} of {} cases", items.len());
    let items: Vec<_> = items.into_iter().skip(first - 1).step_by(every).collect();

    let began = Instant::now();
    let report = suite::run(&target, &items, &Options { expected, ..Options::default() }, &Printer);
    let (report, took) = (report.unwrap_or_else(|error| panic!("{error}")), began.elapsed());
    println!("{}in {} s", terminal::render(&report), took.as_secs());
    assert_eq!(report.outcome, Outcome::Holds);
    assert!(took < within, "found {took:?}, expected at most {within:?}");
}
