//! Tests the checks that several drivers share, on observations alone.

use super::vote::{Campaign, LogEnd, Vote};
use crate::checks::{Observation, find};
use crate::scenario::Member;

fn clause(observation: &impl Observation) -> Option<&'static str> {
    observation.check().err().map(|violation| violation.invariant)
}

/// n1 grants n2, whose log is the same, the first vote of epoch 3.
fn vote() -> Vote<'static> {
    Vote {
        node: &Member(1),
        epoch: 3,
        candidate: Member(2),
        is_pre_vote: false,
        granted: true,
        logs: Some((LogEnd::new(2, 5), LogEnd::new(2, 5))),
        earlier_vote: None,
        has_leader: Some(false),
    }
}

#[test]
fn vote_is_granted_exactly_when_nothing_speaks_against_it() {
    let with_log = |last_epoch: i32, end: i32| Some((LogEnd::new(2, 5), LogEnd::new(last_epoch, end)));
    for (request, if_granted, if_refused) in [
        (vote(), None, Some("kraft/vote/1")),
        (Vote { earlier_vote: Some(Member(2)), ..vote() }, None, Some("kraft/vote/1")),
        (Vote { earlier_vote: Some(Member(3)), ..vote() }, Some("kraft/vote/1"), None),
        (Vote { has_leader: Some(true), ..vote() }, Some("kraft/vote/1"), None),
        (Vote { has_leader: None, ..vote() }, None, None),
        (Vote { logs: with_log(2, 4), ..vote() }, Some("kraft/vote/2"), None),
        (Vote { logs: with_log(1, 9), ..vote() }, Some("kraft/vote/2"), None),
        (Vote { logs: None, ..vote() }, None, None),
        (Vote { is_pre_vote: true, earlier_vote: Some(Member(3)), ..vote() }, None, Some("kraft/prevote/1")),
        (Vote { is_pre_vote: true, has_leader: Some(true), ..vote() }, Some("kraft/prevote/1"), None),
    ] {
        assert_eq!(clause(&request), if_granted);
        assert_eq!(clause(&Vote { granted: false, ..request }), if_refused);
    }
}

#[test]
fn campaign_needs_a_flushed_log_and_more_than_half_of_the_pre_votes() {
    let campaign = |has_flushed, pre_votes| {
        clause(&Campaign { node: &Member(1), epoch: 2, has_flushed, pre_votes, voters: 4 })
    };
    assert_eq!([campaign(true, Some(3)), campaign(true, None)], [None, None]);
    assert_eq!(campaign(true, Some(2)), Some("kraft/prevote/1"));
    assert_eq!(campaign(false, Some(3)), Some("kraft/flush/3"));
}

#[test]
fn clauses_that_drivers_refer_to_have_checks() {
    for clause in super::MODEL_PROPERTIES.into_iter().chain([super::DURABILITY, super::RECOVERY]) {
        assert!(find(clause).next().is_some(), "{clause}");
    }
}
