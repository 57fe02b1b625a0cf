//! What a leader appends and commits, and the state that every step must leave.

use std::fmt::Display;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::quorum::{FetchRequest, Quorum, ReplicaKey};
use highwater_core::{Epoch, Extent, LogView, NodeId, Offset};

use super::Defect;
use super::model::Model;

/// A leader's high watermark after a step, and how far the voters have come.
pub(crate) struct LeaderCommit<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) high_watermark: Offset,
    pub(crate) before: Offset,
    pub(crate) epoch_start: Offset,
    pub(crate) voters: usize,
    /// Its own log, if it is a voter.
    pub(crate) own: Option<&'a LogView>,
    /// For other voters that have fetched, the offset that it must count and the highest that it may count.
    pub(crate) fetched: &'a [(Offset, Offset)],
}

impl LeaderCommit<'_> {
    /// The high watermark that follows from one of each voter's two offsets, and from one of its own.
    fn counting(&self, theirs: fn(&(Offset, Offset)) -> Offset, own: fn(&LogView) -> Offset) -> Offset {
        let mut offsets: Vec<_> = self.fetched.iter().map(theirs).chain(self.own.map(own)).collect();
        offsets.sort_unstable();
        let reached = offsets.into_iter().nth_back(self.voters / 2);
        reached.filter(|offset| *offset > self.epoch_start).unwrap_or(0).max(self.before)
    }
}

fn leader_commits_its_own_epoch(commit: &LeaderCommit<'_>) -> Outcome {
    let LeaderCommit { node, high_watermark, before, epoch_start, .. } = *commit;
    ensure!(
        high_watermark <= before || high_watermark > epoch_start,
        "older records to be committed only with one of its own epoch",
        "{node} committing up to {high_watermark} in an epoch that starts at {epoch_start}"
    );
    Ok(())
}

fn leader_counts_only_what_it_has_flushed(commit: &LeaderCommit<'_>) -> Outcome {
    let LeaderCommit { node, high_watermark, own, .. } = *commit;
    ensure!(
        own.is_none_or(|log| high_watermark <= log.flushed())
            || high_watermark <= commit.counting(|it| it.1, LogView::flushed)
            || high_watermark > commit.counting(|it| it.1, LogView::end),
        "only flushed copies to count",
        "{node} committing up to {high_watermark} with its own copy, which is not flushed"
    );
    Ok(())
}

fn high_watermark_is_on_a_majority(commit: &LeaderCommit<'_>) -> Outcome {
    let LeaderCommit { node, high_watermark, .. } = *commit;
    let (least, most) =
        (commit.counting(|it| it.0, LogView::flushed), commit.counting(|it| it.1, LogView::flushed));
    ensure!(
        (least..=most).contains(&high_watermark),
        "{least} to {most}, which a majority has reached",
        "{node} with the high watermark {high_watermark}"
    );
    Ok(())
}

/// Why a leader with fixed voters must not count a fetch, if it must not. A fetch with only
/// [`Defect::Position`] still shows that the voter is alive.
pub(crate) fn fetch_defect(
    fetch: &FetchRequest,
    epoch: Epoch,
    voters: &[ReplicaKey],
    log: &LogView,
) -> Option<Defect> {
    (fetch.epoch != epoch)
        .then_some(Defect::OtherEpoch)
        .or_else(|| Defect::of_sender(fetch.replica, voters))
        .or_else(|| (!log.holds(fetch.offset, fetch.last_epoch)).then_some(Defect::Position))
}

/// A leader with fixed voters, before and after fetches from a majority that all resemble this one.
pub(crate) struct FetchesCounted<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) fetch: &'a FetchRequest,
    pub(crate) before: &'a Quorum,
    pub(crate) after: &'a Quorum,
}

