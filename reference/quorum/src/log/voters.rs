//! VotersRecords in the log and in snapshots, and the leader's changes to the voter set (KIP-853).

use highwater_core::batch::{self, BatchHeader, ControlRecord, Voter};
use highwater_core::quorum::{ChangeError, ReplicaKey, SnapshotId, VoterChange, Voters};
use highwater_core::{Extent, Instant, Offset};
use highwater_log::disk::Disk;
use highwater_log::files::snapshot::{self, SnapshotReader};
use highwater_log::{Log, METADATA};

use super::{QuorumLog, QuorumReplica};
use crate::config::Fatal;

/// The highest supported `kraft.version`. At this version the voters are in the log.
pub const KRAFT_VERSION: i16 = 1;

/// How many bytes of the log are scanned at a time.
const READ_BYTES: usize = 1 << 20;

/// Voter sets with their offsets, oldest first.
pub(super) type History = Vec<(Offset, Vec<Voter>)>;

/// A voter that runs this implementation.
pub fn voter(key: ReplicaKey, endpoints: Vec<batch::VoterEndpoint>) -> Voter {
    Voter { key, endpoints, kraft_version_min: 0, kraft_version_max: KRAFT_VERSION }
}

/// The voter sets on a disk, for [`Membership::history`](highwater_core::quorum::Membership::history). `latest` is the latest snapshot.
///
/// # Errors
/// If the disk fails, or a control record cannot be read.
pub fn voter_history<D: Disk>(
    disk: &D,
    log: &Log<D>,
    latest: Option<SnapshotId>,
) -> Result<Vec<(Offset, Vec<Voter>)>, Fatal> {
    let base = latest.unwrap_or(snapshot::INITIAL);
    let mut history = History::from_iter(in_snapshot(disk, base)?.map(|voters| (base.end - 1, voters)));
    let (mut from, end) = (base.end.max(log.view().start()), log.view().end());
    while from < end {
        let failed = |why| Fatal::new(format!("reading the voters in {METADATA} from offset {from}"), why);
        let bytes = log.read(from, end, READ_BYTES)?;
        history.extend(in_batches(&bytes).map_err(failed)?);
        from = highwater_log::records::end(&bytes).ok_or_else(|| failed("no batch".to_owned()))?;
    }
    Ok(history)
}

/// The voters in a snapshot, if it exists and has any.
pub(super) fn in_snapshot<D: Disk>(disk: &D, id: SnapshotId) -> Result<Option<Vec<Voter>>, Fatal> {
    let Some(reader) = SnapshotReader::open(disk, METADATA, id)? else { return Ok(None) };
    let found = in_batches(&reader.read_at(0, usize::MAX)?);
    let mut found =
        found.map_err(|why| Fatal::new(format!("reading the voters in {}", snapshot::name(id)), why))?;
    Ok(found.pop().map(|(_, voters)| voters))
}

/// Extracts the VotersRecords from a run of complete batches.
pub(super) fn in_batches(mut bytes: &[u8]) -> Result<History, String> {
    let mut found = History::new();
    while !bytes.is_empty() {
        let header = BatchHeader::parse(bytes).map_err(|error| error.to_string())?;
        let (batch, rest) = bytes.split_at_checked(header.size).ok_or("a batch is cut off")?;
        if header.is_control() {
            in_control_batch(batch, &mut found)?;
        }
        bytes = rest;
    }
    Ok(found)
}

fn in_control_batch(bytes: &[u8], found: &mut History) -> Result<(), String> {
    let Some(batch) = batch::batches(bytes).next() else { return Ok(()) };
    let batch = batch.map_err(|error| error.to_string())?;
    for record in batch.records().map_err(|error| error.to_string())? {
        let record = record.map_err(|error| error.to_string())?;
        let kinds =
            [ControlRecord::KRaftVersion { version: 0 }.key(), ControlRecord::Voters(Vec::new()).key()];
        if !kinds.iter().any(|kind| record.key == Some(kind)) {
            continue;
        }
        match ControlRecord::decode(&record).map_err(|error| error.to_string())? {
            ControlRecord::KRaftVersion { version } if version > KRAFT_VERSION => {
                return Err(format!(
                    "found kraft.version {version}, expected at most {KRAFT_VERSION}: run the software that wrote it"
                ));
            }
            ControlRecord::Voters(voters) => {
                Voters::recorded(&voters).map_err(|error| format!("a VotersRecord: {error}"))?;
                found.push((record.offset, voters));
            }
            _ => {}
        }
    }
    Ok(())
}

