//! Plays a scenario on a cluster of brokers.
//!
//! Time advances on its own in a cluster, so each expectation is polled until it holds or the scenario times
//! out. Every producer response and consumer read is recorded, and checked after each step and at the end
//! ([`history`]).
//!
//! # Final check
//! Every acknowledged record must be readable at the end. If a topic has no leader by then, all faults are
//! repaired first: cut links, pauses and stopped nodes.
//!
//! # Not supported
//! Concurrent clients (a produce step finishes before the next step starts), and partitions other than a
//! topic's first.

mod application;
mod audit;
mod expect;
pub mod history;
mod judge;
mod online;
mod probe;
mod settle;
mod steps;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::environment::{Environment, HasEnvironment, polled};
use super::steps::wrong;
use super::{End, Played, Verdict, unsupported, verdict};
use crate::checks::isr::safety::FinalRead;
use crate::scenario::{
    Line, Member, MessageSelector, NodeRef, PartitionExpectation, RequirementLevel, Scenario, Step,
};
use crate::targets::cluster::{Clients, PartitionView, Partitions, ReplicaView, Topic};
use crate::targets::{Capability, Fault, System};
use history::History;
pub use history::{Consumed, Outcome, Produced};
pub(super) use online::play_online;
pub(crate) use online::{Observed, drive};

/// Timeout for one producer or consumer request.
const REQUEST: Duration = Duration::from_secs(6);

/// The label used in place of a step for the final check.
const IN_THE_END: &str = "in the end all that was acknowledged is read";

/// The state of a cluster between steps.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct View {
    /// Nodes that are down.
    pub down: BTreeSet<Member>,
    /// Nodes that are paused.
    pub paused: BTreeSet<Member>,
    /// Links that are cut, as (from, to).
    pub cut: BTreeSet<(Member, Member)>,
    /// The active controller according to each running node.
    pub controller: BTreeMap<Member, Option<Member>>,
    /// What each running node reports, by topic.
    pub topics: BTreeMap<String, BTreeMap<Member, PartitionReport>>,
}

/// What a node reports about a partition.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionReport {
    /// The leader and ISR, if the node knows the partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<PartitionView>,
    /// The node's own replica, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<ReplicaView>,
}

// The former name.
#[doc(hidden)]
pub use PartitionReport as Said;

/// Plays a scenario.
pub(super) fn play(system: Box<dyn System>, scenario: &Scenario) -> Played {
    if !scenario.judge.is_steps() {
        return online::play_what_can_be(system, scenario);
    }
    let mut player = Player::new(system, scenario);
    let lines: Vec<Line> = creations(scenario).chain(scenario.steps.iter().cloned()).collect();
    let ended = lines.iter().enumerate().find_map(|(done, line)| {
        player.guarded(line, |player| {
            let mut result = player.perform(&line.step);
            if matches!(line.step, Step::Create(_)) {
                result = result.and_then(|()| player.check_offered(&lines[done + 1..]));
            }
            player.close(line, result)
        })
    });
    let verdict = ended.unwrap_or_else(|| player.in_the_end(false));
    player.environment.played(verdict)
}

/// The steps that create the topics of a scenario's head.
fn creations(head: &Scenario) -> impl Iterator<Item = Line> {
    head.topics.iter().map(|topic| Line::unnumbered(Step::Create(topic.clone())))
}

/// Plays steps on one cluster.
struct Player {
    environment: Environment,
    topics: Vec<Topic>,
    history: History,
    controllers: Vec<Member>,
    /// Whether time is frozen between requests, so that a view shows one instant.
    is_simulated: bool,
    /// Whether any failure of the scenario is a violation.
    is_must: bool,
    /// The last view.
    seen: View,
    /// Nodes whose process has ever stopped.
    restarted: BTreeSet<Member>,
    /// The kinds of message that a step has asked to hold or copy.
    watched: Vec<MessageSelector>,
    audit: audit::Audit,
    memory: application::Memory,
    /// Whether the target has reported a violation itself.
    target_objects: bool,
}

impl Player {
    fn new(mut system: Box<dyn System>, scenario: &Scenario) -> Self {
        let controllers =
            if scenario.controllers.is_empty() { &scenario.cluster } else { &scenario.controllers };
        Self {
            controllers: controllers.clone(),
            is_simulated: system.clock().is_some_and(|clock| clock.elapsed().is_some()),
            is_must: scenario.demand == RequirementLevel::Must,
            seen: View::default(),
            restarted: BTreeSet::new(),
            watched: Vec::new(),
            audit: audit::Audit::default(),
            memory: application::Memory::default(),
            target_objects: false,
            environment: Environment::new(system, scenario),
            topics: Vec::new(),
            history: History::new(&scenario.loses),
        }
    }

    /// Skips the scenario up front if the target does not support these steps.
    fn check_offered(&mut self, lines: &[Line]) -> Result<(), End> {
        for line in lines {
            if let Step::Application(usage) = &line.step {
                self.can_apply(usage)?;
            }
            self.partitions()?.offers(&line.step)?;
        }
        Ok(())
    }

