//! Turns the operations of a history into requests, and fills their responses in.

use highwater_conformance_history::zookeeper::{Call, Op, Stat, WatchKind, is_name, is_path};
use highwater_jute::request::{
    AddWatchRequest, CheckRequest, CreateRequest, CreateTtlRequest, DeleteRequest, MultiRequest, PathRequest,
    ReadRequest, SetAclRequest, SetDataRequest, SetWatches2Request, SetWatchesRequest, WatchesRequest,
    watcher,
};
use highwater_jute::response::OpResult;
use highwater_jute::{self as jute, Acl, CreateMode, ErrorCode, Id, Request, Response};

/// The data that stands for null, which readers can tell from empty.
pub(super) const NULL: &str = "null";

/// The users that clients authenticate as, and the hash of each with [`PASSWORD`].
const USERS: [(&str, &str); 2] =
    [("alice", "aYXlLOpEooaV1cRAvUL1fp9Qt7E="), ("bob", "fyVmFCwVbTJYrznoSu1koqYEYF0=")];
pub(super) const PASSWORD: &str = "secret";

/// In the order of their bits.
pub(super) const PERMISSIONS: &str = "rwcda";

/// How long a name or label from a server may be.
const TEXT_MAX: usize = 200;

/// A label, padded to a size with bytes that depend on it.
fn padded(label: &str, size: usize) -> Vec<u8> {
    let mut bytes = format!("{label}|").repeat(size.div_ceil(label.len() + 1)).into_bytes();
    bytes.truncate(size);
    bytes
}

fn bytes(call: &Call) -> Option<Vec<u8>> {
    let label = call.data.as_deref().filter(|label| *label != NULL)?;
    Some(padded(label, call.size.map_or(label.len(), |size| size as usize)))
}

/// Records data by its label if it is intact, and otherwise by its checksum.
fn note_data(call: &mut Call, bytes: Option<Vec<u8>>) {
    let label = bytes.as_deref().map_or(NULL.to_owned(), |bytes| {
        let label = std::str::from_utf8(bytes.split(|byte| *byte == b'|').next().unwrap_or_default());
        match label {
            Ok(label) if label.len() <= TEXT_MAX && padded(label, bytes.len()) == bytes => label.to_owned(),
            _ => format!("damaged, CRC {:08x}", crc32fast::hash(bytes)),
        }
    });
    let size = bytes.map_or(0, |bytes| bytes.len());
    (call.size, call.data) = ((size != label.len()).then_some(size as i32), Some(label));
}

/// Parses `SCHEME:ID:PERMISSIONS,…`. The names of [`USERS`] get their hashes.
pub(super) fn parse_acl(text: &str) -> Vec<Acl> {
    let entry = |entry: &str| {
        let ((scheme, name), letters) =
            entry.rsplit_once(':').and_then(|it| Some((it.0.split_once(':')?, it.1)))?;
        let hash = USERS.iter().find(|(user, _)| *user == name).map(|(_, hash)| format!(":{hash}"));
        let perms = letters.chars().filter_map(|letter| Some(1 << PERMISSIONS.find(letter)?)).sum();
        Some(Acl {
            perms,
            id: Id { scheme: scheme.to_owned(), id: name.to_owned() + &hash.unwrap_or_default() },
        })
    };
    text.split(',').filter_map(entry).collect()
}

fn acl(call: &Call) -> Vec<Acl> {
    call.acl.as_deref().map_or_else(Acl::open, parse_acl)
}

fn acl_text(acl: &[Acl]) -> String {
    let entry = |Acl { perms, id }: &Acl| {
        let letters = (0..).zip(PERMISSIONS.chars()).filter(|(bit, _)| perms & 1 << bit != 0);
        let name = id.id.split(':').next().unwrap_or_default();
        format!("{}:{name}:{}", id.scheme, letters.map(|(_, letter)| letter).collect::<String>())
    };
    acl.iter().map(entry).collect::<Vec<_>>().join(",")
}

