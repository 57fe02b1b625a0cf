//! Converts a counterexample of the `kraft` model into a scenario, to test whether another system has the
//! same bug.
//!
//! The model's trace is translated action by action into the [scenario language](crate::scenario) and played
//! on the model itself. The messages that a step leaves in flight determine how the next action is
//! translated. The result is a plain scenario that is checked only by invariants (`judge: invariants`). On a
//! system without the bug some steps do not apply, and are skipped and reported.
//!
//! # How actions are translated
//! | action | step |
//! |---|---|
//! | a timeout, or notice that a leader resigned | `expire` |
//! | a vote request arrives; one that is reused leaves a copy | `deliver vote`, preceded by `copy vote` |
//! | an announcement arrives | `bring announcement`; the leader resends it if the first is gone |
//! | a fetch is sent and arrives before its sender does anything else | `bring position` |
//! | a fetch is sent and arrives after other events | `beat`, and later `deliver position` |
//! | a message arrives, arrives twice, is lost | `deliver`, preceded by `copy`, `drop` |
//! | a record is appended, a leader resigns | `append`, `resign` |
//! | a restart, with or without losing a tail; a lost disk | `kill` or `crash`, then `start`; `wipe`. Each is deferred until the node next acts |
//! | a tail is written and later lost in a crash | preceded by `hold flush`, for systems that would flush it immediately |
//!
//! # Guarantee
//! Every scenario is played before it is returned. [`of_kraft`] fails unless the scenario, on the model with
//! the same rules, violates the invariant that corresponds to the property.
//!
//! # Not supported
//! - Other models. `raft` is not a suite target, and partitions and ZooKeeper have no steps for individual
//!   messages.
//! - Coarser granularities, liveness, and properties that the suite does not check (see [`JUDGED`]).
//! - A message that outlives its sender's connection (E09). In scenarios both end together.
//! - A fetch that arrives after its sender has moved to a later epoch (E41). It has no effect when the model
//!   is driven as a target.

use std::collections::BTreeMap;

use highwater_model::check::Options;
use highwater_model::family::{Family, Request, RunReport, Switch, find};
use highwater_model::kraft::rules::granularity;
use highwater_model::kraft::state::{Fields, Message, kind};
use highwater_model::kraft::{Action, Kraft, Rules, State};
use stateright::Model;

use crate::model::KraftModel;
use crate::play::{Played, play};
use crate::scenario::shorthand::{fail, start};
use crate::scenario::{self, Judge, Kind, Line, Member, MessageSelector, Scenario, Step};

/// The clauses that the suite checks after each step and that correspond to a property of the model.
pub const JUDGED: [&str; 6] = crate::checks::kraft::MODEL_PROPERTIES;

/// The `kraft` granularity in which messages do not outlive their connection, as in scenarios. A
/// counterexample that cannot be translated at the fine granularity may translate at this one.
pub const GRANULARITY: &str = "connections";

/// Converts a counterexample of `kraft` under `rules` into a scenario.
///
/// # Errors
/// If the counterexample cannot be translated, or the translation violates nothing on the model.
pub fn of_kraft(run: &RunReport, rules: Rules) -> Result<Scenario, String> {
    // A node that goes down takes messages with it, so try stopping it both late and immediately.
    let (mut scenario, mut played) = translate(run, rules, true)?;
    let clause = |played: &Played| played.verdict.failure()?.invariant.clone();
    if clause(&played).is_none() {
        (scenario, played) = translate(run, rules, false)?;
    }
    let Some(clause) = clause(&played) else {
        return Err(format!(
            "the counterexample cannot be written as a scenario: the steps that can be written violate nothing on the model ({:?})",
            played.verdict
        ));
    };
    // The suite may detect the bug earlier, through a different invariant.
    if !scenario.clauses.contains(&clause) {
        scenario.clauses.push(clause);
    }
    Ok(scenario)
}

/// Returns the rules that `switch` selects.
///
/// # Errors
/// If there is no flaw, rule or control of that name.
pub fn rules_of(switch: &Switch) -> Result<Rules, String> {
    let mut rules = Rules::default();
    let none = |what: &str, name: &str| format!("the model kraft has no {what} {name}");
    match switch {
        Switch::Nothing => {}
        Switch::Flaw(id) => {
            let flaw = Kraft::flaws().iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id));
            (flaw.ok_or_else(|| none("flaw", id))?.change)(&mut rules);
        }
        Switch::Control(name) => {
            let control = Kraft::controls().iter().find(|control| control.name == name);
            (control.ok_or_else(|| none("control", name))?.change)(&mut rules);
        }
        Switch::Without(names) => {
            for name in names {
                let rule = Kraft::rules().iter().find(|rule| rule.name == name);
                (rule.ok_or_else(|| none("rule", name))?.off)(&mut rules);
            }
        }
    }
    Ok(rules)
}

