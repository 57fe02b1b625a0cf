//! The predicates behind both models' properties. Each model names them and gives their clauses.

use super::Machine;
use super::state::{LOG_MAX, NODES_MAX, Node, Nodes, State, each, has, only};

impl Machine {
    fn nodes<'a>(&self, state: &'a State) -> &'a [Node] {
        &state.nodes[..usize::from(self.bounds.nodes)]
    }

    fn any_pair(&self, state: &State, test: impl Fn(&Node, &Node) -> bool) -> bool {
        let nodes = self.nodes(state);
        nodes.iter().enumerate().any(|(at, one)| nodes[..at].iter().any(|other| test(one, other)))
    }

    pub(crate) fn leaders_are_complete(&self, state: &State) -> bool {
        let lacks = |node: &Node| node.epoch >= state.committed_in && !node.log.starts_with(state.committed);
        !self.nodes(state).iter().any(|node| node.leads() && lacks(node))
    }

    /// Whether every node has applied, or put in its snapshot, only what is committed.
    pub(crate) fn applied_is_committed(&self, state: &State) -> bool {
        self.nodes(state)
            .iter()
            .all(|node| node.commit.max(node.snapshot) <= node.log.shared(state.committed))
    }

    pub(crate) fn logs_match(&self, state: &State) -> bool {
        !self.any_pair(state, |one, other| {
            let differing = one.log.shared(other.log)..one.log.len().min(other.log.len());
            differing.into_iter().any(|offset| one.log.get(offset).epoch() == other.log.get(offset).epoch())
        })
    }

    pub(crate) fn voters_match_logs(&self, state: &State) -> bool {
        self.nodes(state).iter().all(|node| node.voters == state.voters_in(node.log))
    }

    pub(crate) fn no_removed_leader(&self, state: &State) -> bool {
        each(state.leaders()).all(|node| {
            has(state.nodes[node].voters.ids(), node) || state.nodes[node].pending_change().is_some()
        })
    }

    /// Whether any nodes that are a quorum of the committed voter set, and of every later one in any log, can elect one of
    /// themselves once their timers have expired.
    ///
    /// The protocols guarantee this only with `excuse_observers`. A pending change may add a node that has since followed a later
    /// leader, as an observer. That node rejects the log that lists it and cannot campaign itself, so it is as good as down.
    pub(crate) fn is_electable(&self, state: &State, excuse_observers: bool) -> bool {
        let mut supporters: [Option<Nodes>; NODES_MAX] = [None; NODES_MAX];
        for node in each(self.all()).filter(|&node| self.may_campaign(state, node)) {
            supporters[node] = Some(self.supporters(state, node, true));
        }
        // Bit `nodes` is set while those nodes are a quorum of every set so far.
        let committed = state.voters_in(state.committed);
        let mut quorums = committed.quorums(committed.replicas(state.new_disks));
        for node in self.nodes(state) {
            let (mut end, settled) = (LOG_MAX, node.log.shared(state.committed));
            while let Some((offset, voters)) = node.log.last_voters(end).filter(|found| found.0 >= settled) {
                let ahead = state.such(|peer| peer.log.last_epoch() > node.log.last_epoch());
                let excused = if excuse_observers { ahead & !committed.replicas(state.new_disks) } else { 0 };
                quorums &= voters.quorums(voters.replicas(state.new_disks) & !excused);
                end = offset;
            }
        }
        let is_quorum = |nodes: Nodes| quorums >> nodes & 1 != 0;
        // More running nodes can only help, so checking the minimal quorums is enough.
        let is_minimal = |nodes: Nodes| !each(nodes).any(|spare| is_quorum(nodes & !only(spare)));
        (1..=self.all()).filter(|&running| is_quorum(running) && is_minimal(running)).all(|running| {
            each(running)
                .any(|node| supporters[node].is_some_and(|votes| self.wins(state, node, votes & running)))
        })
    }

    /// Whether two nodes act on different voter sets, neither of which is committed.
    pub(crate) fn changes_compete(&self, state: &State) -> bool {
        let committed = state.voters_in(state.committed);
        self.any_pair(state, |one, other| {
            one.voters != other.voters && one.voters != committed && other.voters != committed
        })
    }

    /// Whether a leader was elected outside its own voter set.
    pub(crate) fn non_voter_elected(&self, state: &State) -> bool {
        each(state.leaders()).any(|node| {
            let leader = &state.nodes[node];
            let is_inherited = |offset: u8| leader.log.get(offset).epoch() < leader.epoch;
            !has(leader.voters.ids(), node) && leader.pending_change().is_some_and(is_inherited)
        })
    }

    /// Figure 8 (d): whether the latest leader lacks a record that a quorum holds.
    pub(crate) fn quorum_overruled(&self, state: &State) -> bool {
        each(state.leaders()).any(|leader| {
            let leader = &state.nodes[leader];
            state.won >> leader.epoch == 1
                && self.nodes(state).iter().any(|node| {
                    let prefix = node.log.prefix(node.log.shared(leader.log) + 1);
                    !leader.log.starts_with(prefix)
                        && leader.voters.is_quorum(state.such(|holder| holder.log.starts_with(prefix)))
                })
        })
    }

    /// Whether a follower's log diverges from its leader's before the leader's log start.
    pub(crate) fn diverges_below_snapshot(&self, state: &State) -> bool {
        each(state.leaders()).any(|leader| {
            let leader = &state.nodes[leader];
            let diverges = |node: &Node| node.log.shared(leader.log) < node.log.len().min(leader.snapshot);
            self.nodes(state).iter().any(diverges)
        })
    }

    /// Whether a leader serves lease reads in an epoch after the first.
    pub(crate) fn successor_has_lease(&self, state: &State) -> bool {
        each(state.leaders()).any(|node| state.nodes[node].epoch > 1 && self.has_lease(state, node))
    }
}
