//! Historical ZooKeeper session bugs, as changes to the rules. Each has a page in `specs/flaws` under the
//! same id.

use super::{ClosingSession, Rules, SynchronisedSession};
use crate::Flaw;

/// The flaws, in id order.
pub const FLAWS: &[Flaw<Rules>] = &[
    Flaw {
        id: "C19",
        name: "synchronised-session-untracked",
        change: |rules| rules.synchronised_session = SynchronisedSession::Forgotten,
    },
    Flaw {
        id: "C20",
        name: "create-after-close",
        change: |rules| rules.closing_session = ClosingSession::Served,
    },
];
