//! Bounds the memory of requests that need far more than their own size to handle.
//!
//! A name that appears once in a request is copied for each of its partitions, and stored data is copied each
//! time it is named.

use std::collections::HashSet;
use std::hash::Hash;

use highwater_wire::ApiKey;

use super::ResponseAction;

/// The maximum memory for a request's partitions, including their names.
const BYTES_MAX: usize = 128 << 20;

/// The memory per partition, excluding its names.
const PARTITION_BYTES: usize = 64;

/// How many entries of a request may repeat an earlier one.
const REPEATS_MAX: usize = 100;

/// Rejects a request with too many partitions. `topics` yields the length of the names copied per partition,
/// and the partition count.
pub(super) fn partitions(
    api: ApiKey,
    topics: impl Iterator<Item = (usize, usize)>,
) -> Result<(), ResponseAction> {
    let sizes = topics.map(|(names, count)| (names + PARTITION_BYTES).saturating_mul(count));
    match sizes.fold(0, usize::saturating_add) {
        ..=BYTES_MAX => Ok(()),
        bytes => Err(ResponseAction::Close(format!(
            "the partitions of {} take {bytes} bytes with their names, more than {BYTES_MAX}; split the request",
            api.name()
        ))),
    }
}

/// Rejects a request that names the same groups or partitions over and over.
pub(super) fn repeats<K: Eq + Hash>(
    api: ApiKey,
    entries: impl Iterator<Item = K> + Clone,
) -> Result<(), ResponseAction> {
    let mut seen = HashSet::new();
    if entries.clone().count() <= REPEATS_MAX
        || entries.filter_map(|entry| seen.replace(entry)).nth(REPEATS_MAX).is_none()
    {
        return Ok(());
    }
    Err(ResponseAction::Close(format!(
        "{} repeats more than {REPEATS_MAX} entries; list each once",
        api.name()
    )))
}