impl<D: Disk> QuorumLog<D> {
    /// The leader's view of the log's replicas, voters first. Empty unless this node leads.
    pub fn replicas(&self, now: Instant) -> Vec<QuorumReplica> {
        self.followers.view(now, &self.core)
    }

    /// On the leader, returns itself and the voters that fetched recently, with their actual directory ids.
    pub fn running_voters(&self, now: Instant) -> Vec<ReplicaKey> {
        let voters = self.core.voters().keys().iter();
        voters.filter_map(|voter| self.followers.running_as(now, &self.core, *voter)).collect()
    }

    /// Checks whether [`QuorumLog::change_voters`] would accept this change now.
    ///
    /// # Errors
    /// If it is unsafe, or would leave the quorum waiting for a voter that is behind or down
    /// (`kraft/voters/5`).
    pub fn check_change(&self, now: Instant, change: &VoterChange) -> Result<(), ChangeError> {
        let after = self.core.voters_after(change)?;
        if self
            .core
            .must_catch_up(change)
            .is_some_and(|key| !self.followers.is_caught_up(now, &self.core, key))
        {
            return Err(ChangeError::NotCaughtUp);
        }
        match change {
            VoterChange::Remove(removed) => {
                let running = self.running_voters(now).iter().filter(|key| *key != removed).count();
                if running * 2 > after.len() { Ok(()) } else { Err(ChangeError::NoMajority) }
            }
            _ => Ok(()),
        }
    }

    /// Appends a change to the voter set and returns its extent. It takes effect at once, and is final when
    /// the extent is committed.
    ///
    /// # Errors
    /// The outer error if the disk fails. The inner error as for [`QuorumLog::check_change`].
    pub fn change_voters(
        &mut self,
        now: Instant,
        change: &VoterChange,
    ) -> Result<Result<Extent, ChangeError>, Fatal> {
        let changed = self.check_change(now, change).and_then(|()| self.core.change_voters(now, change));
        if let Ok(extent) = changed {
            self.write_control(now, extent, Vec::new())?;
            self.drain(now)?;
        }
        Ok(changed)
    }

    /// Appends a control batch that fills `extent`: these records, then the `kraft.version` and the voters if
    /// there is room.
    pub(super) fn write_control(
        &mut self,
        now: Instant,
        extent: Extent,
        mut records: Vec<ControlRecord>,
    ) -> Result<(), Fatal> {
        let room = extent.end - extent.base - records.len() as Offset;
        if room > 1 {
            records.push(ControlRecord::KRaftVersion { version: KRAFT_VERSION });
        }
        if let Some((_, voters)) = self.core.recorded_voters().filter(|_| room > 0) {
            records.push(ControlRecord::Voters(voters.to_vec()));
        }
        self.write(&batch::control_batch(
            extent.base,
            extent.epoch,
            self.settings.timestamp_ms(now),
            &records,
        ))
    }

    /// Notifies the core of the VotersRecords just appended from the leader's response.
    pub(super) fn note_fetched_voters(&mut self, now: Instant, end: Offset) -> Result<(), Fatal> {
        for (offset, voters) in std::mem::take(&mut self.incoming_voters) {
            if offset < end {
                let taken = self.core.voters_fetched(now, offset, voters);
                taken.map_err(|error| Fatal::new("a fetched VotersRecord", error))?;
            }
        }
        Ok(())
    }

    /// Notifies the core of the voters in the snapshot that replaced its log.
    pub(super) fn note_restored_voters(&mut self, now: Instant, id: SnapshotId) -> Result<(), Fatal> {
        let voters = in_snapshot(&self.disk, id)?;
        self.core.voters_restored(now, voters).map_err(|error| Fatal::new(snapshot::name(id), error))
    }
}
