//! The results of a run, which are also its JSON report (`specs/conformance.schema.json`).

pub mod story;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::play;
use crate::scenario::RequirementLevel;
use crate::wording::prefixed;
use highwater_model::trace::Story;

/// How the reason begins for a case that the run ended before.
pub(crate) const NOT_STARTED: &str = "not started";

/// How the reason of a skip begins if an earlier case has cut the run short. That case's id follows.
pub(crate) const NOT_PLAYED: &str = "not played after";

/// The overall result of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// At least one case was played, and everything that was played holds.
    Holds,
    /// Something was inconclusive, or nothing was played. This never counts as a pass.
    Incomplete,
    /// A requirement does not hold, or a case that was expected to fail passed.
    Violated,
}

/// The result of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Everything went as the case specifies.
    Pass,
    /// The case failed. `violates` says whether that counts as a violation.
    Fail,
    /// The target lacks something that the case needs.
    Skip,
    /// The case failed as expected.
    Xfail,
    /// The case passed although it was expected to fail.
    Xpass,
    /// The target itself failed, so there is no result.
    Inconclusive,
}

impl Verdict {
    /// All verdicts, in the order that totals are listed.
    pub const ALL: [Self; 6] =
        [Self::Pass, Self::Fail, Self::Xpass, Self::Xfail, Self::Inconclusive, Self::Skip];

    /// The verdict's name.
    pub fn word(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::Skip => "skip",
            Self::Xfail => "xfail",
            Self::Xpass => "xpass",
            Self::Inconclusive => "inconclusive",
        }
    }
}

/// A run of the suite on one target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Report {
    /// The version of Highwater that produced the report.
    pub version: String,
    /// The target, as given to `--target`.
    pub target: String,
    /// The flaw that was enabled in the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaw: Option<String>,
    /// The seed for all randomness.
    pub seed: u64,
    /// Whether a failed SHOULD counts as a violation.
    pub strict: bool,
    /// The overall result.
    pub outcome: Outcome,
    /// The number of cases with each verdict.
    pub totals: Totals,
    /// The cases, sorted by id.
    pub cases: Vec<CaseReport>,
}

/// The number of cases with each verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Totals {
    /// All cases.
    pub cases: usize,
    /// Passed.
    pub pass: usize,
    /// Failed, whether or not that is a violation.
    pub fail: usize,
    /// Failures that are not violations: a SHOULD without `--strict`, or a choice that varies.
    pub tolerated: usize,
    /// Passed unexpectedly.
    pub xpass: usize,
    /// Failed as expected.
    pub xfail: usize,
    /// Gave no result.
    pub inconclusive: usize,
    /// Not played.
    pub skip: usize,
}

impl Totals {
    /// The number of cases with this verdict.
    pub fn of(&self, verdict: Verdict) -> usize {
        match verdict {
            Verdict::Pass => self.pass,
            Verdict::Fail => self.fail,
            Verdict::Skip => self.skip,
            Verdict::Xfail => self.xfail,
            Verdict::Xpass => self.xpass,
            Verdict::Inconclusive => self.inconclusive,
        }
    }
}

/// The report of one case.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct CaseReport {
    /// Its id, or the name of the scenario's file.
    pub id: String,
    /// What the case demonstrates.
    pub title: String,
    /// The clauses in `specs/` that require it.
    #[serde(default)]
    pub clauses: Vec<String>,
    /// The source of the requirement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The requirement level.
    pub demand: RequirementLevel,
    /// The verdict.
    pub verdict: Verdict,
    /// Whether it makes the run's outcome a violation.
    pub violates: bool,
    /// Why it was skipped, inconclusive or expected to fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// Where it first went wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<play::Failure>,
    /// The command that repeats it.
    pub repeat: String,
    /// How long it took.
    pub seconds: f64,
    /// The scenario's text, which the failure's line number refers to.
    pub scenario: String,
    /// The steps that led to the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub story: Option<Story>,
    /// The observed events of a quorum's nodes, for [`admission`](crate::admission). Not serialized.
    #[serde(skip)]
    pub events: Vec<crate::admission::Event>,
}

impl Report {
    /// Builds a report from these cases, deriving the totals and outcome.
    pub fn of(target: &str, flaw: Option<&str>, seed: u64, strict: bool, cases: Vec<CaseReport>) -> Self {
        let count = |verdict| cases.iter().filter(|case| case.verdict == verdict).count();
        let totals = Totals {
            cases: cases.len(),
            pass: count(Verdict::Pass),
            fail: count(Verdict::Fail),
            tolerated: cases.iter().filter(|case| case.verdict == Verdict::Fail && !case.violates).count(),
            xpass: count(Verdict::Xpass),
            xfail: count(Verdict::Xfail),
            inconclusive: count(Verdict::Inconclusive),
            skip: count(Verdict::Skip),
        };
        let outcome = if cases.iter().any(|case| case.violates) {
            Outcome::Violated
        } else if totals.inconclusive > 0 || totals.skip == totals.cases {
            Outcome::Incomplete
        } else {
            Outcome::Holds
        };
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            target: target.to_owned(),
            flaw: flaw.map(str::to_owned),
            seed,
            strict,
            outcome,
            totals,
            cases,
        }
    }

    /// The target and its enabled flaw, such as `reference with A01`.
    pub fn subject(&self) -> String {
        format!("{}{}", self.target, prefixed(" with ", &self.flaw))
    }

    /// Serializes the report as JSON.
    pub fn json(&self) -> String {
        let text =
            serde_json::to_string_pretty(self).unwrap_or_else(|error| format!("{{\"error\": \"{error}\"}}"));
        format!("{text}\n")
    }

    /// Parses the output of [`Report::json`].
    ///
    /// # Errors
    /// What is invalid, and where.
    pub fn from_json(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|error| format!("is not a conformance report: {error}"))
    }
}

