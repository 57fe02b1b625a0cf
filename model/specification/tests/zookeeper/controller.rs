//! `zk-controller` and the controller's specification.

use std::process::ExitCode;

use highwater_protocols::family::{Family, Scale};
use highwater_protocols::zk_controller::{self as fast, BROKERS_MAX, ZkController};
use highwater_specification::zookeeper::{
    Bounds, Broker, BrokerSet, ControllerContext, History, LeaderAndIsr, LeaderAndIsrRequest, Phase, Rule,
    State, ZooKeeper,
};

use crate::{Tied, connection, owner};

impl Tied for ZkController {
    type Plain = ZooKeeper;
    type Rule = Rule;

    fn specification(&self, without: Option<Rule>) -> ZooKeeper {
        let fast::Bounds { brokers, partitions, epochs, leader_epochs, shrinks, messages, faults, stabilise } =
            self.bounds();
        // The fast model's bounds include what it reserves for the time after the faults.
        let (epochs, leader_epochs, liveness) =
            (epochs - stabilise, leader_epochs - 4 * stabilise, stabilise == 1);
        let bounds =
            Bounds { brokers, partitions, epochs, leader_epochs, shrinks, messages, faults, liveness };
        ZooKeeper { bounds, without }
    }

    /// Drops only the sender of a request, which the fast model keeps for its diagrams.
    fn unpack(&self, state: &fast::State) -> State {
        let (brokers, partitions) =
            (usize::from(self.bounds().brokers), usize::from(self.bounds().partitions));
        let mut requests: Vec<_> =
            state.requests.iter().filter_map(|slot| slot.unpack()).map(request).collect();
        requests.sort();
        let leader = |id: usize, epoch: u8| usize::from(state.led[id] >> (2 * epoch) & 3).checked_sub(1);
        let leaders = |id| (0..8).filter_map(move |epoch| Some(((id, epoch), leader(id, epoch)?)));
        State {
            controller: owner(state.controller),
            controller_epoch: state.epoch,
            broker_ids: state.ids[..brokers].iter().copied().map(owner).collect(),
            partitions: state.partitions[..partitions].iter().map(partition).collect(),
            brokers: state.brokers[..brokers].iter().map(|one| broker(one, partitions).into()).collect(),
            requests: requests[..].into(),
            history: History {
                elections: state.wins,
                leaders: (0..partitions).flat_map(leaders).collect(),
                deposed_controller_acted: state.stain & 1 != 0,
                two_leaders_in_an_epoch: state.stain & 2 != 0,
                elected_outside_isr: state.stain & 4 != 0,
                leader_epoch_decreased: state.stain & 8 != 0,
                faults: state.faults,
                faults_stopped: state.stabilised == 1,
            },
        }
    }
}

fn bits(mask: u8) -> BrokerSet {
    (0..8).filter(|bit| mask >> bit & 1 == 1).collect()
}

fn partition(packed: &fast::Partition) -> LeaderAndIsr {
    let fast::PartitionState { leader, epoch, isr, version } = packed.unpack();
    LeaderAndIsr {
        leader: usize::from(leader).checked_sub(1),
        leader_epoch: epoch,
        isr: bits(isr),
        zk_version: version,
    }
}

fn request(request: fast::RequestState) -> LeaderAndIsrRequest {
    LeaderAndIsrRequest {
        to: request.to.into(),
        controller_epoch: request.controller_epoch,
        partition: request.partition.into(),
        state: partition(&fast::Partition::pack(request.state)),
        election: request.reign,
    }
}

fn broker(packed: &fast::Broker, partitions: usize) -> Broker {
    let phase = match packed.phase {
        fast::Phase::STANDBY => Phase::Standby,
        fast::Phase::CREATED => Phase::Created,
        fast::Phase::BEATEN => Phase::Lost,
        fast::Phase::WATCHING => Phase::Watching,
        fast::Phase::WOKEN => Phase::Notified,
        fast::Phase::WON => Phase::Elected,
        _ => Phase::Active,
    };
    let read = if phase == Phase::Active { partitions } else { 0 };
    Broker {
        connection: connection(packed.link),
        expiry_pending: packed.is(fast::UNAWARE),
        registered: packed.is(fast::REGISTERED),
        phase,
        context: ControllerContext {
            epoch: packed.epoch,
            live_brokers: bits(packed.alive & 15),
            same_broker_epoch: bits(packed.alive >> 4),
            broker_change: packed.is(fast::BROKERS_CHANGED),
            partitions: packed.cache[..read].iter().map(partition).collect(),
            unsent: bits(packed.owed).iter().map(|bit| (bit % BROKERS_MAX, bit / BROKERS_MAX)).collect(),
            election: packed.reign,
        },
        controller_epoch: packed.fence & 15,
        partitions: packed
            .role
            .iter()
            .map(partition)
            .enumerate()
            .filter(|(_, one)| one.leader_epoch > 0)
            .collect(),
        latest_election: packed.fence >> 4,
    }
}

fn small() -> fast::Bounds {
    ZkController::bounds_at(Scale::Test)
}

fn same_steps_at(bounds: fast::Bounds) -> usize {
    let (states, violated) = crate::assert_same_steps::<ZkController>(bounds, None);
    assert_eq!(violated, []);
    states
}

#[test]
fn both_take_the_same_steps() {
    let three_brokers = fast::Bounds { brokers: 3, faults: 1, ..small() };
    let bounds = [small(), three_brokers, ZkController::bounds_at(Scale::Liveness)];
    assert_eq!(bounds.map(same_steps_at), [63_313, 133_974, 74_127]);
}

#[test]
#[ignore = "slow, so only with --full: .ci/specifications"]
fn full_both_take_the_same_steps() {
    assert_eq!(
        same_steps_at(fast::Bounds { shrinks: 0, ..ZkController::bounds_at(Scale::Default) }),
        2_258_606
    );
}

#[test]
fn every_flaw_gets_the_same_safety_verdicts() {
    crate::assert_same_safety_verdicts::<ZkController>(|bounds| bounds.faults = 1);
}

#[test]
#[ignore = "slow, so only with --full: .ci/specifications"]
fn full_every_flaw_gets_the_same_safety_verdicts() {
    crate::assert_same_safety_verdicts::<ZkController>(|_| {});
}

#[test]
fn every_flaw_gets_the_same_liveness_verdicts() {
    let bounds = fast::Bounds { faults: 1, ..ZkController::bounds_at(Scale::Liveness) };
    assert_eq!(
        crate::assert_same_liveness_verdicts::<ZkController>(bounds),
        ["B24", "B25", "D12", "E33", "E36", "E39"]
    );
}

#[test]
fn every_rule_matters_at_its_default_bounds() {
    crate::assert_every_rule_matters::<ZkController>();
}

#[test]
fn renaming_brokers_changes_nothing() {
    crate::assert_symmetric::<ZkController>(fast::Bounds {
        brokers: 3,
        faults: 1,
        epochs: 1,
        shrinks: 0,
        ..small()
    });
}

#[test]
fn it_holds_on_both_searches() {
    for flags in ["--threads 1", "--threads 1 --liveness", "--threads 1 --stateright --brokers 2"] {
        let (report, code) = ZkController::command(flags);
        assert_eq!(code, ExitCode::SUCCESS, "{report}");
    }
}
