//! Maps a group to its partition of `__consumer_offsets`, and thus to its coordinator.

/// Computes a group id's partition as Kafka does: the absolute value of Java's `String.hashCode` over UTF-16
/// units (0 for `i32::MIN`), modulo `partitions`.
///
/// # Panics
/// If there are no partitions.
pub fn partition_of(group_id: &str, partitions: i32) -> i32 {
    assert!(partitions > 0, "__consumer_offsets has {partitions} partitions, expected at least one");
    let hash =
        group_id.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions
}
