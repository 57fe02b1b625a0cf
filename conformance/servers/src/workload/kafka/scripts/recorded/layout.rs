//! Encodes and decodes messages as JSON, by the layouts in a recording. So these scripts share no schema with our broker.

use std::collections::BTreeMap;
use std::error::Error;

use bytes::Bytes;
use highwater_wire::codec::{Form, Input, Output, Wire};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::batches;

pub(super) type Coded<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// By a message's name and version, such as `FetchRequest 12`.
#[derive(Debug, Deserialize)]
pub(super) struct Layouts(BTreeMap<String, Layout>);

#[derive(Debug, Deserialize)]
pub(super) struct Layout {
    #[serde(default)]
    pub(super) key: i16,
    #[serde(default)]
    flexible: bool,
    fields: Vec<Field>,
}

#[derive(Debug, Deserialize)]
struct Field {
    name: String,
    kind: Kind,
    array: bool,
    nullable: bool,
    tag: Option<u32>,
    default: Value,
    /// The message that its bytes hold, after a version.
    embeds: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Bool,
    Int8,
    Int16,
    Int32,
    Int64,
    Uuid,
    String,
    Bytes,
    Records,
    #[serde(untagged)]
    Structure(Vec<Field>),
}

impl Kind {
    /// How many bytes its value has, or its length before flexible versions.
    fn size(&self) -> usize {
        match self {
            Self::Bool | Self::Int8 | Self::Structure(_) => 1,
            Self::Int16 | Self::String => 2,
            Self::Int32 | Self::Bytes | Self::Records => 4,
            Self::Int64 => 8,
            Self::Uuid => 16,
        }
    }
}

impl Layouts {
    pub(super) fn of(&self, message: &str, version: i16) -> Coded<&Layout> {
        Ok(self.0.get(&format!("{message} {version}")).ok_or(format!("no layout of {message} v{version}"))?)
    }

    fn codec(&self, layout: &Layout) -> Codec<'_> {
        Codec { layouts: self, flexible: layout.flexible }
    }

    /// A whole frame.
    pub(super) fn request(&self, api: &str, version: i16, correlation: i32, body: &Value) -> Coded<Vec<u8>> {
        let (layout, mut out) = (self.of(&format!("{api}Request"), version)?, Output::frame());
        out.put(
            &[&layout.key.to_be_bytes()[..], &version.to_be_bytes(), &correlation.to_be_bytes()].concat(),
        );
        highwater_wire::Str::from("script").put(Form { version, flexible: false, nullable: false }, &mut out);
        // The header ends as an empty structure does.
        self.codec(layout).put_fields(&[], body, &mut out)?;
        self.codec(layout).put_fields(&layout.fields, body, &mut out)?;
        Ok(out.finish_frame()?.concat())
    }

    /// `frame` lacks its length.
    pub(super) fn response(&self, api: &str, version: i16, correlation: i32, frame: Bytes) -> Coded<Value> {
        let (layout, mut input) = (self.of(&format!("{api}Response"), version)?, Input::new(frame));
        if take_number(4, &mut input)? != i64::from(correlation) {
            return Err("it has another request's correlation id".into());
        }
        self.codec(layout).take_fields(&[], &mut input)?;
        let body = self.codec(layout).take_fields(&layout.fields, &mut input)?;
        input.end()?;
        Ok(body)
    }
}

#[derive(Clone, Copy)]
struct Codec<'a> {
    layouts: &'a Layouts,
    flexible: bool,
}

