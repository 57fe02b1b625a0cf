//! The latest offset of each key, in bounded memory.

use std::hash::{BuildHasher, Hasher, RandomState};

use highwater_core::Offset;

/// The map grows one shard at a time, so no step copies much of it.
const SHARDS: usize = 256;

/// A slot takes 24 bytes, and a shard that has just grown is 70 % full.
const BYTES_PER_KEY: u64 = 36;

/// Keys are represented by their 128-bit hash.
type Digest = [u64; 2];

const EMPTY: Slot = Slot { digest: [0; 2], offset: -1 };

#[derive(Debug, Clone, Copy)]
struct Slot {
    digest: Digest,
    offset: Offset,
}

/// A table with linear probing, never full.
#[derive(Debug, Clone, Default)]
struct Shard {
    slots: Vec<Slot>,
    len: usize,
}

/// Offsets by key. The hash is randomly seeded, so colliding keys cannot be crafted. No result depends on the
/// seed.
#[derive(Debug)]
pub(super) struct OffsetMap {
    hasher: RandomState,
    shards: Vec<Shard>,
    /// How many more keys fit.
    room: u64,
}

impl OffsetMap {
    /// Creates an empty map that grows to about `bytes`, with room for at least one key.
    pub(super) fn new(bytes: u64) -> Self {
        let shards = vec![Shard::default(); SHARDS];
        Self { hasher: RandomState::new(), shards, room: (bytes / BYTES_PER_KEY).max(1) }
    }

    /// Sets a key's offset, which must not be negative. Returns false if the key is new and the map is full.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) -> bool {
        let digest = self.digest(key);
        let shard = &mut self.shards[digest[0] as usize % SHARDS];
        if (shard.len + 1) * 8 > shard.slots.len() * 7 {
            shard.grow();
        }
        let at = shard.find(digest);
        if shard.slots[at].offset < 0 {
            if self.room == 0 {
                return false;
            }
            self.room -= 1;
            shard.len += 1;
        }
        shard.slots[at] = Slot { digest, offset };
        true
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Offset> {
        let digest = self.digest(key);
        let shard = Some(&self.shards[digest[0] as usize % SHARDS]).filter(|shard| shard.len > 0)?;
        Some(shard.slots[shard.find(digest)].offset).filter(|offset| *offset >= 0)
    }

    fn digest(&self, key: &[u8]) -> Digest {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(key);
        hasher.write(&[0]);
        let first = hasher.finish();
        hasher.write(&[1]);
        [first, hasher.finish()]
    }
}

impl Shard {
    /// The slot that has this digest, or the empty one where it belongs.
    fn find(&self, digest: Digest) -> usize {
        let mut at = ((u128::from(digest[1]) * self.slots.len() as u128) >> 64) as usize;
        while self.slots[at].offset >= 0 && self.slots[at].digest != digest {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        at
    }

    fn grow(&mut self) {
        let size = self.slots.len() + self.slots.len() / 4 + 2;
        for slot in std::mem::replace(&mut self.slots, vec![EMPTY; size]) {
            if slot.offset >= 0 {
                let at = self.find(slot.digest);
                self.slots[at] = slot;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(map: &OffsetMap) -> usize {
        map.shards.iter().map(|shard| shard.slots.capacity() * size_of::<Slot>()).sum()
    }

    #[test]
    fn map_grows_with_its_keys_and_stops_at_its_limit() {
        const LIMIT: usize = 1 << 20;
        let mut map = OffsetMap::new(LIMIT as u64);
        assert_eq!(bytes(&map), 0);
        let keys = (0_i64..).take_while(|key| map.put(&key.to_be_bytes(), *key)).count();
        assert_eq!(keys, LIMIT / 36);
        assert!(bytes(&map) <= LIMIT, "{}", bytes(&map));
        assert!(map.put(&0_i64.to_be_bytes(), 7), "a full map takes known keys");
        let found = |key: usize| map.get(&(key as i64).to_be_bytes());
        assert_eq!((found(0), found(keys)), (Some(7), None));
        assert!((1..keys).all(|key| found(key) == Some(key as i64)));
    }
}
