//! Responses to four-letter words. They use ZooKeeper's wording, for tools that parse it.

use std::fmt::{self, Write};
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;

use highwater_ensemble::{Mode, Replica};
use highwater_text::printable;

use super::monitor::{self, Seen, version};
use super::{Word, listing};
use crate::disk::Disks;
use crate::runtime::Stopped;
use crate::server::Context;

const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

/// Returns the response to a word. `mask` is what followed `stmk`.
pub(crate) async fn answer(context: &Context, word: Word, mask: Option<i64>) -> String {
    if !context.config.words.contains(word.name()) {
        return format!("{} is not executed because it is not in the whitelist.\n", word.name());
    }
    if let Some(mask) = mask {
        context.trace_mask.store(mask, Relaxed);
    }
    let mut text = String::new();
    match (write(&mut text, context, word).await, word) {
        (Ok(()), _) => text,
        (Err(fmt::Error), Word::Isro) => "null".to_owned(),
        (Err(fmt::Error), _) => NOT_SERVING.to_owned(),
    }
}

/// Writes the response. It fails only if the word needs a server that is serving, and this one is not.
async fn write(text: &mut String, context: &Context, word: Word) -> fmt::Result {
    if !matches!(word, Word::Ruok | Word::Envi | Word::Gtmk | Word::Stmk)
        && look(context, |replica| replica.status().mode).await? == Mode::Looking
    {
        return Err(fmt::Error);
    }
    match word {
        Word::Ruok => write!(text, "imok"),
        Word::Envi => environment(text),
        Word::Gtmk | Word::Stmk => write!(text, "{}", context.trace_mask.load(Relaxed)),
        Word::Srvr | Word::Stat => {
            monitor::server(text, context, &look(context, Seen::of).await?, word == Word::Stat)
        }
        Word::Mntr => monitor::pairs(text, context, &look(context, Seen::of).await?),
        Word::Conf => configuration(text, context).await,
        Word::Cons => listing::connections(text, context, false),
        Word::Dump => listing::dump(text, context).await,
        Word::Wchs | Word::Wchc | Word::Wchp => listing::watches(text, context, word).await,
        Word::Dirs => {
            let (data, log) = sizes(context).await;
            writeln!(text, "datadir_size: {data}\nlogdir_size: {log}")
        }
        Word::Hash => {
            let log = look(context, |replica| replica.database().digest_log().collect::<Vec<_>>()).await?;
            log.iter().try_for_each(|(zxid, digest)| writeln!(text, "{zxid:x}: {digest}"))
        }
        Word::Isro => write!(text, "rw"),
        Word::Srst => {
            look(context, Replica::reset_proposal_sizes).await?;
            context.traffic.reset();
            writeln!(text, "Server stats reset.")
        }
        Word::Crst => {
            context.gate.clients().iter().for_each(|client| client.reset());
            writeln!(text, "Connection stats reset.")
        }
    }
}

/// Inspects the replica. Fails if it has stopped.
pub(super) async fn look<R: Send + 'static>(
    context: &Context,
    look: impl FnOnce(&mut Replica<Disks>) -> R + Send + 'static,
) -> Result<R, fmt::Error> {
    context.replica.look(look).await.map_err(|Stopped| fmt::Error)
}

/// The bytes in `version-2` of `dataDir` and of `dataLogDir`.
async fn sizes(context: &Context) -> (u64, u64) {
    let config = context.config.clone();
    let both = move || {
        (size(&config.data_directory.join("version-2")), size(&config.log_directory.join("version-2")))
    };
    highwater_net::spawn_blocking(both).await.unwrap_or_default()
}

/// Files that go away meanwhile count as empty.
fn size(directory: &Path) -> u64 {
    let of = |entry: std::fs::DirEntry| {
        let metadata = entry.metadata().ok()?;
        Some(if metadata.is_dir() { size(&entry.path()) } else { metadata.len() })
    };
    std::fs::read_dir(directory).into_iter().flatten().flatten().filter_map(of).sum()
}

async fn configuration(text: &mut String, context: &Context) -> fmt::Result {
    let (config, replica) = (&context.config, &context.config.replica);
    let directory = |path: &Path| {
        let path = path.join("version-2");
        printable(&std::path::absolute(&path).unwrap_or(path).display().to_string()).into_owned()
    };
    let (data_size, log_size) = sizes(context).await;
    let limit = |limit: usize| if limit == usize::MAX { 0 } else { limit };
    let plain = Some(context.address).filter(|address| Some(*address) != context.secure_address);
    for (key, address) in [("clientPort", plain), ("secureClientPort", context.secure_address)] {
        writeln!(text, "{key}={}", address.map_or(-1, |address| i32::from(address.port())))?;
    }
    writeln!(text, "dataDir={}", directory(&config.data_directory))?;
    writeln!(text, "dataDirSize={data_size}")?;
    writeln!(text, "dataLogDir={}", directory(&config.log_directory))?;
    writeln!(text, "dataLogSize={log_size}")?;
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

fn environment(text: &mut String) -> fmt::Result {
    let kernel = |name| std::fs::read_to_string(format!("/proc/sys/kernel/{name}")).unwrap_or_default();
    let variable = |name| std::env::var(name).unwrap_or_default();
    let pairs = [
        ("zookeeper.version", version()),
        ("host.name", kernel("hostname")),
        ("os.name", std::env::consts::OS.to_owned()),
        ("os.arch", std::env::consts::ARCH.to_owned()),
        ("os.version", kernel("osrelease")),
        ("user.name", variable("USER")),
        ("user.home", variable("HOME")),
        ("user.dir", std::env::current_dir().unwrap_or_default().display().to_string()),
    ];
    writeln!(text, "Environment:")?;
    pairs.iter().try_for_each(|(key, value)| writeln!(text, "{key}={}", printable(value.trim())))
}
