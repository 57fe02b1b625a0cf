//! Measures search speed on every model in the catalogue, and against Stateright's search on the same model.
//!
//! `cargo bench -p highwater-model --bench search` prints the machine and one table per model. Model names
//! after `--` run only those models. Adding `deep` also runs the deep bounds of the named models, or of
//! kraft. `specs/benchmarks.md` has the targets and the measured figures.
//!
//! - Counts are asserted. They must be the same in every run, with one thread and with two, and must match
//!   Stateright's. For `kip320` they must also match TLC's.
//! - Each run has its own process, so that memory is measured per run. Runs that are compared take turns. A
//!   row is the median run by CPU time.

#![allow(clippy::print_stdout, reason = "a benchmark prints its figures")]

mod support;

use std::process::{Command, Stdio};

use highwater_model::check::{self, Fired, Options, Outcome, Spec, Stop, Verdict};
use highwater_model::family::{self, Request, RunReport, RunScale, Searches};
use highwater_model::kip320::{Bounds, Kip320};
use serde::{Deserialize, Serialize};
use stateright::Checker;
use support::{Sample, meter, table};

/// The counts that TLC reports for `Kip320` at the comparison bounds, and the CPU seconds it took.
const TLC_COUNTS: (u64, u64, u64) = (737_794, 1_967_560, 26);
const TLC_CPU_SECONDS: f64 = 83.0;

/// The model that exists only for comparison.
const KIP320: &str = "kip320";
/// The model whose figures matter most.
const FLAGSHIP: &str = "kraft";

/// The flag before a [`Case`] that tells a process to run only that case.
const ONE_RUN: &str = "--one-run";

fn main() {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == ONE_RUN) {
        let case: Case<'_> = serde_json::from_str(&arguments[1]).expect("written by this benchmark");
        println!("{}", serde_json::json!(case.run()));
        return;
    }
    // Cargo passes `--bench` only when benchmarking. `cargo test --all-targets` also runs this, and needs no
    // figures.
    if !arguments.iter().any(|argument| argument == "--bench") {
        return;
    }
    arguments.retain(|argument| !argument.starts_with("--"));
    let deep = arguments.iter().any(|argument| argument == "deep");
    arguments.retain(|argument| argument != "deep");
    let wanted = |name: &str| arguments.is_empty() || arguments.iter().any(|argument| argument == name);
    println!("{}", support::machine::describe());
    if wanted(KIP320) {
        kip320();
    }
    for name in family::catalogue().iter().map(|entry| entry.name()).filter(|name| wanted(name)) {
        model(name);
        if deep && (name == FLAGSHIP || !arguments.is_empty()) {
            deep_runs(name);
        }
    }
}

/// The same state machine in our search, in Stateright's and in TLC.
fn kip320() {
    table::head("kip320: 3 replicas, LogSize 2, MaxRecords 2, MaxLeaderEpoch 2");
    let case = |engine, threads| Case { engine, threads, symmetry: false, ..Case::own(KIP320) };
    let cases = [Engine::Own, Engine::Stateright].map(|engine| [case(engine, 1), case(engine, 2)]);
    let samples = take_turns(5, cases.as_flattened());
    assert_same(&samples[..2]);
    for sample in &samples {
        assert_eq!((sample.unique, sample.generated), (TLC_COUNTS.0, TLC_COUNTS.1), "not TLC's counts");
    }
    assert_eq!(samples[0].depth, TLC_COUNTS.2, "not TLC's depth");
    let [ours, theirs] = [&samples[0], &samples[2]].map(|sample| sample.cost.cpu.as_secs_f64());
    println!(
        "CPU time with one thread, in units of ours: Stateright {:.1}, TLC {:.0} ({TLC_CPU_SECONDS} s, quoted)",
        theirs / ours,
        TLC_CPU_SECONDS / ours
    );
}

/// Measures a catalogue model at its default bounds, and at its test bounds to compare runs with and without
/// symmetry.
fn model(name: &str) {
    let pair = |scale, symmetry| [1, 2].map(|threads| Case { scale, symmetry, threads, ..Case::own(name) });
    table::head(&format!("{name}, test bounds"));
    assert_same(&take_turns(1, &pair(Scale::Test, false)));
    assert_same(&take_turns(1, &pair(Scale::Test, true)));
    table::head(&format!("{name}, default bounds"));
    // Only the flagship is measured closely. For the others, a sanity check is enough.
    assert_same(&take_turns(if name == FLAGSHIP { 3 } else { 1 }, &pair(Scale::Default, true)));
}

/// The runs that take minutes: the default bounds without symmetry, and the deep bounds with it.
fn deep_runs(name: &str) {
    let case = Case { threads: 2, ..Case::own(name) };
    table::head(&format!("{name}, default bounds, then deep bounds"));
    take_turns(1, &[Case { symmetry: false, ..case }]);
    take_turns(1, &[Case { scale: Scale::Deep, ..case }]);
}

