//! Plays a quorum's counterexample on the controllers of a cluster, which run on their own clocks.
//!
//! Only leaders show their logs, so the invariants are checked on the leaders alone. The target checks the messages.

mod attempts;
mod compound;
mod order;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::invariant::History;
use super::online::{AT_THE_END, at_the_end};
use super::{
    Act, BEGINNING, End, Played, Scene, Verdict, Views, open, scenes, unsupported, verdict, verdict_in,
};
use crate::scenario::{
    ExpectedOutcome, Judge, Kind, Member, MessageSelector, NodeRef, Role, Scenario, ScenarioKind, Step,
    VoterRequest, VoterStep,
};
use crate::targets::controllers::{Controllers, needs_adapter};
use crate::targets::voters::Voter;
use crate::targets::{Builder, Capability, Envelope, Fault, Lifecycle, NodeView, System};
use attempts::Missed;

const SETTINGS: [(&str, &str); 6] = [
    // A candidate has time for its votes, and a leader outlasts another node's wait for an election.
    ("controller.quorum.election.timeout.ms", "1000"),
    ("controller.quorum.fetch.timeout.ms", "4000"),
    // A message that is held keeps its connection.
    ("controller.quorum.request.timeout.ms", "60000"),
    // A fetch gets one batch, and the log gets no records but those that begin an epoch.
    ("controller.quorum.fetch.max.bytes", "1"),
    ("metadata.max.idle.interval.ms", "0"),
    ("broker.session.timeout.ms", "600000"),
];

/// How often the quorum is looked at while it recovers.
const LOOK: Duration = Duration::from_millis(200);

/// Whether the scenario is for a quorum that this target has only within its clusters.
pub(super) fn applies(scenario: &Scenario, builder: &dyn Builder) -> bool {
    let is_of_counterexamples = |step: &Step| {
        matches!(step, Step::Expire { .. } | Step::Beat { .. } | Step::Append { .. })
            || matches!(step, Step::Bring(_) | Step::Deliver(_) | Step::Hold(_) | Step::Copy(_))
            || matches!(step, Step::Kill { .. } | Step::Crash { .. } | Step::Start { .. } | Step::Wipe { .. })
    };
    let is_of_voter_changes = |step: &Step| {
        matches!(step, Step::Campaign { loses: false, .. } | Step::Resign { .. } | Step::Exchange { .. })
            || matches!(step, Step::Isolate { .. } | Step::Heal { node: None } | Step::Drop(_))
            || matches!(step, Step::Voters(VoterStep::Add(_) | VoterStep::Remove(_) | VoterStep::Snapshot(_)))
    };
    let is_known = |step| is_of_counterexamples(step) || scenario.is_dynamic() && is_of_voter_changes(step);
    let can = builder.capabilities();
    (scenario.about(), scenario.judge) == (ScenarioKind::Quorum, Judge::Invariants)
        && !scenario.steps.is_empty()
        && !scenario.needs.contains(&Capability::Push)
        && scenario.steps.iter().all(|line| is_known(&line.step))
        && !can.contains(&Capability::Quorum)
        && can.contains(&Capability::Cluster)
}

/// A correct system may refuse steps of a counterexample. A case is skipped unless all of its steps were taken.
pub(super) fn play(scenario: &Scenario, builder: &mut dyn Builder, seed: u64, is_case: bool) -> Played {
    let mut config: BTreeMap<String, String> = SETTINGS.map(|(key, value)| (key.into(), value.into())).into();
    config.extend(scenario.config.clone());
    let mut cluster = Scenario {
        cluster: scenario.quorum.clone(),
        needs: [Capability::LateMessages].into(),
        config,
        ..Scenario::default()
    };
    if scenario.is_dynamic() {
        cluster.needs.insert(Capability::VoterChanges);
        cluster.observers.clone_from(&scenario.observers);
    }
    let mut missed = None;
    let mut played = attempts::confirmed(|| {
        let mut player = match open(&cluster, builder, seed) {
            Ok(system) => Player::new(system, scenario),
            Err(verdict) => return (Played::new(verdict, Vec::new()), None),
        };
        let verdict = player.play(scenario).err().unwrap_or(Verdict::Pass);
        missed.clone_from(&player.missed);
        (Played::new(verdict, player.scenes), player.missed)
    });
    if let Some(Missed { text, .. }) = missed.filter(|_| is_case && played.verdict == Verdict::Pass) {
        played.verdict = Verdict::Skip { because: format!("the controllers did not take a step: {text}") };
    }
    played
}

