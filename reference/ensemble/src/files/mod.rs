//! The data directory of a server, in ZooKeeper's own formats.
//!
//! ```text
//! myid                        which server it is
//! version-2/
//!   acceptedEpoch             the two epochs of Zab, as decimal numbers
//!   currentEpoch
//!   log.ZXID                  transactions from this one on, in hexadecimal       [`TransactionLog`]
//!   flushed                   how far the last of these is flushed at least       [`mark`]
//!   snapshot.ZXID             the tree and the sessions as of this one at least    [`snapshot`]
//!   unfinished.ZXID           a snapshot that is being written, or was when the server died
//!   received.LINK             the same of one that comes from the leader, named after its connection
//! ```
//!
//! # What is durable when
//! | after | a crash of the machine loses |
//! |---|---|
//! | [`TransactionLog::append`], [`TransactionLog::write`] | perhaps what came since the last flush: the end of it, or any sectors |
//! | [`TransactionLog::flush`], [`TransactionLog::truncate`] | nothing of what they say |
//! | the first write to a new file of the log | nothing of the file before |
//! | [`epochs::save`], [`snapshot::Writer::publish`] | nothing: they appear as a whole |
//!
//! So only the last file of the log can be torn by us, behind what was flushed, and it is cut there. ZooKeeper leaves a torn file as it is and goes on in the
//! next: that is read like the end of the file. What no crash explains is refused: file, position, what was found, what was expected, what to do; and nothing
//! is changed.
//!
//! # Not implemented
//! - Snapshots compressed with gzip or snappy (`zookeeper.snapshot.compression.method`): refused. `dataLogDir`: all is in one directory.
//! - The checksums of the tree that ZooKeeper adds to transactions and snapshots (`zookeeper.digest.enabled`) are neither written nor compared.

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

/// Where logs, snapshots and epochs are, in the data directory.
pub(crate) const DIRECTORY: &str = "version-2";

const LOG: &str = "log";
const SNAPSHOT: &str = "snapshot";
const UNFINISHED: &str = "unfinished";
const RECEIVED: &str = "received";

/// Makes the directory, if it is not there.
pub(crate) fn create<D: Disk>(disk: &D) -> Result<(), LogError> {
    disk.create_directory(DIRECTORY).map_err(io(DIRECTORY, "make it"))?;
    disk.sync_directory("").map_err(io("the data directory", "flush it"))
}

/// The first file of the log, if there is one.
pub(crate) fn first_log<D: Disk>(disk: &D) -> Result<Option<String>, LogError> {
    Ok(list(disk, LOG)?.first().map(|first| path(LOG, *first)))
}

/// The path of a file named after a transaction.
fn path(kind: &str, zxid: Zxid) -> String {
    format!("{DIRECTORY}/{kind}.{:x}", i64::from(zxid))
}

/// The transactions after which files of this kind are named, in order.
fn list<D: Disk>(disk: &D, kind: &str) -> Result<Vec<Zxid>, LogError> {
    let names = disk.list(DIRECTORY).map_err(io(DIRECTORY, "list it"))?;
    let zxid = |name: &String| {
        let number = name.strip_prefix(kind)?.strip_prefix('.')?;
        i64::from_str_radix(number, 16).ok().map(Zxid::from)
    };
    let mut found: Vec<Zxid> = names.iter().filter_map(zxid).collect();
    found.sort_unstable();
    Ok(found)
}
