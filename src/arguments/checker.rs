//! Arguments of the subcommands that check models.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bytesize::ByteSize;
use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, ValueEnum, value_parser};
use highwater_model::catalogue;

use super::bounds::BoundArguments;

pub(super) const CHECK_EXAMPLES: &str = "\
Examples:
  highwater check                                 every model at its default bounds
  highwater check --quick                         small bounds, for every commit
  highwater check kraft --flaw A01                Raft's Figure 8, shortest form
  highwater check kraft --flaw A01 --svg f.svg    the same as a picture
  highwater check kraft --flaw A01 --scenario f.scenario   for `replay`, on any system
  highwater check --flaw KAFKA-12619              a bug by its ticket
  highwater check isr --without partition-epoch   switch one rule off
  highwater check kraft --epochs 3 --json -       other bounds, as JSON
  highwater check kraft --property truncation-ahead   show how a state can be reached
  highwater check kraft --deep --checkpoint DIR   after an interrupt, add --resume
  highwater check kraft --hosts FILE --process 0  on each machine, with its own number (specs/dataflow.md)";

#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// The model; all by default
    #[arg(value_parser = model_names())]
    pub(crate) model: Option<String>,
    #[command(flatten)]
    pub(crate) shape: Shape,
    /// Check only this property, and show its counterexample or witness
    #[arg(long = "property", visible_alias = "claim", value_name = "NAME", requires = "model")]
    pub(crate) property: Option<String>,
    /// Check safety, liveness, or both. Bounds apply to safety unless you choose `liveness`
    #[arg(long, value_enum, default_value_t = SearchChoice::Both)]
    pub(crate) search: SearchChoice,
    /// Use large bounds; takes minutes and gigabytes
    #[arg(long)]
    pub(crate) deep: bool,
    /// Use several small, fixed bounds; takes seconds. `flaws --check --quick` shows which flaws they find
    #[arg(long, conflicts_with_all = ["deep", "granularity", "from", "property", "scenario", "processes", "hosts", "checkpoint"])]
    pub(crate) quick: bool,
    #[command(flatten)]
    pub(crate) resources: Resources,
    /// List every property and the search's statistics, even if it holds
    #[arg(long, short)]
    pub(crate) verbose: bool,
    /// Visit every state of the model itself, up to symmetry; takes several times as long
    #[arg(long)]
    pub(crate) no_abstraction: bool,
    /// Switch symmetry reduction off, and abstraction with it
    #[arg(long)]
    pub(crate) no_symmetry: bool,
    /// Also count the states that a search without symmetry would visit; takes longer
    #[arg(long, conflicts_with_all = ["no_symmetry", "resume", "processes", "hosts"])]
    pub(crate) count_states: bool,
    /// Write the report as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    /// Write the report as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Write the counterexample as an SVG space-time diagram
    #[arg(long, value_name = "FILE", requires = "model")]
    pub(crate) svg: Option<PathBuf>,
    /// Write the counterexample as one self-contained HTML page
    #[arg(long, value_name = "FILE", requires = "model")]
    pub(crate) html: Option<PathBuf>,
    /// Write the counterexample as an ITF trace, for Quint's and Apalache's tools; `explain` reads it back
    #[arg(long, value_name = "FILE", requires = "model")]
    pub(crate) itf: Option<PathBuf>,
    /// Write the counterexample as a scenario, for `replay` on another system; `-` is standard output
    #[arg(long, value_name = "FILE", requires = "model")]
    pub(crate) scenario: Option<PathBuf>,
    // These come last, because their headings apply to everything after them.
    #[command(flatten)]
    pub(crate) sharing: Sharing,
    #[command(flatten)]
    pub(crate) saving: Saving,
}

pub(super) const EXPLAIN_EXAMPLES: &str = "\
Examples:
  highwater check kraft --flaw A01 --itf f.itf.json   write a trace
  highwater explain f.itf.json --svg f.svg            replay it, explain it and draw it
  highwater explain report.json --itf -               convert a report of `check --json`
  highwater explain quint.itf.json --html f.html      step through a trace of Quint or Apalache";

#[derive(Debug, Args)]
#[command(mut_arg("flaw", |flaw| flaw.requires("model")))]
// A run has its own first state.
#[command(mut_arg("from", |from| from.hide(true).conflicts_with("file")))]
pub(crate) struct ExplainArguments {
    /// An ITF trace, or a report of `check --json`; `-` is standard input
    pub(crate) file: PathBuf,
    /// Replay on this model, with the rules and bounds given here in place of those in the file
    #[arg(long, value_parser = model_names())]
    pub(crate) model: Option<String>,
    #[command(flatten)]
    pub(crate) shape: Shape,
    /// Write the run and its explanation as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    /// Write the run as an SVG space-time diagram
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
    /// Write the run as one self-contained HTML page
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Write the run as an ITF trace
    #[arg(long, value_name = "FILE")]
    pub(crate) itf: Option<PathBuf>,
    /// Write the run as a scenario, for `replay` on another system
    #[arg(long, value_name = "FILE")]
    pub(crate) scenario: Option<PathBuf>,
}

