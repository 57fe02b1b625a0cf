//! Access control lists: how they are evaluated, and how nodes share them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use highwater_jute::data::perms;
use highwater_jute::{Acl, ErrorCode, Id};

use super::identity;

/// Whether `list` grants the permissions `wanted` (bits of [`perms`]) to one of `identities`
/// (`coordination/acl/1`).
pub fn allows(list: &[Acl], wanted: i32, identities: &[Id]) -> bool {
    list.is_empty()
        || list.iter().any(|acl| acl.perms & wanted != 0 && is_world(&acl.id))
        || identities.iter().any(|identity| {
            let is_meant = |acl: &Acl| acl.perms & wanted != 0 && identity::matches(identity, &acl.id);
            identity.scheme == "super" || list.iter().any(is_meant)
        })
}

fn is_world(id: &Id) -> bool {
    id.scheme == "world" && id.id == "anyone"
}

/// Resolves a requested ACL into the one that a node gets (`coordination/acl/3`). Removes duplicates, and
/// expands `auth` to the client's identities.
///
/// # Errors
/// [`InvalidAcl`](ErrorCode::InvalidAcl) if the ACL would be empty or names an invalid identity, or if
/// expanding `auth` takes more than `room` bytes. The bytes used are subtracted from `room`.
pub(super) fn resolve(
    list: Vec<Acl>,
    identities: &[Id],
    providers: &[&str],
    room: &mut usize,
) -> Result<Vec<Acl>, ErrorCode> {
    if is_open(&list) {
        return Ok(list);
    }
    let mut resolved: Vec<Acl> = Vec::with_capacity(list.len());
    let mut seen = BTreeSet::new();
    for acl in &list {
        if !seen.insert(acl) {
            continue;
        }
        if is_world(&acl.id) {
            resolved.push(acl.clone());
        } else if acl.id.scheme == "auth" {
            let mut proven =
                identities.iter().filter(|identity| identity::is_authenticated(identity)).peekable();
            proven.peek().ok_or(ErrorCode::InvalidAcl)?;
            for identity in proven {
                *room = room.checked_sub(identity.id.len()).ok_or(ErrorCode::InvalidAcl)?;
                resolved.push(Acl { perms: acl.perms, id: identity.clone() });
            }
        } else if identity::is_valid(&acl.id)
            || (providers.contains(&&*acl.id.scheme) && identity::is_valid_with_provider(&acl.id))
        {
            resolved.push(acl.clone());
        } else {
            return Err(ErrorCode::InvalidAcl);
        }
    }
    if resolved.is_empty() { Err(ErrorCode::InvalidAcl) } else { Ok(resolved) }
}

/// Whether the ACL lets anyone do anything, as it does for nearly all nodes.
fn is_open(list: &[Acl]) -> bool {
    matches!(list, [acl] if acl.perms == perms::ALL && is_world(&acl.id))
}

/// Identifies an ACL in a [`Lists`].
pub(super) type ListId = u32;

/// The ACL that lets anyone do anything.
pub(super) const OPEN: ListId = 0;

/// Interned ACLs, each stored once however many nodes use it.
#[derive(Debug, Clone)]
pub(super) struct Lists {
    slots: Vec<Slot>,
    free: Vec<ListId>,
    ids: BTreeMap<Arc<[Acl]>, ListId>,
}

#[derive(Debug, Clone)]
struct Slot {
    list: Arc<[Acl]>,
    /// The number of nodes that use it. Not tracked for [`OPEN`].
    users: u32,
}

impl Lists {
    pub(super) fn new() -> Self {
        Self {
            slots: [Slot { list: Acl::open().into(), users: 0 }].into(),
            free: Vec::new(),
            ids: BTreeMap::new(),
        }
    }

    pub(super) fn get(&self, id: ListId) -> &Arc<[Acl]> {
        &self.slots[id as usize].list
    }

    /// Returns `list`, reusing the interned copy if there is one.
    pub(super) fn find(&self, list: &[Acl]) -> Arc<[Acl]> {
        if is_open(list) {
            return self.get(OPEN).clone();
        }
        self.ids.get_key_value(list).map_or_else(|| list.into(), |(known, _)| known.clone())
    }

    /// Interns `list` for one more node, and returns its id.
    pub(super) fn share(&mut self, list: &[Acl]) -> ListId {
        if is_open(list) {
            return OPEN;
        }
        if let Some(&id) = self.ids.get(list) {
            self.slots[id as usize].users += 1;
            return id;
        }
        let list: Arc<[Acl]> = list.into();
        let slot = Slot { list: list.clone(), users: 1 };
        let id = match self.free.pop() {
            Some(id) => {
                self.slots[id as usize] = slot;
                id
            }
            None => {
                self.slots.push(slot);
                (self.slots.len() - 1) as ListId
            }
        };
        self.ids.insert(list, id);
        id
    }

    /// Releases one node's reference.
    pub(super) fn release(&mut self, id: ListId) {
        if id == OPEN {
            return;
        }
        let slot = &mut self.slots[id as usize];
        slot.users -= 1;
        if slot.users == 0 {
            self.ids.remove(&slot.list);
            slot.list = Arc::default();
            self.free.push(id);
        }
    }

    /// All ACLs except [`OPEN`].
    pub(super) fn iter(&self) -> impl Iterator<Item = (ListId, &Arc<[Acl]>)> {
        self.ids.iter().map(|(list, id)| (*id, list))
    }
}
