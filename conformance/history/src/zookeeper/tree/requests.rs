//! What each kind of request shows of the tree, and does to it.

use rustc_hash::FxHashSet;

use super::znode::{
    ACL, AVERSION, CHILDREN, CREATIONS, CTIME, CVERSION, CZXID, DATA, Fields, Known, LENGTH, MTIME, MZXID,
    NOTHING, OF_ACL, OF_CHILDREN, OF_CREATIONS, OF_DATA, OWNER, PZXID, VERSION, length_of, only, stat_of,
};
use super::{Change, Mismatch, Replay};
use crate::operation::{NEVER, Time};
use crate::zookeeper::index::{Code, Part, Status, allows};
use crate::zookeeper::paths::{PathId, split_number};
use crate::zookeeper::zxids::epoch;
use crate::zookeeper::{EventType, Op};

/// The most znodes that are visited to check a count of descendants.
const COUNTED_MAX: usize = 300;

/// Two writes that are this far apart cannot have the same `mtime`.
const CLOCK_STEP: Time = 200_000;

impl Replay<'_, '_> {
    pub(super) fn request(&mut self) {
        let index = self.index;
        if matches!(index.lines[self.at].op, Op::Close(_)) && index.lines[self.at].is_ok() {
            self.end_session(index.entries[self.at].session, None);
        }
        for part in index.parts_of(self.at) {
            self.is_condition = part.op.is_write();
            match (part.status, part.op) {
                (Status::Failed, _) | (_, Op::AddWatch(_) | Op::CheckWatches(_) | Op::RemoveWatches(_)) => {}
                (Status::Rejected(code), _) => self.rejected(part, code),
                (_, Op::Create(_)) => self.create(part),
                (_, Op::Delete(_)) => self.delete(part),
                (_, Op::SetData(_) | Op::SetAcl(_) | Op::Check(_)) => self.set(part),
                (_, Op::GetEphemerals(_)) => self.list_ephemerals(part),
                _ => self.read(part),
            }
        }
    }

    /// Reports a mismatch with a field whose value is certain.
    fn contradicts(&mut self, kind: Mismatch, path: PathId, field: usize, claim: &str) {
        let known = self.znodes[path].existing.as_ref().and_then(|existing| existing.certain(field));
        let by = known.map(|known| format!(", but {} showed otherwise", self.source(known.by as usize)));
        let found = format!("{} {claim}{}", self.index.paths[path].name, by.unwrap_or_default());
        self.report(kind, path, known, &found);
    }

    /// Compares an outcome with the ACL of an existing znode.
    fn permit(&mut self, path: PathId, permission: char, is_allowed: bool) {
        let znode = &self.znodes[path];
        // ZooKeeper's leader may validate a write against the ACL before a `setACL` that is in flight. A later leader has applied it.
        let since =
            znode.existing.as_ref().and_then(|it| self.index.entries[it.certain(ACL)?.by as usize].zxid);
        let is_settled = !self.is_condition
            || znode.certain(AVERSION) == Some(0)
            || since.is_some_and(|zxid| epoch(zxid) < epoch(self.zxid));
        let Some(acl) = znode.certain(ACL).filter(|_| is_settled) else { return };
        let (acl, identities) = (self.index.texts[acl as usize], self.index.identities(self.at));
        if allows(acl, identities, permission) == Some(!is_allowed) {
            let verb = if is_allowed { "grants" } else { "denies" };
            self.contradicts(Mismatch::Permission, path, ACL, &format!("{verb} this client `{permission}`"));
        }
    }

