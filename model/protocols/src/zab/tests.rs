//! Pins the state counts, checks the properties at both granularities, and checks that each flaw violates the
//! expected properties in the documented number of steps.

use std::collections::BTreeSet;

use super::rules::Oracle;
use super::state::{History, Plan, zxid};
use super::*;
use crate::check::{PropertyVerdict, Verdict, liveness, search};
use crate::family::testing::{self, assert_refused, correct, exhausted, violated};
use crate::family::{Flaw, Scale};

/// The bounds at which a flaw is shown.
fn bounds_of(flaw: &Flaw<Bounds, Rules>, scale: Scale) -> Bounds {
    let mut bounds = Zab::bounds_at(scale);
    for granularity in Zab::grains().iter().filter(|granularity| flaw.grain == Some(granularity.name)) {
        (granularity.apply)(&mut bounds);
    }
    (flaw.bounds)(&mut bounds);
    bounds
}

fn full_election(scale: Scale) -> Bounds {
    testing::adjusted::<Zab>(scale, Zab::grains()[0].apply)
}

/// Stateright's own search gets the same counts as ours.
#[test]
fn counts_are_pinned_and_stateright_agrees() {
    testing::assert_counts::<Zab>(169_114, 40);
}

/// Symmetry reduces the state count and changes no verdict.
#[test]
fn symmetry_agrees() {
    let bounds = Bounds { restarts: 0, ..Zab::bounds_at(Scale::Test) };
    let forgetful = Rules { sync_flush: SyncFlush::AtUpToDate, ..Rules::default() };
    for rules in [Rules::default(), forgetful] {
        testing::assert_symmetry::<Zab>(bounds, rules, 6);
    }
}

/// A representative is the same for every renaming, and is its own representative.
#[test]
fn canonical_is_the_same_for_every_renaming() {
    testing::assert_canonical(&correct::<Zab>(Scale::Test), 4_000, |state| {
        symmetry::renamings(state, 3).collect()
    });
}

#[test]
fn full_election_holds() {
    let bounds = Bounds { epochs: 2, ..full_election(Scale::Test) };
    let outcome = search(&Zab::new(bounds, Rules::default()), &exhausted(true));
    assert_eq!(outcome.verdict, Verdict::Holds, "{:?}", testing::verdicts(&outcome));
}

#[test]
fn leader_is_established_in_both_granularities() {
    let fine = Bounds { epochs: 3, ..Zab::bounds_at(Scale::Liveness) };
    for bounds in [fine, full_election(Scale::Liveness)] {
        let outcome = liveness(&Zab::new(bounds, Rules::default()), &exhausted(false));
        assert_eq!(outcome.verdict, Verdict::Holds, "{bounds:?}");
        assert_eq!(testing::verdicts(&outcome), [("leader-established", PropertyVerdict::Holds)]);
    }
}

/// Each flaw violates exactly the listed properties, in the listed number of steps.
#[test]
fn flaws_break_what_they_say_and_nothing_else() {
    for flaw in Zab::flaws() {
        let rules = testing::changed::<Zab>(flaw.change);
        let mut found = violated(&search(&Zab::new(bounds_of(flaw, Scale::Flaw), rules), &exhausted(true)));
        if flaw.breaks.iter().any(|broken| broken.claim == "leader-established") {
            let bounds = bounds_of(flaw, Scale::Liveness);
            found.extend(violated(&liveness(&Zab::new(bounds, rules), &exhausted(false))));
        }
        testing::assert_breaks_exactly::<Zab>(flaw, &found);
    }
}

/// The converse: every rule has a flaw, and some flaw violates every property that must hold.
#[test]
fn every_rule_and_property_is_broken_by_a_flaw() {
    testing::assert_matrix::<Zab>(&[Zab::bounds_at(Scale::Liveness), full_election(Scale::Test)]);
}

#[test]
fn controls_break_nothing() {
    for control in Zab::controls() {
        let rules = testing::changed::<Zab>(control.change);
        let outcome = testing::safety::<Zab>(rules, control.bounds);
        assert_eq!(violated(&outcome), BTreeSet::new(), "{}", control.name);
    }
}

/// Witnesses are included only if the bounds allow them, and are then reached.
#[test]
fn small_bounds_of_every_shape_hold() {
    for servers in 2..=3 {
        for epochs in 1..=2 {
            for transactions in 0..=1 {
                let small = Bounds { servers, epochs, transactions, ..Zab::bounds_at(Scale::Flaw) };
                for bounds in [small, Bounds { restarts: 1, snapshots: 1, ..small }] {
                    let outcome = search(&Zab::new(bounds, Rules::default()), &exhausted(true));
                    let verdicts = testing::verdicts(&outcome);
                    assert_eq!(outcome.verdict, Verdict::Holds, "{bounds:?}: {verdicts:?}");
                }
            }
        }
    }
}

