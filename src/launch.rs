//! `highwater launch`: runs the cluster of a launch file, driven through standard input.
//!
//! No signal handler is needed, because the supervisor's guards kill the nodes however this process exits.

use std::io::{self, BufRead, Read};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use highwater_conformance_servers::{Launch, Running, RunningNode};
use highwater_conformance_suite::targets::Fault;
use serde_json::json;

use crate::arguments::LaunchArguments;
use crate::output::{self, Exit, Failure};

/// The maximum length of a command.
const LINE_BYTES_MAX: u64 = 1024;

/// The interval for polling whether a node has exited by itself.
const LOOK: Duration = Duration::from_millis(200);

pub(crate) fn run(arguments: &LaunchArguments) -> Result<Exit, Failure> {
    let launch = Launch::read(&arguments.file).map_err(Failure::usage)?;
    let open = if arguments.down { Running::down } else { Running::start };
    let cluster = open(launch, arguments.nodes, arguments.overrides.iter().cloned().collect());
    let mut cluster = cluster.map_err(|fault| Failure::usage(format_fault(fault)))?;
    answer(&cluster, None)?;
    let commands = commands();
    loop {
        let command = commands.recv_timeout(LOOK);
        cluster.check().map_err(|fault| Failure { message: format_fault(fault), exit: Exit::Violated })?;
        match command {
            Ok(Ok(line)) if line.trim().is_empty() => {}
            Ok(Ok(line)) => {
                let error = cluster.run_command(line.trim_start_matches('\u{feff}')).err().map(format_fault);
                answer(&cluster, error)?;
            }
            Ok(Err(error)) => return Err(Failure::usage(format!("standard input: {error}"))),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(Exit::Holds),
        }
    }
}

/// The lines of standard input.
fn commands() -> Receiver<io::Result<String>> {
    let (sender, receiver) = mpsc::sync_channel(0);
    std::thread::spawn(move || {
        loop {
            let mut line = String::new();
            let read = match io::stdin().lock().take(LINE_BYTES_MAX + 1).read_line(&mut line) {
                Ok(0) => return,
                Ok(length) if length as u64 > LINE_BYTES_MAX => Err(io::Error::other(format!(
                    "found a line of more than {LINE_BYTES_MAX} bytes, expected a command"
                ))),
                read => read.map(|_| line),
            };
            if sender.send(read).is_err() {
                return;
            }
        }
    });
    receiver
}

fn answer(cluster: &Running, error: Option<String>) -> Result<(), Failure> {
    let node = |RunningNode { id, address, pid, directory, .. }| json!({"id": id, "address": address, "pid": pid, "directory": directory.to_string_lossy()});
    let nodes: Vec<_> = cluster.nodes().into_iter().map(node).collect();
    output::print(&format!("{}\n", json!({"nodes": nodes, "error": error})))
}

fn format_fault(fault: Fault) -> String {
    match fault {
        Fault::Broken(why) => why,
        other => other.to_string(),
    }
}
