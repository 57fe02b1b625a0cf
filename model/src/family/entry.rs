//! A type-erased family, which the command plans, runs and lists.

use std::marker::PhantomData;
use std::net::SocketAddr;

use highwater_protocols::compiled::Compiled;
use serde_json::{Map, Value};

use super::matrix::{self, ControlReport, FlawReport};
use super::request::{Request, Resolved, RunScale, Searches, Switch, Usage, find_named, resolve};
use super::stepper::{Stepper, StepperOf};
use super::{Family, PropertyReport, RunReport, Scale, quick};
use crate::check::{
    self, Checkpoints, DEADLOCK, Options, Outcome, Peers, PropertyOutcome, PropertyVerdict, SearchParameters,
    Setting, SpecProperty, Stop, Verdict,
};
use crate::trace::{Heading, Story, tell};

/// A model of the catalogue.
pub trait Entry: Sync {
    /// The name on the command line.
    fn name(&self) -> &'static str;
    /// Its description, available without a search.
    fn card(&self) -> Card;
    /// Plans the searches for a request. All errors in the request are reported here, before any search runs.
    fn plan(&self, request: &Request) -> Result<Vec<Box<dyn Planned>>, Usage>;
    /// Plans the searches of `check --quick`. The switch changes the rules, but not the bounds or the properties.
    fn plan_quick(&self, _switch: &Switch, _searches: Searches) -> Result<Vec<Box<dyn Planned>>, Usage> {
        Err(Usage(format!("--quick: {} has no quick bounds; omit the flag", self.name())))
    }
    /// Serves Stateright's Explorer. Does not return while it is serving.
    fn explore(&self, request: &Request, address: SocketAddr) -> Result<(), Usage>;
    /// The requested model, to step by hand. It has the bounds of the safety search, unless only liveness is requested.
    fn stepper(&self, _request: &Request) -> Result<Box<dyn Stepper>, Usage> {
        Err(Usage(format!("{} cannot be stepped by hand", self.name())))
    }
    /// Runs one flaw of the matrix by its id.
    fn check_flaw(&self, id: &str, options: &Options<'_>) -> Result<FlawReport, Usage>;
    /// Runs one control of the matrix by its name.
    fn check_control(&self, name: &str, options: &Options<'_>) -> Result<ControlReport, Usage>;
}

/// One search, ready to run.
pub trait Planned {
    /// The model's name.
    fn model(&self) -> &'static str;
    /// `safety` or `liveness`.
    fn search(&self) -> &'static str;
    /// For its flaw, or each rule that it switches off: a sentence that says where a property is known to be violated.
    /// Show them if the search holds.
    fn known_violations(&self) -> &[String] {
        &[]
    }
    /// Runs it. The plan sets [`Options::stop`] and [`Options::witness`]; the caller sets the rest.
    fn run(&self, options: &Options<'_>) -> RunReport;
    /// What must match in all processes of the search, and in a checkpoint that it resumes.
    fn charter(&self, options: &Options<'_>) -> SearchParameters;
    /// Runs it over several processes, with checkpoints, or both. Fails for a liveness search, and for a
    /// checkpoint that is damaged or from another search.
    fn run_in(
        &self,
        options: &Options<'_>,
        peers: Option<&mut dyn Peers>,
        checkpoints: Option<Checkpoints<'_>>,
    ) -> Result<RunReport, Usage>;
}

/// A model's description, available without a search.
#[derive(Debug, Clone)]
pub struct Card {
    /// The name on the command line.
    pub name: &'static str,
    /// One line.
    pub summary: &'static str,
    /// Its bounds: name, summary, minimum, maximum, default.
    pub bounds: Vec<BoundCard>,
    /// Its rules: name, clause, summary.
    pub rules: Vec<RuleCard>,
    /// Its properties: name, kind, clause, summary.
    pub claims: Vec<PropertyCard>,
    /// Its flaws.
    pub flaws: Vec<FlawCard>,
    /// Its controls: name and summary.
    pub controls: Vec<(&'static str, &'static str)>,
    /// Its granularities other than the default, fine one: name and summary.
    pub grains: Vec<(&'static str, &'static str)>,
}

/// A bound, for lists.
#[derive(Debug, Clone, Copy)]
pub struct BoundCard {
    /// The flag without dashes.
    pub name: &'static str,
    /// What it bounds.
    pub summary: &'static str,
    /// The minimum.
    pub min: u8,
    /// The maximum.
    pub max: u8,
    /// The default.
    pub default: u8,
}

/// A rule, for lists.
#[derive(Debug, Clone, Copy)]
pub struct RuleCard {
    /// The name for `--without`.
    pub name: &'static str,
    /// The clause.
    pub clause: &'static str,
    /// One sentence.
    pub summary: &'static str,
}

/// A property, for lists.
#[derive(Debug, Clone, Copy)]
pub struct PropertyCard {
    /// The name.
    pub name: &'static str,
    /// `always`, `sometimes` or `leads-to`.
    pub kind: &'static str,
    /// The clause.
    pub clause: &'static str,
    /// One sentence.
    pub summary: &'static str,
}

impl PropertyCard {
    pub(super) fn of<F: Family>(property: &SpecProperty<F>) -> Self {
        let SpecProperty { name, clause, summary, kind } = *property;
        Self { name, kind: kind.name(), clause, summary }
    }
}

/// A flaw, for lists.
#[derive(Debug, Clone)]
pub struct FlawCard {
    /// `A01`.
    pub id: &'static str,
    /// The model that has it.
    pub model: &'static str,
    /// `commit-old-epoch`.
    pub name: &'static str,
    /// One sentence.
    pub summary: &'static str,
    /// The rule that it breaks.
    pub rule: &'static str,
    /// The properties that it violates, each with the length of its shortest counterexample.
    pub breaks: Vec<(&'static str, usize)>,
    /// The properties that still hold.
    pub keeps: Vec<&'static str>,
    /// An operator's choice rather than a bug.
    pub legal: bool,
    /// Where the bug is reported.
    pub source: &'static str,
}

/// A family as an entry of the catalogue.
pub(super) struct Of<F> {
    second_search: Option<SecondSearch>,
    family: PhantomData<fn() -> F>,
}

/// A safety search that covers what a model's preset bounds leave out, as changes to its default bounds.
#[derive(Clone, Copy)]
pub(super) struct SecondSearch {
    pub(super) default: &'static [(&'static str, i64)],
    pub(super) deep: &'static [(&'static str, i64)],
}

impl SecondSearch {
    /// Its request, if `first` asks for the safety of the correct protocol at preset bounds.
    fn after(self, first: &Request) -> Option<Request> {
        let Request { switch: Switch::Nothing, grain: None, from: None, claim: None, .. } = first else {
            return None;
        };
        let bounds = match first.scale {
            _ if !first.bounds.is_empty() || first.searches == Searches::Liveness => return None,
            RunScale::Test => return None,
            RunScale::Default => self.default,
            RunScale::Deep => self.deep,
        };
        let bounds = bounds.iter().map(|&(name, value)| (name.to_owned(), value)).collect();
        Some(Request { bounds, searches: Searches::Safety, ..Request::default() })
    }
}

impl<F> Of<F> {
    pub(super) const NEW: Self = Self { second_search: None, family: PhantomData };

