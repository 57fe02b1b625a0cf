//! `server.N=HOST:PORT:ELECTION[:ROLE][;[CLIENT-HOST:]CLIENT-PORT]`: a server of the ensemble, as every server has it in its file.

use std::fmt;

use highwater_core::ServerId;

/// What a line says.
pub(super) const FORM: &str =
    "HOST:PORT:ELECTION-PORT with ports from 1 to 65535, optionally followed by :participant or :observer";

/// A server of the ensemble.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its number: that in its `myid`.
    pub id: ServerId,
    /// Name or address, without brackets.
    pub host: String,
    /// Where it takes learners when it leads.
    pub port: u16,
    /// Where it takes notifications of elections.
    pub election_port: u16,
    /// Whether it follows without a vote.
    pub is_observer: bool,
    /// Where it serves clients, if the line says so: the host is empty if only a port stands there.
    pub client: Option<(String, u16)>,
}

impl Member {
    /// Reads what stands behind `server.N=`.
    ///
    /// # Errors
    /// What was found that is wrong. `server.N=HOST:PORT:PORT` was expected.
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

/// As servers of ZooKeeper tell each other: all that is left out in the file is there.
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

/// `HOST:REST` or `[HOST]:REST`.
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

/// A host as it stands before a port.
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
    fn a_line_is_told_with_all_that_it_leaves_out() {
        for (text, told) in [
            ("a:2888:3888", "server.3=a:2888:3888:participant"),
            ("a:2888:3888:Observer", "server.3=a:2888:3888:observer"),
            ("a:2888:3888;2181", "server.3=a:2888:3888:participant;0.0.0.0:2181"),
            ("a:2888:3888:participant;b:2181", "server.3=a:2888:3888:participant;b:2181"),
            ("[::1]:2888:3888;[::2]:2181", "server.3=[::1]:2888:3888:participant;[::2]:2181"),
        ] {
            assert_eq!(read(text), Ok(told.to_owned()), "{text}");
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
