//! The operations of ZooKeeper's clients, and their checks.
//!
//! ```text
//! operations ──► index ──► tree: replays them by zxid ──► watches: replays each connection's events
//!                  └─────► registers ──► search: linearizability of each znode, which needs no zxids
//! ```

#![allow(missing_docs, reason = "specs/histories/zookeeper.md describes each field")]

pub(crate) mod checks;
mod index;
mod paths;
mod registers;
mod search;
#[cfg(test)]
mod tests;
mod tree;
mod watches;
mod words;
mod zxids;

use serde::{Deserialize, Serialize};

use crate::fields::{fields, is_default};
use crate::lines::Header;
use crate::operation::{Fault, Node, Operation, Outcome, Protocol};
use crate::{History, Operations};

/// The `error` of a request that the client gave up on while its connection was still open.
pub const NO_RESPONSE: &str = "no response";

/// The most components of a path.
const DEPTH_MAX: usize = 256;

/// A request and its response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Op {
    Fault(Fault),
    Create(Call),
    Delete(Call),
    SetData(Call),
    SetAcl(Call),
    Check(Call),
    Multi(Multi),
    Exists(Call),
    GetData(Call),
    GetChildren(Call),
    GetAcl(Call),
    GetAllChildrenNumber(Call),
    GetEphemerals(Call),
    MultiRead(Multi),
    Sync(Plain),
    Ping(Plain),
    AddWatch(Call),
    CheckWatches(Call),
    RemoveWatches(Call),
    SetWatches(Box<SetWatches>),
    Event(Event),
    Connect(Connect),
    Close(Plain),
    Abandon(Plain),
    Leader(Leader),
    Invalid(Invalid),
}

