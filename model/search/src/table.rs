//! The set of visited states, as fingerprints.
//!
//! Open addressing with linear probing over words that are swapped in atomically: any number of threads insert
//! at once, without locks. Nothing is ever removed. Between rounds, when no thread inserts, the table grows.
//!
//! - The table is cut into [`SEGMENTS`] independent segments by the top bits of the fingerprint. Each grows on
//!   its own, so that growth takes one more segment for a moment and not one more table.
//! - A segment grows by a half, and the segments start at sizes spread evenly (on a logarithmic scale) over
//!   that half, so that their growth is spread as well: the table as a whole is always about two thirds full.
//! - The place of a fingerprint in its segment is the fraction that it is of all fingerprints. A segment is
//!   therefore nearly sorted, and to grow it is to read one stretch of memory and to write another.
//! - With links, each fingerprint has that of a state that led to it, and the level at which it was found.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};

/// Segments, a power of two.
pub const SEGMENTS: usize = 1 << SEGMENT_BITS;

const SEGMENT_BITS: u32 = 8;

/// Slots of the smallest segment at first.
const SLOTS_MIN: usize = 64;

/// The part of its slots that a segment may fill: 13 of 16. Beyond, probing gets slow.
const LOAD_MAX: (usize, usize) = (13, 16);

/// The part of that limit from which on a segment is grown when the others are: 15 of 16.
const NEARLY_FULL: (usize, usize) = (15, 16);

/// Slots in a cache line.
const SLOTS_IN_LINE: usize = 8;

/// No state led here (yet).
const NO_PARENT: u64 = u64::MAX;

/// The visited set.
pub struct Table {
    keys: Vec<Box<[AtomicU64]>>,
    /// One for each segment, or none at all.
    links: Vec<Links>,
    /// Slots in use, as of the last round.
    used: Vec<usize>,
    slots: usize,
}

/// How states were reached, slot by slot.
struct Links {
    parents: Box<[AtomicU64]>,
    /// 0 while the thread that inserts the key has not yet come to write it, which it does in the same round.
    levels: Box<[AtomicU32]>,
}

/// The result of an insertion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Insertion {
    /// The fingerprint was not there before; it is in this segment.
    New(usize),
    /// It was there.
    Known,
    /// Its segment has no free slot: let the table grow and try again.
    Full,
}

impl Table {
    /// An empty table, with or without links.
    pub fn new(linked: bool) -> Self {
        let mut table = Self { keys: Vec::new(), links: Vec::new(), used: vec![0; SEGMENTS], slots: 0 };
        for segment in 0..SEGMENTS {
            let slots = (SLOTS_MIN as f64 * 1.5f64.powf(segment as f64 / SEGMENTS as f64)) as usize;
            table.keys.push(zeroed(slots));
            table.slots += slots;
            if linked {
                table.links.push(Links::new(slots));
            }
        }
        table
    }

    /// Prefetches a fingerprint's home slot and one in the next cache line, where probing often ends. Returns
    /// the fingerprint if either slot holds it.
    #[inline(always)]
    pub fn peek(&self, fingerprint: u64) -> u64 {
        let (segment, home) = self.home(fingerprint);
        let keys = &*self.keys[segment];
        let near = keys[home].load(Relaxed);
        let far = keys[(home + SLOTS_IN_LINE - 1).min(keys.len() - 1)].load(Relaxed);
        if far == fingerprint { far } else { near }
    }

    /// Whether a fingerprint was inserted.
    #[inline]
    pub fn contains(&self, fingerprint: u64) -> bool {
        let (segment, home) = self.home(fingerprint);
        let (before, after) = self.keys[segment].split_at(home);
        let mut keys = after.iter().chain(before).map(|key| key.load(Relaxed));
        keys.find(|key| *key == fingerprint || *key == 0) == Some(fingerprint)
    }

    /// All fingerprints, in no particular order.
    #[inline]
    pub fn fingerprints(&self) -> impl Iterator<Item = u64> {
        self.keys.iter().flatten().map(|key| key.load(Relaxed)).filter(|key| *key != 0)
    }

    /// Inserts a fingerprint, which is not 0.
    #[inline]
    pub fn insert(&self, fingerprint: u64) -> Insertion {
        self.insert_at(fingerprint).0
    }