    /// Runs the final checks after the last step and returns the verdict.
    fn in_the_end(&mut self, must_converge: bool) -> Verdict {
        let result = self.finish().and_then(|()| if must_converge { self.converge() } else { Ok(()) });
        let verdict = self.close(&Line::unnumbered(Step::Settle), result);
        self.environment.during(IN_THE_END, verdict.unwrap_or(Verdict::Pass))
    }

    fn ended(&mut self, line: &Line, end: End) -> Verdict {
        self.target_objects |= matches!(end, End::Fault(Fault::Violated(_)));
        verdict(line, end)
    }

    /// Checks the whole cluster after a step. Returns a verdict if the run is over.
    fn close(&mut self, line: &Line, result: Result<(), End>) -> Option<Verdict> {
        let mut end = result.err().map(|end| self.ended(line, end));
        let view = self.view().unwrap_or_else(|fault| {
            end.get_or_insert_with(|| self.ended(line, fault.into()));
            self.seen.clone()
        });
        // A violated invariant is more informative than the step that exposed it.
        if let Err(broken) = self.judge(&line.step, &view)
            && !matches!(end, Some(Verdict::Inconclusive { .. }))
        {
            end = Some(verdict(line, broken.into()));
        }
        self.environment.scene(&line.step).cluster = Some(view);
        end
    }

    /// Checks and stores the view after a step.
    fn judge(&mut self, step: &Step, view: &View) -> Result<(), super::invariant::Broken> {
        let wiped =
            if let Step::Wipe { node } = step { node.member().or(self.environment.former) } else { None };
        self.restarted.extend(view.down.iter().copied().chain(wiped));
        let before = std::mem::replace(&mut self.seen, view.clone());
        if before.topics == view.topics {
            return Ok(());
        }
        self.history.look(view)?;
        if self.is_simulated { judge::step(&before, view, &self.restarted, wiped) } else { Ok(()) }
    }

    fn view(&mut self) -> Result<View, Fault> {
        let mut view = View {
            down: self.environment.down.clone(),
            paused: self.environment.paused.clone(),
            cut: self.environment.cut.clone(),
            ..View::default()
        };
        let running = self.environment.running();
        for &node in &running {
            let controller = match self.partitions()?.controller(node) {
                // Only a step that names the controller needs one.
                Err(Fault::Unsupported(_)) => None,
                controller => controller?,
            };
            view.controller.insert(node, controller);
        }
        for topic in self.topics.clone() {
            let mut said = BTreeMap::new();
            for &node in &running {
                let partition = self.partitions()?.partition(node, &topic.name)?;
                let replica = if topic.replicas.contains(&node) {
                    self.partitions()?.replica(node, &topic.name)?
                } else {
                    None
                };
                said.insert(node, PartitionReport { partition, replica });
            }
            view.topics.insert(topic.name, said);
        }
        Ok(view)
    }

    /// Checks that every acknowledged record is readable at the end.
    fn finish(&mut self) -> Result<(), End> {
        for topic in self.topics.clone() {
            // Brokers write to their internal topics themselves.
            if !self.history.knows(&topic.name) || topic.name.starts_with("__") {
                continue;
            }
            if polled(self.look_at(&topic.name, &PartitionExpectation::Led, None))?.is_err() {
                self.repair()?;
            }
            let read = self.wait(|player| {
                player.consume(&topic.name, None)?;
                player.history.is_complete(&topic.name)
            });
            // The record is not merely late. It is lost.
            read.map_err(|end| end.violating(FinalRead::CLAUSE))?;
        }
        Ok(())
    }

    // ---- access to the target ----

    fn partitions(&mut self) -> Result<&mut dyn Partitions, Fault> {
        self.environment.system.partitions().ok_or_else(|| unsupported(Capability::Cluster))
    }

    fn clients(&mut self) -> Result<&mut dyn Clients, Fault> {
        self.environment.system.clients().ok_or_else(|| unsupported(Capability::Cluster))
    }
}

impl HasEnvironment for Player {
    fn environment(&mut self) -> &mut Environment {
        &mut self.environment
    }

    fn resolve(&mut self, who: NodeRef) -> Result<Member, End> {
        let node = match who {
            NodeRef::Node(node) => return Ok(node),
            NodeRef::Controller => self.wait(Self::agreed_controller)?,
            NodeRef::Leader => {
                let topic = self
                    .topics
                    .first()
                    .ok_or_else(|| wrong("leader without a topic", "a topic"))?
                    .name
                    .clone();
                self.wait(|player| player.agreed_leader(&topic))?
            }
            NodeRef::Former => self.environment.former.ok_or_else(|| {
                wrong("`former` before any step named the controller", "controller before former")
            })?,
            NodeRef::Client(_) => return Err(wrong(who.to_string(), "a node of a cluster")),
        };
        Ok(*self.environment.former.insert(node))
    }
}
