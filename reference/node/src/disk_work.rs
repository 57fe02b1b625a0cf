//! Keeps the disk out of the node's steps. Syncs, renames and removals go into [queues](QueuedDisk), the
//! driver runs them elsewhere, and only what depends on one waits for it.
//!
//! | while this is queued | this waits |
//! |---|---|
//! | the election state, or a truncation of the metadata log | the quorum's requests and responses |
//! | the creation, truncation or move of a replica | records produced to it, and its next fetch from the leader |
//! | more than about ten rolls of a log | the same |
//! | a flush | the core that asked for it; after `flush.messages` records, [their acknowledgement](crate::flushing) |
//! | the checkpoint of a log start | the answer to DeleteRecords, and a follower's report of its start |
//! | anything of a log | the cleaner's next step in it, and the offset checkpoints |

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use highwater_core::partition::{PartitionError, Role};
use highwater_core::producer::AppendOrigin;
use highwater_core::{Epoch, Instant, Offset, Token};
#[cfg(doc)]
use highwater_log::disk::QueuedDisk;
use highwater_log::disk::{Backlog, Disk, DiskWork, Order};
use highwater_log::{Flushed, METADATA};

use crate::broker::Broker;
use crate::message::{ClientResponse, Input, LogId, Output, Produce, TopicPartition};
use crate::node::Node;
use crate::ports::Fatal;

/// The directory of the offset checkpoints.
const CHECKPOINTS: &str = "";

/// What waits for the disk's queues.
#[derive(Debug, Default)]
pub(crate) struct Awaiting {
    /// Whether the driver runs the disk's work. If not, steps block on the disk and nothing here is used.
    pub(crate) is_on: bool,
    /// The logs whose flush is not queued yet.
    pub(crate) flushes: Vec<LogId>,
    /// The queued flushes, by directory.
    flushing: BTreeMap<String, (LogId, Flushed)>,
    /// The quorum's messages of this step.
    pub(crate) messages: Vec<Output>,
    /// Those of earlier steps, each with the last operation that it waits for.
    held: VecDeque<(u64, Output)>,
    /// The replicas that take no records now, by directory.
    pub(crate) replicas: BTreeMap<String, TopicPartition>,
    /// The replicas whose start has moved since the last checkpoint was queued.
    pub(crate) moved: BTreeSet<TopicPartition>,
    /// The new starts in the queued checkpoint.
    starts: Vec<(TopicPartition, Offset)>,
    /// Produce requests in order of arrival, and all their partitions.
    produces: VecDeque<DeferredProduce>,
    postponed: BTreeSet<TopicPartition>,
}

/// A produce request that nothing was appended of yet.
#[derive(Debug)]
struct DeferredProduce {
    token: Token,
    produce: Produce,
    origin: AppendOrigin,
    /// The epoch in which this broker led each of its partitions when it arrived.
    epochs: Vec<Option<Epoch>>,
    /// Those whose logs took no records. It is empty if the request waits only for an earlier one.
    held: Vec<TopicPartition>,
}

impl DeferredProduce {
    /// Whether the last of its logs has begun to take records. Looking at all of them whenever one does would take quadratic time.
    fn is_released<D: Disk>(&mut self, broker: &Broker<D>) -> bool {
        let was_held = !self.held.is_empty();
        while self.held.pop_if(|id| !is_held(broker, id)).is_some() {}
        was_held && self.held.is_empty()
    }
}

impl Awaiting {
    /// Forgets a replica that is deleted, so that nothing of it applies to a later one.
    pub(crate) fn forget(&mut self, id: TopicPartition, directory: &str) {
        self.flushes.retain(|log| *log != LogId::Partition(id));
        self.flushing.remove(directory);
        self.starts.retain(|(moved, _)| *moved != id);
    }
}

