//! Parsing of voter changes and snapshots.

use super::super::{About, ExpectedOutcome, Scenario, Step, VoterRequest, VoterStep};
use super::check::{Wrong, each_step, known};
use super::words::Words;

/// Parses the rest of an `add-voter`, `remove-voter` or `snapshot` step.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Step, String> {
    if verb == "snapshot" {
        return Ok(VoterStep::Snapshot(words.node()?).into());
    }
    let voter = words.who()?;
    let at = words.flag("at").then(|| words.node()).transpose()?;
    let request = VoterRequest { voter, at, fate: words.fate(&["refused", "anyhow"]) };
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
            return Err(because.into());
        }
        known(scenario, &scenario.observers)?;
        if scenario.observers.len() >= scenario.members().len() {
            return Err("found only observers, expected at least one voter".into());
        }
    }
    each_step(scenario, |step| {
        let Some(step) = step.voter_step() else { return Ok(()) };
        let lacks = match &step {
            VoterStep::Snapshot(_) if is_quorum => return Ok(()),
            VoterStep::Snapshot(_) => "quorum: in the header",
            _ if !scenario.is_dynamic() => "needs: voter-changes in the header",
            VoterStep::Expect { at: None, .. } if is_quorum => "a node: expect NODE voters NODE…",
            _ if is_quorum && step.at().is_none() => "the leader that is asked: at NODE",
            _ if !is_quorum && step.at().is_some() => {
                "no node to ask in a cluster, which finds its controller itself"
            }
            VoterStep::Add(request) | VoterStep::Remove(request) => match request.fate {
                ExpectedOutcome::Refused(Some(_)) if is_quorum => {
                    "refused without a name, since only a cluster has Kafka's errors"
                }
                ExpectedOutcome::Fails => "refused or anyhow",
                _ => return Ok(()),
            },
            VoterStep::Expect { .. } => return Ok(()),
        };
        Err(format!("found \"{step}\", expected {lacks}"))
    })
}
