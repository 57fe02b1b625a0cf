//! Who may do what: lists that nodes share, and how they are read.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use highwater_jute::data::perms;
use highwater_jute::{Acl, ErrorCode, Id};

use super::identity;

/// Whether one of `identities` may do what `wanted` (bits of [`perms`]) says (`coordination/acl/1`).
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

/// The list that a node gets when a client asks for `list` (`coordination/acl/3`): without what stands there twice, and with the client itself for
/// `auth`.
///
/// # Errors
/// [`InvalidAcl`](ErrorCode::InvalidAcl) if nobody would be on it, or somebody who cannot be; or if what `auth` stands for
/// takes more than `room` bytes, which are counted down.
pub(super) fn resolve(list: Vec<Acl>, identities: &[Id], room: &mut usize) -> Result<Vec<Acl>, ErrorCode> {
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
        } else if identity::is_valid(&acl.id) {
            resolved.push(acl.clone());
        } else {
            return Err(ErrorCode::InvalidAcl);
        }
    }
    if resolved.is_empty() { Err(ErrorCode::InvalidAcl) } else { Ok(resolved) }
}

/// Whether anybody may do anything: of nearly all nodes that is so.
fn is_open(list: &[Acl]) -> bool {
    matches!(list, [acl] if acl.perms == perms::ALL && is_world(&acl.id))
}

/// Names a list of a [`Lists`].
pub(super) type ListId = u32;

/// Anybody may do anything.
pub(super) const OPEN: ListId = 0;

/// Lists, each held once however many nodes have it.
#[derive(Debug, Clone)]
pub(super) struct Lists {
    slots: Vec<Slot>,
    free: Vec<ListId>,
    ids: BTreeMap<Arc<[Acl]>, ListId>,
}

#[derive(Debug, Clone)]
struct Slot {
    list: Arc<[Acl]>,
    /// Nodes that have it. Of [`OPEN`] nobody counts.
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

    /// `list`, without a copy if nodes have it already.
    pub(super) fn find(&self, list: &[Acl]) -> Arc<[Acl]> {
        if is_open(list) {
            return self.get(OPEN).clone();
        }
        self.ids.get_key_value(list).map_or_else(|| list.into(), |(known, _)| known.clone())
    }

    /// The id of `list`, for one more node.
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

    /// One node less has it.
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

    /// All but [`OPEN`].
    pub(super) fn iter(&self) -> impl Iterator<Item = (ListId, &Arc<[Acl]>)> {
        self.ids.iter().map(|(list, id)| (*id, list))
    }
}
