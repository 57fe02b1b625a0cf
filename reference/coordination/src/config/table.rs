//! Every `zoo.cfg` key that a ZooKeeper 3.9 server knows, and how it is handled here.
//!
//! ZooKeeper reads about thirty keys itself and turns every other into a Java system property
//! `zookeeper.KEY`, which any class may read, so no key is ever unknown to it. Here a key is honoured,
//! ignored with a warning, or rejected. Sources: `QuorumPeerConfig` and the 3.9.5 administrator's guide.

use highwater_security::zookeeper::JAAS_FILE;

/// The values that a key accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Any non-empty text.
    Text,
    /// An integer in this range.
    Number(i64, i64),
    /// Any integer. One outside this range is clamped, with a warning.
    Clamped(i64, i64),
    /// A fraction such as `0.33`. A negative value means none.
    Share,
    /// `true` or `false`.
    Flag,
    /// Anything, including an empty value.
    Any,
}

/// How a key is handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Support {
    /// It has the same meaning as in ZooKeeper.
    Full,
    /// Likewise, and it keeps someone out, so a misspelling of it is an error.
    Security,
    /// It has no effect, and triggers a warning with this reason.
    NoEffect(&'static str),
    /// Only this value is accepted, since any other needs an unsupported feature. The second field is the
    /// suggested fix.
    Only(&'static str, &'static str),
}

/// A key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Key {
    /// Its name. A name that ends in `.` matches every key with that prefix.
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) support: Support,
}

const fn full(name: &'static str, kind: Kind) -> Key {
    Key { name, kind, support: Support::Full }
}

const fn secure(name: &'static str, kind: Kind) -> Key {
    Key { name, kind, support: Support::Security }
}

const fn idle(name: &'static str, why: &'static str) -> Key {
    Key { name, kind: Kind::Any, support: Support::NoEffect(why) }
}

const fn only(name: &'static str, value: &'static str, advice: &'static str) -> Key {
    Key { name, kind: Kind::Any, support: Support::Only(value, advice) }
}

/// Zero or less switches the feature off.
const OPTIONAL: Kind = Kind::Number(i32::MIN as i64, i32::MAX as i64);
const SOME: Kind = Kind::Number(1, i32::MAX as i64);
const PORT: Kind = Kind::Number(0, 65_535);
/// A time in milliseconds, where -1 means the default.
const TIMEOUT: Kind = Kind::Number(-1, i32::MAX as i64);

const NO_GROUPS: &str =
    "Only majority quorums with one vote per server are supported: remove groups and weights.";

const OF_JAVA: &str = "it applies only to the Java server";
const NO_WATCH_MANAGER: &str = "there is only one watch manager";
const NO_THROTTLE: &str = "connections are limited by maxCnxns and maxClientCnxns";
const NO_REQUEST_THROTTLE: &str = "the server stops reading from a client that has 1,000 requests in flight";
const NO_ADMIN: &str = "there is no HTTP admin server; use the four-letter words";
const NO_KERBEROS: &str = "Kerberos is not supported";

