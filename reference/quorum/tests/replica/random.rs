//! Random runs with crashes, power loss, cuts and lost messages, under continuous proposals and reads.
//!
//! - A record acknowledged as committed ends up in every state machine, once, at its position.
//! - A rejected record is in none.
//! - State machines always agree on their common prefix, and in the end on everything.
//! - A read sees everything that was acknowledged before it began.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_lab::Driver;
use highwater_lab::invariant::commits_agree;
use highwater_log::disk::Loss;
use highwater_quorum::{Config, ProposeError, Token};

use crate::world::{World, config};

const WORLDS: u64 = 600;

#[derive(Default)]
struct Ledger {
    proposals: BTreeMap<Token, String>,
    /// How many records had been acknowledged when the read was requested.
    reads: BTreeMap<Token, usize>,
}

#[test]
fn random_worlds_keep_what_they_promise() {
    let (mut committed, mut unknown, mut read) = (0, 0, 0);
    for seed in 0..WORLDS {
        let (world, ledger) = lived(seed);
        check(seed, &world, &ledger);
        let results = || world.proposed.values();
        committed += results().filter(|result| result.is_ok()).count();
        unknown += results().filter(|result| **result == Err(ProposeError::Unknown)).count();
        read += world.read.values().filter(|result| result.is_ok()).count();
    }
    // Make sure that the checks did not pass vacuously.
    assert!(committed > 10_000 && unknown > 100 && read > 1_000, "{committed} {unknown} {read}");
}

fn lived(seed: u64) -> (World, Ledger) {
    let config = Config { snapshot_bytes: 3_000, fetch_bytes_max: 900, ..config() };
    let mut world = World::configured(seed, config);
    let (mut ledger, mut applied) = (Ledger::default(), Vec::new());
    world.lab.loss = world.lab.dice.below(10);
    for round in 0..120 {
        let id = 1 + world.lab.dice.below(3) as i32;
        match world.lab.dice.below(24) {
            0 if world.replicas.len() == 3 => world.crash(id, Loss::Any),
            1 if world.replicas.len() == 3 => world.crash(id, Loss::Nothing),
            2 => {
                world.lab.isolated.insert(id);
            }
            3..6 => world.lab.isolated.clear(),
            6..9 => world.start_all(),
            _ => {}
        }
        for id in [1, 2, 3] {
            if !world.replicas.contains_key(&id) {
                continue;
            }
            if world.lab.dice.below(2) == 0 {
                let record = format!("round {round} at {id}");
                let token = world.propose(id, &record);
                ledger.proposals.insert(token, record);
            }
            if world.lab.dice.below(4) == 0 {
                let known = world.proposed.values().flatten().map(|done| done.answer).max().unwrap_or(0);
                let token = world.ask_to_read(id);
                ledger.reads.insert(token, known);
            }
        }
        let pause = Duration::from_millis(world.lab.dice.below(400));
        world.pass(pause);
        for replica in world.replicas.values() {
            assert!(commits_agree(&mut applied, &replica.machine().0), "seed {seed}: two orders");
        }
    }
    world.lab.isolated.clear();
    world.lab.loss = 0;
    world.start_all();
    // A leader from before the network healed may not know yet that it is deposed.
    let last = loop {
        if let Ok(last) = world.try_to_commit("last") {
            break last;
        }
    };
    world.agree(last.answer);
    (world, ledger)
}

fn check(seed: u64, world: &World, ledger: &Ledger) {
    let records = world.records(1);
    for (token, record) in &ledger.proposals {
        let times = records.iter().filter(|found| *found == record).count();
        match world.proposed.get(token) {
            Some(Ok(done)) => {
                assert_eq!(records.get(done.answer - 1), Some(record), "seed {seed}: at its place");
                assert_eq!(times, 1, "seed {seed}: {record}");
            }
            // The outcome is unknown.
            Some(Err(ProposeError::Unknown)) | None => assert!(times <= 1, "seed {seed}: {record}"),
            Some(Err(_)) => assert_eq!(times, 0, "seed {seed}: {record} was refused"),
        }
    }
    for (token, known) in &ledger.reads {
        if let Some(Ok(found)) = world.read.get(token) {
            assert!(found >= known, "seed {seed}: a read of {found} records, {known} were known");
        }
    }
}
