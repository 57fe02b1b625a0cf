//! Tests the checks that the fuzzers and the trials share, on observations alone.

use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_core::{Extent, Instant, LogView};

use super::commit::LeaderCommit;
use super::liveness::QuorumCheck;

fn clause(observation: &impl Observation) -> Option<&'static str> {
    observation.check().err().map(|violation| violation.invariant)
}

#[test]
fn leader_commits_what_a_majority_has_flushed_beyond_its_epochs_start() {
    let mut log = LogView::default();
    log.append(Extent { epoch: 1, base: 0, end: 6 }).expect("the first records");
    log.flush_to(4);
    let commit = |high_watermark, epoch_start| {
        let (own, fetched) = (Some(&log), &[(6, 6)]);
        clause(&LeaderCommit { node: &"n1", high_watermark, before: 0, epoch_start, voters: 3, own, fetched })
    };
    assert_eq!([commit(4, 0), commit(0, 4)], [None, None]);
    assert_eq!(commit(6, 0), Some("kraft/flush/2"));
    assert_eq!([commit(3, 0), commit(7, 0)], [Some("kraft/commit/3"); 2]);
    assert_eq!(commit(4, 4), Some("kraft/commit/1"));
}

#[test]
fn leader_resigns_one_and_a_half_fetch_timeouts_after_a_majority_fetched() {
    let fails = |leads, micros, majority_fetched| {
        let (now, fetch_timeout) = (Instant(micros), Duration::from_micros(100));
        clause(&QuorumCheck { node: &"n1", leads, now, fetch_timeout, majority_fetched }).is_some()
    };
    let fetched = Some((Instant(0), Instant(10)));
    assert!(!fails(true, 160, fetched) && fails(true, 161, fetched));
    assert!(!fails(false, 150, fetched) && fails(false, 149, fetched));
    assert!(!fails(true, 900, None) && fails(false, 900, None), "the only voter never resigns");
}
