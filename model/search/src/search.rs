//! The safety search.

use bytemuck::Pod;

use super::checkpoint::Checkpoints;
use super::exchange::{Codec, Exchange};
use super::findings::{Findings, Property};
use super::levels::{Levels, Tested};
use super::limits::{Limits, Reporter};
use super::options::Options;
use super::outcome::{Fired, Outcome, PropertyOutcome, sum};
use super::parameters::SearchParameters;
use super::passes::{self, Decided, Pass};
use super::peers::Peers;
use super::rebuild::rebuild;
use super::spec::{PropertyKind, Spec};
use super::sweep::Sweep;
use super::worker::Test;

/// The name and kind of the built-in property: every state has a successor or is a valid final state.
pub const DEADLOCK: &str = "deadlock";

/// Visits every reachable state and decides the `Always` and `Sometimes` properties, and deadlock.
///
/// The search does not record how states were reached. If a path is needed, it runs a second time, as deep as
/// the path is long, and records that. If there is not enough memory or time for the second pass, the verdict
/// stands without a path.
pub fn search<M: Spec>(model: &M, options: &Options<'_>) -> Outcome<M> {
    run(model, options, None, Exchange::alone(), None).expect("only a checkpoint can be refused")
}

/// A search's environment, in addition to its [`Options`].
pub struct Setting<'a, 'p> {
    /// Identifies the search; a checkpoint must match it. The processes have already compared theirs.
    pub charter: &'a SearchParameters,
    /// The processes that share the search. Each of them calls [`search_in`], and gets the same outcome.
    pub peers: Option<&'p mut dyn Peers>,
    /// Where checkpoints go.
    pub checkpoints: Option<Checkpoints<'a>>,
}

/// [`search`] over several processes, with checkpoints, or both. The result is the same.
///
/// # Errors
///
/// If there is no valid checkpoint to resume, or an existing one is in the way. Nothing was searched, and
/// every process gets the message.
pub fn search_in<M: Spec<State: Pod>>(
    model: &M,
    options: &Options<'_>,
    setting: Setting<'_, '_>,
) -> Result<Outcome<M>, String> {
    let Setting { charter: parameters, peers, checkpoints } = setting;
    let exchange = peers.map_or_else(Exchange::alone, Exchange::among);
    run(model, options, Some(Codec::POD), exchange, checkpoints.map(|checkpoints| (checkpoints, parameters)))
}

/// The part of a search that depends on the model's type: its tests, its sweeps and its paths.
fn run<M: Spec>(
    model: &M,
    options: &Options<'_>,
    codec: Option<Codec<M::State>>,
    exchange: Exchange<'_>,
    checkpoints: Option<(Checkpoints<'_>, &SearchParameters)>,
) -> Result<Outcome<M>, String> {
    let limits = Limits::start(options);
    let (mut properties, mut tests) = (Vec::new(), Vec::new());
    for property in model.claims() {
        let (predicate, wanted) = match property.kind {
            PropertyKind::Always(predicate) => (predicate, false),
            PropertyKind::Sometimes(predicate) => (predicate, true),
            PropertyKind::LeadsTo { .. } => continue,
        };
        properties.push(Property {
            name: property.name,
            clause: property.clause,
            kind: property.kind.name(),
            is_witness: wanted,
        });
        tests.push(Test { predicate, wanted });
    }
    let start = |pass, exchange: &mut Exchange<'_>| -> Box<dyn Levels + '_> {
        let links = pass == Pass::Paths;
        let reporter = if links { Reporter::silent() } else { limits.reporter() };
        Box::new(Tested {
            sweep: Sweep::new(model, options, limits, reporter, codec, links, exchange),
            tests: &tests,
        })
    };
    let abstracts = options.symmetry
        && options.observer.is_some_and(|observer| observer.abstracts() && observer.represented().is_none())
        && model.abstraction().is_some();
    let result = passes::run(options, abstracts, &start, Findings::new(properties), exchange, checkpoints)?;
    let outcome = |Decided { property: Property { name, clause, kind, .. }, verdict, chain }| {
        let walk = chain.and_then(|chain| rebuild(model, options.symmetry, &chain));
        PropertyOutcome { name, clause, kind, verdict, walk }
    };
    let outcomes: Vec<_> = result.properties.into_iter().map(outcome).collect();
    let unique = result.totals.unique;
    Ok(Outcome {
        verdict: sum(&outcomes, result.cut),
        cut: result.cut,
        checkpoint: result.checkpoint,
        generated: result.totals.generated,
        unique,
        depth: result.depth,
        terminal: result.totals.terminal,
        elapsed: limits.elapsed(),
        memory_bytes_peak: result.totals.memory_bytes_peak,
        collision_probability: unique as f64 * unique.saturating_sub(1) as f64 / 2f64.powi(65),
        claims: outcomes,
        actions: Fired::list(model, &result.totals.fired),
    })
}
