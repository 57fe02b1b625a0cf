//! The form in which the search holds and expands states.

use crate::search::Sink;
use crate::subject::{FAULT, Subject, label};
use crate::{Checkable, reduction};

/// A representation of a model's states.
pub(crate) trait Space<M: Checkable>: Sync {
    /// A state waiting to be expanded.
    type Node: Send;
    /// A thread's scratch space, kept between states.
    type Scratch: Send;

    fn scratch(&self, model: &M) -> Self::Scratch;

    fn pack(&self, scratch: &mut Self::Scratch, state: M::State) -> Self::Node;

    fn state<'a>(&self, scratch: &'a mut Self::Scratch, node: &'a Self::Node) -> &'a M::State;

    /// Gives `sink` the successors within the boundary, in the model's order. `actions` is an empty buffer.
    fn expand(
        &self,
        subject: &Subject<'_, M>,
        scratch: &mut Self::Scratch,
        node: &Self::Node,
        actions: &mut Vec<M::Action>,
        sink: &mut Sink<'_, Self::Node>,
    ) -> Result<(), String>;
}

/// The model's own states.
pub(crate) struct Plain;

impl<M: Checkable> Space<M> for Plain {
    type Node = M::State;
    type Scratch = String;

    fn scratch(&self, _: &M) -> String {
        String::new()
    }

    fn pack(&self, _: &mut String, state: M::State) -> M::State {
        state
    }

    fn state<'a>(&self, _: &'a mut String, node: &'a M::State) -> &'a M::State {
        node
    }

    #[inline]
    fn expand(
        &self,
        subject: &Subject<'_, M>,
        text: &mut String,
        state: &M::State,
        actions: &mut Vec<M::Action>,
        sink: &mut Sink<'_, M::State>,
    ) -> Result<(), String> {
        subject.model.actions(state, actions);
        if subject.grouping.is_some_and(|grouping| reduction::expand(subject, grouping, state, actions, sink))
        {
            actions.clear();
        }
        for action in actions.drain(..) {
            let label = if sink.records_edges { label(&action, text) } else { FAULT };
            let Some(next) = subject.model.next_state(state, action) else { continue };
            if subject.model.within_boundary(&next) {
                let key = subject.key(&next);
                let is_new = !sink.remembers(key);
                sink.add(key, label, is_new.then_some(next));
            }
        }
        Ok(())
    }
}
