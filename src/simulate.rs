//! `highwater simulate`: runs whole clusters from seeds, under faults.

#[cfg(feature = "full")]
mod workload;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use highwater_conformance_reference::is_flaw_of_servers;
use highwater_simulation::report::{Counts, Outcome};
use highwater_simulation::{
    Scenario, ScenarioOptions, Shrunk, Sweep, kill, recovery_times, run, shrink, sweep,
};
use serde_json::json;

use crate::arguments::SimulateArguments;
use crate::conformance::read;
use crate::output::{self, Exit, Failure, Sink};
use crate::{input, searching, tickets};

/// The default number of seeds.
const SEEDS: u64 = 100;

pub(crate) fn run_command(arguments: &SimulateArguments) -> Result<Exit, Failure> {
    if let Some(protocol) = &arguments.workload {
        #[cfg(feature = "full")]
        return workload::run(arguments, protocol);
        #[cfg(not(feature = "full"))]
        return Err(Failure::usage(
            crate::features::Feature::Full.lacks(&format!("simulate workload {protocol}")),
        ));
    }
    searching::catch_interrupts()?;
    // A node's panic is reported as a violation instead.
    crate::panics::silence();
    let json = arguments.json.as_deref().map(Sink::open).transpose()?;
    if let Some(path) = &arguments.scenario {
        return replay(arguments, json.as_ref(), path);
    }
    if arguments.kill_table {
        return kill_table(arguments);
    }
    if arguments.recovery_times {
        return measure_recovery(arguments);
    }
    let options = scenario_options(arguments)?;
    if let Some(flaw) = options.flaw.as_ref().filter(|flaw| is_flaw_of_servers(flaw)) {
        return Err(Failure::usage(format!(
            "the flaw {flaw} needs whole servers; run `highwater simulate workload kafka --flaw {flaw}`"
        )));
    }
    if let Some(seed) = arguments.seed {
        let scenario = Scenario::from_seed(seed, &options);
        let outcome = run(&scenario, arguments.trace).map_err(|error| Failure::usage(error.to_string()))?;
        if let Some(trace) = &outcome.trace {
            output::print(trace)?;
        }
        let failed = outcome.violation.is_some().then(|| (seed, outcome.clone()));
        let sweep = Sweep { seeds: 1, counts: outcome.counts, failed, stopped: false };
        return tell(arguments, json.as_ref(), seed, 1, &sweep);
    }
    let (from, count) = (arguments.from, arguments.seeds.unwrap_or(SEEDS));
    let began = Instant::now();
    let threads = arguments.threads.map_or_else(searching::cores, usize::from);
    let sweep = sweep(from, count, threads, &options, &|| !searching::interrupted())
        .map_err(|error| Failure::usage(error.to_string()))?;
    // Machine-dependent figures go to standard error, so that the same seeds print the same output.
    let seconds = began.elapsed().as_secs_f64();
    output::say(&format!(
        "{:.1} s, {:.0} events per second on {threads} threads",
        seconds,
        sweep.counts.events as f64 / seconds.max(1e-9)
    ));
    tell(arguments, json.as_ref(), from, count, &sweep)
}

/// Measures what clients notice under each fault. A table that differs from the expected file is a violation.
fn measure_recovery(arguments: &SimulateArguments) -> Result<Exit, Failure> {
    let expected = expected(arguments)?;
    let threads = arguments.threads.map_or_else(searching::cores, usize::from);
    match recovery_times::measure(threads) {
        Ok(rows) => compared(arguments, expected.as_deref(), &recovery_times::table(&rows)),
        Err((fault_scenario, violation)) => {
            output::complain(&format!("violation under this fault: {fault_scenario}: {violation}"));
            Ok(Exit::Violated)
        }
    }
}

/// The text that must contain the table, if any.
fn expected(arguments: &SimulateArguments) -> Result<Option<String>, Failure> {
    arguments.check.as_ref().map(|path| read(path, input::MEDIUM)).transpose()
}

/// Prints a table, and checks that the expected text contains it.
fn compared(arguments: &SimulateArguments, expected: Option<&str>, table: &str) -> Result<Exit, Failure> {
    output::print(table)?;
    match (expected, &arguments.check) {
        (Some(text), Some(path)) if !text.contains(table) => {
            output::complain(&format!("{}: does not contain this table; update it", path.display()));
            Ok(Exit::Violated)
        }
        _ => Ok(Exit::Holds),
    }
}

