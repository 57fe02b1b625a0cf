//! Plays scenarios with `needs: live` on a library that runs its own timers. `specs/scenarios.md` describes
//! the steps and `specs/adapter.md` the rules.
//!
//! Every run starts and ends with a record that all nodes must apply. In between, progress is required only
//! of a majority that is fully connected and cut off from all other nodes, since Raft does not guarantee
//! progress under partial partitions. While the voters are unknown, progress is required only of the full
//! group.

mod history;
mod members;
mod race;
mod reads;
mod steady;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::environment::{Environment, HasEnvironment};
use super::online::{AT_THE_END, at_the_end};
use super::steps::wrong;
use super::{Act, BEGINNING, End, Played, Verdict, caught, open, verdict, verdict_in};
use crate::checks::Observation;
use crate::checks::live::apply::shown;
use crate::checks::live::progress::{Awaited, Wait};
use crate::scenario::{
    ExpectedOutcome, Judge, Line, LiveStep, Member, NodeRef, Produce, Role, Scenario, Step, Value,
};
use crate::targets::live::{Live, Status};
use crate::targets::{Builder, Capability, Entry, Fault, NodeView};
use crate::wording::{join, prefixed};
use history::History;

/// The polling interval.
const LOOK: Duration = Duration::from_millis(25);
/// Timeout for a call that should succeed. After a proposal times out, the next one waits twice as long.
const CALL: Duration = Duration::from_secs(1);
/// Timeout for a call to a node without a majority.
const MINORITY_CALL_TIMEOUT: Duration = Duration::from_millis(100);
/// Timeout for a proposal that should still be in flight during the next step.
const BRIEF_CALL: Duration = Duration::from_millis(1);
/// Default time that the group has to make progress. A scenario can override it.
const WITHIN: Duration = Duration::from_secs(30);

/// Plays a scenario on a fresh system.
pub(super) fn play(scenario: &Scenario, builder: &mut dyn Builder, seed: u64) -> Played {
    let mut player = match Player::open(scenario, builder, seed) {
        Ok(player) => player,
        Err(verdict) => return Played::new(verdict, Vec::new()),
    };
    let taken = scenario.steps.iter().try_for_each(|line| {
        let taken = player.take(line);
        player.scene(&line.step);
        taken.map(drop)
    });
    let ended = taken.and_then(|()| player.finish().inspect_err(|_| player.scene(AT_THE_END)));
    player.environment.played(ended.err().unwrap_or(Verdict::Pass))
}

/// One run.
pub(crate) struct Player {
    environment: Environment,
    judge: Judge,
    reads: bool,
    capabilities: BTreeSet<Capability>,
    is_simulated: bool,
    /// The voters. `None` from when a change is requested until all nodes have completed one.
    voters: Option<Vec<Member>>,
    history: History,
    /// The running nodes' statuses at the last poll.
    statuses: BTreeMap<Member, Status>,
    /// The time spent in waits and calls.
    now: Duration,
    /// Why the last proposal failed.
    last_error: Option<String>,
}

impl Player {
    /// Builds the group and waits until it is working.
    pub(crate) fn open(head: &Scenario, builder: &mut dyn Builder, seed: u64) -> Result<Self, Verdict> {
        let mut environment = Environment::new(open(head, builder, seed)?, head);
        if head.within_seconds.is_none() {
            environment.within = WITHIN;
        }
        let mut player = Self {
            environment,
            judge: head.judge,
            reads: builder.capabilities().contains(&Capability::LinearizableReads),
            capabilities: builder.capabilities(),
            is_simulated: is_simulated(&builder.capabilities()),
            voters: Some(head.quorum.clone()),
            history: History::default(),
            statuses: BTreeMap::new(),
            now: Duration::ZERO,
            last_error: None,
        };
        caught(|| player.settle()).flatten().map_err(|end| verdict_in(BEGINNING, end))?;
        Ok(player)
    }

    /// Takes a step. Returns false if the step was impossible and only invariants are checked.
    pub(crate) fn take(&mut self, line: &Line) -> Result<bool, Verdict> {
        let taken = caught(|| self.perform(&line.step).and_then(|()| self.look()));
        match taken.map_err(|panic| verdict(line, panic))? {
            Ok(()) => Ok(true),
            Err(End::Wrong { found, expected }) if self.judge == Judge::Invariants => {
                self.environment.acts.push(Act::PassedOver(format!("found {found}, expected {expected}")));
                Ok(false)
            }
            Err(end) => Err(verdict(line, end)),
        }
    }

