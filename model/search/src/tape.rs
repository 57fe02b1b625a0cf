//! An append-only temporary file that is read sequentially.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Bytes in one read or write.
const BLOCK: usize = 1 << 16;

pub(crate) struct Tape {
    file: File,
    /// Bytes in the file.
    written: u64,
    /// Buffered bytes that are not written yet.
    buffer: Vec<u8>,
}

impl Tape {
    /// Creates the file and unlinks it at once, so that nothing is left behind however the process ends.
    pub(crate) fn create(directory: &Path) -> io::Result<Self> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        loop {
            let path =
                directory.join(format!("spill-{}-{}", std::process::id(), COUNT.fetch_add(1, Relaxed)));
            match File::options().read(true).append(true).create_new(true).open(&path) {
                // Another machine may share the directory.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
                Ok(file) => {
                    return fs::remove_file(&path).map(|()| Self { file, written: 0, buffer: Vec::new() });
                }
            }
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.written + self.buffer.len() as u64
    }

    #[inline]
    pub(crate) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BLOCK { self.flush() } else { Ok(()) }
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.file.write_all(&self.buffer)?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    pub(crate) fn clear(&mut self) -> io::Result<()> {
        self.buffer.clear();
        self.written = 0;
        self.file.set_len(0)
    }

    /// Reads up to `most` flushed bytes, starting at `position`.
    pub(crate) fn read(&self, position: u64, most: usize, bytes: &mut Vec<u8>) -> io::Result<()> {
        bytes.resize(self.written.saturating_sub(position).min(most as u64) as usize, 0);
        (&self.file).seek(SeekFrom::Start(position))?;
        (&self.file).read_exact(bytes)
    }

    /// Passes all flushed data to `take` in blocks of whole records, until it returns false.
    pub(crate) fn scan(&self, record: usize, take: &mut dyn FnMut(&[u8]) -> bool) -> io::Result<()> {
        let (mut position, mut bytes) = (0, Vec::new());
        while position < self.written {
            self.read(position, BLOCK.next_multiple_of(record), &mut bytes)?;
            position += bytes.len() as u64;
            if !take(&bytes) {
                break;
            }
        }
        Ok(())
    }
}
