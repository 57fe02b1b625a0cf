//! Replays ZooKeeper's transaction logs, from an empty tree and on top of each snapshot.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use highwater_core::Zxid;
use highwater_core::coordination::Database;
use highwater_jute::snapshot::{FILE_VERSION, FileHeader, LOG_MAGIC, SNAPSHOT_MAGIC};
use highwater_jute::txn::TxnDigest;
use highwater_jute::{Record, Transaction};

use crate::world::{load, settings};

pub(crate) fn run(directory: &Path) -> Result<(), Box<dyn Error>> {
    let mut transactions = Vec::new();
    for (_, path) in files(directory, "log.")? {
        transactions.extend(log(&path)?);
    }
    let compared = replay(Database::new(settings()), &transactions, 0)?;
    println!("{} transactions from an empty tree, {compared} digests: all the same", transactions.len());
    let mut fuzzy = 0;
    let snapshots = files(directory, "snapshot.")?;
    for (zxid, path) in &snapshots {
        let (database, end) = snapshot(path, *zxid)?;
        fuzzy += usize::from(end > *zxid);
        let rest: Vec<Transaction> =
            transactions.iter().filter(|transaction| transaction.header.zxid > *zxid).cloned().collect();
        // Up to the snapshot's end, the tree may contain nodes from later transactions.
        replay(database, &rest, end).map_err(|error| format!("upon {}: {error}", path.display()))?;
    }
    println!(
        "{} snapshots, {fuzzy} taken while transactions went on: all lead to the same tree",
        snapshots.len()
    );
    Ok(())
}

/// The files of one kind, sorted by the zxid in their names.
fn files(directory: &Path, kind: &str) -> Result<Vec<(i64, PathBuf)>, Box<dyn Error>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if let Some(zxid) = name.strip_prefix(kind) {
            files.push((i64::from_str_radix(zxid, 16)?, path));
        }
    }
    files.sort();
    Ok(files)
}

fn header(input: &mut &[u8], magic: i32) -> Result<(), Box<dyn Error>> {
    let header = FileHeader::read(input)?;
    if (header.magic, header.version) == (magic, FILE_VERSION) {
        Ok(())
    } else {
        Err(format!("{header:?}").into())
    }
}

fn log(path: &Path) -> Result<Vec<Transaction>, Box<dyn Error>> {
    let bytes = fs::read(path)?;
    let mut rest = &bytes[..];
    header(&mut rest, LOG_MAGIC)?;
    let mut transactions = Vec::new();
    // Each entry is a checksum, the transaction and the letter B. An empty one is preallocated space.
    while rest.len() > 12 {
        let _checksum = i64::read(&mut rest)?;
        let transaction: Vec<u8> = Record::read(&mut rest)?;
        if transaction.is_empty() {
            break;
        }
        rest = &rest[1..];
        transactions.push(Transaction::read(&transaction)?);
    }
    Ok(transactions)
}

/// Loads a snapshot. Returns the database and the last zxid before the snapshot finished.
fn snapshot(path: &Path, zxid: i64) -> Result<(Database, i64), Box<dyn Error>> {
    let bytes = fs::read(path)?;
    let mut rest = &bytes[..];
    header(&mut rest, SNAPSHOT_MAGIC)?;
    let database = load(&mut rest, Zxid::from(zxid), 1000)?;
    let database = database.ok_or_else(|| format!("{} ends early", path.display()))?;
    // A checksum and `/` come next, then the digest and the zxid that it applies to.
    let _checksum = i64::read(&mut rest)?;
    let _end = String::read(&mut rest)?;
    let end = i64::read(&mut rest)?;
    Ok((database, end))
}

/// Applies transactions, and compares the tree's digest with ZooKeeper's after each one later than `after`.
/// Returns the number of digests compared.
///
/// ZooKeeper records a snapshot's last zxid once the snapshot is done. By then the next transaction may have
/// changed a node that had yet to be written.
fn replay(mut database: Database, transactions: &[Transaction], after: i64) -> Result<usize, Box<dyn Error>> {
    let mut compared = 0;
    for transaction in transactions {
        let (zxid, digest) = (transaction.header.zxid, transaction.digest);
        database.catch_up(transaction.clone());
        if let Some(TxnDigest { tree, .. }) = digest.filter(|_| zxid > after) {
            let ours = database.digest();
            if ours != tree {
                return Err(format!("after {transaction:#?} our digest is {ours}").into());
            }
            compared += 1;
        }
    }
    Ok(compared)
}