/// States round-trip through their readable form.
#[test]
fn readable_is_lossless() {
    for bounds in [Zab::bounds_at(Scale::Test), full_election(Scale::Test)] {
        testing::assert_lossless(&Zab::new(bounds, Rules::default()), 20_000);
    }
}

#[test]
fn impossible_states_are_refused() {
    let model: Zab = correct(Scale::Test);
    assert_refused(&model, "--servers 2", |state| state.servers.truncate(2));
    assert_refused(&model, "looking", |state| state.servers[0].phase = "asleep".to_owned());
    assert_refused(&model, "server 2", |state| state.servers[1].phase = "serving".to_owned());
    assert_refused(&model, "x@1", |state| state.servers[2].log = vec!["w@1".to_owned()]);
    assert_refused(&model, "delivered", |state| state.servers[2].delivered = 1);
    assert_refused(&model, "stream-broken", |state| state.stains = vec!["ink".to_owned()]);
    let follows_a_looker = |state: &mut ReadableState| {
        (state.servers[0].phase, state.servers[0].leader) = ("serving".to_owned(), 2);
    };
    assert_refused(&model, "is not a leader", follows_a_looker);
}

/// Every step from many states narrates an event on existing lanes, and no server sends to itself.
#[test]
fn every_step_is_narrated() {
    for bounds in [Zab::bounds_at(Scale::Test), full_election(Scale::Test)] {
        testing::assert_narrated(&Zab::new(bounds, Rules::default()), 10_000, |from, to| from != to);
    }
}

#[test]
fn bounds_that_do_not_fit_are_refused() {
    let stable = Bounds { epochs: 2, ..Zab::bounds_at(Scale::Liveness) };
    testing::assert_bounds_refused::<Zab>(stable, "--epochs 3");
    testing::assert_bounds_refused::<Zab>(Bounds { epochs: 4, ..full_election(Scale::Test) }, "--epochs 3");
    for scale in testing::SCALES {
        assert_eq!(Zab::admit(&Zab::bounds_at(scale), &Rules::default()), Ok(()));
        assert_eq!(Zab::admit(&full_election(scale), &Rules::default()), Ok(()));
    }
}

#[test]
fn history_is_compared_and_cut_by_zxid() {
    let history = [zxid(1, 1), zxid(1, 2), zxid(3, 1)].into_iter().fold(History::default(), History::with);
    assert_eq!((history.len(), history.last()), (3, zxid(3, 1)));
    assert_eq!(history.truncated(zxid(2, 3)), history.prefix(2));
    assert_eq!(history.truncated(0), History::default());
    assert!(history.starts_with(history.prefix(1)) && !history.prefix(1).starts_with(history));
    assert_eq!(history.common(history.prefix(1).with(zxid(2, 1))), 1);
}

/// Checks the plan for each case of ZooKeeper's `LearnerHandlerTest` that applies to a history with no log
/// start.
#[test]
fn learner_is_brought_to_the_leaders_history() {
    let model: Zab = correct(Scale::Test);
    let server = |log: &[(u8, u8)]| {
        let log =
            log.iter().fold(History::default(), |log, (epoch, counter)| log.with(zxid(*epoch, *counter)));
        state::Server { log, disk: log, ..bytemuck::Zeroable::zeroed() }
    };
    let leader = server(&[(1, 1), (1, 2), (3, 1)]);
    let plan = |learner: &[(u8, u8)]| {
        let Plan { mode, from, to } = model.plan(&leader, &server(learner));
        (mode.name(), from, to)
    };
    assert_eq!(plan(&[(1, 1), (1, 2), (3, 1)]), ("DIFF", 3, 3));
    assert_eq!(plan(&[(1, 1)]), ("DIFF", 1, 3));
    assert_eq!(plan(&[]), ("DIFF", 0, 3));
    assert_eq!(plan(&[(1, 1), (1, 2), (3, 1), (3, 2)]), ("TRUNC", 3, 3));
    // The transaction after its last one is from another epoch, so it may lack the truncation point.
    assert_eq!(plan(&[(1, 1), (1, 2), (1, 3)]), ("SNAP", 0, 3));
}

/// If the oracle lets any server lead, a server that ought to be rejected really does lead.
#[test]
fn anybody_leads_if_the_oracle_says_so() {
    let bounds = Zab::bounds_at(Scale::Test);
    let most = |oracle| {
        let outcome = search(&Zab::new(bounds, Rules { oracle, ..Rules::default() }), &exhausted(true));
        outcome.unique
    };
    assert!(most(Oracle::Anybody) > most(Oracle::MostRecent));
}
