//! A connection to another process that neither panics nor hangs when that process is gone.
//!
//! Timely runs a reader thread and a writer thread per connection, and both panic if the connection fails.
//! That poisons the state they share with the worker, and the process aborts. A [`Link`] never fails. When
//! its peer is gone, it records that in the [`Watch`], which the worker polls. Writes are then discarded.
//! Reads end as if the peer had shut down cleanly, but only once the worker is gone and nothing consumes
//! them.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use timely::communication::allocator::zero_copy::stream::Stream;

/// How long a read blocks before checking whether the connection is still needed.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_millis(200);

/// How long the other processes get to shut down after this one has.
const ENDING_MAX: Duration = Duration::from_secs(10);

/// State shared between a process's connections and its worker.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    lost: OnceLock<(usize, String)>,
    /// A peer that shut down cleanly while the search was still running here, usually because it lost another
    /// process.
    left: OnceLock<(usize, String)>,
    /// Whether the search is done here, so that peers are expected to close their connections.
    finishing: AtomicBool,
    /// Whether a peer has closed its connection since then.
    peer_exited: AtomicBool,
    /// When the worker stopped reading incoming data.
    ended: Mutex<Option<Instant>>,
    pub(crate) sent_bytes: AtomicU64,
}

impl Watch {
    /// Whether a peer was lost or left early.
    pub(crate) fn is_broken(&self) -> bool {
        self.lost.get().or(self.left.get()).is_some()
    }

    /// Returns the first process that was lost and how that was detected. A process that left cleanly is
    /// named only if no other is lost shortly afterwards.
    pub(crate) fn lost(&self) -> Option<&(usize, String)> {
        let began = Instant::now();
        while self.lost.get().is_none() && self.left.get().is_some() && began.elapsed() < 2 * READ_TIMEOUT {
            std::thread::sleep(READ_TIMEOUT / 20);
        }
        self.lost.get().or(self.left.get())
    }

    /// Records a peer's end in `first`, unless it is expected.
    fn note_end(&self, first: &OnceLock<(usize, String)>, process: usize, how: impl ToString) {
        if self.finishing.load(Relaxed) {
            self.peer_exited.store(true, Relaxed);
        } else {
            first.get_or_init(|| (process, how.to_string()));
        }
    }

    pub(crate) fn finish(&self) {
        self.finishing.store(true, Relaxed);
    }

    /// Whether a peer has exited since this process finished.
    pub(crate) fn has_peer_exited(&self) -> bool {
        self.peer_exited.load(Relaxed)
    }

    pub(crate) fn end(&self) {
        *self.ended.lock().expect("no thread panics while it holds this") = Some(Instant::now());
    }

    fn ended(&self) -> Option<Instant> {
        *self.ended.lock().expect("no thread panics while it holds this")
    }
}

/// The read or write half of a connection, as timely splits it.
pub(crate) struct Link {
    socket: TcpStream,
    process: usize,
    watch: Arc<Watch>,
    /// The reader's position in timely's message stream.
    place: Place,
    gone: bool,
}

impl Link {
    pub(crate) fn new(socket: TcpStream, process: usize, watch: &Arc<Watch>) -> Self {
        Self { socket, process, watch: Arc::clone(watch), place: Place::default(), gone: false }
    }

    fn lose(&mut self, how: impl ToString) {
        self.gone = true;
        self.watch.note_end(&self.watch.lost, self.process, how);
    }

    /// Pads the truncated message with zeros, then produces the end-of-stream message.
    fn complete(&mut self, buffer: &mut [u8]) -> usize {
        while self.watch.ended().is_none() {
            std::thread::sleep(READ_TIMEOUT / 10);
        }
        let length = self.place.left().min(buffer.len() as u64) as usize;
        buffer[..length].fill(0);
        self.place.follow(&buffer[..length]);
        length
    }
}

