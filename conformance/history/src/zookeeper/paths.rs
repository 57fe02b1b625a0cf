//! The paths of a history, numbered, and what may have happened to each without a known zxid.

use rustc_hash::FxHashMap;

use crate::operation::{NEVER, Time};

pub(super) type PathId = usize;

/// The digits of a sequence number.
const DIGITS: usize = 10;

/// When the first write of each kind began whose zxid is unknown, or [`NEVER`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Unplaced {
    pub(super) create: Time,
    pub(super) delete: Time,
    pub(super) set_data: Time,
    pub(super) set_acl: Time,
    /// The servers' own deletion of an ephemeral, container or TTL znode.
    pub(super) expiry: Time,
    pub(super) child_create: Time,
    /// Also by expiry.
    pub(super) child_delete: Time,
}

#[derive(Debug)]
pub(super) struct Path {
    pub(super) name: String,
    pub(super) parent: Option<PathId>,
    pub(super) unplaced: Unplaced,
    /// Whether it ever gets an ACL that does not let everyone read it.
    pub(super) is_guarded: bool,
    /// Whether a child may be ephemeral.
    pub(super) has_expiring_children: bool,
    pub(super) has_children: bool,
}

#[derive(Debug, Default)]
pub(super) struct Paths {
    ids: FxHashMap<String, PathId>,
    pub(super) all: Vec<Path>,
}

impl std::ops::Index<PathId> for Paths {
    type Output = Path;

    fn index(&self, id: PathId) -> &Path {
        &self.all[id]
    }
}

/// Splits the path of a sequential znode into the requested path and the number.
pub(super) fn split_number(path: &str) -> Option<(&str, i64)> {
    let (prefix, digits) = path.split_at_checked(path.len().checked_sub(DIGITS)?)?;
    Some((prefix, digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))?))
}

impl Paths {
    pub(super) fn find(&self, name: &str) -> Option<PathId> {
        self.ids.get(name).copied()
    }

    /// Numbers a path and its ancestors.
    pub(super) fn add(&mut self, name: &str) -> PathId {
        if let Some(id) = self.find(name) {
            return id;
        }
        let above = name.rsplit_once('/').filter(|_| name != "/");
        let parent = above.map(|(above, _)| self.add(if above.is_empty() { "/" } else { above }));
        parent.iter().for_each(|parent| self.all[*parent].has_children = true);
        self.ids.insert(name.to_owned(), self.all.len());
        self.all.push(Path {
            name: name.to_owned(),
            parent,
            unplaced: Unplaced {
                create: NEVER,
                delete: NEVER,
                set_data: NEVER,
                set_acl: NEVER,
                expiry: NEVER,
                child_create: NEVER,
                child_delete: NEVER,
            },
            is_guarded: false,
            has_expiring_children: false,
            has_children: false,
        });
        self.all.len() - 1
    }

    /// Numbers the name that stands for all znodes that sequential creates of this path may make. No znode has it.
    pub(super) fn add_sequence(&mut self, prefix: &str) -> PathId {
        self.add(&format!("{prefix}\0"))
    }

    /// The name from [`add_sequence`](Self::add_sequence) that stands for this path.
    pub(super) fn sequence_of(&self, id: PathId) -> Option<PathId> {
        self.find(&format!("{}\0", split_number(&self[id].name)?.0))
    }

    /// The path and its ancestors.
    pub(super) fn upwards(&self, id: PathId) -> impl Iterator<Item = PathId> {
        std::iter::successors(Some(id), |id| self[*id].parent)
    }

    /// Passes what is known of sequential creates on to their znodes, and what is known of children on to their parents.
    pub(super) fn finish(&mut self) {
        for id in 0..self.all.len() {
            if let Some(sequence) = self.sequence_of(id) {
                let (from, is_guarded) = (self[sequence].unplaced, self[sequence].is_guarded);
                let path = &mut self.all[id];
                path.unplaced.create = path.unplaced.create.min(from.create);
                path.unplaced.expiry = path.unplaced.expiry.min(from.expiry);
                path.is_guarded |= is_guarded;
            }
            if let Path { parent: Some(parent), unplaced: child, .. } = self.all[id] {
                let parent = &mut self.all[parent];
                parent.unplaced.child_create = parent.unplaced.child_create.min(child.create);
                parent.unplaced.child_delete =
                    parent.unplaced.child_delete.min(child.delete).min(child.expiry);
                parent.has_expiring_children |= child.expiry != NEVER;
            }
        }
    }
}
