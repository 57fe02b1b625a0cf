//! The text form of scenarios: one step per line, and `#` begins a comment.

pub(super) mod check;
mod cluster;
mod ensemble;
mod head;
mod misread;
#[cfg(test)]
mod misread_tests;
mod probe;
mod steps;
#[cfg(test)]
mod tests;
pub(super) mod words;
mod write;

use std::collections::BTreeMap;
use std::fmt;

pub(super) use check::check;
pub use head::HEAD;
pub use steps::{VERBS as BASIC_VERBS, verbs};

use super::{Line, Scenario};
use words::Words;

/// An error in a scenario's text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    /// The line number, starting at 1.
    pub line: usize,
    /// What was found there, what was expected, and what to do.
    pub because: String,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.because)
    }
}

impl std::error::Error for ParseError {}

/// Parses a scenario.
///
/// # Errors
/// The first invalid line.
pub fn parse(text: &str) -> Result<Scenario, ParseError> {
    let mut scenario = Scenario::default();
    let mut in_head = true;
    let mut head_keys = BTreeMap::new();
    // Some editors end lines with these. Otherwise a comment would hide the steps after it.
    let text = text.replace("\r\n", "\n").replace(['\r', '\u{85}', '\u{2028}', '\u{2029}'], "\n");
    for (number, full) in (1..).zip(text.lines()) {
        let line = full.split('#').next().unwrap_or_default().trim();
        if line.is_empty() {
            continue;
        }
        let at = |because: String| ParseError { line: number, because };
        let head = line.split_once(':').filter(|(key, _)| !key.contains(char::is_whitespace));
        match head {
            Some((key, value)) if in_head => {
                head::once(key, value.trim(), head_keys.insert(key, value.trim())).map_err(at)?;
                head::take(&mut scenario, key, value.trim()).map_err(at)?;
                continue;
            }
            _ => in_head = false,
        }
        let mut steps = Vec::new();
        for part in line.split(';') {
            steps.extend(steps::read(&mut Words::new(part), scenario.about()).map_err(at)?);
        }
        misread::no_comment_in_word(full, &steps).map_err(at)?;
        scenario.steps.extend(steps.into_iter().map(|step| Line { line: number, step }));
    }
    let last = text.lines().count().max(1);
    check(&scenario).map_err(|wrong| wrong.or_at_line(last))?;
    Ok(scenario)
}
