//! Record encoding and decoding, and the two macros that declare all other records in this crate.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// A type with a single binary encoding.
pub trait Record: Sized {
    /// The minimum encoded size, which bounds how many records an input can hold.
    const LEAST: usize;

    /// Appends the encoded record.
    fn write(&self, out: &mut Vec<u8>);

    /// Reads a record from the start of `input` and advances past it.
    ///
    /// # Errors
    /// If the input is truncated or invalid.
    fn read(input: &mut &[u8]) -> Result<Self, DecodeError>;
}

/// Encodes `record` into a new buffer.
pub fn encode(record: &impl Record) -> Vec<u8> {
    let mut out = Vec::new();
    record.write(&mut out);
    out
}

/// Decodes a record that takes up all of `input`.
///
/// # Errors
/// If it is invalid or is followed by trailing bytes.
pub fn decode<R: Record>(mut input: &[u8]) -> Result<R, DecodeError> {
    let record = R::read(&mut input)?;
    if input.is_empty() { Ok(record) } else { Err(DecodeError::Trailing(input.len())) }
}

/// Why a record could not be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecodeError {
    /// The input ended within a field.
    Truncated,
    /// A length below −1.
    Length(i32),
    /// This many unexpected bytes follow the record.
    Trailing(usize),
    /// The operation number is unknown or not allowed here.
    OpCode(i32),
    /// A `multi` that both reads and writes.
    MixedMulti,
    /// An unknown create mode.
    CreateMode(i32),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("the record ends within a field"),
            Self::Length(length) => write!(f, "a field of {length} bytes or elements"),
            Self::Trailing(bytes) => write!(f, "{bytes} bytes follow the record"),
            Self::OpCode(number) => write!(f, "no operation {number} can stand here"),
            Self::MixedMulti => f.write_str("a multi that both reads and writes"),
            Self::CreateMode(flags) => write!(f, "no node can be created with the flags {flags}"),
        }
    }
}

impl core::error::Error for DecodeError {}

/// Consumes the next `length` bytes of `input`.
pub(crate) fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], DecodeError> {
    let (taken, rest) = input.split_at_checked(length).ok_or(DecodeError::Truncated)?;
    *input = rest;
    Ok(taken)
}

/// Reads a length, or `None` for −1. Rejects a length that exceeds the input before anything is allocated.
fn length(input: &mut &[u8], least: usize) -> Result<Option<usize>, DecodeError> {
    let stated = i32::read(input)?;
    if stated == -1 {
        return Ok(None);
    }
    let length = usize::try_from(stated).map_err(|_| DecodeError::Length(stated))?;
    if length > input.len() / least.max(1) { Err(DecodeError::Truncated) } else { Ok(Some(length)) }
}

/// Cannot overflow: lengths are checked when frames are read, and anything written was either read or is well
/// below the limit.
fn write_length(length: usize, out: &mut Vec<u8>) {
    i32::try_from(length).expect("a field of less than 2 GiB").write(out);
}

macro_rules! number {
    ($($kind:ty),*) => {
        $(impl Record for $kind {
            const LEAST: usize = size_of::<$kind>();

            #[inline]
            fn write(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            #[inline]
            fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
                let (bytes, rest) = input.split_first_chunk().ok_or(DecodeError::Truncated)?;
                *input = rest;
                Ok(Self::from_be_bytes(*bytes))
            }
        })*
    };
}
number!(i32, i64);

/// The empty record, for operations without a body.
impl Record for () {
    const LEAST: usize = 0;

    fn write(&self, _: &mut Vec<u8>) {}

    fn read(_: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(())
    }
}

impl Record for bool {
    const LEAST: usize = 1;

    fn write(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(take(input, 1)?[0] != 0)
    }
}

/// A type that can be null (a length of −1). Outside an [`Option`], null is read as empty.
pub trait Nullable: Default {
    /// The minimum encoded size of an element.
    const ELEMENT: usize;

    /// Appends the length and the elements.
    fn write_some(&self, out: &mut Vec<u8>);

    /// Reads `length` elements. The caller has checked that the input can hold them.
    ///
    /// # Errors
    /// As [`Record::read`].
    fn read_some(input: &mut &[u8], length: usize) -> Result<Self, DecodeError>;
}

impl Nullable for Vec<u8> {
    const ELEMENT: usize = 1;

    fn write_some(&self, out: &mut Vec<u8>) {
        write_bytes(Some(self), out);
    }

