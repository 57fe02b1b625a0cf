//! Says what went wrong in a story: which step the correct rules forbid, and what the violation is about.
//!
//! Nothing here knows a flaw. Each step is taken again under the correct rules, from the state before it, and the two
//! outcomes are compared. The records and nodes of the violation are read from the lanes.

mod difference;
mod finding;
mod phrases;

use serde::{Deserialize, Serialize};

use self::difference::Difference;
use crate::words::{self, Ending};
use crate::{Step, Story};

/// What went wrong in a story. The default says nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// The whole explanation, in a few sentences.
    pub summary: Vec<String>,
    /// The first step that the correct rules forbid.
    pub forbidden: Option<Forbidden>,
    /// The violation, with the records or nodes concerned.
    pub found: Option<String>,
}

/// A step that the correct rules forbid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Forbidden {
    /// Its number, from 1.
    pub step: usize,
    /// The rule that forbids it.
    pub rule: Rule,
    /// The part of the step that is forbidden.
    pub happens: String,
    /// What the correct rules do in its place, if anything.
    pub instead: Option<String>,
}

/// A rule of a protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rule {
    /// Its name, such as `commit-gate`.
    pub name: String,
    /// Its clause, such as `kraft/commit/1`; empty if it has none.
    pub clause: String,
    /// What it requires.
    pub text: String,
}

/// Takes the steps of a story again under other rules. States are numbered from 0, the start.
pub trait Replay {
    /// The rules that are switched off in the story.
    fn rules_off(&self) -> Vec<Rule>;

    /// The possible outcomes of the story's action in state `from`; none if it cannot be taken. `restored` is the index
    /// of the one rule to switch back on, or `None` for all.
    fn outcomes(&self, from: usize, restored: Option<usize>) -> Vec<Step>;

    /// The steps from this state that only the correct rules offer.
    fn withheld(&self, from: usize) -> Vec<Step>;
}

impl Explanation {
    /// Explains a story. If it shows a violation, `violated_at` is the first state that has it.
    pub fn of(story: &Story, violated_at: usize, replay: &dyn Replay) -> Self {
        let is_violation = words::ending(story) == Ending::Violation;
        let (rules, mut summary) = (replay.rules_off(), Vec::new());
        let forbidden = first_forbidden(story, &rules, replay);
        match &forbidden {
            Some(Forbidden { step, rule, happens, instead }) => {
                summary.push(format!("In step {step}, {happens}."));
                summary.push(format!("{} forbids that: “{}”.", rule.label(), rule.text));
                summary.extend(instead.iter().map(|instead| format!("Under that rule, {instead}.")));
            }
            None if !is_violation => {}
            None if rules.is_empty() => {
                summary.push("No rule is switched off, so the protocol allows every step.".to_owned())
            }
            None => summary.extend(omission(story, &rules, replay)),
        }
        let found = is_violation.then(|| finding::of(story, violated_at.min(story.steps.len())));
        // A step that is both forbidden and the violation is told once.
        let told = forbidden.as_ref().map(|Forbidden { step, .. }| {
            format!("in step {step}, {}", phrases::step(story, step - 1, &story.steps[step - 1]))
        });
        summary.extend(found.as_deref().map(|found| match told.and_then(|told| found.strip_prefix(&told)) {
            Some(rest) => format!("Step {violated_at} itself violates {}{rest}.", story.claim),
            None => phrases::sentence(found),
        }));
        Self { summary, forbidden, found }
    }

    /// Explains a story whose last step failed a check of its clause. `found` is what the check saw.
    pub fn of_failure(story: &Story, found: &str) -> Self {
        let by = if story.clause.is_empty() { String::new() } else { format!(" by {}", story.clause) };
        let summary = vec![
            format!("Found in step {}: {found}.", story.steps.len()),
            format!("Expected{by}: {}.", story.summary.trim_end_matches('.')),
        ];
        Self { summary, forbidden: None, found: Some(found.to_owned()) }
    }

    /// What was found, for the end of a story. Further lines may quote a server's log.
    pub(crate) fn found_in(&self, story: &Story) -> String {
        self.found.clone().unwrap_or_else(|| words::found(story))
    }

    /// The same with a label, and with a full stop unless further lines follow.
    pub(crate) fn labelled_finding(&self, story: &Story) -> String {
        let found = self.found_in(story);
        format!("Found: {found}{}", if found.contains('\n') { "" } else { "." })
    }

    /// The remark on this step, if it is the forbidden one.
    pub(crate) fn remark(&self, step: usize) -> Option<String> {
        self.forbidden.as_ref().filter(|forbidden| forbidden.step == step).map(Forbidden::remark)
    }
}

impl Forbidden {
    /// Names the step and quotes the rule, in one line.
    pub fn remark(&self) -> String {
        format!("{} forbids step {}: “{}”", self.rule.label(), self.step, self.rule.text)
    }
}

impl Rule {
    /// A rule with this name, clause and text.
    pub fn new(name: &str, clause: &str, text: &str) -> Self {
        Self { name: name.to_owned(), clause: clause.to_owned(), text: text.trim_end_matches('.').to_owned() }
    }

    fn label(&self) -> String {
        if self.clause.is_empty() { format!("The rule {}", self.name) } else { self.clause.clone() }
    }
}

/// A difference that shows in no lane or event counts only for a violation that has no other cause. It may be
/// a model's bookkeeping.
fn first_forbidden(story: &Story, rules: &[Rule], replay: &dyn Replay) -> Option<Forbidden> {
    let first_rule = rules.first()?;
    let passes: &[bool] = if words::ending(story) == Ending::Violation { &[false, true] } else { &[false] };
    passes.iter().find_map(|&with_hidden| {
        let difference = |from: usize, restored| {
            let outcomes = replay.outcomes(from, restored);
            let all = outcomes.iter().map(|correct| Difference::between(story, from, correct, with_hidden));
            match all.min_by_key(Difference::size) {
                Some(least) => (least.size() > 0).then_some(least),
                None => Some(Difference::impossible(story, from, &replay.withheld(from))),
            }
        };
        let (from, from_all) =
            (0..story.steps.len()).find_map(|from| Some((from, difference(from, None)?)))?;
        let alone = rules.iter().enumerate().find_map(|(at, rule)| Some((rule, difference(from, Some(at))?)));
        let (rule, difference) = alone.unwrap_or((first_rule, from_all));
        let (happens, instead) = difference.describe(story, from);
        Some(Forbidden { step: from + 1, rule: rule.clone(), happens, instead })
    })
}

/// Explains a violation that comes from a step that is not taken.
fn omission(story: &Story, rules: &[Rule], replay: &dyn Replay) -> Vec<String> {
    let last = story.steps.len();
    let missing = (story.loop_to.unwrap_or(last)..=last).find_map(|from| {
        let step = replay.withheld(from).into_iter().next()?;
        Some(format!(" After step {from} they would allow this: {}.", phrases::step(story, from, &step)))
    });
    let lead = format!(
        "The correct rules forbid no step here; the fault is in what cannot happen next.{}",
        missing.unwrap_or_default()
    );
    let quotes = rules.iter().map(|rule| format!("{} is switched off: “{}”.", rule.label(), rule.text));
    std::iter::once(lead).chain(quotes).collect()
}