    pub(super) const fn with(second_search: SecondSearch) -> Self {
        Self { second_search: Some(second_search), family: PhantomData }
    }
}

impl<F: Compiled<Rules: Send + Sync>> Entry for Of<F> {
    fn name(&self) -> &'static str {
        F::NAME
    }

    fn card(&self) -> Card {
        card::<F>()
    }

    fn plan(&self, request: &Request) -> Result<Vec<Box<dyn Planned>>, Usage> {
        let resolved = resolve::<F>(request)?;
        let goal = goal::<F>(request, &resolved)?;
        let wanted = wanted_searches::<F>(request, goal)?;
        let mut planned: Vec<Box<dyn Planned>> = Vec::new();
        for kind in wanted {
            let bounds = if kind == SearchKind::Safety { resolved.safety } else { resolved.liveness };
            let model = seeded(F::new(bounds, resolved.rules), request.from.as_deref())?;
            planned.push(Box::new(Run {
                model,
                kind,
                granularity: resolved.granularity,
                switched: resolved.switched.clone(),
                goal,
                owes_witnesses: !resolved.has_own_bounds
                    && request.from.is_none()
                    && !matches!(request.switch, Switch::Control(_) | Switch::Without(_)),
                command: command_line::<F>(request),
                known_violations: known_violations::<F>(&request.switch)?,
            }));
        }
        if let Some(second) = self.second_search.and_then(|second| second.after(request)) {
            planned.extend(self.plan(&second)?);
        }
        Ok(planned)
    }

