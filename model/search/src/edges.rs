//! A state graph over state numbers. It is not generic, so the search for fair cycles is compiled once.

use std::ops::Range;

/// The class of an edge that fairness never forces.
pub const UNFAIR: u8 = u8::MAX;

/// The index that means "no state".
pub const NOWHERE: u32 = u32::MAX;

/// The edges of a graph whose states are numbered in breadth-first order.
pub struct Edges {
    /// The state from which each was first reached; [`NOWHERE`] for an initial state.
    pub parents: Vec<u32>,
    /// The edges of state `i` are `first_edge[i]..first_edge[i + 1]`.
    pub first_edge: Vec<u64>,
    /// The target of each edge.
    pub targets: Vec<u32>,
    /// The fairness class of each edge.
    pub classes: Vec<u8>,
    /// For each state, the classes with an action that would change it, including actions that leave the
    /// boundary.
    pub enabled: Vec<u64>,
    /// The number of each level's first state, followed by the total number of states.
    pub levels: Vec<usize>,
}

impl Default for Edges {
    fn default() -> Self {
        Self {
            parents: Vec::new(),
            first_edge: vec![0],
            targets: Vec::new(),
            classes: Vec::new(),
            enabled: Vec::new(),
            levels: vec![0],
        }
    }
}

impl Edges {
    /// The target and class of each of a state's edges.
    #[inline]
    pub(crate) fn edges(&self, state: u32) -> impl Iterator<Item = (u32, u8)> + '_ {
        let edges = self.edge_range(state);
        self.targets[edges.clone()].iter().copied().zip(self.classes[edges].iter().copied())
    }

    /// The target of a state's edge at `offset`, if there is one.
    #[inline]
    pub(crate) fn target_at(&self, state: u32, offset: u32) -> Option<u32> {
        self.targets[self.edge_range(state)].get(offset as usize).copied()
    }

    /// The state numbers of a level. The initial states are level 0.
    pub(crate) fn level(&self, level: usize) -> Option<Range<u32>> {
        let end = *self.levels.get(level + 1)?;
        Some(self.levels[level] as u32..end as u32)
    }

    /// The number of levels, including the initial states.
    pub(crate) fn depth(&self) -> usize {
        self.levels.len() - 1
    }

    pub(crate) fn len(&self) -> usize {
        self.parents.len()
    }

    /// The index range of a state's edges.
    #[inline]
    pub fn edge_range(&self, state: u32) -> Range<usize> {
        self.first_edge[state as usize] as usize..self.first_edge[state as usize + 1] as usize
    }
}
