//! The words that list connections, sessions and watches. Paths come from clients, and a watch's path is not
//! even validated, so they are escaped.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};

use highwater_ensemble::ClientId;
use highwater_jute::OpCode;
use highwater_text::printable;

use super::Word;
use super::answer::look;
use crate::clock::{java_date, millis, wall_ms_at};
use crate::connection::{Known, LastResponse};
use crate::server::Context;

/// `cons`, and the part of `stat` that is a brief form of it.
pub(super) fn connections(text: &mut String, context: &Context, is_brief: bool) -> fmt::Result {
    for client in context.gate.clients() {
        let Known { session, timeout_ms, received, sent, queued, latency, last, is_word } = client.known();
        // The selector's interest: nothing more is read after a word.
        let interest = u8::from(!is_word);
        write!(text, " {}[{interest}](queued={queued},recved={received},sent={sent}", client.remote())?;
        if !is_brief && session != 0 {
            let (op, cxid, zxid, at) = last
                .map_or((None, -1, -1, 0), |LastResponse { op, cxid, zxid, at }| {
                    (op, cxid, zxid, wall_ms_at(at))
                });
            let (op, since) = (op.map_or("NA", abbreviation), millis(client.since));
            write!(text, ",sid={session:#x},lop={op},est={since},to={timeout_ms}")?;
            if cxid >= 0 {
                write!(text, ",lcxid={cxid:#x}")?;
            }
            let (last, min, max) = (latency.last / 1000, latency.min / 1000, latency.max / 1000);
            write!(text, ",lzxid={zxid:#x},lresp={at},llat={last},minlat={min}")?;
            write!(text, ",avglat={},maxlat={max}", latency.average_ms().floor())?;
        }
        writeln!(text, ")")?;
    }
    writeln!(text)
}

/// An operation's name in `cons`.
fn abbreviation(op: OpCode) -> &'static str {
    match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => "CREA",
        OpCode::Delete | OpCode::DeleteContainer => "DELE",
        OpCode::Exists => "EXIS",
        OpCode::GetData => "GETD",
        OpCode::SetData => "SETD",
        OpCode::GetAcl => "GETA",
        OpCode::SetAcl => "SETA",
        OpCode::GetChildren | OpCode::GetChildren2 => "GETC",
        OpCode::Sync => "SYNC",
        OpCode::Ping => "PING",
        OpCode::Check => "CHEC",
        OpCode::Multi => "MULT",
        OpCode::Reconfig => "RECO",
        OpCode::CheckWatches => "CHKW",
        OpCode::RemoveWatches => "REMW",
        OpCode::MultiRead => "MLTR",
        OpCode::SetWatches => "SETW",
        OpCode::GetEphemerals => "GETE",
        OpCode::GetAllChildrenNumber => "GETACN",
        OpCode::SetWatches2 => "STW2",
        OpCode::AddWatch => "ADDW",
        OpCode::WhoAmI => "HOMI",
        OpCode::CreateSession => "SESS",
        OpCode::CloseSession => "CLOS",
        OpCode::Auth | OpCode::Sasl | OpCode::Error => "NA",
    }
}

/// `dump`. Only a leader knows when sessions expire.
pub(super) async fn dump(text: &mut String, context: &Context) -> fmt::Result {
    let seen = look(context, |replica| {
        let database = replica.database();
        (
            replica.expiries(),
            database.sessions().collect::<Vec<_>>(),
            database.ephemerals().collect::<Vec<_>>(),
        )
    });
    let (expiries, sessions, ephemerals) = seen.await?;
    writeln!(text, "SessionTracker dump:")?;
    if let Some(expiries) = expiries {
        sets(text, "Session", expiries.into_iter().map(|(session, at)| (at, format!("{session:#x}"))))?;
    } else {
        writeln!(text, "Global Sessions({}):", sessions.len())?;
        for (session, timeout_ms) in sessions {
            writeln!(text, "{session:#x}\t{timeout_ms}ms")?;
        }
    }
    let owners = grouped(ephemerals);
    writeln!(text, "ephemeral nodes dump:\nSessions with Ephemerals ({}):", owners.len())?;
    for (session, paths) in owners {
        writeln!(text, "{session:#x}:")?;
        paths.iter().try_for_each(|path| writeln!(text, "\t{}", printable(path)))?;
    }
    writeln!(text, "Connections dump:")?;
    let clients = context.gate.clients().into_iter().map(|client| {
        let at = wall_ms_at(client.deadline(context.config.replica.tick));
        (at, format!("ip: {} sessionId: {:#x}", client.remote(), client.known().session))
    });
    sets(text, "Connections", clients)
}

/// Writes lines under the second in which they expire.
fn sets(text: &mut String, what: &str, lines: impl Iterator<Item = (i64, String)>) -> fmt::Result {
    let sets = grouped(lines.map(|(at, line)| (at / 1000, line)));
    writeln!(text, "{what} Sets ({})/({}):", sets.len(), sets.values().map(Vec::len).sum::<usize>())?;
    for (second, lines) in sets {
        writeln!(text, "{} expire at {}:", lines.len(), java_date(second * 1000))?;
        lines.iter().try_for_each(|line| writeln!(text, "\t{line}"))?;
    }
    Ok(())
}

/// `wchs`, `wchc` and `wchp`. As in ZooKeeper they leave out watches for children.
pub(super) async fn watches(text: &mut String, context: &Context, word: Word) -> fmt::Result {
    if word == Word::Wchs {
        let seen = look(context, |replica| {
            let (clients, paths): (Vec<_>, BTreeSet<_>) = replica.database().data_watches().unzip();
            (clients.len(), BTreeSet::from_iter(clients).len(), paths.len())
        });
        let (count, clients, paths) = seen.await?;
        return writeln!(text, "{clients} connections watching {paths} paths\nTotal watches:{count}");
    }
    let seen = look(context, |replica| {
        let session = |client| replica.session(ClientId(client)).map_or(0, |(session, _)| session);
        let watches = replica.database().data_watches();
        watches.map(|(client, path)| (session(client), path.to_owned())).collect::<Vec<_>>()
    });
    let pairs = seen.await?.into_iter().map(|(session, path)| {
        let (session, path) = (format!("{session:#x}"), printable(&path).into_owned());
        if word == Word::Wchc { (session, path) } else { (path, session) }
    });
    for (heading, lines) in grouped(pairs) {
        writeln!(text, "{heading}")?;
        lines.iter().try_for_each(|line| writeln!(text, "\t{line}"))?;
    }
    writeln!(text)
}

fn grouped<K: Ord>(pairs: impl IntoIterator<Item = (K, String)>) -> BTreeMap<K, Vec<String>> {
    let mut groups: BTreeMap<K, Vec<String>> = BTreeMap::new();
    for (key, line) in pairs {
        groups.entry(key).or_default().push(line);
    }
    groups.values_mut().for_each(|lines| lines.sort_unstable());
    groups
}
