//! What ZooKeeper's servers send each other: notifications on the election port, and packets on the quorum port.

use std::sync::Arc;

use highwater_jute::quorum::packet;
use highwater_jute::{Transaction, Txn};
use highwater_supervisor::proxy::Direction;

use super::zookeeper::add_paths;
use super::{Decoded, Frame, Next, Protocol, int_at, long_at, short_at, sized};
use crate::message::{Field, Fields, Kind, Message};

/// The versions that begin an election connection since 3.5. Before that it began with the server's id.
const HANDSHAKES: [i64; 2] = [-65536, -65535];

const STATES: [&str; 4] = ["looking", "following", "leading", "observing"];

/// The size of a packet's type, zxid and data length.
const HEAD: usize = 16;

/// The most data in a packet that is split off whole, and the most bytes of identities.
const SMALL: usize = 32 << 10;

/// What ends a snapshot: the path `/`, and a signature.
const SNAPSHOT_END: &[u8] = b"\0\0\0\x01/\0\0\0\x0aBenWasHere";

/// Whether a connection begins with an election handshake. `None` if more bytes are needed.
pub(super) fn begins_election(bytes: &[u8]) -> Option<bool> {
    let first = long_at(bytes, 0)?;
    Some(HANDSHAKES.contains(&first) || (0..=255).contains(&first))
}

/// The server that an election handshake names. Servers often close these connections at once, and then nothing else tells.
pub(crate) fn election_dialler(bytes: &[u8]) -> Option<i32> {
    handshake_id(bytes).filter(|_| begins_election(bytes) == Some(true))?.try_into().ok()
}

fn handshake_id(bytes: &[u8]) -> Option<i64> {
    long_at(bytes, 0).filter(|id| *id >= 0).or_else(|| long_at(bytes, 8))
}

/// Whether a connection begins with FOLLOWERINFO or OBSERVERINFO. `None` if more bytes are needed.
pub(super) fn begins_quorum(bytes: &[u8]) -> Option<bool> {
    let is_info = matches!(int_at(bytes, 0)?, packet::FOLLOWER_INFO | packet::OBSERVER_INFO)
        && int_at(bytes, 8)? == 0
        && short_at(bytes, 12)? == 0
        && matches!(short_at(bytes, 14)?, 8 | 12 | 20);
    Some(is_info)
}

#[derive(Default)]
pub(super) struct Election {
    dialler: Option<i64>,
}

impl Election {
    fn handshake(&mut self, bytes: &[u8]) -> Option<Next> {
        let length = match long_at(bytes, 0)? {
            0.. => Some(8),
            _ => usize::try_from(int_at(bytes, 16)?).ok().map(|address| 20 + address),
        };
        self.dialler = handshake_id(bytes);
        Some(length.map_or(Next::Malformed, Next::Bytes))
    }
}

impl Protocol for Election {
    fn next(&mut self, direction: Direction, bytes: &[u8]) -> Next {
        match (direction, self.dialler) {
            (Direction::There, None) => self.handshake(bytes).unwrap_or(Next::Incomplete),
            _ => sized(bytes, 28..=512 << 10, false),
        }
    }

    fn decode(&mut self, _: Direction, frame: &Frame, _has_rules: bool) -> Decoded {
        let mut message = Message::new(Kind::Notification, None);
        let state = int_at(&frame.bytes, 4).and_then(|state| STATES.get(usize::try_from(state).ok()?));
        let mut fields = Fields::default().with_text(Field::State, state.unwrap_or(&"unknown"));
        for (field, at) in [(Field::Leader, 8), (Field::Zxid, 16), (Field::Round, 24), (Field::Epoch, 32)] {
            fields = fields.with_known(field, long_at(&frame.bytes, at).unwrap_or(-1));
        }
        message.common = fields;
        Decoded::Message(Arc::new(message))
    }

    fn dialler(&self) -> Option<i32> {
        self.dialler?.try_into().ok()
    }
}

/// Where one direction of a quorum connection is.
#[derive(Default)]
enum Position {
    #[default]
    Packet,
    /// After the data of a large packet.
    Identities,
    /// In a snapshot, after these bytes.
    Snapshot(Vec<u8>),
}

#[derive(Default)]
pub(super) struct Quorum {
    positions: [Position; 2],
    learner: Option<i64>,
    /// The epoch that the leader has proposed.
    epoch: Option<i64>,
}

/// The end of the identities that begin at `start`. `None` if they are incomplete.
fn identities_end(bytes: &[u8], start: usize) -> Option<usize> {
    let mut end = start + 4;
    for _ in 0..2 * i64::from(int_at(bytes, start)?) {
        end += 4 + usize::try_from(int_at(bytes, end)?).unwrap_or(0);
    }
    (end <= bytes.len()).then_some(end)
}

