//! Servers that spin overload the machine, and an overloaded machine excuses a missed deadline. So once a cluster with such a
//! server has kept the suite waiting, it gets the machine: the other clusters that spin end, without a verdict.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use highwater_conformance_suite::play::SLOW;
use highwater_conformance_suite::targets::Fault;

use super::Nodes;
use crate::launch::scope::ProcessRef;

/// A cluster keeps the suite waiting if it has had no fault or repair for this long.
const WAITING: Duration = Duration::from_secs(15);

/// A thread spins if it sleeps at most this often in each of so many intervals. On an overloaded machine a sound server is
/// runnable all the time too, but it still sleeps whenever its work is done.
const SLEEPS_MAX: u64 = 2;
const INTERVAL: Duration = Duration::from_secs(3);
const INTERVALS: u32 = 5;

static IS_MACHINE_TAKEN: AtomicBool = AtomicBool::new(false);

/// A node, and the id of one of its threads.
type Thread = (i32, u32);

/// How often each runnable thread has slept so far.
type Runnable = BTreeMap<Thread, u64>;

/// Watches one cluster.
#[derive(Debug)]
pub(super) struct SpinWatch {
    is_machine_taken: &'static AtomicBool,
    has_machine: bool,
    disturbed: Instant,
    sampled: (Instant, Runnable),
    /// For how many intervals each thread has been busy.
    busy: BTreeMap<Thread, u32>,
}

impl Default for SpinWatch {
    fn default() -> Self {
        Self::new(&IS_MACHINE_TAKEN, Instant::now())
    }
}

impl SpinWatch {
    fn new(is_machine_taken: &'static AtomicBool, now: Instant) -> Self {
        let (sampled, busy) = ((now, Runnable::new()), BTreeMap::new());
        Self { is_machine_taken, has_machine: false, disturbed: now, sampled, busy }
    }

    pub(super) fn note_fault(&mut self) {
        self.disturbed = Instant::now();
    }

    /// Fails with a node that spins, if another cluster has the machine. `runnable` scans all processes, so it is seldom called.
    fn check(&mut self, now: Instant, runnable: impl FnOnce() -> Runnable) -> Result<(), i32> {
        let passed = now - self.sampled.0;
        if passed < INTERVAL {
            return Ok(());
        }
        let is_watched = now - self.disturbed >= WAITING || self.is_machine_taken.load(Relaxed);
        let sample = if is_watched { runnable() } else { Runnable::new() };
        let busy = sample.iter().filter_map(|(thread, sleeps)| {
            let intervals = self.busy.get(thread).unwrap_or(&0) + passed.div_duration_f64(INTERVAL) as u32;
            (sleeps.checked_sub(*self.sampled.1.get(thread)?)? <= SLEEPS_MAX).then_some((*thread, intervals))
        });
        self.busy = busy.collect();
        self.sampled = (now, sample);
        match self.busy.iter().find(|(_, intervals)| **intervals >= INTERVALS) {
            None => self.release(),
            Some(((node, _), _)) if !self.has_machine && self.is_machine_taken.swap(true, Relaxed) => {
                return Err(*node);
            }
            Some(_) => self.has_machine = true,
        }
        Ok(())
    }

    fn release(&mut self) {
        if std::mem::take(&mut self.has_machine) {
            self.is_machine_taken.store(false, Relaxed);
        }
    }
}

impl Drop for SpinWatch {
    fn drop(&mut self) {
        self.release();
    }
}

impl Nodes {
    pub(super) fn check_spinning(&mut self) -> Result<(), Fault> {
        let Some(watch) = &mut self.spin_watch else { return Ok(()) };
        let runnable = || {
            let mut all = Runnable::new();
            for (who, process) in &self.processes {
                let ProcessRef::Node(node) = *who else { continue };
                let threads = process.tree().sleeps_of_runnable_threads();
                all.extend(threads.into_iter().map(|(thread, sleeps)| ((node, thread), sleeps)));
            }
            all
        };
        watch.check(Instant::now(), runnable).map_err(|node| {
            Fault::Broken(format!(
                "{SLOW}: n{node} keeps a core busy, and so does a node of another cluster. If that is normal, set at_once = 1 in {}",
                self.launch.origin
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When each cluster ends, if its node sleeps this often in a second, and it gets faults until that second.
    fn ends<const N: usize>(clusters: [(u64, u64); N]) -> [Option<u64>; N] {
        let (machine, start) = (&*Box::leak(Box::default()), Instant::now());
        let (mut watches, mut ends) = (clusters.map(|_| SpinWatch::new(machine, start)), [None; N]);
        for second in 0..100 {
            for ((watch, end), (sleeps, last_fault)) in watches.iter_mut().zip(&mut ends).zip(clusters) {
                let time = Duration::from_secs(second);
                watch.disturbed = start + Duration::from_secs(second.min(last_fault));
                if watch.check(start + time, || [((1, 1), second * sleeps)].into()).is_err() {
                    end.get_or_insert(second);
                }
            }
        }
        drop(watches);
        assert!(!machine.load(Relaxed));
        ends
    }

    #[test]
    fn first_cluster_that_spins_during_a_wait_ends_the_others_that_spin() {
        assert_eq!(ends([(0, 0), (0, 0), (0, 99), (3, 0)]), [None, Some(30), Some(45), None]);
    }

    #[test]
    fn busy_clusters_go_on_while_none_of_them_keeps_the_suite_waiting() {
        assert_eq!(ends([(0, 99), (0, 99), (3, 0)]), [None; 3]);
    }
}
