//! Serves the page and its engine.

mod explorer;
mod http;

use std::io::{self, BufReader, ErrorKind, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{panic, thread};

use highwater_model::family::{Entry, Request, Usage};
use serde_json::json;

use crate::engine::{QUERY_BYTES_MAX, answer};
use crate::setup::Setup;
use explorer::Explorer;
use http::{Head, Response};

const CONNECTIONS_MAX: usize = 64;
const IDLE_MAX: Duration = Duration::from_secs(60);

macro_rules! files {
    ($($name:literal)*) => { &[$((concat!("/", $name), include_str!(concat!("../../page/", $name)))),*] };
}

const FILES: &[(&str, &str)] = files!(
    "index.html" "icon.svg" "style.css" "play.css" "board.js" "choices.js" "dom.js" "engine.js" "guide.js" "home.js"
    "link.js" "main.js" "messages.js" "network.js" "play.js" "session.js" "settings.js" "timeline.js"
);

/// The server of `highwater explore`. By default, its page opens on the list of stories, models and flaws.
#[derive(Default)]
#[non_exhaustive]
pub struct Server {
    setup: Option<Setup>,
    explorer: Option<Explorer>,
}

impl Server {
    /// A server whose page opens on a model. With `stateright`, that page is Stateright's Explorer.
    ///
    /// # Errors
    /// If the request is not valid for the model.
    pub fn of(entry: &'static dyn Entry, request: Request, stateright: bool) -> Result<Self, Usage> {
        let setup = Setup::of(entry.name(), &request).open()?.setup;
        Ok(Self { setup: Some(setup), explorer: Some(Explorer::new(entry, request, stateright)) })
    }

    /// Serves until the listener fails.
    #[must_use]
    pub fn serve(self, listener: &TcpListener) -> io::Error {
        let server = Arc::new(self);
        loop {
            match listener.accept() {
                Ok((stream, _)) if Arc::strong_count(&server) <= CONNECTIONS_MAX => {
                    let server = Arc::clone(&server);
                    // It fails only if the client has gone.
                    thread::spawn(move || server.serve_connection(&stream));
                }
                Err(error) if error.kind() != ErrorKind::ConnectionAborted => return error,
                _ => {}
            }
        }
    }

    fn serve_connection(&self, stream: &TcpStream) -> io::Result<()> {
        stream.set_read_timeout(Some(IDLE_MAX))?;
        stream.set_write_timeout(Some(IDLE_MAX))?;
        let request = read_request(stream);
        let has_left = AtomicBool::new(false);
        thread::scope(|scope| {
            // The page cancels a search by closing the connection. Reading on also lets a refused client finish sending.
            scope.spawn(|| {
                let read = io::copy(&mut stream.take(2 * QUERY_BYTES_MAX as u64), &mut io::sink());
                has_left.store(true, Ordering::Relaxed);
                read
            });
            match request {
                Ok((head, body)) => self.respond(&head, &body, &has_left).write(stream)?,
                Err(refusal) => refusal.write(stream)?,
            }
            stream.shutdown(Shutdown::Write)
        })
    }

    fn respond(&self, head: &Head, body: &str, cancel: &AtomicBool) -> Response {
        if let Some(explorer) = self.explorer.as_ref().filter(|explorer| explorer.has_route(&head.path)) {
            let failure = |error| Response::refusal(502, format!("Stateright's Explorer failed: {error}"));
            return explorer.forward(head).unwrap_or_else(failure);
        }
        let path = if head.path == "/" { "/index.html" } else { &head.path };
        match (head.method.as_str(), path, FILES.iter().find(|(name, _)| *name == path)) {
            ("POST", "/engine", _) => match panic::catch_unwind(|| answer(body, cancel)) {
                Ok(json) => Response::file(path, json),
                Err(_) => Response::refusal(500, "the model failed; the terminal has the details"),
            },
            ("GET", "/site.json", _) => {
                Response::file(path, json!({ "engine": "server", "setup": self.setup }).to_string())
            }
            ("GET", _, Some((_, text))) => Response::file(path, *text),
            _ => Response::refusal(404, "there is no such page"),
        }
    }
}

fn read_request(stream: &TcpStream) -> Result<(Head, String), Response> {
    let invalid =
        |error: &dyn std::error::Error| Response::refusal(400, format!("not a valid request: {error}"));
    let mut reader = BufReader::new(stream);
    let head = Head::read(&mut reader).map_err(|error| invalid(&error))?;
    if head.is_foreign() {
        return Err(Response::refusal(
            403,
            "this server answers only its own page, at localhost or an IP address",
        ));
    }
    let length: u64 =
        head.header("content-length").unwrap_or("0").parse().map_err(|error| invalid(&error))?;
    if length > QUERY_BYTES_MAX as u64 {
        return Err(Response::refusal(413, format!("a request has at most {QUERY_BYTES_MAX} bytes")));
    }
    let mut body = String::new();
    reader.take(length).read_to_string(&mut body).map_err(|error| invalid(&error))?;
    Ok((head, body))
}
