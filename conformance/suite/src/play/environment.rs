//! The environment shared by clusters and ensembles: machines and links that can fail, and time that advances
//! on its own.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::held_messages::Holds;
use super::steps::{down, wrong};
use super::{Act, End, Played, Scene, Verdict, caught, unsupported, verdict};
use crate::scenario::{Line, Member, NodeRef, Scenario, Step};
use crate::targets::cluster::{Clock, Links, Pauses};
use crate::targets::{Capability, Fault, Lifecycle, System};

/// The polling interval.
pub(super) const LOOK: Duration = Duration::from_millis(100);

/// An expectation that is not met yet.
pub(super) fn not_yet(found: impl Into<String>, expected: impl Into<String>) -> End {
    End::NotYet { found: found.into(), expected: expected.into() }
}

/// Succeeds if an expectation is met, and is [`not_yet`] otherwise.
pub(super) fn met(holds: bool, found: impl Into<String>, expected: impl Into<String>) -> Result<(), End> {
    if holds { Ok(()) } else { Err(not_yet(found, expected)) }
}

/// Makes a request that was refused or is in doubt [`not_yet`], with `context` before the target's message.
pub(super) fn retried<T>(result: Result<T, Fault>, context: &str, expected: &str) -> Result<T, End> {
    result.map_err(|fault| match fault {
        Fault::Refused(why) | Fault::InDoubt(why) => not_yet(format!("{context}{why}"), expected),
        fault => fault.into(),
    })
}

/// Separates [`not_yet`], as the inner error, from whatever ends the run.
pub(super) fn polled<T>(result: Result<T, End>) -> Result<Result<T, End>, End> {
    match result {
        Ok(_) | Err(End::NotYet { .. }) => Ok(result),
        Err(end) => Err(end),
    }
}

/// Machines, links and time, and the record of what happened.
pub(super) struct Environment {
    pub(super) system: Box<dyn System>,
    pub(super) members: Vec<Member>,
    pub(super) within: Duration,
    began: Instant,
    pub(super) down: BTreeSet<Member>,
    pub(super) paused: BTreeSet<Member>,
    pub(super) cut: BTreeSet<(Member, Member)>,
    pub(super) holds: Holds,
    /// The node that a role, such as `leader`, last resolved to.
    pub(super) former: Option<Member>,
    /// The acts since the last scene.
    pub(super) acts: Vec<Act>,
    pub(super) scenes: Vec<Scene>,
}

impl Environment {
    pub(super) fn new(system: Box<dyn System>, scenario: &Scenario) -> Self {
        Self {
            system,
            members: scenario.members().to_vec(),
            within: Duration::from_secs(scenario.within_seconds.unwrap_or(Scenario::WITHIN_SECONDS).into()),
            began: Instant::now(),
            down: BTreeSet::new(),
            holds: Holds::default(),
            paused: BTreeSet::new(),
            cut: BTreeSet::new(),
            former: None,
            acts: Vec::new(),
            scenes: Vec::new(),
        }
    }

    /// Records a step's scene, with the acts since the last one.
    pub(super) fn scene(&mut self, step: impl ToString) -> &mut Scene {
        let acts = std::mem::take(&mut self.acts);
        super::scenes::push(&mut self.scenes, Scene { step: step.to_string(), acts, ..Scene::default() });
        self.scenes.last_mut().expect("a scene was just added")
    }

    /// Records an act of a polling loop, unless it repeats the last one.
    pub(super) fn note_once(&mut self, act: Act) {
        if self.acts.last() != Some(&act) {
            self.acts.push(act);
        }
    }

    /// Attributes the last scene and its verdict to a phase of the run, in place of a step.
    pub(super) fn during(&mut self, phase: &str, verdict: Verdict) -> Verdict {
        if let Some(last) = self.scenes.last_mut() {
            phase.clone_into(&mut last.step);
        }
        verdict.during(phase)
    }

    /// Takes the scenes, if the run has failed.
    pub(super) fn scenes_of_failure(&mut self, verdict: &Verdict) -> Vec<Scene> {
        if verdict.failure().is_some() { std::mem::take(&mut self.scenes) } else { Vec::new() }
    }

