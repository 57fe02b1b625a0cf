//! Proposals, acknowledgements and commits. Times are in microseconds.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Zxid;
use highwater_core::zab::{Effect, Packet, RoleName, Run};
use highwater_jute::Transaction;

use super::observed::{Disk, Voters, bit};

/// The log of an established leader has changed.
pub(crate) struct Appended {
    pub(crate) epoch: u64,
    pub(crate) before: u64,
    pub(crate) last: u64,
}

fn proposes_in_its_epoch(&Appended { epoch, before, last }: &Appended) -> Outcome {
    ensure!(
        last > before && last >> 32 == epoch,
        "a later zxid of epoch {epoch}",
        "{last:#x} proposed after {before:#x}"
    );
    Ok(())
}

/// A leader was asked to append more transactions than its counter allows.
pub(crate) struct ExhaustedCounter {
    pub(crate) appended: Option<Run>,
    pub(crate) established: Option<u32>,
}

fn steps_down_when_exhausted(&ExhaustedCounter { appended, established }: &ExhaustedCounter) -> Outcome {
    ensure!(
        appended.is_none() && established.is_none(),
        "it to step down",
        "it still leading after its counter is exhausted"
    );
    Ok(())
}

/// A flush has completed.
pub(crate) struct CompletedFlush {
    /// How far the server takes its log to be durable, and how far it is sure to be.
    pub(crate) flushed: u64,
    pub(crate) covered: u64,
}

fn flush_covers_earlier_writes(&CompletedFlush { flushed, covered }: &CompletedFlush) -> Outcome {
    ensure!(
        flushed <= covered,
        "a new flush",
        "{flushed:#x} treated as durable after a flush that began before it was written"
    );
    Ok(())
}

/// What a follower's core does when a flush from before a truncation completes.
pub(crate) struct StaleFlushEffects<'a>(pub(crate) &'a [Effect]);

fn stale_flush_is_ignored(StaleFlushEffects(effects): &StaleFlushEffects<'_>) -> Outcome {
    ensure!(
        !effects.iter().any(|effect| matches!(effect, Effect::Send { packet: Packet::Acks(_), .. })),
        "a new flush",
        "a proposal acknowledged"
    );
    Ok(())
}

/// A follower has acknowledged a proposal.
pub(crate) struct SentAck<'a> {
    pub(crate) zxid: u64,
    pub(crate) disk: &'a Disk,
}

fn acknowledges_from_disk(&SentAck { zxid, disk }: &SentAck<'_>) -> Outcome {
    ensure!(disk.durable().holds(zxid), "it on its disk first", "{zxid:#x} acknowledged");
    Ok(())
}

/// The log of a learner that serves clients.
pub(crate) struct LearnerLog {
    pub(crate) is_observer: bool,
    /// The last proposal and commit that it has received.
    pub(crate) proposed: u64,
    pub(crate) committed: u64,
    /// How far it has logged, flushed and acknowledged.
    pub(crate) logged: u64,
    pub(crate) flushed: u64,
    pub(crate) acked: u64,
}

fn acknowledges_what_is_flushed(log: &LearnerLog) -> Outcome {
    let LearnerLog { is_observer, committed, flushed, acked, .. } = *log;
    ensure!(
        is_observer || flushed <= committed || flushed <= acked,
        "an acknowledgement",
        "{flushed:#x} on its disk and not acknowledged"
    );
    Ok(())
}

fn logs_every_proposal(&LearnerLog { proposed, logged, .. }: &LearnerLog) -> Outcome {
    ensure!(logged == proposed, "{proposed:#x}, which it was sent last", "a log that ends at {logged:#x}");
    Ok(())
}

/// A leader has proposed a transaction.
pub(crate) struct Proposal<'a> {
    pub(crate) zxid: u64,
    /// What its log files hold for the zxid, flushed or not.
    pub(crate) written: Option<&'a Transaction>,
}

fn proposal_is_logged(&Proposal { zxid, written }: &Proposal<'_>) -> Outcome {
    ensure!(written.is_some(), "it in its log", "{zxid:#x} proposed and not written");
    Ok(())
}

/// An established leader has committed up to a zxid.
pub(crate) struct Commit<'a> {
    pub(crate) leader: Member,
    pub(crate) zxid: u64,
    pub(crate) voters: Voters,
    /// The learners that have acknowledged it.
    pub(crate) acked: u64,
    /// Tells whether the leader's own disk holds a zxid.
    pub(crate) is_durable: &'a dyn Fn(u64) -> bool,
}

fn commit_has_a_quorum(&Commit { leader, zxid, voters, acked, is_durable }: &Commit<'_>) -> Outcome {
    ensure!(
        voters.is_quorum(acked) || voters.is_quorum(acked | bit(leader)) && is_durable(zxid),
        "a quorum to acknowledge it from disk first",
        "{zxid:#x} committed"
    );
    Ok(())
}

/// A leader has received acknowledgements that go beyond its log.
pub(crate) struct ExcessAcks {
    pub(crate) committed_before: Zxid,
    pub(crate) committed: Zxid,
}

fn excess_acks_do_not_count(&ExcessAcks { committed_before, committed }: &ExcessAcks) -> Outcome {
    ensure!(committed == committed_before, "them not to count", "{committed} committed");
    Ok(())
}

/// An established leader has uncommitted proposals.
pub(crate) struct Outstanding {
    pub(crate) leader: Member,
    pub(crate) committed: u64,
    pub(crate) flushed: u64,
    pub(crate) voters: Voters,
    /// The learners that have acknowledged more than is committed.
    pub(crate) acked: u64,
}

