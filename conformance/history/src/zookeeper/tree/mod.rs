//! Replays the writes in the order of their zxids, and compares each response with the tree at its zxid.
//!
//! Some transactions have no known zxid: writes without a response, and the ends of sessions. They can only lie at zxids that no
//! answered write has. Past such a gap, the fields that one of them could change are unsure until a response shows them again.
//! Everywhere else a response must match exactly. After a mismatch the replay goes on from what the response showed.

mod requests;
mod znode;

use std::collections::{BTreeMap, BTreeSet};

use super::index::{Index, Status};
use super::paths::PathId;
use super::zxids::Zxids;
use super::{EventType, Op, words};
use crate::Anomaly;
use crate::anomaly::Checked;
use crate::operation::Time;
use znode::{
    ACL, CREATIONS, CZXID, DATA, Existing, Fields, GROUPS, Known, MZXID, NAMES, NOTHING, OF_ACL, OF_CHILDREN,
    OF_CREATIONS, OF_DATA, OWNER, PZXID, Znode,
};

/// The most lines that are kept to show how a value came about.
const CONTEXT_MAX: usize = 400;

/// The kinds of mismatch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mismatch {
    Lost,
    Replicas,
    Atomicity,
    Validation,
    Ephemeral,
    Sequence,
    Children,
    Stat,
    Permission,
}

impl Mismatch {
    fn expected(self) -> &'static str {
        match self {
            Self::Lost => {
                "that no acknowledged write is lost: a response shows all writes up to its zxid, and no others"
            }
            Self::Replicas => "that all servers have the same tree at the same zxid",
            Self::Atomicity => "that a multi takes effect as a whole, or not at all",
            Self::Validation => "that a write is validated against the tree with all earlier writes applied",
            Self::Ephemeral => "that an ephemeral znode is deleted in the transaction that ends its session",
            Self::Sequence => "that a sequence number is the parent's count of creations",
            Self::Children => {
                "that cversion, pzxid and numChildren follow the creations and deletions of children"
            }
            Self::Stat => "that a stat follows from the znode's writes",
            Self::Permission => "that an operation is allowed exactly if the ACL grants it",
        }
    }
}

/// Something that fires watches.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change {
    pub(super) path: PathId,
    pub(super) event: EventType,
    /// It happened after this zxid, and at the latest at the next.
    pub(super) after: i64,
    pub(super) zxid: i64,
    /// Whether `by` is the write itself, rather than a response that shows its effect.
    pub(super) is_write: bool,
    pub(super) by: usize,
}

/// What shows that a session has ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ended {
    /// At this zxid or earlier.
    pub(super) zxid: i64,
    pub(super) by: usize,
    /// The ephemeral znode that `by` shows to be gone, and the line that shows its owner.
    pub(super) ephemeral: Option<(PathId, usize)>,
}

/// The result of the replay.
#[derive(Debug, Default)]
pub(super) struct Tree {
    mismatches: BTreeMap<Mismatch, Anomaly>,
    /// By zxid.
    pub(super) changes: Vec<Change>,
    /// By session.
    pub(super) ended: Vec<Option<Ended>>,
}

impl Tree {
    pub(super) fn of(index: &Index<'_>, zxids: &Zxids) -> Self {
        let mut steps: Vec<(i64, bool, usize)> = Vec::new();
        for (at, (entry, line)) in index.entries.iter().zip(index.lines).enumerate() {
            let is_read = !line.op.is_write() && !matches!(line.op, Op::Close(_));
            // Without a header, a znode is as it was at its last change.
            let last_change = || match index.parts_of(at) {
                [part] if part.status == Status::Done => part.mzxid().map(|zxid| {
                    zxid.max(part.call.stat.as_ref().and_then(|stat| stat.pzxid).unwrap_or(zxid))
                }),
                _ => None,
            };
            let zxid = match line.op.is_write() {
                true => entry.transaction,
                false => entry.zxid.or_else(last_change).filter(|_| entry.is_answered()),
            };
            steps.extend(zxid.map(|zxid| (zxid, is_read, at)));
        }
        steps.sort_unstable();
        let mut replay = Replay {
            index,
            zxids,
            znodes: std::iter::repeat_with(Znode::default).take(index.paths.all.len()).collect(),
            ephemerals: vec![BTreeSet::new(); index.sessions.len()],
            tree: Self { ended: vec![None; index.sessions.len()], ..Self::default() },
            at: 0,
            zxid: 0,
            time: 0,
            is_condition: false,
        };
        for (zxid, _, at) in steps {
            (replay.at, replay.zxid, replay.time) = (at, zxid, index.ended(at));
            replay.request();
        }
        replay.tree
    }

