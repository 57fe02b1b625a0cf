//! Observes a broker's responses, with the state of its replica.

use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::explore::cluster::class::{Class, Position};
use highwater_core::batch::RecordBatch;
use highwater_core::partition::{Acks, PartitionError, PartitionFetch, PartitionFetched, Role};
use highwater_core::{Epoch, NodeId, Offset, Token};
use highwater_node::message::{
    ClientRequest, ClientResponse, EpochQuery, FetchReader, OffsetQuery, ReplicaFetch, ReplicaFetched,
    TopicPartition,
};
use highwater_simulation::stage::Moment;

use super::super::applications::PRODUCER;
use super::replica::{Replica, noted};
use super::{Check, Watch, answered};
use crate::checks::isr::fetch::{FetchHeader, FetchResponse, Fetcher, ListOffsets, OffsetForLeaderEpoch};
use crate::checks::isr::metadata::broker_epoch;
use crate::checks::isr::produce::{Admission, ProduceRequest, ProduceResponse, WaitingProducer, Write};
use crate::checks::isr::replica::Located;
use crate::checks::isr::truncate::{DeleteRecords, DeleteRecordsResponse};

/// A pending request. The suite's clients ask for one partition at a time.
pub(super) enum PendingRequest {
    Follower { from: NodeId, incarnation: i64, since: Duration, parts: Vec<(TopicPartition, PartitionFetch)> },
    Client(TopicPartition, Query),
}

pub(super) enum Query {
    Produce(Produce),
    Read(FetchReader, PartitionFetch),
    Offset(OffsetQuery),
    EpochEnd(EpochQuery),
    Delete(DeleteRecords),
}

/// A producer's record, and the replica's state when it arrived.
pub(super) struct Produce {
    request: ProduceRequest,
    /// Whether its producer retries, in which case the log may already have it.
    may_repeat: bool,
    epoch: Epoch,
    deadline: Duration,
}

impl Produce {
    fn write(&self, acks: Acks, base: Offset) -> Write {
        Write { acks, base, end: base + 1, deadline: self.deadline }
    }

    fn is_answered(
        &self,
        at: &Moment<'_>,
        replica: &Replica,
        result: Result<Offset, PartitionError>,
    ) -> Check {
        let (node, own, request) = (replica.node, &*replica.now, self.request);
        if request.rejection().is_some() {
            return Admission { node, request, error: result.err(), log_end: own.log.end() }.check();
        }
        let first_attempt = result.ok().filter(|base| self.may_repeat && *base < request.log_end);
        let write = match first_attempt {
            Some(base) => self.write(Acks::All, base),
            None => self.write(request.acks, request.log_end),
        };
        ProduceResponse {
            node,
            write: Some(write),
            result,
            high_watermark: own.high_watermark,
            has_batch: first_attempt.is_some() || own.log.epochs().epoch_at(write.base) == Some(self.epoch),
            was_deposed: own.state.leader_epoch != self.epoch,
            is_below_min_isr: own.state.isr.len() < replica.min_isr,
            now: at.now,
        }
        .check()
    }
}

impl Watch {
    pub(super) fn follower_asks(
        &mut self,
        at: &Moment<'_>,
        token: Token,
        from: NodeId,
        fetch: &ReplicaFetch,
    ) {
        let (node, incarnation, mut parts) = (at.node.id(), fetch.broker_epoch, Vec::new());
        for part in &fetch.partitions {
            parts.push((part.partition, part.fetch));
            let Some(place) = self.place(node, part.partition) else { continue };
            let replica = &mut self.replicas[place];
            if !replica.fetches_seen.contains(&(from, incarnation, part.fetch)) {
                replica.fetches_seen.push((from, incarnation, part.fetch));
            }
            if fetch.session.is_full() {
                // The leader forgets the idle fetches of the session that this one replaces.
                replica.in_sync_at.remove(&from);
            }
            // Probes do not wait, and do not count as coverage.
            if fetch.max_wait_ms > 0 {
                let own = &*replica.now;
                let matches = replica.current().locate(&part.fetch) == Located::Within;
                let (offset, end) = (part.fetch.offset, own.log.end());
                self.classes.insert(Class::Fetch {
                    role: replica.role(at),
                    epoch: part.fetch.leader_epoch.cmp(&own.state.leader_epoch),
                    position: Position::of(matches, offset, own.high_watermark, replica.epoch_start, end),
                    member: own.state.isr.contains(&from),
                    restarted: incarnation < broker_epoch(at.committed, from),
                });
            }
        }
        self.pending.push((
            node,
            token,
            PendingRequest::Follower { from, incarnation, since: at.now, parts },
        ));
    }