struct Player {
    system: Box<dyn System>,
    members: Vec<Member>,
    steps: Vec<Step>,
    /// Whether the steps bring the pre-votes too.
    pre_vote: bool,
    /// The steps that were taken before their turn, by place, each with the reason if it was skipped.
    early: BTreeMap<usize, Option<String>>,
    missed: Option<Missed>,
    down: Vec<Member>,
    isolated: Vec<Member>,
    wiped: Vec<Member>,
    /// Set if the voters can change.
    initial_voters: Option<Vec<Voter>>,
    /// The voters of the latest leader.
    voters: Vec<Voter>,
    fetches: voters::Fetches,
    views: Views,
    history: History,
    acts: Vec<Act>,
    scenes: Vec<Scene>,
    messages: u64,
}

impl Player {
    fn new(system: Box<dyn System>, scenario: &Scenario) -> Self {
        let mut voters = scenario.quorum.clone();
        voters.retain(|node| !scenario.is_dynamic() || !scenario.observers.contains(node));
        voters.sort_unstable();
        let voters = Vec::from_iter(voters.into_iter().map(|node| Voter { node, disk: 0 }));
        Self {
            system,
            members: scenario.quorum.clone(),
            steps: scenario.steps.iter().map(|line| line.step.clone()).collect(),
            pre_vote: scenario.pre_vote == Some(true),
            early: BTreeMap::new(),
            missed: None,
            down: Vec::new(),
            isolated: Vec::new(),
            wiped: Vec::new(),
            initial_voters: scenario.is_dynamic().then(|| voters.clone()),
            voters,
            fetches: voters::Fetches::default(),
            views: Views::new(),
            history: History::default(),
            acts: Vec::new(),
            scenes: Vec::new(),
            messages: 0,
        }
    }

    fn controllers(&mut self) -> Result<&mut dyn Controllers, Fault> {
        let lack =
            "a quorum's steps need an adapter, or KRaft controllers behind the proxies of a launch file";
        self.system.controllers().ok_or_else(|| Fault::Unsupported(lack.to_owned()))
    }

    fn lifecycle(&mut self) -> Result<&mut dyn Lifecycle, Fault> {
        self.system.lifecycle().ok_or_else(|| unsupported(Capability::Processes))
    }

    fn play(&mut self, scenario: &Scenario) -> Result<(), Verdict> {
        let stopped = self.controllers().and_then(Controllers::stop_messages);
        stopped.map_err(End::from).and_then(|()| self.look()).map_err(|end| verdict_in(BEGINNING, end))?;
        for (place, line) in scenario.steps.iter().enumerate() {
            let skipped = self.early.remove(&place).map_or_else(|| self.take_or_skip(place), Ok);
            self.acts.extend(skipped.as_ref().ok().cloned().flatten().map(Act::PassedOver));
            self.record_scene(line.step.to_string());
            skipped.map_err(|end| verdict(line, end))?;
        }
        let is_skipped = |scene: &Scene| matches!(scene.acts.last(), Some(Act::PassedOver(_)));
        if self.scenes.iter().all(is_skipped) {
            return Err(Verdict::Inconclusive {
                because: "not one of the steps could be taken here".to_owned(),
            });
        }
        self.recover(scenario).map_err(|end| {
            self.record_scene(AT_THE_END.to_owned());
            at_the_end(end)
        })
    }

    fn record_scene(&mut self, step: String) {
        let (acts, views) = (std::mem::take(&mut self.acts), self.views.clone());
        scenes::push(&mut self.scenes, Scene { step, acts, views, ..Scene::default() });
    }

    /// Returns the reason if the step was skipped.
    fn take_or_skip(&mut self, place: usize) -> Result<Option<String>, End> {
        let end = self.take(place).err();
        let is_possible = !matches!(end, Some(End::Fault(Fault::Unsupported(_))));
        let skipped = end.map(End::reason_to_skip).transpose()?;
        if let Some(why) = skipped.as_ref().filter(|_| is_possible) {
            let text = format!("{} ({why})", self.steps[place]);
            let may_be_refusal =
                !order::is_prompt_vote_response(&self.steps[..=place]) && !why.ends_with(compound::TIMED_OUT);
            self.fetches.may_be_unseen = true;
            self.missed.get_or_insert(Missed { place, text, may_be_refusal });
        }
        self.look()?;
        Ok(skipped)
    }

