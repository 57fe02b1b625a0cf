//! Tests which histories are accepted and which are rejected.

use std::time::Duration;

use super::history::{Changed, History, Outcome};
use super::{Epochs, Oracle, ServerView, View, ZabView};
use crate::play::play;
use crate::scenario::{Change, Changes, Client, ClientAction, ExpectedOutcome, Member, Role, Step, parse};
use crate::targets::ensemble::{LeadershipInterval, Znode};
use crate::targets::reference::Reference;

fn set(history: &mut History, value: &str, outcome: Outcome) -> Result<(), &'static str> {
    let change = Change::Set { path: "/a".to_owned(), value: value.to_owned(), version: None };
    let changed = Changed { client: Client(1), changes: vec![change], outcome, told: String::new() };
    history.changed(&changed).map_err(|broken| broken.invariant)
}

fn kept(history: &History, value: Option<&str>) -> Result<(), &'static str> {
    let znode = value.map(|value| Znode { value: value.to_owned(), ..Znode::default() });
    history.kept(Member(1), "/a", znode.as_ref()).map_err(|broken| broken.invariant)
}

#[test]
fn node_is_in_the_end_what_was_acknowledged_last_or_in_doubt_since() {
    let mut history = History::default();
    set(&mut history, "x", Outcome::InDoubt).expect("anything");
    assert_eq!((kept(&history, None), kept(&history, Some("x"))), (Ok(()), Ok(())));
    set(&mut history, "y", Outcome::Acknowledged { zxid: 5 }).expect("the first");
    assert_eq!((kept(&history, None), kept(&history, Some("x"))), (Err("zab/safety/8"), Err("zab/safety/8")));
    set(&mut history, "z", Outcome::InDoubt).expect("anything");
    set(&mut history, "w", Outcome::Refused).expect("anything");
    assert_eq!((kept(&history, Some("y")), kept(&history, Some("z"))), (Ok(()), Ok(())));
    assert_eq!(kept(&history, Some("w")), Err("zab/safety/8"));
}

#[test]
fn what_is_acknowledged_later_has_the_greater_zxid() {
    let mut history = History::default();
    set(&mut history, "x", Outcome::Acknowledged { zxid: 5 }).expect("the first");
    assert_eq!(set(&mut history, "y", Outcome::Acknowledged { zxid: 5 }), Err("zab/safety/6"));
}

#[test]
fn epoch_with_two_leaders_and_server_that_goes_back_are_refused() {
    let look = |history: &mut History, node: u8, role: Role, zxid: u64| {
        let servers = [(Member(node), Some(ServerView { role, zxid }))].into();
        history.look(&View { servers, ..View::default() }).map_err(|broken| broken.invariant)
    };
    let mut history = History::default();
    assert_eq!(look(&mut history, 1, Role::Leader, 1 << 32 | 7), Ok(()));
    assert_eq!(look(&mut history, 1, Role::Leader, 1 << 32 | 8), Ok(()));
    // Its zxid is its predecessor's until it delivers a transaction itself.
    assert_eq!(look(&mut history, 2, Role::Leader, 1 << 32 | 8), Ok(()));
    assert_eq!(look(&mut history, 2, Role::Leader, 1 << 32 | 9), Err("zab/safety/4"));
    assert_eq!(look(&mut history, 3, Role::Leader, 1 << 32), Err("zab/safety/4"));
    assert_eq!(look(&mut history, 2, Role::Follower, 1 << 32 | 6), Err("zab/safety/3"));
}

#[test]
fn two_candidates_lead_at_once_only_after_the_first_was_expired() {
    let belief = |client: u8, token: u64, from: u64, until: Option<u64>| LeadershipInterval {
        client: Client(client),
        token,
        from: Duration::from_secs(from),
        until: until.map(Duration::from_secs),
    };
    let believed = |history: &History, beliefs: &[LeadershipInterval]| {
        history.believed(beliefs).map_err(|broken| broken.invariant)
    };
    let mut history = History::default();
    assert_eq!(believed(&history, &[belief(1, 5, 0, Some(3)), belief(2, 7, 3, None)]), Ok(()));
    let overlap = [belief(1, 5, 0, Some(4)), belief(2, 7, 3, None)];
    assert_eq!(believed(&history, &overlap), Err("zk-election/safety/2"));
    assert_eq!(
        believed(&history, &[belief(1, 8, 0, Some(3)), belief(2, 7, 3, None)]),
        Err("zk-election/safety/1")
    );
    history.expires(Client(1), &[belief(1, 5, 0, None)]);
    assert_eq!(believed(&history, &overlap), Ok(()));
    // Only an expired candidate may briefly keep leading after one with a higher token.
    let again = [belief(1, 5, 0, Some(3)), belief(2, 7, 4, None), belief(1, 5, 5, Some(6))];
    assert_eq!(believed(&history, &again), Ok(()));
    assert_eq!(believed(&History::default(), &again), Err("zk-election/safety/1"));
}

