//! The flaws of the fast models `kraft` and `kraft-voters`, as changes to the specification's steps. `specs/flaws` describes them.
//!
//! A flaw changes what a node sees before its step, or amends the result. Six drop a guard instead, with `self.has` in `mod.rs`.

use super::{Action, Body, Bounds, Disabled, Fetched, Kraft, Message, Node, OffsetAndEpoch, Role, Step};
use crate::collections::Map;

/// A known bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Flaw {
    CommitOldEpoch,
    CommitGateInclusive,
    VoteNotPersisted,
    NoLogCheck,
    LogCheckByLength,
    VoteForgottenByFollower,
    StaleVoteReply,
    DivergedFetchCounted,
    FetchEpochIgnored,
    UnverifiedHighWatermark,
    NoFlushBeforeFetch,
    RestartAsLeader,
    RestartWithoutVote,
    BlankVoter,
    NoLeaderChangeRecord,
    HighWatermarkFollowsCount,
    LeaderCountsUnflushed,
    NoDivergenceCheck,
    StaleAnswerTaken,
    AnswersMatchedByOffset,
    NoStepDown,
    NoBeginQuorumEpoch,
    CandidateNotFlushed,
    ElectedByOneLess,
    CommittedByOneLess,
    ChangeBeforeOwnCommit,
    OverlappingChanges,
    TwoVotersInOneChange,
    ElectedByOldSet,
    VotersSurviveTruncation,
    VotersForgottenAtRestart,
    AddedBeforeCaughtUp,
    ObserverCounted,
    RemovedLeaderCountsItself,
    RemovedCandidateCountsItself,
    RemovedLeaderStays,
    LeavingVoterNeverCampaigns,
    OutsiderGetsNoVote,
    ObserverNeverVotes,
    VoteByNodeId,
    FetchByNodeId,
    SnapshotOfUncommitted,
    SnapshotDropsEpoch,
    SnapshotDropsVoters,
    SnapshotWithPendingVoters,
    InstallKeepsVoters,
    InstallKeepsDivergedLog,
    LogStartNotValidated,
    NoPreVote,
    PreVoteDespiteLeader,
    LeaderGrantsPreVote,
    PreVoteWithoutLogCheck,
    PreVoteCountedAsVote,
    PreVoteClearsVote,
}

use Flaw::*;

const PLAIN: Bounds = Bounds::PLAIN;

