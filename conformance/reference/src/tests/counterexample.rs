//! Translates every flaw of the model into a scenario, and plays it on the model and the reference.

use highwater_conformance_suite::counterexample::*;
use highwater_conformance_suite::model::KraftModel;
use highwater_conformance_suite::play::play;
use highwater_conformance_suite::play::{Failure, Verdict};
use highwater_conformance_suite::scenario::{self, Scenario};
use highwater_model::check::Options;
use highwater_model::family::{Family, Request, Switch};
use highwater_model::kraft::Kraft;

fn written(flaw: &str) -> Result<Scenario, String> {
    let request = Request { switch: Switch::Flaw(flaw.to_owned()), ..Request::default() };
    seek(&request, &Options::default())
}

fn fails(scenario: &Scenario, builder: &mut dyn highwater_conformance_suite::targets::Builder) -> bool {
    let verdict = play(scenario, builder, 1).verdict;
    assert!(matches!(verdict, Verdict::Pass | Verdict::Fail(_)), "{}: {verdict:?}", scenario.title);
    matches!(verdict, Verdict::Fail(_))
}

/// Flaws that cannot be translated. E01 and E08 break only liveness. E09 needs a message that outlives its
/// sender's connection. E41 needs a fetch from a voter that has since moved to a later epoch, which has no
/// effect when the model is driven as a target.
const UNSAID: [&str; 4] = ["E01", "E08", "E09", "E41"];

#[test]
fn flaw_that_is_written_fails_on_the_model_with_it_and_passes_without() {
    let mut unsaid = Vec::new();
    for flaw in Kraft::flaws() {
        let Ok(scenario) = written(flaw.id) else {
            unsaid.push(flaw.id);
            continue;
        };
        assert_eq!(scenario::parse(&scenario.to_string()), Ok(scenario.clone()), "{}", flaw.id);
        let mut flawed = KraftModel::with_flaw(flaw.id).expect("a flaw");
        let verdict = play(&scenario, &mut flawed, 1).verdict;
        let Verdict::Fail(Failure { invariant: Some(clause), .. }) = verdict else {
            panic!("{}: {verdict:?}", flaw.id)
        };
        assert!(scenario.clauses.contains(&clause), "{}: {clause}", flaw.id);
        assert!(!fails(&scenario, &mut KraftModel::default()), "{} without the flaw", flaw.id);
    }
    assert_eq!(unsaid, UNSAID);
}

/// Two translated flaws still pass on the flawed reference. E02: unlike the model, the reference accepts no
/// records until the epoch's first record is committed. E06: the library that the target runs numbers its
/// responses, so none is processed twice.
#[cfg(feature = "flaws")]
#[test]
fn flaw_that_is_written_fails_on_the_reference_with_it_and_passes_without() {
    use crate::Reference;

    let mut passes = Vec::new();
    for flaw in Kraft::flaws() {
        let Ok(scenario) = written(flaw.id) else { continue };
        assert!(!fails(&scenario, &mut Reference::default()), "{} without the flaw", flaw.id);
        let mut flawed = Reference::with_flaw(flaw.id).expect("the reference has the flaws of the model");
        if !fails(&scenario, &mut flawed) {
            passes.push(flaw.id);
        }
    }
    assert_eq!(passes, ["E02", "E06"]);
}

#[test]
fn what_cannot_be_written_says_why() {
    let error = |request: Request| seek(&request, &Options::default()).expect_err("nothing to write");
    let flaw = |id: &str| Request { switch: Switch::Flaw(id.to_owned()), ..Request::default() };
    assert_eq!(error(flaw("E08")), "it violates no property that the suite checks after each step");
    assert!(error(flaw("E09")).contains("cannot be written as a scenario"));
    let durable = Request { claim: Some("committed-durable".to_owned()), ..flaw("A14") };
    assert!(error(durable).contains("the suite does not judge committed-durable (kraft/safety/8)"));
    let coarse = Request { grain: Some("atomic-vote".to_owned()), ..flaw("A08") };
    assert!(error(coarse).contains("omit --granularity"));
}
