//! Detects the encoding of a text and decodes it.

use std::io::{self, ErrorKind};

/// Bytes 0x80 to 0x9F of Windows-1252. Every other byte is its own code point.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}', '\u{90}',
    '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// Control-Z, which DOS tools such as `copy` append to text files.
const END_OF_FILE: char = '\u{1a}';

enum Encoding {
    Utf8,
    Utf16(fn([u8; 2]) -> u16),
    Utf32(fn([u8; 4]) -> u32),
}

fn detect(bytes: &[u8]) -> Option<Encoding> {
    Some(match bytes {
        [0xef, 0xbb, 0xbf, ..] => Encoding::Utf8,
        [0xff, 0xfe, 0, 0, ..] => Encoding::Utf32(u32::from_le_bytes),
        [0, 0, 0xfe, 0xff, ..] => Encoding::Utf32(u32::from_be_bytes),
        [0xff, 0xfe, ..] | [b'\t'..=b'~', 0] | [b'\t'..=b'~', 0, b'\t'..=0xff, 0, ..] => {
            Encoding::Utf16(u16::from_le_bytes)
        }
        [0xfe, 0xff, ..] | [0, b'\t'..=b'~'] | [0, b'\t'..=b'~', 0, b'\t'..=0xff, ..] => {
            Encoding::Utf16(u16::from_be_bytes)
        }
        _ => return None,
    })
}

/// Whether the bytes start with a byte-order mark or are clearly UTF-16. For formats that otherwise prescribe
/// an encoding, such as Java's property files.
pub fn declares_unicode(bytes: &[u8]) -> bool {
    detect(bytes).is_some()
}

/// Decodes text by the rules in the [crate's documentation](crate).
///
/// # Errors
/// [`ErrorKind::InvalidData`] for binary data and for broken UTF-16 or UTF-32.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = match detect(bytes) {
        Some(Encoding::Utf16(unit)) => {
            let (units, rest) = bytes.as_chunks();
            wide("UTF-16", char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok), rest)?
        }
        Some(Encoding::Utf32(unit)) => {
            let (units, rest) = bytes.as_chunks();
            wide("UTF-32", units.iter().copied().map(unit).map(char::from_u32), rest)?
        }
        Some(Encoding::Utf8) => narrow(&bytes[3..]),
        None => narrow(bytes),
    };
    let text = normalise(text);
    match text.find('\0') {
        Some(at) => Err(invalid("binary data (a zero byte)", &text[..at])),
        None => Ok(text),
    }
}

fn wide(name: &str, characters: impl Iterator<Item = Option<char>>, rest: &[u8]) -> io::Result<String> {
    let mut text = String::new();
    for character in characters {
        text.push(character.ok_or_else(|| invalid(&format!("invalid {name}"), &text))?);
    }
    if rest.is_empty() { Ok(text) } else { Err(invalid(&format!("a truncated {name} character"), &text)) }
}

/// Decides line by line, so that one comment from another editor does not garble the rest.
fn narrow(bytes: &[u8]) -> String {
    if let Ok(text) = str::from_utf8(bytes) {
        return text.to_owned();
    }
    let mut text = String::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
        match str::from_utf8(line) {
            Ok(line) => text.push_str(line),
            Err(_) => text.extend(line.iter().map(|&byte| match byte {
                0x80..=0x9f => WINDOWS_1252[usize::from(byte - 0x80)],
                _ => char::from(byte),
            })),
        }
    }
    text
}

/// A byte-order mark at the start of a later line comes from concatenating files.
fn normalise(mut text: String) -> String {
    for line_end in ["\r\n", "\r", "\n\u{feff}"] {
        if text.contains(line_end) {
            text = text.replace(line_end, "\n");
        }
    }
    text.truncate(text.trim_end_matches(END_OF_FILE).len());
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    text
}

fn invalid(what: &str, before: &str) -> io::Error {
    let line = before.matches('\n').count() + 1;
    io::Error::new(ErrorKind::InvalidData, format!("{what} in line {line}; save the file as UTF-8 text"))
}
