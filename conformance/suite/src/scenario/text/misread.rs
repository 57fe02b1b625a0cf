//! Refuses what would be read as something other than its author meant, where that could turn a false expectation into a pass.
//!
//! A value is any word. So a misspelt or misplaced keyword would be written as a record, and a list with commas or quotes would name records that
//! no log can have, which every log lacks.

use std::collections::{BTreeSet, HashMap};

use super::super::{
    Action, Change, ClientAction, Content, EnsembleExpectation, Expectation, Member, OfEnsemble, OfTopic,
    PartitionExpectation, Scenario, Step, Usage,
};
use super::check::{StepError, each_step};
use super::words::OUTCOME_KEYWORDS;

/// The keywords that may follow the values of a write, and words that people use for them.
const KEYWORDS: [&str; 8] =
    ["fails", "failed", "refused", "rejected", "anyhow", "ephemeral", "sequential", "version"];

/// Keywords that are too short to have recognisable misspellings, and other languages' comment marks.
const SHORT_KEYWORDS: [&str; 6] = ["acks", "to", "should", "must", "//", "--"];

/// Words that qualify a list in English or in other expectations.
const QUALIFIERS: [&str; 15] = [
    "all",
    "and",
    "any",
    "anything",
    "at",
    "entries",
    "everything",
    "for",
    "no",
    "none",
    "not",
    "nothing",
    "or",
    "record",
    "records",
];

/// The records, or the znode data, that a step writes.
pub(super) fn written(step: &Step) -> Vec<String> {
    let data = |change: &Change| match change {
        Change::Create { value, .. } | Change::Set { value, .. } => Some(value.clone()),
        _ => None,
    };
    match step {
        Step::Append { value, .. } => vec![value.clone()],
        Step::Forge { records, .. } => records.iter().map(|record| record.value.clone()).collect(),
        Step::Produce(produce) => produce.values.clone(),
        Step::Client(ClientAction::Change(changes)) => changes.changes.iter().filter_map(data).collect(),
        Step::Application(Usage { action: Action::Send { values, .. }, .. }) => values.clone(),
        _ => Vec::new(),
    }
}

/// Refuses a step of the text form that would write a keyword as a value.
pub(super) fn no_keyword_written(step: &Step) -> Result<(), String> {
    let values = written(step);
    // A step needs one value, so only a further one can be a keyword in disguise. A znode's data is optional.
    let is_needed = values.len() == 1 && created(step).next().is_none();
    let is_keyword = |value: &&String| {
        if is_needed {
            return OUTCOME_KEYWORDS.contains(&value.as_str());
        }
        let lower = value.to_lowercase();
        let word = lower.split(['=', ':']).next().unwrap_or_default();
        let bare = word.trim_matches(|letter: char| !letter.is_alphanumeric());
        // A numbered word, such as `version2`, is a value.
        let is_near = |keyword: &&str| {
            bare.get(..1) == keyword.get(..1)
                && !bare.ends_with(|letter: char| letter.is_ascii_digit())
                && strsim::damerau_levenshtein(bare, keyword) <= 1
        };
        KEYWORDS.iter().any(is_near) || SHORT_KEYWORDS.contains(&word) || lower.starts_with("//")
    };
    values.iter().find(is_keyword).map_or(Ok(()), |value| {
        Err(format!(
            "found {value:?} as a value, which looks like a keyword that is misspelt or out of place; correct it, or rename the value"
        ))
    })
}

/// Refuses a `#` that would cut a value in two, or hide further steps. `steps` are those before it.
pub(super) fn no_comment_in_word(line: &str, steps: &[Step]) -> Result<(), String> {
    let Some((before, after)) = line.split_once('#') else { return Ok(()) };
    let is_inside =
        !before.ends_with(char::is_whitespace) && after.starts_with(|next: char| !next.is_whitespace());
    let takes_values =
        |step: &Step| !written(step).is_empty() || matches!(step, Step::Expect(_) | Step::Ask(_));
    match steps.last().filter(|last| is_inside && (takes_values(last) || after.contains(';'))) {
        Some(_) => {
            Err("found # inside a word; it begins a comment, so put a space before it or rename the value"
                .to_owned())
        }
        None => Ok(()),
    }
}

