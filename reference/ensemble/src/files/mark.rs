//! The flush mark, which records how far the log has been flushed.
//!
//! A crash may leave unflushed data in any state, including valid transactions after a torn one. That is
//! truncated. Flushed data survives any crash and other servers rely on it, so damage there must never be
//! truncated. To tell the two apart, the log updates the mark after each flush.
//!
//! The mark itself is flushed only at a clean stop. A stale mark covers less but is still correct, and a torn
//! one is ignored.
//! The mark is durably cleared before a deliberate truncation.

use highwater_core::Zxid;
use highwater_log::LogError;
use highwater_log::disk::{Disk, File, read_whole};

use super::scan::HEADER;
use super::{DIRECTORY, io};

const MARK: &str = "version-2/flushed";

/// The size of the mark: two numbers and their checksum.
const BYTES: usize = 24;

/// The flushed prefix of a log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Extent {
    /// The file, identified by its first transaction.
    pub(super) first: Zxid,
    /// The length in bytes, or 0 if the mark is cleared.
    pub(super) end: u64,
}

/// Loads the mark, if it is readable.
pub(super) fn load<D: Disk>(disk: &D) -> Result<Option<Extent>, LogError> {
    // If the file is longer, only its beginning is used.
    let bytes = read_whole(disk, MARK, 1 << 10).map_err(io(MARK, "read it"))?;
    // A file with only its header has nothing to lose, and is created again by the next append.
    Ok(bytes.and_then(|bytes| decode(&bytes)).filter(|extent| extent.end > HEADER.len() as u64))
}

/// Whether this server has used the directory. ZooKeeper keeps no mark.
pub(super) fn exists<D: Disk>(disk: &D) -> Result<bool, LogError> {
    match disk.open(MARK) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(false),
        opened => opened.map(|_| true).map_err(io(MARK, "open it")),
    }
}

/// The file that holds the mark.
#[derive(Debug)]
pub(super) struct Mark<F>(F);

impl<F: File> Mark<F> {
    pub(super) fn open<D: Disk<File = F>>(disk: &D) -> Result<Self, LogError> {
        let file = match disk.open(MARK) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                disk.create(MARK).and_then(|file| disk.sync_directory(DIRECTORY).map(|()| file))
            }
            opened => opened,
        };
        file.map(Self).map_err(io(MARK, "open it"))
    }

    /// Records the flushed extent.
    pub(super) fn note(&self, extent: Extent) -> Result<(), LogError> {
        self.0.write_at(0, &encode(extent)).map_err(io(MARK, "write it"))
    }

    /// Durably clears the mark before the log is truncated.
    pub(super) fn withdraw(&self) -> Result<(), LogError> {
        self.note(Extent::default())?;
        self.sync()
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        self.0.sync().map_err(io(MARK, "flush it"))
    }
}

fn encode(extent: Extent) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[..8].copy_from_slice(&i64::from(extent.first).to_be_bytes());
    bytes[8..16].copy_from_slice(&extent.end.to_be_bytes());
    let checksum = u64::from(simd_adler32::adler32(&&bytes[..16]));
    bytes[16..].copy_from_slice(&checksum.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<Extent> {
    let (bytes, _) = bytes.split_first_chunk::<BYTES>()?;
    let number = |at: usize| bytes[at..at + 8].try_into().map(u64::from_be_bytes).ok();
    let extent = Extent { first: Zxid::from(number(0)?.cast_signed()), end: number(8)? };
    (encode(extent) == *bytes).then_some(extent)
}
