//! Snapshots: the tree and the sessions as of a given transaction or later, in a file that appears
//! atomically.
//!
//! ```text
//! ZKSN, version 2, database -1
//! sessions, lists, nodes             also what a leader sends to a learner
//! checksum (Adler-32), "/"
//! ```
//! ZooKeeper appends a tree digest and the last transaction, each followed by another checksum of the whole
//! file. Neither is written here, and both are skipped when reading.

use highwater_core::Zxid;
use highwater_log::LogError;
use highwater_log::disk::{Disk, File};
use simd_adler32::Adler32;

use super::{DIRECTORY, RECEIVED, SNAPSHOT, UNFINISHED, damaged, io, list, path};

/// `ZKSN`, version 2, database -1.
const HEADER: [u8; 16] = *b"ZKSN\0\0\0\x02\xff\xff\xff\xff\xff\xff\xff\xff";

/// The end marker of a complete snapshot: the string `/`.
const END: [u8; 5] = *b"\0\0\0\x01/";

/// The size of the checksum plus [`END`].
const SEAL: usize = 13;

/// The size of each read and write.
const PIECE: usize = 256 << 10;

/// Writes a snapshot that is not in use yet.
#[derive(Debug)]
pub(crate) struct Writer<D: Disk> {
    disk: D,
    file: D::File,
    path: String,
    zxid: Zxid,
    checksum: Checksum,
    buffer: Vec<u8>,
    position: u64,
}

/// Wraps Adler-32 to keep its tables out of `Debug` output.
struct Checksum(Adler32);

impl std::fmt::Debug for Checksum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:08x}", self.0.finish())
    }
}

impl<D: Disk> Writer<D> {
    /// Starts a snapshot of this server's own tree, as of `zxid`.
    pub(crate) fn create(disk: &D, zxid: Zxid) -> Result<Self, LogError> {
        Self::begin(disk, path(UNFINISHED, zxid), zxid)
    }

    /// Starts a snapshot received from the leader. It is named after its connection, because one with the
    /// same zxid from an earlier connection may still be waiting to be flushed.
    pub(crate) fn receive(disk: &D, zxid: Zxid, link: u64) -> Result<Self, LogError> {
        Self::begin(disk, format!("{DIRECTORY}/{RECEIVED}.{link:x}"), zxid)
    }

    fn begin(disk: &D, path: String, zxid: Zxid) -> Result<Self, LogError> {
        let file = disk.create(&path).map_err(io(&path, "make it"))?;
        let checksum = Checksum(Adler32::new());
        let mut writer = Self {
            disk: disk.clone(),
            file,
            path,
            zxid,
            checksum,
            buffer: Vec::with_capacity(PIECE),
            position: 0,
        };
        writer.write(&HEADER)?;
        Ok(writer)
    }

    /// Appends a chunk of the sessions, lists and nodes.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.checksum.0.write(bytes);
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= PIECE { self.write_buffer() } else { Ok(()) }
    }

    /// Writes the trailer and flushes the contents, but not the name. The snapshot is not in use yet.
    pub(crate) fn finish(mut self) -> Result<Finished, LogError> {
        let checksum = u64::from(self.checksum.0.finish()).to_be_bytes();
        self.buffer.extend_from_slice(&checksum);
        self.buffer.extend_from_slice(&END);
        self.write_buffer()?;
        self.file.sync().map_err(io(&self.path, "flush it"))?;
        Ok(Finished { path: self.path, zxid: self.zxid, bytes: self.position })
    }

    /// Removes the file.
    pub(crate) fn discard(self) -> Result<(), LogError> {
        self.disk.remove(&self.path).map_err(io(&self.path, "remove it"))
    }

    fn write_buffer(&mut self) -> Result<(), LogError> {
        self.file.write_at(self.position, &self.buffer).map_err(io(&self.path, "write it"))?;
        self.position += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }
}

/// A complete snapshot that is not in use yet.
#[derive(Debug)]
pub(crate) struct Finished {
    path: String,
    zxid: Zxid,
    bytes: u64,
}

impl Finished {
    /// Durably makes it the latest snapshot. Returns its size in bytes.
    pub(crate) fn publish<D: Disk>(self, disk: &D) -> Result<u64, LogError> {
        let to = path(SNAPSHOT, self.zxid);
        disk.rename(&self.path, &to).map_err(io(&self.path, "rename it"))?;
        disk.sync_directory(DIRECTORY).map_err(io(DIRECTORY, "flush it"))?;
        Ok(self.bytes)
    }

    /// Removes the file.
    pub(crate) fn discard<D: Disk>(self, disk: &D) -> Result<(), LogError> {
        disk.remove(&self.path).map_err(io(&self.path, "remove it"))
    }
}

