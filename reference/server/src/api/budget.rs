//! Bounds the memory of requests whose handling takes far more than their own size.
//!
//! A name that a request states once is copied for each of its partitions, and stored data is copied each time it is named.

use std::collections::HashSet;
use std::hash::Hash;

use highwater_wire::Api;

use super::Begun;

/// What the partitions of a request may take, with their names.
const BYTES_MAX: usize = 128 << 20;

/// What a partition takes beside its names.
const PARTITION_BYTES: usize = 64;

/// How many entries of a request may repeat an earlier one.
const REPEATS_MAX: usize = 100;

/// Refuses too many partitions. `topics` has the length of the names that each partition gets, and the number of partitions.
pub(super) fn partitions(api: Api, topics: impl Iterator<Item = (usize, usize)>) -> Result<(), Begun> {
    let sizes = topics.map(|(names, count)| (names + PARTITION_BYTES).saturating_mul(count));
    match sizes.fold(0, usize::saturating_add) {
        ..=BYTES_MAX => Ok(()),
        bytes => Err(Begun::Close(format!(
            "the partitions of {} take {bytes} bytes with their names, more than {BYTES_MAX}; split the request",
            api.name()
        ))),
    }
}

/// Refuses a request that names the same groups or partitions over and over.
pub(super) fn repeats<K: Eq + Hash>(api: Api, entries: impl Iterator<Item = K> + Clone) -> Result<(), Begun> {
    let mut seen = HashSet::new();
    if entries.clone().count() <= REPEATS_MAX
        || entries.filter_map(|entry| seen.replace(entry)).nth(REPEATS_MAX).is_none()
    {
        return Ok(());
    }
    Err(Begun::Close(format!("{} repeats more than {REPEATS_MAX} entries; list each once", api.name())))
}