/// Searches for every flaw. A survivor is a violation, and so is a table that differs from the expected file.
fn kill_table(arguments: &SimulateArguments) -> Result<Exit, Failure> {
    let expected = expected(arguments)?;
    let threads = arguments.threads.map_or_else(searching::cores, usize::from);
    let unknown = |error: &dyn std::fmt::Display| Failure::usage(error.to_string());
    let text = expected.as_deref().unwrap_or_default();
    let confirmed = kill::confirm(text, threads, &|| !searching::interrupted());
    let mut rows = Vec::new();
    for (target, confirmed) in kill::TARGETS.iter().zip(confirmed.map_err(|error| unknown(&error))?) {
        if let Some(row) = confirmed {
            rows.push(row);
            continue;
        }
        if searching::interrupted() {
            return Ok(Exit::Incomplete);
        }
        let began = Instant::now();
        rows.push(kill::kill(*target, threads).map_err(|error| unknown(&error))?);
        output::say(&format!("{} {:.1} s", target.id, began.elapsed().as_secs_f64()));
        if searching::interrupted() {
            return Ok(Exit::Incomplete);
        }
    }
    let result = compared(arguments, expected.as_deref(), &kill::table(&rows))?;
    match rows.iter().find(|row| row.killed.is_none()) {
        None => Ok(result),
        Some(survivor) => {
            output::complain(&format!("{} survives {} seeds", survivor.target.id, survivor.target.seeds));
            Ok(Exit::Violated)
        }
    }
}

fn scenario_options(arguments: &SimulateArguments) -> Result<ScenarioOptions, Failure> {
    let has =
        |id: &str| highwater_simulation::flaws().any(|(known, _)| known == id) || is_flaw_of_servers(id);
    Ok(ScenarioOptions {
        nodes: arguments.nodes,
        steps: arguments.steps,
        time_us: arguments.time.map(|time| u64::try_from(time.as_micros()).unwrap_or(u64::MAX)),
        profile: arguments.profile,
        flaw: arguments.flaw.as_deref().map(|flaw| tickets::flaw_id(flaw, &has)).transpose()?,
    })
}

/// Runs a scenario from a file.
fn replay(arguments: &SimulateArguments, json: Option<&Sink>, path: &Path) -> Result<Exit, Failure> {
    let refused = |error: String| Failure::usage(format!("{}: {error}", path.display()));
    let text = read(path, input::LARGE)?;
    let scenario =
        Scenario::from_json(&text).map_err(|error| refused(format!("is not a scenario: {error}")))?;
    let outcome = run(&scenario, arguments.trace).map_err(|error| Failure::usage(error.to_string()))?;
    if let Some(trace) = &outcome.trace {
        output::print(trace)?;
    }
    let command = format!("highwater simulate replay {}", path.display());
    let report = json!({
        "scenario": path.display().to_string(),
        "counts": outcome.counts,
        "violation": violation_json(&outcome, &command),
    });
    let text = violation(&outcome, scenario.seed, &command) + &counts(&outcome.counts);
    output::report(json, &report, &text)?;
    Ok(if outcome.violation.is_some() { Exit::Violated } else { Exit::Holds })
}

/// Reports the result of the seeds. Shrinks and saves a failure.
fn tell(
    arguments: &SimulateArguments,
    json: Option<&Sink>,
    from: u64,
    count: u64,
    sweep: &Sweep,
) -> Result<Exit, Failure> {
    let failed = sweep.failed.as_ref();
    let shrunk = failed.and_then(|(_, outcome)| shrink(outcome, arguments.shrink_runs));
    let written = match (failed, &shrunk) {
        (Some((seed, _)), Some(shrunk)) => Some(write(arguments, *seed, shrunk)?),
        _ => None,
    };
    let failure = failed.map(|(seed, outcome)| {
        json!({
            "seed": seed,
            "violation": violation_json(outcome, &repeat(arguments, *seed)),
            "shrunk": shrunk.as_ref().map(|shrunk| json!({
                "step": shrunk.outcome.place.step,
                "happenings": script(shrunk).0,
                "messages": script(shrunk).1,
                "found": shrunk.outcome.violation.as_ref().map(|violation| &violation.found),
                "scenario": written.as_ref().map(|path| path.display().to_string()),
            })),
        })
    });
    let report = json!({
        "from": from, "seeds": count, "ran": sweep.seeds, "counts": sweep.counts, "failed": failure,
    });
    let mut text = String::new();
    if let Some((seed, outcome)) = failed {
        text.push_str(&violation(outcome, *seed, &repeat(arguments, *seed)));
        if let (Some(shrunk), Some(path)) = (&shrunk, &written) {
            text.push_str(&shrinking(shrunk, path));
        }
    }
    text.push_str(&counts(&sweep.counts));
    text.push_str(&verdict(from, count, sweep));
    output::report(json, &report, &text)?;
    Ok(match failed {
        Some(_) => Exit::Violated,
        None if sweep.stopped || sweep.seeds < count => Exit::Incomplete,
        None => Exit::Holds,
    })
}

