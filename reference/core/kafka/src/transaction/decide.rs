//! The protocol's rules: what each request makes of a transactional id's state.

use super::TransactionError::{InvalidProducerIdMapping, InvalidTxnState, ProducerFenced};
use super::TransactionState::{Empty, Ongoing, PrepareAbort, PrepareCommit};
use super::metadata::{EPOCH_BUMP_SINCE, LAST_EPOCH};
use super::{
    Context, Partitions, ProducerIdAndEpoch, TransactionError, TransactionMetadata, TransactionRequest,
    TransactionState,
};

/// What an accepted request leads to.
#[derive(Debug)]
pub(super) enum Decision {
    /// It has taken effect before.
    Unchanged(ProducerIdAndEpoch),
    /// It takes effect with this record.
    Write(TransactionMetadata),
    /// This record aborts the transaction in its way. The client must repeat the request.
    Fence(TransactionMetadata),
    /// It must be decided again, with an unused producer id.
    NeedsProducerId,
}

/// Decides one step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Decider<'a> {
    pub(super) context: &'a Context,
    pub(super) unused_producer_id: Option<i64>,
}

impl Decider<'_> {
    pub(super) fn decide(
        self,
        current: Option<&TransactionMetadata>,
        request: &TransactionRequest,
    ) -> Result<Decision, TransactionError> {
        match (request, current) {
            (&TransactionRequest::InitProducerId { timeout_ms, .. }, None) => match self.unused_producer_id {
                Some(id) => self.init(&TransactionMetadata::new(id), timeout_ms, None),
                None => Ok(Decision::NeedsProducerId),
            },
            (_, None) => Err(InvalidProducerIdMapping),
            (&TransactionRequest::InitProducerId { timeout_ms, expected }, Some(current)) => {
                self.init(current, timeout_ms, expected)
            }
            (
                TransactionRequest::AddPartitions { producer, partitions, transaction_version },
                Some(current),
            ) => self.add(current, *producer, partitions, *transaction_version),
            (&TransactionRequest::EndTxn { producer, commit, transaction_version }, Some(current)) => {
                if transaction_version >= EPOCH_BUMP_SINCE && self.context.rules.end_bump() {
                    self.end_with_bump(current, producer, commit)
                } else {
                    self.end_in_epoch(current, producer, commit)
                }
            }
        }
    }

    /// `transactions/coordinator/2`.
    fn init(
        self,
        current: &TransactionMetadata,
        timeout_ms: i32,
        expected: Option<ProducerIdAndEpoch>,
    ) -> Result<Decision, TransactionError> {
        current.check_not_ending()?;
        // A producer that missed the response with its new id still has the previous one.
        let is_own = |(id, epoch)| {
            id == current.producer_id || (id == current.previous_producer_id && epoch >= LAST_EPOCH)
        };
        if !expected.is_none_or(is_own) {
            return Err(ProducerFenced);
        }
        if current.state == Ongoing && self.context.rules.init_abort() {
            return Ok(self.fence(current).map_or(Decision::NeedsProducerId, Decision::Fence));
        }
        let mut next =
            TransactionMetadata { timeout_ms, start_timestamp_ms: -1, ..self.step(current, Empty) };
        let expected_epoch = expected.map(|(_, epoch)| epoch);
        if expected_epoch.is_none_or(|epoch| epoch == current.producer_epoch) {
            next.last_producer_epoch = expected_epoch.unwrap_or(-1);
            (next.producer_id, next.producer_epoch) = match self.unused_producer_id {
                _ if !current.is_exhausted() => (current.producer_id, current.producer_epoch + 1),
                Some(id) => (id, 0),
                None => return Ok(Decision::NeedsProducerId),
            };
        } else if expected_epoch != Some(current.last_producer_epoch) {
            return Err(ProducerFenced);
        }
        Ok(Decision::Write(next))
    }

    fn add(
        self,
        current: &TransactionMetadata,
        producer: ProducerIdAndEpoch,
        partitions: &Partitions,
        transaction_version: i16,
    ) -> Result<Decision, TransactionError> {
        // First, because the producer may already have the id that takes over.
        current.check_not_ending()?;
        current.check_producer(producer)?;
        if current.state == Ongoing && current.partitions.is_superset(partitions) {
            return Ok(Decision::Unchanged(producer));
        }
        let mut next = self.step(current, Ongoing);
        next.partitions.extend(partitions.iter().cloned());
        next.client_transaction_version = transaction_version;
        Ok(Decision::Write(next))
    }

    /// EndTxn before version 2. A late copy cannot be told from the end of the next transaction (KAFKA-17754).
    fn end_in_epoch(
        self,
        current: &TransactionMetadata,
        producer: ProducerIdAndEpoch,
        commit: bool,
    ) -> Result<Decision, TransactionError> {
        current.check_producer(producer)?;
        current.check_not_ending()?;
        match current.state {
            Ongoing => Ok(Decision::Write(self.prepare_in_epoch(current, commit))),
            _ => repeated_end(current, commit),
        }
    }

    /// `transactions/coordinator/4`.
    fn end_with_bump(
        self,
        current: &TransactionMetadata,
        producer: ProducerIdAndEpoch,
        commit: bool,
    ) -> Result<Decision, TransactionError> {
        current.check_not_ending()?;
        let predecessor = match current.producer_epoch {
            0 => (current.previous_producer_id, LAST_EPOCH),
            epoch => (current.producer_id, epoch.saturating_sub(1)),
        };
        if producer == predecessor {
            // Clients treat `InvalidTxnState` as fatal, so a commit that lost to the timeout is fenced (KAFKA-20785).
            let has_timed_out = current.state == TransactionState::CompleteAbort
                && self.context.wall_ms().saturating_sub(current.start_timestamp_ms)
                    >= current.timeout_ms.into();
            return if current.state.is_complete() && !(commit && has_timed_out) {
                repeated_end(current, commit)
            } else {
                Err(ProducerFenced)
            };
        }
        current.check_producer(producer)?;
        // An abort needs no transaction: a producer cannot know whether a failed write began one.
        if commit && current.state != Ongoing {
            return Err(InvalidTxnState);
        }
        Ok(self.prepare_with_bump(current, commit).map_or(Decision::NeedsProducerId, Decision::Write))
    }

    /// Aborts a transaction that has timed out. `None` if that needs an unused producer id.
    pub(super) fn time_out(self, current: &TransactionMetadata) -> Option<TransactionMetadata> {
        if self.context.rules.abort_bump() {
            self.fence(current)
        } else {
            Some(self.prepare_in_epoch(current, false))
        }
    }

    /// `transactions/coordinator/6`. No client chooses the transaction version here, so it is the cluster's.
    fn fence(self, current: &TransactionMetadata) -> Option<TransactionMetadata> {
        if self.context.level >= EPOCH_BUMP_SINCE {
            return self.prepare_with_bump(current, false);
        }
        let producer_epoch = current.producer_epoch.saturating_add(1);
        Some(TransactionMetadata {
            producer_epoch,
            last_producer_epoch: -1,
            ..self.prepare_in_epoch(current, false)
        })
    }

    fn prepare_in_epoch(self, current: &TransactionMetadata, commit: bool) -> TransactionMetadata {
        TransactionMetadata {
            client_transaction_version: 0,
            ..self.step(current, TransactionState::prepare(commit))
        }
    }

    fn prepare_with_bump(self, current: &TransactionMetadata, commit: bool) -> Option<TransactionMetadata> {
        Some(TransactionMetadata {
            next_producer_id: if current.is_exhausted() { self.unused_producer_id? } else { -1 },
            producer_epoch: current.producer_epoch.saturating_add(1),
            last_producer_epoch: current.producer_epoch,
            client_transaction_version: EPOCH_BUMP_SINCE,
            ..self.step(current, TransactionState::prepare(commit))
        })
    }

    /// The record that follows the last marker.
    pub(super) fn complete(self, current: &TransactionMetadata) -> TransactionMetadata {
        let (producer_id, producer_epoch) = current.next_producer();
        let state = TransactionState::complete(current.state == PrepareCommit);
        TransactionMetadata { producer_id, producer_epoch, ..self.step(current, state) }
    }

    /// What all changes of state have in common.
    fn step(self, current: &TransactionMetadata, state: TransactionState) -> TransactionMetadata {
        let now_ms = self.context.wall_ms();
        let begins = current.state.is_idle() && matches!(state, Ongoing | PrepareAbort);
        TransactionMetadata {
            state,
            previous_producer_id: current.producer_id,
            next_producer_id: -1,
            partitions: if state.is_idle() { Partitions::new() } else { current.partitions.clone() },
            start_timestamp_ms: if begins { now_ms } else { current.start_timestamp_ms },
            last_update_timestamp_ms: now_ms,
            ..*current
        }
    }
}

/// An EndTxn for a transaction that is over succeeds if it asks for the same result.
fn repeated_end(current: &TransactionMetadata, commit: bool) -> Result<Decision, TransactionError> {
    let is_same = current.state == TransactionState::complete(commit);
    if is_same { Ok(Decision::Unchanged(current.next_producer())) } else { Err(InvalidTxnState) }
}
