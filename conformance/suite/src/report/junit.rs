//! Renders a run as JUnit XML, with one test suite per group of cases.
//!
//! | verdict | JUnit |
//! |---|---|
//! | pass | a test case |
//! | fail that violates, xpass | `failure` |
//! | fail that is tolerated, xfail, skip | `skipped`, with the reason |
//! | inconclusive | `error` |

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report as Document, TestCase, TestCaseStatus, TestSuite};

use crate::results::group;
use crate::results::{CaseReport, Report, Verdict};

/// Renders the XML.
///
/// # Errors
/// If it cannot be written.
pub fn render(report: &Report) -> Result<String, String> {
    let mut document = Document::new(format!("highwater conformance {}", report.subject()));
    for cases in report.cases.chunk_by(|one, other| group(&one.id) == group(&other.id)) {
        let mut suite = TestSuite::new(group(&cases[0].id).to_owned());
        suite.add_test_cases(cases.iter().map(test_case));
        document.add_test_suite(suite);
    }
    let xml = document.to_string().map_err(|error| format!("cannot write the JUnit report: {error}"))?;
    Ok(xml.replace(|character| !is_xml(character), "\u{fffd}"))
}

/// Whether `character` matches XML 1.0's `Char` production. Other characters are illegal even when escaped.
fn is_xml(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

fn test_case(case: &CaseReport) -> TestCase {
    let describe = || match &case.failure {
        Some(failure) => failure.to_string(),
        None => case.because.clone().unwrap_or_default(),
    };
    let bad = |kind: NonSuccessKind| {
        let mut status = TestCaseStatus::non_success(kind);
        status.set_type(case.verdict.word()).set_message(describe());
        status.set_description(format!("{}\nrepeat: {}", describe(), case.repeat));
        status
    };
    let skipped = |why: String| {
        let mut status = TestCaseStatus::skipped();
        status.set_type(case.verdict.word()).set_message(why);
        status
    };
    let status = match case.verdict {
        Verdict::Pass => TestCaseStatus::success(),
        Verdict::Fail if !case.violates => skipped(format!("tolerated ({}): {}", case.stake(), describe())),
        Verdict::Fail | Verdict::Xpass => bad(NonSuccessKind::Failure),
        Verdict::Inconclusive => bad(NonSuccessKind::Error),
        Verdict::Xfail => {
            skipped(format!("expected to fail ({}): {}", case.because.as_deref().unwrap_or(""), describe()))
        }
        Verdict::Skip => skipped(describe()),
    };
    let mut test = TestCase::new(format!("{} {}", case.id, case.title), status);
    test.set_classname(case.id.clone());
    test.set_time(Duration::try_from_secs_f64(case.seconds).unwrap_or_default());
    test
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::testing::{case, report};
    use crate::scenario::RequirementLevel;

    #[test]
    fn cases_are_test_cases_in_the_suite_of_their_group() {
        let xml = render(&report(vec![
            case("KE-01", RequirementLevel::Must, Verdict::Pass, false),
            case("KH-01", RequirementLevel::Must, Verdict::Fail, true),
            case("KH-02", RequirementLevel::Varies, Verdict::Fail, false),
            case("KH-03", RequirementLevel::Must, Verdict::Inconclusive, false),
        ]))
        .expect("XML");
        assert!(
            xml.contains("<testsuite name=\"KH\" tests=\"3\" skipped=\"1\" errors=\"1\" failures=\"1\">"),
            "{xml}"
        );
        assert!(xml.contains("name=\"KE-01 The title of &lt;KE-01&gt;\""), "{xml}");
        assert!(xml.contains("repeat: highwater conformance --target t --seed 1 KH-01"), "{xml}");
        assert!(xml.contains("tolerated (varies): line 3: "), "{xml}");
    }
}
