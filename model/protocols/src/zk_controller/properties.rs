//! The controller model's properties.

use crate::check::SpecProperty;
use crate::coordination::Link;
use crate::family::tables::{applicable, property};

use super::state::{
    Broker, DEPOSED_ACTED, EPOCH_WENT_BACK, NOT_IN_ISR, Phase, REGISTERED, State, TWO_LEADERS, UNAWARE,
};
use super::{Bounds, ZkController};

/// All properties. A witness is included only if the bounds allow it, and liveness only if faults stop.
pub(super) fn all(bounds: &Bounds) -> Vec<SpecProperty<ZkController>> {
    let (epochs, leader_epochs) = if bounds.stabilises() {
        (bounds.epochs.saturating_sub(1), bounds.leader_epochs.saturating_sub(4))
    } else {
        (bounds.epochs, bounds.leader_epochs)
    };
    let may_fail_over = epochs >= 2 && bounds.brokers >= 2 && bounds.faults >= 1;
    applicable(&[
        property("controller-fence", "zk-controller/safety/1")
            .summary("once it has a successor, a deposed controller changes nothing in the tree, or on any broker \
             that has heard from a successor")
            .always(|_, state: &State| state.stain & DEPOSED_ACTED == 0),
        property("controller-epoch-unique", "zk-controller/safety/2")
            .summary("if two brokers act as controller, the later winner has the higher epoch, so no epoch is shared")
            .always(|_, state: &State| {
                let offices = || state.brokers.iter().filter(|broker| broker.phase.believes());
                offices()
                    .all(|one| offices().all(|other| one.reign >= other.reign || one.epoch < other.epoch))
            }),
        property("controller-belief", "zk-controller/safety/3")
            .summary("if two brokers believe that they are the controller, at most one still has the session in which it won")
            .always(|_, state: &State| {
                state.brokers.iter().filter(|broker| governs_in_session(broker)).count() <= 1
            }),
        property("partition-leader-unique", "zk-controller/safety/4")
            .summary("at most one broker ever accepts the leadership of a partition in a leader epoch")
            .always(|_, state: &State| state.stain & TWO_LEADERS == 0),
        property("leader-from-isr", "zk-controller/safety/5")
            .summary("an elected leader is in the ISR when it is elected")
            .always(|_, state: &State| state.stain & NOT_IN_ISR == 0),
        property("leader-epoch-monotone", "zk-controller/safety/6")
            .summary("a partition's leader epoch never decreases")
            .always(|_, state: &State| state.stain & EPOCH_WENT_BACK == 0),
        property("ephemeral-session", "zk-controller/safety/7")
            .summary("every ephemeral node is owned by a live session")
            .always(|_, state: &State| {
                let mut nodes = state.ids.iter().chain([&state.controller]);
nodes.all(|node| node.has_live_session(|broker| state.brokers[broker].link))
            }),
        property("registration", "zk-controller/safety/8")
            .summary("a broker that believes it is registered, and whose session is alive, owns its node through that session")
            .always(|_, state: &State| {
                state.brokers.iter().zip(0u8..).all(|(broker, at)| {
                    let believes = broker.is(REGISTERED) && !broker.is(UNAWARE) && broker.link.live();
                    !believes || state.ids[usize::from(at)].is_of(at)
                })
            }),
        property("leads", "zk-controller/election/1")
            .summary("a broker leads a partition on the controller's request")
            .only_if(leader_epochs >= 1 && epochs >= 1)
            .sometimes(ZkController::led),
        property("leadership-moves", "zk-controller/election/1")
            .summary("a broker leads a partition that another broker led before")
            .only_if(leader_epochs >= 2 && bounds.brokers >= 2 && bounds.faults >= 1)
            .sometimes(|_, state: &State| {
                state
                    .led
                    .iter()
                    .any(|led| led >> 2 & 3 != 0 && led >> 4 & 3 != 0 && led >> 2 & 3 != led >> 4 & 3)
            }),
        property("fails-over", "zk-controller/restore/1")
            .summary("a second controller acts")
            .only_if(may_fail_over)
            .sometimes(|_, state: &State| {
                state.brokers.iter().any(|broker| broker.phase == Phase::ACTIVE && broker.reign == 2)
            }),
        property("zombie", "zk-controller/session/3")
            .summary("two brokers act as the controller, one of them after its session was replaced")
            .only_if(may_fail_over)
            .sometimes(|_, state: &State| {
                let active = |broker: &&Broker| broker.phase == Phase::ACTIVE && broker.link == Link::UP;
                state.brokers.iter().filter(active).count() >= 2
            }),
        property("stale-request", "zk-controller/fence/1")
            .summary("a request is in flight that its receiver will reject")
            .only_if(may_fail_over && leader_epochs >= 1 && bounds.messages >= 1)
            .sometimes(|_, state: &State| {
                state.requests.iter().filter_map(|request| request.unpack()).any(|request| {
                    request.controller_epoch < state.brokers[usize::from(request.to)].fence & 15
                })
            }),
        property("version-conflict", "zk-controller/election/3")
            .summary("a controller's cached version of a partition is older than the tree's")
            .only_if(bounds.shrinks >= 1 && leader_epochs >= 1 && bounds.brokers >= 2)
            .sometimes(|_, state: &State| {
                state
                    .brokers
                    .iter()
                    .filter(|broker| broker.phase == Phase::ACTIVE)
                    .any(|broker| broker.cache[0].unpack().version < state.partitions[0].unpack().version)
            }),
        property("controller-eventually", "zk-controller/liveness/1")
            .summary("once faults stop, some broker becomes the controller, if any is alive")
            .only_if(bounds.stabilises())
            .leads_to(
                |model, state: &State| state.stabilised != 0 && model.alive(state),
                ZkController::governed,
            ),
        property("partition-led-eventually", "zk-controller/liveness/2")
            .summary("once faults stop, every partition gets a live leader, unless an ISR has no live member")
            .only_if(bounds.stabilises())
            .leads_to(
                |_, state: &State| state.stabilised != 0,
                |model, state: &State| model.led(state) || !model.leadable(state),
            ),
    ])
}

