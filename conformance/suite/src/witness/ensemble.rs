//! Translates an ensemble case into the moments that must occur, in order, on the model `zab`.
//!
//! Any request that changes the tree is one transaction in the model, and the search remembers its zxid. A
//! killed server looks for a leader and finds none. A paused or isolated server keeps its state and receives
//! nothing.

use std::collections::BTreeMap;

use highwater_model::family::Family;
use highwater_model::zab::state::{Mode, Plan as Sync, SERVERS_MAX, State, Zxid, phase};
use highwater_model::zab::{Action, Bounds, Zab};

use super::search::{Goal, Stages};
use crate::scenario::{
    Change, Changes, Client, ClientAction, EnsembleExpectation, Expectation, ExpectedOutcome, Kind,
    MessageSelector, NodeRef, OfEnsemble, Role, Scenario, Step, Value,
};

/// The maximum number of transactions in the model.
const TRANSACTIONS_MAX: usize = 5;
const NO_SESSIONS: &str = "candidates and sessions are not in the model";

/// A moment to reach, and what is allowed on the way.
pub(super) struct Stage {
    leave: AllowedActions,
    moment: Condition,
}

/// The actions that the case's steps so far allow. Sets of servers are bit masks.
#[derive(Debug, Clone, Copy, Default)]
struct AllowedActions {
    /// The servers that are down.
    down: u8,
    /// The servers that are running but cut off from all others.
    apart: u8,
    /// The server that stops.
    ends: Option<u8>,
    /// Whether it loses its unflushed data when it stops.
    loses: bool,
    /// The learner whose link breaks.
    breaks: Option<u8>,
    /// A transaction is proposed, for a client of this server or of any server.
    proposes: Option<Option<u8>>,
    /// The packets that are held back: one bit for each [`PacketKind`] between a learner and a leader.
    held: u128,
}

/// Packet kinds. The model has an action for the arrival of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PacketKind {
    FollowerInfo,
    LeaderInfo,
    AckEpoch,
    /// DIFF, TRUNC or SNAP.
    Opening,
    NewLeader,
    AckNewLeader,
    UpToDate,
    Proposal,
    Ack,
    Commit,
}

/// A condition that must hold.
#[derive(Debug, Clone)]
enum Condition {
    /// The server is looking for a leader.
    Looking(u8),
    /// This server leads, or any server does. With `not`, another server leads.
    Leads { server: Option<u8>, not: bool },
    /// No reachable server leads.
    NobodyLeads,
    /// The server follows and serves.
    Serves(u8),
    /// The server does not lead an established epoch.
    LeadsNot(u8),
    /// One server, or every running server, has elected this leader, established or not.
    Elected(Option<u8>, u8),
    /// The accepted epoch of one server, or of every running server.
    Accepted(Option<u8>, u8),
    /// The current epoch of one server, or of every running server.
    Current(Option<u8>, u8),
    /// This many transactions have been proposed.
    Proposed(u8),
    /// Whether this transaction is delivered, at one server or at the leader.
    Delivered(Option<u8>, usize, bool),
    /// All running servers have delivered the same transactions.
    Agree,
    /// A packet of this kind is in flight to or from a learner.
    UnderWay(PacketKind, u8),
}

impl PacketKind {
    const fn bit(self, learner: u8, leader: u8) -> u128 {
        1 << ((self as usize * SERVERS_MAX + learner as usize) * SERVERS_MAX + leader as usize)
    }

    /// Returns a packet's kind, learner and leader. At this granularity the model has no notifications or
    /// pings.
    fn of(selector: &MessageSelector, index: impl Fn(NodeRef) -> Option<u8>) -> Option<(Self, u8, u8)> {
        let (from, to) = (index(selector.from.into())?, index(selector.to.into())?);
        let way = match selector.kind {
            Kind::FollowerInfo => Self::FollowerInfo,
            Kind::LeaderInfo => Self::LeaderInfo,
            Kind::AckEpoch => Self::AckEpoch,
            Kind::Diff | Kind::Trunc | Kind::Snap => Self::Opening,
            Kind::NewLeader => Self::NewLeader,
            Kind::AckNewLeader => Self::AckNewLeader,
            Kind::UpToDate => Self::UpToDate,
            Kind::Proposal => Self::Proposal,
            Kind::Ack => Self::Ack,
            Kind::Commit => Self::Commit,
            _ => return None,
        };
        let says = matches!(way, Self::FollowerInfo | Self::AckEpoch | Self::AckNewLeader | Self::Ack);
        Some(if says { (way, from, to) } else { (way, to, from) })
    }

