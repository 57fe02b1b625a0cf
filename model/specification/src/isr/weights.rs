//! How often random walks take each action. With equal weights, five replicas hardly ever commit.

use super::{Action, BrokerId, Message, Role, State};

/// `speed` slows down what it numbers for a while, which makes metadata, followers and messages late.
pub(super) fn weight(state: &State, action: &Action, mut speed: impl FnMut(usize) -> f64) -> f64 {
    // One slow follower stops the whole ISR, so it takes two draws.
    let mut speed = |kind: usize, number: usize| speed(8 * number + kind).max(speed(8 * number + kind + 4));
    match action {
        Action::MakeLeader(id) | Action::MakeFollower(id) | Action::DeleteReplica(id) => 30.0 * speed(0, *id),
        Action::SendFetch(id) if has_news(state, *id) => 100.0 * speed(1, *id),
        Action::SendFetch(_) => 0.01,
        Action::Receive(Message::Fetch { fetch, .. } | Message::FetchResponse { fetch, .. }) => {
            let epochs = usize::from(fetch.leader_epoch) + usize::from(fetch.broker_epoch);
            100.0 * speed(2, epochs * state.brokers.len() + fetch.follower)
        }
        Action::Receive(_) | Action::ReceiveRetry(_) => {
            3.0 * speed(3, state.controller.partition_epoch.into())
        }
        Action::Elect(_) if state.controller.leader.is_none() => 30.0,
        Action::ExpandIsr { .. }
        | Action::Unfence(_)
        | Action::Restart(_)
        | Action::CompleteReassignment { .. } => 10.0,
        Action::Fence { broker, .. } if !state.brokers[*broker].is_up() => 10.0,
        Action::Produce(_) | Action::CancelReassignment { .. } => 2.0,
        Action::Elect(_)
        | Action::Fence { .. }
        | Action::ShrinkIsr { .. }
        | Action::Lose(_)
        | Action::Reassign(_) => 0.2,
        Action::ShutDown(_) | Action::Crash { .. } | Action::ChangeMinIsr(_) | Action::LoseProduce => 0.05,
    }
}

/// Whether a fetch would tell this follower or its leader anything.
fn has_news(state: &State, id: BrokerId) -> bool {
    let follower = &state.brokers[id];
    let Role::Follower { leader, leader_epoch, .. } = follower.role else { return false };
    let leader = &state.brokers[leader];
    let known = leader.followers.get(&id).map(|known| (known.log_end_offset, known.broker_epoch));
    leader.leader().is_some_and(|leader| leader.leader_epoch == leader_epoch)
        && (known != Some((follower.log.len(), state.controller.broker_epochs[id]))
            || follower.log != leader.log)
}
