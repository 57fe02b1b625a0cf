//! Exhaustive search behind [`stateright::Model`], for models that implement [`Spec`]. The crate
//! `highwater-stateright` checks any other Stateright model, with the same visited set, limits and search for
//! fair cycles.
//!
//! There are two searches. [`search()`] visits every reachable state, level by level, and decides the
//! `Always` and `Sometimes` properties. [`liveness()`] keeps the whole graph and decides the `LeadsTo`
//! properties by looking for fair cycles that avoid the goal.
//!
//! **Guarantees**, each a clause of `specs/checker.md`:
//! - Counts, depth, verdicts and counterexamples are the same with any number of threads (`check/search/1`).
//! - A counterexample is a shortest one, and a real path of the model, even under symmetry (`check/search/2`,
//!   `check/symmetry/1`).
//! - Either every state is visited, or the verdict is [`Verdict::Incomplete`], which is never a pass.
//!   Undecided properties are then [`PropertyVerdict::Unknown`] (`check/search/3`, `check/search/4`).
//! - An unreachable witness is a violation (`check/vacuity/1`). So is a state without successors, unless it
//!   is a valid final state (`check/deadlock/1`).
//! - States are identified by 64-bit fingerprints, and the probability of a collision is reported
//!   (`check/collision/1`). The liveness search compares whole states.
//! - Memory and time limits hold with any number of threads (`check/limit/1`, `check/limit/2`).
//! - A search gives the same result when it is split over processes, resumed from a checkpoint or spilled to
//!   disk (`check/share/1`, `check/checkpoint/1`, `check/spill/1`).
//! - A `LeadsTo` property fails if and only if some fair behaviour meets its premise and then never reaches
//!   its goal (`check/liveness/1` to `check/liveness/4`).
//!
//! # How the search works
//!
//! The *visited set* is a table that holds only fingerprints: 8 bytes per slot, with about two thirds of the
//! slots in use (`table.rs`). Threads expand each level in rounds and share the table without locks; it grows
//! only between rounds (`sweep.rs`). The *frontier* holds the states of the current and the next level, in
//! chunks that are reused as they empty (`frontier.rs`). A 64-byte state costs 12 to 16 bytes at the peak,
//! because only a small share of the states is in the frontier at once.
//!
//! States have no parent pointers. To get the path to a violation, the search runs a second time, only as
//! deep as the path is long, and records for each state the smallest fingerprint among its predecessors in
//! the previous level. That chain of fingerprints selects the successor at each step from an initial state
//! (`rebuild.rs`). The smallest fingerprint also decides which of a level's violations is shown. So nothing
//! in a report depends on thread scheduling.
//!
//! Properties are tested when a state is found, not when it is expanded. The violating level is therefore
//! never expanded, which at typical branching factors saves most of the work.
//!
//! A model with an [abstraction](Spec::abstraction) is searched in up to three stages (`stage.rs`). Abstract
//! states only ever show that invariants hold. Witnesses and violations come from the model's own states.
//!
//! When memory runs out, the visited set and the frontier can *spill* to files that are only read and written
//! sequentially ([`Observer::spill_directory`], `spill.rs`).
//!
//! *Several processes* partition the states by fingerprint. Each inserts, tests and expands the states that
//! it owns, and sends the rest to their owners ([`Peers`], `exchange.rs`). Within a process the search is
//! unchanged, with all threads on one table. Processes finish each level together and sum their results, so
//! all reach the same outcome. Between levels a search can be written to disk (`checkpoint/`), and resumed in
//! any number of processes.
//!
//! The *liveness* search keeps the whole graph (`graph.rs`): every state, and every step that changes it,
//! with its fairness class. A property `from ~> to` is refuted by a reachable, fair, strongly connected
//! component of states in which `to` is still pending. A single state that fairness never forces a behaviour
//! to leave counts as one (`lasso.rs`).
//!
//! # Why not Stateright's own search
//!
//! We use its [`Model`](stateright::Model) trait, its Explorer and, in tests, its counts. We do not use its
//! search, for these reasons (measured with 0.31.0):
//! - `spawn_bfs` on several threads is not breadth-first. Threads run ahead, so counterexamples are neither
//!   shortest nor reproducible. With a depth limit, counts vary too.
//! - `eventually` misses violations on cycles and on paths that join, as its documentation says. This crate's
//!   tests show both cases.
//! - Its breadth-first search ignores symmetry, a single thread ignores the time limit, a run that was cut
//!   short passes `assert_properties`, and there is no memory limit.
//! - Each queued state carries its path, and each visited state its parent's fingerprint. On the 737,794
//!   states of Kip320 it took 0.7 CPU seconds and 78 bytes per state, against 0.2 and 17 here, and on two
//!   threads it reported a depth of 28 instead of 26 (`benches/search.rs`). On graphs with long paths, such
//!   as the eight puzzle's, its depth-first search takes time quadratic in their length.
//!
//! # Limitations
//!
//! - No liveness under symmetry (a cycle of representatives need not be a cycle of states), no strong
//!   fairness, and no liveness for a graph that does not fit in memory.
//! - No partial-order reduction beyond what each model builds in. `highwater-stateright` has one for other
//!   models.
//! - No liveness in several processes, or from a checkpoint.
//! - The counts of a search that was cut short depend on timing.
//! - If two states share a fingerprint, a complete search may miss states; the probability is reported. A
//!   path always consists of real steps. If a collision breaks its chain, the violation is reported without a
//!   path.

mod checkpoint;
mod edges;
mod exchange;
mod findings;
mod fingerprint;
mod frontier;
mod graph;
mod lasso;
mod levels;
mod limits;
mod liveness;
mod options;
mod outcome;
mod parameters;
mod passes;
mod peers;
mod rebuild;
mod search;
mod spec;
mod spill;
mod stage;
mod sweep;
mod table;
mod tape;
mod worker;

#[cfg(test)]
mod tests;

/// What `highwater-stateright` shares with this crate. Not a stable interface.
#[doc(hidden)]
pub mod parts {
    pub use crate::edges::{Edges, NOWHERE, UNFAIR};
    pub use crate::lasso::{BYTES_PER_STATE, Lasso, States, components, find};
    pub use crate::limits::{Limits, Reporter};
    pub use crate::table::{Insertion, SEGMENTS, Table};
}

#[cfg(not(target_arch = "wasm32"))]
use std::time::Instant;
// In a browser, the standard library has no clock.
#[cfg(target_arch = "wasm32")]
use web_time::Instant;

pub use checkpoint::{Checkpoints, Saved};
pub use fingerprint::fingerprint;
pub use liveness::liveness;
pub use options::{Observer, Options, Progress, Stop};
pub use outcome::{Cut, Fired, Outcome, PropertyOutcome, PropertyVerdict, Verdict, Walk};
pub use parameters::{SearchParameters, signature};
pub use peers::{Payload, Peers};
pub use search::{DEADLOCK, Setting, search, search_in};
pub use spec::{Abstraction, Predicate, PropertyKind, Spec, SpecProperty, stateright_properties};

// The former names.
#[doc(hidden)]
pub use {
    Payload as Parcel, SearchParameters as Charter,
    outcome::{PropertyOutcome as ClaimOutcome, PropertyVerdict as ClaimVerdict},
    spec::{PropertyKind as ClaimKind, SpecProperty as Claim},
};
