//! Values that are stored once and referred to by number.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::{Arc, Mutex};

/// A fast map for keys of a few integers. It is not safe against adversarial keys.
pub(crate) type FastMap<K, V> = HashMap<K, V, BuildHasherDefault<Multiplier>>;

#[derive(Default)]
pub(crate) struct Multiplier(u64);

impl Hasher for Multiplier {
    #[inline]
    fn write_u64(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * 0x9e37_79b9_7f4a_7c15;
        self.0 = product as u64 ^ (product >> 64) as u64;
    }

    #[inline]
    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64((*byte).into()));
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}

/// The values interned by all threads. Numbers depend on timing, so only a [`View`] may interpret them.
pub(super) struct Pool<T>(Mutex<Items<T>>);

struct Items<T> {
    /// Each value with its fingerprint.
    values: Vec<(u64, Arc<T>)>,
    /// Keyed by fingerprint. Colliding values take the following keys.
    numbers: FastMap<u64, u32>,
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        Self(Mutex::new(Items { values: Vec::new(), numbers: FastMap::default() }))
    }
}

/// One thread's copy of a pool's list, which it reads without a lock.
pub(super) struct View<T> {
    pool: Arc<Pool<T>>,
    values: Vec<(u64, Arc<T>)>,
}

impl<T: PartialEq> View<T> {
    pub(super) fn new(pool: &Arc<Pool<T>>) -> Self {
        Self { pool: Arc::clone(pool), values: Vec::new() }
    }

    /// Returns a value's number, adding the value if it is new.
    pub(super) fn intern(&mut self, fingerprint: u64, value: T) -> u32 {
        let mut items = self.pool.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let mut key = fingerprint;
        let number = loop {
            let Some(&number) = items.numbers.get(&key) else {
                let number = u32::try_from(items.values.len()).expect("fewer values than states");
                items.values.push((fingerprint, Arc::new(value)));
                items.numbers.insert(key, number);
                break number;
            };
            let (known_fingerprint, known) = &items.values[number as usize];
            if *known_fingerprint == fingerprint && **known == value {
                break number;
            }
            key = key.wrapping_add(1);
        };
        self.values.extend_from_slice(&items.values[self.values.len()..]);
        number
    }

    /// Ensures that these numbers, which another thread may have assigned, can be read.
    #[inline]
    pub(super) fn learn(&mut self, numbers: &[u32]) {
        if numbers.iter().any(|number| *number as usize >= self.values.len()) {
            let items = self.pool.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            self.values.extend_from_slice(&items.values[self.values.len()..]);
        }
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> &Arc<T> {
        &self.values[number as usize].1
    }

    #[inline]
    pub(super) fn fingerprint(&self, number: u32) -> u64 {
        self.values[number as usize].0
    }
}