    fn plan_quick(&self, switch: &Switch, searches: Searches) -> Result<Vec<Box<dyn Planned>>, Usage> {
        let request = Request { switch: switch.clone(), searches, ..Request::default() };
        let Resolved { rules, switched, .. } = resolve::<F>(&request)?;
        let wanted = wanted_searches::<F>(&request, None)?;
        let known_violations = known_violations::<F>(switch)?;
        let mut planned: Vec<Box<dyn Planned>> = Vec::new();
        for fixed in quick::requests::<F>() {
            let Resolved { granularity, safety, liveness, .. } = resolve::<F>(&fixed)?;
            let (kind, bounds) = match fixed.searches {
                Searches::Liveness => (SearchKind::Liveness, liveness),
                Searches::Safety | Searches::Both => (SearchKind::Safety, safety),
            };
            if wanted.contains(&kind) {
                F::admit(&bounds, &rules).map_err(Usage)?;
                planned.push(Box::new(Run {
                    model: F::new(bounds, rules),
                    kind,
                    granularity,
                    switched: switched.clone(),
                    goal: None,
                    owes_witnesses: false,
                    command: format!("{} --quick", command_line::<F>(&request)),
                    known_violations: known_violations.clone(),
                }));
            }
        }
        Ok(planned)
    }

    fn explore(&self, request: &Request, address: SocketAddr) -> Result<(), Usage> {
        super::explorer::serve(self.stepper(request)?, address);
        Ok(())
    }

    fn stepper(&self, request: &Request) -> Result<Box<dyn Stepper>, Usage> {
        let Resolved { rules, granularity, safety, liveness, .. } = resolve::<F>(request)?;
        let bounds = if request.searches == Searches::Liveness { liveness } else { safety };
        let model = seeded(F::new(bounds, rules), request.from.as_deref())?;
        Ok(Box::new(StepperOf { properties: model.claims(), model, rules, granularity }))
    }

    fn check_flaw(&self, id: &str, options: &Options<'_>) -> Result<FlawReport, Usage> {
        matrix::check_flaw::<F>(id, options)
    }

    fn check_control(&self, name: &str, options: &Options<'_>) -> Result<ControlReport, Usage> {
        matrix::check_control::<F>(name, options)
    }
}

fn card<F: Family>() -> Card {
    let default = F::bounds_at(Scale::Default);
    let bound = |bound: &super::Bound<F::Bounds>| BoundCard {
        name: bound.name,
        summary: bound.summary,
        min: bound.min,
        max: bound.max,
        default: (bound.get)(&default),
    };
    let flaw = |flaw: &super::Flaw<F::Bounds, F::Rules>| FlawCard {
        id: flaw.id,
        model: F::NAME,
        name: flaw.name,
        summary: flaw.summary,
        rule: flaw.rule,
        breaks: flaw.breaks.iter().map(|broken| (broken.claim, broken.steps)).collect(),
        keeps: flaw.keeps.to_vec(),
        legal: flaw.legal,
        source: flaw.source,
    };
    Card {
        name: F::NAME,
        summary: F::SUMMARY,
        bounds: F::bound_table().iter().map(bound).collect(),
        rules: F::rules()
            .iter()
            .map(|rule| RuleCard { name: rule.name, clause: rule.clause, summary: rule.summary })
            .collect(),
        claims: all_properties::<F>().iter().map(PropertyCard::of).collect(),
        flaws: F::flaws().iter().map(flaw).collect(),
        controls: F::controls().iter().map(|control| (control.name, control.summary)).collect(),
        grains: F::grains().iter().map(|granularity| (granularity.name, granularity.summary)).collect(),
    }
}

/// The properties of the safety model, plus those that only the liveness model or another granularity has.
pub(super) fn all_properties<F: Family>() -> Vec<SpecProperty<F>> {
    let of_granularities = F::grains().iter().map(|granularity| {
        let mut bounds = (granularity.bounds)();
        (granularity.apply)(&mut bounds);
        bounds
    });
    let mut properties: Vec<SpecProperty<F>> = Vec::new();
    for bounds in [Scale::Default, Scale::Liveness].map(F::bounds_at).into_iter().chain(of_granularities) {
        for property in F::new(bounds, F::Rules::default()).claims() {
            if !properties.iter().any(|known| known.name == property.name) {
                properties.push(property);
            }
        }
    }
    properties
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchKind {
    Safety,
    Liveness,
}

impl SearchKind {
    fn name(self) -> &'static str {
        match self {
            Self::Safety => "safety",
            Self::Liveness => "liveness",
        }
    }
}

