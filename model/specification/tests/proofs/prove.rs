//! `cargo spec prove`. These tests need z3 on the PATH.

use std::process::ExitCode;

use clap::Parser;
use highwater_specification::proof::{Options, PROOFS, parse};

/// A lock that is handed on by message.
const LOCK: &str = "
sort node
variables M, N: node
fixed first: node
state holds(N) = N = first
message grant(N)
ghost has_held(N)
action send(n: node, m: node) { require holds(n)  holds(n) := false  grant(m) := true }
action receive(n: node) { require grant(n)  grant(N) := false  holds(n) := true }
theorem one-holder: holds(M) and holds(N) -> M = N
invariant one-lock: holds(N) -> not grant(M) and (holds(M) -> M = N)
";

#[track_caller]
fn assert_ends(arguments: &[&str], code: u8, text: &str) {
    let (report, found) = Options::try_parse_from([&["prove"], arguments].concat()).unwrap().run();
    assert!(found == ExitCode::from(code) && report.contains(text), "{arguments:?}: {found:?}: {report}");
}

/// Writes [`LOCK`] and one more line to a file, and returns its path.
fn lock_with(name: &str, line: &str) -> String {
    let path = format!("{}/{name}.proof", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&path, format!("{LOCK}{line}")).unwrap();
    path
}

#[test]
fn kraft_fails_without_the_epoch_gate() {
    assert_ends(&["kraft", "--without", "commit-gate"], 1, "NOT PROVED: it is false that commit keeps");
}

#[test]
fn isr_fails_without_the_maximal_isr() {
    assert_ends(&["isr", "--without", "maximal-isr"], 1, "NOT PROVED: it is false that commit keeps");
}

#[test]
fn zookeeper_fails_without_its_fences() {
    assert_ends(&["--without", "tree-fence"], 1, "zookeeper: NOT PROVED: it is false that write keeps");
    assert_ends(&["--without", "fence"], 1, "zookeeper-recipe: NOT PROVED: it is false that write keeps");
}

#[test]
#[ignore = "slow, so only with --full: .ci/specifications"]
fn full_each_proof_fails_without_any_of_its_rules() {
    for (name, text) in PROOFS {
        for rule in parse(text, None).unwrap().rules {
            assert_ends(&[name, "--without", &rule], 1, "NOT PROVED");
        }
    }
}

#[test]
fn each_part_of_the_induction_is_checked() {
    assert_ends(&[&lock_with("induction", "")], 0, "proved in 6 queries: one-holder");
    for (line, claim) in [
        ("axiom a: N != first", "the axioms are consistent"),
        ("invariant i: not holds(N)", "the initial state has i"),
        ("theorem t: holds(first)", "the invariants imply t"),
        ("invariant i: holds(N) -> N = first", "receive keeps i"),
        ("invariant i: exists N. holds(N) or grant(N)", "losing messages keeps i"),
        ("action a(n: node) { assert lemma: holds(n) }", "a has lemma"),
        ("action a(n: node) { holds(n) := true  require holds(n) }", "a keeps one-lock"),
        ("procedure p(m: node) { grant(m) := true } action a(n: node) { p(n) }", "a keeps one-lock"),
    ] {
        assert_ends(&[&lock_with("induction", line)], 1, &format!("it is false that {claim}\n"));
    }
}

#[test]
fn a_query_without_an_answer_is_no_pass() {
    // These axioms have only infinite models, which z3 does not find.
    let endless = "sort time ordered  variables T, U: time  axiom endless: exists U. T < U";
    assert_ends(&[&lock_with("unknown", endless), "--timeout", "1s"], 3, "raise --timeout");
}

#[test]
fn a_missing_or_broken_solver_is_no_pass() {
    assert_ends(&["--z3", "no-such-solver"], 2, "pip install z3-solver");
    for program in ["true", "false", "echo"] {
        assert_ends(&["--z3", program], 2, "error: ");
    }
}

#[test]
fn unknown_names_get_the_known_ones() {
    assert_ends(&["raft"], 2, "the proofs are kraft, isr");
    assert_ends(&["kraft", "--without", "fence"], 2, "commit-gate");
}

#[test]
fn mistakes_in_a_file_are_reported_by_line() {
    for (line, error) in [
        ("action a { require has_held(first) }", "an action may read a ghost only to assign a ghost"),
        ("action a { holds(N) := has_held(N) }", "an action may read a ghost only to assign a ghost"),
        ("action a { holds(N) := grant(M) }", "`M` needs a quantifier"),
        ("action a(n: node) { first := n }", "only a state, a message or a ghost can be assigned"),
        ("procedure p(n: node) { } action a { p(first) }", "the arguments of a procedure must be parameters"),
        ("axiom a: holds(first)", "an axiom or an initial value may read only what is fixed"),
        ("invariant i: holds(true)", "expected the sort node, found bool"),
        ("invariant i: holds", "`holds` has 0 arguments, and needs 1"),
        ("invariant i: M < N", "`<` needs an ordered sort"),
        ("invariant i: held(N)", "`held` is not declared"),
        ("state holds", "`holds` is declared twice"),
        ("action a {", "the file ends within a declaration"),
    ] {
        assert_eq!(parse(&format!("{LOCK}{line}"), None).unwrap_err(), format!("line 12: {error}"));
    }
    assert_eq!(parse("", None).unwrap_err(), "there is no theorem");
}