/// One search to measure.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Case<'n> {
    /// [`KIP320`] or a name from the catalogue.
    model: &'n str,
    scale: Scale,
    engine: Engine,
    threads: usize,
    symmetry: bool,
}

/// The bounds to use. `kip320` has only one set.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Scale {
    Test,
    Default,
    Deep,
}

/// The search engine.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Engine {
    Own,
    Stateright,
}

impl<'n> Case<'n> {
    fn own(model: &'n str) -> Self {
        Self { model, scale: Scale::Default, engine: Engine::Own, threads: 1, symmetry: true }
    }

    const fn engine_name(self) -> &'static str {
        match self.engine {
            Engine::Own => "own",
            Engine::Stateright => "stateright",
        }
    }

    fn run(self) -> Sample {
        match (self.model, self.engine) {
            (KIP320, Engine::Own) => self.run_kip320(),
            (KIP320, Engine::Stateright) => self.run_stateright(Kip320::new(Bounds::COMPARISON)),
            _ => self.run_of_catalogue(),
        }
    }

    fn run_kip320(self) -> Sample {
        let model = Kip320::new(Bounds::COMPARISON);
        let options = Options { stop: Stop::Exhausted, ..self.options() };
        let (outcome, cost) = meter::measure(|| check::search(&model, &options));
        let Outcome { verdict, unique, generated, depth, memory_bytes_peak: table_bytes, actions, .. } =
            outcome;
        assert_eq!(verdict, Verdict::Holds, "{self:?}");
        Sample { unique, generated, depth: depth.into(), table_bytes, cost, fired: counts(&actions) }
    }

    fn run_of_catalogue(self) -> Sample {
        let scale = match self.scale {
            Scale::Test => RunScale::Test,
            Scale::Default => RunScale::Default,
            Scale::Deep => RunScale::Deep,
        };
        let request = Request { scale, searches: Searches::Safety, ..Request::default() };
        let entry = family::find(self.model).expect("a name of the catalogue");
        let plan = entry.plan(&request).expect("the model's own bounds make sense");
        let (report, cost) = meter::measure(|| plan[0].run(&self.options()));
        let RunReport { verdict, unique, generated, depth, memory_bytes_peak: table_bytes, actions, .. } =
            report;
        assert_eq!(verdict, Verdict::Holds, "{self:?}");
        Sample { unique, generated, depth: depth.into(), table_bytes, cost, fired: counts(&actions) }
    }

    fn options(self) -> Options<'static> {
        Options { threads: self.threads, symmetry: self.symmetry, ..Options::default() }
    }

    fn run_stateright<M: Spec>(self, model: M) -> Sample {
        let (checker, cost) = meter::measure(|| model.checker().threads(self.threads).spawn_bfs().join());
        Sample {
            unique: checker.unique_state_count() as u64,
            generated: checker.state_count() as u64,
            depth: checker.max_depth() as u64,
            table_bytes: 0,
            cost,
            fired: Vec::new(),
        }
    }

    /// Runs the case in its own process.
    fn sample(self) -> Sample {
        let program = std::env::current_exe().expect("this very program");
        let output = Command::new(program)
            .args([ONE_RUN, &serde_json::json!(self).to_string()])
            .stderr(Stdio::inherit())
            .output()
            .expect("this very program runs again");
        assert!(output.status.success(), "{self:?} failed");
        let line = String::from_utf8_lossy(&output.stdout);
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("{self:?} printed {line:?}"))
    }
}

/// Runs the cases in turn, `times` times over. Prints and returns the median of each.
fn take_turns(times: usize, cases: &[Case<'_>]) -> Vec<Sample> {
    let mut samples = vec![Vec::new(); cases.len()];
    for _ in 0..times {
        for (samples, case) in samples.iter_mut().zip(cases) {
            samples.push(case.sample());
        }
    }
    let median = |(case, mut samples): (&Case<'_>, Vec<Sample>)| {
        // Stateright's depth varies between runs, but our counts must not.
        if matches!(case.engine, Engine::Own) {
            assert_same(&samples);
        }
        samples.sort_by_key(|sample| sample.cost.cpu);
        let sample = samples.swap_remove(samples.len() / 2);
        table::print(case.engine_name(), case.threads, case.symmetry, &sample);
        sample
    };
    cases.iter().zip(samples).map(median).collect()
}

/// Asserts that the counts are equal.
fn assert_same(samples: &[Sample]) {
    let counts = |sample: &Sample| (sample.unique, sample.generated, sample.depth, sample.fired.clone());
    for pair in samples.windows(2) {
        assert_eq!(counts(&pair[0]), counts(&pair[1]), "the counts differ between runs");
    }
}

fn counts(actions: &[Fired]) -> Vec<u64> {
    actions.iter().map(|action| action.fired).collect()
}
