//! Keeps a slow machine from failing a system that runs in real time.
//!
//! Such a system may miss a deadline, or leave the course that a case assumes because one of its own timeouts
//! expires. A failure of that kind counts only if the machine was not slow. An unmet expectation of a cluster
//! or an ensemble must also occur twice. A broken safety property always counts.

use std::collections::BTreeSet;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use super::Target;
use crate::checks::{is_data_loss, relies_on_clocks};
use crate::play::{Failure, SLOW, Verdict, live};
use crate::scenario::{Scenario, ScenarioKind};
use crate::targets::{Builder, Capability};

/// A thread that wakes this much too late shows a stall. The launch files have timeouts from half a second.
const STALL: Duration = Duration::from_millis(500);
const NAP: Duration = Duration::from_millis(50);

/// A machine is overloaded if a busy thread gets less than this percentage of a core.
const SHARE_MIN: u128 = 33;
const SAMPLE: Duration = Duration::from_millis(200);

/// Whether the target plays this scenario in real time.
pub(crate) fn is_real_time(target: &Target, can: &BTreeSet<Capability>, scenario: &Scenario) -> bool {
    target.is_foreign
        && (scenario.about() != ScenarioKind::Quorum || scenario.is_live() && !live::is_simulated(can))
}

/// How a scenario's failures are treated.
#[derive(Clone, Copy, Default)]
pub(crate) struct Leniency {
    /// An unmet expectation gets a second attempt even on a calm machine.
    pub(crate) doubts_expectations: bool,
    /// A correct system may fail it, unless it loses data. Such a failure needs no excuse.
    pub(crate) varies: bool,
    /// Other systems are running, and it is played again without them if the machine was too slow.
    pub(crate) is_crowded: bool,
}

/// Plays once, and again if the failure may be due to timing. Also returns a note if the verdict leaves something out.
pub(crate) fn confirmed<T>(
    leniency: Leniency,
    goes_on: &dyn Fn() -> bool,
    attempt: impl FnMut() -> T,
    verdict: fn(&mut T) -> &mut Verdict,
) -> (T, Option<String>) {
    confirmed_under(overload, leniency, goes_on, attempt, verdict)
}

fn confirmed_under<T>(
    mut overload: impl FnMut() -> Option<String>,
    Leniency { doubts_expectations, varies, is_crowded }: Leniency,
    goes_on: &dyn Fn() -> bool,
    mut attempt: impl FnMut() -> T,
    verdict: fn(&mut T) -> &mut Verdict,
) -> (T, Option<String>) {
    let (mut first, stall) = watched(&mut attempt);
    let Some(failure) = verdict(&mut first).failure().filter(|it| depends_on_timing(it)).cloned() else {
        return (first, None);
    };
    let load = overload();
    let is_expectation = failure.invariant.is_none();
    let slowness = stall.or_else(|| load.clone());
    if slowness.is_none() && !(doubts_expectations && is_expectation) {
        return (first, None);
    }
    let unconfirmed = match &slowness {
        _ if !has_deadline(&failure) => None,
        _ if !goes_on() => Some(format!("the run ended before a second attempt. {failure}")),
        // The other systems may be failing in the same way, and their load would excuse a second wait too.
        Some(slowness) if is_crowded && is_expectation && !varies => {
            Some(format!("{SLOW}: {slowness}. {failure}"))
        }
        _ => None,
    };
    if let Some(because) = unconfirmed {
        *verdict(&mut first) = Verdict::Inconclusive { because };
        return (first, None);
    }
    let (mut second, stall) = watched(&mut attempt);
    let is_allowed = |failure: &Failure| varies && !failure.invariant.as_deref().is_some_and(is_data_loss);
    let excused = match verdict(&mut second) {
        Verdict::Pass if is_expectation => {
            return (second, Some(format!("passed at the second attempt; the first ended at {failure}")));
        }
        Verdict::Fail(again) if is_allowed(&failure) && is_allowed(again) => {
            return (
                second,
                stall.or(load).map(|slowness| format!("it failed twice, on a slow machine: {slowness}")),
            );
        }
        // The clause may be broken only now and then.
        Verdict::Pass => {
            slowness.map(|slowness| format!("{failure}, once and not again; {SLOW}: {slowness}"))
        }
        Verdict::Fail(again) if depends_on_timing(again) => {
            stall.or(load).or_else(overload).map(|slowness| format!("{SLOW}: {slowness}. {again}"))
        }
        _ => None,
    };
    if let Some(because) = excused {
        *verdict(&mut second) = Verdict::Inconclusive { because };
    }
    (second, None)
}

/// Servers that have missed a deadline are not reused. Their repair would be another wait in vain, and if they keep retrying,
/// their own load would excuse them.
pub(crate) fn stop_if_late(builder: &mut dyn Builder, verdict: &Verdict) {
    if verdict.failure().is_some_and(has_deadline) {
        builder.stop_kept_processes();
    }
}

