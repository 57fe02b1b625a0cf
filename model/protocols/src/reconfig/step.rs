//! Which steps are enabled, and the state after each.

use super::state::{LOG_MAX, Node, Record, State, Voters, each, ghost, has, only, role, size};
use super::{Action, Machine};

impl Machine {
    #[inline(never)]
    pub(super) fn enabled(&self, state: &State, actions: &mut Vec<Action>) {
        let bounds = &self.bounds;
        for node in each(self.all()) {
            let (me, id) = (&state.nodes[node], node as u8);
            self.elections(state, node, actions);
            if me.leads() {
                self.leader_steps(state, node, actions);
            }
            if me.heard == 1 {
                actions.push(Action::Timeout(id));
            }
            if bounds.restarts == 1 && self.restarted(me) != *me {
                actions.push(Action::Restart(id));
            }
            if state.used.snapshots < bounds.snapshots && self.snapshot_end(me) > me.snapshot {
                actions.push(Action::Snapshot(id));
            }
            if size(state.new_disks) < bounds.wipes && !has(state.new_disks, node) {
                actions.push(Action::Wipe(id));
            }
        }
    }

    fn elections(&self, state: &State, node: usize, actions: &mut Vec<Action>) {
        if state.nodes[node].epoch >= self.bounds.epochs || !self.may_campaign(state, node) {
            return;
        }
        let supporters = self.supporters(state, node, true);
        for votes in (0..=supporters).filter(|votes| votes & !supporters == 0) {
            // A candidate leads as soon as it has enough votes. Further votes only make their nodes reject older leaders.
            if self.wins(state, node, votes)
                && !each(votes).any(|spare| self.wins(state, node, votes & !only(spare)))
                && self.election_epoch(state, node, votes) <= self.bounds.epochs
                && self.leases_allow(state, node, votes)
            {
                actions.push(Action::Elect { node: node as u8, votes });
            }
        }
    }

    fn leader_steps(&self, state: &State, node: usize, actions: &mut Vec<Action>) {
        let (me, leader, bounds) = (&state.nodes[node], node as u8, &self.bounds);
        if state.used.records < bounds.records {
            actions.push(Action::Append(leader));
        }
        self.changes(state, node, |voters| actions.push(Action::Change(leader, voters)));
        if !self.is_kraft && bounds.timers == 1 && self.has_lease(state, node) {
            actions.push(Action::Read(leader));
        }
        if me.role == role::TRANSFERRING && !self.rules.no_lease_after_transfer {
            actions.push(Action::AbortTransfer(leader));
        }
        for peer in each(self.all() & !only(node)) {
            let (other, follower) = (&state.nodes[peer], peer as u8);
            if bounds.timers == 1 && self.may_depose(state, peer, node) {
                actions.push(Action::Depose { node: follower, leader });
            }
            if other.epoch > me.epoch || other.epoch == me.epoch && other.leads() {
                continue;
            }
            if self.is_kraft {
                actions.extend([true, false].map(|answered| Action::Fetch { follower, leader, answered }));
                continue;
            }
            actions.extend([true, false].map(|answered| Action::Replicate { leader, follower, answered }));
            if state.used.transfers < bounds.transfers && has(me.voters.ids(), peer) && other.log == me.log {
                actions.push(Action::Transfer { leader, successor: follower });
            }
        }
    }

    #[inline(never)]
    pub(super) fn after(&self, state: &State, action: Action) -> State {
        let mut next = *state;
        match action {
            Action::Elect { node, votes } => self.elect(&mut next, node.into(), votes),
            Action::Append(node) => {
                next.used.records += 1;
                let record = Record::new(state.nodes[usize::from(node)].epoch, Voters::NONE);
                self.append(&mut next, node.into(), record);
            }
            Action::Change(node, voters) => self.change(&mut next, node.into(), voters),
            Action::Fetch { follower, leader, answered } => {
                self.fetch(&mut next, follower.into(), leader.into(), answered);
            }
            Action::Replicate { leader, follower, answered } => {
                self.replicate(&mut next, leader.into(), follower.into(), answered);
            }
            Action::Restart(node) => {
                next.nodes[usize::from(node)] = self.restarted(&state.nodes[usize::from(node)]);
            }
            Action::Timeout(node) => self.time_out(&mut next, node.into()),
            Action::Depose { node, leader } => Self::depose(&mut next, node.into(), leader.into()),
            Action::Snapshot(node) => {
                next.used.snapshots += 1;
                self.take_snapshot(&mut next.nodes[usize::from(node)]);
            }
            Action::Wipe(node) => {
                next.nodes[usize::from(node)] = Node::blank(state.initial);
                next.new_disks |= only(node.into());
            }
            Action::Transfer { leader, successor } => {
                next.used.transfers += 1;
                next.nodes[usize::from(leader)].role = role::TRANSFERRING;
                next.nodes[usize::from(successor)].role = role::SUCCESSOR;
            }
            Action::AbortTransfer(node) => next.nodes[usize::from(node)].role = role::LEADER,
            Action::Read(node) => {
                if state.nodes[usize::from(node)].commit < state.committed.len() {
                    next.ghosts |= ghost::STALE_READ;
                }
            }
        }
        next
    }

    /// The node after a restart. The epoch, vote, log and snapshot are on disk, but the high watermark is
    /// not.
    fn restarted(&self, node: &Node) -> Node {
        let mut node = Node { commit: node.snapshot, ..*node };
        node.step_down();
        node.voters = node.voters_below(if self.rules.restart_reads_voters { LOG_MAX } else { 0 });
        if self.is_kraft || !self.rules.sticky_after_restart {
            node.heard = 0;
        }
        node
    }
}
