//! How far the log is flushed, written down.
//!
//! A crash may leave anything of what was not flushed, also sound transactions behind a torn one: that is cut off. What was flushed is left alone by any crash, and
//! others rely on it: where that is damaged nothing may be cut. To tell the two apart the log notes after each flush how far it went.
//!
//! The note itself is not flushed. One that is too old says less, and is true all the same; one that is torn says nothing. Before the log is cut on purpose
//! the note is taken back, durably.

use highwater_core::Zxid;
use highwater_log::LogError;
use highwater_log::disk::{Disk, File, read_whole};

use super::io;
use super::scan::HEADER;

const MARK: &str = "version-2/flushed";

/// Three numbers: the first two, and a checksum of both.
const BYTES: usize = 24;

/// Up to where a file of the log is flushed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Extent {
    /// The file, by the first transaction in it.
    pub(super) first: Zxid,
    /// In bytes; 0 if nothing is said.
    pub(super) end: u64,
}

/// What the log last noted, if that can be read.
pub(super) fn load<D: Disk>(disk: &D) -> Result<Option<Extent>, LogError> {
    // Of a longer file only the beginning is ours.
    let bytes = read_whole(disk, MARK, 1 << 10).map_err(io(MARK, "read it"))?;
    // A file with only its header has nothing to lose, and is created again by the next append.
    Ok(bytes.and_then(|bytes| decode(&bytes)).filter(|extent| extent.end > HEADER.len() as u64))
}

/// The file with the note.
#[derive(Debug)]
pub(super) struct Mark<F>(F);

impl<F: File> Mark<F> {
    pub(super) fn open<D: Disk<File = F>>(disk: &D) -> Result<Self, LogError> {
        let file = match disk.open(MARK) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => disk.create(MARK),
            opened => opened,
        };
        file.map(Self).map_err(io(MARK, "open it"))
    }

    /// Notes what has been flushed.
    pub(super) fn note(&self, extent: Extent) -> Result<(), LogError> {
        self.0.write_at(0, &encode(extent)).map_err(io(MARK, "write it"))
    }

    /// Says nothing any more, durably: the log is about to be cut.
    pub(super) fn withdraw(&self) -> Result<(), LogError> {
        self.note(Extent::default())?;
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
