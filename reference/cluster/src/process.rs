//! Runs a node's process under a task that reports its state changes.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use highwater_supervisor::Signal;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::ChildStdout;
use tokio::sync::mpsc;

/// How often to check for exit once a process has closed its output.
const LOOK: Duration = Duration::from_millis(2);

/// An event from a process.
#[derive(Debug)]
pub(crate) struct ProcessEvent {
    /// The node's id.
    pub(crate) node: i32,
    /// Which of the node's successive processes this is.
    pub(crate) generation: u64,
    pub(crate) what: ProcessEventKind,
}

#[derive(Debug)]
pub(crate) enum ProcessEventKind {
    /// It reported that it is serving.
    Serves,
    /// It exited.
    Ended(io::Result<ExitStatus>),
    /// It was told to stop, and is taking too long.
    Overdue,
}

/// A process that is running or has just exited.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) pid: u32,
    signals: mpsc::UnboundedSender<Signal>,
}

impl Process {
    /// Starts `program COMMAND FILE`, with standard error appended to `log`.
    pub(crate) fn start(
        (program, command): (&Path, &str),
        file: &Path,
        log: &Path,
        (node, generation): (i32, u64),
        news: mpsc::UnboundedSender<ProcessEvent>,
    ) -> io::Result<Self> {
        let log = OpenOptions::new().create(true).append(true).open(log)?;
        let mut child = highwater_supervisor::Process::start(
            Command::new(program).arg(command).arg(file).stdout(Stdio::piped()).stderr(log),
        )?;
        let output = child.take_output().map(ChildStdout::from_std).transpose()?;
        let pid = child.id();
        let (signals, signalled) = mpsc::unbounded_channel();
        tokio::spawn(attend(child, output, signalled, (node, generation), news));
        Ok(Self { pid, signals })
    }

    /// Sends it a signal, unless it has exited.
    pub(crate) fn signal(&self, signal: Signal) {
        // This fails only if the process has exited.
        let _ = self.signals.send(signal);
    }
}

/// Forwards signals to a process and reports its events, until it exits or its [`Process`] is dropped.
async fn attend(
    child: highwater_supervisor::Process,
    output: Option<ChildStdout>,
    mut signals: mpsc::UnboundedReceiver<Signal>,
    (node, generation): (i32, u64),
    news: mpsc::UnboundedSender<ProcessEvent>,
) {
    let mut lines = output.map(|output| BufReader::new(output).lines());
    // The receiver is gone once the cluster has stopped.
    let tell = |what| drop(news.send(ProcessEvent { node, generation, what }));
    let ended = loop {
        tokio::select! {
            biased;
            signal = signals.recv() => match signal.map(|signal| child.signal(signal)) {
                Some(Ok(())) => {}
                Some(Err(error)) => break Err(error),
                None => return,
            },
            line = next(&mut lines), if lines.is_some() => match line {
                Some(line) if line.contains(" serves ") => tell(ProcessEventKind::Serves),
                Some(_) => {}
                None => lines = None,
            },
            () = tokio::time::sleep(LOOK), if lines.is_none() => {
                if let Some(ended) = child.exited().transpose() {
                    break ended;
                }
            }
        }
    };
    drop(child);
    tell(ProcessEventKind::Ended(ended));
}

async fn next(lines: &mut Option<Lines<BufReader<ChildStdout>>>) -> Option<String> {
    lines.as_mut()?.next_line().await.ok().flatten()
}
