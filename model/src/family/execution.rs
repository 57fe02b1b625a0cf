//! One run of a model, with its explanation, and its forms as a trace and as a scenario.

use serde_json::{Map, Value, json};

use super::replay::{Replayed, replay, respelled};
use super::{Report, Request, RunReport, Searches, Switch, Usage, find};
use crate::scenario;
use crate::trace::explain::Explanation;
use crate::trace::{Story, itf};

/// The most steps that a file may have.
const STEPS_MAX: usize = 10_000;

/// A run that was replayed on its model, or else only read from a file.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Execution {
    /// The rules, and every bound by name.
    pub request: Request,
    /// The run. Its kind is `path` if it violates nothing.
    pub story: Story,
    /// What went wrong.
    pub explanation: Explanation,
    /// `None` if the run was not replayed.
    scenario: Option<Result<String, String>>,
}

impl Execution {
    /// The size of the largest text that [`Execution::read`] takes.
    pub const BYTES_MAX: u64 = 16 << 20;

    /// Replays the states of `story` on the model that it names, and tells and judges them anew. The story's property
    /// comes first if several are violated.
    ///
    /// # Errors
    /// If the request is invalid, or the states are no run of that model.
    pub fn of_story(request: &Request, story: &Story) -> Result<Self, Usage> {
        let Replayed { request, story, explanation, scenario } = match find(&story.model)?.name() {
            "zab" => replay(request, story, scenario::zab::write),
            "zk-election" => replay(request, story, scenario::zk_election::write),
            "zk-controller" => replay(request, story, scenario::zk_controller::write),
            "isr" => replay(request, story, scenario::isr::write),
            "kraft" => replay(request, story, scenario::kraft::write),
            "raft" => replay(request, story, scenario::raft::write),
            "kraft-voters" => replay(request, story, scenario::kraft_voters::write),
            "raft-members" => replay(request, story, scenario::raft_members::write),
            other => Err(Usage(format!("runs of {other} cannot be replayed"))),
        }?;
        Ok(Self { request, story, explanation, scenario: Some(scenario) })
    }

    /// Replays the counterexample or witness of a search, if it has one.
    pub fn of_run(run: &RunReport) -> Option<Result<Self, Usage>> {
        let story = run.counterexample.as_ref()?;
        Some(request_of(&origin_of(run)).and_then(|request| Self::of_story(&request, story)))
    }

    /// Reads an ITF trace, or the first counterexample of a JSON report. It is replayed on the model and request in
    /// `on`, or else on those that the text names. A run of another model is only read.
    ///
    /// # Errors
    /// If the text is damaged or too large, or its states are no run of the model.
    pub fn read(text: &str, on: Option<(&str, &Request)>) -> Result<Self, Usage> {
        if text.len() as u64 > Self::BYTES_MAX {
            return Err(Usage(format!("it is over the limit of {} MiB", Self::BYTES_MAX >> 20)));
        }
        let json: Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|error| Usage(format!("it is not JSON: {error}")))?;
        let (mut story, origin) =
            if json.get("runs").is_some() { of_report(json) } else { of_trace(&json) }.map_err(Usage)?;
        // A command from a file is not ours to recommend.
        story.command.clear();
        let (model, request) = match (on, origin["model"].as_str()) {
            (Some((model, request)), _) => (model, request.clone()),
            (None, Some(model)) => (model, request_of(&origin)?),
            (None, None) => {
                return Ok(Self::unchecked(
                    story,
                    "This run is of no model of the command, so it is shown and not checked.",
                ));
            }
        };
        story.model = format!("{model:.80}");
        origin["property"].as_str().unwrap_or_default().clone_into(&mut story.claim);
        Self::of_story(&request, &story)
    }

    /// A story as it is, with `remark` as its only explanation.
    pub fn unchecked(story: Story, remark: &str) -> Self {
        let mut explanation = Explanation::default();
        explanation.summary.push(remark.to_owned());
        Self { request: Request::default(), story, explanation, scenario: None }
    }

    /// Whether a model has taken every step.
    pub fn is_replayed(&self) -> bool {
        self.scenario.is_some()
    }

    /// The run as an ITF trace, which [`Execution::read`] takes back.
    pub fn itf(&self) -> String {
        if !self.is_replayed() {
            return itf::render(&self.story, &self.explanation, &Value::Null);
        }
        let (request, mut story) = (&self.request, self.story.clone());
        // Names in Quint and TLA+ have no hyphens.
        for scene in story.steps.iter_mut().map(|step| &mut step.scene).chain([&mut story.start]) {
            scene.state = respelled(&scene.state, '-', "_");
        }
        let bounds: Map<String, Value> =
            request.bounds.iter().map(|(name, value)| (name.clone(), (*value).into())).collect();
        let origin = json!({
            "model": story.model,
            "search": if request.searches == Searches::Liveness { "liveness" } else { "safety" },
            "grain": request.grain,
            "bounds": bounds,
            "switched": story.switched,
            "property": story.claim,
        });
        itf::render(&story, &self.explanation, &origin)
    }

    /// The run as the text of a scenario, for `highwater replay`.
    ///
    /// # Errors
    /// If scenarios have no steps for it.
    pub fn scenario(&self) -> Result<String, Usage> {
        let text = self.scenario.clone().unwrap_or_else(|| Err("no model has replayed it".to_owned()));
        text.map_err(|why| Usage(format!("the run cannot be written as a scenario: {why}")))
    }
}

