//! Queries a single server for its state and its tree.

use std::io;
use std::time::Duration;

use highwater_conformance_suite::scenario::Role;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::ensemble::{ServerView, Znode};
use highwater_election::zookeeper_client::{Client as Session, Error as Cause};
use highwater_net::TcpStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::line::Line;

/// The timeout for a server's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of the session used for reads.
const SESSION: Duration = Duration::from_secs(10);

/// The most that is read of a response that ends with its connection.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

/// A server, as the suite sees it.
pub(crate) struct Server {
    /// `HOST:PORT`.
    pub(crate) address: String,
    /// For the suite's own sessions.
    line: Option<Line>,
    reader: Option<Session>,
}

impl Server {
    pub(crate) fn new(address: String) -> Self {
        Self { address, line: None, reader: None }
    }

    /// The `HOST:PORT` of a proxy that checks its responses.
    pub(crate) async fn proxy(&mut self) -> Result<String, Fault> {
        let line = match &mut self.line {
            Some(line) => line,
            none => none.insert(Line::open(std::slice::from_ref(&self.address)).await?.detached()),
        };
        Ok(line.connect_string())
    }

    /// # Errors
    /// If it has sent an invalid frame to that proxy.
    pub(crate) fn check(&self) -> Result<(), Fault> {
        self.line.iter().try_for_each(Line::check)
    }

    /// Drops the read session after the server has stopped, so that the next read opens a new one.
    pub(crate) fn forget(&mut self) {
        self.reader = None;
    }

    /// Returns the state that it reports, or `None` if it does not respond.
    pub(crate) async fn view(&self) -> Result<Option<ServerView>, Fault> {
        match tokio::time::timeout(RESPONSE_TIMEOUT, four_letter_word(&self.address, "srvr")).await {
            Ok(Ok(text)) => view(&self.address, &text),
            Ok(Err(_)) | Err(_) => Ok(None),
        }
    }

    /// Whether it serves clients, whatever it says to `srvr`.
    pub(crate) async fn opens_sessions(&self) -> bool {
        let connector = Session::connector().with_session_timeout(SESSION).with_fail_eagerly();
        matches!(tokio::time::timeout(RESPONSE_TIMEOUT, connector.connect(&self.address)).await, Ok(Ok(_)))
    }

    /// Returns its copy of a znode under `root`.
    pub(crate) async fn znode(&mut self, root: &str, path: &str) -> Result<Option<Znode>, Fault> {
        let place = self.proxy().await? + root;
        let read = tokio::time::timeout(RESPONSE_TIMEOUT, self.read(&place, path)).await;
        self.check()?;
        let cause = match read {
            Ok(Ok(znode)) => return Ok(Some(znode)),
            Ok(Err(Cause::NoNode)) => return Ok(None),
            Ok(Err(cause)) => cause.to_string(),
            Err(_) => format!("no response within {} s", RESPONSE_TIMEOUT.as_secs()),
        };
        self.reader = None;
        Err(Fault::InDoubt(format!("{}: {cause}", self.address)))
    }

    async fn read(&mut self, place: &str, path: &str) -> Result<Znode, Cause> {
        let reader = match &self.reader {
            Some(reader) => reader.clone(),
            None => {
                let reader = Session::connector().with_session_timeout(SESSION).with_fail_eagerly();
                self.reader.insert(reader.connect(place).await?).clone()
            }
        };
        let (data, stat) = reader.get_data(path).await?;
        let mut children = reader.list_children(path).await?;
        children.sort_unstable();
        Ok(Znode {
            value: String::from_utf8_lossy(&data).into_owned(),
            created: stat.czxid.cast_unsigned(),
            modified: stat.mzxid.cast_unsigned(),
            ephemeral: stat.ephemeral_owner != 0,
            children,
        })
    }
}

/// Sends a four-letter word, and returns the answer. Every server since 3.3 supports `srvr`, and allows it by default.
pub(crate) async fn four_letter_word(address: &str, word: &str) -> io::Result<String> {
    let (mut stream, mut answer) = (TcpStream::connect(address).await?, Vec::new());
    stream.write_all(word.as_bytes()).await?;
    match stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut answer).await {
        // Some releases reset the connection after their answer.
        Err(error) if answer.is_empty() => Err(error),
        _ => Ok(String::from_utf8_lossy(&answer).into_owned()),
    }
}

fn view(address: &str, text: &str) -> Result<Option<ServerView>, Fault> {
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
    if text.contains("not in the whitelist") {
        let advice = "set 4lw.commands.whitelist=srvr in its zoo.cfg";
        return Err(Fault::Broken(format!("{address}: found no response to srvr, expected one; {advice}")));
    }
    let role = match value("Mode:") {
        Some("leader" | "standalone") => Role::Leader,
        Some("follower") => Role::Follower,
        Some("observer") => Role::Observer,
        _ => return Ok(Some(ServerView { role: Role::Unattached, zxid: 0 })),
    };
    let zxid = value("Zxid:").and_then(|zxid| u64::from_str_radix(zxid.trim_start_matches("0x"), 16).ok());
    let zxid = zxid.ok_or_else(|| Fault::Broken(format!("{address}: found no Zxid in {text:?}")))?;
    Ok(Some(ServerView { role, zxid }))
}

/// Ends a client's session by taking it over with its password and closing it. Returns once the service no
/// longer knows the session.
pub(crate) async fn expire(address: &str, id: i64, password: &[u8]) -> io::Result<()> {
    loop {
        let mut stream = TcpStream::connect(address).await?;
        // Send the connect and the close together, because the client takes the session back as soon as it
        // can.
        let connect = [
            &0_i32.to_be_bytes()[..],
            &0_i64.to_be_bytes(),
            &4_000_i32.to_be_bytes(),
            &id.to_be_bytes(),
            &16_i32.to_be_bytes(),
            password,
            &[0],
        ]
        .concat();
        let close = [1_i32.to_be_bytes(), (-11_i32).to_be_bytes()].concat();
        let mut request = Vec::new();
        for frame in [connect, close] {
            request.extend_from_slice(&u32::try_from(frame.len()).map_err(io::Error::other)?.to_be_bytes());
            request.extend_from_slice(&frame);
        }
        stream.write_all(&request).await?;
        let mut answer = Vec::new();
        stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut answer).await?;
        // Length, version, timeout, and the session id, which is 0 if the session does not exist.
        if answer.get(12..20).is_some_and(|session| session == [0; 8]) {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_to_srvr_tells_role_and_zxid() {
        let text = "Zookeeper version: 3.9.5\nZxid: 0x200000003\nMode: leader\nNode count: 5\n";
        assert_eq!(view("h:1", text), Ok(Some(ServerView { role: Role::Leader, zxid: 0x2_0000_0003 })));
        let looks = "This ZooKeeper instance is not currently serving requests\n";
        assert_eq!(view("h:1", looks), Ok(Some(ServerView { role: Role::Unattached, zxid: 0 })));
        let refusal = view("h:1", "srvr is not executed because it is not in the whitelist.\n");
        assert!(matches!(refusal, Err(Fault::Broken(why)) if why.contains("4lw.commands.whitelist=srvr")));
    }
}
