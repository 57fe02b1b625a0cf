//! Synchronisation of a leader with its learners.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::zab::Run;

use super::observed::{Disk, Proposals};

/// A leader has made its new epoch the current one.
pub(crate) struct LeaderEntered<'a> {
    pub(crate) epoch: u64,
    pub(crate) logged: u64,
    pub(crate) disk: &'a Disk,
}

fn leader_has_flushed(&LeaderEntered { epoch, logged, disk }: &LeaderEntered<'_>) -> Outcome {
    ensure!(disk.durable().holds(logged), "{logged:#x} on its disk first", "epoch {epoch} entered");
    Ok(())
}

/// A leader has sent DIFF, TRUNC or SNAP.
pub(crate) struct SyncStart<'a> {
    pub(crate) learner: Member,
    /// The epoch in its LEADERINFO, and the last zxid in the learner's ACKEPOCH.
    pub(crate) epoch: u64,
    pub(crate) learner_last: Option<u64>,
    /// Where the learner's log ends once it has handled the packet.
    pub(crate) kept: u64,
    /// The leader's own state.
    pub(crate) current: u64,
    pub(crate) logged: u64,
    pub(crate) committed: u64,
    pub(crate) proposals: &'a Proposals,
}

fn epoch_is_acknowledged(
    &SyncStart { learner, epoch, learner_last, current, .. }: &SyncStart<'_>,
) -> Outcome {
    ensure!(
        current == epoch && learner_last.is_some(),
        "epoch {epoch} to be acknowledged first",
        "{learner} being synchronised"
    );
    Ok(())
}

fn leaves_nothing_it_lacks(&SyncStart { learner, kept, logged, proposals, .. }: &SyncStart<'_>) -> Outcome {
    ensure!(proposals.contains(logged, kept), "only what it has itself", "{learner} left with {kept:#x}");
    Ok(())
}

fn keeps_what_both_have(start: &SyncStart<'_>) -> Outcome {
    let SyncStart { learner, epoch, learner_last, kept, committed, proposals, .. } = *start;
    let (last, end) = (learner_last.unwrap_or(0), committed.max(proposals.initial(epoch)));
    let begins =
        proposals.epochs.iter().filter(|(_, it)| it.initial == kept).map(|(epoch, _)| epoch << 32 | 1);
    ensure!(
        !begins.chain([kept + 1]).any(|next| proposals.contains(last, next) && proposals.contains(end, next)),
        "it to keep the history that both have",
        "{learner} truncated to {kept:#x}"
    );
    Ok(())
}

/// A leader has sent NEWLEADER.
pub(crate) struct SentNewLeader<'a> {
    pub(crate) learner: Member,
    pub(crate) epoch: u64,
    /// Where the learner's log ends once it has handled everything.
    pub(crate) proposed: u64,
    pub(crate) proposals: &'a Proposals,
}

fn history_comes_first(
    &SentNewLeader { learner, epoch, proposed, proposals }: &SentNewLeader<'_>,
) -> Outcome {
    let initial = proposals.initial(epoch);
    ensure!(
        proposals.contains(proposed, initial),
        "its history up to {initial:#x} first",
        "NEWLEADER sent to {learner}"
    );
    Ok(())
}

/// A learner has raised its current epoch.
pub(crate) struct LearnerEntered<'a> {
    pub(crate) epoch: u64,
    /// What was committed at NEWLEADER, if that has arrived.
    pub(crate) history: Option<u64>,
    pub(crate) disk: &'a Disk,
}

fn enters_at_new_leader(&LearnerEntered { epoch, history, .. }: &LearnerEntered<'_>) -> Outcome {
    ensure!(history.is_some(), "NEWLEADER first", "epoch {epoch} entered");
    Ok(())
}

fn history_is_stored_before_the_epoch(
    &LearnerEntered { epoch, history, disk }: &LearnerEntered<'_>,
) -> Outcome {
    ensure!(
        history.is_some_and(|last| disk.durable().holds(last)),
        "the leader's history on its disk first",
        "epoch {epoch} entered"
    );
    Ok(())
}

/// A learner has acknowledged NEWLEADER.
pub(crate) struct SentAckNewLeader<'a> {
    pub(crate) epoch: u64,
    /// What was committed at NEWLEADER, if that has arrived, and the last proposal that it was sent.
    pub(crate) history: Option<u64>,
    pub(crate) proposed: u64,
    pub(crate) logged: u64,
    pub(crate) disk: &'a Disk,
    pub(crate) proposals: &'a Proposals,
}

fn history_is_stored(&SentAckNewLeader { history, disk, .. }: &SentAckNewLeader<'_>) -> Outcome {
    ensure!(
        history.is_some_and(|last| disk.durable().holds(last)),
        "the leader's history on its disk first",
        "NEWLEADER acknowledged"
    );
    Ok(())
}

