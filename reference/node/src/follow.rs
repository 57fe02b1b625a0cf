//! A broker as a follower: sends fetches to leaders and handles their responses.

use bytes::Bytes;
use highwater_core::partition::{PartitionError, PartitionFetch, PartitionFetched};
use highwater_core::{EpochEnd, Instant, NO_EPOCH, NodeId, Offset};
use highwater_log::disk::Disk;
use highwater_log::{LogRead, ReadState, Truncation, records};

use crate::broker::Broker;
use crate::config::NodeConfig;
use crate::fetcher::SentFetch;
use crate::fetching::PartitionResponse;
use crate::message::{
    FetchSessionError, PeerRequest, ReplicaFetch, ReplicaFetchPartition, ReplicaFetched, TopicPartition,
};
use crate::ports::{Fatal, Ports, RequestContext};
use crate::store;
use crate::throttle::fetch_wait;
use crate::tombstones::Handling;
use crate::unclean::truncation_warning;

/// A leader's response that says where the logs diverge, and the queued reads for the truncation.
#[derive(Debug)]
pub(crate) struct Diverged {
    leader: NodeId,
    fetch: PartitionFetch,
    fetched: PartitionFetched,
    read: LogRead<Truncation>,
}

impl<D: Disk> Broker<D> {
    /// Sends the fetches that are due.
    pub(crate) fn fetch_from_leaders(&mut self, ports: &mut Ports, config: &NodeConfig) {
        while let Some(leader) = self.fetchers.next_ready() {
            self.fetch_from(leader, ports, config);
        }
    }

