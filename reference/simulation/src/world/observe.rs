//! Records in the ledger what a node's step changed, and checks it.

use highwater_core::batch::BatchHeader;
use highwater_core::{Epoch, Offset};
use highwater_node::message::LogId;
use highwater_node::{Node, ReplicaView, Role};

use super::World;
use crate::ledger::{Batch, LogIndex, Loss, METADATA, NodeSet, Replica, Shadow};
use crate::violation::Check;
use crate::{Invariant, Violation, invariant};

/// How many bytes to read from a log at once.
const READ_BYTES: usize = 1 << 20;

/// A node's view of one of its logs.
#[derive(Debug, Clone, Copy)]
struct Seen {
    id: LogId,
    leads: bool,
    epoch: Epoch,
    start: Offset,
    end: Offset,
    flushed: Offset,
    last_epoch: Epoch,
    base_epoch: Epoch,
    high_watermark: Option<Offset>,
    maximal_isr: NodeSet,
}

impl World {
    fn seen(&self, view: &ReplicaView<'_>) -> Seen {
        Seen {
            id: view.id,
            leads: view.role == Role::Leader,
            epoch: view.epoch,
            start: view.log.start(),
            end: view.log.end(),
            flushed: view.log.flushed(),
            last_epoch: view.log.last_epoch(),
            base_epoch: view.log.base_epoch(),
            high_watermark: view.high_watermark,
            maximal_isr: self.ledger.set(&view.maximal_isr),
        }
    }

    fn all_seen(&self, index: usize) -> Vec<Seen> {
        let Some(node) = &self.nodes[index].node else { return Vec::new() };
        std::iter::once(node.metadata()).chain(node.replicas()).map(|view| self.seen(&view)).collect()
    }

    /// Checks what a node changed in its step.
    pub(super) fn observe(&mut self, index: usize) -> Check {
        let running = &self.nodes[index];
        if running.disk_fails && running.node.as_ref().is_some_and(Node::stopped) {
            // A node that has stopped may have a wrong view of a log that it failed to write.
            return Ok(());
        }
        if !running.reads_fail {
            return self.look_at(index);
        }
        // Read faults apply to the node, not to the checks.
        self.nodes[index].disk.heal();
        let result = self.look_at(index);
        self.nodes[index].fail_reads();
        result
    }

    fn look_at(&mut self, index: usize) -> Check {
        let Some(node) = &self.nodes[index].node else { return Ok(()) };
        let broker_epoch = node.broker_epoch();
        let seen = self.all_seen(index);
        for seen in &seen {
            let log = self.ledger.log(seen.id);
            if !self.is_known(index, log, seen) {
                self.changed(index, log, seen)?;
            }
        }
        self.forget_dropped(index, &seen);
        self.show_replicas(index);
        if broker_epoch != self.ledger.nodes[index].broker_epoch {
            self.ledger.nodes[index].broker_epoch = broker_epoch;
            for log in self.ledger.partitions() {
                invariant::partition_changed(&self.ledger, log)?;
            }
        }
        Ok(())
    }

    fn is_known(&self, index: usize, log: LogIndex, seen: &Seen) -> bool {
        self.ledger.replica(index, log).is_some_and(|known| {
            known.shadow.end() == seen.end
                && known.shadow.start() == seen.start
                && known.flushed == seen.flushed
                && known.leads == seen.leads
                && known.epoch == seen.epoch
                && seen.high_watermark.is_none_or(|it| known.high_watermark == it)
                && known.maximal_isr == seen.maximal_isr
                && known.shadow.last().is_none_or(|last| last.batch.epoch == seen.last_epoch)
        })
    }

    fn changed(&mut self, index: usize, log: LogIndex, seen: &Seen) -> Check {
        // The monitor checks deletions and their consequences.
        if log != METADATA && seen.start > 0 && self.monitored.is_some() {
            let book = &mut self.ledger.logs[log];
            book.trimmed = true;
            book.tainted.get_or_insert("records were deleted");
        }
        let led = self.ledger.replica(index, log).filter(|known| known.leads).map(|known| known.epoch);
        let newly_leads = seen.leads && led != Some(seen.epoch);
        if newly_leads {
            invariant::elected(&mut self.ledger, index, log, seen.epoch)?;
        }
        self.cut_down(index, log, seen)?;
        self.grown(index, log, seen)?;
        let known = self.ledger.replica_mut(index, log);
        let before = known.high_watermark;
        known.flushed = seen.flushed;
        known.leads = seen.leads;
        known.epoch = seen.epoch;
        known.maximal_isr = seen.maximal_isr;
        // A new quorum leader may have no high watermark yet; the last known one applies.
        known.high_watermark = seen.high_watermark.unwrap_or(before);
        let after = known.high_watermark;
        if newly_leads {
            if log == METADATA {
                self.counts.quorum_elections += 1;
                let now_us = self.lab.now.0;
                self.watch.as_mut().into_iter().for_each(|watch| watch.elected(now_us));
            } else {
                self.counts.partition_elections += 1;
            }
            if self.lab.story.is_recording() {
                let (name, of) = (self.ledger.ids[index], self.ledger.name(log));
                self.note(|| format!("{name} leads epoch {} of {of}", seen.epoch));
            }
            invariant::leads(&self.ledger, index, log)?;
        }
        if before != after
            && invariant::high_watermark_moved(&mut self.ledger, index, log, before)?
            && log == METADATA
        {
            self.metadata_committed()?;
        }
        // Last, because what is deleted now may have been committed in this step.
        self.ledger.replica_mut(index, log).shadow.forget_before(seen.start);
        invariant::partition_changed(&self.ledger, log)
    }