fn epoch_is_stored(&SentAckNewLeader { epoch, disk, .. }: &SentAckNewLeader<'_>) -> Outcome {
    let stored = disk.durable().current;
    ensure!(
        stored == epoch,
        "it to be stored first",
        "NEWLEADER of epoch {epoch} acknowledged, with current epoch {stored} on its disk"
    );
    Ok(())
}

fn keeps_only_what_it_was_given(ack: &SentAckNewLeader<'_>) -> Outcome {
    for last in [ack.logged, ack.disk.durable().last()] {
        ensure!(
            ack.proposals.contains(ack.proposed, last),
            "only the history that it was given",
            "NEWLEADER acknowledged, and {last:#x} kept"
        );
    }
    Ok(())
}

/// A leader has begun to serve.
pub(crate) struct Established<'a> {
    /// The epoch that it leads, and its current epoch.
    pub(crate) epoch: Option<u64>,
    pub(crate) current: u64,
    /// Where its log ended before this step.
    pub(crate) history: u64,
    pub(crate) committed: u64,
    pub(crate) disk: &'a Disk,
}

fn history_is_committed(&Established { history, committed, .. }: &Established<'_>) -> Outcome {
    ensure!(
        committed == history,
        "its history up to {history:#x} to be committed",
        "it serving at {committed:#x}"
    );
    Ok(())
}

fn leads_its_stored_epoch(&Established { epoch, current, disk, .. }: &Established<'_>) -> Outcome {
    ensure!(
        disk.durable().current == current && epoch == Some(current),
        "the current epoch on its disk",
        "it leading another epoch"
    );
    Ok(())
}

/// A leader was asked to append, after a whole handshake with a quorum.
pub(crate) struct FirstAppend(pub(crate) Option<Run>);

fn accepts_requests(FirstAppend(appended): &FirstAppend) -> Outcome {
    ensure!(appended.is_some(), "it to lead", "a refusal to append");
    Ok(())
}

/// A leader has sent UPTODATE.
pub(crate) struct SentUpToDate {
    pub(crate) learner: Member,
    pub(crate) is_established: bool,
    /// Whether the learner has acknowledged NEWLEADER.
    pub(crate) has_acknowledged: bool,
}

fn up_to_date_comes_last(
    &SentUpToDate { learner, is_established, has_acknowledged }: &SentUpToDate,
) -> Outcome {
    ensure!(
        is_established && has_acknowledged,
        "NEWLEADER to be acknowledged first",
        "UPTODATE sent to {learner}"
    );
    Ok(())
}

/// A learner serves clients.
pub(crate) struct ServingLearner {
    pub(crate) has_received_up_to_date: bool,
}

fn serves_after_up_to_date(learner: &ServingLearner) -> Outcome {
    ensure!(learner.has_received_up_to_date, "UPTODATE first", "it serving clients");
    Ok(())
}

/// A leader's link to an up-to-date learner, with nothing left to write.
pub(crate) struct IdleLink {
    pub(crate) learner: Member,
    pub(crate) is_voter: bool,
    /// The last proposal and commit that the leader has sent, and those that it has made.
    pub(crate) sent_proposal: u64,
    pub(crate) sent_commit: u64,
    pub(crate) logged: u64,
    pub(crate) committed: u64,
}

fn gets_every_proposal(&IdleLink { learner, is_voter, sent_proposal, logged, .. }: &IdleLink) -> Outcome {
    ensure!(
        sent_proposal == logged || !is_voter,
        "all up to {logged:#x}",
        "proposals up to {sent_proposal:#x} sent to {learner}"
    );
    Ok(())
}

fn gets_every_commit(&IdleLink { learner, sent_commit, committed, .. }: &IdleLink) -> Outcome {
    ensure!(
        sent_commit == committed,
        "all up to {committed:#x}",
        "commits up to {sent_commit:#x} sent to {learner}"
    );
    Ok(())
}

checks! {
    LeaderEntered<'_>: ["zab/sync/15" => leader_has_flushed];
    SyncStart<'_>: [
        "zab/discovery/5" => epoch_is_acknowledged,
        "zab/sync/2" => leaves_nothing_it_lacks,
        "zab/sync/16" => keeps_what_both_have
    ];
    SentNewLeader<'_>: ["zab/sync/1" => history_comes_first];
    LearnerEntered<'_>: [
        "zab/sync/9" => enters_at_new_leader,
        "zab/sync/8" => history_is_stored_before_the_epoch
    ];
    SentAckNewLeader<'_>: [
        "zab/sync/7" => history_is_stored,
        "zab/sync/8" => epoch_is_stored,
        "zab/sync/2" => keeps_only_what_it_was_given
    ];
    Established<'_>: ["zab/sync/13" => history_is_committed, "zab/discovery/5" => leads_its_stored_epoch];
    FirstAppend: ["zab/sync/13" => accepts_requests];
    SentUpToDate: ["zab/sync/13" => up_to_date_comes_last];
    ServingLearner: ["zab/sync/14" => serves_after_up_to_date];
    IdleLink: ["zab/sync/4" => gets_every_proposal, "zab/sync/5" => gets_every_commit];
}
