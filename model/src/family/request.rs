//! A user's request for a model, and how it resolves to a model, bounds and rules, or to an error.

use super::matrix::liveness_properties;
use super::{Bound, Family, Flaw, Granularity, Scale};

/// A request to run one model.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// The bounds to start from.
    pub scale: RunScale,
    /// Bounds that were given by name.
    pub bounds: Vec<(String, i64)>,
    /// The granularity's name; `None` for the default, fine one.
    pub grain: Option<String>,
    /// The flaw, rules or control to switch.
    pub switch: Switch,
    /// Start from this state (JSON, the model's readable form) instead of its initial ones.
    pub from: Option<String>,
    /// The property whose counterexample or witness is wanted.
    pub claim: Option<String>,
    /// Which searches to run.
    pub searches: Searches,
}

/// The sizes that a user can ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RunScale {
    /// Small, for tests.
    Test,
    /// The default size.
    #[default]
    Default,
    /// `--deep`.
    Deep,
}

/// Which searches a request runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Searches {
    /// Safety, then liveness if the model has liveness properties.
    #[default]
    Both,
    /// Safety only.
    Safety,
    /// Liveness only.
    Liveness,
}

/// A change to a model's rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Switch {
    /// The correct protocol.
    #[default]
    Nothing,
    /// A flaw by id.
    Flaw(String),
    /// Rules to turn off, by name.
    Without(Vec<String>),
    /// A control by name.
    Control(String),
}

/// An invalid request. The message says what was found, what was expected, and the nearest valid choice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Usage(pub String);

impl std::fmt::Display for Usage {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Usage {}

/// A request resolved against a family.
pub(super) struct Resolved<F: Family> {
    /// The requested flaw, or the one that lends its bounds to a rule that is switched off.
    pub(super) flaw: Option<&'static Flaw<F::Bounds, F::Rules>>,
    /// The property that this flaw is expected to violate.
    pub(super) breaks: Option<&'static str>,
    pub(super) switched: Option<String>,
    pub(super) rules: F::Rules,
    pub(super) granularity: &'static str,
    /// Bounds of the safety search.
    pub(super) safety: F::Bounds,
    /// Bounds of the liveness search.
    pub(super) liveness: F::Bounds,
    /// Whether the request changed the preset bounds of the safety search.
    pub(super) has_own_bounds: bool,
}

/// The name of the default granularity.
pub(super) const FINE: &str = "fine";

pub(super) fn resolve<F: Family>(request: &Request) -> Result<Resolved<F>, Usage> {
    let mut rules = F::Rules::default();
    let (mut flaw, mut control, mut switched, mut breaks) = (None, None, None, None);
    match &request.switch {
        Switch::Nothing => {}
        Switch::Flaw(id) => {
            let found = find_flaw::<F>(id)?;
            (found.change)(&mut rules);
            switched = Some(format!("flaw {} {}", found.id, found.name));
            flaw = Some(found);
            breaks = found.breaks.first().map(|broken| broken.claim);
        }
        Switch::Without(names) => {
            let mut off: Vec<&str> = Vec::new();
            for name in names {
                let complaint = format!("--without {name}: {} has no such rule", F::NAME);
                let rule = find_named(F::rules(), |rule| rule.name, name, &complaint)?;
                if off.contains(&rule.name) {
                    return Err(Usage(format!("--without {name} is given twice; remove one")));
                }
                (rule.off)(&mut rules);
                off.push(rule.name);
            }
            switched = Some(format!("without {}", off.join(", ")));
            if request.scale == RunScale::Default && request.bounds.is_empty() && request.from.is_none() {
                (flaw, breaks) = off.iter().find_map(|rule| violation_without::<F>(rule, request)).unzip();
            }
        }
        Switch::Control(name) => {
            let complaint = format!("{} has no control {name}", F::NAME);
            let found = find_named(F::controls(), |control| control.name, name, &complaint)?;
            (found.change)(&mut rules);
            switched = Some(format!("control {}", found.name));
            control = Some(found);
        }
    }
    let granularity_name = request.grain.as_deref().or(flaw.and_then(|flaw| flaw.grain));
    let granularity = granularity_name.map(find_granularity::<F>).transpose()?.flatten();
    let base = match request.scale {
        RunScale::Test => Scale::Test,
        RunScale::Deep => Scale::Deep,
        RunScale::Default if flaw.is_some() || control.is_some() => Scale::Flaw,
        RunScale::Default => Scale::Default,
    };
    let at = |scale: Scale| {
        let mut bounds = match granularity {
            Some(granularity) if matches!(scale, Scale::Default | Scale::Deep) => (granularity.bounds)(),
            _ => F::bounds_at(scale),
        };
        if let Some(granularity) = granularity {
            (granularity.apply)(&mut bounds);
        }
        if let Some(flaw) = flaw {
            (flaw.bounds)(&mut bounds);
        }
        if let Some(control) = control {
            (control.bounds)(&mut bounds);
        }
        bounds
    };
    let (mut safety, mut liveness) = (at(base), at(Scale::Liveness));
    // Named bounds apply to the requested search, or to safety if both were requested.
    let named = if request.searches == Searches::Liveness { &mut liveness } else { &mut safety };
    apply_bounds::<F>(named, &request.bounds)?;
    F::admit(named, &rules).map_err(Usage)?;
    Ok(Resolved {
        flaw,
        breaks,
        switched,
        rules,
        granularity: granularity.map_or(FINE, |granularity| granularity.name),
        has_own_bounds: safety != at(base),
        safety,
        liveness,
    })
}

/// A flaw, and a property that it violates.
type Violation<F> = (&'static Flaw<<F as Family>::Bounds, <F as Family>::Rules>, &'static str);

/// The first violation that the request would report, among the flaws of this rule (`check/vacuity/2`).
/// Those that switch it off come before those that only weaken it.
fn violation_without<F: Family>(rule: &str, request: &Request) -> Option<Violation<F>> {
    let changed = |change: fn(&mut F::Rules)| {
        let mut rules = F::Rules::default();
        change(&mut rules);
        rules
    };
    let without = changed(F::rules().iter().find(|known| known.name == rule)?.off);
    let live = liveness_properties::<F>();
    let is_requested = |property: &str| match (&request.claim, request.searches) {
        (Some(named), _) => named == property,
        (None, Searches::Both) => true,
        (None, searches) => live.contains(&property) == (searches == Searches::Liveness),
    };
    let mut flaws: Vec<_> = F::flaws().iter().filter(|flaw| flaw.rule == rule).collect();
    flaws.sort_by_key(|flaw| changed(flaw.change) != without);
    let mut violations =
        flaws.into_iter().flat_map(|flaw| flaw.breaks.iter().map(move |broken| (flaw, broken.claim)));
    violations.find(|(_, property)| is_requested(property))
}

fn apply_bounds<F: Family>(bounds: &mut F::Bounds, named: &[(String, i64)]) -> Result<(), Usage> {
    for (name, value) in named {
        let table = F::bound_table();
        let Some(bound) = table.iter().find(|bound| bound.name == name) else {
            let known = table.iter().map(|bound| bound.name);
            return Err(Usage(format!(
                "{} has no bound --{name}; it has {}",
                F::NAME,
                known.map(|name| format!("--{name}")).collect::<Vec<_>>().join(" ")
            )));
        };
        (bound.set)(bounds, admit_value::<F>(bound, *value)?);
    }
    Ok(())
}

fn admit_value<F: Family>(bound: &Bound<F::Bounds>, value: i64) -> Result<u8, Usage> {
    let nearest = value.clamp(i64::from(bound.min), i64::from(bound.max));
    if nearest == value {
        return Ok(u8::try_from(value).expect("between two values of a byte"));
    }
    Err(Usage(format!(
        "--{} {value}: {} takes {} to {} ({}); the nearest is --{0} {nearest}",
        bound.name,
        F::NAME,
        bound.min,
        bound.max,
        bound.summary,
    )))
}

fn find_flaw<F: Family>(id: &str) -> Result<&'static Flaw<F::Bounds, F::Rules>, Usage> {
    let flaws = F::flaws();
    flaws.iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id) || flaw.name == id).ok_or_else(|| {
        let owners = super::catalogue::models_with_flaw(id);
        if !owners.is_empty() {
            let elsewhere = owners.join(" or ");
            return Usage(format!("--flaw {id}: {} has no such flaw; it belongs to {elsewhere}", F::NAME));
        }
        let ids = flaws.iter().map(|flaw| flaw.id).collect::<Vec<_>>();
        Usage(unknown(&format!("--flaw {id}: {} has no such flaw", F::NAME), id, &ids))
    })
}

