//! Converts a counterexample of the `kraft` model into a scenario, to test whether another system has the
//! same bug.
//!
//! The model's trace is translated into the [scenario language](crate::scenario), and played on the model itself.
//! The result is a plain scenario that is checked only by invariants (`judge: invariants`). On a
//! system without the bug some steps do not apply, and are skipped and reported.
//!
//! # Guarantee
//! Every scenario is played before it is returned. [`of_kraft`] fails unless the scenario, on the model with
//! the same rules, violates the invariant that corresponds to the property.
//!
//! # Not supported
//! - Other models. [`Execution::scenario`](highwater_model::family::Execution::scenario) writes their runs, without
//!   playing them.
//! - Coarser granularities, liveness, and properties that the suite does not check (see [`JUDGED`]).
//! - A message that outlives its sender's connection (E09). In scenarios both end together.
//! - A fetch that arrives after its sender has moved to a later epoch (E41). It has no effect when the model
//!   is driven as a target.

use highwater_model::check::Options;
use highwater_model::family::{Family, Request, RunReport, Switch, find};
use highwater_model::kraft::rules::granularity;
use highwater_model::kraft::{Kraft, Rules};
use highwater_model::scenario::{NOT_INITIAL, follow, kraft, text, transitions};
use highwater_model::trace::explain::Explanation;
use stateright::Model;

use crate::model::KraftModel;
use crate::play::{Played, play};
use crate::scenario::{self, Scenario};

/// The clauses that the suite checks after each step and that correspond to a property of the model.
pub const JUDGED: [&str; 6] = crate::checks::kraft::MODEL_PROPERTIES;

/// The `kraft` granularity in which messages do not outlive their connection, as in scenarios. A
/// counterexample that cannot be translated at the fine granularity may translate at this one.
pub const GRANULARITY: &str = "connections";

/// Converts a counterexample of `kraft` under `rules` into a scenario.
///
/// # Errors
/// If the counterexample cannot be translated, or the translation violates nothing on the model.
pub fn of_kraft(run: &RunReport, rules: Rules) -> Result<Scenario, String> {
    // A node that goes down takes messages with it, so try stopping it both late and immediately.
    let (mut scenario, mut played) = translate(run, rules, true)?;
    let clause = |played: &Played| played.verdict.failure()?.invariant.clone();
    if clause(&played).is_none() {
        (scenario, played) = translate(run, rules, false)?;
    }
    let Some(clause) = clause(&played) else {
        return Err(format!(
            "the counterexample cannot be written as a scenario: the steps that can be written violate nothing on the model ({:?})",
            played.verdict
        ));
    };
    // The suite may detect the bug earlier, through a different invariant.
    if !scenario.clauses.contains(&clause) {
        scenario.clauses.push(clause);
    }
    Ok(scenario)
}

/// Returns the rules that `switch` selects.
///
/// # Errors
/// If there is no flaw, rule or control of that name.
pub fn rules_of(switch: &Switch) -> Result<Rules, String> {
    let mut rules = Rules::default();
    let none = |what: &str, name: &str| format!("the model kraft has no {what} {name}");
    match switch {
        Switch::Nothing => {}
        Switch::Flaw(id) => {
            let flaw = Kraft::flaws().iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id));
            (flaw.ok_or_else(|| none("flaw", id))?.change)(&mut rules);
        }
        Switch::Control(name) => {
            let control = Kraft::controls().iter().find(|control| control.name == name);
            (control.ok_or_else(|| none("control", name))?.change)(&mut rules);
        }
        Switch::Without(names) => {
            for name in names {
                let rule = Kraft::rules().iter().find(|rule| rule.name == name);
                (rule.ok_or_else(|| none("rule", name))?.off)(&mut rules);
            }
        }
    }
    Ok(rules)
}

