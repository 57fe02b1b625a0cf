//! What each line of a history is: its session and connection, the znodes that it names, and its transaction.

use std::collections::BTreeMap;
use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};

use super::paths::{PathId, Paths};
use super::{Call, Op, words};
use crate::operation::{Action, NEVER, Operation, Outcome, Time};

/// Data or an ACL, numbered.
pub(super) type TextId = u32;

/// The errors that say something about a znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Code {
    NoNode,
    NodeExists,
    BadVersion,
    NotEmpty,
    NoChildrenForEphemerals,
    NoAuth,
    NoWatcher,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Done,
    /// It would have succeeded, but a later operation of its multi failed.
    Undone,
    Rejected(Code),
    /// It had no effect, and shows nothing.
    Failed,
    Unknown,
}

/// Whether an error has this name, as the server, the Java client or kazoo spells it.
pub(super) fn is_error(error: &str, name: &str) -> bool {
    let error = error.trim_end_matches("Error").trim_end_matches("Exception");
    error.eq_ignore_ascii_case(name)
}

fn rejection(error: &str) -> Status {
    use Code::{BadVersion, NoAuth, NoChildrenForEphemerals, NoNode, NoWatcher, NodeExists, NotEmpty};
    let codes = [
        (NoNode, "NoNode"),
        (NodeExists, "NodeExists"),
        (BadVersion, "BadVersion"),
        (NotEmpty, "NotEmpty"),
        (NoChildrenForEphemerals, "NoChildrenForEphemerals"),
        (NoAuth, "NoAuth"),
        (NoWatcher, "NoWatcher"),
    ];
    codes.iter().find(|(_, name)| is_error(error, name)).map_or(Status::Failed, |it| Status::Rejected(it.0))
}

fn status(line: &Operation<Op>, zxid: Option<i64>) -> Status {
    // Client libraries report these for requests that may have left.
    let is_in_doubt = |error| {
        ["ConnectionLoss", "OperationTimeout", "RequestTimeout", "SessionExpired", "SessionMoved"]
            .iter()
            .any(|name| is_error(error, name))
    };
    match (line.outcome, line.error.as_deref()) {
        (Outcome::Ok, _) => Status::Done,
        (Outcome::Failed, Some(error)) if zxid.is_none() && is_in_doubt(error) => Status::Unknown,
        (Outcome::Failed, Some(error)) if line.end.is_some() => rejection(error),
        (Outcome::Failed, _) => Status::Failed,
        (Outcome::Unknown, _) => Status::Unknown,
    }
}

/// What is known of a line.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) status: Status,
    pub(super) session: usize,
    /// The `connect` that opened its connection.
    pub(super) connect: Option<usize>,
    pub(super) xid: Option<u32>,
    /// The zxid in the response's header.
    pub(super) zxid: Option<i64>,
    /// A write's own zxid.
    pub(super) transaction: Option<i64>,
    /// For a write with an unknown outcome, the first read that returned its data.
    pub(super) witness: Option<usize>,
    pub(super) parts: Range<usize>,
}

impl Entry {
    pub(super) fn is_answered(&self) -> bool {
        matches!(self.status, Status::Done | Status::Rejected(_))
    }
}

/// A request for one znode, alone or in a multi.
#[derive(Debug, Clone)]
pub(super) struct Part<'a> {
    pub(super) at: usize,
    pub(super) op: &'a Op,
    pub(super) call: &'a Call,
    pub(super) status: Status,
    pub(super) path: PathId,
    /// False for a sequential create whose number is unknown.
    pub(super) is_named: bool,
    pub(super) data: Option<TextId>,
    pub(super) acl: Option<TextId>,
    /// The znodes that the response lists.
    pub(super) listed: Vec<PathId>,
}

