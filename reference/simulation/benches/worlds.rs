//! Simulation throughput in events per CPU second: deliveries, timers, flushes, client operations.
//!
//! `cargo bench -p highwater-simulation --bench worlds` prints the machine and one row per profile. It runs
//! on one thread, so wall time equals CPU time apart from other load on the machine. The target is 300,000
//! events per CPU second.

#![allow(clippy::print_stdout, reason = "a benchmark prints its figures")]

#[path = "../../../model/benches/support/machine.rs"]
mod machine;

use std::time::Duration;

use highwater_simulation::report::Counts;
use highwater_simulation::{Profile, ScenarioOptions, sweep};
use rustix::time::{ClockId, clock_gettime};

/// Seeds per row.
const SEEDS: u64 = 150;

fn main() {
    // Cargo passes this flag when benchmarking. `cargo test --all-targets` also runs this binary, and should
    // skip the measurement.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    println!("{}\n", machine::describe());
    println!(
        "{:<12}{:>8}{:>12}{:>12}{:>10}{:>16}",
        "worlds", "seeds", "steps", "events", "CPU s", "events/CPU s"
    );
    for profile in Profile::ALL {
        row(profile.name(), ScenarioOptions { profile: Some(profile), ..ScenarioOptions::default() });
    }
    row("as in CI", ScenarioOptions::default());
}

fn row(name: &str, options: ScenarioOptions) {
    let before = cpu_time();
    let sweep = sweep(1_000_000, SEEDS, 1, &options, &|| true).expect("no flaw");
    let seconds = (cpu_time() - before).as_secs_f64();
    assert!(sweep.failed.is_none(), "a seed fails: {:?}", sweep.failed.map(|(seed, _)| seed));
    let Counts { steps, events, .. } = sweep.counts;
    let rate = events as f64 / seconds;
    println!("{name:<12}{SEEDS:>8}{steps:>12}{events:>12}{seconds:>10.2}{rate:>16.0}");
}

fn cpu_time() -> Duration {
    let now = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).expect("below a second"))
}
