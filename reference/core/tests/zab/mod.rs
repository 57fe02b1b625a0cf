//! Black-box tests of the Zab core: transcripts, random schedules and individual behaviours.

mod exhaustive;
#[cfg(feature = "flaws")]
mod flaws;
mod history;
mod hostile;
mod open;
mod random;
mod script;
mod show;
mod single;
mod world;

use highwater_core::zab::Rules;

#[test]
fn random_schedules_break_no_property() {
    let mut committed = 0;
    for seed in 0..300 {
        let (participants, observers) = [(3, 0), (3, 1), (1, 1), (5, 0), (2, 0)][seed as usize % 5];
        match random::random_walk(Rules::default(), seed, participants, observers, 3000) {
            Ok(world) => committed += world.committed.len(),
            Err((step, violation)) => panic!("seed {seed}, step {step}: {violation}"),
        }
    }
    assert!(committed > 1000, "only {committed} transactions were committed: nothing was tried");
}

#[test]
fn stable_network_converges() {
    for seed in 0..300 {
        let group = [(3, 0, 0), (3, 1, 1), (1, 1, 0), (5, 0, 2), (2, 0, 0), (3, 0, 1)][seed as usize % 6];
        if let Err(violation) = random::converge(Rules::default(), seed, group) {
            panic!("seed {seed}: {violation}");
        }
    }
}
