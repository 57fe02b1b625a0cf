//! Checks a specification: exhaustively with either search, or by random walks.

use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use highwater_stateright::story::{Story, itf};
use highwater_stateright::{Checkable, Highwater, Results};
use serde_json::Value;
use stateright::{Checker, Expectation, HasDiscoveries};

use crate::explain::{self, Switchable};
use crate::walk;

/// The exit codes of `highwater check`.
pub(crate) const VIOLATED: u8 = 1;
pub(crate) const INCOMPLETE: u8 = 3;

/// A command's report and exit code.
pub(crate) type Outcome = Result<(String, ExitCode), clap::Error>;

pub(crate) fn usage(problem: impl std::fmt::Display) -> clap::Error {
    clap::Error::raw(clap::error::ErrorKind::ValueValidation, format!("{problem}\n"))
}

/// What the searches need besides the model.
pub trait Specification: Checkable {
    /// Its name in reports.
    const NAME: &'static str;

    /// The same state for all that differ only in the names of their nodes.
    fn representative(&self, state: &Self::State) -> Self::State;

    /// Improves the story of a path, which is otherwise drawn from `Debug` output.
    fn redraw(&self, _start: &Self::State, _steps: &[(Self::Action, Self::State)], _story: &mut Story) {}

    /// The node that takes an action. Random walks slow some nodes down for a while, as a partition would.
    fn node_of(&self, _action: &Self::Action) -> Option<usize> {
        None
    }

    /// A factor on how often random walks take an action. `speed` gives the current speed, at most 1, of a node or of
    /// anything else that the model numbers.
    fn weight(&self, _state: &Self::State, _action: &Self::Action, _speed: impl FnMut(usize) -> f64) -> f64 {
        1.0
    }
}

/// How to search.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Search")]
pub(crate) struct Search {
    /// Use Stateright's own checker, without symmetry
    #[arg(long, conflicts_with_all = ["walks", "timeout", "memory", "json", "svg", "html", "itf"])]
    stateright: bool,
    /// Take this many random walks instead. Without a violation, the verdict is "sampled" and the exit code 3
    #[arg(long, value_name = "N", conflicts_with_all = ["threads", "timeout", "memory", "json", "svg", "html", "itf"])]
    walks: Option<NonZeroUsize>,
    /// The seed of the first walk
    #[arg(long, value_name = "N", default_value_t = 1, requires = "walks")]
    seed: u64,
    /// [default: all cores]
    #[arg(long, value_name = "N")]
    threads: Option<NonZeroUsize>,
    /// Stop, incomplete, after this time
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,
    /// Stop, incomplete, once the search uses this many GiB
    #[arg(long, value_name = "GIB", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    memory: u16,
    /// Write the report as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Draw the counterexample
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Write the counterexample as a page to step through
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Write the counterexample as an ITF trace, for Quint's and Apalache's tools
    #[arg(long, value_name = "FILE")]
    itf: Option<PathBuf>,
}

impl Search {
    /// Checks each model until one does not pass. Each comes with the flags of its bounds. If a rule is switched off,
    /// `matters_at` has the bounds at which that is known to break a property.
    pub(crate) fn run<M: Switchable>(&self, models: Vec<(String, M)>, matters_at: Option<String>) -> Outcome {
        // A bad path fails early, and a search that is killed leaves no earlier pass behind.
        write("--json", self.json.as_deref(), "")?;
        write("--itf", self.itf.as_deref(), "")?;
        let (mut report, mut verdict, mut json) = (String::new(), ExitCode::SUCCESS, Value::Null);
        for (bounds, model) in models {
            let has_liveness =
                model.properties().iter().any(|one| one.expectation == Expectation::Eventually);
            if has_liveness && (self.stateright || self.walks.is_some()) {
                return Err(usage(
                    "this rule matters only for liveness, which --stateright and --walks cannot check; leave that flag out",
                ));
            }
            let (text, code) = self.check(model, &bounds, &mut json)?;
            report += &format!("bounds: {bounds}\n{text}");
            if let Some(known) = &matters_at
                && [ExitCode::SUCCESS, INCOMPLETE.into()].contains(&code)
            {
                report += &format!(
                    "the rule is still needed: without it, an exhaustive search of all properties fails at {known}\n"
                );
            }
            verdict = code;
            if code != ExitCode::SUCCESS {
                break;
            }
        }
        write("--json", self.json.as_deref(), &format!("{json:#}\n"))?;
        Ok((report, verdict))
    }