impl Part<'_> {
    pub(super) fn writes_data(&self) -> bool {
        matches!(self.op, Op::Create(_) | Op::SetData(_))
    }

    pub(super) fn may_succeed(&self) -> bool {
        matches!(self.status, Status::Done | Status::Unknown)
    }

    /// The version that it expects.
    pub(super) fn version(&self) -> Option<i64> {
        self.call.version.filter(|version| *version != -1).map(i64::from)
    }

    pub(super) fn mzxid(&self) -> Option<i64> {
        self.call.stat.as_ref()?.mzxid
    }

    /// From when the servers may delete the znode that it creates.
    pub(super) fn expiry(&self, start: Time) -> Time {
        match self.call.ttl {
            _ if self.call.ephemeral || self.call.container => start,
            // The leader's wall clock may run a little fast.
            Some(ttl) => start.saturating_add(Time::from(ttl) * 900),
            None => NEVER,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) id: Option<i64>,
    /// Its lines, by their start.
    pub(super) lines: Vec<usize>,
}

/// A step of a client. A request begins after all that are known to precede it have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Turn {
    Begin(usize),
    End(usize),
}

#[derive(Debug, Default)]
pub(super) struct Index<'a> {
    pub(super) lines: &'a [Operation<Op>],
    pub(super) entries: Vec<Entry>,
    pub(super) parts: Vec<Part<'a>>,
    pub(super) paths: Paths,
    pub(super) texts: Vec<&'a str>,
    text_ids: FxHashMap<&'a str, TextId>,
    pub(super) sessions: Vec<Session>,
    pub(super) session_ids: FxHashMap<i64, usize>,
    /// The lines of each client in each of its sessions, by their start.
    pub(super) clients: Vec<Vec<usize>>,
    /// The parts that write this data, or data that was not recorded, to a path.
    writers: FxHashMap<(PathId, Option<TextId>), Vec<usize>>,
    /// A write that shows that the history has all of a path's data: by zxid, and for paths that are created once.
    first_write: Option<(i64, usize)>,
    only_creates: FxHashMap<PathId, Option<usize>>,
    /// The `leader` lines and the faults, by their start.
    pub(super) leaders: Vec<usize>,
    pub(super) faults: Vec<usize>,
}

impl<'a> Index<'a> {
    pub(super) fn of(lines: &'a [Operation<Op>]) -> Self {
        let mut index = Self { lines, sessions: vec![Session::default()], ..Self::default() };
        lines.iter().enumerate().for_each(|(at, line)| index.add(at, line));
        index.find_sessions();
        index.find_writers();
        index.place_unknown_writes();
        index.note_unplaced_writes();
        index
    }

    fn text(&mut self, text: &'a str) -> TextId {
        *self.text_ids.entry(text).or_insert_with(|| {
            self.texts.push(text);
            (self.texts.len() - 1) as TextId
        })
    }

    fn add(&mut self, at: usize, line: &'a Operation<Op>) {
        let (xid, zxid) = line.op.header().unwrap_or_default();
        let (status, first) = (status(line, zxid), self.parts.len());
        let statuses = match &line.op {
            Op::Multi(multi) if line.is_failed() && status != Status::Unknown => failed_multi(&multi.ops),
            Op::Multi(multi) | Op::MultiRead(multi) => {
                let of = |op: &Op| op.call()?.result.as_deref().filter(|_| line.is_ok()).map(rejection);
                let rest = if matches!(status, Status::Rejected(_)) { Status::Failed } else { status };
                multi.ops.iter().map(|op| of(op).unwrap_or(rest)).collect()
            }
            _ => vec![status],
        };
        for (op, status) in line.op.parts().iter().zip(statuses) {
            self.add_part(at, op, status);
        }
        match &line.op {
            Op::Event(event) => _ = self.paths.add(&event.path),
            Op::SetWatches(it) => it.lists().flat_map(|it| it.1).for_each(|path| _ = self.paths.add(path)),
            _ => {}
        }
        let written = self.parts[first..].iter().filter(|part| part.writes_data()).find_map(Part::mzxid);
        let transaction = match status {
            _ if !line.op.is_write() => None,
            Status::Done => zxid.or(written),
            Status::Rejected(_) => zxid,
            _ => None,
        };
        let (zxid, parts) = (zxid.filter(|_| line.end.is_some()), first..self.parts.len());
        self.entries.push(Entry {
            status,
            session: 0,
            connect: None,
            xid,
            zxid,
            transaction,
            witness: None,
            parts,
        });
    }