/// The property that a run targets: the requested one, or the first that its flaw violates.
#[derive(Debug, Clone, Copy)]
struct Goal {
    property: &'static str,
    /// The search that decides it.
    search: SearchKind,
}

fn goal<F: Family>(request: &Request, resolved: &Resolved<F>) -> Result<Option<Goal>, Usage> {
    let properties = all_properties::<F>();
    let Some(named) = request.claim.as_deref().or(resolved.breaks) else { return Ok(None) };
    if named == DEADLOCK {
        return Ok(Some(Goal { property: DEADLOCK, search: SearchKind::Safety }));
    }
    let complaint = format!("--property {named}: {} has no such property", F::NAME);
    let found = find_named(&properties, |property| property.name, named, &complaint)?;
    let search = if found.kind.is_live() { SearchKind::Liveness } else { SearchKind::Safety };
    let bounds = if found.kind.is_live() { resolved.liveness } else { resolved.safety };
    if !F::new(bounds, resolved.rules).claims().iter().any(|property| property.name == found.name) {
        let granularities =
            F::grains().iter().map(|granularity| granularity.name).collect::<Vec<_>>().join(", ");
        return Err(Usage(format!(
            "--property {named}: {} does not check it at these bounds; use larger bounds, or another --granularity ({granularities})",
            F::NAME
        )));
    }
    Ok(Some(Goal { property: found.name, search }))
}

fn wanted_searches<F: Family>(request: &Request, goal: Option<Goal>) -> Result<Vec<SearchKind>, Usage> {
    let live = all_properties::<F>().iter().any(|property| property.kind.is_live());
    if let Some(goal) = goal {
        let kind = goal.search;
        let requested = match request.searches {
            Searches::Both => kind,
            Searches::Safety => SearchKind::Safety,
            Searches::Liveness => SearchKind::Liveness,
        };
        if requested != kind {
            return Err(Usage(format!(
                "--search {}: {} is decided by the {} search; omit --search",
                requested.name(),
                goal.property,
                kind.name()
            )));
        }
        return Ok(vec![kind]);
    }
    match request.searches {
        Searches::Liveness if !live => Err(Usage(format!(
            "--search liveness: {} has no liveness property; use --search safety",
            F::NAME
        ))),
        Searches::Liveness => Ok(vec![SearchKind::Liveness]),
        Searches::Both if live && request.from.is_none() => {
            Ok(vec![SearchKind::Safety, SearchKind::Liveness])
        }
        Searches::Both | Searches::Safety => Ok(vec![SearchKind::Safety]),
    }
}

/// See [`Planned::known_violations`].
fn known_violations<F: Family>(switch: &Switch) -> Result<Vec<String>, Usage> {
    let switches = match switch {
        Switch::Nothing | Switch::Control(_) => Vec::new(),
        Switch::Flaw(_) => vec![switch.clone()],
        Switch::Without(rules) => rules.iter().map(|rule| Switch::Without(vec![rule.clone()])).collect(),
    };
    let mut sentences = Vec::new();
    for switch in switches {
        let request = Request { switch, ..Request::default() };
        let resolved = resolve::<F>(&request)?;
        let Some(goal) = goal::<F>(&request, &resolved)? else { continue };
        let bounds = if goal.search == SearchKind::Safety { resolved.safety } else { resolved.liveness };
        let bounds = F::bound_table().iter().map(|bound| format!("{}={}", bound.name, (bound.get)(&bounds)));
        sentences.push(format!(
            "`{}` violates {}, in the {} search at {}",
            command_line::<F>(&request),
            goal.property,
            goal.search.name(),
            bounds.collect::<Vec<_>>().join(" ")
        ));
    }
    Ok(sentences)
}

fn seeded<F: Family>(model: F, from: Option<&str>) -> Result<F, Usage> {
    let Some(text) = from else { return Ok(model) };
    let readable = serde_json::from_str(text).map_err(|error| error.to_string());
    let state = readable
        .and_then(|readable| model.state_from(&readable))
        .map_err(|error| Usage(format!("--from: not a state of {}: {error}", F::NAME)))?;
    Ok(model.starting_from(state))
}

