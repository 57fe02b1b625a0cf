//! ZooKeeper's client protocol.

use std::sync::Arc;

use bytes::Bytes;
use highwater_jute::connect::{ReplyHeader, RequestHeader, WatcherEvent, xid};
use highwater_jute::request::ReadRequest;
use highwater_jute::{OpCode, Record, Request, encode};
use highwater_supervisor::proxy::Direction;

use super::outstanding::Outstanding;
use super::{Decoded, Frame, Next, Protocol, int_at, sized};
use crate::message::{Field, Fields, Kind, Message, Side};

/// The size of a ConnectRequest without its password and read-only flag.
const CONNECT: i32 = 28;

/// Whether a connection begins with a ConnectRequest. `None` if more bytes are needed.
pub(super) fn begins(bytes: &[u8]) -> Option<bool> {
    let size = int_at(bytes, 0)?;
    if !(CONNECT..=CONNECT + 17).contains(&size) || int_at(bytes, 4)? != 0 {
        return Some(false);
    }
    Some(matches!((size - CONNECT).checked_sub(int_at(bytes, 28)?.max(0)), Some(0 | 1)))
}

/// Adds a part for each path in the body of a request.
pub(super) fn add_paths(op: i32, mut body: &[u8], message: &mut Message) {
    use Request::*;
    let mut add = |path: &str| message.push(Fields::default().with_text(Field::Path, path));
    match OpCode::from_number(op) {
        Some(op @ (OpCode::Multi | OpCode::MultiRead)) => {
            let Ok(Multi(multi) | MultiRead(multi)) = Request::read(op, &mut body) else { return };
            for one in &multi.ops {
                match one {
                    Create(one) | Create2(one) | CreateContainer(one) => add(&one.path),
                    CreateTtl(one) => add(&one.path),
                    Delete(one) => add(&one.path),
                    SetData(one) => add(&one.path),
                    Check(one) => add(&one.path),
                    GetData(one) | GetChildren(one) => add(&one.path),
                    _ => {}
                }
            }
        }
        // These carry secrets, or lists.
        None | Some(OpCode::Auth | OpCode::Sasl | OpCode::SetWatches | OpCode::SetWatches2) => {}
        // The others begin with their path, if they have one.
        Some(_) => {
            String::read(&mut body).iter().filter(|path| path.starts_with('/')).for_each(|path| add(path))
        }
    }
}

#[derive(Default)]
pub(super) struct Client {
    /// Whether the handshake has passed, in each direction.
    is_connected: [bool; 2],
    outstanding: Outstanding,
}

impl Client {
    fn request(&mut self, mut body: &[u8]) -> Option<Decoded> {
        let header = RequestHeader::read(&mut body).ok()?;
        let mut message = Message::new(Kind::Operation(header.op), Some(Side::Request));
        add_paths(header.op, body, &mut message);
        let message = Arc::new(message);
        // Responses with a reserved xid can overtake others.
        if header.xid >= 0 {
            self.outstanding.push(header.xid, 0, message.clone());
        }
        Some(Decoded::Message(message))
    }

    fn response(&mut self, mut body: &[u8]) -> Option<Decoded> {
        let header = ReplyHeader::read(&mut body).ok()?;
        let reserved = |op: OpCode| Message::new(Kind::Operation(op.number()), Some(Side::Response));
        let mut message = match header.xid {
            xid::NOTIFICATION => {
                let mut event = Message::new(Kind::Event, None);
                event.push(
                    Fields::default().with_text(Field::Path, &WatcherEvent::read(&mut body).ok()?.path),
                );
                return Some(Decoded::Message(Arc::new(event)));
            }
            xid::PING => reserved(OpCode::Ping),
            xid::AUTH => reserved(OpCode::Auth),
            xid::SET_WATCHES => reserved(OpCode::SetWatches),
            xid => {
                let request = self.outstanding.take(xid)?;
                if let Some(refusal) = request.refusal {
                    return Some(Decoded::Refusal(refusal));
                }
                Message { parts: request.message.parts.clone(), ..Message::response_to(&request.message) }
            }
        };
        message.common = Fields::default().with(Field::Zxid, header.zxid).with(Field::Error, header.err);
        Some(Decoded::Message(Arc::new(message)))
    }
}

fn frame(body: &[u8]) -> Bytes {
    [&(body.len() as i32).to_be_bytes(), body].concat().into()
}

impl Protocol for Client {
    fn next(&mut self, direction: Direction, bytes: &[u8]) -> Next {
        let Some(xid) = int_at(bytes, 4) else { return Next::Incomplete };
        let request = self.outstanding.get(xid).filter(|_| direction == Direction::Back);
        sized(bytes, 8..=i32::MAX, request.is_some_and(|request| request.refusal.is_some()))
    }

    fn decode(&mut self, direction: Direction, frame: &Frame, _has_rules: bool) -> Decoded {
        let side = if direction == Direction::There { Side::Request } else { Side::Response };
        if !std::mem::replace(&mut self.is_connected[direction as usize], true) {
            return Decoded::Message(Arc::new(Message::new(Kind::Connect, Some(side))));
        }
        let decoded = match side {
            Side::Request => self.request(&frame.bytes[4..]),
            Side::Response => self.response(&frame.bytes[4..]),
        };
        decoded.unwrap_or(Decoded::Unknown)
    }

    fn refuse(&mut self, request: &Frame, error: i64) -> Option<Bytes> {
        let xid = int_at(&request.bytes, 4)?;
        // A client ignores a zxid that is not positive.
        self.outstanding
            .refuse(xid, frame(&encode(&ReplyHeader { xid, zxid: 0, err: error.try_into().ok()? })))?;
        let mut harmless = encode(&RequestHeader { xid, op: OpCode::Exists.number() });
        ReadRequest { path: "/".to_owned(), watch: false }.write(&mut harmless);
        Some(frame(&harmless))
    }

    fn fail(&mut self, response: &Frame, error: i64, _chosen: &[bool]) -> Option<Bytes> {
        let header = ReplyHeader::read(&mut &response.bytes[4..]).ok()?;
        Some(frame(&encode(&ReplyHeader { err: error.try_into().ok()?, ..header })))
    }
}
