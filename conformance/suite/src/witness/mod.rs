//! Witnesses for the partition and ensemble cases: a trace of the model `isr` or `zab` in which the case's
//! events happen.
//!
//! A case that resembles no behaviour of the model tests nothing that the model describes. Quorum cases are
//! witnessed by playing them on the target `model`. But brokers cannot be driven message by message, and
//! `isr` lacks what surrounds a partition: sessions, a controller quorum and clients. So a partition case is
//! not played on `isr` but *searched for*. Its actions and observations become a list of moments
//! (`partition.rs`), and the search looks for a trace from the model's initial state in which they occur in
//! order.
//!
//! Likewise, `zab` has no tree, clients or sessions, so cases about coordination servers are also searched
//! for (`ensemble.rs`). Cases about candidates are played on the model `zk-election`.
//!
//! # Moments
//! For partitions:
//!
//! | in the case | on the model |
//! |---|---|
//! | `kill`, `stop`, `crash`, `wipe` | the replica is down. Only a crash may shorten its log |
//! | `start` | it is up again |
//! | `produce` | the leader (or the named node) appends the record. With `acks=all` it is acknowledged, unless the step expects otherwise |
//! | `elect` | the preferred replica leads, or some replica does |
//! | `expect … leader`, `isr`, `elr` | the controller's state matches |
//! | `expect … high-watermark`, `log-end`, `reads` | the state of the named node, or of the leader, matches |
//! | `expect held` | such a message is in flight |
//!
//! Between two moments the model may take any spontaneous action: fetch, learn, fence, shrink or expand.
//! Other actions happen only where the case performs them. Nothing stops, starts or produces by itself, and a
//! running broker is fenced or lags only once the case has disturbed it.
//!
//! # What a witness shows
//! It shows that a case's story can happen, not that it must. Playing the case on a target checks that.
//! Durations (`for 4s`), crafted requests (`ask`) and all topics but the first are ignored. A case that the
//! model cannot express has no witness, and the reason is in `conformance/unwitnessed.txt`.

mod ensemble;
mod partition;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::Hash;

use highwater_model::check::Walk;
use highwater_model::family::Family;
use highwater_model::isr::Isr;
use highwater_model::trace::{Heading, Story, Storyboard, tell};
use highwater_model::zab::Zab;
use stateright::Model;

use crate::scenario::{ClientAction, Scenario, ScenarioKind, Step};

/// The cases that [should have](needs_witness) a witness but do not, with one `CASE-ID reason` per line.
pub const UNWITNESSED: &str = include_str!("../../unwitnessed.txt");

/// The reason why each case in [`UNWITNESSED`] has no witness, by id.
///
/// # Panics
/// If a line of the file is not an id and a reason. A test checks this.
pub fn unwitnessed() -> BTreeMap<&'static str, &'static str> {
    let lines = UNWITNESSED.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    lines.map(|line| line.split_once(' ').expect("an id and a reason")).collect()
}

/// A trace of a model in which a case happens.
pub struct Witness {
    way: ModelPath,
    /// The number of moments it passes through.
    pub moments: usize,
    /// The number of states explored to find it.
    pub states: usize,
}

enum ModelPath {
    Partition(Isr, Walk<Isr>),
    Ensemble(Zab, Walk<Zab>),
}

impl Witness {
    /// The number of actions in the trace.
    pub fn actions(&self) -> usize {
        match &self.way {
            ModelPath::Partition(_, walk) => walk.steps.len(),
            ModelPath::Ensemble(_, walk) => walk.steps.len(),
        }
    }

    /// The trace as a human-readable story for the case `id`.
    pub fn story(&self, id: &str, scenario: &Scenario) -> Story {
        match &self.way {
            ModelPath::Partition(model, walk) => story(model, walk, id, scenario),
            ModelPath::Ensemble(model, walk) => story(model, walk, id, scenario),
        }
    }
}

fn story<M: Family + Storyboard>(model: &M, walk: &Walk<M>, id: &str, scenario: &Scenario) -> Story {
    let heading = Heading {
        model: M::NAME.to_owned(),
        switched: None,
        claim: id.to_owned(),
        kind: "sometimes".to_owned(),
        clause: scenario.clauses.join(" "),
        summary: scenario.title.clone(),
        command: format!("highwater conformance witness {id}"),
    };
    tell(model, walk, heading, |state| {
        serde_json::to_value(model.readable(state)).expect("a readable state is JSON")
    })
}

/// Whether a case should have a witness: it tests a cluster, or the servers of an ensemble. All others are
/// played on the target `model`.
pub fn needs_witness(scenario: &Scenario) -> bool {
    let is_of_candidates = |step: &Step| matches!(step, Step::Client(ClientAction::Offer { .. }));
    match scenario.about() {
        ScenarioKind::Quorum => false,
        ScenarioKind::Cluster => true,
        ScenarioKind::Ensemble => !scenario.steps.iter().any(|line| is_of_candidates(&line.step)),
    }
}

/// Finds a trace of `isr` or `zab` in which the scenario happens.
///
/// # Errors
/// What the model cannot express, or the step that no trace reaches.
pub fn of(scenario: &Scenario) -> Result<Witness, String> {
    if let Some(key) = scenario.config.keys().find(|key| key.starts_with("client.")) {
        return Err(format!("{key}: the models have no client settings"));
    }
    if scenario.is_of_cluster() {
        return found(partition::plan(scenario)?, ModelPath::Partition);
    }
    found(ensemble::plan(scenario)?, ModelPath::Ensemble)
}

fn found<M, S>(
    (model, stages): (M, search::Stages<S>),
    way: fn(M, Walk<M>) -> ModelPath,
) -> Result<Witness, String>
where
    M: Model<State: Copy + Eq + Hash, Action: Copy>,
    S: search::Goal<M>,
{
    let found = search::search(&model, &stages)?;
    Ok(Witness { way: way(model, found.walk), moments: stages.moments, states: found.states })
}

// The former name.
#[doc(hidden)]
pub use needs_witness as is_told_of;
