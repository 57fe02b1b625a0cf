//! Chooses elections, replication and voter changes from the current state, each involving as few nodes as
//! possible.

use fastrand::Rng;

use crate::play::Session;
use crate::play::judge::{Membership, NodeState};
use crate::scenario::shorthand::{append, isolate, restart, start};
use crate::scenario::{
    ExpectedOutcome, Kind, Member, MessageSelector, NodeRef, Role, Step, VoterRequest, VoterStep,
};

/// Returns the steps of one move. The move does nothing if it has no node to act on.
pub(in crate::explore) fn next_move(at: &Session, rng: &mut Rng) -> Vec<Step> {
    let (down, mut up): (Vec<Member>, Vec<Member>) = at.members().iter().partition(|node| at.is_down(**node));
    rng.shuffle(&mut up);
    let up = up.into_iter().filter_map(|node| Node::of(at, node)).collect();
    let steps = down.into_iter().map(start).collect();
    let mut generator = StepGenerator { rng, has_pre_vote: at.judge().has_pre_vote(), up, steps };
    generator.choose();
    generator.steps
}

#[derive(Clone, Copy)]
struct Node<'a> {
    name: Member,
    state: &'a NodeState,
    own: &'a Membership,
}

impl<'a> Node<'a> {
    fn of(at: &'a Session, name: Member) -> Option<Self> {
        let state = at.judge().state(name)?;
        Some(Self { name, state, own: state.membership.as_ref()? })
    }

    fn leads(&self) -> bool {
        self.state.role == Role::Leader
    }

    fn lists(&self, other: &Self) -> bool {
        self.own.voters().contains(&other.own.me)
    }
}

struct StepGenerator<'a> {
    rng: &'a mut Rng,
    has_pre_vote: bool,
    /// The running nodes, in random order.
    up: Vec<Node<'a>>,
    steps: Vec<Step>,
}

impl<'a> StepGenerator<'a> {
    fn choose(&mut self) -> Option<()> {
        let any = self.up.first()?.name;
        // Usually pick the latest leader, but a deposed one is worth trying too.
        let leaders = self.up.iter().copied().filter(Node::leads);
        let leader = if self.rng.u8(..4) == 0 {
            leaders.clone().next()
        } else {
            leaders.max_by_key(|node| node.state.epoch)
        };
        match (self.rng.u8(..34), leader) {
            (0..3, _) => self.steps.push(
                VoterStep::Snapshot(leader.filter(|_| self.rng.bool()).map_or(any, |node| node.name)).into(),
            ),
            (3..6, _) => self.steps.extend(restart(any)),
            (6, _) => self.steps.push(Step::Wipe { node: NodeRef::Node(any) }),
            (7..13, _) | (_, None) => self.elect()?,
            (13..21, Some(leader)) => self.change(leader, any),
            (21..24, Some(leader)) => self.steps.push(append(leader.name)),
            (24..27, Some(leader)) => self.fetch_once(leader, self.others(leader).first()?.name),
            (27..29, Some(leader)) => self.leave_behind(leader)?,
            (_, Some(leader)) => {
                let followers = self.others(leader);
                let count = self.rng.usize(1..=followers.len().max(1));
                followers.iter().take(count).for_each(|follower| self.catch_up(leader, follower));
            }
        }
        Some(())
    }

    fn others(&self, node: Node<'_>) -> Vec<Node<'a>> {
        self.up.iter().copied().filter(|other| other.name != node.name).collect()
    }

    /// A node campaigns among a bare majority of its voters, or occasionally one fewer.
    fn elect(&mut self) -> Option<()> {
        let candidate = self.up.iter().copied().find(|node| !node.leads() && node.own.may_lead())?;
        let mut others = self.others(candidate);
        others.sort_by_key(|other| (!candidate.lists(other), other.state.tail() > candidate.state.tail()));
        let needed = candidate.own.voters().len() / 2 + usize::from(!candidate.own.is_voter());
        let count = needed.saturating_sub(usize::from(self.rng.u8(..8) == 0)).min(others.len());
        self.steps.push(Step::Heal { node: None });
        self.steps.extend(others[count..].iter().map(|other| isolate(other.name)));
        // A voter rejects pre-votes until its own timer has fired.
        let is_loyal = |voter: &&Node<'_>| self.has_pre_vote && voter.state.leader.is_some();
        self.steps
            .extend(others[..count].iter().filter(is_loyal).map(|voter| Step::Expire { node: voter.name }));
        self.steps.extend([Step::Campaign { node: candidate.name, loses: false }, Step::Heal { node: None }]);
        Some(())
    }

    /// A leader appends in isolation while the others elect a new one, which takes a snapshot. Then the old
    /// leader must catch up.
    fn leave_behind(&mut self, old: Node<'_>) -> Option<()> {
        let others = self.others(old);
        let new = others.iter().filter(|node| node.own.may_lead()).max_by_key(|node| node.state.tail())?.name;
        self.steps.push(isolate(old.name));
        self.steps.extend((0..self.rng.u8(..4)).map(|_| append(old.name)));
        let loyal = others.iter().filter(|node| self.has_pre_vote && node.name != new);
        self.steps.extend(loyal.map(|node| Step::Expire { node: node.name }));
        self.steps.extend([Step::Campaign { node: new, loses: false }, Step::Settle]);
        self.steps.extend(self.rng.bool().then(|| [append(new), Step::Settle]).into_iter().flatten());
        self.steps.extend([VoterStep::Snapshot(new).into(), Step::Heal { node: None }]);
        self.steps.push(Step::Replicate { leader: new, follower: old.name, until: None });
        Some(())
    }

    fn catch_up(&mut self, leader: Node<'_>, follower: &Node<'_>) {
        self.steps.push(Step::Replicate { leader: leader.name, follower: follower.name, until: None });
    }

    /// Plays one fetch, which acknowledges the records from the previous one.
    fn fetch_once(&mut self, leader: Node<'_>, follower: Member) {
        let selector = |kind, from, to| Step::Bring(MessageSelector { kind, from, to });
        self.steps.push(selector(Kind::Position, follower, leader.name));
        self.steps.extend(self.rng.bool().then(|| selector(Kind::Records, leader.name, follower)));
    }

    /// Adds or removes a node. The others usually fetch first, so that the leader accepts the change.
    fn change(&mut self, leader: Node<'_>, node: Member) {
        let adds = leader.own.lists_node(node) == (self.rng.u8(..8) == 0);
        for other in self.others(leader).iter().filter(|other| leader.lists(other) || other.name == node) {
            match self.rng.u8(..6) {
                0 => {}
                1 => self.fetch_once(leader, other.name),
                _ => self.catch_up(leader, other),
            }
        }
        let request =
            VoterRequest { voter: NodeRef::Node(node), at: Some(leader.name), fate: ExpectedOutcome::Anyhow };
        self.steps.push(if adds { VoterStep::Add(request) } else { VoterStep::Remove(request) }.into());
    }
}
