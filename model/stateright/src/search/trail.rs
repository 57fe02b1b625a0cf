//! Records how each state was first reached, in five bytes per state.

use serde::{Deserialize, Serialize};

use highwater_search::parts::NOWHERE;

use crate::subject::Route;

/// A discovery, as state numbers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Found {
    /// The path by which this state was first reached.
    State(u32),
    /// Each state, with the label of the action that leads to it if that matters.
    Lasso { states: Vec<(u32, Option<u32>)>, loop_to: usize },
}

/// The breadth-first tree. States are numbered in order, so the child counts determine each state's parent.
#[derive(Default)]
pub(super) struct Trail {
    /// The number of initial states.
    pub(super) starts: u32,
    /// The [`tag`](crate::subject::tag) of each state.
    pub(super) tags: Vec<u32>,
    /// The number of children of each expanded state. A byte of 255 continues into the next byte.
    pub(super) children: Vec<u8>,
}

impl Trail {
    /// Records how many new states the next expanded state led to.
    #[inline]
    pub(super) fn close(&mut self, mut children: u32) {
        while children >= u32::from(u8::MAX) {
            self.children.push(u8::MAX);
            children -= u32::from(u8::MAX);
        }
        self.children.push(children as u8);
    }

    pub(super) fn bytes(&self) -> u64 {
        (self.tags.len() * 4 + self.children.len()) as u64
    }

    /// The parent of each state, or [`NOWHERE`] for an initial state.
    pub(super) fn parents(&self) -> Vec<u32> {
        let mut parents = Vec::with_capacity(self.tags.len());
        parents.resize(self.starts as usize, NOWHERE);
        let mut parent = 0;
        for &children in &self.children {
            parents.resize(parents.len() + usize::from(children), parent);
            parent += u32::from(children < u8::MAX);
        }
        parents
    }

    pub(super) fn into_tree(self) -> Tree {
        Tree { parents: self.parents(), tags: self.tags }
    }
}

/// The trail of a finished search.
#[derive(Default)]
pub(crate) struct Tree {
    parents: Vec<u32>,
    tags: Vec<u32>,
}

impl Tree {
    pub(crate) fn route(&self, found: &Found, symmetric: bool) -> Route {
        let stop = |&(state, label): &(u32, Option<u32>)| (self.tags[state as usize], label);
        match found {
            Found::State(last) => {
                let parent = |state: &u32| Some(self.parents[*state as usize]).filter(|at| *at != NOWHERE);
                let mut stops: Vec<_> =
                    std::iter::successors(Some(*last), parent).map(|state| stop(&(state, None))).collect();
                stops.reverse();
                Route { stops, loop_to: None, symmetric }
            }
            Found::Lasso { states, loop_to } => {
                Route { stops: states.iter().map(stop).collect(), loop_to: Some(*loop_to), symmetric }
            }
        }
    }
}
