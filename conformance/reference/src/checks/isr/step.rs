//! A partition's core beside its [`Model`]: its effects, and its state after each step.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::partition::{AlterPartition, LeaderRecovery, Partition, PartitionError};
use highwater_core::{Extent, Instant, NodeId, Offset, Token};

use super::metadata::same_members;
use super::model::{Model, Required};
use super::proposal::members;

/// A leader appends a batch from a producer.
pub(crate) struct Append<'a> {
    /// Before the batch.
    pub(crate) model: &'a Model,
    pub(crate) records: u32,
    pub(crate) extent: Extent,
}

fn appends_at_log_end(&Append { model, records, extent }: &Append<'_>) -> Outcome {
    let (epoch, base) = (model.state.leader_epoch, model.log.end());
    let expected = Extent { epoch, base, end: base + i64::from(records) };
    ensure!(
        extent == expected && epoch >= model.log.last_epoch(),
        "{expected:?}, after no later epoch",
        "{extent:?} appended"
    );
    Ok(())
}

/// A follower has its driver append part of a fetch response.
pub(crate) struct AppendFetched {
    /// The offsets in the effect.
    pub(crate) offsets: (Offset, Offset),
    /// The log end before and after the driver has appended what it can of them.
    pub(crate) log_ends: (Offset, Offset),
}

fn appends_what_was_fetched(&AppendFetched { offsets, log_ends }: &AppendFetched) -> Outcome {
    ensure!(offsets == log_ends, "the next records of the response, {log_ends:?}", "{offsets:?} appended");
    Ok(())
}

/// The core responds to a waiting producer with an error.
pub(crate) struct ProduceError(pub(crate) PartitionError);

fn fails_only_on_timeout_or_new_role(ProduceError(error): &ProduceError) -> Outcome {
    ensure!(
        matches!(error, PartitionError::RequestTimedOut | PartitionError::NotLeaderOrFollower),
        "an error only at the deadline, or when the leadership ends",
        "{error:?}"
    );
    Ok(())
}

/// The core wakes a fetch.
pub(crate) struct Wake<'a> {
    pub(crate) model: &'a Model,
    pub(crate) token: Token,
    /// Whether the fetch began to wait in this step.
    pub(crate) is_new: bool,
}

fn wakes_only_waiting_fetches(&Wake { model, token, is_new }: &Wake<'_>) -> Outcome {
    let waiting = model.waiting.iter().find(|waiting| waiting.0 == token);
    ensure!(waiting.is_some(), "one wake-up", "a fetch that it wakes twice, or after it has completed");
    // A fetch would spin if it were needlessly woken in the same step in which it starts waiting.
    ensure!(
        !is_new || waiting.is_some_and(|&(_, reader, offset)| offset < model.limit(reader)),
        "it to wait",
        "a fetch that is woken at once although there is nothing to return"
    );
    Ok(())
}

/// The core sends a proposal while one is open.
pub(crate) struct RepeatedProposal<'a> {
    pub(crate) open: &'a AlterPartition,
    pub(crate) proposal: &'a AlterPartition,
    /// When the open one must be retried.
    pub(crate) retry: Option<Instant>,
    pub(crate) now: Instant,
}

fn one_proposal_at_a_time(&RepeatedProposal { open, proposal, .. }: &RepeatedProposal<'_>) -> Outcome {
    ensure!(open == proposal, "one proposal at a time", "a second proposal while one is open: {proposal:?}");
    Ok(())
}

fn repeats_only_undecided_proposals(
    &RepeatedProposal { proposal, retry, now, .. }: &RepeatedProposal<'_>,
) -> Outcome {
    ensure!(retry.is_some_and(|at| at <= now), "it to wait", "a needlessly repeated proposal: {proposal:?}");
    Ok(())
}

/// The core sends a proposal while none is open.
pub(crate) struct NewProposal<'a> {
    pub(crate) model: &'a Model,
    pub(crate) proposal: &'a AlterPartition,
    /// The ISR that it must propose in this step. Empty if there is none.
    pub(crate) due: &'a [NodeId],
}

impl NewProposal<'_> {
    fn is_due(&self, shrinks: bool) -> Outcome {
        let (isr, due) = (members(self.proposal), self.due);
        if shrinks == (isr.len() < self.model.state.isr.len()) {
            ensure!(same_members(due, &isr) && self.model.leads(), "{due:?}", "a proposal of {isr:?}");
        }
        Ok(())
    }
}

fn shrink_is_due(new: &NewProposal<'_>) -> Outcome {
    new.is_due(true)
}

fn expansion_is_due(new: &NewProposal<'_>) -> Outcome {
    new.is_due(false)
}

fn proposes_to_be_recovered(&NewProposal { proposal, .. }: &NewProposal<'_>) -> Outcome {
    ensure!(proposal.recovery == LeaderRecovery::Recovered, "a leader that has recovered", "{proposal:?}");
    Ok(())
}

fn members_have_known_broker_epochs(&NewProposal { model, proposal, .. }: &NewProposal<'_>) -> Outcome {
    for &(id, stated) in &proposal.isr {
        let fetched = model.fetched(id).map_or(-1, |(_, epoch)| epoch);
        let known = if id == model.config.me { model.config.broker_epoch } else { fetched };
        ensure!(stated == known, "broker epoch {known}", "{id} proposed under broker epoch {stated}");
    }
    Ok(())
}

