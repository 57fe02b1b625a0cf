use std::collections::BTreeSet;

use stateright::{Checker, Model};

use super::state::{Log, Message, record};
use super::*;
use crate::check::{Options, Stop, Verdict, liveness, search};
use crate::family::Scale;
use crate::family::testing::{self, assert_refused, changed, flawed, violated};
use crate::trace::Storyboard;

const THREADS: usize = 2;

fn options(symmetry: bool) -> Options<'static> {
    Options { threads: THREADS, symmetry, stop: Stop::Exhausted, ..Options::default() }
}

fn correct(bounds: Bounds) -> Kraft {
    Kraft::new(bounds, Rules::default())
}

/// The safety properties that `rules` violate, plus the liveness properties if these are liveness bounds.
fn broken(bounds: Bounds, rules: Rules) -> BTreeSet<(&'static str, usize)> {
    if bounds.stable_after == 0 {
        return violated(&search(&Kraft::new(bounds, rules), &options(true)));
    }
    let safety = Bounds { stable_after: 0, epochs: 2, ..bounds };
    let mut all = violated(&search(&Kraft::new(safety, rules), &options(true)));
    all.extend(violated(&liveness(&Kraft::new(bounds, rules), &options(false))));
    all
}

fn flaw_bounds(change: fn(&mut Bounds)) -> Bounds {
    testing::adjusted::<Kraft>(Scale::Flaw, change)
}

#[test]
fn test_bounds_hold_with_pinned_counts() {
    let model = correct(Kraft::bounds_at(Scale::Test));
    let full = search(&model, &options(false));
    assert_eq!(full.verdict, Verdict::Holds, "{:?}", violated(&full));
    assert_eq!((full.unique, full.depth), (803_190, 42));
    let stateright = model.checker().threads(THREADS).spawn_bfs().join();
    assert_eq!(stateright.unique_state_count() as u64, full.unique);

    let reduced = search(&model, &options(true));
    assert_eq!(reduced.verdict, Verdict::Holds);
    assert_eq!((reduced.unique, reduced.depth), (134_879, 42));
    assert!(reduced.unique * 6 >= full.unique);
}

#[test]
fn symmetry_keeps_verdicts_and_lengths_of_flaws() {
    for id in ["A01", "A06", "A08", "A14", "A23", "E09"] {
        let model: Kraft = flawed(testing::flaw::<Kraft>(id));
        let (full, reduced) = (search(&model, &options(false)), search(&model, &options(true)));
        assert_eq!(violated(&full), violated(&reduced), "{id}");
        assert!(reduced.unique * 6 >= full.unique, "{id}");
    }
}

#[test]
fn representative_is_the_same_for_every_renaming() {
    let bounds = Bounds { epochs: 2, wipes: 1, ..Kraft::bounds_at(Scale::Flaw) };
    testing::assert_canonical(&correct(bounds), 3000, |state| symmetry::renamings(state, 3).collect());
}

#[test]
fn every_flaw_breaks_what_it_says_and_nothing_that_it_keeps() {
    for flaw in Kraft::flaws() {
        let found = broken(flaw_bounds(flaw.bounds), changed::<Kraft>(flaw.change));
        testing::assert_breaks_exactly::<Kraft>(flaw, &found);
    }
}

#[test]
fn every_rule_is_needed() {
    for rule in Kraft::rules() {
        let rules = changed::<Kraft>(rule.off);
        let flaws = Kraft::flaws().iter().filter(|flaw| flaw.rule == rule.name);
        let mut at: Vec<Bounds> = flaws.map(|flaw| flaw_bounds(flaw.bounds)).collect();
        at.push(flaw_bounds(|bounds| bounds.records = 1));
        assert!(at.iter().any(|bounds| !broken(*bounds, rules).is_empty()), "{}", rule.name);
    }
}

#[test]
fn every_property_is_broken_by_some_flaw() {
    testing::assert_matrix::<Kraft>(&[Kraft::bounds_at(Scale::Liveness)]);
}

