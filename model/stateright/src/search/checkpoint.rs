//! Checkpoints of a search whose states cannot be serialised.
//!
//! A checkpoint holds the visited set and the trail. On resume, the waiting states are recomputed along the
//! trail.
//!
//! The file is a line of JSON ([`Head`]), then arrays, then the CRC-32C of all that. Each array is an 8-byte
//! length followed by its items, little-endian. The arrays are the trail's tags and children, the
//! fingerprints and, with `eventually` properties, the graph. The file is written under a temporary name and
//! renamed, so a crash or a full disk leaves the previous checkpoint intact.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crc32c::Crc32cWriter;
use highwater_search::parts::NOWHERE;
use highwater_search::{SearchParameters, fingerprint};
use serde::{Deserialize, Serialize};

use super::ledger::{Ledger, Tally};
use super::{POISONED, Task};
use crate::Checkable;
use crate::results::warn;
use crate::subject::{Subject, tag};

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Head {
    format: u32,
    #[serde(rename = "charter")]
    parameters: SearchParameters,
    starts: u32,
    tally: Tally,
}

/// The checkpoint file of one search.
pub(super) struct Store {
    path: PathBuf,
    parameters: SearchParameters,
    resume: bool,
    every: Duration,
    saved: Instant,
}

impl Store {
    /// Returns `None` if checkpoints are off. `starts` are the sorted fingerprints of the initial states.
    pub(super) fn open<M: Checkable>(task: &Task<'_, M>, starts: &[u64]) -> Result<Option<Self>, String> {
        let settings = task.settings;
        let Some(directory) = settings.checkpoints.as_ref().filter(|_| !task.shortens) else {
            return Ok(None);
        };
        fs::create_dir_all(directory)
            .map_err(|error| format!("{}: cannot be created: {error}", directory.display()))?;
        let mut parameters = SearchParameters::default();
        parameters.add("the model", &settings.name);
        let properties = task.properties.iter().map(|property| (property.name, &property.expectation));
        parameters.add("the list of properties", format!("{:?}", properties.collect::<Vec<_>>()));
        let reduction = if task.subject.grouping.is_some() { ", with partial-order reduction" } else { "" };
        parameters.add("symmetry", format!("{}{reduction}", task.subject.symmetry.is_some()));
        parameters.add("ignore_cycles", settings.ignore_cycles);
        parameters.add("the hash of the initial states", format!("{:016x}", fingerprint(&starts)));
        let path = directory.join(format!("{}.checkpoint", task.name));
        let (resume, every) = (settings.resume, settings.checkpoint_every);
        Ok(Some(Self { path, parameters, resume, every, saved: Instant::now() }))
    }

    /// Saves if the interval has passed. A failure does not stop the search, which may still finish.
    pub(super) fn save_if_due<M: Checkable, N>(&mut self, ledger: &Ledger<'_, M, N>) {
        if self.saved.elapsed() >= self.every {
            if let Err(message) = self.save(ledger) {
                warn(&message);
            }
            self.saved = Instant::now();
        }
    }

    pub(super) fn save<M: Checkable, N>(&self, ledger: &Ledger<'_, M, N>) -> Result<(), String> {
        let partial = self.path.with_extension("partial");
        let save = || -> io::Result<()> {
            let file = File::create(&partial)?;
            let mut out = BufWriter::with_capacity(1 << 16, Crc32cWriter::new(&file));
            self.write(ledger, &mut out)?;
            out.flush()?;
            (&file).write_all(&out.get_ref().crc32c().to_le_bytes())?;
            file.sync_all()?;
            fs::rename(&partial, &self.path)
        };
        save().map_err(|error| {
            // The file may not exist. If it stays behind, the next save replaces it.
            let _ = fs::remove_file(&partial);
            format!(
                "{}: cannot be written: {error}; an earlier checkpoint is still usable",
                self.path.display()
            )
        })
    }

