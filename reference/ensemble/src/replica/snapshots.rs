//! Taking snapshots in slices while transactions continue, sending them to learners, and receiving them from
//! a leader.

use highwater_core::coordination::{Database, Loader, Snapshot};
use highwater_core::zab::{Input as ZabInput, Link, Packet};
use highwater_core::{Instant, Zxid};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::flushes::{Published, SnapshotPurpose, SnapshotWork};
use super::{Replica, SLICE_PAUSE};
use crate::files::snapshot::{Finished, Writer};

/// The string that follows a snapshot on a link.
const SIGNATURE: &[u8; 14] = b"\0\0\0\x0aBenWasHere";

/// Up to this size a snapshot is cheap, and `snapCount` alone decides when the next is due.
const SMALL_SNAPSHOT: u64 = 16 << 20;

/// A snapshot that is being taken.
#[derive(Debug)]
pub(super) struct SnapshotInProgress<D: Disk> {
    snapshot: Snapshot,
    writer: Writer<D>,
    next_at: Instant,
}

impl<D: Disk> SnapshotInProgress<D> {
    /// When the next slice is due.
    pub(super) fn deadline(&self) -> Instant {
        self.next_at
    }
}

/// A snapshot that is being sent.
#[derive(Debug)]
pub(super) struct Sending(pub(super) Snapshot);

impl Sending {
    /// Appends the next slice. Returns whether more remain.
    pub(super) fn write(&mut self, database: &mut Database, size: usize, out: &mut Vec<u8>) -> bool {
        let has_more = database.write_snapshot(&mut self.0, size, out);
        if !has_more {
            out.extend_from_slice(SIGNATURE);
        }
        has_more
    }
}

/// A snapshot being received from the leader. It is built on disk and in memory alongside the current
/// snapshot and tree.
#[derive(Debug)]
pub(super) struct Receiving<D: Disk> {
    through: Zxid,
    loader: Loader,
    /// `None` once the snapshot is complete and being flushed.
    writer: Option<Writer<D>>,
    has_nodes: bool,
}

/// A received snapshot, waiting for the core to accept it.
#[derive(Debug)]
pub(super) struct Restoring<D: Disk> {
    disk: D,
    file: Finished,
    database: Database,
}

impl<D: Disk> Receiving<D> {
    /// Consumes what it can. Returns the number of bytes used and whether the snapshot is complete, or else
    /// why it is invalid.
    pub(super) fn read(&mut self, bytes: &[u8]) -> Result<Result<(usize, bool), String>, LogError> {
        let Some(writer) = &mut self.writer else { return Ok(Ok((0, false))) };
        let mut used = 0;
        if !self.has_nodes {
            let progress = match self.loader.read(bytes) {
                Ok(progress) => progress,
                Err(error) => return Ok(Err(error.to_string())),
            };
            used = progress.used;
            self.has_nodes = progress.is_complete;
            writer.write(&bytes[..used])?;
        }
        let Some(signature) = bytes[used..].first_chunk::<14>().filter(|_| self.has_nodes) else {
            return Ok(Ok((used, false)));
        };
        if signature != SIGNATURE {
            return Ok(Err("a snapshot without its signature".to_owned()));
        }
        Ok(Ok((used + SIGNATURE.len(), true)))
    }

    pub(super) fn discard(self) -> Result<(), LogError> {
        self.writer.map_or(Ok(()), Writer::discard)
    }
}

impl<D: Disk> Replica<D> {
    // ---- local snapshots ----

    /// Starts a snapshot if enough has changed since the last one.
    pub(super) fn begin_snapshot_if_due(&mut self) -> Result<(), LogError> {
        // Otherwise each transaction would cost time and disk in proportion to the tree (`coordination/snapshot/3`).
        let is_worth_it = self.log.grown() >= self.snapshot_bytes.saturating_sub(SMALL_SNAPSHOT) / 2;
        let is_due = self.since_snapshot >= self.snapshot_after && is_worth_it
            || self.log.grown() >= self.config.snapshot_log_bytes;
        if !is_due || self.taking.is_some() || self.flushes.has_snapshot() || self.since_snapshot == 0 {
            return Ok(());
        }
        // Start a new log file, so that the earlier ones can be deleted.
        if self.flushes.is_waiting_allowed {
            self.log.roll()?;
        } else {
            self.log.begin_roll()?;
        }
        self.since_snapshot = 0;
        let snapshot = self.database.begin_snapshot();
        let writer = Writer::create(&self.disk, snapshot.zxid())?;
        self.taking = Some(SnapshotInProgress { snapshot, writer, next_at: self.now });
        Ok(())
    }

