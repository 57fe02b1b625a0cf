//! The kill matrix of the models. Every flaw must violate its declared properties in the declared number of
//! steps, and preserve the ones it declares kept. Every control must violate nothing.

use highwater_protocols::compiled::Compiled;
use serde::Serialize;

use super::entry::{SearchKind, all_properties, run_search};
use super::request::{Request, Switch, Usage, resolve};
use super::{Break, Family};
use crate::check::{Options, Outcome, PropertyVerdict, Stop, Verdict};

/// The result for one flaw.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FlawReport {
    /// The flaw's id.
    pub id: String,
    /// The model's name.
    pub model: String,
    /// Whether the results match the flaw's declaration.
    pub killed: bool,
    /// Each property that it should violate.
    pub breaks: Vec<Broken>,
    /// Each property that should still hold.
    pub keeps: Vec<Kept>,
    /// Distinct states that the searches visited.
    pub unique: u64,
    /// Whether a search was cut short, in which case nothing is proven.
    pub incomplete: bool,
}

/// A property that should be violated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Broken {
    /// The property.
    pub claim: String,
    /// The verdict.
    pub verdict: PropertyVerdict,
    /// The number of steps that the flaw declares.
    pub steps_expected: usize,
    /// The number of steps found.
    pub steps: Option<usize>,
}

/// A property that should hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Kept {
    /// The property.
    pub claim: String,
    /// The verdict.
    pub verdict: PropertyVerdict,
}

/// The result for one control.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ControlReport {
    /// The control's name.
    pub name: String,
    /// The model's name.
    pub model: String,
    /// Whether the search was complete and nothing was violated.
    pub green: bool,
    /// The violated properties.
    pub violated: Vec<String>,
    /// Distinct states.
    pub unique: u64,
    /// Whether the search was cut short.
    pub incomplete: bool,
}

pub(super) fn check_flaw<F: Compiled>(id: &str, options: &Options<'_>) -> Result<FlawReport, Usage> {
    let resolved = resolve::<F>(&Request { switch: Switch::Flaw(id.to_owned()), ..Request::default() })?;
    let flaw = resolved.flaw.expect("a request for a flaw resolves to it");
    let live = liveness_properties::<F>();
    let mut report = FlawReport {
        id: flaw.id.to_owned(),
        model: F::NAME.to_owned(),
        killed: false,
        breaks: Vec::new(),
        keeps: Vec::new(),
        unique: 0,
        incomplete: false,
    };
    for kind in [SearchKind::Safety, SearchKind::Liveness] {
        let here = |property: &str| live.contains(&property) == (kind == SearchKind::Liveness);
        let breaks: Vec<&Break> = flaw.breaks.iter().filter(|broken| here(broken.claim)).collect();
        let keeps: Vec<&'static str> = flaw.keeps.iter().copied().filter(|property| here(property)).collect();
        if breaks.is_empty() && keeps.is_empty() {
            continue;
        }
        let bounds = if kind == SearchKind::Safety { resolved.safety } else { resolved.liveness };
        let goals: Vec<&'static str> = breaks.iter().map(|broken| broken.claim).collect();
        let mut options = *options;
        // Proving that a property holds takes a full search. Reaching a violation is enough for the others.
        options.stop = if keeps.is_empty() { Stop::Decided(&goals) } else { Stop::Exhausted };
        let outcome = run_search(&F::new(bounds, resolved.rules), kind, &options);
        report.unique += outcome.unique;
        report.incomplete |= outcome.cut.is_some();
        report.breaks.extend(breaks.iter().map(|broken| broken_of(broken, &outcome)));
        report.keeps.extend(keeps.iter().map(|property| kept_of(property, &outcome)));
    }
    report.killed = !report.breaks.is_empty()
        && report.breaks.iter().all(|broken| {
            broken.verdict == PropertyVerdict::Violated && broken.steps == Some(broken.steps_expected)
        })
        && report.keeps.iter().all(|kept| kept.verdict == PropertyVerdict::Holds);
    Ok(report)
}

pub(super) fn liveness_properties<F: Family>() -> Vec<&'static str> {
    all_properties::<F>()
        .iter()
        .filter(|property| property.kind.is_live())
        .map(|property| property.name)
        .collect()
}

fn broken_of<F: Family>(broken: &Break, outcome: &Outcome<F>) -> Broken {
    let found = outcome.claims.iter().find(|property| property.name == broken.claim);
    Broken {
        claim: broken.claim.to_owned(),
        verdict: found.map_or(PropertyVerdict::Unknown, |property| property.verdict),
        steps_expected: broken.steps,
        steps: found.and_then(|property| property.walk.as_ref()).map(|walk| walk.steps.len()),
    }
}

fn kept_of<F: Family>(property: &'static str, outcome: &Outcome<F>) -> Kept {
    let found = outcome.claims.iter().find(|known| known.name == property);
    Kept {
        claim: property.to_owned(),
        verdict: found.map_or(PropertyVerdict::Unknown, |known| known.verdict),
    }
}

pub(super) fn check_control<F: Compiled>(name: &str, options: &Options<'_>) -> Result<ControlReport, Usage> {
    let resolved = resolve::<F>(&Request { switch: Switch::Control(name.to_owned()), ..Request::default() })?;
    let mut options = *options;
    options.stop = Stop::Exhausted;
    let outcome = run_search(&F::new(resolved.safety, resolved.rules), SearchKind::Safety, &options);
    // A control shrinks the reachable states, and a witness that it makes unreachable is not a safety
    // violation.
    let violated: Vec<String> = outcome
        .claims
        .iter()
        .filter(|property| property.verdict == PropertyVerdict::Violated && property.kind != "sometimes")
        .map(|property| property.name.to_owned())
        .collect();
    Ok(ControlReport {
        name: name.to_owned(),
        model: F::NAME.to_owned(),
        green: violated.is_empty() && outcome.cut.is_none() && outcome.verdict != Verdict::Incomplete,
        violated,
        unique: outcome.unique,
        incomplete: outcome.cut.is_some(),
    })
}
