//! Saves a run's report when a second interrupt ends the process in the middle of a case.

use std::sync::{Arc, Mutex, PoisonError};

use highwater_conformance_suite::report::terminal;
use highwater_conformance_suite::results::{CaseReport, Report};
use highwater_conformance_suite::suite::{Observer, Target};

use super::{Sinks, Watch};
use crate::output::{self, Failure};
use crate::searching;

/// The results so far, and where they go. Whoever takes it writes the report.
struct Unwritten {
    report: Report,
    others: Vec<Report>,
    sinks: Sinks,
}

/// Shows progress, and collects results as they arrive.
pub(super) struct Collector {
    pub(super) watch: Watch,
    unwritten: Arc<Mutex<Option<Unwritten>>>,
}

impl Collector {
    /// `so_far` is the report to write if no case finishes. `others` are other runs for the same HTML page.
    pub(super) fn new(target: &Target, so_far: Report, others: Vec<Report>, sinks: Sinks) -> Self {
        let unwritten = Arc::new(Mutex::new(Some(Unwritten { report: so_far, others, sinks })));
        let shared = Arc::clone(&unwritten);
        searching::before_forced_exit(move || {
            // Never release the lock. The process is about to exit, and the main thread must not exit first.
            let mut unwritten = shared.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(Err(failure)) = unwritten.take().map(Unwritten::write) {
                output::complain(&failure.message);
            }
            std::mem::forget(unwritten);
        });
        Self { watch: Watch::new(target.name.clone()), unwritten }
    }

    /// Calls `write` to report the finished run, unless a second interrupt came first.
    pub(super) fn finish<T>(self, write: impl FnOnce(Sinks, Vec<Report>) -> T) -> T {
        self.watch.finish();
        let mut unwritten = self.unwritten.lock().unwrap_or_else(PoisonError::into_inner);
        let Unwritten { sinks, others, .. } =
            unwritten.take().expect("an interrupt that took it keeps the lock");
        write(sinks, others)
    }

    fn keep(&self, case: &CaseReport) {
        let mut unwritten = self.unwritten.lock().unwrap_or_else(PoisonError::into_inner);
        let mut cases = unwritten.iter_mut().flat_map(|unwritten| &mut unwritten.report.cases);
        if let Some(kept) = cases.find(|kept| kept.id == case.id) {
            kept.clone_from(case);
        }
    }
}

impl Unwritten {
    fn write(self) -> Result<(), Failure> {
        let Report { target, flaw, seed, strict, cases, .. } = self.report;
        let report = Report::of(&target, flaw.as_deref(), seed, strict, cases);
        if !self.sinks.take_stdout() {
            output::print_styled(&format!("\n{}", terminal::render(&report)))?;
        }
        self.sinks.files.write_failure(super::explore::shortest_failure(&report))?;
        self.sinks.files.leave_search_results("the run was interrupted twice")?;
        self.sinks.write(report, self.others)
    }
}

impl Observer for Collector {
    fn played(&self, case: &CaseReport, done: usize, total: usize) {
        self.keep(case);
        self.watch.played(case, done, total);
    }

    fn explored(&self, part: &CaseReport) {
        self.keep(part);
    }

    fn progress(&self, line: &str) {
        self.watch.progress(line);
    }

    fn note(&self, text: &str) {
        self.watch.note(text);
    }

    fn goes_on(&self) -> bool {
        self.watch.goes_on()
    }
}