impl Protocol for Quorum {
    fn next(&mut self, direction: Direction, bytes: &[u8]) -> Next {
        let position = &mut self.positions[direction as usize];
        let incomplete = if bytes.len() < 2 * SMALL { Next::Incomplete } else { Next::Malformed };
        match position {
            Position::Packet => {
                let (Some(kind), Some(data)) = (int_at(bytes, 0), int_at(bytes, 12)) else {
                    return incomplete;
                };
                let length = HEAD + usize::try_from(data).unwrap_or(0);
                if !(packet::REQUEST..=packet::INFORM_AND_ACTIVATE).contains(&kind) {
                    return Next::Malformed;
                } else if length > SMALL {
                    *position = Position::Identities;
                    return Next::Message { length, needs_body: false };
                }
                let Some(length) = identities_end(bytes, length) else { return incomplete };
                if kind == packet::SNAP {
                    *position = Position::Snapshot(Vec::new());
                }
                Next::Message { length, needs_body: true }
            }
            Position::Identities => {
                let Some(length) = identities_end(bytes, 0) else { return incomplete };
                *position = Position::Packet;
                Next::Bytes(length)
            }
            Position::Snapshot(tail) => {
                let earlier = tail.len();
                tail.extend_from_slice(bytes);
                match tail.windows(SNAPSHOT_END.len()).position(|window| window == SNAPSHOT_END) {
                    Some(start) => {
                        *position = Position::Packet;
                        Next::Bytes(start + SNAPSHOT_END.len() - earlier)
                    }
                    None => {
                        tail.drain(..tail.len().saturating_sub(SNAPSHOT_END.len() - 1));
                        Next::Bytes(bytes.len())
                    }
                }
            }
        }
    }

    fn decode(&mut self, _: Direction, frame: &Frame, has_rules: bool) -> Decoded {
        let bytes = &frame.bytes;
        let (Some(kind), Some(zxid), Some(length)) = (int_at(bytes, 0), long_at(bytes, 4), int_at(bytes, 12))
        else {
            return Decoded::Unknown;
        };
        let data = &bytes[HEAD..bytes.len().min(HEAD + usize::try_from(length).unwrap_or(0))];
        let is_new_leader_ack = kind == packet::ACK && zxid.trailing_zeros() >= 32;
        let mut message =
            Message::new(if is_new_leader_ack { Kind::NewLeaderAck } else { Kind::Packet(kind) }, None);
        let mut fields = Fields::default().with_known(Field::Zxid, zxid);
        let mut epoch = self.epoch;
        match kind {
            packet::FOLLOWER_INFO | packet::OBSERVER_INFO => {
                (self.learner, epoch) = (long_at(data, 0), Some(zxid >> 32))
            }
            packet::LEADER_INFO => (self.epoch, epoch) = (Some(zxid >> 32), Some(zxid >> 32)),
            packet::ACK_EPOCH => {
                fields = fields.with_known(Field::CurrentEpoch, int_at(data, 0).unwrap_or(-1))
            }
            packet::NEW_LEADER => {
                let is_hierarchical =
                    String::from_utf8_lossy(data).lines().any(|line| line.starts_with("group."));
                fields = fields.with(Field::Hierarchical, is_hierarchical);
            }
            packet::PROPOSAL | packet::INFORM if has_rules => {
                Transaction::read(data).iter().for_each(|proposed| add_written(&proposed.txn, &mut message));
            }
            // The session, the xid and the operation precede the request.
            packet::REQUEST if has_rules => {
                int_at(data, 12).into_iter().for_each(|op| add_paths(op, &data[16..], &mut message));
            }
            _ => {}
        }
        message.common = fields.with_known(Field::Epoch, epoch.unwrap_or(-1));
        Decoded::Message(Arc::new(message))
    }

    fn dialler(&self) -> Option<i32> {
        self.learner?.try_into().ok()
    }
}

/// Adds a part for each path that a transaction changes.
fn add_written(txn: &Txn, message: &mut Message) {
    let path = match txn {
        Txn::Create(txn) | Txn::Create2(txn) => &txn.path,
        Txn::CreateContainer(txn) => &txn.path,
        Txn::CreateTtl(txn) => &txn.path,
        Txn::Delete(txn) | Txn::DeleteContainer(txn) => &txn.path,
        Txn::SetData(txn) | Txn::Reconfig(txn) => &txn.path,
        Txn::SetAcl(txn) => &txn.path,
        Txn::Multi(multi) => return multi.txns.iter().for_each(|txn| add_written(txn, message)),
        _ => return,
    };
    message.push(Fields::default().with_text(Field::Path, path));
}
