//! Reads decision times from the log of the quorum or ensemble, whose leader timestamps each decision.
//!
//! | | a broker is declared dead | there is a new controller |
//! |---|---|---|
//! | KRaft | its registration is fenced | the quorum's leader logs its election |
//! | ZooKeeper | its session is closed, which deletes `/brokers/ids/N` | `/controller` is created |

use std::fs;
use std::io;
use std::path::Path;

use highwater_core::batch::batches;
use highwater_core::controller::MetadataRecord;
use highwater_jute::{Transaction, Txn};

/// The kind of decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DecisionKind {
    /// A controller was elected.
    Elected,
    /// This broker was declared dead.
    Gone(i32),
}

/// A decision and its time, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) at_ms: i64,
    pub(super) what: DecisionKind,
}

/// Reads the files in a directory that have the given prefix and suffix, in name order.
fn files(directory: &Path, begin: &str, end: &str) -> io::Result<Vec<Vec<u8>>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with(begin) && name.ends_with(end) {
            paths.push(path);
        }
    }
    // The numbers in names may differ in length, so sort by length first.
    paths.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    paths.iter().map(fs::read).collect()
}

/// Reads the decisions in a node's metadata log.
pub(super) fn of_quorum(data: &Path) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for file in files(&data.join("__cluster_metadata-0"), "", ".log")? {
        // A batch that was being written when the node was killed ends the log.
        for batch in batches(&file).map_while(Result::ok) {
            let at_ms = batch.header().max_timestamp;
            if batch.header().is_control() {
                entries.push(Entry { at_ms, what: DecisionKind::Elected });
                continue;
            }
            let records = batch.records().map_err(|error| io::Error::other(error.to_string()))?;
            for record in records.map_while(Result::ok) {
                if let Ok(MetadataRecord::BrokerRegistrationChange(change)) =
                    MetadataRecord::decode(record.value.unwrap_or_default())
                    && change.fenced == 1
                {
                    entries.push(Entry { at_ms, what: DecisionKind::Gone(change.broker.0) });
                }
            }
        }
    }
    Ok(entries)
}

/// Reads the decisions in a coordination server's log.
pub(super) fn of_ensemble(data: &Path) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for file in files(&data.join("version-2"), "log.", "")? {
        let mut rest = file.get(FILE_HEADER..).unwrap_or_default();
        while let Some((transaction, behind)) = entry(rest) {
            let transaction =
                Transaction::read(transaction).map_err(|error| io::Error::other(error.to_string()))?;
            let at_ms = transaction.header.time;
            read(&transaction.txn, &mut |what| entries.push(Entry { at_ms, what }));
            rest = behind;
        }
    }
    Ok(entries)
}

/// The size of a log file's header: `ZKLG`, a version and a number.
const FILE_HEADER: usize = 16;

/// Returns the next transaction and the remaining bytes. An entry is an eight-byte checksum, a length, the
/// transaction and 0x42. Zeros mark the end of the file.
fn entry(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.get(8..)?.split_first_chunk::<4>()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok().filter(|length| *length > 0)?;
    let (transaction, rest) = rest.split_at_checked(length)?;
    Some((transaction, rest.strip_prefix(b"B")?))
}

fn read(txn: &Txn, tell: &mut dyn FnMut(DecisionKind)) {
    match txn {
        Txn::Multi(multi) => multi.txns.iter().for_each(|txn| read(txn, tell)),
        Txn::Create(create) | Txn::Create2(create) if create.ephemeral && create.path == "/controller" => {
            tell(DecisionKind::Elected);
        }
        Txn::CloseSession(close) => {
            for path in close.paths.iter().flatten() {
                if let Some(broker) = path.strip_prefix("/brokers/ids/").and_then(|id| id.parse().ok()) {
                    tell(DecisionKind::Gone(broker));
                }
            }
        }
        _ => {}
    }
}
