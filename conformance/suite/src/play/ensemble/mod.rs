//! Plays a scenario on an ensemble: the servers of a coordination service and its clients, some of which are
//! election candidates.
//!
//! As in a cluster, time advances on its own and expectations are polled. Client responses, server reports
//! and leadership beliefs are recorded, and checked after each step and at the end ([`history`]).
//!
//! # Final check
//! At the end, all servers that reach a majority must have the same tree, containing every acknowledged
//! write. If they cannot agree on a leader by then, all faults are repaired first.
//!
//! With `judge: invariants`, steps wait only briefly, so requests overlap, and the run ends with a recovery.
//! See `specs/search/ensembles.md`.
//!
//! # Not controlled
//! Candidates act on their own at all times.

mod epochs;
mod expect;
pub mod history;
mod oracle;
mod recovery;
mod schedule;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::environment::{Environment, HasEnvironment, polled};
use super::invariant::Broken;
use super::steps::wrong;
use super::{End, Played, Verdict, unsupported, verdict};
use crate::checks::Observation;
use crate::checks::zab::liveness::{Leader, ServerRole};
use crate::scenario::{Client, Line, Member, NodeRef, Role, Scenario, Step};
use crate::targets::ensemble::{CandidateStatus, Candidates, Lines, ServerView, Servers, Sessions, ZabView};
use crate::targets::{Capability, Fault, System};
use epochs::Epochs;
use expect::{Polled, as_expectation};
use history::History;
pub use history::{Changed, Outcome};
use oracle::Oracle;
pub(crate) use schedule::Schedule;

/// Timeout for a request that need not be acknowledged.
const REQUEST: Duration = Duration::from_secs(6);

/// The state of an ensemble between steps.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct View {
    /// Servers that are down.
    pub down: BTreeSet<Member>,
    /// Servers that are paused.
    pub paused: BTreeSet<Member>,
    /// Links that are cut, as (from, to).
    pub cut: BTreeSet<(Member, Member)>,
    /// What each running server reports about itself, or `None` if it does not respond.
    pub servers: BTreeMap<Member, Option<ServerView>>,
    /// Each server's progress in joining a leader, if the target reports it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub zab: BTreeMap<Member, ZabView>,
    /// Each candidate's standing.
    pub candidates: BTreeMap<Client, CandidateStatus>,
}

/// Plays a scenario.
pub(super) fn play(system: Box<dyn System>, scenario: &Scenario) -> Played {
    if !scenario.judge.is_steps() {
        return schedule::play(system, scenario);
    }
    let mut player = Player::new(system, scenario);
    let ended = scenario.steps.iter().find_map(|line| {
        player.guarded(line, |player| {
            let result = player.perform(&line.step);
            player.close(line, result)
        })
    });
    let verdict = ended.unwrap_or_else(|| {
        let result = player.finish();
        let verdict = player.close(&Line::unnumbered(Step::Settle), result).unwrap_or(Verdict::Pass);
        player.environment.during("in the end all servers have what was acknowledged", verdict)
    });
    player.environment.played(verdict)
}

/// Plays steps on one ensemble.
struct Player {
    environment: Environment,
    /// Candidate clients, each with the number of events it had received before the last non-expectation
    /// step.
    candidates: BTreeMap<Client, u64>,
    history: History,
    epochs: Epochs,
    oracle: Oracle,
    /// Whether time advances only when the player advances it.
    is_simulated: bool,
    /// With `judge: invariants`, how long a write marked `anyhow` waits.
    write_timeout: Option<Duration>,
}

impl HasEnvironment for Player {
    fn environment(&mut self) -> &mut Environment {
        &mut self.environment
    }

    fn resolve(&mut self, who: NodeRef) -> Result<Member, End> {
        let node = match who {
            NodeRef::Node(node) => return Ok(node),
            NodeRef::Leader => self.wait(Self::agreed_leader)?,
            NodeRef::Former => self
                .environment
                .former
                .ok_or_else(|| wrong("`former` before any step named the leader", "leader before former"))?,
            NodeRef::Controller | NodeRef::Client(_) => {
                return Err(wrong(who.to_string(), "a server of an ensemble"));
            }
        };
        Ok(*self.environment.former.insert(node))
    }
}

