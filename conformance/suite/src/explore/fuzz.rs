//! Runs the parts that fuzz a target's cores.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use fastrand::Rng;

use super::Part;
use super::runner::Runner;
use crate::play::{Failure, panic_message};
use crate::results::{CaseReport, Verdict};
use crate::targets::Fault;

impl Runner<'_> {
    /// Fuzzes one core on all threads. Reports the lowest-numbered failing run, so the result does not depend
    /// on the threads.
    pub(super) fn fuzz(&self, part: &Part, core: &str, runs: usize) -> Result<CaseReport, String> {
        let (began, first) = (Instant::now(), Rng::with_seed(self.options.seed).u64(..));
        let (next, end) = (AtomicUsize::new(0), AtomicUsize::new(runs));
        let work = || -> Result<Option<(usize, Fault)>, String> {
            let mut builder = self.target.builder()?;
            while self.observer.goes_on() {
                let run = next.fetch_add(1, Relaxed);
                if run >= end.load(Relaxed) {
                    break;
                }
                let result =
                    catch_unwind(AssertUnwindSafe(|| builder.fuzz(core, first.wrapping_add(run as u64))));
                let panicked =
                    |panic: Box<_>| Err(Fault::Violated(format!("a panic: {}", panic_message(&*panic))));
                if let Err(fault) = result.unwrap_or_else(panicked) {
                    end.fetch_min(run, Relaxed);
                    return Ok(Some((run, fault)));
                }
            }
            Ok(None)
        };
        self.observer.progress(&format!("{}  {runs} runs", part.id));
        let ends = std::thread::scope(|scope| {
            let count = self.options.threads.clamp(1, self.target.at_once);
            let threads: Vec<_> = (0..count).map(|_| scope.spawn(work)).collect();
            let joined =
                threads.into_iter().map(|thread| thread.join().map_err(|panic| panic_message(&*panic))?);
            joined.collect::<Result<Vec<_>, String>>()
        })?;
        let mut case = CaseReport { seconds: began.elapsed().as_secs_f64(), ..self.unfinished(part, "") };
        case.title = format!("{runs} runs of random inputs");
        (case.verdict, case.because) = match ends.into_iter().flatten().min_by_key(|(run, _)| *run) {
            Some((run, Fault::Violated(what))) => {
                case.title = format!("run {} of {runs} fails", run + 1);
                let (finding, inputs) = what.split_once('\n').unwrap_or((&what, ""));
                case.failure = Some(failure(finding, inputs));
                let expected = self.options.expected.get(part.id).cloned();
                case.violates = expected.is_none();
                (if case.violates { Verdict::Fail } else { Verdict::Xfail }, expected)
            }
            Some((_, Fault::Unsupported(lacks))) => {
                case.title = "0 runs".to_owned();
                (Verdict::Skip, Some(format!("{} has no {lacks}", self.target.name)))
            }
            Some((_, fault)) => (Verdict::Inconclusive, Some(fault.to_string())),
            None if next.into_inner() < runs => {
                (Verdict::Inconclusive, Some("the run was interrupted".to_owned()))
            }
            None => (Verdict::Pass, None),
        };
        Ok(case)
    }
}

fn failure(finding: &str, inputs: &str) -> Failure {
    let (invariant, found) = match finding.split_once(": ") {
        Some((clause, found)) if clause.contains('/') => (Some(clause.to_owned()), found),
        _ => (None, finding),
    };
    let in_full = found.strip_prefix("found ").and_then(|rest| rest.rsplit_once("; expected "));
    let (found, expected) =
        in_full.unwrap_or((found, if invariant.is_some() { "the clause to hold" } else { "none" }));
    let step = if inputs.is_empty() { "an input" } else { inputs }.to_owned();
    Failure { line: 0, step, found: found.to_owned(), expected: expected.to_owned(), invariant }
}
