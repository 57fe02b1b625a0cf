//! Runs z3.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

pub(super) const INSTALL: &str = "`pip install z3-solver==4.15.3.0`";

/// Without these limits, z3 keeps instantiating quantifiers with the terms of earlier instances.
pub(super) const FOR_PROOFS: &str =
    "(set-option :smt.qi.eager_threshold 2)\n(set-option :smt.qi.lazy_threshold 2)\n(set-logic UF)\n";
/// An `rlimit` counts the solver's steps, so it does not depend on the machine.
const FOR_MODELS: &str = "(set-option :smt.ematching false)\n(set-option :rlimit 10000000)\n";
const BRIEFLY: &str = "(set-option :rlimit 3000000)\n";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Sat,
    Unsat,
    Unknown,
}

#[derive(Debug, clap::Args)]
pub(super) struct Solver {
    /// The solver
    #[arg(long, value_name = "PROGRAM", default_value = "z3")]
    z3: PathBuf,
    /// The time for each run of the solver, in whole seconds
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = humantime::parse_duration)]
    timeout: Duration,
}

impl Solver {
    /// z3 finds proofs quickly, but counterexamples only in sorts of a given size. There only `Sat` means anything.
    pub(super) fn decide(&self, script: &str) -> Result<Answer, String> {
        let answer = self.run(&[BRIEFLY, FOR_PROOFS, script].concat())?;
        if answer != Answer::Unknown {
            return Ok(answer);
        }
        for size in [3, 4] {
            if self.run(&[FOR_MODELS, &with_finite_sorts(script, size)].concat())? == Answer::Sat {
                return Ok(Answer::Sat);
            }
        }
        self.run(&[FOR_PROOFS, script].concat())
    }

    /// The answer must be the whole output, because z3 carries on after an error in the script.
    fn run(&self, script: &str) -> Result<Answer, String> {
        let failed =
            |why| format!("{} {why}; get z3 with {INSTALL}, or name it with --z3", self.z3.display());
        let mut solver = Command::new(&self.z3)
            .args(["-in", &format!("-T:{}", self.timeout.as_secs().max(1))])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| failed(format!("cannot be started: {error}")))?;
        let mut input = solver.stdin.take().expect("the input is piped");
        let output = std::thread::scope(|scope| {
            let writer = scope.spawn(move || input.write_all(script.as_bytes()));
            let output = solver.wait_with_output();
            writer.join().expect("writing does not panic").and(output)
        });
        let output = output.map_err(|error| failed(format!("did not take the query: {error}")))?;
        match String::from_utf8_lossy(&output.stdout).trim() {
            "sat" if output.status.success() => Ok(Answer::Sat),
            "unsat" if output.status.success() => Ok(Answer::Unsat),
            "unknown" | "timeout" => Ok(Answer::Unknown),
            other => Err(failed(format!("answered {other:?} ({})", output.status))),
        }
    }
}

fn with_finite_sorts(script: &str, size: usize) -> String {
    let finite = |line: &str| {
        let sort = line.strip_prefix("(declare-sort ")?.strip_suffix(" 0)\n")?;
        let elements: Vec<_> = (0..size).map(|element| format!("({sort}.{element})")).collect();
        Some(format!("(declare-datatype {sort} ({}))\n", elements.join(" ")))
    };
    script.split_inclusive('\n').map(|line| finite(line).unwrap_or_else(|| line.into())).collect()
}
