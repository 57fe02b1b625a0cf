//! ZooKeeper's requests and responses in a few words.

use std::fmt::{self, Display};

use super::{Call, EventType, Op, WatchKind};

/// How many items of a list are named.
const ITEMS_MAX: usize = 4;

/// How many characters of data are shown.
const DATA_MAX: usize = 24;

impl Display for EventType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node{self:?}")
    }
}

impl Display for WatchKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

fn after(prefix: &str, value: Option<impl Display>) -> String {
    value.map(|value| format!("{prefix}{value}")).unwrap_or_default()
}

fn hex(number: Option<i64>) -> Option<String> {
    number.map(|number| format!("{number:#x}"))
}

fn some<T>(items: &[T], show: impl Fn(&T) -> String) -> String {
    let dots = (items.len() > ITEMS_MAX).then(|| "…".to_owned());
    format!("[{}]", items.iter().take(ITEMS_MAX).map(show).chain(dots).collect::<Vec<_>>().join(", "))
}

pub(super) fn data(text: &str) -> String {
    match text.char_indices().nth(DATA_MAX) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

fn call(name: &str, it: &Call, is_write: bool) -> String {
    let flags = [
        (it.ephemeral, " ephemeral"),
        (it.sequential, " sequential"),
        (it.container, " container"),
        (it.watch, " watch"),
    ];
    format!(
        "{name} {}{}{}{}{}{}",
        it.path,
        after(" ", it.data.as_deref().filter(|_| is_write).map(data)),
        after(" version=", it.version.filter(|version| *version != -1)),
        flags.iter().filter_map(|(is_set, word)| is_set.then_some(*word)).collect::<String>(),
        after(" ttl=", it.ttl),
        after(" ", it.kind),
    )
}

pub(super) fn request(op: &Op) -> String {
    match op {
        Op::Fault(fault) => fault.to_string(),
        Op::Create(it) => call("create", it, true),
        Op::Delete(it) => call("delete", it, true),
        Op::SetData(it) => call("setData", it, true),
        Op::SetAcl(it) => call("setACL", it, true) + &after(" ", it.acl.as_ref()),
        Op::Check(it) => call("check", it, true),
        Op::Multi(it) => format!("multi {}", some(&it.ops, request)),
        Op::Exists(it) => call("exists", it, false),
        Op::GetData(it) => call("getData", it, false),
        Op::GetChildren(it) => call("getChildren", it, false),
        Op::GetAcl(it) => call("getACL", it, false),
        Op::GetAllChildrenNumber(it) => call("getAllChildrenNumber", it, false),
        Op::GetEphemerals(it) => call("getEphemerals", it, false),
        Op::MultiRead(it) => format!("multiRead {}", some(&it.ops, request)),
        Op::Sync(_) => "sync".to_owned(),
        Op::Ping(_) => "ping".to_owned(),
        Op::AddWatch(it) => call("addWatch", it, false),
        Op::CheckWatches(it) => call("checkWatches", it, false),
        Op::RemoveWatches(it) => call("removeWatches", it, false),
        Op::SetWatches(it) => {
            let paths: Vec<&String> = it.lists().flat_map(|(_, paths)| paths).collect();
            format!("setWatches since {:#x} {}", it.relative_zxid, some(&paths, ToString::to_string))
        }
        Op::Event(_) => "(watches)".to_owned(),
        Op::Connect(it) => {
            let password = if it.wrong_password { " with a wrong password" } else { "" };
            format!(
                "connect{}{}{password}",
                after(" session=", hex(it.resume)),
                after(" seen=", hex(it.last_zxid))
            )
        }
        Op::Close(_) => "closeSession".to_owned(),
        Op::Abandon(_) => "(falls silent)".to_owned(),
        Op::Leader(_) => "srvr".to_owned(),
        Op::Invalid(_) => "(reads)".to_owned(),
    }
}

/// A response without its zxid.
fn body(op: &Op) -> String {
    let text = match (op, op.call()) {
        (_, Some(Call { result: Some(result), .. })) => result.clone(),
        (Op::Multi(it) | Op::MultiRead(it), _) => some(&it.ops, body),
        (Op::Event(it), _) => format!("{} {}", it.event, it.path),
        (Op::Connect(it), _) => after("session ", hex(it.session)) + &after(" timeout=", it.timeout),
        (Op::Leader(it), _) => format!("leader{}", after(" of epoch ", it.epoch)),
        (Op::Invalid(it), _) => it.found.clone(),
        (_, Some(it)) => {
            let (stat, is_read) = (it.stat.as_deref(), !op.is_write());
            let counter = match op {
                Op::GetChildren(_) => after(" cversion=", stat.and_then(|stat| stat.cversion)),
                Op::GetAcl(_) | Op::SetAcl(_) => after(" aversion=", stat.and_then(|stat| stat.aversion)),
                _ => after(" version=", stat.and_then(|stat| stat.version)),
            };
            format!(
                "{}{}{}{}{}{counter}",
                after(" ", it.created.as_ref().filter(|_| it.sequential)),
                after(" ", it.data.as_deref().filter(|_| is_read).map(data)),
                after(" ", it.acl.as_ref().filter(|_| is_read)),
                after(" ", it.children.as_ref().map(|names| some(names, String::clone))),
                after(" ", it.count),
            )
        }
        _ => String::new(),
    };
    if text.is_empty() { "ok".to_owned() } else { text.trim_start().to_owned() }
}

pub(super) fn response(op: &Op) -> String {
    body(op) + &after(" zxid=", hex(op.header().and_then(|(_, zxid)| zxid)))
}