/// Which variant of a model is checked.
#[derive(Debug, Args)]
pub(crate) struct Shape {
    #[command(flatten)]
    pub(crate) bounds: BoundArguments,
    /// Use a coarser model of the same protocol (`highwater models MODEL` lists them)
    #[arg(long = "granularity", visible_alias = "grain", value_name = "NAME", requires = "model")]
    pub(crate) granularity: Option<String>,
    /// Switch a historic bug on, by id (A02), ticket (KAFKA-12619) or KIP
    #[arg(long, value_name = "ID", conflicts_with_all = ["without", "control"])]
    pub(crate) flaw: Option<String>,
    /// Switch a rule of the protocol off; may be repeated. Unless you give bounds, uses ones at which it matters
    #[arg(long, value_name = "RULE", requires = "model", conflicts_with = "control")]
    pub(crate) without: Vec<String>,
    /// Switch on a harmless change that looks like a bug
    #[arg(long, value_name = "NAME", requires = "model")]
    pub(crate) control: Option<String>,
    /// Start from the state in this file, in the form of a counterexample's `state`; `-` is standard input
    #[arg(long, value_name = "FILE", requires = "model")]
    pub(crate) from: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum SearchChoice {
    Both,
    Safety,
    Liveness,
}

/// Resource limits of a search.
#[derive(Debug, Args)]
pub(crate) struct Resources {
    /// Worker threads; all cores by default
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=256))]
    pub(crate) threads: Option<u16>,
    /// Memory for states, such as 4GB; 80% of free memory by default
    #[arg(long, value_name = "SIZE")]
    pub(crate) memory: Option<ByteSize>,
    /// Time limit for each search, such as 90s or 10m
    #[arg(long, value_name = "LIMIT", value_parser = humantime::parse_duration)]
    pub(crate) time: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct FlawsArguments {
    /// The model; all by default
    #[arg(value_parser = model_names())]
    pub(crate) model: Option<String>,
    /// Check that each flaw violates its properties, and that each harmless change violates none
    #[arg(long, visible_alias = "kill-matrix")]
    pub(crate) check: bool,
    /// With --check: show which flaws `check --quick` finds instead
    #[arg(long, requires = "check")]
    pub(crate) quick: bool,
    /// Write the report as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) resources: Resources,
}

pub(super) const RULES_EXAMPLES: &str = "\
Examples:
  highwater rules kraft/commit/3   one clause, and where it is modelled, implemented and tested
  highwater rules kraft/commit     list the clauses with this prefix
  highwater rules --json           everything, as JSON";

#[derive(Debug, Args)]
pub(crate) struct RulesArguments {
    /// A clause id (kraft/commit/3) or a prefix (kraft/commit, kraft); all clauses by default
    pub(crate) clause: Option<String>,
    /// Write the report as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ExploreArguments {
    /// The model to open; without one, the page lists the stories, models and flaws
    #[arg(value_parser = model_names())]
    pub(crate) model: Option<String>,
    #[command(flatten)]
    pub(crate) shape: Shape,
    /// Serve Stateright's Explorer instead of the playground
    #[arg(long, requires = "model")]
    pub(crate) stateright: bool,
    /// The address to listen on
    #[arg(long, default_value = "127.0.0.1:3000")]
    pub(crate) address: SocketAddr,
}

/// How the safety search is split among processes. Each owns an equal share of the states.
#[derive(Debug, Args)]
#[command(next_help_heading = "Several processes")]
pub(crate) struct Sharing {
    /// Split the search among N processes on this machine
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=64), requires = "model",
        conflicts_with_all = ["hosts", "scenario"])]
    pub(crate) processes: Option<u16>,
    /// Split the search among machines, listed in FILE as one HOST:PORT per line. Use the same file and arguments on each.
    /// Connections are not encrypted or authenticated
    #[arg(long, value_name = "FILE", requires_all = ["model", "process"], conflicts_with = "scenario")]
    pub(crate) hosts: Option<PathBuf>,
    /// This process's line in the --hosts file, from 0; it listens on that address
    #[arg(long, value_name = "I", requires = "hosts")]
    pub(crate) process: Option<usize>,
    /// How long to wait for the other processes
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = humantime::parse_duration)]
    pub(crate) wait: Duration,
    /// Set by `--processes`: this process's number and all addresses. Standard input is the listening socket
    #[arg(long, hide = true)]
    pub(crate) member: Option<String>,
}

/// What the safety search keeps on disk.
#[derive(Debug, Args)]
#[command(next_help_heading = "Disk")]
pub(crate) struct Saving {
    /// When memory ends, continue the safety search with temporary files in this directory
    #[arg(long, value_name = "DIR")]
    pub(crate) spill: Option<PathBuf>,
    /// Write checkpoints of the safety search to this directory. They are deleted when the search completes
    #[arg(long, value_name = "DIR", requires = "model")]
    pub(crate) checkpoint: Option<PathBuf>,
    /// The time between checkpoints, which are written at the end of a level
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = humantime::parse_duration)]
    pub(crate) checkpoint_every: Duration,
    /// Continue from the last checkpoint, with any number of processes
    #[arg(long, requires = "checkpoint")]
    pub(crate) resume: bool,
}

pub(super) fn model_names() -> PossibleValuesParser {
    // `specifications::find_model` says how to check these.
    let specified = crate::specifications::NAMES.map(|name| PossibleValue::new(name).hide(true));
    catalogue().iter().map(|entry| PossibleValue::new(entry.name())).chain(specified).into()
}
