//! `highwater history`: checks what the clients of Kafka or ZooKeeper saw.

use std::fmt::Write as _;

use highwater_conformance_history::History;
use highwater_conformance_suite::report::first_line;
use highwater_conformance_suite::results::quoted;
use highwater_model::trace::layout::Frame;
use highwater_model::trace::{html, svg};

use crate::arguments::HistoryArguments;
use crate::output::{self, Exit, Failure};
use crate::{input, replay};

/// The largest history, of about five million operations.
const BYTES_MAX: u64 = 2 << 30;

/// How many anomalies after the first are listed.
const OTHERS_MAX: usize = 10;

pub(crate) fn run(arguments: &HistoryArguments) -> Result<Exit, Failure> {
    let name = arguments.history.display().to_string();
    let refused =
        |why: String| Failure::usage(format!("{name}: {why}; specs/histories.md describes the format"));
    let text = input::read(&arguments.history, BYTES_MAX)
        .map_err(|error| refused(format!("cannot be read: {error}")))?;
    let history = History::parse(&text).map_err(refused)?;
    drop(text);
    let [json, cut, picture, page] = output::open_all([
        ("--json", &arguments.json),
        ("--cut", &arguments.cut),
        ("--svg", &arguments.svg),
        ("--html", &arguments.html),
    ])?;

    let findings = history.check();
    let (verdict, exit) = match (findings.anomalies.is_empty(), findings.unverified.is_empty()) {
        (false, _) => ("violated", Exit::Violated),
        (true, false) => ("incomplete", Exit::Incomplete),
        (true, true) => ("holds", Exit::Holds),
    };
    let mut text = String::new();
    if let Some((first, others)) = findings.anomalies.split_first() {
        let _ = writeln!(
            text,
            "{}\n\nfound     {}\nexpected  {}\nclause    {}\n",
            history.listing(first),
            first.found,
            first.expected,
            first.clause
        );
        if first.violation.is_some() {
            text.push_str("the file states this violation; its operations do not show it\n");
        }
        for other in others.iter().take(OTHERS_MAX) {
            let source = if other.violation.is_some() { ", as the file states" } else { "" };
            let _ = writeln!(text, "also {}{source}: {}", other.clause, first_line(&other.found));
        }
        if others.len() > OTHERS_MAX {
            let _ = writeln!(text, "and {} more, which --json lists", others.len() - OTHERS_MAX);
        }
    } else {
        findings.unverified.iter().for_each(|why| _ = writeln!(text, "{why}"));
    }
    findings
        .warnings
        .iter()
        .take(OTHERS_MAX)
        .for_each(|warning| _ = writeln!(text, "{}", warning.as_warning()));
    findings.cycles.iter().for_each(|cycle| _ = writeln!(text, "{cycle}"));
    let _ = writeln!(text, "{} operations: {verdict}", history.len());

    let sinks = [&cut, &picture, &page];
    if let Some(anomaly) = findings.anomalies.first() {
        let story = history.story(anomaly, &name, &format!("highwater history {}", quoted(&name)));
        let explanation = replay::explain_finding(&story, &anomaly.found);
        let mut lines = Vec::new();
        history.cut(anomaly).write(&mut lines).map_err(|error| Failure::usage(format!("--cut: {error}")))?;
        let contents = [
            String::from_utf8_lossy(&lines).into_owned(),
            svg::render_explained(&story, &explanation, &Frame::default()),
            html::render_explained(&story, &explanation),
        ];
        sinks
            .into_iter()
            .zip(contents)
            .try_for_each(|(sink, content)| sink.iter().try_for_each(|sink| sink.write(&content)))?;
    } else {
        sinks.into_iter().flatten().try_for_each(|sink| sink.leave("the history has no anomaly"))?;
    }
    let report = serde_json::json!({
        "verdict": verdict, "operations": history.len(), "anomalies": findings.anomalies, "unverified": findings.unverified,
        "warnings": findings.warnings, "cycles": findings.cycles,
    });
    let takes_stdout = sinks.into_iter().flatten().any(output::Sink::is_stdout);
    output::report(json.as_ref(), &report, if takes_stdout { "" } else { &text })?;
    Ok(exit)
}
