//! The features of Kafka 4 that change nothing here.

/// Their names and highest levels. They only govern requests that the broker rejects at any level, so a cluster may finalize them, as
/// `kafka-features.sh upgrade --release-version` does.
pub const TOLERATED_FEATURES: [(&str, i16); 4] =
    [("group.version", 1), ("share.version", 1), ("streams.version", 1), ("transaction.version", 2)];
