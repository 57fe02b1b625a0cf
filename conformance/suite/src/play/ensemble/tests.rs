//! Tests which histories are accepted and which are rejected.

use std::time::Duration;

use super::history::{Changed, History, Outcome};
use super::{Epochs, Oracle, ServerView, View, ZabView};
use crate::scenario::{Change, Changes, Client, ClientAction, ExpectedOutcome, Member, Role, Step, parse};
use crate::targets::ensemble::{LeadershipInterval, Znode};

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
    let interval = |client: u8, token: u64, from: u64, until: Option<u64>| LeadershipInterval {
        client: Client(client),
        token,
        from: Duration::from_secs(from),
        until: until.map(Duration::from_secs),
    };
    let believed = |history: &History, beliefs: &[LeadershipInterval]| {
        history.believed(beliefs).map_err(|broken| broken.invariant)
    };
    let mut history = History::default();
    assert_eq!(believed(&history, &[interval(1, 5, 0, Some(3)), interval(2, 7, 3, None)]), Ok(()));
    let overlap = [interval(1, 5, 0, Some(4)), interval(2, 7, 3, None)];
    assert_eq!(believed(&history, &overlap), Err("zk-election/safety/2"));
    assert_eq!(
        believed(&history, &[interval(1, 8, 0, Some(3)), interval(2, 7, 3, None)]),
        Err("zk-election/safety/1")
    );
    history.expires(Client(1), &[interval(1, 5, 0, None)]);
    assert_eq!(believed(&history, &overlap), Ok(()));
    // Only an expired candidate may briefly keep leading after one with a higher token.
    let again = [interval(1, 5, 0, Some(3)), interval(2, 7, 4, None), interval(1, 5, 5, Some(6))];
    assert_eq!(believed(&history, &again), Ok(()));
    assert_eq!(believed(&History::default(), &again), Err("zk-election/safety/1"));
}

/// Returns the clause that the oracle finds violated, if these writes have the stated outcomes and the
/// service ends with the znodes in `end`.
fn oracle(is_fault_free: bool, steps: &str, end: &[&str]) -> Option<&'static str> {
    let mut oracle = Oracle::new(is_fault_free);
    for line in parse(&format!("title: t\nensemble: n1\n{steps}")).expect("it parses").steps {
        let Step::Client(ClientAction::Change(Changes { client, changes, fate: expected })) = line.step
        else {
            oracle.leaves(Client(1), false);
            continue;
        };
        let (outcome, message) = match expected {
            ExpectedOutcome::Acknowledged => (Outcome::Acknowledged { zxid: 1 }, None),
            ExpectedOutcome::Refused(name) => (Outcome::Refused, name),
            _ => (Outcome::InDoubt, None),
        };
        if let Err(broken) =
            oracle.changed(&Changed { client, changes, outcome, told: message.unwrap_or_default() })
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
