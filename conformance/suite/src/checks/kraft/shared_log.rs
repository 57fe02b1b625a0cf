//! A log that shares its records with the one observed before it. The judge keeps every state of every node.

use std::rc::Rc;

use crate::targets::Entry;

const CHUNK: usize = 16;

/// Whole chunks, and the records after them.
#[derive(Debug, Default)]
pub(crate) struct SharedLog {
    chunks: Rc<[Rc<[Entry]>]>,
    rest: Rc<[Entry]>,
}

impl SharedLog {
    pub(crate) fn new(entries: &[Entry], before: Option<&Self>) -> Self {
        let empty = Self::default();
        let before = before.unwrap_or(&empty);
        let share = |entries: &[Entry], old: Option<&Rc<[Entry]>>| {
            old.filter(|old| ***old == *entries).map_or_else(|| entries.into(), Rc::clone)
        };
        let whole = entries.chunks_exact(CHUNK);
        let rest = share(whole.remainder(), Some(&before.rest));
        let chunks: Vec<_> =
            whole.enumerate().map(|(index, chunk)| share(chunk, before.chunks.get(index))).collect();
        let is_same = chunks.len() == before.chunks.len()
            && chunks.iter().zip(&*before.chunks).all(|(new, old)| Rc::ptr_eq(new, old));
        Self { chunks: if is_same { Rc::clone(&before.chunks) } else { chunks.into() }, rest }
    }

    pub(crate) fn len(&self) -> usize {
        self.chunks.len() * CHUNK + self.rest.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn get(&self, index: usize) -> Option<&Entry> {
        match self.chunks.get(index / CHUNK) {
            Some(chunk) => chunk.get(index % CHUNK),
            None => self.rest.get(index - self.chunks.len() * CHUNK),
        }
    }

    pub(crate) fn last(&self) -> Option<&Entry> {
        self.get(self.len().checked_sub(1)?)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.chunks.iter().flat_map(|chunk| &**chunk).chain(&*self.rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_what_is_unchanged_and_keeps_what_differs() {
        let entries = |epoch_from_20: u64, length: u64| -> Vec<Entry> {
            let entry = |offset: u64| Entry {
                epoch: if offset < 20 { 1 } else { epoch_from_20 },
                value: Some(offset.to_string()),
            };
            (0..length).map(entry).collect()
        };
        let first = SharedLog::new(&entries(1, 40), None);
        for (epoch, length) in [(1, 41), (2, 40), (1, 32), (1, 3), (1, 0)] {
            let (expected, next) =
                (entries(epoch, length), SharedLog::new(&entries(epoch, length), Some(&first)));
            assert!(next.iter().eq(&expected) && next.last() == expected.last());
            assert!((0..60).all(|index| next.get(index) == expected.get(index)));
            assert_eq!(Rc::ptr_eq(&next.chunks, &first.chunks), epoch == 1 && length >= 32);
        }
    }
}