fn governs_in_session(broker: &Broker) -> bool {
    broker.phase.believes() && broker.link.live() && !broker.is(UNAWARE)
}

impl ZkController {
    /// Whether any broker's process is alive.
    pub(super) fn alive(&self, state: &State) -> bool {
        state.brokers.iter().any(|broker| broker.link != Link::DOWN)
    }

    /// Whether some broker acts as the controller, with a live session and the epoch in the tree.
    pub(super) fn governed(&self, state: &State) -> bool {
        state.brokers.iter().any(|broker| {
            broker.phase == Phase::ACTIVE
                && broker.link == Link::UP
                && !broker.is(UNAWARE)
                && broker.epoch == state.epoch
        })
    }

    /// Whether every ISR has a member whose process is alive.
    pub(super) fn leadable(&self, state: &State) -> bool {
        state.partitions[..usize::from(self.bounds.partitions)].iter().all(|partition| {
            let isr = partition.unpack().isr;
            (0..self.bounds.brokers)
                .any(|broker| isr >> broker & 1 != 0 && state.brokers[usize::from(broker)].link != Link::DOWN)
        })
    }

    /// Whether every partition's leader is alive and knows that it leads.
    pub(super) fn led(&self, state: &State) -> bool {
        (0..usize::from(self.bounds.partitions)).all(|slot| {
            let tree = state.partitions[slot].unpack();
            tree.leader != 0 && {
                let leader = &state.brokers[usize::from(tree.leader) - 1];
                let role = leader.role[slot].unpack();
                leader.link == Link::UP && role.leader == tree.leader && role.epoch == tree.epoch
            }
        })
    }
}