/// All known keys.
pub(super) const KEYS: &[Key] = &[
    // Directories and client connections.
    full("dataDir", Kind::Text),
    full("dataLogDir", Kind::Any),
    full("clientPort", PORT),
    full("clientPortAddress", Kind::Any),
    full("clientPortListenBacklog", OPTIONAL),
    full("maxClientCnxns", OPTIONAL),
    full("maxCnxns", OPTIONAL),
    full("minSessionTimeout", TIMEOUT),
    full("maxSessionTimeout", TIMEOUT),
    full("4lw.commands.whitelist", Kind::Any),
    // A transaction must fit in the 256 MiB that the log and other servers can read back.
    full("jute.maxbuffer", Kind::Clamped(1024, 255 << 20)),
    // The log.
    full("snapCount", Kind::Clamped(2, i32::MAX as i64)),
    full("snapSizeLimitInKb", Kind::Clamped(-1, i64::MAX >> 10)),
    full("preAllocSize", Kind::Clamped(0, 1 << 20)),
    full("commitLogCount", Kind::Clamped(1, i32::MAX as i64)),
    full("snapshotSizeFactor", Kind::Share),
    full("autopurge.snapRetainCount", OPTIONAL),
    full("autopurge.purgeInterval", OPTIONAL),
    // The ensemble.
    full("tickTime", SOME),
    full("initLimit", SOME),
    full("syncLimit", SOME),
    full("server.", Kind::Text),
    full("standaloneEnabled", Kind::Flag),
    full("quorumListenOnAllIPs", Kind::Flag),
    full("electionAlg", Kind::Number(3, 3)),
    full("peerType", Kind::Text),
    only("group.", "", NO_GROUPS),
    only("weight.", "", NO_GROUPS),
    only("oraclePath", "", "Oracle quorums are not supported: remove it."),
    full("dynamicConfigFile", Kind::Any),
    idle("multiAddress.", "each server has one address"),
    idle("reconfigEnabled", "ensembles are static: edit the files and restart the servers one by one"),
    idle("syncEnabled", "observers always write to disk"),
    idle("observerMasterPort", "observers always follow the leader directly"),
    idle("observerMaster.sizeLimit", "observers always follow the leader directly"),
    idle("observer.", "observers reconnect immediately"),
    idle("connectToLearnerMasterLimit", "initLimit applies instead"),
    idle("leaderServes", "the leader always serves clients"),
    idle("leaderConnectDelayDuringRetryMs", OF_JAVA),
    idle("leader.", OF_JAVA),
    idle("learner.", OF_JAVA),
    idle("follower.", OF_JAVA),
    idle("fastleader.", OF_JAVA),
    idle("cnxTimeout", "the timeout for connecting to another server is 5 s"),
    idle("quorumCnxnTimeoutMs", "election connections have no read timeout"),
    idle("electionPortBindRetry", "startup fails immediately if a port is in use"),
    idle("maxTimeToWaitForEpoch", "initLimit applies instead"),
    idle("forceSnapshotSync", "a learner gets a snapshot when that is smaller than the log it is missing"),
    idle("maxConcurrentSnapSyncs", OF_JAVA),
    idle("maxConcurrentDiffSyncs", OF_JAVA),
    idle("quorum.cnxn.threads.size", OF_JAVA),
    idle("localSessionsEnabled", "all sessions are global"),
    idle("localSessionsUpgradingEnabled", "all sessions are global"),
    idle("readonlymode.enabled", "a server without a leader serves no clients"),
    // Storage.
    idle("txnLogSizeLimitInKb", "snapSizeLimitInKb also rolls the log"),
    idle("forceSync", "every write is flushed before it is acknowledged"),
    idle("fsync.warningthresholdms", OF_JAVA),
    idle("flushDelay", "writes that arrive together are flushed together, without delay"),
    idle("maxWriteQueuePollTime", "writes that arrive together are flushed together, without delay"),
    idle("maxBatchSize", "writes that arrive together are flushed together, without delay"),
    idle("snapshot.trust.empty", "a log without a snapshot is always refused"),
    idle("snapshot.compression.method", "snapshots are not compressed"),
    idle("db.autocreate", "an empty directory starts an empty tree"),
    full("datadir.autocreate", Kind::Flag),
    idle("digest.enabled", "the tree digest is neither computed nor checked"),
    idle("serializeLastProcessedZxid.enabled", OF_JAVA),
    idle("closeSessionTxn.enabled", OF_JAVA),
    // Client permissions and limits.
    idle("skipACL", "ACLs are always enforced"),
    idle("enableEagerACLCheck", "ACLs are checked once, at the leader"),
    idle("enforceQuota", "quotas are not enforced"),
    full("extendedTypesEnabled", Kind::Any),
    idle("emulate353TTLNodes", "TTL nodes behave as in 3.9"),
    idle(
        "znode.container.",
        "expired nodes are checked once a minute, or every tick with extendedTypesEnabled",
    ),
    idle("globalOutstandingLimit", NO_REQUEST_THROTTLE),
    idle("requestThrottleLimit", NO_REQUEST_THROTTLE),
    idle("requestThrottleStallTime", NO_REQUEST_THROTTLE),
    idle("requestThrottleDropStale", NO_REQUEST_THROTTLE),
    idle("requestStaleLatencyCheck", NO_REQUEST_THROTTLE),
    idle("requestStaleConnectionCheck", NO_REQUEST_THROTTLE),
    idle("request_throttle_max_requests", NO_REQUEST_THROTTLE),
    idle("request_throttle_stall_time", NO_REQUEST_THROTTLE),
    idle("request_throttle_drop_stale", NO_REQUEST_THROTTLE),
    idle("request_stale_latency_check", NO_REQUEST_THROTTLE),
    idle("request_stale_connection_check", NO_REQUEST_THROTTLE),
    idle("request_throttler.shutdownTimeout", NO_REQUEST_THROTTLE),
    idle("throttledOpWaitTime", NO_REQUEST_THROTTLE),
    idle("throttled_op_wait_time", NO_REQUEST_THROTTLE),
    idle("largeRequestMaxBytes", NO_REQUEST_THROTTLE),
    idle("largeRequestThreshold", NO_REQUEST_THROTTLE),
    idle("connectionMaxTokens", NO_THROTTLE),
    idle("connectionTokenFillTime", NO_THROTTLE),
    idle("connectionTokenFillCount", NO_THROTTLE),
    idle("connectionFreezeTime", NO_THROTTLE),
    idle("connectionDropIncrease", NO_THROTTLE),
    idle("connectionDropDecrease", NO_THROTTLE),
    idle("connectionDecreaseRatio", NO_THROTTLE),
    idle("connection_throttle_tokens", NO_THROTTLE),
    idle("connection_throttle_fill_time", NO_THROTTLE),
    idle("connection_throttle_fill_count", NO_THROTTLE),
    idle("connection_throttle_freeze_time", NO_THROTTLE),
    idle("connection_throttle_drop_increase", NO_THROTTLE),
    idle("connection_throttle_drop_decrease", NO_THROTTLE),
    idle("connection_throttle_decrease_ratio", NO_THROTTLE),
    idle("connection_throttle_weight_enabled", NO_THROTTLE),
    idle("connection_throttle_global_session_weight", NO_THROTTLE),
    idle("connection_throttle_local_session_weight", NO_THROTTLE),
    idle("connection_throttle_renew_session_weight", NO_THROTTLE),
    idle("tcpKeepAlive", "TCP keepalive is always on"),
    idle("clientTcpKeepAlive", "TCP keepalive is always on"),
    idle("jute.maxbuffer.extrasize", OF_JAVA),
    // Authentication.
    secure("sslQuorum", Kind::Flag),
    secure("secureClientPort", PORT),
    secure("secureClientPortAddress", Kind::Any),
    secure("portUnification", Kind::Flag),
    secure("client.portUnification", Kind::Flag),
    full("sslQuorumReloadCertFiles", Kind::Any),
    full("client.certReload", Kind::Any),
    full("fips-mode", Kind::Any),
    full("ssl.", Kind::Any),
    secure(JAAS_FILE, Kind::Any),
    secure("quorum.auth.enableSasl", Kind::Flag),
    secure("quorum.auth.learnerRequireSasl", Kind::Flag),
    secure("quorum.auth.serverRequireSasl", Kind::Flag),
    full("quorum.auth.learner.saslLoginContext", Kind::Any),
    full("quorum.auth.server.saslLoginContext", Kind::Any),
    idle("quorum.auth.kerberos.", NO_KERBEROS),
    idle(
        "requireClientAuthScheme",
        "ZooKeeper ignores it too; to keep clients without SASL out, set sessionRequireClientSASLAuth=true",
    ),
    idle("jaasLoginRenew", NO_KERBEROS),
    secure("sessionRequireClientSASLAuth", Kind::Flag),
    secure("enforce.auth.enabled", Kind::Flag),
    secure("enforce.auth.schemes", Kind::Any),
    secure("allowSaslFailedClients", Kind::Flag),
    full("SASLAuthenticationProvider.superPassword", Kind::Any),
    idle("letAnySaslUserDoX", "an ACL entry of the scheme sasl stands for one user"),
    idle("requireKerberosConfig", NO_KERBEROS),
    full("sasl.serverconfig", Kind::Any),
    idle("sasl.", "it is a setting of clients"),
    idle("security.auth_to_local", NO_KERBEROS),
    idle("kerberos.", NO_KERBEROS),
    secure("authProvider.", Kind::Any),
    full("DigestAuthenticationProvider.superDigest", Kind::Text),
    idle("DigestAuthenticationProvider.", "the digest scheme is always on and uses SHA-1"),
    idle("IPAuthenticationProvider.usexforwardedfor", "a client's address is always that of its connection"),
    full("X509AuthenticationProvider.superUser", Kind::Any),
    full("superUser", Kind::Any),
    full("superUser.", Kind::Any),
    idle("ensembleAuthName", "ensemble names are not supported"),
    // Internals of the Java server.
    idle("serverCnxnFactory", OF_JAVA),
    idle("nio.", OF_JAVA),
    idle("netty.", OF_JAVA),
    idle("outstandingHandshake.limit", OF_JAVA),
    idle("advancedFlowControlEnabled", OF_JAVA),
    idle("commitProcessor.", OF_JAVA),
    idle("forward_learner_requests_to_commit_processor_disabled", OF_JAVA),
    idle("intBufferStartingSizeBytes", OF_JAVA),
    idle("maxResponseCacheSize", OF_JAVA),
    idle("maxGetChildrenResponseCacheSize", OF_JAVA),
    idle("messageTracker.", OF_JAVA),
    idle("pathStats.", OF_JAVA),
    idle("jvm.pause.", OF_JAVA),
    idle("jmx.", OF_JAVA),
    idle("configuration", OF_JAVA),
    idle("controllerPort", OF_JAVA),
    idle("test.", OF_JAVA),
    idle("testingonly.", OF_JAVA),
    idle("watchManagerName", NO_WATCH_MANAGER),
    idle("watcherCleanThreadsNum", NO_WATCH_MANAGER),
    idle("watcherCleanThreshold", NO_WATCH_MANAGER),
    idle("watcherCleanIntervalInSeconds", NO_WATCH_MANAGER),
    idle("maxInProcessingDeadWatchers", NO_WATCH_MANAGER),
    idle("bitHashCacheSize", NO_WATCH_MANAGER),
    idle("metricsProvider.", "use the four-letter word mntr for metrics"),
    idle("admin.", NO_ADMIN),
    idle("audit.", "there is no audit log"),
];

