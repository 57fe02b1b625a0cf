//! The node's interface to its driver.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use highwater_core::controller::{self, Controller, Image};
use highwater_core::quorum::{self, Quorum};
use highwater_core::{Epoch, Instant, NodeId, Offset, Token, batch, partition};
use highwater_log::disk::{Disk, QueuedDisk};
use highwater_log::shared::LogReader;
use highwater_log::{DataDirectory, Flusher};
use highwater_quorum::log::QuorumReplica;

use crate::broker::Broker;
use crate::cleaner::Cleaner;
use crate::config::NodeConfig;
use crate::control::Control;
use crate::fetching;
use crate::message::{ClientRequest, Input, LogId, Output, PeerRequest, PeerResponse, TopicPartition};
use crate::metadata::Metadata;
use crate::ports::{Caller, Fatal, Ports, RequestContext};
use crate::publish::Publisher;
use crate::settings::{self, TopicConfigEntry};
use crate::store;
use crate::timers::Timer;
use crate::transactions::RequestOptions;
use crate::view::{self, ReplicaView};

/// The rules of all of a node's cores. They are constants unless the feature `flaws` is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    /// The quorum's rules.
    pub quorum: quorum::Rules,
    /// The partitions' rules.
    pub partition: partition::Rules,
    /// The controller's rules.
    pub controller: controller::Rules,
}

/// Why a node cannot start. Nothing was overwritten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenError {
    /// The file or setting at fault.
    pub place: String,
    /// What was found, what was expected, and how to fix it.
    pub message: String,
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

impl std::error::Error for OpenError {}

/// A node's lifecycle phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It is running.
    Running,
    /// It was told to stop, and is waiting until its broker may leave.
    Leaving,
    /// It has stopped.
    Stopped,
}

/// A broker, a controller, or both.
///
/// - Once it has stopped, it ignores inputs and produces no new outputs.
#[derive(Debug)]
pub struct Node<D: Disk> {
    pub(crate) config: NodeConfig,
    pub(crate) rules: Rules,
    pub(crate) directory: DataDirectory<QueuedDisk<D>>,
    pub(crate) ports: Ports,
    pub(crate) metadata: Metadata<QueuedDisk<D>>,
    pub(crate) control: Option<Control>,
    pub(crate) broker: Option<Broker<QueuedDisk<D>>>,
    pub(crate) phase: Phase,
    pub(crate) checkpoint_armed: Option<Instant>,
    pub(crate) retention_armed: Option<Instant>,
    pub(crate) cleaner: Cleaner,
}

impl<D: Disk> Node<D> {
    /// Formats an empty disk for the configured node by writing `meta.properties`.
    ///
    /// Does nothing if the disk is already formatted for this node.
    ///
    /// # Errors
    /// If the disk belongs to another node or cannot be written.
    pub fn format(config: &NodeConfig, disk: &D) -> Result<(), OpenError> {
        store::format(config, disk)
    }

    /// Starts the node on its formatted disk. `seed` determines the election jitter and the incarnation id,
    /// so it must differ on every start. The same seed, disk and inputs give the same outputs.
    ///
    /// # Errors
    /// If the disk belongs to another node or cluster, or has invalid contents.
    pub fn open(
        config: NodeConfig,
        rules: Rules,
        disk: D,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        crate::open::open(config, None, rules, rules.quorum.into(), disk, seed, now)
    }

