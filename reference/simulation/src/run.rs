//! Single runs and sweeps over many seeds.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::numbered::numbered;
use crate::report::{Counts, Outcome};
use crate::rules::{UnknownFlaw, rules};
use crate::scenario::{Scenario, ScenarioOptions};
use crate::world::World;
use crate::{Invariant, Violation};

/// Runs a scenario to its end, or to the first violation.
///
/// # Errors
/// If its flaw cannot be switched on.
pub fn run(scenario: &Scenario, trace: bool) -> Result<Outcome, UnknownFlaw> {
    let rules = rules(scenario.flaw.as_deref())?;
    let mut world = World::new(scenario.clone(), rules, trace);
    let result = without_panic(|| world.run());
    Ok(world.outcome(result))
}

/// Turns a panic into a violation.
pub(crate) fn without_panic<T>(act: impl FnOnce() -> Result<T, Violation>) -> Result<T, Violation> {
    catch_unwind(AssertUnwindSafe(act)).unwrap_or_else(|panic| {
        let text =
            panic.downcast_ref::<&str>().copied().or(panic.downcast_ref::<String>().map(String::as_str));
        Invariant::Panic.fails(format!("a panic: {}", text.unwrap_or("(no message)")), "no panic")
    })
}

/// The result of a sweep.
#[derive(Debug, Clone, Default)]
pub struct Sweep {
    /// How many consecutive seeds were run, starting at the first.
    pub seeds: u64,
    /// The event counts of those seeds.
    pub counts: Counts,
    /// The first seed that failed, and its outcome.
    pub failed: Option<(u64, Outcome)>,
    /// Whether it was stopped early, other than by a violation.
    pub stopped: bool,
}

/// Runs `count` seeds starting at `from`, on `threads` threads, and stops at the first that fails. The result
/// does not depend on the threads: a later seed that fails sooner waits for those before it.
///
/// `go_on` is called before each seed.
///
/// # Errors
/// If the requested flaw cannot be switched on.
pub fn sweep(
    from: u64,
    count: u64,
    threads: usize,
    options: &ScenarioOptions,
    go_on: &(dyn Fn() -> bool + Sync),
) -> Result<Sweep, UnknownFlaw> {
    rules(options.flaw.as_deref())?;
    let first_failed = AtomicU64::new(u64::MAX);
    let stopped = AtomicBool::new(false);
    let done = numbered(threads, |index| {
        if index >= count || index > first_failed.load(Ordering::Relaxed) {
            return None;
        }
        if !go_on() {
            stopped.store(true, Ordering::Relaxed);
            return None;
        }
        let scenario = Scenario::from_seed(from.wrapping_add(index), options);
        let outcome = run(&scenario, false).ok()?;
        let failed = outcome.violation.is_some();
        if failed {
            first_failed.fetch_min(index, Ordering::Relaxed);
        }
        Some((outcome.counts.clone(), failed.then_some(outcome)))
    });
    let mut sweep = Sweep { stopped: stopped.into_inner(), ..Sweep::default() };
    for (expected, (index, (counts, failed))) in (0..).zip(done) {
        if index != expected {
            break;
        }
        sweep.seeds += 1;
        sweep.counts.add(&counts);
        if let Some(outcome) = failed {
            sweep.failed = Some((from.wrapping_add(index), outcome));
            sweep.stopped = false;
            break;
        }
    }
    Ok(sweep)
}
