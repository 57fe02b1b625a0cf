//! What Kafka's rule for cancelling a reassignment loses. With four brokers the move cannot complete first.

use highwater_specification::isr::Action::{self, *};
use highwater_specification::isr::{Bounds, Isr, Rule, State};
use stateright::Model;

/// Takes these steps, and after each delivers all messages. Returns `None` if one is not enabled.
fn play(model: &Isr, mut state: State, actions: &[Action]) -> Option<State> {
    for action in actions {
        state = model.next_state(&state, action.clone())?;
        while let Some(message) = state.messages.first() {
            state = model.next_state(&state, Receive(message.clone()))?;
        }
    }
    Some(state)
}

#[test]
fn cancellation_below_min_isr_lets_one_crash_lose_an_acknowledged_record() {
    let bounds = Bounds { nodes: 4, spare: 2, min_isr: 2, reassignments: 2, ..Bounds::default() };
    let mut model = Isr { bounds, ..Isr::default() };
    let half_moved = [
        Reassign([2, 3].into()),
        MakeLeader(0),
        MakeFollower(2),
        SendFetch(2),
        ExpandIsr { leader: 0, follower: 2 },
        Fence { broker: 1, successor: None },
        MakeLeader(0),
        Produce(0),
        SendFetch(2),
        SendFetch(2),
    ];
    let state = play(&model, model.init_states().remove(0), &half_moved).unwrap();
    assert_eq!(state.history.acknowledged.len(), 1);

    let loss = [CancelReassignment { leader: Some(0) }, DeleteReplica(2), Crash { broker: 0, keep: 0 }];
    assert!(play(&model, state.clone(), &loss[..1]).is_none());
    model.rules_off.extend([Rule::RemovalMinIsr]);
    assert!(play(&model, state, &loss).unwrap().brokers.iter().all(|broker| broker.log.is_empty()));
}
