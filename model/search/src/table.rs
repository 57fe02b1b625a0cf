//! The set of visited states, as fingerprints.
//!
//! It uses open addressing with linear probing over atomic words, so any number of threads can insert at once
//! without locks. Nothing is ever removed. The table grows between rounds, when no thread is inserting.
//!
//! - The top bits of the fingerprint split the table into [`SEGMENTS`] independent segments. Each grows
//!   separately, so growth temporarily needs one extra segment rather than a second table.
//! - A segment grows by half. The initial sizes are spread evenly (on a logarithmic scale) over that range,
//!   which staggers the growth and keeps the whole table about two thirds full.
//! - A fingerprint's position in its segment is proportional to its value. A segment is therefore nearly
//!   sorted, and growing it reads and writes memory sequentially.
//! - With links, each fingerprint also stores a parent's fingerprint and the level at which it was found.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};

/// The number of segments, a power of two.
pub const SEGMENTS: usize = 1 << SEGMENT_BITS;

const SEGMENT_BITS: u32 = 8;

/// The initial number of slots in the smallest segment.
const SLOTS_MIN: usize = 64;

/// A segment's maximum load factor, 13/16. Probing gets slow beyond that.
const LOAD_MAX: (usize, usize) = (13, 16);

/// When the table grows, segments at 15/16 or more of that limit grow too.
const NEARLY_FULL: (usize, usize) = (15, 16);

/// Slots in a cache line.
const SLOTS_IN_LINE: usize = 8;

/// No parent recorded (yet).
const NO_PARENT: u64 = u64::MAX;

/// The visited set.
pub struct Table {
    keys: Vec<Box<[AtomicU64]>>,
    /// One per segment, or empty if links are off.
    links: Vec<Links>,
    /// Slots in use, as of the last round.
    used: Vec<usize>,
    slots: usize,
}

/// How states were reached, slot by slot.
struct Links {
    parents: Box<[AtomicU64]>,
    /// 0 until the thread that inserted the key writes it, which happens in the same round.
    levels: Box<[AtomicU32]>,
}

/// The result of an insertion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Insertion {
    /// The fingerprint is new, and went into this segment.
    New(usize),
    /// It was already present.
    Known,
    /// Its segment has no free slot. Grow the table and retry.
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

    /// Inserts a fingerprint, which must not be 0.
    #[inline]
    pub fn insert(&self, fingerprint: u64) -> Insertion {
        self.insert_at(fingerprint).0
    }

    /// Inserts a fingerprint that was reached at `level` from `parent`. The least of its parents in the
    /// previous level is kept.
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

    /// Records a worker's insertions in a round, by segment.
    pub fn note(&mut self, inserted: &[u32]) {
        for (used, inserted) in self.used.iter_mut().zip(inserted) {
            *used += *inserted as usize;
        }
    }

    /// Records an insertion made outside a round. Returns true if the table must grow before the next one.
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

    /// How many of a segment's slots may be used.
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

/// A subset of a table's fingerprints, as one bit per slot. The table must not change while this exists.
pub(crate) struct Slots(Vec<Vec<u64>>);

impl Slots {
    pub(crate) fn of(table: &Table) -> Self {
        Self(table.keys.iter().map(|keys| vec![0; keys.len().div_ceil(64)]).collect())
    }

    /// Adds or removes a fingerprint. Does nothing if the table lacks it.
    pub(crate) fn set(&mut self, table: &Table, fingerprint: u64, is_in: bool) {
        if let Some((segment, slot)) = table.find(fingerprint) {
            let word = &mut self.0[segment][slot / 64];
            *word = *word & !(1 << (slot % 64)) | u64::from(is_in) << (slot % 64);
        }
    }

    /// The fingerprints in the subset, in table order.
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

/// Scales the remaining bits of the fingerprint to a slot index.
#[inline(always)]
fn home_in(slots: usize, fingerprint: u64) -> usize {
    ((u128::from(fingerprint << SEGMENT_BITS) * slots as u128) >> u64::BITS) as usize
}
