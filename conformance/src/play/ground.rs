//! The environment shared by clusters and ensembles: machines and links that can fail, and time that advances
//! on its own.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::steps::wrong;
use super::{End, unsupported};
use crate::scenario::{Member, Scenario, Step, Who};
use crate::targets::cluster::{Clock, Links, Pauses};
use crate::targets::{Capability, Fault, Lifecycle, System};

/// The polling interval.
pub(super) const LOOK: Duration = Duration::from_millis(100);

/// An expectation that is not met yet.
pub(super) struct NotYet {
    pub(super) found: String,
    pub(super) expected: String,
}

/// Machines, links and time.
pub(super) struct Ground {
    pub(super) system: Box<dyn System>,
    pub(super) members: Vec<Member>,
    pub(super) within: Duration,
    began: Instant,
    pub(super) down: BTreeSet<Member>,
    pub(super) paused: BTreeSet<Member>,
    pub(super) cut: BTreeSet<(Member, Member)>,
}

impl Ground {
    pub(super) fn new(system: Box<dyn System>, scenario: &Scenario) -> Self {
        Self {
            system,
            members: scenario.members().to_vec(),
            within: Duration::from_secs(scenario.within_seconds.unwrap_or(Scenario::WITHIN_SECONDS).into()),
            began: Instant::now(),
            down: BTreeSet::new(),
            paused: BTreeSet::new(),
            cut: BTreeSet::new(),
        }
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
        if self.down.contains(&node) {
            return Err(wrong(format!("{node} down"), "a node that is up"));
        }
        Ok(())
    }

    pub(super) fn now(&mut self) -> Result<Duration, End> {
        let began = self.began;
        Ok(self.clock()?.elapsed().unwrap_or_else(|| began.elapsed()))
    }

    fn end(
        &mut self,
        node: Member,
        how: impl FnOnce(&mut dyn Lifecycle, Member) -> Result<(), Fault>,
    ) -> Result<(), End> {
        self.is_up(node)?;
        how(self.lifecycle()?, node)?;
        self.down.insert(node);
        self.paused.remove(&node);
        Ok(())
    }

    fn cut(&mut self, from: Member, to: Member) -> Result<(), End> {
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

/// A player that runs on a [`Ground`].
pub(super) trait Grounded: Sized {
    /// The player's environment.
    fn ground(&mut self) -> &mut Ground;

    /// Resolves a node reference.
    fn resolve(&mut self, who: Who) -> Result<Member, End>;

    /// Polls `look` until it succeeds, letting time pass in between.
    fn wait<T>(&mut self, look: impl FnMut(&mut Self) -> Result<Result<T, NotYet>, End>) -> Result<T, End> {
        self.wait_at(LOOK, look)
    }

    /// Like `wait`, but polls at intervals of `pace`.
    fn wait_at<T>(
        &mut self,
        pace: Duration,
        mut look: impl FnMut(&mut Self) -> Result<Result<T, NotYet>, End>,
    ) -> Result<T, End> {
        let within = self.ground().within;
        let until = self.ground().now()? + within;
        loop {
            let not_yet = match look(self)? {
                Ok(done) => return Ok(done),
                Err(not_yet) => not_yet,
            };
            if self.ground().now()? >= until {
                let NotYet { found, expected } = not_yet;
                let expected = format!("{expected}, within {} s", within.as_secs());
                return Err(End::Wrong { found, expected });
            }
            self.ground().clock()?.pass(pace)?;
        }
    }

    /// Waits until `look` succeeds, then checks that it keeps succeeding for the required time.
    fn wait_and_watch(
        &mut self,
        for_seconds: Option<u32>,
        mut look: impl FnMut(&mut Self) -> Result<Result<(), NotYet>, End>,
    ) -> Result<(), End> {
        self.wait(&mut look)?;
        let Some(seconds) = for_seconds else { return Ok(()) };
        let until = self.ground().now()? + Duration::from_secs(seconds.into());
        while self.ground().now()? < until {
            self.ground().clock()?.pass(LOOK)?;
            if let Err(NotYet { found, expected }) = look(self)? {
                let expected = format!("{expected}, for {seconds} s");
                return Err(End::Wrong { found, expected });
            }
        }
        Ok(())
    }

    /// Performs a step on machines or links. Returns false for any other kind of step.
    fn perform_on_ground(&mut self, step: &Step) -> Result<bool, End> {
        match step {
            Step::Kill { node } => {
                let node = self.resolve(*node)?;
                self.ground().end(node, |nodes, node| nodes.kill(node))?;
            }
            Step::Crash { node } => {
                let node = self.resolve(*node)?;
                self.ground().end(node, |nodes, node| nodes.crash(node))?;
            }
            Step::Stop { node } => {
                let node = self.resolve(*node)?;
                self.ground().end(node, |nodes, node| nodes.stop(node))?;
            }
            Step::Start { node } => {
                let node = self.resolve(*node)?;
                let ground = self.ground();
                if !ground.down.contains(&node) {
                    return Err(wrong(format!("{node} up"), "a node that is down"));
                }
                ground.lifecycle()?.start(node)?;
                ground.down.remove(&node);
            }
            Step::Wipe { node } => {
                let node = self.resolve(*node)?;
                let ground = self.ground();
                ground.lifecycle()?.wipe(node)?;
                ground.down.remove(&node);
                ground.paused.remove(&node);
            }
            Step::Pause { node } => {
                let node = self.resolve(*node)?;
                let ground = self.ground();
                ground.is_up(node)?;
                ground.pauses()?.pause(node)?;
                ground.paused.insert(node);
            }
            Step::Resume { node } => {
                let node = self.resolve(*node)?;
                let ground = self.ground();
                if !ground.paused.contains(&node) {
                    return Err(wrong(format!("{node} not paused"), "a node that is"));
                }
                ground.pauses()?.resume(node)?;
                ground.paused.remove(&node);
            }
            Step::Cut { from, to } => {
                let (from, to) = (self.resolve(*from)?, self.resolve(*to)?);
                self.ground().cut(from, to)?;
            }
            Step::Isolate { node } => {
                let node = self.resolve(*node)?;
                let ground = self.ground();
                for other in ground.members.clone().into_iter().filter(|other| *other != node) {
                    ground.cut(node, other)?;
                    ground.cut(other, node)?;
                }
            }
            Step::Heal { node } => {
                let node = node.map(|node| self.resolve(node)).transpose()?;
                let ground = self.ground();
                for (from, to) in ground.cut.clone() {
                    if node.is_none_or(|node| node == from || node == to) {
                        ground.links()?.heal(from, to)?;
                        ground.cut.remove(&(from, to));
                    }
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Heals all links, resumes paused nodes and starts stopped ones.
    fn mend(&mut self) -> Result<(), End> {
        self.perform_on_ground(&Step::Heal { node: None })?;
        for node in self.ground().paused.clone() {
            self.perform_on_ground(&Step::Resume { node: Who::Node(node) })?;
        }
        for node in self.ground().down.clone() {
            self.perform_on_ground(&Step::Start { node: Who::Node(node) })?;
        }
        Ok(())
    }
}