    fn add_part(&mut self, at: usize, op: &'a Op, status: Status) {
        let Some(call) = op.call() else { return };
        let is_sequential = matches!(op, Op::Create(_)) && call.sequential;
        let name = if is_sequential { call.created.as_ref() } else { Some(&call.path) };
        let path = match name {
            Some(name) => self.paths.add(name),
            None => self.paths.add_sequence(&call.path),
        };
        let prefix = match op {
            Op::GetChildren(_) => format!("{}/", call.path.trim_end_matches('/')),
            _ => String::new(),
        };
        let names = call.children.iter().flatten();
        let listed = names.map(|name| self.paths.add(&[prefix.as_str(), name].concat())).collect();
        // The servers change these without transactions.
        let is_built_in = call.path.strip_prefix("/zookeeper").is_some_and(|rest| rest.starts_with('/'));
        let status = if is_built_in && !call.watch { Status::Failed } else { status };
        let data = call.data.as_deref().map(|text| self.text(text));
        // The server replaces `auth` with the client's identities.
        let acl = call.acl.as_deref().filter(|acl| !acl.split(',').any(|entry| entry.starts_with("auth:")));
        let acl = acl.map(|text| self.text(text));
        let is_open = |acl: &str| allows(acl, Some(&[]), 'r') == Some(true);
        self.paths.all[path].is_guarded |= !call.acl.as_deref().is_none_or(is_open);
        self.parts.push(Part { at, op, call, status, path, is_named: name.is_some(), data, acl, listed });
    }

    fn find_sessions(&mut self) {
        let lines = self.lines;
        let mut order: Vec<usize> = (0..lines.len()).collect();
        order.sort_by_key(|at| lines[*at].start);
        // Each client's entry in `clients`, its session and its connection.
        let mut current: FxHashMap<&str, (usize, usize, Option<usize>)> = FxHashMap::default();
        for at in order {
            let line = &lines[at];
            let id = match &line.op {
                Op::Fault(_) => {
                    self.faults.push(at);
                    continue;
                }
                Op::Leader(_) => {
                    self.leaders.push(at);
                    continue;
                }
                Op::Connect(connect) if line.is_ok() => connect.session,
                Op::Connect(connect) if connect.resume.is_none() => continue,
                Op::Connect(connect) => connect.resume,
                _ => None,
            };
            let known = current.get(line.client.as_str()).copied();
            let session = match id {
                Some(id) => *self.session_ids.entry(id).or_insert(self.sessions.len()),
                None => known.map_or(self.sessions.len(), |(_, session, _)| session),
            };
            if session == self.sessions.len() {
                self.sessions.push(Session { id, lines: Vec::new() });
            }
            let (client, connect) = match known.filter(|(_, known, _)| *known == session) {
                Some((client, _, connect)) => (client, connect),
                None => (self.clients.len(), None),
            };
            let connect = if id.is_some() && line.is_ok() { Some(at) } else { connect };
            (self.entries[at].session, self.entries[at].connect) = (session, connect);
            self.sessions[session].lines.push(at);
            if id.is_none() || line.is_ok() {
                self.clients.resize_with(self.clients.len().max(client + 1), Vec::new);
                self.clients[client].push(at);
                current.insert(&line.client, (client, session, connect));
            }
        }
    }

    fn find_writers(&mut self) {
        for (number, part) in self.parts.iter().enumerate() {
            if part.writes_data() {
                self.writers.entry((part.path, part.data)).or_default().push(number);
            }
            match (part.op, part.status) {
                (Op::Create(_), Status::Done) => {
                    _ = self.only_creates.entry(part.path).or_insert(Some(part.at))
                }
                (Op::Delete(_), Status::Done | Status::Unknown) => {
                    _ = self.only_creates.insert(part.path, None)
                }
                _ => {}
            }
        }
        self.first_write =
            self.entries.iter().zip(0..).filter_map(|(it, at)| Some((it.transaction?, at))).min();
    }