/// Whether it came at the end of a wait.
pub(crate) fn has_deadline(failure: &Failure) -> bool {
    failure.expected.split("within ").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

fn depends_on_timing(failure: &Failure) -> bool {
    has_deadline(failure) || failure.invariant.as_deref().is_none_or(relies_on_clocks)
}

/// Also describes the longest stall during `work`, if there was one.
fn watched<T>(work: impl FnOnce() -> T) -> (T, Option<String>) {
    std::thread::scope(|scope| {
        let (working, ended) = channel::<()>();
        let watcher = scope.spawn(move || {
            let (mut longest, mut last) = (Duration::ZERO, Instant::now());
            loop {
                let is_over = ended.recv_timeout(NAP) != Err(RecvTimeoutError::Timeout);
                let now = Instant::now();
                longest = longest.max((now - std::mem::replace(&mut last, now)).saturating_sub(NAP));
                if is_over {
                    return longest;
                }
            }
        });
        let done = work();
        drop(working);
        let stall = watcher.join().ok().filter(|longest| *longest >= STALL);
        (done, stall.map(|stall| format!("it stood still for {:.1} s", stall.as_secs_f64())))
    })
}

/// Spins for a moment, and describes the load if this thread was mostly not running.
fn overload() -> Option<String> {
    /// A longer gap between two readings of the clock means that another thread ran.
    const GAP: Duration = Duration::from_micros(200);
    let began = Instant::now();
    let (mut last, mut running) = (began, Duration::ZERO);
    while last - began < SAMPLE {
        let now = Instant::now();
        running += Some(now - last).filter(|gap| *gap < GAP).unwrap_or_default();
        last = now;
    }
    let share = 100 * running.as_micros() / (last - began).as_micros();
    (share < SHARE_MIN).then(|| format!("a busy thread got {share} % of a core"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failing(expected: &str, clause: Option<&str>) -> Verdict {
        let (step, found, invariant) = ("s".to_owned(), "f".to_owned(), clause.map(str::to_owned));
        Verdict::Fail(Failure { line: 1, step, found, expected: expected.to_owned(), invariant })
    }

    /// The verdict after these attempts, all of which must be made.
    fn after(is_overloaded: bool, attempts: &[&Verdict]) -> Verdict {
        after_with(false, is_overloaded, attempts)
    }

    fn after_with(varies: bool, is_overloaded: bool, attempts: &[&Verdict]) -> Verdict {
        let leniency = Leniency { doubts_expectations: true, varies, is_crowded: false };
        judged(leniency, true, is_overloaded, attempts)
    }

    fn judged(leniency: Leniency, goes_on: bool, is_overloaded: bool, attempts: &[&Verdict]) -> Verdict {
        let mut attempts = attempts.iter().copied().cloned();
        let overload = || is_overloaded.then(|| "overloaded".to_owned());
        let attempt = || attempts.next().expect("no further attempt");
        let (verdict, _) = confirmed_under(overload, leniency, &|| goes_on, attempt, |verdict| verdict);
        assert_eq!(attempts.next(), None);
        verdict
    }

    #[test]
    fn broken_safety_property_counts_at_once_on_any_machine() {
        let broken = failing("a high watermark within the log", Some("isr/commit/1"));
        assert_eq!(after(true, &[&broken]), broken);
        assert_eq!(after(true, &[&failing("t leader n2", None), &broken]), broken);
    }

    #[test]
    fn exit_counts_only_on_a_calm_machine() {
        let exit = failing("that a node exits only when told to", Some("clients/recovery/2"));
        assert_eq!(after(false, &[&exit]), exit);
        assert!(after(true, &[&exit, &exit]).was_too_slow());
    }

    #[test]
    fn expectation_must_fail_twice_on_a_calm_machine() {
        let unmet = failing("t leader n2, within 60 s", None);
        assert_eq!(after(false, &[&unmet, &unmet]), unmet);
        assert_eq!(after(false, &[&unmet, &Verdict::Pass]), Verdict::Pass);
        assert!(after(true, &[&unmet, &unmet]).was_too_slow());
    }

    #[test]
    fn case_that_varies_gets_its_verdict_on_a_slow_machine_unless_data_may_be_lost() {
        let unmet = failing("t leader n2, within 60 s", None);
        let lost = failing("all that was acknowledged, within 60 s", Some("isr/safety/4"));
        assert_eq!(after_with(true, true, &[&unmet, &unmet]), unmet);
        for attempts in [[&lost, &lost], [&lost, &unmet], [&unmet, &lost]] {
            assert!(after_with(true, true, &attempts).was_too_slow());
        }
    }

    #[test]
    fn wait_is_not_repeated_beside_busy_systems_or_after_the_run() {
        let (late, wrong) = (failing("t leader n2, within 60 s", None), failing("t leader n2", None));
        let crowded = Leniency { doubts_expectations: true, varies: false, is_crowded: true };
        assert!(judged(crowded, true, true, &[&late]).was_too_slow());
        assert_eq!(judged(crowded, true, true, &[&wrong, &Verdict::Pass]), Verdict::Pass);
        assert_eq!(judged(crowded, true, false, &[&late, &late]), late);
        assert!(matches!(judged(crowded, false, false, &[&late]), Verdict::Inconclusive { .. }));
    }

    #[test]
    fn missed_deadline_of_a_clause_is_never_a_pass() {
        let late = failing("all that was acknowledged, within 60 s", Some("isr/safety/4"));
        assert_eq!(after(false, &[&late]), late);
        let crowded = Leniency { is_crowded: true, ..Leniency::default() };
        let once = judged(crowded, true, true, &[&late, &Verdict::Pass]);
        assert!(matches!(once, Verdict::Inconclusive { .. }) && !once.was_too_slow());
        for second in [&late, &Verdict::Pass] {
            assert!(matches!(after(true, &[&late, second]), Verdict::Inconclusive { .. }));
        }
    }
}
