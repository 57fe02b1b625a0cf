//! The ensemble's counts are pinned, its claims hold in both grains, and each of its flaws breaks what it must, in as many
//! steps as its page says.

use std::collections::BTreeSet;

use stateright::Model;

use super::rules::Oracle;
use super::state::{History, Plan, zxid};
use super::*;
use crate::check::{ClaimKind, ClaimVerdict, Outcome, Verdict, liveness, search};
use crate::family::testing::{self, correct, exhausted};

/// The bounds at which a flaw is shown.
fn bounds_of(flaw: &Flaw<Bounds, Rules>, scale: Scale) -> Bounds {
    let mut bounds = Zab::bounds_at(scale);
    for grain in Zab::grains().iter().filter(|grain| flaw.grain == Some(grain.name)) {
        (grain.apply)(&mut bounds);
    }
    (flaw.bounds)(&mut bounds);
    bounds
}

fn full_election(scale: Scale) -> Bounds {
    let mut bounds = Zab::bounds_at(scale);
    (Zab::grains()[0].apply)(&mut bounds);
    bounds
}

/// What must hold and does not, with the steps of the shortest way there.
fn broken(outcome: &Outcome<Zab>) -> BTreeSet<(&'static str, usize)> {
    let claims = outcome.claims.iter().filter(|claim| claim.kind != "sometimes");
    let violated = claims.filter(|claim| claim.verdict == ClaimVerdict::Violated);
    violated.map(|claim| (claim.name, claim.walk.as_ref().map_or(0, |walk| walk.steps.len()))).collect()
}

/// Stateright's own search counts what ours counts.
#[test]
fn counts_are_pinned_and_stateright_agrees() {
    testing::assert_counts::<Zab>(169_114, 40);
}

/// Renaming servers reduces the states and changes no verdict.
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
    let model: Zab = correct(Scale::Test);
    for state in testing::reachable(&model, 4_000) {
        let canonical = model.canonical(&state);
        assert_eq!(canonical, model.canonical(&canonical));
        for renamed in symmetry::renamings(&state, 3) {
            assert_eq!(canonical, model.canonical(&renamed));
        }
    }
}

#[test]
fn full_election_holds() {
    let bounds = Bounds { epochs: 2, ..full_election(Scale::Test) };
    let outcome = search(&Zab::new(bounds, Rules::default()), &exhausted(true));
    assert_eq!(outcome.verdict, Verdict::Holds, "{:?}", testing::verdicts(&outcome));
}

#[test]
fn leader_is_established_in_both_grains() {
    let fine = Bounds { epochs: 3, ..Zab::bounds_at(Scale::Liveness) };
    for bounds in [fine, full_election(Scale::Liveness)] {
        let outcome = liveness(&Zab::new(bounds, Rules::default()), &exhausted(false));
        assert_eq!(outcome.verdict, Verdict::Holds, "{bounds:?}");
        assert_eq!(testing::verdicts(&outcome), [("leader-established", ClaimVerdict::Holds)]);
    }
}

/// Each flaw breaks what its entry says, in as many steps, and nothing else.
#[test]
fn flaws_break_what_they_say_and_nothing_else() {
    for flaw in Zab::flaws() {
        let rules = testing::changed::<Zab>(flaw.change);
        let mut found = broken(&search(&Zab::new(bounds_of(flaw, Scale::Flaw), rules), &exhausted(true)));
        if flaw.breaks.iter().any(|claim| claim.claim == "leader-established") {
            let bounds = bounds_of(flaw, Scale::Liveness);
            found.extend(broken(&liveness(&Zab::new(bounds, rules), &exhausted(false))));
        }
        let said: BTreeSet<_> = flaw.breaks.iter().map(|claim| (claim.claim, claim.steps)).collect();
        assert_eq!(found, said, "{}", flaw.id);
        assert!(flaw.keeps.iter().all(|kept| found.iter().all(|(name, _)| name != kept)), "{}", flaw.id);
    }
}

