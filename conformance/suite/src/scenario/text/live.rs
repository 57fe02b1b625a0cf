//! Parsing of steps for libraries that run their own timers.

use std::collections::BTreeSet;

use super::super::{ExpectedOutcome, LiveStep, Produce, Scenario, Step, Who};
use super::check::{Wrong, each_step};
use super::words::Words;
use crate::scenario::Acks;

impl Produce {
    /// The step `propose`: records for a live library, which has no topics.
    pub fn proposal(to: Option<Who>, values: Vec<String>, fate: ExpectedOutcome) -> Self {
        Self { topic: String::new(), to, acks: Acks::All, values, fate }
    }
}

/// `[to NODE] VALUE… [fails|anyhow]`.
pub(super) fn proposal(words: &mut Words<'_>) -> Result<Produce, String> {
    let to = words.flag("to").then(|| words.who()).transpose()?;
    let (values, fate) = words.records(&["fails", "anyhow"])?;
    Ok(Produce::proposal(to, values, fate))
}

/// Parses the rest of a `pass`, `race`, `reconfigure` or `transfer` step.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<LiveStep, String> {
    const TIME: &str = "a number of milliseconds, at most 65535";
    Ok(match verb {
        "pass" => LiveStep::Pass { ms: words.number(TIME)? },
        "race" => LiveStep::Race { ms: words.number(TIME)? },
        "transfer" => {
            let from = words.who()?;
            words.exactly("->")?;
            LiveStep::Transfer { from, to: words.node()? }
        }
        _ => {
            let voters = words.nodes(&["at"])?;
            LiveStep::Reconfigure { voters, at: words.flag("at").then(|| words.who()).transpose()? }
        }
    })
}

pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    if let Some(offset) =
        scenario.config.get(Scenario::SEED_OFFSET).filter(|text| text.parse::<u64>().is_err())
    {
        return Err(format!("found {}={offset}, expected a whole number", Scenario::SEED_OFFSET).into());
    }
    each_step(scenario, |step| {
        if let Some(LiveStep::Reconfigure { voters, .. }) = step.live_step()
            && (voters.is_empty() || BTreeSet::from_iter(&voters).len() < voters.len())
        {
            return Err(format!("found \"{step}\", expected at least one voter, and each only once"));
        }
        let fits = match step {
            Step::Produce(produce) => produce.topic.is_empty() && produce.acks == Acks::All,
            Step::Kill { .. } | Step::Crash { .. } | Step::Start { .. } | Step::Settle => true,
            Step::Pause { .. } | Step::Resume { .. } => true,
            Step::Cut { .. } | Step::Isolate { .. } | Step::Heal { .. } => true,
            Step::Campaign { loses, .. } => !loses,
            _ => step.live_step().is_some(),
        };
        if !fits || step.who().iter().any(|who| matches!(who, Who::Controller | Who::Client(_))) {
            return Err(format!(
                "found \"{step}\" with needs: live, expected propose, settle, kill, crash, start, restart, pause, resume, cut, \
                 isolate, heal, campaign, transfer, reconfigure, pass or race, of n1, n2, …, leader or former"
            ));
        }
        Ok(())
    })
}