    /// Detects a log that was dropped, truncated, or rewritten at its end.
    fn cut_down(&mut self, index: usize, log: LogIndex, seen: &Seen) -> Check {
        // The whole log is new, or was dropped. It continues at a snapshot, or at the start of the leader's log.
        let is_dropped = |Replica { shadow, .. }: &Replica| {
            self.ledger.logs[log].trimmed && seen.start < shadow.start()
                || seen.start > shadow.start() && shadow.epoch_before(seen.start) != Some(seen.base_epoch)
        };
        let Some(known) = self.ledger.replica(index, log).filter(|known| !is_dropped(known)) else {
            let base = self.ledger.logs[log].committed.mark(seen.start).unwrap_or(0);
            self.ledger.replica_mut(index, log).shadow = Shadow::empty_from(seen.start, base);
            return Ok(());
        };
        let mut end = known.shadow.end();
        if seen.end < end {
            end = seen.end;
        } else if end > known.shadow.start() {
            end = self.common_end(index, log);
        }
        if end < known.shadow.end() {
            self.counts.truncations += 1;
            let still_leads = seen.leads && seen.epoch == known.epoch;
            invariant::truncating(&self.ledger, index, log, end, still_leads)?;
            self.ledger.replica_mut(index, log).shadow.truncate_to(end);
        }
        Ok(())
    }

    /// The offset up to which the log's epochs are unchanged. The rest was truncated and rewritten in one step.
    fn common_end(&self, index: usize, log: LogIndex) -> Offset {
        let Some(known) = self.ledger.replica(index, log) else { return 0 };
        let Some(node) = &self.nodes[index].node else { return known.shadow.end() };
        let view = match self.ledger.logs[log].partition {
            None => Some(node.metadata()),
            Some(partition) => node.replica(partition),
        };
        let Some(view) = view else { return known.shadow.end() };
        let epochs = view.log.epochs();
        let held = known.shadow.held().iter().rev();
        held.map(|held| held.batch)
            .find(|batch| epochs.epoch_at(batch.end - 1).is_none_or(|epoch| epoch == batch.epoch))
            .map_or(known.shadow.start(), |batch| batch.end)
    }

    /// Records and checks newly appended batches.
    fn grown(&mut self, index: usize, log: LogIndex, seen: &Seen) -> Check {
        loop {
            let end = self.ledger.replica(index, log).map_or(0, |known| known.shadow.end());
            if end >= seen.end {
                return Ok(());
            }
            let Some(node) = &self.nodes[index].node else { return Ok(()) };
            let unreadable = |found: String| Violation::new(Invariant::Disk, found, "a readable log");
            let name = self.ledger.ids[index];
            let read = node.read(seen.id, end, READ_BYTES);
            let read =
                read.map_err(|error| unreadable(format!("{name}, offset {end} of {:?}: {error}", seen.id)))?;
            if read.is_empty() {
                return Err(unreadable(format!("nothing at offset {end} of {:?} on {name}", seen.id)));
            }
            for (base, epoch, bytes) in read {
                let header = BatchHeader::parse(&bytes)
                    .map_err(|error| unreadable(format!("{name}, offset {base}: {error}")))?;
                if base < end {
                    continue;
                }
                let batch = Batch { base, epoch, ..Batch::of(&header) };
                let held = self.ledger.replica_mut(index, log).shadow.push(batch);
                if log == METADATA {
                    if seen.leads && epoch == seen.epoch {
                        self.expect_wall_time(index, &header)?;
                    }
                    self.ledger.logs[log].bytes.entry((base, epoch)).or_insert(bytes);
                }
                invariant::appended(&mut self.ledger, index, log, held)?;
            }
        }
    }