    fn read_some(input: &mut &[u8], length: usize) -> Result<Self, DecodeError> {
        Ok(take(input, length)?.to_vec())
    }
}

/// Invalid UTF-8 is replaced, as in Java. Such a path is later rejected for its characters.
impl Nullable for String {
    const ELEMENT: usize = 1;

    fn write_some(&self, out: &mut Vec<u8>) {
        write_bytes(Some(self.as_bytes()), out);
    }

    fn read_some(input: &mut &[u8], length: usize) -> Result<Self, DecodeError> {
        let bytes = take(input, length)?;
        Ok(match core::str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => String::from_utf8_lossy(bytes).into_owned(),
        })
    }
}

impl<T: Record> Nullable for Vec<T> {
    const ELEMENT: usize = T::LEAST;

    fn write_some(&self, out: &mut Vec<u8>) {
        write_length(self.len(), out);
        for element in self {
            element.write(out);
        }
    }

    fn read_some(input: &mut &[u8], length: usize) -> Result<Self, DecodeError> {
        let mut elements = Vec::with_capacity(length);
        for _ in 0..length {
            elements.push(T::read(input)?);
        }
        Ok(elements)
    }
}

macro_rules! nullable {
    ($([$($generic:tt)*] $kind:ty),*) => {
        $(impl $($generic)* Record for $kind {
            const LEAST: usize = 4;

            fn write(&self, out: &mut Vec<u8>) {
                self.write_some(out);
            }

            fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
                Ok(Option::<Self>::read(input)?.unwrap_or_default())
            }
        })*
    };
}
nullable!([] Vec<u8>, [] String, [<T: Record>] Vec<T>);

impl<T: Nullable> Record for Option<T> {
    const LEAST: usize = 4;

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(some) => some.write_some(out),
            None => (-1_i32).write(out),
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        length(input, T::ELEMENT)?.map(|length| T::read_some(input, length)).transpose()
    }
}

/// Writes a borrowed buffer, or null.
pub fn write_bytes(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    match bytes {
        Some(bytes) => {
            write_length(bytes.len(), out);
            out.extend_from_slice(bytes);
        }
        None => (-1_i32).write(out),
    }
}

/// Declares records, with their fields in wire order.
macro_rules! records {
    ($($(#[$meta:meta])* $vis:vis struct $name:ident { $($(#[$doc:meta])* $field:ident: $kind:ty,)* })*) => {
        $(
            $(#[$meta])*
            #[derive(Debug, Clone, PartialEq, Eq, Default)]
            $vis struct $name { $($(#[$doc])* pub $field: $kind,)* }

            impl $crate::codec::Record for $name {
                const LEAST: usize = 0 $(+ <$kind as $crate::codec::Record>::LEAST)*;

                fn write(&self, out: &mut alloc::vec::Vec<u8>) {
                    $($crate::codec::Record::write(&self.$field, out);)*
                }

                fn read(input: &mut &[u8]) -> Result<Self, $crate::codec::DecodeError> {
                    Ok(Self { $($field: $crate::codec::Record::read(input)?,)* })
                }
            }
        )*
    };
}
pub(crate) use records;

/// Declares an enum of operation bodies. Each variant is named after an [`OpCode`](crate::OpCode) and holds
/// its record.
macro_rules! operations {
    ($(#[$meta:meta])* pub enum $name:ident { $($(#[$doc:meta])* $variant:ident($kind:ty),)* }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum $name { $($(#[$doc])* $variant($kind),)* }

        impl $name {
            /// The operation code.
            pub fn op(&self) -> $crate::OpCode {
                match self { $(Self::$variant(_) => $crate::OpCode::$variant,)* }
            }

            /// Appends the encoded body, without the operation number.
            pub fn write(&self, out: &mut alloc::vec::Vec<u8>) {
                match self { $(Self::$variant(record) => $crate::codec::Record::write(record, out),)* }
            }

            /// Reads the body of the operation `op`.
            ///
            /// # Errors
            /// If the body is invalid, or the operation has no variant here.
            pub fn read(op: $crate::OpCode, input: &mut &[u8]) -> Result<Self, $crate::codec::DecodeError> {
                match op {
                    $($crate::OpCode::$variant => Ok(Self::$variant($crate::codec::Record::read(input)?)),)*
                    #[allow(unreachable_patterns)]
                    _ => Err($crate::codec::DecodeError::OpCode(op.number())),
                }
            }
        }
    };
}
pub(crate) use operations;
