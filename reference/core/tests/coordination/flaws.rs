//! Each flaw violates a property in the transcript that was written for its rule.

use std::collections::BTreeSet;

use highwater_core::coordination::{FLAWS, Rules};
use highwater_lab::transcript::play;

use crate::coordination::script::Session;

/// Flaw, transcript, and the property that is violated.
const TRANSCRIPTS: &[(&str, &str, &str)] = &[
    ("C19", "session_learned_while_catching_up_ends", "ephemeral-session"),
    ("C20", "session_closing_creates_nothing", "ephemeral-session"),
];

#[test]
fn every_flaw_breaks_a_claim_in_its_transcript() {
    for (id, name, property) in TRANSCRIPTS {
        let flaw = FLAWS.iter().find(|flaw| flaw.id == *id).expect("a flaw");
        let mut rules = Rules::default();
        (flaw.change)(&mut rules);
        let text =
            std::fs::read_to_string(format!("tests/scripts/coordination/{name}")).expect("a transcript");
        let broken = play(&mut Session::new(rules), &text).expect("a transcript");
        assert!(broken.contains(*property), "{id} breaks {broken:?} in {name}");
    }
}

#[test]
fn every_flaw_has_a_transcript() {
    let ids: BTreeSet<&str> = FLAWS.iter().map(|flaw| flaw.id).collect();
    let reported: BTreeSet<&str> = TRANSCRIPTS.iter().map(|(id, ..)| *id).collect();
    assert_eq!(ids, reported);
}
