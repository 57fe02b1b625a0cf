//! A node's metadata: the quorum's log, which carries out the core's effects, and the image of its committed
//! records.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_core::batch;
use highwater_core::controller::{Image, KeptKind, KeptRecords, MetadataRecord};
use highwater_core::quorum::{self, SnapshotId};
use highwater_core::{Epoch, NO_EPOCH, NodeId, Offset};
use highwater_log::disk::Disk;
use highwater_quorum::log::{OwnerAction, QuorumLog};

use crate::message::{LogId, PeerRequest, PeerResponse};
use crate::node::Node;
use crate::ports::{Fatal, RequestContext};
use crate::store::Loaded;
use crate::unclean::election_warning;

/// How many bytes of the log are applied at a time.
pub(crate) const APPLY_BYTES: usize = 1 << 20;

/// This node's replica of the metadata quorum, and the image built from its log.
///
/// - `applied <= committed <= ` the end of the log, except while a snapshot is being loaded.
/// - `image` and `kept` are the result of applying the records below `applied`.
#[derive(Debug)]
pub(crate) struct Metadata<D: Disk> {
    pub(crate) quorum: QuorumLog<D>,
    pub(crate) image: Image,
    pub(crate) kept: KeptRecords,
    /// The offset since which `kept` has not changed.
    pub(crate) kept_version: Offset,
    /// The kinds of kept records that the operator was warned of.
    pub(crate) reported: BTreeSet<KeptKind>,
    pub(crate) applied: Offset,
    /// The epoch of the last record below `applied`.
    pub(crate) applied_epoch: Epoch,
    /// Its timestamp, in milliseconds since 1970.
    pub(crate) applied_timestamp: i64,
    /// In ZooKeeper mode, the controller that was last heard from.
    pub(crate) elected: Option<NodeId>,
    /// Whether `image` has every topic. In ZooKeeper mode this is false until a complete update arrives.
    pub(crate) is_complete: bool,
}

impl<D: Disk> Metadata<D> {
    pub(crate) fn new(quorum: QuorumLog<D>) -> Self {
        Self {
            quorum,
            image: Image::default(),
            kept: KeptRecords::default(),
            kept_version: 0,
            reported: BTreeSet::new(),
            applied: 0,
            applied_epoch: NO_EPOCH,
            applied_timestamp: -1,
            elected: None,
            is_complete: true,
        }
    }

    /// Replaces the applied state with a snapshot's image.
    pub(crate) fn load(&mut self, snapshot: SnapshotId, Loaded { image, kept, contained }: Loaded) {
        self.kept_version = snapshot.end;
        (self.image, self.kept) = (image, kept);
        self.applied = snapshot.end;
        self.applied_epoch = snapshot.epoch;
        self.applied_timestamp = contained;
    }
}

impl<D: Disk> Node<D> {
    /// Carries out the quorum core's effects, in order.
    pub(crate) fn drain_quorum(&mut self) -> Result<(), Fatal> {
        if self.config.zookeeper {
            return Ok(());
        }
        self.metadata.quorum.drain(self.ports.now)?;
        while let Some(left) = self.metadata.quorum.poll() {
            self.carry_out(left)?;
        }
        Ok(())
    }

    fn carry_out(&mut self, left: OwnerAction) -> Result<(), Fatal> {
        match left {
            OwnerAction::Send(to, request) => {
                let wait = match &request {
                    quorum::Request::Fetch(fetch) => Duration::from_millis(fetch.max_wait_ms.into()),
                    _ => Duration::ZERO,
                };
                let timeout = self.config.quorum_request_timeout + wait;
                let context = RequestContext::Quorum(request.clone());
                self.ports.send(to, PeerRequest::Quorum(request), context, timeout);
            }
            OwnerAction::Reply(token, response, bytes) => {
                self.ports.reply(token, PeerResponse::Quorum(response, bytes));
            }
            OwnerAction::Flush => self.ports.flush(LogId::Metadata),
            OwnerAction::Committed => {}
            OwnerAction::Lead { epoch, start } => {
                // A quorum's first leader records the voters after its LeaderChange record.
                let start = self.quorum().recorded_voters().map_or(start, |(offset, _)| offset.max(start));
                if let Some(control) = &mut self.control {
                    control.core.lead(self.ports.now, epoch, start);
                }
            }
            OwnerAction::Unlead => {
                if let Some(control) = &mut self.control {
                    control.core.unlead(self.ports.now);
                }
            }
            OwnerAction::Restarted(snapshot) => self.restarted(snapshot)?,
            OwnerAction::Report(what) => self.ports.report(what),
        }
        Ok(())
    }

