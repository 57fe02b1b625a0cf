//! Records on which no decision of the controller depends: access control, quotas, SCRAM credentials, delegation tokens and the
//! migration from ZooKeeper. They are validated and kept byte for byte, so that Kafka finds them in our snapshots.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::codec::{DecodeError, Reader, Wire, put_varint, tagged};
use super::{FRAME_VERSION, MetadataRecord};
use crate::Uuid;

/// Ends a structure that has no tagged fields.
const NO_TAGS: u8 = 0;

/// What a [`KeptRecord`] is about, in the order of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum KeptKind {
    /// The state of the migration from ZooKeeper (KIP-866).
    ZkMigrationState,
    /// A client quota.
    ClientQuota,
    /// An access control entry.
    Acl,
    /// A user's SCRAM credential.
    ScramCredential,
    /// A delegation token.
    DelegationToken,
}

/// The value of a field.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum KeptValue {
    /// A string, or null.
    Text(Option<String>),
    /// An array of strings.
    Texts(Vec<String>),
    /// An integer of any width.
    Integer(i64),
    /// The bits of a 64-bit floating-point number.
    Float(u64),
    /// A boolean.
    Boolean(bool),
    /// Bytes.
    Bytes(Vec<u8>),
    /// An id.
    Id(Uuid),
    /// The types and names that a quota applies to. No name means the default.
    Entity(Vec<(String, Option<String>)>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Type {
    Text,
    Texts,
    Int8,
    Int32,
    Int64,
    Float,
    Boolean,
    Bytes,
    Id,
    Entity,
}

#[derive(Debug, PartialEq, Eq)]
struct Schema {
    api_key: u32,
    name: &'static str,
    kind: KeptKind,
    removes: bool,
    /// The fields that identify what the record sets or removes.
    key: &'static [&'static str],
    fields: &'static [(&'static str, Type)],
}

/// Each has only version 0, in Kafka 3.3 to 4.3.
static SCHEMAS: [Schema; 8] = {
    use Type::{Boolean, Bytes, Entity, Float, Id, Int8, Int32, Int64, Text, Texts};
    [
        Schema {
            api_key: 10,
            name: "DelegationTokenRecord",
            kind: KeptKind::DelegationToken,
            removes: false,
            key: &["tokenId"],
            fields: &[
                ("owner", Text),
                ("requester", Text),
                ("renewers", Texts),
                ("issueTimestamp", Int64),
                ("maxTimestamp", Int64),
                ("expirationTimestamp", Int64),
                ("tokenId", Text),
            ],
        },
        Schema {
            api_key: 11,
            name: "UserScramCredentialRecord",
            kind: KeptKind::ScramCredential,
            removes: false,
            key: &["name", "mechanism"],
            fields: &[
                ("name", Text),
                ("mechanism", Int8),
                ("salt", Bytes),
                ("storedKey", Bytes),
                ("serverKey", Bytes),
                ("iterations", Int32),
            ],
        },
        Schema {
            api_key: 14,
            name: "ClientQuotaRecord",
            kind: KeptKind::ClientQuota,
            removes: false,
            key: &["entity", "key"],
            fields: &[("entity", Entity), ("key", Text), ("value", Float), ("remove", Boolean)],
        },
        Schema {
            api_key: 18,
            name: "AccessControlEntryRecord",
            kind: KeptKind::Acl,
            removes: false,
            key: &["id"],
            fields: &[
                ("id", Id),
                ("resourceType", Int8),
                ("resourceName", Text),
                ("patternType", Int8),
                ("principal", Text),
                ("host", Text),
                ("operation", Int8),
                ("permissionType", Int8),
            ],
        },
        Schema {
            api_key: 19,
            name: "RemoveAccessControlEntryRecord",
            kind: KeptKind::Acl,
            removes: true,
            key: &["id"],
            fields: &[("id", Id)],
        },
        Schema {
            api_key: 21,
            name: "ZkMigrationStateRecord",
            kind: KeptKind::ZkMigrationState,
            removes: false,
            key: &[],
            fields: &[("zkMigrationState", Int8)],
        },
        Schema {
            api_key: 22,
            name: "RemoveUserScramCredentialRecord",
            kind: KeptKind::ScramCredential,
            removes: true,
            key: &["name", "mechanism"],
            fields: &[("name", Text), ("mechanism", Int8)],
        },
        Schema {
            api_key: 26,
            name: "RemoveDelegationTokenRecord",
            kind: KeptKind::DelegationToken,
            removes: true,
            key: &["tokenId"],
            fields: &[("tokenId", Text)],
        },
    ]
};

