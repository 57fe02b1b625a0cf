//! As much of HTTP/1.1 as the page needs: one request on each connection.
//!
//! `tiny_http`, which Stateright brings, hides the socket, so it cannot tell that a page has given up a search. It also allocates
//! whatever length a refused request declares.

use std::io::{self, BufRead, Read, Write};
use std::net::{IpAddr, TcpStream};

const HEAD_BYTES_MAX: u64 = 64 << 10;

/// A request line and its headers.
pub(super) struct Head {
    pub(super) method: String,
    pub(super) path: String,
    headers: Vec<(String, String)>,
}

impl Head {
    pub(super) fn read(reader: &mut dyn BufRead) -> io::Result<Self> {
        let mut lines = reader.take(HEAD_BYTES_MAX).lines();
        let mut next =
            || lines.next().unwrap_or_else(|| Err(io::Error::other("its head is cut short or too long")));
        let first = next()?;
        let [method, target, _version] = first.split(' ').collect::<Vec<_>>()[..] else {
            return Err(io::Error::other("it has no request line"));
        };
        let path = target.split_once('?').map_or(target, |(path, _)| path);
        let mut headers = Vec::new();
        loop {
            let line = next()?;
            if line.is_empty() {
                return Ok(Self { method: method.to_owned(), path: path.to_owned(), headers });
            }
            let (name, value) =
                line.split_once(':').ok_or_else(|| io::Error::other("a header has no colon"))?;
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Whether it may come from another site. A link from one to the page itself is allowed.
    pub(super) fn is_foreign(&self) -> bool {
        let Some(host) = self.header("host") else { return true };
        let name = host
            .rsplit_once(':')
            .filter(|(_, port)| port.parse::<u16>().is_ok())
            .map_or(host, |(name, _)| name);
        // The owner of any other name could point it at this machine.
        let is_own_host = name == "localhost" || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let is_own_origin = match self.header("origin") {
            Some(origin) => origin.strip_prefix("http://") == Some(host),
            None => self.path != "/engine",
        };
        let is_own_site = matches!(self.header("sec-fetch-site"), None | Some("same-origin" | "none"));
        !(is_own_host && is_own_origin && (is_own_site || self.path == "/"))
    }
}

pub(super) struct Response {
    status: u16,
    content_type: &'static str,
    body: String,
}

impl Response {
    /// The contents of a file with this name.
    pub(super) fn file(name: &str, body: impl Into<String>) -> Self {
        let content_type = match name.rsplit('.').next() {
            Some("html" | "/") => "text/html",
            Some("css") => "text/css",
            Some("js") => "text/javascript",
            Some("svg") => "image/svg+xml",
            _ => "application/json",
        };
        Self { status: 200, content_type, body: body.into() }
    }

    pub(super) fn refusal(status: u16, reason: impl Into<String>) -> Self {
        Self { status, content_type: "text/plain", body: reason.into() }
    }

    pub(super) fn write(&self, mut stream: &TcpStream) -> io::Result<()> {
        let Self { status, content_type, body } = self;
        let text = format!(
            "HTTP/1.1 {status} {}\r\nContent-Type: {content_type}; charset=utf-8\r\nContent-Length: {}\r\n\
             Connection: close\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\
             X-Frame-Options: DENY\r\n\r\n{body}",
            if *status == 200 { "OK" } else { "Error" },
            body.len(),
        );
        stream.write_all(text.as_bytes())
    }
}