/// The command that repeats a request.
pub(super) fn command_line<F: Family>(request: &Request) -> String {
    let mut words = vec!["highwater check".to_owned(), F::NAME.to_owned()];
    match &request.switch {
        Switch::Nothing => {}
        Switch::Flaw(id) => words.push(format!("--flaw {}", id.to_uppercase())),
        Switch::Without(names) => words.extend(names.iter().map(|name| format!("--without {name}"))),
        Switch::Control(name) => words.push(format!("--control {name}")),
    }
    // These two decide which bounds apply.
    if request.scale == RunScale::Deep {
        words.push("--deep".to_owned());
    }
    match request.searches {
        Searches::Both => {}
        Searches::Safety => words.push("--search safety".to_owned()),
        Searches::Liveness => words.push("--search liveness".to_owned()),
    }
    if let Some(property) = &request.claim {
        words.push(format!("--property {property}"));
    }
    if let Some(granularity) = &request.grain {
        words.push(format!("--granularity {granularity}"));
    }
    words.extend(request.bounds.iter().map(|(name, value)| format!("--{name} {value}")));
    if request.from.is_some() {
        words.push("--from FILE".to_owned());
    }
    words.join(" ")
}

/// A search of a family, ready to run.
struct Run<F> {
    model: F,
    kind: SearchKind,
    granularity: &'static str,
    switched: Option<String>,
    goal: Option<Goal>,
    /// Whether every witness must be reached. Preset bounds guarantee that, but other bounds, a custom start
    /// or other rules may not.
    owes_witnesses: bool,
    command: String,
    known_violations: Vec<String>,
}

impl<F: Compiled> Planned for Run<F> {
    fn model(&self) -> &'static str {
        F::NAME
    }

    fn search(&self) -> &'static str {
        self.kind.name()
    }

    fn known_violations(&self) -> &[String] {
        &self.known_violations
    }

    fn run(&self, options: &Options<'_>) -> RunReport {
        let goal = self.goal.map(|goal| [goal.property]);
        let options = self.own_options(options, goal.as_ref());
        self.report(&options, &run_search(&self.model, self.kind, &options))
    }

    fn charter(&self, options: &Options<'_>) -> SearchParameters {
        let mut parameters = SearchParameters::default();
        parameters.add("the version", env!("CARGO_PKG_VERSION"));
        parameters.add("the model", F::NAME);
        parameters.add("the search", self.kind.name());
        parameters.add("the grain", self.granularity);
        for (name, value) in bounds_by_name(&self.model) {
            parameters.add(&format!("--{name}"), value);
        }
        parameters.add("what is switched", self.switched.as_deref().unwrap_or("nothing"));
        parameters.add("the claim", self.goal.map_or("all", |goal| goal.property));
        parameters.add("symmetry", if options.symmetry { "on" } else { "off" });
        parameters.add("byte order", if cfg!(target_endian = "big") { "big" } else { "little" });
        parameters.add(
            "the model's code (by its first states)",
            format!("{:016x}", check::signature(&self.model, options.symmetry)),
        );
        parameters
    }

    fn run_in(
        &self,
        options: &Options<'_>,
        peers: Option<&mut dyn Peers>,
        checkpoints: Option<Checkpoints<'_>>,
    ) -> Result<RunReport, Usage> {
        if self.kind == SearchKind::Liveness {
            return Err(Usage(
                "the liveness search keeps the whole graph in one process and has no checkpoints; use --search safety"
                    .to_owned(),
            ));
        }
        let parameters = self.charter(options);
        let goal = self.goal.map(|goal| [goal.property]);
        let options = self.own_options(options, goal.as_ref());
        let setting = Setting { charter: &parameters, peers, checkpoints };
        let outcome = self.model.search_in(&options, setting).map_err(Usage)?;
        Ok(self.report(&options, &outcome))
    }
}