/// A record that is kept beside the image.
#[derive(Clone, PartialEq, Eq)]
pub struct KeptRecord {
    schema: &'static Schema,
    values: Vec<KeptValue>,
    bytes: Vec<u8>,
}

/// Leaves out the values, which may be secret.
impl fmt::Debug for KeptRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(self.schema.name).field("key", &self.key().1).finish_non_exhaustive()
    }
}

impl KeptRecord {
    /// Decodes a framed record. Returns `None` if it is of another type, as any [`MetadataRecord`] is.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, DecodeError> {
        let mut reader = Reader::new(bytes);
        if reader.varint()? != FRAME_VERSION {
            return Ok(None);
        }
        let (api_key, version) = (reader.varint()?, reader.varint()?);
        let Some(schema) = SCHEMAS.iter().find(|schema| schema.api_key == api_key) else { return Ok(None) };
        if version > 0 {
            return Err(DecodeError::UnknownVersion { record: schema.name, version, highest: 0 });
        }
        let values =
            schema.fields.iter().map(|(_, kind)| read(*kind, &mut reader)).collect::<Result<_, _>>()?;
        tagged(&mut reader, |_, _| Ok(false))?;
        match reader.left() {
            0 => Ok(Some(Self { schema, values, bytes: bytes.to_vec() })),
            bytes => Err(DecodeError::Trailing { bytes }),
        }
    }

    /// The record of this kind that has these fields. Returns `None` if there is none, or Kafka could not read a value.
    pub fn new(kind: KeptKind, values: Vec<KeptValue>) -> Option<Self> {
        let schema =
            SCHEMAS.iter().find(|schema| schema.kind == kind && schema.fields.len() == values.len())?;
        let mut bytes = Vec::new();
        for number in [FRAME_VERSION, schema.api_key, 0] {
            put_varint(number, &mut bytes);
        }
        for ((_, kind), value) in schema.fields.iter().zip(&values) {
            write(*kind, value, &mut bytes)?;
        }
        bytes.push(NO_TAGS);
        Some(Self { schema, values, bytes })
    }

    /// The framed record.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The values of its fields, in order.
    pub fn values(&self) -> &[KeptValue] {
        &self.values
    }

    /// Its type name in Kafka's schemas.
    pub fn name(&self) -> &'static str {
        self.schema.name
    }

    /// Its fields in order, named as in Kafka's JSON.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &KeptValue)> {
        self.schema.fields.iter().map(|(name, _)| *name).zip(&self.values)
    }

    fn key(&self) -> (KeptKind, Vec<KeptValue>) {
        let fields = self.fields().filter(|(name, _)| self.schema.key.contains(name));
        let mut key: Vec<KeptValue> = fields.map(|(_, value)| value.clone()).collect();
        // An entity is a set, which Kafka writes in any order.
        if let Some(KeptValue::Entity(parts)) = key.first_mut() {
            parts.sort();
        }
        (self.schema.kind, key)
    }

    fn removes(&self) -> bool {
        self.schema.removes || self.fields().any(|field| field == ("remove", &KeptValue::Boolean(true)))
    }
}

fn write(kind: Type, value: &KeptValue, out: &mut Vec<u8>) -> Option<()> {
    let fits = |text: &String| i16::try_from(text.len()).is_ok();
    match (kind, value) {
        (Type::Text, KeptValue::Text(text)) if text.iter().all(fits) => text.put(out),
        (Type::Texts, KeptValue::Texts(texts)) if texts.iter().all(fits) => texts.put(out),
        (Type::Int8, KeptValue::Integer(number)) => i8::try_from(*number).ok()?.put(out),
        (Type::Int32, KeptValue::Integer(number)) => i32::try_from(*number).ok()?.put(out),
        (Type::Int64, KeptValue::Integer(number)) => number.put(out),
        (Type::Float, KeptValue::Float(bits)) => bits.cast_signed().put(out),
        (Type::Boolean, KeptValue::Boolean(value)) => value.put(out),
        (Type::Bytes, KeptValue::Bytes(bytes)) => {
            put_varint(u32::try_from(bytes.len() + 1).ok()?, out);
            out.extend(bytes);
        }
        (Type::Id, KeptValue::Id(id)) => id.put(out),
        (Type::Entity, KeptValue::Entity(parts)) => {
            put_varint(u32::try_from(parts.len() + 1).ok()?, out);
            for (kind, name) in parts {
                name.iter().chain([kind]).all(fits).then_some(())?;
                kind.put(out);
                name.put(out);
                out.push(NO_TAGS);
            }
        }
        _ => return None,
    }
    Some(())
}

