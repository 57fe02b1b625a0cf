//! A report of `check` as JUnit XML: one test suite per search, one test case per property.

use highwater_model::family::{Execution, Report};
use highwater_model::trace::junit;
use quick_junit::{NonSuccessKind, Report as Document, TestCase, TestCaseStatus, TestSuite};

use super::terminal::cut_reason;
use crate::output::Failure;

/// Renders the XML. It reports an error if there are fewer runs than `planned`, and for each property that an
/// incomplete search left undecided.
pub(super) fn render(
    report: &Report,
    executions: &[Option<Execution>],
    planned: usize,
) -> Result<String, Failure> {
    let mut document = Document::new("highwater check");
    for (index, run) in report.runs.iter().enumerate() {
        let reason = run.cut.map_or("the search ended before deciding it", cut_reason);
        // CI servers merge test cases that have the same names.
        let mut run = run.clone();
        if report.runs[..index].iter().any(|first| first.model == run.model && first.search == run.search) {
            run.search.push_str("-2");
        }
        let story = executions[index].as_ref().map(|execution| (&execution.story, &execution.explanation));
        document.add_test_suite(junit::suite_explained(&run, reason, story.as_slice()));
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