    /// Repairs all faults, after which every node must catch up.
    pub(crate) fn finish(&mut self) -> Result<(), Verdict> {
        let checks =
            [Self::repair, Self::restore_voters, Self::settle, Self::demand_reads, Self::check_steady];
        caught(|| checks.iter().try_for_each(|check| check(self))).flatten().map_err(at_the_end)
    }

    pub(crate) fn declares(&self, capability: Capability) -> bool {
        self.capabilities.contains(&capability)
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.is_simulated
    }

    pub(crate) fn voters(&self) -> Option<&[Member]> {
        self.voters.as_deref()
    }

    pub(crate) fn down(&self) -> &BTreeSet<Member> {
        &self.environment.down
    }

    pub(crate) fn paused(&self) -> &BTreeSet<Member> {
        &self.environment.paused
    }

    /// The node that claimed to lead the latest term at the last poll.
    pub(crate) fn leader(&self) -> Option<Member> {
        self.leader_among(&self.environment.members, 0)
    }

    /// Summarizes the state for the search, without node ids: faults, leaders, lagging nodes and elections so
    /// far.
    pub(crate) fn outline(&self) -> [usize; 6] {
        let longest = self.statuses.values().map(|status| status.applied.len()).max();
        let count = |is: &dyn Fn(&Status) -> bool| self.statuses.values().filter(|status| is(status)).count();
        [
            self.environment.down.len(),
            self.environment.paused.len(),
            self.environment.cut.len(),
            count(&|status| status.leads),
            count(&|status| Some(status.applied.len()) < longest),
            self.history.terms_led().min(4),
        ]
    }

    /// Takes the recorded scenes, if the run has failed.
    pub(crate) fn scenes_of_failure(&mut self, verdict: &Verdict) -> Vec<super::Scene> {
        self.environment.scenes_of_failure(verdict)
    }

    /// Records the scene of a step that a search took. A run in simulated time can be replayed instead.
    pub(crate) fn record(&mut self, step: Option<&Step>) {
        if !self.is_simulated {
            self.scene(step.map_or_else(|| AT_THE_END.to_owned(), Step::to_string));
        }
    }

    fn scene(&mut self, step: impl ToString) {
        let view = |status: &Status| NodeView {
            role: if status.leads { Role::Leader } else { Role::Follower },
            epoch: status.term.unwrap_or(0),
            leader: None,
            voted: None,
            log_start: 0,
            log: status.applied.iter().map(|value| Entry { epoch: 0, value: Some(value.clone()) }).collect(),
            committed: status.applied.len() as u64,
        };
        let views =
            self.environment.members.iter().map(|node| (*node, self.statuses.get(node).map(view))).collect();
        self.environment.scene(step).views = views;
    }

    fn perform(&mut self, step: &Step) -> Result<(), End> {
        match step {
            Step::Produce(produce) => self.propose(produce),
            Step::Settle => self.settle(),
            Step::Campaign { node, .. } => self.campaign(*node),
            Step::Live(step) => self.perform_live(step),
            _ if self.perform_on_environment(step)? => Ok(()),
            _ => Err(wrong(format!("\"{step}\""), "a step for live libraries")),
        }
    }

    fn perform_live(&mut self, step: &LiveStep) -> Result<(), End> {
        match step {
            LiveStep::Reconfigure { voters, at: None } => self.reconfigure(voters),
            LiveStep::Reconfigure { voters, at: Some(at) } => self.request_voters(*at, voters),
            LiveStep::Transfer { from, to } => self.request_transfer(*from, *to),
            LiveStep::Pass { ms } => self.pass(Duration::from_millis((*ms).into())),
            LiveStep::Read { at } => {
                let node = self.resolve(*at)?;
                if self.environment.down.contains(&node) || self.environment.paused.contains(&node) {
                    return Err(wrong(format!("{node} down or paused"), "a running node"));
                }
                self.read_once(node, LOOK)
            }
            LiveStep::Race { ms } => self.race(Duration::from_millis((*ms).into())),
        }
    }

    fn live(&mut self) -> Result<&mut dyn Live, Fault> {
        self.environment.system.live().ok_or_else(|| Fault::Unsupported(format!("no {}", Capability::Live)))
    }

    fn look(&mut self) -> Result<(), End> {
        let running = self.environment.running();
        for node in self.environment.members.clone() {
            let status =
                if running.contains(&node) { answered(self.live()?.status(node))?.flatten() } else { None };
            let judged = self.history.look(node, status.as_ref(), self.now);
            match status {
                Some(status) => self.statuses.insert(node, status),
                None => self.statuses.remove(&node),
            };
            judged?;
        }
        Ok(())
    }