    /// The first mismatch of this kind.
    pub(super) fn first(&self, kind: Mismatch) -> Checked {
        self.mismatches.get(&kind).map_or(Ok(()), |anomaly| Err(Box::new(anomaly.clone())))
    }
}

struct Replay<'i, 'a> {
    index: &'i Index<'a>,
    zxids: &'i Zxids,
    znodes: Vec<Znode>,
    /// The znodes that each session is known to own.
    ephemerals: Vec<BTreeSet<PathId>>,
    tree: Tree,
    /// The line that is being replayed, its zxid, and a time by which that zxid was committed.
    at: usize,
    zxid: i64,
    time: Time,
    /// Whether the tree is being compared with what a write's success or rejection implies.
    is_condition: bool,
}

impl Replay<'_, '_> {
    /// Brings a znode up to the current zxid, and notes what may have happened to it on the way.
    fn advance(&mut self, path: PathId) {
        let (info, at) = (&self.index.paths[path], self.at as u32);
        let listed = info.parent.and_then(|parent| self.znodes[parent].listed);
        let znode = &mut self.znodes[path];
        if let Some((zxid, by)) = listed
            && znode.exists.is_none_or(|exists| !exists.value && znode.zxid < zxid)
        {
            znode.touched.push(by as u32);
            if znode.exists.is_none() || znode.may_be_created || self.zxids.has_gap(znode.zxid, zxid) {
                znode.exists = Some(znode.known(false, by));
            }
            (znode.zxid, znode.sure, znode.may_be_created, znode.is_expired) = (zxid, zxid, false, false);
        }
        if znode.touched.last() != Some(&at) {
            znode.touched.push(at);
        }
        let before = std::mem::replace(&mut znode.zxid, self.zxid);
        if self.zxids.has_gap(before, self.zxid) {
            let (unplaced, may) = (info.unplaced, |start: Time| start <= self.time);
            znode.may_be_created |= may(unplaced.create);
            if let Some(existing) = &mut znode.existing {
                znode.may_be_deleted |= may(unplaced.delete);
                znode.may_be_expired |= may(existing.expiry);
                for (group, start) in [
                    (OF_DATA, unplaced.set_data),
                    (OF_ACL, unplaced.set_acl),
                    (OF_CHILDREN, unplaced.child_create.min(unplaced.child_delete)),
                    (OF_CREATIONS, unplaced.child_create),
                ] {
                    existing.unsure[group] = existing.unsure[group].or(may(start).then_some(before));
                }
            }
        }
        if !znode.is_in_doubt() {
            znode.sure = self.zxid;
        }
    }

    /// The current line shows that a znode does not exist.
    fn see_absent(&mut self, path: PathId) {
        self.advance(path);
        let znode = &self.znodes[path];
        let was = znode.exists;
        match was {
            Some(Known { value: true, .. }) if znode.may_be_deleted || znode.may_be_expired => {
                self.vanish(path)
            }
            Some(known @ Known { value: true, .. }) => self.existence_differs(path, known),
            _ => {}
        }
        if was.is_none_or(|was| was.value) || self.znodes[path].may_be_created {
            self.set_exists(path, false);
        }
        for child in std::mem::take(&mut self.znodes[path].children) {
            self.see_absent(child);
        }
    }

    /// The current line shows that a znode exists, with these fields.
    fn see(&mut self, path: PathId, fields: &Fields) {
        self.advance(path);
        let znode = &self.znodes[path];
        let may_be_new = znode.may_be_created && (znode.may_be_deleted || znode.may_be_expired);
        let is_new = match (znode.exists, znode.certain(CZXID).zip(fields[CZXID])) {
            (None, _) => true,
            (Some(Known { value: true, .. }), _) if !may_be_new => false,
            (Some(Known { value: true, .. }), None) => true,
            (Some(Known { value: true, .. }), Some((_, seen))) if seen <= znode.sure => false,
            (Some(Known { value: true, .. }), Some(_)) => {
                self.vanish(path);
                self.reveal(path, EventType::Created);
                true
            }
            (Some(_), _) if znode.may_be_created => {
                self.reveal(path, EventType::Created);
                true
            }
            (Some(known), _) => {
                self.existence_differs(path, known);
                true
            }
        };
        match is_new {
            true => self.set_exists(path, true),
            false => self.settle(path),
        }
        if *fields != NOTHING {
            self.compare(path, fields);
        }
    }

    fn settle(&mut self, path: PathId) {
        let znode = &mut self.znodes[path];
        (znode.may_be_created, znode.may_be_deleted, znode.may_be_expired) = (false, false, false);
        znode.sure = self.zxid;
    }

