//! `highwater check`: runs searches and reports the results.

mod junit;
mod resume;
#[cfg(feature = "full")]
mod shared;
mod terminal;

use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;

#[cfg(feature = "suite")]
use highwater_conformance_suite::counterexample;
use highwater_model::catalogue;
use highwater_model::check::{Checkpoints, Observer, Options, Peers, Verdict};
use highwater_model::family::{
    Entry, Execution, Family, Planned, Report, Request, RunReport, RunScale, Searches, Switch,
};
use highwater_model::kraft::Kraft;

use self::terminal::{Detail, format_run, summary};
use crate::arguments::{CheckArguments, Saving, SearchChoice};
use crate::features::Feature;
use crate::output::{self, Exit, Failure, Sink};
use crate::progress::Shown;
use crate::{explain, searching, specifications};

/// The plan's name for the search that can be distributed and checkpointed.
const SAFETY: &str = "safety";

pub(crate) fn run(arguments: &CheckArguments) -> Result<Exit, Failure> {
    let planned = plan(arguments)?;
    #[cfg(feature = "full")]
    if let Some(company) = crate::processes::ProcessGroup::of(&arguments.sharing)? {
        return shared::run(arguments, &planned, company);
    }
    let sinks = Sinks::open(arguments)?;
    let options = Options { symmetry: !arguments.no_symmetry, ..searching::options(&arguments.resources)? };
    let (checkpoints, spill) = (checkpoints(&arguments.saving)?, spill(&arguments.saving)?);
    let (mut report, mut represented) = (Report { runs: Vec::new() }, Vec::new());
    let mut executions = Vec::new();
    for search in &planned {
        let shown = Shown::new(format!("{} {}", search.model(), search.search()))
            .spilling(spill)
            .abstracting(!arguments.no_abstraction)
            .counting_states(arguments.count_states);
        // The directory holds the checkpoints of one search.
        let checkpoints = checkpoints.filter(|_| report.runs.is_empty());
        let run = if search.search() == SAFETY && (checkpoints.is_some() || spill.is_some()) {
            run_in(search.as_ref(), &options, &shown, None, checkpoints)?
        } else {
            run_one(search.as_ref(), &options, &shown)
        };
        // A search that ended early has not expanded all of its orbits.
        let counted = shown.represented().map(|states| states.load(Relaxed));
        let counted = counted.filter(|states| *states > 0 && run.verdict == Verdict::Holds);
        let execution = explain::of_run(&run);
        if !sinks.takes_stdout() {
            output::print_styled(&format_run(&run, execution.as_ref(), counted, Detail::of(arguments)))?;
        }
        executions.push(execution);
        represented.push(counted);
        report.runs.push(run);
        if searching::interrupted() {
            break;
        }
    }
    sinks.write(&report, &executions, &represented, planned.len())?;
    if let Some(sink) = &sinks.scenario {
        let scenario = match executions.iter().flatten().next() {
            None => Err("there is no counterexample to write".to_owned()),
            // The model kraft is also a target, so its counterexamples are played before they are written.
            #[cfg(feature = "suite")]
            Some(run) if run.story.model == Kraft::NAME && report.verdict() == Verdict::Violated => {
                counterexample::seek(&request(arguments)?, &Options { observer: None, ..options }).map(
                    |scenario| format!("{}{scenario}", highwater_model::scenario::comments(&run.explanation)),
                )
            }
            Some(run) => run.scenario().map_err(|error| error.0),
        };
        scenario.map_or_else(|because| sink.leave(&because), |text| sink.write(&text))?;
    }
    qualify(&report, &planned, &sinks)?;
    if !sinks.takes_stdout() {
        output::print(&summary(&report, planned.len()))?;
    }
    let all_ran = report.runs.len() == planned.len();
    Ok(match report.verdict() {
        Verdict::Holds if !all_ran => Exit::Incomplete,
        verdict => verdict.into(),
    })
}

/// If a broken protocol holds, says where it does not (`check/vacuity/2`).
fn qualify(report: &Report, planned: &[Box<dyn Planned>], sinks: &Sinks) -> Result<(), Failure> {
    let holding = planned.iter().filter(|_| report.verdict() == Verdict::Holds);
    let mut violations: Vec<&String> = holding.flat_map(|search| search.known_violations()).collect();
    violations.sort();
    violations.dedup();
    for violation in violations {
        let note = format!("this does not show that the change is safe: {violation}");
        if sinks.takes_stdout() {
            output::say(&note);
        } else {
            output::print(&format!("{note}\n"))?;
        }
    }
    Ok(())
}

/// The checkpoint settings. Creates the directory if needed.
fn checkpoints(saving: &Saving) -> Result<Option<Checkpoints<'_>>, Failure> {
    let Some(directory) = &saving.checkpoint else { return Ok(None) };
    fs::create_dir_all(directory).map_err(|error| {
        Failure::usage(format!("--checkpoint {}: cannot be created: {error}", directory.display()))
    })?;
    Ok(Some(Checkpoints { directory, every: saving.checkpoint_every, resume: saving.resume }))
}

