//! The rule set `kafka-4.3.1`: where Kafka's source differs from the specification.
//!
//! `specs/verdicts/kafka-kraft-rules.md` has the verdict of real Kafka on each difference.

use super::symmetry::Renaming;
use super::{
    Action, Body, Bounds, Fetched, Flaw, Kraft, Node, Offset, ReplicaKey, Role, Step, Value, VoterSet,
    require,
};
use crate::collections::BitSet;

/// One difference, with the method of Kafka's that makes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Difference {
    /// After a truncation, voter sets below the old log end are not read (KRaftControlRecordStateMachine.truncateNewEntries)
    VotersUnreadAfterTruncation,
    /// A follower that lost its epoch's election restarts as a candidate (QuorumState.initialize)
    FollowerRestartsAsCandidate,
    /// An observer has no fetch timeout, so it keeps rejecting pre-votes (KafkaRaftClient.pollFollowerAsObserver)
    ObserverNeverTimesOut,
    /// A node stops campaigning as soon as its log removes it (QuorumState.transitionToProspective)
    LeavingVoterNeverCampaigns,
    /// A removed leader does not resign if the request has timed out (RemoveVoterHandler.highWatermarkUpdated)
    RemovedLeaderStays,
    /// An observer may be added if it has ever caught up with this leader (LeaderState.isReplicaCaughtUp)
    CaughtUpOnce,
    /// Every append is flushed, but a leader counts itself just before (KafkaRaftClient.flushLeaderLog)
    LeaderCountsBeforeFlush,
    /// A resigned leader raises its epoch without a pre-vote (KafkaRaftClient.pollResigned)
    ResignedRaisesEpoch,
    /// A follower rejects pre-votes even if it knows that its leader has resigned (FollowerState.canGrantVote)
    PreVoteRejectedAfterResignation,
    /// A node that votes during its own pre-vote carries on with it (QuorumState.prospectiveAddVotedState)
    ProspectiveAfterVoting,
    /// A new leader has no high watermark (LeaderState)
    LeaderStartsWithoutHighWatermark,
    /// A follower that lacks the diverging epoch ignores its end offset (RaftLog.truncateToEndOffset)
    TruncatesToOwnEpochEnd,
    /// A request for another directory id still tells its epoch and leader (KafkaRaftClient.handleVoteRequest)
    EpochBeforeVoterKey,
}

use Difference::*;

impl Difference {
    /// The flaw that switches the same guard off.
    pub(super) fn relaxes(self) -> Option<Flaw> {
        match self {
            LeavingVoterNeverCampaigns => Some(Flaw::LeavingVoterNeverCampaigns),
            RemovedLeaderStays => Some(Flaw::RemovedLeaderStays),
            CaughtUpOnce => Some(Flaw::AddedBeforeCaughtUp),
            _ => None,
        }
    }

    /// The clause that it departs from.
    pub(super) fn clause(self) -> &'static str {
        match self {
            VotersUnreadAfterTruncation => "kraft/voters/2",
            FollowerRestartsAsCandidate => "kraft/vote/1",
            ObserverNeverTimesOut => "kraft/prevote/2",
            LeavingVoterNeverCampaigns | RemovedLeaderStays => "kraft/voters/4",
            CaughtUpOnce => "kraft/voters/5",
            LeaderCountsBeforeFlush => "kraft/flush/2",
            ResignedRaisesEpoch | ProspectiveAfterVoting => "kraft/prevote/1",
            PreVoteRejectedAfterResignation => "kraft/epoch/8",
            LeaderStartsWithoutHighWatermark => "kraft/commit/4",
            TruncatesToOwnEpochEnd => "kraft/fetch/3",
            EpochBeforeVoterKey => "kraft/voters/8",
        }
    }

    /// Bounds at which it changes some step.
    pub fn bounds(self) -> Bounds {
        let plain = Bounds::PLAIN;
        let one_change = Bounds { epochs: 1, changes: 1, ..plain };
        match self {
            VotersUnreadAfterTruncation => Bounds { records: 1, changes: 1, ..plain },
            FollowerRestartsAsCandidate => Bounds { restarts: true, changes: 2, ..one_change },
            ObserverNeverTimesOut => Bounds { observers: 1, pre_vote: true, ..one_change },
            LeavingVoterNeverCampaigns | RemovedLeaderStays => Bounds { nodes: 2, ..one_change },
            CaughtUpOnce => Bounds { nodes: 2, observers: 1, records: 1, ..one_change },
            LeaderCountsBeforeFlush => Bounds { nodes: 1, restarts: true, late_flushes: true, ..plain },
            ResignedRaisesEpoch | PreVoteRejectedAfterResignation | ProspectiveAfterVoting => {
                Bounds { pre_vote: true, resignations: true, ..plain }
            }
            LeaderStartsWithoutHighWatermark => Bounds { records: 1, ..plain },
            TruncatesToOwnEpochEnd => Bounds { epochs: 4, records: 1, ..plain },
            EpochBeforeVoterKey => Bounds { wipes: 1, ..plain },
        }
    }
}

