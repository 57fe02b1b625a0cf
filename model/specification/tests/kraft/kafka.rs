//! Kafka's rules.

use clap::ValueEnum;
use highwater_specification::kraft::{Action, Bounds, Difference, Id, Kraft};

use crate::bounds;
use crate::run::Run;
use crate::searches::violations;

fn kafka(bounds: Bounds, differences: &[Difference]) -> Kraft {
    let mut model = Kraft::new(bounds);
    model.differences = differences.to_vec();
    model
}

#[test]
fn seven_differences_break_a_property() {
    use Difference::*;
    for (difference, property) in [
        (VotersUnreadAfterTruncation, "voters-match-log"),
        (FollowerRestartsAsCandidate, "node-starts"),
        (FollowerRestartsAsCandidate, "election-safety"),
        (ObserverNeverTimesOut, "electable"),
        (LeavingVoterNeverCampaigns, "electable"),
        (RemovedLeaderStays, "no-removed-leader"),
        (CaughtUpOnce, "quorum-caught-up"),
        (LeaderCountsBeforeFlush, "committed-durable"),
    ] {
        for differences in [&[difference], Difference::value_variants()] {
            let mut model = kafka(difference.bounds(), differences);
            model.only = vec![property.into()];
            assert_eq!(violations(model), [property], "{difference:?}");
        }
    }
}

/// The path of `voters-unread-after-truncation.scenario`.
#[test]
fn unread_voters_elect_a_leader_without_a_committed_record() {
    let model = kafka(bounds!(epochs: 3, records: 4, changes: 2), Difference::value_variants());
    let mut run = Run::checked(&model);
    elect(&mut run, 0, 2);
    (1..=3).for_each(|data| run.take(Action::Append(0, data)));
    run.take(Action::Timeout(1));
    elect(&mut run, 1, 2);
    for voters in [&[1, 2][..], &[1]] {
        fetch(&mut run, 2, 1, 2);
        run.take(Action::ChangeVoters(1, voters.iter().map(|&id| run.node(id).key).collect()));
    }
    fetch(&mut run, 0, 1, 4);
    run.take(Action::Append(1, 4));
    elect(&mut run, 0, 2);
    assert!(run.violated.unwrap().contains("leader-completeness"));
}

/// The path of `truncates-to-own-epoch-end.scenario`.
#[test]
fn kafka_truncates_less_at_first_but_to_the_same_log() {
    for (differences, expected) in [(&[][..], [1, 0]), (&[Difference::TruncatesToOwnEpochEnd], [2, 0])] {
        let model = kafka(bounds!(epochs: 4, records: 1, resignations: true), differences);
        let mut run = Run::checked(&model);
        elect(&mut run, 0, 2);
        run.take(Action::Append(0, 1));
        for (leader, next) in [(0, 1), (1, 0), (0, 1)] {
            run.take(Action::Resign(leader));
            run.take(Action::Timeout(next));
            elect(&mut run, next, 2);
        }
        let lengths = [(); 2].map(|()| {
            fetch(&mut run, 0, 1, 1);
            run.node(0).log.len()
        });
        assert_eq!((lengths, run.violated), (expected, Some([].into())));
    }
}

fn elect(run: &mut Run<'_>, id: Id, voter: Id) {
    run.take(Action::Timeout(id));
    run.ask_for_vote(id, voter);
    assert!(run.node(id).is_leader());
}

fn fetch(run: &mut Run<'_>, id: Id, leader: Id, times: usize) {
    run.follow(id, leader);
    (0..times).for_each(|_| run.exchange(Action::SendFetch(id)));
}