    fn is_under_way(self, state: &State, learner: u8) -> bool {
        let at = &state.servers[usize::from(learner)];
        let leader = || &state.servers[state.leader_of(learner.into())];
        match self {
            Self::FollowerInfo => at.phase == phase::LOOKING,
            Self::LeaderInfo => at.phase == phase::REGISTERED,
            Self::AckEpoch => matches!(at.phase, phase::ACCEPTED | phase::REPEATING),
            Self::Opening | Self::NewLeader => matches!(at.phase, phase::SYNCING | phase::SYNCED),
            Self::AckNewLeader => at.phase == phase::READY,
            Self::UpToDate => at.phase == phase::JOINED && leader().phase == phase::ESTABLISHED,
            Self::Proposal => at.phase == phase::SERVING && at.received < leader().log.len(),
            Self::Ack => at.phase == phase::SERVING && at.acked < at.received,
            Self::Commit => at.phase == phase::SERVING && at.told < leader().delivered.min(at.received),
        }
    }
}

impl Goal<Zab> for Stage {
    /// The zxid of each transaction.
    type Memory = [Zxid; TRANSACTIONS_MAX];

    fn holds(&self, state: &State, memory: Self::Memory) -> bool {
        self.moment.holds(state, self.leave, memory)
    }

    fn may(&self, state: &State, action: &Action) -> bool {
        // Propose one transaction at a time.
        let is_proposed = matches!(self.moment, Condition::Proposed(count) if state.transactions >= count);
        self.leave.covers(state, action) && !(is_proposed && matches!(action, Action::Propose { .. }))
    }

    fn remember(&self, state: &State, mut memory: Self::Memory) -> Self::Memory {
        if let Condition::Proposed(count) = self.moment {
            memory[usize::from(count - 1)] = proposed(state, memory).unwrap_or_default();
        }
        memory
    }
}

/// The last transaction of an established leader, if it is not in `known`.
fn proposed(state: &State, known: [Zxid; TRANSACTIONS_MAX]) -> Option<Zxid> {
    let leaders = state.servers.iter().filter(|server| server.phase == phase::ESTABLISHED);
    leaders.map(|leader| leader.log.last()).find(|zxid| *zxid != 0 && !known.contains(zxid))
}

impl AllowedActions {
    fn is_away(self, server: u8) -> bool {
        (self.down | self.apart) >> server & 1 == 1
    }

    /// Whether the action is spontaneous or allowed by the case.
    fn covers(self, state: &State, action: &Action) -> bool {
        let leader_of = |learner: u8| state.leader_of(learner.into()) as u8;
        let arrives = |way: PacketKind, learner: u8| {
            let leader = leader_of(learner);
            self.held & way.bit(learner, leader) == 0 && !self.is_away(learner) && !self.is_away(leader)
        };
        let plan = |learner: u8| Sync::unpack(state.servers[usize::from(learner)].plan);
        match *action {
            Action::Elect { leader, follower } | Action::Join { leader, follower } => {
                self.held & PacketKind::FollowerInfo.bit(follower, leader) == 0
                    && !self.is_away(leader)
                    && !self.is_away(follower)
            }
            Action::LeaderInfo { learner } => arrives(PacketKind::LeaderInfo, learner),
            Action::AckEpoch { learner, .. } => arrives(PacketKind::AckEpoch, learner),
            Action::Sync { learner } => arrives(PacketKind::Opening, learner),
            Action::NewLeader { learner } => {
                // A truncation has already arrived separately.
                arrives(PacketKind::NewLeader, learner)
                    && (plan(learner).mode == Mode::Trunc || arrives(PacketKind::Opening, learner))
            }
            Action::AckNewLeader { learner } => arrives(PacketKind::AckNewLeader, learner),
            Action::UpToDate { learner } => arrives(PacketKind::UpToDate, learner),
            Action::Proposal { learner } => arrives(PacketKind::Proposal, learner),
            Action::Ack { learner } => arrives(PacketKind::Ack, learner),
            Action::Commit { learner } => arrives(PacketKind::Commit, learner),
            Action::Propose { leader } => self.proposes.is_some_and(|at| {
                let serves = |at: u8| {
                    at == leader || state.servers[usize::from(at)].learns() && leader_of(at) == leader
                };
                self.down >> leader & 1 == 0 && at.is_none_or(serves)
            }),
            Action::Log { leader } => self.down >> leader & 1 == 0,
            // No server gives up on a reachable peer.
            Action::Disconnect { learner } => {
                self.ends == Some(learner)
                    || self.breaks == Some(learner)
                    || self.is_away(learner)
                    || self.is_away(leader_of(learner))
            }
            Action::GiveUp { leader } => {
                let is_alone = state.learners(leader.into()).all(|learner| self.is_away(learner as u8));
                self.ends == Some(leader) || is_alone && self.down | self.apart != 0
            }
            Action::Restart { server } | Action::CrashInSync { learner: server } => {
                self.loses && self.ends == Some(server)
            }
            Action::Notify { .. }
            | Action::Decide { .. }
            | Action::Abandon { .. }
            | Action::Stabilise { .. } => false,
        }
    }
}