impl Read for Link {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.gone && !self.place.ended {
            match self.socket.read(buffer) {
                Ok(0) => self.lose("it closed the connection unexpectedly, and may have been killed"),
                Ok(length) => {
                    self.place.follow(&buffer[..length]);
                    if self.place.ended {
                        let how = "it ended the search; see its own output for the reason";
                        self.watch.note_end(&self.watch.left, self.process, how);
                    }
                    return Ok(length);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // The read timed out.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.gone = self.watch.ended().is_some_and(|since| since.elapsed() > ENDING_MAX);
                }
                Err(error) => self.lose(error),
            }
        }
        Ok(if self.place.ended { 0 } else { self.complete(buffer) })
    }
}

impl Write for Link {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        if !self.gone {
            match self.socket.write(buffer) {
                Ok(length) => {
                    self.watch.sent_bytes.fetch_add(length as u64, Relaxed);
                    return Ok(length);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => return Err(error),
                Err(error) => self.lose(error),
            }
        }
        Ok(buffer.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Stream for Link {
    fn try_clone(&self) -> io::Result<Self> {
        Ok(Self::new(self.socket.try_clone()?, self.process, &self.watch))
    }

    fn set_nonblocking(&self, nonblocking: bool) -> io::Result<()> {
        self.socket.set_nonblocking(nonblocking)
    }

    fn shutdown(&self, how: Shutdown) -> io::Result<()> {
        // This fails only if there is no connection to shut down.
        let _ = self.socket.shutdown(how);
        Ok(())
    }
}

/// Each timely message starts with six 8-byte numbers. The fifth is the length of the content.
const HEADER_BYTES: u64 = 48;
const LENGTH_AT: std::ops::Range<u64> = 32..40;

/// A position in a stream of timely messages. An empty message ends the stream.
#[derive(Debug, Default)]
struct Place {
    /// Bytes read of a partial header.
    header: u64,
    length: u64,
    /// Content bytes still to come.
    content: u64,
    ended: bool,
}

impl Place {
    /// Bytes remaining in the current header or content.
    fn left(&self) -> u64 {
        if self.content > 0 { self.content } else { HEADER_BYTES - self.header }
    }

    fn follow(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.ended {
            let (now, later) = bytes.split_at(self.left().min(bytes.len() as u64) as usize);
            bytes = later;
            if self.content > 0 {
                self.content -= now.len() as u64;
                continue;
            }
            for byte in now {
                if LENGTH_AT.contains(&self.header) {
                    self.length = self.length << 8 | u64::from(*byte);
                }
                self.header += 1;
            }
            if self.header == HEADER_BYTES {
                self.ended = self.length == 0;
                *self = Self { content: self.length, ended: self.ended, ..Self::default() };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use timely::communication::networking::MessageHeader;

    use super::*;

    fn header(length: usize) -> Vec<u8> {
        let header =
            MessageHeader { channel: 7, source: 1, target_lower: 0, target_upper: 1, length, seqno: 300 };
        let mut bytes = Vec::new();
        header.write_to(&mut bytes).expect("memory");
        bytes
    }

    #[test]
    fn place_in_timelys_messages_is_known_however_they_are_cut() {
        let stream = [header(70_000), vec![9; 70_000], header(1), vec![9], header(0)].concat();
        for cut in [1, 7, 47, 48, 49, 4096, stream.len()] {
            let mut place = Place::default();
            let mut seen = 0;
            for piece in stream.chunks(cut) {
                assert!(!place.ended);
                place.follow(piece);
                seen += piece.len();
            }
            assert!(place.ended && seen == stream.len(), "{cut}");
        }
    }

    #[test]
    fn broken_off_stream_ends_in_good_order() {
        let stream = [header(100), vec![9; 100], header(50), vec![9; 50]].concat();
        for received in 0..stream.len() {
            let mut place = Place::default();
            place.follow(&stream[..received]);
            let mut whole = stream[..received].to_vec();
            while !place.ended {
                let zeros = vec![0; place.left() as usize];
                place.follow(&zeros);
                whole.extend(zeros);
            }
            // Parse it as timely does: complete messages, ending with an empty one.
            let mut rest = &whole[..];
            loop {
                let header = MessageHeader::try_read(rest).expect("a whole message");
                rest = &rest[header.required_bytes()..];
                if header.length == 0 {
                    break;
                }
            }
            assert!(rest.is_empty(), "broken off after {received} bytes");
        }
    }
}
