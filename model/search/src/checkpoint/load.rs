//! Resuming from a checkpoint.

use std::fs::{self, File};
use std::io::{BufReader, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::super::exchange::Exchange;
use super::super::levels::Levels;
use super::super::outcome::Cut;
use super::super::peers::Share;
use super::super::stage::Stage;
use super::manifest::{self, Holds, Manifest, SavedDiscovery};
use super::save::{Saver, first_complaint};

/// Records per read.
const RECORDS: usize = 1 << 14;

/// Status codes for a process's copy of a file.
const MISSING: u64 = 0;
const WHOLE: u64 = 1;

/// Why a search could not resume from a checkpoint.
pub(crate) enum Unloaded {
    /// There is no valid checkpoint, or an existing one is in the way. The message is the same in every
    /// process.
    Refused(String),
    /// Memory ran out or a process was lost during loading. The checkpoint is intact.
    Cut(Cut),
}

impl From<String> for Unloaded {
    fn from(refusal: String) -> Self {
        Self::Refused(refusal)
    }
}

/// Loads the newest checkpoint into a sweep in all processes, and returns the properties that it had already
/// decided. Returns `None` if there is no checkpoint and none was requested.
pub(crate) fn load(
    saver: &mut Saver<'_>,
    abstracts: bool,
    sweep: &mut dyn Levels,
    exchange: &mut Exchange<'_>,
) -> Result<Option<Vec<SavedDiscovery>>, Unloaded> {
    let (checkpoints, parameters) = saver.terms();
    let directory = checkpoints.directory;
    let newest = manifest::newest(directory);
    let level = newest.as_ref().ok().and_then(|newest| newest.as_ref()).map_or(0, |(level, _)| *level);
    agree(exchange, newest.as_ref().err().cloned())?;
    let levels = exchange.ask(&[u64::from(level)]).ok_or(LOST)?;
    let newest_level = levels.iter().map(|said| said[0]).max().unwrap_or(0);
    if !checkpoints.resume {
        let there = (level > 0).then(|| {
            format!(
                "{}: already has a checkpoint after level {level}; add --resume to continue from it, or use another \
                 directory to start over",
                directory.display()
            )
        });
        return agree(exchange, there).map(|()| None);
    }
    if newest_level == 0 {
        return Err(format!(
            "{}: has no checkpoint to resume from; omit --resume to start a new search",
            directory.display()
        )
        .into());
    }
    let text = match newest {
        Ok(Some((level, path))) if u64::from(level) == newest_level => {
            let read = fs::read(&path).map_err(|error| format!("cannot be read: {error}"));
            let whole = read.and_then(|text| {
                if text.is_empty() { Err("is empty: the write was torn".to_owned()) } else { Ok(text) }
            });
            whole.map_err(|problem| format!("{}: {problem}", path.display()))
        }
        _ => Ok(Vec::new()),
    };
    agree(exchange, text.as_ref().err().cloned())?;
    let texts = exchange.ask_bytes(text.unwrap_or_default()).ok_or(LOST)?;
    let text = texts.iter().find(|text| !(***text).as_ref().is_empty()).ok_or(LOST)?;
    let name = directory.join(Manifest::name(u32::try_from(newest_level).unwrap_or(u32::MAX)));
    let manifest = Manifest::parse(&String::from_utf8_lossy((**text).as_ref()))
        .map_err(|problem| format!("{}: is damaged: {problem}", name.display()))?;
    let later = Stage::of(&manifest.parameters).filter(|(_, levels)| abstracts && *levels < manifest.level);
    let (stage, earlier_levels) = later.unwrap_or((Stage::Exact, 0));
    if let Some((what, here, there)) =
        stage.parameters(parameters, earlier_levels).difference(&manifest.parameters)
    {
        return Err(format!(
            "{}: belongs to a different search: {what} is {there} there and {here} here; use the same arguments, or another directory",
            name.display()
        )
        .into());
    }
    saver.begin_stage(stage, earlier_levels);
    saver.resume(&manifest);
    let readers = readers(directory, &manifest, exchange)?;
    let mut waiting = 0;
    for holds in [Holds::Visited, Holds::Waiting] {
        let files = manifest.files.iter().zip(&readers).filter(|(file, _)| file.holds == holds);
        let own: Vec<&manifest::File> =
            files.filter(|(_, reader)| **reader == exchange.share().index).map(|(file, _)| file).collect();
        let mut dealer = Distributor { directory, sweep, exchange, waiting: 0, cut: None };
        let read = own.into_iter().try_for_each(|file| dealer.read(file));
        dealer.finish();
        let cut = dealer.cut;
        waiting += dealer.waiting;
        agree(exchange, read.err())?;
        agree_on_cut(exchange, cut)?;
    }
    let waiting = exchange.ask(&[waiting]).ok_or(LOST)?.iter().map(|said| said[0]).sum();
    let restored =
        sweep.restore(manifest.level - earlier_levels, waiting, manifest.totals.clone(), exchange.share());
    agree_on_cut(exchange, restored.err())?;
    Ok(Some(manifest.found))
}

const LOST: Unloaded = Unloaded::Cut(Cut::PeerLost);

/// Fails in all processes if any of them has an error.
fn agree(exchange: &mut Exchange<'_>, own: Option<String>) -> Result<(), Unloaded> {
    match first_complaint(exchange, own.unwrap_or_default()) {
        None => Err(LOST),
        Some(complaint) if complaint.is_empty() => Ok(()),
        Some(complaint) => Err(complaint.into()),
    }
}

/// Assigns a reader to each file, round-robin among the processes that have it.
fn readers(
    directory: &Path,
    manifest: &Manifest,
    exchange: &mut Exchange<'_>,
) -> Result<Vec<usize>, Unloaded> {
    // A process's status for a file: missing, whole, or its actual size plus 2.
    let has = |file: &manifest::File| match fs::metadata(directory.join(&file.name)) {
        Err(_) => MISSING,
        Ok(metadata) if metadata.len() == file.bytes => WHOLE,
        Ok(metadata) => metadata.len() + 2,
    };
    let own: Vec<u64> = manifest.files.iter().map(has).collect();
    let said = exchange.ask(&own).ok_or(LOST)?;
    let mut readers = Vec::new();
    for (position, file) in manifest.files.iter().enumerate() {
        let holders: Vec<usize> =
            (0..said.len()).filter(|process| said[*process][position] == WHOLE).collect();
        if holders.is_empty() {
            let torn = said.iter().map(|said| said[position]).find(|has| *has > WHOLE);
            let problem = match torn {
                Some(has) => format!("has {} bytes, expected {}: the write was torn", has - 2, file.bytes),
                None => {
                    "is missing from every process's directory; restore it from the machine that wrote it"
                        .to_owned()
                }
            };
            return Err(format!("{}: {problem}", directory.join(&file.name).display()).into());
        }
        readers.push(holders[position % holders.len()]);
    }
    Ok(readers)
}

/// Fails in all processes if any has hit a limit.
fn agree_on_cut(exchange: &mut Exchange<'_>, own: Option<Cut>) -> Result<(), Unloaded> {
    let cuts = exchange.ask(&[own.map_or(0, Cut::code)]).ok_or(LOST)?;
    cuts.iter().find_map(|said| Cut::from_code(said[0])).map_or(Ok(()), |cut| Err(Unloaded::Cut(cut)))
}

/// Reads files and sends each record to the process that owns it.
struct Distributor<'d, 's, 'x> {
    directory: &'d Path,
    sweep: &'s mut dyn Levels,
    exchange: &'s mut Exchange<'x>,
    /// The number of states that this process received.
    waiting: u64,
    /// Set when memory runs out.
    cut: Option<Cut>,
}