impl<D: Disk> Node<D> {
    /// From now on no step waits for a sync, a rename or a removal, until the last step of a shutdown. The driver
    /// must call [`Node::disk_work`] after its steps, and gets no more [`Output::Flush`].
    pub fn queue_disk_work(&mut self) {
        self.directory.disk().start();
        self.ports.await_disk();
    }

    /// Returns work that can begin now. Run it on any thread, and pass it to [`Node::disk_worked`]. This call may
    /// produce outputs.
    pub fn disk_work(&mut self) -> Option<DiskWork<D>> {
        if let Err(error) = self.directory.disk().check() {
            self.step(self.ports.now, |_| Err(error.into()));
        } else if !self.ports.awaiting.flushes.is_empty() {
            self.step(self.ports.now, Self::queue_flushes);
        }
        self.directory.disk().work()
    }

    /// Continues whatever waited for work that has run. If it failed, the node stops.
    pub fn disk_worked(&mut self, now: Instant, work: DiskWork<D>) {
        self.directory.disk().worked(&work);
        self.step(now, |node| node.resume(work.directory()));
    }

    /// Blocks until the quorum's state is durable, for a driver that records that state after each step.
    pub fn wait_for_quorum_state(&mut self) {
        if self.directory.disk().backlog(METADATA) == Backlog::Held {
            self.step(self.ports.now, |node| Ok(node.directory.disk().wait()?));
        }
    }

    /// Lets no more queued work begin, as if the process had died.
    pub fn abandon_disk_work(&self) {
        self.directory.disk().abandon();
    }

    fn queue_flushes(&mut self) -> Result<(), Fatal> {
        for id in std::mem::take(&mut self.ports.awaiting.flushes) {
            let log = match (id, &mut self.broker) {
                (LogId::Metadata, _) => Some(self.metadata.quorum.log_mut()),
                (LogId::Partition(id), Some(broker)) => broker.replicas.get_mut(&id).map(|it| &mut it.log),
                (LogId::Partition(_), None) => None,
            };
            if let Some(log) = log {
                self.ports.awaiting.flushing.insert(log.directory().to_owned(), (id, log.queue_flush()?));
            }
        }
        Ok(())
    }

    pub(crate) fn resume(&mut self, directory: &str) -> Result<(), Fatal> {
        let disk = self.directory.disk().clone();
        disk.check()?;
        if disk.has_flushed(directory)
            && let Some((log, flushed)) = self.ports.awaiting.flushing.remove(directory)
        {
            self.take(Input::Flushed { log, flushed })?;
        }
        let Some(broker) = &mut self.broker else { return Ok(()) };
        let ports = &mut self.ports;
        if directory == CHECKPOINTS && disk.backlog(CHECKPOINTS) == Backlog::Empty {
            for (id, start) in std::mem::take(&mut ports.awaiting.starts) {
                let Some(replica) = broker.replicas.get_mut(&id) else { continue };
                replica.saved_start = Some(start);
                broker.drain(ports, id, &Bytes::new())?;
                broker.look_at_deletes(ports, &self.metadata.image, id);
            }
        }
        if let Some(id) = ports.awaiting.replicas.remove(directory) {
            broker.drain(ports, id, &Bytes::new())?;
            if ports.awaiting.produces.iter_mut().any(|produce| produce.is_released(broker)) {
                self.resume_produces()?;
            }
        }
        Ok(())
    }

    /// Handles a produce request, or postpones it while one of its logs takes no records or an earlier request
    /// for one of them is postponed.
    pub(crate) fn produce(
        &mut self,
        token: Token,
        produce: Produce,
        origin: AppendOrigin,
    ) -> Result<(), Fatal> {
        let Some(broker) = &mut self.broker else { return Ok(()) };
        let awaiting = &mut self.ports.awaiting;
        let waits = |id: &TopicPartition| awaiting.postponed.contains(id) || is_held(broker, id);
        if !produce.partitions.iter().any(|(id, _)| waits(id)) {
            return broker.produce(
                &mut self.ports,
                &self.config,
                &self.metadata.image,
                token,
                produce,
                origin,
            );
        }
        if awaiting.produces.len() >= self.config.waiting_requests_max {
            self.refuse(token, &produce, PartitionError::RequestTimedOut);
            return Ok(());
        }
        awaiting.postponed.extend(produce.partitions.iter().map(|(id, _)| *id));
        let epochs = led_epochs(broker, &produce);
        let held = produce.partitions.iter().map(|(id, _)| *id).filter(|id| is_held(broker, id)).collect();
        awaiting.produces.push_back(DeferredProduce { token, produce, origin, epochs, held });
        Ok(())
    }