    pub(super) fn played(self, verdict: Verdict) -> Played {
        Played::new(verdict, self.scenes)
    }

    /// The given node, or else all that are [in touch](Self::in_touch).
    pub(super) fn one_or_in_touch(&self, node: Option<Member>) -> Vec<Member> {
        node.map_or_else(|| self.in_touch(), |node| vec![node])
    }

    /// Nodes that are up and not paused.
    pub(super) fn running(&self) -> Vec<Member> {
        let runs = |node: &&Member| !self.down.contains(node) && !self.paused.contains(node);
        self.members.iter().filter(runs).copied().collect()
    }

    /// Running nodes with two-way links to a majority, or all running nodes if there are none. The others may
    /// report stale state.
    pub(super) fn in_touch(&self) -> Vec<Member> {
        let cut =
            |one: Member, other: Member| self.cut.contains(&(one, other)) || self.cut.contains(&(other, one));
        let running = self.running();
        let touches = |node: &Member| {
            let near = self.members.iter().filter(|other| !cut(*node, **other)).count();
            2 * near > self.members.len()
        };
        let near: Vec<Member> = running.iter().filter(|node| touches(node)).copied().collect();
        if near.is_empty() { running } else { near }
    }

    pub(super) fn is_up(&self, node: Member) -> Result<(), End> {
        if self.down.contains(&node) { Err(down(node)) } else { Ok(()) }
    }

    pub(super) fn now(&mut self) -> Result<Duration, End> {
        let began = self.began;
        Ok(self.clock()?.elapsed().unwrap_or_else(|| began.elapsed()))
    }

    /// Performs a step on one node.
    fn perform(&mut self, step: &Step, node: Member) -> Result<(), End> {
        if let Step::Kill { .. } | Step::Crash { .. } | Step::Stop { .. } | Step::Pause { .. } = step {
            self.is_up(node)?;
        }
        match step {
            Step::Start { .. } if !self.down.contains(&node) => {
                return Err(wrong(format!("{node} up"), "a node that is down"));
            }
            Step::Resume { .. } if !self.paused.contains(&node) => {
                return Err(wrong(format!("{node} not paused"), "a node that is"));
            }
            Step::Kill { .. } => self.lifecycle()?.kill(node)?,
            Step::Crash { .. } => self.lifecycle()?.crash(node)?,
            Step::Stop { .. } => self.lifecycle()?.stop(node)?,
            Step::Start { .. } => self.lifecycle()?.start(node)?,
            Step::Wipe { .. } => self.lifecycle()?.wipe(node)?,
            Step::Pause { .. } => self.pauses()?.pause(node)?,
            Step::Resume { .. } => self.pauses()?.resume(node)?,
            _ => unreachable!("only steps of a process come here"),
        }
        self.down.remove(&node);
        self.paused.remove(&node);
        match step {
            Step::Kill { .. } | Step::Crash { .. } | Step::Stop { .. } => _ = self.down.insert(node),
            Step::Pause { .. } => _ = self.paused.insert(node),
            _ => {}
        }
        Ok(())
    }

    /// Cuts all links between two groups of nodes, in both directions.
    pub(super) fn separate(&mut self, some: &[Member], others: &[Member]) -> Result<(), End> {
        for (one, other) in some.iter().flat_map(|one| others.iter().map(move |other| (*one, *other))) {
            self.cut(one, other)?;
            self.cut(other, one)?;
        }
        Ok(())
    }

    pub(super) fn cut(&mut self, from: Member, to: Member) -> Result<(), End> {
        if self.cut.insert((from, to)) {
            self.links()?.cut(from, to)?;
        }
        Ok(())
    }

    // ---- access to the target ----

    pub(super) fn clock(&mut self) -> Result<&mut dyn Clock, Fault> {
        self.system.clock().ok_or_else(|| Fault::Unsupported("a clock of its own".to_owned()))
    }

    fn lifecycle(&mut self) -> Result<&mut dyn Lifecycle, Fault> {
        self.system.lifecycle().ok_or_else(|| unsupported(Capability::Processes))
    }

    fn links(&mut self) -> Result<&mut dyn Links, Fault> {
        self.system.links().ok_or_else(|| unsupported(Capability::Links))
    }

