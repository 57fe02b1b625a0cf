//! The host of a KRaft core.

use highwater_core::batch::Voter;
use highwater_core::quorum::{
    Config, Effect, ElectionState, Input, Membership, OpenError, Quorum, Request, Response, Rules, SnapshotId,
};
use highwater_core::{Epoch, Extent, Instant, LogView, NO_EPOCH, NodeId, Offset, Rng};

use super::{Host, index, read_extents};
use crate::{Log, log_view};

/// A record of a quorum's log.
pub trait QuorumRecord: Clone {
    /// The epoch of the leader that appended it.
    fn epoch(&self) -> Epoch;

    /// A record that the core wrote: a VotersRecord if there are `voters`, otherwise LeaderChange.
    fn control(epoch: Epoch, leader: NodeId, voters: Option<&[Voter]>) -> Self;

    /// The voters, if it is a VotersRecord.
    fn voters(&self) -> Option<&[Voter]> {
        None
    }
}

/// A [`Quorum`] and its disk.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct QuorumHost<R> {
    /// The core, while the process runs.
    pub core: Option<Quorum>,
    /// The saved epoch and vote.
    pub election: ElectionState,
    /// All records from offset 0, including those before `start`.
    pub log: Log<R>,
    /// The log start offset.
    pub start: Offset,
    /// The latest snapshot, which holds the records that it covers.
    pub snapshot: Option<(SnapshotId, Vec<R>)>,
    /// The voters that the disk was formatted with, if they can change.
    pub initial_voters: Option<Vec<Voter>>,
    /// The end offset of the pending flush.
    pub flushing: Option<Offset>,
    /// The part of a snapshot fetched so far.
    fetched: Vec<R>,
}

impl<R: QuorumRecord> QuorumHost<R> {
    /// A stopped process with a blank disk.
    pub fn formatted(initial_voters: Option<Vec<Voter>>) -> Self {
        Self {
            core: None,
            election: ElectionState::default(),
            log: Log::default(),
            start: 0,
            snapshot: None,
            initial_voters,
            flushing: None,
            fetched: Vec::new(),
        }
    }

    /// Starts the core from the disk. It asks `contacts`, as well as the voters, who leads.
    ///
    /// # Errors
    /// If the core rejects what is on the disk.
    pub fn open(
        &mut self,
        config: Config,
        contacts: Vec<NodeId>,
        rules: Rules,
        rng: Rng,
        now: Instant,
    ) -> Result<&Quorum, OpenError> {
        let in_snapshot = self.voters_below(self.start).map(|voters| (self.start - 1, voters));
        let sets = in_snapshot.into_iter().chain(self.voter_sets().filter(|(at, _)| *at >= self.start));
        let mut membership = Membership::default();
        membership.history = sets.map(|(at, voters)| (at, voters.to_vec())).collect();
        membership.contacts = contacts;
        let snapshot = self.snapshot.as_ref().map(|(id, _)| *id);
        let core =
            Quorum::open_with(config, membership, rules, self.election, self.view(), snapshot, rng, now)?;
        Ok(self.core.insert(core))
    }

    /// Stops the process. The first `kept` records survive; the others are returned.
    pub fn crash(&mut self, kept: usize) -> Vec<R> {
        (self.core, self.flushing) = (None, None);
        self.fetched.clear();
        self.log.crash_keeping(kept)
    }

    /// The log end offset.
    pub fn end(&self) -> Offset {
        self.log.records.len() as Offset
    }

    /// The log as a core sees it at its start.
    pub fn view(&self) -> LogView {
        let (deleted, kept) = self.log.records.split_at(index(self.start));
        log_view(self.start, deleted.last().map_or(NO_EPOCH, R::epoch), kept.iter().map(R::epoch))
    }

    /// Every voter set on the disk, with its offset. The initial one is at -1.
    pub fn voter_sets(&self) -> impl Iterator<Item = (Offset, &[Voter])> {
        let logged = (0..).zip(&self.log.records).filter_map(|(at, record)| Some((at, record.voters()?)));
        self.initial_voters.iter().map(|voters| (-1, &voters[..])).chain(logged)
    }

    /// The last voter set below `end`.
    pub fn voters_below(&self, end: Offset) -> Option<&[Voter]> {
        self.voter_sets().take_while(|(at, _)| *at < end).last().map(|(_, voters)| voters)
    }

    /// Appends a client's record, which `record` makes for the leader's epoch. Returns its offset, or `None` if this node does not lead.
    pub fn append(&mut self, now: Instant, record: impl FnOnce(Epoch) -> R) -> Option<Offset> {
        let core = self.core.as_mut()?;
        let epoch = core.epoch();
        let extent = core.append(now, epoch, 1).ok()?;
        assert_eq!(extent, Extent { epoch, base: self.end(), end: self.end() + 1 });
        self.log.records.push(record(epoch));
        Some(extent.base)
    }