    /// Makes a znode absent, or present with no known fields.
    fn set_exists(&mut self, path: PathId, exists: bool) {
        self.settle(path);
        let (info, znode) = (&self.index.paths[path], &mut self.znodes[path]);
        if let Some((session, _)) = znode.existing.take().and_then(|existing| existing.owner) {
            self.ephemerals[session].remove(&path);
        }
        znode.existing =
            exists.then(|| Box::new(Existing { expiry: info.unplaced.expiry, ..Existing::default() }));
        (znode.exists, znode.is_expired) = (Some(znode.known(exists, self.at)), false);
        if let Some(children) = info.parent.map(|parent| &mut self.znodes[parent].children) {
            _ = if exists { children.insert(path) } else { children.remove(&path) };
        }
    }

    /// Notes a creation or deletion that no client saw.
    fn reveal(&mut self, path: PathId, event: EventType) {
        let (after, zxid) = (self.znodes[path].sure, self.zxid);
        let change = Change { path, event, after, zxid, is_write: false, by: self.at };
        self.tree.changes.push(change);
        let parent = self.index.paths[path].parent;
        self.tree.changes.extend(parent.map(|path| Change {
            path,
            event: EventType::ChildrenChanged,
            ..change
        }));
    }

    /// A znode is gone without a known delete.
    fn vanish(&mut self, path: PathId) {
        self.reveal(path, EventType::Deleted);
        let znode = &self.znodes[path];
        let owner = znode.existing.as_ref().and_then(|existing| existing.owner);
        if let Some((session, by)) = owner.filter(|_| !znode.may_be_deleted) {
            self.ephemerals[session].remove(&path);
            self.end_session(session, Some((path, by)));
        }
    }

    fn end_session(&mut self, session: usize, ephemeral: Option<(PathId, usize)>) {
        self.tree.ended[session].get_or_insert(Ended { zxid: self.zxid, by: self.at, ephemeral });
        for path in std::mem::take(&mut self.ephemerals[session]) {
            self.advance(path);
            let Znode { sure, may_be_created, .. } = self.znodes[path];
            if sure < self.zxid {
                self.reveal(path, EventType::Deleted);
            }
            self.set_exists(path, false);
            let znode = &mut self.znodes[path];
            (znode.is_expired, znode.may_be_created) = (true, may_be_created);
            znode.sure = if may_be_created { sure } else { self.zxid };
            // The line that created it is part of the evidence.
            znode.exists.iter_mut().for_each(|exists| exists.from = 0);
        }
    }

    /// Notes that a session owns an existing znode.
    fn own(&mut self, path: PathId, session: usize) {
        if let Some(ended) = self.tree.ended[session] {
            let (name, by) = (&self.index.paths[path].name, self.index.named(ended.by));
            let found = format!("the ephemeral {name} exists, but {by} shows that its session had ended");
            let known = self.znodes[path].known((), ended.by);
            self.report(Mismatch::Ephemeral, path, Some(known), &found);
        } else if let Some(existing) = &mut self.znodes[path].existing {
            existing.owner = Some((session, self.at));
            self.ephemerals[session].insert(path);
        }
    }

    /// Compares an existing znode with what the current line shows, and adopts that.
    fn compare(&mut self, path: PathId, seen: &Fields) {
        let Some(mut existing) = self.znodes[path].existing.take() else { return };
        let (now, mut differs) = (self.znodes[path].known(0, self.at), None);
        for (number, group) in GROUPS.iter().enumerate() {
            if seen[group.fields.clone()].iter().all(Option::is_none) {
                continue;
            }
            if let Some(after) = existing.unsure[number].take() {
                let both = |field: Option<usize>| Some((existing.fields[field?]?.value, seen[field?]?));
                let has_changed = match (both(group.zxid), both(group.counter)) {
                    (Some((_, zxid)), _) => Some(zxid > after && !self.zxids.is_taken(zxid)),
                    (None, counter) => counter.map(|(known, seen)| seen > known),
                };
                if has_changed == Some(true) {
                    existing.least[number].iter_mut().for_each(|least| least.value += 1);
                    let (zxid, by) = (self.zxid, self.at);
                    let change = |event| Change { path, event, after, zxid, is_write: false, by };
                    self.tree.changes.extend(group.event.map(change));
                }
                if has_changed != Some(false) {
                    existing.forget(number);
                }
            }
            for (field, value) in group.fields.clone().filter_map(|field| Some((field, seen[field]?))) {
                let is_counter = group.counter == Some(field);
                let least = match field {
                    MZXID => self.znodes[path].latest,
                    _ => existing.least[number].filter(|_| is_counter),
                };
                match existing.fields[field] {
                    Some(known) if known.value != value => {
                        differs = differs.or(Some((field, value, known, "")))
                    }
                    // The line that wrote it says more than one that read it.
                    Some(_) if !is_counter && field < PZXID => continue,
                    Some(_) => {}
                    None => {
                        let least = least.filter(|least| value < least.value);
                        differs = differs.or(least.map(|least| (field, value, least, "at least ")));
                    }
                }
                existing.fields[field] = Some(Known { value, ..now });
                match field {
                    MZXID => self.znodes[path].latest = existing.fields[field],
                    _ if is_counter => existing.least[number] = existing.fields[field],
                    _ => {}
                }
            }
        }
        let owner = seen[OWNER].filter(|_| existing.owner.is_none());
        self.znodes[path].existing = Some(existing);
        if let Some((field, value, known, bound)) = differs {
            self.field_differs(path, field, value, known, bound);
        }
        if let Some(session) = owner.and_then(|owner| self.index.session_ids.get(&owner)) {
            self.own(path, *session);
        }
    }

