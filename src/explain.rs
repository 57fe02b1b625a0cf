//! `highwater explain`: replays a stored run on its model, says what went wrong, and converts it.

use highwater_model::family::{Execution, RunReport};
use highwater_model::trace::layout::Frame;
use highwater_model::trace::words::{self, Ending};
use highwater_model::trace::{html, svg, text};
use serde_json::Value;

use crate::arguments::ExplainArguments;
use crate::output::{self, Exit, Failure, Sink};
use crate::{input, searching, specifications};

pub(crate) fn run(arguments: &ExplainArguments) -> Result<Exit, Failure> {
    let refused = |error: &dyn std::fmt::Display| {
        Failure::usage(format!(
            "{}: {error}; give an ITF trace, or a report of `highwater check --json`",
            arguments.file.display()
        ))
    };
    let on = match &arguments.model {
        Some(name) => {
            Some((name.as_str(), searching::request(&arguments.shape, &[specifications::find_model(name)?])?))
        }
        None => None,
    };
    let text = input::read(&arguments.file, Execution::BYTES_MAX)
        .map_err(|error| refused(&format!("cannot be read: {error}")))?;
    let execution = Execution::read(&text, on.as_ref().map(|(name, request)| (*name, request)))
        .map_err(|error| refused(&error))?;
    let script = arguments.scenario.as_ref().map(|_| execution.scenario()).transpose()?;
    let sinks = output::open_all([
        ("--json", &arguments.json),
        ("--svg", &arguments.svg),
        ("--html", &arguments.html),
        ("--itf", &arguments.itf),
        ("--scenario", &arguments.scenario),
    ])?;
    if !sinks.iter().flatten().any(Sink::is_stdout) {
        output::print_styled(&text::render_explained(
            &execution.story,
            &execution.explanation,
            &output::text_style(),
        ))?;
    }
    let [json, svg, html, itf, scenario] = sinks.each_ref().map(Option::as_ref);
    if let Some(sink) = json {
        sink.write(&format!("{:#}\n", story_json(&execution)))?;
    }
    write(Some(&execution), [svg, html, itf])?;
    if let Some((sink, script)) = scenario.zip(script) {
        sink.write(&script)?;
    }
    Ok(if words::ending(&execution.story) == Ending::Violation { Exit::Violated } else { Exit::Holds })
}

/// A search's counterexample or witness. If it cannot be explained, it says so, and the search's result is not lost.
pub(crate) fn of_run(run: &RunReport) -> Option<Execution> {
    let story = run.counterexample.as_ref()?;
    Some(Execution::of_run(run)?.unwrap_or_else(|error| {
        Execution::unchecked(story.clone(), &format!("This run cannot be explained: {error}."))
    }))
}

/// `Story` is exhaustive, so the explanation is added to its JSON.
pub(crate) fn story_json(execution: &Execution) -> Value {
    let mut json = serde_json::json!(execution.story);
    json["explanation"] = serde_json::json!(execution.explanation);
    json
}

/// Writes the diagram, the page and the ITF trace, each if it has a sink.
pub(crate) fn write(execution: Option<&Execution>, sinks: [Option<&Sink>; 3]) -> Result<(), Failure> {
    let renderers: [fn(&Execution) -> String; 3] = [
        |run| svg::render_explained(&run.story, &run.explanation, &Frame::default()),
        |run| html::render_explained(&run.story, &run.explanation),
        Execution::itf,
    ];
    for ((sink, render), verb) in sinks.into_iter().zip(renderers).zip(["draw", "draw", "write"]) {
        match (sink, execution) {
            (None, _) => {}
            (Some(sink), Some(execution)) => sink.write(&render(execution))?,
            (Some(sink), None) => sink.leave(&format!("there is no counterexample to {verb}"))?,
        }
    }
    Ok(())
}
