//! Writes a run of a model in the scenario language of `specs/scenarios.md`, to try it on another system.
//!
//! Use [`Execution::scenario`](crate::family::Execution::scenario). What is public here serves the conformance suite and
//! its generator, and may change in any release.

pub mod isr;
pub mod kraft;
pub mod kraft_voters;
pub(crate) mod raft;
pub(crate) mod raft_members;
pub mod zab;
pub mod zk_controller;
pub(crate) mod zk_election;

use crate::check::{Spec, Walk};
use crate::family::Family;
pub use crate::family::replay::follow;
use crate::trace::explain::Explanation;
use crate::trace::{Story, words};

/// Why a run from `--from` has no scenario.
pub const NOT_INITIAL: &str = "it starts from a given state; omit --from";

/// One step of a model.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Transition<S, A> {
    pub before: S,
    pub action: A,
    pub after: S,
}

impl<S, A> Transition<S, A> {
    pub fn new(before: S, action: A, after: S) -> Self {
        Self { before, action, after }
    }
}

/// The steps of a walk, each with the state before it.
pub fn transitions<M: Spec>(walk: &Walk<M>) -> Vec<Transition<M::State, M::Action>> {
    let (mut before, mut all) = (walk.start, Vec::new());
    for &(action, after) in &walk.steps {
        all.push(Transition { before, action, after });
        before = after;
    }
    all
}

/// A run from a model's initial state.
pub(crate) struct Run<'a, F: Family> {
    pub(crate) model: &'a F,
    pub(crate) rules: F::Rules,
    pub(crate) walk: &'a [Transition<F::State, F::Action>],
    pub(crate) story: &'a Story,
}

/// The lines of the head that describe the system, and then the steps; or why there are none.
pub(crate) type Script = Result<Vec<String>, String>;

/// The summary of an explanation, as comments.
pub fn comments(explanation: &Explanation) -> String {
    let lines: Vec<String> =
        explanation.summary.iter().map(|sentence| format!("# {}\n", words::clean(sentence))).collect();
    if lines.is_empty() {
        String::new()
    } else {
        format!("# What happens in the model, by its own steps and names:\n{}", lines.concat())
    }
}

/// The whole scenario.
pub fn text(story: &Story, explanation: &Explanation, script: &[String]) -> String {
    let title = match words::ending(story) {
        words::Ending::Violation => format!("Counterexample of {} to {}", words::subject(story), story.claim),
        words::Ending::Witness => format!("A run of {}", words::subject(story)),
    };
    let head = [
        ("title", title.as_str()),
        ("clauses", &story.clause),
        ("source", &story.command),
        ("judge", "invariants"),
    ];
    let head =
        head.map(
            |(key, value)| {
                if value.is_empty() { String::new() } else { format!("{key}: {}\n", words::clean(value)) }
            },
        );
    format!("{}{}{}\n", comments(explanation), head.concat(), script.join("\n"))
}

/// The name of the node with this index.
fn name(node: impl Into<usize>) -> String {
    format!("n{}", node.into() + 1)
}

fn names(nodes: impl IntoIterator<Item = u8>) -> String {
    nodes.into_iter().map(name).collect::<Vec<_>>().join(" ")
}

/// `kill n1`.
fn at(verb: &str, node: impl Into<usize>) -> String {
    format!("{verb} {}", name(node))
}

/// `deliver vote n1 -> n2`, for the words `deliver vote`.
fn between<N: Into<usize>>(words: &str, from: N, to: N) -> String {
    format!("{words} {} -> {}", name(from), name(to))
}

/// A head, and its steps after an empty line.
fn script(head: &str, steps: Vec<String>) -> Script {
    if steps.is_empty() {
        return Err("it has no step that a scenario can cause".to_owned());
    }
    Ok([vec![format!("{head}\n")], steps].concat())
}