impl Condition {
    /// Whether the condition holds.
    fn holds(&self, state: &State, leave: AllowedActions, zxids: [Zxid; TRANSACTIONS_MAX]) -> bool {
        let at = |server: u8| &state.servers[usize::from(server)];
        // The leader that the reachable servers follow.
        let leader = || {
            (0..SERVERS_MAX as u8).find(|&server| {
                at(server).phase == phase::ESTABLISHED
                    && !leave.is_away(server)
                    && state.learners(server.into()).any(|learner| at(learner as u8).phase == phase::SERVING)
            })
        };
        let all = |of: Option<u8>, is_so: &dyn Fn(u8) -> bool| match of {
            Some(server) => is_so(server),
            None => (0..SERVERS_MAX as u8).filter(|server| leave.down >> server & 1 == 0).all(is_so),
        };
        match *self {
            Self::Looking(server) => at(server).phase == phase::LOOKING,
            Self::Leads { server, not } => {
                leader().is_some_and(|leader| server.is_none_or(|server| (leader == server) != not))
            }
            Self::NobodyLeads => leader().is_none(),
            Self::Serves(server) => at(server).phase == phase::SERVING,
            Self::LeadsNot(server) => at(server).phase != phase::ESTABLISHED,
            Self::Elected(of, leader) => all(of, &|server| at(server).leader == leader + 1),
            Self::Accepted(of, epoch) => all(of, &|server| at(server).accepted == epoch),
            Self::Current(of, epoch) => all(of, &|server| at(server).current == epoch),
            Self::Proposed(count) => state.transactions == count && proposed(state, zxids).is_some(),
            Self::Delivered(of, transaction, is) => of.or_else(leader).is_some_and(|server| {
                let has = at(server).log.prefix(at(server).delivered).contains(zxids[transaction]);
                at(server).phase != phase::LOOKING && has == is
            }),
            Self::Agree => {
                let delivered = |server: u8| at(server).log.prefix(at(server).delivered);
                leader().is_some_and(|leader| all(None, &|server| delivered(server) == delivered(leader)))
            }
            Self::UnderWay(way, learner) => way.is_under_way(state, learner),
        }
    }
}

/// Translates a case to the model.
///
/// # Errors
/// What the model cannot express.
pub(super) fn plan(scenario: &Scenario) -> Result<(Zab, Stages<Stage>), String> {
    let servers = scenario.ensemble.len();
    if servers > SERVERS_MAX {
        return Err(format!("{servers} servers: the model has room for {SERVERS_MAX}"));
    }
    if !scenario.observers.is_empty() {
        return Err("observers: every server of the model votes".to_owned());
    }
    let mut planner = Planner {
        scenario,
        leave: AllowedActions::default(),
        at: BTreeMap::new(),
        nodes: BTreeMap::new(),
        transactions: 0,
        crashes: 0,
        stages: Stages::new(),
        leaderless: false,
    };
    planner.begin();
    for line in &scenario.steps {
        planner.stages.begin(line);
        planner.step(&line.step).map_err(|why| planner.stages.refusal(&why))?;
    }
    let bounds = Bounds {
        servers: u8::try_from(servers).unwrap_or(u8::MAX),
        epochs: 6,
        transactions: planner.transactions,
        counter: 3,
        restarts: planner.crashes,
        // A leader's log reaches back to the beginning, unless a snapshot is requested.
        snapshots: 0,
        stabilise: 0,
        full_election: 0,
    };
    Ok((Zab::new(bounds, Default::default()), planner.stages))
}