    /// Appends a batch of records that the core wrote. Its last record may be a voter set.
    pub fn append_control(&mut self, extent: Extent, leader: NodeId) {
        assert_eq!(extent.base, self.end(), "{leader} appends at the end of its log");
        let recorded = self.core.as_ref().and_then(Quorum::recorded_voters);
        for offset in extent.base..extent.end {
            let voters = recorded.filter(|(at, _)| *at == offset).map(|(_, voters)| voters);
            self.log.records.push(R::control(extent.epoch, leader, voters));
        }
    }

    /// Takes a snapshot of the records below `end`, and reports it to the core.
    pub fn take_snapshot(&mut self, now: Instant, end: Offset) {
        let records = self.log.records[..index(end)].to_vec();
        let snapshot = SnapshotId { end, epoch: records.last().expect("a snapshot of some records").epoch() };
        self.save_snapshot(now, snapshot, records);
    }

    /// Deletes the log before `start`, as far as the core allows.
    pub fn forget_before(&mut self, start: Offset) {
        if let Some(core) = &mut self.core {
            self.start = core.forget_before(start);
            self.log.flushed = index(core.log().flushed());
        }
    }

    /// Makes a pending flush cover the whole log, as a real one does with what was written before it began.
    pub fn widen_flush(&mut self) {
        self.flushing = self.flushing.and(Some(self.end()));
    }

    /// Reads the records that a response carries, and shortens it to `batch` records of the log or `part` records of a snapshot.
    pub fn read(&self, response: &mut Response, batch: usize, part: usize) -> Vec<R> {
        match response {
            Response::Fetch(fetched) => {
                read_extents(&self.log.records, 0, R::epoch, &mut fetched.records, batch)
            }
            Response::FetchSnapshot(fetched) if fetched.error.is_none() => {
                let (_, whole) = self.snapshot.as_ref().expect("the snapshot that is served");
                let records: Vec<R> =
                    whole.iter().skip(fetched.position as usize).take(part).cloned().collect();
                (fetched.size, fetched.length) = (whole.len() as u64, records.len() as u64);
                records
            }
            _ => Vec::new(),
        }
    }

    fn save_snapshot(&mut self, now: Instant, snapshot: SnapshotId, records: Vec<R>) {
        self.snapshot = Some((snapshot, records));
        self.running().handle(now, Input::Snapshot(snapshot));
    }

    fn running(&mut self) -> &mut Quorum {
        self.core.as_mut().expect("a running process")
    }
}

impl<R: QuorumRecord> Host for QuorumHost<R> {
    type Core = Quorum;
    type Record = R;
    type Effect = Effect;

    fn core(&self) -> Option<&Quorum> {
        self.core.as_ref()
    }

    fn core_mut(&mut self) -> Option<&mut Quorum> {
        self.core.as_mut()
    }

    fn deadline(&self) -> Option<Instant> {
        self.core.as_ref()?.deadline()
    }

    fn elapse(&mut self, now: Instant) {
        self.running().elapse(now);
    }

    fn poll(&mut self, now: Instant, arrived: &[R]) -> Option<Effect> {
        let effect = self.core.as_mut()?.poll()?;
        match effect {
            Effect::SaveElection(election) => self.election = election,
            Effect::Truncate { end } => {
                self.log.truncate(index(end));
                self.flushing = self.flushing.map(|through| through.min(end));
            }
            Effect::AppendLeaderChange { extent, leader, .. } => self.append_control(extent, leader),
            Effect::AppendFetched { end } => {
                for (offset, record) in (self.end()..).zip(arrived) {
                    self.log.records.push(record.clone());
                    if let Some(voters) = record.voters() {
                        self.running().voters_fetched(now, offset, voters.to_vec()).expect("a voter set");
                    }
                }
                assert_eq!(end, self.end(), "all records of the response are appended");
            }
            Effect::Flush { through } => self.flushing = self.flushing.max(Some(through.min(self.end()))),
            Effect::WriteSnapshot { snapshot, position, complete } => {
                assert_eq!(position, self.fetched.len() as u64, "a snapshot's parts are written in order");
                self.fetched.extend_from_slice(arrived);
                if complete {
                    let records = std::mem::take(&mut self.fetched);
                    self.save_snapshot(now, snapshot, records);
                }
            }
            Effect::RestartFromSnapshot(snapshot) => {
                let (known, records) = self.snapshot.clone().expect("a complete snapshot");
                assert_eq!(known, snapshot, "a node restarts from its latest snapshot");
                (self.start, self.log, self.flushing) = (snapshot.end, Log::flushed(records), None);
                self.fetched.clear();
                let voters = self.voters_below(snapshot.end).map(<[Voter]>::to_vec);
                self.running().voters_restored(now, voters).expect("a voter set");
            }
            Effect::Send { request: Request::FetchSnapshot(ref part), .. } if part.position == 0 => {
                self.fetched.clear();
            }
            Effect::Committed { .. }
            | Effect::Send { .. }
            | Effect::Reply { .. }
            | Effect::Lead { .. }
            | Effect::Unlead { .. } => {}
        }
        Some(effect)
    }

    fn flush(&mut self, now: Instant) -> bool {
        let Some(through) = self.flushing.take() else { return false };
        self.log.flushed = self.log.flushed.max(index(through));
        self.running().handle(now, Input::Flushed { through });
        true
    }
}
