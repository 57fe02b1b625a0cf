//! `highwater zk`: a shell for any ZooKeeper. Its commands, flags and output follow `zkCli.sh`.
//!
//! A line is parsed before anything connects, so help and usage errors need no server.

mod commands;
mod connection;
mod line;
mod session;
mod shown;

use std::io::{self, BufRead, IsTerminal};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use clap::Args;
use highwater_text::{printable, printable_lines};

use self::line::{Line, Switch};
use self::session::{Options, Session};
use crate::input;
use crate::output::{self, Exit, Failure};

/// The arguments of `zk`.
#[derive(Debug, Args)]
pub(crate) struct ZkArguments {
    /// The servers to connect to, and a path that stands for / (zkCli.sh: -server)
    #[arg(long, value_name = "HOST:PORT,…", default_value = "127.0.0.1:2181")]
    server: String,
    /// The connection and session timeout (zkCli.sh: -timeout MILLISECONDS)
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// A file with the Java client's settings of TLS and SASL, which CLIENT_JVMFLAGS may have too
    #[arg(long, value_name = "FILE")]
    client_configuration: Option<PathBuf>,
    /// The command to run; without one, commands are read from standard input
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

struct Shell {
    options: Options,
    link: Link,
    /// The lines so far, including the current one.
    history: Vec<String>,
    prints_watches: Arc<AtomicBool>,
}

enum Link {
    /// No command has needed a server yet.
    Unused,
    Open(Session),
    /// After `close`, or a `connect` that failed.
    Closed,
    /// The first connection failed, which ends a script.
    Unreachable,
}

pub(crate) fn run(arguments: &ZkArguments) -> Result<Exit, Failure> {
    let mut options = Options {
        servers: arguments.server.clone(),
        timeout: arguments.timeout,
        read_only: false,
        configuration: arguments.client_configuration.clone(),
    };
    let command = line::take_options(&arguments.command, &mut options)?;
    let mut shell =
        Shell { options, link: Link::Unused, history: Vec::new(), prints_watches: Arc::new(true.into()) };
    if !command.is_empty() {
        shell.history.push(command.join(" "));
        return shell.execute(command).map(|_| Exit::Holds);
    }
    if io::stdin().is_terminal() {
        shell.session()?;
        return shell.talk(edited()?);
    }
    let exit = shell.talk(Box::new(std::iter::from_fn(|| piped().transpose())))?;
    // An empty script tests whether the service can be reached.
    if shell.history.is_empty() {
        shell.session()?;
    }
    Ok(exit)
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

impl Shell {
    /// Runs all lines, reporting failures and continuing. The exit code says whether all succeeded.
    fn talk(&mut self, lines: Lines) -> Result<Exit, Failure> {
        let mut exit = Exit::Holds;
        for text in lines {
            let text = text.map_err(|error| Failure::usage(format!("standard input: {error}")))?;
            let text = text.trim();
            if text.is_empty() || text.starts_with('#') {
                continue;
            }
            self.history.push(text.to_owned());
            match line::split(text).and_then(|words| self.execute(&words)) {
                Ok(true) => {}
                Ok(false) => break,
                Err(failure) if matches!(self.link, Link::Unreachable) => return Err(failure),
                Err(failure) => {
                    output::complain(&failure.message);
                    exit = Exit::Violated;
                }
            }
        }
        Ok(exit)
    }

    /// Runs a command. Returns whether the shell should continue.
    fn execute(&mut self, words: &[String]) -> Result<bool, Failure> {
        let done = self.run_line(words);
        done.map_err(|failure| Failure { message: printable_lines(&failure.message).into_owned(), ..failure })
    }

    fn run_line(&mut self, words: &[String]) -> Result<bool, Failure> {
        let Some(line) = line::parse(words)? else { return Ok(true) };
        match line {
            Line::Quit => return Ok(false),
            Line::Close => self.link = Link::Closed,
            Line::Connect { servers } => {
                self.link = Link::Closed;
                self.options.servers = servers.unwrap_or_else(|| self.options.servers.clone());
                self.link = Link::Open(self.connect()?);
            }
            Line::History => {
                let lines = self.history.iter().enumerate().skip(self.history.len().saturating_sub(11));
                let lines: Vec<_> =
                    lines.map(|(number, line)| format!("{number} - {}\n", printable(line))).collect();
                output::print(&lines.concat())?;
            }
            Line::Redo { number } => {
                let current = self.history.len() - 1;
                let text = self.history[..current].get(number).cloned();
                let text = text.ok_or_else(|| Failure::usage("Command index out of range; see history"))?;
                let words = line::split(&text)?;
                if words.first().is_some_and(|word| word == "redo") {
                    return Err(Failure::usage("No redoing redos"));
                }
                self.history[current] = text;
                return self.run_line(&words);
            }
            Line::Printwatches { switch: Some(switch) } => {
                self.prints_watches.store(switch == Switch::On, Relaxed)
            }
            Line::Printwatches { switch: None } => {
                let switch = if self.prints_watches.load(Relaxed) { "on" } else { "off" };
                output::print(&format!("printwatches is {switch}\n"))?;
            }
            Line::Version => {
                output::print(concat!(
                    "ZooKeeper CLI version: 3.9.5-highwater-",
                    env!("CARGO_PKG_VERSION"),
                    "\n"
                ))?;
            }
            Line::Remote(command) => commands::run(self.session()?, command)?,
        }
        Ok(true)
    }

    /// The session, which is opened on first use.
    fn session(&mut self) -> Result<&Session, Failure> {
        if let Link::Unused = self.link {
            self.link = Link::Unreachable;
            self.link = Link::Open(self.connect()?);
        }
        match &self.link {
            Link::Open(session) => Ok(session),
            _ => Err(Failure::failed("Not connected; use connect".to_owned())),
        }
    }

    fn connect(&self) -> Result<Session, Failure> {
        let prints = self.prints_watches.clone();
        Session::open(&self.options, move |event, zxid| {
            // If the output is broken, the next command reports it.
            if prints.load(Relaxed) {
                let _ = output::print(&shown::event(event, zxid));
            }
        })
    }
}
