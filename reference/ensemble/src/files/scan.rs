//! The on-disk format of log entries: an eight-byte checksum (Adler-32), a length, a transaction, and 0x42.

use highwater_core::Zxid;
use highwater_log::LogError;
use highwater_log::disk::File;

use super::{damaged, io};

/// The log file header: `ZKLG`, version 2, database 0.
pub(super) const HEADER: [u8; 16] = *b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0";

/// The size of an entry, excluding its transaction.
const FRAME: usize = 13;

/// The size of a transaction header, which has the zxid at offset [`ZXID`].
const TRANSACTION_MIN: usize = 32;
const ZXID: usize = 12;

/// A greater length indicates corruption. ZooKeeper limits requests to 1 MiB by default.
const TRANSACTION_MAX: usize = 256 << 20;

/// The size of each read.
const WINDOW: usize = 256 << 10;

/// The zxid in the header of a transaction.
pub(crate) fn zxid_of(transaction: &[u8]) -> Option<Zxid> {
    let bytes = transaction.get(..TRANSACTION_MIN)?.get(ZXID..ZXID + 8)?;
    Some(i64::from_be_bytes(bytes.try_into().ok()?).into())
}

/// Appends an entry.
pub(super) fn write_entry(transaction: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&u64::from(simd_adler32::adler32(&transaction)).to_be_bytes());
    out.extend_from_slice(&(transaction.len() as u32).to_be_bytes());
    out.extend_from_slice(transaction);
    out.push(b'B');
}

/// The contents of a file at some position.
pub(super) enum Found<'a> {
    /// A transaction.
    Transaction(Zxid, &'a [u8]),
    /// Zeros, or the end of the file.
    End,
    /// Anything else.
    Unsound(String),
}

/// Reads a file's entries sequentially.
#[derive(Debug)]
pub(super) struct Scan<'a, F> {
    path: &'a str,
    file: &'a F,
    size: u64,
    /// Where `buffer` begins in the file.
    begin: u64,
    buffer: Vec<u8>,
    /// Where the next entry begins.
    pub(super) position: u64,
}

impl<'a, F: File> Scan<'a, F> {
    /// Starts at the beginning, or at an entry known to start at `from`. Returns `None` if the header is
    /// incomplete because the file was still being created.
    pub(super) fn open(path: &'a str, file: &'a F, from: u64) -> Result<Option<Self>, LogError> {
        let size = file.size().map_err(io(path, "get its size"))?;
        let header = HEADER.len() as u64;
        let mut scan = Self { path, file, size, begin: 0, buffer: Vec::new(), position: 0 };
        if from == 0 {
            let begin = scan.look(HEADER.len())?;
            if begin.len() < HEADER.len() || begin.iter().all(|byte| *byte == 0) {
                return Ok(None);
            }
            if begin[..8] != HEADER[..8] {
                let found = format!("{:02x?}", &begin[..8]);
                let advice = "Move the file away if it is not a transaction log.";
                return Err(damaged(path, 0, found, "ZKLG and version 2", advice));
            }
        }
        scan.position = from.max(header);
        Ok(Some(scan))
    }

    /// Reads the next entry. The position advances only if it is a transaction.
    pub(super) fn next(&mut self) -> Result<Found<'_>, LogError> {
        let frame = self.look(12)?;
        let Some((checksum, length)) = frame.split_first_chunk::<8>() else {
            return Ok(if frame.iter().all(|byte| *byte == 0) {
                Found::End
            } else {
                Found::Unsound(format!("{} bytes before the end of the file", frame.len()))
            });
        };
        let checksum = u64::from_be_bytes(*checksum);
        let length = u32::from_be_bytes(length.try_into().unwrap_or_default()) as usize;
        if checksum == 0 && length == 0 {
            return Ok(Found::End);
        }
        if !(TRANSACTION_MIN..=TRANSACTION_MAX).contains(&length) {
            return Ok(Found::Unsound(format!("a transaction of {length} bytes")));
        }
        if self.position + (length + FRAME) as u64 > self.size {
            return Ok(Found::Unsound(format!("a truncated transaction of {length} bytes")));
        }
        let position = self.position;
        let entry = self.look(length + FRAME)?;
        let Some(transaction) = entry.get(12..12 + length).filter(|_| entry.len() == length + FRAME) else {
            return Ok(Found::Unsound("a transaction whose end cannot be read".to_owned()));
        };
        if entry[length + 12] != b'B' {
            return Ok(Found::Unsound("a transaction without its end mark".to_owned()));
        }
        if u64::from(simd_adler32::adler32(&transaction)) != checksum {
            return Ok(Found::Unsound("a transaction with a wrong checksum".to_owned()));
        }
        let zxid = zxid_of(transaction).unwrap_or_default();
        let from = (position - self.begin) as usize + 12;
        self.position = position + (length + FRAME) as u64;
        Ok(Found::Transaction(zxid, &self.buffer[from..from + length]))
    }

    /// Whether there is a valid transaction anywhere after the invalid one at the current position.
    pub(super) fn sound_behind(&mut self) -> Result<bool, LogError> {
        let unsound = self.position;
        let mut found = false;
        while !found && self.position + (FRAME + TRANSACTION_MIN) as u64 <= self.size {
            self.position += 1;
            // Skip runs of zeros in bulk, since most of a file's tail is padding.
            let ahead = self.look(WINDOW / 2)?;
            let zeros = ahead.iter().take_while(|byte| **byte == 0).count();
            if zeros > 8 {
                self.position += zeros as u64 - 8;
            }
            found = matches!(self.next()?, Found::Transaction(..));
        }
        self.position = unsound;
        Ok(found)
    }

    /// Returns the next `length` bytes without advancing, or fewer at the end of the file.
    fn look(&mut self, length: usize) -> Result<&[u8], LogError> {
        let from = self.position.checked_sub(self.begin).and_then(|from| usize::try_from(from).ok());
        let from = match from.filter(|from| from + length <= self.buffer.len()) {
            Some(from) => from,
            None => {
                let left = usize::try_from(self.size.saturating_sub(self.position)).unwrap_or(usize::MAX);
                self.buffer.resize(length.max(WINDOW).min(left), 0);
                let read = self.file.read_at(self.position, &mut self.buffer);
                self.buffer.truncate(read.map_err(io(self.path, "read it"))?);
                self.begin = self.position;
                0
            }
        };
        let to = (from + length).min(self.buffer.len());
        Ok(&self.buffer[from..to])
    }
}