#[test]
fn controls_stay_green() {
    for control in Kraft::controls() {
        let rules = changed::<Kraft>(control.change);
        assert_ne!(rules, Rules::default(), "{}", control.name);
        let outcome = search(&Kraft::new(flaw_bounds(control.bounds), rules), &options(true));
        assert_eq!(outcome.verdict, Verdict::Holds, "{}: {:?}", control.name, violated(&outcome));
    }
}

#[test]
fn small_bounds_of_every_shape_hold() {
    for nodes in 2..=4 {
        for epochs in 1..=2 {
            for messages in 1..=2 {
                let small = Bounds { nodes, epochs, messages, ..Kraft::bounds_at(Scale::Flaw) };
                for bounds in [
                    small,
                    Bounds { restarts: 1, ..small },
                    Bounds { resignations: 1, ..small },
                    Bounds { duplicates: 1, ..small },
                ] {
                    let too_large = nodes == 4 && epochs == 2;
                    if too_large && bounds != small {
                        continue;
                    }
                    let outcome = search(&correct(bounds), &options(true));
                    let verdicts = testing::verdicts(&outcome);
                    assert_eq!(outcome.verdict, Verdict::Holds, "{bounds:?}: {verdicts:?}");
                }
            }
        }
    }
}

#[test]
fn liveness_holds() {
    let bounds = Bounds { epochs: 4, stable_after: 1, ..Kraft::bounds_at(Scale::Liveness) };
    let outcome = liveness(&correct(bounds), &options(false));
    assert_eq!(outcome.verdict, Verdict::Holds, "{:?}", violated(&outcome));
}

#[test]
fn atomic_fetch_hides_figure_8() {
    let Kraft { bounds, rules, .. } = flawed(testing::flaw::<Kraft>("A01"));
    assert_eq!(broken(Bounds { grain: rules::granularity::ATOMIC_FETCH, ..bounds }, rules), BTreeSet::new());
}

#[test]
fn every_granularity_holds() {
    for granularity in Kraft::grains() {
        let mut bounds = Bounds { epochs: 2, records: 1, restarts: 1, ..Kraft::bounds_at(Scale::Flaw) };
        (granularity.apply)(&mut bounds);
        let outcome = search(&correct(bounds), &options(true));
        assert_eq!(outcome.verdict, Verdict::Holds, "{}: {:?}", granularity.name, violated(&outcome));
        assert!(Kraft::admit(&(granularity.bounds)(), &Rules::default()).is_ok());
    }
}

#[test]
fn figure_8_is_named_in_its_counterexample() {
    let model: Kraft = flawed(testing::flaw::<Kraft>("A01"));
    let outcome = search(&model, &options(true));
    let walk = testing::counterexample(&outcome, "leader-completeness");
    let landmarks = model.landmarks(walk);
    let stages: Vec<&str> = landmarks.iter().map(|(_, name)| &name[..12]).collect();
    assert_eq!(stages, ["Figure 8 (a)", "Figure 8 (b)", "Figure 8 (c)", "Figure 8 (d)"]);
    assert!(landmarks.is_sorted_by_key(|(at, _)| *at));
    testing::assert_path_narrated(&model, walk);
}

#[test]
fn readable_state_reads_back() {
    let bounds = Bounds { records: 1, restarts: 1, duplicates: 1, wipes: 1, ..Kraft::bounds_at(Scale::Flaw) };
    let model = correct(bounds);
    testing::assert_lossless(&model, 20_000);
}

#[test]
fn readable_state_refuses_what_cannot_be() {
    let model = correct(Kraft::bounds_at(Scale::Flaw));
    assert_refused(&model, "--nodes", |state| state.voters.truncate(2));
    assert_refused(&model, "epoch", |state| state.voters[0].epoch = 9);
    assert_refused(&model, "no such role: king", |state| state.voters[1].role = "king".to_owned());
    assert_refused(&model, "leader is missing", |state| state.voters[1].role = "follower".to_owned());
    assert_refused(&model, "invalid record x1", |state| state.voters[2].log = vec!["x1".to_owned()]);
    assert_refused(&model, "flushed", |state| state.voters[2].flushed = 1);
    assert_refused(&model, "no such voter: n4", |state| state.leaders = vec!["n4".to_owned()]);
    assert_refused(&model, "unknown ghost flag rust", |state| state.stains = vec!["rust".to_owned()]);
}

