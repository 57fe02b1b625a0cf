//! Log recovery at startup.
//!
//! The log after the latest snapshot is part of the server's state and must be intact. The log before it is
//! only needed by lagging learners (`zab/sync/17`). It is scanned as far back as it would be sent to them,
//! and damage there does not prevent startup.
//!
//! A log may lack the transactions in a snapshot received from a leader, and continue in a later epoch with
//! no visible gap. The snapshots on disk reveal this: each is named after its last transaction, and the
//! oldest are removed first. So the log is not trusted before the oldest snapshot, or across an epoch change
//! that skips over a snapshot.

use highwater_core::Zxid;
use highwater_core::zab::{Gap, History, Run};
use highwater_log::LogError;
use highwater_log::disk::{Disk, File};

use super::log::Part;
use super::mark::{self, Extent};
use super::scan::{Found, Scan};
use super::{DIRECTORY, LOG, SNAPSHOT, TRUNCATED, damaged, io, list, path};

/// The advice to the operator when a disk has lost data.
const ADVICE: &str = "The disk has lost data. Start this server with an empty directory, so that it copies \
    everything from the others; if there are none, restore the directory from a backup.";

/// The result of opening a log.
#[derive(Debug)]
pub(crate) struct Opened {
    /// The log's history after the snapshot, and before it as far as it is usable.
    pub(crate) history: History,
    /// Messages for the operator.
    pub(crate) reports: Vec<String>,
}

/// The state of the scan.
struct Reader<'a, D> {
    disk: &'a D,
    /// The snapshot that the server starts from.
    base: Zxid,
    /// All snapshots, oldest first.
    snapshots: Vec<Zxid>,
    /// The flushed extent, which no crash can have damaged.
    flushed: Option<Extent>,
    /// The gapless history that ends at the scan position.
    history: Option<History>,
    reports: Vec<String>,
}

/// Scans the log of a server that starts from the snapshot at `base`. Covers every file that may hold later
/// transactions, and about `reach` bytes before those, not counting `padding` zeros at the end of each file.
pub(super) fn look_through<D: Disk>(
    disk: &D,
    files: &mut Vec<Part>,
    base: Zxid,
    reach: u64,
    padding: u64,
) -> Result<Opened, LogError> {
    // A file that starts before the snapshot may extend past it.
    let needed = files.partition_point(|part| part.first <= base).saturating_sub(1);
    let (mut earliest, mut left) = (needed, reach);
    while let Some(before) = earliest.checked_sub(1) {
        let name = path(LOG, files[before].first);
        let size = disk.open(&name).and_then(|file| file.size()).map_err(io(&name, "get its size"))?;
        let Some(rest) = left.checked_sub(size.saturating_sub(padding)) else { break };
        (earliest, left) = (before, rest);
    }
    let (snapshots, flushed) = (list(disk, SNAPSHOT)?, mark::load(disk)?);
    check_last_file(flushed, files.last().map(|part| part.first))?;
    let mut reader = Reader { disk, base, snapshots, flushed, history: None, reports: Vec::new() };
    for part in &mut files[earliest..needed] {
        if let Err(error) = reader.read(part, false) {
            let name = path(LOG, part.first);
            reader.reports.push(format!("skipped {name}, which only lagging learners could need: {error}"));
            reader.history = None;
        }
    }
    for at in needed..files.len() {
        let is_last = at + 1 == files.len();
        if !reader.read(&mut files[at], is_last)? {
            files.pop();
        }
    }
    let history = reader.history.filter(|history| history.last() >= base);
    Ok(Opened { history: history.unwrap_or_else(|| History::empty_from(base)), reports: reader.reports })
}

/// Checks that the log file that was last flushed, or a later one, is still there.
pub(super) fn check_last_file(flushed: Option<Extent>, last: Option<Zxid>) -> Result<(), LogError> {
    let Some(missing) = flushed.filter(|flushed| last < Some(flushed.first)) else { return Ok(()) };
    let expected = format!("a file of which {} bytes were flushed", missing.end);
    let advice = format!(
        "Check dataLogDir. If it is right: {ADVICE} If you removed the log on purpose, also remove version-2/flushed."
    );
    Err(damaged(&path(LOG, missing.first), None, "no such file", expected, advice))
}

