//! Tests the rules on synthetic observations, pairing each wrong step with a safe design that resembles it.

use super::*;

/// A quorum whose states and messages are set by the test.
struct Stage {
    judge: StepJudge,
    views: Views,
    sent: u64,
}

type Clause = Option<&'static str>;

impl Stage {
    fn of(voters: u8) -> Self {
        let views = (1..=voters).map(|node| (Member(node), Some(crate::targets::events::blank()))).collect();
        let judge = StepJudge::new([Capability::Messages, Capability::Votes].into(), false);
        let mut stage = Self { judge, views, sent: 0 };
        assert_eq!(stage.set(1, |_| {}), None);
        stage
    }

    /// Three voters. n1 leads epoch 1 with n2's vote and has one entry.
    fn led() -> Self {
        let mut stage = Self::of(3);
        assert_eq!(stage.elect(1, 1, &[2]), None);
        assert_eq!(stage.set(1, log(&[1])), None);
        stage
    }

    fn after(&mut self, input: Input, node: u8, change: impl FnOnce(&mut NodeView)) -> Clause {
        change(self.views.get_mut(&Member(node)).and_then(Option::as_mut).expect("a node that is up"));
        self.judge.look(input, &self.views, &[]).err().map(|broken| broken.invariant)
    }

    fn set(&mut self, node: u8, change: impl FnOnce(&mut NodeView)) -> Clause {
        self.after(Input::Other, node, change)
    }

    fn send(&mut self, kind: Kind, from: u8, to: u8) -> Input {
        self.sent += 1;
        let envelope =
            Envelope { id: self.sent, kind, from: Member(from), to: Member(to), text: String::new() };
        assert_eq!(self.judge.look(Input::Other, &self.views, &[envelope]), Ok(()));
        Input::Delivered(self.sent)
    }

    fn tell(&mut self, kind: Kind, from: u8, to: u8, change: impl FnOnce(&mut NodeView)) -> Clause {
        let message = self.send(kind, from, to);
        self.after(message, to, change)
    }

    fn canvass(&mut self, node: u8, epoch: u64, voters: &[u8]) -> Clause {
        let vote = |role| {
            move |view: &mut NodeView| (view.role, view.epoch, view.voted) = (role, epoch, Some(Member(node)))
        };
        self.set(node, vote(Role::Candidate)).or_else(|| {
            voters.iter().find_map(|voter| {
                let requested = self.tell(Kind::Vote, node, *voter, vote(Role::Unattached));
                requested.or(self.tell(Kind::VoteAnswer, *voter, node, |_| {}))
            })
        })
    }

    fn elect(&mut self, node: u8, epoch: u64, voters: &[u8]) -> Clause {
        self.canvass(node, epoch, voters).or_else(|| self.set(node, |view| view.role = Role::Leader))
    }

    fn restart(&mut self, node: u8, change: impl FnOnce(&mut NodeView)) -> Clause {
        let view = self.views.insert(Member(node), None).flatten();
        assert_eq!(self.judge.look(Input::Other, &self.views, &[]), Ok(()));
        self.views.insert(Member(node), view);
        self.set(node, change)
    }
}

fn log(epochs: &'static [u64]) -> impl FnOnce(&mut NodeView) {
    |view| view.log = epochs.iter().map(|epoch| Entry { epoch: *epoch, value: None }).collect()
}

#[test]
fn half_of_the_voters_elect_nobody() {
    assert_eq!(Stage::of(4).elect(1, 1, &[2]), Some("kraft/vote/5"));
    assert_eq!(Stage::of(4).elect(1, 1, &[2, 2]), Some("kraft/vote/5"));
    assert_eq!(Stage::of(4).elect(1, 1, &[2, 3]), None);
    assert_eq!(Stage::of(1).elect(1, 1, &[]), None);
}

#[test]
fn vote_of_an_earlier_epoch_does_not_count() {
    let mut stage = Stage::of(3);
    assert_eq!(stage.canvass(1, 1, &[2]), None);
    assert_eq!(stage.elect(1, 2, &[]), Some("kraft/vote/5"));
}

#[test]
fn second_vote_fails_even_if_the_first_was_forgotten() {
    let mut stage = Stage::of(3);
    assert_eq!(stage.canvass(1, 1, &[3]), None);
    assert_eq!(stage.set(3, |view| view.voted = None), None);
    assert_eq!(stage.canvass(2, 1, &[3]), Some("kraft/vote/1"));
}