impl Distributor<'_, '_, '_> {
    fn read(&mut self, file: &manifest::File) -> Result<(), String> {
        let path = self.directory.join(&file.name);
        let refuse = |error: std::io::Error| format!("{}: cannot be read: {error}", path.display());
        let mut reader = BufReader::new(File::open(&path).map_err(refuse)?);
        let record = match file.holds {
            Holds::Visited => size_of::<u64>(),
            Holds::Waiting => self.sweep.state_bytes(),
        };
        let mut crc32c = 0;
        let mut left = file.bytes;
        let mut bytes = Vec::new();
        while left > 0 && self.cut.is_none() {
            bytes.resize(left.min((RECORDS * record) as u64) as usize, 0);
            reader.read_exact(&mut bytes).map_err(refuse)?;
            left -= bytes.len() as u64;
            crc32c = crc32c::crc32c_append(crc32c, &bytes);
            self.deal(file.holds, &bytes);
        }
        if self.cut.is_none() && crc32c != file.crc32c {
            return Err(format!(
                "{}: has checksum {crc32c:08x}, expected {:08x}: it is damaged; resume from a backup, or start over",
                path.display(),
                file.crc32c
            ));
        }
        Ok(())
    }

    fn deal(&mut self, holds: Holds, bytes: &[u8]) {
        let share = self.exchange.share();
        if share == Share::WHOLE {
            return self.take(holds, bytes);
        }
        let mut parts: Vec<Vec<u8>> = vec![Vec::new(); share.count];
        let (fingerprints, record) = match holds {
            Holds::Visited => (words(bytes), size_of::<u64>()),
            Holds::Waiting => (self.sweep.fingerprints(bytes), self.sweep.state_bytes()),
        };
        for (fingerprint, bytes) in fingerprints.into_iter().zip(bytes.chunks_exact(record)) {
            parts[share.owner(fingerprint)].extend(bytes);
        }
        for (to, part) in parts.into_iter().enumerate().filter(|(_, part)| !part.is_empty()) {
            if to == share.index {
                self.take(holds, &part);
            } else {
                // Prefix the kind, so that the receiver cannot confuse fingerprints with states.
                let kind = u64::from(holds == Holds::Waiting).to_le_bytes();
                self.exchange.send(to, Arc::new([kind.as_slice(), &part].concat()));
            }
        }
        self.receive(Duration::ZERO);
        while self.exchange.is_congested() && !self.exchange.is_over() {
            self.receive(Duration::from_millis(5));
        }
    }

    /// Stops sending, and keeps receiving until all other processes have stopped too.
    fn finish(&mut self) {
        self.exchange.close();
        while !self.exchange.is_over() {
            self.receive(Duration::from_millis(20));
        }
        self.receive(Duration::ZERO);
        self.exchange.next_step();
    }

    fn receive(&mut self, timeout: Duration) {
        for payload in self.exchange.receive(timeout) {
            let bytes: &[u8] = (*payload).as_ref();
            let Some((kind, records)) = bytes.split_first_chunk::<8>() else { continue };
            let holds = if u64::from_le_bytes(*kind) == 0 { Holds::Visited } else { Holds::Waiting };
            self.take(holds, records);
        }
    }

    fn take(&mut self, holds: Holds, bytes: &[u8]) {
        let taken = match holds {
            Holds::Visited => self.sweep.restore_visited(&words(bytes)),
            Holds::Waiting => {
                self.waiting += (bytes.len() / self.sweep.state_bytes()) as u64;
                self.sweep.restore_frontier(bytes)
            }
        };
        self.cut = self.cut.or(taken.err());
    }
}

fn words(bytes: &[u8]) -> Vec<u64> {
    bytes
        .chunks_exact(8)
        .map(|bytes| u64::from_le_bytes(bytes.try_into().expect("chunks of eight")))
        .collect()
}
