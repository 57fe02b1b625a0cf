//! Plays a scenario on a target and returns a verdict.
//!
//! A target offers individual acts, and this module builds steps from them. After each act, the whole system
//! is observed and the invariants ([`invariant`]) are checked, in addition to the scenario's own
//! expectations.
//!
//! # Verdicts
//! - **Pass**: every step went as written, and every invariant held after each.
//! - **Fail**: the first step that did not, with what was found and what was expected. A failed assertion in
//!   the target counts, and so does an adapter violating its protocol.
//! - **Skip**: the target lacks something that the scenario needs. This never counts as a pass.
//! - **Inconclusive**: the target itself failed, so there is no result.
//!
//! This module plays quorums. `live` plays libraries with their own timers, [`cluster`] broker clusters,
//! `controllers` a quorum's counterexamples on such a cluster, and [`ensemble`] coordination service ensembles.

mod adapt;
mod audit;
mod calibrate;
pub mod cluster;
mod controllers;
pub mod ensemble;
mod environment;
mod expect;
mod held_messages;
pub mod invariant;
pub(crate) mod judge;
pub(crate) mod live;
mod needs;
mod online;
mod probe;
mod recovery;
pub(crate) mod scenes;
mod session;
mod steps;
#[doc(hidden)]
pub mod unjudged;
mod voters;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::admission::{Cause, Event, Recorder};
pub(crate) use crate::checks::kraft::RECOVERY;
use crate::scenario::{Judge, Line, Member, MessageSelector, Scenario, ScenarioKind, Step};
use crate::targets::design::Design;
use crate::targets::probe::{ProbeRequest, ProbeResponse};
use crate::targets::{Builder, Capability, Envelope, Fault, NodeView, Setup, System};
pub(crate) use calibrate::calibrate;
use invariant::{Broken, History};
use judge::{Input, Ledger, StepJudge};
pub use needs::needs;
pub use online::{OnlineRun, Situation, play_online};
pub(crate) use session::Session;

/// The result of a scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
pub enum Verdict {
    /// Everything went as the scenario specifies.
    Pass,
    /// A step or an invariant failed.
    Fail(Failure),
    /// The target lacks something that the scenario needs.
    Skip {
        /// What it lacks.
        because: String,
    },
    /// The target itself failed.
    Inconclusive {
        /// How it failed.
        because: String,
    },
}

/// How a verdict that the machine's slowness prevented begins.
#[doc(hidden)]
pub const SLOW: &str = "the machine was too slow";

impl Verdict {
    /// Whether playing again on a calmer machine may give a verdict.
    pub(crate) fn was_too_slow(&self) -> bool {
        matches!(self, Self::Inconclusive { because } if because.starts_with(SLOW))
    }

    /// The failure, if there is one.
    pub(crate) fn failure(&self) -> Option<&Failure> {
        if let Self::Fail(failure) = self { Some(failure) } else { None }
    }

    /// Attributes a failure to a phase of the run, in place of a step.
    fn during(self, phase: &str) -> Self {
        match self {
            Self::Fail(failure) => Self::Fail(Failure { step: phase.to_owned(), ..failure }),
            other => other,
        }
    }
}

/// Where a scenario first went wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Failure {
    /// The line in the scenario, or 0 if there is none.
    pub line: usize,
    /// The step.
    pub step: String,
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
    /// The clause of the violated invariant, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invariant: Option<String>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { line, step, found, expected, invariant } = self;
        write!(f, "line {line}: {step}: found {found}, expected {expected}")?;
        invariant.as_ref().map_or(Ok(()), |clause| write!(f, " ({clause})"))
    }
}

/// A scenario as it was played.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Played {
    /// The verdict.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// What happened, step by step.
    pub scenes: Vec<Scene>,
    /// The observed events of a quorum's nodes, for [`admission`](crate::admission).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Event>,
}

impl Played {
    /// A run without events.
    pub(crate) fn new(verdict: Verdict, scenes: Vec<Scene>) -> Self {
        Self { verdict, scenes, events: Vec::new() }
    }
}

/// A step as it was played.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Scene {
    /// The step.
    pub step: String,
    /// The acts performed for it.
    pub acts: Vec<Act>,
    /// Each quorum node's state afterwards, or `None` if it is down.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub views: BTreeMap<Member, Option<NodeView>>,
    /// The cluster's state afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<cluster::View>,
    /// The ensemble's state afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ensemble: Option<ensemble::View>,
}