/// What a trace records of its search, under the names that a report has.
fn origin_of(run: &RunReport) -> Value {
    json!({
        "model": run.model,
        "search": run.search,
        "grain": run.grain,
        "bounds": run.bounds,
        "switched": run.switched,
        "property": run.counterexample.as_ref().map(|story| &story.claim),
    })
}

fn request_of(origin: &Value) -> Result<Request, Usage> {
    let damaged = |name: &str| Usage(format!("its `{name}` is damaged: {:.80}", origin[name].to_string()));
    let switch = match origin["switched"].as_str().and_then(|switched| switched.split_once(' ')) {
        None if origin["switched"].is_null() => Switch::Nothing,
        Some(("flaw", flaw)) => Switch::Flaw(flaw.split(' ').next().unwrap_or_default().to_owned()),
        Some(("without", rules)) => Switch::Without(rules.split(", ").map(str::to_owned).collect()),
        Some(("control", name)) => Switch::Control(name.to_owned()),
        _ => return Err(damaged("switched")),
    };
    let bounds = origin["bounds"].as_object().and_then(|bounds| {
        bounds.iter().map(|(name, value)| Some((name.clone(), value.as_i64()?))).collect()
    });
    Ok(Request {
        bounds: bounds.ok_or_else(|| damaged("bounds"))?,
        grain: origin["grain"].as_str().map(str::to_owned),
        switch,
        searches: if origin["search"] == "liveness" { Searches::Liveness } else { Searches::Safety },
        ..Request::default()
    })
}

fn of_report(json: Value) -> Result<(Story, Value), String> {
    let report: Report = serde_json::from_value(json)
        .map_err(|error| format!("it is not a report of `check`: {:.200}", error.to_string()))?;
    let found = report.runs.iter().find_map(|run| Some((run, run.counterexample.clone()?)));
    let (run, story) = found.ok_or("the report has no counterexample")?;
    admit_steps(story.steps.len())?;
    // The states of a plain Stateright model are text.
    let origin = if story.start.state.is_string() { Value::Null } else { origin_of(run) };
    Ok((story, origin))
}

fn of_trace(json: &Value) -> Result<(Story, Value), String> {
    admit_steps(json["states"].as_array().map_or(0, Vec::len).saturating_sub(1))?;
    let story = itf::read(json).map_err(|error| format!("it is not an ITF trace: {error}"))?;
    let Some(origin) = json["#meta"].get("highwater") else { return Ok((story, Value::Null)) };
    let origin = origin.as_str().and_then(|text| serde_json::from_str::<Value>(text).ok());
    Ok((
        story,
        origin.filter(|origin| origin["model"].is_string()).ok_or("`highwater` in its `#meta` is damaged")?,
    ))
}

fn admit_steps(steps: usize) -> Result<(), String> {
    if steps > STEPS_MAX {
        Err(format!("it has {steps} steps, over the limit of {STEPS_MAX}"))
    } else {
        Ok(())
    }
}
