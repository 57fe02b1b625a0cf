//! Decodes the frames of a client's connection, before the client library gets a server's. The library trusts their lengths: it panics
//! on a short response, and aborts the process if a list claims billions of elements.

use std::collections::BTreeMap;

use highwater_conformance_suite::scenario::Call;
use highwater_jute::connect::{ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, xid};
use highwater_jute::{DecodeError, OpCode, Record, Response};

/// What a frame is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Seen {
    /// Its name in a scenario, if one can hold it.
    pub(super) call: Option<Call>,
    pub(super) is_ping: bool,
    pub(super) is_error: bool,
    /// That of a response, or 0.
    pub(super) zxid: u64,
    /// The id and the password in a ConnectResponse.
    pub(super) session: Option<(i64, Vec<u8>)>,
}

/// The decoder of one connection.
#[derive(Debug, Default)]
pub(super) struct Frames {
    has_requested_session: bool,
    has_session: bool,
    /// The requests without a response, by xid.
    in_flight: BTreeMap<i32, OpCode>,
}

/// The names of a request and of its response.
fn calls(op: OpCode) -> Option<(Call, Call)> {
    match op {
        OpCode::Create | OpCode::Create2 => Some((Call::Create, Call::CreateAnswer)),
        OpCode::Exists => Some((Call::Exists, Call::ExistsAnswer)),
        OpCode::GetChildren | OpCode::GetChildren2 => Some((Call::Children, Call::ChildrenAnswer)),
        _ => None,
    }
}

impl Frames {
    /// Takes a frame from the client.
    pub(super) fn request(&mut self, mut frame: &[u8]) -> Seen {
        if std::mem::replace(&mut self.has_requested_session, true)
            && let Ok(RequestHeader { xid, op }) = RequestHeader::read(&mut frame)
            && let Some(op) = OpCode::from_number(op)
        {
            self.in_flight.insert(xid, op);
            return Seen { call: calls(op).map(|it| it.0), is_ping: op == OpCode::Ping, ..Seen::default() };
        }
        Seen::default()
    }

    /// Takes a frame from the server. It may have more fields than are known, as for ZooKeeper's own client.
    ///
    /// # Errors
    /// What the server has sent.
    pub(super) fn response(&mut self, mut frame: &[u8]) -> Result<Seen, String> {
        let undecodable = |what: &str, error: DecodeError| format!("{what} that cannot be decoded: {error}");
        let frame = &mut frame;
        if !std::mem::replace(&mut self.has_session, true) {
            let response = ConnectResponse::read(frame).map_err(|it| undecodable("a ConnectResponse", it))?;
            return Ok(Seen { session: Some((response.session_id, response.password)), ..Seen::default() });
        }
        let header = ReplyHeader::read(frame).map_err(|it| undecodable("a ReplyHeader", it))?;
        let is_error = header.err != 0;
        let call = match header.xid {
            xid::NOTIFICATION => {
                WatcherEvent::read(frame).map_err(|it| undecodable("an event", it))?;
                Some(Call::Event)
            }
            // Several requests may have these xids at once, and their responses have no body.
            xid::PING | xid::AUTH | xid::SET_WATCHES => None,
            xid => {
                let op = self.in_flight.remove(&xid);
                let op = op.ok_or_else(|| format!("a response with xid {xid} to no request"))?;
                if !is_error {
                    Response::read(op, frame)
                        .map_err(|it| undecodable(&format!("a response to {op}"), it))?;
                }
                calls(op).map(|it| it.1)
            }
        };
        let zxid = u64::try_from(header.zxid).unwrap_or(0);
        Ok(Seen { call, is_ping: header.xid == xid::PING, is_error, zxid, session: None })
    }
}

#[cfg(test)]
mod tests {
    use highwater_jute::encode;
    use highwater_jute::response::GetChildrenResponse;

    use super::*;

    /// Checks frames on a connection that has a session and a getChildren with xid 1.
    fn check(frames: &[&[u8]]) -> Result<(), String> {
        let mut responses = Frames::default();
        responses.request(&[0; 45]);
        responses.request(&encode(&RequestHeader { xid: 1, op: OpCode::GetChildren.number() }));
        responses.response(&[0; 20])?;
        frames.iter().try_for_each(|frame| responses.response(frame).map(drop))
    }

    fn frame(xid: i32, err: i32, body: &[u8]) -> Vec<u8> {
        [&encode(&ReplyHeader { xid, zxid: 7, err })[..], body].concat()
    }

    #[test]
    fn errors_pings_and_unknown_fields_pass() {
        let ping = frame(xid::PING, 0, &[]);
        assert_eq!(check(&[&ping, &ping, &frame(1, -101, &[])]), Ok(()));
        assert_eq!(check(&[&frame(1, 0, &[0; 9])]), Ok(()));
    }

    #[test]
    fn frame_that_ends_early_is_refused() {
        let children = encode(&GetChildrenResponse { children: vec!["a".to_owned(), "b".to_owned()] });
        let event = encode(&WatcherEvent { kind: 1, state: 3, path: "/a".to_owned() });
        for whole in [frame(1, 0, &children), frame(xid::NOTIFICATION, 0, &event)] {
            assert_eq!(check(&[&whole]), Ok(()));
            assert!((0..whole.len()).all(|length| check(&[&whole[..length]]).is_err()));
        }
        assert!(Frames::default().response(&[0; 19]).is_err());
    }

    #[test]
    fn second_response_is_refused() {
        let response = frame(1, 0, &[0; 4]);
        assert_eq!(check(&[&response, &response]), Err("a response with xid 1 to no request".to_owned()));
    }
}
