//! A cache of topic ids by name.
//!
//! Before version 13, producers and consumers identify topics by name, while the node uses ids. Asking the
//! node on each request would double its cost, so ids are cached here. An entry is only valid until the
//! metadata changes, since the topic may then have been deleted, or recreated with another id.

use std::collections::HashMap;
use std::sync::RwLock;

use highwater_core::Offset;
use highwater_core::partition::PartitionError;
use highwater_wire::{ErrorCode, Str, Uuid};

use crate::runtime::{NodeHandle, Stopped};

/// The maximum number of cached names. The cache is cleared beyond that.
const NAMES_MAX: usize = 100_000;

/// Topic ids by name.
#[derive(Debug, Default)]
pub(crate) struct Topics {
    /// Each id, with the applied metadata offset at the time of the lookup.
    ids: RwLock<HashMap<Str, (Uuid, Offset)>>,
}

impl Topics {
    /// The id of each topic, in the order of `names`. [`Uuid::ZERO`] for topics that do not exist.
    pub(crate) async fn ids(&self, node: &NodeHandle, names: &[&Str]) -> Result<Vec<Uuid>, Stopped> {
        let applied = node.catalog().applied;
        let mut found: Vec<Uuid> = {
            let ids = self.ids.read().unwrap_or_else(|poisoned| poisoned.into_inner());
            let current = |name: &Str| ids.get(name).filter(|(_, seen)| *seen == applied);
            names.iter().map(|name| current(name).map_or(Uuid::ZERO, |(id, _)| *id)).collect()
        };
        let missing = found.iter().zip(names).filter(|(id, _)| **id == Uuid::ZERO);
        // Copy the name, so that the cache does not keep its frame alive.
        let missing: Vec<Str> = missing.map(|(_, name)| Str::from(&***name)).collect();
        if missing.is_empty() {
            return Ok(found);
        }
        let requested = node.look(move |node| {
            let id = |name: &Str| node.image().topic_id(name).unwrap_or(Uuid::ZERO);
            missing.into_iter().map(|name| (id(&name), name)).collect::<Vec<_>>()
        });
        let answered = requested.await?;
        let places = found.iter_mut().filter(|id| **id == Uuid::ZERO);
        places.zip(&answered).for_each(|(place, (id, _))| *place = *id);
        let mut ids = self.ids.write().unwrap_or_else(|poisoned| poisoned.into_inner());
        if ids.len() + answered.len() > NAMES_MAX {
            ids.clear();
        }
        ids.extend(
            answered.into_iter().filter(|(id, _)| *id != Uuid::ZERO).map(|(id, name)| (name, (id, applied))),
        );
        Ok(found)
    }

    /// Translates the node's error about a topic id for a client that used the name.
    pub(crate) fn error(&self, name: &Str, error: PartitionError) -> ErrorCode {
        match error {
            PartitionError::UnknownTopicId => {
                self.forget(name);
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            }
            error => ErrorCode(error as i16),
        }
    }

    /// Drops a name whose cached id is stale.
    pub(crate) fn forget(&self, name: &Str) {
        self.ids.write().unwrap_or_else(|poisoned| poisoned.into_inner()).remove(name);
    }
}