    fn take(&mut self, place: usize) -> Result<(), End> {
        let step = self.steps[place].clone();
        match (order::delivered(&step), step) {
            (Some(selector), _) => self.bring(selector)?,
            // An observer looks for the leader by itself.
            (_, Step::Expire { node }) if !self.voters.contains(&self.with_disk(node)) => {}
            (_, Step::Expire { .. }) => self.expire(place)?,
            (_, Step::Beat { node }) => self.controllers()?.beat(node)?,
            // A failed machine may lose nothing.
            (_, Step::Kill { node: NodeRef::Node(node) } | Step::Crash { node: NodeRef::Node(node) }) => {
                self.lifecycle()?.kill(node)?;
                self.down.push(node);
            }
            (_, Step::Start { node: NodeRef::Node(node) }) => self.start(node)?,
            (_, Step::Wipe { node: NodeRef::Node(node) }) if self.initial_voters.is_some() => {
                self.lifecycle()?.wipe(node)?;
                self.history.wiped(node);
                self.wiped.push(node);
                self.await_start(node)?;
            }
            (_, Step::Isolate { node: NodeRef::Node(node) }) => self.isolated.push(node),
            (_, Step::Heal { .. }) => self.isolated.clear(),
            (_, Step::Campaign { node, .. }) => {
                let isolated = std::mem::take(&mut self.isolated);
                self.take_early(place + 1, order::among_isolated(&isolated, &self.steps[place + 1..]))?;
                self.isolated = isolated;
                self.campaign(node)?;
            }
            (_, Step::Resign { node }) => self.resign(node)?,
            (_, Step::Exchange { one, other }) => self.exchange(one, other)?,
            (_, Step::Drop(MessageSelector { kind: Kind::Records, from, to })) => {
                self.controllers()?.lose_records(from, to)?
            }
            (_, Step::Voters(VoterStep::Add(request))) => self.change_voters(&request, true)?,
            (_, Step::Voters(VoterStep::Remove(request))) => self.change_voters(&request, false)?,
            _ => {
                return Err(needs_adapter().into());
            }
        }
        Ok(())
    }

    fn change_voters(&mut self, request: &VoterRequest, adds: bool) -> Result<(), Fault> {
        let (at, voter) = request.at.zip(request.voter.member()).ok_or_else(needs_adapter)?;
        let leads = self.leading(at).is_some();
        match self.controllers()?.change_voters(at, voter, adds) {
            // Kafka refuses with REQUEST_TIMED_OUT.
            Err(Fault::Refused(_) | Fault::InDoubt(_))
                if leads && request.fate != ExpectedOutcome::Acknowledged =>
            {
                Ok(())
            }
            changed => changed,
        }
    }

    fn with_disk(&self, node: Member) -> Voter {
        Voter { node, disk: self.wiped.iter().filter(|wiped| **wiped == node).count() as u8 }
    }

    fn is_linked(&self, one: Member, other: Member) -> bool {
        !self.isolated.contains(&one) && !self.isolated.contains(&other)
    }

    fn bring(&mut self, selector: MessageSelector) -> Result<(), End> {
        let (MessageSelector { kind, from, to }, pre_vote) = (selector, self.pre_vote);
        if !self.is_linked(from, to) {
            return Err(Fault::Refused(format!("{from} is cut off from {to}")).into());
        }
        let text = self.controllers()?.bring(selector, pre_vote)?;
        self.messages += 1;
        let envelope = Envelope { id: self.messages, kind, from, to, text: text.clone() };
        self.acts.extend([Act::Sent(envelope.clone()), Act::Delivered(envelope)]);
        match kind {
            Kind::Position => self.fetches.note_request(self.with_disk(from), &text),
            Kind::Records => self.fetches.check_response(self.with_disk(from), &text)?,
            _ => {}
        }
        Ok(())
    }

    /// Also takes the `expire` steps right behind this one, so that their nodes campaign in one epoch.
    fn expire(&mut self, place: usize) -> Result<(), End> {
        let nodes = order::expiring(&self.steps[place..]);
        let later = place + nodes.len();
        self.take_early(later, order::independent(&nodes, &self.steps[later..]))?;
        let voters: Vec<_> = nodes.iter().map(|node| (*node, self.pre_voters(*node, later))).collect();
        // If this fails, each of the others gets its own turn.
        self.controllers()?.expire(&voters)?;
        self.early.extend((place + 1..later).map(|place| (place, None)));
        self.acts.extend(nodes.into_iter().map(Act::Expired));
        Ok(())
    }

