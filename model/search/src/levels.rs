//! A [`Sweep`] with its model's type erased. Everything between levels uses this trait, so it is compiled
//! once rather than per model.

use super::exchange::Exchange;
use super::fingerprint::fingerprint;
use super::outcome::Cut;
use super::peers::Share;
use super::spec::Spec;
use super::sweep::{Found, Sweep, Totals};
use super::worker::{SearchGoal, Test};

/// What to look for in a level: a [`SearchGoal`] that names its tests by index.
#[derive(Clone, Copy)]
pub(crate) enum Goal<'g> {
    Tests(&'g [usize]),
    Links,
    Parents(&'g [u64]),
}

/// A search that proceeds level by level.
pub(crate) trait Levels {
    /// Computes the next level, starting with the initial states. Returns `None` if the last level was empty.
    fn next(&mut self, goal: Goal<'_>, exchange: &mut Exchange<'_>) -> Option<Found>;
    /// See [`Sweep::use_abstraction`].
    fn use_abstraction(&mut self);
    /// See [`Sweep::count_steps`].
    fn count_steps(&mut self, earlier: &Totals, share: Share);
    /// See [`Sweep::level`].
    fn level(&self) -> u32;
    /// See [`Sweep::depth`].
    fn depth(&self) -> u32;
    /// See [`Sweep::totals`].
    fn totals(&self) -> &Totals;
    /// See [`Sweep::link`].
    fn link(&self, fingerprint: u64) -> Option<(u32, u64)>;

    /// The size of a state in a checkpoint.
    fn state_bytes(&self) -> usize;
    /// Passes this process's part of the last level to `write`, as little-endian fingerprints.
    fn write_fingerprints(&mut self, write: Writer<'_>) -> Result<(), String>;
    /// Like `write_fingerprints`, but passes whole states.
    fn write_states(&mut self, write: Writer<'_>) -> Result<(), String>;
    /// The fingerprints of the states in `bytes`.
    fn fingerprints(&self, bytes: &[u8]) -> Vec<u64>;
    /// See [`Sweep::restore_visited`].
    fn restore_visited(&mut self, fingerprints: &[u64]) -> Result<(), Cut>;
    /// Adds the states in `bytes` to those that are still to be expanded.
    fn restore_frontier(&mut self, bytes: &[u8]) -> Result<(), Cut>;
    /// See [`Sweep::restore`].
    fn restore(&mut self, level: u32, waiting: u64, totals: Totals, share: Share) -> Result<(), Cut>;
}

pub(crate) type Writer<'w> = &'w mut dyn FnMut(&[u8]) -> Result<(), String>;

/// A sweep, and the tests that [`Goal::Tests`] chooses from.
pub(crate) struct Tested<'a, M: Spec> {
    pub(crate) sweep: Sweep<'a, M>,
    pub(crate) tests: &'a [Test<M>],
}

impl<M: Spec> Tested<'_, M> {
    fn states(&self, bytes: &[u8]) -> Vec<M::State> {
        let mut states = Vec::new();
        (self.sweep.codec().append)(bytes, &mut states);
        states
    }
}

impl<M: Spec> Levels for Tested<'_, M> {
    fn next(&mut self, goal: Goal<'_>, exchange: &mut Exchange<'_>) -> Option<Found> {
        let tests: Vec<Test<M>>;
        let search_goal = match goal {
            Goal::Tests(open) => {
                tests = open.iter().map(|&index| Test { ..self.tests[index] }).collect();
                SearchGoal::Tests(&tests)
            }
            Goal::Links => SearchGoal::Links,
            Goal::Parents(children) => SearchGoal::Parents(children),
        };
        match self.sweep.level() {
            0 => Some(self.sweep.begin(&search_goal, exchange)),
            _ => self.sweep.advance(&search_goal, exchange),
        }
    }

    fn use_abstraction(&mut self) {
        self.sweep.use_abstraction();
    }

    fn count_steps(&mut self, earlier: &Totals, share: Share) {
        self.sweep.count_steps(earlier, share);
    }

    fn level(&self) -> u32 {
        self.sweep.level()
    }

    fn depth(&self) -> u32 {
        self.sweep.depth()
    }

    fn totals(&self) -> &Totals {
        self.sweep.totals()
    }

    fn link(&self, fingerprint: u64) -> Option<(u32, u64)> {
        self.sweep.link(fingerprint)
    }

    fn state_bytes(&self) -> usize {
        size_of::<M::State>()
    }

    fn write_fingerprints(&mut self, write: Writer<'_>) -> Result<(), String> {
        let (codec, mut states, mut words) = (self.sweep.codec(), Vec::new(), Vec::new());
        self.sweep.copy_waiting(&mut |bytes| {
            states.clear();
            words.clear();
            (codec.append)(bytes, &mut states);
            for state in &states {
                words.extend_from_slice(&fingerprint(state).to_le_bytes());
            }
            write(&words)
        })
    }

    fn write_states(&mut self, write: Writer<'_>) -> Result<(), String> {
        self.sweep.copy_waiting(write)
    }

    fn fingerprints(&self, bytes: &[u8]) -> Vec<u64> {
        self.states(bytes).iter().map(fingerprint).collect()
    }

    fn restore_visited(&mut self, fingerprints: &[u64]) -> Result<(), Cut> {
        self.sweep.restore_visited(fingerprints.iter().copied())
    }

    fn restore_frontier(&mut self, bytes: &[u8]) -> Result<(), Cut> {
        let states = self.states(bytes);
        self.sweep.restore_frontier(&states)
    }

    fn restore(&mut self, level: u32, waiting: u64, totals: Totals, share: Share) -> Result<(), Cut> {
        self.sweep.restore(level, waiting, totals, share)
    }
}
