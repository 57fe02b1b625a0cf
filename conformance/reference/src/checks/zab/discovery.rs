//! Agreement on a new epoch.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::ensemble::ZabView;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::zab::Effect;
use highwater_core::{Instant, ServerId};

use super::observed::{Disk, Voters, bit};

/// Whether an ACKEPOCH counts towards a quorum: the learner had not accepted the epoch before, and is not
/// ahead of the leader. A history is a current epoch and a last zxid.
pub(crate) fn counts(current: Option<u64>, last: u64, leaders_history: (u64, u64)) -> bool {
    current.is_some_and(|current| (current, last) <= leaders_history)
}

/// A learner has sent FOLLOWERINFO or OBSERVERINFO.
pub(crate) struct SentLearnerInfo {
    pub(crate) reported: u64,
    pub(crate) accepted: u64,
}

fn reports_its_accepted_epoch(&SentLearnerInfo { reported, accepted }: &SentLearnerInfo) -> Outcome {
    ensure!(reported == accepted, "epoch {accepted}", "a report of accepted epoch {reported}");
    Ok(())
}

/// An elected leader has chosen its epoch.
pub(crate) struct NewEpoch<'a> {
    pub(crate) leader: Member,
    pub(crate) epoch: u64,
    pub(crate) voters: Voters,
    /// The learners that have connected, each with its accepted epoch.
    pub(crate) learners: &'a [(Member, u64)],
}

impl NewEpoch<'_> {
    /// Whether the leader forms a quorum with the learners whose accepted epoch `fits`.
    fn has_quorum(&self, fits: impl Fn(u64) -> bool) -> bool {
        let learners = self.learners.iter().filter(|(_, accepted)| fits(*accepted));
        self.voters.is_quorum(learners.fold(bit(self.leader), |set, (node, _)| set | bit(*node)))
    }
}

fn quorum_has_connected(new: &NewEpoch<'_>) -> Outcome {
    ensure!(new.has_quorum(|_| true), "a quorum of voters to connect first", "epoch {} proposed", new.epoch);
    Ok(())
}

fn epoch_exceeds_its_quorum(new: &NewEpoch<'_>) -> Outcome {
    ensure!(
        new.has_quorum(|accepted| accepted < new.epoch),
        "one above what its quorum has accepted",
        "epoch {} proposed",
        new.epoch
    );
    Ok(())
}

/// A leader has sent LEADERINFO.
pub(crate) struct SentLeaderInfo<'a> {
    pub(crate) leader: Member,
    pub(crate) epoch: u64,
    pub(crate) before: &'a ZabView,
    pub(crate) after: &'a ZabView,
    pub(crate) disk: &'a Disk,
}

fn proposed_epoch_is_stored(&SentLeaderInfo { epoch, disk, .. }: &SentLeaderInfo<'_>) -> Outcome {
    let stored = disk.durable().accepted;
    ensure!(
        stored == epoch,
        "it to be stored first",
        "epoch {epoch} proposed, with epoch {stored} on its disk"
    );
    Ok(())
}

fn epoch_is_new(&SentLeaderInfo { leader, epoch, before, after, .. }: &SentLeaderInfo<'_>) -> Outcome {
    ensure!(
        after.accepted > before.accepted || before.elected == Some(leader),
        "a later one",
        "epoch {epoch} proposed, which it had accepted before its election"
    );
    Ok(())
}

/// A learner has replied to LEADERINFO.
pub(crate) struct EpochReply {
    pub(crate) proposed: u64,
    /// Its accepted epoch before LEADERINFO.
    pub(crate) accepted: u64,
    /// The current epoch in the reply. A reply that must not count has none.
    pub(crate) current: Option<u64>,
}

fn epoch_is_acknowledged_once(&EpochReply { proposed, accepted, current }: &EpochReply) -> Outcome {
    ensure!(
        proposed >= (accepted + u64::from(current.is_some())).max(1),
        "no reply to an earlier epoch, and only the first to count",
        "epoch {proposed} acknowledged after it accepted epoch {accepted}"
    );
    Ok(())
}

/// A learner has sent ACKEPOCH.
pub(crate) struct SentAckEpoch<'a> {
    pub(crate) epoch: u64,
    /// The history that it reports.
    pub(crate) current: Option<u64>,
    pub(crate) last: u64,
    pub(crate) before: &'a ZabView,
    pub(crate) disk: &'a Disk,
}

fn acknowledged_epoch_is_stored(&SentAckEpoch { epoch, disk, .. }: &SentAckEpoch<'_>) -> Outcome {
    let stored = disk.durable().accepted;
    ensure!(
        stored == epoch,
        "it to be stored first",
        "epoch {epoch} acknowledged, with epoch {stored} on its disk"
    );
    Ok(())
}

fn reports_its_history(&SentAckEpoch { current, last, before, .. }: &SentAckEpoch<'_>) -> Outcome {
    let ZabView { current: own, logged, .. } = *before;
    // An uncounted acknowledgement with an empty history requests a snapshot.
    ensure!(
        last == logged && current.is_none_or(|epoch| epoch == own) || (current, last) == (None, 0),
        "its own (epoch {own}, {logged:#x})",
        "another history in ACKEPOCH"
    );
    Ok(())
}

/// What a learner's core does on LEADERINFO with a later epoch.
pub(crate) struct LeaderInfoEffects<'a>(pub(crate) &'a [Effect]);

fn saves_the_epoch_first(LeaderInfoEffects(effects): &LeaderInfoEffects<'_>) -> Outcome {
    ensure!(
        matches!(effects, [Effect::SaveAccepted { .. }, ..]),
        "the epoch to be stored first",
        "{effects:?}"
    );
    Ok(())
}

/// A server waits for another, or for a quorum.
pub(crate) struct Waiting {
    pub(crate) waits_for: &'static str,
    pub(crate) now: Instant,
    /// When its `initLimit` or `syncLimit` ends.
    pub(crate) deadline: Instant,
}

fn gives_up_in_time(&Waiting { waits_for, now, deadline }: &Waiting) -> Outcome {
    ensure!(now <= deadline, "it to look for a leader again", "it waiting for {waits_for} past its limit");
    Ok(())
}

/// A server has just ended its election. Then a peer that it needs reports looking in a later round.
pub(crate) struct PeerLooksAgain {
    pub(crate) peer: Member,
    /// Its leader after that.
    pub(crate) leader: Option<ServerId>,
}

fn gives_up_at_once(&PeerLooksAgain { peer, leader }: &PeerLooksAgain) -> Outcome {
    ensure!(
        leader.is_none(),
        "it to look for a leader again",
        "it waiting for {peer}, which is in another round"
    );
    Ok(())
}

checks! {
    SentLearnerInfo: ["zab/discovery/1" => reports_its_accepted_epoch];
    NewEpoch<'_>: ["zab/discovery/1" => quorum_has_connected, "zab/discovery/2" => epoch_exceeds_its_quorum];
    SentLeaderInfo<'_>: ["zab/discovery/3" => proposed_epoch_is_stored, "zab/discovery/2" => epoch_is_new];
    EpochReply: ["zab/discovery/4" => epoch_is_acknowledged_once];
    SentAckEpoch<'_>: [
        "zab/discovery/4" => acknowledged_epoch_is_stored,
        "zab/discovery/4" => reports_its_history
    ];
    LeaderInfoEffects<'_>: ["zab/discovery/4" => saves_the_epoch_first];
    Waiting: ["zab/discovery/7" => gives_up_in_time];
    PeerLooksAgain: ["zab/discovery/9" => gives_up_at_once];
}
