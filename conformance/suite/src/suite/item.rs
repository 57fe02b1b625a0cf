//! The scenarios that a run plays.

use std::collections::BTreeMap;

use crate::case::{SOURCES, cases};
use crate::scenario::Scenario;

/// A named scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The id of a case, or the name of a file.
    pub id: String,
    /// The parsed scenario.
    pub scenario: Scenario,
    /// The source text that its line numbers refer to.
    pub text: String,
}

/// All cases, sorted by id.
///
/// # Errors
/// See [`cases`].
pub fn all() -> Result<Vec<Item>, String> {
    let cases = cases().map_err(|(id, error)| format!("{id}: {error}"))?;
    let item = |(case, source): (crate::case::Case, &crate::case::Source)| Item {
        id: case.id.to_owned(),
        scenario: case.scenario,
        text: source.text.to_owned(),
    };
    Ok(cases.into_iter().zip(SOURCES).map(item).collect())
}

/// Whether `clause` is `name`, or lies below it: `kraft/commit/1` is within `kraft/commit`.
pub(crate) fn is_within(clause: &str, name: &str) -> bool {
    clause.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The cases that are expected to fail, each with the reason.
pub type Expected = BTreeMap<String, String>;