/// Refuses an expectation of absence that names something other than its author meant. Such an expectation always holds.
pub(super) fn check(scenario: &Scenario) -> Result<(), StepError> {
    let steps = || scenario.steps.iter().map(|line| &line.step);
    let records = Names::of(steps().flat_map(written));
    let paths = Names::of(steps().flat_map(created).map(str::to_owned));
    let children = Names::of(paths.exact.iter().filter_map(|path| Some(path.rsplit_once('/')?.1.to_owned())));
    each_step(scenario, |step| {
        let Step::Expect(expectation) = step else { return Ok(()) };
        let (content, names) = match expectation {
            Expectation::Log { content, .. }
            | Expectation::Committed { content, .. }
            | Expectation::Topic(OfTopic { sight: PartitionExpectation::Reads(content), .. }) => {
                (content, &records)
            }
            Expectation::Ensemble(OfEnsemble {
                prospect: EnsembleExpectation::Children { content, .. },
                ..
            }) => (content, &children),
            Expectation::Ensemble(OfEnsemble { prospect: EnsembleExpectation::Missing(path), .. }) => {
                return paths.check(path, "/");
            }
            _ => return Ok(()),
        };
        match content {
            Content::Has(values) | Content::Lacks(values) if values.is_empty() => {
                Err("found an empty list after has or lacks, expected at least one value".to_owned())
            }
            Content::Lacks(values) => values.iter().try_for_each(|value| names.check(value, "")),
            Content::Is(_) | Content::Has(_) => Ok(()),
        }
    })
}

/// The paths of the znodes that a step creates.
fn created(step: &Step) -> impl Iterator<Item = &str> {
    let changes =
        if let Step::Client(ClientAction::Change(changes)) = step { &changes.changes[..] } else { &[] };
    changes
        .iter()
        .filter_map(|change| if let Change::Create { path, .. } = change { Some(&**path) } else { None })
}

/// The names that a scenario gives to records or znodes.
struct Names {
    exact: BTreeSet<String>,
    /// Each name by the words that it could be taken for.
    similar: HashMap<String, String>,
}

impl Names {
    fn of(names: impl Iterator<Item = String>) -> Self {
        let exact: BTreeSet<String> = names.collect();
        let forms = |name: &String| {
            name.split([',', ';']).map(|form| (folded(form), name.clone())).collect::<Vec<_>>()
        };
        Self { similar: exact.iter().flat_map(forms).collect(), exact }
    }

    /// A name that no step gives is allowed only if it is a plain word, unlike any that is given. It may also hold the characters of `allowed`.
    fn check(&self, name: &str, allowed: &str) -> Result<(), String> {
        if self.exact.contains(name) {
            return Ok(());
        }
        let refuse =
            |why: &str| Err(format!("found {name:?}, which no step writes, so it is always absent; {why}"));
        if let Some(meant) = self.similar.get(&folded(name)) {
            return refuse(&format!("did you mean {meant:?}?"));
        }
        let is_plain = |letter: char| {
            letter.is_ascii_alphanumeric() || "_-.".contains(letter) || allowed.contains(letter)
        };
        let mut parts = name.split(['-', '.']).filter(|part| !part.is_empty());
        if !name.chars().all(is_plain) || parts.all(|part| self.similar.contains_key(&folded(part))) {
            return refuse(
                "list each value as it is written, with spaces between them and no commas, quotes or brackets",
            );
        }
        if QUALIFIERS.contains(&&*name.to_lowercase()) || name.parse::<Member>().is_ok() {
            return refuse("only values may follow lacks");
        }
        Ok(())
    }
}

/// A name in lower case, without the punctuation around it.
fn folded(name: &str) -> String {
    name.trim_matches(|letter: char| !letter.is_alphanumeric()).to_lowercase()
}
