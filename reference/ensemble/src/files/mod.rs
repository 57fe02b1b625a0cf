//! A server's data directory, in ZooKeeper's own formats.
//!
//! ```text
//! myid                        the server's id
//! version-2/
//!   acceptedEpoch             Zab's two epochs, as decimal numbers
//!   currentEpoch
//!   log.ZXID                  transactions starting at ZXID (hexadecimal)         [`TransactionLog`]
//!   flushed                   a lower bound on how far the last log is flushed    [`mark`]
//!   snapshot.ZXID             the tree and the sessions as of ZXID or later       [`snapshot`]
//!   unfinished.ZXID           a snapshot that is being written, or was when the server died
//!   received.LINK             the same for a snapshot from the leader, named after its connection
//!   truncated.ZXID.BYTE       a copy of valid transactions cut from log.ZXID after a crash; never read
//! ```
//!
//! # Durability
//! | after | a machine crash loses |
//! |---|---|
//! | [`TransactionLog::append`], [`TransactionLog::write`] | possibly data since the last flush: its tail, or any sectors |
//! | [`TransactionLog::flush`], [`TransactionLog::truncate`] | nothing that they cover |
//! | the first write to a new log file | nothing in the previous file |
//! | [`epochs::save_accepted`], [`epochs::save_current`], [`snapshot::Finished::publish`] | nothing: they are atomic |
//!
//! So we can only tear the last log file, after its flushed part, and it is truncated there. ZooKeeper leaves
//! a torn file as it is and continues in the next one, so such a tear is read as the end of the file. Damage
//! that a crash cannot explain is an error, and nothing is modified. The error gives the file, the position,
//! what was found, what was expected and how to fix it.
//!
//! # Not implemented
//! - Snapshots compressed with gzip or snappy (`zookeeper.snapshot.compression.method`) are rejected.
//! - The tree digests that ZooKeeper adds to transactions and snapshots (`zookeeper.digest.enabled`) are
//!   neither written nor checked.

mod damage;
pub(crate) mod epochs;
mod log;
mod mark;
mod recovery;
mod scan;
pub(crate) mod snapshot;
#[cfg(test)]
mod tests;

use highwater_core::Zxid;
use highwater_log::LogError;
use highwater_log::disk::Disk;

pub(crate) use damage::{damaged, io};
pub(crate) use log::{Flushed as LogFlushed, Flusher as LogFlusher, LogSettings, TransactionLog};
pub(crate) use recovery::Opened;

/// The subdirectory of the data directory that holds logs, snapshots and epochs.
pub(crate) const DIRECTORY: &str = "version-2";

const LOG: &str = "log";
const SNAPSHOT: &str = "snapshot";
const UNFINISHED: &str = "unfinished";
const RECEIVED: &str = "received";
const TRUNCATED: &str = "truncated";

const RESTORE_SNAPSHOT: &str = "Restore the latest snapshot.* file, or start this server with an empty \
    directory, so that it copies everything from the others.";

/// Creates the directory if it does not exist.
pub(crate) fn create<D: Disk>(disk: &D) -> Result<(), LogError> {
    disk.create_directory(DIRECTORY).map_err(io(DIRECTORY, "make it"))?;
    disk.sync_directory("").map_err(io("the data directory", "flush it"))
}

/// Checks that nothing is lost by starting from the snapshot `latest`, or from an empty tree if there is none.
pub(crate) fn check_snapshots<D: Disk>(disk: &D, latest: Option<Zxid>) -> Result<(), LogError> {
    for name in disk.list(DIRECTORY).map_err(io(DIRECTORY, "list it"))? {
        let stem = name.strip_suffix(".gz").or_else(|| name.strip_suffix(".snappy"));
        if stem.and_then(|stem| zxid_in(stem, SNAPSHOT)) > latest {
            let advice = "Let ZooKeeper write one without zookeeper.snapshot.compression.method, or start this \
                server with an empty directory, so that it copies everything from the others.";
            let (found, expected) = ("a compressed snapshot", "the latest one uncompressed");
            return Err(damaged(&format!("{DIRECTORY}/{name}"), None, found, expected, advice));
        }
    }
    if latest.is_some() {
        return Ok(());
    }
    if let Some(first) = list(disk, LOG)?.first() {
        let expected = "a snapshot that it continues from";
        return Err(damaged(&path(LOG, *first), None, "a log alone", expected, RESTORE_SNAPSHOT));
    }
    check_reach(disk, Zxid::ZERO)?;
    recovery::check_last_file(mark::load(disk)?, None)
}

/// Checks that the state recovered, up to `last`, includes all that the damaged snapshots held.
pub(crate) fn check_reach<D: Disk>(disk: &D, last: Zxid) -> Result<(), LogError> {
    let Some(lost) = list(disk, SNAPSHOT)?.pop().filter(|zxid| *zxid > last) else { return Ok(()) };
    let expected = format!("a complete snapshot, or a log that goes on from {last} to {lost}");
    let advice = format!("{RESTORE_SNAPSHOT} To go on without those transactions, move the file away.");
    Err(damaged(&path(SNAPSHOT, lost), None, "no end marker", expected, advice))
}

/// The path of a file named after a transaction.
fn path(kind: &str, zxid: Zxid) -> String {
    format!("{DIRECTORY}/{kind}.{:x}", i64::from(zxid))
}

/// Returns the zxids in the names of files of this kind, sorted.
fn list<D: Disk>(disk: &D, kind: &str) -> Result<Vec<Zxid>, LogError> {
    let names = disk.list(DIRECTORY).map_err(io(DIRECTORY, "list it"))?;
    let mut found: Vec<Zxid> = names.iter().filter_map(|name| zxid_in(name, kind)).collect();
    found.sort_unstable();
    Ok(found)
}

fn zxid_in(name: &str, kind: &str) -> Option<Zxid> {
    i64::from_str_radix(name.strip_prefix(kind)?.strip_prefix('.')?, 16).ok().map(Zxid::from)
}
