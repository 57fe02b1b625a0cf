//! Responses to four-letter words. They use ZooKeeper's wording, for tools that parse it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::atomic::Ordering::Relaxed;
use std::time::UNIX_EPOCH;

use highwater_ensemble::{Mode, Status};

use super::Word;
use crate::connection::{Client, Known};
use crate::server::Context;

/// The ZooKeeper version whose protocol is implemented, followed by our own version.
const VERSION: &str = concat!("3.9.5-highwater-", env!("CARGO_PKG_VERSION"));

const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

/// Returns the response to a word.
pub(crate) async fn answer(context: &Context, word: Word) -> String {
    if !context.config.words.contains(word.name()) {
        return format!("{} is not executed because it is not in the whitelist.\n", word.name());
    }
    let mut text = String::new();
    // Writing to a string does not fail.
    let _ = match word {
        Word::Ruok => write!(text, "imok"),
        Word::Envi => environment(&mut text),
        _ => match context.replica.look(|replica| replica.status()).await {
            Ok(status) if status.mode != Mode::Looking => serving(&mut text, context, word, &status).await,
            _ if word == Word::Isro => write!(text, "null"),
            _ => write!(text, "{NOT_SERVING}"),
        },
    };
    text
}

/// Writes the response of a server that is serving.
async fn serving(text: &mut String, context: &Context, word: Word, status: &Status) -> std::fmt::Result {
    match word {
        Word::Ruok | Word::Envi => Ok(()),
        Word::Srvr | Word::Stat => server(text, context, status, word == Word::Stat),
        Word::Mntr => monitor(text, context, status),
        Word::Conf => configuration(text, context),
        Word::Cons => {
            for client in context.gate.clients() {
                connection(text, &client, false)?;
                writeln!(text)?;
            }
            writeln!(text)
        }
        Word::Dump => dump(text, context).await,
        Word::Wchs => watches(text, context).await,
        Word::Isro => write!(text, "rw"),
        Word::Srst => {
            context.traffic.reset();
            writeln!(text, "Server stats reset.")
        }
        Word::Crst => {
            context.gate.clients().iter().for_each(|client| client.reset());
            writeln!(text, "Connection stats reset.")
        }
    }
}

fn server(text: &mut String, context: &Context, status: &Status, with_clients: bool) -> std::fmt::Result {
    writeln!(text, "Zookeeper version: {VERSION}")?;
    if with_clients {
        writeln!(text, "Clients:")?;
        for client in context.gate.clients() {
            connection(text, &client, true)?;
        }
        writeln!(text)?;
    }
    let latency = context.traffic.latency();
    let (min, max) = (latency.min / 1000, latency.max / 1000);
    writeln!(text, "Latency min/avg/max: {min}/{}/{max}", decimal(latency.average_ms()))?;
    writeln!(text, "Received: {}", context.traffic.received.load(Relaxed))?;
    writeln!(text, "Sent: {}", context.traffic.sent.load(Relaxed))?;
    writeln!(text, "Connections: {}", context.gate.count())?;
    writeln!(text, "Outstanding: {}", status.outstanding)?;
    writeln!(text, "Zxid: {:#x}", i64::from(status.processed))?;
    writeln!(text, "Mode: {}", status.mode.name())?;
    writeln!(text, "Node count: {}", status.nodes)
}

fn connection(text: &mut String, client: &Client, is_brief: bool) -> std::fmt::Result {
    let Known { session, timeout_ms, received, sent, queued, latency } = client.known();
    write!(text, " /{}[1](queued={queued},recved={received},sent={sent}", client.address)?;
    if !is_brief && session != 0 {
        let since = client.since.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let (last, min, max) = (latency.last / 1000, latency.min / 1000, latency.max / 1000);
        write!(text, ",sid={session:#x},est={since},to={timeout_ms},llat={last},minlat={min}")?;
        write!(text, ",avglat={},maxlat={max}", latency.average_ms().round())?;
    }
    writeln!(text, ")")
}

fn monitor(text: &mut String, context: &Context, status: &Status) -> std::fmt::Result {
    let latency = context.traffic.latency();
    let mut pair = |key: &str, value: &dyn std::fmt::Display| writeln!(text, "zk_{key}\t{value}");
    pair("version", &VERSION)?;
    pair("server_state", &status.mode.name())?;
    match status.mode {
        Mode::Standalone | Mode::Looking => {}
        Mode::Leading => pair("peer_state", &"leading - broadcast")?,
        Mode::Following => pair("peer_state", &"following - broadcast")?,
        Mode::Observing => pair("peer_state", &"observing - broadcast")?,
    }
    pair("min_latency", &(latency.min / 1000))?;
    pair("avg_latency", &decimal(latency.average_ms()))?;
    pair("max_latency", &(latency.max / 1000))?;
    pair("packets_received", &context.traffic.received.load(Relaxed))?;
    pair("packets_sent", &context.traffic.sent.load(Relaxed))?;
    pair("num_alive_connections", &context.gate.count())?;
    pair("outstanding_requests", &status.outstanding)?;
    pair("znode_count", &status.nodes)?;
    pair("watch_count", &status.watches)?;
    pair("ephemerals_count", &status.ephemerals)?;
    pair("approximate_data_size", &status.data_bytes)?;
    pair("global_sessions", &status.sessions)?;
    pair("uptime", &context.began.elapsed().as_millis())?;
    if let Some(open) = open_files() {
        pair("open_file_descriptor_count", &open)?;
    }
    if status.mode == Mode::Leading {
        let voters = context.config.replica.voters.len();
        pair("quorum_size", &voters)?;
        pair("learners", &status.synced_followers)?;
        pair("synced_followers", &status.synced_followers)?;
    }
    Ok(())
}