    /// Inserts a fingerprint that was found at `level`, from `parent`. Of all parents that lead to it from the
    /// level before, the least stays.
    #[inline]
    pub(crate) fn insert_linked(&self, fingerprint: u64, parent: u64, level: u32) -> Insertion {
        let (insertion, slot) = self.insert_at(fingerprint);
        if insertion != Insertion::Full {
            let links = &self.links[segment_of(fingerprint)];
            let known_level = match insertion {
                Insertion::New(_) => {
                    links.levels[slot].store(level, Relaxed);
                    level
                }
                _ => links.levels[slot].load(Relaxed),
            };
            if known_level == level || known_level == 0 {
                links.parents[slot].fetch_min(parent, Relaxed);
            }
        }
        insertion
    }

    /// The level at which a fingerprint was found, and its parent.
    pub(crate) fn link(&self, fingerprint: u64) -> Option<(u32, u64)> {
        let (segment, slot) = self.find(fingerprint)?;
        let links = self.links.get(segment)?;
        Some((links.levels[slot].load(Relaxed), links.parents[slot].load(Relaxed)))
    }

    /// The segment and the slot of a fingerprint.
    fn find(&self, fingerprint: u64) -> Option<(usize, usize)> {
        let (segment, home) = self.home(fingerprint);
        let keys = &self.keys[segment];
        let slot = (home..keys.len()).chain(0..home).find(|slot| {
            let key = keys[*slot].load(Relaxed);
            key == fingerprint || key == 0
        })?;
        (keys[slot].load(Relaxed) == fingerprint).then_some((segment, slot))
    }

    /// All fingerprints, nearly sorted, each with its parent and level if there are links.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (u64, u64, u32)> {
        let of_segment = move |segment: usize| {
            self.keys[segment].iter().enumerate().map(move |(slot, key)| match self.links.get(segment) {
                Some(links) => {
                    (key.load(Relaxed), links.parents[slot].load(Relaxed), links.levels[slot].load(Relaxed))
                }
                None => (key.load(Relaxed), NO_PARENT, 0),
            })
        };
        (0..SEGMENTS).flat_map(of_segment).filter(|(key, ..)| *key != 0)
    }

    pub(crate) fn slots(&self) -> usize {
        self.slots
    }

    pub(crate) fn is_linked(&self) -> bool {
        !self.links.is_empty()
    }

    /// How many fingerprints each of `workers` may insert in each segment before the table must grow.
    pub fn shares(&self, workers: usize) -> Vec<u32> {
        let share = |segment| {
            let room = self.limit(segment).saturating_sub(self.used[segment]);
            (room / workers).max(1) as u32
        };
        (0..SEGMENTS).map(share).collect()
    }

    /// Notes what a worker inserted in a round, by segment.
    pub fn note(&mut self, inserted: &[u32]) {
        for (used, inserted) in self.used.iter_mut().zip(inserted) {
            *used += *inserted as usize;
        }
    }

    /// Notes one that was inserted outside of a round; true if the table must grow before there are more.
    pub(crate) fn note_one(&mut self, segment: usize) -> bool {
        self.used[segment] += 1;
        self.used[segment] >= self.limit(segment)
    }

    /// Grows every segment that is nearly full. Before each growth, `allow` is asked whether the table may
    /// temporarily use that many bytes; the first error stops it.
    pub fn make_room<E>(&mut self, mut allow: impl FnMut(u64) -> Result<(), E>) -> Result<(), E> {
        for segment in 0..SEGMENTS {
            if self.used[segment] < part(self.limit(segment), NEARLY_FULL) {
                continue;
            }
            let slots = self.keys[segment].len();
            let grown = slots + slots / 2;
            allow((self.slots + grown) as u64 * self.slot_bytes())?;
            self.grow(segment, grown);
        }
        Ok(())
    }

    /// Bytes in use.
    pub fn bytes(&self) -> u64 {
        self.slots as u64 * self.slot_bytes()
    }

    /// Slots of a segment that may be in use.
    fn limit(&self, segment: usize) -> usize {
        part(self.keys[segment].len(), LOAD_MAX)
    }

    fn slot_bytes(&self) -> u64 {
        if self.links.is_empty() { 8 } else { 20 }
    }

    #[inline(always)]
    fn insert_at(&self, fingerprint: u64) -> (Insertion, usize) {
        debug_assert_ne!(fingerprint, 0);
        let (segment, home) = self.home(fingerprint);
        let keys = &*self.keys[segment];
        let mut slot = home;
        loop {
            let mut key = keys[slot].load(Relaxed);
            if key == 0 {
                match keys[slot].compare_exchange(0, fingerprint, Relaxed, Relaxed) {
                    Ok(_) => return (Insertion::New(segment), slot),
                    Err(other) => key = other,
                }
            }
            if key == fingerprint {
                return (Insertion::Known, slot);
            }
            slot = if slot + 1 == keys.len() { 0 } else { slot + 1 };
            if slot == home {
                return (Insertion::Full, slot);
            }
        }
    }

    #[inline(always)]
    fn home(&self, fingerprint: u64) -> (usize, usize) {
        let segment = segment_of(fingerprint);
        (segment, home_in(self.keys[segment].len(), fingerprint))
    }

    fn grow(&mut self, segment: usize, slots: usize) {
        self.slots += slots - self.keys[segment].len();
        let mut keys = zeroed(slots);
        let mut links = self.links.get(segment).map(|_| Links::new(slots));
        for (old, key) in self.keys[segment].iter_mut().enumerate() {
            let key = *key.get_mut();
            if key == 0 {
                continue;
            }
            let mut slot = home_in(slots, key);
            while *keys[slot].get_mut() != 0 {
                slot = if slot + 1 == slots { 0 } else { slot + 1 };
            }
            *keys[slot].get_mut() = key;
            if let Some(links) = &mut links {
                *links.parents[slot].get_mut() = *self.links[segment].parents[old].get_mut();
                *links.levels[slot].get_mut() = *self.links[segment].levels[old].get_mut();
            }
        }
        self.keys[segment] = keys;
        if let Some(links) = links {
            self.links[segment] = links;
        }
    }
}