impl Flaw {
    /// Each flaw's id, the rule that it breaks, and bounds at which it shows.
    #[rustfmt::skip]
    pub const ALL: &[(&str, Self, &str, Bounds)] = &[
        ("A01", CommitOldEpoch, "commit-gate", Bounds { epochs: 4, ..PLAIN }),
        ("A02", CommitGateInclusive, "commit-gate", Bounds { epochs: 4, ..PLAIN }),
        ("A03", VoteNotPersisted, "durable-vote", Bounds { epochs: 1, restarts: true, ..PLAIN }),
        ("A06", NoLogCheck, "log-check", PLAIN),
        ("A07", LogCheckByLength, "log-check", Bounds { epochs: 3, ..PLAIN }),
        ("A08", VoteForgottenByFollower, "vote-memory", Bounds { epochs: 1, ..PLAIN }),
        ("A11", StaleVoteReply, "vote-reply-epoch", PLAIN),
        ("A14", DivergedFetchCounted, "fetch-count", Bounds { epochs: 3, ..PLAIN }),
        ("A15", FetchEpochIgnored, "fetch-epoch", Bounds { messages: 2, ..PLAIN }),
        ("A17", UnverifiedHighWatermark, "follower-high-watermark", PLAIN),
        ("A20", NoFlushBeforeFetch, "follower-flush", Bounds { restarts: true, late_flushes: true, ..PLAIN }),
        ("A23", RestartAsLeader, "restart-role", Bounds { epochs: 1, records: 2, restarts: true, late_flushes: true, ..PLAIN }),
        ("A24", RestartWithoutVote, "restart-role", Bounds { epochs: 1, restarts: true, late_flushes: true, ..PLAIN }),
        ("A30", BlankVoter, "identity", Bounds { wipes: 1, ..PLAIN }),
        ("E01", NoLeaderChangeRecord, "leader-change", Bounds { records: 1, ..PLAIN }),
        ("E02", HighWatermarkFollowsCount, "high-watermark-max", Bounds { epochs: 1, records: 1, messages: 2, ..PLAIN }),
        ("E03", LeaderCountsUnflushed, "leader-flush", Bounds { restarts: true, late_flushes: true, ..PLAIN }),
        ("E04", NoDivergenceCheck, "divergence-check", Bounds { records: 1, ..PLAIN }),
        ("E05", StaleAnswerTaken, "fetch-correlation", Bounds { messages: 2, ..PLAIN }),
        ("E06", AnswersMatchedByOffset, "fetch-correlation", Bounds { messages: 2, ..PLAIN }),
        ("E07", NoStepDown, "step-down", PLAIN),
        ("E08", NoBeginQuorumEpoch, "begin-quorum-epoch", Bounds { epochs: 1, ..PLAIN }),
        ("E09", CandidateNotFlushed, "candidate-flush", Bounds { restarts: true, late_flushes: true, ..PLAIN }),
        ("E40", ElectedByOneLess, "election-majority", Bounds { epochs: 1, ..PLAIN }),
        ("E41", CommittedByOneLess, "commit-majority", PLAIN),
        ("F01", ChangeBeforeOwnCommit, "own-epoch-commit", Bounds { nodes: 4, epochs: 3, changes: 2, ..PLAIN }),
        ("F02", OverlappingChanges, "one-change-at-a-time", Bounds { changes: 2, ..PLAIN }),
        ("F03", TwoVotersInOneChange, "one-voter-per-change", Bounds { changes: 1, ..PLAIN }),
        ("F04", ElectedByOldSet, "elect-by-latest-set", Bounds { observers: 2, changes: 2, restarts: true, ..PLAIN }),
        ("F05", VotersSurviveTruncation, "truncation-reverts-voters", Bounds { changes: 1, ..PLAIN }),
        ("F06", VotersForgottenAtRestart, "restart-reads-voters", Bounds { observers: 2, changes: 2, restarts: true, ..PLAIN }),
        ("F07", AddedBeforeCaughtUp, "catch-up", Bounds { nodes: 2, observers: 1, changes: 1, ..PLAIN }),
        ("F08", ObserverCounted, "observers-not-counted", Bounds { nodes: 4, observers: 1, ..PLAIN }),
        ("F09", RemovedLeaderCountsItself, "removed-leader-not-counted", Bounds { nodes: 4, epochs: 1, changes: 1, ..PLAIN }),
        ("F10", RemovedCandidateCountsItself, "removed-candidate-not-counted", Bounds { nodes: 2, epochs: 3, changes: 1, resignations: true, ..PLAIN }),
        ("F11", RemovedLeaderStays, "removed-leader-resigns", Bounds { nodes: 2, changes: 1, ..PLAIN }),
        ("F12", LeavingVoterNeverCampaigns, "leaving-voter-campaigns", Bounds { nodes: 2, changes: 1, ..PLAIN }),
        ("F13", OutsiderGetsNoVote, "votes-for-outsiders", Bounds { observers: 1, changes: 1, ..PLAIN }),
        ("F14", ObserverNeverVotes, "observers-vote", Bounds { nodes: 2, observers: 1, changes: 1, ..PLAIN }),
        ("F15", VoteByNodeId, "directory-in-votes", Bounds { wipes: 1, ..PLAIN }),
        ("F16", FetchByNodeId, "directory-in-fetches", Bounds { wipes: 1, ..PLAIN }),
        ("F17", SnapshotOfUncommitted, "snapshot-committed", Bounds { snapshots: 1, ..PLAIN }),
        ("F18", SnapshotDropsEpoch, "snapshot-epoch", Bounds { snapshots: 1, records: 1, ..PLAIN }),
        ("F19", SnapshotDropsVoters, "snapshot-has-voters", Bounds { observers: 2, changes: 2, snapshots: 1, restarts: true, ..PLAIN }),
        ("F20", SnapshotWithPendingVoters, "snapshot-voters-at-end", Bounds { epochs: 1, changes: 1, snapshots: 1, ..PLAIN }),
        ("F21", InstallKeepsVoters, "install-replaces-voters", Bounds { epochs: 1, changes: 1, snapshots: 1, ..PLAIN }),
        ("F22", InstallKeepsDivergedLog, "install-discards-log", Bounds { nodes: 4, observers: 1, snapshots: 1, records: 1, ..PLAIN }),
        ("F23", LogStartNotValidated, "log-start-validated", Bounds { snapshots: 1, records: 1, ..PLAIN }),
        ("F24", NoPreVote, "pre-vote", Bounds { pre_vote: true, ..PLAIN }),
        ("F25", PreVoteDespiteLeader, "follower-rejects-pre-vote", Bounds { pre_vote: true, ..PLAIN }),
        ("F26", LeaderGrantsPreVote, "leader-rejects-pre-vote", Bounds { pre_vote: true, ..PLAIN }),
        ("F27", PreVoteWithoutLogCheck, "pre-vote-log-check", Bounds { epochs: 1, changes: 2, pre_vote: true, ..PLAIN }),
        ("F28", PreVoteCountedAsVote, "pre-vote-is-no-vote", Bounds { pre_vote: true, ..PLAIN }),
        ("F29", PreVoteClearsVote, "pre-vote-keeps-vote", Bounds { epochs: 1, pre_vote: true, ..PLAIN }),
    ];
}