/// Plays these steps on the reference and returns the failure message, if any.
fn failure(steps: &str) -> Option<String> {
    crate::play::tests::failure_on_reference(&format!("title: t\nwithin: 5s\nensemble: n1 n2 n3\n{steps}"))
}

#[track_caller]
fn passes(steps: &str) {
    assert_eq!(failure(steps), None);
}

#[test]
fn what_is_held_on_a_connection_holds_what_follows_it() {
    let held = "connect c1 to n2\nhold proposal n3 -> n1\ncreate c1 /a x\nexpect held proposal n3 -> n1\n";
    passes(&format!("{held}expect /a missing at n1\nset c1 /a y\nexpect /a missing at n1 for 1s\n"));
    passes(&format!("{held}set c1 /a y\ndeliver proposal n3 -> n1\nexpect /a is y at n1\n"));
    // Dropping it closes the connection, and n1 reconnects.
    passes(&format!("{held}drop proposal n3 -> n1\nexpect /a is x at n1\n"));
}

#[test]
fn message_that_is_not_held_is_waited_for_and_missed() {
    let missed = failure("deliver snap n3 -> n1\n");
    let expected = "line 4: deliver snap n3 -> n1: found nothing of the kind held back, expected snap n3 -> n1; add a `hold` or `copy` step before it is \
                    sent, within 5 s";
    assert_eq!(missed.as_deref(), Some(expected));
    let sent = failure("hold ping n3 -> n1\nexpect not held ping n3 -> n1 for 2s\n");
    assert!(sent.is_some_and(|told| told.contains("found ping n3 -> n1 held back, expected none, for 2 s")));
}

#[test]
fn flush_that_is_held_is_lost_with_the_machine_and_not_with_the_process() {
    // The others are paused, so only n3 has the write, in memory.
    let held = "connect c1 to n3\npause n1; pause n2\nhold flush n3 -> n3\ncreate c1 /a x fails\n";
    let end = "restart n1; restart n2; start n3\nexpect leader n3\n";
    passes(&format!("{held}kill n3\n{end}expect /a is x\n"));
    passes(&format!("{held}crash n3\n{end}expect /a missing\n"));
}

#[test]
fn link_that_is_cut_stops_one_way_and_goes_on_when_it_is_healed() {
    passes(
        "connect c1 to n2\ncut n3 -> n1\ncreate c1 /a x\nexpect /a missing at n1\nheal\nexpect /a is x at n1\n",
    );
    passes("isolate n3\nexpect leader not n3\nexpect n3 unattached\nheal\nexpect n3 follower\n");
}

#[test]
fn session_ends_with_its_client_and_takes_its_nodes() {
    let created = "create c1 /e x ephemeral\ncreate c2 /p x\n";
    passes(&format!("{created}stop c1\nexpect /e missing\nexpect /p is x\n"));
    passes(&format!("{created}kill c1\nexpect /e is x for 1s\nexpect /e missing\n"));
    passes(&format!("{created}expire c1\nexpect /e missing\ncreate c1 /f x ephemeral\n"));
}

#[test]
fn refusals_are_told_by_their_names() {
    passes(
        "create c1 /a x\ncreate c1 /a x refused NODEEXISTS\nmulti c1 create /b x & delete /c refused NONODE\nexpect /b missing\n",
    );
    let found = failure("set c1 /a x\n");
    assert!(found.as_ref().is_some_and(|told| told.contains("found it refused NONODE")), "{found:?}");
}

#[test]
fn same_seed_is_the_same_play() {
    let case = crate::case::SOURCES.iter().find(|source| source.id == "ZB-32").expect("ZB-32");
    let scenario = parse(case.text).expect("it makes sense");
    let played = || play(&scenario, &mut Reference::default(), 7);
    assert_eq!(played(), played());
}