/// Some of the fingerprints of a table that does not change meanwhile, as one bit for each slot.
pub(crate) struct Slots(Vec<Vec<u64>>);

impl Slots {
    pub(crate) fn of(table: &Table) -> Self {
        Self(table.keys.iter().map(|keys| vec![0; keys.len().div_ceil(64)]).collect())
    }

    /// Does nothing if the table lacks the fingerprint.
    pub(crate) fn set(&mut self, table: &Table, fingerprint: u64, is_in: bool) {
        if let Some((segment, slot)) = table.find(fingerprint) {
            let word = &mut self.0[segment][slot / 64];
            *word = *word & !(1 << (slot % 64)) | u64::from(is_in) << (slot % 64);
        }
    }

    /// In the order of the table.
    pub(crate) fn fingerprints(&self, table: &Table) -> impl Iterator<Item = u64> {
        let words =
            self.0.iter().zip(&table.keys).flat_map(|(words, keys)| words.iter().zip(keys.chunks(64)));
        words.flat_map(|(word, keys)| {
            let rests = std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
            rests.take_while(|rest| *rest != 0).map(|rest| keys[rest.trailing_zeros() as usize].load(Relaxed))
        })
    }

    pub(crate) fn contains(&self, table: &Table, fingerprint: u64) -> bool {
        table
            .find(fingerprint)
            .is_some_and(|(segment, slot)| self.0[segment][slot / 64] >> (slot % 64) & 1 == 1)
    }
}

impl Links {
    fn new(slots: usize) -> Self {
        Self {
            parents: (0..slots).map(|_| AtomicU64::new(NO_PARENT)).collect(),
            levels: (0..slots).map(|_| AtomicU32::new(0)).collect(),
        }
    }
}

fn zeroed(slots: usize) -> Box<[AtomicU64]> {
    (0..slots).map(|_| AtomicU64::new(0)).collect()
}

fn part(whole: usize, (numerator, denominator): (usize, usize)) -> usize {
    whole * numerator / denominator
}

#[inline(always)]
fn segment_of(fingerprint: u64) -> usize {
    (fingerprint >> (u64::BITS - SEGMENT_BITS)) as usize
}

/// The slot that is to the slots as the rest of the fingerprint is to all its values.
#[inline(always)]
fn home_in(slots: usize, fingerprint: u64) -> usize {
    ((u128::from(fingerprint << SEGMENT_BITS) * slots as u128) >> u64::BITS) as usize
}