    fn rejected(&mut self, part: &Part<'_>, code: Code) {
        let (path, info) = (part.path, &self.index.paths[part.path]);
        let Some(parent) = info.parent.or(Some(path).filter(|_| !matches!(part.op, Op::Create(_)))) else {
            return;
        };
        match (code, part.op) {
            (Code::NoNode, Op::Create(_)) => self.see_absent(parent),
            (Code::NoNode, _) => self.see_absent(path),
            (Code::NodeExists, _) if part.is_named => self.see(path, &NOTHING),
            (Code::NodeExists, Op::Create(_)) if !self.may_be_taken(part, parent) => {
                self.contradicts(Mismatch::Sequence, parent, CZXID, "has used its next sequence number");
            }
            (Code::BadVersion, op) => {
                self.see(path, &NOTHING);
                let field = if matches!(op, Op::SetAcl(_)) { AVERSION } else { VERSION };
                if part.version().is_none() || self.znodes[path].certain(field) == part.version() {
                    self.contradicts(Mismatch::Validation, path, field, "has another version");
                }
            }
            (Code::NotEmpty, _) => {
                self.see(path, &NOTHING);
                // ZooKeeper's leader still counts the ephemeral children of a session whose close is in flight.
                let znode = &self.znodes[path];
                let had_none = !info.has_expiring_children
                    || znode
                        .existing
                        .as_ref()
                        .is_some_and(|it| znode.certain(CREATIONS) == Some(it.persistent_children));
                if znode.certain(CHILDREN) == Some(0) && had_none {
                    self.contradicts(Mismatch::Validation, path, CHILDREN, "has children");
                }
            }
            (Code::NoChildrenForEphemerals, _) => {
                self.see(parent, &NOTHING);
                if self.znodes[parent].certain(OWNER) == Some(0) {
                    self.contradicts(Mismatch::Validation, parent, OWNER, "is ephemeral");
                }
            }
            (Code::NoAuth, op) => {
                let (path, permission) = match op {
                    Op::Create(_) => (parent, 'c'),
                    Op::Delete(_) => (parent, 'd'),
                    Op::SetData(_) => (path, 'w'),
                    Op::SetAcl(_) => (path, 'a'),
                    _ => (path, 'r'),
                };
                self.see(path, &NOTHING);
                self.permit(path, permission, false);
            }
            _ => {}
        }
    }

    /// Whether the name of a sequential znode may exist. A client must then have chosen it, perhaps before the history.
    fn may_be_taken(&self, part: &Part<'_>, parent: PathId) -> bool {
        let creates = || self.index.parts.iter().filter(|it| matches!(it.op, Op::Create(_)));
        let is_earlier = |at: usize| self.index.entries[at].transaction.is_some_and(|zxid| zxid < self.zxid);
        !creates().any(|it| it.path == parent && it.status == Status::Done && is_earlier(it.at))
            || creates().any(|it| !it.call.sequential && it.call.path.starts_with(&part.call.path))
    }

    fn fire(&mut self, path: PathId, event: EventType) {
        let (after, zxid) = (self.zxid - 1, self.zxid);
        self.tree.changes.push(Change { path, event, after, zxid, is_write: true, by: self.at });
        if event != EventType::ChildrenChanged {
            self.znodes[path].latest = Some(self.znodes[path].known(zxid, self.at));
        }
    }

    /// Sets fields of an existing znode. `None` makes one unknown.
    fn write(&mut self, path: PathId, values: &[(usize, Option<i64>)]) {
        let znode = &mut self.znodes[path];
        let now = znode.known(0, self.at);
        let Some(existing) = &mut znode.existing else { return };
        for (field, value) in values {
            existing.fields[*field] = value.map(|value| Known { value, ..now });
        }
    }

    fn count_child(&mut self, parent: PathId, added: i64) {
        let Some(existing) = &mut self.znodes[parent].existing else { return };
        existing.change(OF_CHILDREN, self.at as u32);
        if added > 0 {
            existing.change(OF_CREATIONS, self.at as u32);
        }
        if let Some(children) = &mut existing.fields[CHILDREN] {
            (children.value, children.by) = (children.value + added, self.at as u32);
        }
        self.write(parent, &[(PZXID, Some(self.zxid))]);
        self.fire(parent, EventType::ChildrenChanged);
    }

