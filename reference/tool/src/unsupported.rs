//! The one list of what Kafka's tools offer and ours do not, with the reasons.
//!
//! `specs/tools.md` shows it, and `.ci/kafka-tools` checks it against Kafka's jars.

use std::io::Write;

use crate::ToolError;

/// Names as the user types them, where a final `*` stands for anything.
pub(crate) struct Entry {
    /// The tool, or [`CLIENT`].
    pub(crate) tool: &'static str,
    pub(crate) names: &'static [&'static str],
    pub(crate) reason: &'static str,
}

/// Stands for every tool that reads client properties.
pub(crate) const CLIENT: &str = "client properties";

const fn entry(tool: &'static str, names: &'static [&'static str], reason: &'static str) -> Entry {
    Entry { tool, names, reason }
}

/// What ends the tool with a usage error.
#[rustfmt::skip]
pub(crate) const REFUSED: &[Entry] = &[
    entry("consume", &["--formatter ShareGroupMessageFormatter", "--formatter ShareGroupStateMessageFormatter"],
        "there are no share groups"),
    entry("dump-log", &["--share-group-state-decoder"], "there are no share groups"),
    entry("dump-log", &["--remote-log-metadata-decoder"], "there is no tiered storage"),
    entry("storage", &["--feature share.version=1", "--feature streams.version=1"],
        "this broker has no share groups or streams groups, so a new cluster starts at level 0"),
    entry(CLIENT, &["transactional.id"], "`produce` begins no transaction, and Kafka's console producer fails with it too"),
    entry(CLIENT, &["partition.assignment.strategy=CooperativeStickyAssignor"],
        "classic rebalances are eager, so the list must also name the range, round-robin or sticky assignor"),
];

/// What only gets a warning, so that one file of properties can serve every tool.
#[rustfmt::skip]
pub(crate) const IGNORED: &[Entry] = &[
    entry("topics", &["--delete-config"], "Kafka 4 ignores it too; use `configs --alter --delete-config`"),
    entry("consume", &["ListDeserializer", "ByteBufferDeserializer"], "the bytes are printed as they are"),
    entry("consume", &["key.deserializer.*", "value.deserializer.*", "headers.deserializer.*"],
        "deserializers take no settings, and text is UTF-8"),
    entry(CLIENT, &["sasl.kerberos.*"],
        "there is no Kerberos"),
    entry(CLIENT, &["sasl.login.connect.*", "sasl.login.read.*", "sasl.login.refresh.*", "sasl.login.retry.*"],
        "a token is fetched when it is needed, with a fixed timeout"),
    entry(CLIENT, &["ssl.secure.random.implementation"],
        "random numbers come from the operating system"),
    entry(CLIENT, &["sasl.oauthbearer.assertion.algorithm", "sasl.oauthbearer.assertion.claim.*", "sasl.oauthbearer.assertion.private.key.passphrase", "sasl.oauthbearer.assertion.template.file"],
        "tokens are requested with a client secret only"),
    entry(CLIENT, &["sasl.oauthbearer.clock.*", "sasl.oauthbearer.expected.*", "sasl.oauthbearer.jwks.*", "sasl.oauthbearer.scope.claim.name", "sasl.oauthbearer.sub.claim.name"],
        "only the broker checks a token"),
    entry(CLIENT, &["config.providers*", "interceptor.classes"], "Java classes cannot be loaded"),
    entry(CLIENT, &["enable.metrics.push", "metric.reporters", "metrics.*"], "the client keeps no metrics"),
    entry(CLIENT, &["client.dns.lookup"], "every address of a name is tried"),
    entry(CLIENT, &["connections.max.idle.ms", "metadata.max.idle.ms"], "connections and metadata are kept until the tool ends"),
    entry(CLIENT, &["metadata.recovery.*"], "the bootstrap servers are always tried after the known brokers"),
    entry(CLIENT, &["reconnect.backoff.ms", "reconnect.backoff.max.ms"], "reconnecting follows retry.backoff.ms"),
    entry(CLIENT, &["socket.connection.setup.timeout.max.ms"], "every attempt gets socket.connection.setup.timeout.ms"),
    entry(CLIENT, &["retries"], "except in `produce`, requests are retried until default.api.timeout.ms"),
    entry(CLIENT, &["compression.gzip.level", "compression.lz4.level", "compression.zstd.level"], "each codec has one level"),
    entry(CLIENT, &["partitioner.adaptive.partitioning.enable", "partitioner.availability.timeout.ms"],
        "the speed of brokers does not affect the choice of a partition"),
    entry(CLIENT, &["transaction.timeout.ms", "transaction.two.phase.commit.enable"], "`produce` begins no transaction"),
    entry(CLIENT, &["internal.throw.on.fetch.stable.offset.unsupported"], "the consumer asks for stable offsets wherever the broker has them"),
    entry(CLIENT, &["check.crcs"], "checksums are always checked"),
    entry(CLIENT, &["share.*"], "there are no share groups"),
];

fn reason(list: &[Entry], tool: &str, name: &str) -> Option<&'static str> {
    let is_it =
        |listed: &&str| listed.strip_suffix('*').map_or(*listed == name, |start| name.starts_with(start));
    list.iter().find(|entry| entry.tool == tool && entry.names.iter().any(is_it)).map(|entry| entry.reason)
}

/// The message that refuses `name`.
pub(crate) fn refusal(name: &str, reason: &str) -> String {
    format!("{name} is not supported: {reason}.")
}

/// Fails if `name` is in [`REFUSED`].
pub(crate) fn check(tool: &str, name: &str) -> Result<(), ToolError> {
    reason(REFUSED, tool, name).map_or(Ok(()), |reason| Err(ToolError::Usage(refusal(name, reason))))
}

/// Warns if `name` is in [`IGNORED`], and returns whether it is.
pub(crate) fn warn(tool: &str, name: &str, err: &mut dyn Write) -> Result<bool, ToolError> {
    let Some(reason) = reason(IGNORED, tool, name) else { return Ok(false) };
    writeln!(err, "warning: {name} has no effect: {reason}")?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_shows_the_list() {
        let page = include_str!("../../../specs/tools.md");
        for (heading, list) in [("### Refused\n", REFUSED), ("### Ignored with a warning\n", IGNORED)] {
            let lines =
                page.split_once(heading).expect(heading).1.lines().skip_while(|line| !line.starts_with('|'));
            let shown: Vec<&str> = lines.take_while(|line| line.starts_with('|')).skip(2).collect();
            let row = |entry: &Entry| {
                format!("| {} | `{}` | {} |", entry.tool, entry.names.join("`, `"), entry.reason)
            };
            let rows = list.iter().map(row).collect::<Vec<_>>().join("\n");
            assert!(shown.join("\n") == rows, "in specs/tools.md, the rows under {heading} must be:\n{rows}");
        }
    }
}
