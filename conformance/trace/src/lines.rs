//! Reads a trace in JSON Lines as a stream.

use std::io::{BufRead, BufReader, Read};

use crate::{Document, Event};

const VERSION: u32 = 1;
const LINE_BYTES_MAX: u64 = 16 << 20;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Whether a file that starts with these bytes is a trace in JSON Lines.
pub fn is_lines(start: &[u8]) -> bool {
    let key = b"\"highwater-trace\"";
    let line = start.split(|byte| *byte == b'\n').next().unwrap_or_default();
    line.windows(key.len()).any(|window| window == key)
}

/// An open trace whose header has been read.
pub struct Lines {
    pub(crate) header: Document,
    name: String,
    reader: BufReader<Box<dyn Read>>,
    line: Vec<u8>,
    number: u64,
}

impl Lines {
    /// Reads the header. `name` identifies the file in messages.
    ///
    /// # Errors
    /// If the first line is not a header of a known version.
    pub fn open(name: &str, reader: Box<dyn Read>) -> Result<Self, String> {
        let (name, reader) = (name.to_owned(), BufReader::with_capacity(1 << 16, reader));
        let mut lines = Self { header: Document::default(), name, reader, line: Vec::new(), number: 0 };
        lines.advance()?;
        let first = lines.line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&lines.line);
        lines.header = Document::parse(first).map_err(|error| lines.error(&error))?;
        if lines.header.highwater_trace != Some(VERSION) || !lines.header.events.is_empty() {
            return Err(
                lines.error(&format!("expected a header with \"highwater-trace\":{VERSION} and no events"))
            );
        }
        Ok(lines)
    }

    /// Returns the next event. An unfinished last line, as left by a killed writer, is ignored.
    pub(crate) fn event(&mut self) -> Result<Option<Event>, String> {
        while self.advance()? {
            match serde_json::from_slice(self.line.trim_ascii_end()) {
                Ok(event) => return Ok(Some(event)),
                Err(error) if error.is_eof() && !self.line.ends_with(b"\n") => break,
                Err(_) if self.line.trim_ascii().is_empty() => {}
                Err(error) => return Err(self.error(&error.to_string().replace(" line 1 ", " "))),
            }
        }
        Ok(None)
    }

    /// The file name and the number of the last line read.
    pub(crate) fn place(&self) -> String {
        format!("{}:{}", self.name, self.number)
    }

    pub(crate) fn error(&self, what: &str) -> String {
        format!("{}: {what}", self.place())
    }

    fn advance(&mut self) -> Result<bool, String> {
        self.line.clear();
        self.number += 1;
        match (&mut self.reader).take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut self.line) {
            Ok(bytes) if bytes as u64 <= LINE_BYTES_MAX => Ok(bytes > 0),
            Ok(_) => Err(self.error(&format!("the line is over the limit of {} MiB", LINE_BYTES_MAX >> 20))),
            Err(error) => Err(self.error(&error.to_string())),
        }
    }
}