/// Searches for a counterexample and converts it into a scenario. Uses the property named in the request, or
/// else the first translatable one that its flaw violates. Uses the named granularity, or else the first at
/// which translation succeeds.
///
/// # Errors
/// The reason the first attempt could not be translated.
pub fn seek(request: &Request, options: &Options<'_>) -> Result<Scenario, String> {
    let rules = rules_of(&request.switch)?;
    let entry = find(Kraft::NAME).map_err(|error| error.0)?;
    let properties: Vec<Option<String>> = match (&request.claim, &request.switch) {
        (None, Switch::Flaw(id)) => {
            let flaw = Kraft::flaws().iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id));
            let breaks = flaw.into_iter().flat_map(|flaw| flaw.breaks);
            let card = entry.card();
            let is_judged = |name: &str| {
                card.claims.iter().any(|property| property.name == name && JUDGED.contains(&property.clause))
            };
            breaks
                .filter(|broken| is_judged(broken.claim))
                .map(|broken| Some(broken.claim.to_owned()))
                .collect()
        }
        (property, _) => vec![property.clone()],
    };
    let granularities: Vec<Option<String>> = match &request.grain {
        Some(granularity) => vec![Some(granularity.clone())],
        None => vec![None, Some(GRANULARITY.to_owned())],
    };
    let mut first = None;
    for granularity in &granularities {
        for property in &properties {
            let request = Request { claim: property.clone(), grain: granularity.clone(), ..request.clone() };
            let planned = entry.plan(&request).map_err(|error| error.0)?;
            for search in planned.iter().filter(|search| search.search() == "safety") {
                match of_kraft(&search.run(options), rules) {
                    Ok(scenario) => return Ok(scenario),
                    Err(error) => drop(first.get_or_insert(error)),
                }
            }
        }
    }
    Err(first.unwrap_or_else(|| "it violates no property that the suite checks after each step".to_owned()))
}

/// Translates as much of a counterexample as possible and plays it on the model.
fn translate(run: &RunReport, rules: Rules, patient: bool) -> Result<(Scenario, Played), String> {
    let story = run.counterexample.as_ref().ok_or("the search found no counterexample")?;
    if run.model != Kraft::NAME {
        return Err(format!("this is a counterexample of {}, not of kraft", run.model));
    }
    if run.grain != "fine" && run.grain != GRANULARITY {
        return Err(format!(
            "the granularity {} makes several messages one step; omit --granularity",
            run.grain
        ));
    }
    if !JUDGED.contains(&story.clause.as_str()) {
        return Err(format!(
            "the suite does not judge {} ({}) after each step; name another violated property with --property",
            story.claim, story.clause
        ));
    }
    let kraft = model_of(run, rules)?;
    let walk = follow(&kraft, story)?;
    if walk.start != kraft.init_states()[0] {
        return Err(NOT_INITIAL.to_owned());
    }
    let script = kraft::lines(kraft.bounds().nodes, &transitions(&walk), patient)?;
    let mut model = KraftModel::new(rules);
    let scenario = scenario::parse(&text(story, &Explanation::default(), &script))
        // Its lines are numbered as it will be written.
        .and_then(|scenario| scenario::parse(&scenario.to_string()))
        .map_err(|error| format!("the counterexample cannot be written: {error}"))?;
    let played = play(&scenario, &mut model, 1);
    Ok((scenario, played))
}

/// Rebuilds the model that was searched.
fn model_of(run: &RunReport, rules: Rules) -> Result<Kraft, String> {
    let mut bounds = Kraft::bounds_at(highwater_model::family::Scale::Default);
    for bound in Kraft::bound_table() {
        let value = run.bounds.get(bound.name).and_then(serde_json::Value::as_u64);
        let value = value.and_then(|value| u8::try_from(value).ok());
        (bound.set)(&mut bounds, value.ok_or_else(|| format!("the report does not say --{}", bound.name))?);
    }
    if run.grain == GRANULARITY {
        bounds.grain |= granularity::CONNECTIONS;
    }
    Ok(Kraft::new(bounds, rules))
}

// The former name.
#[doc(hidden)]
pub use GRANULARITY as GRAIN;
