//! Tests the search for fair cycles on graphs with obvious answers.

use stateright::{Checker, Model};

use super::models::Drawing;
use super::{verdict, walk_of};
use crate::{Options, Outcome, PropertyVerdict, Verdict, liveness};

/// A graph whose initial state and premise are node 0, and whose goal is node 9. Edges have class 0 by
/// default.
fn drawing(edges: &[(u32, u32)]) -> Drawing {
    Drawing {
        initial: vec![0],
        edges: edges.iter().map(|(from, to)| (*from, *to, Some(0))).collect(),
        owes: vec![0],
        pays: vec![9],
        ..Drawing::default()
    }
}

fn drawing_of_classes(edges: &[(u32, u32, Option<u8>)]) -> Drawing {
    Drawing { edges: edges.to_vec(), ..drawing(&[]) }
}

/// A graph with edges of class 0, then edges of class 1.
fn classes(first: &[(u32, u32)], second: &[(u32, u32)]) -> Drawing {
    let mut drawing = drawing(first);
    drawing.edges.extend(second.iter().map(|(from, to)| (*from, *to, Some(1))));
    drawing
}

fn check(drawing: &Drawing) -> Outcome<Drawing> {
    liveness(drawing, &Options::default())
}

/// The nodes of the counterexample and the index to which it loops.
fn refutation(drawing: &Drawing) -> (Vec<u32>, usize) {
    let outcome = check(drawing);
    assert_eq!(outcome.verdict, Verdict::Violated);
    let walk = walk_of(drawing, &outcome, "pays");
    let mut nodes = vec![walk.start];
    nodes.extend(walk.steps.iter().map(|step| step.1));
    (nodes, walk.loop_to.unwrap())
}

fn assert_holds(drawing: &Drawing) {
    let outcome = check(drawing);
    assert_eq!(verdict(&outcome, "pays"), PropertyVerdict::Holds);
    assert_eq!(outcome.verdict, Verdict::Holds);
}

#[test]
fn lasso_that_avoids_the_goal_violates() {
    assert_eq!(refutation(&drawing(&[(0, 1), (1, 2), (2, 1), (2, 9)])), (vec![0, 1, 2, 1], 1));
}

#[test]
fn cycle_with_fair_exit_holds() {
    assert_holds(&drawing_of_classes(&[(0, 1, Some(0)), (1, 0, Some(0)), (0, 9, Some(1)), (1, 9, Some(1))]));
}

#[test]
fn cycle_with_exit_that_nobody_owes_violates() {
    let drawing = drawing_of_classes(&[(0, 1, Some(0)), (1, 0, Some(0)), (0, 9, None), (1, 9, None)]);
    assert_eq!(refutation(&drawing), (vec![0, 1, 0], 0));
}

#[test]
fn exit_that_is_now_and_then_disabled_violates() {
    // Weak fairness forces only actions that stay enabled forever.
    let drawing = drawing_of_classes(&[(0, 1, Some(0)), (1, 0, Some(0)), (1, 9, Some(1))]);
    assert_eq!(refutation(&drawing), (vec![0, 1, 0], 0));
}

#[test]
fn two_classes_each_disabled_somewhere_violate() {
    // The class 1 exit is enabled in node 0 and the class 2 exit in node 1, so neither stays enabled.
    let edges = [(0, 1, Some(0)), (1, 0, Some(0)), (0, 9, Some(1)), (1, 9, Some(2))];
    assert_eq!(refutation(&drawing_of_classes(&edges)), (vec![0, 1, 0], 0));
}

#[test]
fn cycle_goes_out_of_its_way_to_where_a_class_is_disabled() {
    // A cycle of just 0 and 1 is unfair to class 1, which is disabled only in node 3, two steps away.
    let drawing = classes(&[(0, 1), (1, 0), (1, 2), (2, 3), (3, 0)], &[(0, 9), (1, 9), (2, 9)]);
    assert_eq!(refutation(&drawing), (vec![0, 1, 2, 3, 0], 0));
}

#[test]
fn cycle_takes_an_edge_of_each_class_that_is_always_enabled() {
    let edges = [
        (0, 1, Some(0)),
        (1, 0, Some(0)),
        (0, 2, Some(1)),
        (1, 2, Some(1)),
        (2, 0, Some(0)),
        (2, 3, Some(1)),
        (3, 2, Some(1)),
        (3, 0, Some(0)),
    ];
    let (nodes, loop_to) = refutation(&drawing_of_classes(&edges));
    assert_eq!((nodes, loop_to), (vec![0, 1, 2, 0], 0));
}

#[test]
fn terminal_state_without_goal_violates() {
    assert_eq!(refutation(&drawing(&[(0, 1), (0, 9)])), (vec![0, 1], 1));
}

#[test]
fn state_that_only_faults_leave_violates() {
    // Faults never have to happen, so the behaviour may stay in node 1 forever.
    let drawing = drawing_of_classes(&[(0, 1, Some(0)), (1, 9, None)]);
    assert_eq!(refutation(&drawing), (vec![0, 1], 1));
}

