//! Interns values by content hash, shared across all search threads.
//!
//! The search needs small `Copy` states, and a core is neither small nor `Copy`. Each core is therefore
//! stored once in an [`Interner`], and states refer to it by its 64-bit content hash, called its name. Names
//! are the same in every run and for any thread count, so fingerprints, counts and counterexamples are too. A
//! hash collision would give a wrong result, so every hit is compared with the stored value and a mismatch
//! panics.
//!
//! A [`Table`] never removes or moves entries, so lookups take no lock. It grows by adding levels, each eight
//! times the size of the previous one. A key goes into the first free slot of its probe window, in the first
//! level that has one.

use std::array;
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use highwater_model::check::fingerprint;

/// Number of slots probed per level.
const WINDOW: usize = 4;
/// Log2 of the number of slots in the first level.
const FIRST_BITS: u32 = 16;
/// Log2 of the growth factor between levels.
const STEP_BITS: u32 = 3;
/// Number of levels. The last has more slots than would fit in memory.
const LEVELS: usize = 7;

type Slots<K, V> = Box<[OnceLock<(K, V)>]>;

/// A concurrent, insert-only map.
pub(crate) struct Table<K, V> {
    levels: [OnceLock<Slots<K, V>>; LEVELS],
    len: AtomicUsize,
}

impl<K: Eq, V> Table<K, V> {
    pub(crate) fn new() -> Self {
        Self { levels: array::from_fn(|_| OnceLock::new()), len: AtomicUsize::new(0) }
    }

    /// The number of keys.
    pub(crate) fn len(&self) -> usize {
        self.len.load(Relaxed)
    }

    /// Returns the value for `key`. `hash` must be well mixed, and equal for equal keys.
    pub(crate) fn get(&self, hash: u64, key: &K) -> Option<&V> {
        for level in &self.levels {
            let slots = level.get()?;
            for slot in window(slots, hash) {
                // Slots fill in order and are never cleared, so an empty slot ends the search.
                let (known, value) = slot.get()?;
                if known == key {
                    return Some(value);
                }
            }
        }
        None
    }

    /// Inserts `value` unless `key` is present. Returns the stored value, plus `value` if it was not
    /// inserted.
    pub(crate) fn insert(&self, hash: u64, key: K, value: V) -> (&V, Option<V>) {
        let mut entry = (key, value);
        for (level, bits) in self.levels.iter().zip((FIRST_BITS..).step_by(STEP_BITS as usize)) {
            let slots = level.get_or_init(|| (0..1usize << bits).map(|_| OnceLock::new()).collect());
            for slot in window(slots, hash) {
                match slot.set(entry) {
                    Ok(()) => {
                        self.len.fetch_add(1, Relaxed);
                        return (&slot.get().expect("set above").1, None);
                    }
                    Err(refused) => {
                        let (known, value) = slot.get().expect("it refused");
                        if *known == refused.0 {
                            return (value, Some(refused.1));
                        }
                        entry = refused;
                    }
                }
            }
        }
        unreachable!("the last level has more slots than any memory")
    }
}

/// Returns the slots of a level that may hold a key with this hash.
fn window<T>(slots: &[T], hash: u64) -> impl Iterator<Item = &T> {
    let mask = slots.len() - 1;
    (0..WINDOW).map(move |probe| &slots[(hash as usize).wrapping_add(probe) & mask])
}

/// Stores values by content hash. The hash is never 0, so 0 can stand for "none".
pub(crate) struct Interner<T> {
    table: Table<u64, Box<T>>,
}

impl<T: Hash + Eq + Debug> Interner<T> {
    pub(crate) fn new() -> Self {
        Self { table: Table::new() }
    }

    /// The number of values.
    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    /// Interns `value` and returns its name.
    pub(crate) fn name(&self, value: T) -> u64 {
        let name = fingerprint(&value);
        match self.table.get(name, &name) {
            Some(known) => same(&**known, &value),
            None => {
                if let (known, Some(value)) = self.table.insert(name, name, Box::new(value)) {
                    same(&**known, &*value);
                }
            }
        }
        name
    }

    /// Returns the value for `name`, which must have come from [`Interner::name`].
    pub(crate) fn value(&self, name: u64) -> &T {
        self.table.get(name, &name).expect("every name was given to a value")
    }
}

fn same<T: Eq + Debug>(known: &T, value: &T) {
    assert!(known == value, "two values have one hash: {known:?} and {value:?}");
}

/// Implements equality and hashing by a single field, for types whose other fields are derived from it.
macro_rules! equal_by {
    ($kept:ty, $field:ident) => {
        impl PartialEq for $kept {
            fn eq(&self, other: &Self) -> bool {
                self.$field == other.$field
            }
        }

        impl Eq for $kept {}

        impl std::hash::Hash for $kept {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                self.$field.hash(state);
            }
        }
    };
}
pub(crate) use equal_by;

/// Memoizes a function over pairs of names.
pub(crate) struct Memo<V> {
    table: Table<(u64, u64), V>,
}

impl<V> Memo<V> {
    pub(crate) fn new() -> Self {
        Self { table: Table::new() }
    }

    /// The number of cached pairs.
    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns the cached result for `pair`.
    pub(crate) fn get(&self, pair: (u64, u64)) -> Option<&V> {
        self.table.get(mix(pair), &pair)
    }

    /// Returns the result for `pair`, calling `function` on a miss. `function` must be deterministic.
    pub(crate) fn get_or(&self, pair: (u64, u64), function: impl FnOnce() -> V) -> &V {
        let hash = mix(pair);
        match self.table.get(hash, &pair) {
            Some(value) => value,
            None => self.table.insert(hash, pair, function()).0,
        }
    }
}

fn mix(pair: (u64, u64)) -> u64 {
    pair.0.rotate_left(32) ^ pair.1.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn interner_many_threads_one_name_a_value() {
        let interner = Interner::new();
        let names: Vec<Vec<u64>> = thread::scope(|scope| {
            let work = || (0..50_000u32).map(|value| interner.name(value % 20_000)).collect::<Vec<_>>();
            let workers: Vec<_> = (0..4).map(|_| scope.spawn(work)).collect();
            workers.into_iter().map(|worker| worker.join().expect("no panic")).collect()
        });
        assert!(names.windows(2).all(|pair| pair[0] == pair[1]));
        assert_eq!(interner.len(), 20_000);
        assert!((0..20_000).all(|value| *interner.value(interner.name(value)) == value));
    }

    #[test]
    fn memo_pair_asked_once() {
        let memo = Memo::new();
        assert_eq!(*memo.get_or((1, 2), || 3), 3);
        assert_eq!(*memo.get_or((1, 2), || unreachable!("known")), 3);
        assert_eq!(*memo.get_or((2, 1), || 4), 4);
        assert_eq!(memo.len(), 2);
    }
}
