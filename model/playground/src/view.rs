//! What the page shows of a run after some of its steps.

use highwater_model::family::{Switch, Usage};
use highwater_model::trace::messages::MessageIndex;
use highwater_model::trace::{Event, Story, legend, words};
use serde_json::{Value, json};

use crate::run::Path;
use crate::{compare, verdict};

pub(crate) fn of(whole: &Path<'_>, at: usize) -> Result<Value, Usage> {
    if at > whole.steps.len() {
        return Err(Usage(format!("there is no step {at}: the run has {}", whole.steps.len())));
    }
    let (model, story) = (whole.model, whole.story());
    let mut path = whole.clone();
    path.steps.truncate(at);
    let correct = if model.request.switch == Switch::Nothing {
        None
    } else {
        let model = model.setup.with_correct_rules().open()?;
        let (path, skipped) = compare::follow(&path, &model)?;
        Some(board(&path, &skipped)?)
    };
    let timeline = story.steps.iter().zip(1..).map(|(step, number)| {
        json!({
            "kind": step.action,
            "sentences": sentences(&story, &step.events),
            "landmark": step.scene.landmark,
            "violates": !verdict::invariants(whole, number).is_empty(),
        })
    });
    let properties = model.stepper.properties().into_iter().filter(|property| property.kind != "sometimes");
    Ok(json!({
        "run": whole.run(),
        "starts": model.stepper.starts().len(),
        "properties": properties.map(|property| property.name).collect::<Value>(),
        "lanes": story.lanes,
        "timeline": timeline.collect::<Value>(),
        "board": board(&path, &[])?,
        "correct": correct,
        "explanation": path.execution()?.explanation,
        "legend": legend::of(&story),
    }))
}

/// The end of a path: its nodes, its last step, and what can happen next.
fn board(path: &Path<'_>, skipped: &[usize]) -> Result<Value, Usage> {
    let (story, at) = (path.story(), path.steps.len());
    let has_moved = at > 0 && !skipped.contains(&(at + skipped.len()));
    let (before, events) =
        if has_moved { (at - 1, story.steps[at - 1].events.as_slice()) } else { (at, &[][..]) };
    let lanes = words::scene(&story, at).lanes.iter().zip(&words::scene(&story, before).lanes);
    let nodes = lanes.map(|(now, before)| {
        json!({
            "now": now,
            "before": before,
            "role": words::role(now),
            "leads": words::leads(now),
            "epoch": words::epoch(now),
        })
    });
    let choices = path.possible(at).into_iter().map(|step| {
        let events = path.events(at, &step);
        json!({ "id": path.id(at, &step), "kind": step.kind, "sentences": sentences(&story, &events), "events": events })
    });
    let undelivered = MessageIndex::of(&story).messages.into_iter().filter(|message| message.ends.is_empty());
    let undelivered =
        undelivered.map(|message| json!({ "from": message.from, "to": message.to, "text": message.text }));
    Ok(json!({
        "nodes": nodes.collect::<Value>(),
        "events": events,
        "sentences": sentences(&story, events),
        "choices": choices.collect::<Value>(),
        "undelivered": undelivered.collect::<Value>(),
        "violated": verdict::at_end(path)?,
        "skipped": skipped,
    }))
}

fn sentences(story: &Story, events: &[Event]) -> Vec<String> {
    events.iter().map(|event| words::sentence(story, event, false)).collect()
}
