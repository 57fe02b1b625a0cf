//! The quorum core's assertions. Each takes constant time, and holds whatever the peers send.

use super::role::{Ballots, Role};
use super::{
    CommitGate, ElectionState, FetchCorrelation, FetchCount, FollowerHighWatermark, Identity, LeaderFlush,
    LogCheck, Quorum, QuorumRules, Request, RestartRole, VoteMemory,
};
use crate::{Offset, invariant};

/// The state before an input.
#[derive(Clone, Copy)]
pub(super) struct Before {
    election: ElectionState,
    high_watermark: Offset,
    log_end: Offset,
    leads: bool,
    observes: bool,
}

impl QuorumRules {
    /// Whether every leader has the records below every high watermark. If not, a correct leader may have to
    /// truncate them, and a follower lets it, so that the flaw's damage shows.
    pub(super) fn leaders_have_committed_records(&self) -> bool {
        let one_leader_per_epoch = self.vote_memory() == VoteMemory::WholeEpoch
            && self.durable_vote()
            && self.vote_epoch_check()
            && self.election_majority()
            && self.step_down()
            && self.restart_role() == RestartRole::Resigned
            && self.identity() == Identity::DirectoryId;
        let elects_latest_log = self.log_check() == LogCheck::EpochThenOffset && self.candidate_flush();
        let commits_on_majority = self.commit_gate() == CommitGate::OwnEpochExclusive
            && self.commit_majority()
            && self.fetch_count() == FetchCount::AfterValidation
            && self.follower_flush()
            && self.leader_flush() != LeaderFlush::Never;
        let followers_match_leader = self.divergence_check()
            && self.follower_high_watermark() == FollowerHighWatermark::VerifiedEnd
            && matches!(self.fetch_correlation(), FetchCorrelation::Exact | FetchCorrelation::Position);
        one_leader_per_epoch && elects_latest_log && commits_on_majority && followers_match_leader
    }
}

impl Quorum {
    pub(super) fn before(&self) -> Before {
        Before {
            election: self.election(),
            high_watermark: self.committed_end(),
            log_end: self.log.end(),
            leads: matches!(self.role, Role::Leader(_)),
            observes: matches!(self.role, Role::Observer(_)),
        }
    }

    /// Runs after each input.
    pub(super) fn assert_invariants(&self, before: Before) {
        self.assert_election(before);
        self.assert_saved();
        self.assert_offsets(before);
        self.assert_leader(before);
    }

    fn assert_election(&self, before: Before) {
        let (rules, was, is) = (self.rules(), before.election, self.election());
        invariant!(is.epoch >= was.epoch, "kraft/epoch/1", "the epoch went back from {was:?} to {is:?}");
        if is.epoch == was.epoch {
            let forgets = rules.vote_memory() != VoteMemory::WholeEpoch || !rules.pre_vote_keeps_vote();
            invariant!(
                was.voted.is_none() || is.voted == was.voted || forgets,
                "kraft/vote/1",
                "the vote changed from {was:?} to {is:?}"
            );
            // An observer forgets a leader that has gone silent.
            invariant!(
                was.leader.is_none() || is.leader == was.leader || before.observes,
                "kraft/safety/1",
                "the leader changed from {was:?} to {is:?}"
            );
        } else if matches!(self.role, Role::Candidate(_)) && rules.candidate_flush() {
            let (flushed, end) = (self.log.flushed(), self.log.end());
            invariant!(flushed == end, "kraft/flush/3", "a campaign with {flushed} of {end} records flushed");
        }
    }

    /// Also runs before each message, which must not get ahead of the disk.
    pub(super) fn assert_saved(&self) {
        let (rules, saved, mut is) = (self.rules(), self.saved, self.election());
        let only_heard = is.voted.is_none() && is.leader.is_none();
        if matches!(self.role, Role::Observer(_)) {
            // It may keep a vote from when it was a voter.
            is.voted = saved.voted;
        }
        invariant!(
            saved == is || !rules.durable_vote() || only_heard && !rules.durable_epoch(),
            "kraft/vote/3",
            "the state is {is:?}, but {saved:?} is saved"
        );
    }

    fn assert_offsets(&self, before: Before) {
        let (rules, log, high_watermark) = (self.rules(), &self.log, self.committed_end());
        let (start, end, snapshot) = (log.start(), log.end(), self.snapshot.map_or(0, |id| id.end));
        invariant!(
            log.last_epoch() <= self.epoch || !rules.batch_epoch_check(),
            "kraft/fetch/6",
            "records of epoch {} in epoch {}",
            log.last_epoch(),
            self.epoch
        );
        invariant!(
            high_watermark >= before.high_watermark || !rules.high_watermark_max(),
            "kraft/safety/7",
            "the high watermark went back from {} to {high_watermark}",
            before.high_watermark
        );
        invariant!(
            high_watermark <= end || !rules.leaders_have_committed_records(),
            "kraft/safety/6",
            "the log ends at {end}, below the high watermark {high_watermark}"
        );
        invariant!(start <= snapshot, "kraft/snapshot/2", "no snapshot holds offsets {snapshot} to {start}");
        invariant!(
            snapshot <= high_watermark || !self.rules().snapshot_committed() || !rules.high_watermark_max(),
            "kraft/snapshot/2",
            "the snapshot ends at {snapshot}, above the high watermark {high_watermark}"
        );
    }