fn read(kind: Type, reader: &mut Reader<'_>) -> Result<KeptValue, DecodeError> {
    Ok(match kind {
        Type::Text => KeptValue::Text(Wire::read(reader)?),
        Type::Texts => KeptValue::Texts(Wire::read(reader)?),
        Type::Int8 => KeptValue::Integer(i8::read(reader)?.into()),
        Type::Int32 => KeptValue::Integer(i32::read(reader)?.into()),
        Type::Int64 => KeptValue::Integer(i64::read(reader)?),
        Type::Float => KeptValue::Float(i64::read(reader)?.cast_unsigned()),
        Type::Boolean => KeptValue::Boolean(Wire::read(reader)?),
        Type::Bytes => {
            KeptValue::Bytes(Vec::<i8>::read(reader)?.into_iter().map(i8::cast_unsigned).collect())
        }
        Type::Id => KeptValue::Id(Wire::read(reader)?),
        Type::Entity => {
            let count = reader.length(3, "an array")?.ok_or(DecodeError::Null { what: "an array" })?;
            let mut parts = Vec::with_capacity(count);
            for _ in 0..count {
                parts.push((Wire::read(reader)?, Wire::read(reader)?));
                tagged(reader, |_, _| Ok(false))?;
            }
            KeptValue::Entity(parts)
        }
    })
}

/// The [`KeptRecord`]s that are in force at one offset of the log. It goes beside the [`Image`](crate::controller::Image), since
/// no decision depends on it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeptRecords {
    pub(super) latest: BTreeMap<(KeptKind, Vec<KeptValue>), KeptRecord>,
    transaction: Option<Vec<KeptRecord>>,
}

impl KeptRecords {
    /// Takes the log's next record, framed. Returns it if it is one for the image.
    pub fn take(&mut self, bytes: &[u8]) -> Result<Option<MetadataRecord>, DecodeError> {
        if let Some(kept) = KeptRecord::decode(bytes)? {
            match &mut self.transaction {
                Some(transaction) => transaction.push(kept),
                None => self.apply(kept),
            }
            return Ok(None);
        }
        let record = MetadataRecord::decode(bytes)?;
        match record {
            MetadataRecord::BeginTransaction(_) => self.transaction = Some(Vec::new()),
            MetadataRecord::AbortTransaction(_) => self.transaction = None,
            MetadataRecord::EndTransaction(_) => {
                self.transaction.take().into_iter().flatten().for_each(|kept| self.apply(kept));
            }
            _ => {}
        }
        Ok(Some(record))
    }

    fn apply(&mut self, record: KeptRecord) {
        if record.removes() {
            self.latest.remove(&record.key());
        } else {
            self.latest.insert(record.key(), record);
        }
    }

    /// The framed records for a snapshot. They go after those of the image.
    pub fn records(&self) -> impl Iterator<Item = &[u8]> {
        self.latest.values().map(|record| record.bytes.as_slice())
    }

    /// The records of one kind.
    pub fn of(&self, kind: KeptKind) -> impl Iterator<Item = &KeptRecord> {
        let from = self.latest.range((kind, Vec::new())..).map(|(_, record)| record);
        from.take_while(move |record| record.schema.kind == kind)
    }

    /// How many there are of this kind.
    pub fn count(&self, kind: KeptKind) -> usize {
        self.of(kind).count()
    }

    /// Whether a migration from ZooKeeper has begun and is not finalised: Kafka's states MIGRATION (1) and PRE_MIGRATION (2).
    pub fn is_migrating(&self) -> bool {
        self.of(KeptKind::ZkMigrationState)
            .any(|record| matches!(record.values[..], [KeptValue::Integer(1 | 2)]))
    }
}
