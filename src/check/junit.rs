//! A report of `check` as JUnit XML: one test suite per search, one test case per property.

use std::time::Duration;

use highwater_model::check::{ClaimVerdict, Verdict};
use highwater_model::family::{PropertyReport, Report, RunReport};
use highwater_model::trace::text::{self, TextStyle};
use quick_junit::{NonSuccessKind, Report as Document, TestCase, TestCaseStatus, TestSuite};

use super::terminal::cut_reason;
use crate::output::Failure;

/// The XML. Fewer runs than were `planned` is an error, as is a property that a search cut short did not decide.
pub(super) fn render(report: &Report, planned: usize) -> Result<String, Failure> {
    let mut document = Document::new("highwater check");
    for run in &report.runs {
        let mut suite = TestSuite::new(format!("{} {}", run.model, run.search));
        suite.set_time(Duration::try_from_secs_f64(run.seconds).unwrap_or_default());
        for property in &run.properties {
            let mut case = TestCase::new(&property.name, status(run, property));
            case.set_classname(format!("{}.{}", run.model, run.search));
            suite.add_test_case(case);
        }
        document.add_test_suite(suite);
    }
    if report.runs.len() < planned {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_message(format!("interrupted after {} of {planned} searches", report.runs.len()));
        let mut suite = TestSuite::new("remaining searches");
        suite.add_test_case(TestCase::new("all searches ran", status));
        document.add_test_suite(suite);
    }
    document.to_string().map_err(|error| Failure::usage(format!("--junit: cannot write the XML: {error}")))
}

fn status(run: &RunReport, property: &PropertyReport) -> TestCaseStatus {
    let (mut status, message) = match property.verdict {
        ClaimVerdict::Holds => return TestCaseStatus::success(),
        ClaimVerdict::Violated => {
            let steps = property.steps.map(|steps| format!(" after {steps} steps")).unwrap_or_default();
            (
                TestCaseStatus::non_success(NonSuccessKind::Failure),
                format!("{} is violated{steps}", property.clause),
            )
        }
        ClaimVerdict::Unknown if run.verdict == Verdict::Violated => {
            (TestCaseStatus::skipped(), "the search stopped at another violation".to_owned())
        }
        ClaimVerdict::Unknown => (
            TestCaseStatus::non_success(NonSuccessKind::Error),
            run.cut.map_or("the search ended before deciding it", cut_reason).to_owned(),
        ),
    };
    status.set_message(message);
    if let Some(story) = run.counterexample.as_ref().filter(|story| story.claim == property.name) {
        status.set_description(text::render(story, &TextStyle { width: 100, colour: false }));
    }
    status
}
