//! Drives the specification along a chosen path. A step that it does not allow panics.

use std::collections::BTreeSet;

use highwater_specification::kraft::{Action, Id, Kraft, Node, Role, State};
use stateright::{Expectation, Model};

#[derive(Clone)]
pub(crate) struct Run<'a> {
    pub(crate) model: &'a Kraft,
    pub(crate) state: State,
    /// The invariants that some state so far has violated, if they are being checked.
    pub(crate) violated: Option<BTreeSet<&'static str>>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(model: &'a Kraft) -> Self {
        Self { model, state: model.init_states().remove(0), violated: None }
    }

    pub(crate) fn checked(model: &'a Kraft) -> Self {
        Self { violated: Some(BTreeSet::new()), ..Self::new(model) }
    }

    pub(crate) fn node(&self, id: Id) -> &Node {
        &self.state.nodes[usize::from(id)]
    }

    pub(crate) fn take(&mut self, action: Action) {
        let (model, mut offered) = (self.model, Vec::new());
        model.actions(&self.state, &mut offered);
        let next = offered.contains(&action).then(|| model.next_state(&self.state, action.clone())).flatten();
        let next = next.filter(|next| model.within_boundary(next));
        self.state = next.unwrap_or_else(|| panic!("`{action}` is no step of {model:?} in {:?}", self.state));
        if let Some(violated) = &mut self.violated {
            let invariants =
                model.properties().into_iter().filter(|one| one.expectation == Expectation::Always);
            violated
                .extend(invariants.filter(|one| !(one.condition)(model, &self.state)).map(|one| one.name));
        }
    }

    /// Sends a request, and delivers it and its response.
    pub(crate) fn exchange(&mut self, send: Action) {
        self.take(send);
        while !self.state.network.is_empty() {
            self.deliver();
        }
    }

    pub(crate) fn deliver(&mut self) {
        self.take(Action::Receive(self.state.network.first().expect("a message in flight").clone()));
    }

    /// Sends a request and delivers it, but loses the response.
    pub(crate) fn request(&mut self, send: Action) {
        self.take(send);
        self.deliver();
        if let Some(response) = self.state.network.first() {
            self.take(Action::Lose(response.clone()));
        }
    }

    pub(crate) fn is_prospective(&self, id: Id) -> bool {
        matches!(self.node(id).role, Role::Prospective { .. })
    }

    pub(crate) fn ask_for_vote(&mut self, id: Id, voter: Id) {
        self.exchange(Action::SendVoteRequest(id, self.node(voter).key));
    }

    pub(crate) fn follow(&mut self, id: Id, leader: Id) {
        if self.is_prospective(id) {
            self.take(Action::Timeout(id));
        }
        self.exchange(Action::SendBeginQuorumEpoch(leader, self.node(id).key));
    }
}
