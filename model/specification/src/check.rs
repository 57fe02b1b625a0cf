//! Checks a specification: exhaustively with either search, or by random walks.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use highwater_stateright::story::Story;
use highwater_stateright::{Checkable, Highwater};
use stateright::{Checker, Expectation, HasDiscoveries};

use crate::walk;

/// The exit codes of `highwater check`.
pub(crate) const VIOLATED: u8 = 1;
pub(crate) const INCOMPLETE: u8 = 3;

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
pub struct Search {
    /// Use Stateright's own checker, without symmetry
    #[arg(long, conflicts_with_all = ["walks", "timeout", "memory", "json", "svg", "html"])]
    stateright: bool,
    /// Take this many random walks instead. Without a violation, the verdict is "sampled" and the exit code 3
    #[arg(long, value_name = "N", conflicts_with_all = ["threads", "timeout", "memory", "json", "svg", "html"])]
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
}

impl Search {
    /// Returns the report and the exit code.
    pub fn run<M: Specification>(self, model: M) -> (String, ExitCode) {
        let threads =
            self.threads.or_else(|| std::thread::available_parallelism().ok()).map_or(1, usize::from);
        if let Some(walks) = self.walks {
            return walk::report(&model, self.seed, walks.get());
        }
        if self.stateright {
            return with_stateright(model, threads);
        }
        let mut search = model.highwater().name(M::NAME).threads(threads).symmetry_with(M::representative);
        search = search.redraw(M::redraw).memory_limit(u64::from(self.memory) << 30);
        if let Some(time) = self.timeout {
            search = search.timeout(time);
        }
        if let Some(path) = self.json {
            search = search.json(path);
        }
        if let Some(path) = self.svg {
            search = search.svg(path);
        }
        if let Some(path) = self.html {
            search = search.html(path);
        }
        let done = search.finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
        (done.results().to_string(), done.results().exit_code())
    }
}

fn with_stateright<M: Specification>(model: M, threads: usize) -> (String, ExitCode) {
    let done = model.checker().threads(threads).finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    let (witnesses, claims): (Vec<_>, Vec<_>) =
        done.model().properties().into_iter().partition(|one| one.expectation == Expectation::Sometimes);
    if let Some((name, path)) = claims.iter().find_map(|one| Some((one.name, done.discovery(one.name)?))) {
        return (walk::violation(done.model(), name, &path.into_actions()), VIOLATED.into());
    }
    match witnesses.iter().find(|one| done.discovery(one.name).is_none()) {
        Some(one) => (format!("{}: VIOLATED: no state has {}\n", M::NAME, one.name), VIOLATED.into()),
        None => (format!("{}: holds in {} states\n", M::NAME, done.unique_state_count()), ExitCode::SUCCESS),
    }
}
