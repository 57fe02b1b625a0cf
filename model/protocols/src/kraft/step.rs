//! What each action does.

use super::Kraft;
use super::action::Action;
use super::rules::{
    BeginQuorum, CommitGate, FetchCorrelation, FetchCount, FollowerHighWatermark, Identity, LeaderFlush,
    LeaderHighWatermark, RepeatedVote, RestartRole, VoteMemory, granularity,
};
use super::state::{
    Fields, Log, Message, NODES_MAX, Node, STABLE, State, ghost, kind, record, record_epoch, role,
};
use crate::voting::{Ballot, NOBODY, majority};

impl Kraft {
    /// The state after `action`, or `None` if it changes nothing.
    pub(super) fn step(&self, before: &State, action: Action) -> Option<State> {
        let mut state = *before;
        match action {
            Action::FetchTimeout { node }
            | Action::ElectionTimeout { node }
            | Action::EndQuorumEpoch { node } => self.time_out(&mut state, node.into()),
            Action::RequestVote { voter, candidate } => {
                self.request_vote(&mut state, voter.into(), candidate.into());
            }
            Action::BeginQuorumEpoch { voter, epoch } => self.begin_quorum(&mut state, voter.into(), epoch),
            Action::Fetch { node } => self.fetch(&mut state, node.into()),
            Action::Deliver { message } => {
                state.take(message);
                self.deliver(&mut state, message);
            }
            Action::Duplicate { message } => {
                self.deliver(&mut state, message);
                if self.reduces() && (state == *before || self.is_dead(&state, message)) {
                    return None;
                }
                state.duplicates += 1;
            }
            Action::Lose { message } => state.take(message),
            Action::Append { node } => {
                state.produced += 1;
                let leader = &mut state.nodes[usize::from(node)];
                leader.log = leader.log.with(record(leader.ballot.epoch, state.produced));
            }
            Action::Resign { node } => {
                state.resignations += 1;
                state.nodes[usize::from(node)].become_role(role::RESIGNED, node + 1);
            }
            Action::Restart { node, lost } => {
                self.restart(&mut state, node.into(), lost);
                if self.reduces() && !lost && is_same_but_high_watermark(&state, before, node.into()) {
                    return None;
                }
                state.restarts += 1;
                self.disconnect(&mut state, node.into());
            }
            Action::Wipe { node } => {
                self.wipe(&mut state, node);
                self.disconnect(&mut state, node.into());
            }
            Action::Stabilise { stopped } => {
                state.calm = STABLE;
                if stopped != NOBODY {
                    state.nodes[usize::from(stopped - 1)].become_role(role::GONE, NOBODY);
                }
            }
        }
        self.note_history(before, action, &mut state);
        if self.reduces() {
            self.tidy(&mut state);
        }
        (state != *before).then_some(state)
    }

    /// Moves the node to `epoch` if that is later than its own.
    fn hear(&self, node: &mut Node, epoch: u8) {
        if node.ballot.hear(epoch) && (self.rules.step_down || !node.leads()) {
            node.become_role(role::UNATTACHED, NOBODY);
        }
    }

    fn time_out(&self, state: &mut State, node: usize) {
        if state.is_stable() {
            let again = state.calm >> node & 1 == 1;
            state.calm = if again { STABLE | 1 << node } else { state.calm | 1 << node };
        }
        let candidate = &mut state.nodes[node];
        let end = candidate.end();
        if self.rules.candidate_flush {
            candidate.flushed = end.offset;
        }
        candidate.ballot = Ballot { epoch: candidate.ballot.epoch + 1, voted: node as u8 + 1 };
        candidate.become_role(role::CANDIDATE, NOBODY);
        (candidate.asked, candidate.asked_last, candidate.asked_end) =
            (candidate.ballot.epoch, end.epoch, end.offset);
        self.count_vote(state, node, node);
    }