/// The core after a step, with all its effects applied to the model.
pub(crate) struct StepEnd<'a> {
    pub(crate) core: &'a Partition,
    pub(crate) model: &'a Model,
    pub(crate) required: &'a Required,
    pub(crate) high_watermark_before: Offset,
}

fn reports_its_state(&StepEnd { core, model, .. }: &StepEnd<'_>) -> Outcome {
    ensure!(
        core.isr() == model.state.isr && core.leader_epoch() == model.state.leader_epoch,
        "the ISR and leader epoch that it has",
        "the ISR {:?} in epoch {}",
        core.isr(),
        core.leader_epoch()
    );
    Ok(())
}

fn log_is_as_required(&StepEnd { model, required: Required { log, .. }, .. }: &StepEnd<'_>) -> Outcome {
    ensure!(model.log == *log, "{log:?}", "{:?}", model.log);
    Ok(())
}

fn state_follows_effects(&StepEnd { core, model, .. }: &StepEnd<'_>) -> Outcome {
    ensure!(
        *core.log() == model.log && core.high_watermark() == model.high_watermark,
        "an effect for each change",
        "a log or high watermark that does not follow from its effects"
    );
    Ok(())
}

fn proposes_when_due(&StepEnd { required: Required { proposal, .. }, .. }: &StepEnd<'_>) -> Outcome {
    ensure!(proposal.is_none(), "a proposal of {proposal:?}", "no proposal");
    Ok(())
}

fn keeps_open_proposal(&StepEnd { core, model, .. }: &StepEnd<'_>) -> Outcome {
    let open = model.leader.proposal.as_ref();
    ensure!(core.proposal() == open, "{open:?}", "the proposal {:?}", core.proposal());
    Ok(())
}

fn waits_for_joining_followers(&StepEnd { model, high_watermark_before: was, .. }: &StepEnd<'_>) -> Outcome {
    let found = model.high_watermark;
    if model.leads() && found > was {
        let most = model.joining().fold(model.log.end(), Offset::min);
        ensure!(found <= most, "at most {most}", "high watermark {found}, from {was}");
    }
    Ok(())
}

fn knows_its_epoch_start(&StepEnd { core, model, .. }: &StepEnd<'_>) -> Outcome {
    let start = model.leader.start;
    ensure!(
        !model.leads() || core.epoch_start() == Some(start),
        "offset {start}",
        "an epoch that starts at {:?}",
        core.epoch_start()
    );
    Ok(())
}

fn follower_keeps_high_watermark(&StepEnd { model, required, .. }: &StepEnd<'_>) -> Outcome {
    let (found, expected) = (model.high_watermark, required.high_watermark);
    ensure!(model.leads() || found == expected, "{expected}", "high watermark {found}");
    Ok(())
}

fn wakes_fetches(&StepEnd { model, required, .. }: &StepEnd<'_>) -> Outcome {
    for &(_, reader, offset) in &model.waiting {
        ensure!(
            !required.ends_role && offset >= model.limit(reader) && offset >= model.log.start(),
            "it to be woken",
            "a fetch that waits although its response is ready"
        );
    }
    Ok(())
}

fn fetches_from_log_end(&StepEnd { core, model, .. }: &StepEnd<'_>) -> Outcome {
    let (found, expected) = (core.position(), model.replica().next_fetch());
    ensure!(found == expected, "{expected:?}", "the next fetch {found:?}");
    Ok(())
}

/// No timer of the core is due, so no work may be pending.
pub(crate) struct Idle<'a>(pub(crate) &'a Model);

fn responds_by_deadline(Idle(model): &Idle<'_>) -> Outcome {
    ensure!(
        model.producers.iter().all(|(_, write)| write.deadline > model.now.since(Instant(0))),
        "a response at the deadline",
        "a producer that waits past its deadline"
    );
    Ok(())
}

fn retries_undecided_proposals(Idle(model): &Idle<'_>) -> Outcome {
    ensure!(
        model.leader.retry.is_none_or(|at| at > model.now),
        "a retry",
        "an undecided proposal that it does not retry"
    );
    Ok(())
}

checks! {
    Append<'_>: ["isr/safety/6" => appends_at_log_end];
    AppendFetched: ["isr/safety/6" => appends_what_was_fetched];
    ProduceError: ["isr/produce/6" => fails_only_on_timeout_or_new_role];
    Wake<'_>: ["isr/fetch/6" => wakes_only_waiting_fetches];
    RepeatedProposal<'_>: [
        "isr/isr/2" => one_proposal_at_a_time,
        "isr/isr/9" => repeats_only_undecided_proposals,
    ];
    NewProposal<'_>: [
        "isr/isr/5" => shrink_is_due,
        "isr/isr/1" => expansion_is_due,
        "isr/isr/8" => proposes_to_be_recovered,
        "isr/isr/3" => members_have_known_broker_epochs,
    ];
    StepEnd<'_>: [
        "isr/fetch/5" => reports_its_state,
        "isr/truncate/2" => log_is_as_required,
        "isr/safety/6" => state_follows_effects,
        "isr/liveness/1" => proposes_when_due,
        "isr/isr/7" => keeps_open_proposal,
        "isr/commit/1" => waits_for_joining_followers,
        "isr/read/3" => knows_its_epoch_start,
        "isr/read/2" => follower_keeps_high_watermark,
        "isr/fetch/6" => wakes_fetches,
        "isr/truncate/3" => fetches_from_log_end,
    ];
    Idle<'_>: ["isr/produce/6" => responds_by_deadline, "isr/liveness/1" => retries_undecided_proposals];
}
