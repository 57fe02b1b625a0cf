//! A raw client for the real ZooKeeper. It sends requests as given and returns all frames in arrival order.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use highwater_jute::connect::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, xid,
};
use highwater_jute::{ErrorCode, Record, Request, Response, decode, encode};

use crate::world::Frame;

pub(crate) struct Wire {
    stream: TcpStream,
    xid: i32,
    pub(crate) session: i64,
    pub(crate) password: Vec<u8>,
}

fn invalid(what: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_string())
}

impl Wire {
    /// Starts or resumes a session.
    pub(crate) fn connect(address: &str, session: i64, password: Vec<u8>, zxid: i64) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(20)))?;
        let mut wire = Self { stream, xid: 0, session, password: password.clone() };
        let request = ConnectRequest {
            last_zxid_seen: zxid,
            timeout: 40_000,
            session_id: session,
            password,
            read_only: Some(false),
            ..ConnectRequest::default()
        };
        wire.send(&[encode(&request)])?;
        let response: ConnectResponse = decode(&wire.receive()?).map_err(invalid)?;
        if response.session_id == 0 {
            return Err(invalid("the session is over"));
        }
        (wire.session, wire.password) = (response.session_id, response.password);
        Ok(wire)
    }

    fn send(&mut self, frames: &[Vec<u8>]) -> io::Result<()> {
        let mut out = Vec::new();
        for frame in frames {
            frame.write(&mut out);
        }
        self.stream.write_all(&out)
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut frame)?;
        Ok(frame)
    }

    /// Sends all requests at once, and returns every frame up to the last response.
    pub(crate) fn ask(&mut self, requests: &[Request]) -> io::Result<Vec<Frame>> {
        let mut frames = Vec::new();
        let mut waiting = std::collections::VecDeque::new();
        for request in requests {
            self.xid += 1;
            let xid = if matches!(request, Request::Auth(_)) { xid::AUTH } else { self.xid };
            let mut frame = encode(&RequestHeader { xid, op: request.op().number() });
            request.write(&mut frame);
            frames.push(frame);
            waiting.push_back((xid, request.op()));
        }
        self.send(&frames)?;
        let mut reported = Vec::new();
        while let Some(&(expected, op)) = waiting.front() {
            let frame = self.receive()?;
            let mut rest = &frame[..];
            let header = ReplyHeader::read(&mut rest).map_err(invalid)?;
            if header.xid == xid::NOTIFICATION {
                reported.push(Frame::Event(decode::<WatcherEvent>(rest).map_err(invalid)?, header.zxid));
                continue;
            }
            if header.xid != expected {
                return Err(invalid(format!("a response to {} instead of {expected}", header.xid)));
            }
            waiting.pop_front();
            let answer = match header.err {
                0 => Ok(Response::read(op, &mut rest).map_err(invalid)?),
                err => {
                    Err(ErrorCode::from_number(err).ok_or_else(|| invalid(format!("unknown error {err}")))?)
                }
            };
            if !rest.is_empty() {
                return Err(invalid(format!("{} bytes more than a response to {op}", rest.len())));
            }
            reported.push(Frame::Answer(answer, header.zxid));
        }
        Ok(reported)
    }
}