fn find_granularity<F: Family>(name: &str) -> Result<Option<&'static Granularity<F::Bounds>>, Usage> {
    if name == FINE {
        return Ok(None);
    }
    let granularities = F::grains();
    granularities.iter().find(|granularity| granularity.name == name).map(Some).ok_or_else(|| {
        let names: Vec<_> =
            std::iter::once(FINE).chain(granularities.iter().map(|granularity| granularity.name)).collect();
        Usage(unknown(&format!("--granularity {name}: {} has no such granularity", F::NAME), name, &names))
    })
}

/// The one of `items` whose `name` is `wanted`. The error starts with `complaint`.
pub(super) fn find_named<'a, T>(
    items: &'a [T],
    name: fn(&T) -> &'static str,
    wanted: &str,
    complaint: &str,
) -> Result<&'a T, Usage> {
    let found = items.iter().find(|item| name(item) == wanted);
    found.ok_or_else(|| Usage(unknown(complaint, wanted, &Vec::from_iter(items.iter().map(name)))))
}

/// Formats `complaint`, followed by the name in `known` nearest to `found` and the full list.
fn unknown(complaint: &str, found: &str, known: &[&str]) -> String {
    let closeness =
        |name: &&&str| (strsim::jaro_winkler(&found.to_lowercase(), &name.to_lowercase()) * 1e6) as u64;
    match known.iter().max_by_key(closeness) {
        Some(nearest) => format!("{complaint}; the nearest is {nearest} (all: {})", known.join(" ")),
        None => format!("{complaint}; there are none"),
    }
}
