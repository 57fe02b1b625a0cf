//! Replication and commitment of records, voter sets and snapshots.

use super::Machine;
use super::state::{LOG_MAX, NODES_MAX, Node, Nodes, Record, State, Voters, each, ghost, has, only, size};

/// How a KRaft leader responds to a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    /// The position is valid: the next record, if there is one.
    Records,
    /// The leader's last epoch up to the follower's, and where it ends.
    Diverging { epoch: u8, end: u8 },
    /// The position is before the leader's log start.
    Snapshot,
}

impl Machine {
    /// The voter sets that `node`, a leader, may append now.
    pub(super) fn changes(&self, state: &State, node: usize, mut offer: impl FnMut(Voters)) {
        let (leader, rules) = (&state.nodes[node], &self.rules);
        let (current, is_settled) = (leader.voters, leader.pending_change().is_none());
        if current.outgoing() != 0 {
            if is_settled || !rules.joint_committed_first {
                offer(Voters::new(current.incoming(), 0, 0));
            }
            return;
        }
        if state.used.changes == self.bounds.changes
            || rules.own_epoch_commit && !leader.has_committed_in_epoch()
            || rules.one_change_at_a_time && !is_settled
        {
            return;
        }
        let is_caught_up = |peer: usize| leader.matched[peer] >= leader.commit.max(1);
        for ids in (1..=self.all()).filter(|&ids| ids != current.ids()) {
            let added = ids & !current.ids();
            if self.is_kraft && rules.catch_up && !each(added).all(is_caught_up) {
                continue;
            }
            if size(ids ^ current.ids()) == 1 || !rules.one_voter_per_change {
                offer(Voters::new(ids, 0, current.new_disks() & ids | leader.new_disks & added));
            } else if self.bounds.joint == 1 {
                offer(Voters::new(ids, current.ids(), 0));
            }
        }
    }

    pub(super) fn change(&self, state: &mut State, node: usize, voters: Voters) {
        let leader = &state.nodes[node];
        state.used.changes += u8::from(leader.voters.outgoing() == 0);
        if self.is_kraft && state.new_disks == 0 && voters.ids() & !leader.voters.ids() != 0 {
            let committed = leader.log.prefix(leader.commit);
            let holders = state.such(|peer| peer.log.starts_with(committed));
            if leader.voters.is_quorum(holders) && !voters.is_quorum(holders) {
                state.ghosts |= ghost::QUORUM_BEHIND;
            }
        }
        self.append(state, node, Record::new(leader.epoch, voters));
    }

    pub(super) fn append(&self, state: &mut State, node: usize, record: Record) {
        state.nodes[node].append(record);
        self.advance(state, node);
    }

    /// Whether enough nodes have acknowledged everything below `end` to `node`.
    fn is_replicated(&self, state: &State, node: usize, end: u8) -> bool {
        let (leader, rules) = (&state.nodes[node], &self.rules);
        let voters = leader.voters;
        let peers: Nodes = (0..NODES_MAX).map(|peer| u8::from(leader.matched[peer] >= end) << peer).sum();
        let new_disks = leader.new_disks | state.new_disks & only(node);
        let members = if rules.directory_in_fetches { voters.replicas(new_disks) } else { voters.ids() };
        let counted = (peers | only(node)) & members;
        let miscounted = if rules.observers_not_counted { 0 } else { peers & !members }
            | if rules.removed_leader_not_counted { 0 } else { only(node) & !members };
        self.decides(voters, counted, rules.joint_commit)
            || miscounted != 0 && 2 * size(counted | miscounted) > size(voters.ids())
    }

    /// Advances a leader's high watermark as far as possible.
    fn advance(&self, state: &mut State, node: usize) {
        let leader = &state.nodes[node];
        let is_own = |end: u8| leader.log.epoch_before(end) == leader.epoch || !self.rules.commit_gate;
        let commit = (leader.commit + 1..leader.log.len() + 1)
            .rfind(|&end| is_own(end) && self.is_replicated(state, node, end))
            .unwrap_or(leader.commit);
        if commit > state.committed.len() && leader.log.starts_with(state.committed) {
            (state.committed, state.committed_in) = (leader.log.prefix(commit), leader.epoch);
        }
        let leader = &mut state.nodes[node];
        leader.commit = commit;
        leader.matched = leader.matched.map(|end| if end < commit { 0 } else { end });
        let is_removed = !has(leader.voters.ids(), node) && leader.pending_change().is_none();
        if is_removed && self.rules.removed_leader_resigns {
            leader.step_down();
        }
    }

    /// `leader` learns that the log of `follower` matches its own below `end`.
    fn acknowledge(&self, state: &mut State, leader: usize, follower: usize, end: u8) {
        state.nodes[leader].matched[follower] = end;
        self.advance(state, leader);
    }

