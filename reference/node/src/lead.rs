//! A broker as a leader: answers its followers' fetches in their [sessions](crate::sessions).

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::controller::Image;
use highwater_core::partition::Reader;
use highwater_core::{NodeId, Token};
use highwater_log::disk::Disk;

use crate::broker::Broker;
use crate::config::NodeConfig;
use crate::fetching;
use crate::message::{
    FetchPartition, FetchSessionError, FetchedPartition, PeerResponse, ReplicaFetch, ReplicaFetched,
    TopicPartition,
};
use crate::ports::{Fatal, Ports};
use crate::room::{ByteBudget, FetchReads};
use crate::throttle::fetch_wait;

/// A response counts as full once this many partitions were left out of it.
const LEFT_OUT_MAX: usize = 32;

/// The current responses for a session's queued partitions.
struct SessionResponses {
    parts: Vec<Part>,
    bytes: u64,
    /// Whether there is an error or a divergence, which must be reported immediately.
    says: bool,
}

/// The current response for one partition.
struct Part {
    request: FetchPartition,
    seen: FetchedPartition,
    /// See [`fetching::estimate`].
    estimate: u64,
    /// Whether rechecking is pointless until the partition changes.
    settled: bool,
}

impl<D: Disk> Broker<D> {
    /// Handles a follower's fetch. Responds immediately if there is enough to send or it may not wait, and
    /// otherwise parks it.
    pub(crate) fn fetch_of_follower(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        image: &Image,
        (token, follower): (Token, NodeId),
        fetch: &ReplicaFetch,
    ) -> Result<(), Fatal> {
        let registered = image.broker(follower).is_some_and(|broker| broker.epoch == fetch.broker_epoch);
        let begins = fetch.session.epoch == 0 && registered && !fetch.partitions.is_empty();
        if begins {
            let id = self.unused_session_id(ports, follower);
            let waited = self.sessions.begin(follower, fetch, id, ports);
            refuse(ports, waited);
        } else if fetch.session.is_full() {
            let waited = self.sessions.end_this(follower, fetch.session.id, ports);
            refuse(ports, waited);
            self.reads.take_session(follower);
            self.note_starts(ports, image, follower, fetch);
            let (reading, max_wait_ms) = fetching::of_replica(token, follower, fetch);
            return self.fetch(ports, config, image, reading, max_wait_ms);
        } else if let Err(error) = self.sessions.go_on(follower, fetch, ports.now) {
            ports.reply(token, PeerResponse::Fetch(Err(error)));
            return Ok(());
        }
        self.note_starts(ports, image, follower, fetch);
        let looked = self.look_at_line(ports, image, follower)?;
        let reader = Reader::Replica { id: follower, broker_epoch: fetch.broker_epoch };
        let requested = looked.parts.iter().map(|part| (&part.request, part.estimate));
        let enough = looked.says
            || looked.bytes >= u64::from(fetch.min_bytes)
            || looked.bytes > 0 && self.holds_minimum((reader, None), requested, fetch.min_bytes)?;
        let waiting = self.waiting.len() + self.sessions.waiting();
        if begins || enough || fetch.max_wait_ms == 0 || waiting >= config.waiting_requests_max {
            self.answer_in_session(ports, image, token, follower, looked);
            return Ok(());
        }
        let mut available = BTreeMap::new();
        for Part { seen, settled, .. } in looked.parts {
            let id = seen.partition;
            if !seen.records.is_empty() {
                available.insert(id, seen.records.len() as u64);
            }
            self.watch(follower, id);
            if settled && !self.sessions.differs_from_last(follower, id, &seen.answer) {
                self.sessions.leave_line(follower, id);
            }
        }
        let wait = Duration::from_millis(fetch.max_wait_ms.into());
        let deadline = ports.now + fetch_wait(self.throttles.leader, ports.now, wait);
        self.sessions.wait(follower, token, available, deadline, ports);
        Ok(())
    }

    /// Rechecks a follower's waiting fetch after a partition changed, and responds if there is enough to
    /// send.
    pub(crate) fn on_partition_changed(
        &mut self,
        ports: &mut Ports,
        image: &Image,
        follower: NodeId,
        id: TopicPartition,
    ) -> Result<(), Fatal> {
        let (Some(fetch), Some((broker_epoch, _))) =
            (self.sessions.wanted(follower, id), self.sessions.terms(follower))
        else {
            return Ok(());
        };
        let reader = Reader::Replica { id: follower, broker_epoch };
        if let Some(replica) = self.replicas.get_mut(&id)
            && fetching::says_nothing_else(&replica.core, reader, true, &fetch)
            && let Some(bytes) = fetching::bytes_from(replica, &self.unreplicated, id, &fetch)?
            && !self.sessions.note(follower, id, bytes)
        {
            replica.watch(follower);
            return Ok(());
        }
        self.answer_waiting_in_session(ports, image, follower)
    }

    /// Answers a follower's waiting fetch with whatever is available, on timeout or when forced.
    pub(crate) fn answer_waiting_in_session(
        &mut self,
        ports: &mut Ports,
        image: &Image,
        follower: NodeId,
    ) -> Result<(), Fatal> {
        let Some(token) = self.sessions.stop_waiting(follower, ports) else { return Ok(()) };
        let looked = self.look_at_line(ports, image, follower)?;
        self.answer_in_session(ports, image, token, follower, looked);
        Ok(())
    }

