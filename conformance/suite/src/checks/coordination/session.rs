//! Sessions.

use std::collections::BTreeMap;

use crate::checks::Outcome;
use crate::scenario::Client;
use crate::{checks, ensure};

/// A znode of the final tree.
pub(crate) struct RemainingZnode<'a> {
    pub(crate) path: &'a str,
    /// The session that created it, if it is ephemeral.
    pub(crate) owner: Option<i64>,
    /// The session of each client that has one.
    pub(crate) sessions: &'a BTreeMap<Client, i64>,
}

fn znodes_end_with_their_session(&RemainingZnode { path, owner, sessions }: &RemainingZnode<'_>) -> Outcome {
    let is_live = |owner| sessions.values().any(|session| *session == owner);
    ensure!(owner.is_none_or(is_live), "it to go with its session", "{path}");
    Ok(())
}

checks! {
    RemainingZnode<'_>: ["coordination/session/4" => znodes_end_with_their_session];
}