fields! {
    Stat {
        ; czxid: Option<i64>, mzxid: Option<i64>, pzxid: Option<i64>, ctime: Option<i64>, mtime: Option<i64>,
        version: Option<i32>, cversion: Option<i32>, aversion: Option<i32>, ephemeral_owner: Option<i64>,
        data_length: Option<i32>, num_children: Option<i32>,
    }
    Call {
        path: String;
        xid: Option<u32>, data: Option<String>, size: Option<i32>, acl: Option<String>, version: Option<i32>,
        ephemeral: bool, sequential: bool, container: bool, ttl: Option<u32>, watch: bool, kind: Option<WatchKind>,
        zxid: Option<i64>, created: Option<String>, stat: Option<Box<Stat>>, children: Option<Vec<String>>,
        count: Option<i32>, result: Option<String>,
    }
    Multi { ops: Vec<Op>; xid: Option<u32>, zxid: Option<i64> }
    Plain { ; xid: Option<u32>, zxid: Option<i64> }
    SetWatches {
        relative_zxid: i64;
        xid: Option<u32>, data: Vec<String>, exist: Vec<String>, child: Vec<String>, persistent: Vec<String>,
        recursive: Vec<String>, zxid: Option<i64>,
    }
    Event { path: String, event: EventType; after: Option<u32>, zxid: Option<i64> }
    Connect {
        ; resume: Option<i64>, last_zxid: Option<i64>, wrong_password: bool, identities: Option<Vec<String>>,
        session: Option<i64>, timeout: Option<u32>,
    }
    Leader { ; leader: Option<Node>, epoch: Option<u32> }
    Invalid { found: String; }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum EventType {
    #[default]
    Created,
    Deleted,
    DataChanged,
    ChildrenChanged,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum WatchKind {
    Data,
    Children,
    Persistent,
    Recursive,
    Any,
}

/// Matches the operations that name one znode.
macro_rules! calls {
    ($call:pat) => {
        Op::Create($call)
            | Op::Delete($call)
            | Op::SetData($call)
            | Op::SetAcl($call)
            | Op::Check($call)
            | Op::Exists($call)
            | Op::GetData($call)
            | Op::GetChildren($call)
            | Op::GetAcl($call)
            | Op::GetAllChildrenNumber($call)
            | Op::GetEphemerals($call)
            | Op::AddWatch($call)
            | Op::CheckWatches($call)
            | Op::RemoveWatches($call)
    };
}

/// Evaluates an expression with the `xid` and `zxid` of a request.
macro_rules! with_header {
    ($op:expr, $it:ident => $expression:expr) => {
        match $op {
            calls!($it) => Some($expression),
            Op::Multi($it) | Op::MultiRead($it) => Some($expression),
            Op::Sync($it) | Op::Ping($it) | Op::Close($it) => Some($expression),
            Op::SetWatches($it) => Some($expression),
            _ => None,
        }
    };
}

impl Op {
    pub fn call(&self) -> Option<&Call> {
        if let calls!(call) = self { Some(call) } else { None }
    }

    pub fn call_mut(&mut self) -> Option<&mut Call> {
        if let calls!(call) = self { Some(call) } else { None }
    }

    /// The `xid` and `zxid` of a request, and `None` for any other line.
    pub fn header(&self) -> Option<(Option<u32>, Option<i64>)> {
        with_header!(self, it => (it.xid, it.zxid))
    }

    pub fn header_mut(&mut self) -> Option<(&mut Option<u32>, &mut Option<i64>)> {
        with_header!(self, it => (&mut it.xid, &mut it.zxid))
    }

    /// Whether the leader makes it a transaction on znodes.
    pub fn is_write(&self) -> bool {
        use Op::{Check, Create, Delete, Multi, SetAcl, SetData};
        matches!(self, Create(_) | Delete(_) | SetData(_) | SetAcl(_) | Check(_) | Multi(_))
    }

    /// The operations of a multi, or else itself.
    fn parts(&self) -> &[Self] {
        match self {
            Self::Multi(multi) | Self::MultiRead(multi) => &multi.ops,
            _ => std::slice::from_ref(self),
        }
    }

    fn problem(&self, is_ok: bool) -> Option<&'static str> {
        let is_bad = |path: &String| !is_path(path);
        let zxids = self.call().and_then(|call| call.stat.as_ref()).map(|it| [it.czxid, it.mzxid, it.pzxid]);
        let mut zxids = zxids.into_iter().flatten().chain(self.header().map(|(_, zxid)| zxid)).flatten();
        Some(match self {
            _ if zxids.any(|zxid| zxid < 0) => "a zxid is negative; leave it out if there is none",
            Self::Create(it) if it.sequential && !is_bad(&format!("{}0", it.path)) => match &it.created {
                None if is_ok => "add the path that was `created`",
                Some(created) if is_bad(created) => "`created` must be an absolute path",
                _ => return None,
            },
            calls!(Call { path, .. }) | Self::Event(Event { path, .. }) if is_bad(path) => {
                "`path` must be absolute, without an empty component, and at most 256 deep"
            }
            Self::SetWatches(it) if it.lists().any(|(_, paths)| paths.iter().any(is_bad)) => {
                "each watched path must be absolute, without an empty component"
            }
            Self::Exists(it) if is_ok && it.stat.is_none() => {
                "add the `stat`, at least as {}; if there was no znode, it `failed` with the `error` NoNode"
            }
            Self::GetChildren(it) | Self::GetEphemerals(it) if is_ok && it.children.is_none() => {
                "add the `children`"
            }
            Self::GetChildren(Call { children: Some(names), .. })
                if !names.iter().all(|name| is_name(name)) =>
            {
                "`children` must be names, not paths"
            }
            Self::GetEphemerals(Call { children: Some(paths), .. }) if paths.iter().any(is_bad) => {
                "`children` must be absolute paths"
            }
            Self::AddWatch(it) if !matches!(it.kind, Some(WatchKind::Persistent | WatchKind::Recursive)) => {
                "`kind` must be persistent or recursive"
            }
            Self::Multi(it) if !it.ops.iter().all(|op| op.is_write() && op.call().is_some()) => {
                "a multi may hold only create, delete, set-data and check"
            }
            Self::MultiRead(it)
                if !it.ops.iter().all(|op| matches!(op, Self::GetData(_) | Self::GetChildren(_))) =>
            {
                "a multi-read may hold only get-data and get-children"
            }
            Self::Multi(it) | Self::MultiRead(it) => {
                let has_result = |op: &Self| op.call().is_some_and(|call| call.result.is_some());
                return it.ops.iter().find_map(|op| op.problem(is_ok && !has_result(op)));
            }
            Self::Connect(it) if is_ok && it.session.is_none() => "add the id of the `session`",
            Self::Leader(it) if is_ok && it.leader.is_none() => "add the node that is the `leader`",
            _ => return None,
        })
    }
}

/// Whether a history can hold this path.
pub fn is_path(path: &str) -> bool {
    let is_valid =
        |names: &str| (0..).zip(names.split('/')).all(|(at, name)| at < DEPTH_MAX && is_name(name));
    path == "/" || path.strip_prefix('/').is_some_and(is_valid)
}

/// Whether a history can hold this name of a child.
pub fn is_name(name: &str) -> bool {
    !name.is_empty() && !name.contains('/')
}

impl SetWatches {
    /// Each list, and the kind of watch that it sets.
    fn lists(&self) -> impl Iterator<Item = (WatchKind, &Vec<String>)> {
        use WatchKind::{Children, Data, Persistent, Recursive};
        let paths = [&self.data, &self.exist, &self.child, &self.persistent, &self.recursive];
        [Data, Data, Children, Persistent, Recursive].into_iter().zip(paths)
    }
}

impl Protocol for Op {
    const NAME: &'static str = "zookeeper";

    fn history(operations: Vec<Operation<Self>>) -> History {
        History::new(Header::new(Self::NAME), Operations::ZooKeeper(operations))
    }

    fn from_fault(fault: Fault) -> Self {
        Self::Fault(fault)
    }

    fn as_fault(&self) -> Option<&Fault> {
        if let Self::Fault(fault) = self { Some(fault) } else { None }
    }

    fn request(&self, _: Option<i64>) -> String {
        words::request(self)
    }

    fn response(&self, _: Option<i64>) -> String {
        words::response(self)
    }

    fn election(&self) -> Option<(Node, String)> {
        let Self::Leader(Leader { leader, epoch }) = self else { return None };
        Some(((*leader)?, epoch.map_or_else(|| "leads".to_owned(), |epoch| format!("leads epoch {epoch}"))))
    }

    fn validate(&self, outcome: Outcome) -> Result<(), String> {
        self.problem(outcome == Outcome::Ok).map_or(Ok(()), |problem| Err(problem.to_owned()))
    }
}
