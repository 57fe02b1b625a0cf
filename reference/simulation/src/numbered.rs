//! Runs numbered jobs on threads, and returns the results in number order.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;

/// Calls `run` with 0, 1, 2 and so on, on `threads` threads. Each thread exits when `run` returns `None`. The
/// results are in order, with gaps if one number returned `None` and a larger one did not.
pub(crate) fn numbered<T: Send>(threads: usize, run: impl Fn(u64) -> Option<T> + Sync) -> Vec<(u64, T)> {
    let next = AtomicU64::new(0);
    let results = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let Some(result) = run(number) else { return };
                    results.lock().unwrap_or_else(PoisonError::into_inner).push((number, result));
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    results.sort_unstable_by_key(|(number, _)| *number);
    results
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_in_order_and_each_number_is_run_once() {
        let squares = numbered(4, |number| (number < 1_000).then_some(number * number));
        assert!(squares.into_iter().eq((0..1_000).map(|number| (number, number * number))));
    }
}
