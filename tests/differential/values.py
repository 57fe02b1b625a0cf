"""The boundary names and values that operations are drawn from."""

INT_MAX, LONG_MAX = 2**31 - 1, 2**63 - 1
YEAR_2100 = 4_102_444_800_000

TOPICS = ["t", "T", "orders", "a.b", "a_b", "-", "_", "...", "0", "t-0", "t-1", "t.0-delete", "t-stray", "t-future", "__mine", "meta.properties", ".lock"]
TOPICS += ["n" * length for length in (200, 214, 244, 245, 248, 249)]
BAD_TOPICS = ["", ".", "..", "a b", "a/b", "../t", "café", "caf\udce9", "t\0", "n" * 250, "__cluster_metadata", "__cluster.metadata", "__consumer.offsets"]
# "polygenelubricants" has the Java hash code -2^31.
GROUPS = ["g", "G", "", " ", "a/b", "grüße \U0001f30a", "caf\udce9", "g\0", "polygenelubricants", "g" * 255, "g" * 32_767]
TIMESTAMPS: list[int | str] = [-1, 0, 1, 1000, 1001, 1_600_000_000_000, YEAR_2100]

# For each topic setting: values that Kafka accepts, and values at or past the edge.
SETTINGS: dict[str, tuple[list[str], list[str]]] = {
    "cleanup.policy": (["delete", "compact", "compact,delete", "delete, compact"], ["Compact", "delete,delete", "none", "delete,"]),
    "compression.type": (["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"], ["none", "ZSTD", " lz4 "]),
    "compression.gzip.level": (["-1", "1", "9"], ["0", "10"]),
    "compression.lz4.level": (["1", "9", "17"], ["0", "18"]),
    "compression.zstd.level": (["-5", "1", "3"], ["-131073", "22", "23"]),
    "delete.retention.ms": (["0", "86400000"], ["-1"]),
    "file.delete.delay.ms": (["0", "60000"], ["-1"]),
    "flush.messages": (["1", str(LONG_MAX)], ["0"]),
    "flush.ms": (["0", "1000", str(LONG_MAX)], ["-1"]),
    "follower.replication.throttled.replicas": (["", "*", "0:1,1:1"], ["0", "*,0:1"]),
    "leader.replication.throttled.replicas": (["", "*", "0:1"], ["a:b"]),
    "index.interval.bytes": (["0", "1", "4096", str(INT_MAX)], ["-1"]),
    "local.retention.bytes": (["-2", "-1", "1000"], ["-3"]),
    "local.retention.ms": (["-2", "-1", "1000"], ["-3"]),
    "max.compaction.lag.ms": (["1000000", str(LONG_MAX)], ["0", "1"]),
    "max.message.bytes": (["0", "3000", "1048588", str(INT_MAX)], ["-1"]),
    "message.timestamp.after.max.ms": (["0", "3600000", str(LONG_MAX)], ["-1"]),
    "message.timestamp.before.max.ms": (["0", "3600000", str(LONG_MAX)], ["-1"]),
    "message.timestamp.type": (["CreateTime", "LogAppendTime"], ["logappendtime"]),
    "min.cleanable.dirty.ratio": (["0", "0.5", "1", ".25", "1e-2"], ["1.1", "-0.1", "0.5f"]),
    "min.compaction.lag.ms": (["0", "1000", "2000000"], ["-1"]),
    "min.insync.replicas": (["1", "2"], ["0"]),
    "preallocate": (["false", "FALSE"], ["true", "yes"]),
    "remote.log.copy.disable": (["false", "true"], ["0"]),
    "remote.log.delete.on.disable": (["false", "true"], ["0"]),
    "remote.storage.enable": (["false"], ["true"]),
    "retention.bytes": (["-1", "1000000000", str(LONG_MAX)], ["-2", "0"]),
    "retention.ms": (["-1", "604800000", " 86400000 ", "+86400000", "086400000", str(LONG_MAX)], ["-2", "0"]),
    "segment.bytes": (["1048576", str(INT_MAX)], ["13", "1000", "1048575"]),
    # Kafka accepts 4, and then cannot open the partition.
    "segment.index.bytes": (["24", "1024"], ["3", "4"]),
    "segment.jitter.ms": (["0", "1"], ["-1"]),
    "segment.ms": (["3600000", str(LONG_MAX)], ["0", "1"]),
    "unclean.leader.election.enable": (["true", "false", "True"], ["1"]),
}
# These change what Produce does, so they are drawn more often.
PRODUCE_SETTINGS = ["cleanup.policy", "compression.type", "max.message.bytes", *(name for name in SETTINGS if name.startswith("message."))]
UNKNOWN_SETTINGS = ["", "no.such.setting", "Retention.ms", "log.retention.ms", "message.format.version"]
ODD_VALUES = [None, "", " ", "x", "1.0", "0x10", "1e3", str(INT_MAX + 1), str(LONG_MAX + 1)]
