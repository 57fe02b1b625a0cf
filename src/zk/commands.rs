//! Runs the commands that need a server.

use std::io::{self, ErrorKind, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use highwater_jute::request::{
    AddWatchRequest, AuthRequest, CreateRequest, CreateTtlRequest, DeleteRequest, MultiRequest, PathRequest,
    ReadRequest, ReconfigRequest, SetAclRequest, SetDataRequest, WatchesRequest, watcher,
};
use highwater_jute::response::{
    GetAclResponse, GetChildren2Response, GetChildrenResponse, GetDataResponse, MultiResponse,
    NumberResponse, OpResult, PathResponse, WhoAmIResponse,
};
use highwater_jute::{CreateMode, ErrorCode, Record, Request, Stat};
use highwater_text::{printable, printable_lines};

use super::line::{self, Remote};
use super::session::Session;
use super::shown;
use crate::input;
use crate::output::{self, Failure};

/// The node that lists the ensemble's members.
const CONFIG: &str = "/zookeeper/config";

pub(super) fn run(session: &Session, command: Remote) -> Result<(), Failure> {
    let stat_if = |is_wanted: bool, stat: &Stat| if is_wanted { shown::stat(stat) } else { String::new() };
    let read = |path: &str, watch| ReadRequest { path: session.outer(path), watch };
    let named = |path: &str| PathRequest { path: session.outer(path) };
    let text = match command {
        Remote::Ls { recursive: true, watch, watching, path, .. } => {
            let paths = subtree(session, &path, watch || watching.is_some())?;
            paths.iter().map(|path| printable(path).into_owned() + "\n").collect()
        }
        Remote::Ls { stat, watch, watching, path, .. } => {
            let request = Request::GetChildren2(read(&path, watch || watching.is_some()));
            let found: GetChildren2Response = ask(session, &path, request)?;
            shown::list(found.children) + &stat_if(stat, &found.stat)
        }
        Remote::Get { stat, watch, watching, base64, hex, path } => {
            let found: GetDataResponse =
                ask(session, &path, Request::GetData(read(&path, watch || watching.is_some())))?;
            let data = found.data.unwrap_or_else(|| b"null".into());
            let mut data = match (hex, base64) {
                (true, _) => shown::hex_dump(&data).into_bytes(),
                (false, true) => STANDARD.encode(data).into_bytes(),
                (false, false) => data,
            };
            data.push(b'\n');
            print_raw(&data)?;
            stat_if(stat, &found.stat)
        }
        Remote::Create { sequential, ephemeral, container, ttl, path, data, acl } => {
            let mode = match (container, ephemeral, ttl.is_some(), sequential) {
                (true, ..) => CreateMode::Container,
                (_, true, _, false) => CreateMode::Ephemeral,
                (_, true, _, true) => CreateMode::EphemeralSequential,
                (_, _, true, false) => CreateMode::PersistentWithTtl,
                (_, _, true, true) => CreateMode::PersistentSequentialWithTtl,
                (.., false) => CreateMode::Persistent,
                (.., true) => CreateMode::PersistentSequential,
            };
            // A sequential node below the root has the path "/" and a number.
            let outer = if sequential { format!("{}{path}", session.root()) } else { session.outer(&path) };
            let (data, acl, flags) = (data.map(String::into_bytes), acl.0, mode.flags());
            let request = match ttl {
                Some(ttl) => Request::CreateTtl(CreateTtlRequest { path: outer, data, acl, flags, ttl }),
                None if container => {
                    Request::CreateContainer(CreateRequest { path: outer, data, acl, flags })
                }
                None => Request::Create(CreateRequest { path: outer, data, acl, flags }),
            };
            let created: PathResponse = ask(session, &path, request)?;
            format!("Created {}\n", printable(session.inner(&created.path)))
        }
        Remote::Set { stat, version, base64, path, data } => {
            let data = Some(line::bytes(&data, base64).map_err(Failure::usage)?);
            let request = SetDataRequest { path: session.outer(&path), data, version };
            stat_if(stat, &ask(session, &path, Request::SetData(request))?)
        }
        Remote::Delete { version, path } => {
            return ask(
                session,
                &path,
                Request::Delete(DeleteRequest { path: session.outer(&path), version }),
            );
        }
        Remote::Deleteall { batch, path } => return delete_all(session, &path, batch),
        Remote::Stat { watch, watching, path } => {
            shown::stat(&ask(session, &path, Request::Exists(read(&path, watch || watching.is_some())))?)
        }
        Remote::Sync { path } => {
            ask::<()>(session, &path, Request::Sync(named(&path)))?;
            "Sync is OK\n".to_owned()
        }
        Remote::GetAcl { stat, path } => {
            let found: GetAclResponse = ask(session, &path, Request::GetAcl(named(&path)))?;
            found.acl.iter().map(shown::acl).collect::<String>() + &stat_if(stat, &found.stat)
        }
        Remote::SetAcl { stat, version, recursive, path, acl } => {
            let set = |path: &str| {
                let request = SetAclRequest { path: session.outer(path), acl: acl.0.clone(), version };
                ask::<Stat>(session, path, Request::SetAcl(request))
            };
            if !recursive {
                return output::print(&stat_if(stat, &set(&path)?));
            }
            // The whole subtree is listed first, since the new ACL may forbid that.
            let failures = subtree(session, &path, false)?.into_iter().filter_map(|path| set(&path).err());
            let last = failures.reduce(|earlier, next| {
                output::complain(&earlier.message);
                next
            });
            return last.map_or(Ok(()), Err);
        }
        Remote::Addauth { scheme, auth } => {
            let auth = auth.unwrap_or_default().into_bytes();
            return ask(session, "", Request::Auth(AuthRequest { kind: 0, scheme, auth }));
        }
        Remote::Whoami => {
            let found: WhoAmIResponse = ask(session, "", Request::WhoAmI(()))?;
            let lines = found
                .clients
                .iter()
                .map(|one| format!("{}: {}\n", printable(&one.auth_scheme), printable(&one.user)));
            "Auth scheme: User\n".to_owned() + &lines.collect::<String>()
        }
        Remote::GetEphemerals { prefix } => {
            let found: GetChildrenResponse = ask(session, &prefix, Request::GetEphemerals(named(&prefix)))?;
            shown::list(found.children.iter().map(|path| session.inner(path).to_owned()).collect())
        }
        Remote::GetAllChildrenNumber { path } => {
            let found: NumberResponse = ask(session, &path, Request::GetAllChildrenNumber(named(&path)))?;
            format!("{}\n", found.number)
        }
        Remote::AddWatch { mode, path } => {
            return ask(
                session,
                &path,
                Request::AddWatch(AddWatchRequest { path: session.outer(&path), mode: mode as i32 }),
            );
        }
        Remote::Removewatches { children, data, persistent, recursive, any, local, path } => {
            let kinds = [
                (children, watcher::CHILDREN),
                (data, watcher::DATA),
                (persistent, watcher::PERSISTENT),
                (recursive, watcher::PERSISTENT_RECURSIVE),
                (any, watcher::ANY),
            ];
            let kind =
                kinds.into_iter().find(|(is_given, _)| *is_given).map_or(watcher::ANY, |(_, kind)| kind);
            let request = WatchesRequest { path: session.outer(&path), kind };
            return match session.ask::<()>(Request::RemoveWatches(request.clone())) {
                Err(ErrorCode::ConnectionLoss) if local => {
                    session.forget(request);
                    Ok(())
                }
                removed => removed.map_err(|error| failure(error, &path)),
            };
        }
        Remote::Config { clients, watch, stat } => {
            let request = Request::GetData(ReadRequest { path: CONFIG.to_owned(), watch });
            let found: GetDataResponse = ask(session, CONFIG, request)?;
            let members = String::from_utf8_lossy(found.data.as_deref().unwrap_or(b"null")).into_owned();
            let members = if clients { shown::client_addresses(&members) } else { members };
            format!("{}\n{}", printable_lines(&members), stat_if(stat, &found.stat))
        }
        Remote::Reconfig { stat, version, file, members, add, remove } => {
            let listed = file.map(|file| {
                let text = highwater_text::read(&file, input::LARGE)
                    .map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
                let lines =
                    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
                Ok::<_, Failure>(lines.collect::<Vec<_>>().join(","))
            });
            let lower = |text: Option<String>| text.map(|text| text.to_lowercase());
            let (members, current) = (listed.transpose()?.or(lower(members)), version.unwrap_or(-1));
            let request = ReconfigRequest { joining: lower(add), leaving: lower(remove), members, current };
            let found: GetDataResponse = ask(session, "", Request::Reconfig(request))?;
            let members = String::from_utf8_lossy(found.data.as_deref().unwrap_or_default());
            format!(
                "Committed new configuration:\n{}\n{}",
                printable_lines(&members),
                stat_if(stat, &found.stat)
            )
        }
    };
    output::print(&text)
}

/// Sends a request. An error names `path`.
fn ask<R: Record>(session: &Session, path: &str, request: Request) -> Result<R, Failure> {
    session.ask(request).map_err(|error| failure(error, path))
}

/// Scripts look for the words of `zkCli.sh`, so an explanation goes on a line of its own.
fn failure(error: ErrorCode, path: &str) -> Failure {
    match shown::error(error, path) {
        (words, None) => Failure::failed(words),
        (words, Some(explanation)) => {
            output::say(&words);
            Failure::failed(format!("{}: {explanation}", printable(path)))
        }
    }
}

/// Prints a node's data byte for byte. A closed pipe is not an error.
fn print_raw(data: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    match out.write_all(data).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::usage(format!("standard output: cannot be written: {error}")))
        }
        _ => Ok(()),
    }
}