    /// Removes the checkpoint of a finished search, since there is nothing to resume.
    pub(super) fn remove(&self) -> Result<(), String> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(format!("{}: cannot be removed: {error}", self.path.display()))
            }
            _ => Ok(()),
        }
    }

    fn write<M: Checkable, N>(&self, ledger: &Ledger<'_, M, N>, out: &mut impl Write) -> io::Result<()> {
        let Ledger { trail, tally, graph, table, .. } = ledger;
        let head = Head {
            format: FORMAT,
            parameters: self.parameters.clone(),
            starts: trail.starts,
            tally: tally.clone(),
        };
        serde_json::to_writer(&mut *out, &head)?;
        out.write_all(b"\n")?;
        let unique = trail.tags.len();
        write_array(out, unique, trail.tags.iter().map(|tag| tag.to_le_bytes()))?;
        write_array(out, trail.children.len(), trail.children.iter().map(|count| [*count]))?;
        let Some(graph) = graph else {
            return write_array(
                out,
                unique,
                table.read().expect(POISONED).fingerprints().map(u64::to_le_bytes),
            );
        };
        write_array(out, unique, graph.numbers.keys().map(|key| key.to_le_bytes()))?;
        write_array(out, unique, graph.numbers.values().map(|number| number.to_le_bytes()))?;
        let first_edge = &graph.edges.first_edge;
        write_array(out, first_edge.len(), first_edge.iter().map(|edge| edge.to_le_bytes()))?;
        for words in [&graph.edges.targets, &graph.labels] {
            write_array(out, words.len(), words.iter().map(|word| word.to_le_bytes()))?;
        }
        write_array(out, graph.met.len(), graph.met.iter().map(|met| [u8::from(*met)]))
    }

    /// Fills an empty ledger, except for its waiting states. Returns false if there is no checkpoint.
    pub(super) fn load<M: Checkable, N>(&self, ledger: &mut Ledger<'_, M, N>) -> Result<bool, String> {
        let path = self.path.display();
        let bytes = match fs::read(&self.path) {
            Ok(_) if !self.resume => {
                return Err(format!(
                    "{path}: already exists; use resume(..) to continue from it, or delete it"
                ));
            }
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(format!("{path}: cannot be read: {error}")),
        };
        let damaged = || format!("{path}: is damaged, or from another version; delete it to start over");
        let (head, arrays) = read_head(&bytes).ok_or_else(damaged)?;
        if let Some((what, here, there)) = self.parameters.difference(&head.parameters) {
            return Err(self.foreign(&format!("{what} is {there} there and {here} here")));
        }
        ledger.tally = head.tally;
        ledger.trail.starts = head.starts;
        read_arrays(arrays, ledger).ok_or_else(damaged)?;
        Ok(true)
    }

    /// Computes the waiting states of a loaded ledger from the initial states, by expanding their ancestors.
    pub(super) fn regenerate<M: Checkable, N>(
        &self,
        subject: &Subject<'_, M>,
        starts: Vec<(u64, M::State)>,
        ledger: &mut Ledger<'_, M, N>,
        pack: &mut impl FnMut(M::State) -> N,
    ) -> Result<(), String> {
        let changed = || self.foreign("the model's steps have changed");
        let parents = ledger.trail.parents();
        let expanded = ledger.tally.expanded as usize;
        let mut is_needed: Vec<bool> = (0..parents.len()).map(|state| state >= expanded).collect();
        for state in (ledger.trail.starts as usize..parents.len()).rev() {
            let needed = is_needed[state];
            is_needed[parents[state] as usize] |= needed;
        }
        let mut ancestors: VecDeque<M::State> = VecDeque::new();
        let (mut parent, mut siblings) = (NOWHERE, starts);
        for state in (0..parents.len()).filter(|state| is_needed[*state]) {
            if parents[state] != parent {
                parent = parents[state];
                let steps = subject.steps(&ancestors.pop_front().ok_or_else(changed)?);
                siblings = steps.into_iter().map(|(key, _, next)| (key, next)).collect();
                let table = ledger.table.read().expect(POISONED);
                if subject.grouping.is_none() && !siblings.iter().all(|(key, _)| table.contains(*key)) {
                    return Err(changed());
                }
            }
            let position = siblings.iter().position(|(key, _)| tag(*key) == ledger.trail.tags[state]);
            let (key, found) = siblings.remove(position.ok_or_else(changed)?);
            if subject.grouping.is_some() && state as u32 >= ledger.tally.level_end {
                ledger.next_level.lock().expect(POISONED).insert(key);
            }
            if state < expanded {
                ancestors.push_back(found)
            } else {
                ledger.queue(state as u32, pack(found))
            }
        }
        Ok(())
    }

    fn foreign(&self, difference: &str) -> String {
        format!(
            "{}: belongs to a different search: {difference}; delete it to start over",
            self.path.display()
        )
    }
}

fn write_array<const BYTES: usize>(
    out: &mut impl Write,
    length: usize,
    mut items: impl Iterator<Item = [u8; BYTES]>,
) -> io::Result<()> {
    out.write_all(&(length as u64).to_le_bytes())?;
    items.try_for_each(|item| out.write_all(&item))
}

/// Splits a file into its head and arrays, if its checksum and format are valid.
fn read_head(bytes: &[u8]) -> Option<(Head, &[u8])> {
    let (body, sum) = bytes.split_last_chunk()?;
    if crc32c::crc32c(body) != u32::from_le_bytes(*sum) {
        return None;
    }
    let line_end = body.iter().position(|byte| *byte == b'\n')?;
    let head: Head = serde_json::from_slice(&body[..line_end]).ok()?;
    (head.format == FORMAT).then(|| (head, &body[line_end + 1..]))
}

fn read_array<'a, const BYTES: usize>(
    bytes: &mut &'a [u8],
) -> Option<impl Iterator<Item = [u8; BYTES]> + Clone + use<'a, BYTES>> {
    let length = u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?);
    let items = bytes.split_off(..usize::try_from(length).ok()?.checked_mul(BYTES)?)?;
    Some(items.as_chunks().0.iter().copied())
}

fn read_arrays<M: Checkable, N>(mut bytes: &[u8], ledger: &mut Ledger<'_, M, N>) -> Option<()> {
    let bytes = &mut bytes;
    ledger.trail.tags = read_array(bytes)?.map(u32::from_le_bytes).collect();
    ledger.trail.children = read_array(bytes)?.map(u8::from_le_bytes).collect();
    let keys = read_array(bytes)?.map(u64::from_le_bytes);
    ledger.restore(keys.clone());
    if let Some(graph) = &mut ledger.graph {
        graph.numbers = keys.zip(read_array(bytes)?.map(u32::from_le_bytes)).collect();
        graph.edges.first_edge = read_array(bytes)?.map(u64::from_le_bytes).collect();
        graph.edges.targets = read_array(bytes)?.map(u32::from_le_bytes).collect();
        graph.labels = read_array(bytes)?.map(u32::from_le_bytes).collect();
        graph.met = read_array(bytes)?.map(|[met]| met != 0).collect();
    }
    bytes.is_empty().then_some(())
}