async fn dump(text: &mut String, context: &Context) -> std::fmt::Result {
    let seen = context.replica.look(|replica| {
        let database = replica.database();
        (database.sessions().collect::<Vec<_>>(), database.ephemerals().collect::<Vec<_>>())
    });
    let Ok((mut sessions, ephemerals)) = seen.await else { return write!(text, "{NOT_SERVING}") };
    sessions.sort_unstable();
    writeln!(text, "SessionTracker dump:\nGlobal Sessions({}):", sessions.len())?;
    for (session, timeout_ms) in sessions {
        writeln!(text, "{session:#x}\t{timeout_ms}ms")?;
    }
    let mut paths: BTreeMap<i64, Vec<String>> = BTreeMap::new();
    for (session, path) in ephemerals {
        paths.entry(session).or_default().push(path);
    }
    writeln!(text, "ephemeral nodes dump:\nSessions with Ephemerals ({}):", paths.len())?;
    for (session, paths) in paths {
        writeln!(text, "{session:#x}:")?;
        for path in paths {
            writeln!(text, "\t{path}")?;
        }
    }
    writeln!(text, "Connections dump:")?;
    for client in context.gate.clients() {
        writeln!(text, "\tip: /{} sessionId: {:#x}", client.address, client.known().session)?;
    }
    Ok(())
}

async fn watches(text: &mut String, context: &Context) -> std::fmt::Result {
    let seen = context.replica.look(|replica| {
        let (mut clients, mut paths, mut count) = (BTreeSet::new(), BTreeSet::new(), 0);
        for (client, path) in replica.database().watches() {
            clients.insert(client);
            paths.insert(path);
            count += 1;
        }
        (clients.len(), paths.len(), count)
    });
    let Ok((clients, paths, count)) = seen.await else { return write!(text, "{NOT_SERVING}") };
    writeln!(text, "{clients} connections watching {paths} paths\nTotal watches:{count}")
}

fn configuration(text: &mut String, context: &Context) -> std::fmt::Result {
    let (config, replica) = (&context.config, &context.config.replica);
    let directory = |path: &std::path::Path| path.join("version-2").display().to_string();
    let limit = |limit: usize| if limit == usize::MAX { 0 } else { limit };
    writeln!(text, "clientPort={}", context.address.port())?;
    writeln!(text, "secureClientPort=-1")?;
    writeln!(text, "dataDir={}", directory(&config.data_directory))?;
    writeln!(text, "dataLogDir={}", directory(&config.log_directory))?;
    writeln!(text, "tickTime={}", replica.tick.as_millis())?;
    writeln!(text, "maxClientCnxns={}", limit(config.connections_per_ip_max))?;
    writeln!(text, "minSessionTimeout={}", replica.session_timeout_min.as_millis())?;
    writeln!(text, "maxSessionTimeout={}", replica.session_timeout_max.as_millis())?;
    writeln!(text, "clientPortListenBacklog={}", config.client_backlog)?;
    let Some(own) = config.own() else { return writeln!(text, "serverId=0") };
    writeln!(text, "serverId={}", config.id.0)?;
    writeln!(text, "initLimit={}", replica.init_limit)?;
    writeln!(text, "syncLimit={}", replica.sync_limit)?;
    writeln!(text, "electionAlg=3")?;
    writeln!(text, "electionPort={}", own.election_port)?;
    writeln!(text, "quorumPort={}", own.port)?;
    writeln!(text, "peerType={}", u8::from(own.is_observer))?;
    writeln!(text, "membership: ")?;
    write!(text, "{}", replica.members)
}

fn environment(text: &mut String) -> std::fmt::Result {
    writeln!(text, "Environment:")?;
    writeln!(text, "zookeeper.version={VERSION}")?;
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    writeln!(text, "host.name={}", host.trim())?;
    writeln!(text, "os.name={}", std::env::consts::OS)?;
    writeln!(text, "os.arch={}", std::env::consts::ARCH)?;
    let directory = std::env::current_dir().unwrap_or_default();
    writeln!(text, "user.dir={}", directory.display())
}

/// Formats a floating-point number as Java does.
fn decimal(number: f64) -> String {
    format!("{:?}", (number * 10_000.0).round() / 10_000.0)
}

fn open_files() -> Option<usize> {
    Some(std::fs::read_dir("/proc/self/fd").ok()?.count())
}
