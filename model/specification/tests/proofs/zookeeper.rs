//! The two specifications for ZooKeeper refine `proofs/zookeeper.proof` and `proofs/zookeeper-recipe.proof`.

use highwater_specification::zookeeper::recipe::{self, Recipe};
use highwater_specification::zookeeper::{Action, Bounds, Connection, Rule, Session, State, ZooKeeper};

use crate::evaluate::{Arguments, Value};
use crate::refinement::{Calls, Facts, Refinement, Refines, Universe, add, assert_refused};

impl Refines for ZooKeeper {
    /// `zero` and `no_election`.
    fn fixed(&self, _: &str, _: Arguments) -> Value {
        0
    }

    fn map(&self, state: &State) -> Facts {
        let mut facts = Facts::default();
        facts.set("controller_exists", &[], state.controller.is_some());
        facts.set("controller_epoch", &[], state.controller_epoch);
        facts.set("last_election", &[], state.history.elections);
        for (b, broker) in state.brokers.iter().enumerate() {
            let (epoch, election) = (broker.context.epoch.into(), broker.context.election.into());
            facts.set("owns_controller", &[b], state.controller == Some(Session::Current(b)));
            facts.set("in_session", &[b], broker.is_in_session());
            facts.set("is_controller", &[b, epoch, election], broker.is_controller());
            facts.set("seen_epoch", &[b], broker.controller_epoch);
            facts.set("seen_election", &[b], broker.latest_election);
        }
        for request in &state.requests {
            facts.set(
                "leader_and_isr",
                &[request.to, request.controller_epoch.into(), request.election.into()],
                true,
            );
        }
        facts
    }

    fn complete(&self, universe: &mut Universe<'_>) {
        add(universe, "broker", 0..self.bounds.brokers.into());
    }

    fn calls(&self, before: &State, action: &Action, after: &State) -> Calls {
        vec![match *action {
            Action::CreateController { id, .. } => ("create_controller become_controller?", vec![id]),
            Action::FindController(id) => ("become_controller?", vec![id]),
            Action::ElectLeader { id, .. } if before.partitions != after.partitions => ("write", vec![id]),
            Action::ElectLeader { id, .. } => ("resign?", vec![id]),
            Action::SendLeaderAndIsr { id, to } => ("send_leader_and_isr", vec![id, to]),
            Action::HandleLeaderAndIsr { id, request } if before.brokers != after.brokers => {
                let request = &before.requests[request];
                ("accept_leader_and_isr", vec![id, request.controller_epoch.into(), request.election.into()])
            }
            Action::HandleExpiry(id) => ("new_session", vec![id]),
            Action::Connect(id) if before.brokers[id].connection == Connection::Down => {
                ("new_session", vec![id])
            }
            Action::Crash(id) => ("crash", vec![id]),
            Action::Expire(Session::Current(id)) => ("expire_session", vec![id]),
            Action::Expire(_) => ("expire_previous_session?", vec![]),
            _ => return Calls::new(),
        }]
    }
}

impl Refines for Recipe {
    /// `zero`.
    fn fixed(&self, _: &str, _: Arguments) -> Value {
        0
    }

    fn map(&self, state: &recipe::State) -> Facts {
        let mut facts = Facts::default();
        facts.set("token", &[], state.token);
        for (o, offer) in state.offers.iter().enumerate() {
            facts.set("created", &[o], true);
            facts.set("sequence", &[o], offer.sequence);
            facts.set("is_child", &[o], offer.owner.is_some());
            if let Some(Session::Current(c)) = offer.owner {
                facts.set("owns", &[c, o], true);
            }
        }
        for (c, candidate) in state.candidates.iter().enumerate() {
            facts.set("has_session", &[c], candidate.connection.has_session());
            facts.set("leads", &[c], candidate.leads());
            candidate.offer.into_iter().for_each(|o| facts.set("own_offer", &[c, o], true));
        }
        facts
    }

    fn complete(&self, universe: &mut Universe<'_>) {
        add(universe, "candidate", 0..self.bounds.candidates.into());
    }

    fn calls(&self, before: &recipe::State, action: &recipe::Action, _: &recipe::State) -> Calls {
        use recipe::Action::*;
        let (names, id) = match *action {
            Create { id, .. } => ("create find_own_offer?", id),
            FindOwnOffer(id) => ("find_own_offer", id),
            GetChildren(id) => ("lead?", id),
            Write(id) => ("write", id),
            Resign(id) => ("resign", id),
            Leave(id) => ("leave", id),
            NewSession(id) => ("new_session", id),
            Crash(id) => ("crash", id),
            ExpireSession(id) => ("expire_session", id),
            ExpirePreviousSession(offer) => ("expire_previous_session", offer),
            StartZooKeeper { storm: true } => {
                let current = (0..before.candidates.len()).map(|c| ("expire_session", vec![c]));
                let previous = (0..before.offers.len()).map(|o| ("expire_previous_session", vec![o]));
                return current.chain(previous).collect();
            }
            _ => return Calls::new(),
        };
        vec![(names, vec![id])]
    }
}

#[test]
fn every_step_of_the_controller_is_a_step_of_the_proof() {
    let (mut refinement, bounds) = (Refinement::new::<ZooKeeper>(None), Bounds::preset(None, false));
    refinement.search(&ZooKeeper { bounds, without: None }).unwrap();
    refinement.assert_every_action_was_taken();
    let bounds =
        Bounds { brokers: 5, partitions: 2, epochs: 6, leader_epochs: 6, messages: 4, faults: 20, ..bounds };
    refinement.sample(&ZooKeeper { bounds, without: None }, 200).unwrap();
}

#[test]
fn every_step_of_the_recipe_is_a_step_of_the_proof() {
    let (mut refinement, preset) = (Refinement::new::<Recipe>(None), recipe::Bounds::preset(None, false));
    let model = |candidates, offers| Recipe {
        bounds: recipe::Bounds { candidates, offers, ..preset },
        without: None,
    };
    refinement.search(&model(3, 3)).unwrap();
    refinement.assert_every_action_was_taken();
    refinement.sample(&model(5, 12), 200).unwrap();
}

#[test]
fn passing_a_fence_is_no_step_of_the_proofs() {
    for (without, rule) in
        [(Some(Rule::TreeFence), "tree-fence"), (Some(Rule::RequestFence), "request-fence")]
    {
        assert_refused(&ZooKeeper { bounds: Bounds::preset(without, false), without }, rule);
    }
    let bounds = recipe::Bounds { candidates: 2, offers: 2, storms: 0, liveness: false };
    assert_refused(&Recipe { bounds, without: Some(recipe::Rule::Fence) }, "fence");
}