impl FetchesCounted<'_> {
    fn commit_nothing_for(&self, defect: Defect, which: &str) -> Outcome {
        let Self { node, fetch, before, after } = *self;
        ensure!(
            fetch_defect(fetch, before.epoch(), before.voters().keys(), before.log()) != Some(defect)
                || after.high_watermark().unwrap_or(0) == before.high_watermark().unwrap_or(0),
            "them not to count",
            "{node} committing based on fetches {which}"
        );
        Ok(())
    }
}

fn other_epochs_do_not_count(fetches: &FetchesCounted<'_>) -> Outcome {
    fetches.commit_nothing_for(Defect::OtherEpoch, "from another epoch")
}

fn observers_do_not_count(fetches: &FetchesCounted<'_>) -> Outcome {
    fetches.commit_nothing_for(Defect::NotAVoter, "from an observer")
}

fn other_disks_do_not_count(fetches: &FetchesCounted<'_>) -> Outcome {
    fetches.commit_nothing_for(Defect::OtherDisk, "from other disks")
}

fn diverging_logs_do_not_count(fetches: &FetchesCounted<'_>) -> Outcome {
    fetches.commit_nothing_for(Defect::Position, "that do not match its log")
}

/// The state machine has asked to append records that it decided on in some epoch.
pub(crate) struct Append<'a> {
    pub(crate) node: &'a dyn Display,
    /// The epoch that the node leads.
    pub(crate) led_epoch: Option<Epoch>,
    /// The records, at the end of its log.
    pub(crate) requested: Extent,
    pub(crate) appended: Option<Extent>,
}

fn only_the_epochs_leader_appends(&Append { node, led_epoch, requested, appended }: &Append<'_>) -> Outcome {
    let expected = (led_epoch == Some(requested.epoch)).then_some(requested);
    ensure!(
        appended == expected,
        "{expected:?}: records are appended only by the leader of the epoch in which they were decided",
        "{node} appending {appended:?}"
    );
    Ok(())
}

/// A core has its driver append records.
pub(crate) struct LogAppend<'a> {
    pub(crate) log: &'a LogView,
    pub(crate) extent: Extent,
}

fn records_continue_the_log(&LogAppend { log, extent }: &LogAppend<'_>) -> Outcome {
    ensure!(log.clone().append(extent).is_ok(), "records that fit the log", "{extent:?} after {log:?}");
    Ok(())
}

/// A core has its driver append a LeaderChange record.
pub(crate) struct LeaderChange<'a> {
    pub(crate) model: &'a Model,
    pub(crate) extent: Extent,
    pub(crate) leader: NodeId,
    pub(crate) voters: &'a [NodeId],
    pub(crate) granting: &'a [NodeId],
}

fn record_describes_the_election(change: &LeaderChange<'_>) -> Outcome {
    let LeaderChange { model, extent, leader, voters, granting } = *change;
    let mut all: Vec<_> = model.config.voters.iter().map(|voter| voter.id).collect();
    all.sort_unstable();
    let next = Extent { epoch: model.election.epoch, base: model.log.end(), end: model.log.end() + 1 };
    ensure!(
        model.leads()
            && (extent, leader, voters) == (next, model.me(), &all)
            && granting.len() == model.majority()
            && granting.contains(&leader),
        "the leader's record {next:?}, with the voters {all:?} and the majority that elected it",
        "the LeaderChange record {extent:?} of {leader}, with the voters {voters:?} and the votes of {granting:?}"
    );
    Ok(())
}

/// A core tells its state machine to lead.
pub(crate) struct Activation<'a> {
    pub(crate) model: &'a Model,
    pub(crate) epoch: Epoch,
    pub(crate) start: Offset,
}

fn activation_follows_the_first_commit(&Activation { model, epoch, start }: &Activation<'_>) -> Outcome {
    ensure!(
        !model.active
            && (epoch, start) == (model.election.epoch, model.in_role.start)
            && model.committed > start,
        "it to be told once, when the first record of the epoch is committed",
        "a state machine that is told to lead epoch {epoch} from offset {start}"
    );
    Ok(())
}