    /// Restores the controller core from the image if it has fallen behind. That happens when a snapshot was
    /// loaded, or when the core rolled back more than the uncommitted records (a multi-batch decision is all
    /// or nothing).
    pub(crate) fn catch_up_controller(&mut self) {
        let applied = self.metadata.applied;
        if let Some(control) = &mut self.control
            && !control.core.is_active()
            && control.core.applied() < applied
        {
            control.core.restore(self.ports.now, self.metadata.image.clone(), applied);
        }
    }

    /// Applies newly committed records. Returns whether there were any.
    pub(crate) fn apply_committed(&mut self) -> Result<bool, Fatal> {
        if self.metadata.applied >= self.metadata.quorum.committed() {
            return Ok(false);
        }
        while self.metadata.applied < self.metadata.quorum.committed() {
            let (from, to) = (self.metadata.applied, self.metadata.quorum.committed());
            let bytes = self
                .metadata
                .quorum
                .read_to_apply(from, APPLY_BYTES)
                .map_err(|error| Fatal::new("reading the metadata log", error))?;
            self.apply(&bytes)
                .map_err(|error| Fatal::new(format!("applying the metadata log from {from} on"), error.0))?;
            if self.metadata.applied == from {
                return Err(Fatal::new(
                    "applying the metadata log",
                    format!("no record at {from}, although the log is committed up to {to}"),
                ));
            }
        }
        if let Some(control) = &mut self.control {
            control.core.committed(self.ports.now, self.metadata.quorum.committed());
        }
        crate::foreign::report(&self.metadata.kept, &mut self.metadata.reported, &mut self.ports);
        self.snapshot_if_due()?;
        Ok(true)
    }

    fn apply(&mut self, bytes: &[u8]) -> Result<(), Fatal> {
        for batch in batch::batches(bytes) {
            let batch = batch.map_err(|error| Fatal(error.to_string()))?;
            let header = batch.header();
            let records = decode(&batch, &mut self.metadata.kept)?;
            if usize::try_from(header.count) != Ok(records.len())
                || records.iter().any(|record| matches!(record, MetadataRecord::EndTransaction(_)))
            {
                self.metadata.kept_version = header.end_offset();
            }
            let is_active = self.control.as_ref().is_some_and(|control| control.core.is_active());
            for record in &records {
                if is_active
                    && let Some(warning) = election_warning(&self.config, &self.metadata.image, record)
                {
                    self.ports.report(warning);
                }
                let change = self.metadata.image.apply(record).map_err(|error| Fatal(error.to_string()))?;
                if let Some(broker) = &mut self.broker {
                    broker.note_changed_assignments(self.config.node_id, &self.metadata.image, &change);
                    broker.dirty.note(change);
                }
            }
            if let Some(control) = &mut self.control {
                let end = header.end_offset();
                let replayed = control.core.replay(self.ports.now, end, header.leader_epoch, &records);
                replayed.map_err(|error| Fatal(error.to_string()))?;
            }
            self.metadata.applied = header.end_offset();
            self.metadata.applied_epoch = header.leader_epoch;
            self.metadata.applied_timestamp = header.max_timestamp;
        }
        Ok(())
    }
}

/// Returns a batch's records for the image, and gives the others to `kept`.
pub(crate) fn decode(
    batch: &batch::RecordBatch<'_>,
    kept: &mut KeptRecords,
) -> Result<Vec<MetadataRecord>, Fatal> {
    if batch.header().is_control() {
        return Ok(Vec::new());
    }
    let records = batch.records().map_err(|error| Fatal(error.to_string()))?;
    let decoded = records.map(|record| {
        let record = record.map_err(|error| Fatal(error.to_string()))?;
        kept.take(record.value.unwrap_or_default())
            .map_err(|error| Fatal::new(format!("the record at offset {}", record.offset), error))
    });
    decoded.filter_map(Result::transpose).collect()
}