#[test]
fn vote_may_be_replaced_by_the_elected_leader() {
    let mut stage = Stage::of(5);
    assert_eq!(stage.canvass(4, 1, &[5]), None);
    assert_eq!(stage.elect(1, 1, &[2, 3]), None);
    assert_eq!(stage.tell(Kind::Records, 1, 5, |view| view.voted = Some(Member(1))), None);
}

#[test]
fn only_an_answered_vote_has_to_survive_a_restart() {
    let mut stage = Stage::of(3);
    assert_eq!(stage.canvass(1, 1, &[2]), None);
    assert_eq!(stage.tell(Kind::Vote, 1, 3, |view| (view.epoch, view.voted) = (1, Some(Member(1)))), None);
    assert_eq!(stage.restart(3, |view| view.voted = None), None);
    assert_eq!(stage.restart(2, |view| view.voted = None), Some("kraft/vote/3"));
}

#[test]
fn vote_for_a_shorter_log_fails() {
    assert_eq!(Stage::led().canvass(3, 2, &[1]), Some("kraft/vote/2"));
    assert_eq!(Stage::led().canvass(3, 2, &[2]), None);
}

#[test]
fn commit_needs_a_message_sent_after_the_entry_arrived() {
    for (early, clause) in [(true, Some("kraft/commit/3")), (false, None)] {
        let mut stage = Stage::led();
        let before = stage.send(Kind::Position, 2, 1);
        assert_eq!(stage.tell(Kind::Records, 1, 2, log(&[1])), None);
        let message = if early { before } else { stage.send(Kind::Position, 2, 1) };
        assert_eq!(stage.after(message, 1, |view| view.committed = 1), clause);
    }
}

#[test]
fn follower_may_commit_what_it_and_its_leader_make_a_majority_for() {
    let mut stage = Stage::led();
    assert_eq!(stage.tell(Kind::Records, 1, 2, log(&[1])), None);
    assert_eq!(stage.set(2, |view| view.committed = 1), None);
}

#[test]
fn entry_of_an_older_epoch_is_committed_by_counting_only_if_all_have_it() {
    for (followers, clause) in [(&[2][..], Some("kraft/commit/1")), (&[2, 3], None)] {
        let mut stage = Stage::led();
        assert_eq!(stage.elect(1, 2, &[2, 3]), None);
        for follower in followers {
            assert_eq!(stage.tell(Kind::Records, 1, *follower, log(&[1])), None);
            assert_eq!(stage.tell(Kind::Position, *follower, 1, |_| {}), None);
        }
        assert_eq!(stage.set(1, |view| view.committed = 1), clause);
    }
}

#[test]
fn acknowledged_entry_is_dropped_only_for_a_later_leader() {
    let acknowledged = || {
        let mut stage = Stage::led();
        assert_eq!(stage.tell(Kind::Records, 1, 2, log(&[1])), None);
        stage.send(Kind::Position, 2, 1);
        stage
    };
    assert_eq!(acknowledged().tell(Kind::Records, 1, 2, log(&[])), Some("kraft/fetch/4"));
    assert_eq!(acknowledged().restart(2, log(&[])), Some("kraft/flush/1"));
    assert_eq!(
        acknowledged().set(2, |view| (view.epoch, view.voted, view.log) = (2, None, Vec::new())),
        None
    );
}

#[test]
fn records_of_a_deposed_leader_change_nothing() {
    let mut stage = Stage::led();
    assert_eq!(stage.canvass(3, 2, &[2]), None);
    assert_eq!(stage.tell(Kind::Records, 1, 2, log(&[1])), Some("kraft/fetch/2"));
}

#[test]
fn vote_that_is_only_copied_from_a_refusal_or_not_declared_is_no_grant() {
    // n3 has the later record, and stores a vote for the candidate n1.
    let stored_after = |kind, declares_votes: bool| {
        let mut stage = Stage::of(3);
        stage.judge.can.retain(|one| declares_votes || *one != Capability::Votes);
        assert_eq!(stage.elect(2, 1, &[3]), None);
        assert_eq!(stage.set(2, log(&[1])), None);
        assert_eq!(stage.tell(Kind::Records, 2, 3, log(&[1])), None);
        assert_eq!(stage.canvass(1, 2, &[]), None);
        stage.tell(kind, 1, 3, |view| (view.epoch, view.voted) = (2, Some(Member(1))))
    };
    assert_eq!(stored_after(Kind::Vote, true), Some("kraft/vote/2"));
    assert_eq!(stored_after(Kind::Vote, false), None);
    assert_eq!(stored_after(Kind::VoteAnswer, true), None);
    assert_eq!(stored_after(Kind::Position, true), None);
}
