//! Runs the parts that put a target under a workload.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use super::Part;
use super::runner::Runner;
use crate::play::Failure;
use crate::results::{CaseReport, Verdict};
use crate::suite::{Hits, Options};
use crate::targets::Fault;
use crate::targets::workload::{WorkloadObserver, WorkloadReport, WorkloadRequest};

struct Watch<'a> {
    runner: &'a Runner<'a>,
    part: &'a Part,
    hits: Mutex<Hits>,
}

fn failure(clause: &str, found: &str, expected: &str, step: &str) -> Failure {
    let [clause, found, expected, step] = [clause, found, expected, step].map(str::to_owned);
    Failure { line: 0, step, found, expected, invariant: Some(clause) }
}

impl WorkloadObserver for Watch<'_> {
    fn goes_on(&self) -> bool {
        self.runner.goes_on()
    }

    fn progress(&self, line: &str) {
        self.runner.observer.progress(&format!("{}  {line}", self.part.id));
    }

    fn is_known(&self, clause: &str, found: &str) -> bool {
        let Some(pattern) = self.runner.plan.known.matching(&failure(clause, found, "", "")) else {
            return false;
        };
        *self.hits.lock().unwrap_or_else(PoisonError::into_inner).entry(pattern.to_owned()).or_default() += 1;
        true
    }

    fn accepts(&self, clause: &str, found: &str) -> bool {
        self.runner.plan.known.matching(&failure(clause, found, "", "")).is_some()
    }

    fn fails_fast(&self) -> bool {
        self.runner.options.fail_fast
    }

    fn repeat(&self, seed: u64) -> String {
        let Runner { target, plan, options, .. } = *self.runner;
        super::unfinished(target, plan, &Options { seed, ..options.clone() }, self.part, "").repeat
    }
}

impl Runner<'_> {
    pub(super) fn workload(&self, part: &Part) -> Result<CaseReport, String> {
        let (began, watch) = (Instant::now(), Watch { runner: self, part, hits: Mutex::default() });
        let request = WorkloadRequest {
            options: &self.plan.workload,
            seed: self.options.seed,
            at_once: self.threads,
            observer: &watch,
        };
        let result = match self.target.workload {
            Some(run) => run(self.target.flaw.as_deref(), part.about, &request),
            None => self.target.builder()?.workload(part.about, &request),
        };
        let mut case = CaseReport { seconds: began.elapsed().as_secs_f64(), ..self.unfinished(part, "") };
        let WorkloadReport { title, mut notes, inconclusive, failure: found } = match result {
            Ok(report) => report,
            Err(Fault::Unsupported(lacks)) => {
                let because = Some(format!("{} has no {lacks}", self.name));
                return Ok(CaseReport {
                    title: "0 operations".to_owned(),
                    verdict: Verdict::Skip,
                    because,
                    ..case
                });
            }
            Err(fault) => return Ok(CaseReport { because: Some(fault.to_string()), ..case }),
        };
        let hits = watch.hits.lock().unwrap_or_else(PoisonError::into_inner).clone();
        notes.extend(self.plan.known.notes(&hits));
        let expected = self.options.expected.get(part.id);
        case.verdict = match (found, inconclusive) {
            (Some(found), _) => {
                case.failure = Some(failure(&found.clause, &found.found, &found.expected, &found.operations));
                (case.repeat, case.story, case.violates) =
                    (watch.repeat(found.seed), found.story, expected.is_none());
                notes.splice(..0, expected.cloned());
                if case.violates { Verdict::Fail } else { Verdict::Xfail }
            }
            (None, Some(why)) => {
                notes.insert(0, why);
                Verdict::Inconclusive
            }
            (None, None) if hits.is_empty() => Verdict::Pass,
            (None, None) => Verdict::Xfail,
        };
        Ok(CaseReport { title, because: (!notes.is_empty()).then(|| notes.join("\n")), ..case })
    }
}
