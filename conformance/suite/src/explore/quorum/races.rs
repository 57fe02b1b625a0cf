//! Random schedules that challenge a live library's leader with transfers, membership changes and followers
//! that no longer hear from it.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::explore::cluster::steps::cut;
use crate::play::live::Player;
use crate::scenario::shorthand::{isolate, restart, revive};
use crate::scenario::{ExpectedOutcome, LiveStep, Member, NodeRef, Produce, Step};
use crate::targets::Capability;

/// Longer than any election timeout that `specs/adapter.md` recommends.
const ELECTION_MS: u16 = 500;

pub(super) struct RaceGenerator<'a> {
    pub(super) rng: &'a mut Rng,
    pub(super) can: &'a BTreeSet<Capability>,
    pub(super) nodes: Vec<Member>,
}

fn race(ms: u16) -> Step {
    LiveStep::Race { ms }.into()
}

/// Asks the leader once for these voters.
fn reconfigure(leader: Member, voters: Vec<Member>) -> Step {
    LiveStep::Reconfigure { voters, at: Some(NodeRef::Node(leader)) }.into()
}

/// Cuts all links between two groups of nodes.
pub(super) fn separate(some: &[Member], others: &[Member]) -> Vec<Step> {
    let pairs = some.iter().flat_map(|one| others.iter().map(move |other| (*one, *other)));
    pairs.flat_map(|(one, other)| [cut(one, other), cut(other, one)]).collect()
}

