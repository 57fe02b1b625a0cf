//! Each flaw must violate a property, which shows that the properties catch bugs. Needs the feature `flaws`.

use highwater_core::zab::{
    Config, Effect, FLAWS, Input, Link, Notification, Packet, Rules, Saved, ServerState, Timer, Vote, Zab,
};
use highwater_core::{Instant, ServerId, Zxid};
use highwater_lab::Cluster;

use crate::harness::Flaws;
use crate::zab::random;
use crate::zab::script::play;

/// The properties violated when a committed transaction is lost; any of them may fail first. A server that is
/// told to truncate delivered transactions refuses, which ends the stream.
const LOSS: &[&str] = &[
    "committed-durable",
    "committed-log-monotonicity",
    "leader-log-completeness",
    "process-consistency",
    "stream-continuous",
];

const FOUND: Flaws<Rules> = Flaws {
    all: FLAWS,
    found_at_random: &[
        ("C08", LOSS),
        ("C11", LOSS),
        ("C13", LOSS),
        ("C13b", LOSS),
        ("C14", LOSS),
        ("C16", LOSS),
        ("C23", &["epoch-proposed-once", "established-leader-unique"]),
        ("C24", LOSS),
        ("C25", &["epoch-proposed-once", "established-leader-unique"]),
        ("C26", LOSS),
        ("C30", &["integrity", "epochs-in-order", "stream-continuous"]),
        ("C31", LOSS),
        ("C32", &["stream-continuous"]),
    ],
    found_by_script: &["C01", "C02", "C05", "C06", "C34", "E60", "E61", "E62", "E63", "E64", "E65", "E66"],
};

fn rules(id: &str) -> Rules {
    FOUND.rules(id)
}

#[test]
fn every_flaw_is_tried() {
    FOUND.all_are_tried();
}

#[test]
fn flaws_found_by_random_schedules() {
    FOUND.break_properties(|_, rules, seed| random::random_walk(rules, seed, 3, 0, 3000).err());
}

/// C01: two votes with the same zxid each beat the other. Records the vote changes of a server that receives
/// both twice.
#[test]
fn votes_that_beat_each_other_are_adopted_for_ever() {
    let changes = |rules| {
        let [one, two, me] = [1, 2, 3].map(ServerId);
        let config = Config::new(me, vec![one, two, me]);
        let mut zab = Zab::open(config, rules, Saved::default(), Instant(0)).expect("a blank disk");
        let zxid = Zxid { epoch: 1, counter: 5 };
        let mut notices = Vec::new();
        for (from, epoch) in [(one, 2), (two, 1), (one, 2), (two, 1)] {
            let vote = Some(Vote { epoch, zxid, leader: from });
            let notification = Notification { state: ServerState::Looking, vote, round: 1 };
            zab.handle(Instant(0), Input::Notification { from, notification });
        }
        while let Some(effect) = zab.poll() {
            if let Effect::Notify { to, notification } = effect
                && to == one
            {
                notices.push(notification.vote.map(|vote| vote.leader));
            }
        }
        notices
    };
    let [one, two, me] = [1, 2, 3].map(|id| Some(ServerId(id)));
    assert_eq!(changes(Rules::default()), [me, one]);
    assert_eq!(changes(rules("C01")), [me, one, two, one, two]);
}

/// C34: x is committed after s1 is sent its sync and before s1 acknowledges it.
const COMMITTED_MEANWHILE: &str = "
ensemble
start s2 s3
run 1000
slow s1
isolate s2
propose s3 x
start s1
deliver s1 s3 Notice
heal s2
deliver s1 s2 Notice
deliver _ s1 Notice
deliver s1 s3 Call
deliver s1 s3 LearnerInfo
deliver s3 s1 LeaderInfo
deliver s1 s3 AckEpoch
settle
flush s1
settle
---
";

#[test]
fn commit_between_sync_and_ack_is_missed() {
    let committed = |rules| {
        let world = play(rules, COMMITTED_MEANWHILE).expect("no safety property is broken");
        world.core(ServerId(1)).expect("it is up").committed()
    };
    assert_eq!(committed(Rules::default()), Zxid { epoch: 1, counter: 1 });
    assert_eq!(committed(rules("C34")), Zxid::ZERO);
}

/// Returns s3 of three servers, looking in its first round, after it receives `notices`. Each is (sender,
/// sender's state, proposed leader, zxid counter, round).
fn notified(rules: Rules, notices: &[(u8, ServerState, u8, u32, u64)]) -> Zab {
    let config = Config::new(ServerId(3), [1, 2, 3].map(ServerId).to_vec());
    let mut zab = Zab::open(config, rules, Saved::default(), Instant(0)).expect("a blank disk");
    for &(from, state, leader, counter, round) in notices {
        let zxid = Zxid { epoch: 0, counter };
        let vote = Some(Vote { epoch: 0, zxid, leader: ServerId(leader) });
        let notification = Notification { state, vote, round };
        zab.handle(Instant(0), Input::Notification { from: ServerId(from), notification });
    }
    zab.expire(Instant(0), Timer::Conclude);
    zab
}