/// Returns a snapshot's size in bytes.
pub(crate) fn size<D: Disk>(disk: &D, zxid: Zxid) -> Result<u64, LogError> {
    let name = path(SNAPSHOT, zxid);
    disk.open(&name).and_then(|file| file.size()).map_err(io(&name, "get its size"))
}

/// Finds the latest complete snapshot and removes unfinished ones. Reports any that it skips.
pub(crate) fn latest<D: Disk>(disk: &D, reports: &mut Vec<String>) -> Result<Option<Zxid>, LogError> {
    for kind in [UNFINISHED, RECEIVED] {
        for unfinished in list(disk, kind)? {
            let name = path(kind, unfinished);
            disk.remove(&name).map_err(io(&name, "remove it"))?;
        }
    }
    for zxid in list(disk, SNAPSHOT)?.into_iter().rev() {
        let name = path(SNAPSHOT, zxid);
        let file = disk.open(&name).map_err(io(&name, "open it"))?;
        let size = file.size().map_err(io(&name, "get its size"))?;
        let mut end = [0; END.len()];
        let is_whole = size >= (HEADER.len() + SEAL) as u64
            && file.read_at(size - END.len() as u64, &mut end).map_err(io(&name, "read it"))? == END.len()
            && end == END;
        if is_whole {
            return Ok(Some(zxid));
        }
        // ZooKeeper writes snapshots directly under their final name.
        reports.push(format!(
            "skipped {name}: found no end marker, probably from a crash while it was being written"
        ));
    }
    Ok(None)
}

/// Reads a snapshot, passing the bytes between header and checksum to `take` in chunks. `take` returns how
/// many bytes of a chunk it cannot use yet, and these are passed again with more appended. After the last
/// node it returns [`ChunkProgress::Done`] with the number of bytes left over.
pub(crate) fn read<D: Disk>(
    disk: &D,
    zxid: Zxid,
    mut take: impl FnMut(&[u8]) -> Result<ChunkProgress, String>,
) -> Result<(), LogError> {
    let name = path(SNAPSHOT, zxid);
    let advice = "Remove the file if the log reaches back to the previous snapshot; otherwise start this \
        server with an empty directory, so that it copies everything from the others.";
    let file = disk.open(&name).map_err(io(&name, "open it"))?;
    let mut checksum = Adler32::new();
    let piece = file.size().map_err(io(&name, "get its size"))?.min(PIECE as u64) as usize;
    let (mut position, mut buffer) = (0, Vec::with_capacity(2 * piece));
    loop {
        let kept = buffer.len();
        buffer.resize((kept * 2).max(piece), 0);
        let read = file.read_at(position, &mut buffer[kept..]).map_err(io(&name, "read it"))?;
        buffer.truncate(kept + read);
        let mut begin = 0;
        if position == 0 {
            if !buffer.starts_with(&HEADER[..8]) {
                let found = format!("{:02x?}", &buffer[..buffer.len().min(8)]);
                return Err(damaged(&name, 0, found, "ZKSN and version 2, not compressed", advice));
            }
            begin = HEADER.len().min(buffer.len());
            checksum.write(&buffer[..begin]);
        }
        let at = position - kept as u64 + begin as u64;
        position += read as u64;
        let taken = take(&buffer[begin..]).map_err(|found| damaged(&name, at, found, "nodes", advice))?;
        let (ChunkProgress::More(left) | ChunkProgress::Done(left)) = taken;
        let end = buffer.len() - left;
        checksum.write(&buffer[begin..end]);
        if matches!(taken, ChunkProgress::Done(_)) {
            let mut seal = [0; SEAL];
            let at = position - left as u64;
            file.read_at(at, &mut seal).map_err(io(&name, "read it"))?;
            let expected = u64::from(checksum.finish());
            if seal[..8] != expected.to_be_bytes() || seal[8..] != END {
                let found = format!("a checksum of {:02x?}", &seal[..8]);
                return Err(damaged(&name, at, found, format!("{expected:08x}"), advice));
            }
            return Ok(());
        }
        if read == 0 {
            return Err(damaged(&name, position, "its end", "more nodes", advice));
        }
        buffer.drain(..end);
    }
}

/// How much of a snapshot chunk was consumed.
pub(crate) enum ChunkProgress {
    /// This many trailing bytes cannot be used until more follow.
    More(usize),
    /// The chunk contained the last node, followed by this many bytes.
    Done(usize),
}

/// Removes all but the latest `kept` snapshots. Returns the zxid of the oldest one left.
pub(crate) fn forget<D: Disk>(disk: &D, kept: usize) -> Result<Option<Zxid>, LogError> {
    let found = list(disk, SNAPSHOT)?;
    let gone = found.len().saturating_sub(kept);
    for zxid in &found[..gone] {
        let name = path(SNAPSHOT, *zxid);
        disk.remove(&name).map_err(io(&name, "remove it"))?;
    }
    Ok(found.get(gone).copied())
}