    /// Writes the next slice, if it is due.
    pub(super) fn continue_snapshot(&mut self) -> Result<(), LogError> {
        let Some(taking) = self.taking.as_mut().filter(|taking| taking.next_at <= self.now) else {
            return Ok(());
        };
        taking.next_at = self.now + SLICE_PAUSE;
        self.scratch.clear();
        let has_more =
            self.database.write_snapshot(&mut taking.snapshot, self.config.snapshot_slice, &mut self.scratch);
        taking.writer.write(&self.scratch)?;
        if !has_more && let Some(SnapshotInProgress { snapshot, writer, .. }) = self.taking.take() {
            self.database.finish_snapshot(snapshot);
            // The snapshot may include transactions applied after it began, and the log must have those too.
            let through = self.database.last_zxid();
            self.ask_for_snapshot_flush(SnapshotWork { writer, wanted: SnapshotPurpose::Itself { through } });
        }
        Ok(())
    }

    /// Drops the log that only the snapshots just removed had needed.
    pub(super) fn snapshot_is_published(&mut self, published: Published) -> Result<(), LogError> {
        self.snapshot_bytes = published.bytes;
        let Some(oldest) = published.oldest else { return Ok(()) };
        let base = self.zab.forget_through(oldest);
        self.log.forget_through(base.min(oldest))
    }

    // ---- from the leader ----

    pub(super) fn begin_receiving(&mut self, link: Link, through: Zxid) -> Result<(), LogError> {
        let writer = Some(Writer::receive(&self.disk, through, link.0)?);
        if let Some(link) = self.links.get_mut(&link) {
            let loader = Loader::new(self.settings);
            link.receiving = Some(Receiving { through, loader, writer, has_nodes: false });
        }
        Ok(())
    }

    /// Flushes a fully received snapshot. The core is told once it is durable.
    pub(super) fn received(&mut self, link: Link) -> Result<(), LogError> {
        let receiving = self.links.get_mut(&link).and_then(|link| link.receiving.as_mut());
        if let Some(writer) = receiving.and_then(|receiving| receiving.writer.take()) {
            self.ask_for_snapshot_flush(SnapshotWork { writer, wanted: SnapshotPurpose::Link(link) });
        }
        Ok(())
    }

    /// Passes a received snapshot to the core once it is durable.
    pub(super) fn receive_snapshot(&mut self, file: Finished, link: Link) -> Result<(), LogError> {
        let receiving = self.links.get_mut(&link).and_then(|link| link.receiving.take());
        let Some(Receiving { through, loader, .. }) = receiving else { return file.discard(&self.disk) };
        let Some(database) = loader.finish(through) else { return file.discard(&self.disk) };
        self.restoring = Some(Restoring { disk: self.disk.clone(), file, database });
        self.zab.handle(self.now, ZabInput::Packet { link, packet: Packet::Snapshot { through } });
        self.carry_out_all()?;
        // The core may not have accepted it.
        if let Some(restoring) = self.restoring.take() {
            restoring.file.discard(&restoring.disk)?;
        }
        self.go_on_reading(link)
    }

    /// Replaces all state with the received snapshot, at the core's request.
    pub(super) fn restore(&mut self, through: Zxid) -> Result<(), LogError> {
        let Some(Restoring { disk, file, database }) = self.restoring.take() else { return Ok(()) };
        if let Some(taking) = self.taking.take() {
            taking.writer.discard()?;
        }
        self.snapshot_bytes = file.publish(&disk)?;
        self.log.restart(through)?;
        self.database = database;
        if self.keeps_digests {
            self.database.keep_digests();
        }
        self.logged.clear();
        self.unread = through;
        self.since_snapshot = 0;
        self.set_members();
        Ok(())
    }

    /// Writes this server's own copy of the membership config into the tree.
    pub(super) fn set_members(&mut self) {
        let time_ms = self.time_ms();
        self.database.set_members(&self.config.members, self.members_version, time_ms);
    }
}