    /// The parts that may have written what a read returned, failed ones too, and a write which shows that the data is not older than
    /// the history. `None` if the history cannot tell.
    pub(super) fn writers_of(&self, read: &Part<'_>) -> Option<(Vec<&Part<'a>>, usize)> {
        let data = read.data.filter(|_| matches!(read.op, Op::GetData(_)) && read.status == Status::Done)?;
        let first = self.first_write.filter(|(first, _)| read.mzxid() >= Some(*first)).map(|(_, at)| at);
        let only =
            || self.only_creates.get(&read.path).copied().flatten().filter(|_| !self.may_expire(read.path));
        let since = first.or_else(only)?;
        let paths = [Some(read.path), self.paths.sequence_of(read.path)];
        let of = |data| paths.into_iter().flatten().filter_map(move |path| self.writers.get(&(path, data)));
        // Data that is written again and again shows nothing, and would take quadratic time.
        let is_open = of(None).next().is_some() || of(Some(data)).any(|parts| parts.len() > 8);
        (!is_open).then(|| (of(Some(data)).flatten().map(|part| &self.parts[*part]).collect(), since))
    }

    /// Whether the servers may delete what the first create of a path made.
    fn may_expire(&self, path: PathId) -> bool {
        let create = self.only_creates.get(&path).copied().flatten();
        create.is_some_and(|at| self.parts_of(at).iter().any(|part| part.expiry(0) != NEVER))
    }

    /// Gives a write the zxid at which a read saw its data, if no other write has that data.
    fn place_unknown_writes(&mut self) {
        let mut placed: BTreeMap<usize, (Time, usize, Option<i64>)> = BTreeMap::new();
        for read in &self.parts {
            let Some((mut writers, _)) = self.writers_of(read) else { continue };
            writers.retain(|part| part.may_succeed());
            let seen = (self.lines[read.at].ended(), read.at, read.mzxid());
            if let [writer] = writers[..]
                && self.entries[writer.at].transaction.is_none()
                && self.lines[writer.at].start <= seen.0
            {
                placed.entry(writer.at).and_modify(|first| *first = seen.min(*first)).or_insert(seen);
            }
        }
        for (at, (_, witness, zxid)) in placed {
            (self.entries[at].witness, self.entries[at].transaction) = (Some(witness), zxid);
        }
    }

    fn note_unplaced_writes(&mut self) {
        for part in self.parts.iter().filter(|part| part.may_succeed()) {
            let start = self.lines[part.at].start;
            let is_placed = part.is_named && self.entries[part.at].transaction.is_some();
            let unplaced = &mut self.paths.all[part.path].unplaced;
            if matches!(part.op, Op::Create(_)) {
                unplaced.expiry = unplaced.expiry.min(part.expiry(start));
            }
            if part.call.stat.as_ref().and_then(|stat| stat.ephemeral_owner).is_some_and(|owner| owner != 0) {
                unplaced.expiry = 0;
            }
            let first = match part.op {
                _ if is_placed => continue,
                Op::Create(_) => &mut unplaced.create,
                Op::Delete(_) => &mut unplaced.delete,
                Op::SetData(_) => &mut unplaced.set_data,
                Op::SetAcl(_) => &mut unplaced.set_acl,
                _ => continue,
            };
            *first = start.min(*first);
        }
        self.paths.finish();
    }

    pub(super) fn parts_of(&self, at: usize) -> &[Part<'a>] {
        &self.parts[self.entries[at].parts.clone()]
    }

    /// A time by which a request had taken effect.
    pub(super) fn ended(&self, at: usize) -> Time {
        let entry = &self.entries[at];
        let own = if entry.status == Status::Unknown { NEVER } else { self.lines[at].ended() };
        entry.witness.map_or(own, |witness| own.min(self.lines[witness].ended()))
    }

