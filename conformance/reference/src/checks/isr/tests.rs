//! Tests which observations the checks that several drivers share accept, and which they reject.

use highwater_conformance_suite::checks::Observation;
use highwater_core::partition::{LeaderRecovery, PartitionFetch, PartitionFetched, PartitionState, Role};
use highwater_core::{EpochEnd, Extent, LogView, NodeId};

use super::commit::Commit;
use super::replica::ReplicaState;
use super::truncate::FollowerStep;
use crate::oracle::fetched;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn clause(observation: &dyn Observation) -> Option<&'static str> {
    observation.check().err().map(|violation| violation.invariant)
}

fn state() -> PartitionState {
    PartitionState {
        replicas: vec![N1, N2],
        isr: vec![N1, N2],
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: Some(N1),
        leader_epoch: 3,
        partition_epoch: 5,
        recovery: LeaderRecovery::Recovered,
    }
}

#[test]
fn leader_commits_only_what_a_large_enough_isr_has_fetched() {
    let state = &state();
    let commit = |min_isr, high_watermark| {
        let fetched = &|_| 4;
        clause(&Commit {
            node: N1,
            state,
            proposal: None,
            isr_size: 2,
            min_isr,
            before: 2,
            high_watermark,
            fetched,
        })
    };
    assert_eq!(commit(2, 4), None);
    assert_eq!(commit(2, 5), Some("isr/commit/1"));
    assert_eq!(commit(3, 4), Some("isr/commit/2"));
    assert_eq!(commit(3, 2), None);
}

#[test]
fn follower_truncates_only_as_the_awaited_response_says() {
    let (state, mut log) = (&state(), LogView::default());
    log.append(Extent { epoch: 1, base: 0, end: 6 }).expect("the first records");
    let before =
        ReplicaState { node: N2, role: Role::Follower { leader: N1 }, state, log: &log, high_watermark: 2 };
    let step = |leader_epoch, offset, log_end, high_watermark| {
        let diverging = Some(EpochEnd { epoch: 1, end: 4 });
        let response = PartitionFetched { diverging, ..fetched(leader_epoch, 9, 0) };
        let request = Some((N1, PartitionFetch { leader_epoch, offset, last_epoch: 1 }));
        clause(&FollowerStep { before, response: Some(&response), request, log_end, high_watermark })
    };
    assert_eq!(step(3, 6, 4, 2), None);
    assert_eq!(step(3, 6, 2, 2), Some("isr/truncate/2"));
    assert_eq!(step(3, 6, 4, 4), Some("isr/read/2"));
    assert_eq!(step(3, 7, 4, 2), Some("isr/truncate/2"));
    assert_eq!(step(2, 6, 4, 2), Some("isr/fetch/2"));
    assert_eq!(step(2, 6, 6, 2), None);
}