pub(super) fn step(model: &Kraft, flaw: Flaw, node: &mut Node, action: &Action) -> Step {
    let before = node.clone();
    let counts_votes = matches!(action, Action::Timeout(_) | Action::SendVoteRequest(..))
        || action.received().is_some_and(|message| matches!(message.body, Body::VoteGranted { .. }));
    let mut sent = match (flaw, action) {
        (NoBeginQuorumEpoch, Action::SendBeginQuorumEpoch(..)) => return Err(Disabled),
        (ElectedByOldSet, _) if counts_votes => {
            node.voters = node.voters_below(node.high_watermark);
            let sent = model.step(node, action);
            (node.voters, node.high_watermark) = (before.voters, before.high_watermark);
            model.maybe_update_high_watermark(node);
            sent?
        }
        (SnapshotOfUncommitted, Action::TakeSnapshot(_)) => {
            node.high_watermark = node.log.len();
            let sent = model.step(node, action);
            node.high_watermark = before.high_watermark;
            sent?
        }
        (_, Action::Receive(message) | Action::Duplicate(message)) => {
            let mut sent = model.receive(node, &misread(flaw, &before, message.clone()))?;
            amend_receive(model, flaw, &before, message, node, &mut sent)?;
            sent
        }
        _ => model.step(node, action)?,
    };
    amend_election(model, flaw, &before, node)?;
    amend_disk(flaw, &before, action, node);
    let is_fetch = action.received().is_some_and(|message| matches!(message.body, Body::FetchRequest { .. }));
    if is_fetch || node.log.len() > before.log.len() || node.flushed > before.flushed {
        miscount(model, flaw, node);
    }
    match sent.as_mut().map(|message| &mut message.body) {
        Some(Body::FetchResponse { high_watermark, .. }) => *high_watermark = node.high_watermark,
        Some(Body::VoteRequest { log_end: end, .. } | Body::FetchRequest { position: end }) => {
            *end = log_end(flaw, node)
        }
        _ => {}
    }
    Ok(sent)
}

/// Where a node believes that its log ends.
fn log_end(flaw: Flaw, node: &Node) -> OffsetAndEpoch {
    let is_lost = flaw == SnapshotDropsEpoch && node.log_start == node.log.len();
    if is_lost { OffsetAndEpoch { epoch: 0, ..node.log_end() } } else { node.log_end() }
}