    fn create(&mut self, part: &Part<'_>) {
        let (path, call, index) = (part.path, part.call, self.index);
        let Some(parent) = index.paths[path].parent else { return };
        let number = call.created.as_deref().filter(|_| call.sequential).and_then(split_number);
        let asked = if call.sequential { number.map(|(prefix, _)| prefix) } else { call.created.as_deref() };
        if call.created.is_some() && asked != Some(&call.path) {
            let found = format!("the new znode is {}", call.created.as_deref().unwrap_or_default());
            self.report::<()>(Mismatch::Sequence, path, None, &found);
        }
        self.see(parent, &only(CREATIONS, number.map(|(_, number)| number)));
        self.permit(parent, 'c', true);
        let znode = &self.znodes[parent];
        let is_owned = znode.existing.as_ref().is_some_and(|existing| existing.owner.is_some());
        if is_owned || znode.certain(OWNER).is_some_and(|owner| owner != 0) {
            self.contradicts(Mismatch::Validation, parent, CZXID, "is not ephemeral");
        }
        if part.is_named {
            self.see_absent(path);
        }
        if part.status == Status::Undone {
            return;
        }
        self.count_child(parent, 1);
        if let Some(existing) = &mut self.znodes[parent].existing {
            existing.persistent_children += i64::from(part.expiry(0) == NEVER);
        }
        if !part.is_named {
            self.znodes[parent].listed = None;
            return;
        }
        self.set_exists(path, true);
        self.znodes[path].listed = Some((self.zxid, self.at));
        self.fire(path, EventType::Created);
        let (session, zxid, zero) = (index.entries[self.at].session, Some(self.zxid), Some(0));
        let owner = match () {
            () if call.ephemeral => index.sessions[session].id,
            // Releases differ in what they show here.
            () if call.container || call.ttl.is_some() => None,
            () => zero,
        };
        self.write(path, &[(CZXID, zxid), (MZXID, zxid), (PZXID, zxid), (OWNER, owner)]);
        self.write(path, &[VERSION, AVERSION, CVERSION, CHILDREN, CREATIONS].map(|field| (field, zero)));
        let (data, acl) = (part.data.map(i64::from), part.acl.map(i64::from));
        self.write(path, &[(DATA, data), (LENGTH, length_of(part)), (ACL, acl)]);
        // A container that never has a child stays.
        let stays = call.container && !index.paths[path].has_children;
        let expiry = if stays { NEVER } else { part.expiry(index.lines[self.at].start) };
        self.znodes[path].existing.iter_mut().for_each(|existing| existing.expiry = expiry);
        if call.ephemeral {
            self.own(path, session);
        }
        self.responded(part, &stat_of(part));
    }

    fn delete(&mut self, part: &Part<'_>) {
        let path = part.path;
        let Some(parent) = self.index.paths[path].parent else { return };
        self.see(parent, &NOTHING);
        self.permit(parent, 'd', true);
        let mut expected = only(VERSION, part.version());
        expected[CHILDREN] = Some(0);
        self.see(path, &expected);
        for child in std::mem::take(&mut self.znodes[path].children) {
            self.see_absent(child);
        }
        if part.status != Status::Undone {
            self.set_exists(path, false);
            self.fire(path, EventType::Deleted);
            self.count_child(parent, -1);
        }
    }

    fn set(&mut self, part: &Part<'_>) {
        let (path, stat) = (part.path, stat_of(part));
        let (counter, permission) = match part.op {
            Op::SetAcl(_) => (AVERSION, 'a'),
            Op::SetData(_) => (VERSION, 'w'),
            _ => (VERSION, 'r'),
        };
        let mut expected = only(counter, part.version());
        expected[CZXID] = stat[CZXID];
        self.see(path, &expected);
        self.permit(path, permission, true);
        let Some(existing) = self.znodes[path].existing.as_mut().filter(|_| part.status != Status::Undone)
        else {
            return;
        };
        match part.op {
            Op::SetAcl(_) => {
                existing.change(OF_ACL, self.at as u32);
                self.write(path, &[(ACL, part.acl.map(i64::from))]);
            }
            Op::SetData(_) => {
                let before = existing.fields[MTIME].filter(|before| Some(before.value) == stat[MTIME]);
                let is_long_ago = |by: usize| {
                    let (earlier, start) = (self.index.entries[by].zxid, self.index.lines[self.at].start);
                    earlier.is_some_and(|earlier| epoch(earlier) == epoch(self.zxid))
                        && self.index.ended(by).saturating_add(CLOCK_STEP) < start
                };
                let before = before.filter(|before| is_long_ago(before.by as usize));
                existing.change(OF_DATA, self.at as u32);
                if before.is_some() {
                    let found = format!("the mtime of {} has not changed", part.call.path);
                    self.report(Mismatch::Stat, path, before, &found);
                }
                let (zxid, data) = (Some(self.zxid), part.data.map(i64::from));
                self.write(path, &[(MZXID, zxid), (MTIME, None), (DATA, data), (LENGTH, length_of(part))]);
                self.fire(path, EventType::DataChanged);
            }
            _ => {}
        }
        self.responded(part, &stat);
    }