    /// Takes the steps at these distances from `first` before their turn.
    fn take_early(&mut self, first: usize, distances: Vec<usize>) -> Result<(), End> {
        for early in distances.into_iter().map(|distance| first + distance) {
            if !self.early.contains_key(&early) {
                let skipped = self.take_or_skip(early)?;
                self.early.insert(early, skipped);
            }
        }
        Ok(())
    }

    /// Just enough voters for a majority, preferably those that the candidate goes on to ask. A leader would refuse.
    fn pre_voters(&self, candidate: Member, later: usize) -> Vec<Member> {
        let asked = order::asked(candidate, &self.steps[later..]);
        let mut others = Vec::from_iter(self.voters.iter().map(|voter| voter.node));
        others.retain(|node| *node != candidate && !self.down.contains(node) && !self.pre_vote);
        others.sort_by_key(|node| (!asked.contains(node), self.leading(*node).is_some()));
        others.truncate(self.voters.len() / 2);
        others
    }

    fn leading(&self, node: Member) -> Option<&NodeView> {
        self.views.get(&node)?.as_ref().filter(|view| view.role == Role::Leader)
    }

    fn start(&mut self, node: Member) -> Result<(), End> {
        self.lifecycle()?.start(node)?;
        self.await_start(node)
    }

    fn await_start(&mut self, node: Member) -> Result<(), End> {
        self.down.retain(|down| *down != node);
        let within = Duration::from_secs(Scenario::WITHIN_SECONDS.into());
        self.until(within, &format!("{node} did not start"), |player| player.views[&node].is_some())
    }

    fn look(&mut self) -> Result<(), End> {
        let mut leaders = Views::new();
        for node in self.members.clone() {
            let led = self.leading(node).map(|view| view.epoch);
            let view = if self.down.contains(&node) { None } else { self.controllers()?.view(node)? };
            self.views.insert(node, view);
            let leading = self.leading(node).cloned();
            if leading.as_ref().is_none_or(|view| Some(view.epoch) != led) {
                // Its log may have changed unseen.
                self.history.crashed(node);
            }
            leaders.insert(node, leading);
        }
        self.look_at_voters()?;
        Ok(self.history.look(&leaders)?)
    }

    fn look_at_voters(&mut self) -> Result<(), End> {
        let Some(initial) = self.initial_voters.clone() else { return Ok(()) };
        let epochs = self.members.iter().filter_map(|node| Some((self.leading(*node)?.epoch, *node)));
        for (_, node) in BTreeSet::from_iter(epochs) {
            let Some(leadership) = self.controllers()?.leadership(node)? else { continue };
            self.fetches.note_leader(&leadership);
            let caught_up = self.fetches.caught_up(&leadership.view);
            let voters = voters::check(self.with_disk(node), &initial, caught_up.as_deref(), leadership)?;
            self.history.voters.insert(node, voters.iter().map(|voter| voter.node).collect());
            self.voters = voters;
        }
        Ok(())
    }

    /// A quorum that is left alone must keep what it has committed. Its timers are too long to judge how soon it recovers.
    fn recover(&mut self, scenario: &Scenario) -> Result<(), End> {
        self.down.clone().into_iter().try_for_each(|node| self.start(node))?;
        // A lost disk may have cost the quorum its majority (kraft/voters/9).
        if !self.wiped.is_empty() {
            return Ok(());
        }
        self.fetches.may_be_unseen = true;
        self.controllers()?.resume_messages();
        let within = Duration::from_secs(scenario.within_seconds.unwrap_or(Scenario::WITHIN_SECONDS).into());
        self.until(within, "the quorum did not commit again", |player| {
            let latest =
                player.voters.iter().filter_map(|it| Some(player.views[&it.node].as_ref()?.epoch)).max();
            let mut leaders = player.members.iter().filter_map(|node| player.leading(*node));
            leaders.any(|view| Some(view.epoch) == latest && view.committed == view.log_end())
        })
    }

    fn until(
        &mut self,
        within: Duration,
        otherwise: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), End> {
        for _ in 0..=within.as_millis() / LOOK.as_millis() {
            self.look()?;
            if is_done(self) {
                return Ok(());
            }
            self.system.clock().ok_or_else(|| unsupported(Capability::Cluster))?.pass(LOOK)?;
        }
        Err(Fault::Broken(format!("{otherwise} within {} s", within.as_secs())).into())
    }
}