/// A node that does not check a field acts as if the field had the value that it expects.
fn misread(flaw: Flaw, node: &Node, mut message: Message) -> Message {
    let own = node.log_end();
    match (flaw, &mut message.body) {
        (NoLogCheck, Body::VoteRequest { log_end, .. })
        | (PreVoteWithoutLogCheck, Body::VoteRequest { log_end, pre_vote: true }) => *log_end = own,
        (LogCheckByLength, Body::VoteRequest { log_end, .. }) => log_end.epoch = own.epoch,
        (SnapshotDropsEpoch, Body::VoteRequest { log_end: end, .. }) if *end >= log_end(flaw, node) => {
            *end = own
        }
        (SnapshotDropsEpoch, Body::FetchResponse { position, .. }) if *position == log_end(flaw, node) => {
            *position = own
        }
        (StaleVoteReply, Body::VoteGranted { .. }) => message.epoch = node.epoch,
        (FetchEpochIgnored, Body::FetchRequest { .. }) => message.epoch = node.epoch,
        (FetchEpochIgnored | StaleAnswerTaken, Body::FetchResponse { position, .. }) => {
            (message.epoch, position.epoch) = (node.epoch, own.epoch);
            message.from = node.leader.unwrap_or(message.from);
        }
        (AnswersMatchedByOffset, Body::FetchResponse { position, .. }) => position.epoch = own.epoch,
        (NoDivergenceCheck, Body::FetchRequest { position }) => {
            *position = node.position_at(position.offset.min(own.offset))
        }
        (LogStartNotValidated, Body::FetchRequest { position }) if position.offset == node.log_start => {
            *position = node.position_at(node.log_start);
        }
        (FetchByNodeId, Body::FetchRequest { .. }) => {
            message.from =
                *node.voters.iter().find(|voter| voter.id == message.from.id).unwrap_or(&message.from);
        }
        // The request tells its epoch, and nothing more.
        (OutsiderGetsNoVote, Body::VoteRequest { .. }) if !node.voters.contains(&message.from) => {
            message.body = Body::FencedLeaderEpoch
        }
        (ObserverNeverVotes, Body::VoteRequest { .. }) if !node.is_voter() => {
            message.body = Body::FencedLeaderEpoch
        }
        _ => {}
    }
    message
}

fn amend_receive(
    model: &Kraft,
    flaw: Flaw,
    before: &Node,
    message: &Message,
    node: &mut Node,
    sent: &mut Option<Message>,
) -> Result<(), Disabled> {
    let (from, is_current) = (message.from, message.epoch == node.epoch);
    let is_follower = matches!(node.role, Role::Follower { .. });
    let (truncates, installs) = (node.log.len() < before.log.len(), node.log_start != before.log_start);
    let unattached = |node: &Node| Node { leader: None, role: Role::Unattached, ..node.clone() };
    match (flaw, &message.body) {
        (NoStepDown, _) if before.is_leader() && node.epoch > before.epoch => {
            (*node, *sent) = (Node { epoch: node.epoch, ..before.clone() }, None);
        }
        (VoteForgottenByFollower, Body::BeginQuorumEpoch) if node != before => node.voted = None,
        (VoteForgottenByFollower, Body::VoteRequest { pre_vote: false, .. }) if is_follower => {
            let mut voter = unattached(node);
            *sent = model.receive(&mut voter, message)?;
            node.voted = voter.voted;
        }
        (PreVoteDespiteLeader, Body::VoteRequest { pre_vote: true, .. }) if is_follower => {
            *sent = model.receive(&mut unattached(node), message)?;
        }
        (LeaderGrantsPreVote, Body::VoteRequest { pre_vote: true, .. }) if node.is_leader() => {
            *sent = model.receive(&mut unattached(node), message)?;
        }
        (DivergedFetchCounted, Body::FetchRequest { position }) if is_current => {
            if let Role::Leader { end_offsets } = &mut node.role {
                end_offsets.insert(from, position.offset);
            }
            model.maybe_update_high_watermark(node);
        }
        // The response matches the request as it was sent.
        (_, Body::FetchRequest { position: requested }) => {
            if let Some(Message { to, body: Body::FetchResponse { position, .. }, .. }) = sent {
                (*to, *position) = (from, *requested);
            }
        }
        (
            UnverifiedHighWatermark,
            Body::FetchResponse { high_watermark, fetched: Fetched::DivergingEpoch(_), .. },
        ) if truncates => {
            node.high_watermark = node.high_watermark.max(before.log.len().min(*high_watermark));
        }
        (VotersSurviveTruncation, Body::FetchResponse { .. }) if truncates => node.voters = before.voters,
        (InstallKeepsVoters, _) if installs => node.voters = before.voters,
        (InstallKeepsDivergedLog, _) if installs => {
            before.log.iter().skip(node.log_start).for_each(|record| model.append(node, *record));
        }
        _ => {}
    }
    Ok(())
}

