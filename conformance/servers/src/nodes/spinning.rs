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

/// A server spins if it runs, or waits for a core, for this share of so many intervals in a row.
const SHARE_MIN: f64 = 0.9;
const INTERVAL: Duration = Duration::from_secs(3);
const INTERVALS: u32 = 5;

static IS_MACHINE_TAKEN: AtomicBool = AtomicBool::new(false);

/// How long each node has been runnable so far.
type Runnable = BTreeMap<i32, Duration>;

/// Watches one cluster.
#[derive(Debug)]
pub(super) struct SpinWatch {
    is_machine_taken: &'static AtomicBool,
    has_machine: bool,
    disturbed: Instant,
    sampled: (Instant, Runnable),
    /// For how many intervals each node has been busy.
    busy: BTreeMap<i32, u32>,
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
        let busy = sample.iter().filter_map(|(node, time)| {
            let share = time.checked_sub(*self.sampled.1.get(node)?)?.div_duration_f64(passed);
            let intervals = self.busy.get(node).unwrap_or(&0) + passed.div_duration_f64(INTERVAL) as u32;
            (share >= SHARE_MIN).then_some((*node, intervals))
        });
        self.busy = busy.collect();
        self.sampled = (now, sample);
        match self.busy.iter().find(|(_, intervals)| **intervals >= INTERVALS) {
            None => self.release(),
            Some((node, _)) if !self.has_machine && self.is_machine_taken.swap(true, Relaxed) => {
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
            let nodes = self.processes.iter().filter_map(|(who, process)| match who {
                ProcessRef::Node(id) => Some((*id, process.tree().cpu_time() + process.tree().run_delay()?)),
                ProcessRef::Service(_) => None,
            });
            nodes.collect()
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

    /// When each cluster ends, if its node is runnable for this share of the time, and it gets faults until that second.
    fn ends<const N: usize>(clusters: [(f64, u64); N]) -> [Option<u64>; N] {
        let (machine, start) = (&*Box::leak(Box::default()), Instant::now());
        let (mut watches, mut ends) = (clusters.map(|_| SpinWatch::new(machine, start)), [None; N]);
        for second in 0..100 {
            for ((watch, end), (share, last_fault)) in watches.iter_mut().zip(&mut ends).zip(clusters) {
                let time = Duration::from_secs(second);
                watch.disturbed = start + Duration::from_secs(second.min(last_fault));
                if watch.check(start + time, || [(1, time.mul_f64(share))].into()).is_err() {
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
        assert_eq!(ends([(1.0, 0), (1.0, 0), (1.0, 99), (0.8, 0)]), [None, Some(30), Some(45), None]);
    }

    #[test]
    fn busy_clusters_go_on_while_none_of_them_keeps_the_suite_waiting() {
        assert_eq!(ends([(1.0, 99), (1.0, 99), (0.1, 0)]), [None; 3]);
    }
}