    fn truncate(&self, node: &mut Node, end: u8) {
        node.log = node.log.prefix(end);
        node.snapshot = node.snapshot.min(end);
        if self.rules.truncation_reverts_voters {
            node.voters = node.voters_below(end);
        }
    }

    /// Raft: the length of the prefix on which AppendEntries succeeds, where nextIndex stops walking back.
    pub(super) fn agreed(leader: &Node, follower: &Node) -> u8 {
        let agrees = |&end: &u8| leader.log.epoch_before(end) == follower.log.epoch_before(end);
        (1..leader.log.len() + 1).rfind(agrees).unwrap_or(0)
    }

    pub(super) fn replicate(&self, state: &mut State, leader: usize, follower: usize, answered: bool) {
        let (sender, receiver) = (state.nodes[leader], &mut state.nodes[follower]);
        receiver.enter(sender.epoch);
        receiver.heard = self.bounds.timers;
        let mut end = Self::agreed(&sender, receiver);
        if end < sender.log.len() {
            if end < receiver.log.len() {
                self.truncate(receiver, end);
            }
            receiver.append(sender.log.get(end));
            end += 1;
        }
        receiver.commit = receiver.commit.max(sender.commit.min(end));
        if answered {
            state.nodes[leader].contacts |= self.bounds.timers << follower;
            self.acknowledge(state, leader, follower, end);
        }
    }

    /// KRaft: validates the position of a fetch (KIP-595, KIP-630).
    pub(super) fn response(&self, leader: &Node, follower: &Node) -> Response {
        let ((last_epoch, offset), start) = (self.log_end(follower), leader.snapshot);
        let start_epoch = leader.log.epoch_before(start);
        if offset == start && !self.rules.log_start_validated {
            return Response::Records;
        }
        if offset < start || last_epoch < start_epoch || offset == start && last_epoch != start_epoch {
            return Response::Snapshot;
        }
        let end = leader.log.end_of_epoch(last_epoch);
        match leader.log.epoch_before(end) {
            epoch if epoch == last_epoch && offset <= end => Response::Records,
            epoch => Response::Diverging { epoch, end },
        }
    }

    pub(super) fn fetch(&self, state: &mut State, follower: usize, leader: usize, answered: bool) {
        // BeginQuorumEpoch, if the follower is in an earlier epoch.
        let epoch = state.nodes[leader].epoch;
        state.nodes[follower].enter(epoch);
        let response = self.response(&state.nodes[leader], &state.nodes[follower]);
        let offset = state.nodes[follower].log.len();
        let server = &mut state.nodes[leader];
        if has(state.new_disks & !server.new_disks, follower) {
            // A new directory id means a new replica, which has acknowledged nothing yet.
            server.new_disks |= only(follower);
            server.matched[follower] = 0;
        }
        if response == Response::Records {
            self.acknowledge(state, leader, follower, offset);
        }
        if !answered {
            return;
        }
        let (server, client) = (state.nodes[leader], &mut state.nodes[follower]);
        client.heard = self.bounds.timers;
        match response {
            Response::Records => {
                if offset < server.log.len() {
                    client.append(server.log.get(offset));
                }
                client.commit = client.commit.max(server.commit.min(client.log.len()));
            }
            Response::Diverging { epoch, end } => {
                let end = end.min(client.log.end_of_epoch(epoch)).max(client.snapshot);
                self.truncate(client, end);
            }
            Response::Snapshot => self.install(client, &server),
        }
    }

    fn install(&self, follower: &mut Node, leader: &Node) {
        let (old, end) = (follower.log, leader.snapshot);
        follower.log = leader.log.prefix(end);
        (follower.snapshot, follower.snapshot_voters) = (end, leader.snapshot_voters);
        follower.commit = follower.commit.max(end);
        if self.rules.install_replaces_voters {
            follower.voters = leader.snapshot_voters;
        }
        if !self.rules.install_discards_log {
            (end..old.len()).for_each(|offset| follower.append(old.get(offset)));
        }
    }

    /// Where a snapshot of `node` would end.
    pub(super) fn snapshot_end(&self, node: &Node) -> u8 {
        if self.rules.snapshot_committed { node.commit.min(node.log.len()) } else { node.log.len() }
    }

    pub(super) fn take_snapshot(&self, node: &mut Node) {
        let end = self.snapshot_end(node);
        if self.rules.snapshot_has_voters {
            node.snapshot_voters =
                node.voters_below(if self.rules.snapshot_voters_at_end { end } else { LOG_MAX });
        }
        node.snapshot = end;
    }
}
