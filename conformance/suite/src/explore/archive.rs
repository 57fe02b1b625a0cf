//! Tracks the shortest known path to each abstract state and transition class, and chooses where the search
//! continues.
//!
//! A schedule that reaches something new is kept. A new schedule replays a kept one up to a rarely seen state
//! and then continues at random, or perturbs it at one point and plays the rest.

use std::collections::BTreeMap;
use std::sync::Arc;

use fastrand::Rng;
use rustc_hash::FxHashMap;

use super::domain::{Extend, Job, Run, hash, scenario};
use crate::scenario::{Scenario, Step};

/// Longer schedules are not extended, because replaying them costs more than they find.
const STEPS_MAX: usize = 120;
/// Bounds the memory of a long search. Beyond this, each new state evicts an old one.
const STATES_MAX: usize = 200_000;
/// The rarest of this many random goals is chosen.
const TOURNAMENT: usize = 4;

struct Schedule {
    /// Sequence number, in play order.
    number: usize,
    head: Arc<Scenario>,
    steps: Vec<Step>,
}

/// A state or class that was reached.
struct Goal {
    key: u64,
    schedule: Arc<Schedule>,
    /// The number of the schedule's steps needed to reach it.
    steps: usize,
    /// How often it was reached or chosen.
    visits: u64,
}

#[derive(Default)]
struct Goals {
    list: Vec<Goal>,
    places: FxHashMap<u64, usize>,
}

impl Goals {
    fn reach(&mut self, key: u64, steps: usize, schedule: &Arc<Schedule>) {
        let steps = steps.min(schedule.steps.len());
        if let Some(place) = self.places.get(&key) {
            let goal = &mut self.list[*place];
            goal.visits += 1;
            if steps <= goal.steps {
                (goal.steps, goal.schedule) = (steps, Arc::clone(schedule));
            }
        } else if steps <= STEPS_MAX {
            let goal = Goal { key, schedule: Arc::clone(schedule), steps, visits: 1 };
            if self.list.len() < STATES_MAX {
                self.places.insert(key, self.list.len());
                self.list.push(goal);
            } else {
                let place = (key % STATES_MAX as u64) as usize;
                self.places.remove(&std::mem::replace(&mut self.list[place], goal).key);
                self.places.insert(key, place);
            }
        }
    }

    fn choose(&mut self, rng: &mut Rng) -> Option<&Goal> {
        let count = self.list.len();
        let drawn = (0..TOURNAMENT.min(count)).map(|_| rng.usize(..count));
        let place =
            drawn.min_by_key(|place| self.list[*place].visits * (10 + self.list[*place].steps as u64))?;
        self.list[place].visits += 1;
        Some(&self.list[place])
    }
}

/// The states and classes that a search has reached.
#[derive(Default)]
pub struct Archive {
    states: Goals,
    classes: Goals,
    played: usize,
}

impl Archive {
    /// Records what a run reached.
    pub fn add(&mut self, head: &Arc<Scenario>, run: &Run) {
        self.played += 1;
        let schedule =
            Arc::new(Schedule { number: self.played, head: Arc::clone(head), steps: run.steps.clone() });
        for (state, steps) in &run.states {
            self.states.reach(*state, *steps, &schedule);
        }
        for (class, steps) in &run.classes {
            self.classes.reach(hash(class), *steps, &schedule);
        }
    }

    /// The number of known abstract states.
    pub fn states(&self) -> usize {
        self.states.list.len()
    }

    /// Returns the next schedule to try. `starts` must not be empty.
    pub fn job(&mut self, starts: &[Job], rng: &mut Rng) -> Job {
        let seed = rng.u64(..);
        let goal = match rng.u8(..10) {
            0 | 1 => None,
            share if share <= 5 || self.states.list.is_empty() => self.classes.choose(rng),
            _ => self.states.choose(rng),
        };
        let Some(goal) = goal else {
            return Job { extend: Extend::Much, seed, ..starts[rng.usize(..starts.len())].clone() };
        };
        let steps = &goal.schedule.steps[..goal.steps];
        let at = rng.usize(..=steps.len());
        let (before, extend, after) = match rng.u8(..8) {
            0 => (&steps[..at], Extend::Little, &goal.schedule.steps[at..]),
            1 => (&steps[..steps.len().saturating_sub(rng.usize(1..=3))], Extend::Much, &[][..]),
            _ => (steps, Extend::Much, &[][..]),
        };
        Job { extend, seed, after: after.to_vec(), ..Job::exactly(&goal.schedule.head, before.to_vec()) }
    }

    /// Returns up to `limit` schedules worth keeping, ranked by the number of classes they reach, then by the
    /// number of states.
    pub fn best(&self, limit: usize) -> Vec<Scenario> {
        let mut kept: BTreeMap<usize, (usize, usize, &Schedule)> = BTreeMap::new();
        for (goals, weight) in [(&self.classes, STEPS_MAX), (&self.states, 1)] {
            for goal in goals.list.iter().filter(|goal| goal.steps > 0) {
                let (worth, steps, _) = kept.entry(goal.schedule.number).or_insert((0, 0, &goal.schedule));
                *worth += weight;
                *steps = goal.steps.max(*steps);
            }
        }
        let mut kept: Vec<_> = kept.into_values().collect();
        kept.sort_by_key(|(worth, ..)| std::cmp::Reverse(*worth));
        kept.iter().take(limit).map(|(_, steps, one)| scenario(&one.head, &one.steps[..*steps])).collect()
    }
}
