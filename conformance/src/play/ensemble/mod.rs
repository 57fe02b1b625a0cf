//! Plays a scenario on an ensemble: servers of a coordination service, clients, and candidates among them.
//!
//! Time moves by itself there, as in a cluster: whatever is expected is waited for. What clients were told, what servers said and who believed to lead is
//! kept, and judged after each step and in the end ([`history`]).
//!
//! # The end
//! All servers that reach a majority have the same tree in the end, and in it all that was acknowledged. Where they cannot agree on a leader by then, all is healed first.
//!
//! With `judge: invariants` steps do not wait long, so requests overlap, and the play ends with a recovery: see `specs/search/ensembles.md`.
//!
//! # What is not here
//! Candidates do what they do by themselves, all the time.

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

use super::ground::{Ground, Grounded, NotYet};
use super::invariant::Broken;
use super::steps::wrong;
use super::{Act, End, Played, Scene, Verdict, caught, unsupported, verdict};
use crate::scenario::{Client, Expectation, Line, Member, OfEnsemble, Prospect, Role, Scenario, Step, Who};
use crate::target::ensemble::{Candidates, Lines, ServerView, Servers, Sessions, Standing, ZabView};
use crate::target::{Capability, Fault, System};
use epochs::Epochs;
use history::History;
pub use history::{Changed, Outcome};
use oracle::Oracle;
pub(crate) use schedule::Schedule;

/// How long one request may take that need not be acknowledged.
const REQUEST: Duration = Duration::from_secs(6);

/// What an ensemble is like between two steps.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct View {
    /// Servers that are down.
    pub down: BTreeSet<Member>,
    /// Servers that stand still.
    pub paused: BTreeSet<Member>,
    /// Links that are cut, as from and to.
    pub cut: BTreeSet<(Member, Member)>,
    /// What each server says of itself that runs; nothing of one that does not answer.
    pub servers: BTreeMap<Member, Option<ServerView>>,
    /// Where each is on its way to a leader, if the target tells.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub zab: BTreeMap<Member, ZabView>,
    /// What each candidate is.
    pub candidates: BTreeMap<Client, Standing>,
}

/// Plays a scenario.
pub(super) fn play(system: Box<dyn System>, scenario: &Scenario) -> Played {
    if !scenario.judge.is_steps() {
        return schedule::play(system, scenario);
    }
    let mut player = Player::new(system, scenario);
    let mut scenes = Vec::new();
    for line in &scenario.steps {
        let played = caught(|| {
            let result = player.perform(&line.step);
            player.close(line, &mut scenes, result)
        });
        let verdict = match played {
            Ok(None) => continue,
            Ok(Some(verdict)) => verdict,
            // Nothing of a system that panicked is used any more.
            Err(end) => {
                let acts = std::mem::take(&mut player.acts);
                scenes.push(Scene { step: line.step.to_string(), acts, ..Scene::default() });
                verdict(line, end)
            }
        };
        return Played { verdict, scenes, events: Vec::new() };
    }
    let agree = OfEnsemble { prospect: Prospect::TreesAgree, at: None, for_seconds: None };
    let line = Line { line: 0, step: Step::Expect(Expectation::Ensemble(agree)) };
    let result = player.finish();
    let verdict = player.close(&line, &mut scenes, result).unwrap_or(Verdict::Pass);
    let told = "in the end all servers have what was acknowledged";
    if let Some(last) = scenes.last_mut() {
        told.clone_into(&mut last.step);
    }
    let verdict = match verdict {
        Verdict::Fail(failure) => Verdict::Fail(super::Failure { step: told.to_owned(), ..failure }),
        other => other,
    };
    Played { verdict, scenes, events: Vec::new() }
}

/// Plays on one ensemble.
struct Player {
    ground: Ground,
    /// Whom `leader` meant last.
    former: Option<Member>,
    /// Clients that are candidates, each with how many events had reached it before the last step that was no expectation.
    candidates: BTreeMap<Client, u64>,
    history: History,
    epochs: Epochs,
    oracle: Oracle,
    /// Whether time passes only when the player says so.
    is_simulated: bool,
    /// With `judge: invariants`, how long a write marked `anyhow` waits.
    patience: Option<Duration>,
    acts: Vec<Act>,
}

impl Grounded for Player {
    fn ground(&mut self) -> &mut Ground {
        &mut self.ground
    }

    fn resolve(&mut self, who: Who) -> Result<Member, End> {
        match who {
            Who::Node(node) => Ok(node),
            Who::Leader => {
                let node = self.wait(|player| player.agreed_leader())?;
                self.former = Some(node);
                Ok(node)
            }
            Who::Former => {
                let none =
                    || wrong("`former` before any step named the leader".to_owned(), "leader before former");
                self.former.ok_or_else(none)
            }
            Who::Controller | Who::Client(_) => Err(wrong(who.to_string(), "a server of an ensemble")),
        }
    }
}