    pub(super) fn follower_is_answered(
        &mut self,
        at: &Moment<'_>,
        token: Token,
        fetched: Option<&ReplicaFetched>,
    ) -> Check {
        let requested = answered(&mut self.pending, token);
        let (Some(PendingRequest::Follower { from, incarnation, since, parts }), Some(fetched)) =
            (requested, fetched)
        else {
            return Ok(());
        };
        let node = at.node.id();
        for (id, response, _) in &fetched.answers {
            let Some(replica) = self.replica(at, *id) else { continue };
            replica.check_message(at, |own| FetchHeader { replica: replica.view(own), response }.check())?;
            // A fetch in a session names only the partitions whose position has changed.
            let Some((_, request)) = parts.iter().find(|(named, _)| named == id) else { continue };
            replica.check_message(at, |own| {
                let newest_broker_epoch =
                    broker_epoch(at.node.image(), from).max(noted(own, from).map_or(-1, |it| it.1));
                let fetcher = Fetcher::Follower { id: from, broker_epoch: incarnation, newest_broker_epoch };
                FetchResponse { replica: replica.view(own), fetcher, request, response }.check()
            })?;
        }
        // With several partitions, an empty response does not show which of them are in the session.
        let is_idle = |answer: &PartitionFetched| answer.error.is_none() && answer.diverging.is_none();
        if fetched.session != 0
            && at.committed.topics().len() == 1
            && fetched.answers.iter().all(|(_, answer, _)| is_idle(answer))
            && let Some(replica) = self.replicas.iter_mut().find(|replica| replica.node == node)
            && noted(&replica.now, from) == Some((replica.now.log.end(), incarnation))
        {
            let in_sync = replica.in_sync_at.entry(from).or_default();
            *in_sync = since.max(*in_sync);
        }
        Ok(())
    }

    pub(super) fn client_asks(&mut self, at: &Moment<'_>, token: Token, request: &ClientRequest) {
        let Some((id, query)) = self.query(at, request) else { return };
        if let Query::Delete(delete) = query
            && delete.is_valid()
        {
            let deletable = self.deletable.entry(id).or_default();
            *deletable = delete.before.max(*deletable);
        }
        self.pending.push((at.node.id(), token, PendingRequest::Client(id, query)));
    }