/// The spill directory. An unwritable one is rejected now, rather than when memory runs out.
fn spill(saving: &Saving) -> Result<Option<&Path>, Failure> {
    let Some(directory) = &saving.spill else { return Ok(None) };
    let probe = directory.join(format!("spill-{}", std::process::id()));
    let tried = fs::create_dir_all(directory)
        .and_then(|()| fs::write(&probe, [0]))
        .and_then(|()| fs::remove_file(&probe));
    tried.map(|()| Some(directory.as_path())).map_err(|error| {
        Failure::usage(format!(
            "--spill {}: cannot be written: {error}; give a directory with free space",
            directory.display()
        ))
    })
}

/// The named model, or all.
fn models(arguments: &CheckArguments) -> Result<Vec<&'static dyn Entry>, Failure> {
    Ok(match &arguments.model {
        Some(name) => vec![specifications::find_model(name)?],
        None => catalogue().to_vec(),
    })
}

fn request(arguments: &CheckArguments) -> Result<Request, Failure> {
    Ok(Request {
        scale: if arguments.deep { RunScale::Deep } else { RunScale::Default },
        claim: arguments.property.clone(),
        searches: match arguments.search {
            SearchChoice::Both => Searches::Both,
            SearchChoice::Safety => Searches::Safety,
            SearchChoice::Liveness => Searches::Liveness,
        },
        ..searching::request(&arguments.shape, &models(arguments)?)?
    })
}

/// Plans the searches. All validation happens here, before the first one starts.
fn plan(arguments: &CheckArguments) -> Result<Vec<Box<dyn Planned>>, Failure> {
    for (flag, is_given, feature) in [
        (
            "--scenario",
            arguments.scenario.is_some() && arguments.model.as_deref() == Some(Kraft::NAME),
            Feature::Suite,
        ),
        ("--processes", arguments.sharing.processes.is_some(), Feature::Full),
        ("--hosts", arguments.sharing.hosts.is_some(), Feature::Full),
    ] {
        if is_given && !feature.is_built() {
            return Err(Failure::usage(feature.lacks(flag)));
        }
    }
    let request = request(arguments)?;
    if let Some((name, value)) = request.bounds.first().filter(|_| arguments.quick) {
        return Err(Failure::usage(format!(
            "--{name} {value}: --quick has fixed bounds; omit one of the two"
        )));
    }
    let mut models = models(arguments)?;
    if let (None, Switch::Flaw(id)) = (&arguments.model, &request.switch) {
        models.retain(|model| searching::has_flaw(*model, id));
        if models.is_empty() {
            return Err(Failure::usage(format!(
                "--flaw {id}: no model has this flaw; `highwater flaws` lists theirs, and specs/flaws/ also has those of the reference"
            )));
        }
    }
    let mut planned = Vec::new();
    for model in models {
        planned.extend(if arguments.quick {
            model.plan_quick(&request.switch, request.searches)?
        } else {
            resume::at_default_bounds(model, &request, arguments).map_or_else(|| model.plan(&request), Ok)?
        });
    }
    Ok(planned)
}

fn run_one(search: &dyn Planned, options: &Options<'_>, shown: &Shown) -> RunReport {
    let run = search.run(&Options { observer: Some(shown), ..*options });
    shown.finish();
    run
}

fn run_in(
    search: &dyn Planned,
    options: &Options<'_>,
    shown: &Shown,
    peers: Option<&mut dyn Peers>,
    checkpoints: Option<Checkpoints<'_>>,
) -> Result<RunReport, Failure> {
    let run = search.run_in(&Options { observer: Some(shown), ..*options }, peers, checkpoints);
    shown.finish();
    Ok(run?)
}

/// The requested output files, opened before the search.
#[derive(Default)]
struct Sinks {
    json: Option<Sink>,
    junit: Option<Sink>,
    svg: Option<Sink>,
    html: Option<Sink>,
    itf: Option<Sink>,
    scenario: Option<Sink>,
}

impl Sinks {
    fn open(arguments: &CheckArguments) -> Result<Self, Failure> {
        let [json, junit, svg, html, itf, scenario] = output::open_all([
            ("--json", &arguments.json),
            ("--junit", &arguments.junit),
            ("--svg", &arguments.svg),
            ("--html", &arguments.html),
            ("--itf", &arguments.itf),
            ("--scenario", &arguments.scenario),
        ])?;
        Ok(Self { json, junit, svg, html, itf, scenario })
    }

    fn takes_stdout(&self) -> bool {
        [&self.json, &self.junit, &self.svg, &self.html, &self.itf, &self.scenario]
            .into_iter()
            .flatten()
            .any(Sink::is_stdout)
    }

    fn write(
        &self,
        report: &Report,
        executions: &[Option<Execution>],
        represented: &[Option<u64>],
        planned: usize,
    ) -> Result<(), Failure> {
        if let Some(sink) = &self.junit {
            sink.write(&junit::render(report, executions, planned)?)?;
        }
        if let Some(sink) = &self.json {
            // `RunReport` is exhaustive, so the count is added to its JSON.
            let mut json = serde_json::to_value(report).expect("a report is JSON");
            for (run, states) in represented.iter().enumerate() {
                if let Some(states) = *states {
                    json["runs"][run]["represented"] = states.into();
                }
            }
            for (run, execution) in executions.iter().enumerate() {
                if let Some(execution) = execution {
                    json["runs"][run]["counterexample"] = explain::story_json(execution);
                }
            }
            sink.write(&format!("{json:#}\n"))?;
        }
        explain::write(
            executions.iter().flatten().next(),
            [&self.svg, &self.html, &self.itf].map(Option::as_ref),
        )
    }
}