impl RaceGenerator<'_> {
    /// Whether these schedules have something to test.
    pub(super) fn applies(at: &Player, can: &BTreeSet<Capability>) -> bool {
        let has_leases = at.is_simulated() && at.declares(Capability::LinearizableReads);
        can.contains(&Capability::Links) && (has_leases || at.declares(Capability::Reconfiguration))
    }

    /// Repairs all faults, and sometimes picks new voters.
    pub(super) fn repair(&mut self, at: &Player) -> Vec<Step> {
        let mut steps = revive(at.down(), at.paused());
        steps.push(Step::Heal { node: None });
        if at.declares(Capability::Reconfiguration) && (at.voters().is_none() || self.rng.bool()) {
            steps.push(LiveStep::Reconfigure { voters: self.voters(), at: None }.into());
        }
        steps.push(Step::Settle);
        steps
    }

    /// Plays a few moves against the leader, followed by a race.
    pub(super) fn challenge(&mut self, at: &Player) -> Vec<Step> {
        let Some(leader) = at.leader() else { return Vec::new() };
        let mut others: Vec<Member> = self.nodes.iter().copied().filter(|node| *node != leader).collect();
        self.rng.shuffle(&mut others);
        if others.is_empty() {
            return Vec::new();
        }
        let mut steps = Vec::new();
        for _ in 0..self.rng.usize(1..=3) {
            steps.extend((0..20).find_map(|_| self.attack(at, leader, &others)).unwrap_or_default());
        }
        // Once the leader receives no messages, nothing can end its lease early.
        if self.rng.bool() {
            steps.extend(others.iter().map(|node| cut(*node, leader)));
        }
        if steps.contains(&Step::Pause { node: NodeRef::Node(others[0]) }) {
            steps.push(Step::Resume { node: NodeRef::Node(others[0]) });
        }
        let stranded =
            Produce::proposal(Some(NodeRef::Node(leader)), vec![String::new()], ExpectedOutcome::Anyhow);
        steps.extend([race(ELECTION_MS), Step::Produce(stranded)]);
        steps
    }

    /// Returns one move, or `None` if the target does not support it. The first of `others` is the leader's
    /// rival.
    fn attack(&mut self, at: &Player, leader: Member, others: &[Member]) -> Option<Vec<Step>> {
        let (rival, rest) = (others[0], &others[1..]);
        let transfer = || Step::from(LiveStep::Transfer { from: NodeRef::Node(leader), to: rival });
        let [stops, pauses] = [Capability::Processes, Capability::Pauses].map(|one| self.can.contains(&one));
        let [transfers, changes] =
            [Capability::LeaderTransfer, Capability::Reconfiguration].map(|one| at.declares(one));
        let (near, far) = others.split_at(self.rng.usize(..others.len()));
        let partition = separate(&[near, &[leader]].concat(), far);
        Some(match self.rng.u8(..18) {
            0 => partition,
            1 => [separate(&[leader], &[rival]), vec![race(self.rng.u16(..ELECTION_MS))]].concat(),
            2 => vec![self.moment(), isolate(leader)],
            // The rival is already asking for votes when the others come back.
            3 if stops => (separate(&[leader], &[rival]).into_iter())
                .chain([race(ELECTION_MS / 2), isolate(leader)])
                .chain(rest.iter().copied().flat_map(restart))
                .collect(),
            4 if stops => others.iter().copied().chain([leader]).flat_map(restart).collect(),
            5 if transfers => vec![transfer()],
            // The rival reads the request only after the leader has given up.
            6 if transfers && pauses => {
                vec![Step::Pause { node: NodeRef::Node(rival) }, transfer(), race(ELECTION_MS / 2)]
            }
            7 | 8 if changes => [partition, self.change(leader)].concat(),
            // The leader removes itself. Only it learns that the change is committed, and it has one more
            // record than the others.
            16.. if changes && pauses => {
                let node = NodeRef::Node(leader);
                let mut voters: Vec<Member> =
                    at.voters()?.iter().copied().filter(|voter| *voter != leader).collect();
                voters.extend(voters.is_empty().then_some(rival));
                let request = vec![reconfigure(leader, voters), Step::Pause { node }, self.moment()];
                let last = Step::Produce(Produce::proposal(
                    Some(node),
                    vec![String::new()],
                    ExpectedOutcome::Anyhow,
                ));
                let silence = others.iter().map(|other| cut(leader, *other)).collect();
                [request, silence, vec![Step::Resume { node }, last]].concat()
            }
            9 | 13..16 if changes => self.secede(leader, others, at.voters()?),
            10 if changes => {
                others.iter().map(|node| cut(*node, leader)).chain(self.change(leader)).collect()
            }
            11 if changes => self.change(leader),
            // Remove voters one by one until the leader's side would no longer need the other side.
            12 if changes => {
                let mut voters = at.voters()?.to_vec();
                let mut steps = partition;
                for node in far {
                    voters.retain(|voter| voter != node);
                    steps.extend((!voters.is_empty()).then(|| reconfigure(leader, voters.clone())));
                }
                steps
            }
            _ => return None,
        })
    }

    /// Cuts a bare majority of the voters off from the leader and all other nodes. Usually then asks the
    /// leader to make its side the majority.
    fn secede(&mut self, leader: Member, others: &[Member], voters: &[Member]) -> Vec<Step> {
        let far: Vec<Member> =
            others.iter().copied().filter(|node| voters.contains(node)).take(voters.len() / 2 + 1).collect();
        let near: Vec<Member> = self.nodes.iter().copied().filter(|node| !far.contains(node)).collect();
        let mut steps = separate(&near, &far);
        if self.rng.u8(..4) > 0 {
            let mut voters = [&near[..], &far[..self.rng.usize(..near.len()).min(far.len())]].concat();
            if near.len() > 2 && self.rng.bool() {
                voters.retain(|node| *node != leader);
            }
            steps.extend([reconfigure(leader, voters), self.moment()]);
        }
        steps
    }

    /// Requests a new voter set and lets the request spread as far as it can.
    fn change(&mut self, leader: Member) -> Vec<Step> {
        vec![reconfigure(leader, self.voters()), self.moment()]
    }

    /// Waits anywhere from less than one round trip to a few.
    fn moment(&mut self) -> Step {
        LiveStep::Pass { ms: self.rng.u16(..40) }.into()
    }

    fn voters(&mut self) -> Vec<Member> {
        let mut voters = self.nodes.clone();
        self.rng.shuffle(&mut voters);
        // Three is the smallest voter set that survives losing its leader.
        voters.truncate(if self.rng.bool() { 3 } else { self.rng.usize(1..=self.nodes.len()) });
        voters.sort_unstable();
        voters
    }
}
