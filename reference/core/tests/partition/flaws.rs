//! Each flaw violates a property in the transcript that was written for its rule. Most do so in random runs too.

use std::collections::BTreeSet;

use highwater_core::Rng;
use highwater_core::partition::{FLAWS, Rules};
use highwater_lab::transcript::play;

use crate::partition::random::{Limits, run};
use crate::partition::script::Session;

/// Flaw, transcript, and the property that is violated.
const TRANSCRIPTS: &[(&str, &str, &str)] = &[
    ("B01", "truncation_follower_keeps_committed", "strong-isr"),
    ("B03", "divergence_epoch_unknown_to_leader", "log-matching"),
    ("B06", "fetch_of_older_epoch_fenced", "strong-isr"),
    ("B07", "truncation_under_same_leader", "strong-isr"),
    ("B08", "expansion_waits_for_epoch_start", "candidate-completeness"),
    ("B11", "commit_waits_for_proposed_member", "strong-isr"),
    ("B14", "fetch_that_diverges_not_counted", "strong-isr"),
    ("B15", "answer_of_older_epoch_ignored", "leader-append-only"),
    ("B17", "expansion_of_older_incarnation_refused", "strong-isr"),
    ("B39", "recovery_before_expansion", "recovering-alone"),
    ("E20", "commit_rests_below_min_isr", "read-stability"),
    ("E21", "expansion_of_fenced_not_proposed", "proposals-eligible"),
    ("E23", "read_of_committed_only", "read-stability"),
    ("E27", "followers_unknown_to_new_leader", "strong-isr"),
    ("E28", "high_watermark_not_over_unverified_tail", "no-truncation-below-high-watermark"),
    ("E29", "fetch_of_older_incarnation_dropped", "strong-isr"),
    ("E43", "proposal_outdated_awaits_metadata", "refused-proposal-not-repeated"),
];

fn broken_by(id: &str) -> Rules {
    let flaw = FLAWS.iter().find(|flaw| flaw.id == id).expect("a flaw");
    let mut rules = Rules::default();
    (flaw.change)(&mut rules);
    rules
}

#[test]
fn every_flaw_breaks_a_claim_in_its_transcript() {
    for (id, name, property) in TRANSCRIPTS {
        let text = std::fs::read_to_string(format!("tests/scripts/partition/{name}")).expect("a transcript");
        let broken = play(&mut Session::new(broken_by(id)), &text).expect("a transcript");
        assert!(broken.contains(*property), "{id} breaks {broken:?} in {name}");
    }
}

#[test]
fn every_flaw_has_a_transcript() {
    let ids: BTreeSet<&str> = FLAWS.iter().map(|flaw| flaw.id).collect();
    let reported: BTreeSet<&str> = TRANSCRIPTS.iter().map(|(id, ..)| *id).collect();
    assert_eq!(ids, reported);
}

/// Flaw, replicas, `min.insync.replicas`, whether elections may be unclean, and the number of seeds within
/// which a run finds it. The others (B06, B17, E27, E29) need a message delayed across several elections or a
/// restart, which is too rare to be worth the test time.
const RUNS: &[(&str, usize, usize, bool, u64)] = &[
    ("B01", 2, 1, true, 1000),
    ("B03", 2, 1, true, 1000),
    ("B07", 3, 1, true, 1000),
    ("B08", 3, 2, false, 5000),
    ("B11", 3, 2, false, 1000),
    ("B14", 3, 2, false, 1000),
    ("B15", 3, 1, false, 1000),
    ("B39", 2, 1, true, 1000),
    ("E20", 3, 2, false, 1000),
    ("E21", 3, 2, false, 1000),
    ("E23", 3, 2, false, 1000),
    ("E28", 3, 1, false, 1000),
    ("E43", 3, 1, false, 1000),
];

#[test]
fn random_runs_find_most_flaws() {
    for (id, replicas, min_isr, unclean_elections, seeds) in RUNS.iter().copied() {
        let limits = Limits { unclean_elections, ..Limits::new(replicas, min_isr, broken_by(id)) };
        let found = (0..seeds).find(|seed| {
            let mut rng = Rng::new(*seed);
            let taste = rng.roll() as u32;
            let choices: Vec<u32> = (0..160).map(|_| rng.roll() as u32).collect();
            run(&limits, taste, &choices).is_err()
        });
        assert!(found.is_some(), "{id} is not found within {seeds} seeds");
    }
}