/// A core after a step, and what its driver has made of the effects.
pub(crate) struct StepEnd<'a> {
    pub(crate) model: &'a Model,
    pub(crate) core: &'a Quorum,
}

fn leader_has_a_record_of_its_epoch(&StepEnd { model, .. }: &StepEnd<'_>) -> Outcome {
    ensure!(
        !model.leads() || model.log.last_epoch() == model.election.epoch,
        "a LeaderChange record",
        "a leader without a record of its own epoch"
    );
    Ok(())
}

fn core_knows_its_log(&StepEnd { model, core }: &StepEnd<'_>) -> Outcome {
    let log = &model.log;
    ensure!(
        *core.log() == *log,
        "{log:?}, which it has",
        "a node that believes its log to be {:?}",
        core.log()
    );
    Ok(())
}

fn core_keeps_its_high_watermark(&StepEnd { model, core }: &StepEnd<'_>) -> Outcome {
    let (reported, committed) = (core.high_watermark().unwrap_or(0), model.committed);
    ensure!(reported == committed, "{committed}, which it last announced", "the high watermark {reported}");
    Ok(())
}

fn core_knows_its_snapshot(&StepEnd { model, core }: &StepEnd<'_>) -> Outcome {
    let (reported, snapshot) = (core.snapshot(), model.snapshot);
    ensure!(reported == snapshot, "{snapshot:?}", "the snapshot {reported:?}");
    Ok(())
}

fn state_machine_leads_with_its_node(&StepEnd { model, .. }: &StepEnd<'_>) -> Outcome {
    ensure!(
        model.active == (model.leads() && model.committed > model.in_role.start),
        "it to lead exactly while its node leads and has committed a record of the epoch",
        "a state machine with leads = {}",
        model.active
    );
    Ok(())
}

fn voter_flushes_its_records(&StepEnd { model, .. }: &StepEnd<'_>) -> Outcome {
    ensure!(
        !model.is_voter || model.is_flushed() || model.flush.is_some(),
        "a flush",
        "records that it does not flush"
    );
    Ok(())
}

/// A digest of a node's state machine, and the first that any node had at the same offset.
pub(crate) struct AppliedState<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) applied: Offset,
    pub(crate) digest: u64,
    pub(crate) first: u64,
}

fn same_records_give_the_same_state(
    &AppliedState { node, applied, digest, first }: &AppliedState<'_>,
) -> Outcome {
    ensure!(
        digest == first,
        "the state that was seen there before",
        "{node} with a different state after applying up to offset {applied}"
    );
    Ok(())
}

checks! {
    LeaderCommit<'_>: [
        "kraft/commit/1" => leader_commits_its_own_epoch,
        "kraft/flush/2" => leader_counts_only_what_it_has_flushed,
        "kraft/commit/3" => high_watermark_is_on_a_majority,
    ];
    FetchesCounted<'_>: [
        "kraft/fetch/2" => other_epochs_do_not_count,
        "kraft/observers/1" => observers_do_not_count,
        "kraft/epoch/3" => other_disks_do_not_count,
        "kraft/fetch/1" => diverging_logs_do_not_count,
    ];
    Append<'_>: ["kraft/activation/1" => only_the_epochs_leader_appends];
    LogAppend<'_>: ["kraft/safety/4" => records_continue_the_log];
    LeaderChange<'_>: ["kraft/commit/2" => record_describes_the_election];
    Activation<'_>: ["kraft/activation/1" => activation_follows_the_first_commit];
    StepEnd<'_>: [
        "kraft/commit/2" => leader_has_a_record_of_its_epoch,
        "kraft/flush/1" => core_knows_its_log,
        "kraft/safety/7" => core_keeps_its_high_watermark,
        "kraft/snapshot/2" => core_knows_its_snapshot,
        "kraft/activation/1" => state_machine_leads_with_its_node,
        "kraft/liveness/2" => voter_flushes_its_records,
    ];
    AppliedState<'_>: ["kraft/safety/6" => same_records_give_the_same_state];
}