/// A single act.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Act {
    /// A message was first seen in flight.
    Sent(Envelope),
    /// A message arrived.
    Delivered(Envelope),
    /// A message was lost.
    Lost(Envelope),
    /// A message arrived, and a copy of it was held back.
    Copied(Envelope),
    /// An election timer fired.
    Expired(Member),
    /// A node did its periodic work.
    Beat(Member),
    /// A producer sent a record.
    Produced(cluster::Produced),
    /// A consumer read records.
    Consumed(cluster::Consumed),
    /// An ensemble client changed znodes.
    Changed(ensemble::Changed),
    /// A probe was answered.
    Asked(ProbeExchange),
    /// In a run checked only by invariants, the step was impossible or went differently, for this reason.
    PassedOver(String),
}

/// A probe, with its terms resolved to numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeExchange {
    /// The node that was probed.
    pub node: Member,
    /// The request.
    pub question: ProbeRequest,
    /// The response.
    pub answer: ProbeResponse,
}

// The former names.
#[doc(hidden)]
pub use {OnlineRun as Improvised, ProbeExchange as Asked, play_online as improvise};

/// The reason a step ended the run.
enum End {
    Fault(Fault),
    Wrong {
        found: String,
        expected: String,
    },
    /// An expectation is not met yet. `HasEnvironment::wait` polls again, and gives up with `Wrong`.
    NotYet {
        found: String,
        expected: String,
    },
    Broken(Broken),
}

impl End {
    /// Makes an unmet expectation the violation of a clause.
    fn violating(self, invariant: &'static str) -> Self {
        match self {
            Self::Wrong { found, expected } => Broken { invariant, found, expected }.into(),
            other => other,
        }
    }

    /// The reason to skip a step where only invariants are checked. Any other end still ends the run.
    fn reason_to_skip(self) -> Result<String, Self> {
        match self {
            Self::Wrong { found, expected } | Self::NotYet { found, expected } => {
                Ok(format!("found {found}, expected {expected}"))
            }
            Self::Fault(fault @ (Fault::Refused(_) | Fault::InDoubt(_) | Fault::Unsupported(_))) => {
                Ok(fault.to_string())
            }
            end => Err(end),
        }
    }
}

impl From<Broken> for End {
    fn from(broken: Broken) -> Self {
        Self::Broken(broken)
    }
}