/// Searches for a counterexample and converts it into a scenario. Uses the property named in the request, or
/// else the first translatable one that its flaw violates. Uses the named granularity, or else the first at
/// which translation succeeds.
///
/// # Errors
/// The reason the first attempt could not be translated.
pub fn seek(request: &Request, options: &Options<'_>) -> Result<Scenario, String> {
    let rules = rules_of(&request.switch)?;
    let entry = find(Kraft::NAME).map_err(|error| error.0)?;
    let properties: Vec<Option<String>> = match (&request.claim, &request.switch) {
        (None, Switch::Flaw(id)) => {
            let flaw = Kraft::flaws().iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id));
            let breaks = flaw.into_iter().flat_map(|flaw| flaw.breaks);
            let card = entry.card();
            let is_judged = |name: &str| {
                card.claims.iter().any(|property| property.name == name && JUDGED.contains(&property.clause))
            };
            breaks
                .filter(|broken| is_judged(broken.claim))
                .map(|broken| Some(broken.claim.to_owned()))
                .collect()
        }
        (property, _) => vec![property.clone()],
    };
    let granularities: Vec<Option<String>> = match &request.grain {
        Some(granularity) => vec![Some(granularity.clone())],
        None => vec![None, Some(GRANULARITY.to_owned())],
    };
    let mut first = None;
    for granularity in &granularities {
        for property in &properties {
            let request = Request { claim: property.clone(), grain: granularity.clone(), ..request.clone() };
            let planned = entry.plan(&request).map_err(|error| error.0)?;
            for search in planned.iter().filter(|search| search.search() == "safety") {
                match of_kraft(&search.run(options), rules) {
                    Ok(scenario) => return Ok(scenario),
                    Err(error) => drop(first.get_or_insert(error)),
                }
            }
        }
    }
    Err(first.unwrap_or_else(|| "it violates no property that the suite checks after each step".to_owned()))
}

/// Translates as much of a counterexample as possible and plays it on the model.
fn translate(run: &RunReport, rules: Rules, patient: bool) -> Result<(Scenario, Played), String> {
    let story = run.counterexample.as_ref().ok_or("the search found no counterexample")?;
    if run.model != Kraft::NAME {
        return Err(format!(
            "scenarios have no steps for the model {}; only counterexamples of kraft can be written",
            run.model
        ));
    }
    if run.grain != "fine" && run.grain != GRANULARITY {
        return Err(format!(
            "the granularity {} makes several messages one step; omit --granularity",
            run.grain
        ));
    }
    if !JUDGED.contains(&story.clause.as_str()) {
        return Err(format!(
            "the suite does not judge {} ({}) after each step; name another violated property with --property",
            story.claim, story.clause
        ));
    }
    let kraft = model_of(run, rules)?;
    let walk = walk(&kraft, run)?;
    let switched = story.switched.as_ref().map_or_else(String::new, |switched| format!(" with {switched}"));
    let head = Scenario {
        title: format!("Counterexample of kraft{switched} to {}", story.claim),
        clauses: vec![story.clause.clone()],
        source: Some(story.command.clone()),
        quorum: (1..=kraft.bounds().nodes).map(Member).collect(),
        pre_vote: Some(false),
        judge: Judge::Invariants,
        ..Scenario::default()
    };
    let mut model = KraftModel::new(rules);
    let steps = Translator::steps(&walk, patient).into_iter().map(Line::unnumbered).collect();
    let scenario = scenario::parse(&Scenario { steps, ..head }.to_string())
        .map_err(|error| format!("the counterexample cannot be written: {error}"))?;
    let played = play(&scenario, &mut model, 1);
    Ok((scenario, played))
}

