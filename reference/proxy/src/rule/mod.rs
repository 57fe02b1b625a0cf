//! Rules: which messages get which fault.

mod text;

use std::time::Duration;

use crate::message::{Field, Fields, Kind, Message, Peer, Side, Value};
pub use text::RuleError;

/// A fault on single messages. It is parsed from one line, and displayed as one:
///
/// ```text
/// ACTION [next N | all] MESSAGE [request | response] [from PEER] [to PEER] [FIELD=VALUE | FIELD!=VALUE]...
///
/// drop Produce response to clients topic=orders
/// delay 200ms all Fetch response from n1 to n2 records=yes
/// error NOT_COORDINATOR next 3 OffsetCommit request group=billing
/// hold NEWLEADER-ACK from n2
/// ```
///
/// `specs/message-faults.md` defines the actions, and lists the messages and their fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    pub(crate) action: Action,
    /// How many messages it applies to. `None` means all.
    pub(crate) count: Option<u64>,
    /// Empty for any message.
    kinds: Vec<Kind>,
    side: Option<Side>,
    from: Option<Peers>,
    to: Option<Peers>,
    conditions: Vec<Condition>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Hold,
    Delay(Duration),
    Drop,
    Repeat,
    Copy,
    Error(i64),
    Shift(i64),
    Watch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Peers {
    Node(i32),
    Nodes,
    Clients,
}

impl Peers {
    fn contains(self, peer: Peer) -> bool {
        match (self, peer) {
            (Self::Node(id), Peer::Node(other)) => id == other,
            (Self::Nodes, Peer::Node(_)) | (Self::Clients, Peer::Client) => true,
            _ => false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Condition {
    field: Field,
    is_equal: bool,
    /// Text that ends in `*` is a prefix.
    value: Value,
}

impl Condition {
    fn holds(&self, part: &Fields, common: &Fields) -> bool {
        let is_equal = match (&self.value, part.get(self.field).or_else(|| common.get(self.field))) {
            (Value::Text(wanted), Some(Value::Text(found))) => {
                wanted.strip_suffix('*').map_or(wanted == found, |prefix| found.starts_with(prefix))
            }
            (wanted, found) => Some(wanted) == found,
        };
        is_equal == self.is_equal
    }
}

impl Rule {
    /// The nodes that it names as sender or receiver.
    pub fn nodes(&self) -> Vec<i32> {
        let id = |peers| if let Some(Peers::Node(id)) = peers { Some(id) } else { None };
        [self.from, self.to].into_iter().filter_map(id).collect()
    }

    /// Whether it matches a message. A peer that is not known yet passes.
    pub(crate) fn matches(&self, message: &Message, from: Option<Peer>, to: Option<Peer>) -> bool {
        let fits =
            |peers: Option<Peers>, peer| peers.zip(peer).is_none_or(|(peers, peer)| peers.contains(peer));
        (self.kinds.is_empty() || self.kinds.contains(&message.kind))
            && (self.side.is_none() || self.side == message.side)
            && fits(self.from, from)
            && fits(self.to, to)
            && match message.parts.as_slice() {
                [] => self.chooses(&Fields::default(), message),
                parts => parts.iter().any(|part| self.chooses(part, message)),
            }
    }

    /// [`Self::chooses`] for each part.
    pub(crate) fn chosen(&self, message: &Message) -> Vec<bool> {
        message.parts.iter().map(|part| self.chooses(part, message)).collect()
    }

    /// Whether all conditions hold for this part of a message.
    pub(crate) fn chooses(&self, part: &Fields, message: &Message) -> bool {
        self.conditions.iter().all(|condition| condition.holds(part, &message.common))
    }
}