    fn request_vote(&self, state: &mut State, voter: usize, candidate: usize) {
        let asking = state.nodes[candidate];
        let at = &mut state.nodes[voter];
        if asking.asked < at.ballot.epoch {
            // The rejection carries the later epoch. It arrives at once, since a late one is equivalent to a
            // late request.
            let epoch = at.ballot.epoch;
            if asking.role == role::CANDIDATE && asking.ballot.epoch == asking.asked {
                self.hear(&mut state.nodes[candidate], epoch);
            }
            return;
        }
        self.hear(at, asking.asked);
        if !self.grants(at, &asking, candidate as u8) {
            return;
        }
        at.ballot.voted = candidate as u8 + 1;
        let reply = Message::new(Fields {
            kind: kind::VOTE_GRANTED,
            from: voter,
            to: candidate,
            epoch: asking.asked,
            ..Fields::default()
        });
        if self.bounds.grain & granularity::ATOMIC_VOTE != 0 {
            self.deliver(state, reply);
        } else if !self.is_dead(state, reply) {
            state.send(reply);
        }
    }

    /// Counts a vote for a candidate, and elects it if that makes a quorum.
    fn count_vote(&self, state: &mut State, candidate: usize, voter: usize) {
        let voters = self.bounds.nodes;
        let quorum = if self.rules.election_majority { majority(voters) } else { voters / 2 };
        let node = &mut state.nodes[candidate];
        node.progress.set(voter, 1);
        if node.progress.votes() < quorum {
            return;
        }
        let epoch = node.ballot.epoch;
        node.become_role(role::LEADER, candidate as u8 + 1);
        if self.rules.leader_high_watermark == LeaderHighWatermark::Unknown {
            node.high_watermark = 0;
        }
        if self.rules.leader_change && !node.log.is_full() {
            node.log = node.log.with(record(epoch, 0));
        }
        match state.leaders.get(epoch) {
            NOBODY => state.leaders.set(epoch, candidate as u8 + 1),
            winner if winner == candidate as u8 + 1 => {}
            _ => state.stain |= ghost::SECOND_LEADER,
        }
    }

    fn begin_quorum(&self, state: &mut State, voter: usize, epoch: u8) {
        let leader = state.leaders.get(epoch);
        let node = &mut state.nodes[voter];
        self.hear(node, epoch);
        match node.role {
            role::UNATTACHED | role::CANDIDATE => {
                node.become_role(role::FOLLOWER, leader);
                if self.rules.vote_memory == VoteMemory::UntilFollowing {
                    node.ballot.voted = NOBODY;
                }
            }
            role::FOLLOWER if self.rules.begin_quorum == BeginQuorum::Resent => self.fetch(state, voter),
            _ => {}
        }
    }

    fn fetch(&self, state: &mut State, node: usize) {
        let follower = &mut state.nodes[node];
        if self.rules.follower_flush {
            follower.flushed = follower.log.len();
        }
        let end = follower.end();
        let request = Message::new(Fields {
            kind: kind::FETCH,
            from: node,
            to: usize::from(follower.leader - 1),
            epoch: follower.ballot.epoch,
            offset: end.offset,
            last: end.epoch,
            ..Fields::default()
        });
        if self.bounds.grain & granularity::ATOMIC_FETCH == 0 {
            state.send(request);
        } else if let Some(answer) = self.serve(state, request.fields()) {
            self.take_answer(state, answer.fields());
        }
    }

    fn deliver(&self, state: &mut State, message: Message) {
        let fields = message.fields();
        match fields.kind {
            kind::VOTE_GRANTED => {
                let candidate = &state.nodes[fields.to];
                let current = candidate.ballot.epoch == fields.epoch || !self.rules.vote_epoch_check;
                if candidate.role == role::CANDIDATE && current {
                    self.count_vote(state, fields.to, fields.from);
                }
            }
            kind::FETCH => {
                if let Some(answer) = self.serve(state, fields)
                    && self.changes_receiver(state, answer)
                {
                    state.send(answer);
                }
            }
            _ => self.take_answer(state, fields),
        }
    }

