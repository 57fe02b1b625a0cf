//! Fuzzy snapshots.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::coordination::{Database, SnapshotError};

/// A snapshot that was taken during writes has been loaded, and the log since its start replayed.
pub(crate) struct Restored<'a> {
    pub(crate) original: &'a Database,
    /// `None` if the snapshot is incomplete.
    pub(crate) restored: &'a Result<Option<Database>, SnapshotError>,
}

fn replay_gives_the_same_tree(&Restored { original, restored }: &Restored<'_>) -> Outcome {
    let is_same = |it: &Database| it.digest() == original.digest() && it.sessions().eq(original.sessions());
    ensure!(
        matches!(restored, Ok(Some(database)) if is_same(database)),
        "the same tree and sessions",
        "{}",
        match restored {
            Ok(_) =>
                "a different database from a snapshot taken during writes, with the log applied".to_owned(),
            Err(error) => error.to_string(),
        }
    );
    Ok(())
}

checks! {
    Restored<'_>: ["coordination/snapshot/1" => replay_gives_the_same_tree];
}
