//! What the rules and the checks know of a message, in any of the protocols.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use highwater_wire::{ErrorCode, Str, Uuid};

use crate::PassedMessage;
use crate::protocols::names;

/// The most parts that are kept of a message.
pub(crate) const PARTS_MAX: usize = 4096;

/// Longer names and paths are truncated to this many bytes.
const TEXT_MAX: usize = 255;

/// The most parts that a description shows.
const PARTS_SHOWN: usize = 4;

/// The topic of KRaft's log.
pub(crate) const METADATA_TOPIC: &str = "__cluster_metadata";

/// The type of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A request or response of Kafka's protocol, by API key.
    Api(i16),
    /// A request or response of ZooKeeper's client protocol, by operation code.
    Operation(i32),
    /// A ZooKeeper client's handshake.
    Connect,
    /// A watch event.
    Event,
    /// A packet between a ZooKeeper leader and a learner, by type.
    Packet(i32),
    /// The ACK that responds to NEWLEADER.
    NewLeaderAck,
    /// A notification of ZooKeeper's leader election.
    Notification,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Request,
    Response,
}

impl Side {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Response => "response",
        }
    }
}

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Peer {
    Node(i32),
    Client,
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "n{id}"),
            Self::Client => f.write_str("client"),
        }
    }
}

/// The type of a field's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    Text,
    Number,
    Flag,
    Zxid,
    Error,
}

macro_rules! fields {
    ($($field:ident $word:literal $kind:ident,)*) => {
        /// Something that a message carries.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Field { $($field,)* }

        impl Field {
            pub(crate) fn word(self) -> &'static str {
                match self { $(Self::$field => $word,)* }
            }

            pub(crate) fn value_type(self) -> Type {
                match self { $(Self::$field => Type::$kind,)* }
            }
        }
    };
}

fields! {
    ClientId "client-id" Text,
    Topic "topic" Text,
    TopicId "topic-id" Text,
    Partition "partition" Number,
    Group "group" Text,
    Path "path" Text,
    Acks "acks" Number,
    Replica "replica" Number,
    Leader "leader" Number,
    Epoch "epoch" Number,
    CurrentEpoch "current-epoch" Number,
    PreviousEpoch "previous-epoch" Number,
    LastEpoch "last-epoch" Number,
    Offset "offset" Number,
    HighWatermark "high-watermark" Number,
    LogStartOffset "log-start-offset" Number,
    Records "records" Flag,
    Diverging "diverging" Flag,
    PreVote "pre-vote" Flag,
    Granted "granted" Flag,
    Isr "isr" Text,
    MemberEpochs "member-epochs" Flag,
    Incarnation "incarnation" Text,
    ShutDown "shut-down" Flag,
    Zxid "zxid" Zxid,
    State "state" Text,
    Round "round" Number,
    Hierarchical "hierarchical" Flag,
    Error "error" Error,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Number(i64),
    Text(Arc<str>),
    Id(Uuid),
}

impl Value {
    /// Copies the text, so that it does not keep its frame in memory.
    pub(crate) fn text(text: &str) -> Self {
        let end = (0..=text.len().min(TEXT_MAX)).rfind(|end| text.is_char_boundary(*end));
        Self::Text(text[..end.unwrap_or(0)].into())
    }

    /// As a rule spells it. `kind` decides whose error codes apply.
    pub(crate) fn spelled(&self, field: Field, kind: Kind) -> String {
        match (self, field.value_type()) {
            (Self::Text(text), _) => text.escape_debug().to_string(),
            (Self::Id(id), _) => format!("{:032x}", id.0),
            (Self::Number(number), Type::Flag) => if *number == 0 { "no" } else { "yes" }.to_owned(),
            (Self::Number(number), Type::Zxid) => format!("{number:#x}"),
            (Self::Number(number), Type::Error) => names::error_name(kind, *number),
            (Self::Number(number), _) => number.to_string(),
        }
    }
}

/// Fields and their values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Fields(Vec<(Field, Value)>);

impl Fields {
    /// The fields of a partition. A message has either the topic's name or its id, depending on the version.
    pub(crate) fn of_partition(name: &Str, id: Uuid, partition: i32) -> Self {
        Self::of_topic(name, id).with(Field::Partition, partition)
    }

    pub(crate) fn of_topic(name: &str, id: Uuid) -> Self {
        let mut fields = Self::default();
        if !name.is_empty() {
            fields.set(Field::Topic, Value::text(name));
        }
        if id != Uuid(0) {
            fields.set(Field::TopicId, Value::Id(id));
        }
        fields
    }