    /// The kind of a mismatch with what this line wrote or showed.
    fn kind(&self, by: usize, is_content: bool) -> Mismatch {
        let (line, entry) = (&self.index.lines[by], &self.index.entries[by]);
        let is_partial = |at: usize| {
            self.index.entries[at].status == Status::Unknown
                && matches!(self.index.lines[at].op, Op::Multi(_))
        };
        match () {
            () if is_content && is_partial(by) => Mismatch::Atomicity,
            () if self.is_condition => Mismatch::Validation,
            () if by == self.at => Mismatch::Stat,
            () if is_content && line.op.is_write() && entry.status == Status::Done => Mismatch::Lost,
            () if is_content || line.node != self.index.lines[self.at].node && !line.op.is_write() => {
                Mismatch::Replicas
            }
            () => Mismatch::Stat,
        }
    }

    fn source(&self, by: usize) -> String {
        let entry = &self.index.entries[by];
        let zxid = entry.transaction.or(entry.zxid).map(|zxid| format!(" at zxid {zxid:#x}"));
        format!("{} on {}{}", self.index.named(by), self.index.lines[by].place(), zxid.unwrap_or_default())
    }

    fn existence_differs(&mut self, path: PathId, known: Known<bool>) {
        let (name, by) = (&self.index.paths[path].name, known.by as usize);
        let (kind, found) = match (known.value, self.znodes[path].is_expired) {
            (true, _) => (self.kind(by, true), format!("{name} does not exist, but it did after")),
            (false, false) => (self.kind(by, true), format!("{name} exists, but it did not after")),
            (false, true) => (Mismatch::Ephemeral, format!("{name} exists, but its session had ended by")),
        };
        self.report(kind, path, Some(known), &format!("{found} {}", self.source(by)));
    }

    fn field_differs(&mut self, path: PathId, field: usize, value: i64, known: Known<i64>, bound: &str) {
        let show = |value: i64| match field {
            DATA => words::data(self.index.texts[value as usize]),
            ACL => self.index.texts[value as usize].to_owned(),
            CZXID | MZXID | PZXID | OWNER => format!("{value:#x}"),
            _ => value.to_string(),
        };
        let kind = match field {
            CREATIONS if self.is_condition => Mismatch::Sequence,
            PZXID.. if !self.is_condition => Mismatch::Children,
            _ => self.kind(known.by as usize, matches!(field, CZXID | MZXID | DATA | ACL)),
        };
        let (name, by) = (&self.index.paths[path].name, self.source(known.by as usize));
        let (value, old) = (show(value), show(known.value));
        let found = format!("the {} of {name} is {value}, but it was {bound}{old} after {by}", NAMES[field]);
        self.report(kind, path, Some(known), &found);
    }

    /// Keeps the first mismatch of each kind. `known` is what the current line contradicts.
    fn report<T>(&mut self, kind: Mismatch, path: PathId, known: Option<Known<T>>, found: &str) {
        if self.tree.mismatches.contains_key(&kind) {
            return;
        }
        let (index, touched) = (self.index, &self.znodes[path].touched);
        let since = &touched[known.as_ref().map_or(touched.len(), |known| known.from as usize)..];
        let since = if since.len() > CONTEXT_MAX { &since[..1] } else { since };
        let mut operations = index.evidence(self.at);
        operations.extend(known.iter().flat_map(|known| index.evidence(known.by as usize)));
        operations.extend(since.first().map(|at| *at as usize));
        // The creation of a session's other ephemeral znode, whose end shows that of the session.
        let ended = self.tree.ended.iter().flatten().filter(|_| kind == Mismatch::Ephemeral);
        let ended = ended.filter(|ended| operations.contains(&ended.by));
        operations.extend(ended.filter_map(|ended| Some(ended.ephemeral?.1)).take(4).collect::<Vec<_>>());
        let anomaly = Anomaly {
            found: format!("according to {}, {found}", self.source(self.at)),
            expected: kind.expected().to_owned(),
            operations,
            context: since.iter().flat_map(|at| index.evidence(*at as usize)).collect(),
            ..Anomaly::default()
        };
        self.tree.mismatches.insert(kind, anomaly);
    }
}
