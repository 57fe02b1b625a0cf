//! `eventually` properties: the graph of a search, and weak fairness for each action.
//!
//! The search for fair cycles supports 64 fairness classes, but a model may have any number of actions. Only
//! an action that is enabled in all of a strongly connected component's states can make it unfair. So each
//! component takes its classes from the actions of one of its states.

use std::collections::HashMap;

use highwater_search::parts::{BYTES_PER_STATE, Edges, NOWHERE, UNFAIR, components, find};

use super::trail::Found;
use crate::actors::FastMap;
use crate::subject::FAULT;

/// The steps between the states that were expanded so far.
pub(super) struct Graph {
    goals: usize,
    /// The number of each state, by its fingerprint.
    pub(super) numbers: FastMap<u64, u32>,
    pub(super) edges: Edges,
    /// The action of each edge.
    pub(super) labels: Vec<u32>,
    /// For each expanded state, whether it satisfies each goal.
    pub(super) met: Vec<bool>,
}

impl Graph {
    pub(super) fn new(goals: usize) -> Self {
        Self {
            goals,
            numbers: FastMap::default(),
            edges: Edges::default(),
            labels: Vec::new(),
            met: Vec::new(),
        }
    }

    /// Adds the next expanded state. A step that changes nothing is not an edge.
    pub(super) fn close(&mut self, met: &[bool], steps: &[(u64, u32)]) {
        let from = self.expanded();
        for (key, label) in steps {
            let target = self.numbers[key];
            if target != from {
                self.edges.targets.push(target);
                self.labels.push(*label);
            }
        }
        self.edges.first_edge.push(self.labels.len() as u64);
        self.met.extend(met);
    }

    /// Bytes in use, plus what [`Graph::refute`] will allocate.
    pub(super) fn bytes(&self) -> u64 {
        let own =
            self.numbers.capacity() * 17 + self.numbers.len() * 20 + self.labels.len() * 9 + self.met.len();
        own as u64 + self.numbers.len() as u64 * BYTES_PER_STATE
    }

    /// The nearest fair behaviour that never satisfies a goal, if it has at most `length_max` states before its cycle.
    ///
    /// It stays among the expanded states, so it is a counterexample even if the search is incomplete.
    pub(super) fn refute(
        &mut self,
        goal: usize,
        starts: u32,
        ignore_cycles: bool,
        length_max: usize,
    ) -> Option<Found> {
        let (expanded, states) = (self.expanded(), self.numbers.len());
        let Self { goals, edges, labels, met, .. } = self;
        let to = |state: u32| state >= expanded || met[state as usize * *goals + goal];
        edges.levels = vec![0, starts as usize];
        edges.parents.resize(states, NOWHERE);
        edges.classes.clear();
        edges.classes.resize(labels.len(), UNFAIR);
        // A behaviour cannot end in a state with an action that must happen. No edge has that class, so no
        // cycle is fair yet.
        let is_owed = |label: &u32| ignore_cycles || *label != FAULT;
        let owes = |state: u32| state < expanded && labels[edges.edge_range(state)].iter().any(is_owed);
        edges.enabled = (0..states as u32).map(|state| u64::from(owes(state))).collect();
        if !ignore_cycles {
            for members in cyclic_components(edges, &to) {
                classify(edges, labels, &members);
            }
        }
        let lasso = find(edges, &|_| true, &to).filter(|lasso| lasso.path.len() <= length_max)?;
        let loop_to = lasso.path.len() - 1;
        let mut from = lasso.path[loop_to];
        let mut states: Vec<_> = lasso.path.iter().map(|state| (*state, None)).collect();
        for (target, class) in lasso.cycle {
            let fits = |edge: &usize| edges.targets[*edge] == target && edges.classes[*edge] == class;
            states.push((target, edges.edge_range(from).find(fits).map(|edge| labels[edge])));
            from = target;
        }
        Some(Found::Lasso { states, loop_to })
    }

    fn expanded(&self) -> u32 {
        self.edges.first_edge.len() as u32 - 1
    }
}

/// The components with more than one state, each with its nearest state first.
fn cyclic_components(edges: &Edges, to: &dyn Fn(u32) -> bool) -> Vec<Vec<u32>> {
    let (order, component) = components(edges, &|_| true, to);
    let mut cyclic: HashMap<u32, Vec<u32>> = HashMap::new();
    for state in order {
        let own = component[state as usize];
        if edges.targets[edges.edge_range(state)].iter().any(|target| component[*target as usize] == own) {
            cyclic.entry(own).or_default().push(state);
        }
    }
    cyclic.into_values().collect()
}

/// Assigns a class to each action of a component's first state. If there are more than 64, actions that make
/// the component unfair take priority.
fn classify(edges: &mut Edges, labels: &[u32], members: &[u32]) {
    let mut actions: Vec<u32> = labels[edges.edge_range(members[0])].to_vec();
    actions.retain(|label| *label != FAULT);
    actions.sort_unstable();
    actions.dedup();
    if actions.len() > 64 {
        let mut inside = members.to_vec();
        inside.sort_unstable();
        let always_leaves = |action: u32| {
            members.iter().all(|member| {
                let edge = edges.edge_range(*member).find(|edge| labels[*edge] == action);
                edge.is_some_and(|edge| inside.binary_search(&edges.targets[edge]).is_err())
            })
        };
        actions.sort_by_cached_key(|action| !always_leaves(*action));
        actions.truncate(64);
    }
    for &member in members {
        let mut enabled = 0;
        for edge in edges.edge_range(member) {
            if let Some(class) = actions.iter().position(|action| *action == labels[edge]) {
                edges.classes[edge] = class as u8;
                enabled |= 1 << class;
            }
        }
        edges.enabled[member as usize] = enabled;
    }
}
