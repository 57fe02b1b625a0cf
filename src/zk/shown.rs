//! Formats what a server sends as `zkCli.sh` does. Names are escaped for the terminal.

use highwater_coordination::java_date;
use highwater_jute::connect::{WatcherEvent, event};
use highwater_jute::data::perms;
use highwater_jute::{Acl, ErrorCode, Stat};
use highwater_text::printable;

/// The letters of the permissions, in the order in which they are printed.
pub(super) const PERMISSIONS: [(char, i32); 5] = [
    ('c', perms::CREATE),
    ('d', perms::DELETE),
    ('r', perms::READ),
    ('w', perms::WRITE),
    ('a', perms::ADMIN),
];

/// The kinds of event with which the client reports that it has removed a watch.
pub(super) const DATA_WATCH_REMOVED: i32 = 5;
pub(super) const CHILD_WATCH_REMOVED: i32 = 6;
pub(super) const PERSISTENT_WATCH_REMOVED: i32 = 7;

pub(super) fn stat(stat: &Stat) -> String {
    let fields = [
        format!("cZxid = {:#x}", stat.czxid),
        format!("ctime = {}", java_date(stat.ctime)),
        format!("mZxid = {:#x}", stat.mzxid),
        format!("mtime = {}", java_date(stat.mtime)),
        format!("pZxid = {:#x}", stat.pzxid),
        format!("cversion = {}", stat.cversion),
        format!("dataVersion = {}", stat.version),
        format!("aclVersion = {}", stat.aversion),
        format!("ephemeralOwner = {:#x}", stat.ephemeral_owner),
        format!("dataLength = {}", stat.data_length),
        format!("numChildren = {}", stat.num_children),
    ];
    fields.join("\n") + "\n"
}

pub(super) fn list(mut names: Vec<String>) -> String {
    names.sort();
    format!("[{}]\n", printable(&names.join(", ")))
}

pub(super) fn acl(acl: &Acl) -> String {
    let letters: String =
        PERMISSIONS.iter().filter(|(_, bit)| acl.perms & bit != 0).map(|(letter, _)| letter).collect();
    let escaped = |text: &str| {
        printable(&text.replace('%', "%25").replace(',', "%2C").replace('}', "%7D")).into_owned()
    };
    format!("'{},'{}\n: {letters}\n", escaped(&acl.id.scheme), escaped(&acl.id.id))
}

pub(super) fn event(event: &WatcherEvent, zxid: i64) -> String {
    let kind = match event.kind {
        event::NODE_CREATED => "NodeCreated",
        event::NODE_DELETED => "NodeDeleted",
        event::NODE_DATA_CHANGED => "NodeDataChanged",
        event::NODE_CHILDREN_CHANGED => "NodeChildrenChanged",
        DATA_WATCH_REMOVED => "DataWatchRemoved",
        CHILD_WATCH_REMOVED => "ChildWatchRemoved",
        PERSISTENT_WATCH_REMOVED => "PersistentWatchRemoved",
        _ => "None",
    };
    let path = printable(&event.path);
    format!("\nWATCHER::\n\nWatchedEvent state:SyncConnected type:{kind} path:{path} zxid: {zxid}\n")
}

/// A table of sixteen bytes a row.
pub(super) fn hex_dump(data: &[u8]) -> String {
    if data.is_empty() {
        return String::new();
    }
    let line = "-".repeat(49);
    let rule = format!("+--------+{line}+----------------+");
    let columns: Vec<String> = (0..16).map(|column| format!("{column:2x}")).collect();
    let mut rows =
        vec![format!("{:9}+{line}+", ""), format!("{:9}| {} |", "", columns.join(" ")), rule.clone()];
    for (row, bytes) in data.chunks(16).enumerate() {
        let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let letter = |byte: &u8| if (0x20..0x7f).contains(byte) { char::from(*byte) } else { '.' };
        let letters: String = bytes.iter().map(letter).collect();
        rows.push(format!("|{:08x}| {:48}|{letters:16}|", row * 16, digits.join(" ")));
    }
    rows.push(rule);
    rows.join("\n")
}

/// The version and the client addresses in the data of `/zookeeper/config`.
pub(super) fn client_addresses(members: &str) -> String {
    let version = members.lines().find_map(|line| line.strip_prefix("version=")).unwrap_or_default();
    let addresses: Vec<&str> = members.lines().filter_map(|line| Some(line.split_once(';')?.1)).collect();
    format!("{version} {}", addresses.join(","))
}

/// The words of `zkCli.sh` for an error, and an explanation if there is more to say.
pub(super) fn error(error: ErrorCode, path: &str) -> (String, Option<&'static str>) {
    let (words, explanation) = match error {
        ErrorCode::NoNode => ("Node does not exist:", Some("the node or its parent does not exist")),
        ErrorCode::NodeExists => ("Node already exists:", Some("the node already exists")),
        ErrorCode::NotEmpty => {
            ("Node not empty:", Some("the node has children; use deleteall to remove them too"))
        }
        ErrorCode::BadVersion => {
            ("version No is not valid :", Some("the version does not match; use stat to see the current one"))
        }
        ErrorCode::NoChildrenForEphemerals => ("Ephemerals cannot have children:", None),
        ErrorCode::NotReadOnly => ("Not a read-only call:", None),
        ErrorCode::InvalidAcl => ("Acl is not valid :", None),
        ErrorCode::NoAuth => ("Insufficient permission :", None),
        ErrorCode::BadArguments => ("Arguments are not valid :", None),
        ErrorCode::QuotaExceeded => ("Quota has exceeded :", None),
        other => {
            let place = if path.is_empty() { String::new() } else { format!(" for {}", printable(path)) };
            return (format!("KeeperErrorCode = {other}{place}"), None);
        }
    };
    (format!("{words} {}", printable(path)), explanation)
}