fn create(call: &Call) -> Request {
    let (path, data, acl) = (call.path.clone(), bytes(call), acl(call));
    if let Some(ttl) = call.ttl {
        let flags = CreateMode::PersistentWithTtl.flags();
        return Request::CreateTtl(CreateTtlRequest { path, data, acl, flags, ttl: ttl.into() });
    }
    let flags = i32::from(call.ephemeral) + 2 * i32::from(call.sequential) + 4 * i32::from(call.container);
    let request = CreateRequest { path, data, acl, flags };
    match call.stat {
        _ if call.container => Request::CreateContainer(request),
        Some(_) => Request::Create2(request),
        None => Request::Create(request),
    }
}

/// A `create` or `getChildren` asks for the stat if it has an empty one. Lines that are no requests become pings.
pub(super) fn request(op: &Op) -> Request {
    let (path, version) =
        op.call().map(|call| (call.path.clone(), call.version.unwrap_or(-1))).unwrap_or_default();
    let watches = |call: &Call| {
        let kind = match call.kind {
            Some(WatchKind::Data) => watcher::DATA,
            Some(WatchKind::Children) => watcher::CHILDREN,
            Some(WatchKind::Persistent) => watcher::PERSISTENT,
            Some(WatchKind::Recursive) => watcher::PERSISTENT_RECURSIVE,
            _ => watcher::ANY,
        };
        WatchesRequest { path: call.path.clone(), kind }
    };
    match op {
        Op::Create(it) => create(it),
        Op::Delete(_) => Request::Delete(DeleteRequest { path, version }),
        Op::SetData(it) => Request::SetData(SetDataRequest { path, data: bytes(it), version }),
        Op::SetAcl(it) => Request::SetAcl(SetAclRequest { path, acl: acl(it), version }),
        Op::Check(_) => Request::Check(CheckRequest { path, version }),
        Op::Multi(it) => Request::Multi(MultiRequest { ops: it.ops.iter().map(request).collect() }),
        Op::MultiRead(it) => Request::MultiRead(MultiRequest { ops: it.ops.iter().map(request).collect() }),
        Op::Exists(it) => Request::Exists(ReadRequest { path, watch: it.watch }),
        Op::GetData(it) => Request::GetData(ReadRequest { path, watch: it.watch }),
        Op::GetChildren(it) if it.stat.is_some() => {
            Request::GetChildren2(ReadRequest { path, watch: it.watch })
        }
        Op::GetChildren(it) => Request::GetChildren(ReadRequest { path, watch: it.watch }),
        Op::GetAcl(_) => Request::GetAcl(PathRequest { path }),
        Op::GetAllChildrenNumber(_) => Request::GetAllChildrenNumber(PathRequest { path }),
        Op::GetEphemerals(_) => Request::GetEphemerals(PathRequest { path }),
        Op::Sync(_) => Request::Sync(PathRequest { path: "/".to_owned() }),
        Op::AddWatch(it) => {
            Request::AddWatch(AddWatchRequest { path, mode: (it.kind == Some(WatchKind::Recursive)).into() })
        }
        Op::CheckWatches(it) => Request::CheckWatches(watches(it)),
        Op::RemoveWatches(it) => Request::RemoveWatches(watches(it)),
        Op::SetWatches(it) => {
            let (relative_zxid, data, exist, child) =
                (it.relative_zxid, it.data.clone(), it.exist.clone(), it.child.clone());
            if it.persistent.is_empty() && it.recursive.is_empty() {
                return Request::SetWatches(SetWatchesRequest { relative_zxid, data, exist, child });
            }
            let (persistent, recursive) = (it.persistent.clone(), it.recursive.clone());
            Request::SetWatches2(SetWatches2Request {
                relative_zxid,
                data,
                exist,
                child,
                persistent,
                recursive,
            })
        }
        Op::Close(_) => Request::CloseSession(()),
        _ => Request::Ping(()),
    }
}

/// The name of an error code, as histories have it.
pub(super) fn error_name(code: i32) -> String {
    match ErrorCode::from_number(code) {
        Some(code) => format!("{code:?}"),
        None if code == 0 => "Ok".to_owned(),
        None => format!("Error{code}"),
    }
}

fn note_stat(call: &mut Call, it: jute::Stat) -> Result<(), String> {
    if it.czxid.min(it.mzxid).min(it.pzxid) < 0 {
        return Err(format!("a stat with a negative zxid for {}", call.path));
    }
    call.stat = Some(Box::new(Stat {
        czxid: Some(it.czxid),
        mzxid: Some(it.mzxid),
        pzxid: Some(it.pzxid),
        ctime: Some(it.ctime),
        mtime: Some(it.mtime),
        version: Some(it.version),
        cversion: Some(it.cversion),
        aversion: Some(it.aversion),
        ephemeral_owner: Some(it.ephemeral_owner),
        data_length: Some(it.data_length),
        num_children: Some(it.num_children),
    }));
    Ok(())
}

