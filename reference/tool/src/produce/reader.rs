//! Parses lines into records, as Kafka's `LineMessageReader` does.

use std::io::Write;

use bytes::Bytes;
use highwater_client::producer::Record;
use highwater_wire::Str;
use regex::bytes::Regex;

use crate::ToolError;
use crate::pattern::unquoted;
use crate::settings::Settings;

#[derive(Debug)]
pub(super) struct LineReader {
    topic: Str,
    parse_key: bool,
    key_separator: String,
    parse_headers: bool,
    headers_delimiter: String,
    headers_separator: Regex,
    headers_key_separator: String,
    null_marker: Option<String>,
    ignore_error: bool,
}

impl LineReader {
    pub(super) fn new(topic: &str, mut settings: Settings, err: &mut dyn Write) -> Result<Self, ToolError> {
        let mut text =
            |key, default: &str| (key, settings.verbatim(key).unwrap_or_else(|| default.to_owned()));
        let key = text("key.separator", "\t");
        let headers = [
            text("headers.delimiter", "\t"),
            text("headers.separator", ","),
            text("headers.key.separator", ":"),
        ];
        let marker = settings.verbatim("null.marker").map(|marker| ("null.marker", marker));
        let [delimiter, between, within] = &headers;
        let with_marker =
            marker.iter().flat_map(|marker| [&key, delimiter, between, within].map(|other| (marker, other)));
        let mut pairs =
            [(delimiter, between), (delimiter, within), (between, within)].into_iter().chain(with_marker);
        if let Some(((one, value), (other, _))) = pairs.find(|(one, other)| one.1 == other.1) {
            return Err(ToolError::Usage(format!("{one} and {other} may not be equal; both are '{value}'")));
        }
        let reader = Self {
            topic: topic.into(),
            parse_key: settings.flag("parse.key")?.unwrap_or(false),
            key_separator: key.1.clone(),
            parse_headers: settings.flag("parse.headers")?.unwrap_or(false),
            headers_delimiter: delimiter.1.clone(),
            headers_separator: separator(&between.1)?,
            headers_key_separator: within.1.clone(),
            null_marker: marker.as_ref().map(|(_, marker)| marker.clone()),
            ignore_error: settings.flag("ignore.error")?.unwrap_or(false),
        };
        settings.done("produce", err)?;
        Ok(reader)
    }

    fn is_null(&self, bytes: &[u8]) -> bool {
        self.null_marker.as_ref().is_some_and(|marker| marker.as_bytes() == bytes)
    }

    fn part(&self, bytes: &[u8]) -> Option<Bytes> {
        (!self.is_null(bytes)).then(|| Bytes::copy_from_slice(bytes))
    }

    /// Takes what precedes `separator` off the front of `rest`. Without one it takes nothing, if errors are ignored.
    fn take<'a>(&self, rest: &mut &'a [u8], separator: &str, name: &str) -> Result<Option<&'a [u8]>, String> {
        let Some(at) = memchr::memmem::find(rest, separator.as_bytes()) else {
            return if self.ignore_error {
                Ok(None)
            } else {
                Err(format!("no {name} found, expected '{separator}'"))
            };
        };
        let front = &rest[..at];
        *rest = &rest[at + separator.len()..];
        Ok(Some(front))
    }

    pub(super) fn record(&self, mut line: &[u8]) -> Result<Record, String> {
        let mut record = Record { topic: self.topic.clone(), ..Record::default() };
        if self.parse_headers
            && let Some(headers) = self.take(&mut line, &self.headers_delimiter, "header delimiter")?
            && !self.is_null(headers)
        {
            let mut items: Vec<&[u8]> = self.headers_separator.split(headers).collect();
            // Java drops the empty items at the end, unless there was nothing to split.
            while !headers.is_empty() && items.pop_if(|item| item.is_empty()).is_some() {}
            record.headers = items.into_iter().map(|item| self.header(item)).collect::<Result<_, _>>()?;
        }
        if self.parse_key {
            record.key =
                self.take(&mut line, &self.key_separator, "key separator")?.and_then(|key| self.part(key));
        }
        record.value = self.part(line);
        Ok(record)
    }

    fn header(&self, mut item: &[u8]) -> Result<(Str, Option<Bytes>), String> {
        let (key, value) = match self.take(&mut item, &self.headers_key_separator, "header key separator")? {
            Some(key) if self.is_null(key) => {
                return Err("a header's key is the null marker, and only its value can be null".to_owned());
            }
            Some(key) => (key, self.part(item)),
            None => (item, None),
        };
        let key = std::str::from_utf8(key).map_err(|_| "a header name is not valid UTF-8".to_owned())?;
        Ok((Str::from(key), value))
    }
}

