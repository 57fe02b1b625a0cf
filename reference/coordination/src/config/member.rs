//! Parses `server.N=HOST:PORT:ELECTION[:ROLE][;[CLIENT-HOST:]CLIENT-PORT]`, the line that describes an
//! ensemble member in every server's file.

use std::fmt;

use highwater_core::ServerId;

/// The expected format, for error messages.
pub(super) const FORM: &str =
    "HOST:PORT:ELECTION-PORT with ports from 1 to 65535, optionally followed by :participant or :observer";

/// A member of the ensemble.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its id, as in its `myid` file.
    pub id: ServerId,
    /// Its host name or address, without brackets.
    pub host: String,
    /// The port on which it accepts learners when it leads.
    pub port: u16,
    /// The port on which it receives election notifications.
    pub election_port: u16,
    /// Whether it is a non-voting observer.
    pub is_observer: bool,
    /// Its client address, if the line gives one. The host is empty if the line gives only a port.
    pub client: Option<(String, u16)>,
}

impl Member {
    /// Parses the value of a `server.N=` line.
    ///
    /// # Errors
    /// A description of what was found instead of `server.N=HOST:PORT:PORT`.
    pub fn parse(id: ServerId, text: &str) -> Result<Self, String> {
        let (server, client) = match text.split_once(';') {
            Some((server, client)) => {
                (server.trim(), Some(client.trim()).filter(|client| !client.is_empty()))
            }
            None => (text, None),
        };
        if server.contains('|') {
            return Err("several addresses for one server".to_owned());
        }
        let (host, rest) = split_host(server).ok_or("no ports after the host")?;
        let mut parts = rest.split(':');
        let port = parts.next().map_or(Err("no port".to_owned()), read_port)?;
        let election_port = match parts.next() {
            Some(text) => read_port(text)?,
            None => return Err("no election port".to_owned()),
        };
        if port == election_port {
            return Err(format!("{port} as both the quorum port and the election port"));
        }
        let is_observer = match parts.next().map(str::to_ascii_lowercase).as_deref() {
            None | Some("participant") => false,
            Some("observer") => true,
            Some(other) => return Err(format!("the role {other:?}")),
        };
        if let Some(more) = parts.next() {
            return Err(format!("{more:?} after the role"));
        }
        let client = client.map(|client| match split_host(client) {
            Some((host, port)) => Ok((host.to_owned(), read_port(port)?)),
            None => Ok::<_, String>((String::new(), read_port(client)?)),
        });
        let (host, client) = (host.to_owned(), client.transpose()?);
        Ok(Self { id, host, port, election_port, is_observer, client })
    }
}

/// The form that ZooKeeper servers exchange, with all defaults filled in.
impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_observer { "observer" } else { "participant" };
        let host = bracketed(&self.host);
        write!(f, "server.{}={host}:{}:{}:{role}", self.id.0, self.port, self.election_port)?;
        if let Some((host, port)) = &self.client {
            let host = if host.is_empty() { "0.0.0.0".to_owned() } else { bracketed(host) };
            write!(f, ";{host}:{port}")?;
        }
        Ok(())
    }
}

/// Splits `HOST:REST` or `[HOST]:REST`.
fn split_host(text: &str) -> Option<(&str, &str)> {
    match text.strip_prefix('[') {
        Some(rest) => rest.split_once("]:"),
        None => text.split_once(':').filter(|(host, _)| !host.is_empty()),
    }
}

fn read_port(text: &str) -> Result<u16, String> {
    let port = text.trim().parse().ok().filter(|port| *port > 0);
    port.ok_or_else(|| format!("the port {text:?}"))
}

/// Formats a host for use before a port, with brackets around an IPv6 address.
pub(crate) fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        Member::parse(ServerId(3), text).map(|member| member.to_string())
    }

    #[test]
    fn a_line_is_reported_with_all_that_it_leaves_out() {
        for (text, reported) in [
            ("a:2888:3888", "server.3=a:2888:3888:participant"),
            ("a:2888:3888:Observer", "server.3=a:2888:3888:observer"),
            ("a:2888:3888;2181", "server.3=a:2888:3888:participant;0.0.0.0:2181"),
            ("a:2888:3888:participant;b:2181", "server.3=a:2888:3888:participant;b:2181"),
            ("[::1]:2888:3888;[::2]:2181", "server.3=[::1]:2888:3888:participant;[::2]:2181"),
        ] {
            assert_eq!(read(text), Ok(reported.to_owned()), "{text}");
        }
    }

    #[test]
    fn what_is_wrong_with_a_line_is_said() {
        for (text, said) in [
            ("a", "no ports"),
            ("a:2888", "no election port"),
            ("a:2888:x", "\"x\""),
            ("a:2888:2888", "2888 as both"),
            ("a:2888:0", "\"0\""),
            ("a:2888:3888:boss", "\"boss\""),
            ("a:2888:3888:observer:4", "\"4\""),
            ("a:2888:3888|b:2888:3888", "several"),
            ("a:2888:3888;x", "\"x\""),
            ("[::1:2888:3888", "no ports"),
        ] {
            let found = read(text).unwrap_err();
            assert!(found.contains(said), "{text}: {found}");
        }
    }
}
