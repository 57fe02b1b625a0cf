//! The kinds of target that need no process.

use highwater_conformance_suite::model::Models;
use highwater_conformance_suite::suite::{Kind, Registry};

use crate::Reference;
use crate::textbook::Textbook;

/// The kinds `model`, `reference` and `textbook`.
pub fn kinds() -> [Kind; 3] {
    let reference = "the reference's nodes, in simulated time over simulated disks";
    let textbook = "a Raft with joint consensus and leases, in simulated time";
    [
        Kind::built_in("model", "the models of Highwater, one action at a time", Models::with_flaw),
        Kind::built_in("reference", reference, reference_with_flaw),
        Kind::built_in("textbook", textbook, Textbook::with_flaw),
    ]
}

/// A registry of the [`kinds`].
pub fn registry() -> Registry {
    let mut registry = Registry::default();
    kinds().into_iter().for_each(|kind| registry.add(kind));
    registry
}

#[cfg(feature = "flaws")]
fn reference_with_flaw(id: &str) -> Result<Reference, String> {
    Reference::with_flaw(id)
}

#[cfg(not(feature = "flaws"))]
fn reference_with_flaw(id: &str) -> Result<Reference, String> {
    Err(highwater_conformance_suite::suite::not_built(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_that_is_not_there_is_refused_with_those_that_are() {
        let mut registry = registry();
        registry.add(Kind::new("exec:COMMAND", "an adapter", |_| Err("no".to_owned())));
        let refusal = registry.open("modell", None).expect_err("no target").to_string();
        assert_eq!(
            refusal,
            "--target modell: no such target; the targets are model, reference, textbook, exec:COMMAND"
        );
        assert_eq!(registry.open("exec:a:b", None).expect_err("no target"), "no");
    }

    #[test]
    fn model_takes_its_flaws_and_nothing_behind_a_colon() {
        let registry = registry();
        assert_eq!(registry.open("model", Some("A01")).expect("a target").flaw.as_deref(), Some("A01"));
        assert!(registry.open("model", Some("A99")).expect_err("no flaw").contains("no flaw A99"));
        assert!(registry.open("model:x", None).expect_err("no target").contains("after the colon"));
    }
}
