//! `highwater zk`: a shell for any ZooKeeper. Its commands, flags and output follow `zkCli.sh`.

use std::io::{self, BufRead, IsTerminal};
use std::time::{Duration, UNIX_EPOCH};

use clap::{Args, Parser};
use tokio::runtime::Builder;
use zookeeper_client::{Acls, Client, CreateMode, Error, Stat};

use crate::input;
use crate::output::{self, Exit, Failure};

/// How long the service may take to close the session.
const CLOSING_MAX: Duration = Duration::from_secs(1);

/// The arguments of `zk`.
#[derive(Debug, Args)]
pub(crate) struct ZkArguments {
    /// The servers to connect to
    #[arg(long, value_name = "HOST:PORT,…", default_value = "127.0.0.1:2181")]
    server: String,
    /// The connection and session timeout
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// The command to run; without one, commands are read from standard input
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

/// A line of the shell.
#[derive(Debug, Parser)]
#[command(name = "", multicall = true, disable_help_flag = true, max_term_width = 110)]
enum Line {
    /// List a node's children
    Ls {
        /// Also print the node's stat
        #[arg(short)]
        stat: bool,
        /// List the whole subtree, as paths
        #[arg(short = 'R')]
        recursive: bool,
        path: String,
    },
    /// Print a node's data
    Get {
        /// Also print the node's stat
        #[arg(short)]
        stat: bool,
        path: String,
    },
    /// Create a node
    Create {
        /// Sequential: append an increasing number to the name
        #[arg(short)]
        sequential: bool,
        /// Ephemeral: delete the node when this session ends
        #[arg(short)]
        ephemeral: bool,
        path: String,
        #[arg(default_value = "")]
        data: String,
    },
    /// Set a node's data
    Set {
        /// Print the node's new stat
        #[arg(short)]
        stat: bool,
        /// Only if the node has this version
        #[arg(short)]
        version: Option<i32>,
        path: String,
        data: String,
    },
    /// Delete a node that has no children
    Delete {
        /// Only if the node has this version
        #[arg(short)]
        version: Option<i32>,
        path: String,
    },
    /// Delete a node and its subtree
    Deleteall { path: String },
    /// Print a node's stat
    Stat { path: String },
    /// Make the connected server catch up with its leader
    Sync { path: String },
    /// Leave the shell
    #[command(alias = "exit")]
    Quit,
}

pub(crate) fn run(arguments: &ZkArguments) -> Result<Exit, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::usage(format!("cannot start the shell: {error}")))?;
    runtime.block_on(async {
        let connecting = Client::connector()
            .with_session_timeout(arguments.timeout)
            .with_fail_eagerly()
            .connect(&arguments.server);
        let connected = tokio::time::timeout(arguments.timeout, connecting).await;
        let failed = |why: &str| {
            Failure::failed(format!("{}: {why}. Is it running and serving clients?", arguments.server))
        };
        let client =
            connected.map_err(|_| failed("no response"))?.map_err(|error| failed(&error.to_string()))?;
        let done = if !arguments.command.is_empty() {
            execute(&client, &arguments.command).await.map(|_| Exit::Holds)
        } else if io::stdin().is_terminal() {
            talk(&client, edited()?).await
        } else {
            talk(&client, Box::new(std::iter::from_fn(|| piped().transpose()))).await
        };
        close(client).await;
        done
    })
}

/// Closes the session, which deletes its ephemeral nodes. If the service does not respond, the session
/// expires later.
async fn close(client: Client) {
    let mut states = client.state_watcher();
    drop(client);
    let closed = async { while !states.changed().await.is_terminated() {} };
    // There is nothing to do about a timeout.
    let _ = tokio::time::timeout(CLOSING_MAX, closed).await;
}

type Lines = Box<dyn Iterator<Item = io::Result<String>>>;

/// The next line of a script on standard input.
fn piped() -> io::Result<Option<String>> {
    let mut line = Vec::new();
    if io::Read::take(io::stdin().lock(), input::LARGE + 1).read_until(b'\n', &mut line)? == 0 {
        return Ok(None);
    }
    highwater_text::read_from(&line[..], input::LARGE).map(Some)
}

/// Reads interactive input with a line editor.
fn edited() -> Result<Lines, Failure> {
    let mut editor = rustyline::DefaultEditor::new()
        .map_err(|error| Failure::usage(format!("cannot use the terminal: {error}")))?;
    Ok(Box::new(std::iter::from_fn(move || {
        let line = editor.readline("zk> ").ok()?;
        // A failure only affects the history.
        let _ = editor.add_history_entry(&line);
        Some(Ok(line))
    })))
}

/// Runs all lines, reporting failures and continuing. The exit code says whether all succeeded.
async fn talk(client: &Client, lines: Lines) -> Result<Exit, Failure> {
    let mut exit = Exit::Holds;
    for line in lines {
        let line = line.map_err(|error| Failure::usage(format!("standard input: {error}")))?;
        let Some(words) = shlex::split(&line) else {
            output::complain("unclosed quote");
            exit = Exit::Violated;
            continue;
        };
        if words.is_empty() {
            continue;
        }
        match execute(client, &words).await {
            Ok(true) => {}
            Ok(false) => break,
            Err(failure) => {
                output::complain(&failure.message);
                exit = Exit::Violated;
            }
        }
    }
    Ok(exit)
}