    /// Whether a response would change its receiver's current state.
    ///
    /// A response with no record and nothing new is not sent. A real leader parks such a fetch until it has
    /// something to return, and a follower that changes in the meantime fetches again.
    fn changes_receiver(&self, state: &State, answer: Message) -> bool {
        let fields = answer.fields();
        fields.kind == kind::DIVERGING || fields.record != 0 || {
            let mut after = *state;
            self.take_answer(&mut after, fields);
            after.nodes[fields.to] != state.nodes[fields.to]
        }
    }

    /// Handles a fetch at its receiver and returns the response.
    fn serve(&self, state: &mut State, request: Fields) -> Option<Message> {
        let leader = &mut state.nodes[request.to];
        let fenced = self.rules.fetch_request_fence && request.epoch != leader.ballot.epoch;
        if !leader.leads() || fenced {
            return None;
        }
        let answer = Fields {
            from: request.to,
            to: request.from,
            epoch: leader.ballot.epoch,
            offset: request.offset,
            fetched: request.last,
            ..Fields::default()
        };
        let log = leader.log;
        let valid = !self.rules.divergence_check || holds_position(log, request.offset, request.last);
        if valid || self.rules.fetch_count == FetchCount::BeforeValidation {
            leader.progress.set(request.from, request.offset);
            leader.flushed = match self.rules.leader_flush {
                LeaderFlush::BeforeCounting => leader.flushed.max(request.offset.min(log.len())),
                LeaderFlush::BeforeServing => log.len(),
                LeaderFlush::InItsOwnTime | LeaderFlush::Never => leader.flushed,
            };
            self.advance(state, request.to);
        }
        let high_watermark = state.nodes[request.to].high_watermark;
        if valid {
            let record = log.get(request.offset);
            return Some(Message::new(Fields { kind: kind::RECORDS, record, high_watermark, ..answer }));
        }
        let end = log.end_of_epoch(request.last);
        Some(Message::new(Fields {
            kind: kind::DIVERGING,
            last: end.epoch,
            record: end.offset,
            high_watermark,
            ..answer
        }))
    }

    /// Advances a leader's high watermark as far as its view of the others allows.
    fn advance(&self, state: &mut State, node: usize) {
        let voters = self.bounds.nodes;
        let leader = &mut state.nodes[node];
        let end = leader.log.len();
        let own = if self.rules.leader_flush == LeaderFlush::Never { end } else { leader.flushed };
        let mut reached = [0; NODES_MAX];
        for (voter, offset) in reached[..usize::from(voters)].iter_mut().enumerate() {
            *offset = if voter == node { own } else { leader.progress.get(voter).min(end) };
        }
        reached.sort_unstable_by(|left, right| right.cmp(left));
        let quorum = if self.rules.commit_majority { majority(voters) } else { voters / 2 };
        let offset = reached[usize::from(quorum - 1)];

        let start = leader.epoch_start();
        let admitted = match self.rules.commit_gate {
            CommitGate::OwnEpochExclusive => offset > start,
            CommitGate::OwnEpochInclusive => offset >= start,
            CommitGate::Off => true,
        };
        if !admitted || offset <= leader.high_watermark && self.rules.high_watermark_max {
            return;
        }
        leader.high_watermark = offset;
        let (epoch, passed) = (leader.ballot.epoch, leader.log.prefix(offset));
        if passed.len() > state.committed.len() && passed.starts_with(state.committed) {
            state.committed = passed;
            state.committed_in = state.committed_in.max(epoch);
        }
    }

    /// Handles a fetch response at the follower.
    fn take_answer(&self, state: &mut State, answer: Fields) {
        let follower = &mut state.nodes[answer.to];
        if follower.role != role::FOLLOWER || !self.is_awaited(follower, answer) {
            return;
        }
        if answer.kind == kind::RECORDS {
            if answer.record != 0 && !follower.log.is_full() {
                follower.log = follower.log.with(answer.record);
            }
            learn_high_watermark(follower, answer.high_watermark);
            return;
        }
        if self.rules.follower_high_watermark == FollowerHighWatermark::LogEnd {
            learn_high_watermark(follower, answer.high_watermark);
        }
        let keep = follower.log.end_of_epoch(answer.last).offset.min(answer.record);
        follower.log = follower.log.prefix(keep);
        follower.flushed = follower.flushed.min(follower.log.len());
    }