impl From<Fault> for End {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// Plays a scenario on a fresh system.
pub fn play(scenario: &Scenario, builder: &mut dyn Builder, seed: u64) -> Played {
    play_as(scenario, builder, seed, false)
}

/// Plays a built-in case. These are written for textbook Raft, so they are adapted to the target's design. A
/// user's own scenarios are not.
pub(crate) fn play_case(scenario: &Scenario, builder: &mut dyn Builder, seed: u64) -> Played {
    play_as(scenario, builder, seed, true)
}

fn play_as(scenario: &Scenario, builder: &mut dyn Builder, seed: u64, is_built_in: bool) -> Played {
    if scenario.is_live() {
        return live::play(scenario, builder, seed);
    }
    if (!is_built_in || scenario.is_dynamic()) && controllers::applies(scenario, builder) {
        return controllers::play(scenario, builder, seed, is_built_in);
    }
    let mut played = match open(scenario, builder, seed) {
        Err(verdict) => Played::new(verdict, Vec::new()),
        Ok(system) if scenario.about() == ScenarioKind::Cluster => cluster::play(system, scenario),
        Ok(system) if scenario.about() == ScenarioKind::Ensemble => ensemble::play(system, scenario),
        Ok(system) => {
            let mut player = Player::new(system, scenario, builder);
            player.adapts_case = is_built_in && !player.design.is_textbook();
            player.skips_pre_vote = player.adapts_case && scenario.pre_vote != Some(true);
            match scenario.judge {
                Judge::Steps => player.play(&scenario.steps),
                Judge::Invariants => player.play_what_can_be(&scenario.steps),
            }
        }
    };
    if played.verdict == Verdict::Pass && scenario.steps.is_empty() {
        let because = "the scenario has no steps, so nothing was tested".to_owned();
        played.verdict = Verdict::Inconclusive { because };
    }
    if let Verdict::Fail(failure) = &mut played.verdict {
        for advice in builder.design().advice {
            failure.expected += &format!(". This may follow from a capability, since {advice}");
        }
    }
    played
}

/// The label used in place of a step for a failure before the first one.
pub(crate) const BEGINNING: &str = "the beginning";

/// Builds a fresh system for a scenario, if the target has everything it needs.
fn open(scenario: &Scenario, builder: &mut dyn Builder, seed: u64) -> Result<Box<dyn System>, Verdict> {
    let capabilities = builder.capabilities();
    let missing: Vec<String> = needs(scenario).difference(&capabilities).map(Capability::to_string).collect();
    if !missing.is_empty() {
        return Err(Verdict::Skip { because: format!("{} has no {}", builder.name(), missing.join(", ")) });
    }
    // A scenario lists it to rule out real servers, whose crashes lose only whole blocks.
    let lost_tails = &Capability::LostTails;
    if scenario.needs.contains(lost_tails) && builder.capabilities_on_request().contains(lost_tails) {
        return Err(Verdict::Skip { because: format!("{} has no simulated disks or time", builder.name()) });
    }
    builder.request(&needs(scenario));
    let pre_vote = uses_pre_vote(scenario, &capabilities);
    let mut setup = Setup {
        quorum: scenario.quorum.clone(),
        cluster: scenario.cluster.clone(),
        ensemble: scenario.ensemble.clone(),
        observers: scenario.observers.clone(),
        controllers: scenario.controllers.clone(),
        config: scenario.config.clone(),
        pre_vote,
        seed,
    };
    let built = if scenario.is_live() {
        let offset = setup.config.remove(Scenario::SEED_OFFSET).and_then(|text| text.parse().ok());
        setup.seed = seed.wrapping_add(offset.unwrap_or(0));
        builder.build_live(&setup)
    } else if scenario.is_dynamic() {
        builder.build_dynamic(&setup)
    } else {
        builder.build(&setup)
    };
    built.map_err(|fault| match fault {
        Fault::Unsupported(_) | Fault::Violated(_) | Fault::Misbehaved { .. } => {
            verdict_in(BEGINNING, fault.into())
        }
        fault => Verdict::Inconclusive { because: format!("no system to play on: {fault}") },
    })
}

fn uses_pre_vote(scenario: &Scenario, capabilities: &BTreeSet<Capability>) -> bool {
    scenario.pre_vote.unwrap_or(!capabilities.contains(&Capability::NoPreVote))
}

/// Returns the verdict for a step that did not go as written.
fn verdict(line: &Line, end: End) -> Verdict {
    match verdict_in(&line.step.to_string(), end) {
        Verdict::Fail(failure) => Verdict::Fail(Failure { line: line.line, ..failure }),
        other => other,
    }
}

/// Returns the verdict for a step or a phase of the run that has no line.
fn verdict_in(step: &str, end: End) -> Verdict {
    let done = || "that it is done".to_owned();
    let (found, expected, invariant) = match end {
        End::Wrong { found, expected }
        | End::NotYet { found, expected }
        | End::Fault(Fault::Misbehaved { found, expected }) => (found, expected, None),
        End::Broken(broken) => (broken.found, broken.expected, Some(broken.invariant.to_owned())),
        End::Fault(Fault::Refused(why)) => (format!("a refusal, {why}"), done(), None),
        End::Fault(Fault::InDoubt(why)) => (format!("no response, {why}"), done(), None),
        End::Fault(Fault::Violated(what)) => violated(&what),
        End::Fault(Fault::Unsupported(because)) => return Verdict::Skip { because },
        End::Fault(Fault::Broken(because)) => return Verdict::Inconclusive { because },
    };
    Verdict::Fail(Failure { line: 0, step: step.to_owned(), found, expected, invariant })
}

/// Parses a violation reported by the system itself into what was found, what was expected and the clause. It
/// may have the form `RULE: found X; expected Y`, or end with `(CLAUSE)`.
fn violated(text: &str) -> (String, String, Option<String>) {
    const WATCHED: &str = "the system's own assertions to hold";
    let in_full = || {
        let (rule, rest) = text.split_once(": found ").filter(|(rule, _)| !rule.contains(' '))?;
        rest.rsplit_once("; expected ").map(|(found, expected)| (found, expected, Some(rule)))
    };
    let with_clause = || {
        let (found, clause) = text.strip_suffix(')')?.rsplit_once(" (")?;
        let is_clause = clause.starts_with("zab/") || clause.starts_with("coordination/");
        is_clause.then_some((found, WATCHED, Some(clause)))
    };
    let (found, expected, rule) = in_full().or_else(with_clause).unwrap_or((text, WATCHED, None));
    (found.to_owned(), expected.to_owned(), rule.map(str::to_owned))
}

/// The state of each node, or `None` if it is down.
type Views = BTreeMap<Member, Option<NodeView>>;

/// The target's responses since its last act, cached because querying an adapter costs a round trip.
#[derive(Default)]
struct Cache {
    views: Option<Rc<Views>>,
    pending: Option<Rc<[Envelope]>>,
    judged: bool,
    /// A message's sender and receiver, if handling it was the only act since the last look. No other node
    /// can have changed.
    touched: Option<[Member; 2]>,
}

/// Plays steps on one system.
struct Player {
    system: Box<dyn System>,
    members: Vec<Member>,
    down: BTreeSet<Member>,
    /// Links that are cut, as (from, to).
    cut: BTreeSet<(Member, Member)>,
    /// The next message matching each of these is held.
    holding: Vec<MessageSelector>,
    /// The next delivered message matching each of these leaves a copy.
    copying: Vec<MessageSelector>,
    /// Ids of the held messages.
    held: BTreeSet<u64>,
    /// Ids of the held messages that have already been delivered once.
    copies: BTreeSet<u64>,
    history: History,
    recorder: Recorder,
    acts: Vec<Act>,
    scenes: Vec<Scene>,
    /// Ids of the messages seen in flight.
    seen: BTreeSet<u64>,
    judge: StepJudge,
    /// The last act, until it has been checked.
    input: Input,
    cache: Cache,
    /// The views that the invariants were last checked on.
    checked: Rc<Views>,
    /// Whether sent messages and events are recorded, for a story and a trace.
    records: bool,
    /// Whether the run ends with a recovery.
    recovers: bool,
    design: Design,
    /// Whether this is a built-in case on a non-textbook design.
    adapts_case: bool,
    /// Whether `expire` also plays the pre-vote round, which the case is unaware of.
    skips_pre_vote: bool,
    /// Whether extra elections were needed, so that the case's epoch numbers are off.
    has_drifted: bool,
    /// The first step of the case that did not go as written, and how.
    off_course: Option<String>,
}

impl Player {
    fn new(system: Box<dyn System>, scenario: &Scenario, builder: &dyn Builder) -> Self {
        let capabilities = builder.capabilities();
        let pre_vote = uses_pre_vote(scenario, &capabilities);
        let design = builder.design();
        let (mut history, mut judge) = (History::default(), StepJudge::new(capabilities, pre_vote));
        (history.design, judge.design) = (design.clone(), design.clone());
        judge.ledger = scenario.is_dynamic().then(|| Ledger::new(scenario));
        Self {
            system,
            members: scenario.quorum.clone(),
            down: BTreeSet::new(),
            cut: BTreeSet::new(),
            holding: Vec::new(),
            copying: Vec::new(),
            held: BTreeSet::new(),
            copies: BTreeSet::new(),
            history,
            recorder: Recorder::default(),
            acts: Vec::new(),
            scenes: Vec::new(),
            seen: BTreeSet::new(),
            judge,
            input: Input::Other,
            cache: Cache::default(),
            checked: Rc::default(),
            records: true,
            recovers: scenario.clauses.iter().any(|clause| clause == RECOVERY),
            design,
            adapts_case: false,
            skips_pre_vote: false,
            has_drifted: false,
            off_course: None,
        }
    }

