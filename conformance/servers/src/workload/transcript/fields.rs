//! The fields of a request or response on one line. They are read from its `Debug` form, which every message of both protocols has.

use std::borrow::Borrow;
use std::fmt::{self, Debug};

use highwater_wire::ErrorCode;
use serde_json::Value;

use super::Body;

/// How much of a list, of a string and of the whole is shown.
const ELEMENTS_MAX: usize = 4;
const STRING_MAX: usize = 80;
const TEXT_MAX: usize = 500;

/// Fields with these values are left out.
const EMPTY: [&str; 7] = ["None", "false", "-1", "\"\"", "[]", "{}", "0 bytes"];

/// ZooKeeper's fields whose lists of numbers are bytes.
const BYTES: [&str; 3] = ["data", "password", "auth"];

/// The start of bytes that are not decoded.
pub(in crate::workload) fn raw(bytes: &[u8]) -> Option<Box<dyn Body>> {
    #[derive(Debug, PartialEq)]
    struct Raw {
        length: usize,
        hex: String,
    }
    let hex = hex::encode(&bytes[..bytes.len().min(STRING_MAX / 2 + 1)]);
    (!bytes.is_empty()).then(|| Box::new(Raw { length: bytes.len(), hex }) as Box<dyn Body>)
}

/// A message of a recorded sequence, with the `Debug` form of a structure.
#[derive(PartialEq)]
pub(in crate::workload) struct Json<V>(pub(in crate::workload) V);

impl<V: Borrow<Value>> Debug for Json<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.borrow() {
            Value::Object(fields) if fields.is_empty() => f.write_str("None"),
            Value::Object(fields) => {
                let mut shown = f.debug_struct("Json");
                fields.iter().for_each(|(name, value)| _ = shown.field(name, &Json(value)));
                shown.finish()
            }
            Value::Array(all) => f.debug_list().entries(all.iter().map(Json)).finish(),
            Value::String(text) => text.fmt(f),
            Value::Null => f.write_str("None"),
            plain @ (Value::Bool(_) | Value::Number(_)) => write!(f, "{plain}"),
        }
    }
}

/// One word for any of Kafka's error codes.
pub(in crate::workload) fn error_name(code: ErrorCode) -> String {
    code.name().map_or_else(|| format!("ERROR_{}", code.0), str::to_owned)
}

#[derive(Debug, Default)]
pub(super) struct Fields {
    pub(super) text: String,
    /// The names of Kafka's error codes in it, each once.
    pub(super) errors: Vec<String>,
}

impl Fields {
    pub(super) fn of(message: &dyn Debug) -> Self {
        let debug = format!("{message:?}");
        let mut reader = Reader { rest: &debug, errors: Vec::new() };
        let value = reader.value("");
        let text = value.split_once('{').and_then(|(_, fields)| fields.strip_suffix('}')).unwrap_or_default();
        Self { text: cut(text, TEXT_MAX), errors: reader.errors }
    }
}

fn cut(text: &str, characters: usize) -> String {
    text.char_indices()
        .nth(characters)
        .map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

struct Reader<'a> {
    rest: &'a str,
    errors: Vec<String>,
}

impl<'a> Reader<'a> {
    fn skip(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// A name or a number. It has at least one character, so that reading always ends.
    fn word(&mut self) -> &'a str {
        let end = self.rest.char_indices().skip(1).find(|(_, it)| " ,:()[]{}".contains(*it));
        let word;
        (word, self.rest) = self.rest.split_at(end.map_or(self.rest.len(), |(end, _)| end));
        word
    }

    /// Up to the closing quote. Also returns its length, if it is a string of bytes.
    fn quoted(&mut self) -> (&'a str, usize) {
        let (bytes, mut end, mut length) = (self.rest.as_bytes(), 0, 0);
        while bytes.get(end).is_some_and(|byte| *byte != b'"') {
            end += match bytes[end..] {
                [b'\\', b'x', ..] => 4,
                [b'\\', ..] => 2,
                _ => 1,
            };
            length += 1;
        }
        let text = self.rest.get(..end).unwrap_or_default();
        self.rest = self.rest.get(end + 1..).unwrap_or_default();
        (text, length)
    }

    fn until(&mut self, end: &str, mut read: impl FnMut(&mut Self) -> Option<String>) -> Vec<String> {
        let mut all = Vec::new();
        while !self.skip(end) && !self.rest.is_empty() {
            all.extend(read(self));
            self.skip(", ");
        }
        all
    }

