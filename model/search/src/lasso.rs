//! Finds fair behaviours that never reach their goal, which refute a `LeadsTo` property.
//!
//! A behaviour refutes `from ~> to` if it passes a `from` state, never reaches a `to` state afterwards, and
//! is fair: every class of actions that stays enabled is taken infinitely often. In a finite graph it ends up
//! in one strongly connected component of the states in which `to` is pending, so it is enough to examine the
//! components:
//!
//! - A component is fair when each class is disabled in one of its states or has an edge inside it. A
//!   component is fair whenever a part of it is, so the maximal ones suffice. This holds for weak fairness,
//!   but not for strong fairness.
//! - A single state is a component too, since a behaviour may stay there forever when no class is enabled.
//!   This covers terminal states and states that only faults can leave, since faults never have to happen.
//! - A stuttering step neither enables a class nor satisfies it.

use super::edges::{Edges, NOWHERE, UNFAIR};

/// A set of states, by their numbers.
pub type States<'a> = &'a dyn Fn(u32) -> bool;

/// A behaviour as state numbers: `path`, then `cycle` repeated forever from its last state.
pub struct Lasso {
    /// From an initial state to where the cycle begins.
    pub path: Vec<u32>,
    /// The target and class of each edge of the cycle. Empty if the behaviour stays in one state forever.
    pub cycle: Vec<(u32, u8)>,
}

/// The most bytes that [`find`] uses per state of the graph.
pub const BYTES_PER_STATE: u64 = 37;

/// The fair behaviour that passes `from` and never reaches `to` afterwards, with the shortest path to its
/// cycle; `None` if there is none.
pub fn find(graph: &Edges, from: States<'_>, to: States<'_>) -> Option<Lasso> {
    let owing = PendingStates::search(graph, from, to);
    let fair = fair_components(graph, &owing);
    // `owing` is ordered by distance, so the first hit is the nearest.
    let entry = *owing.order.iter().find(|&&state| fair.contains(state))?;
    let component = fair.component[entry as usize];
    Some(Lasso { path: owing.path_to(graph, entry), cycle: cycle(graph, &fair.component, component, entry) })
}

/// The states that [`find`] considers, nearest first, and the strongly connected component of every state.
///
/// [`find`] compares classes only within a component, so each component may number its classes in its own way.
pub fn components(graph: &Edges, from: States<'_>, to: States<'_>) -> (Vec<u32>, Vec<u32>) {
    let owing = PendingStates::search(graph, from, to);
    let component = fair_components(graph, &owing).component;
    (owing.order, component)
}

/// The states in which `to` may be pending: those reached from `from` without passing `to`.
struct PendingStates {
    /// Sorted by the length of the shortest behaviour with `to` pending there, then by discovery.
    order: Vec<u32>,
    /// Each state's predecessor on that behaviour. A state is its own parent if `to` becomes pending there.
    parents: Vec<u32>,
}

impl PendingStates {
    fn search(graph: &Edges, from: States<'_>, to: States<'_>) -> Self {
        let avoids: Vec<bool> = (0..graph.len() as u32).map(|state| !to(state)).collect();
        let mut order: Vec<u32> = Vec::new();
        let mut parents = vec![NOWHERE; graph.len()];
        let mut expanded = 0;
        let mut level = 0;
        // Each iteration adds one level: states where `to` becomes pending at this depth, then the previous
        // level's successors.
        while level < graph.depth() || expanded < order.len() {
            let level_end = order.len();
            if let Some(states) = graph.level(level) {
                for state in states {
                    let begins = avoids[state as usize] && parents[state as usize] == NOWHERE;
                    if begins && from(state) {
                        parents[state as usize] = state;
                        order.push(state);
                    }
                }
            }
            for position in expanded..level_end {
                let state = order[position];
                for (next, _) in graph.edges(state) {
                    if avoids[next as usize] && parents[next as usize] == NOWHERE {
                        parents[next as usize] = state;
                        order.push(next);
                    }
                }
            }
            expanded = level_end;
            level += 1;
        }
        Self { order, parents }
    }

    fn contains(&self, state: u32) -> bool {
        self.parents[state as usize] != NOWHERE
    }

    fn path_to(&self, graph: &Edges, end: u32) -> Vec<u32> {
        let mut path = vec![end];
        let mut state = end;
        while self.parents[state as usize] != state {
            state = self.parents[state as usize];
            path.push(state);
        }
        while graph.parents[state as usize] != NOWHERE {
            state = graph.parents[state as usize];
            path.push(state);
        }
        path.reverse();
        path
    }
}

/// The components of the pending states, and which of them are fair.
struct Components {
    /// The component of each state, or [`NOWHERE`] if `to` is not pending there.
    component: Vec<u32>,
    fair: Vec<bool>,
}

