//! The steps of applications, as text.

use std::collections::BTreeSet;

use super::super::{Action, Fate, Line, Scenario, Step, Usage, Who};
use super::check::Wrong;
use super::words::Words;

/// What follows `send`, `retry`, `join` or `commit`.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Step, String> {
    let is_of_group = matches!(verb, "join" | "commit");
    let group = if is_of_group { words.word("the name of a group")? } else { "" }.to_owned();
    let topic = words.word("the name of a topic")?.to_owned();
    let action = match verb {
        "join" => Action::Join(group),
        "commit" => Action::Commit { group, offset: words.number("an offset")? },
        "retry" => Action::Retry(words.values(&[])),
        _ => {
            let to = words.flag("to").then(|| words.who()).transpose()?;
            let values = words.values(&["fails", "refused", "anyhow", "acks"]);
            let fate = [("fails", Fate::Fails), ("anyhow", Fate::Anyhow)]
                .into_iter()
                .find(|(word, _)| words.flag(word));
            Action::Send { to, values, fate: fate.map_or(Fate::Acknowledged, |(_, fate)| fate) }
        }
    };
    Ok(Step::Application(Usage { topic, action }))
}

/// What follows `expect`, if it is an application's expectation. Otherwise no word is taken.
pub(super) fn expectation(all: &mut Words<'_>) -> Result<Option<Step>, String> {
    let mut words = all.clone();
    let Some(topic) = words.maybe().map(str::to_owned) else { return Ok(None) };
    let group = |words: &mut Words<'_>, before: &str| {
        words.exactly(before)?;
        words.word("the name of a group").map(str::to_owned)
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
    Ok(Some(Step::Application(Usage { topic, action })))
}

/// Refuses steps that refer to what no earlier step has done.
pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let (mut sent, mut joined) = (BTreeSet::new(), BTreeSet::new());
    let (mut has_group, mut has_topic) = (false, !scenario.topics.is_empty());
    for Line { line, step } in &scenario.steps {
        let wrong = |because: String| Err((Some(*line), because));
        if !has_group && step.who().contains(&Who::Coordinator) {
            return wrong("found coordinator, expected a step that names a group before it".to_owned());
        }
        if !has_topic && step.who().contains(&Who::Leader) {
            return wrong("found leader, expected a topic before it".to_owned());
        }
        has_topic |= matches!(step, Step::Create(_));
        let Step::Application(usage @ Usage { topic, action }) = step else { continue };
        has_group |= usage.group().is_some();
        match action {
            Action::Send { values, .. } | Action::Retry(values) if values.is_empty() => {
                return wrong("found no record, expected a value or more".to_owned());
            }
            Action::Send { fate: Fate::Refused(_), .. } => {
                return wrong("found refused, expected fails or anyhow".to_owned());
            }
            Action::Send { values, .. } => sent.extend(values.iter().map(|value| (topic, value))),
            Action::Retry(values) => {
                if let Some(value) = values.iter().find(|value| !sent.contains(&(topic, *value))) {
                    return wrong(format!("found {value}, expected a record of an earlier `send {topic}`"));
                }
            }
            Action::Join(group) => drop(joined.insert((topic, group))),
            Action::Assigned(group) if !joined.contains(&(topic, group)) => {
                return wrong(format!("found {group}, expected `join {group} {topic}` before it"));
            }
            _ => {}
        }
    }
    Ok(())
}
