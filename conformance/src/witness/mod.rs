//! Witnesses of the cases about partitions and ensembles: a walk of the model `isr`, or `zab`, along which happens what the case tells of.
//!
//! A case that no behaviour of the model resembles tests nothing that the model speaks of. Cases about quorums have their witness in being played on the
//! target `model`. Brokers do not let themselves be driven message by message, nor does `isr` have what surrounds a partition: sessions, a controllers' quorum,
//! clients. So a case about a partition is not played on `isr` but *looked for*: what it does and sees is a list of moments (`partition.rs`), and the search asks
//! for a walk of the model, from its first state, on which they come true one after another.
//!
//! Nor are a tree, its clients and their sessions in `zab`: of a case about servers of a coordination service, too, a walk is looked for (`ensemble.rs`). Cases about
//! candidates are played on the model `zk-election`.
//!
//! # What a moment is
//! Of partitions:
//!
//! | in the case | on the model |
//! |---|---|
//! | `kill`, `stop`, `crash`, `wipe` | the replica is down; only of a crash may its log be shorter then |
//! | `start` | it is up again |
//! | `produce` | the leader (or the node that is named) appends the record; by `acks=all` it is acknowledged, by its fate it is not |
//! | `elect` | the preferred replica leads, or somebody does |
//! | `expect … leader`, `isr`, `elr` | so the controller has it |
//! | `expect … high-watermark`, `log-end`, `reads` | so the node has it that is named, or the leader |
//! | `expect held` | such a message is under way |
//!
//! Between two moments the model does what it likes of what nobody orders: it fetches, learns, fences, shrinks and expands. What somebody has to do, it does
//! only where the case does it: nobody stops, starts or produces of itself, and a broker that is up is fenced, or lags, only once the case has troubled it.
//!
//! # What it is worth
//! It shows that the story of a case can happen. It does not show that it must: that is what playing it on a target is for. What a case says of time
//! (`for 4s`), of requests made up (`ask`) and of other topics than its first is passed over. Where the model has no words for a case it has no witness, with the reason in
//! `conformance/unwitnessed.txt`.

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

use crate::scenario::{About, Deed, Scenario, Step};

/// The cases that have no witness though they are told of [by one](is_told_of), each with the reason: `CASE-ID reason` a line.
pub const UNWITNESSED: &str = include_str!("../../unwitnessed.txt");

/// Why each case of [`UNWITNESSED`] has no witness, by its id.
///
/// # Panics
/// If a line of the file is no id and reason; a test reads it.
pub fn unwitnessed() -> BTreeMap<&'static str, &'static str> {
    let lines = UNWITNESSED.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    lines.map(|line| line.split_once(' ').expect("an id and a reason")).collect()
}

/// A walk of a model on which a case happens.
pub struct Witness {
    way: Way,
    /// How many moments it goes through.
    pub moments: usize,
    /// How many states were looked at to find it.
    pub states: usize,
}

enum Way {
    Partition(Isr, Walk<Isr>),
    Ensemble(Zab, Walk<Zab>),
}

impl Witness {
    /// How many actions the walk has.
    pub fn actions(&self) -> usize {
        match &self.way {
            Way::Partition(_, walk) => walk.steps.len(),
            Way::Ensemble(_, walk) => walk.steps.len(),
        }
    }

    /// The walk, for people, as that of the case of this id.
    pub fn story(&self, id: &str, scenario: &Scenario) -> Story {
        match &self.way {
            Way::Partition(model, walk) => story(model, walk, id, scenario),
            Way::Ensemble(model, walk) => story(model, walk, id, scenario),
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

/// Whether a witness tells of such a case: one about a cluster, or about servers of an ensemble. All others are played on the target `model`.
pub fn is_told_of(scenario: &Scenario) -> bool {
    let is_of_candidates = |step: &Step| matches!(step, Step::Client(Deed::Offer { .. }));
    match scenario.about() {
        About::Quorum => false,
        About::Cluster => true,
        About::Ensemble => !scenario.steps.iter().any(|line| is_of_candidates(&line.step)),
    }
}

/// A walk of `isr`, or of `zab`, on which the scenario happens.
///
/// # Errors
/// What the model has no words for; or at which step no walk was found that gets further.
pub fn of(scenario: &Scenario) -> Result<Witness, String> {
    if let Some(key) = scenario.config.keys().find(|key| key.starts_with("client.")) {
        return Err(format!("{key}: the models have no client settings"));
    }
    if scenario.is_of_cluster() {
        let plan = partition::plan(scenario)?;
        return found(Isr::new(plan.bounds, plan.rules), &plan.stages, Way::Partition);
    }
    let plan = ensemble::plan(scenario)?;
    found(Zab::new(plan.bounds, Default::default()), &plan.stages, Way::Ensemble)
}

fn found<M, S>(model: M, stages: &[S], way: fn(M, Walk<M>) -> Way) -> Result<Witness, String>
where
    M: Model<State: Copy + Eq + Hash, Action: Copy>,
    S: search::Stage<M>,
{
    let found = search::search(&model, stages)?;
    let moments = stages.iter().filter(|stage| stage.is_told()).count();
    Ok(Witness { way: way(model, found.walk), moments, states: found.states })
}