    fn play(mut self, steps: &[Line]) -> Played {
        let perform = if self.adapts_case { Self::perform_in_case } else { Self::perform_and_look };
        let ended = steps.iter().find_map(|line| {
            let performed = self.in_scene(&line.step, |player| perform(player, &line.step));
            performed.err().map(|end| verdict(line, end))
        });
        let verdict = match (ended, self.off_course.clone()) {
            (None, Some(deviation)) => self.conclude_off_course(&deviation),
            (ended, _) => ended.unwrap_or(Verdict::Pass),
        };
        self.played(verdict)
    }

    /// Runs `act` for a step, and records the scene.
    fn in_scene<T>(&mut self, step: &Step, act: impl FnOnce(&mut Self) -> Result<T, End>) -> Result<T, End> {
        let performed = caught(|| act(self));
        // Do not touch a system that panicked again.
        let views = if performed.is_ok() { self.views().unwrap_or_default() } else { Rc::default() };
        self.record_scene(step.to_string(), &views);
        performed.flatten()
    }

    /// Records the scene of the final checks.
    fn record_last_scene(&mut self) {
        self.record_scene(online::AT_THE_END.to_owned(), &Rc::clone(&self.checked));
    }

    fn record_scene(&mut self, step: String, views: &Views) {
        let (acts, views) = (std::mem::take(&mut self.acts), self.labelled(views));
        scenes::push(&mut self.scenes, Scene { step, acts, views, ..Scene::default() });
    }