/// The command that reproduces a seed.
fn repeat(arguments: &SimulateArguments, seed: u64) -> String {
    let mut command = format!("highwater simulate --seed {seed}");
    if let Some(steps) = arguments.steps {
        let _ = write!(command, " --steps {steps}");
    }
    if let Some(time) = arguments.time {
        let _ = write!(command, " --for {}", humantime::format_duration(time).to_string().replace(' ', ""));
    }
    if let Some(nodes) = arguments.nodes {
        let _ = write!(command, " --nodes {nodes}");
    }
    if let Some(profile) = arguments.profile {
        let _ = write!(command, " --profile {}", profile.name());
    }
    if let Some(flaw) = &arguments.flaw {
        let _ = write!(command, " --flaw {flaw}");
    }
    command
}

/// Writes the shrunk scenario, and returns its path.
fn write(arguments: &SimulateArguments, seed: u64, shrunk: &Shrunk) -> Result<PathBuf, Failure> {
    let default = || PathBuf::from(format!("highwater-seed-{seed}.scenario.json"));
    let path = arguments.write.clone().unwrap_or_else(default);
    Sink::open(&path)?.write(&shrunk.written().to_json())?;
    Ok(path)
}

fn violation_json(outcome: &Outcome, command: &str) -> serde_json::Value {
    outcome.violation.as_ref().map_or(serde_json::Value::Null, |violation| {
        json!({
            "invariant": violation.invariant.tag(),
            "found": violation.found,
            "expected": violation.expected,
            "step": outcome.place.step,
            "time_us": outcome.place.time_us,
            "repeat": command,
        })
    })
}

fn violation(outcome: &Outcome, seed: u64, command: &str) -> String {
    let Some(violation) = &outcome.violation else { return String::new() };
    let (ms, us) = (outcome.place.time_us / 1000, outcome.place.time_us % 1000);
    format!(
        "VIOLATED  {}\n  found     {}\n  expected  {}\n  seed      {seed} ({})\n  step      {}, at {ms}.{us:03} ms of virtual time\n  repeat    {command}\n",
        violation.invariant.tag(),
        violation.found,
        violation.expected,
        outcome.scenario.shape.profile,
        outcome.place.step,
    )
}

fn script(shrunk: &Shrunk) -> (usize, usize) {
    let script = &shrunk.outcome.script;
    (script.happenings.len(), script.mischief.len())
}

fn shrinking(shrunk: &Shrunk, path: &Path) -> String {
    let (entries, messages) = script(shrunk);
    let found = shrunk.outcome.violation.as_ref().map_or("", |violation| &violation.found);
    format!(
        "  shrunk    to {entries} faults and operations and {messages} message faults, {} steps, in {} runs: \
         {found}\n  replay    highwater simulate replay {}\n",
        shrunk.outcome.place.step,
        shrunk.tries,
        path.display(),
    )
}

/// Formats the counters.
fn counts(counts: &Counts) -> String {
    let Counts { steps, events, deliveries, quorum_elections, partition_elections, forsaken, .. } = counts;
    let Counts { acknowledged, read, operations, .. } = counts;
    let list = |of: Vec<String>| if of.is_empty() { "none".to_owned() } else { of.join(", ") };
    let elections = format!("{quorum_elections} in the quorum, {partition_elections} in partitions");
    let rows = [
        ("steps", format!("{steps} under faults, {events} events in all, {deliveries} deliveries")),
        ("time", format!("{:.1} s of virtual time", counts.time_us as f64 / 1e6)),
        ("elections", format!("{elections}, {forsaken} of the last known leader")),
        ("metadata", format!("{} batches committed", counts.metadata_batches)),
        ("logs", format!("{} truncated", counts.truncations)),
        ("restarts", format!("{}, of which {} lost records", counts.restarts, counts.lossy_restarts)),
        ("records", format!("{acknowledged} acknowledged, {read} read, in {operations} operations")),
        ("settled", format!("{} of {} worlds", counts.settled, counts.worlds)),
        ("tainted", list(counts.tainted.iter().map(|(why, count)| format!("{count} since {why}")).collect())),
        ("faults", list(counts.faults.iter().map(|(kind, count)| format!("{count} {kind}")).collect())),
        ("worlds", list(counts.profiles.iter().map(|(name, count)| format!("{count} {name}")).collect())),
    ];
    rows.map(|(name, row)| format!("  {name:<10}{row}\n")).concat()
}

fn verdict(from: u64, count: u64, sweep: &Sweep) -> String {
    let last = from.wrapping_add(count).wrapping_sub(1);
    match &sweep.failed {
        Some((seed, _)) => format!("seed {seed} is violated; {} seeds ran from {from} on\n", sweep.seeds),
        None if sweep.seeds < count => format!("incomplete: {} of {count} seeds ran\n", sweep.seeds),
        None if count == 1 => format!("seed {from} holds\n"),
        None => format!("{count} seeds hold, {from} to {last}\n"),
    }
}
