//! Kafka's controller election as seen by the coordination service. Clients make the same writes as the
//! model's brokers.
//!
//! Reads, watches and requests between brokers have no steps. They shape the path but are not played.

use highwater_conformance_suite::explore::ensemble::clients::Brokers;
use highwater_conformance_suite::scenario::Step;
use highwater_model::family::Family;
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
const PRELUDE: &str = "multi c1 create /brokers & create /controller_epoch 0 & create /partition none
create c1 /brokers/1 ephemeral; create c2 /brokers/2 ephemeral";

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
    tours(&model, &start, STATES_MAX, 3, PRELUDE)
}

/// Returns the step for an action, and the error that the model expects.
fn request(Staged { model: state, crashed, .. }: &Staged, action: Action) -> Option<(String, &'static str)> {
    let client = |broker: u8| format!("c{}", broker + if crashed[usize::from(broker)] { 11 } else { 1 });
    let (epoch, stored) = (state.epoch, state.partitions[0].unpack().version);
    Some(match action {
        Action::Race { broker, .. } => (
            format!(
                "multi {} create /controller {} ephemeral & set /controller_epoch {} version {epoch}",
                client(broker),
                broker + 1,
                epoch + 1
            ),
            if state.controller.exists() { "NODEEXISTS" } else { "" },
        ),
        Action::Register { broker } => {
            (format!("create {} /brokers/{} ephemeral", client(broker), broker + 1), "")
        }
        Action::Elect { broker, leader, .. } => {
            let own = state.brokers[usize::from(broker)];
            let known = own.cache[0].unpack().version;
            let step = format!(
                "multi {} check /controller_epoch version {} & set /partition leader-{leader} version {known}",
                client(broker),
                own.epoch
            );
            (step, if (own.epoch, known) == (epoch, stored) { "" } else { "BADVERSION" })
        }
        Action::Shrink { broker, .. } => {
            (format!("set {} /partition shrunk version {stored}", client(broker)), "")
        }
        Action::Expire { broker } => (format!("expire {}", client(broker)), ""),
        Action::ExpireFormer { broker } => (format!("expire c{}", broker + 1), ""),
        _ => return None,
    })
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
            if let Some((text, refusal)) = request(from, action) {
                let text = if refusal.is_empty() { text } else { format!("{text} refused {refusal}") };
                let step: Step = scenario(1, &text)?.steps.remove(0).step;
                edge.classes.extend(edge.to.classes.class(&step, refusal));
                edge.steps.push(text);
            }
            edges.push(edge);
        }
        Ok(edges)
    }
}