    fn played(self, verdict: Verdict) -> Played {
        Played { verdict, scenes: self.scenes, events: self.recorder.events() }
    }

    fn perform_and_look(&mut self, step: &Step) -> Result<(), End> {
        let result = self.perform(step);
        self.look_after(result)
    }

    /// Checks all invariants after a step with this result.
    fn look_after<T>(&mut self, result: Result<T, End>) -> Result<T, End> {
        let result = result.and_then(|done| Ok(self.notice().map(|()| done)?));
        match self.look() {
            // A violated invariant is more informative than the step that exposed it.
            Err(end @ End::Broken(_)) => Err(end),
            Err(end) => result.and(Err(end)),
            Ok(()) => result,
        }
    }

    /// Observes the whole system and checks all invariants.
    fn look(&mut self) -> Result<(), End> {
        if self.cache.judged {
            return Ok(());
        }
        let views = self.views()?;
        self.check_ranks(&views)?;
        let cause = match self.acts.last() {
            Some(Act::Delivered(envelope) | Act::Copied(envelope)) => {
                Cause::Message { kind: envelope.kind, from: envelope.from }
            }
            Some(Act::Expired(_)) => Cause::Timer,
            _ => Cause::Other,
        };
        match self.system.events() {
            None if self.records => self.recorder.note(&views, &cause),
            None => {}
            Some(written) => {
                let events = written.events()?;
                let reported = self.recorder.record_events(events, &views);
                reported.map_err(|(found, expected)| End::Wrong { found, expected })?;
            }
        }
        if !Rc::ptr_eq(&views, &self.checked) {
            self.read_voters(&views)?;
            self.history.look(&views)?;
            self.checked = Rc::clone(&views);
        }
        for (node, view) in views.iter() {
            if let (Some(view), Some(quorum)) = (view, self.system.quorum())
                && let Some(progress) = quorum.progress(*node)?
            {
                History::look_at_progress(*node, view, &progress)?;
            }
        }
        // A target whose messages the player does not control may change on its own.
        if self.system.messages().is_none() {
            self.cache = Cache::default();
            return Ok(());
        }
        let pending = self.pending()?;
        self.cache.judged = true;
        Ok(self.judge.look(std::mem::take(&mut self.input), &views, &pending)?)
    }

    /// Returns the system for an act that may change it.
    fn acting(&mut self) -> &mut dyn System {
        self.cache = Cache::default();
        self.system.as_mut()
    }

    fn views(&mut self) -> Result<Rc<Views>, Fault> {
        if let Some(views) = &self.cache.views {
            return Ok(Rc::clone(views));
        }
        let mut views = Rc::clone(&self.checked);
        for member in self.cache.touched.map_or_else(|| self.members.clone(), Vec::from) {
            let view = self.view(member)?;
            if views.get(&member) != Some(&view) {
                Rc::make_mut(&mut views).insert(member, view);
            }
        }
        Ok(Rc::clone(self.cache.views.insert(views)))
    }

    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault> {
        if let Some(view) = self.cache.views.as_ref().and_then(|views| views.get(&node)) {
            return Ok(view.clone());
        }
        if self.down.contains(&node) {
            return Ok(None);
        }
        let system = self.system.quorum().ok_or_else(|| unsupported(Capability::Quorum))?;
        let unreadable = || Fault::Broken(format!("{node} is up, but its state cannot be read"));
        system.view(node)?.ok_or_else(unreadable).map(Some)
    }
}

/// Calls into the system under test, reporting a panic as a failure.
fn caught<T>(act: impl FnOnce() -> T) -> Result<T, End> {
    catch_unwind(AssertUnwindSafe(act))
        .map_err(|panic| steps::wrong(format!("a panic: {}", panic_message(panic.as_ref())), "none"))
}

/// Runs a whole schedule. The players report panics in steps, so any other is a failure of the target.
pub(crate) fn caught_outside_steps<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run))
        .map_err(|panic| format!("a panic outside of any step: {}", panic_message(panic.as_ref())))
}

/// Extracts a panic's message. Public only for `highwater-conformance-servers`.
#[doc(hidden)]
pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "without a message".to_owned())
}

fn unsupported(capability: Capability) -> Fault {
    Fault::Unsupported(format!("no {capability}, although it is among the target's capabilities"))
}