    /// Handles an input at time `now`, which must never go backwards.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.step(now, |node| node.take(input));
    }

    /// Returns the next output.
    pub fn poll(&mut self) -> Option<Output> {
        self.ports.poll()
    }

    /// When [`Node::elapse`] should next be called.
    pub fn deadline(&self) -> Option<Instant> {
        if self.phase == Phase::Stopped {
            return None;
        }
        let controller = self.control.as_ref().and_then(|control| control.core.deadline());
        let quorum = if self.config.zookeeper { None } else { self.metadata.quorum.core().deadline() };
        [quorum, controller, self.ports.timers.next()].into_iter().flatten().min()
    }

    /// Fires the timers that are due.
    pub fn elapse(&mut self, now: Instant) {
        self.step(now, Self::run_out);
    }

    /// Runs one step and everything that follows from it. A fatal error stops the node.
    pub(crate) fn step(&mut self, now: Instant, step: impl FnOnce(&mut Self) -> Result<(), Fatal>) {
        if self.phase == Phase::Stopped {
            return;
        }
        self.ports.now = self.ports.now.max(now);
        if let Err(fatal) = step(self).and_then(|()| self.settle()) {
            self.phase = Phase::Stopped;
            self.ports.stop(Some(fatal.0));
        }
    }

    pub(crate) fn take(&mut self, input: Input) -> Result<(), Fatal> {
        match input {
            Input::Request { token, from, request } => self.take_request(token, from, request),
            Input::Response { correlation, response } => self.take_response(correlation, response),
            Input::Failed { correlation } => match self.ports.settle(correlation) {
                Some(sent) => self.unanswered(correlation, sent.to, sent.context),
                None => Ok(()),
            },
            Input::Client { token, request } => self.take_client(token, request, RequestOptions::default()),
            Input::Forget { token } => {
                self.metadata.quorum.forget_reply(token);
                if let Some(broker) = &mut self.broker {
                    broker.forget_fetch(&mut self.ports, token);
                    broker.reads.forget(token);
                    broker.produces.forget(token);
                    broker.deletes.forget(token, &mut self.ports);
                }
                Ok(())
            }
            Input::Told(update) => self.apply_metadata_update(&update),
            Input::Flush(LogId::Metadata) => {
                self.metadata.quorum.flush(self.ports.now)?;
                self.drain_quorum()
            }
            Input::Flush(LogId::Partition(id)) => {
                let Some(broker) = &mut self.broker else { return Ok(()) };
                if let Some(replica) = broker.replicas.get_mut(&id) {
                    replica.flush(id)?;
                }
                broker.drain(&mut self.ports, id, &Bytes::new())
            }
            Input::Flushed { log: LogId::Metadata, flushed } => {
                self.metadata.quorum.flushed(self.ports.now, flushed)?;
                self.drain_quorum()
            }
            Input::Flushed { log: LogId::Partition(id), flushed } => {
                let Some(broker) = &mut self.broker else { return Ok(()) };
                if let Some(replica) = broker.replicas.get_mut(&id) {
                    replica.flushed(id, flushed, &mut self.ports)?;
                }
                broker.drain(&mut self.ports, id, &Bytes::new())
            }
            Input::ShutDown => self.leave(),
        }
    }

    fn take_request(&mut self, token: Token, from: NodeId, request: PeerRequest) -> Result<(), Fatal> {
        match request {
            PeerRequest::Quorum(request) => {
                self.metadata.quorum.handle(self.ports.now, quorum::Input::Request { token, request })?;
                self.drain_quorum()
            }
            PeerRequest::Fetch(mut fetch) => {
                if self.config.zookeeper {
                    crate::zookeeper_metadata::normalize_fetch(&mut fetch);
                }
                let (ports, image) = (&mut self.ports, &self.metadata.image);
                let Some(broker) = &mut self.broker else {
                    fetching::refuse(ports, &fetching::of_replica(token, from, &fetch).0);
                    return Ok(());
                };
                broker.fetch_of_follower(ports, &self.config, image, (token, from), &fetch)
            }
            PeerRequest::Controller(request) => self.serve_controller(Caller::Peer(token), request),
        }
    }

    fn take_response(&mut self, correlation: u64, response: PeerResponse) -> Result<(), Fatal> {
        let Some(sent) = self.ports.settle(correlation) else { return Ok(()) };
        match (sent.context, response) {
            (RequestContext::Quorum(context), PeerResponse::Quorum(response, bytes)) => {
                if let (Some(control), quorum::Response::Fetch(fetched)) = (&mut self.control, &response)
                    && fetched.error.is_none()
                {
                    control.core.heard(self.ports.now, sent.to);
                }
                self.metadata.quorum.answered(self.ports.now, sent.to, context, response, bytes)?;
                self.drain_quorum()
            }
            (RequestContext::Fetch, PeerResponse::Fetch(response)) => match &mut self.broker {
                Some(broker) => broker.fetched(&mut self.ports, &self.config, sent.to, correlation, response),
                None => Ok(()),
            },
            (RequestContext::Controller(caller), PeerResponse::Controller(response)) => {
                self.controller_answered(caller, Some(response))
            }
            (context, _) => {
                let to = sent.to;
                self.ports.report_invalid(format_args!("a response of another kind from {to}"));
                self.unanswered(correlation, to, context)
            }
        }
    }

    fn unanswered(&mut self, correlation: u64, to: NodeId, context: RequestContext) -> Result<(), Fatal> {
        match context {
            RequestContext::Quorum(request) => {
                self.metadata.quorum.handle(self.ports.now, quorum::Input::Failed { to, request })?;
                self.drain_quorum()
            }
            RequestContext::Fetch => {
                if let Some(broker) = &mut self.broker {
                    broker.fetch_failed(&mut self.ports, &self.config, to, correlation);
                }
                Ok(())
            }
            RequestContext::Controller(caller) => self.controller_answered(caller, None),
        }
    }

    pub(crate) fn take_client(
        &mut self,
        token: Token,
        request: ClientRequest,
        options: RequestOptions,
    ) -> Result<(), Fatal> {
        let (ports, image) = (&mut self.ports, &self.metadata.image);
        let Some(broker) = &mut self.broker else { return self.take_client_without_broker(token, request) };
        match request {
            ClientRequest::Produce(produce) => self.produce(token, produce, options.origin),
            ClientRequest::Fetch(fetch) => {
                let (reading, max_wait_ms) = fetching::of_client(token, fetch, options.isolation);
                broker.fetch(ports, &self.config, image, reading, max_wait_ms)
            }
            ClientRequest::ListOffsets(context) => {
                broker.list_offsets(ports, image, token, context, options.isolation, BTreeMap::new())
            }
            ClientRequest::OffsetsForLeaderEpoch(context) => {
                let response = broker.offsets_for_leader_epoch(image, &context);
                ports.answer(token, response);
                Ok(())
            }
            ClientRequest::DeleteRecords(context) => broker.delete_records(ports, image, token, context),
            ClientRequest::Metadata | ClientRequest::Controller(_) => {
                self.take_client_without_broker(token, request)
            }
        }
    }

    fn run_out(&mut self) -> Result<(), Fatal> {
        let now = self.ports.now;
        let due = |deadline: Option<Instant>| deadline.is_some_and(|deadline| deadline <= now);
        if !self.config.zookeeper && due(self.metadata.quorum.core().deadline()) {
            self.metadata.quorum.elapse(now)?;
            self.drain_quorum()?;
        }
        if let Some(control) = &mut self.control
            && due(control.core.deadline())
        {
            control.core.elapse(now);
        }
        while let Some(timer) = self.ports.timers.pop_due(now) {
            self.run_out_of(timer)?;
        }
        Ok(())
    }

    fn run_out_of(&mut self, timer: Timer) -> Result<(), Fatal> {
        match timer {
            Timer::Request(correlation) => {
                let Some(sent) = self.ports.give_up(correlation) else { return Ok(()) };
                return self.unanswered(correlation, sent.to, sent.context);
            }
            Timer::Checkpoint => {
                self.checkpoint_armed = None;
                return self.checkpoint();
            }
            Timer::Retention => {
                self.retention_armed = None;
                return self.retain();
            }
            Timer::Clean => return self.clean(),
            _ => {}
        }
        let Some(broker) = &mut self.broker else { return Ok(()) };
        match timer {
            Timer::Request(_) | Timer::Checkpoint | Timer::Retention | Timer::Clean => {}
            Timer::Partition(id) => broker.elapse(&mut self.ports, id)?,
            Timer::Flush(id) => {
                if let Some(replica) = broker.replicas.get_mut(&id) {
                    replica.flush_is_due(id, &mut self.ports);
                }
            }
            Timer::WaitingFetch(token) => {
                broker.answer_waiting(&mut self.ports, &self.metadata.image, token)?;
            }
            Timer::Delete(token) => broker.give_up_delete(&mut self.ports, token),
            Timer::Fetcher(leader) => broker.fetchers.resume(leader),
            Timer::Make => broker.make_more(),
            Timer::Lifecycle => broker.lifecycle.run_out(),
            Timer::ShutDown => broker.lifecycle.on_shutdown_timeout(&mut self.ports),
        }
        Ok(())
    }

    /// Does all the work that follows from a step, until none is left.
    fn settle(&mut self) -> Result<(), Fatal> {
        self.broker.iter_mut().try_for_each(Broker::write_unwritten)?;
        loop {
            self.drain_quorum()?;
            self.catch_up_controller();
            let mut busy = self.apply_committed()?;
            busy |= self.drain_controller()?;
            busy |= self.settle_broker()?;
            if !busy {
                break;
            }
        }
        self.save_starts()?;
        self.release_messages();
        let left = self.broker.as_ref().is_none_or(|broker| broker.lifecycle.left());
        if self.phase == Phase::Leaving && left { self.stop() } else { Ok(()) }
    }

    fn settle_broker(&mut self) -> Result<bool, Fatal> {
        let Some(broker) = &mut self.broker else { return Ok(false) };
        let mut busy = broker.dirty.any() && {
            let mut with = Publisher {
                config: &self.config,
                is_complete: self.metadata.is_complete,
                rules: self.rules.partition,
                directory: &mut self.directory,
                image: &self.metadata.image,
                settings: BTreeMap::new(),
            };
            let published = broker.publish(&mut self.ports, &mut with)?;
            if with.settings.values().any(|settings| settings.compaction.is_some()) {
                self.cleaner.wake(&self.config, &self.metadata.image, &mut self.ports);
            }
            if broker.deletes.any() {
                broker.look_at_all_deletes(&mut self.ports, &self.metadata.image);
            }
            published
        };
        let image = &self.metadata.image;
        while let Some((token, by)) = broker.woken.pop_front() {
            broker.wake(&mut self.ports, &self.config, image, token, by)?;
            busy = true;
        }
        while let Some((follower, id)) = broker.sessions.next_changed() {
            broker.on_partition_changed(&mut self.ports, image, follower, id)?;
            busy = true;
        }
        for token in std::mem::take(&mut broker.overdue) {
            broker.answer_waiting(&mut self.ports, image, token)?;
            busy = true;
        }
        broker.unreplicated.trim(|id| Some(&broker.replicas.get(&id)?.core));
        broker.fetch_from_leaders(&mut self.ports, &self.config);
        if let Some((caller, request)) =
            broker.next_call(&mut self.ports, &self.config, self.metadata.applied)
        {
            self.ask_controller(caller, request)?;
            busy = true;
        }
        Ok(busy)
    }

    // ---- stopping ----

    /// Starts a shutdown. A second call stops waiting for the controller.
    fn leave(&mut self) -> Result<(), Fatal> {
        if let Some(broker) = &mut self.broker {
            match self.phase {
                Phase::Running => {
                    let timeout = self.config.controlled_shutdown_timeout;
                    broker.lifecycle.leave(&mut self.ports, timeout);
                }
                Phase::Leaving => broker.lifecycle.on_shutdown_timeout(&mut self.ports),
                Phase::Stopped => {}
            }
        }
        if self.phase == Phase::Running {
            self.phase = Phase::Leaving;
        }
        Ok(())
    }

    /// Completes a clean shutdown.
    fn stop(&mut self) -> Result<(), Fatal> {
        if !self.config.zookeeper {
            self.metadata.quorum.handle(self.ports.now, quorum::Input::Resign)?;
        }
        self.drain_quorum()?;
        self.drain_controller()?;
        self.directory.disk().finish()?;
        self.release_messages();
        // Sync everything at once, before the checkpoints and the marker are written.
        self.disk().begin_deferral();
        let closed = self.close_logs();
        let synced = self.disk().end_deferral();
        closed?;
        synced.map_err(|error| Fatal::new("syncing the data directory", error))?;
        self.save_checkpoints()?;
        let newest = self.broker.as_ref().map(|broker| broker.lifecycle.newest_epoch());
        store::note_clean_stop(self.directory.disk(), newest)?;
        self.phase = Phase::Stopped;
        self.ports.stop(None);
        Ok(())
    }

    fn close_logs(&mut self) -> Result<(), Fatal> {
        self.metadata.quorum.log_mut().close_files()?;
        for replica in self.broker.iter_mut().flat_map(|broker| broker.replicas.values_mut()) {
            replica.close()?;
        }
        Ok(())
    }

    /// Writes the periodic checkpoints.
    pub(crate) fn checkpoint(&mut self) -> Result<(), Fatal> {
        if !self.is_checkpointing() {
            self.save_checkpoints()?;
        }
        let next = self.ports.now + self.config.high_watermark_checkpoint_interval;
        self.ports.timers.arm(Timer::Checkpoint, &mut self.checkpoint_armed, Some(next));
        Ok(())
    }

    /// Runs the periodic retention check, by age and size.
    pub(crate) fn retain(&mut self) -> Result<(), Fatal> {
        let Some(broker) = &mut self.broker else { return Ok(()) };
        let now_ms = self.config.timestamp_ms(self.ports.now);
        let ids: Vec<TopicPartition> = broker.replicas.keys().copied().collect();
        let expiration = settings::producer_id_expiration(&self.config, &self.metadata.image);
        for id in ids {
            if let Some(replica) = broker.replicas.get_mut(&id) {
                replica.expire_producers(now_ms, expiration);
            }
            // A replica without a role has not caught up with the metadata, so its settings may be defaults
            // instead of its topic's.
            if let Some(replica) = broker.replicas.get_mut(&id)
                && replica.core.role() != partition::Role::Unassigned
                && replica.log.retain(now_ms, replica.core.high_watermark())?
            {
                replica.producers.forgotten(&replica.log)?;
                replica.core.forget_before(replica.log.view().start());
                broker.drain(&mut self.ports, id, &Bytes::new())?;
            }
        }
        let next = self.ports.now + self.config.log_retention_check_interval;
        self.ports.timers.arm(Timer::Retention, &mut self.retention_armed, Some(next));
        Ok(())
    }

    pub(crate) fn save_checkpoints(&mut self) -> Result<(), Fatal> {
        let committed = self.metadata.quorum.committed();
        let replicas = self.broker.iter().flat_map(|broker| broker.replicas.values());
        let logs = replicas.map(|replica| (&replica.log, replica.core.high_watermark()));
        let logs = logs.chain([(self.metadata.quorum.log(), committed)]);
        Ok(self.directory.checkpoint(logs)?)
    }
}