    fn check<M: Switchable>(&self, model: M, bounds: &str, json: &mut Value) -> Outcome {
        let threads =
            self.threads.or_else(|| std::thread::available_parallelism().ok()).map_or(1, usize::from);
        if let Some(walks) = self.walks {
            return Ok(walk::report(&model, self.seed, walks.get()));
        }
        if self.stateright {
            return Ok(with_stateright(model, threads));
        }
        let mut search = model.highwater().name(M::NAME).threads(threads).symmetry_with(M::representative);
        search = search.redraw(M::redraw).memory_limit(u64::from(self.memory) << 30);
        if let Some(time) = self.timeout {
            search = search.timeout(time);
        }
        if let Some(path) = &self.svg {
            search = search.svg(path);
        }
        if let Some(path) = &self.html {
            search = search.html(path);
        }
        let done = search.finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
        let (mut results, mut explained) = (done.results().clone(), None);
        if let Some(told) = done.results().counterexample().filter(|_| results.error().is_none())
            && let Some(path) = done.discoveries().remove(told.claim.as_str())
        {
            let walk = explain::walk_of(path);
            let story = Story {
                kind: told.kind.clone(),
                loop_to: told.loop_to,
                ..explain::tell(done.model(), &walk, &told.claim)
            };
            let explanation = explain::explain(done.model(), &walk, &story);
            write("--itf", self.itf.as_deref(), &itf::render(&story, &explanation, &Value::Null))?;
            explained = Some((told.claim.as_str(), serde_json::json!(explanation)));
            // The search has drawn the pictures without it.
            results = results.explained(explanation);
            write("--svg", self.svg.as_deref(), &results.svg().unwrap_or_default())?;
            write("--html", self.html.as_deref(), &results.html().unwrap_or_default())?;
        } else if let Some(path) = self.itf.as_ref().filter(|path| path.is_file() && !path.is_symlink()) {
            fs::remove_file(path).map_err(|error| usage(format!("--itf {}: {error}", path.display())))?;
        }
        if self.json.is_some() {
            add_search(json, &results, bounds, explained.as_ref());
        }
        Ok((results.to_string(), results.exit_code()))
    }
}

fn write(flag: &str, path: Option<&Path>, text: &str) -> Result<(), clap::Error> {
    let Some(path) = path else { return Ok(()) };
    let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
    written.map_err(|error| usage(format!("{flag} {}: cannot be written: {error}", path.display())))
}

/// Adds a search's runs and stories to the report. The earlier searches have passed, so the verdict is this one's.
/// `explained` is a property, and the explanation of its counterexample.
fn add_search(report: &mut Value, results: &Results, flags: &str, explained: Option<&(&str, Value)>) {
    let mut earlier = std::mem::replace(report, serde_json::to_value(results).expect("results are JSON"));
    let bounds = Value::from_iter(flags.split("--").skip(1).map(str::trim).map(|flag| {
        let (name, value) = flag.split_once(' ').unwrap_or((flag, "1"));
        (name, value.parse::<u64>().map_or_else(|_| value.into(), Value::from))
    }));
    for run in report["runs"].as_array_mut().into_iter().flatten() {
        run["bounds"] = bounds.clone();
        if let Some((_, explanation)) =
            explained.filter(|(property, _)| run["counterexample"]["claim"] == *property)
        {
            run["counterexample"]["explanation"] = explanation.clone();
        }
    }
    for key in ["runs", "stories"] {
        if let (Value::Array(earlier), Value::Array(all)) = (earlier[key].take(), &mut report[key]) {
            all.splice(..0, earlier);
        }
    }
}

fn with_stateright<M: Switchable>(model: M, threads: usize) -> (String, ExitCode) {
    let done = model.checker().threads(threads).finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    let (witnesses, claims): (Vec<_>, Vec<_>) =
        done.model().properties().into_iter().partition(|one| one.expectation == Expectation::Sometimes);
    if let Some((name, path)) = claims.iter().find_map(|one| Some((one.name, done.discovery(one.name)?))) {
        return (walk::violation(done.model(), name, &explain::walk_of(path)), VIOLATED.into());
    }
    match witnesses.iter().find(|one| done.discovery(one.name).is_none()) {
        Some(one) => (format!("{}: VIOLATED: no state has {}\n", M::NAME, one.name), VIOLATED.into()),
        None => (format!("{}: holds in {} states\n", M::NAME, done.unique_state_count()), ExitCode::SUCCESS),
    }
}
