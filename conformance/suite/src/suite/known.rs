//! Failures that the user already knows about. Random schedules and the search continue past them.

use std::collections::BTreeMap;

use super::is_within;
use crate::play::{Failure, Verdict};
use crate::results::quoted;

/// The `--except` patterns. A pattern matches a failure if it is the failure's clause (`kraft/commit/1`), a
/// prefix of that clause (`kraft/commit`), or a substring of what was found.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Known(Vec<String>);

/// How many schedules ended in a known failure, by pattern.
pub type Hits = BTreeMap<String, usize>;

impl Known {
    /// Treats failures that match one of `patterns` as known.
    ///
    /// # Errors
    /// If a pattern is blank, since it would hide every failure.
    pub fn new(patterns: Vec<String>) -> Result<Self, String> {
        if patterns.iter().any(|pattern| pattern.trim().is_empty()) {
            return Err(
                "a blank pattern would hide every failure; give a clause, such as kraft/commit/1".into()
            );
        }
        Ok(Self(patterns))
    }

    /// The first pattern that matches `failure`.
    pub fn matching(&self, failure: &Failure) -> Option<&str> {
        let matches = |pattern: &&str| {
            failure.invariant.as_deref().is_some_and(|clause| is_within(clause, pattern))
                || failure.found.contains(pattern)
        };
        self.0.iter().map(String::as_str).find(matches)
    }

    /// Returns a verdict's failure, unless it is a known one.
    pub(crate) fn new_failure<'a>(&self, verdict: &'a Verdict) -> Option<&'a Failure> {
        verdict.failure().filter(|failure| self.matching(failure).is_none())
    }

    /// These patterns as command-line flags, each preceded by a space.
    pub(crate) fn flags(&self) -> String {
        self.0.iter().map(|pattern| format!(" --except {}", quoted(pattern))).collect()
    }

    /// The report's notes, one line per pattern.
    pub(crate) fn notes(&self, hits: &Hits) -> Vec<String> {
        let note = |pattern: &String| match hits.get(pattern) {
            Some(count) => format!("--except {}: {count} schedules ended in this failure", quoted(pattern)),
            None => format!("--except {}: no schedule ended in this failure", quoted(pattern)),
        };
        self.0.iter().map(note).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_matches_a_clause_its_prefix_or_what_was_found() {
        let failure = Failure {
            line: 1,
            step: "deliver".to_owned(),
            found: "a panic: index out of range".to_owned(),
            expected: "none".to_owned(),
            invariant: Some("kraft/commit/12".to_owned()),
        };
        let matches = |pattern: &str| Known(vec![pattern.to_owned()]).matching(&failure).is_some();
        assert!(matches("kraft/commit/12") && matches("kraft/commit") && matches("out of range"));
        assert!(!matches("kraft/commit/1") && !matches("kraft/vote") && !matches("deliver"));
        assert!(Known::new(vec![" ".to_owned()]).is_err());
    }
}
