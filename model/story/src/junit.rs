//! Renders a search as a JUnit test suite, with one test case per property.

use std::time::Duration;

use highwater_search::{PropertyVerdict, Verdict};
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};

use crate::Story;
use crate::explain::Explanation;
use crate::report::{PropertyReport, RunReport};
use crate::text::{self, TextStyle};

/// Builds the suite for one search. An undecided property is an error, with `reason` as its message. A
/// violated property is a failure, and includes the transcript of its story if that is in `stories`.
pub fn suite(run: &RunReport, reason: &str, stories: &[Story]) -> TestSuite {
    let none = Explanation::default();
    suite_explained(run, reason, &stories.iter().map(|story| (story, &none)).collect::<Vec<_>>())
}

/// Like [`suite`], with an explanation of each story.
pub fn suite_explained(run: &RunReport, reason: &str, stories: &[(&Story, &Explanation)]) -> TestSuite {
    let mut suite = TestSuite::new(format!("{} {}", run.model, run.search));
    suite.set_time(Duration::try_from_secs_f64(run.seconds).unwrap_or_default());
    for property in &run.properties {
        let mut case = TestCase::new(&property.name, status(run, property, reason, stories));
        case.set_classname(format!("{}.{}", run.model, run.search));
        suite.add_test_case(case);
    }
    suite
}

fn status(
    run: &RunReport,
    property: &PropertyReport,
    reason: &str,
    stories: &[(&Story, &Explanation)],
) -> TestCaseStatus {
    let (mut status, message) = match property.verdict {
        PropertyVerdict::Holds => return TestCaseStatus::success(),
        PropertyVerdict::Violated => {
            let steps = property.steps.map(|steps| format!(" after {steps} steps")).unwrap_or_default();
            let subject = if property.clause.is_empty() { &property.name } else { &property.clause };
            (TestCaseStatus::non_success(NonSuccessKind::Failure), format!("{subject} is violated{steps}"))
        }
        PropertyVerdict::Unknown if run.verdict == Verdict::Violated => {
            (TestCaseStatus::skipped(), "the search stopped at another violation".to_owned())
        }
        PropertyVerdict::Unknown => (TestCaseStatus::non_success(NonSuccessKind::Error), reason.to_owned()),
    };
    status.set_message(message);
    if let Some((story, explanation)) = stories.iter().find(|(story, _)| story.claim == property.name) {
        status.set_description(text::render_explained(
            story,
            explanation,
            &TextStyle { width: 100, colour: false },
        ));
    }
    status
}
