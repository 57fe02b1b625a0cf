//! Rules for a broker's responses, given the state of its replica.

use std::cmp::Ordering;
use std::time::Duration;

use highwater_core::batch::RecordBatch;
use highwater_core::controller::{ControllerRequest, ElectionKind};
use highwater_core::partition::{Acks, PartitionError, PartitionFetch, PartitionFetched, Role};
use highwater_core::{Epoch, EpochEnd, NO_EPOCH, NodeId, Offset, Token};
use highwater_node::message::{
    ClientRequest, ClientResponse, EpochQuery, FetchReader, ListedOffset, OffsetAt, OffsetQuery,
    ReplicaFetch, ReplicaFetched, TopicPartition,
};
use highwater_simulation::stage::{Moment, Snapshot};

use super::super::applications::PRODUCER;
use super::replica::{Replica, noted};
use super::words::Words;
use super::{Check, Watch, answered, broker_epoch};
use crate::oracle::{self, Located, end_of};
use highwater_conformance_suite::explore::cluster::class::{Class, Position};

/// A pending request. The suite's clients ask for one partition at a time.
pub(super) enum PendingRequest {
    Follower { from: NodeId, incarnation: i64, since: Duration, parts: Vec<(TopicPartition, PartitionFetch)> },
    Client(TopicPartition, Query),
}

pub(super) enum Query {
    Write(Write),
    Read(FetchReader, PartitionFetch),
    Offset(OffsetQuery),
    EpochEnd(EpochQuery),
    /// The offset, and whether the replica may delete before it.
    Delete(Offset, bool),
}

/// A producer's record, and the replica's state when it arrived.
pub(super) struct Write {
    acks: Acks,
    /// Whether its producer retries, in which case the log may already have it.
    may_repeat: bool,
    refusal: Option<PartitionError>,
    offset: Offset,
    epoch: Epoch,
    deadline: Duration,
}

pub(super) fn locate(replica: &Snapshot, fetch: &PartitionFetch) -> Located {
    oracle::locate(&replica.log, &replica.state, replica.role, fetch)
}

/// The error, if any, for a request that states this leader epoch.
fn fence(replica: &Snapshot, stated: Epoch, needs_leader: bool) -> Option<PartitionError> {
    match stated.cmp(&replica.state.leader_epoch) {
        Ordering::Less if stated >= 0 => Some(PartitionError::FencedLeaderEpoch),
        Ordering::Greater => Some(PartitionError::UnknownLeaderEpoch),
        _ if needs_leader && replica.role != Role::Leader => Some(PartitionError::NotLeaderOrFollower),
        _ => None,
    }
}

/// Checks the response to a fetch by a reader that is either `barred` or may read below `limit`.
fn serves(
    (node, replica): (NodeId, &Snapshot),
    fetch: &PartitionFetch,
    (barred, limit): (bool, Offset),
    answer: &PartitionFetched,
) -> Check {
    let (epoch, error) = (replica.state.leader_epoch, answer.error);
    let (barred, fenced) =
        (barred || replica.role == Role::Unassigned, fence(replica, fetch.leader_epoch, false));
    if barred || fenced.is_some() {
        demand!(
            error.is_some() && (barred || error == fenced),
            "isr/fetch/1",
            "an error for a wrong epoch, role or incarnation",
            "{node}, {} in epoch {epoch}, responding to {} with {}",
            replica.role.words(),
            fetch.words(),
            error.map_or("no error".to_owned(), |error| error.words())
        );
        return Ok(());
    }
    let expected = locate(replica, fetch);
    let found = error.map(Located::Refused).or(answer.diverging.map(Located::Diverging));
    let found = found.unwrap_or(Located::Within);
    demand!(
        found == expected,
        "isr/truncate/2",
        "the position to be checked against its log",
        "{node} responding to {} with {} instead of {}",
        fetch.words(),
        found.words(),
        expected.words()
    );
    let readable = expected == Located::Within && fetch.offset < limit;
    let sent = answer.records.first().zip(answer.records.last()).map(|(first, last)| first.base..last.end);
    demand!(
        sent.as_ref().map_or(!readable, |sent| readable && sent.start == fetch.offset && sent.end <= limit),
        "isr/read/1",
        "the next records that the reader may see",
        "{node} responding to {} with {}, where the limit is {limit}",
        fetch.words(),
        sent.map_or("no records".to_owned(), |sent| format!("offsets {} to {}", sent.start, sent.end - 1))
    );
    Ok(())
}

/// Checks what a fetch response reports about the replica itself.
fn describes(node: NodeId, replica: &Snapshot, answer: &PartitionFetched) -> Check {
    let own = (replica.state.leader_epoch, replica.log.start(), replica.high_watermark);
    let stated = (answer.leader_epoch, answer.log_start, answer.high_watermark);
    demand!(
        answer.error.is_some() || stated == own,
        "isr/read/2",
        "its own epoch, log start and high watermark",
        "{node} reporting {stated:?} instead of {own:?}"
    );
    Ok(())
}