/// Looks up a key. The longest match wins, so that a specific key can override its prefix.
pub(super) fn find(name: &str) -> Option<&'static Key> {
    let fits = |key: &&Key| match key.name.ends_with('.') {
        true => name.len() > key.name.len() && name.starts_with(key.name),
        false => name == key.name,
    };
    // Prefer the most specific entry.
    KEYS.iter().filter(fits).max_by_key(|key| key.name.len())
}

/// Suggests a known key for a misspelt one.
pub(super) fn nearest(name: &str) -> Option<&'static str> {
    let near = |key: &Key| {
        let distance = strsim::damerau_levenshtein(&name.to_lowercase(), &key.name.to_lowercase());
        (distance <= 1 + name.len() / 6).then_some((distance, key.name))
    };
    KEYS.iter().filter_map(near).min().map(|(_, name)| name)
}

/// Parses a decimal integer, or a hexadecimal one as Java's system properties allow.
pub(super) fn integer(text: &str) -> Option<i64> {
    match ["0x", "0X", "#"].iter().find_map(|prefix| text.strip_prefix(prefix)) {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}

impl Kind {
    /// Validates a value. The error describes what is expected.
    pub(super) fn check(self, value: &str) -> Result<(), String> {
        match self {
            Self::Any => Ok(()),
            Self::Text if value.is_empty() => Err("a text".to_owned()),
            Self::Text => Ok(()),
            Self::Flag if value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false") => Ok(()),
            Self::Flag => Err("true or false".to_owned()),
            Self::Share if value.parse::<f64>().is_ok_and(|share| share <= 1.0) => Ok(()),
            Self::Share => Err("a number up to 1, such as 0.33".to_owned()),
            Self::Clamped(..) => integer(value).map(drop).ok_or_else(|| "a whole number".to_owned()),
            Self::Number(least, most) => match integer(value) {
                Some(number) if (least..=most).contains(&number) => Ok(()),
                _ if self == OPTIONAL => Err("a 32-bit whole number".to_owned()),
                _ if least == most => Err(format!("{least}")),
                _ if most >= i64::from(i32::MAX) => Err(format!("a whole number, {least} or more")),
                _ => Err(format!("a whole number from {least} to {most}")),
            },
        }
    }
}
