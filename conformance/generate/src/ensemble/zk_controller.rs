//! Kafka's controller election as seen by the coordination service. Clients make the same writes as the
//! model's brokers.
//!
//! Reads, watches and requests between brokers have no steps. They shape the path but are not played.

use highwater_conformance_suite::explore::ensemble::clients::Brokers;
use highwater_conformance_suite::scenario::Step;
use highwater_model::family::Family;
use highwater_model::scenario::zk_controller::{prelude, request};
use highwater_model::zk_controller::{Action, BROKERS_MAX, Bounds, Rules, State, ZkController};
use stateright::Model;

use super::{Edge, Graph, Test, enabled, scenario, tours};

const BOUNDS: Bounds = Bounds {
    brokers: 2,
    partitions: 1,
    epochs: 3,
    leader_epochs: 3,
    shrinks: 1,
    messages: 1,
    faults: 2,
    stabilise: 0,
};
const STATES_MAX: usize = 60_000;

#[derive(Clone, Hash)]
pub(super) struct Staged {
    model: State,
    /// Whether each broker has crashed. It restarts as a different client, so that the old session lingers.
    crashed: [bool; BROKERS_MAX],
    classes: Brokers,
}

pub(super) fn tests() -> Result<Vec<Test>, String> {
    let model = ZkController::new(BOUNDS, Rules::default());
    let start =
        Staged { model: model.init_states()[0], crashed: [false; BROKERS_MAX], classes: Brokers::default() };
    tours(&model, &start, STATES_MAX, 3, &prelude(BOUNDS.brokers, BOUNDS.partitions))
}

impl Graph for ZkController {
    type State = Staged;

    fn edges(&self, from: &Staged) -> Result<Vec<Edge<Staged>>, String> {
        let mut edges = Vec::new();
        for action in enabled(self, &from.model) {
            let Some(model) = self.next_state(&from.model, action) else { continue };
            let mut edge =
                Edge { to: Staged { model, ..from.clone() }, steps: Vec::new(), classes: Vec::new() };
            match action {
                // To the service, a pause looks like a lost connection.
                Action::Pause { .. } => continue,
                Action::Crash { broker } if from.crashed[usize::from(broker)] => continue,
                Action::Crash { broker } => edge.to.crashed[usize::from(broker)] = true,
                _ => {}
            }
            if let Some((text, refusal)) = request(&from.model, from.crashed.map(u8::from), action) {
                let step: Step = scenario(1, &text)?.steps.remove(0).step;
                edge.classes.extend(edge.to.classes.class(&step, refusal));
                edge.steps.push(text);
            }
            edges.push(edge);
        }
        Ok(edges)
    }
}