fn lists(
    replica: &Replica,
    query: &OffsetQuery,
    found: Result<Option<ListedOffset>, PartitionError>,
) -> Check {
    let (own, epoch) = (&*replica.now, replica.now.state.leader_epoch);
    let start = own.log.start();
    let expected = match (fence(own, query.leader_epoch, true), query.at) {
        (Some(error), _) => Err(error),
        (None, OffsetAt::Latest) if own.high_watermark < replica.epoch_start => {
            Err(PartitionError::OffsetNotAvailable)
        }
        (None, OffsetAt::Latest) => Ok((own.high_watermark, epoch)),
        (None, OffsetAt::Earliest) if start == own.log.end() => Ok((start, epoch)),
        (None, OffsetAt::Earliest) => Ok((start, own.log.epochs().epoch_at(start).unwrap_or(NO_EPOCH))),
        (None, _) => return Ok(()),
    };
    let found = found.map(|found| found.map_or((-1, NO_EPOCH), |found| (found.offset, found.leader_epoch)));
    demand!(
        found == expected,
        "isr/read/3",
        "an offset and epoch that never decrease, from the leader only",
        "{} responding to ListOffsets of epoch {} with {} instead of {}",
        replica.node,
        query.leader_epoch,
        found.words(),
        expected.words()
    );
    Ok(())
}

fn ends_epoch(
    replica: &Replica,
    query: &EpochQuery,
    found: Result<Option<EpochEnd>, PartitionError>,
) -> Check {
    let (own, epoch) = (&*replica.now, query.epoch);
    let known =
        (0..=own.state.leader_epoch).contains(&epoch).then(|| end_of(&own.log, &own.state, own.role, epoch));
    let known = known.map(|end| if end.epoch == NO_EPOCH { EpochEnd { epoch, ..end } } else { end });
    let expected = fence(own, query.current_leader_epoch, true).map_or(Ok(known), Err);
    demand!(
        found == expected,
        "isr/fetch/5",
        "the end of that epoch in the leader's log",
        "{} responding to OffsetForLeaderEpoch({epoch}) with {} instead of {}",
        replica.node,
        found.words(),
        expected.words()
    );
    Ok(())
}