    /// Compares a znode with the fields of a response, which must also agree with each other.
    fn responded(&mut self, part: &Part<'_>, fields: &Fields) {
        self.is_condition = false;
        self.see(part.path, fields);
        let both = |one: usize, other: usize| fields[one].zip(fields[other]);
        let differ = |one, other| both(one, other).is_some_and(|(one, other)| one != other);
        let is_later = |one, other| both(one, other).is_some_and(|(one, other)| one > other);
        // The built-in znodes were never created.
        let is_odd = fields[CZXID] != Some(0)
            && self.index.paths[part.path].parent.is_some()
            && both(CVERSION, CHILDREN).is_some_and(|(all, left)| all < left || (all + left) % 2 != 0);
        let (kind, found) = match () {
            () if fields[MZXID].max(fields[PZXID]) > Some(self.zxid) => {
                (Mismatch::Stat, "changed after that zxid")
            }
            () if is_later(CZXID, MZXID) || is_later(CZXID, PZXID) => {
                (Mismatch::Stat, "changed before its czxid")
            }
            () if fields[VERSION] == Some(0) && (differ(CZXID, MZXID) || differ(CTIME, MTIME)) => {
                (Mismatch::Stat, "has version 0, but was modified after its creation")
            }
            () if is_odd => (Mismatch::Children, "has a cversion that does not fit its numChildren"),
            () => return,
        };
        self.report::<()>(kind, part.path, None, &format!("{} {found}", self.index.paths[part.path].name));
    }

    fn read(&mut self, part: &Part<'_>) {
        let (path, mut fields) = (part.path, stat_of(part));
        let has_header = self.index.entries[self.at].zxid.is_some();
        let shows_children = has_header || fields[PZXID].is_some();
        let (field, size) = match part.op {
            Op::GetData(_) => (LENGTH, length_of(part)),
            Op::GetChildren(_) => (CHILDREN, Some(part.listed.len() as i64)),
            _ => (LENGTH, None),
        };
        if let Some((stated, size)) = fields[field].zip(size).filter(|(stated, size)| stated != size) {
            let found = format!(
                "the {} of {} is {stated}, but it returned {size}",
                super::NAMES[field],
                part.call.path
            );
            self.report::<()>(Mismatch::Stat, path, None, &found);
        }
        fields[field] = fields[field].or(size);
        (fields[DATA], fields[ACL]) = (part.data.map(i64::from), part.acl.map(i64::from));
        if !has_header {
            fields[ACL..if shows_children { PZXID } else { NOTHING.len() }].fill(None);
        }
        if matches!(part.op, Op::GetChildren(_)) && shows_children {
            self.list(part);
        }
        self.responded(part, &fields);
        // Older releases let anyone call `exists` and `getACL`.
        if has_header && !matches!(part.op, Op::Exists(_) | Op::GetAcl(_)) {
            self.permit(path, 'r', true);
        }
        if let Some(seen) = part.call.count.filter(|_| has_header)
            && let Some(counted) =
                self.descendants(path).filter(|counted| Ok(*counted) != usize::try_from(seen))
        {
            let found =
                format!("{} has {seen} descendants, but the writes give it {counted}", part.call.path);
            let known = self.znodes[path].exists;
            self.report(Mismatch::Children, path, known, &found);
        }
    }

    fn list(&mut self, part: &Part<'_>) {
        let listed: FxHashSet<PathId> = part.listed.iter().copied().collect();
        if listed.len() < part.listed.len() {
            let found = format!("{} has a child twice", part.call.path);
            self.report::<()>(Mismatch::Children, part.path, None, &found);
        }
        let gone: Vec<PathId> =
            self.znodes[part.path].children.iter().copied().filter(|child| !listed.contains(child)).collect();
        gone.into_iter().for_each(|child| self.see_absent(child));
        part.listed.iter().for_each(|child| self.see(*child, &NOTHING));
        self.znodes[part.path].listed = Some((self.zxid, self.at));
    }

    fn list_ephemerals(&mut self, part: &Part<'_>) {
        let (index, session) = (self.index, self.index.entries[self.at].session);
        let listed: FxHashSet<PathId> = part.listed.iter().copied().collect();
        let is_gone =
            |path: &PathId| !listed.contains(path) && index.paths[*path].name.starts_with(&part.call.path);
        for path in self.ephemerals[session].iter().copied().filter(is_gone).collect::<Vec<_>>() {
            self.advance(path);
            // Another session may have created it again.
            if !self.znodes[path].may_be_created {
                self.see_absent(path);
            }
        }
        part.listed.iter().for_each(|path| self.see(*path, &only(OWNER, index.sessions[session].id)));
    }

    /// The number of descendants, if it is certain and small.
    fn descendants(&mut self, top: PathId) -> Option<usize> {
        let (mut open, mut count) = (vec![top], 0);
        while let Some(path) = open.pop() {
            self.advance(path);
            let znode = &self.znodes[path];
            count += znode.children.len();
            let is_sure = !znode.may_be_deleted && !znode.may_be_expired;
            if !is_sure || count > COUNTED_MAX || znode.certain(CHILDREN)? != znode.children.len() as i64 {
                return None;
            }
            open.extend(&znode.children);
        }
        Some(count)
    }
}