    fn assert_leader(&self, before: Before) {
        let Role::Leader(leader) = &self.role else { return };
        let (rules, start, end) = (self.rules(), leader.start, self.log.end());
        invariant!(
            !before.leads || end >= before.log_end,
            "kraft/safety/2",
            "a leader's log shrank from {} to {end}",
            before.log_end
        );
        let was_elected = rules.step_down() && rules.restart_role() != RestartRole::Leader;
        invariant!(
            start < end && self.log.last_epoch() == self.epoch || !was_elected,
            "kraft/commit/2",
            "the leader of epoch {} has no record of it",
            self.epoch
        );
        let high_watermark = self.committed_end();
        invariant!(
            high_watermark == before.high_watermark
                || high_watermark > start
                || rules.commit_gate() != CommitGate::OwnEpochExclusive,
            "kraft/commit/1",
            "the high watermark moved to {high_watermark}, but the epoch starts at {start}"
        );
    }

    /// Runs when a candidate becomes the leader.
    pub(super) fn assert_elected(&self, ballots: Ballots) {
        let (granted, voters, rules) = (ballots.granted.count(), self.voters().count(), self.rules());
        let counts_right =
            rules.election_majority() && rules.elect_by_latest_set() && rules.removed_candidate_not_counted();
        invariant!(granted * 2 > voters || !counts_right, "kraft/vote/5", "elected by {granted} of {voters}");
    }

    /// Runs before each request.
    pub(super) fn assert_may_send(&self, request: &Request) {
        self.assert_saved();
        if let Request::Fetch(fetch) = request {
            let flushed = self.log.flushed();
            invariant!(
                fetch.offset <= flushed || !self.may_be_counted() || !self.rules().follower_flush(),
                "kraft/flush/1",
                "a fetch acknowledges offset {}, but only {flushed} is flushed",
                fetch.offset
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Config, Input, ReplicaKey, SnapshotId, Timer};
    use super::*;
    use crate::{Extent, Instant, LogView, NodeId, Rng, Uuid};

    const NOW: Instant = Instant(0);

    /// A sole voter that leads epoch 1, with three records committed.
    fn leader() -> Quorum {
        let me = ReplicaKey { id: NodeId(1), directory: Uuid(1) };
        let (config, saved) = (Config::timeless(me, [me].into()), ElectionState::default());
        let opened =
            Quorum::open(config, Default::default(), saved, LogView::default(), None, Rng::new(1), NOW);
        let mut quorum = opened.expect("a blank disk");
        quorum.expire(NOW, Timer::Election);
        quorum.append(NOW, 1, 2).expect("it leads");
        quorum.handle(NOW, Input::Flushed { through: 3 });
        quorum
    }

    /// Changes a leader's state as a bug in a step would.
    fn step(bug: impl FnOnce(&mut Quorum)) {
        let mut quorum = leader();
        let before = quorum.before();
        bug(&mut quorum);
        quorum.assert_invariants(before);
    }

    #[test]
    #[should_panic(expected = "broken invariant kraft/epoch/1")]
    fn epoch_that_goes_back() {
        step(|quorum| quorum.epoch = 0);
    }

    #[test]
    #[should_panic(expected = "broken invariant kraft/safety/7")]
    fn high_watermark_that_goes_back() {
        step(|quorum| quorum.high_watermark = Some(2));
    }

    #[test]
    #[should_panic(expected = "broken invariant kraft/safety/6")]
    fn committed_records_that_are_truncated() {
        step(|quorum| quorum.log.truncate_to(2));
    }

    #[test]
    #[should_panic(expected = "broken invariant kraft/snapshot/2")]
    fn snapshot_of_uncommitted_records() {
        step(|quorum| quorum.snapshot = Some(SnapshotId { end: 4, epoch: 1 }));
    }

    #[test]
    #[should_panic(expected = "broken invariant kraft/vote/3")]
    fn unsaved_vote_at_the_next_input() {
        let mut quorum = leader();
        quorum.saved.voted = None;
        quorum.handle(NOW, Input::Flushed { through: 3 });
    }

    #[test]
    #[should_panic(expected = "broken invariant kraft/flush/1")]
    fn fetch_that_acknowledges_unflushed_records() {
        let mut quorum = leader();
        quorum.log.append(Extent { epoch: 1, base: 3, end: 4 }).expect("in order");
        quorum.send(NodeId(2), quorum.fetch_request(0));
    }
}
