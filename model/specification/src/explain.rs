//! Explains a counterexample, by taking its steps again with every rule switched on.

use clap::ValueEnum;
pub(crate) use highwater_stateright::story::explain::Rule;
use highwater_stateright::story::explain::{Explanation, Replay};
use highwater_stateright::story::{Heading, Scene, Step, Story};
use serde_json::Value;
use stateright::{Model, Path};

use crate::check::Specification;
use crate::walk::Walk;

/// The index behind `highwater rules`: a line for each clause.
const CLAUSES: &str = include_str!("../rules.jsonl");

/// A specification whose rules can be switched off.
pub(crate) trait Switchable: Specification {
    fn rules_off(&self) -> Vec<Rule>;

    /// The same model with the rule at this index of `rules_off` switched on, or with all.
    fn restored(&self, rule: Option<usize>) -> Self;
}

/// The rule with this name and clause, in the words of the clause. One that is in no page yet has only its name.
pub(crate) fn quoted(name: &str, clause: &str) -> Rule {
    let start = format!("{{\"id\":\"{clause}\"");
    let found = CLAUSES.lines().find(|line| line.starts_with(&start)).and_then(|line| rule_in(line, name));
    found.unwrap_or_else(|| Rule::new(name, clause, name))
}

/// The rule that a fast model has under this name. `prefix` starts the ids of that model's clauses.
pub(crate) fn named(prefix: &str, name: &str) -> Option<Rule> {
    let (start, entry) = (format!("{{\"id\":\"{prefix}/"), format!("rules.rs\",\"name\":\"{name}\""));
    rule_in(CLAUSES.lines().find(|line| line.starts_with(&start) && line.contains(&entry))?, name)
}

/// The rule for a value of `--without`: the fast model's, or else its help, which may name a clause.
pub(crate) fn of_flag(prefix: &str, value: &impl ValueEnum) -> Rule {
    let value = value.to_possible_value().expect("no rule is hidden");
    named(prefix, value.get_name()).unwrap_or_else(|| {
        let help = value.get_help().map(ToString::to_string).unwrap_or_default();
        let (text, sources) = help.split_once(" (").unwrap_or((&help, ""));
        let clause = sources.split([' ', ';', ',', ')']).find(|word| word.contains('/'));
        Rule::new(value.get_name(), clause.unwrap_or_default(), text)
    })
}

fn rule_in(line: &str, name: &str) -> Option<Rule> {
    let clause: Value = serde_json::from_str(line).ok()?;
    // A remark in brackets may come first, and the sources come last.
    let text = clause["text"].as_str()?.replace(['`', '*'], "");
    let text =
        text.strip_prefix('(').and_then(|rest| rest.split_once(") ")).map_or(text.as_str(), |(_, rest)| rest);
    Some(Rule::new(name, clause["id"].as_str()?, text.split(". (").next()?.split(". [").next()?))
}

pub(crate) fn walk_of<M: Model<State: Clone>>(path: Path<M::State, M::Action>) -> Walk<M> {
    let (states, actions): (Vec<_>, Vec<_>) = path.into_vec().into_iter().unzip();
    Walk {
        start: states[0].clone(),
        steps: actions.into_iter().flatten().zip(states.into_iter().skip(1)).collect(),
    }
}

/// The story of a path that violates an invariant. Its states are ITF values.
pub(crate) fn tell<M: Specification>(model: &M, walk: &Walk<M>, property: &str) -> Story {
    let scene =
        |state| Scene { landmark: None, lanes: Vec::new(), state: highwater_stateright::itf_value(state) };
    let steps = walk.steps.iter().map(|(action, after)| {
        let action = format!("{action:?}").chars().take_while(char::is_ascii_alphanumeric).collect();
        Step { action, events: Vec::new(), scene: scene(after) }
    });
    let heading = Heading { claim: property.into(), kind: "always".into(), ..Heading::of_path(M::NAME) };
    let mut story = heading.over(Vec::new(), scene(&walk.start), steps.collect(), None);
    model.redraw(&walk.start, &walk.steps, &mut story);
    story
}

/// Explains `story`, which `tell` has made of `walk`.
pub(crate) fn explain<M: Switchable>(model: &M, walk: &Walk<M>, story: &Story) -> Explanation {
    Explanation::of(story, story.steps.len(), &Comparison { model, walk })
}

struct Comparison<'a, M: Model> {
    model: &'a M,
    walk: &'a Walk<M>,
}

impl<M: Switchable> Comparison<'_, M> {
    fn state(&self, index: usize) -> &M::State {
        index.checked_sub(1).map_or(&self.walk.start, |step| &self.walk.steps[step].1)
    }
}

/// The steps of `model` from `start` that `is_wanted` accepts.
fn steps<M: Specification>(
    model: &M,
    start: &M::State,
    is_wanted: &dyn Fn(&M::Action, &M::State) -> bool,
) -> Vec<Step> {
    let told = |step| tell(model, &Walk { start: start.clone(), steps: vec![step] }, "").steps;
    model
        .next_steps(start)
        .into_iter()
        .filter(|(action, after)| is_wanted(action, after))
        .flat_map(told)
        .collect()
}

impl<M: Switchable> Replay for Comparison<'_, M> {
    fn rules_off(&self) -> Vec<Rule> {
        self.model.rules_off()
    }

    fn outcomes(&self, from: usize, restored: Option<usize>) -> Vec<Step> {
        let other = self.model.restored(restored);
        // A missing rule may leave a mark that no lane shows, so the other rules reach the step by themselves if they can.
        let own = self.walk.steps[..from].iter().try_fold(self.walk.start.clone(), |state, (action, _)| {
            other
                .next_steps(&state)
                .into_iter()
                .find(|(offered, _)| offered == action)
                .map(|(_, after)| after)
        });
        steps(&other, own.as_ref().unwrap_or(self.state(from)), &|action, _| {
            *action == self.walk.steps[from].0
        })
    }

    fn withheld(&self, from: usize) -> Vec<Step> {
        let offered = self.model.next_steps(self.state(from));
        steps(&self.model.restored(None), self.state(from), &|action, after| {
            !offered.iter().any(|step| (&step.0, &step.1) == (action, after))
        })
    }
}
