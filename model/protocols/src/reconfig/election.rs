//! Who may campaign, who votes, and what timers, pre-votes and leases forbid.

use super::Machine;
use super::state::{Node, Nodes, Record, State, Voters, each, ghost, has, is_majority, only, role, size};

impl Machine {
    /// Whether `nodes` are a quorum of `voters`. `both_halves` is the applicable rule for joint
    /// configurations.
    pub(super) fn decides(&self, voters: Voters, nodes: Nodes, both_halves: bool) -> bool {
        if !both_halves {
            is_majority(nodes, voters.incoming())
        } else if !self.rules.separate_majorities {
            is_majority(nodes, voters.ids())
        } else {
            voters.is_quorum(nodes)
        }
    }

    /// The nodes whose votes count in `voters`.
    fn electors(&self, state: &State, voters: Voters) -> Nodes {
        if self.rules.directory_in_votes { voters.replicas(state.new_disks) } else { voters.ids() }
    }

    /// The voter set in which a candidate counts votes.
    pub(super) fn electorate(&self, candidate: &Node) -> Voters {
        if self.rules.elect_by_latest_set {
            candidate.voters
        } else {
            candidate.voters_below(candidate.commit)
        }
    }

    /// Whether `node` was a voter before a change that it does not know to be committed.
    pub(super) fn was_voter(&self, state: &State, node: usize) -> bool {
        let me = &state.nodes[node];
        me.pending_change().is_some_and(|offset| has(self.electors(state, me.voters_below(offset)), node))
    }

    pub(super) fn may_campaign(&self, state: &State, node: usize) -> bool {
        has(self.electors(state, self.electorate(&state.nodes[node])), node)
            || self.rules.leaving_voter_campaigns && self.was_voter(state, node)
    }

    /// The last epoch and the end offset, by which votes compare logs.
    pub(super) fn log_end(&self, node: &Node) -> (u8, u8) {
        let end = node.log.len();
        let is_known = self.rules.snapshot_epoch || end > node.snapshot;
        (if is_known { node.log.epoch_before(end) } else { 0 }, end)
    }

    /// The other voters that would vote for `node` in a new epoch, ignoring timers.
    pub(super) fn supporters(&self, state: &State, node: usize, compare_logs: bool) -> Nodes {
        let candidate = &state.nodes[node];
        let end = self.log_end(candidate);
        let mut supporters = 0;
        for peer in each(self.electors(state, self.electorate(candidate)) & !only(node)) {
            let voter = &state.nodes[peer];
            let grants = (!compare_logs || end >= self.log_end(voter))
                && (self.rules.votes_for_outsiders || has(voter.voters.ids(), node))
                && (self.rules.observers_vote || has(voter.voters.ids(), peer));
            supporters |= Nodes::from(grants) << peer;
        }
        supporters
    }

    /// Whether `votes` plus its own vote elect `node`.
    pub(super) fn wins(&self, state: &State, node: usize, votes: Nodes) -> bool {
        let voters = self.electorate(&state.nodes[node]);
        let own = self.electors(state, voters) & only(node);
        if own == 0 && !self.rules.removed_candidate_not_counted {
            return 2 * (size(votes) + 1) > size(voters.ids());
        }
        self.decides(voters, votes | own, self.rules.joint_election)
    }

    /// The first epoch in which `node` can campaign and all of `votes` are free to vote.
    pub(super) fn election_epoch(&self, state: &State, node: usize, votes: Nodes) -> u8 {
        let free_in = |peer: usize| state.nodes[peer].epoch + 1 - state.nodes[peer].forgot_vote;
        each(votes).map(free_in).fold(state.nodes[node].epoch + 1, u8::max)
    }

    /// Whether leases allow this election. KRaft has none: it checks for a leader only in the pre-vote, whose grants may be old.
    pub(super) fn leases_allow(&self, state: &State, node: usize, votes: Nodes) -> bool {
        let candidate = &state.nodes[node];
        if candidate.role == role::SUCCESSOR && self.election_epoch(state, node, votes) == candidate.epoch + 1
        {
            return true;
        }
        let rejects = |peer: usize| {
            self.rules.sticky_leader && state.nodes[peer].heard == 1 || self.is_in_contact(state, peer)
        };
        candidate.heard == 0 && (self.is_kraft || self.bounds.timers == 0 || !each(votes).any(rejects))
    }

