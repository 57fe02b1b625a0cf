//! The processes of a distributed `check`, and how they are started on one machine.
//!
//! Across machines, the user starts each process. On one machine, the first process starts the others with
//! its own arguments and gives each a socket that is already listening, so no port is guessed or lost to
//! another program. They need no supervision, because a process exits when it loses a peer.

use std::cell::RefCell;
use std::io;
use std::net::TcpListener;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use highwater_dataflow::{ConnectOptions, Flow, connect_processes};
use highwater_model::check::SearchParameters;

use crate::arguments::Sharing;
use crate::output::{self, Failure};
use crate::{input, searching};

/// A hosts file with more entries than this must be a mistake.
const HOSTS_MAX: usize = 1024;

/// How long child processes get to exit after this one has finished.
const ENDING_MAX: Duration = Duration::from_secs(15);

/// The processes of a distributed search, before they connect.
pub(crate) struct ProcessGroup {
    index: usize,
    addresses: Vec<String>,
    listener: Option<TcpListener>,
    /// The other processes' listeners, if this process starts them.
    others: Vec<TcpListener>,
}

impl ProcessGroup {
    /// The processes named by the arguments, or `None` if the search is not distributed.
    pub(crate) fn of(sharing: &Sharing) -> Result<Option<Self>, Failure> {
        let listening =
            |error: io::Error| Failure::usage(format!("cannot listen on the loopback interface: {error}"));
        if let Some(member) = &sharing.member {
            return Self::member(member).map(Some);
        }
        if let Some(count) = sharing.processes {
            let listen = |_| TcpListener::bind("127.0.0.1:0");
            let mut listeners = (0..count).map(listen).collect::<io::Result<Vec<_>>>().map_err(listening)?;
            let address = |listener: &TcpListener| listener.local_addr().map(|address| address.to_string());
            let addresses = listeners.iter().map(address).collect::<io::Result<_>>().map_err(listening)?;
            let own = listeners.remove(0);
            return Ok(Some(Self { index: 0, addresses, listener: Some(own), others: listeners }));
        }
        let (Some(file), Some(index)) = (&sharing.hosts, sharing.process) else { return Ok(None) };
        let addresses = hosts(file)?;
        if index >= addresses.len() {
            return Err(Failure::usage(format!(
                "--process {index}: {} has {} processes, from 0 to {}",
                file.display(),
                addresses.len(),
                addresses.len() - 1
            )));
        }
        Ok(Some(Self { index, addresses, listener: None, others: Vec::new() }))
    }

    /// Parses the argument that [`ProcessGroup::start_others`] passes to a child process.
    fn member(text: &str) -> Result<Self, Failure> {
        let wrong =
            || Failure::usage(format!("--member {text}: is only for processes started by `--processes`"));
        let (index, addresses) = text.split_once('@').ok_or_else(wrong)?;
        let index = index.parse().map_err(|_| wrong())?;
        let listener = io::stdin().as_fd().try_clone_to_owned().map_err(|_| wrong())?;
        let addresses = addresses.split(',').map(str::to_owned).collect();
        Ok(Self { index, addresses, listener: Some(TcpListener::from(listener)), others: Vec::new() })
    }

    pub(crate) fn count(&self) -> usize {
        self.addresses.len()
    }

    /// How many of the processes are known to share this machine's cores and memory.
    pub(crate) fn on_this_machine(&self, sharing: &Sharing) -> usize {
        if sharing.hosts.is_some() { 1 } else { self.count() }
    }

    /// Starts any child processes, and connects to all peers.
    pub(crate) fn connect_processes(
        mut self,
        sharing: &Sharing,
        parameters: &SearchParameters,
    ) -> Result<(Started, Flow), Failure> {
        let started = self.start_others()?;
        let given_up = || {
            if searching::interrupted() { Some("interrupted".to_owned()) } else { started.first_ended() }
        };
        let flow = connect_processes(ConnectOptions {
            index: self.index,
            addresses: &self.addresses,
            listener: self.listener,
            charter: parameters,
            patience: sharing.wait,
            tell: &output::say,
            given_up: &given_up,
        });
        Ok((started, flow.map_err(Failure::usage)?))
    }

    fn start_others(&mut self) -> Result<Started, Failure> {
        let failed = |error: io::Error| Failure::usage(format!("cannot start another process: {error}"));
        let mut started = Started(RefCell::default());
        // Only the child keeps its socket open, so that no peer waits on the socket of a dead process.
        for (position, listener) in self.others.drain(..).enumerate() {
            let child = Command::new(std::env::current_exe().map_err(failed)?)
                .args(std::env::args_os().skip(1))
                .arg("--member")
                .arg(format!("{}@{}", position + 1, self.addresses.join(",")))
                .stdin(Stdio::from(OwnedFd::from(listener)))
                .stdout(Stdio::null())
                .spawn();
            started.0.get_mut().push(child.map_err(failed)?);
        }
        Ok(started)
    }
}

/// Child processes. They exit when this process does.
pub(crate) struct Started(RefCell<Vec<Child>>);

impl Started {
    /// Describes the first child that has exited, if any.
    fn first_ended(&self) -> Option<String> {
        let mut children = self.0.borrow_mut();
        let mut ended = children.iter_mut().enumerate().filter_map(|(position, child)| {
            let status = child.try_wait().ok()??;
            Some(format!("child process {} exited ({status})", position + 1))
        });
        ended.next()
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let began = Instant::now();
        for child in self.0.get_mut() {
            while matches!(child.try_wait(), Ok(None)) {
                if began.elapsed() > ENDING_MAX {
                    let _ = child.kill();
                }
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    }
}

/// Reads one address per line, skipping empty lines and comments.
fn hosts(file: &Path) -> Result<Vec<String>, Failure> {
    let refuse = |problem: String| Failure::usage(format!("--hosts {}: {problem}", file.display()));
    let text = input::read(file, input::SMALL).map_err(|error| refuse(format!("cannot be read: {error}")))?;
    let mut addresses: Vec<String> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let address = line.split('#').next().unwrap_or_default().trim();
        if address.is_empty() {
            continue;
        }
        let port = address
            .rsplit_once(':')
            .filter(|(host, _)| !host.is_empty())
            .map(|(_, port)| port.parse::<u16>());
        if !matches!(port, Some(Ok(1..))) {
            return Err(refuse(format!(
                "line {}: {address} is not HOST:PORT, such as 10.0.0.1:7000",
                number + 1
            )));
        }
        if addresses.iter().any(|known| known == address) {
            return Err(refuse(format!(
                "line {}: {address} is listed twice; each process needs its own address",
                number + 1
            )));
        }
        addresses.push(address.to_owned());
    }
    match addresses.len() {
        0 => Err(refuse("lists no hosts; write one HOST:PORT per line, one for each process".to_owned())),
        1..=HOSTS_MAX => Ok(addresses),
        many => Err(refuse(format!("lists {many} processes; the limit is {HOSTS_MAX}"))),
    }
}
