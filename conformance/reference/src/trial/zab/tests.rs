//! Tests that the trials find flaws in a single core, which the monitor would otherwise find first.

use std::collections::BTreeSet;

use highwater_core::zab::{Config, Epochs, FLAWS, History, Saved};

use super::*;

/// The clauses that the trials find violated on a voter with a flaw.
fn violations(flaw: &str) -> Vec<String> {
    let mut config = Config::new(ServerId(1), [1, 2, 3].map(ServerId).to_vec());
    config.observers = vec![ServerId(4)];
    let last = Zxid { epoch: 1, counter: 3 };
    let saved = Saved {
        epochs: Epochs { accepted: 1, current: 1 },
        history: History::empty_from(last),
        committed: last,
    };
    let core = Zab::open(config, crate::flawed(FLAWS, flaw), saved, Instant(0)).expect("valid files");
    let mut voter =
        CoreCopy { core, now: Instant(0), effects: Vec::new(), flush: None, peers: vec![ServerId(2)] };
    voter.connect();
    let found = (0..60).filter_map(|seed| run(&voter.core, voter.now, &mut Rng::new(seed)).err());
    let clauses: BTreeSet<_> = found.filter_map(|text| Some(text.split_once(": ")?.0.to_owned())).collect();
    Vec::from_iter(clauses)
}

#[test]
fn trials_find_flaws_with_the_checks_of_the_monitor() {
    assert_eq!(violations("none"), [""; 0]);
    for (flaw, clause) in [
        ("E61", "zab/discovery/1"),
        ("C23", "zab/discovery/2"),
        ("C26", "zab/discovery/5"),
        ("E66", "zab/sync/13"),
    ] {
        let found = violations(flaw);
        assert!(found.iter().any(|it| it == clause), "{flaw}: {found:?}");
    }
}