/// What only Kafka's nodes keep. It stays empty under Highwater's rules.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Memory {
    /// The offset up to which the log has been searched for voter sets.
    next_offset: Offset,
    /// The voter sets that were found, each with the offset after it.
    voter_set_history: Vec<(Offset, VoterSet)>,
    /// The replicas that have caught up with this leader.
    caught_up: BitSet<ReplicaKey>,
    pub(super) failed_to_start: bool,
}

impl Memory {
    pub(super) fn rename(&mut self, names: &Renaming<'_>) {
        self.voter_set_history.iter_mut().for_each(|(_, voters)| names.keys(voters));
        names.keys(&mut self.caught_up);
    }

    fn voters_below(&self, end: Offset) -> Option<VoterSet> {
        self.voter_set_history.iter().rfind(|entry| entry.0 <= end).map(|entry| entry.1)
    }
}

/// Takes the specification's step, except where Kafka does something else.
pub(super) fn step(model: &Kraft, node: &mut Node, action: &Action) -> Step {
    if matches!(action, Action::Lose(_)) {
        return Ok(None);
    }
    require(!node.kafka.failed_to_start)?;
    let differs = |difference| model.differences.contains(&difference);
    let before = node.clone();
    let sent = match action {
        Action::Timeout(_) if differs(ResignedRaisesEpoch) && node.role == Role::Resigned => {
            (node.epoch, node.voted, node.leader, node.role) = (node.epoch + 1, None, None, Role::Unattached);
            None
        }
        Action::Timeout(_) if differs(ObserverNeverTimesOut) && !node.is_voter() => {
            // Whether a leaving voter campaigns is a difference of its own.
            model.step(node, action)?;
            if matches!((&before.role, &node.role), (Role::Follower { .. }, Role::Follower { .. })) {
                node.role = before.role.clone();
            }
            None
        }
        Action::ChangeVoters(_, voters) if differs(CaughtUpOnce) => {
            require(voters.difference(&node.voters).all(|added| node.kafka.caught_up.contains(added)))?;
            model.step(node, action)?
        }
        Action::Restart(_) if differs(FollowerRestartsAsCandidate) => restart(model, node)?,
        Action::Receive(message) | Action::Duplicate(message) => receive(model, node, message.clone())?,
        _ => model.step(node, action)?,
    };
    if differs(VotersUnreadAfterTruncation) && model.bounds.changes > 0 {
        read_voters(model, &before, action, node);
    }
    if differs(CaughtUpOnce) && model.bounds.changes > 0 {
        match &node.role {
            Role::Leader { end_offsets } => {
                let at_end = end_offsets.iter().filter(|(_, end)| **end >= node.log.len());
                node.kafka.caught_up.extend(at_end.map(|(key, _)| *key));
            }
            _ => node.kafka.caught_up.clear(),
        }
    }
    if differs(LeaderCountsBeforeFlush) {
        node.flushed = node.log.len();
        if node.is_leader() && node.log.len() > before.log.len() && model.bounds.late_flushes {
            // Only a crash can come between the count and the flush, because one thread does both.
            model.maybe_update_high_watermark(node);
            node.flushed = before.log.len();
        }
    }
    if differs(LeaderStartsWithoutHighWatermark)
        && node.is_leader()
        && node.high_watermark <= node.epoch_start_offset()
    {
        node.high_watermark = 0;
    }
    Ok(sent)
}