    fn query(&self, at: &Moment<'_>, request: &ClientRequest) -> Option<(TopicPartition, Query)> {
        match request {
            ClientRequest::Produce(produce) => {
                let replica = self.replica(at, produce.partitions.first()?.0)?;
                let (own, batch) = (&*replica.now, RecordBatch::parse(&produce.partitions.first()?.1));
                let pending = Produce {
                    request: ProduceRequest {
                        acks: produce.acks,
                        role: own.role,
                        isr_size: own.state.isr.len(),
                        min_isr: replica.min_isr,
                        log_end: own.log.end(),
                    },
                    may_repeat: batch.is_ok_and(|batch| batch.header().producer_id == PRODUCER),
                    epoch: own.state.leader_epoch,
                    deadline: at.now + Duration::from_millis(produce.timeout_ms.into()),
                };
                Some((replica.id, Query::Produce(pending)))
            }
            ClientRequest::Fetch(fetch) => {
                fetch.partitions.first().map(|part| (part.partition, Query::Read(fetch.reader, part.fetch)))
            }
            ClientRequest::ListOffsets(requested) => {
                requested.partitions.first().map(|query| (query.partition, Query::Offset(*query)))
            }
            ClientRequest::OffsetsForLeaderEpoch(requested) => {
                requested.first().map(|query| (query.partition, Query::EpochEnd(*query)))
            }
            ClientRequest::DeleteRecords(requested) => {
                let (id, before) = *requested.partitions.first()?;
                let own = &self.replica(at, id)?.now;
                let (was_leader, high_watermark) = (own.role == Role::Leader, own.high_watermark);
                let before = before.unwrap_or(high_watermark);
                Some((id, Query::Delete(DeleteRecords { before, was_leader, high_watermark })))
            }
            ClientRequest::Metadata | ClientRequest::Controller(_) => None,
        }
    }

    /// Checks the produce requests that a node has left pending.
    pub(super) fn producers_wait(&self, at: &Moment<'_>) -> Check {
        for (node, _, requested) in &self.pending {
            if let PendingRequest::Client(id, Query::Produce(produce)) = requested
                && *node == at.node.id()
                && let Some(replica) = self.replica(at, *id)
            {
                // Whatever its acks, the response is due at the latest when the record is committed.
                let write = produce.write(Acks::All, produce.request.log_end);
                let (role, high_watermark) = (replica.now.role, replica.now.high_watermark);
                WaitingProducer { node: *node, write, role, high_watermark }.check()?;
            }
        }
        Ok(())
    }

    pub(super) fn client_is_answered(
        &mut self,
        at: &Moment<'_>,
        token: Token,
        response: &ClientResponse,
    ) -> Check {
        let Some(PendingRequest::Client(id, query)) = answered(&mut self.pending, token) else {
            return Ok(());
        };
        let Some(replica) = self.replica(at, id) else { return Ok(()) };
        let (node, own) = (replica.node, replica.current());
        match (query, response) {
            (Query::Produce(produce), ClientResponse::Produce(all)) => {
                all.iter().try_for_each(|(_, found)| {
                    let result =
                        found.as_ref().map(|produced| produced.base).map_err(|refusal| refusal.error);
                    produce.is_answered(at, replica, result)
                })
            }
            (Query::Read(reader, fetch), ClientResponse::Fetch(all)) => all.iter().try_for_each(|found| {
                let fetcher = match reader {
                    FetchReader::ConsumerOfLeader => Fetcher::ConsumerOfLeader,
                    FetchReader::Debug => Fetcher::Debug,
                    _ => Fetcher::Consumer,
                };
                FetchResponse { replica: own, fetcher, request: &fetch, response: &found.answer }.check()?;
                FetchHeader { replica: own, response: &found.answer }.check()
            }),
            (Query::Offset(ref query), ClientResponse::ListOffsets(all)) => {
                all.iter().try_for_each(|&(_, result)| {
                    ListOffsets { replica: own, epoch_start: replica.epoch_start, query, result }.check()
                })
            }
            (Query::EpochEnd(ref query), ClientResponse::OffsetsForLeaderEpoch(all)) => all
                .iter()
                .try_for_each(|&(_, result)| OffsetForLeaderEpoch { replica: own, query, result }.check()),
            (Query::Delete(request), ClientResponse::DeleteRecords(all)) => {
                let lives = |node| at.node.image().broker(node).is_some_and(|broker| !broker.fenced);
                let live = self.replicas.iter().filter(|other| other.id == id && lives(other.node));
                let low_watermark = live.map(|other| other.deleted).min();
                all.iter().try_for_each(|&(_, result)| {
                    DeleteRecordsResponse { node, request, result, low_watermark }.check()
                })
            }
            _ => Ok(()),
        }
    }
}