    /// Applies newly committed metadata to the ledger.
    fn metadata_committed(&mut self) -> Check {
        let book = &self.ledger.logs[METADATA];
        let from = book.committed.held().partition_point(|held| held.batch.base < self.applied);
        let batches: Vec<Batch> = book.committed.held()[from..].iter().map(|held| held.batch).collect();
        for batch in batches {
            self.applied = batch.end;
            self.counts.metadata_batches += 1;
            let bytes = self.ledger.logs[METADATA].bytes.remove(&(batch.base, batch.epoch));
            let Some(bytes) = bytes else { continue };
            for log in invariant::metadata_committed(&mut self.ledger, &bytes, self.unclean_allowed)? {
                self.note_partition(log);
                invariant::partition_changed(&self.ledger, log)?;
            }
            self.show_committed();
        }
        Ok(())
    }

    fn note_partition(&mut self, log: LogIndex) {
        if !self.lab.story.is_recording() {
            return;
        }
        let name = self.ledger.name(log);
        let book = &self.ledger.logs[log];
        let (isr, elr) = (self.ledger.names(book.isr), self.ledger.names(book.elr));
        let Some(state) = &book.state else { return self.note(|| format!("{name} is gone")) };
        let leader = state.leader.map_or_else(|| "nobody".to_owned(), |leader| leader.to_string());
        let (epoch, version) = (state.leader_epoch, state.partition_epoch);
        self.note(|| {
            format!("{name} is led by {leader} in epoch {epoch}, ISR {isr}, ELR {elr}, version {version}")
        });
    }

    /// Forgets the replicas that the node no longer holds.
    fn forget_dropped(&mut self, index: usize, seen: &[Seen]) {
        let known = self.ledger.nodes[index].replicas.iter().flatten().count();
        if known <= seen.len() {
            return;
        }
        let kept: Vec<LogIndex> = seen.iter().map(|seen| self.ledger.log(seen.id)).collect();
        for (log, replica) in self.ledger.nodes[index].replicas.iter_mut().enumerate() {
            if !kept.contains(&log) {
                *replica = None;
            }
        }
    }

    /// Rereads the logs of a node that has started, and compares them with what it held.
    pub(super) fn reopened(&mut self, index: usize, fresh: bool) -> Check {
        let before = std::mem::take(&mut self.ledger.nodes[index].replicas);
        self.ledger.nodes[index].up = true;
        self.ledger.nodes[index].broker_epoch = None;
        for seen in self.all_seen(index) {
            let log = self.ledger.log(seen.id);
            let old = before.get(log).and_then(Option::as_ref).and_then(|old| old.shadow.mark(seen.start));
            let base = old.or_else(|| self.ledger.logs[log].committed.mark(seen.start)).unwrap_or(0);
            self.ledger.replica_mut(index, log).shadow = Shadow::empty_from(seen.start, base);
            self.changed(index, log, &seen)?;
        }
        for (log, old) in before.iter().enumerate().filter_map(|(log, old)| Some((log, old.as_ref()?))) {
            self.compare(index, log, old, fresh)?;
        }
        Ok(())
    }

    /// Compares a log after a restart with the log before.
    fn compare(&mut self, index: usize, log: LogIndex, old: &Replica, fresh: bool) -> Check {
        let is_dropped = log != METADATA && self.ledger.logs[log].state.is_none();
        let empty = Shadow::default();
        let new = self.ledger.replica(index, log).map_or(&empty, |replica| &replica.shadow);
        let flushed = old.flushed.min(old.shadow.end());
        // A log counts what a snapshot covers as flushed. If the snapshot was still queued, a crash may undo both.
        let is_unsaved = self.is_imperfect() && flushed <= old.shadow.start();
        if !fresh && !is_dropped && !is_unsaved && !new.agrees(&old.shadow, flushed) {
            let (node, name) = (self.ledger.ids[index], self.ledger.name(log));
            let (end, difference) = (new.end(), new.difference(&old.shadow, flushed));
            let found = format!("{node} starts with {name} that ends at {end}: {difference}");
            return Invariant::Disk.fails(found, format!("every record below {flushed}, which was flushed"));
        }
        let lost = !new.agrees(&old.shadow, old.shadow.end());
        self.counts.lossy_restarts += u64::from(lost);
        if log == METADATA {
            return Ok(());
        }
        if lost {
            self.ledger.crashed(index, log, Loss::Records);
        } else if let Some(one) = self.ledger.logs[log].crashed.iter_mut().find(|one| one.node == index)
            && one.loss == Loss::Perhaps
        {
            one.loss = Loss::Nothing;
        }
        Ok(())
    }
}
