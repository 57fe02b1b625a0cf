//! Tests the checks that the player shares with the reference's monitor and trials.

use super::discovery::EnteredEpoch;
use super::safety::Leadership;
use crate::checks::Observation;
use crate::scenario::Member;

#[test]
fn half_of_the_voters_cannot_begin_an_epoch() {
    let entered = |accepted| EnteredEpoch { node: Member(1), epoch: 7, voters: 4, accepted }.check();
    assert_eq!(entered(3), Ok(()));
    assert_eq!(
        entered(2).map_err(|violation| violation.to_string()),
        Err("zab/discovery/5: found n1 in epoch 7; expected that a quorum accepts it first".to_owned())
    );
}

#[test]
fn leader_may_go_on_leading_its_epoch_but_not_begin_it_again() {
    let leads = |earlier: Option<u8>, has_just_begun| {
        let leadership =
            Leadership { node: Member(1), epoch: 7, earlier: earlier.map(Member), has_just_begun };
        leadership.check().map_err(|violation| violation.invariant)
    };
    assert_eq!((leads(None, true), leads(Some(1), false)), (Ok(()), Ok(())));
    assert_eq!((leads(Some(1), true), leads(Some(2), false)), (Err("zab/safety/4"), Err("zab/safety/4")));
}