    fn value(&mut self, field: &str) -> String {
        if self.skip("\"") {
            return format!("\"{}\"", cut(self.quoted().0, STRING_MAX));
        }
        if self.skip("b\"") {
            return format!("{} bytes", self.quoted().1);
        }
        if self.skip("[") {
            let mut all = self.until("]", |it| Some(it.value("")));
            if BYTES.contains(&field) {
                return format!("{} bytes", all.len());
            }
            if all.len() > ELEMENTS_MAX + 1 {
                let more = all.split_off(ELEMENTS_MAX).len();
                all.push(format!("and {more} more"));
            }
            return format!("[{}]", all.join(" "));
        }
        let name = if self.rest.starts_with('(') { "" } else { self.word() };
        if self.skip(" { ") {
            return format!("{{{}}}", self.until(" }", Self::field).join(" "));
        }
        if !self.skip("(") {
            return name.to_owned();
        }
        let inner = self.until(")", |it| Some(it.value(field))).join(" ");
        match (name, inner.parse::<u128>()) {
            ("Uuid", Ok(0)) => "None".to_owned(),
            ("Uuid", Ok(id)) => format!("{id:032x}"),
            ("Some", _) => inner,
            _ if inner.starts_with('{') => format!("{name}{inner}"),
            _ => format!("{name}({inner})"),
        }
    }

    fn field(&mut self) -> Option<String> {
        let name = self.word();
        self.skip(": ");
        let mut value = self.value(name);
        let is_error = name.ends_with("error_code") || name.ends_with("ErrorCode");
        match value.parse() {
            Ok(0) if is_error || matches!(name, "throttle_time_ms" | "ThrottleTimeMs") => return None,
            Ok(code) if is_error => {
                value = error_name(ErrorCode(code));
                self.errors.extend((!self.errors.contains(&value)).then(|| value.clone()));
            }
            _ => {}
        }
        (!EMPTY.contains(&value.as_str())).then(|| format!("{name}={value}"))
    }
}

#[cfg(test)]
mod tests {
    use highwater_jute::Request;
    use highwater_jute::request::{DeleteRequest, MultiRequest, SetDataRequest};
    use highwater_wire::messages::fetch::response::{FetchableTopicResponse, PartitionData};
    use highwater_wire::messages::{FetchResponse, HeartbeatRequest};

    use super::*;

    #[test]
    fn kafka_response_has_its_errors_by_name_and_no_empty_fields() {
        let partition = |partition_index, error_code| PartitionData {
            partition_index,
            error_code,
            high_watermark: -1,
            records: (error_code == 0).then(|| b"\0\xff\"a\\"[..].into()),
            ..Default::default()
        };
        let partitions = vec![partition(0, 0), partition(1, -1), partition(2, -1)];
        let responses = vec![FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() }];
        let Fields { text, errors } = Fields::of(&FetchResponse { responses, ..Default::default() });
        assert_eq!(errors, ["UNKNOWN_SERVER_ERROR"]);
        let expected = "session_id=0 responses=[{topic=\"t\" partitions=[{partition_index=0 records=5 bytes} \
            {partition_index=1 error_code=UNKNOWN_SERVER_ERROR} {partition_index=2 error_code=UNKNOWN_SERVER_ERROR}]}]";
        assert_eq!(text, expected);
    }

    #[test]
    fn zookeeper_multi_keeps_its_operations_and_shortens_a_long_list() {
        let set = Request::SetData(SetDataRequest { path: "/a".into(), data: Some(vec![7; 9]), version: 0 });
        let delete = Request::Delete(DeleteRequest { path: "/b".into(), version: -1 });
        let ops = [vec![set], vec![delete; 6]].concat();
        let deletes = "Delete{path=\"/b\"} ".repeat(3);
        assert_eq!(
            Fields::of(&Request::Multi(MultiRequest { ops })).text,
            format!("ops=[SetData{{path=\"/a\" data=9 bytes version=0}} {deletes}and 3 more]")
        );
    }

    #[test]
    fn text_of_a_server_cannot_end_its_field() {
        for text in ["é\\x\", error_code: 3 }]", "\", error_code: 3 }]", "\\"] {
            let request = HeartbeatRequest { member_id: text.into(), generation_id: 2, ..Default::default() };
            let fields = Fields::of(&request);
            assert_eq!(fields.text, format!("generation_id=2 member_id={text:?}"));
            assert!(fields.errors.is_empty());
        }
    }

    #[test]
    fn recorded_response_has_its_errors_by_name() {
        let response = serde_json::json!({
            "ErrorCode": 0, "ThrottleTimeMs": 0, "Topics": [{ "Configs": null, "ErrorCode": 36, "Name": "t" }],
        });
        let Fields { text, errors } = Fields::of(&Json(response));
        assert_eq!(text, "Topics=[{ErrorCode=TOPIC_ALREADY_EXISTS Name=\"t\"}]");
        assert_eq!(errors, ["TOPIC_ALREADY_EXISTS"]);
    }
}