    /// Ends the sessions of brokers that are no longer registered.
    pub(crate) fn end_sessions_of_the_gone(&mut self, ports: &mut Ports, image: &Image) {
        let gone: Vec<NodeId> = self.sessions.followers().filter(|id| image.broker(*id).is_none()).collect();
        for follower in gone {
            self.reads.take_session(follower);
            let waited = self.sessions.end(follower, ports);
            refuse(ports, waited);
        }
    }

    /// Evaluates each queued partition once, but no deferred one after the response is full.
    fn look_at_line(
        &mut self,
        ports: &mut Ports,
        image: &Image,
        follower: NodeId,
    ) -> Result<SessionResponses, Fatal> {
        let mut looked = SessionResponses { parts: Vec::new(), bytes: 0, says: false };
        let Some((broker_epoch, limits)) = self.sessions.terms(follower) else { return Ok(looked) };
        let reader = Reader::Replica { id: follower, broker_epoch };
        let mut room = ByteBudget::new(limits.max_bytes, self.reads.take_session(follower));
        let mut unsent = FetchReads::new();
        // The reads that were sent make way for others.
        room.reads.retain(|(id, offset), _| {
            self.sessions.wanted(follower, *id).is_some_and(|it| it.offset == *offset)
        });
        let (mut behind, mut left_out) = (None, 0);
        // Stalled reads alone do not fill a response, or they would hold up the partitions of other disks.
        let is_full = |room: &ByteBudget, left_out| {
            left_out >= LEFT_OUT_MAX && (room.total > 0 || !room.begun.is_empty())
        };
        while let Some(next) = self.sessions.next_in_line(follower, behind, is_full(&room, left_out)) {
            behind = Some(next.place);
            let id = next.partition;
            let part = FetchPartition { partition: id, fetch: next.fetch, max_bytes: next.max_bytes };
            let (seen, end) = self.look(ports, image, (reader, true), &part, &mut room)?;
            let says = seen.answer.error.is_some() || seen.answer.diverging.is_some();
            let in_isr = self.replicas.get(&id).is_some_and(|replica| replica.core.isr().contains(&follower));
            let is_left_out = !in_isr
                && end.is_some()
                && seen.records.is_empty()
                && !room.reads.contains_key(&(id, next.fetch.offset))
                && !self
                    .throttles
                    .leader
                    .is_some_and(|_| self.replicas[&id].throttles(id, reader, next.fetch.offset));
            if is_left_out != next.is_deferred {
                self.sessions.set_deferred(follower, id, is_left_out);
            }
            if is_left_out {
                self.watch(follower, id);
                left_out += 1;
            }
            looked.says |= says;
            looked.bytes += seen.records.len() as u64;
            let estimate = fetching::estimate(&part, &seen, end, seen.records.len());
            looked.parts.push(Part {
                request: part,
                seen,
                estimate,
                settled: in_isr && !says && end.is_none(),
            });
        }
        if !room.reads.is_empty() {
            // A read is kept until the follower has moved on, since this response may not be sent.
            for Part { request: requested, .. } in looked.parts.iter().filter(|part| !part.settled) {
                unsent.extend(room.reads.remove_entry(&(requested.partition, requested.fetch.offset)));
            }
        }
        self.reads.keep_session(follower, unsent, &room.begun);
        Ok(looked)
    }

    /// Sends the response, with the partitions that have something to report.
    fn answer_in_session(
        &mut self,
        ports: &mut Ports,
        image: &Image,
        token: Token,
        follower: NodeId,
        looked: SessionResponses,
    ) {
        self.record_sent(ports.now, follower, looked.parts.iter().map(|part| &part.seen));
        let mut answers = Vec::with_capacity(looked.parts.len());
        for Part { seen, settled, .. } in looked.parts {
            let FetchedPartition { partition: id, answer, records, .. } = seen;
            if settled {
                self.watch(follower, id);
                self.sessions.leave_line(follower, id);
            } else if !records.is_empty() {
                self.sessions.put_last(follower, id);
            }
            let says = answer.error.is_some() || answer.diverging.is_some() || !records.is_empty();
            if says || self.sessions.differs_from_last(follower, id, &answer) {
                self.sessions.said(follower, id, &answer);
                answers.push((id, answer, records));
            }
            if image.partition(id.topic, id.partition).is_none() {
                self.sessions.forget(follower, id);
            }
        }
        let session = self.sessions.id(follower).unwrap_or(0);
        ports.reply(token, PeerResponse::Fetch(Ok(ReplicaFetched { session, answers })));
    }

    fn watch(&mut self, follower: NodeId, id: TopicPartition) {
        if let Some(replica) = self.replicas.get_mut(&id) {
            replica.watch(follower);
        }
    }

    /// Returns an unguessable session id that differs from the follower's current one.
    fn unused_session_id(&self, ports: &mut Ports, follower: NodeId) -> i32 {
        loop {
            let id = (ports.rng.roll() >> 33) as i32;
            if id != 0 && self.sessions.id(follower) != Some(id) {
                return id;
            }
        }
    }
}

/// Rejects a fetch that was waiting in a session that has ended.
fn refuse(ports: &mut Ports, waited: Option<Token>) {
    if let Some(token) = waited {
        ports.reply(token, PeerResponse::Fetch(Err(FetchSessionError::NotFound)));
    }
}