// ---- views ----

impl<D: Disk> Node<D> {
    /// `node.id`.
    pub fn id(&self) -> NodeId {
        self.config.node_id
    }

    /// Its startup configuration.
    pub fn config(&self) -> &NodeConfig {
        &self.config
    }

    /// The disk. The node may be dropped at any time, as in a crash, and leaves only what is on the disk.
    pub fn disk(&self) -> &D {
        self.directory.disk().inner()
    }

    /// Whether the node has stopped, as announced by its last output.
    pub fn stopped(&self) -> bool {
        self.phase == Phase::Stopped
    }

    /// The broker epoch last assigned by the controller, if this broker is registered.
    pub fn broker_epoch(&self) -> Option<i64> {
        self.broker.as_ref().and_then(|broker| broker.lifecycle.broker_epoch())
    }

    /// Whether this broker was fenced when it last heard from the controller. True for a node without a
    /// broker.
    pub fn fenced(&self) -> bool {
        self.broker.as_ref().is_none_or(|broker| broker.lifecycle.fenced())
    }

    /// When the active controller last answered a heartbeat of this broker.
    pub fn controller_heard(&self) -> Option<Instant> {
        self.broker.as_ref().and_then(|broker| broker.lifecycle.last_heard())
    }

    /// The offset up to which the node has applied the metadata log.
    pub fn metadata_applied(&self) -> Offset {
        self.metadata.applied
    }

