//! Replays the states of a story on a model, judges them, and takes each step again under the correct rules.

use serde_json::Value;

use super::entry::{command_line, summary_of};
use super::request::{FINE, resolve};
use super::{Family, Request, Rule, Searches, Switch, Usage};
use crate::check::{DEADLOCK, PropertyKind, Spec, Walk};
use crate::scenario::{self, Run, Script};
use crate::trace::explain::{self, Explanation, Replay};
use crate::trace::{Heading, Scene, Step, Story, itf, tell};

pub(super) struct Replayed {
    pub(super) request: Request,
    pub(super) story: Story,
    pub(super) explanation: Explanation,
    pub(super) scenario: Result<String, String>,
}

pub(super) fn replay<F: Family>(
    request: &Request,
    given: &Story,
    write: fn(&Run<'_, F>) -> Script,
) -> Result<Replayed, Usage> {
    let resolved = resolve::<F>(request)?;
    let bounds = if request.searches == Searches::Liveness { resolved.liveness } else { resolved.safety };
    let model = F::new(bounds, resolved.rules);
    let mut walk = follow(&model, given).map_err(Usage)?;
    let is_initial = model.init_states().contains(&walk.start);

    let mut heading = Heading { switched: resolved.switched, ..Heading::of_path(F::NAME) };
    let violated_at = judge(&model, &mut walk, given, &mut heading);
    let mut named = Vec::new();
    for bound in F::bound_table() {
        named.push((bound.name.to_owned(), (bound.get)(&bounds).into()));
    }
    let is_default = resolved.granularity == FINE && resolved.flaw.is_none_or(|flaw| flaw.grain.is_none());
    let request = Request {
        bounds: named,
        grain: (!is_default).then(|| resolved.granularity.to_owned()),
        claim: (!heading.claim.is_empty()).then(|| heading.claim.clone()),
        from: (!is_initial).then(|| json(&model, &walk.start).to_string()),
        ..request.clone()
    };
    heading.command = if given.command.is_empty() && request.claim.is_some() {
        command_line::<F>(&request)
    } else {
        given.command.clone()
    };
    let story = tell(&model, &walk, heading, |state| json(&model, state));

    let flaw = resolved.flaw.filter(|_| matches!(request.switch, Switch::Flaw(_)));
    let mut off = Vec::new();
    for rule in F::rules() {
        let is_named =
            matches!(&request.switch, Switch::Without(names) if names.contains(&rule.name.to_owned()));
        if is_named || flaw.is_some_and(|flaw| flaw.rule == rule.name) {
            off.push(rule);
        }
    }
    let mut explanation =
        Explanation::of(&story, violated_at, &Comparison { model: &model, walk: &walk, off });
    if flaw.is_some_and(|flaw| flaw.legal) && explanation.forbidden.is_some() {
        explanation.summary.push("This is a trade-off that Kafka's settings offer, not a bug.".to_owned());
    }
    let script = if is_initial {
        write(&Run {
            model: &model,
            rules: resolved.rules,
            walk: &scenario::transitions(&walk),
            story: &story,
        })
    } else {
        explanation
            .summary
            .insert(0, "The run starts from a given state, which may not be reachable.".to_owned());
        Err(scenario::NOT_INITIAL.to_owned())
    };
    let scenario = script.map(|lines| scenario::text(&story, &explanation, &lines));
    Ok(Replayed { request, story, explanation, scenario })
}

fn json<F: Family>(model: &F, state: &F::State) -> Value {
    serde_json::to_value(model.readable(state)).expect("a readable state is JSON")
}

/// Replaces a character in all keys.
pub(super) fn respelled(value: &Value, from: char, to: &str) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|item| respelled(item, from, to)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.replace(from, to), respelled(value, from, to))).collect()
        }
        _ => value.clone(),
    }
}

fn state_at<M: Spec>(walk: &Walk<M>, index: usize) -> &M::State {
    if index == 0 { &walk.start } else { &walk.steps[index - 1].1 }
}

/// Finds the action between each two states of a story. A state may repeat, as in TLA+.
///
/// # Errors
/// Names the first state that the model does not reach.
pub fn follow<F: Family>(model: &F, story: &Story) -> Result<Walk<F>, String> {
    let invalid =
        |index: usize, error: &str| format!("state {index} is not a state of {}: {error:.300}", F::NAME);
    let read = |index: usize, scene: &Scene| {
        let (state, parse) = (itf::plain(&scene.state), |state: &Value| {
            serde_json::from_str::<F::Readable>(&state.to_string())
        });
        // A trace has underscores where most models have hyphens.
        match parse(&state) {
            Err(error) if error.to_string().starts_with("unknown field") => {
                parse(&respelled(&state, '_', "-"))
            }
            parsed => parsed,
        }
        .map_err(|error| invalid(index, &error.to_string()))
    };
    let start = model.state_from(&read(0, &story.start)?).map_err(|error| invalid(0, &error))?;
    let mut walk: Walk<F> = Walk { start, steps: Vec::new(), loop_to: story.loop_to.filter(|to| *to == 0) };
    for (index, step) in (1..).zip(&story.steps) {
        let before = *state_at(&walk, walk.steps.len());
        let wanted = serde_json::to_value(read(index, &step.scene)?).expect("a readable state is JSON");
        let mut found = None;
        for (action, after) in model.next_steps(&before) {
            if json(model, &after) == wanted {
                // Several actions may lead to one state.
                found = Some((action, after));
                if model.action_kinds()[model.kind_of(&action)] == step.action {
                    break;
                }
            }
        }
        match found {
            Some(step) => walk.steps.push(step),
            None if json(model, &before) == wanted => {}
            None => {
                return Err(format!(
                    "no step of {} leads to state {index}, with these rules and bounds",
                    F::NAME
                ));
            }
        }
        if story.loop_to == Some(index) {
            walk.loop_to = Some(walk.steps.len());
        }
    }
    // A trace may leave out the step that closes its loop.
    let last = *state_at(&walk, walk.steps.len());
    if let Some(first) = walk.loop_to.map(|to| *state_at(&walk, to)).filter(|first| *first != last) {
        let closing = model.next_steps(&last).into_iter().find(|(_, after)| *after == first);
        walk.steps.push(closing.ok_or_else(|| format!("no step of {} closes the loop", F::NAME))?);
    }
    Ok(walk)
}

