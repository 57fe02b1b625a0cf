//! A report of `check` as JUnit XML: one test suite per search, one test case per property.

use highwater_model::family::{Execution, Report};
use highwater_model::trace::junit;
use quick_junit::{NonSuccessKind, Property, Report as Document, TestCase, TestCaseStatus, TestSuite};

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
        let earlier = report.runs[..index]
            .iter()
            .filter(|other| other.model == run.model && other.search == run.search)
            .count();
        if earlier > 0 {
            run.search = format!("{}-{}", run.search, earlier + 1);
        }
        let story = executions[index].as_ref().map(|execution| (&execution.story, &execution.explanation));
        let mut suite = junit::suite_explained(&run, reason, story.as_slice());
        suite.add_property(Property::new("granularity", &run.grain));
        suite.add_properties(run.bounds.iter().map(|(name, value)| Property::new(name, value.to_string())));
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