    /// The image of the metadata below [`Node::metadata_applied`].
    pub fn image(&self) -> &Image {
        &self.metadata.image
    }

    /// The active controller, if known: the quorum's leader, or the one elected through ZooKeeper.
    pub fn active_controller(&self) -> Option<NodeId> {
        if self.config.zookeeper { self.metadata.elected } else { self.metadata.quorum.core().leader() }
    }

    /// The quorum core. It is inactive in ZooKeeper mode.
    pub fn quorum(&self) -> &Quorum {
        self.metadata.quorum.core()
    }

    /// The leader's view of the metadata log's replicas, voters first. Empty unless this node is the leader.
    pub fn quorum_replicas(&self) -> Vec<QuorumReplica> {
        self.metadata.quorum.replicas(self.ports.now)
    }

    /// The size of a log's batches in bytes, if the log exists.
    pub fn log_size(&self, log: LogId) -> Option<u64> {
        match log {
            LogId::Metadata => Some(self.metadata.quorum.log().size()),
            LogId::Partition(id) => Some(self.broker.as_ref()?.replicas.get(&id)?.log.size()),
        }
    }

    /// The controller core, if this node is a controller.
    pub fn controller(&self) -> Option<&Controller> {
        self.control.as_ref().map(|control| &control.core)
    }

