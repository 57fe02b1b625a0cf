//! A connection to another process, which neither panics nor hangs when that process is gone.
//!
//! Timely has two threads for each connection, one that reads and one that writes, and both panic when it fails: what they share with
//! the worker is then poisoned, and the process aborts. A [`Link`] never fails. When its peer is gone it notes that in the
//! [`Watch`], which the worker looks at; what is written goes nowhere, and what is read ends as if the peer had ended it in good
//! order, once the worker is gone and nobody reads it any more.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use timely::communication::allocator::zero_copy::stream::Stream;

/// How long a connection waits before it looks whether it is still wanted.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_millis(200);

/// How long others have to end after this process did.
const ENDING_MAX: Duration = Duration::from_secs(10);

/// What the connections of a process have to say to its worker, and the other way round.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    lost: OnceLock<(usize, String)>,
    /// Who ended the search in good order while it went on here. It has lost somebody itself, as a rule.
    left: OnceLock<(usize, String)>,
    /// The search is done here: that others end their connections is as it should be.
    finishing: AtomicBool,
    /// Some did.
    deserted: AtomicBool,
    /// Since when nobody reads any more what comes.
    ended: Mutex<Option<Instant>>,
    pub(crate) sent_bytes: AtomicU64,
}

impl Watch {
    /// Whether there is anybody to miss.
    pub(crate) fn is_broken(&self) -> bool {
        self.lost.get().or(self.left.get()).is_some()
    }

    /// The first process that was lost, and how that showed. Who only left is named if nobody else is missing a moment later.
    pub(crate) fn lost(&self) -> Option<&(usize, String)> {
        let began = Instant::now();
        while self.lost.get().is_none() && self.left.get().is_some() && began.elapsed() < 2 * READ_TIMEOUT {
            std::thread::sleep(READ_TIMEOUT / 20);
        }
        self.lost.get().or(self.left.get())
    }

    fn leave(&self, process: usize) {
        if self.finishing.load(Relaxed) {
            self.deserted.store(true, Relaxed);
        } else {
            let how = "it ended the search; see its own output for the reason".to_owned();
            self.left.get_or_init(|| (process, how));
        }
    }

    fn lose(&self, process: usize, how: impl ToString) {
        if self.finishing.load(Relaxed) {
            self.deserted.store(true, Relaxed);
        } else {
            self.lost.get_or_init(|| (process, how.to_string()));
        }
    }

    pub(crate) fn finish(&self) {
        self.finishing.store(true, Relaxed);
    }

    /// Whether others have ended since this process was done.
    pub(crate) fn is_deserted(&self) -> bool {
        self.deserted.load(Relaxed)
    }

    pub(crate) fn end(&self) {
        *self.ended.lock().expect("no thread panics while it holds this") = Some(Instant::now());
    }

    fn ended(&self) -> Option<Instant> {
        *self.ended.lock().expect("no thread panics while it holds this")
    }
}

/// One of the two ends of a connection that timely makes of it.
pub(crate) struct Link {
    socket: TcpStream,
    process: usize,
    watch: Arc<Watch>,
    /// Where in timely's messages the reader is.
    place: Place,
    gone: bool,
}

impl Link {
    pub(crate) fn new(socket: TcpStream, process: usize, watch: &Arc<Watch>) -> Self {
        Self { socket, process, watch: Arc::clone(watch), place: Place::default(), gone: false }
    }

    fn lose(&mut self, how: impl ToString) {
        self.gone = true;
        self.watch.lose(self.process, how);
    }

    /// Goes on with zeros to the end of the message that was broken off, and then with the one that ends all.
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
                        self.watch.leave(self.process);
                    }
                    return Ok(length);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // Nothing came for a while.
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
        // Where it fails there is no connection to shut down.
        let _ = self.socket.shutdown(how);
        Ok(())
    }
}

/// Six numbers of eight bytes before each of timely's messages; the fifth says how many bytes follow.
const HEADER_BYTES: u64 = 48;
const LENGTH_AT: std::ops::Range<u64> = 32..40;

/// A place in a stream of timely's messages. One without content ends it.
#[derive(Debug, Default)]
struct Place {
    /// Bytes of the header that were read, while it is not whole.
    header: u64,
    length: u64,
    /// Bytes of the content that are still to come.
    content: u64,
    ended: bool,
}

impl Place {
    /// Bytes to the end of the header or of the content.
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
            // As timely reads it: whole messages, and one without content at the very end.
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
