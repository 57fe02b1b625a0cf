//! A client that checks its own history. It writes numbers to its own znode, reads them back, creates
//! ephemeral znodes, and reads those of other clients.

use std::collections::VecDeque;

use highwater_core::Rng;
use highwater_ensemble::Zxid;
use highwater_jute::codec::Record;
use highwater_jute::connect::{ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, xid};
use highwater_jute::request::{
    CreateRequest, DeleteRequest, MultiRequest, PathRequest, ReadRequest, SetDataRequest,
};
use highwater_jute::{Acl, CreateMode, ErrorCode, OpCode, Request, Response, encode};

use crate::checks::Checks;

/// The maximum number of requests in flight.
const PIPELINE: usize = 6;

#[derive(Debug, Default)]
pub(crate) struct Client {
    number: usize,
    /// Its current connection, numbered by the world.
    pub(crate) connection: Option<u64>,
    /// When it abandons its connection if it receives nothing.
    pub(crate) deadline: u64,
    session: Option<(i64, Vec<u8>)>,
    timeout_ms: i32,
    is_connected: bool,
    received: Vec<u8>,
    last_seen: i64,
    next_xid: i32,
    under_way: VecDeque<(i32, PendingRequest)>,
    /// The last number that it sent, and the last that was acknowledged.
    sent: u64,
    acknowledged: u64,
    /// The number of writes acknowledged since the world was healed.
    pub(crate) answers: u64,
}

#[derive(Debug, Clone)]
enum PendingRequest {
    Write(u64),
    ReadOwn,
    Other,
}

fn path(number: usize) -> String {
    format!("/own-{number}")
}

impl Client {
    pub(crate) fn new(number: usize) -> Self {
        Self { number, next_xid: 1, ..Self::default() }
    }

