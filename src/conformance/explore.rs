//! The generated tests and the search in `highwater conformance`: which parts run, and the files that they read and write.

use std::path::Path;

use highwater_conformance_suite::explore::set::Set;
use highwater_conformance_suite::explore::{Explored, PARTS, Part, Plan};
use highwater_conformance_suite::results::{CaseReport, Report};
use highwater_conformance_suite::scenario::{Scenario, ScenarioKind};
use highwater_conformance_suite::selection;
use highwater_conformance_suite::suite::{Item, Known, Target};
use highwater_model::trace::layout::Frame;
use highwater_model::trace::svg;

use crate::arguments::ConformanceArguments;
use crate::input;
use crate::output::{Failure, Sink};

/// The word that selects all written cases.
const WRITTEN: &str = "written";

/// The written cases and parts named on the command line, filtered by its profile.
pub(super) fn select(
    arguments: &ConformanceArguments,
    items: &[Item],
) -> Result<(Vec<Item>, Vec<Part>), Failure> {
    let (mut items, mut parts) = named(arguments, items)?;
    if let Some(profile) = arguments.profile {
        items.retain(|item| profile.includes(&item.scenario));
        parts.retain(|part| profile.includes_part(part));
        if items.is_empty() && parts.is_empty() {
            let name = profile.name();
            return Err(Failure::usage(format!(
                "--profile {name}: none of the named cases is in it; `highwater conformance list --profile {name}` lists its cases"
            )));
        }
    }
    Ok((items, parts))
}

/// The written cases and parts named on the command line, or all of them if none is named.
fn named(arguments: &ConformanceArguments, items: &[Item]) -> Result<(Vec<Item>, Vec<Part>), Failure> {
    let mut words: Vec<String> = arguments.cases.iter().chain(&arguments.only).cloned().collect();
    if words.is_empty() {
        return Ok((items.to_vec(), PARTS.to_vec()));
    }
    let parts = PARTS.iter().filter(|part| words.iter().any(|word| part.is_named(word))).copied().collect();
    let all_written = words.iter().any(|word| word.eq_ignore_ascii_case(WRITTEN));
    words.retain(|word| !word.eq_ignore_ascii_case(WRITTEN) && !PARTS.iter().any(|part| part.is_named(word)));
    let named = if words.is_empty() {
        Vec::new()
    } else {
        selection::select(items.to_vec(), &words).map_err(Failure::usage)?
    };
    Ok((if all_written { items.to_vec() } else { named }, parts))
}

pub(super) fn plan(
    arguments: &ConformanceArguments,
    target: &Target,
    parts: Vec<Part>,
) -> Result<Plan, Failure> {
    let searches = parts.iter().any(Part::is_search);
    for (flag, unused) in [
        ("--search-time", arguments.search_time.is_some() && parts.is_empty()),
        ("--except", !arguments.except.is_empty() && parts.is_empty()),
        ("--schedules", arguments.schedules.is_some() && !searches),
        ("--corpus", arguments.corpus.is_some() && !searches),
    ] {
        if unused {
            return Err(Failure::usage(format!("{flag}: no search is selected; add `search` to the cases")));
        }
    }
    let for_own_servers = [
        ("--nodes", arguments.nodes.is_some()),
        ("--sequence", !arguments.sequence.is_empty()),
        ("--except-sequence", !arguments.except_sequence.is_empty()),
    ];
    for (flag, is_given) in for_own_servers.into_iter().chain([
        ("--workload-time", arguments.workload_time.is_some()),
        ("--dedicated-controllers", arguments.dedicated_controllers),
        ("--histories", arguments.histories.is_some()),
    ]) {
        if is_given && !parts.iter().any(Part::is_workload) {
            return Err(Failure::usage(format!(
                "{flag}: no workload is selected; add `workload` to the cases"
            )));
        }
    }
    if let Some((flag, _)) =
        for_own_servers.iter().find(|(_, is_given)| *is_given && !target.starts_servers())
    {
        return Err(Failure::usage(format!(
            "{flag}: the suite does not start servers for this target; remove the flag"
        )));
    }
    if arguments.dedicated_controllers {
        let checked = match parts.iter().any(|part| part.is_workload() && part.about == ScenarioKind::Cluster)
        {
            true => target.check_dedicated_controllers(arguments.nodes),
            false => Err("only Kafka has them; add `workload-kafka` to the cases".to_owned()),
        };
        checked.map_err(|why| Failure::usage(format!("--dedicated-controllers: {why}")))?;
    }
    if let Some(directory) = &arguments.histories {
        std::fs::create_dir_all(directory).map_err(|error| Failure::output(directory, &error))?;
    }
    let mut plan = Plan::default();
    (plan.workload.time, plan.workload.nodes) = (arguments.workload_time, arguments.nodes);
    plan.workload.dedicated_controllers = arguments.dedicated_controllers;
    plan.workload.histories.clone_from(&arguments.histories);
    plan.workload.sequences.clone_from(&arguments.sequence);
    plan.workload.except_sequences.clone_from(&arguments.except_sequence);
    plan.parts = parts;
    plan.time = arguments.search_time;
    plan.schedules = arguments.schedules.map(|count| count as usize);
    plan.shrink_runs = arguments.shrink_runs;
    plan.known = known(arguments)?;
    if let Some(path) = &arguments.corpus {
        plan.corpus = read_corpus(path)?;
    }
    Ok(plan)
}