    pub(super) fn elect(&self, state: &mut State, node: usize, votes: Nodes) {
        let epoch = self.election_epoch(state, node, votes);
        // A pre-vote changes nothing on the node that grants it.
        let bound = if self.rules.pre_vote_is_no_vote { votes } else { 0 };
        for peer in each(bound | only(node)) {
            state.nodes[peer].enter(epoch);
            state.nodes[peer].heard = 0;
        }
        if has(state.won, epoch.into()) {
            state.ghosts |= ghost::EPOCH_WON_TWICE;
        }
        state.won |= 1 << epoch;
        state.nodes[node].role = role::LEADER;
        self.append(state, node, Record::new(epoch, Voters::NONE));
    }

    /// The other voters that grant `node` a pre-vote now.
    pub(super) fn pre_votes(&self, state: &State, node: usize) -> Nodes {
        let epoch = state.nodes[node].epoch;
        let rejecting = state.such(|voter| {
            voter.epoch > epoch
                || self.rules.follower_rejects_pre_vote && voter.heard == 1
                || self.rules.leader_rejects_pre_vote && voter.leads()
        });
        self.supporters(state, node, self.rules.pre_vote_log_check) & !rejecting
    }

    /// Whether `node` may raise its epoch now, so that `leader` learns of it.
    pub(super) fn may_depose(&self, state: &State, node: usize, leader: usize) -> bool {
        let (candidate, sitting) = (&state.nodes[node], &state.nodes[leader]);
        // KRaft's leader learns from the vote request. Raft's ignores that, and learns when its AppendEntries is rejected.
        let is_in_touch =
            if self.is_kraft { has(candidate.voters.ids(), leader) } else { has(sitting.voters.ids(), node) };
        is_in_touch
            && !candidate.leads()
            && candidate.heard == 0
            && (sitting.epoch..self.bounds.epochs).contains(&candidate.epoch)
            && self.may_campaign(state, node)
            && (!self.rules.pre_vote || self.wins(state, node, self.pre_votes(state, node)))
    }

    pub(super) fn depose(state: &mut State, node: usize, leader: usize) {
        let sitting = state.nodes[leader];
        let followers = state.such(|peer| peer.heard == 1 && peer.epoch == sitting.epoch) | only(leader);
        let voters = sitting.voters.replicas(state.new_disks);
        if sitting.voters.is_quorum(followers & voters) && state.such(|peer| peer.epoch > sitting.epoch) == 0
        {
            state.ghosts |= ghost::DISRUPTED;
            if !has(voters, node) {
                state.ghosts |= ghost::DISRUPTED_BY_NON_VOTER;
            }
        }
        let epoch = state.nodes[node].epoch + 1;
        state.nodes[node].enter(epoch);
        state.nodes[leader].enter(epoch);
    }

    /// CheckQuorum: whether `node` leads, and a quorum has responded to it within the lease time.
    pub(super) fn is_in_contact(&self, state: &State, node: usize) -> bool {
        let (leader, rules) = (&state.nodes[node], &self.rules);
        let (ids, contacts) = (leader.voters.ids(), leader.contacts | only(node));
        let miscounted = if rules.check_quorum_voters_only { 0 } else { leader.contacts & !ids }
            | if rules.check_quorum_without_removed_leader { 0 } else { only(node) & !ids };
        leader.leads()
            && (!rules.check_quorum
                || leader.voters.is_quorum(contacts)
                || miscounted != 0 && 2 * size(contacts & ids | miscounted) > size(ids))
    }

    /// Whether `node` may serve a read without contacting other nodes.
    pub(super) fn has_lease(&self, state: &State, node: usize) -> bool {
        let leader = &state.nodes[node];
        self.is_in_contact(state, node)
            && (leader.has_committed_in_epoch() || !self.rules.read_after_own_commit)
            && (leader.role != role::TRANSFERRING || !self.rules.transfer_ends_lease)
    }

    /// Expires the timer of `node`. Clock drift is small, so every leader has stopped counting on the node by
    /// then.
    pub(super) fn time_out(&self, state: &mut State, node: usize) {
        state.nodes[node].heard = 0;
        state.nodes[node].forgot_vote = u8::from(!self.rules.pre_vote_keeps_vote);
        if !self.rules.lease_within_timeout {
            return;
        }
        for leader in each(state.leaders()) {
            let was_in_contact = self.is_in_contact(state, leader);
            state.nodes[leader].contacts &= !only(node);
            if was_in_contact && !self.is_in_contact(state, leader) {
                state.nodes[leader].step_down();
            }
        }
    }
}
