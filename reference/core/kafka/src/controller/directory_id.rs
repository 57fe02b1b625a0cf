//! The directory ids that denote a state rather than a directory (KIP-858).

use crate::Uuid;

/// The broker does not report its directories.
pub const MIGRATING: Uuid = Uuid(0);

/// The replica's directory is not known yet.
pub const UNASSIGNED: Uuid = Uuid(1);

/// The replica was in a directory that has failed. Earlier versions wrote this in place of [`MIGRATING`].
pub const LOST: Uuid = Uuid(2);

/// Whether no directory may have this id.
pub fn is_reserved(id: Uuid) -> bool {
    id.0 < 100
}

/// Whether a replica in this directory is there, given the directories that its broker has `registered`.
pub fn is_online(id: Uuid, registered: &[Uuid]) -> bool {
    registered.is_empty() || is_reserved(id) && id != LOST || registered.contains(&id)
}

/// The directory of a new replica on a broker with these directories, as far as the controller can tell.
pub(super) fn of_new_replica(registered: &[Uuid]) -> Uuid {
    match registered {
        [] => MIGRATING,
        [only] => *only,
        _ => UNASSIGNED,
    }
}