    fn pass(&mut self, time: Duration) -> Result<(), End> {
        self.environment.clock()?.pass(time)?;
        self.now += time;
        self.look()
    }

    /// Returns the running nodes that must make progress, if any.
    pub(crate) fn majority(&self) -> Option<Vec<Member>> {
        let (running, cut) = (self.environment.running(), &self.environment.cut);
        let cuts = |one: Member, other: Member| {
            usize::from(cut.contains(&(one, other))) + usize::from(cut.contains(&(other, one)))
        };
        running.iter().find_map(|first| {
            let (inside, outside): (Vec<Member>, Vec<Member>) =
                running.iter().partition(|node| cuts(*first, **node) == 0);
            let all = |others: &[Member], count| {
                inside.iter().all(|one| others.iter().all(|other| cuts(*one, *other) == count))
            };
            let is_quorum = match &self.voters {
                Some(voters) => {
                    2 * voters.iter().filter(|voter| inside.contains(voter)).count() > voters.len()
                }
                None => inside.len() == self.environment.members.len(),
            };
            (is_quorum && all(&inside, 0) && all(&outside, 2)).then_some(inside)
        })
    }

    /// Returns the node in `nodes` that claims the latest term. Without terms, `turn` picks among those that
    /// claim to lead.
    fn leader_among(&self, nodes: &[Member], turn: usize) -> Option<Member> {
        let claims = || self.statuses.iter().filter(|(node, status)| status.leads && nodes.contains(node));
        let latest = claims().map(|(_, status)| status.term).max()?;
        let best: Vec<Member> =
            claims().filter(|(_, status)| status.term == latest).map(|(node, _)| *node).collect();
        Some(best[turn % best.len()])
    }

    /// Describes all nodes as of the last poll, for a failure message.
    fn states(&self) -> String {
        let state = |node: &Member| match self.statuses.get(node) {
            Some(Status { leads, term, applied }) => {
                let role = if *leads { "leading" } else { "not leading" };
                format!("{node} {role}{} with {}", prefixed(" in term ", term), shown(applied))
            }
            None if self.environment.down.contains(node) => format!("{node} down"),
            None => format!("{node} without a status"),
        };
        join(self.environment.members.iter().map(state), "; ")
    }

    /// Observes that something has not happened yet. That fails once the time limit has passed.
    fn still_awaits(&self, awaited: Awaited<'_>, since: Duration) -> Result<(), End> {
        let (waited, within, last_error) =
            (self.now - since, self.environment.within, self.last_error.as_deref());
        Ok(Wait { awaited, waited, within, nodes: &|| self.states(), last_error }.check()?)
    }

    /// Proposes a record once. Returns it if it is acknowledged.
    fn attempt(&mut self, node: Member, name: &str, within: Duration) -> Result<Option<Value>, End> {
        let (value, claim, began) = (self.history.propose(name), self.history.claim(node), Instant::now());
        let outcome = self.live()?.propose(node, &value, within);
        if !self.is_simulated {
            self.now += began.elapsed().min(within);
        }
        self.last_error = outcome.as_ref().err().map(Fault::to_string);
        let acknowledged = answered(outcome)?.map(|()| value);
        if let Some(value) = &acknowledged {
            self.history.acknowledge(value.clone());
        }
        self.look()?;
        if let Some((term, _)) = claim.filter(|_| acknowledged.is_some() && self.history.claim(node) == claim)
        {
            self.history.served(node, term);
        }
        Ok(acknowledged)
    }

    /// Proposes to whichever of `nodes` leads until a record is acknowledged.
    fn commit(&mut self, nodes: &[Member], name: &str) -> Result<Value, End> {
        let (since, mut within, mut turn) = (self.now, CALL, 0);
        self.look()?;
        loop {
            self.still_awaits(Awaited::CommitBy(nodes), since)?;
            let Some(leader) = self.leader_among(nodes, turn) else {
                self.pass(LOOK)?;
                continue;
            };
            let began = self.now;
            if let Some(value) = self.attempt(leader, name, within)? {
                return Ok(value);
            }
            if self.now - began > within / 2 {
                within = (2 * within).min(4 * CALL);
            }
            turn += 1;
            self.pass(4 * LOOK)?;
        }
    }

