//! `zk-controller`, for an ensemble whose clients make the writes of correct brokers. The scenario tests the service: it
//! must refuse the writes that fencing relies on it to refuse.
//!
//! Reads, watches and requests between brokers have no steps.

use stateright::Model;

use super::{Run, Script, script};
use crate::family::Family;
use crate::zk_controller::{Action, BROKERS_MAX, Rules, State, ZkController};

pub(crate) fn write(run: &Run<'_, ZkController>) -> Script {
    let bounds = run.model.bounds();
    let correct = ZkController::new(bounds, Rules::default());
    let (mut steps, mut crashes) = (vec![prelude(bounds.brokers, bounds.partitions)], [0; BROKERS_MAX]);
    let tree = |state: &State| (state.controller, state.ids, state.epoch, state.partitions);
    for step in run.walk {
        steps.extend(request(&step.before, crashes, step.action).map(|(text, _)| text));
        if let Action::Crash { broker } = step.action {
            crashes[usize::from(broker)] += 1;
        }
        // From here on, a correct service has another tree than the run.
        if tree(&correct.next_state(&step.before, step.action).unwrap_or(step.before)) != tree(&step.after) {
            break;
        }
    }
    script("ensemble: n1 n2 n3", steps)
}

/// The steps that create the model's initial tree.
pub fn prelude(brokers: u8, partitions: u8) -> String {
    let partitions: Vec<String> =
        (0..partitions).map(|partition| format!("create {} none", path(partition))).collect();
    let brokers: Vec<String> =
        (1..=brokers).map(|id| format!("create c{id} /brokers/{id} ephemeral")).collect();
    format!(
        "multi c1 create /brokers & create /controller_epoch 0 & {}\n{}",
        partitions.join(" & "),
        brokers.join("; ")
    )
}

fn path(partition: u8) -> String {
    if partition == 0 { "/partition".to_owned() } else { format!("/partition-{partition}") }
}

/// The step for an action, and the error that it expects. After each of its `crashes` a broker is another client, so
/// that its old session lingers.
pub fn request(state: &State, crashes: [u8; BROKERS_MAX], action: Action) -> Option<(String, &'static str)> {
    let client = |broker: u8| format!("c{}", broker + 1 + 10 * crashes[usize::from(broker)]);
    let stored = |partition: u8| state.partitions[usize::from(partition)].unpack().version;
    let epoch = state.epoch;
    let (text, is_refused, error) = match action {
        Action::Race { broker, .. } => (
            format!(
                "multi {} create /controller {} ephemeral & set /controller_epoch {} version {epoch}",
                client(broker),
                broker + 1,
                epoch + 1
            ),
            state.controller.exists(),
            "NODEEXISTS",
        ),
        Action::Register { broker } => (
            format!("create {} /brokers/{} ephemeral", client(broker), broker + 1),
            state.ids[usize::from(broker)].exists(),
            "NODEEXISTS",
        ),
        Action::Elect { broker, partition, leader } => {
            let own = state.brokers[usize::from(broker)];
            let known = own.cache[usize::from(partition)].unpack().version;
            let text = format!(
                "multi {} check /controller_epoch version {} & set {} leader-{leader} version {known}",
                client(broker),
                own.epoch,
                path(partition)
            );
            (text, (own.epoch, known) != (epoch, stored(partition)), "BADVERSION")
        }
        Action::Shrink { broker, partition, .. } => {
            let known = state.brokers[usize::from(broker)].role[usize::from(partition)].unpack().version;
            (
                format!("set {} {} shrunk version {known}", client(broker), path(partition)),
                known != stored(partition),
                "BADVERSION",
            )
        }
        Action::Expire { broker } => (format!("expire {}", client(broker)), false, ""),
        Action::ExpireFormer { broker } => {
            let former = (0..crashes[usize::from(broker)].max(1))
                .map(|life| format!("expire c{}", broker + 1 + 10 * life));
            (former.collect::<Vec<_>>().join("; "), false, "")
        }
        _ => return None,
    };
    Some(if is_refused { (format!("{text} refused {error}"), error) } else { (text, "") })
}
