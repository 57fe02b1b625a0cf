//! Buffers for reads. Large ones are reused, because zeroing a new megabyte and faulting it in costs as much as reading into it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

/// The size of a reused buffer: the default of `max.partition.fetch.bytes` and `replica.fetch.max.bytes`.
const SIZE: usize = 1 << 20;
/// Smaller reads are left to the allocator.
const REUSED_FROM: usize = SIZE / 4;
/// How many unused buffers the process keeps.
const SPARE_MAX: usize = 16;

static SPARE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

fn spare() -> MutexGuard<'static, Vec<Vec<u8>>> {
    SPARE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A buffer that returns to the pool when dropped, and its filled length.
struct Reused {
    bytes: Vec<u8>,
    length: usize,
}

impl AsRef<[u8]> for Reused {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl Drop for Reused {
    fn drop(&mut self) {
        let mut spare = spare();
        if spare.len() < SPARE_MAX {
            spare.push(std::mem::take(&mut self.bytes));
        }
    }
}

/// Calls `fill` with a buffer of `size` bytes, which may hold data from an earlier read. `fill` returns the
/// length of its result.
pub(crate) fn filled<E>(size: usize, fill: &dyn Fn(&mut [u8]) -> Result<usize, E>) -> Result<Bytes, E> {
    if !(REUSED_FROM..=SIZE).contains(&size) {
        let mut bytes = vec![0; size];
        let length = fill(&mut bytes)?;
        bytes.truncate(length);
        return Ok(bytes.into());
    }
    let bytes = spare().pop();
    let mut buffer = Reused { bytes: bytes.unwrap_or_else(|| vec![0; SIZE]), length: 0 };
    buffer.length = fill(&mut buffer.bytes[..size])?;
    // A short result should not pin a whole buffer.
    Ok(if buffer.length < REUSED_FROM {
        Bytes::copy_from_slice(buffer.as_ref())
    } else {
        Bytes::from_owner(buffer)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(size: usize, length: usize, byte: u8) -> Bytes {
        let fill = |buffer: &mut [u8]| {
            assert_eq!(buffer.len(), size);
            buffer[..length].fill(byte);
            Ok::<_, ()>(length)
        };
        filled(size, &fill).unwrap()
    }

    #[test]
    fn results_show_nothing_of_other_reads() {
        let sizes = [0, 1, REUSED_FROM - 1, REUSED_FROM, SIZE - 1, SIZE, SIZE + 1];
        let held = of(SIZE, SIZE, 0xFF).slice(1..);
        for (byte, size) in (1..).zip(sizes) {
            for length in [size, size / 2, 0] {
                assert!(of(size, length, byte) == vec![byte; length], "{length} of {size}");
            }
        }
        assert!(held == vec![0xFF; SIZE - 1], "a buffer in use is not given out again");
    }

    #[test]
    fn few_unused_buffers_are_kept() {
        drop((0..2 * SPARE_MAX).map(|_| of(SIZE, SIZE, 1)).collect::<Vec<_>>());
        assert!(spare().len() <= SPARE_MAX);
    }
}
