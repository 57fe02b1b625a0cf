//! What must hold of the controller, and the witnesses that a search is not vacuous.

use stateright::{Model, Property};

use super::{Bounds, Broker, Down, Session, State, ZooKeeper};

pub(super) fn all(bounds: &Bounds) -> Vec<Property<ZooKeeper>> {
    let (always, sometimes) = (Property::<ZooKeeper>::always, Property::<ZooKeeper>::sometimes);
    let mut properties = vec![
        // zk-controller/safety/1
        always("controller-fence", |_, state| !state.history.deposed_controller_acted),
        // zk-controller/safety/2
        always("controller-epoch-unique", |_, state| {
            let all = || state.brokers.iter().filter(|one| one.is_controller()).map(|one| &one.context);
            all().all(|one| all().all(|other| one.election >= other.election || one.epoch < other.epoch))
        }),
        // zk-controller/safety/3
        always("controller-belief", |_, state| {
            state.brokers.iter().filter(|one| one.is_controller() && one.is_in_session()).count() <= 1
        }),
        // zk-controller/safety/4
        always("partition-leader-unique", |_, state| !state.history.two_leaders_in_an_epoch),
        // zk-controller/safety/5
        always("leader-from-isr", |_, state| !state.history.elected_outside_isr),
        // zk-controller/safety/6
        always("leader-epoch-monotone", |_, state| !state.history.leader_epoch_decreased),
        // zk-controller/safety/7
        always("ephemeral-session", |_, state| {
            let mut owners = state.broker_ids.iter().chain([&state.controller]).flatten();
            owners.all(|owner| owner.is_live(state.brokers[owner.client()].connection))
        }),
        // zk-controller/safety/8
        always("registration", |_, state| {
            state.brokers.iter().zip(&state.broker_ids).all(|(broker, owner)| {
                !(broker.registered && broker.is_in_session()) || matches!(owner, Some(Session::Current(_)))
            })
        }),
        sometimes("leads", |_, state| !state.history.leaders.is_empty()),
    ];
    if bounds.brokers >= 2 && bounds.epochs >= 2 && bounds.faults >= 1 {
        properties.push(sometimes("stale-request", |_, state| {
            state.requests.iter().any(|one| one.controller_epoch < state.brokers[one.to].controller_epoch)
        }));
    }
    if bounds.liveness {
        // zk-controller/liveness/1: once faults stop, the brokers come to rest with a controller.
        properties.push(Property::<ZooKeeper>::eventually("controller-eventually", |model, state| {
            let controls = |one: &Broker| one.is_controller() && one.context.epoch == state.controller_epoch;
            let all_down = state.brokers.iter().all(|one| one.connection == Down);
            (state.brokers.iter().any(|one| controls(one)) || all_down) && is_at_rest(model, state)
        }));
        // zk-controller/liveness/2: and with leaders that know it, where the ISR has a live member.
        properties.push(Property::<ZooKeeper>::eventually("partition-led-eventually", |model, state| {
            let led = state.partitions.iter().enumerate().all(|(partition, znode)| {
                let known = znode.leader.and_then(|id| state.brokers[id].partitions.get(&partition));
                known.is_some_and(|known| {
                    (known.leader, known.leader_epoch) == (znode.leader, znode.leader_epoch)
                }) || znode.isr.iter().all(|&id| state.brokers[id].connection == Down)
            });
            led && is_at_rest(model, state)
        }));
    }
    properties
}

/// Whether faults have stopped, and no step is left.
fn is_at_rest(model: &ZooKeeper, state: &State) -> bool {
    state.history.faults_stopped && model.next_states(state).is_empty()
}