/// A node and its descendants, in the order of `ls -R`: a node's children, then what is below each of them.
fn subtree(session: &Session, root: &str, watch: bool) -> Result<Vec<String>, Failure> {
    let read = |path: &str| ReadRequest { path: session.outer(path), watch };
    ask::<()>(session, root, Request::GetData(read(root)))?;
    let (mut paths, mut open) = (vec![root.to_owned()], vec![root.to_owned()]);
    while let Some(path) = open.pop() {
        let mut children = match session.ask::<GetChildrenResponse>(Request::GetChildren(read(&path))) {
            // The node was deleted in the meantime.
            Err(ErrorCode::NoNode) => continue,
            found => found.map_err(|error| failure(error, &path))?.children,
        };
        children.sort();
        let children = children.iter().map(|child| format!("{}/{child}", path.trim_end_matches('/')));
        paths.extend(children.clone());
        open.extend(children.rev());
    }
    Ok(paths)
}

fn delete_all(session: &Session, root: &str, batch: i32) -> Result<(), Failure> {
    let delete = |path: &String| Request::Delete(DeleteRequest { path: session.outer(path), version: -1 });
    let mut paths = subtree(session, root, false)?;
    // Children come after their parents.
    paths.reverse();
    for paths in paths.chunks(usize::try_from(batch).unwrap_or(1).max(1)) {
        let bytes: usize = paths.iter().map(|path| session.root().len() + path.len() + 17).sum();
        if bytes < highwater_jute::MAX_BUFFER / 2 {
            let request = Request::Multi(MultiRequest { ops: paths.iter().map(delete).collect() });
            let done: MultiResponse = ask(session, root, request)?;
            if !matches!(done.results.first(), Some(OpResult::Error(_))) {
                continue;
            }
        }
        // One by one, to pass over nodes that are gone and to name the one that stays.
        for path in paths {
            match session.ask::<()>(delete(path)) {
                Ok(()) | Err(ErrorCode::NoNode) => {}
                Err(error) => return Err(failure(error, path)),
            }
        }
    }
    Ok(())
}