impl Components {
    fn contains(&self, state: u32) -> bool {
        self.fair[self.component[state as usize] as usize]
    }
}

/// Tarjan's algorithm with an explicit stack.
fn fair_components(graph: &Edges, owing: &PendingStates) -> Components {
    const UNVISITED: u32 = 0;
    let mut found = Components { component: vec![NOWHERE; graph.len()], fair: Vec::new() };
    // Each state's visit number and lowlink.
    let mut visited = vec![UNVISITED; graph.len()];
    let mut lowest = vec![UNVISITED; graph.len()];
    let mut visits = UNVISITED;
    let mut stack: Vec<u32> = Vec::new();
    let mut calls: Vec<(u32, u32)> = Vec::new();
    for &root in &owing.order {
        if visited[root as usize] != UNVISITED {
            continue;
        }
        calls.push((root, 0));
        while let Some((state, edge)) = calls.last_mut() {
            let (state, offset) = (*state, *edge);
            if offset == 0 {
                visits += 1;
                visited[state as usize] = visits;
                lowest[state as usize] = visits;
                stack.push(state);
            }
            *edge += 1;
            if let Some(next) = graph.target_at(state, offset) {
                if !owing.contains(next) {
                    continue;
                }
                if visited[next as usize] == UNVISITED {
                    calls.push((next, 0));
                } else if found.component[next as usize] == NOWHERE {
                    lowest[state as usize] = lowest[state as usize].min(visited[next as usize]);
                }
                continue;
            }
            calls.pop();
            if let Some(&(caller, _)) = calls.last() {
                lowest[caller as usize] = lowest[caller as usize].min(lowest[state as usize]);
            }
            if lowest[state as usize] == visited[state as usize] {
                let first = stack.iter().rposition(|&other| other == state).expect("on the stack");
                close_component(graph, &mut found, &stack[first..]);
                stack.truncate(first);
            }
        }
    }
    found
}

fn close_component(graph: &Edges, found: &mut Components, members: &[u32]) {
    let number = found.fair.len() as u32;
    for &member in members {
        found.component[member as usize] = number;
    }
    let mut always_enabled = u64::MAX;
    let mut taken = 0u64;
    for &member in members {
        always_enabled &= graph.enabled[member as usize];
        for (next, class) in graph.edges(member) {
            if class != UNFAIR && found.component[next as usize] == number {
                taken |= 1 << class;
            }
        }
    }
    found.fair.push(always_enabled & !taken == 0);
}

/// A cycle from `entry` through its fair component that satisfies every fairness class.
fn cycle(graph: &Edges, components: &[u32], component: u32, entry: u32) -> Vec<(u32, u8)> {
    let mut within = Within { graph, components, component, seen: vec![0; graph.len()], search: 0 };
    let mut cycle: Vec<(u32, u8)> = Vec::new();
    let mut state = entry;
    // Classes not yet taken or seen disabled.
    let mut owed = graph.enabled[entry as usize];
    while owed != 0 {
        let leg = within.shortest(state, |next, class| {
            owed & !graph.enabled[next as usize] != 0 || class != UNFAIR && owed & (1 << class) != 0
        });
        for (next, class) in leg {
            owed &= graph.enabled[next as usize];
            if class != UNFAIR {
                owed &= !(1 << class);
            }
            state = next;
            cycle.push((next, class));
        }
    }
    if state != entry {
        cycle.extend(within.shortest(state, |next, _| next == entry));
    }
    cycle
}

/// Searches that stay within one component.
struct Within<'a> {
    graph: &'a Edges,
    components: &'a [u32],
    component: u32,
    /// The last search that visited each state.
    seen: Vec<u32>,
    search: u32,
}

impl Within<'_> {
    /// The edges of a shortest path from `start` whose last edge is `wanted`. The component must have one.
    fn shortest(&mut self, start: u32, wanted: impl Fn(u32, u8) -> bool) -> Vec<(u32, u8)> {
        self.search += 1;
        self.seen[start as usize] = self.search;
        // Each state reached, with its predecessor's position and the edge's class.
        let mut reached: Vec<(u32, usize, u8)> = vec![(start, 0, UNFAIR)];
        let mut expanded = 0;
        while expanded < reached.len() {
            for (next, class) in self.graph.edges(reached[expanded].0) {
                if self.components[next as usize] != self.component {
                    continue;
                }
                if wanted(next, class) {
                    let mut way = vec![(next, class)];
                    let mut position = expanded;
                    while position != 0 {
                        way.push((reached[position].0, reached[position].2));
                        position = reached[position].1;
                    }
                    way.reverse();
                    return way;
                }
                if self.seen[next as usize] != self.search {
                    self.seen[next as usize] = self.search;
                    reached.push((next, expanded, class));
                }
            }
            expanded += 1;
        }
        unreachable!("a fair component leads to everything that it owes")
    }
}