/// Rebuilds the model that was searched.
fn model_of(run: &RunReport, rules: Rules) -> Result<Kraft, String> {
    let mut bounds = Kraft::bounds_at(highwater_model::family::Scale::Default);
    for bound in Kraft::bound_table() {
        let value = run.bounds.get(bound.name).and_then(serde_json::Value::as_u64);
        let value = value.and_then(|value| u8::try_from(value).ok());
        (bound.set)(&mut bounds, value.ok_or_else(|| format!("the report does not say --{}", bound.name))?);
    }
    if run.grain == GRANULARITY {
        bounds.grain |= granularity::CONNECTIONS;
    }
    Ok(Kraft::new(bounds, rules))
}

/// An action with the states before and after it.
struct Taken {
    action: Action,
    before: State,
    after: State,
}

/// Recovers a trace's actions from the states in a report.
fn walk(kraft: &Kraft, run: &RunReport) -> Result<Vec<Taken>, String> {
    let story = run.counterexample.as_ref().ok_or("the search found no counterexample")?;
    let state = |value: &serde_json::Value| {
        let readable = serde_json::from_value(value.clone()).map_err(|error| error.to_string())?;
        kraft.state_from(&readable)
    };
    let mut before = state(&story.start.state)?;
    if before != kraft.init_states()[0] {
        return Err("the counterexample starts from a given state; omit --from".to_owned());
    }
    let mut walk = Vec::new();
    for step in &story.steps {
        let after = state(&step.scene.state)?;
        let mut enabled = Vec::new();
        kraft.actions(&before, &mut enabled);
        let leads = |action: &Action| kraft.next_state(&before, *action) == Some(after);
        let action = enabled.into_iter().find(leads);
        let action = action.ok_or_else(|| format!("no action of the model leads to {:?}", step.action))?;
        walk.push(Taken { action, before, after });
        before = after;
    }
    Ok(walk)
}

/// Translates a trace into scenario steps.
struct Translator<'a> {
    walk: &'a [Taken],
    /// The steps of pending faults, each applied when its node next acts.
    pending: BTreeMap<u8, Vec<Step>>,
    /// Whether faults are deferred until then.
    patient: bool,
    /// The steps so far.
    steps: Vec<Step>,
}

fn member(index: impl Into<usize>) -> Member {
    Member(u8::try_from(index.into() + 1).unwrap_or(u8::MAX))
}

fn selector_of(fields: &Fields) -> MessageSelector {
    let kind = match fields.kind {
        kind::VOTE_GRANTED => Kind::VoteAnswer,
        kind::FETCH => Kind::Position,
        _ => Kind::Records,
    };
    MessageSelector { kind, from: member(fields.from), to: member(fields.to) }
}

fn to(message: Message) -> u8 {
    u8::try_from(message.fields().to).unwrap_or(u8::MAX)
}

impl<'a> Translator<'a> {
    fn steps(walk: &'a [Taken], patient: bool) -> Vec<Step> {
        let mut translator = Self { walk, patient, pending: BTreeMap::new(), steps: Vec::new() };
        walk.iter().enumerate().for_each(|(place, taken)| translator.translate(place, taken));
        translator.steps
    }

    fn translate(&mut self, place: usize, taken: &Taken) {
        self.hold_flushes(place);
        let Taken { action, before, .. } = taken;
        let selector =
            |kind: Kind, from: u8, to: u8| MessageSelector { kind, from: member(from), to: member(to) };
        match *action {
            Action::FetchTimeout { node }
            | Action::ElectionTimeout { node }
            | Action::EndQuorumEpoch { node } => {
                self.on(node, Step::Expire { node: member(node) });
            }
            Action::RequestVote { voter, candidate } => {
                let requested = before.nodes[usize::from(candidate)].asked;
                let again = self.walk[place + 1..].iter().any(|later| {
                    later.action == *action && later.before.nodes[usize::from(candidate)].asked == requested
                });
                if again {
                    self.on(voter, Step::Copy(selector(Kind::Vote, candidate, voter)));
                }
                self.on(voter, Step::Bring(selector(Kind::Vote, candidate, voter)));
                // In the model, the candidate learns of a later epoch immediately.
                if requested < before.nodes[usize::from(voter)].ballot.epoch {
                    self.on(candidate, Step::Deliver(selector(Kind::VoteAnswer, voter, candidate)));
                }
            }
            Action::BeginQuorumEpoch { voter, epoch } => {
                let leader = before.leaders.get(epoch).saturating_sub(1);
                self.on(voter, Step::Bring(selector(Kind::Announcement, leader, voter)));
            }
            // A fetch that arrives before its sender does anything else is translated at its arrival.
            Action::Fetch { node } if self.arrival(place, node).is_some() => {}
            Action::Fetch { node } => self.on(node, Step::Beat { node: member(node) }),
            Action::Deliver { message } => self.on(to(message), self.arrives(place, message)),
            Action::Duplicate { message } => {
                self.on(to(message), Step::Copy(selector_of(&message.fields())));
                self.steps.push(self.arrives(place, message));
            }
            Action::Lose { message } => self.steps.push(Step::Drop(selector_of(&message.fields()))),
            Action::Append { node } => {
                let value = format!("x{}", taken.after.produced);
                self.on(node, Step::Append { node: member(node), value, refused: false });
            }
            Action::Resign { node } => self.on(node, Step::Resign { node: member(node) }),
            Action::Restart { node, lost } => {
                self.fault(node, vec![fail(member(node), lost), start(member(node))])
            }
            Action::Wipe { node } => self.fault(node, vec![Step::Wipe { node: member(node).into() }]),
            // Only relevant to liveness.
            Action::Stabilise { .. } => {}
        }
    }

