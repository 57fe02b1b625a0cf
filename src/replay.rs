//! `highwater replay`: plays a scenario file on a target.

use std::path::Path;

use highwater_conformance_suite::admission::{Event, Seen, Trace};
use highwater_conformance_suite::report::{first_line, terminal};
use highwater_conformance_suite::results::{CaseReport, quoted};
use highwater_conformance_suite::scenario;
use highwater_conformance_suite::suite::{self, Item, Options};
use highwater_conformance_suite::targets::Capability;
use highwater_model::trace::explain::Explanation;
use highwater_model::trace::layout::Frame;
use highwater_model::trace::{Story, html as page, svg, text};

use crate::arguments::ReplayArguments;
use crate::conformance::{Watch, exit, prepare};
use crate::output::{self, Exit, Failure};
use crate::{input, targets};

pub(crate) fn run(arguments: &ReplayArguments) -> Result<Exit, Failure> {
    let path = &arguments.scenario;
    let text = read(path)?;
    if text.trim_start().starts_with('{')
        && text.contains("\"vars\"")
        && text.contains("\"states\"")
        && !text.contains("\"steps\"")
    {
        return Err(Failure::usage(format!(
            "{}: is an ITF trace; `highwater explain` replays it, and its --scenario converts it",
            path.display()
        )));
    }
    let scenario =
        scenario::read(&text).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    let target = targets::open(&arguments.on)?;
    let [json, svg, html, events] = output::open_all([
        ("--json", &arguments.json),
        ("--svg", &arguments.svg),
        ("--html", &arguments.html),
        ("--events", &arguments.events),
    ])?;
    // An unreachable target is reported below.
    let builder = events.as_ref().and_then(|_| target.builder().ok());
    let can = builder.map(|builder| builder.capabilities()).unwrap_or_default();
    let seen = Trace {
        quorum: scenario.quorum.clone(),
        pre_vote: scenario.pre_vote.unwrap_or(!can.contains(&Capability::NoPreVote)),
        push: can.contains(&Capability::Push),
        ..Trace::default()
    };
    let is_dynamic = scenario.is_dynamic();
    prepare()?;
    let item = Item { id: name(path), scenario, text };
    let options = Options {
        seed: arguments.on.seed,
        strict: true,
        command: Some(format!("highwater replay {}", quoted(&path.display().to_string()))),
        tell_all: true,
        ..Options::default()
    };
    let watch = Watch::new(target.name.clone());
    let report = suite::run(&target, &[item], &options, &watch);
    watch.finish();
    let report = report
        .map_err(|error| Failure::usage(format!("--target {}: cannot be reached: {error}", target.name)))?;
    let Some(case) = report.cases.first() else { return Ok(Exit::Incomplete) };
    let explanation = explanation(case);
    let sinks = [&json, &svg, &html, &events];
    if !sinks.into_iter().flatten().any(|sink| sink.is_stdout()) {
        let mut output = String::new();
        if let Some(story) = case.story.as_ref().filter(|_| arguments.trace || case.failure.is_some()) {
            output.push_str(&text::render_explained(story, &explanation, &output::text_style()));
            output.push('\n');
        }
        if case.failure.is_some() || case.because.is_some() {
            output.push_str(&terminal::failure(case));
            output.push('\n');
        }
        output::print_styled(&format!("{output}{}\n", terminal::summary(&report)))?;
    }
    if let Some(sink) = &json {
        sink.write(&report.json())?;
    }
    match &events {
        Some(sink) if seen.quorum.is_empty() => {
            sink.leave("the scenario is for a cluster of brokers, and only quorums have traces")?;
        }
        Some(sink) if is_dynamic => {
            sink.leave("the scenario's voters change, and traces have fixed voters")?
        }
        Some(sink) => {
            let lacks_log = |event: &&Event| matches!(&event.seen, Seen::Up(seen) if seen.log.is_none());
            let without = case.events.iter().filter(lacks_log).count();
            if without > 0 {
                output::complain(&format!(
                    "--events: {without} events have no log, because of a snapshot or the length of the run"
                ));
            }
            let trace = Trace { events: case.events.clone(), ..seen };
            let json = serde_json::to_string_pretty(&trace).expect("a trace is JSON");
            sink.write(&format!("{json}\n"))?;
        }
        None => {}
    }
    for (sink, is_picture) in [(&svg, true), (&html, false)] {
        match (sink, &case.story) {
            (None, _) => {}
            (Some(sink), Some(story)) if is_picture => {
                sink.write(&svg::render_explained(story, &explanation, &Frame::default()))?
            }
            (Some(sink), Some(story)) => sink.write(&page::render_explained(story, &explanation))?,
            (Some(sink), None) => sink.leave("nothing was played, so there is nothing to draw")?,
        }
    }
    Ok(exit(report.outcome))
}

/// What a case's story says of its failure, if it has one.
pub(crate) fn explanation(case: &CaseReport) -> Explanation {
    let (Some(story), Some(failure)) = (&case.story, &case.failure) else { return Explanation::default() };
    explain_finding(story, &failure.found)
}

/// A server's log is quoted only at the end of the story.
pub(crate) fn explain_finding(story: &Story, found: &str) -> Explanation {
    let mut explanation = Explanation::of_failure(story, first_line(found));
    explanation.found = Some(found.to_owned());
    explanation
}

/// The scenario's name, taken from its file name.
fn name(path: &Path) -> String {
    match path.file_stem() {
        Some(_) if path == Path::new("-") => "standard-input".to_owned(),
        Some(stem) => stem.to_string_lossy().into_owned(),
        None => path.display().to_string(),
    }
}

fn read(path: &Path) -> Result<String, Failure> {
    let refused = |error: &dyn std::fmt::Display| {
        Failure::usage(format!(
            "{}: cannot be read: {error}; give a text or JSON scenario, as described in specs/scenarios.md",
            path.display()
        ))
    };
    input::read(path, input::MEDIUM).map_err(|error| refused(&error))
}