    fn resume_produces(&mut self) -> Result<(), Fatal> {
        self.ports.awaiting.postponed.clear();
        for DeferredProduce { token, produce, origin, epochs, .. } in
            std::mem::take(&mut self.ports.awaiting.produces)
        {
            // The group coordinator relies on its records being appended in the epoch that it sent them in.
            if self.broker.as_ref().is_some_and(|broker| led_epochs(broker, &produce) == epochs) {
                self.produce(token, produce, origin)?;
            } else {
                self.refuse(token, &produce, PartitionError::NotLeaderOrFollower);
            }
        }
        Ok(())
    }

    fn refuse(&mut self, token: Token, produce: &Produce, error: PartitionError) {
        let refused = produce.partitions.iter().map(|(id, _)| (*id, Err(error.into())));
        self.ports.answer(token, ClientResponse::Produce(refused.collect()));
    }

    /// Whether the last checkpoint is still queued. The next one then waits, so that they do not pile up.
    pub(crate) fn is_checkpointing(&self) -> bool {
        self.directory.disk().backlog(CHECKPOINTS) != Backlog::Empty || !self.ports.awaiting.starts.is_empty()
    }

    /// Checkpoints the log starts if any has moved.
    pub(crate) fn save_starts(&mut self) -> Result<(), Fatal> {
        let has_moved = self.broker.as_ref().is_some_and(|broker| broker.start_moved);
        if !has_moved && self.ports.awaiting.moved.is_empty() || self.is_checkpointing() {
            return Ok(());
        }
        self.save_checkpoints()?;
        let Some(broker) = &mut self.broker else { return Ok(()) };
        broker.start_moved = false;
        let awaiting = &mut self.ports.awaiting;
        for id in std::mem::take(&mut awaiting.moved) {
            awaiting.starts.extend(broker.replicas.get(&id).map(|replica| (id, replica.log.view().start())));
        }
        if !awaiting.starts.is_empty() {
            // A periodic checkpoint may have had these starts already. There must be work to hear back from.
            self.directory.disk().order(CHECKPOINTS, Order::Hold);
        }
        Ok(())
    }

    /// Outputs the quorum's messages, as far as the state behind them is durable.
    pub(crate) fn release_messages(&mut self) {
        let (disk, awaiting) = (self.directory.disk(), &mut self.ports.awaiting);
        if !awaiting.messages.is_empty() {
            let last = if disk.backlog(METADATA) == Backlog::Held { disk.last_queued() } else { 0 };
            awaiting.held.extend(awaiting.messages.drain(..).map(|message| (last, message)));
        }
        while self.ports.awaiting.held.front().is_some_and(|(last, _)| disk.has_done(METADATA, *last))
            && let Some((_, message)) = self.ports.awaiting.held.pop_front()
        {
            self.ports.release(message);
        }
    }
}

fn is_held<D: Disk>(broker: &Broker<D>, id: &TopicPartition) -> bool {
    broker.replicas.get(id).is_some_and(|it| it.waits_for_disk && it.core.role() == Role::Leader)
}

fn led_epochs<D: Disk>(broker: &Broker<D>, produce: &Produce) -> Vec<Option<Epoch>> {
    let led = |id| broker.replicas.get(id).filter(|replica| replica.core.role() == Role::Leader);
    produce.partitions.iter().map(|(id, _)| led(id).map(|replica| replica.core.leader_epoch())).collect()
}