pub(super) fn known(arguments: &ConformanceArguments) -> Result<Known, Failure> {
    Known::new(arguments.except.clone()).map_err(|error| Failure::usage(format!("--except: {error}")))
}

/// A corpus that does not exist yet, or is an empty file, has no schedules.
fn read_corpus(path: &Path) -> Result<Vec<Scenario>, Failure> {
    let refused = |error: &dyn std::fmt::Display| {
        Failure::usage(format!(
            "--corpus {}: {error}; name a file that --corpus wrote, or a new one",
            path.display()
        ))
    };
    if path == Path::new("-") {
        return Err(refused(&"a corpus must be a file, since it is both read and written"));
    }
    match input::read(path, input::LARGE) {
        Err(_) if matches!(path.try_exists(), Ok(false)) => Ok(Vec::new()),
        Err(error) => Err(refused(&error)),
        Ok(text) if text.trim().is_empty() => Ok(Vec::new()),
        Ok(text) => text.parse().map(|set: Set| set.scenarios).map_err(|error| refused(&error)),
    }
}

/// The failure to write and draw. It is the shortest one, and unexpected failures take priority.
pub(super) fn shortest_failure(report: &Report) -> Option<&CaseReport> {
    let failed = report
        .cases
        .iter()
        .filter(|case| case.failure.is_some() && (!case.scenario.is_empty() || case.story.is_some()));
    failed.min_by_key(|case| (!case.violates, case.scenario.is_empty(), case.scenario.len()))
}

/// The files that only a run on a target writes.
pub(super) struct Files {
    pub(super) scenario: Option<Sink>,
    pub(super) svg: Option<Sink>,
    pub(super) coverage: Option<Sink>,
    pub(super) corpus: Option<Sink>,
}

impl Files {
    pub(super) fn take_stdout(&self) -> bool {
        [&self.scenario, &self.svg, &self.coverage].into_iter().flatten().any(Sink::is_stdout)
    }

    pub(super) fn write(&self, shortest: Option<&CaseReport>, explored: Explored) -> Result<(), Failure> {
        if let Some(sink) = &self.corpus {
            sink.replace(&Set { scenarios: explored.corpus, ..Set::default() }.to_string())?;
        }
        if let Some(sink) = &self.coverage {
            sink.write(&format!("{:#}\n", serde_json::json!(explored.coverage)))?;
        }
        self.write_failure(shortest)
    }

    /// Leaves the corpus and the coverage file unchanged.
    pub(super) fn leave_search_results(&self, reason: &str) -> Result<(), Failure> {
        [&self.corpus, &self.coverage].into_iter().flatten().try_for_each(|sink| sink.leave(reason))
    }

    pub(super) fn write_failure(&self, shortest: Option<&CaseReport>) -> Result<(), Failure> {
        match (&self.scenario, shortest) {
            (Some(sink), Some(case)) if case.scenario.is_empty() => {
                sink.leave("a workload's failure has a history, and no scenario")?
            }
            (Some(sink), Some(case)) => sink.write(&case.scenario)?,
            (Some(sink), None) => sink.leave("no schedule fails, so there is no scenario")?,
            (None, _) => {}
        }
        let explanation = shortest.map(crate::replay::explanation).unwrap_or_default();
        match (&self.svg, shortest.and_then(|case| case.story.as_ref())) {
            (Some(sink), Some(story)) => {
                sink.write(&svg::render_explained(story, &explanation, &Frame::default()))
            }
            (Some(sink), None) if shortest.is_some() => {
                sink.leave("the failure came before any step that can be drawn")
            }
            (Some(sink), None) => sink.leave("no failure was recorded, so there is nothing to draw"),
            (None, _) => Ok(()),
        }
    }
}
