//! Commands to a running cluster. Each request and response is one line of JSON, over a Unix socket in the
//! cluster's directory.
//!
//! ```text
//! {"command":"kill","node":1}           → {"ok":true,"done":"node 1: killed"}
//! {"command":"heal","between":[1,2]}    → {"ok":true,"done":"link between 1 and 2: healed"}
//! {"command":"stop","node":9}           → {"ok":false,"error":"found node 9, expected one of [1,2,3]"}
//! ```

use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};

use crate::ClusterError;
use crate::faults::Faults;
use crate::state::ClusterState;

/// The maximum size of a command.
const ORDER_MAX: u64 = 64 << 10;

/// The response timeout. `stop` is the slowest command.
const ANSWER_MAX: Duration = Duration::from_secs(60);

/// A command to a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "snake_case")]
pub enum Command {
    /// Kill a node with SIGKILL.
    Kill {
        /// The node's id.
        node: i32,
    },
    /// Shut a node down cleanly.
    Stop {
        /// The node's id.
        node: i32,
    },
    /// Start a node that is not running.
    Start {
        /// The node's id.
        node: i32,
    },
    /// Pause a node with SIGSTOP.
    Pause {
        /// The node's id.
        node: i32,
    },
    /// Resume a paused node.
    Resume {
        /// The node's id.
        node: i32,
    },
    /// Cut the link between two nodes.
    Cut {
        /// One end.
        node: i32,
        /// The other end.
        other: i32,
    },
    /// Cut the traffic from one node to another.
    CutFrom {
        /// The receiver.
        node: i32,
        /// The sender.
        from: i32,
    },
    /// Cut all links of a node.
    Isolate {
        /// The node's id.
        node: i32,
    },
    /// Heal links.
    Heal {
        /// The two ends of the link to heal; `None` heals all links.
        between: Option<(i32, i32)>,
    },
    /// Report the cluster's state.
    Status,
}

/// The response to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// Whether the command succeeded.
    pub ok: bool,
    /// What was done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<String>,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The cluster's state, if requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ClusterState>,
}

impl Done {
    pub(crate) fn saying(what: String) -> Self {
        Self { ok: true, done: Some(what), error: None, status: None }
    }

    pub(crate) fn refused(why: String) -> Self {
        Self { ok: false, done: None, error: Some(why), status: None }
    }

    pub(crate) fn status(state: ClusterState) -> Self {
        Self { ok: true, done: None, error: None, status: Some(state) }
    }
}

/// A command and the channel for its response.
#[derive(Debug)]
pub(crate) struct Order {
    pub(crate) command: Command,
    pub(crate) reply: oneshot::Sender<Done>,
}

/// Hands a command to the supervisor and waits for the response. `None` if the cluster is stopping.
pub(crate) async fn submit(orders: &mpsc::Sender<Order>, command: Command) -> Option<Done> {
    let (reply, response) = oneshot::channel();
    orders.send(Order { command, reply }).await.ok()?;
    response.await.ok()
}

/// The socket of the cluster in a directory.
pub(crate) fn socket(directory: &Path) -> PathBuf {
    directory.join("control.sock")
}

/// Binds the control socket. The caller holds the directory's lock, so any existing socket is stale.
pub(crate) fn listen(directory: &Path) -> Result<UnixListener, ClusterError> {
    let path = socket(directory);
    let failed = |error: &io::Error| {
        ClusterError::Refused(format!(
            "{}: cannot listen for commands: {error}. Give --dir a writable directory with a short path.",
            path.display()
        ))
    };
    match fs::remove_file(&path) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(failed(&error)),
    }
    UnixListener::bind(&path).map_err(|error| failed(&error))
}

/// Accepts commands until its task ends.
pub(crate) async fn serve(listener: UnixListener, orders: mpsc::Sender<Order>, faults: Faults) {
    while let Ok((stream, _)) = listener.accept().await {
        let (orders, faults) = (orders.clone(), faults.clone());
        tokio::spawn(async move {
            // On an error, the client sees its connection close.
            let _ = converse(stream, orders, faults).await;
        });
    }
}

async fn converse(stream: UnixStream, orders: mpsc::Sender<Order>, faults: Faults) -> io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut reader = tokio::io::BufReader::new(reader);
    loop {
        let mut line = Vec::new();
        if (&mut reader).take(ORDER_MAX).read_until(b'\n', &mut line).await? == 0 {
            return Ok(());
        }
        let done = match (faults.serve(&line).await, serde_json::from_slice(&line)) {
            (Some(done), _) => done,
            (None, Ok(command)) => submit(&orders, command)
                .await
                .unwrap_or_else(|| Done::refused("the cluster is stopping".to_owned())),
            (None, Err(error)) => Done::refused(format!(
                "found {:?} ({error}), expected a command such as {{\"command\":\"kill\",\"node\":1}}",
                String::from_utf8_lossy(&line).trim_end()
            )),
        };
        let mut answer = serde_json::to_vec(&done)?;
        answer.push(b'\n');
        writer.write_all(&answer).await?;
        if !line.ends_with(b"\n") {
            // The line was truncated, so what follows is not a command.
            return Ok(());
        }
    }
}

/// Sends a command to the cluster that runs in a directory.
///
/// # Errors
/// If no cluster runs there, or it rejects the command.
pub fn order(directory: &Path, command: &Command) -> Result<Done, ClusterError> {
    exchange(directory, command, Duration::ZERO)
}

/// Sends any command, which may wait for this long on purpose.
pub(crate) fn exchange(
    directory: &Path,
    command: &impl Serialize,
    waits: Duration,
) -> Result<Done, ClusterError> {
    let place = directory.display();
    let path = socket(directory);
    let stream = StdUnixStream::connect(&path).map_err(|error| {
        ClusterError::Refused(format!(
            "{}: no cluster is running there ({error}). Start it with `highwater cluster --dir {place}`.",
            path.display()
        ))
    })?;
    let failed = |error: io::Error| ClusterError::Failed(format!("{}: no response: {error}", path.display()));
    stream.set_read_timeout(Some(ANSWER_MAX + waits)).map_err(failed)?;
    let mut line = serde_json::to_vec(command).map_err(|error| failed(error.into()))?;
    line.push(b'\n');
    (&stream).write_all(&line).map_err(failed)?;
    let mut answer = String::new();
    BufReader::new(&stream).read_line(&mut answer).map_err(failed)?;
    let done: Done = serde_json::from_str(&answer).map_err(|error| failed(error.into()))?;
    match &done.error {
        Some(why) => Err(ClusterError::Refused(why.clone())),
        None => Ok(done),
    }
}
