//! Parsing of voter changes and snapshots.

use super::super::{About, Fate, Line, Scenario, Step, VoterRequest, VoterStep};
use super::check::{Wrong, known};
use super::words::Words;

/// Parses the rest of an `add-voter`, `remove-voter` or `snapshot` step.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Step, String> {
    if verb == "snapshot" {
        return Ok(VoterStep::Snapshot(words.node()?).into());
    }
    let voter = words.who()?;
    let at = words.flag("at").then(|| words.node()).transpose()?;
    let fate = if words.flag("refused") {
        Fate::Refused(words.maybe().map(str::to_owned))
    } else if words.flag("anyhow") {
        Fate::Anyhow
    } else {
        Fate::Acknowledged
    };
    let request = VoterRequest { voter, at, fate };
    Ok(if verb == "add-voter" { VoterStep::Add(request) } else { VoterStep::Remove(request) }.into())
}

/// Parses the rest of an `expect` step if it is `[NODE] voters NODE…`. Otherwise consumes nothing, so a topic
/// may still be named `voters`.
pub(super) fn expectation(all: &mut Words<'_>) -> Option<Step> {
    let mut words = all.clone();
    let at = if words.peek() == Some("voters") { None } else { Some(words.node().ok()?) };
    words.exactly("voters").ok()?;
    let voters = words.nodes(&[]).ok().filter(|voters| !voters.is_empty())?;
    *all = words;
    Some(VoterStep::Expect { at, voters }.into())
}

/// Rejects steps and observers that do not fit the kind of system.
pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let is_quorum = scenario.about() == About::Quorum;
    if scenario.is_dynamic() {
        if scenario.about() == About::Ensemble || scenario.is_live() || !scenario.controllers.is_empty() {
            let because = "found needs: voter-changes, expected it only with quorum: or cluster:, and without needs: live or controllers:";
            return Err((None, because.to_owned()));
        }
        for observer in &scenario.observers {
            known(scenario.members(), *observer).map_err(|because| (None, because))?;
        }
        if scenario.observers.len() >= scenario.members().len() {
            return Err((None, "found only observers, expected at least one voter".to_owned()));
        }
    }
    for Line { line, step } in &scenario.steps {
        let Some(step) = step.voter_step() else { continue };
        let lacks = match &step {
            VoterStep::Snapshot(_) if is_quorum => continue,
            VoterStep::Snapshot(_) => "quorum: in the header",
            _ if !scenario.is_dynamic() => "needs: voter-changes in the header",
            VoterStep::Expect { at: None, .. } if is_quorum => "a node: expect NODE voters NODE…",
            _ if is_quorum && step.at().is_none() => "the leader that is asked: at NODE",
            _ if !is_quorum && step.at().is_some() => {
                "no node to ask in a cluster, which finds its controller itself"
            }
            VoterStep::Add(request) | VoterStep::Remove(request) => match request.fate {
                Fate::Refused(Some(_)) if is_quorum => {
                    "refused without a name, since only a cluster has Kafka's errors"
                }
                Fate::Fails => "refused or anyhow",
                _ => continue,
            },
            VoterStep::Expect { .. } => continue,
        };
        return Err((Some(*line), format!("found \"{step}\", expected {lacks}")));
    }
    Ok(())
}