    fn pauses(&mut self) -> Result<&mut dyn Pauses, Fault> {
        self.system.pauses().ok_or_else(|| unsupported(Capability::Pauses))
    }
}

/// A player that runs on an [`Environment`].
pub(super) trait HasEnvironment: Sized {
    /// The player's environment.
    fn environment(&mut self) -> &mut Environment;

    /// Resolves a node reference.
    fn resolve(&mut self, who: NodeRef) -> Result<Member, End>;

    /// Runs `act` for a step, which returns a verdict if the run is over. So does a panic, and then the
    /// system is not touched again.
    fn guarded(&mut self, line: &Line, act: impl FnOnce(&mut Self) -> Option<Verdict>) -> Option<Verdict> {
        caught(|| act(self)).unwrap_or_else(|end| {
            self.environment().scene(&line.step);
            Some(verdict(line, end))
        })
    }

    /// Polls `look` until it is no longer [`not_yet`], letting time pass in between.
    fn wait<T>(&mut self, look: impl FnMut(&mut Self) -> Result<T, End>) -> Result<T, End> {
        self.wait_at(LOOK, look)
    }

    /// Like `wait`, but polls at intervals of `pace`.
    fn wait_at<T>(
        &mut self,
        pace: Duration,
        mut look: impl FnMut(&mut Self) -> Result<T, End>,
    ) -> Result<T, End> {
        let within = self.environment().within;
        let until = self.environment().now()? + within;
        loop {
            match look(self) {
                Err(End::NotYet { found, expected }) => {
                    if self.environment().now()? >= until {
                        return Err(wrong(found, format!("{expected}, within {} s", within.as_secs())));
                    }
                }
                done => return done,
            }
            self.environment().clock()?.pass(pace)?;
        }
    }

    /// Waits until `look` succeeds, then checks that it keeps succeeding for the required time.
    fn wait_and_watch(
        &mut self,
        for_seconds: Option<u32>,
        mut look: impl FnMut(&mut Self) -> Result<(), End>,
    ) -> Result<(), End> {
        self.wait(&mut look)?;
        let Some(seconds) = for_seconds else { return Ok(()) };
        let until = self.environment().now()? + Duration::from_secs(seconds.into());
        while self.environment().now()? < until {
            self.environment().clock()?.pass(LOOK)?;
            look(self).map_err(|end| match end {
                End::NotYet { found, expected } => wrong(found, format!("{expected}, for {seconds} s")),
                other => other,
            })?;
        }
        Ok(())
    }

    /// Performs a step on machines or links. Returns false for any other kind of step.
    fn perform_on_environment(&mut self, step: &Step) -> Result<bool, End> {
        match step {
            Step::Kill { node }
            | Step::Crash { node }
            | Step::Stop { node }
            | Step::Start { node }
            | Step::Wipe { node }
            | Step::Pause { node }
            | Step::Resume { node } => {
                let node = self.resolve(*node)?;
                self.environment().perform(step, node)?;
            }
            Step::Cut { from, to } => {
                let (from, to) = (self.resolve(*from)?, self.resolve(*to)?);
                self.environment().cut(from, to)?;
            }
            Step::Isolate { node } => {
                let node = self.resolve(*node)?;
                let others: Vec<Member> =
                    self.environment().members.iter().copied().filter(|other| *other != node).collect();
                self.environment().separate(&[node], &others)?;
            }
            Step::Heal { node } => {
                let node = node.map(|node| self.resolve(node)).transpose()?;
                let environment = self.environment();
                for (from, to) in environment.cut.clone() {
                    if node.is_none_or(|node| node == from || node == to) {
                        environment.links()?.heal(from, to)?;
                        environment.cut.remove(&(from, to));
                    }
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Heals all links, resumes paused nodes and starts stopped ones.
    fn repair(&mut self) -> Result<(), End> {
        self.perform_on_environment(&Step::Heal { node: None })?;
        for node in self.environment().paused.clone() {
            self.perform_on_environment(&Step::Resume { node: NodeRef::Node(node) })?;
        }
        for node in self.environment().down.clone() {
            self.perform_on_environment(&Step::Start { node: NodeRef::Node(node) })?;
        }
        Ok(())
    }
}
