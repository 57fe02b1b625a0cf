//! Arguments of the subcommands that test implementations.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum, value_parser};
use highwater_conformance_suite::selection;
use highwater_simulation::Profile;

pub(super) const SIMULATE_EXAMPLES: &str = "\
Examples:
  highwater simulate                              100 seeds
  highwater simulate --seeds 10000                as many as CI runs
  highwater simulate --seed 7 --trace             one seed, event by event
  highwater simulate replay FILE                  replay a saved failure
  highwater simulate workload kafka --seeds 50    whole brokers, with groups and transactions
  highwater simulate --flaw A01 --profile elections   (needs --features flaws)";

#[derive(Debug, Args)]
pub(crate) struct SimulateArguments {
    /// Run only this seed
    #[arg(long, value_name = "N", conflicts_with_all = ["seeds", "from", "scenario"])]
    pub(crate) seed: Option<u64>,
    /// Run COUNT seeds; stop at the first failure
    #[arg(long, value_name = "COUNT", conflicts_with = "scenario", value_parser = value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Start at this seed
    #[arg(
        long = "first-seed",
        alias = "from",
        value_name = "N",
        default_value_t = 0,
        conflicts_with = "scenario"
    )]
    pub(crate) from: u64,
    /// Replay the scenario in FILE, such as a saved failure
    #[arg(long = "replay", alias = "scenario", value_name = "FILE", conflicts_with_all = ["steps", "time", "nodes", "profile", "flaw"])]
    pub(crate) scenario: Option<PathBuf>,
    /// Run whole servers under the suite's concurrent clients, with groups and transactions, and check what the clients saw
    #[arg(long, value_name = "PROTOCOL", value_parser = ["kafka", "zookeeper"], conflicts_with_all = ["scenario", "steps", "time", "profile", "write", "table", "shrink_runs"])]
    pub(crate) workload: Option<String>,
    /// Steps under faults; 2000 by default
    #[arg(long, value_name = "N")]
    pub(crate) steps: Option<u64>,
    /// Virtual time under faults, such as 10s
    #[arg(long = "for", id = "time", value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) time: Option<Duration>,
    /// The number of nodes; by default the seed decides
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=8))]
    pub(crate) nodes: Option<u8>,
    /// The mix of faults; by default the seed decides
    #[arg(long, value_parser = profiles())]
    pub(crate) profile: Option<Profile>,
    /// Switch a historic bug on, by id, ticket or KIP; only in a build with the feature `flaws`
    #[arg(long, value_name = "ID")]
    pub(crate) flaw: Option<String>,
    /// Write the report as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    /// Print every event of a seed or scenario
    #[arg(long, conflicts_with_all = ["seeds", "json"])]
    pub(crate) trace: bool,
    /// Worker threads; all cores by default. The result is the same for any number
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=256))]
    pub(crate) threads: Option<u16>,
    /// Write a failure's shrunk scenario here; highwater-seed-N.scenario.json by default
    #[arg(long, value_name = "FILE", conflicts_with = "scenario")]
    pub(crate) write: Option<PathBuf>,
    /// Search for each flaw of the reference, and print a table of how it is found
    #[arg(long, visible_alias = "kill-matrix", conflicts_with_all = ["seed", "seeds", "from", "scenario", "steps", "time", "nodes", "profile", "flaw", "trace", "json"], group = "table")]
    pub(crate) kill_table: bool,
    /// Inject one fault at a time in a cluster with Kafka's timeouts, and print a table of what clients notice
    #[arg(long, alias = "pace", conflicts_with_all = ["seed", "seeds", "from", "scenario", "steps", "time", "nodes", "profile", "flaw", "trace", "json"], group = "table")]
    pub(crate) recovery_times: bool,
    /// Fail unless this file contains the table (specs/simulation.md)
    #[arg(long = "expect-table", alias = "check", value_name = "FILE", requires = "table")]
    pub(crate) check: Option<PathBuf>,
    /// The maximum number of runs for shrinking a failure
    #[arg(long, value_name = "N", default_value_t = 2000)]
    pub(crate) shrink_runs: u32,
}

