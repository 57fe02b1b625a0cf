//! Tests the checks that the monitor shares with the trials and the fuzzer.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::scenario::Member;

use super::broadcast::Commit;
use super::discovery::NewEpoch;
use super::observed::{Voters, bit};

fn voters() -> Voters {
    Voters::new([1, 2, 3].map(Member))
}

#[test]
fn new_epoch_needs_a_quorum_of_voters_that_is_behind_it() {
    let check = |learners: &[(Member, u64)]| {
        let epoch = NewEpoch { leader: Member(1), epoch: 5, voters: voters(), learners };
        epoch.check().map_err(|violation| violation.invariant)
    };
    assert_eq!(check(&[(Member(2), 4)]), Ok(()));
    assert_eq!(check(&[(Member(4), 4)]), Err("zab/discovery/1"));
    assert_eq!(check(&[(Member(2), 5), (Member(4), 4)]), Err("zab/discovery/2"));
}

#[test]
fn leader_counts_for_a_commit_only_once_it_has_flushed() {
    let check = |acked: u64, flushed: u64| {
        let is_durable = &|zxid| zxid <= flushed;
        let commit = Commit { leader: Member(1), zxid: 7, voters: voters(), acked, is_durable };
        commit.check().map_err(|violation| violation.invariant)
    };
    let (one, both) = (bit(Member(2)), bit(Member(2)) | bit(Member(3)));
    assert_eq!((check(one, 7), check(both, 6)), (Ok(()), Ok(())));
    assert_eq!((check(one, 6), check(0, 7)), (Err("zab/broadcast/4"), Err("zab/broadcast/4")));
}