impl CaseReport {
    /// Creates a case for generated tests, a search or random schedules that gave no verdict.
    pub fn inconclusive(id: &str, title: &str, because: &str, repeat: String) -> Self {
        Self {
            id: id.to_owned(),
            title: title.to_owned(),
            clauses: Vec::new(),
            source: None,
            demand: RequirementLevel::Must,
            verdict: Verdict::Inconclusive,
            violates: false,
            because: Some(because.to_owned()),
            failure: None,
            repeat,
            seconds: 0.0,
            scenario: String::new(),
            story: None,
            events: Vec::new(),
        }
    }

    /// Whether it represents generated tests, a search or random schedules rather than a written case.
    pub(crate) fn is_explored(&self) -> bool {
        matches!(group(&self.id), "generated" | "search" | "workload" | "fuzz" | "random")
    }

    /// The label shown beside its verdict if the case is not a MUST, and otherwise empty.
    pub fn stake(&self) -> &'static str {
        match self.demand {
            RequirementLevel::Must => "",
            RequirementLevel::Should => "should",
            RequirementLevel::Varies => "varies",
        }
    }
}

/// Returns the group of an id: the part before its number.
pub fn group(id: &str) -> &str {
    if id.starts_with("generated-") {
        return "generated";
    }
    id.rsplit_once('-').map_or(id, |(group, _)| group)
}

/// Quotes a word for the shell.
pub fn quoted(word: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./:,=@+%".contains(&byte);
    if !word.is_empty() && word.bytes().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

#[cfg(test)]
pub(crate) mod testing {
    //! Reports for tests.

    use super::*;

    /// Builds a case with this id and verdict.
    pub(crate) fn case(id: &str, demand: RequirementLevel, verdict: Verdict, violates: bool) -> CaseReport {
        let repeat = format!("highwater conformance --target t --seed 1 {id}");
        CaseReport {
            clauses: vec!["kraft/commit/1".to_owned()],
            demand,
            verdict,
            violates,
            because: (verdict == Verdict::Skip).then(|| "t has no messages".to_owned()),
            failure: matches!(verdict, Verdict::Fail | Verdict::Xfail).then(|| play::Failure {
                line: 3,
                step: "expect n1 log lacks x".to_owned(),
                found: "n1 with <x>".to_owned(),
                expected: "that its log lacks x".to_owned(),
                invariant: Some("kraft/safety/5".to_owned()),
            }),
            seconds: 0.25,
            scenario: "title: t & u\nquorum: n1\n".to_owned(),
            ..CaseReport::inconclusive(id, &format!("The title of <{id}>"), "", repeat)
        }
    }

    /// Builds a report from these cases.
    pub(crate) fn report(cases: Vec<CaseReport>) -> Report {
        Report::of("t", None, 1, false, cases)
    }
}

#[cfg(test)]
mod tests {
    use super::testing::{case, report};
    use super::*;

    #[test]
    fn run_in_which_nothing_was_played_is_incomplete() {
        assert_eq!(report(Vec::new()).outcome, Outcome::Incomplete);
        let skipped = case("KH-01", RequirementLevel::Must, Verdict::Skip, false);
        assert_eq!(report(vec![skipped.clone(), skipped.clone()]).outcome, Outcome::Incomplete);
        let passed = case("KH-02", RequirementLevel::Must, Verdict::Pass, false);
        assert_eq!(report(vec![skipped, passed]).outcome, Outcome::Holds);
    }

    #[test]
    fn violation_counts_more_than_what_could_not_be_reported() {
        let unknown = case("KH-01", RequirementLevel::Must, Verdict::Inconclusive, false);
        let failed = case("KH-02", RequirementLevel::Must, Verdict::Fail, true);
        let passed = case("KH-03", RequirementLevel::Must, Verdict::Pass, false);
        assert_eq!(report(vec![unknown.clone(), passed.clone()]).outcome, Outcome::Incomplete);
        assert_eq!(report(vec![unknown, failed, passed]).outcome, Outcome::Violated);
    }

    #[test]
    fn report_reads_as_it_is_written() {
        let written = report(vec![case("KH-01", RequirementLevel::Should, Verdict::Fail, false)]);
        assert_eq!(Report::from_json(&written.json()).expect("a report"), written);
        assert!(Report::from_json("{}").expect_err("no report").contains("is not a conformance report"));
    }

    #[test]
    fn words_are_quoted_where_a_shell_would_read_more() {
        assert_eq!(quoted("kafka:127.0.0.1:9092"), "kafka:127.0.0.1:9092");
        assert_eq!(quoted("exec:./a b'c"), "'exec:./a b'\\''c'");
    }
}