/// Admits a path or a name from a server.
pub(super) fn valid(text: String, is_valid: fn(&str) -> bool) -> Result<String, String> {
    match text.len() <= TEXT_MAX && is_valid(&text) {
        true => Ok(text),
        false => Err(format!("the invalid path or name {:?}", text.chars().take(40).collect::<String>())),
    }
}

fn note_children(call: &mut Call, names: Vec<String>, is_valid: fn(&str) -> bool) -> Result<(), String> {
    call.children = Some(names.into_iter().map(|name| valid(name, is_valid)).collect::<Result<_, _>>()?);
    Ok(())
}

fn note_result(op: &mut Op, result: OpResult) -> Result<(), String> {
    let response = match (&*op, result) {
        (_, OpResult::Error(code)) => {
            op.call_mut().into_iter().for_each(|call| call.result = Some(error_name(code)));
            return Ok(());
        }
        (Op::Create(_), OpResult::Create(it)) => Response::Create(it),
        (Op::Create(_), OpResult::Create2(it)) => Response::Create2(it),
        (Op::SetData(_), OpResult::SetData(it)) => Response::SetData(it),
        (Op::GetData(_), OpResult::GetData(it)) => Response::GetData(it),
        (Op::GetChildren(_), OpResult::GetChildren(it)) => Response::GetChildren(it),
        (Op::Delete(_), OpResult::Delete) | (Op::Check(_), OpResult::Check) => return Ok(()),
        _ => return Err("a result of the wrong type in a multi".to_owned()),
    };
    respond(op, response)
}

/// Fills a response in. Fails with what makes it invalid.
pub(super) fn respond(op: &mut Op, response: Response) -> Result<(), String> {
    if let (Op::Multi(multi) | Op::MultiRead(multi), Response::Multi(it) | Response::MultiRead(it)) =
        (&mut *op, &response)
    {
        if multi.ops.len() != it.results.len() {
            return Err(format!(
                "{} results for a multi of {} operations",
                it.results.len(),
                multi.ops.len()
            ));
        }
        return multi
            .ops
            .iter_mut()
            .zip(&it.results)
            .try_for_each(|(op, result)| note_result(op, result.clone()));
    }
    let Some(call) = op.call_mut() else { return Ok(()) };
    call.stat = None;
    match response {
        Response::Create(it) => call.created = Some(valid(it.path, is_path)?),
        Response::Create2(it) | Response::CreateContainer(it) | Response::CreateTtl(it) => {
            call.created = Some(valid(it.path, is_path)?);
            note_stat(call, it.stat)?;
        }
        Response::Exists(stat) | Response::SetData(stat) | Response::SetAcl(stat) => note_stat(call, stat)?,
        Response::GetData(it) => {
            note_data(call, it.data);
            note_stat(call, it.stat)?;
        }
        Response::GetAcl(it) => {
            call.acl = Some(acl_text(&it.acl));
            note_stat(call, it.stat)?;
        }
        Response::GetChildren(it) => note_children(call, it.children, is_name)?,
        Response::GetChildren2(it) => {
            note_children(call, it.children, is_name)?;
            note_stat(call, it.stat)?;
        }
        Response::GetEphemerals(it) => note_children(call, it.children, is_path)?,
        Response::GetAllChildrenNumber(it) => call.count = Some(it.number),
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_recorded_by_its_label_only_if_every_byte_is_intact() {
        for (label, size) in [("w1-7", None), ("w1-7", Some(5000)), ("", None), (NULL, Some(0))] {
            let written = Call { data: Some(label.to_owned()), size, ..Call::default() };
            let mut read = Call::default();
            note_data(&mut read, bytes(&written));
            assert_eq!(read, written);
        }
        let (mut damaged, mut read) = (padded("w1-7", 5000), Call::default());
        damaged[4000] ^= 1;
        note_data(&mut read, Some(damaged));
        assert!(read.data.is_some_and(|data| data.starts_with("damaged")));
    }
}