#[test]
fn bounds_that_do_not_fit_are_refused() {
    let fitting = Kraft::bounds_at(Scale::Default);
    testing::assert_bounds_refused::<Kraft>(Bounds { epochs: 5, ..fitting }, "--records 1");
    testing::assert_bounds_refused::<Kraft>(Bounds { stable_after: 3, ..fitting }, "--epochs 6");
    for scale in testing::SCALES {
        assert_eq!(Kraft::admit(&Kraft::bounds_at(scale), &Rules::default()), Ok(()));
    }
}

#[test]
fn log_compares_by_words() {
    let log = [record(1, 0), record(1, 1), record(3, 0)].into_iter().fold(Log::default(), Log::with);
    assert_eq!((log.len(), log.last_epoch()), (3, 3));
    let end = log.end_of_epoch(2);
    assert_eq!((end.epoch, end.offset), (1, 2));
    assert_eq!(log.end_of_epoch(0).offset, 0);
    let other = log.prefix(1).with(record(2, 0));
    assert_eq!(log.first_difference(other), 1);
    assert_eq!(log.first_difference(log.prefix(2)), 2);
    assert!(log.starts_with(log.prefix(2)) && !log.starts_with(other));
}

#[test]
fn messages_stay_sorted_and_unique() {
    let mut state = correct(Kraft::bounds_at(Scale::Flaw)).init_states()[0];
    for message in [5, 9, 7, 9] {
        state.send(Message(message));
    }
    assert_eq!(state.in_flight().map(|message| message.0).collect::<Vec<_>>(), [9, 7, 5]);
    state.take(Message(7));
    assert_eq!(state.in_flight().map(|message| message.0).collect::<Vec<_>>(), [9, 5]);
}

/// More message slots must never remove a behaviour. If a reduction dropped something that matters, a larger
/// model would miss what a smaller one reaches, or take longer to reach it.
#[test]
fn shortest_counterexamples_do_not_grow_with_room_in_flight() {
    for flaw in Kraft::flaws().iter().filter(|flaw| flaw_bounds(flaw.bounds).stable_after == 0) {
        let rules = changed::<Kraft>(flaw.change);
        let goal = flaw.breaks[0].claim;
        let mut shortest = usize::MAX;
        for messages in 2..=4 {
            let bounds = Bounds { messages, ..flaw_bounds(flaw.bounds) };
            let goals = [goal];
            let options = Options { stop: Stop::Decided(&goals), ..options(true) };
            let outcome = search(&Kraft::new(bounds, rules), &options);
            let found = violated(&outcome).into_iter().find(|(name, _)| *name == goal);
            let (_, steps) =
                found.unwrap_or_else(|| panic!("{}: {goal} holds, {messages} messages", flaw.id));
            assert!(steps <= shortest, "{}: {steps} steps, {messages} messages", flaw.id);
            shortest = steps;
        }
    }
}

#[test]
fn reductions_hide_nothing() {
    let shrink = |flaw: &str, bounds: &mut Bounds| {
        // With two epochs, the unreduced forms of these two are by far the largest.
        let epochs = if matches!(flaw, "A30" | "E01") { 1 } else { 2 };
        (bounds.epochs, bounds.stable_after) = (bounds.epochs.min(epochs), 0);
    };
    let (broken, differing) =
        testing::compare_reductions::<Kraft>(shrink, |model| Kraft { literal: true, ..model });
    // E41 lets a leader commit on its own what it has flushed. The model counts everything as flushed once
    // nothing can be lost. The unreduced form does not, and flushes a leader only up to what a follower has.
    assert_eq!(differing, ["E41"]);
    assert!(broken >= 17, "{broken}");
}
