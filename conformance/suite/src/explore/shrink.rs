//! Removes steps from a failing schedule as long as it still violates the same clause.

use std::time::{Duration, Instant};

use super::domain::{Job, Run};
use super::pool::Pool;
use crate::scenario::Step;

/// After this long, shrinking stops and returns the shortest schedule so far.
const TIME_MAX: Duration = Duration::from_secs(20);

/// Returns the steps that remain after at most `plays` attempts.
pub(super) fn shrink(pool: &Pool<'_>, job: &Job, failed: &Run, mut plays: u32) -> Vec<Step> {
    let clause = |run: &Run| pool.known.new_failure(&run.verdict).map(|failure| failure.invariant.clone());
    let deadline = Instant::now() + TIME_MAX;
    let mut best = failed.steps.clone();
    let mut size = best.len().div_ceil(2);
    while size > 0 {
        let (length, mut at) = (best.len(), 0);
        while at + size <= best.len() && size < best.len() {
            let Some(left) = plays.checked_sub(1) else { return best };
            plays = left;
            let fewer = Job::exactly(&job.head, [&best[..at], &best[at + size..]].concat());
            match pool.play(vec![fewer], deadline).pop() {
                None => return best,
                Some((_, run)) if clause(&run) == clause(failed) && run.steps.len() < best.len() => {
                    best = run.steps
                }
                // Pairs such as `kill` and `start` can only be removed together, so try pairs at every
                // position.
                Some(_) => at += if size == 2 { 1 } else { size },
            }
        }
        size = match size {
            1 if best.len() < length => 2,
            1 => 0,
            _ => size.div_ceil(2),
        };
    }
    best
}