    fn fetch_from(&mut self, leader: NodeId, ports: &mut Ports, config: &NodeConfig) {
        let Some(broker_epoch) = self.published else { return };
        let Some(scope) = self.fetchers.next_scope(leader, broker_epoch, ports.now) else { return };
        let max_bytes = config.replica_fetch_max_bytes;
        let (mut partitions, mut forgotten) = (Vec::new(), Vec::new());
        for id in scope.partitions {
            let stands = self.stands(leader, id, ports.now);
            let is_news = self.fetchers.tell(leader, id, stands);
            match stands {
                Some(SentFetch { fetch, log_start }) if is_news => {
                    partitions.push(ReplicaFetchPartition { partition: id, fetch, log_start, max_bytes });
                }
                None if is_news => forgotten.push(id),
                _ => {}
            }
        }
        if !self.fetchers.asks_for_any(leader) {
            return self.fetchers.rest(leader, ports);
        }
        let wait = fetch_wait(self.throttles.follower, ports.now, config.replica_fetch_wait_max);
        let request = ReplicaFetch {
            broker_epoch,
            session: scope.session,
            partitions,
            forgotten,
            max_wait_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX),
            min_bytes: config.replica_fetch_min_bytes,
            max_bytes: config.replica_fetch_response_max_bytes,
        };
        // The time that the leader may hold the fetch does not count towards the timeout.
        let timeout = config.replica_socket_timeout + wait;
        let correlation = ports.send(leader, PeerRequest::Fetch(request), RequestContext::Fetch, timeout);
        self.fetchers.record_in_flight(leader, correlation);
    }

    /// Returns a partition's state to send to a leader, or `None` if it is paused or not followed from that
    /// leader.
    fn stands(&mut self, leader: NodeId, id: TopicPartition, now: Instant) -> Option<SentFetch> {
        let replica = self.replicas.get_mut(&id)?;
        if replica.paused.is_some_and(|until| until > now) {
            return None;
        }
        replica.paused = None;
        if let Some(delay) = self.throttles.follower.and_then(|throttle| throttle.delay(now))
            && replica.is_throttled(id)
        {
            self.pause_partition(leader, id, now + delay);
            return None;
        }
        let (followed, fetch) = replica.core.position().filter(|_| replica.may_fetch())?;
        (followed == leader).then(|| SentFetch { fetch, log_start: replica.durable_start() })
    }

    /// Handles a leader's fetch response.
    pub(crate) fn fetched(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        leader: NodeId,
        correlation: u64,
        response: Result<ReplicaFetched, FetchSessionError>,
    ) -> Result<(), Fatal> {
        self.fetchers.settled(leader, correlation);
        let ReplicaFetched { session, answers } = match response {
            Ok(fetched) => fetched,
            Err(error) => {
                if !self.fetchers.refused(leader, error) {
                    self.fetchers.pause(leader, ports.now + config.replica_fetch_backoff, ports);
                }
                return Ok(());
            }
        };
        if !self.fetchers.asks_for_any(leader) {
            // No partitions are followed from this leader any more.
            return Ok(());
        }
        self.fetchers.answered(leader, session);
        for answer in answers {
            let id = answer.0;
            match self.fetchers.last_sent(leader, id) {
                Some(sent) => self.take(ports, config, leader, &sent.fetch, answer)?,
                None => {
                    let what = store::describe_response(leader, id.topic, id.partition);
                    ports.report_invalid(format_args!("{what}: it was not requested"));
                    self.fetchers.begin_anew(leader);
                    self.fetchers.pause(leader, ports.now + config.replica_fetch_backoff, ports);
                }
            }
        }
        Ok(())
    }

    fn take(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        leader: NodeId,
        fetch: &PartitionFetch,
        (id, mut fetched, bytes): PartitionResponse,
    ) -> Result<(), Fatal> {
        let Some(replica) = self.replicas.get_mut(&id) else { return Ok(()) };
        if !bytes.is_empty() && replica.declines_records() {
            self.fetchers.tell_again(leader, id);
            return Ok(());
        }
        if let Some(throttle) = &mut self.throttles.follower
            && !bytes.is_empty()
            && replica.settings.follower_throttled.contains(id)
        {
            replica.leader_high_watermark = fetched.high_watermark;
            throttle.record(ports.now, bytes.len(), !replica.is_throttled(id));
        }
        let retry = ports.now + config.replica_fetch_backoff;
        if fetched.leader_epoch == NO_EPOCH {
            // A Kafka leader reports its epoch only with errors. It has checked it against the one in the
            // fetch.
            fetched.leader_epoch = fetch.leader_epoch;
        }
        // A topic that is no longer compacted has gaps only among committed records. Any other gap is damage.
        let gaps_to =
            if replica.settings.compaction.is_some() { Offset::MAX } else { fetched.high_watermark };
        let is_empty = replica.core.log().start() == fetch.offset;
        let after = EpochEnd { epoch: replica.core.log().last_epoch(), end: fetch.offset };
        let bytes = records::whole(&bytes);
        match records::check_replicated_after(&bytes, after, fetched.leader_epoch, is_empty, gaps_to) {
            Ok(extents) => fetched.records = extents,
            Err(why) => {
                let what = store::describe_response(leader, id.topic, id.partition);
                ports.report_invalid(format_args!("{what}: {why}"));
                self.pause_partition(leader, id, retry);
                return Ok(());
            }
        }
        if !fetched.records.is_empty()
            && let Some(turn) = &mut replica.turn
            && turn.leader == leader
        {
            self.fetchers.rotate(turn);
        }
        if !fetched.records.is_empty() || fetched.diverging.is_some() || fetched.error.is_some() {
            self.fetchers.tell_again(leader, id);
        }
        // Unless the leader says where to go on, the same fetch would fail again at once.
        let goes_on = fetched.log_start > fetch.offset || fetched.diverging.is_some();
        if fetched.error.is_some_and(|error| error != PartitionError::OffsetOutOfRange || !goes_on) {
            self.pause_partition(leader, id, retry);
        }
        let Some(replica) = self.replicas.get_mut(&id) else { return Ok(()) };
        match replica.check_gaps(ports, config, (leader, fetch), (&fetched, &bytes))? {
            Handling::Accept => {}
            Handling::Retry => {
                self.pause_partition(leader, id, retry);
                return Ok(());
            }
            Handling::Emptied => return self.drain(ports, id, &Bytes::new()),
        }
        if let Some(diverging) = fetched.diverging.filter(|_| replica.log.queues_reads() && bytes.is_empty())
        {
            let read = replica.producers.queue_truncation(&replica.log, diverging);
            self.reads.await_truncation(read.number(), id);
            replica.diverged = Some(Box::new(Diverged { leader, fetch: *fetch, fetched, read }));
            return Ok(());
        }
        records::align(&replica.log, &mut fetched.diverging)?;
        self.apply_fetched(ports, leader, fetch, (id, fetched, bytes))
    }

    /// Handles the response that waited for the read with this number, as if it had been delayed.
    pub(crate) fn resume_truncation(
        &mut self,
        ports: &mut Ports,
        id: TopicPartition,
        number: u64,
    ) -> Result<(), Fatal> {
        let Some(replica) = self.replicas.get_mut(&id) else { return Ok(()) };
        let Some(diverged) = replica.diverged.take_if(|it| it.read.number() == number) else { return Ok(()) };
        let Diverged { leader, fetch, mut fetched, read } = *diverged;
        match read.state(&replica.log)? {
            ReadState::Done(truncation) if truncation.fits(&replica.log) => {
                fetched.diverging = truncation.diverging();
                replica.truncation = Some(Box::new(truncation.clone()));
            }
            // The cleaner or retention has changed the log, and might do so again. The step reads what was just read.
            _ => records::align(&replica.log, &mut fetched.diverging)?,
        }
        self.apply_fetched(ports, leader, &fetch, (id, fetched, Bytes::new()))?;
        if let Some(turn) = self.replicas.get(&id).and_then(|replica| replica.turn) {
            self.fetchers.expedite(turn.leader, id, ports);
        }
        Ok(())
    }

    fn apply_fetched(
        &mut self,
        ports: &mut Ports,
        leader: NodeId,
        fetch: &PartitionFetch,
        (id, fetched, bytes): PartitionResponse,
    ) -> Result<(), Fatal> {
        let Some(replica) = self.replicas.get_mut(&id) else { return Ok(()) };
        let (start, end, committed) =
            (replica.core.log().start(), replica.core.log().end(), replica.core.high_watermark());
        replica.core.fetched(ports.now, leader, fetch, &fetched);
        let truncated = replica.core.log().end().max(start).max(fetched.log_start)..end;
        if !truncated.is_empty() {
            ports.report(truncation_warning(replica.log.directory(), leader, truncated, committed));
        }
        self.drain(ports, id, &bytes)?;
        if let Some(replica) = self.replicas.get_mut(&id) {
            replica.truncation = None;
            replica.flush_if_due(id, ports);
        }
        Ok(())
    }

    /// Pauses fetching a partition, if it is still followed from this leader.
    fn pause_partition(&mut self, leader: NodeId, id: TopicPartition, until: Instant) {
        if let Some(replica) = self.replicas.get_mut(&id)
            && replica.turn.is_some_and(|turn| turn.leader == leader)
        {
            replica.paused = Some(until);
            self.fetchers.pause_partition(leader, id, until);
        }
    }

    /// Handles a fetch that will get no response.
    pub(crate) fn fetch_failed(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        leader: NodeId,
        correlation: u64,
    ) {
        self.fetchers.settled(leader, correlation);
        self.fetchers.begin_anew(leader);
        self.fetchers.pause(leader, ports.now + config.replica_fetch_backoff, ports);
    }
}
