//! The crash points and failed opens after which ZooKeeper 3.9.5 does not start again (`specs/verdicts/workloads.md`). No server gets them.

use std::path::Path;

use highwater_supervisor::FileChange;

use crate::log_names::zxid;
use crate::workload::files::{Files, outdated_current_epoch, zookeeper_logs, zookeeper_snapshots};

/// Whether a server may be killed at this change of the file with this name.
pub(super) fn survives(files: &dyn Files, change: FileChange, name: &str) -> bool {
    !is_ahead_of_current_epoch(files, change, name) && !leaves_hole(files, change, name)
}

/// It takes an epoch file that it cannot open for a missing one, and overwrites it.
pub(super) fn survives_failed_open(file: &Path) -> bool {
    file.file_stem().is_none_or(|name| name != "acceptedEpoch" && name != "currentEpoch")
}

/// It stores transactions of a new epoch before `currentEpoch`.
fn is_ahead_of_current_epoch(files: &dyn Files, change: FileChange, name: &str) -> bool {
    // The epoch of the transactions that it may have stored by then.
    let stored = match change {
        FileChange::Create if name.starts_with("log.") || name.starts_with("currentEpoch.") => u64::MAX,
        FileChange::BeforeRename if name == "currentEpoch" => u64::MAX,
        FileChange::Rename if name.starts_with("snapshot.") => {
            zxid(name, "snapshot.").map_or(u64::MAX, |zxid| zxid >> 32)
        }
        _ => return false,
    };
    outdated_current_epoch(files).is_some_and(|current| stored > current)
}

/// It truncates its log files from the oldest to the newest. A purge leaves holes too, but a snapshot covers those.
fn leaves_hole(files: &dyn Files, change: FileChange, name: &str) -> bool {
    let (FileChange::Truncate | FileChange::Remove, Some(changed)) = (change, zxid(name, "log.")) else {
        return false;
    };
    let snapshot = zookeeper_snapshots(files).and_then(|all| all.last().copied()).unwrap_or(0);
    let next = zookeeper_logs(files).into_iter().find(|first| *first > changed);
    next.is_some_and(|first| first - 1 > snapshot)
}

#[cfg(test)]
mod tests {
    use super::FileChange::{Create, Remove, Rename, Truncate};
    use super::*;
    use crate::workload::files::directory_with;

    fn survived(files: &[(&str, &[u8])], changes: &[(FileChange, &str)]) -> Vec<bool> {
        let directory = directory_with(files);
        Vec::from_iter(
            changes.iter().map(|(change, name)| survives(&directory.path().to_owned(), *change, name)),
        )
    }

    #[test]
    fn log_may_be_cut_only_at_its_end_or_below_a_snapshot() {
        let files =
            ["data/snapshot.20", "logs/log.10", "logs/log.21", "logs/log.2a"].map(|name| (name, &b""[..]));
        assert_eq!(survived(&files, &[(Truncate, "log.21"), (Remove, "log.29")]), [false; 2]);
        let harmless = [(Truncate, "log.2a"), (Remove, "log.2b"), (Remove, "log.18"), (Create, "log.29")];
        assert_eq!(survived(&files, &harmless), [true; 4]);
    }

    #[test]
    fn only_the_epoch_files_must_open() {
        let survived = |name| survives_failed_open(&Path::new("data/version-2").join(name));
        assert_eq!(["acceptedEpoch", "currentEpoch", "currentEpoch.tmp"].map(survived), [false; 3]);
        assert_eq!(["log.100000001", "snapshot.*"].map(survived), [true; 2]);
    }

    #[test]
    fn new_epoch_may_be_stored_only_after_current_epoch() {
        let changes =
            [(Create, "log.300000001"), (Rename, "snapshot.300000001"), (Rename, "snapshot.200000001")];
        let with_current = |epoch| survived(&[("acceptedEpoch", b"3"), ("currentEpoch", epoch)], &changes);
        assert_eq!([with_current(b"2"), with_current(b"3")], [[false, false, true], [true; 3]]);
    }
}
