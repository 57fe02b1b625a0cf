//! A partition's side of transactions: verification, markers and `read_committed`. The
//! [producer core](highwater_core::producer) has the rules.

use highwater_core::batch::RecordBatch;
use highwater_core::partition::{Acks, PartitionError};
use highwater_core::producer::{
    AbortedTransaction, AppendOrigin, Marker, Rules, Verification, VerificationGuard,
};
use highwater_core::{Instant, Offset, Token};
use highwater_log::disk::Disk;

use crate::fetching::absence;
use crate::message::{ClientRequest, Refusal, TopicPartition};
use crate::node::Node;
use crate::replica::Replica;
use crate::settings;
use crate::validate::{Valid, refused};

/// What a [`ClientRequest`] does not say about transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct RequestOptions {
    /// Who sends a Produce.
    pub origin: AppendOrigin,
    /// How a client's Fetch or ListOffsets reads. If it is set for a fetch, call [`Node::take_transactions`] when that is
    /// answered or forgotten.
    pub isolation: Option<IsolationLevel>,
}

/// How far a consumer reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum IsolationLevel {
    /// Up to the high watermark.
    ReadUncommitted,
    /// Up to the last stable offset.
    ReadCommitted,
}

/// The transactions in one partition of a fetch response.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FetchedTransactions {
    /// The last stable offset.
    pub last_stable_offset: Offset,
    /// For `read_committed`, the aborted transactions that overlap the records.
    pub aborted: Vec<AbortedTransaction>,
}

/// The transactions of a fetch response, each with the index of its partition. A partition is left out if it is stable up to
/// its high watermark and has no aborted transactions.
pub type FetchTransactions = Vec<(usize, FetchedTransactions)>;

impl From<AppendOrigin> for RequestOptions {
    fn from(origin: AppendOrigin) -> Self {
        Self { origin, ..Self::default() }
    }
}

impl From<IsolationLevel> for RequestOptions {
    fn from(isolation: IsolationLevel) -> Self {
        Self { isolation: Some(isolation), ..Self::default() }
    }
}

impl<D: Disk> Node<D> {
    /// Like [`Node::handle`] for a client's request, with options.
    pub fn handle_client(
        &mut self,
        now: Instant,
        token: Token,
        request: ClientRequest,
        options: RequestOptions,
    ) {
        self.step(now, |node| node.take_client(token, request, options));
    }

    /// Takes the transactions that belong to the fetch response with this token.
    pub fn take_transactions(&mut self, token: Token) -> FetchTransactions {
        self.ports.transactions.remove(&token).unwrap_or_default()
    }

    /// Begins to verify a producer's write to these partitions, each with its first sequence (KIP-890). Returns the guard to
    /// append with, and for each partition whether the coordinator must confirm it first.
    pub fn begin_verification(
        &mut self,
        now: Instant,
        verification: Verification,
        partitions: &[(TopicPartition, i32)],
    ) -> (VerificationGuard, Vec<Result<bool, PartitionError>>) {
        let Self { broker: Some(broker), config, metadata, .. } = self else {
            return (
                VerificationGuard::default(),
                vec![Err(PartitionError::NotLeaderOrFollower); partitions.len()],
            );
        };
        let (rules, image) = (broker.producer_rules, &metadata.image);
        if !verification.is_required(rules, settings::verifies_transactions(config, image)) {
            return (VerificationGuard::NOT_REQUIRED, vec![Ok(false); partitions.len()]);
        }
        broker.last_guard = broker.last_guard.next();
        let (guard, now_ms) = (broker.last_guard, config.timestamp_ms(now));
        let begin = |(id, sequence): &(TopicPartition, i32)| {
            let replica = broker.replicas.get_mut(id).ok_or_else(|| absence(image, *id))?;
            replica.core.admit(Acks::Leader)?;
            Ok(replica.producers.state_mut().begin_verification(
                rules,
                verification,
                *sequence,
                guard,
                now_ms,
            )?)
        };
        (guard, partitions.iter().map(begin).collect())
    }

    /// Sets the rules of the producer core, which are constants unless the feature `flaws` is on.
    pub fn set_producer_rules(&mut self, rules: Rules) {
        let Some(broker) = &mut self.broker else { return };
        broker.producer_rules = rules;
        broker.replicas.values_mut().for_each(|replica| replica.producer_rules = rules);
    }
}

impl<D: Disk> Replica<D> {
    pub(crate) fn last_stable_offset(&self) -> Offset {
        let stable =
            self.producers.state().last_stable_offset(self.producer_rules, self.core.high_watermark());
        stable.max(self.core.log().start())
    }

    /// How far a consumer may read.
    pub(crate) fn consumer_end(&self, isolation: Option<IsolationLevel>) -> Offset {
        let high_watermark = self.core.high_watermark();
        if isolation != Some(IsolationLevel::ReadCommitted) {
            return high_watermark;
        }
        self.producers
            .state()
            .read_committed_end(self.producer_rules, high_watermark)
            .max(self.core.log().start())
    }

    /// The transactions of a response to a fetch at `from`, whose records end at `end`, if there are any to report.
    pub(crate) fn fetched_transactions(
        &self,
        isolation: IsolationLevel,
        from: Offset,
        end: Option<Offset>,
    ) -> Option<FetchedTransactions> {
        let end = end.filter(|_| isolation == IsolationLevel::ReadCommitted);
        let aborted =
            end.map(|end| self.producers.state().aborted_overlapping(self.producer_rules, from..end));
        let found = FetchedTransactions {
            last_stable_offset: self.last_stable_offset(),
            aborted: aborted.unwrap_or_default(),
        };
        (found.last_stable_offset < self.core.high_watermark() || !found.aborted.is_empty()).then_some(found)
    }

    /// Validates a marker. No setting of the topic applies, since a transaction must be able to end.
    pub(crate) fn validate_marker<'a>(
        &self,
        sent: &'a [u8],
        transaction_version: i8,
    ) -> Result<Valid<'a>, Refusal> {
        let batch = RecordBatch::parse(sent).ok();
        let batch = batch.filter(|it| it.header().size == sent.len() && it.header().last_offset_delta == 0);
        let Some(mut marker) = batch.and_then(|batch| Marker::read(batch.header(), batch.payload())) else {
            return Err(refused(PartitionError::InvalidRecord, "expected one marker with a producer id"));
        };
        marker.transaction_version = transaction_version;
        let checked = self.producers.state().check_marker(self.producer_rules, &marker);
        checked.map_err(|error| refused(error.into(), error))?;
        Ok(Valid { bytes: sent.into(), count: 1 })
    }
}