fn amend_election(model: &Kraft, flaw: Flaw, before: &Node, node: &mut Node) -> Step {
    let half = node.voters.len() / 2;
    match (flaw, &node.role) {
        _ if (&node.role, node.epoch) == (&before.role, before.epoch) => {}
        (NoPreVote, Role::Prospective { .. }) => return model.become_candidate(node),
        (PreVoteClearsVote, Role::Prospective { .. }) => (node.voted, node.leader) = (None, None),
        (PreVoteCountedAsVote, Role::Candidate { .. }) if model.bounds.pre_vote => {
            return model.become_leader(node);
        }
        (ElectedByOneLess, Role::Candidate { granted }) if granted.len() >= half => {
            return model.become_leader(node);
        }
        (RemovedCandidateCountsItself, Role::Candidate { granted }) if granted.len() > half => {
            return model.become_leader(node);
        }
        (CandidateNotFlushed, Role::Candidate { .. }) => node.flushed = before.flushed,
        (NoLeaderChangeRecord, Role::Leader { .. }) if !before.is_leader() => {
            node.truncate(before.log.len());
            node.high_watermark = before.high_watermark;
        }
        _ => {}
    }
    Ok(None)
}

fn amend_disk(flaw: Flaw, before: &Node, action: &Action, node: &mut Node) {
    let has_led = node.role == Role::Resigned;
    match (flaw, action) {
        (NoFlushBeforeFetch, Action::SendFetch(_)) => node.flushed = before.flushed,
        (VoteNotPersisted, Action::Restart(_)) => {
            (node.epoch, node.voted, node.leader, node.role) =
                (node.log_end().epoch, None, None, Role::Unattached);
        }
        (RestartAsLeader, Action::Restart(_)) if has_led => {
            node.role = Role::Leader { end_offsets: Map::new() }
        }
        (RestartWithoutVote, Action::Restart(_)) if has_led => {
            (node.voted, node.leader, node.role) = (None, None, Role::Unattached)
        }
        (VotersForgottenAtRestart, Action::Restart(_)) => node.voters = node.snapshot_voters,
        (BlankVoter | VoteByNodeId, Action::LoseDisk(..)) => node.key = before.key,
        (SnapshotDropsVoters, Action::TakeSnapshot(_)) => node.snapshot_voters = before.snapshot_voters,
        (SnapshotWithPendingVoters, Action::TakeSnapshot(_)) => node.snapshot_voters = node.voters,
        _ => {}
    }
}

/// The wrong commit rules.
fn miscount(model: &Kraft, flaw: Flaw, node: &mut Node) {
    let Role::Leader { end_offsets } = &node.role else { return };
    let peers = end_offsets.iter().filter(|(key, _)| flaw == ObserverCounted || node.voters.contains(key));
    let mut reached: Vec<_> = peers.map(|(_, end)| node.log.len().min(*end)).collect();
    if node.is_voter() || flaw == RemovedLeaderCountsItself {
        reached.push(if flaw == LeaderCountsUnflushed { node.log.len() } else { node.flushed });
    }
    reached.sort_unstable();
    let others = (node.voters.len() / 2).saturating_sub((flaw == CommittedByOneLess).into());
    let Some(&offset) = reached.iter().nth_back(others) else { return };
    let least = match flaw {
        CommitOldEpoch => 0,
        CommitGateInclusive => node.epoch_start_offset(),
        _ => node.epoch_start_offset() + 1,
    };
    if offset >= least && (offset > node.high_watermark || flaw == HighWatermarkFollowsCount) {
        node.high_watermark = offset;
        model.maybe_update_high_watermark(node);
    }
}
