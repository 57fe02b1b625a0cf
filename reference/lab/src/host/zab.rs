//! The host of a Zab core.

use highwater_core::zab::{
    Config, Effect, Epochs, History, Input, OpenError, Packet, Rules, Run, Saved, Zab,
};
use highwater_core::{Instant, Zxid};

use super::Host;
use crate::Log;

/// A transaction.
pub trait ZabRecord: Clone {
    /// Its id.
    fn zxid(&self) -> Zxid;
}

impl ZabRecord for Zxid {
    fn zxid(&self) -> Zxid {
        *self
    }
}

/// A [`Zab`] and its disk.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ZabHost<R> {
    /// The core, while the process runs.
    pub core: Option<Zab>,
    /// The saved epochs.
    pub epochs: Epochs,
    /// All transactions, including those that only the snapshot has.
    pub log: Log<R>,
    /// The last transaction in the snapshot.
    pub snapshot: Zxid,
    /// The last transaction and the turn of the pending flush.
    pub flushing: Option<(Zxid, u32)>,
}

impl<R> Default for ZabHost<R> {
    /// A stopped process with a blank disk.
    fn default() -> Self {
        Self {
            core: None,
            epochs: Epochs::default(),
            log: Log::default(),
            snapshot: Zxid::ZERO,
            flushing: None,
        }
    }
}

impl<R: ZabRecord> ZabHost<R> {
    /// Starts the core from the disk.
    ///
    /// # Errors
    /// If the core rejects what is on the disk.
    pub fn open(&mut self, config: Config, rules: Rules, now: Instant) -> Result<&Zab, OpenError> {
        let mut history = History::empty_from(self.snapshot);
        for txn in &self.log.records[self.count_through(self.snapshot)..] {
            if history.append(Run::one(txn.zxid())).is_err() {
                // Only a flaw leaves a gap. A starting server loses everything after it.
                break;
            }
        }
        history.flush_to(history.last());
        let saved = Saved { epochs: self.epochs, history, committed: self.snapshot };
        Ok(self.core.insert(Zab::open(config, rules, saved, now)?))
    }

    /// Stops the process. The first `kept` transactions survive; the others are returned.
    pub fn crash(&mut self, kept: usize) -> Vec<R> {
        (self.core, self.flushing) = (None, None);
        self.log.crash_keeping(kept)
    }

    /// The number of transactions up to and including `zxid`.
    pub fn count_through(&self, zxid: Zxid) -> usize {
        self.log.records.iter().take_while(|txn| txn.zxid() <= zxid).count()
    }

    /// Appends `count` transactions, which `record` makes from their ids. Returns them, or `None` if this server does not lead.
    pub fn append(&mut self, now: Instant, count: u32, record: impl FnMut(Zxid) -> R) -> Option<&[R]> {
        let run = self.core.as_mut()?.append(now, count).ok()?;
        let first = self.log.records.len();
        self.log.records.extend(run.zxids().map(record));
        Some(&self.log.records[first..])
    }

    /// Reads the transactions that a packet carries. A snapshot holds the first `applied` of them, whatever the packet says.
    pub fn read(&self, packet: &Packet, applied: usize) -> Vec<R> {
        match *packet {
            Packet::Proposals(run) | Packet::Informs(run) => within(&self.log.records, run),
            Packet::Snapshot { .. } => self.log.records[..applied].to_vec(),
            _ => Vec::new(),
        }
    }

    fn running(&mut self) -> &mut Zab {
        self.core.as_mut().expect("a running process")
    }
}

fn within<R: ZabRecord>(txns: &[R], run: Run) -> Vec<R> {
    txns.iter().filter(|txn| (run.begin()..=run.end()).contains(&txn.zxid())).cloned().collect()
}

impl<R: ZabRecord> Host for ZabHost<R> {
    type Core = Zab;
    type Record = R;
    type Effect = Effect;

    fn core(&self) -> Option<&Zab> {
        self.core.as_ref()
    }

    fn core_mut(&mut self) -> Option<&mut Zab> {
        self.core.as_mut()
    }

    fn deadline(&self) -> Option<Instant> {
        self.core.as_ref()?.deadline()
    }

    fn elapse(&mut self, now: Instant) {
        self.running().elapse(now);
    }

    fn poll(&mut self, _now: Instant, arrived: &[R]) -> Option<Effect> {
        let effect = self.core.as_mut()?.poll()?;
        match effect {
            Effect::SaveAccepted { epoch } => self.epochs.accepted = epoch,
            Effect::SaveCurrent { epoch } => self.epochs.current = epoch,
            Effect::Append(run) => {
                let txns = within(arrived, run);
                assert_eq!(txns.len() as u64, run.count(), "only transactions of the packet are appended");
                self.log.records.extend(txns);
            }
            Effect::Truncate { through } => {
                self.log.truncate(self.count_through(through));
                self.flushing = None;
            }
            Effect::Restore { through } => {
                (self.log, self.snapshot, self.flushing) = (Log::flushed(arrived.to_vec()), through, None);
            }
            Effect::Flush { through, turn } => self.flushing = Some((through, turn)),
            Effect::Committed { .. }
            | Effect::Notify { .. }
            | Effect::Connect { .. }
            | Effect::Send { .. }
            | Effect::Close { .. }
            | Effect::Lead { .. }
            | Effect::Unlead { .. }
            | Effect::Follow { .. }
            | Effect::Unfollow { .. }
            | Effect::Synced { .. } => {}
        }
        Some(effect)
    }

    fn flush(&mut self, now: Instant) -> bool {
        let Some((through, turn)) = self.flushing.take() else { return false };
        self.log.flushed = self.log.flushed.max(self.count_through(through));
        self.running().handle(now, Input::Flushed { through, turn });
        true
    }
}