    /// Returns the step that delivers a message. It takes the latest one in flight, unless this is a copy or
    /// another is the latest.
    fn arrives(&self, place: usize, message: Message) -> Step {
        let selector = selector_of(&message.fields());
        let on_its_way = |other: &Message| selector_of(&other.fields()) == selector;
        // A copy is held back so that nothing overtakes it.
        let copied = |message: &Message| {
            self.walk[..place].iter().any(|taken| taken.action == Action::Duplicate { message: *message })
        };
        let mut sent: Vec<Message> = Vec::new();
        for taken in &self.walk[..place] {
            let before: Vec<Message> = taken.before.in_flight().collect();
            sent.extend(
                taken.after.in_flight().filter(on_its_way).filter(|message| !before.contains(message)),
            );
        }
        let comes_later = self.walk[place + 1..].iter().any(|taken| match taken.action {
            Action::Deliver { message: other } | Action::Duplicate { message: other } => {
                other != message && sent.contains(&other) && !copied(&other)
            }
            _ => false,
        });
        if copied(&message) || comes_later || sent.last() != Some(&message) {
            Step::Deliver(selector)
        } else {
            Step::Bring(selector)
        }
    }

    /// Adds a step at a node, after any pending fault.
    fn on(&mut self, node: u8, step: Step) {
        self.steps.extend(self.pending.remove(&node).into_iter().flatten().chain([step]));
    }

    /// Adds the steps of a fault, after any earlier one that is still pending.
    fn fault(&mut self, node: u8, steps: Vec<Step>) {
        let due = if self.patient { self.pending.insert(node, steps) } else { Some(steps) };
        self.steps.extend(due.into_iter().flatten());
    }

    /// Returns where the fetch sent at `place` arrives, provided its sender does nothing before then.
    fn arrival(&self, place: usize, node: u8) -> Option<usize> {
        let Taken { before, after, .. } = &self.walk[place];
        let before: Vec<Message> = before.in_flight().collect();
        let sent = after.in_flight().find(|message| !before.contains(message))?;
        for (later, taken) in self.walk.iter().enumerate().skip(place + 1) {
            let index = usize::from(node);
            match taken.action {
                Action::Deliver { message } | Action::Duplicate { message } if message == sent => {
                    return Some(later);
                }
                _ if taken.before.nodes[index] != taken.after.nodes[index] => return None,
                _ => {}
            }
        }
        // It never arrives.
        None
    }

    /// Holds flushes before writing a tail that a later crash loses.
    fn hold_flushes(&mut self, place: usize) {
        let Taken { before, after, .. } = &self.walk[place];
        for index in 0..before.nodes.len() {
            let (was, is) = (&before.nodes[index], &after.nodes[index]);
            if is.log.len() <= was.log.len() || was.flushed < was.log.len() {
                continue;
            }
            let falls = self.walk[place + 1..].iter().find_map(|later| {
                let flushed = later.before.nodes[index].flushed;
                match later.action {
                    Action::Restart { node, lost } if usize::from(node) == index => {
                        Some(lost && flushed <= was.log.len())
                    }
                    _ if flushed > was.log.len() => Some(false),
                    _ => None,
                }
            });
            if falls == Some(true) {
                let node = member(index);
                self.steps.push(Step::Hold(MessageSelector { kind: Kind::Flush, from: node, to: node }));
            }
        }
    }
}

// The former name.
#[doc(hidden)]
pub use GRANULARITY as GRAIN;
