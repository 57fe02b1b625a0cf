//! Checks that a server's frames can be decoded before the client library gets them. The library trusts their lengths: it panics on a
//! short response, and aborts the process if a list claims billions of elements.

use std::collections::BTreeMap;

use highwater_jute::connect::{ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, xid};
use highwater_jute::{DecodeError, OpCode, Record, Response};

/// What the responses on one connection must fit.
#[derive(Debug, Default)]
pub(super) struct Responses {
    has_requested_session: bool,
    has_session: bool,
    /// The requests without a response, by xid.
    in_flight: BTreeMap<i32, OpCode>,
}

impl Responses {
    /// Notes a frame from the client.
    pub(super) fn expect(&mut self, mut request: &[u8]) {
        if std::mem::replace(&mut self.has_requested_session, true)
            && let Ok(RequestHeader { xid, op }) = RequestHeader::read(&mut request)
        {
            self.in_flight.extend(OpCode::from_number(op).map(|op| (xid, op)));
        }
    }

    /// Checks a frame from the server. It may have more fields than are known, as for ZooKeeper's own client.
    ///
    /// # Errors
    /// What the server has sent.
    pub(super) fn check(&mut self, mut frame: &[u8]) -> Result<(), String> {
        let undecodable = |what: &str, error: DecodeError| format!("{what} that cannot be decoded: {error}");
        let frame = &mut frame;
        if !std::mem::replace(&mut self.has_session, true) {
            return ConnectResponse::read(frame).map(drop).map_err(|it| undecodable("a ConnectResponse", it));
        }
        let header = ReplyHeader::read(frame).map_err(|it| undecodable("a ReplyHeader", it))?;
        match header.xid {
            xid::NOTIFICATION => {
                WatcherEvent::read(frame).map(drop).map_err(|it| undecodable("an event", it))
            }
            // Several requests may have these xids at once, and their responses have no body.
            xid::PING | xid::AUTH | xid::SET_WATCHES => Ok(()),
            xid => match self.in_flight.remove(&xid) {
                None => Err(format!("a response with xid {xid} to no request")),
                Some(_) if header.err != 0 => Ok(()),
                Some(op) => Response::read(op, frame)
                    .map(drop)
                    .map_err(|it| undecodable(&format!("a response to {op}"), it)),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_jute::encode;
    use highwater_jute::response::GetChildrenResponse;

    use super::*;

    /// Checks frames on a connection that has a session and a getChildren with xid 1.
    fn check(frames: &[&[u8]]) -> Result<(), String> {
        let mut responses = Responses::default();
        responses.expect(&[0; 45]);
        responses.expect(&encode(&RequestHeader { xid: 1, op: OpCode::GetChildren.number() }));
        responses.check(&[0; 20])?;
        frames.iter().try_for_each(|frame| responses.check(frame))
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
        assert!(Responses::default().check(&[0; 19]).is_err());
    }

    #[test]
    fn second_response_is_refused() {
        let response = frame(1, 0, &[0; 4]);
        assert_eq!(check(&[&response, &response]), Err("a response with xid 1 to no request".to_owned()));
    }
}
