//! What a search found, as text, JSON, JUnit and pictures.

use std::fmt::{self, Display};
use std::path::PathBuf;
use std::process::ExitCode;
use std::{fs, io};

use highwater_search::{Cut, PropertyVerdict, Verdict};
use highwater_story::explain::Explanation;
use highwater_story::layout::Frame;
use highwater_story::report::RunReport;
use highwater_story::text::{self, TextStyle};
use highwater_story::words::clean;
use highwater_story::{Story, html, junit, svg};
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use serde::Serialize;

/// The limit that stopped a search early.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Limit {
    /// [`Builder::target_state_count`](crate::Builder::target_state_count).
    States,
    /// [`Builder::target_max_depth`](crate::Builder::target_max_depth).
    Depth,
    /// [`Builder::timeout`](crate::Builder::timeout).
    Time,
    /// [`Builder::memory_limit`](crate::Builder::memory_limit), or 2^32 unique states.
    Memory,
    /// [`Running::stop`](crate::Running::stop).
    Stopped,
}

impl Limit {
    pub(crate) fn reason(self) -> String {
        let (cause, remedy) = match self {
            Self::States => ("the state limit was reached", "raise target_state_count(..)"),
            Self::Depth => ("the depth limit was reached", "raise target_max_depth(..)"),
            Self::Time => ("the time limit was reached", "raise timeout(..)"),
            Self::Memory => ("the memory limit was reached", "raise memory_limit(..)"),
            Self::Stopped => return "the search is incomplete: it was stopped".to_owned(),
        };
        format!("the search is incomplete: {cause}; {remedy}, or bound the model with within_boundary")
    }
}

impl From<Cut> for Limit {
    fn from(cut: Cut) -> Self {
        match cut {
            Cut::Memory => Self::Memory,
            Cut::Time => Self::Time,
            Cut::Interrupted | Cut::PeerLost => Self::Stopped,
        }
    }
}

/// What a search found. `Display` gives the verdicts, and the transcript of the counterexample.
#[derive(Debug, Clone, Serialize)]
pub struct Results {
    model: String,
    verdict: Verdict,
    /// Whether the safety search counts only the states that partial-order reduction visits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) partial_order: bool,
    limit: Option<Limit>,
    error: Option<String>,
    /// The path to the error.
    error_story: Option<Story>,
    runs: Vec<RunReport>,
    stories: Vec<Story>,
    /// Of the counterexample.
    #[serde(skip)]
    explanation: Explanation,
}

impl Results {
    pub(crate) fn new(model: &str) -> Self {
        Self {
            model: model.to_owned(),
            verdict: Verdict::Incomplete,
            partial_order: false,
            limit: None,
            error: None,
            error_story: None,
            runs: Vec::new(),
            stories: Vec::new(),
            explanation: Explanation::default(),
        }
    }

    pub(crate) fn add(&mut self, run: RunReport, limit: Option<Limit>, stories: Vec<Story>) {
        self.runs.push(run);
        self.limit = self.limit.or(limit);
        self.stories.extend(stories);
        self.sum_up();
    }

    /// Records an error. Messages accumulate, and the first path is kept.
    pub(crate) fn fail(&mut self, message: String, story: Option<Story>) {
        match &mut self.error {
            Some(earlier) if earlier.contains(&message) => {}
            Some(earlier) => *earlier = format!("{earlier}; also, {message}"),
            None => self.error = Some(message),
        }
        self.error_story = self.error_story.take().or(story);
        self.sum_up();
    }

    fn sum_up(&mut self) {
        let any = |verdict| self.runs.iter().any(|run| run.verdict == verdict);
        self.verdict = match (any(Verdict::Violated), any(Verdict::Incomplete) || self.error.is_some()) {
            (true, _) => Verdict::Violated,
            (false, true) => Verdict::Incomplete,
            (false, false) => Verdict::Holds,
        };
    }

    /// `Holds` only if every property was decided and holds, and there was no error.
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// The limit that stopped the search.
    pub fn limit(&self) -> Option<Limit> {
        self.limit
    }

    /// What went wrong: the model panicked or is not deterministic, or a file cannot be used.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// The counts and verdicts of the search. With symmetry, `eventually` properties have a second search.
    pub fn runs(&self) -> &[RunReport] {
        &self.runs
    }

    /// The counterexample or witness of a property, for the renderers in [`story`](crate::story).
    pub fn story(&self, property: &str) -> Option<&Story> {
        self.stories.iter().find(|story| story.claim == property)
    }

    /// The path to the error, or else the shortest counterexample.
    pub fn counterexample(&self) -> Option<&Story> {
        let violations = self.runs.iter().filter_map(|run| run.counterexample.as_ref());
        self.error_story.as_ref().or_else(|| violations.min_by_key(|story| story.steps.len()))
    }

    /// Shows `explanation` with the [counterexample](Results::counterexample), in the text, the diagram and the page.
    #[must_use]
    pub fn explained(self, explanation: Explanation) -> Self {
        Self { explanation, ..self }
    }