    fn propose(&mut self, Produce { to, values, fate: expected, .. }: &Produce) -> Result<(), End> {
        let majority = self.majority();
        if let (None, ExpectedOutcome::Acknowledged) = (to, expected) {
            let nodes = majority.ok_or_else(|| wrong("no connected majority", "one to commit"))?;
            for name in values {
                self.commit(&nodes, name)?;
            }
            return self.read();
        }
        let who = match to {
            Some(who) => *who,
            None => NodeRef::Node(self.await_leader()?),
        };
        let node = self.running_node(who)?;
        let within = match expected {
            ExpectedOutcome::Acknowledged => self.environment.within,
            ExpectedOutcome::Anyhow if majority.is_some_and(|nodes| nodes.contains(&node)) => BRIEF_CALL,
            ExpectedOutcome::Anyhow => MINORITY_CALL_TIMEOUT,
            ExpectedOutcome::Fails | ExpectedOutcome::Refused(_) => CALL / 2,
        };
        for name in values {
            match (self.attempt(node, name, within)?, expected) {
                (Some(value), ExpectedOutcome::Fails | ExpectedOutcome::Refused(_)) => {
                    return Err(wrong(format!("{node} acknowledging {value}"), "no acknowledgement"));
                }
                (None, ExpectedOutcome::Acknowledged) => {
                    return Err(wrong(self.last_error.clone().unwrap_or_default(), "an acknowledgement"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads at every running node. Those without a majority go first, because a deposed leader soon steps
    /// down.
    fn read(&mut self) -> Result<(), End> {
        if !self.reads {
            return Ok(());
        }
        let (mut nodes, majority) = (self.environment.running(), self.majority().unwrap_or_default());
        nodes.sort_by_key(|node| majority.contains(node));
        for node in nodes {
            self.read_once(node, MINORITY_CALL_TIMEOUT)?;
        }
        Ok(())
    }

    /// Has the majority commit a record and waits until all its nodes apply it. Without a majority, just
    /// gives timers time to fire.
    fn settle(&mut self) -> Result<(), End> {
        let Some(nodes) = self.majority() else {
            return (0..8).try_for_each(|_| self.pass(4 * LOOK));
        };
        self.read_early(&nodes)?;
        let goal = self.commit(&nodes, "s")?;
        self.read()?;
        let (since, mut nudged) = (self.now, self.now);
        loop {
            let lacks =
                |node: &Member| self.statuses.get(node).is_none_or(|one| !one.applied.contains(&goal));
            let behind: Vec<Member> = nodes.iter().copied().filter(lacks).collect();
            if behind.is_empty() {
                return Ok(());
            }
            self.still_awaits(Awaited::Apply(&behind, &goal), since)?;
            // Some libraries propagate the commit index only with a later record.
            if let Some(leader) = self.leader_among(&nodes, 0).filter(|_| self.now >= nudged + CALL) {
                self.attempt(leader, "s", CALL)?;
                nudged = self.now;
            }
            self.pass(LOOK)?;
        }
    }

    fn await_leader(&mut self) -> Result<Member, End> {
        self.look()?;
        let Some(nodes) = self.majority() else {
            let leader = self.leader_among(&self.environment.members, 0);
            return leader.ok_or_else(|| wrong("no leader and no connected majority", "a leader"));
        };
        let since = self.now;
        loop {
            self.still_awaits(Awaited::LeaderAmong(&nodes), since)?;
            if let Some(leader) = self.leader_among(&nodes, 0) {
                return Ok(leader);
            }
            self.pass(LOOK)?;
        }
    }
}

impl HasEnvironment for Player {
    fn environment(&mut self) -> &mut Environment {
        &mut self.environment
    }

    fn resolve(&mut self, who: NodeRef) -> Result<Member, End> {
        match who {
            NodeRef::Node(node) => Ok(node),
            NodeRef::Leader => {
                let leader = self.await_leader()?;
                Ok(*self.environment.former.insert(leader))
            }
            _ => self.environment.former.ok_or_else(|| {
                wrong(format!("{who} before any leader"), "a step that names the leader first")
            }),
        }
    }
}

/// Returns a call's result, or `None` if it was refused or is in doubt. Libraries differ in which errors are
/// definite, so none is treated as definite.
fn answered<T>(result: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Fault::Refused(_) | Fault::InDoubt(_)) => Ok(None),
        Err(fault) => Err(fault),
    }
}

/// Whether a live target runs in simulated time: it also offers the message level, or declares `steady`.
pub(crate) fn is_simulated(can: &BTreeSet<Capability>) -> bool {
    can.contains(&Capability::Quorum) || can.contains(&Capability::Steady)
}