    /// A line, and the read that gave it its zxid.
    pub(super) fn evidence(&self, at: usize) -> Vec<usize> {
        [at].into_iter().chain(self.entries[at].witness).collect()
    }

    /// A request and its client, for a message.
    pub(super) fn named(&self, at: usize) -> String {
        format!("{}'s {}", self.lines[at].client, words::request(&self.lines[at].op))
    }

    /// The identities of the connection that a request was sent on, if the history has them.
    pub(super) fn identities(&self, at: usize) -> Option<&'a [String]> {
        let Op::Connect(connect) = &self.lines[self.entries[at].connect?].op else { return None };
        connect.identities.as_deref()
    }

    /// The order of a client's requests: that of their xids if all have one, and otherwise that of real time.
    pub(super) fn turns(&self, client: &[usize]) -> Vec<Turn> {
        let mut requests = client.to_vec();
        requests.retain(|at| self.lines[*at].op.header().is_some());
        if requests.iter().all(|at| self.entries[*at].xid.is_some()) {
            let connected = |at: usize| self.entries[at].connect.map(|connect| self.lines[connect].start);
            requests.sort_by_key(|at| (connected(*at), self.entries[*at].xid));
            return requests.into_iter().flat_map(|at| [Turn::Begin(at), Turn::End(at)]).collect();
        }
        let both =
            |at: usize| [(self.lines[at].start, Turn::Begin(at)), (self.lines[at].ended(), Turn::End(at))];
        let mut turns: Vec<(Time, Turn)> = requests.into_iter().flat_map(both).collect();
        turns.sort_unstable();
        turns.into_iter().map(|(_, turn)| turn).collect()
    }

    /// The action of the last fault that began before this time, and when that fault ended.
    pub(super) fn last_fault(&self, before: Time) -> Option<(Action, Time)> {
        let earlier = &self.faults[..self.faults.partition_point(|at| self.lines[*at].start < before)];
        let line = &self.lines[*earlier.last()?];
        let Op::Fault(fault) = &line.op else { return None };
        Some((fault.action, line.end.unwrap_or(line.start)))
    }
}

/// What each operation of a failed multi shows about the tree as it was before the multi.
fn failed_multi(ops: &[Op]) -> Vec<Status> {
    let mut statuses = vec![Status::Failed; ops.len()];
    let is_cause = |result: &str| {
        !["Ok", "RolledBack", "RuntimeInconsistency"].iter().any(|name| is_error(result, name))
    };
    let cause = |(at, op): (usize, &Op)| {
        Some((at, rejection(op.call()?.result.as_deref().filter(|it| is_cause(it))?)))
    };
    let Some((failed, status)) = ops.iter().enumerate().find_map(cause) else { return statuses };
    let (mut changed, mut parents) = (FxHashSet::default(), FxHashSet::default());
    for (at, op) in ops[..=failed].iter().enumerate() {
        let Some(Call { path, .. }) = op.call() else { continue };
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        if !changed.contains(path.as_str()) && !changed.contains(parent) && !parents.contains(path.as_str()) {
            statuses[at] = if at == failed { status } else { Status::Undone };
        }
        if !matches!(op, Op::Check(_)) {
            changed.insert(path.as_str());
            parents.insert(parent);
        }
    }
    statuses
}

/// Whether an ACL grants a permission. `None` if that depends on identities that are unknown.
pub(super) fn allows(acl: &str, identities: Option<&[String]>, permission: char) -> Option<bool> {
    let entries = acl.split(',').filter_map(|entry| entry.rsplit_once(':'));
    let mut verdict = Some(false);
    for (id, _) in entries.filter(|(_, permissions)| permissions.contains(permission)) {
        match identities {
            _ if id == "world:anyone" => return Some(true),
            Some(identities) if identities.iter().any(|identity| identity == id) => return Some(true),
            Some(_) if id.starts_with("digest:") => {}
            _ => verdict = None,
        }
    }
    // The client may be the superuser.
    verdict.filter(|_| identities.is_some())
}