/// The matrix, the other way round: every rule has a flaw, and every claim that must hold is broken by some flaw.
#[test]
fn every_rule_and_claim_is_broken_by_a_flaw() {
    let flawed: BTreeSet<&str> = Zab::flaws().iter().map(|flaw| flaw.rule).collect();
    assert_eq!(flawed, Zab::rules().iter().map(|rule| rule.name).collect());
    let broken: BTreeSet<&str> =
        Zab::flaws().iter().flat_map(|flaw| flaw.breaks).map(|claim| claim.claim).collect();
    let claims = [Zab::bounds_at(Scale::Liveness), full_election(Scale::Test)]
        .into_iter()
        .flat_map(|bounds| Zab::new(bounds, Rules::default()).claims());
    let must_hold = claims.filter(|claim| !matches!(claim.kind, ClaimKind::Sometimes(_)));
    assert_eq!(must_hold.map(|claim| claim.name).collect::<BTreeSet<_>>(), broken);
}

#[test]
fn controls_break_nothing() {
    for control in Zab::controls() {
        let rules = testing::changed::<Zab>(control.change);
        let outcome = testing::safety::<Zab>(rules, control.bounds);
        assert_eq!(broken(&outcome), BTreeSet::new(), "{}", control.name);
    }
}

/// Witnesses are claimed where the bounds have room for them, and are then seen.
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

/// What is written for a reader can be read back without loss.
#[test]
fn readable_is_lossless() {
    for bounds in [Zab::bounds_at(Scale::Test), full_election(Scale::Test)] {
        testing::assert_lossless(&Zab::new(bounds, Rules::default()), 20_000);
    }
}

#[test]
fn impossible_states_are_refused() {
    let model: Zab = correct(Scale::Test);
    let good = model.readable(&model.init_states()[0]);
    let refused = |spoil: fn(&mut ReadableState)| {
        let mut bad = good.clone();
        spoil(&mut bad);
        model.state_from(&bad).expect_err("an impossible state")
    };
    assert!(refused(|state| state.servers.truncate(2)).contains("--servers 2"));
    assert!(refused(|state| state.servers[0].phase = "asleep".to_owned()).contains("looking"));
    assert!(refused(|state| state.servers[1].phase = "serving".to_owned()).contains("server 2"));
    assert!(refused(|state| state.servers[2].log = vec!["w@1".to_owned()]).contains("x@1"));
    assert!(refused(|state| state.servers[2].delivered = 1).contains("delivered"));
    assert!(refused(|state| state.stains = vec!["ink".to_owned()]).contains("stream-broken"));
    let follows_a_looker = |state: &mut ReadableState| {
        (state.servers[0].phase, state.servers[0].leader) = ("serving".to_owned(), 2);
    };
    assert!(refused(follows_a_looker).contains("is not a leader"));
}

/// Every step of many states has something to tell, by lanes that exist; nobody sends to itself.
#[test]
fn every_step_is_told() {
    for bounds in [Zab::bounds_at(Scale::Test), full_election(Scale::Test)] {
        testing::assert_told(&Zab::new(bounds, Rules::default()), 10_000, |from, to| from != to);
    }
}

#[test]
fn bounds_that_do_not_fit_are_refused() {
    let refused = |bounds: Bounds| Zab::admit(&bounds, &Rules::default()).expect_err("it does not fit");
    let stable = Bounds { epochs: 2, ..Zab::bounds_at(Scale::Liveness) };
    assert!(refused(stable).contains("--epochs 3"));
    assert!(refused(Bounds { epochs: 4, ..full_election(Scale::Test) }).contains("--epochs 3"));
    for scale in [Scale::Test, Scale::Default, Scale::Deep, Scale::Liveness, Scale::Flaw] {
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

/// The plan of each of the cases that `LearnerHandlerTest` of ZooKeeper has, as far as a history without a beginning has them.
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
    // What follows on its last transaction is of another epoch: it may lack what it would be truncated to.
    assert_eq!(plan(&[(1, 1), (1, 2), (1, 3)]), ("SNAP", 0, 3));
}

/// With the oracle's licence to let anybody lead, somebody who must be turned away does lead.
#[test]
fn anybody_leads_if_the_oracle_says_so() {
    let bounds = Zab::bounds_at(Scale::Test);
    let most = |oracle| {
        let outcome = search(&Zab::new(bounds, Rules { oracle, ..Rules::default() }), &exhausted(true));
        outcome.unique
    };
    assert!(most(Oracle::Anybody) > most(Oracle::MostRecent));
}