impl<F: Family> Run<F> {
    /// The options, with the stop condition and witness that the plan sets.
    fn own_options<'o>(&self, options: &Options<'o>, goal: Option<&'o [&'static str; 1]>) -> Options<'o> {
        match goal {
            Some(goal) => Options { stop: Stop::Decided(goal), witness: Some(goal[0]), ..*options },
            None => *options,
        }
    }

    fn report(&self, options: &Options<'_>, outcome: &Outcome<F>) -> RunReport {
        let mut report = self.plain_report(options, outcome);
        let is_goal =
            |property: &PropertyReport| self.goal.is_some_and(|goal| property.name == goal.property);
        if !self.owes_witnesses && report.verdict == Verdict::Violated {
            // Only a complete search can refute a witness, so the remaining properties are decided.
            let is_violated = |property: &PropertyReport| property.verdict == PropertyVerdict::Violated;
            report.properties.retain(|property| {
                property.kind != "sometimes" || !is_violated(property) || is_goal(property)
            });
            if !report.properties.iter().any(is_violated) {
                report.verdict = Verdict::Holds;
            }
        }
        // One path proves a witness, so a search that stops there has decided everything it was asked to.
        if report.verdict == Verdict::Incomplete
            && report.cut.is_none()
            && report
                .properties
                .iter()
                .any(|property| is_goal(property) && property.verdict == PropertyVerdict::Holds)
        {
            report.properties.retain(is_goal);
            report.verdict = Verdict::Holds;
        }
        report
    }

    /// The outcome as it is, with the story of one property.
    fn plain_report(&self, options: &Options<'_>, outcome: &Outcome<F>) -> RunReport {
        let shown = shown(outcome, self.goal.map(|goal| goal.property));
        let property = |property: &PropertyOutcome<F>| PropertyReport {
            name: property.name.to_owned(),
            kind: property.kind.to_owned(),
            clause: property.clause.to_owned(),
            verdict: property.verdict,
            steps: property.walk.as_ref().map(|walk| walk.steps.len()),
        };
        RunReport {
            model: F::NAME.to_owned(),
            search: self.kind.name().to_owned(),
            grain: self.granularity.to_owned(),
            bounds: bounds_by_name(&self.model),
            switched: self.switched.clone(),
            symmetry: options.symmetry && self.kind == SearchKind::Safety,
            verdict: outcome.verdict,
            cut: outcome.cut,
            checkpoint: outcome.checkpoint,
            generated: outcome.generated,
            unique: outcome.unique,
            depth: outcome.depth,
            terminal: outcome.terminal,
            seconds: outcome.elapsed.as_secs_f64(),
            memory_bytes_peak: outcome.memory_bytes_peak,
            collision_probability: outcome.collision_probability,
            properties: outcome.claims.iter().map(property).collect(),
            actions: outcome.actions.clone(),
            counterexample: shown.and_then(|property| self.story(property)),
        }
    }

    fn story(&self, outcome: &PropertyOutcome<F>) -> Option<Story> {
        let found = outcome.walk.as_ref()?;
        let reordered = self.model.reordered(found);
        let walk = reordered.as_ref().unwrap_or(found);
        let heading = Heading {
            model: F::NAME.to_owned(),
            switched: self.switched.clone(),
            claim: outcome.name.to_owned(),
            kind: outcome.kind.to_owned(),
            clause: outcome.clause.to_owned(),
            summary: summary_of(&self.model, outcome.name).to_owned(),
            command: self.command.clone(),
        };
        Some(tell(&self.model, walk, heading, |state| {
            serde_json::to_value(self.model.readable(state)).unwrap_or(Value::Null)
        }))
    }
}

pub(super) fn summary_of<F: Family>(model: &F, property: &str) -> &'static str {
    let properties = model.claims();
    properties
        .iter()
        .find(|known| known.name == property)
        .map_or("every state has a successor or is a valid final state", |known| known.summary)
}

/// The property that the story shows: the goal if it is decided, otherwise the first one violated.
fn shown<'o, F: Family>(outcome: &'o Outcome<F>, goal: Option<&str>) -> Option<&'o PropertyOutcome<F>> {
    let with_walk = |property: &&PropertyOutcome<F>| property.walk.is_some();
    let at_goal =
        goal.and_then(|goal| outcome.claims.iter().filter(with_walk).find(|property| property.name == goal));
    let violated = || {
        outcome
            .claims
            .iter()
            .filter(with_walk)
            .filter(|property| property.verdict == PropertyVerdict::Violated)
            .min_by_key(|property| property.walk.as_ref().map(|walk| walk.steps.len()))
    };
    at_goal.or_else(violated)
}

pub(super) fn run_search<F: Compiled>(model: &F, kind: SearchKind, options: &Options<'_>) -> Outcome<F> {
    match kind {
        SearchKind::Safety => model.search(options),
        SearchKind::Liveness => model.liveness(options),
    }
}

pub(super) fn bounds_by_name<F: Family>(model: &F) -> Map<String, Value> {
    let bounds = Family::bounds(model);
    F::bound_table().iter().map(|bound| (bound.name.to_owned(), Value::from((bound.get)(&bounds)))).collect()
}