    /// Whether a follower accepts a response as matching its outstanding fetch.
    fn is_awaited(&self, follower: &Node, answer: Fields) -> bool {
        let current =
            follower.ballot.epoch == answer.epoch && usize::from(follower.leader) == answer.from + 1;
        let end = follower.end();
        let position = (end.offset, end.epoch) == (answer.offset, answer.fetched);
        match self.rules.fetch_correlation {
            FetchCorrelation::Exact => current && position,
            FetchCorrelation::Position => position,
            FetchCorrelation::EpochAndOffset => current && end.offset == answer.offset,
            FetchCorrelation::Offset => end.offset == answer.offset,
            FetchCorrelation::Absent => true,
        }
    }

    fn restart(&self, state: &mut State, node: usize, lost: bool) {
        let voter = &mut state.nodes[node];
        if lost {
            voter.log = voter.log.prefix(voter.flushed);
        }
        voter.flushed = voter.log.len();
        voter.high_watermark = 0;
        let (role, leader) = (voter.role, voter.leader);
        voter.become_role(role, leader);
        if !self.rules.durable_vote {
            voter.ballot = Ballot { epoch: voter.log.last_epoch(), voted: NOBODY };
            voter.become_role(role::UNATTACHED, NOBODY);
            return;
        }
        match role {
            role::CANDIDATE => voter.progress.set(node, 1),
            role::LEADER | role::RESIGNED => match self.rules.restart_role {
                RestartRole::Resigned => voter.role = role::RESIGNED,
                RestartRole::Leader => voter.role = role::LEADER,
                RestartRole::Unattached => {
                    // The file stored the leader instead of the vote, and the leader is forgotten.
                    voter.ballot.voted = NOBODY;
                    voter.become_role(role::UNATTACHED, NOBODY);
                }
            },
            _ => {}
        }
    }

    fn wipe(&self, state: &mut State, node: u8) {
        let role = match self.rules.identity {
            Identity::DirectoryId => role::GONE,
            Identity::IdOnly => role::UNATTACHED,
        };
        state.nodes[usize::from(node)] = Node { role, ..bytemuck::Zeroable::zeroed() };
        state.wiped |= 1 << node;
    }

    /// Drops the messages to and from a voter, if messages are lost with their connections. All vote requests
    /// are dropped, since the state does not record who has already received them.
    fn disconnect(&self, state: &mut State, node: usize) {
        if self.bounds.grain & granularity::CONNECTIONS == 0 {
            return;
        }
        for message in state.in_flight().collect::<Vec<_>>() {
            let fields = message.fields();
            if fields.from == node || fields.to == node {
                state.take(message);
            }
        }
        for voter in &mut state.nodes {
            (voter.asked, voter.asked_last, voter.asked_end) = (0, 0, 0);
        }
    }

    /// Sets the ghost flags for what the step did to high watermarks and leaders' logs.
    fn note_history(&self, before: &State, action: Action, after: &mut State) {
        if matches!(action, Action::Wipe { .. }) {
            return;
        }
        let restarted = matches!(action, Action::Restart { .. });
        for (was, is) in before.nodes.iter().zip(&after.nodes) {
            if was.leads()
                && is.leads()
                && was.ballot.epoch == is.ballot.epoch
                && !is.log.starts_with(was.log)
            {
                after.stain |= ghost::LEADER_LOG_CUT;
            }
            let elected = is.leads() && !was.leads();
            let forgets = elected && self.rules.leader_high_watermark == LeaderHighWatermark::Unknown;
            if is.high_watermark < was.high_watermark && !restarted && !forgets {
                after.stain |= ghost::HIGH_WATERMARK_BACK;
            }
        }
    }