pub(super) const CONFORMANCE_EXAMPLES: &str = "\
Examples:
  highwater conformance init                         write a launch file or an adapter for your system
  highwater conformance list                         list the cases
  highwater conformance --target reference           written cases, generated tests, workloads and a short search
  highwater conformance --target reference written   only the written cases
  highwater conformance --target exec:./adapter --search-time 20m --corpus raft.scenarios --svg failure.svg
  highwater conformance --target launch:my-broker.toml workload --workload-time 30m   concurrent clients under faults
  highwater conformance --target reference KH        a group; also one case (KH-01) or a clause (kraft/commit)
  highwater conformance --target model --json m.json --junit m.xml
  highwater conformance --target reference --html matrix.html --with m.json   one page, two targets
  highwater conformance random 2000 --target reference     unguided random schedules
  highwater conformance random 9000 --target model --flaw A01 --scenario found.scenario
  highwater conformance random 2000 --target exec:./adapter --except kraft/commit/1   continue past a known bug
  highwater conformance kill-matrix                  (needs --features flaws)

Exit codes: 1 if a MUST fails, a SHOULD fails under --strict, or an expected failure passes; 2 if the target cannot be
reached; 3 if a case is inconclusive or nothing was played.";

/// Which cases run, and where the reports go.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
pub(crate) struct ConformanceArguments {
    #[command(subcommand)]
    pub(crate) subcommand: Option<ConformanceSubcommand>,
    /// Cases by id (KH-01), by group (KH), or by clause (kraft/commit); or `written`, `generated`, `search`, `workload`. All by default
    #[arg(value_name = "CASE")]
    pub(crate) cases: Vec<String>,
    /// The same as CASE; may be repeated
    #[arg(long, value_name = "CASE")]
    pub(crate) only: Vec<String>,
    /// Play only the cases that apply to this kind of system
    #[arg(long, value_parser = case_profiles(), conflicts_with = "random")]
    pub(crate) profile: Option<selection::Profile>,
    #[command(flatten)]
    pub(crate) on: TargetArguments,
    /// Ignore a known failure in random schedules and the search. Give its clause, or words from its `found` line. May be repeated
    #[arg(long, value_name = "FAILURE", requires = "target")]
    pub(crate) except: Vec<String>,
    /// Run N unguided random schedules; stop at the first failure and shrink it
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..), requires = "target",
        conflicts_with_all = ["cases", "only", "list", "expected_failures", "kill_matrix", "with"])]
    pub(crate) random: Option<u32>,
    /// The kind of system to play on
    #[arg(long, value_enum, default_value_t = RandomOf::Quorums, requires = "random")]
    pub(crate) of: RandomOf,
    /// Search for this long, such as 20m, instead of playing a fixed number of schedules
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, requires = "target", conflicts_with = "random")]
    pub(crate) search_time: Option<Duration>,
    /// How many schedules each search plays
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..), requires = "target", conflicts_with = "random")]
    pub(crate) schedules: Option<u32>,
    /// Start the search from the schedules in this file, and store the best ones there afterwards
    #[arg(long, value_name = "FILE", requires = "target", conflicts_with = "random")]
    pub(crate) corpus: Option<PathBuf>,
    /// Inject faults under the workload for this long, such as 30m
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, requires = "target", conflicts_with = "random")]
    pub(crate) workload_time: Option<Duration>,
    /// The size of the workload's clusters; by default the seed decides
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=9), requires = "target", conflicts_with = "random")]
    pub(crate) nodes: Option<u8>,
    /// Make three nodes of each of the workload's Kafka clusters only controllers, and the others only brokers
    #[arg(long, requires = "target", conflicts_with = "random")]
    pub(crate) dedicated_controllers: bool,
    /// Limit the workload's random faults to this sequence; may be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires = "target", conflicts_with = "random")]
    #[cfg_attr(feature = "full", arg(value_parser = highwater_conformance_servers::sequence_names(), hide_possible_values = true))]
    pub(crate) sequence: Vec<String>,
    /// Leave this sequence out of the workload's random faults; may be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires = "target", conflicts_with_all = ["random", "sequence"])]
    #[cfg_attr(feature = "full", arg(value_parser = highwater_conformance_servers::sequence_names(), hide_possible_values = true))]
    pub(crate) except_sequence: Vec<String>,
    /// Save all of the workload's histories here. By default only a failure's is saved, in the working directory
    #[arg(long, value_name = "DIR", requires = "target", conflicts_with = "random")]
    pub(crate) histories: Option<PathBuf>,
    /// Write which transition classes of each model were reached and which were not, as JSON
    #[arg(long, value_name = "FILE", requires = "target", conflicts_with = "random")]
    pub(crate) coverage: Option<PathBuf>,
    /// Write the shortest failure as a scenario, for `replay`; `-` is standard output
    #[arg(long, value_name = "FILE", requires = "target")]
    pub(crate) scenario: Option<PathBuf>,
    /// Draw the shortest failure as an SVG space-time diagram
    #[arg(long, value_name = "FILE", requires = "target")]
    pub(crate) svg: Option<PathBuf>,
    /// The maximum number of runs for shrinking a failure
    #[arg(long, value_name = "N", default_value_t = 2000, requires = "target")]
    pub(crate) shrink_runs: u32,
    /// List the cases, with what they need and which flaws they kill
    #[arg(long, conflicts_with_all = ["target", "kill_matrix", "with", "json", "junit", "html", "strict", "expected_failures"])]
    pub(crate) list: bool,
    /// For each cluster case, search the model isr for a matching execution. With one case, show it
    #[arg(long, conflicts_with_all = ["target", "random", "list", "kill_matrix", "with", "json", "junit", "expected_failures", "strict"])]
    pub(crate) witness: bool,
    /// Fail on SHOULD cases as well as MUST
    #[arg(long)]
    pub(crate) strict: bool,
    /// Stop after the first violation
    #[arg(long, conflicts_with_all = ["random", "list", "kill_matrix", "witness"])]
    pub(crate) fail_fast: bool,
    /// A file of known failures, one `CASE-ID reason` per line. A listed case that passes fails the run
    #[arg(long, value_name = "FILE")]
    pub(crate) expected_failures: Option<PathBuf>,
    /// Schedules to play in parallel, if the target supports it; by default all cores, or as many clusters as fit
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=256))]
    pub(crate) threads: Option<u16>,
    /// Run up to N copies of an exec: adapter at once, one per thread. They must not share ports or files
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=256), conflicts_with = "random")]
    pub(crate) copies: Option<u16>,
    /// Write the report as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    /// Write the report as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Write a self-contained page: a matrix of cases and targets, with a diagram of each failure
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Add another run's `--json` report to the page; may be repeated. Without --target, only these are shown
    #[arg(long, value_name = "FILE", requires = "html")]
    pub(crate) with: Vec<PathBuf>,
    /// Switch on each flaw of the reference in turn, and print which cases find it
    #[arg(long, conflicts_with_all = ["target", "flaw", "expected_failures", "json", "junit", "html", "with", "strict"])]
    pub(crate) kill_matrix: bool,
    /// Fail unless this file contains the table (specs/conformance.md)
    #[arg(long = "expect-table", alias = "check", value_name = "FILE", requires = "kill_matrix")]
    pub(crate) check: Option<PathBuf>,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ConformanceSubcommand {
    /// Write a working launch file or adapter to start from. Prompts for missing options
    #[command(after_help = INIT_EXAMPLES)]
    Init(InitArguments),
}

