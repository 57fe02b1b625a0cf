//! Parsing of the scenario header.

use std::collections::BTreeSet;
use std::str::FromStr;

use super::super::{Judge, Member, RequirementLevel, Scenario};
use super::cluster;
use super::words::Words;
use crate::scenario::Capability;

/// The header keys.
pub const HEAD: [&str; 17] = [
    "title",
    "clauses",
    "source",
    "demand",
    "needs",
    "kills",
    "quorum",
    "pre-vote",
    "cluster",
    "controllers",
    "ensemble",
    "observers",
    "topic",
    "config",
    "within",
    "loses",
    "judge",
];

const JUDGES: [(&str, Judge); 2] = [("steps", Judge::Steps), ("invariants", Judge::Invariants)];
const DEMANDS: [(&str, RequirementLevel); 3] = [
    ("must", RequirementLevel::Must),
    ("should", RequirementLevel::Should),
    ("varies", RequirementLevel::Varies),
];

/// The keys whose lines add up.
const LISTS: [&str; 6] = ["clauses", "kills", "needs", "loses", "topic", "config"];

/// Refuses a line that would replace an `earlier` value of its key, if that bears on the verdict.
pub(super) fn once(key: &str, value: &str, earlier: Option<&str>) -> Result<(), String> {
    match earlier
        .filter(|earlier| *earlier != value && !LISTS.contains(&key) && !["title", "source"].contains(&key))
    {
        Some(earlier) => Err(format!("found {key}: {value} after {key}: {earlier}; keep one of them")),
        None => Ok(()),
    }
}

/// Parses one header line into `scenario`.
pub(super) fn take(scenario: &mut Scenario, key: &str, value: &str) -> Result<(), String> {
    let words = || {
        value
            .split_whitespace()
            .flat_map(|word| word.split(','))
            .filter(|word| !word.is_empty())
            .map(str::to_owned)
    };
    match key {
        "title" => scenario.title = value.to_owned(),
        "clauses" => scenario.clauses.extend(words()),
        "source" => scenario.source = Some(value.to_owned()),
        "kills" => scenario.kills.extend(words()),
        "needs" => {
            for word in words() {
                scenario.needs.insert(Capability::from_str(&word)?);
            }
        }
        "quorum" => scenario.quorum = nodes(value)?,
        "cluster" => scenario.cluster = nodes(value)?,
        "controllers" => scenario.controllers = nodes(value)?,
        "ensemble" => scenario.ensemble = nodes(value)?,
        "observers" => scenario.observers = nodes(value)?,
        "topic" => {
            let mut words = Words::new(value);
            let usage = |because: String| {
                format!("{because}; write: topic: TOPIC on NODE… [min-isr N] [unclean on|off]")
            };
            scenario.topics.push(cluster::topic(&mut words).map_err(usage)?);
            if let Some(more) = words.maybe() {
                return Err(usage(format!("found {more:?}, expected the end of the line")));
            }
        }
        "config" => {
            for word in value.split_whitespace() {
                let (key, value) = cluster::setting(word)?;
                if let Some(earlier) =
                    scenario.config.insert(key.clone(), value.clone()).filter(|earlier| *earlier != value)
                {
                    return Err(format!("found {word} after {key}={earlier}; keep one of them"));
                }
            }
        }
        "within" => scenario.within_seconds = Some(cluster::seconds(value)?),
        "loses" => scenario.loses.extend(words()),
        "pre-vote" => scenario.pre_vote = Some(choice(key, value, &cluster::SWITCH)?),
        "judge" => scenario.judge = choice(key, value, &JUDGES)?,
        "demand" => scenario.demand = choice(key, value, &DEMANDS)?,
        other => return Err(format!("found {other}:, expected {}", alternatives(&HEAD))),
    }
    Ok(())
}

fn choice<T: Copy, const N: usize>(key: &str, value: &str, choices: &[(&str, T); N]) -> Result<T, String> {
    let chosen = choices.iter().find(|(word, _)| *word == value).map(|(_, chosen)| *chosen);
    chosen.ok_or_else(|| {
        format!("found {key}: {value}, expected {}", alternatives(&choices.map(|(word, _)| word)))
    })
}

/// `a, b or c`.
fn alternatives(words: &[&str]) -> String {
    words.split_last().map_or_else(String::new, |(last, others)| format!("{} or {last}", others.join(", ")))
}

fn nodes(text: &str) -> Result<Vec<Member>, String> {
    let nodes: Vec<Member> = Words::new(text).nodes(&[])?;
    if BTreeSet::from_iter(&nodes).len() < nodes.len() {
        return Err(format!("found a node twice in {text:?}; list each once"));
    }
    Ok(nodes)
}
