//! Fuzzing of the reference's cores. One core gets random inputs, most of them plausible and some wrong in
//! one field, and each step is checked against the clauses. `specs/search/fuzzing.md` describes the method.

mod controller;
mod partition;
mod quorum;
#[cfg(all(test, feature = "flaws"))]
mod tests;
mod voters;
mod zab;

use std::fmt;
use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_core::{Instant, Rng};

use crate::checks::kraft::timers::Timers;

/// How many inputs one run gives a core.
const STEPS: usize = 250;
/// How many of the last inputs a finding shows.
const SHOWN: usize = 6;

/// The rules that the cores run under.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cores {
    quorum: highwater_core::quorum::QuorumRules,
    partition: highwater_core::partition::Rules,
    controller: highwater_core::controller::Rules,
    zab: highwater_core::zab::Rules,
}

impl Cores {
    /// Enables a flaw in each core that has it.
    #[cfg(feature = "flaws")]
    pub(super) fn with_flaw(id: &str) -> Self {
        use super::flawed;
        Self {
            quorum: flawed(highwater_core::quorum::QUORUM_FLAWS, id),
            partition: flawed(highwater_core::partition::FLAWS, id),
            controller: flawed(highwater_core::controller::FLAWS, id),
            zab: flawed(highwater_core::zab::FLAWS, id),
        }
    }

    /// Performs one run, determined by `seed`. Returns `None` if there is no such core.
    pub(super) fn fuzz(&self, core: &str, seed: u64) -> Option<Result<(), String>> {
        let run = |random: &mut FuzzRng| match core {
            "quorum" => Some(quorum::run(self.quorum, random)),
            "voters" => Some(voters::run(self.quorum, random)),
            "partition" => Some(partition::run(self.partition, random)),
            "controller" => Some(controller::run(self.controller, random)),
            "zab" => Some(zab::run(self.zab, random)),
            _ => None,
        };
        let mut random = FuzzRng { rng: Rng::new(seed), steps: 0, trail: None };
        Some(run(&mut random)?.map_err(|violation| {
            // Formatting costs more than a step, so the inputs are recorded only in a second run.
            let mut again = FuzzRng { rng: Rng::new(seed), steps: 0, trail: Some(Vec::new()) };
            run(&mut again);
            let trail = again.trail.unwrap_or_default();
            format!("{violation}\n{}", trail[trail.len().saturating_sub(SHOWN)..].join("\n"))
        }))
    }
}

/// The error is the violated clause and what was found: `CLAUSE: FOUND`.
type CheckResult<T = ()> = Result<T, String>;

/// The RNG and step count of one run.
struct FuzzRng {
    rng: Rng,
    steps: usize,
    trail: Option<Vec<String>>,
}

impl FuzzRng {
    fn goes_on(&self) -> bool {
        self.steps < STEPS
    }

    fn step(&mut self, input: fmt::Arguments<'_>) {
        self.steps += 1;
        if let Some(trail) = &mut self.trail {
            trail.push(format!("input {}: {input}", self.steps));
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    /// A random number from `least` to `most`, inclusive.
    fn between(&mut self, least: i64, most: i64) -> i64 {
        least + self.rng.below((most - least + 1).max(1) as u64) as i64
    }

    fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }

    /// Keeps each item with a chance of two in three.
    fn most_of<T: Clone>(&mut self, items: &[T]) -> Vec<T> {
        items.iter().filter(|_| !self.one_in(3)).cloned().collect()
    }

    /// Returns 1 or -1 with a chance of one in `times`, and otherwise 0.
    fn slip(&mut self, times: usize) -> i32 {
        if self.one_in(times) { self.pick(&[-1, 1]) } else { 0 }
    }
}

/// Lets time pass from one of a core's timers to the next.
struct Wait {
    until: Instant,
    at_once: usize,
}

impl Wait {
    fn new(until: Instant) -> Self {
        Self { until, at_once: 0 }
    }

    /// Moves `now` to the core's deadline and returns true, or to the end of the wait and returns false.
    fn advance(&mut self, now: &mut Instant, deadline: Option<Instant>) -> CheckResult<bool> {
        let Some(due) = deadline.filter(|due| *due <= self.until) else {
            *now = self.until;
            return Ok(false);
        };
        self.at_once = if due > *now { 0 } else { self.at_once + 1 };
        Timers { expired_at_once: self.at_once }.check()?;
        *now = due.max(*now);
        Ok(true)
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