/// C02: both other servers follow s3, from an election before its current round.
#[test]
fn server_finds_itself_elected_in_an_old_round() {
    let old = [(1, ServerState::Following, 3, 0, 0), (2, ServerState::Following, 3, 0, 0)];
    assert_eq!(notified(Rules::default(), &old).leader(), None);
    assert_eq!(notified(rules("C02"), &old).leader(), Some(ServerId(3)));
}

/// C05: the leader and its follower report different rounds and zxids.
#[test]
fn server_does_not_join_where_votes_differ() {
    let settled = [(1, ServerState::Following, 2, 7, 5), (2, ServerState::Leading, 2, 8, 4)];
    assert_eq!(notified(Rules::default(), &settled).leader(), Some(ServerId(2)));
    assert_eq!(notified(rules("C05"), &settled).leader(), None);
}

/// E60: one vote from the previous round, plus the server's own.
#[test]
fn votes_of_two_rounds_elect() {
    let late = [(1, ServerState::Looking, 3, 0, 0)];
    assert_eq!(notified(Rules::default(), &late).leader(), None);
    assert_eq!(notified(rules("E60"), &late).leader(), Some(ServerId(3)));
}

/// E61: s3 was elected by s1, which has not connected yet.
#[test]
fn leader_proposes_an_epoch_before_anybody_has_come() {
    let elected = [(1, ServerState::Looking, 3, 0, 1)];
    let accepted = |rules| notified(rules, &elected).epochs().accepted;
    assert_eq!((accepted(Rules::default()), accepted(rules("E61"))), (0, 1));
}

/// C06: s1 has elected s3 but has not connected yet. The observer s4 has.
#[test]
fn observer_makes_a_quorum_with_the_leader() {
    let accepted = |rules| {
        let mut config = Config::new(ServerId(3), [1, 2, 3].map(ServerId).to_vec());
        config.observers = vec![ServerId(4)];
        let mut zab = Zab::open(config, rules, Saved::default(), Instant(0)).expect("a blank disk");
        let vote = Some(Vote { epoch: 0, zxid: Zxid::ZERO, leader: ServerId(3) });
        let notification = Notification { state: ServerState::Looking, vote, round: 1 };
        zab.handle(Instant(0), Input::Notification { from: ServerId(1), notification });
        zab.expire(Instant(0), Timer::Conclude);
        let packet = Packet::LearnerInfo { from: ServerId(4), observer: true, accepted: 0 };
        zab.handle(Instant(0), Input::Packet { link: Link(1), packet });
        zab.epochs().accepted
    };
    assert_eq!((accepted(Rules::default()), accepted(rules("C06"))), (0, 1));
}

/// E63: s1 has more transactions than s3, in the same epoch.
#[test]
fn greater_server_wins_over_more_transactions() {
    let more = [(1, ServerState::Looking, 1, 7, 1)];
    assert_eq!(notified(Rules::default(), &more).leader(), Some(ServerId(1)));
    assert_eq!(notified(rules("E63"), &more).leader(), None);
}

/// E64: no server has responded yet.
#[test]
fn lost_notification_is_not_made_up_for() {
    let again = |rules| {
        let mut zab = notified(rules, &[]);
        while zab.poll().is_some() {}
        zab.expire(Instant(0), Timer::Notify);
        std::iter::from_fn(|| zab.poll()).filter(|effect| matches!(effect, Effect::Notify { .. })).count()
    };
    assert_eq!((again(Rules::default()), again(rules("E64"))), (2, 0));
}

/// Returns the effects of s3 once s1, which elected it and also has an empty log, has acknowledged its epoch.
fn followed(rules: Rules) -> Vec<Effect> {
    let mut zab = notified(rules, &[(1, ServerState::Looking, 3, 0, 1)]);
    let (link, from) = (Link(1), ServerId(1));
    let introduction = Packet::LearnerInfo { from, observer: false, accepted: 0 };
    zab.handle(Instant(0), Input::Packet { link, packet: introduction });
    let packet = Packet::AckEpoch { current: Some(0), last: Zxid::ZERO };
    zab.handle(Instant(0), Input::Packet { link, packet });
    std::iter::from_fn(|| zab.poll()).collect()
}

/// E65: s1 is up to date.
#[test]
fn learner_that_lacks_nothing_is_sent_the_whole_tree() {
    let gets_all = |rules| {
        let is_tree =
            |effect: &Effect| matches!(effect, Effect::Send { packet: Packet::Snapshot { .. }, .. });
        followed(rules).iter().any(is_tree)
    };
    assert_eq!((gets_all(Rules::default()), gets_all(rules("E65"))), (false, true));
}

/// E66: s1 has not acknowledged the history yet.
#[test]
fn leader_leads_before_a_quorum_has_its_history() {
    let leads = |rules| followed(rules).iter().any(|effect| matches!(effect, Effect::Lead { .. }));
    assert_eq!((leads(Rules::default()), leads(rules("E66"))), (false, true));
}

/// E62: nothing is written after s2 has taken over.
#[test]
fn leader_drops_idle_followers_over_and_over() {
    let epoch = |rules| {
        let script = "ensemble\nstart s1 s2 s3\nrun 1000\npropose s3 x\nsettle\ncrash s3\nrun 120000\n---\n";
        let world = play(rules, script).expect("no safety property is broken");
        world.core(ServerId(2)).expect("it is up").epochs().current
    };
    assert_eq!(epoch(Rules::default()), 2);
    assert!(epoch(rules("E62")) > 5);
}