    /// Returns its first frame on a new connection.
    pub(crate) fn connect(&mut self, connection: u64, wanted_ms: i32) -> Vec<u8> {
        self.connection = Some(connection);
        self.is_connected = false;
        self.received.clear();
        self.under_way.clear();
        let (session_id, password) = self.session.clone().unwrap_or((0, vec![0; 16]));
        encode(&ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.last_seen,
            timeout: wanted_ms,
            session_id,
            password,
            read_only: Some(false),
        })
    }

    pub(crate) fn disconnected(&mut self) {
        self.connection = None;
        self.is_connected = false;
    }

    /// Returns its next request, if it may send one.
    pub(crate) fn ask(&mut self, rng: &mut Rng, clients: usize) -> Option<Vec<u8>> {
        if !self.is_connected || self.under_way.len() >= PIPELINE {
            return None;
        }
        let own = path(self.number);
        let create = |path: String, flags: CreateMode| {
            let data = Some(b"0".to_vec());
            Request::Create(CreateRequest { path, data, acl: Acl::open(), flags: flags.flags() })
        };
        let read = |path: String| ReadRequest { path, watch: false };
        let other = path(rng.below(clients as u64) as usize);
        let (request, requested) = match rng.below(16) {
            0 => (create(own, CreateMode::Persistent), None),
            1..=5 => {
                self.sent += 1;
                let data = Some(self.sent.to_string().into_bytes());
                let set = Request::SetData(SetDataRequest { path: own, data, version: -1 });
                (set, Some(PendingRequest::Write(self.sent)))
            }
            6..=8 => (Request::GetData(read(own)), Some(PendingRequest::ReadOwn)),
            9 => (create(format!("/gone-{}-{}", self.number, rng.below(4)), CreateMode::Ephemeral), None),
            10 => (create("/line-".to_owned(), CreateMode::EphemeralSequential), None),
            11 => {
                let path = format!("/gone-{}-{}", self.number, rng.below(4));
                (Request::Delete(DeleteRequest { path, version: -1 }), None)
            }
            12 => (Request::GetData(ReadRequest { watch: true, ..read(other) }), None),
            13 => (Request::Sync(PathRequest { path: "/".to_owned() }), None),
            14 => {
                let ops = vec![
                    create(format!("/gone-{}-{}", self.number, rng.below(4)), CreateMode::Ephemeral),
                    Request::Delete(DeleteRequest { path: other, version: 1_000_000 }),
                ];
                (Request::Multi(MultiRequest { ops }), None)
            }
            _ => (Request::Ping(()), None),
        };
        let number = if matches!(request, Request::Ping(())) {
            xid::PING
        } else {
            self.next_xid += 1;
            self.next_xid
        };
        self.under_way.push_back((number, requested.unwrap_or(PendingRequest::Other)));
        let mut frame = encode(&RequestHeader { xid: number, op: request.op().number() });
        request.write(&mut frame);
        Some(frame)
    }

    /// Handles received bytes. Returns whether the session has expired.
    pub(crate) fn take(&mut self, bytes: &[u8], checks: &mut Checks) -> Result<bool, String> {
        self.received.extend_from_slice(bytes);
        while let Some(length) =
            self.received.first_chunk::<4>().map(|length| u32::from_be_bytes(*length) as usize)
        {
            if self.received.len() < 4 + length {
                break;
            }
            let frame: Vec<u8> = self.received.drain(..4 + length).skip(4).collect();
            if self.is_connected {
                self.take_answer(&frame, checks).map_err(|what| format!("client {}: {what}", self.number))?;
                continue;
            }
            let answer = ConnectResponse::read(&mut &frame[..]).map_err(|error| error.to_string())?;
            if answer.session_id == 0 {
                self.session = None;
                return Ok(true);
            }
            self.session = Some((answer.session_id, answer.password));
            self.timeout_ms = answer.timeout;
            self.is_connected = true;
        }
        Ok(false)
    }

    /// Its response timeout, in microseconds.
    pub(crate) fn timeout(&self) -> u64 {
        u64::try_from(self.timeout_ms.max(200)).unwrap_or_default() * 1000
    }

    fn take_answer(&mut self, mut frame: &[u8], checks: &mut Checks) -> Result<(), String> {
        let header = ReplyHeader::read(&mut frame).map_err(|error| error.to_string())?;
        if header.xid == xid::NOTIFICATION {
            return Ok(());
        }
        let Some((number, request)) = self.under_way.pop_front() else {
            return Err(format!("a response to {}, but it has asked nothing", header.xid));
        };
        if number != header.xid {
            return Err(format!("a response to {}, expected one to {number}", header.xid));
        }
        if header.zxid < self.last_seen {
            let (seen, now) = (Zxid::from(self.last_seen), Zxid::from(header.zxid));
            return Err(format!("it has seen {seen}, and is told of {now}"));
        }
        self.last_seen = header.zxid;
        let error = ErrorCode::from_number(header.err);
        // A valid request may fail because of what others did, but never because of how it was forwarded.
        use ErrorCode::{BadVersion, NoNode, NodeExists, SessionExpired, SessionMoved};
        if !matches!(error, None | Some(NoNode | NodeExists | BadVersion | SessionExpired | SessionMoved)) {
            return Err(format!("its request {number} is refused: {error:?}"));
        }
        self.answers += u64::from(matches!(request, PendingRequest::Write(_)) && error.is_none());
        match (request, error) {
            (PendingRequest::Write(written), None) => {
                self.acknowledged = written;
                checks.acknowledge(header.zxid.into());
            }
            (PendingRequest::ReadOwn, None) => {
                let Ok(Response::GetData(read)) = Response::read(OpCode::GetData, &mut frame) else {
                    return Err("data that cannot be read".to_owned());
                };
                let text = String::from_utf8_lossy(&read.data.unwrap_or_default()).into_owned();
                let value: u64 = text.parse().map_err(|_| format!("it reads {text:?}, expected a number"))?;
                let (least, most) = (self.acknowledged, self.sent);
                if !(least..=most).contains(&value) {
                    return Err(format!("it reads {value}; it was told of {least}, and has sent {most}"));
                }
            }
            (PendingRequest::ReadOwn, Some(NoNode)) if self.acknowledged > 0 => {
                return Err("its node is gone".to_owned());
            }
            (PendingRequest::Other | PendingRequest::ReadOwn | PendingRequest::Write(_), _) => {}
        }
        Ok(())
    }
}