fn receive(model: &Kraft, node: &mut Node, mut message: super::Message) -> Step {
    let differs = |difference| model.differences.contains(&difference);
    let role = (message.epoch == node.epoch).then(|| node.role.clone());
    let has_fetched = matches!(role, Some(Role::Follower { has_fetched: true, .. }));
    if differs(LeaderCountsBeforeFlush) {
        node.flushed = node.log.len();
    }
    match &mut message.body {
        // kraft/vote/6. Only a follower that has restarted as a candidate sends such a request.
        Body::VoteRequest { pre_vote: false, log_end } if log_end.epoch >= message.epoch => return Ok(None),
        Body::VoteRequest { .. } if differs(EpochBeforeVoterKey) && message.to != node.key => {
            (message.to, message.body) = (node.key, Body::FencedLeaderEpoch);
        }
        Body::BeginQuorumEpoch if differs(EpochBeforeVoterKey) => message.to = node.key,
        Body::EndQuorumEpoch | Body::VoteRequest { pre_vote: true, .. }
            if differs(PreVoteRejectedAfterResignation) && has_fetched =>
        {
            return Ok(None);
        }
        Body::FetchResponse { fetched: Fetched::DivergingEpoch(end), .. }
            if differs(TruncatesToOwnEpochEnd) =>
        {
            let own = node.end_offset_for_epoch(end.epoch);
            end.offset = if own.epoch == end.epoch { end.offset } else { own.offset };
        }
        _ => {}
    }
    let sent = model.receive(node, &message)?;
    if let (Some(Role::Prospective { .. }), Role::Unattached) = (role, &node.role)
        && differs(ProspectiveAfterVoting)
    {
        node.role = Role::Prospective { granted: [node.key].into() };
    }
    Ok(sent)
}

/// The stored vote is looked at before the stored leader. CandidateState's constructor throws on a node that is no voter.
fn restart(model: &Kraft, node: &mut Node) -> Step {
    model.restart(node)?;
    if node.voted != Some(node.key) || !matches!(node.role, Role::Follower { .. }) {
        return Ok(None);
    }
    node.kafka.failed_to_start = !node.is_voter();
    (node.leader, node.role) = (None, Role::Candidate { granted: BitSet::new() });
    model.handle_vote_granted(node, node.key, false)
}

/// KRaftControlRecordStateMachine. A truncation cuts its history, but leaves `next_offset` where it is.
fn read_voters(model: &Kraft, before: &Node, action: &Action, node: &mut Node) {
    let memory = &mut node.kafka;
    if matches!(action, Action::Restart(_)) || memory.next_offset == 0 || memory.next_offset < node.log_start
    {
        memory.voter_set_history = vec![(0, node.snapshot_voters)];
        memory.next_offset = node.log_start;
    }
    if node.log_start == before.log_start && node.log.len() < before.log.len() {
        memory.voter_set_history.retain(|entry| entry.0 <= node.log.len());
    }
    for record in node.log.iter().skip(memory.next_offset) {
        memory.next_offset += 1;
        if let Value::Voters(voters) = &record.value {
            memory.voter_set_history.push((memory.next_offset, *voters));
        }
    }
    let below = |end| memory.voters_below(end).expect("the history begins at offset 0");
    if matches!(action, Action::TakeSnapshot(_)) {
        node.snapshot_voters = below(node.log_start);
    }
    node.voters = below(Offset::MAX);
    if matches!(action, Action::ChangeVoters(..)) {
        // A leader may not even have read its own record.
        (node.role, node.high_watermark) = (before.role.clone(), before.high_watermark);
        model.maybe_update_high_watermark(node);
    }
}