/// Runs a command. Returns whether the shell should continue.
async fn execute(client: &Client, words: &[String]) -> Result<bool, Failure> {
    let line = match Line::try_parse_from(words) {
        Ok(line) => line,
        Err(refusal) if refusal.use_stderr() => {
            return Err(Failure::usage(refusal.to_string().trim_start_matches("error: ").trim_end()));
        }
        Err(help) => {
            output::print(&help.to_string())?;
            return Ok(true);
        }
    };
    if let Line::Quit = line {
        return Ok(false);
    }
    let path = line.path().to_owned();
    let text =
        answer(client, line).await.map_err(|error| Failure::failed(format!("{path}: {}", told(&error))))?;
    output::print(&text)?;
    Ok(true)
}

impl Line {
    fn path(&self) -> &str {
        match self {
            Self::Ls { path, .. }
            | Self::Get { path, .. }
            | Self::Create { path, .. }
            | Self::Set { path, .. }
            | Self::Delete { path, .. }
            | Self::Deleteall { path }
            | Self::Stat { path }
            | Self::Sync { path } => path,
            Self::Quit => "",
        }
    }
}

/// Executes a command, and returns its output.
async fn answer(client: &Client, line: Line) -> Result<String, Error> {
    let mut text = String::new();
    match line {
        Line::Ls { recursive: true, path, .. } => text = below(client, path).await?.join("\n") + "\n",
        Line::Ls { stat, path, .. } => {
            let (mut children, numbers) = client.get_children(&path).await?;
            children.sort();
            text = format!("[{}]\n", children.join(", "));
            if stat {
                text.push_str(&described(&numbers));
            }
        }
        Line::Get { stat, path } => {
            let (data, numbers) = client.get_data(&path).await?;
            text = format!("{}\n", String::from_utf8_lossy(&data));
            if stat {
                text.push_str(&described(&numbers));
            }
        }
        Line::Create { sequential, ephemeral, path, data } => {
            let mode = match (ephemeral, sequential) {
                (false, false) => CreateMode::Persistent,
                (false, true) => CreateMode::PersistentSequential,
                (true, false) => CreateMode::Ephemeral,
                (true, true) => CreateMode::EphemeralSequential,
            };
            let options = mode.with_acls(Acls::anyone_all());
            let (_, sequence) = client.create(&path, data.as_bytes(), &options).await?;
            let number = if sequential { sequence.to_string() } else { String::new() };
            text = format!("Created {path}{number}\n");
        }
        Line::Set { stat, version, path, data } => {
            let numbers = client.set_data(&path, data.as_bytes(), version).await?;
            if stat {
                text = described(&numbers);
            }
        }
        Line::Delete { version, path } => client.delete(&path, version).await?,
        Line::Deleteall { path } => {
            // Children come after their parents, so delete in reverse.
            for path in below(client, path).await?.iter().rev() {
                match client.delete(path, None).await {
                    Err(Error::NoNode) => {}
                    deleted => deleted?,
                }
            }
        }
        Line::Stat { path } => text = described(&client.check_stat(&path).await?.ok_or(Error::NoNode)?),
        Line::Sync { path } => client.sync(&path).await?,
        Line::Quit => {}
    }
    Ok(text)
}

/// A node and all its descendants, parents first.
async fn below(client: &Client, path: String) -> Result<Vec<String>, Error> {
    let mut paths = vec![path];
    let mut next = 0;
    while let Some(path) = paths.get(next).cloned() {
        match client.list_children(&path).await {
            Ok(mut children) => {
                children.sort();
                paths.extend(children.iter().map(|child| format!("{}/{child}", path.trim_end_matches('/'))));
            }
            // The node was deleted in the meantime.
            Err(Error::NoNode) if next > 0 => {}
            Err(error) => return Err(error),
        }
        next += 1;
    }
    Ok(paths)
}

/// Formats a node's stat, with the order and names of `zkCli.sh`.
fn described(stat: &Stat) -> String {
    let time = |milliseconds: i64| {
        let since = Duration::from_millis(u64::try_from(milliseconds).unwrap_or_default());
        humantime::format_rfc3339_millis(UNIX_EPOCH + since)
    };
    let fields = [
        format!("cZxid = {:#x}", stat.czxid),
        format!("ctime = {}", time(stat.ctime)),
        format!("mZxid = {:#x}", stat.mzxid),
        format!("mtime = {}", time(stat.mtime)),
        format!("pZxid = {:#x}", stat.pzxid),
        format!("cversion = {}", stat.cversion),
        format!("dataVersion = {}", stat.version),
        format!("aclVersion = {}", stat.aversion),
        format!("ephemeralOwner = {:#x}", stat.ephemeral_owner),
        format!("dataLength = {}", stat.data_length),
        format!("numChildren = {}", stat.num_children),
    ];
    fields.join("\n") + "\n"
}

/// Describes an error and what to do about it.
fn told(error: &Error) -> String {
    match error {
        Error::NoNode => "the node or its parent does not exist".to_owned(),
        Error::NodeExists => "the node already exists".to_owned(),
        Error::NotEmpty => "the node has children; use deleteall to remove them too".to_owned(),
        Error::BadVersion => "the version does not match; use stat to see the current one".to_owned(),
        Error::BadArguments(why) => format!("{why}, expected a path such as /a/b"),
        other => other.to_string(),
    }
}