fn acknowledges(
    at: &Moment<'_>,
    replica: &Replica,
    write: &Write,
    found: Result<Offset, PartitionError>,
) -> Check {
    let (node, own, Write { acks, refusal, offset, .. }) = (replica.node, &*replica.now, write);
    if let Some(refusal) = refusal {
        demand!(
            found == Err(*refusal) && own.log.end() == *offset,
            "isr/produce/3",
            "an error, and nothing appended",
            "{node} responding to a producer with {} instead of {}",
            found.words(),
            refusal.words()
        );
        return Ok(());
    }
    let (committed, enough) = (own.high_watermark > *offset, own.state.isr.len() >= replica.min_isr);
    let justified = match found {
        Ok(base) if write.may_repeat && base < *offset => own.high_watermark > base,
        Ok(base) => {
            base == *offset
                && own.log.epochs().epoch_at(base) == Some(write.epoch)
                && (*acks != Acks::All || committed)
        }
        Err(PartitionError::NotEnoughReplicas) => false,
        Err(PartitionError::NotEnoughReplicasAfterAppend) => !enough,
        Err(PartitionError::NotLeaderOrFollower) => own.state.leader_epoch != write.epoch,
        Err(PartitionError::RequestTimedOut) => *acks == Acks::All && at.now >= write.deadline,
        Err(_) => true,
    };
    demand!(
        justified,
        "isr/produce/1",
        "an acknowledgement exactly when acks is satisfied",
        "{node} responding to the record at {offset}, {}, with {} at high watermark {}",
        acks.words(),
        found.words(),
        own.high_watermark
    );
    Ok(())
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
                let matches = locate(own, &part.fetch) == Located::Within;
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
        self.asked.push((node, token, PendingRequest::Follower { from, incarnation, since: at.now, parts }));
    }

    pub(super) fn follower_is_answered(
        &mut self,
        at: &Moment<'_>,
        token: Token,
        fetched: Option<&ReplicaFetched>,
    ) -> Check {
        let asked = answered(&mut self.asked, token);
        let (Some(PendingRequest::Follower { from, incarnation, since, parts }), Some(fetched)) =
            (asked, fetched)
        else {
            return Ok(());
        };
        let node = at.node.id();
        for (id, answer, _) in &fetched.answers {
            let Some(replica) = self.replica(at, *id) else { continue };
            replica.judge(at, |own| describes(node, own, answer))?;
            // A fetch in a session names only the partitions whose position has changed.
            let Some((_, fetch)) = parts.iter().find(|(named, _)| named == id) else { continue };
            replica.judge(at, |own| {
                let newest = broker_epoch(at.node.image(), from).max(noted(own, from).map_or(-1, |it| it.1));
                let follows = from != node && own.state.replicas.contains(&from);
                let barred =
                    own.role != Role::Leader || !follows || incarnation != -1 && incarnation < newest;
                serves((node, own), fetch, (barred, own.log.end()), answer)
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
        if let ClientRequest::Controller(ControllerRequest::ElectLeaders { kind, .. }) = request {
            self.decisions.unclean_requests += usize::from(*kind == ElectionKind::Unclean);
        }
        let Some((id, query)) = self.query(at, request) else { return };
        if let Query::Delete(before, true) = query {
            let deletable = self.deletable.entry(id).or_default();
            *deletable = before.max(*deletable);
        }
        self.asked.push((at.node.id(), token, PendingRequest::Client(id, query)));
    }

    fn query(&self, at: &Moment<'_>, request: &ClientRequest) -> Option<(TopicPartition, Query)> {
        match request {
            ClientRequest::Produce(produce) => {
                let replica = self.replica(at, produce.partitions.first()?.0)?;
                let (own, acks) = (&*replica.now, produce.acks);
                let too_few = acks == Acks::All && own.state.isr.len() < replica.min_isr;
                let batch = RecordBatch::parse(&produce.partitions.first()?.1);
                let write = Write {
                    acks,
                    may_repeat: batch.is_ok_and(|batch| batch.header().producer_id == PRODUCER),
                    refusal: fence(own, NO_EPOCH, true)
                        .or(too_few.then_some(PartitionError::NotEnoughReplicas)),
                    offset: own.log.end(),
                    epoch: own.state.leader_epoch,
                    deadline: at.now + Duration::from_millis(produce.timeout_ms.into()),
                };
                Some((replica.id, Query::Write(write)))
            }
            ClientRequest::Fetch(fetch) => {
                fetch.partitions.first().map(|part| (part.partition, Query::Read(fetch.reader, part.fetch)))
            }
            ClientRequest::ListOffsets(asked) => {
                asked.partitions.first().map(|query| (query.partition, Query::Offset(*query)))
            }
            ClientRequest::OffsetsForLeaderEpoch(asked) => {
                asked.first().map(|query| (query.partition, Query::EpochEnd(*query)))
            }
            ClientRequest::DeleteRecords(asked) => {
                let (id, before) = *asked.partitions.first()?;
                let own = &self.replica(at, id)?.now;
                let before = before.unwrap_or(own.high_watermark);
                let allowed = own.role == Role::Leader && (0..=own.high_watermark).contains(&before);
                Some((id, Query::Delete(before, allowed)))
            }
            ClientRequest::Metadata | ClientRequest::Controller(_) => None,
        }
    }

    /// Checks the produce requests that a node has left pending.
    pub(super) fn producers_wait(&self, at: &Moment<'_>) -> Check {
        for (node, _, asked) in &self.asked {
            if let PendingRequest::Client(id, Query::Write(Write { offset, .. })) = asked
                && *node == at.node.id()
                && let Some(replica) = self.replica(at, *id)
            {
                demand!(
                    replica.now.role == Role::Leader && replica.now.high_watermark <= *offset,
                    "isr/produce/1",
                    "a response once the record is committed or the leadership ends",
                    "{node} leaving the producer of offset {offset} waiting"
                );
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
        let Some(PendingRequest::Client(id, query)) = answered(&mut self.asked, token) else { return Ok(()) };
        let Some(replica) = self.replica(at, id) else { return Ok(()) };
        let (node, own) = (replica.node, &*replica.now);
        match (query, response) {
            (Query::Write(write), ClientResponse::Produce(all)) => all.iter().try_for_each(|(_, found)| {
                let found = found.as_ref().map(|produced| produced.base).map_err(|refusal| refusal.error);
                acknowledges(at, replica, &write, found)
            }),
            (Query::Read(reader, fetch), ClientResponse::Fetch(all)) => all.iter().try_for_each(|found| {
                let barred = reader == FetchReader::ConsumerOfLeader && own.role != Role::Leader;
                let limit = if reader == FetchReader::Debug { own.log.end() } else { own.high_watermark };
                serves((node, own), &fetch, (barred, limit), &found.answer)?;
                describes(node, own, &found.answer)
            }),
            (Query::Offset(query), ClientResponse::ListOffsets(all)) => {
                all.iter().try_for_each(|(_, found)| lists(replica, &query, *found))
            }
            (Query::EpochEnd(query), ClientResponse::OffsetsForLeaderEpoch(all)) => {
                all.iter().try_for_each(|(_, found)| ends_epoch(replica, &query, *found))
            }
            (Query::Delete(before, allowed), ClientResponse::DeleteRecords(all)) => {
                let lives = |node| at.node.image().broker(node).is_some_and(|broker| !broker.fenced);
                let keeps = |other: &Replica| other.id == id && lives(other.node) && other.deleted < before;
                for (_, found) in all {
                    let justified = match found {
                        Ok(_) => allowed && !self.replicas.iter().any(keeps),
                        Err(error) => !allowed || *error != PartitionError::OffsetOutOfRange,
                    };
                    demand!(
                        justified,
                        "isr/truncate/5",
                        "success only for committed records, once all live replicas have deleted them",
                        "{node} responding to DeleteRecords({before}) with {}",
                        found.words()
                    );
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
