//! A cache of topic ids by name, and of names by id for the authorizer.
//!
//! Before version 13, producers and consumers identify topics by name, while the node uses ids. Asking the
//! node on each request would double its cost, so ids are cached here. An entry is only valid until the
//! metadata changes, since the topic may then have been deleted, or recreated with another id.

use std::collections::HashMap;
use std::sync::{PoisonError, RwLock};

use highwater_core::Offset;
use highwater_core::partition::PartitionError;
use highwater_wire::{ErrorCode, Str, Uuid};

use super::Call;
use crate::runtime::{NodeHandle, Stopped};

/// The maximum number of cached names. The cache is cleared beyond that.
const NAMES_MAX: usize = 100_000;

/// Topic ids by name.
#[derive(Debug, Default)]
pub(crate) struct Topics {
    /// Each id, with the applied metadata offset at the time of the lookup.
    ids: RwLock<HashMap<Str, (Uuid, Offset)>>,
    /// An applied metadata offset, and the names that were looked up at it.
    names: RwLock<(Offset, HashMap<Uuid, Str>)>,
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

    /// The name of each topic that exists, in the order of `ids`.
    async fn names(&self, node: &NodeHandle, ids: Vec<Uuid>) -> Result<Vec<Option<Str>>, Stopped> {
        {
            let (seen, names) = &*self.names.read().unwrap_or_else(PoisonError::into_inner);
            if *seen == node.catalog().applied && ids.iter().all(|id| names.contains_key(id)) {
                return Ok(ids.iter().map(|id| names.get(id).cloned()).collect());
            }
        }
        let looked = node.look(move |node| {
            let found =
                ids.iter().filter_map(|id| Some((*id, Str::from(node.image().topic(*id)?.name.as_str()))));
            (node.metadata_applied(), found.collect::<HashMap<_, _>>(), ids)
        });
        let (applied, found, ids) = looked.await?;
        let (seen, names) = &mut *self.names.write().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(seen, applied) != applied {
            names.clear();
        }
        names.extend(found);
        Ok(ids.iter().map(|id| names.get(id).cloned()).collect())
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

/// The topics of a request that must not reach the node, by their places in it.
#[derive(Debug, Default)]
pub(super) struct Denials(Vec<Option<ErrorCode>>);

impl Denials {
    /// Checks topics by name.
    pub(super) fn by_name(call: Call<'_>, names: &[&Str]) -> Self {
        if call.access.is_full() {
            return Self::default();
        }
        Self(names.iter().map(|name| call.access.topic(name).err()).collect())
    }

    /// Checks topics by name or by id. An unknown id is refused too, since the node may know it a moment later.
    pub(super) async fn of<T>(
        call: Call<'_>,
        by_ids: bool,
        topics: &[T],
        key: fn(&T) -> (&Str, Uuid),
    ) -> Result<Self, Stopped> {
        if call.access.is_full() {
            return Ok(Self::default());
        }
        let (names, ids): (Vec<_>, Vec<_>) = topics.iter().map(key).unzip();
        if !by_ids {
            return Ok(Self::by_name(call, &names));
        }
        let names = Box::pin(call.context.state.topics.names(&call.context.node, ids)).await?;
        let denial = |name: Option<Str>| {
            name.map_or(Some(ErrorCode::UNKNOWN_TOPIC_ID), |name| call.access.topic(&name).err())
        };
        Ok(Self(names.into_iter().map(denial).collect()))
    }

    /// Gives all `count` topics the same error.
    pub(super) fn all(error: ErrorCode, count: usize) -> Self {
        Self(vec![Some(error); count])
    }

    pub(super) fn get(&self, place: usize) -> Option<ErrorCode> {
        self.0.get(place).copied().flatten()
    }

    /// Makes the refused topics look absent, so that nothing is done with them.
    pub(super) fn hide<T: Default>(&self, mut found: Vec<T>) -> Vec<T> {
        for (topic, _) in found.iter_mut().zip(&self.0).filter(|(_, error)| error.is_some()) {
            *topic = T::default();
        }
        found
    }
}
