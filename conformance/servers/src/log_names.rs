//! The names of the files of Kafka's and ZooKeeper's logs.

/// The base offset in the name of a segment of Kafka's.
pub(crate) fn base_offset(name: &str) -> Option<u64> {
    name.strip_suffix(".log").filter(|base| base.len() == 20)?.parse().ok()
}

/// The zxid in the name of a log or snapshot of ZooKeeper's.
pub(crate) fn zxid(name: &str, prefix: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_prefix(prefix)?, 16).ok()
}

/// The first offset or zxid in the name of a file of a log.
pub(crate) fn place(name: &str) -> Option<u64> {
    base_offset(name).or_else(|| zxid(name, "log."))
}
