//! Length-prefixed frames from a byte stream.

use bytes::{Buf, Bytes, BytesMut};

/// The size of a frame's length prefix.
const PREFIX: usize = 4;
/// The minimum buffer for a read. Allocators cache blocks of this size.
const SMALL_READ: usize = 1_000;
/// What a length prefix alone can reserve.
const PART_READ: usize = 8 << 10;

/// Splits a byte stream into frames. It holds no memory between frames, and reserves memory as bytes arrive,
/// or as they did for recent frames, not based on a frame's declared length alone.
#[derive(Debug)]
pub struct Incoming {
    bytes: BytesMut,
    max: usize,
    /// The maximum reservations for the start of a frame, and for the rest of a large one.
    read: (usize, usize),
    /// The reservation for the start of a frame. It tracks the size of recent reads, because a frame keeps
    /// its whole buffer alive.
    usual: usize,
    /// The length of the largest recent frame.
    largest: usize,
}

impl Incoming {
    /// For frames of at most `max` bytes that are usually small.
    pub fn new(max: usize) -> Self {
        Self { bytes: BytesMut::new(), max, read: (8 << 10, 256 << 10), usual: SMALL_READ, largest: 0 }
    }

    /// For frames of at most `max` bytes that carry record batches. A producer's five typical batches arrive in one read.
    pub fn for_batches(max: usize) -> Self {
        Self { read: (120 << 10, 16 << 20), ..Self::new(max) }
    }

    /// The first four bytes, if they have arrived: a length, or ZooKeeper's four-letter word.
    pub fn prefix(&self) -> Option<[u8; PREFIX]> {
        self.bytes.first_chunk().copied()
    }

    /// Whether part of a frame has arrived.
    pub fn has_begun(&self) -> bool {
        !self.bytes.is_empty()
    }

    /// The next frame without its length, if all of it has arrived.
    ///
    /// # Errors
    /// A length that is negative or over the limit.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, i32> {
        self.usual = self.usual.max(2 * self.bytes.len()).min(self.read.0);
        let Some(length) = self.length()? else { return Ok(None) };
        if self.bytes.len() < PREFIX + length {
            return Ok(None);
        }
        self.largest = length.max(self.largest - self.largest / 16);
        self.bytes.advance(PREFIX);
        let frame = self.bytes.split_to(length).freeze();
        self.let_go();
        Ok(Some(frame))
    }

    /// The length of the next frame, if its prefix has arrived and is valid.
    pub fn next_length(&self) -> Option<usize> {
        self.length().ok().flatten()
    }

    fn length(&self) -> Result<Option<usize>, i32> {
        let Some(prefix) = self.prefix() else { return Ok(None) };
        let found = i32::from_be_bytes(prefix);
        match usize::try_from(found) {
            Ok(length) if length <= self.max => Ok(Some(length)),
            _ => Err(found),
        }
    }

    /// The buffer for the next read, with free capacity.
    pub fn room(&mut self) -> &mut BytesMut {
        let wanted = match self.length() {
            // With doubling, a large frame is rarely moved, and a length prefix without data costs little.
            Ok(Some(length)) => {
                let left = (PREFIX + length).saturating_sub(self.bytes.len());
                let expected = self.bytes.len().max(2 * self.largest).clamp(PART_READ, self.read.1);
                // A new buffer also has room for the frames that follow a short one.
                let is_full = self.bytes.capacity() == self.bytes.len();
                left.min(expected).max(if is_full { self.usual } else { 1 })
            }
            _ => {
                self.usual = (self.usual - self.usual / 8).max(SMALL_READ);
                self.usual
            }
        };
        self.bytes.reserve(wanted);
        &mut self.bytes
    }

    /// Frees the buffer if it is empty.
    pub fn let_go(&mut self) {
        if self.bytes.is_empty() {
            self.bytes = BytesMut::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames(incoming: &mut Incoming) -> Result<Vec<Bytes>, i32> {
        std::iter::from_fn(|| incoming.next_frame().transpose()).collect()
    }

    #[test]
    fn frames_are_cut_wherever_the_stream_is() {
        let stream = b"\0\0\0\x02ab\0\0\0\0\0\0\0\x01c";
        for cut in 0..stream.len() {
            let mut incoming = Incoming::new(2);
            let mut found = Vec::new();
            for part in [&stream[..cut], &stream[cut..]] {
                incoming.room().extend_from_slice(part);
                found.extend(frames(&mut incoming).unwrap());
            }
            assert_eq!(found, ["ab", "", "c"], "cut at {cut}");
        }
    }

    #[test]
    fn lengths_beyond_the_limit_are_refused_before_any_byte_comes() {
        for length in [3, i32::MAX, -1, i32::MIN] {
            let mut incoming = Incoming::new(2);
            incoming.room().extend_from_slice(&length.to_be_bytes());
            assert_eq!(incoming.next_frame(), Err(length));
        }
    }

    #[test]
    fn room_follows_the_size_of_recent_frames() {
        let mut incoming = Incoming::for_batches(1 << 20);
        let mut room_after = |length: usize, count| {
            for _ in 0..count {
                incoming
                    .room()
                    .extend_from_slice(&[&(length as i32).to_be_bytes()[..], &vec![0; length]].concat());
                assert_eq!(frames(&mut incoming).unwrap().len(), 1);
            }
            incoming.room().capacity()
        };
        assert!(room_after(100, 1) <= 1_024);
        assert!(room_after(16_500, 1) > 16_504, "the next such frame arrives in one read");
        assert!(room_after(100, 2) > 16_504, "small frames in between change little");
        assert!(room_after(100, 40) <= 1_024);
    }

    #[test]
    fn a_length_reserves_no_more_than_has_come() {
        let mut incoming = Incoming::new(1 << 30);
        incoming.room().extend_from_slice(&(1_i32 << 30).to_be_bytes());
        assert!(incoming.room().capacity() <= 16 << 10);
    }
}