impl Player {
    fn new(mut system: Box<dyn System>, scenario: &Scenario) -> Self {
        let is_simulated = system.clock().is_some_and(|clock| clock.elapsed().is_some());
        Self {
            ground: Ground::new(system, scenario),
            former: None,
            candidates: BTreeMap::new(),
            history: History::default(),
            epochs: Epochs::new(scenario),
            oracle: Oracle::new(is_simulated && scenario.config.is_empty()),
            is_simulated,
            patience: None,
            acts: Vec::new(),
        }
    }

    /// Looks at everything after a step. Something came of it if the play is over.
    fn close(&mut self, line: &Line, scenes: &mut Vec<Scene>, result: Result<(), End>) -> Option<Verdict> {
        let mut end = result.err().map(|end| verdict(line, end));
        let looked = self.view().map_err(End::from).and_then(|view| {
            let judged = self.judge(&view);
            Ok((view, judged?))
        });
        let view = match looked {
            Ok((view, ())) => view,
            Err(other) => {
                // What is broken says more than the step at which it shows.
                let is_broken = matches!(other, End::Broken(_));
                if end.is_none() || is_broken && !matches!(end, Some(Verdict::Inconclusive { .. })) {
                    end = Some(verdict(line, other));
                }
                self.view().unwrap_or_default()
            }
        };
        let acts = std::mem::take(&mut self.acts);
        scenes.push(Scene { step: line.step.to_string(), acts, ensemble: Some(view), ..Scene::default() });
        end
    }

    fn judge(&mut self, view: &View) -> Result<(), Broken> {
        self.history.look(view)?;
        self.epochs.look(view, self.is_simulated)?;
        self.believe()
    }

    /// Judges who believed to lead.
    fn believe(&mut self) -> Result<(), Broken> {
        let beliefs = self.ground.system.candidates().and_then(|candidates| candidates.beliefs().ok());
        beliefs.map_or(Ok(()), |beliefs| self.history.believed(&beliefs))
    }

    fn view(&mut self) -> Result<View, Fault> {
        let mut view = View {
            down: self.ground.down.clone(),
            paused: self.ground.paused.clone(),
            cut: self.ground.cut.clone(),
            ..View::default()
        };
        for node in self.ground.running() {
            if let Some(servers) = self.ground.system.servers() {
                view.servers.insert(node, servers.server(node)?);
                if let Ok(Some(zab)) = servers.zab(node) {
                    view.zab.insert(node, zab);
                }
            }
        }
        for client in self.candidates.keys().copied().collect::<Vec<_>>() {
            view.candidates.insert(client, self.candidates()?.standing(client)?);
        }
        Ok(view)
    }

    /// All that was acknowledged is there in the end, at every server that reaches a majority.
    fn finish(&mut self) -> Result<(), End> {
        if self.ground.system.servers().is_none() {
            return Ok(());
        }
        if self.agreed_leader()?.is_err() {
            self.epochs.thaw();
            self.mend()?;
        }
        self.wait(|player| player.trees_agree())?;
        let nodes = self.ground.in_touch();
        for path in self.history.paths() {
            for node in &nodes {
                let znode = self.wait(|player| player.znode(*node, &path))?;
                self.history.kept(*node, &path, znode.as_ref())?;
            }
        }
        Ok(())
    }

    /// The leader, if all that reach a majority serve and one of them leads.
    fn agreed_leader(&mut self) -> Result<Result<Member, NotYet>, End> {
        let expected = || "one leader, named by all servers that reach a majority".to_owned();
        let mut leader = None;
        for node in self.ground.in_touch() {
            let view = self.servers()?.server(node)?;
            match view.map(|view| view.role) {
                Some(Role::Leader) if leader.is_none() => leader = Some(node),
                Some(Role::Follower | Role::Observer) => {}
                role => {
                    let found = match role {
                        Some(Role::Leader) => format!("{node}, which leads as another does"),
                        Some(role) => format!("{node}, which is {}", role.word()),
                        None => format!("{node}, which does not answer"),
                    };
                    return Ok(Err(NotYet { found, expected: expected() }));
                }
            }
        }
        let none = || NotYet { found: "no server that leads".to_owned(), expected: expected() };
        Ok(leader.ok_or_else(none))
    }

    // ---- what is asked of the target ----

    fn servers(&mut self) -> Result<&mut dyn Servers, Fault> {
        self.ground.system.servers().ok_or_else(|| unsupported(Capability::Ensemble))
    }

    fn sessions(&mut self) -> Result<&mut dyn Sessions, Fault> {
        self.ground.system.sessions().ok_or_else(|| unsupported(Capability::Candidates))
    }

    fn candidates(&mut self) -> Result<&mut dyn Candidates, Fault> {
        self.ground.system.candidates().ok_or_else(|| unsupported(Capability::Candidates))
    }

    fn lines(&mut self) -> Result<&mut dyn Lines, Fault> {
        self.ground.system.lines().ok_or_else(|| unsupported(Capability::Lines))
    }
}
