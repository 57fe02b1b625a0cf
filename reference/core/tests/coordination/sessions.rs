//! Session ids, passwords and expiry.

use std::time::Duration;

use highwater_core::coordination::{Database, Proposer, SessionIds, Settings, negotiate, password};
use highwater_core::{Instant, ServerId};
use highwater_jute::request::CreateRequest;
use highwater_jute::{Acl, Request};

use crate::coordination::world::{TICK, World};

#[test]
fn password_is_what_zookeeper_computes() {
    // Computed with Java's own `Random`. `.ci/zookeeper-tree` compares the passwords of real ZooKeeper
    // sessions.
    let expected = [25, 195, 227, 152, 50, 185, 227, 15, 31, 146, 113, 26, 203, 89, 217, 119];
    assert_eq!(password(0x100_0022_37bd_0000), expected);
}

#[test]
fn ids_of_servers_and_starts_differ() {
    let first = SessionIds::new(ServerId(1), 1_700_000_000_000).next_id();
    let other = SessionIds::new(ServerId(2), 1_700_000_000_000).next_id();
    let later = SessionIds::new(ServerId(1), 1_700_000_000_001).next_id();
    assert_eq!(first >> 56, 1);
    assert_eq!(other >> 56, 2);
    assert_eq!(later - first, 1 << 16);
}

#[test]
fn timeout_is_kept_between_bounds() {
    assert_eq!([1, 5000, 99_999].map(|wanted| negotiate(wanted, 4000, 40_000)), [4000, 5000, 40_000]);
}

/// Ten thousand sessions that expire at once take one small step each, and each step removes that session's
/// nodes.
#[test]
fn ten_thousand_sessions_end_one_by_one() {
    let mut world = World::new(Settings::default());
    for session in 1..=10_000 {
        world.connect(session as u64, session, 10_000);
    }
    world.now = world.now + Duration::from_secs(5);
    assert!(world.proposer.touch(7, 10_000, world.now));
    world.now = world.now + Duration::from_secs(7);
    let ended: Vec<i64> = std::iter::from_fn(|| world.proposer.expire(world.now)).collect();
    assert_eq!(ended.len(), 9999);
    assert!(!ended.contains(&7));
    let deadline = world.proposer.deadline().expect("one session is left");
    assert!(deadline.since(world.now) <= Duration::from_secs(10));
    world.now = deadline;
    assert_eq!(world.proposer.expire(world.now), Some(7));
}

#[test]
fn new_leader_gives_sessions_their_whole_time() {
    let mut world = World::new(Settings::default());
    world.connect(1, 1, 10_000);
    let now = Instant(0) + Duration::from_secs(9);
    let mut proposer = Proposer::new(&world.database, TICK, now);
    assert_eq!(proposer.expire(now + Duration::from_secs(9)), None);
    assert_eq!(proposer.expire(now + Duration::from_secs(12)), Some(1));
    assert_eq!(Proposer::new(&Database::new(Settings::default()), TICK, now).deadline(), None);
}

#[test]
fn end_of_a_session_is_bounded_in_size_and_takes_all_its_nodes() {
    let create = |index| {
        let path = format!("/{index}{}", "x".repeat(1_000_000));
        Request::Create(CreateRequest { path, data: None, acl: Acl::open(), flags: 1 })
    };
    let mut world = World::new(Settings::default());
    world.connect(1, 1, 10_000);
    world.ask(1, (0..18).map(create).collect());
    assert_eq!(world.database.ephemerals().len(), 18);
    world.propose(None, 1, &[], Request::CloseSession(()));
    let mut bytes = Vec::new();
    world.pending[0].1.write(&mut bytes);
    assert!(bytes.len() < 17_000_000);
    world.commit_all();
    assert_eq!(world.database.ephemerals().len(), 0);
}
