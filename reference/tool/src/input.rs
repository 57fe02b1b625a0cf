//! Text that the tools read: whole files, and standard input line by line.

use std::io::{self, BufRead, Cursor, ErrorKind};
use std::path::Path;

use crate::ToolError;

/// The maximum size of a list of partitions or offsets.
pub(crate) const LIST_BYTES_MAX: u64 = 64 << 20;

/// The maximum size of UTF-16 input, which is decoded all at once.
const UTF16_BYTES_MAX: u64 = 256 << 20;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Reads a text file named by an argument.
pub(crate) fn read(path: &Path, limit_bytes: u64) -> Result<String, ToolError> {
    highwater_text::read(path, limit_bytes)
        .map_err(|error| ToolError::Usage(format!("{}: cannot be read: {error}", path.display())))
}

/// Lines that end in LF, CRLF or CR. A byte-order mark selects the encoding and is dropped; without one the bytes stay as
/// they are.
pub(crate) struct Lines<'a> {
    input: Box<dyn BufRead + 'a>,
    limit_bytes: usize,
    line: Vec<u8>,
    is_started: bool,
    after_return: bool,
    /// Whether the rest of an overlong line still has to be skipped.
    is_skipping: bool,
}

impl<'a> Lines<'a> {
    pub(crate) fn new(input: impl BufRead + 'a, limit_bytes: usize) -> Self {
        Self {
            input: Box::new(input),
            limit_bytes,
            line: Vec::new(),
            is_started: false,
            after_return: false,
            is_skipping: false,
        }
    }

    /// Returns the next line. A line over the limit gives [`ErrorKind::QuotaExceeded`], and the next call
    /// continues after it.
    pub(crate) fn next(&mut self) -> io::Result<Option<&[u8]>> {
        self.line.clear();
        loop {
            let bytes = match self.input.fill_buf() {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                other => other?,
            };
            if bytes.is_empty() {
                return Ok(Some(&self.line[..]).filter(|line| !line.is_empty()));
            }
            if !std::mem::replace(&mut self.is_started, true) {
                if bytes.starts_with(UTF8_MARK) {
                    self.input.consume(UTF8_MARK.len());
                } else if matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
                    self.input =
                        Box::new(Cursor::new(highwater_text::read_from(&mut self.input, UTF16_BYTES_MAX)?));
                }
                continue;
            }
            if std::mem::take(&mut self.after_return) && bytes[0] == b'\n' {
                self.input.consume(1);
                continue;
            }
            let end = memchr::memchr2(b'\n', b'\r', bytes);
            let length = end.unwrap_or(bytes.len());
            if !self.is_skipping {
                if self.line.len() + length > self.limit_bytes {
                    self.is_skipping = true;
                    let message = format!("the line is longer than {} bytes", self.limit_bytes);
                    return Err(io::Error::new(ErrorKind::QuotaExceeded, message));
                }
                self.line.extend_from_slice(&bytes[..length]);
            }
            self.after_return = bytes.get(length) == Some(&b'\r');
            self.input.consume(length + usize::from(end.is_some()));
            if end.is_some() && !std::mem::take(&mut self.is_skipping) {
                return Ok(Some(&self.line));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_the_same_however_the_input_is_saved_and_cut() {
        let text = "\u{feff}a\r\n\rtoo long\r\nfour\nb";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            for capacity in 3..bytes.len() {
                let mut lines = Lines::new(io::BufReader::with_capacity(capacity, bytes), 4);
                for expected in [
                    Ok(Some("a")),
                    Ok(Some("")),
                    Err(ErrorKind::QuotaExceeded),
                    Ok(Some("four")),
                    Ok(Some("b")),
                    Ok(None),
                ] {
                    assert_eq!(
                        lines.next().map_err(|error| error.kind()),
                        expected.map(|line| line.map(str::as_bytes))
                    );
                }
            }
        }
    }
}