const INIT_EXAMPLES: &str = "\
Examples:
  highwater conformance init --kind kafka-broker
  highwater conformance init --kind raft-core --language go my-adapter
  highwater conformance init --kind raft-library --language java";

#[derive(Debug, Args)]
pub(crate) struct InitArguments {
    /// Where the files go; created if needed. No file is overwritten
    #[arg(default_value = ".")]
    pub(crate) directory: PathBuf,
    /// The kind of system to test
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) kind: Option<SystemKind>,
    /// The adapter's language, for a Raft core or library
    #[arg(long, alias = "lang", value_enum, ignore_case = true)]
    pub(crate) language: Option<Language>,
}

/// The kinds of system that `conformance init` has a template for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum SystemKind {
    /// Servers that speak Kafka's protocol
    #[value(alias = "broker", alias = "kafka")]
    KafkaBroker,
    /// Servers that speak ZooKeeper's protocol
    #[value(alias = "zookeeper")]
    ZookeeperService,
    /// A synchronous Raft core: you hand it each message and timeout
    #[value(alias = "core", alias = "sync")]
    RaftCore,
    /// An asynchronous Raft library, with its own threads and timers
    #[value(alias = "library", alias = "async")]
    RaftLibrary,
}

/// The language of an adapter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Language {
    Rust,
    Go,
    Java,
    Python,
}

/// The kind of system that random schedules run on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RandomOf {
    /// Quorums of three and five voters
    Quorums,
    /// Clusters of three brokers
    Clusters,
}