/// `headers.separator` is a regular expression. One that cannot be meant as such, like `|` or `.`, is plain text.
fn separator(text: &str) -> Result<Regex, ToolError> {
    let meant = Regex::new(&unquoted(text)).ok().filter(|pattern| text != "." && !pattern.is_match(b""));
    let plain = || Regex::new(&regex::escape(text)).ok().filter(|_| !text.is_empty());
    meant.or_else(plain).ok_or_else(|| {
        ToolError::Usage(format!("headers.separator={text}: expected some text or a regular expression"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The record as `HEADERS|KEY|VALUE` with `-` for null, or the error.
    fn read(properties: &str, line: &str) -> String {
        let all = format!("parse.headers=true parse.key=true null.marker=NULL {properties}");
        let pairs: Vec<_> = all.split_whitespace().map(|pair| crate::online::pair(pair).unwrap()).collect();
        let reader = LineReader::new("t", Settings::load(None, &pairs).unwrap(), &mut std::io::sink());
        let record =
            reader.map_err(|error| error.to_string()).and_then(|reader| reader.record(line.as_bytes()));
        let text =
            |bytes: &Option<Bytes>| String::from_utf8_lossy(bytes.as_deref().unwrap_or(b"-")).into_owned();
        record.map_or_else(std::convert::identity, |record| {
            let headers: Vec<_> =
                record.headers.iter().map(|(key, value)| format!("{key}={}", text(value))).collect();
            format!("{}|{}|{}", headers.join(" "), text(&record.key), text(&record.value))
        })
    }

    #[test]
    fn lines_are_taken_apart_as_in_kafka() {
        for (properties, line, expected) in [
            ("", "a:1,b:NULL,a::\tk\tv\tw", "a=1 b=- a=:|k|v\tw"),
            ("", "NULL\tk\tv", "|k|v"),
            ("", "NULL\tNULL\tNULL", "|-|-"),
            ("", "a:1,,\t\t", "a=1||"),
            ("", ",\tk\tv", "|k|v"),
            ("", "\tk\tv", "no header key separator found, expected ':'"),
            ("", "a:1,NULL\tk\tv", "no header key separator found, expected ':'"),
            ("", "NULL:1\tk\tv", "a header's key is the null marker, and only its value can be null"),
            ("key.separator=;", "a:1\tv", "no key separator found, expected ';'"),
            ("key.separator", "a:1\tv", "a=1||v"),
            ("ignore.error=true", "v", "|-|v"),
            ("ignore.error=true", "a,NULL\tv", "a=- NULL=-|-|v"),
            ("null.marker=", "\t\t", "|-|-"),
            (r"headers.separator=\|", "a:1|b:2\tk\tv", "a=1 b=2|k|v"),
            ("headers.separator=|", "a:1|b:2\tk\tv", "a=1 b=2|k|v"),
            (r"headers.separator=[;,]\s*", "a:1; b:2,c:3\tk\tv", "a=1 b=2 c=3|k|v"),
            (
                "headers.separator=:",
                "",
                "headers.separator and headers.key.separator may not be equal; both are ':'",
            ),
            ("key.separator=NULL", "", "null.marker and key.separator may not be equal; both are 'NULL'"),
        ] {
            assert_eq!(read(properties, line), expected, "{properties}: {line:?}");
        }
    }
}