    /// The partition cores, in order.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &partition::Partition)> {
        self.broker.iter().flat_map(|broker| &broker.replicas).map(|(id, replica)| (*id, &replica.core))
    }

    /// The replica of the metadata log.
    pub fn metadata(&self) -> ReplicaView<'_> {
        view::of_metadata(self.metadata.quorum.core())
    }

    /// The replicas that the node holds, in order. They have no role until it has applied its own
    /// registration.
    pub fn replicas(&self) -> impl Iterator<Item = ReplicaView<'_>> {
        let replicas = self.broker.iter().flat_map(|broker| broker.replicas.iter());
        replicas.map(|(id, replica)| view::of_partition(*id, &replica.core))
    }

    /// The replica of this partition, if the node holds one.
    pub fn replica(&self, partition: TopicPartition) -> Option<ReplicaView<'_>> {
        let replica = self.broker.as_ref()?.replicas.get(&partition)?;
        Some(view::of_partition(partition, &replica.core))
    }

    /// A topic's effective configuration on this node, with one entry per key. The topic need not exist.
    pub fn topic_config(&self, topic: &str) -> Vec<TopicConfigEntry> {
        settings::topic_config(&self.config, &self.metadata.image, topic)
    }

    /// Returns a flusher for this log's current contents, to run on another thread. Call it after
    /// [`Output::Flush`], and follow up with [`Input::Flushed`].
    ///
    /// Returns `None` if there is nothing to flush or no such log, and then no follow-up is needed. If
    /// something else has flushed the log meanwhile, as taking a snapshot does, this call notifies whatever
    /// was waiting for the flush.
    ///
    /// At most one flush per log should be in progress. The next is requested once the last is done.
    pub fn flusher(&mut self, log: LogId) -> Option<Flusher<D>> {
        let mut flusher = None;
        self.step(self.ports.now, |node| {
            flusher = node.take_flusher(log)?;
            if flusher.is_some() { Ok(()) } else { node.take(Input::Flush(log)) }
        });
        flusher.map(Flusher::of_inner)
    }

    fn take_flusher(&mut self, log: LogId) -> Result<Option<Flusher<QueuedDisk<D>>>, Fatal> {
        match log {
            LogId::Metadata => Ok(self.metadata.quorum.flusher()?),
            LogId::Partition(id) => {
                let replica = self.broker.as_mut().and_then(|broker| broker.replicas.get_mut(&id));
                replica.map_or(Ok(None), |replica| replica.flusher(id))
            }
        }
    }

    /// Returns a reader for a log, for use on another thread, or `None` if there is no such log. It knows the
    /// log end, but not how far each client may read.
    #[deprecated(note = "no server reads a log from another thread; send the node a fetch")]
    #[expect(deprecated)]
    pub fn reader(&mut self, log: LogId) -> Option<LogReader<D>> {
        match log {
            LogId::Metadata => Some(self.metadata.quorum.log_mut().reader().of_inner()),
            LogId::Partition(id) => {
                Some(self.broker.as_mut()?.replicas.get_mut(&id)?.log.reader().of_inner())
            }
        }
    }

    /// Reads whole batches, starting with the one that contains `from`, as (base offset, leader epoch,
    /// bytes). Returns at most `max_bytes`, but at least one batch. It waits for the disk.
    ///
    /// # Errors
    /// If there is no such log, or the disk fails. The node keeps running.
    pub fn read(
        &self,
        log: LogId,
        from: Offset,
        max_bytes: usize,
    ) -> Result<Vec<(Offset, Epoch, Bytes)>, String> {
        let (log, end) = match log {
            LogId::Metadata => (self.metadata.quorum.log(), self.metadata.quorum.core().log().end()),
            LogId::Partition(id) => {
                let replica = self.broker.as_ref().and_then(|broker| broker.replicas.get(&id));
                let replica = replica.ok_or_else(|| "this node holds no such replica".to_owned())?;
                (&replica.log, replica.core.log().end())
            }
        };
        if from >= end {
            return Ok(Vec::new());
        }
        let bytes = log.read(from, end, max_bytes).map_err(|error| error.to_string())?;
        let (mut found, mut position) = (Vec::new(), 0);
        while let Ok(header) = batch::BatchHeader::parse(&bytes[position..]) {
            let whole = bytes.slice(position..position + header.size);
            found.push((header.base_offset, header.leader_epoch, whole));
            position += header.size;
        }
        Ok(found)
    }
}
