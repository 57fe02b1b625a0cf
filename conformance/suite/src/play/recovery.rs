//! Once the faults end, a quorum must commit a new record, first on a bare majority and then on every node.

use std::cmp::Reverse;

use super::judge::{Membership, NodeState};
use super::{End, Player};
use crate::checks::Observation;
use crate::checks::kraft::liveness::Recovery;
use crate::scenario::{Kind, Member, NodeRef, Role, Step};
use crate::targets::design::Quirk;
use crate::targets::{Capability, Fault};

/// How many times each voter's timer fires before the quorum counts as stuck.
const TIMEOUTS: usize = 5;
/// The number of rounds without any change that an election may take.
const ELECTION_ROUNDS: usize = 4;
/// The number of heartbeat and delivery rounds without any change before the timers fire.
const IDLE_ROUNDS: usize = 45;
/// Rounds between beats for a quorum that never goes quiet. Beats are rare because one may time out a
/// snapshot transfer.
const BUSY_ROUNDS: usize = 20;
/// Round limit for a quorum that never stops changing.
const ROUNDS_MAX: usize = 400;
/// A long log gets more rounds, since a leader may send only one entry per heartbeat.
const ROUNDS_PER_ENTRY: usize = 10;
/// The number of extra records given to a leader that propagates its commit index only with a record.
const NUDGES: usize = 8;
/// Delivery limit per round, for a quorum that floods the network.
const DELIVERIES_MAX: usize = 64;

impl Player {
    pub(super) fn recover(&mut self) -> Result<(), End> {
        let all = self.members.clone();
        let Some(majority) = self.first_to_recover() else { return Ok(()) };
        self.holding.clear();
        self.copying.clear();
        self.held.clear();
        self.cut.clear();
        for node in self.down.clone() {
            self.perform_and_look(&Step::Start { node: NodeRef::Node(node) })?;
        }
        for node in all.iter().filter(|node| !majority.contains(node)) {
            self.perform(&Step::Isolate { node: NodeRef::Node(*node) })?;
        }
        self.commit_on(&majority)?;
        self.cut.clear();
        self.commit_on(&all)
    }

    /// Returns the smallest set of nodes that must be able to commit, or `None` if disk losses may have
    /// destroyed the majority.
    fn first_to_recover(&self) -> Option<Vec<Member>> {
        let intact: Vec<Member> =
            self.members.iter().copied().filter(|node| !self.judge.is_wiped(*node)).collect();
        let (mut voters, count) = match self.judge.survivors() {
            None => (intact, self.members.len()),
            // An uncommitted voter set may need any node.
            Some((_, _, true)) => return (intact == self.members).then_some(intact),
            Some((voters, count, false)) => (voters, count),
        };
        voters.truncate(count / 2 + 1);
        (2 * voters.len() > count).then_some(voters)
    }

    fn commit_on(&mut self, nodes: &[Member]) -> Result<(), End> {
        let is_dynamic = self.judge.ledger.is_some();
        let mut voters: Vec<Member> =
            nodes.iter().copied().filter(|node| is_dynamic || !self.judge.is_wiped(*node)).collect();
        let mut may_be_late = nodes.to_vec();
        for attempt in 0..=2 * TIMEOUTS * voters.len() {
            let nodes = &self.able_to_follow(nodes);
            if self.replicate_to(nodes)? {
                return Ok(());
            }
            // While all nodes follow one leader, it must repair their logs without an election.
            if let Some(leader) = self.leader_of(nodes)? {
                let epoch = self.up(leader)?.epoch;
                let mut states = nodes.iter().filter_map(|node| self.judge.state(*node));
                if states.all(|state| {
                    (state.epoch, state.leader) == (epoch, Some(leader)) && state.role != Role::Candidate
                }) {
                    let Some(node) = self.late_follower(leader, &may_be_late)? else { break };
                    may_be_late.retain(|other| *other != node);
                    continue;
                }
                // Observers have to ask for the leader.
                if is_dynamic && attempt % 2 == 0 {
                    nodes.iter().try_for_each(|node| self.seek(leader, *node))?;
                    continue;
                }
            }
            // The best log goes first. The others take turns, since a voter may stay loyal to its leader
            // until its own timer fires.
            let rank = |state: &NodeState| {
                (state.membership.as_ref().is_none_or(Membership::may_lead), state.tail())
            };
            voters.sort_by_key(|node| Reverse(self.judge.state(*node).map(|state| rank(state))));
            let node = if attempt % 2 == 0 { voters[0] } else { nodes[attempt / 2 % nodes.len()] };
            if self.up(node)?.role != Role::Leader || self.judge.can(Capability::CheckQuorum) {
                self.expire(node)?;
            } else if !(self.design.has(Quirk::Sticky) && self.expire_leader(node)?) {
                // A deposed leader without a timer learns of the later epoch from its heartbeat responses.
                self.beat(node)?;
            }
        }
        let views = nodes.iter().map(|node| self.up(*node)).collect::<Result<Vec<_>, _>>()?;
        let nodes: Vec<_> = nodes.iter().copied().zip(&views).collect();
        Ok(Recovery { nodes: &nodes, record_end: None }.check()?)
    }