/// Puts the property that the walk violates or witnesses into `heading`, and returns the state that shows it. A walk
/// that recovers from a violation is cut there.
fn judge<F: Family>(model: &F, walk: &mut Walk<F>, given: &Story, heading: &mut Heading) -> usize {
    let (last, mut best) = (walk.steps.len(), None);
    let is_stuck = model.next_steps(state_at(walk, last)).is_empty();
    for property in model.claims() {
        let is_named = property.name == given.claim;
        let shown_at = match property.kind {
            PropertyKind::Always(holds) => (0..=last).find(|at| !holds(model, state_at(walk, *at))),
            PropertyKind::Sometimes(seen) => (is_named && seen(model, state_at(walk, last))).then_some(last),
            PropertyKind::LeadsTo { from, to } => {
                let unmet = (0..=last).rfind(|at| to(model, state_at(walk, *at))).map_or(0, |at| at + 1);
                let is_owed = (unmet..=last).any(|at| from(model, state_at(walk, at)));
                let cycle = walk.loop_to.or((is_named && is_stuck).then_some(last));
                cycle
                    .is_some_and(|first| is_owed && unmet <= first && is_fair(model, walk, first))
                    .then_some(last)
            }
        };
        if let Some(at) = shown_at
            && best.is_none_or(|(rank, _)| (!is_named, at) < rank)
        {
            best = Some(((!is_named, at), property));
        }
    }
    let (name, kind, clause, at) = match best {
        _ if given.claim == DEADLOCK && is_stuck && !model.may_end(state_at(walk, last)) => {
            (DEADLOCK, DEADLOCK, given.clause.as_str(), last)
        }
        Some(((_, at), property)) => {
            if let PropertyKind::Always(holds) = property.kind {
                walk.loop_to = None;
                walk.steps.truncate(if holds(model, state_at(walk, last)) { at } else { last });
            }
            (property.name, property.kind.name(), property.clause, at)
        }
        None => return last,
    };
    [heading.claim, heading.kind, heading.clause, heading.summary] =
        [name, kind, clause, summary_of(model, name)].map(str::to_owned);
    at
}

/// Whether the loop from state `first` takes each class of actions that is enabled all through it.
fn is_fair<M: Spec>(model: &M, walk: &Walk<M>, first: usize) -> bool {
    let class = |action: &M::Action| model.fairness(action).map_or(0, |class| 1u64 << class);
    let mut starved = u64::MAX;
    for at in first..=walk.steps.len() {
        let (state, mut enabled) = (state_at(walk, at), 0);
        for (action, after) in model.next_steps(state) {
            let is_taken = walk.steps.get(at).is_some_and(|step| step.1 == after);
            enabled |= if after == *state { 0 } else { class(&action) };
            starved &= if is_taken { !class(&action) } else { u64::MAX };
        }
        starved &= enabled;
    }
    starved == 0
}

struct Comparison<'a, F: Family> {
    model: &'a F,
    walk: &'a Walk<F>,
    off: Vec<&'static Rule<F::Rules>>,
}

impl<F: Family> Comparison<'_, F> {
    fn step(model: &F, before: &F::State, action: &F::Action, after: &F::State) -> Step {
        Step {
            action: model.action_kinds()[model.kind_of(action)].to_owned(),
            events: model.narrate(before, action, after),
            scene: Scene { landmark: None, lanes: model.view(after), state: json(model, after) },
        }
    }
}

impl<F: Family> Replay for Comparison<'_, F> {
    fn rules_off(&self) -> Vec<explain::Rule> {
        self.off.iter().map(|rule| explain::Rule::new(rule.name, rule.clause, rule.summary)).collect()
    }

    fn outcomes(&self, from: usize, restored: Option<usize>) -> Vec<Step> {
        let mut rules = F::Rules::default();
        for (at, rule) in self.off.iter().enumerate() {
            if restored.is_some_and(|restored| restored != at) {
                (rule.off)(&mut rules);
            }
        }
        let (other, before, (action, taken)) =
            (F::new(self.model.bounds(), rules), state_at(self.walk, from), self.walk.steps[from]);
        let mut steps: Vec<Step> = Vec::new();
        for after in other.outcomes(before, action, &taken) {
            let (step, mut own) = (
                Self::step(&other, before, &action, &after),
                Self::step(self.model, before, &action, &taken),
            );
            // With the same outcome, only a missing message counts. A request may show a guard that made no difference.
            let sends_more = steps.is_empty() && step.events.len() > own.events.len();
            // An outcome other than the search's own still differs from it, though no lane shows that.
            own.scene.state = steps.first().unwrap_or(&step).scene.state.clone();
            steps.push(if after == taken && !sends_more { own } else { step });
        }
        steps
    }

    fn withheld(&self, from: usize) -> Vec<Step> {
        let (correct, before) = (F::new(self.model.bounds(), F::Rules::default()), state_at(self.walk, from));
        let (offered, mut steps) = (self.model.next_steps(before), Vec::new());
        for step in correct.next_steps(before) {
            if !offered.contains(&step) {
                steps.push(Self::step(&correct, before, &step.0, &step.1));
            }
        }
        steps
    }
}