fn commits_at_once(&Outstanding { leader, committed, flushed, voters, acked }: &Outstanding) -> Outcome {
    ensure!(
        !voters.is_quorum(if flushed > committed { acked | bit(leader) } else { acked }),
        "more, which a quorum has acknowledged",
        "{committed:#x} committed"
    );
    Ok(())
}

/// What a leader has told a learner is committed.
pub(crate) struct ReportedCommit {
    pub(crate) learner: Member,
    pub(crate) reported: u64,
    pub(crate) committed: u64,
    /// Where the history that the epoch began with ends.
    pub(crate) initial: u64,
}

fn reports_only_commits(
    &ReportedCommit { learner, reported, committed, initial }: &ReportedCommit,
) -> Outcome {
    ensure!(
        reported <= committed || reported <= initial,
        "it to be committed first",
        "{learner} told that {reported:#x} is committed"
    );
    Ok(())
}

/// How far a server has delivered, and what it knows to be committed.
pub(crate) struct Applied {
    pub(crate) delivered: u64,
    pub(crate) committed: u64,
}

fn delivers_what_is_committed(&Applied { delivered, committed }: &Applied) -> Outcome {
    ensure!(delivered == committed, "{committed:#x}, which is committed", "{delivered:#x} delivered last");
    Ok(())
}

/// A leader has waited for something since an instant.
pub(crate) struct Wait {
    pub(crate) since: u64,
    pub(crate) now: u64,
    /// The configured limit, and how much later the leader may notice that it has passed.
    pub(crate) limit: u64,
    pub(crate) tolerance: u64,
}

impl Wait {
    fn is_in_time(&self) -> bool {
        self.now <= self.since + self.limit + self.tolerance
    }
}

/// An established leader, and the time since it last had a quorum.
pub(crate) struct QuorumWait(pub(crate) Wait);

fn steps_down_without_a_quorum(QuorumWait(wait): &QuorumWait) -> Outcome {
    ensure!(wait.is_in_time(), "it to step down", "it still leading long after it last heard from a quorum");
    Ok(())
}

/// A follower that a leader keeps, and the time for which it has left a proposal unacknowledged.
pub(crate) struct AckWait(pub(crate) Member, pub(crate) Wait);

fn drops_a_slow_follower(AckWait(follower, wait): &AckWait) -> Outcome {
    ensure!(wait.is_in_time(), "it to be dropped", "{follower} kept, which leaves a proposal unacknowledged");
    Ok(())
}

/// A learner that a leader keeps, and the time for which it has been silent.
pub(crate) struct Silence(pub(crate) Member, pub(crate) Wait);

fn drops_a_silent_learner(Silence(learner, wait): &Silence) -> Outcome {
    ensure!(wait.is_in_time(), "it to be dropped", "{learner} kept, which is silent");
    Ok(())
}

/// A learner that serves, and the time since its leader last pinged it.
pub(crate) struct PingWait(pub(crate) Member, pub(crate) Wait);

fn pings_every_tick(PingWait(learner, wait): &PingWait) -> Outcome {
    ensure!(wait.is_in_time(), "one in each tick", "no ping to {learner}");
    Ok(())
}

/// Learners have acknowledged everything, and responded to pings for longer than `syncLimit`.
pub(crate) struct IdleLearners {
    pub(crate) connected: usize,
    /// How many of them the leader still has.
    pub(crate) kept: usize,
}

fn keeps_idle_learners(&IdleLearners { connected, kept }: &IdleLearners) -> Outcome {
    ensure!(kept == connected, "all to stay", "{kept} of {connected} learners kept");
    Ok(())
}

/// A learner has received a packet that cannot follow the ones before it.
pub(crate) struct UnexpectedPacket {
    /// Its role after that.
    pub(crate) role: RoleName,
}

fn leaves_its_leader(&UnexpectedPacket { role }: &UnexpectedPacket) -> Outcome {
    ensure!(role == RoleName::Looking, "it to leave", "the role {role:?}");
    Ok(())
}

checks! {
    Appended: ["zab/broadcast/1" => proposes_in_its_epoch];
    ExhaustedCounter: ["zab/broadcast/2" => steps_down_when_exhausted];
    CompletedFlush: ["zab/broadcast/3" => flush_covers_earlier_writes];
    StaleFlushEffects<'_>: ["zab/broadcast/3" => stale_flush_is_ignored];
    SentAck<'_>: ["zab/broadcast/3" => acknowledges_from_disk];
    LearnerLog: ["zab/broadcast/3" => acknowledges_what_is_flushed, "zab/broadcast/3" => logs_every_proposal];
    Proposal<'_>: ["zab/broadcast/4" => proposal_is_logged];
    Commit<'_>: ["zab/broadcast/4" => commit_has_a_quorum];
    ExcessAcks: ["zab/broadcast/4" => excess_acks_do_not_count];
    Outstanding: ["zab/broadcast/4" => commits_at_once];
    ReportedCommit: ["zab/broadcast/4" => reports_only_commits];
    Applied: ["zab/broadcast/5" => delivers_what_is_committed];
    QuorumWait: ["zab/broadcast/6" => steps_down_without_a_quorum];
    AckWait: ["zab/broadcast/6" => drops_a_slow_follower];
    Silence: ["zab/broadcast/6" => drops_a_silent_learner];
    PingWait: ["zab/broadcast/6" => pings_every_tick];
    IdleLearners: ["zab/broadcast/6" => keeps_idle_learners];
    UnexpectedPacket: ["zab/broadcast/8" => leaves_its_leader];
}
