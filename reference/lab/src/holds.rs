//! Messages that a test holds back by name, to deliver or drop them later.

/// Holds messages `M` back. A key `K` names a class of messages, such as a kind, a sender and a receiver.
#[derive(Debug, Clone)]
pub struct Holds<K, M> {
    /// For each entry, the next matching message is held.
    holding: Vec<K>,
    /// For each entry, a copy of the next matching message is held.
    copying: Vec<K>,
    /// Oldest first.
    held: Vec<(K, M)>,
}

impl<K, M> Default for Holds<K, M> {
    fn default() -> Self {
        Self { holding: Vec::new(), copying: Vec::new(), held: Vec::new() }
    }
}

impl<K: PartialEq, M: Clone> Holds<K, M> {
    /// Holds the next such message.
    pub fn hold_next(&mut self, key: K) {
        self.holding.push(key);
    }

    /// Holds a copy of the next such message that is delivered.
    pub fn copy_next(&mut self, key: K) {
        self.copying.push(key);
    }

    /// Takes a message that arrives, and returns it unless it is to be held.
    pub fn intercept(&mut self, key: K, message: M) -> Option<M> {
        if remove(&mut self.holding, &key) {
            self.held.push((key, message));
            return None;
        }
        self.delivered(key, &message);
        Some(message)
    }

    /// Holds a copy of a message that is being delivered, if one was requested.
    pub fn delivered(&mut self, key: K, message: &M) {
        if remove(&mut self.copying, &key) {
            self.held.push((key, message.clone()));
        }
    }

    /// How many such messages are held.
    pub fn count(&self, key: &K) -> usize {
        self.held.iter().filter(|(held, _)| held == key).count()
    }

    /// Removes and returns the oldest such held message.
    pub fn release(&mut self, key: &K) -> Option<M> {
        let index = self.held.iter().position(|(held, _)| held == key)?;
        Some(self.held.remove(index).1)
    }
}

/// Removes one occurrence of a key. Returns whether there was one.
fn remove<K: PartialEq>(keys: &mut Vec<K>, key: &K) -> bool {
    keys.iter().position(|known| known == key).map(|index| keys.remove(index)).is_some()
}