    /// Clears state that can never matter again, so that equivalent states merge.
    ///
    /// Epochs go back only if votes or identities can be lost. In that case nothing is cleared by epoch.
    fn tidy(&self, state: &mut State) {
        let kept = state.messages;
        for message in kept {
            if !message.is_none() && self.is_dead(state, message) {
                state.take(message);
            }
        }
        // A follower grants no votes and restarts as a follower, so its past vote no longer matters.
        if self.rules.vote_memory == VoteMemory::WholeEpoch
            && self.rules.repeated_vote == RepeatedVote::WhileUnattached
        {
            for node in &mut state.nodes {
                if node.role == role::FOLLOWER {
                    node.ballot.voted = NOBODY;
                }
            }
        }
        if state.restarts >= self.bounds.restarts || state.faults() >= self.bounds.faults {
            // Nothing more can be lost, so unflushed records count as flushed.
            for node in &mut state.nodes {
                node.flushed = node.log.len();
            }
        }
        if !self.rules.durable_vote || self.rules.identity == Identity::IdOnly {
            return;
        }
        // Find the two lowest epochs, which give the minimum over all voters but one.
        let (mut least, mut second) = (u8::MAX, u8::MAX);
        for node in &state.nodes[..usize::from(self.bounds.nodes)] {
            if node.role == role::GONE {
                continue;
            }
            let epoch = node.ballot.epoch;
            if epoch < least {
                (least, second) = (epoch, least);
            } else if epoch < second {
                second = epoch;
            }
        }
        if least == u8::MAX {
            return;
        }
        state.leaders.forget_below(least);
        for node in &mut state.nodes {
            if node.asked == 0 || node.role == role::CANDIDATE && node.ballot.epoch == node.asked {
                continue;
            }
            let counted = node.role != role::GONE;
            let others = if counted && node.ballot.epoch == least { second } else { least };
            // The request would advance no voter's epoch, and a vote for a past campaign changes nothing.
            if others >= node.asked {
                (node.asked, node.asked_last, node.asked_end) = (0, 0, 0);
            }
        }
    }

    /// Whether `message` can never change anything again.
    fn is_dead(&self, state: &State, message: Message) -> bool {
        let fields = message.fields();
        let receiver = &state.nodes[fields.to];
        if receiver.role == role::GONE {
            return true;
        }
        let past = receiver.ballot.epoch > fields.epoch;
        let current = receiver.ballot.epoch == fields.epoch;
        match fields.kind {
            kind::VOTE_GRANTED => {
                let awaited = receiver.role == role::CANDIDATE && receiver.progress.get(fields.from) == 0;
                self.rules.vote_epoch_check && (past || current && !awaited)
            }
            kind::FETCH => self.rules.fetch_request_fence && (past || current && !receiver.leads()),
            _ => {
                let follows =
                    receiver.role == role::FOLLOWER && usize::from(receiver.leader) == fields.from + 1;
                let fenced = past || current && !follows;
                match self.rules.fetch_correlation {
                    // A follower never returns to an earlier position under the same leader.
                    FetchCorrelation::Exact => fenced || !self.is_awaited(receiver, fields),
                    FetchCorrelation::EpochAndOffset => fenced,
                    _ => false,
                }
            }
        }
    }
}

/// Whether a restart that lost no records reset only the high watermark. Such a restart is redundant, since a
/// voter that learns the high watermark late behaves the same.
fn is_same_but_high_watermark(after: &State, before: &State, node: usize) -> bool {
    let (after, before) = (&after.nodes[node], &before.nodes[node]);
    Node { high_watermark: before.high_watermark, flushed: before.flushed, ..*after } == *before
}

/// Whether a log reaches `offset` and the record before it has epoch `last`.
fn holds_position(log: Log, offset: u8, last: u8) -> bool {
    offset == 0 || offset <= log.len() && record_epoch(log.get(offset - 1)) == last
}

/// Adopts the leader's high watermark, capped at the follower's log end. It never moves back.
fn learn_high_watermark(follower: &mut Node, leader: u8) {
    follower.high_watermark = follower.high_watermark.max(leader.min(follower.log.len()));
}