impl<D: Disk> Reader<'_, D> {
    /// Deals with valid transactions that follow damage at `from` in the last file. A crash leaves such a file
    /// if the disk wrote unflushed sectors out of order, and they are then copied aside before they are cut.
    /// Without the mark, nothing shows that they were never flushed.
    fn set_aside(&mut self, first: Zxid, file: &D::File, from: u64, found: &str) -> Result<(), LogError> {
        let name = path(LOG, first);
        if !mark::exists(self.disk)? {
            return Err(damaged(&name, from, found, "a valid transaction, since valid ones follow", ADVICE));
        }
        let aside = format!("{}.{from}", path(TRUNCATED, first));
        let copy = self.disk.create(&aside).map_err(io(&aside, "make it"))?;
        let (mut piece, mut copied) = (vec![0; 256 << 10], 0);
        while let read @ 1.. = file.read_at(from + copied, &mut piece).map_err(io(&name, "read it"))? {
            copy.write_at(copied, &piece[..read]).map_err(io(&aside, "write it"))?;
            copied += read as u64;
        }
        copy.sync().map_err(io(&aside, "flush it"))?;
        self.disk.sync_directory(DIRECTORY).map_err(io(DIRECTORY, "flush it"))?;
        self.reports.push(format!("copied {name} from byte {from} to {aside}, which you may remove"));
        Ok(())
    }

    /// Scans a file and returns whether it still exists. For the last file, truncates a torn tail and makes
    /// the rest durable.
    fn read(&mut self, part: &mut Part, is_last: bool) -> Result<bool, LogError> {
        let name = path(LOG, part.first);
        let file = self.disk.open(&name).map_err(io(&name, "open it"))?;
        let flushed = self.flushed.filter(|flushed| flushed.first == part.first);
        let flushed = flushed.map_or(0, |flushed| flushed.end);
        let lost = |at, found: String| {
            let expected = format!("a valid transaction, since the file was flushed up to byte {flushed}");
            damaged(&name, at, found, expected, ADVICE)
        };
        let Some(mut scan) = Scan::open(&name, &file, 0)? else {
            if flushed > 0 {
                return Err(lost(0, "no header".to_owned()));
            }
            if is_last {
                if let Some(mut scan) = Scan::open(&name, &file, 1)? {
                    // The search begins after the position, and the first entry follows the header.
                    scan.position -= 1;
                    if scan.sound_behind()? {
                        self.set_aside(part.first, &file, 0, "no header")?;
                    }
                }
                self.disk.remove(&name).map_err(io(&name, "remove it"))?;
                let found = "found no header, probably from a crash while it was being created";
                self.reports.push(format!("removed {name}: {found}"));
            }
            return Ok(!is_last);
        };
        let unsound = loop {
            let position = scan.position;
            match scan.next()? {
                Found::Transaction(zxid, _) => {
                    part.note(zxid, position);
                    self.take(zxid).map_err(|Gap { last, .. }| {
                        let advice = "If a log file is missing, restore it; otherwise start this server with \
                            an empty directory, so that it copies everything from the others.";
                        damaged(
                            &name,
                            position,
                            format!("transaction {zxid}"),
                            format!("what follows {last}"),
                            advice,
                        )
                    })?;
                }
                Found::End => break None,
                Found::Unsound(found) => break Some(found),
            }
        };
        let (end, size) = (scan.position, file.size().map_err(io(&name, "get its size"))?);
        part.end = end;
        // ZooKeeper may have truncated an earlier file and continued in the next.
        if end < flushed && (is_last || unsound.is_some()) {
            return Err(lost(end, unsound.unwrap_or_else(|| "the end of the log".to_owned())));
        }
        let goes_on = (is_last || unsound.is_some()) && scan.sound_behind()?;
        if !is_last {
            return match unsound {
                Some(found) if goes_on => {
                    let expected = "a valid transaction, since valid ones follow";
                    Err(damaged(&name, end, found, expected, ADVICE))
                }
                _ => Ok(true),
            };
        }
        if goes_on {
            self.set_aside(part.first, &file, end, unsound.as_deref().unwrap_or("zeros"))?;
        }
        if let Some(found) = unsound {
            let behind = if goes_on { "; what follows was never flushed either" } else { "" };
            let bytes = size - end;
            self.reports
                .push(format!("truncated {bytes} bytes of {name} from byte {end}: found {found}{behind}"));
        }
        if end < size {
            file.truncate(end).map_err(io(&name, "cut it"))?;
        }
        // Data written by a crashed process may still be only in memory.
        file.sync().map_err(io(&name, "flush it"))?;
        self.disk.sync_directory(DIRECTORY).map_err(io(DIRECTORY, "flush it"))?;
        Ok(true)
    }

    /// Adds a transaction to the history. After the snapshot, it must follow the previous one without a gap.
    fn take(&mut self, zxid: Zxid) -> Result<(), Gap> {
        let begin = match &self.history {
            // The snapshot covers the gap.
            history if zxid > self.base => {
                let reaches = history.as_ref().is_some_and(|history| history.last() >= self.base);
                (!reaches).then_some(self.base)
            }
            _ if self.snapshots.first().is_some_and(|oldest| zxid <= *oldest) => return Ok(()),
            Some(history) if self.goes_on(history.last(), zxid) => None,
            _ => Some(Zxid { counter: zxid.counter.saturating_sub(1), ..zxid }),
        };
        if let Some(begin) = begin {
            self.history = Some(History::empty_from(begin));
        }
        self.history.as_mut().map_or(Ok(()), |history| history.append(Run::one(zxid)))
    }

    /// Whether there is no gap between two adjacent transactions in the log.
    fn goes_on(&self, last: Zxid, next: Zxid) -> bool {
        if next.epoch == last.epoch {
            return last.counter.checked_add(1) == Some(next.counter);
        }
        let later = self.snapshots.partition_point(|snapshot| *snapshot <= last);
        let is_passed_over = self.snapshots.get(later).is_some_and(|snapshot| *snapshot < next);
        next.epoch > last.epoch && next.counter == 1 && !is_passed_over
    }
}