struct Planner<'a> {
    scenario: &'a Scenario,
    leave: AllowedActions,
    /// The server of each client that is bound to one.
    at: BTreeMap<Client, u8>,
    /// Each znode's value after each transaction that changed it, oldest first. `None` if it was deleted.
    nodes: BTreeMap<String, Vec<(usize, Option<Value>)>>,
    transactions: u8,
    crashes: u8,
    stages: Stages<Stage>,
    /// Whether the case's last expectation was that nobody leads. Writes made then are lost.
    leaderless: bool,
}

impl Planner<'_> {
    fn index(&self, who: NodeRef) -> Option<u8> {
        let member = who.member()?;
        let place = self.scenario.ensemble.iter().position(|server| *server == member)?;
        u8::try_from(place).ok()
    }

    fn server(&self, who: NodeRef) -> Result<u8, String> {
        self.index(who).ok_or_else(|| format!("the case does not say which server {who} is"))
    }

    fn push(&mut self, leave: AllowedActions, moment: Condition) {
        self.stages.push(Stage { leave, moment }, true);
    }

    /// Adds the initial moments: all servers are up, and the last one leads.
    fn begin(&mut self) {
        let last = self.scenario.ensemble.len() as u8 - 1;
        let followers = (0..last).map(Condition::Serves);
        for moment in std::iter::once(Condition::Leads { server: Some(last), not: false }).chain(followers) {
            self.stages.push(Stage { leave: self.leave, moment }, false);
        }
    }

    fn step(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Kill { node } | Step::Stop { node } => self.ends(*node, false)?,
            Step::Crash { node } => self.ends(*node, true)?,
            Step::Start { node } => {
                let server = self.server(*node)?;
                self.leave.down &= !(1 << server);
                self.leave.apart &= !(1 << server);
            }
            Step::Wipe { .. } => return Err("the model's disks are not lost".to_owned()),
            Step::Pause { node } | Step::Isolate { node } => {
                self.leave.apart |= 1 << self.server(*node)?;
            }
            Step::Resume { node } | Step::Heal { node: Some(node) } => {
                self.leave.apart &= !(1 << self.server(*node)?);
            }
            Step::Heal { node: None } => self.leave.apart = 0,
            Step::Hold(selector) => {
                if let Some((way, learner, leader)) = PacketKind::of(selector, |who| self.index(who)) {
                    self.leave.held |= way.bit(learner, leader);
                }
            }
            Step::Deliver(selector) | Step::Drop(selector) => {
                let Some((way, learner, leader)) = PacketKind::of(selector, |who| self.index(who)) else {
                    return Ok(());
                };
                self.leave.held &= !way.bit(learner, leader);
                if matches!(step, Step::Drop(_)) && self.leave.down >> learner & 1 == 0 {
                    // The connection is lost with the packet.
                    let leave = AllowedActions { breaks: Some(learner), ..self.leave };
                    self.push(leave, Condition::Looking(learner));
                }
            }
            Step::ForgeNotification(_) => return Err("the model's servers do not forge messages".to_owned()),
            Step::Client(ClientAction::Connect { client, to: Some(to) }) => {
                _ = self.at.insert(*client, self.server(*to)?)
            }
            Step::Client(ClientAction::Connect { client, to: None }) => _ = self.at.remove(client),
            Step::Client(ClientAction::Change(changes)) => self.change(changes)?,
            Step::Client(_) => return Err(NO_SESSIONS.to_owned()),
            Step::Expect(expectation) => {
                if let Some(moment) = self.expectation(expectation)? {
                    self.leaderless = matches!(moment, Condition::NobodyLeads);
                    self.push(self.leave, moment);
                }
            }
            _ => return Err("the model has no such step".to_owned()),
        }
        Ok(())
    }

    fn ends(&mut self, node: NodeRef, loses: bool) -> Result<(), String> {
        let server = self.server(node)?;
        let leave = AllowedActions { ends: Some(server), loses, ..self.leave };
        self.crashes += u8::from(loses);
        self.push(leave, Condition::Looking(server));
        self.leave.down |= 1 << server;
        self.leave.apart &= !(1 << server);
        Ok(())
    }

    fn change(&mut self, changes: &Changes) -> Result<(), String> {
        let is_written = match changes.fate {
            ExpectedOutcome::Acknowledged => true,
            ExpectedOutcome::Fails => !self.leaderless,
            ExpectedOutcome::Refused(_) => false,
            ExpectedOutcome::Anyhow => return Err("the case leaves open whether it is written".to_owned()),
        };
        if !is_written {
            return Ok(());
        }
        let transaction = usize::from(self.transactions);
        if transaction == TRANSACTIONS_MAX {
            return Err(format!("the model has room for {TRANSACTIONS_MAX} transactions"));
        }
        self.transactions += 1;
        for change in &changes.changes {
            let value = match change {
                Change::Create { ephemeral: true, .. } => return Err(NO_SESSIONS.to_owned()),
                Change::Create { value, .. } | Change::Set { value, .. } => Some(value.clone()),
                Change::Delete { .. } => None,
                Change::Check { .. } => continue,
            };
            self.nodes.entry(change.path().to_owned()).or_default().push((transaction, value));
        }
        let (at, is_acknowledged) =
            (self.at.get(&changes.client).copied(), changes.fate == ExpectedOutcome::Acknowledged);
        let leave = AllowedActions { proposes: Some(at), ..self.leave };
        self.stages.push(Stage { leave, moment: Condition::Proposed(self.transactions) }, !is_acknowledged);
        if is_acknowledged {
            self.push(self.leave, Condition::Delivered(at, transaction, true));
        }
        Ok(())
    }

    /// The moment for an expectation, if the model can express it.
    fn expectation(&self, expectation: &Expectation) -> Result<Option<Condition>, String> {
        Ok(Some(match expectation {
            Expectation::Role { node, role, not } => {
                let server = self.server((*node).into())?;
                match (role, not) {
                    (Role::Leader, true) => Condition::LeadsNot(server),
                    (Role::Leader, false) => Condition::Leads { server: Some(server), not: false },
                    (Role::Follower, false) => Condition::Serves(server),
                    _ => return Ok(None),
                }
            }
            Expectation::NoLeader => Condition::NobodyLeads,
            Expectation::Held(selector) => match PacketKind::of(selector, |who| self.index(who)) {
                Some((way, learner, _)) => Condition::UnderWay(way, learner),
                None => return Ok(None),
            },
            Expectation::NotHeld { .. } => return Ok(None),
            Expectation::Ensemble(expected) => return self.condition(expected).map(Some),
            _ => return Err("the model has no such step".to_owned()),
        }))
    }

    fn condition(&self, expectation: &OfEnsemble) -> Result<Condition, String> {
        let at = expectation.at.map(|at| self.server(at)).transpose()?;
        let epoch = |epoch: u64| u8::try_from(epoch).map_err(|_| format!("{epoch} epochs are too many"));
        let last = |path: &str| self.nodes.get(path).and_then(|changes| changes.last());
        Ok(match &expectation.prospect {
            EnsembleExpectation::Leader(who) => {
                Condition::Leads { server: who.map(|who| self.server(who)).transpose()?, not: false }
            }
            EnsembleExpectation::LeaderNot(who) => {
                Condition::Leads { server: Some(self.server(*who)?), not: true }
            }
            EnsembleExpectation::Is { path, value } => {
                let changes = self.nodes.get(path).into_iter().flatten();
                let wrote = changes.rev().find(|(_, written)| written.as_ref() == Some(value));
                let (transaction, _) = wrote.ok_or_else(|| format!("nobody wrote {value} to {path}"))?;
                Condition::Delivered(at, *transaction, true)
            }
            EnsembleExpectation::Missing(path) => match last(path) {
                Some((transaction, written)) => Condition::Delivered(at, *transaction, written.is_none()),
                None => return Err(format!("nobody wrote to {path}")),
            },
            EnsembleExpectation::TreesAgree => Condition::Agree,
            EnsembleExpectation::Accepted(accepted) => Condition::Accepted(at, epoch(*accepted)?),
            EnsembleExpectation::Current(current) => Condition::Current(at, epoch(*current)?),
            EnsembleExpectation::Elected(who) => Condition::Elected(at, self.server(*who)?),
            EnsembleExpectation::Looking => {
                Condition::Looking(at.ok_or("the case does not say which server is looking")?)
            }
            _ => return Err(NO_SESSIONS.to_owned()),
        })
    }
}