    pub(crate) fn with(mut self, field: Field, number: impl Into<i64>) -> Self {
        self.set(field, Value::Number(number.into()));
        self
    }

    /// Like [`Self::with`], but a negative number means that the value is unknown.
    pub(crate) fn with_known(self, field: Field, number: impl Into<i64>) -> Self {
        let number = number.into();
        if number < 0 { self } else { self.with(field, number) }
    }

    pub(crate) fn with_text(mut self, field: Field, text: &str) -> Self {
        self.set(field, Value::text(text));
        self
    }

    pub(crate) fn set(&mut self, field: Field, value: Value) {
        match self.0.iter_mut().find(|(other, _)| *other == field) {
            Some((_, old)) => *old = value,
            None => self.0.push((field, value)),
        }
    }

    pub(crate) fn get(&self, field: Field) -> Option<&Value> {
        self.0.iter().find(|(other, _)| *other == field).map(|(_, value)| value)
    }

    pub(crate) fn number(&self, field: Field) -> Option<i64> {
        match self.get(field)? {
            Value::Number(number) => Some(*number),
            _ => None,
        }
    }

    pub(crate) fn text(&self, field: Field) -> Option<&Arc<str>> {
        match self.get(field)? {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn is(&self, flag: Field) -> bool {
        self.number(flag) == Some(1)
    }

    pub(crate) fn topic_id(&self) -> Option<Uuid> {
        match self.get(Field::TopicId)? {
            Value::Id(id) => Some(*id),
            _ => None,
        }
    }

    pub(crate) fn has_error(&self, error: ErrorCode) -> bool {
        self.number(Field::Error) == Some(error.0.into())
    }

    pub(crate) fn is_metadata(&self) -> bool {
        self.text(Field::Topic).is_some_and(|topic| **topic == *METADATA_TOPIC)
    }

    /// Each field as ` name=value`.
    pub(crate) fn spelled(&self, kind: Kind) -> String {
        let has_name = self.get(Field::Topic).is_some();
        let shown = self.0.iter().filter(|(field, value)| match field {
            Field::TopicId => !has_name,
            Field::Error | Field::Diverging | Field::Hierarchical | Field::ShutDown => {
                *value != Value::Number(0)
            }
            _ => true,
        });
        shown.map(|(field, value)| format!(" {}={}", field.word(), value.spelled(*field, kind))).collect()
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) kind: Kind,
    /// `None` in protocols without requests and responses.
    pub(crate) side: Option<Side>,
    /// What holds for the whole message. A response also has that of its request.
    pub(crate) common: Fields,
    /// What it says of each partition, topic, group or path.
    pub(crate) parts: Vec<Fields>,
    /// When it reached the proxy.
    pub(crate) at: Instant,
    /// The request that this responds to.
    pub(crate) request: Option<Arc<Message>>,
    /// Whether this responds to a request that was outstanding along with another.
    pub(crate) is_pipelined: bool,
}

impl Message {
    pub(crate) fn new(kind: Kind, side: Option<Side>) -> Self {
        let (common, parts) = (Fields::default(), Vec::new());
        Self {
            kind,
            side,
            common,
            parts,
            at: highwater_net::event_time(),
            request: None,
            is_pipelined: false,
        }
    }

    pub(crate) fn response_to(request: &Arc<Self>) -> Self {
        let response = Self::new(request.kind, Some(Side::Response));
        Self { common: request.common.clone(), request: Some(request.clone()), ..response }
    }

    pub(crate) fn push(&mut self, part: Fields) {
        if self.parts.len() < PARTS_MAX {
            self.parts.push(part);
        }
    }

    /// With these of its parts.
    pub(crate) fn describe(&self, from: Peer, to: Peer, parts: &[Fields]) -> PassedMessage {
        let mut text = names::name(self.kind);
        text.extend(self.side.map(|side| format!(" {}", side.word())));
        text += &self.common.spelled(self.kind);
        let shown: Vec<String> = parts.iter().take(PARTS_SHOWN).map(|part| part.spelled(self.kind)).collect();
        text += &shown.join(";");
        if parts.len() > PARTS_SHOWN {
            text += &format!("; and {} more", parts.len() - PARTS_SHOWN);
        }
        PassedMessage { at: self.at, from: from.to_string(), to: to.to_string(), text }
    }
}
