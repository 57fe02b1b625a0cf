//! Many scenarios in one file: the generated tests, and a search's corpus.
//!
//! ```text
//! # Highwater scenario set, version 1
//! # class: follower gets vote, newer epoch
//! ---
//! title: kraft-001
//! quorum: n1 n2 n3
//! ```
//!
//! The text between two `---` lines is an ordinary scenario. The header lists the transition classes of the model, if there is one.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::scenario::{ParseError, Scenario, parse};

const MAGIC: &str = "# Highwater scenario set, version 1";
const CLASS: &str = "# class: ";
const SEPARATOR: &str = "---";

/// A set of scenarios.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Set {
    /// The transition classes that were found in the model.
    pub classes: BTreeSet<String>,
    /// The scenarios, most valuable first.
    pub scenarios: Vec<Scenario>,
}

impl Set {
    /// Picks a small subset of `candidates` that covers all their classes (greedy set cover), titled
    /// `MODEL-001` and so on.
    pub fn covering(model: &str, mut candidates: Vec<(Scenario, BTreeSet<String>)>) -> Self {
        /// Starting a system costs about as much as this many steps.
        const START: usize = 20;
        let mut set = Self::default();
        loop {
            candidates.retain(|(_, classes)| !classes.is_empty());
            let worth = |at: &usize| {
                let (scenario, classes) = &candidates[*at];
                classes.len() * 100_000 / (START + scenario.steps.len())
            };
            let Some(best) = (0..candidates.len()).max_by_key(worth) else { return set };
            let (scenario, reached) = candidates.swap_remove(best);
            for (_, classes) in &mut candidates {
                for class in &reached {
                    classes.remove(class);
                }
            }
            set.classes.extend(reached);
            let title = format!("{model}-{:03}", set.scenarios.len() + 1);
            set.scenarios.push(Scenario { title, ..scenario });
        }
    }
}

impl fmt::Display for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{MAGIC}")?;
        self.classes.iter().try_for_each(|class| writeln!(f, "{CLASS}{class}"))?;
        for scenario in &self.scenarios {
            let head = Scenario { steps: Vec::new(), ..scenario.clone() };
            writeln!(f, "{SEPARATOR}\n{}", head.to_string().trim_end())?;
            for lines in scenario.steps.chunks(5) {
                let steps: Vec<String> = lines.iter().map(|line| line.step.to_string()).collect();
                writeln!(f, "{}", steps.join("; "))?;
            }
        }
        Ok(())
    }
}

impl FromStr for Set {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        if lines.iter().find(|line| !line.is_empty()) != Some(&MAGIC) {
            return Err(ParseError { line: 1, because: format!("expected the first line to be {MAGIC:?}") });
        }
        let mut parts = lines.split(|line| *line == SEPARATOR);
        let header = parts.next().unwrap_or_default();
        if let Some(at) = header.iter().position(|line| !line.is_empty() && !line.starts_with('#')) {
            let because = format!("expected a line {SEPARATOR} before the first scenario");
            return Err(ParseError { line: at + 1, because });
        }
        let classes = header.iter().filter_map(|line| line.strip_prefix(CLASS)).map(str::to_owned).collect();
        let mut scenarios = Vec::new();
        let mut above = header.len() + 1;
        for part in parts {
            let parsed = parse(&part.join("\n"));
            scenarios.push(parsed.map_err(|error| ParseError { line: above + error.line, ..error })?);
            above += part.len() + 1;
        }
        Ok(Self { classes, scenarios })
    }
}
