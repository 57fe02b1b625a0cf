//! Kafka's primitive types over a slice: big-endian integers, varints (zigzag and unsigned), compact arrays and strings.

use alloc::vec::Vec;

/// A cursor over bytes. Reads return `None` if too few remain, and never allocate more than the input's size.
#[derive(Debug, Clone)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    #[inline]
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    #[inline]
    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    pub(crate) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(taken)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;
        Some(*taken)
    }

    #[inline]
    pub(crate) fn u8(&mut self) -> Option<u8> {
        self.array::<1>().map(|bytes| bytes[0])
    }

    pub(crate) fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(crate) fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    pub(crate) fn u128(&mut self) -> Option<u128> {
        self.array().map(u128::from_be_bytes)
    }

    /// An unsigned varint of at most 32 bits.
    #[inline(always)]
    pub(crate) fn unsigned_varint(&mut self) -> Option<u32> {
        u32::try_from(self.unsigned(5)?).ok()
    }

    /// A zigzag varint of at most 32 bits.
    #[inline(always)]
    pub(crate) fn varint(&mut self) -> Option<i32> {
        let raw = self.unsigned_varint()?;
        Some(((raw >> 1) as i32) ^ -((raw & 1) as i32))
    }

    /// A zigzag varint of at most 64 bits.
    #[inline(always)]
    pub(crate) fn varlong(&mut self) -> Option<i64> {
        let raw = self.unsigned(10)?;
        Some(((raw >> 1) as i64) ^ -((raw & 1) as i64))
    }

    /// A leader reads six of these for each record, and nearly all have one or two bytes.
    #[inline(always)]
    fn unsigned(&mut self, bytes_max: usize) -> Option<u64> {
        let value;
        (value, self.rest) = match *self.rest {
            [low @ ..0x80, ref rest @ ..] => (u64::from(low), rest),
            [low, high @ ..0x80, ref rest @ ..] => (u64::from(low & 0x7f) | u64::from(high) << 7, rest),
            _ => Self::long_unsigned(self.rest, bytes_max)?,
        };
        Some(value)
    }

    fn long_unsigned(bytes: &[u8], bytes_max: usize) -> Option<(u64, &[u8])> {
        let mut value = 0_u64;
        for index in 0..bytes_max {
            let byte = *bytes.get(index)?;
            let bits = u64::from(byte & 0x7f);
            if index == 9 && bits > 1 {
                return None;
            }
            value |= bits << (7 * index);
            if byte & 0x80 == 0 {
                return Some((value, &bytes[index + 1..]));
            }
        }
        None
    }

    /// Reads the length of a non-null compact array whose elements each take at least `element_size_min`
    /// bytes.
    pub(crate) fn compact_length(&mut self, element_size_min: usize) -> Option<usize> {
        let length = usize::try_from(self.unsigned_varint()?.checked_sub(1)?).ok()?;
        (length.checked_mul(element_size_min)? <= self.remaining()).then_some(length)
    }

    pub(crate) fn compact_string(&mut self) -> Option<&'a str> {
        let length = self.compact_length(1)?;
        core::str::from_utf8(self.take(length)?).ok()
    }

    /// Skips tagged fields, which a newer version may add.
    pub(crate) fn skip_tagged_fields(&mut self) -> Option<()> {
        let count = self.unsigned_varint()?;
        for _ in 0..count {
            self.unsigned_varint()?;
            let size = usize::try_from(self.unsigned_varint()?).ok()?;
            self.take(size)?;
        }
        Some(())
    }
}

pub(crate) fn put_unsigned_varint(bytes: &mut Vec<u8>, value: u32) {
    put_unsigned(bytes, u64::from(value));
}

pub(crate) fn put_varint(bytes: &mut Vec<u8>, value: i32) {
    put_unsigned_varint(bytes, ((value << 1) ^ (value >> 31)) as u32);
}

pub(crate) fn put_varlong(bytes: &mut Vec<u8>, value: i64) {
    put_unsigned(bytes, ((value << 1) ^ (value >> 63)) as u64);
}

fn put_unsigned(bytes: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        bytes.push((value as u8) | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

/// The size of `value` as a zigzag varint, in bytes.
pub(crate) fn varlong_size(value: i64) -> usize {
    let raw = ((value << 1) ^ (value >> 63)) as u64;
    (64 - (raw | 1).leading_zeros() as usize).div_ceil(7)
}

pub(crate) fn put_compact_length(bytes: &mut Vec<u8>, length: usize) {
    put_unsigned_varint(bytes, u32::try_from(length).map_or(u32::MAX, |length| length.saturating_add(1)));
}

pub(crate) fn put_compact_string(bytes: &mut Vec<u8>, string: &str) {
    put_compact_length(bytes, string.len());
    bytes.extend_from_slice(string.as_bytes());
}
