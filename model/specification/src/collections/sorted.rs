//! Sets and maps as sorted lists. They hold a few items, so they are searched from the start.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::ops::Deref;

use super::List;

/// A set of any size. It is read as a sorted slice.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Set<T: Default, const N: usize = 4>(List<T, N>);

impl<T: Default + Ord, const N: usize> Set<T, N> {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn difference(&self, other: &Self) -> impl Iterator<Item = &T> {
        self.iter().filter(|item| !other.contains(item))
    }

    pub fn insert(&mut self, item: T) -> bool {
        match self.iter().position(|other| *other >= item) {
            Some(at) if self[at] == item => return false,
            Some(at) => self.0.insert(at, item),
            None => self.0.push(item),
        }
        true
    }

    pub fn remove(&mut self, item: &T) -> bool {
        self.iter().position(|other| other == item).map(|at| self.0.remove(at)).is_some()
    }

    pub fn retain(&mut self, keeps: impl FnMut(&T) -> bool) {
        self.0.retain(keeps);
    }
}

impl<T: Default, const N: usize> Deref for Set<T, N> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<'a, T: Default, const N: usize> IntoIterator for &'a Set<T, N> {
    type Item = &'a T;
    type IntoIter = std::slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T: Default + Ord, const N: usize> Extend<T> for Set<T, N> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        items.into_iter().for_each(|item| _ = self.insert(item));
    }
}

impl<T: Default + Ord, const N: usize> FromIterator<T> for Set<T, N> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut set = Self::new();
        set.extend(items);
        set
    }
}

/// Item by item, because a slice of integers is hashed as bytes, which is slower for a short one.
impl<T: Default + Hash, const N: usize> Hash for Set<T, N> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.len().hash(hasher);
        self.iter().for_each(|item| item.hash(hasher));
    }
}

impl<T: Default + Debug, const N: usize> Debug for Set<T, N> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_set().entries(self).finish()
    }
}

/// A map of any size.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Map<K: Default, V: Default, const N: usize = 2>(List<(K, V), N>);

impl<K: Default + Ord, V: Default, const N: usize> Map<K, V, N> {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.iter().find_map(|(other, value)| (other == key).then_some(value))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.0.iter().position(|(other, _)| *other >= key) {
            Some(at) if self.0[at].0 == key => return Some(std::mem::replace(&mut self.0[at].1, value)),
            Some(at) => self.0.insert(at, (key, value)),
            None => self.0.push((key, value)),
        }
        None
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.0.iter().position(|(other, _)| other == key).map(|at| self.0.remove(at).1)
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }
}

impl<K: Default + Ord, V: Default, const N: usize> FromIterator<(K, V)> for Map<K, V, N> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        entries.into_iter().for_each(|(key, value)| _ = map.insert(key, value));
        map
    }
}

impl<K: Default + Ord + Debug, V: Default + Debug, const N: usize> Debug for Map<K, V, N> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_map().entries(self.iter()).finish()
    }
}