/// Returns the clause that the oracle finds violated, if these writes have the stated outcomes and the
/// service ends with the znodes in `end`.
fn oracle(is_calm: bool, steps: &str, end: &[&str]) -> Option<&'static str> {
    let mut oracle = Oracle::new(is_calm);
    for line in parse(&format!("title: t\nensemble: n1\n{steps}")).expect("it parses").steps {
        let Step::Client(ClientAction::Change(Changes { client, changes, fate })) = line.step else {
            oracle.leaves(Client(1), false);
            continue;
        };
        let (outcome, told) = match fate {
            ExpectedOutcome::Acknowledged => (Outcome::Acknowledged { zxid: 1 }, None),
            ExpectedOutcome::Refused(name) => (Outcome::Refused, name),
            _ => (Outcome::InDoubt, None),
        };
        if let Err(broken) =
            oracle.changed(&Changed { client, changes, outcome, told: told.unwrap_or_default() })
        {
            return Some(broken.invariant);
        }
    }
    let end = end.iter().map(|path| ((*path).to_owned(), Znode::default())).collect();
    oracle.allows(&end).err().map(|broken| broken.invariant)
}

#[test]
fn oracle_refuses_only_what_no_expiry_or_late_write_explains() {
    let (wrong, twice) = (Some("coordination/node/3"), "create c1 /a ephemeral; create c2 /a");
    assert_eq!(oracle(true, twice, &["/a"]), wrong);
    assert_eq!(oracle(false, twice, &["/a"]), None);
    assert_eq!(oracle(false, "create c1 /a; set c1 /a x; delete c2 /a version 0", &[]), wrong);
    assert_eq!(oracle(false, "create c1 /a anyhow; delete c2 /a refused NONODE", &["/a"]), None);
    assert_eq!(oracle(false, "create c1 /a", &[]), Some("zab/safety/8"));
    assert_eq!(oracle(false, "multi c1 create /a & delete /b refused NONODE", &["/a"]), Some("zab/safety/7"));
    assert_eq!(oracle(false, "create c1 /a ephemeral; kill c1", &["/a"]), Some("coordination/session/4"));
}

#[test]
fn half_of_the_voters_carry_no_epoch_and_no_transaction() {
    let scenario = parse("title: t\nensemble: n1 n2\nheal").expect("it parses");
    let zxid = 2 << 32 | 1;
    let look = |accepted, current, logged, is_atomic| {
        let own = ZabView { accepted: 2, current: 2, logged: zxid, round: 1, elected: Some(Member(2)) };
        let zab = [(Member(1), ZabView { accepted, current, logged, ..own }), (Member(2), own)].into();
        let servers = [(Member(2), Some(ServerView { role: Role::Leader, zxid }))].into();
        Epochs::new(&scenario)
            .look(&View { zab, servers, ..View::default() }, is_atomic)
            .map_err(|broken| broken.invariant)
    };
    assert_eq!(look(1, 1, 0, true), Err("zab/discovery/5"));
    assert_eq!(look(2, 1, 0, true), Err("zab/sync/13"));
    assert_eq!(look(2, 2, 0, true), Err("zab/safety/8"));
    assert_eq!((look(2, 2, zxid, true), look(1, 1, 0, false)), (Ok(()), Ok(())));
}

#[test]
fn schedule_passes_over_faults_that_zab_does_not_tolerate() {
    let steps = "judge: invariants\ncreate c1 /a x\nwipe n1; wipe n2; wipe n3; start n1\n";
    passes(steps);
    assert!(failure(&format!("{steps}expect /a missing")).is_some_and(|told| told.starts_with("line 7")));
}

#[test]
fn writes_behind_a_sync_are_answered_when_committed_in_one_batch() {
    let writes = "set c1 /a y anyhow\n".repeat(12);
    passes(&format!(
        "judge: invariants\nconnect c1 to n3\ncreate c1 /a x\nhold ack n1 -> n3; hold ack n2 -> n3\nhold flush n1 -> n1; hold flush n2 -> n2\n{writes}"
    ));
}

#[test]
fn second_snapshot_survives_the_discarding_of_the_first() {
    let first = "create c1 /a x\nhold flush n1 -> n1; wipe n1; expect held flush n1 -> n1\n";
    let second = "hold ping n3 -> n1; hold snap n3 -> n1; drop ping n3 -> n1; deliver snap n3 -> n1\n";
    passes(&format!("{first}{second}deliver flush n1 -> n1\nexpect /a is x at n1"));
}