    /// The exit code, as for the `highwater` command: 0 if all properties hold, 1 if one is violated, 2 after
    /// an error, 3 if the search is incomplete.
    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(match self.verdict {
            _ if self.error.is_some() => 2,
            Verdict::Holds => 0,
            Verdict::Violated => 1,
            Verdict::Incomplete => 3,
        })
    }

    /// The report of `highwater check --json`, with the additional keys `model`, `verdict`, `limit`, `error`,
    /// `error_story` and `stories`.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("results are JSON") + "\n"
    }

    /// JUnit XML: a test case for each property, and an error if the search did not finish.
    pub fn junit(&self) -> String {
        let problem = self.error.clone().or(self.limit.map(Limit::reason));
        let mut document = quick_junit::Report::new(&self.model);
        for run in &self.runs {
            let reason = problem.as_deref().unwrap_or("finish_when(..) ended the search before deciding it");
            document.add_test_suite(junit::suite(run, reason, &self.stories));
        }
        if let Some(problem) = problem {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
            status.set_message(&*clean(&problem));
            if let Some(story) = &self.error_story {
                status.set_description(text::render(story, &TextStyle::default()));
            }
            let mut suite = TestSuite::new(&self.model);
            suite.add_test_case(TestCase::new("the search finishes", status));
            document.add_test_suite(suite);
        }
        document.to_string().expect("XML can be written to a string")
    }

    /// The [counterexample](Results::counterexample) as a diagram; for an actor model, a sequence diagram.
    pub fn svg(&self) -> Option<String> {
        self.counterexample().map(|story| svg::render_explained(story, &self.explanation, &Frame::default()))
    }

    /// The [counterexample](Results::counterexample) as a page to step through.
    pub fn html(&self) -> Option<String> {
        self.counterexample().map(|story| html::render_explained(story, &self.explanation))
    }
}

impl Display for Results {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.verdict {
            _ if self.error.is_some() => "ERROR",
            Verdict::Holds => "holds",
            Verdict::Violated => "VIOLATED",
            Verdict::Incomplete => "INCOMPLETE",
        };
        writeln!(out, "{}  {verdict}", clean(&self.model))?;
        for problem in self.error.clone().into_iter().chain(self.limit.map(Limit::reason)) {
            writeln!(out, "  {}", clean(&problem))?;
        }
        for run in &self.runs {
            let (unique, generated) = (grouped(run.unique), grouped(run.generated));
            let reduced = if self.partial_order && run.search == "safety" {
                " under partial-order reduction"
            } else {
                ""
            };
            writeln!(
                out,
                "  {unique} states of {generated} generated{reduced}, depth {}, {:.1} s",
                run.depth, run.seconds
            )?;
            for property in &run.properties {
                let mark = match (property.verdict, property.kind == "sometimes") {
                    (PropertyVerdict::Holds, true) => "✓ seen   ",
                    (PropertyVerdict::Holds, false) => "✓ holds  ",
                    (PropertyVerdict::Violated, true) => "✗ NEVER  ",
                    (PropertyVerdict::Violated, false) => "✗ BROKEN ",
                    (PropertyVerdict::Unknown, _) => "? unknown",
                };
                let steps = property.steps.map(|steps| format!("  after {steps} steps")).unwrap_or_default();
                writeln!(out, "  {mark} {}{steps}", clean(&property.name))?;
            }
        }
        self.counterexample().map_or(Ok(()), |story| {
            write!(out, "\n{}", text::render_explained(story, &self.explanation, &TextStyle::default()))
        })
    }
}

/// The format of an output file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Format {
    Svg,
    Html,
    Json,
    Junit,
}

/// Empties the files before the search. A bad path then fails early, and a killed search leaves no earlier pass behind.
pub(crate) fn prepare_files(files: &[(Format, PathBuf)]) -> Result<(), String> {
    let prepare = |path: &PathBuf| {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(path, "")
    };
    let prepared: Vec<_> =
        files.iter().map(|(_, path)| prepare(path).map_err(|error| refusal(path, &error))).collect();
    prepared.into_iter().collect()
}

/// Writes the files. Reports come last, so that they include any failure to write a picture.
pub(crate) fn write_files(files: &[(Format, PathBuf)], results: &mut Results) {
    let mut files = files.to_vec();
    files.sort();
    for (format, path) in &files {
        let text = match format {
            Format::Svg => results.svg(),
            Format::Html => results.html(),
            Format::Json => Some(results.json()),
            Format::Junit => Some(results.junit()),
        };
        let written = match text {
            Some(text) => fs::write(path, text),
            None if path.is_file() && !path.is_symlink() => fs::remove_file(path),
            None => Ok(()),
        };
        if let Err(error) = written {
            results.fail(refusal(path, &error), None);
        }
    }
}

fn refusal(path: &std::path::Path, error: &io::Error) -> String {
    format!("{}: cannot be written: {error}", path.display())
}

/// Formats a number like `1,234,567`.
pub(crate) fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

#[expect(clippy::print_stderr, reason = "the test harness captures only this way of printing")]
pub(crate) fn warn(line: &str) {
    eprintln!("{}", clean(line));
}
