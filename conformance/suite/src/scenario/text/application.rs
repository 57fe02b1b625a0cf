//! Parsing of application steps.

use std::collections::BTreeSet;

use super::super::{Action, ExpectedOutcome, Scenario, Step, Usage, Who};
use super::check::{Wrong, each_step};
use super::words::Words;

/// Parses the rest of a `send`, `retry`, `join`, `locate` or `commit` step.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Step, String> {
    let is_of_group = matches!(verb, "join" | "locate" | "commit");
    let group = if is_of_group { words.word("a group name")? } else { "" }.to_owned();
    let topic = words.word("a topic name")?.to_owned();
    let action = match verb {
        "join" => Action::Join(group),
        "locate" => Action::Locate(group),
        "commit" => Action::Commit { group, offset: words.number("an offset")? },
        "retry" => Action::Retry(words.values(&[])),
        _ => {
            let to = words.flag("to").then(|| words.who()).transpose()?;
            let values = words.values(&["fails", "refused", "anyhow", "acks"]);
            Action::Send { to, values, fate: words.fate(&["fails", "anyhow"]) }
        }
    };
    Ok(Usage { topic, action }.into())
}

/// Parses the rest of an `expect` step if it is an application expectation. Otherwise consumes nothing.
pub(super) fn expectation(all: &mut Words<'_>) -> Result<Option<Step>, String> {
    let mut words = all.clone();
    let Some(topic) = words.maybe().map(str::to_owned) else { return Ok(None) };
    let group = |words: &mut Words<'_>, before: &str| {
        words.exactly(before)?;
        words.word("a group name").map(str::to_owned)
    };
    let action = match words.maybe() {
        Some("served") => Action::Served,
        Some("offsets") => words.exactly("hold").map(|()| Action::OffsetsHold)?,
        Some("assigned") => Action::Assigned(group(&mut words, "in")?),
        Some("committed") => {
            let offset = words.number("an offset")?;
            Action::Committed { offset, group: group(&mut words, "by")? }
        }
        _ => return Ok(None),
    };
    *all = words;
    Ok(Some(Usage { topic, action }.into()))
}

/// Rejects steps that depend on something no earlier step has done.
pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let (mut sent, mut joined) = (BTreeSet::new(), BTreeSet::new());
    let mut has_topic = !scenario.topics.is_empty();
    each_step(scenario, |step| {
        if !has_topic && step.who().contains(&Who::Leader) {
            return Err("found leader, but no topic exists yet; create one first".to_owned());
        }
        has_topic |= matches!(step, Step::Create(_));
        let Some(Usage { topic, action }) = step.usage() else { return Ok(()) };
        let with_topic = |name: &String| (topic.clone(), name.clone());
        match &action {
            Action::Send { values, .. } | Action::Retry(values) if values.is_empty() => {
                return Err("found no record, expected at least one value".to_owned());
            }
            Action::Send { fate: ExpectedOutcome::Refused(_), .. } => {
                return Err("found refused, expected fails or anyhow".to_owned());
            }
            Action::Send { values, .. } => sent.extend(values.iter().map(with_topic)),
            Action::Retry(values) => {
                if let Some(value) = values.iter().find(|value| !sent.contains(&with_topic(value))) {
                    return Err(format!("found {value}, expected a value from an earlier `send {topic}`"));
                }
            }
            Action::Join(group) => drop(joined.insert(with_topic(group))),
            Action::Assigned(group) if !joined.contains(&with_topic(group)) => {
                return Err(format!("found {group}, expected `join {group} {topic}` before it"));
            }
            _ => {}
        }
        Ok(())
    })
}
