//! Simulates data loss in a crash.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_core::Rng;

use super::{Entry, Inode, Loss, State, parent};

/// The unit that a disk writes atomically.
const SECTOR: usize = 512;

impl State {
    /// Simulates a power cycle.
    pub(super) fn crash(&mut self, loss: Loss) {
        self.failures.clear();
        self.power = u64::MAX;
        self.life += 1;
        self.defers = false;
        if loss == Loss::Nothing {
            self.inodes.values_mut().for_each(|inode| inode.handles = 0);
            return;
        }
        let mut kept: BTreeMap<Arc<str>, u64> = BTreeMap::new();
        for change in &self.changes {
            *kept.entry(change.directory.clone()).or_default() += 1;
        }
        let mut undone = kept.clone();
        for (directory, count) in &mut undone {
            if loss != Loss::Everything {
                *count -= self.rng.below(kept[directory] + 1);
            }
        }
        while let Some(change) = self.changes.pop() {
            let Some(left) = undone.get_mut(&change.directory).filter(|left| **left > 0) else { continue };
            *left -= 1;
            for (name, entry) in change.before.into_iter().rev() {
                match entry {
                    Some(entry) => self.names.insert(name, entry),
                    None => self.names.remove(&name),
                };
            }
        }
        // A directory whose creation was lost takes its contents with it.
        let names = self.names.clone();
        self.names.retain(|name, _| {
            let mut above = parent(name);
            while !above.is_empty() {
                if names.get(above) != Some(&Entry::Directory) {
                    return false;
                }
                above = parent(above);
            }
            true
        });
        let mut inodes = BTreeMap::new();
        for (name, entry) in &self.names {
            if let Entry::File(id) = entry
                && let Some(mut inode) = self.inodes.remove(id)
            {
                inode.path = name.clone();
                inode.crash(loss, &mut self.rng);
                inodes.insert(*id, inode);
            }
        }
        self.used = inodes.values().map(|inode| inode.bytes.len() as u64).sum();
        self.inodes = inodes;
    }
}

impl Inode {
    /// Reduces the file to what survives a crash.
    fn crash(&mut self, loss: Loss, rng: &mut Rng) {
        let new = core::mem::take(&mut self.bytes);
        let old: &[u8] = self.durable.as_ref().map_or(&new[..self.synced.min(new.len())], |old| &old[..]);
        let left = if *old == **new {
            new.to_vec()
        } else {
            match loss {
                Loss::Everything => old.to_vec(),
                Loss::Nothing => new.to_vec(),
                Loss::Tail => tail_lost(old, &new, rng),
                Loss::Sectors => sectors_lost(old, &new, rng),
                Loss::Any => match rng.below(4) {
                    0 => old.to_vec(),
                    1 => new.to_vec(),
                    2 => tail_lost(old, &new, rng),
                    _ => sectors_lost(old, &new, rng),
                },
            }
        };
        self.synced = left.len();
        self.durable = None;
        self.bytes = Arc::new(left);
        self.handles = 0;
    }
}

/// Keeps the new bytes up to a random position and the old bytes after it. An append-only file keeps its old
/// bytes and a prefix of the appended ones.
fn tail_lost(old: &[u8], new: &[u8], rng: &mut Rng) -> Vec<u8> {
    let same = old.iter().zip(new).take_while(|(old, new)| old == new).count();
    let longest = old.len().max(new.len());
    let kept = same + rng.below((longest - same) as u64 + 1) as usize;
    let mut left = new[..kept.min(new.len())].to_vec();
    left.extend_from_slice(old.get(left.len()..).unwrap_or_default());
    left
}

/// Picks old or new data for each sector, with zeros where there is none, and a size between the old and the
/// new.
fn sectors_lost(old: &[u8], new: &[u8], rng: &mut Rng) -> Vec<u8> {
    let (shorter, longer) = (old.len().min(new.len()), old.len().max(new.len()));
    let size = shorter + rng.below((longer - shorter) as u64 + 1) as usize;
    let mut left = vec![0; size];
    for (index, sector) in left.chunks_mut(SECTOR).enumerate() {
        let from = if rng.below(2) == 0 { new } else { old };
        let bytes = from.get(index * SECTOR..).unwrap_or_default();
        let count = sector.len().min(bytes.len());
        sector[..count].copy_from_slice(&bytes[..count]);
    }
    left
}