impl Player {
    fn new(mut system: Box<dyn System>, scenario: &Scenario) -> Self {
        let is_simulated = system.clock().is_some_and(|clock| clock.elapsed().is_some());
        Self {
            environment: Environment::new(system, scenario),
            candidates: BTreeMap::new(),
            history: History::default(),
            epochs: Epochs::new(scenario),
            oracle: Oracle::new(is_simulated && scenario.config.is_empty()),
            is_simulated,
            write_timeout: None,
        }
    }

    /// Checks the whole ensemble after a step. Returns a verdict if the run is over.
    fn close(&mut self, line: &Line, result: Result<(), End>) -> Option<Verdict> {
        let mut end = result.err().map(|end| verdict(line, end));
        let looked = self.view().map_err(End::from).and_then(|view| Ok(self.judge(&view).map(|()| view)?));
        let view = looked.unwrap_or_else(|other| {
            // A violated invariant is more informative than the step that exposed it.
            let is_broken = matches!(other, End::Broken(_));
            if end.is_none() || is_broken && !matches!(end, Some(Verdict::Inconclusive { .. })) {
                end = Some(verdict(line, other));
            }
            self.view().unwrap_or_default()
        });
        self.environment.scene(&line.step).ensemble = Some(view);
        end
    }

    fn judge(&mut self, view: &View) -> Result<(), Broken> {
        self.history.look(view)?;
        self.epochs.look(view, self.is_simulated)?;
        let beliefs = self.environment.system.candidates().and_then(|candidates| candidates.beliefs().ok());
        beliefs.map_or(Ok(()), |beliefs| self.history.believed(&beliefs))
    }

    fn view(&mut self) -> Result<View, Fault> {
        let mut view = View {
            down: self.environment.down.clone(),
            paused: self.environment.paused.clone(),
            cut: self.environment.cut.clone(),
            ..View::default()
        };
        for node in self.environment.running() {
            if let Some(servers) = self.environment.system.servers() {
                view.servers.insert(node, servers.server(node)?);
                if let Ok(Some(zab)) = servers.zab(node) {
                    view.zab.insert(node, zab);
                }
            }
        }
        view.candidates = self.statuses()?;
        Ok(view)
    }

    fn statuses(&mut self) -> Result<BTreeMap<Client, CandidateStatus>, Fault> {
        let clients: Vec<Client> = self.candidates.keys().copied().collect();
        clients.into_iter().map(|client| Ok((client, self.candidates()?.standing(client)?))).collect()
    }

    /// Checks that every server that reaches a majority has all acknowledged writes at the end.
    fn finish(&mut self) -> Result<(), End> {
        if self.environment.system.servers().is_none() {
            return Ok(());
        }
        if polled(self.agreed_leader())?.is_err() {
            self.epochs.thaw();
            self.repair()?;
        }
        self.wait(Self::agreed_tree)?;
        let nodes = self.environment.in_touch();
        for path in self.history.paths() {
            for node in &nodes {
                let znode = self.wait(|player| player.znode(*node, &path))?;
                self.history.kept(*node, &path, znode.as_ref())?;
            }
        }
        Ok(())
    }

    /// Returns the leader, if all servers that reach a majority are serving and one of them leads.
    fn agreed_leader(&mut self) -> Result<Member, End> {
        as_expectation(self.find_leader())
    }

    fn find_leader(&mut self) -> Polled<Member> {
        let mut leader = None;
        for node in self.environment.in_touch() {
            let role = self.servers()?.server(node)?.map(|view| view.role);
            if let Err(violation) = (ServerRole { node, role, leader }).check() {
                return Ok(Err(violation));
            }
            leader = leader.or((role == Some(Role::Leader)).then_some(node));
        }
        Ok(Leader(leader).check().map(|()| leader.expect("the check requires a leader")))
    }

    // ---- access to the target ----

    fn servers(&mut self) -> Result<&mut dyn Servers, Fault> {
        self.environment.system.servers().ok_or_else(|| unsupported(Capability::Ensemble))
    }

    fn sessions(&mut self) -> Result<&mut dyn Sessions, Fault> {
        self.environment.system.sessions().ok_or_else(|| unsupported(Capability::Candidates))
    }

    fn candidates(&mut self) -> Result<&mut dyn Candidates, Fault> {
        self.environment.system.candidates().ok_or_else(|| unsupported(Capability::Candidates))
    }

    fn lines(&mut self) -> Result<&mut dyn Lines, Fault> {
        self.environment.system.lines().ok_or_else(|| unsupported(Capability::Lines))
    }
}
