//! The routes of Stateright's Explorer.
//!
//! The Explorer insists on a listener of its own. It is started on a loopback port at the first request for it, and requests are forwarded.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use highwater_model::family::{Entry, Request, Usage};
use serde_json::Value;

use super::http::{Head, Response};

pub(super) struct Explorer {
    entry: &'static dyn Entry,
    request: Request,
    /// Whether it also answers `/`.
    is_front_page: bool,
    running: Mutex<Option<Running>>,
}

struct Running {
    address: SocketAddr,
    thread: JoinHandle<Result<(), Usage>>,
}

impl Explorer {
    pub(super) fn new(entry: &'static dyn Entry, request: Request, is_front_page: bool) -> Self {
        Self { entry, request, is_front_page, running: Mutex::new(None) }
    }

    pub(super) fn has_route(&self, path: &str) -> bool {
        matches!(path, "/.status" | "/.runtocompletion" | "/app.css" | "/app.js" | "/knockout-3.5.0.js")
            || path.starts_with("/.states")
            || path == "/" && self.is_front_page
    }

    pub(super) fn forward(&self, Head { method, path, .. }: &Head) -> io::Result<Response> {
        let mut stream = self.connect()?;
        // In HTTP/1.0 the response has no chunks.
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let parsed = response
            .split_once("\r\n\r\n")
            .and_then(|(head, body)| Some((head.split(' ').nth(1)?.parse().ok()?, body)));
        Ok(match parsed.ok_or_else(|| io::Error::other("it gave no response"))? {
            (200, body) if path == "/.status" => {
                // The Explorer shows the name of a type, which all models share.
                let mut status: Value = serde_json::from_str(body)?;
                status["model"] = self.entry.name().into();
                Response::file(path, status.to_string())
            }
            (200, body) => Response::file(path, body),
            (status, body) => Response::refusal(status, body),
        })
    }

    fn connect(&self) -> io::Result<TcpStream> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let current = match running.take() {
            Some(current) if !current.thread.is_finished() => current,
            _ => self.start()?,
        };
        let current = running.insert(current);
        loop {
            match TcpStream::connect(current.address) {
                Err(error)
                    if error.kind() == io::ErrorKind::ConnectionRefused && !current.thread.is_finished() =>
                {
                    thread::sleep(Duration::from_millis(5));
                }
                result => return result,
            }
        }
    }

    fn start(&self) -> io::Result<Running> {
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let (entry, request) = (self.entry, self.request.clone());
        Ok(Running { address, thread: thread::spawn(move || entry.explore(&request, address)) })
    }
}