#[test]
fn step_to_the_same_state_is_no_step() {
    // The self-loop of class 0 neither satisfies class 0 nor keeps the state from being terminal.
    assert_holds(&drawing(&[(0, 0), (0, 9)]));
    assert_eq!(refutation(&drawing(&[(0, 0)])), (vec![0], 0));
}

#[test]
fn terminal_goal_holds() {
    assert_holds(&drawing(&[(0, 1), (1, 9)]));
}

#[test]
fn debt_before_a_payment_is_the_only_one_that_counts() {
    // Nothing is pending in the cycle of 2 and 3, because the goal was reached after node 0.
    assert_holds(&drawing(&[(0, 9), (9, 2), (2, 3), (3, 2)]));
}

#[test]
fn debt_after_a_payment_counts() {
    let drawing = Drawing { owes: vec![2], ..drawing(&[(0, 9), (9, 2), (2, 3), (3, 2)]) };
    assert_eq!(refutation(&drawing), (vec![0, 9, 2, 3, 2], 2));
}

#[test]
fn state_that_owes_and_pays_at_once_owes_nothing() {
    let drawing = Drawing { pays: vec![0], ..drawing(&[(0, 1)]) };
    assert_holds(&drawing);
}

#[test]
fn unreachable_debt_holds() {
    let drawing = Drawing { owes: vec![5], ..drawing(&[(0, 1), (5, 6)]) };
    assert_holds(&drawing);
}

#[test]
fn component_inside_an_unfair_one_does_not_violate() {
    // Two cycles join at node 1. Class 1 exits from every state, so no part of them can repeat forever.
    assert_holds(&classes(&[(0, 1), (1, 0), (1, 2), (2, 1)], &[(0, 9), (1, 9), (2, 9)]));
}

#[test]
fn nearest_of_several_components_is_shown() {
    let drawing = drawing(&[(0, 1), (1, 2), (2, 3), (3, 2), (1, 4), (4, 5), (0, 6), (6, 7), (7, 6)]);
    assert_eq!(refutation(&drawing), (vec![0, 6, 7, 6], 1));
}

#[test]
fn debt_incurred_late_may_be_nearer() {
    // The shortest path goes from 0 to the cycle at 3 through premise node 2. The path through premise node 1
    // is longer.
    let drawing =
        Drawing { owes: vec![1, 2], ..drawing(&[(0, 1), (1, 4), (4, 5), (5, 9), (0, 2), (2, 3), (5, 3)]) };
    assert_eq!(refutation(&drawing), (vec![0, 2, 3], 2));
}

#[test]
fn joined_paths_stateright_is_wrong_and_we_are_right() {
    // Both paths meet at node 3, and only the one through 9 reaches the goal first. Stateright visits node 3
    // once. If it gets there through 9, it misses that the other path never reached the goal.
    let drawing = Drawing { owes: vec![0], ..drawing(&[(0, 9), (0, 1), (9, 3), (1, 3)]) };
    let theirs = drawing.clone().checker().spawn_bfs().join();
    assert!(theirs.discovery("stateright-eventually").is_none(), "Stateright has learned better");
    assert_eq!(refutation(&drawing), (vec![0, 1, 3], 2));
}

#[test]
fn cycle_stateright_is_wrong_and_we_are_right() {
    let drawing = drawing(&[(0, 1), (1, 0)]);
    let theirs = drawing.clone().checker().spawn_bfs().join();
    assert!(theirs.discovery("stateright-eventually").is_none(), "Stateright has learned better");
    assert_eq!(refutation(&drawing), (vec![0, 1, 0], 0));
}

#[test]
fn step_beyond_the_boundary_is_owed_all_the_same() {
    // The exit crosses the boundary. The behaviour cannot stay, and what it does outside is unknown.
    let inside = Drawing { boundary: Some(2), ..drawing(&[(0, 1), (1, 5)]) };
    assert_holds(&inside);
}

#[test]
fn counts_are_those_of_the_search() {
    let drawing = drawing(&[(0, 1), (0, 0), (0, 2), (1, 3), (2, 3), (3, 9)]);
    let outcome = check(&drawing);
    let safety = crate::search(&drawing, &Options { stop: crate::Stop::Exhausted, ..Options::default() });
    assert_eq!(
        (outcome.generated, outcome.unique, outcome.depth, outcome.terminal, &outcome.actions),
        (safety.generated, safety.unique, safety.depth, safety.terminal, &safety.actions)
    );
    assert_eq!((outcome.generated, outcome.unique, outcome.depth, outcome.terminal), (7, 5, 4, 1));
}

#[test]
fn limits_make_it_incomplete() {
    let drawing = drawing(&[(0, 1), (1, 9)]);
    let outcome = liveness(&drawing, &Options { memory_bytes_max: Some(1), ..Options::default() });
    assert_eq!(outcome.verdict, Verdict::Incomplete);
    assert_eq!(verdict(&outcome, "pays"), PropertyVerdict::Unknown);
    let outcome =
        liveness(&drawing, &Options { time_max: Some(std::time::Duration::ZERO), ..Options::default() });
    assert_eq!(outcome.verdict, Verdict::Incomplete);
}