    /// Finds a lagging node in `nodes` that fetches again after more beats. Each beat fires one timer, and
    /// timers for old requests may come first.
    fn late_follower(&mut self, leader: Member, nodes: &[Member]) -> Result<Option<Member>, End> {
        if !self.judge.can(Capability::Pull) {
            return Ok(None);
        }
        let committed = self.up(leader)?.committed;
        for node in nodes.iter().copied() {
            let beats = if self.up(node)?.committed < committed { ROUNDS_MAX } else { 0 };
            for _ in 0..beats {
                self.beat(node)?;
                if self.under_way()?.iter().any(|envelope| envelope.from == node) {
                    return Ok(Some(node));
                }
            }
        }
        Ok(None)
    }

    /// Filters out non-voters whose epoch is ahead of the leader's. They must wait for the next election
    /// (`kraft/voters/10`).
    fn able_to_follow(&self, nodes: &[Member]) -> Vec<Member> {
        let states = nodes.iter().filter_map(|node| self.judge.state(*node));
        let leader = states.filter(|state| state.role == Role::Leader).max_by_key(|state| state.epoch);
        let is_stranded = |node: Member| {
            let (leader, state) = (leader?, self.judge.state(node)?);
            let is_listed = leader.membership.as_ref()?.voters().contains(&state.membership.as_ref()?.me);
            Some(!is_listed && state.epoch > leader.epoch)
        };
        nodes.iter().copied().filter(|node| is_stranded(*node) != Some(true)).collect()
    }

    /// Returns the node in `nodes` that leads the latest epoch any of them is in.
    fn leader_of(&mut self, nodes: &[Member]) -> Result<Option<Member>, End> {
        let views = self.views()?;
        let up = nodes.iter().filter_map(|node| Some((*node, views.get(node)?.as_ref()?)));
        let latest = up.max_by_key(|(_, view)| (view.epoch, view.role == Role::Leader));
        Ok(latest.filter(|(_, view)| view.role == Role::Leader).map(|(node, _)| node))
    }

    /// Whether a new record gets committed on `nodes` without an election.
    fn replicate_to(&mut self, nodes: &[Member]) -> Result<bool, End> {
        let (mut goal, mut idle, mut nudges, mut stalled) = (None, 0, 0, 0);
        let longest = self.views()?.values().flatten().map(|view| view.log.len()).max();
        for _ in 0..ROUNDS_MAX.max(ROUNDS_PER_ENTRY * longest.unwrap_or(0)) {
            let before = self.views()?;
            let delivered = self.deliver_round()?;
            idle = if self.views()? == before { idle + 1 } else { 0 };
            // A follower that fetches a snapshot shows no change until it has the last part.
            let fetches_snapshot = self.judge.can(Capability::Pull)
                && self.under_way()?.iter().any(|envelope| envelope.kind == Kind::Other);
            stalled = if idle == 0 || fetches_snapshot { 0 } else { stalled + 1 };
            let Some(leader) = self.leader_of(nodes)? else {
                if delivered == 0 || idle > ELECTION_ROUNDS {
                    break;
                }
                continue;
            };
            if self.design.has(Quirk::LazyCommit) && goal.is_some() && idle == 2 && nudges < NUDGES {
                nudges += 1;
                let view = self.up(leader)?;
                let value = format!("end{}-{}", view.epoch, view.log_end());
                self.take_and_look(&Step::Append { node: leader, value, refused: false })?;
            }
            if goal.is_none_or(|(to, _)| to != leader) {
                let view = self.up(leader)?;
                match self.quorum()?.append(leader, &format!("end{}-{}", view.epoch, view.log_end())) {
                    Ok(()) => goal = Some((leader, view.log_end() + 1)),
                    Err(Fault::Refused(_)) => {}
                    Err(fault) => return Err(fault.into()),
                }
                self.look()?;
            }
            let after = self.views()?;
            let up: Vec<_> = nodes.iter().filter_map(|node| Some((*node, after[node].as_ref()?))).collect();
            let recovery = Recovery { nodes: &up, record_end: goal.map(|(_, end)| end) };
            if up.len() == nodes.len() && recovery.is_complete() {
                return Ok(true);
            }
            if stalled > IDLE_ROUNDS + 2 * self.up(leader)?.log.len() {
                break;
            }
            if delivered == 0 || idle % BUSY_ROUNDS == BUSY_ROUNDS - 1 {
                nodes.iter().try_for_each(|node| self.beat(*node))?;
            }
        }
        Ok(false)
    }

    /// Delivers as many messages as are currently in flight, oldest first.
    fn deliver_round(&mut self) -> Result<usize, End> {
        let count = self.under_way()?.len().min(DELIVERIES_MAX);
        for _ in 0..count {
            if let Some(envelope) = self.under_way()?.into_iter().next() {
                self.deliver(envelope)?;
            }
        }
        Ok(count)
    }
}