/// The target to play on.
#[derive(Debug, Args)]
pub(crate) struct TargetArguments {
    /// The target
    #[arg(long, value_name = "TARGET", help = target_help())]
    pub(crate) target: Option<String>,
    /// Switch a historic bug on, by id, ticket or KIP, in the target: model, or reference in a build with --features flaws
    #[arg(long, value_name = "ID", requires = "target")]
    pub(crate) flaw: Option<String>,
    /// The seed for all random choices
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
}

/// The help text for `--target`, which describes each kind of target.
fn target_help() -> String {
    let registry = crate::targets::registry();
    let kinds = registry.kinds().iter().map(|kind| format!("{}: {}", kind.usage, kind.summary));
    format!("The target. {}", kinds.collect::<Vec<_>>().join("; "))
}

pub(super) const REPLAY_EXAMPLES: &str = "\
Examples:
  highwater replay figure-8.scenario --target model
  highwater replay figure-8.scenario --target model --flaw A01 --svg figure-8.svg
  highwater replay - --target reference --trace < figure-8.scenario

specs/scenarios.md describes the language.";

/// The scenario to play, and where the reports go.
#[derive(Debug, Args)]
pub(crate) struct ReplayArguments {
    /// The scenario, in text or JSON; `-` is standard input
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenario: PathBuf,
    #[command(flatten)]
    pub(crate) on: TargetArguments,
    /// Print every step, even if the scenario passes
    #[arg(long)]
    pub(crate) trace: bool,
    /// Write the report as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    /// Write what happened as an SVG space-time diagram
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
    /// Write what happened as one self-contained HTML page
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Write the quorum's trace, for `validate`; `-` is standard output
    #[arg(long, value_name = "FILE")]
    pub(crate) events: Option<PathBuf>,
}

pub(super) const VALIDATE_EXAMPLES: &str = "\
Examples:
  highwater replay figure-8.scenario --target reference --events trace.json
  highwater validate trace.json
  highwater validate n1.jsonl n2.jsonl n3.jsonl    what brokers wrote to highwater.quorum.trace.file

Exit codes: 1 if the model does not allow the trace; 3 if events or fields are missing.";

/// The trace to check, and the model to check it against.
#[derive(Debug, Args)]
pub(crate) struct ValidateArguments {
    /// The trace, as `replay --events` writes it, or the JSON Lines of each node; `-` is standard input
    #[arg(value_name = "TRACE", required = true)]
    pub(crate) traces: Vec<PathBuf>,
    /// The model
    #[arg(long, default_value = "kraft", value_parser = ["kraft"])]
    pub(crate) model: String,
    /// Write the verdict as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
}

pub(super) const ADAPTER_CHECK_EXAMPLES: &str = "\
Examples:
  highwater adapter check \"python3 conformance/adapters/toy/toy.py\"
  highwater adapter check \"highwater adapter serve model\"
  highwater adapter check --time-limit 60s --json - ./adapter

Exit code 1: a response was invalid, or the adapter broke the protocol.";

#[derive(Debug, clap::Subcommand)]
pub(crate) enum AdapterSubcommand {
    /// Try each request that an adapter declares, and check its responses
    #[command(after_help = ADAPTER_CHECK_EXAMPLES)]
    Check(AdapterCheckArguments),
    /// Act as a correct adapter for one of the suite's targets
    Serve {
        /// The target, as for --target: model, reference, reference-tcp and so on
        target: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct AdapterCheckArguments {
    /// The shell command that starts the adapter
    pub(crate) command: String,
    /// The time limit for each response
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    pub(crate) time_limit: Duration,
    /// Write the report as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
}

fn case_profiles() -> impl TypedValueParser<Value = selection::Profile> {
    let all = || selection::Profile::ALL.iter().copied();
    PossibleValuesParser::new(all().map(|profile| PossibleValue::new(profile.name()).help(profile.systems())))
        .try_map(move |name| all().find(|profile| profile.name() == name).ok_or("no such profile"))
}

fn profiles() -> impl TypedValueParser<Value = Profile> {
    let choice = |profile: Profile| PossibleValue::new(profile.name()).help(profile.summary());
    PossibleValuesParser::new(Profile::ALL.map(choice))
        .try_map(|name| Profile::named(&name).ok_or("no such profile"))
}
