//! A new rule for KRaft.
//!
//! A candidate flushes its log before it campaigns. Could it instead wait until the log has been flushed anyway?

use highwater_model::check::{PropertyKind, Spec};
use highwater_model::family::{Family, Scale};
use highwater_model::kraft::{Action, Bounds, Kraft, Rules, State};
use stateright::{Model, Property};

/// KRaft without the candidate's flush, and with a condition on each action.
pub struct Proposal {
    /// The model being modified.
    pub kraft: Kraft,
    allows: fn(&State, &Action) -> bool,
}

impl Proposal {
    /// Three voters, two epochs and a restart.
    pub fn new(allows: fn(&State, &Action) -> bool) -> Self {
        let bounds = Bounds { restarts: 1, ..Kraft::bounds_at(Scale::Flaw) };
        let rules = Rules { candidate_flush: false, ..Rules::default() };
        Self { kraft: Kraft::new(bounds, rules), allows }
    }
}

impl Model for Proposal {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        self.kraft.init_states()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.kraft.actions(state, actions);
        actions.retain(|action| (self.allows)(state, action));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        self.kraft.next_state(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("election-safety", |model: &Self, state| model.holds("election-safety", state)),
            Property::always("leader-completeness", |model: &Self, state| {
                model.holds("leader-completeness", state)
            }),
            // A rule that stopped all elections would be safe too.
            Property::<Self>::sometimes("a second leader commits", |_, state| {
                state
                    .nodes
                    .iter()
                    .any(|node| node.leads() && node.ballot.epoch == 2 && node.high_watermark > 1)
            }),
        ]
    }
}

impl Proposal {
    /// One of the safety properties that `highwater models kraft` lists.
    fn holds(&self, name: &str, state: &State) -> bool {
        match self.kraft.claims().iter().find(|property| property.name == name).map(|property| property.kind)
        {
            Some(PropertyKind::Always(holds)) => holds(&self.kraft, state),
            _ => panic!("kraft has no safety property {name}"),
        }
    }
}

/// The new rule: a voter campaigns only once its whole log is on disk.
pub fn waits_for_flush(state: &State, action: &Action) -> bool {
    match *action {
        Action::FetchTimeout { node }
        | Action::ElectionTimeout { node }
        | Action::EndQuorumEpoch { node } => {
            let voter = &state.nodes[usize::from(node)];
            voter.flushed == voter.log.len()
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use highwater_stateright::{Highwater, Running};
    use stateright::{Checker, HasDiscoveries};

    use super::*;

    fn check(proposal: Proposal) -> Running<Proposal> {
        proposal
            .highwater()
            .symmetry_with(|proposal, state| proposal.kraft.canonical(state))
            .drawn_as(|proposal| &proposal.kraft)
            .finish_when(HasDiscoveries::AnyFailures)
            .spawn_bfs()
            .join()
    }

    #[test]
    fn waiting_can_replace_flushing() {
        check(Proposal::new(waits_for_flush)).assert_properties();
    }

    #[test]
    fn followers_have_to_wait_too() {
        let exempts_followers = |state: &State, action: &Action| {
            matches!(action, Action::FetchTimeout { .. }) || waits_for_flush(state, action)
        };
        let checker = check(Proposal::new(exempts_followers));
        assert_eq!(checker.assert_any_discovery("leader-completeness").into_actions().len(), 17);
        assert!(checker.results().to_string().contains("restart-losing-tail"));
    }
}