impl Codec<'_> {
    fn put_fields(self, fields: &[Field], body: &Value, out: &mut Output) -> Coded<()> {
        for field in fields.iter().filter(|field| field.tag.is_none()) {
            let value = body.get(&field.name).unwrap_or(&field.default);
            if field.array {
                self.put_length(4, value.as_array().map(Vec::len), out);
                value.as_array().into_iter().flatten().try_for_each(|item| self.put(field, item, out))?;
            } else {
                self.put(field, value, out)?;
            }
        }
        if self.flexible {
            out.put_varint(0);
        }
        Ok(())
    }

    fn put_length(self, size: usize, length: Option<usize>, out: &mut Output) {
        let length = length.map_or(-1, |length| length as i64);
        if self.flexible { out.put_varint((length + 1) as u32) } else { put_number(size, length, out) }
    }

    fn put(self, field: &Field, value: &Value, out: &mut Output) -> Coded<()> {
        let size = field.kind.size();
        match (&field.kind, value) {
            (Kind::Structure(_), Value::Null) => put_number(size, -1, out),
            (Kind::Structure(fields), _) => {
                if field.nullable && !field.array {
                    put_number(size, 1, out);
                }
                self.put_fields(fields, value, out)?;
            }
            (_, Value::Null) => self.put_length(size, None, out),
            (_, Value::Bool(flag)) => put_number(size, (*flag).into(), out),
            (_, Value::Number(number)) => put_number(size, number.as_i64().ok_or("no integer")?, out),
            (Kind::Uuid, Value::String(text)) => out.put(&hex::decode(text)?),
            _ => {
                let bytes = self.bytes(field, value)?;
                self.put_length(size, Some(bytes.len()), out);
                out.put(&bytes);
            }
        }
        Ok(())
    }

    fn bytes(self, field: &Field, value: &Value) -> Coded<Vec<u8>> {
        match (&field.kind, value, field.embeds.as_ref().zip(value["Version"].as_i64())) {
            (Kind::String, Value::String(text), _) => Ok(text.clone().into()),
            (Kind::Bytes, Value::String(text), _) => Ok(hex::decode(text)?),
            (Kind::Records, ..) => batches::encode(value),
            (.., Some((message, version))) => {
                let (layout, mut out) = (self.layouts.of(message, version as i16)?, Output::default());
                put_number(2, version, &mut out);
                self.layouts.codec(layout).put_fields(&layout.fields, value, &mut out)?;
                Ok(out.finish()?.concat())
            }
            _ => Err(format!("{} cannot be {value}", field.name).into()),
        }
    }

    fn take_fields(self, fields: &[Field], input: &mut Input) -> Coded<Value> {
        let mut body = Map::new();
        for field in fields.iter().filter(|field| field.tag.is_none()) {
            body.insert(field.name.clone(), self.take_field(field, input)?);
        }
        for _ in 0..if self.flexible { input.varint()? } else { 0 } {
            let (tag, size) = (input.varint()?, input.varint()?);
            let mut value = Input::new(input.take(size as usize)?);
            if let Some(field) = fields.iter().find(|field| field.tag == Some(tag)) {
                body.insert(field.name.clone(), self.take_field(field, &mut value)?);
            }
        }
        Ok(body.into())
    }

    fn take_length(self, size: usize, input: &mut Input) -> Coded<Option<usize>> {
        let length = if self.flexible { i64::from(input.varint()?) - 1 } else { take_number(size, input)? };
        Ok(usize::try_from(length).ok())
    }

    fn take_field(self, field: &Field, input: &mut Input) -> Coded<Value> {
        if !field.array {
            return self.take(field, input);
        }
        let Some(count) = self.take_length(4, input)? else { return Ok(Value::Null) };
        (0..count).map(|_| self.take(field, input)).collect()
    }

    fn take(self, field: &Field, input: &mut Input) -> Coded<Value> {
        let size = field.kind.size();
        Ok(match &field.kind {
            Kind::Structure(_) if field.nullable && !field.array && take_number(size, input)? < 0 => {
                Value::Null
            }
            Kind::Structure(fields) => self.take_fields(fields, input)?,
            Kind::Bool => (take_number(size, input)? != 0).into(),
            Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 => take_number(size, input)?.into(),
            Kind::Uuid => hex::encode(input.take(size)?).into(),
            Kind::String | Kind::Bytes | Kind::Records => match self.take_length(size, input)? {
                Some(length) => self.value(field, input.take(length)?)?,
                None => Value::Null,
            },
        })
    }

    fn value(self, field: &Field, bytes: Bytes) -> Coded<Value> {
        match (&field.kind, &field.embeds) {
            (Kind::String, _) => Ok(String::from_utf8_lossy(&bytes).into()),
            (Kind::Records, _) => batches::decode(&bytes),
            (_, Some(message)) if bytes.len() > 2 => {
                let mut input = Input::new(bytes);
                let version = take_number(2, &mut input)?;
                let layout = self.layouts.of(message, version as i16)?;
                let mut body = self.layouts.codec(layout).take_fields(&layout.fields, &mut input)?;
                body["Version"] = version.into();
                Ok(body)
            }
            _ => Ok(hex::encode(bytes).into()),
        }
    }
}

fn put_number(size: usize, number: i64, out: &mut Output) {
    out.put(&number.to_be_bytes()[size_of::<i64>() - size..]);
}

fn take_number(size: usize, input: &mut Input) -> Coded<i64> {
    Ok(bytes::Buf::get_int(&mut input.take(size)?, size))
}

#[cfg(test)]
mod tests {
    use highwater_wire::Message;
    use highwater_wire::messages::JoinGroupResponse;
    use highwater_wire::messages::join_group::response::JoinGroupResponseMember;

    use super::super::recording::GROUPS;
    use super::*;

    #[test]
    fn only_a_whole_response_to_the_request_is_decoded() {
        let metadata = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff");
        let members = vec![JoinGroupResponseMember { metadata, ..Default::default() }];
        let mut out = Output::default();
        out.put(&[0, 0, 0, 7, 0]);
        JoinGroupResponse { generation_id: -2, members, ..Default::default() }.encode(9, &mut out);
        let frame = out.finish().unwrap().concat();
        let decode = |id, bytes: &[u8]| GROUPS.layouts.response("JoinGroup", 9, id, bytes.to_vec().into());
        let body = decode(7, &frame).unwrap();
        assert_eq!(body["GenerationId"], -2);
        assert_eq!(body["Members"][0]["Metadata"]["Topics"][0], "t");
        assert!(decode(8, &frame).is_err() && decode(7, &[&frame[..], &[0]].concat()).is_err());
        assert!((0..frame.len()).all(|length| decode(7, &frame[..length]).is_err()));
    }
}
