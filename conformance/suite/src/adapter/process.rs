//! Starts an adapter's process, sends it requests, monitors it and kills it.
//!
//! Whatever the adapter does, a request returns within its timeout and uses bounded resources. Dedicated
//! threads write and read the lines, line length is limited, the reader stops when nobody consumes its
//! output, and only the tail of standard error is kept.
//!
//! **Killing** sends SIGKILL to the whole process group before reaping the child, so it never uses a pid that
//! the kernel may have recycled. It happens when an adapter misbehaves, when its last handle is dropped (also
//! during a panic), and in [`end_all`].
//!
//! **Not here**: a descendant that moves to its own process group is out of reach.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, TryRecvError, channel, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use serde_json::Value as Json;

use super::protocol::{Act, Error, Request, read_answer};

/// Time and size limits for an adapter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The timeout for a response.
    pub answer: Duration,
    /// The timeout for acts that start or stop processes: `hello`, `build`, `kill`, `crash`, `start`, `stop`
    /// and `wipe`.
    pub hello: Duration,
    /// The timeout for exiting after `bye`.
    pub bye: Duration,
    /// The maximum line length, in bytes.
    pub line_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            answer: Duration::from_secs(10),
            hello: Duration::from_secs(30),
            bye: Duration::from_secs(10),
            line_bytes_max: 4 << 20,
        }
    }
}

/// A protocol violation by an adapter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Misbehaviour {
    /// The line that was sent, or empty if none was.
    pub sent: String,
    /// What came back.
    pub came: String,
    /// What was expected.
    pub expected: String,
    /// The last lines of its standard error.
    pub log: Vec<String>,
}

impl Misbehaviour {
    /// Describes for a report what was sent, what came back, and the end of standard error.
    pub fn found(&self) -> String {
        let mut found = self.came.clone();
        if !self.sent.is_empty() {
            found = format!("{found}, to {}", self.sent);
        }
        if !self.log.is_empty() {
            found = format!("{found}; its standard error ends in: {}", self.log.join(" | "));
        }
        found
    }
}

impl fmt::Display for Misbehaviour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "found {}, expected {}", self.found(), self.expected)
    }
}

impl std::error::Error for Misbehaviour {}

/// A request and its response.
#[derive(Debug, Clone)]
pub(super) struct Exchange {
    /// The line sent.
    pub(super) sent: String,
    /// The line received.
    line: String,
    /// The parsed response.
    pub(super) answer: Result<Json, Error>,
}

impl Exchange {
    /// The received line, shortened for display.
    pub(super) fn came(&self) -> String {
        shown(&self.line)
    }
}

/// The live process groups.
static GROUPS: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// Kills all of this process's adapters and their descendants. Call it when the program must exit without
/// unwinding.
pub fn end_all() {
    for group in lock(&GROUPS).iter() {
        kill_group(*group);
    }
}

fn kill_group(group: i32) {
    if let Some(pid) = Pid::from_raw(group) {
        // This fails if the group is already gone, which is fine.
        let _ = kill_process_group(pid, Signal::KILL);
    }
}

/// The kinds of misbehaviour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MisbehaviourKind {
    /// Output that is not a response.
    Noise,
    /// No response in time.
    Silence,
    /// It exited or closed its output.
    Exit,
    /// A malformed response.
    Form,
}

impl MisbehaviourKind {
    fn advice(self) -> &'static str {
        match self {
            Self::Noise => {
                "; write one response to each request on standard output, and all logs to standard error"
            }
            Self::Silence => "; flush standard output after each line, and do not block in the library",
            Self::Exit => {
                "; keep running until `bye`, and report a failure of the library with the error kind `broken`"
            }
            Self::Form => "",
        }
    }
}

/// An adapter process, running or exited.
pub(super) struct Process {
    child: Child,
    limits: Limits,
    requests: Option<Sender<Vec<u8>>>,
    heard: Receiver<ReadOutcome>,
    errors: Arc<Errors>,
    last: u64,
    /// Why it gets no more requests.
    ended: Option<Misbehaviour>,
    /// The name of the last act.
    act: &'static str,
    /// The kind of its misbehaviour.
    misbehaviour_kind: MisbehaviourKind,
}

impl Process {
    /// Starts `sh -c COMMAND`.
    pub(super) fn start(command: &str, limits: Limits) -> Result<Self, Misbehaviour> {
        let cannot = |error: &dyn fmt::Display| Misbehaviour {
            sent: String::new(),
            came: format!("that sh -c {command:?} cannot be started: {error}"),
            expected: "a program that can be".to_owned(),
            log: Vec::new(),
        };
        let mut child = Command::new("sh")
            .arg("-c")
            .arg(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .map_err(|error| cannot(&error))?;
        let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let (requests, to_write) = channel::<Vec<u8>>();
        // Keep the buffer small, so that an adapter that never stops writing blocks on its pipe.
        let (to_hear, heard) = sync_channel(4);
        let errors = Arc::new(Errors::default());
        let process = Self {
            child,
            limits,
            requests: Some(requests),
            heard,
            errors,
            last: 0,
            ended: None,
            act: "",
            misbehaviour_kind: MisbehaviourKind::Form,
        };
        lock(&GROUPS).insert(process.group());
        let (Some(mut stdin), Some(stdout), Some(stderr)) = (stdin, stdout, stderr) else {
            return Err(cannot(&"it has no pipes"));
        };
        thread::spawn(move || {
            // A closed pipe shows up on the reading side as a missing response.
            while let Ok(line) = to_write.recv() {
                if stdin.write_all(&line).and_then(|()| stdin.flush()).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || hear(stdout, limits.line_bytes_max, &to_hear));
        let errors = process.errors.clone();
        thread::spawn(move || errors.read(stderr));
        Ok(process)
    }

    pub(super) fn group(&self) -> i32 {
        self.child.id().cast_signed()
    }

    /// Whether it has misbehaved or exited, so that a new one must be started.
    pub(super) fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// How it misbehaved, and at which act.
    pub(super) fn misbehaviour_kind(&self) -> Option<(MisbehaviourKind, &'static str)> {
        self.ended.as_ref().map(|_| (self.misbehaviour_kind, self.act))
    }

    /// Sends a request and waits for the response.
    pub(super) fn ask(&mut self, call: impl Into<Act>) -> Result<Exchange, Misbehaviour> {
        let call = call.into();
        if let Some(ended) = &self.ended {
            return Err(ended.clone());
        }
        let within = match &call {
            Act::Bye => self.limits.bye,
            act if act.is_slow() => self.limits.hello,
            _ => self.limits.answer + call.takes(),
        };
        (self.last, self.act) = (self.last + 1, call.promise().0);
        let id = self.last;
        let sent = serde_json::to_string(&Request { id, act: call })
            .map_err(|error| self.misbehaves("", format!("{error}"), "a request that can be written"))?;
        match self.heard.try_recv() {
            Err(TryRecvError::Empty) => {}
            Ok(ReadOutcome::Closed(None)) | Err(TryRecvError::Disconnected) => return Err(self.closed(&sent)),
            Ok(heard) => {
                let came = format!("{} before anything was asked", self.describe(heard));
                let expected = "a response to each request, and nothing else";
                return Err(self.record_misbehaviour(MisbehaviourKind::Noise, &sent, came, expected));
            }
        }
        let request = format!("{sent}\n").into_bytes();
        // If the writer thread is gone, no response comes, and that gets reported.
        let _ = self.requests.as_ref().map(|requests| requests.send(request));
        match self.heard.recv_timeout(within) {
            Ok(ReadOutcome::Line(line)) => match read_answer(&line, id) {
                Ok(answer) => Ok(Exchange { sent, line, answer }),
                Err(expected) => {
                    let is_answer = line.parse::<Json>().is_ok_and(|json| json["id"] == id);
                    let misbehaviour_kind =
                        if is_answer { MisbehaviourKind::Form } else { MisbehaviourKind::Noise };
                    Err(self.record_misbehaviour(misbehaviour_kind, &sent, shown(&line), &expected))
                }
            },
            Ok(ReadOutcome::Closed(None)) | Err(RecvTimeoutError::Disconnected) => Err(self.closed(&sent)),
            Ok(heard) => {
                let came = self.describe(heard);
                Err(self.record_misbehaviour(MisbehaviourKind::Noise, &sent, came, "a response, in one line"))
            }
            Err(RecvTimeoutError::Timeout) => {
                let expected = format!("a response within {within:?}");
                Err(self.record_misbehaviour(
                    MisbehaviourKind::Silence,
                    &sent,
                    "nothing".to_owned(),
                    &expected,
                ))
            }
        }
    }

    /// Sends `bye` and waits for the process to exit.
    pub(super) fn bye(&mut self) -> Result<(Exchange, ExitStatus), Misbehaviour> {
        let exchange = self.ask(Act::Bye)?;
        self.requests = None;
        if !self.ends_within(self.limits.bye) {
            let expected = format!("it to exit within {:?} of its last response", self.limits.bye);
            return Err(self.misbehaves(&exchange.sent, "a process that still runs".to_owned(), &expected));
        }
        let ended =
            self.misbehaves(&exchange.sent, "the end of the adapter".to_owned(), "no request after bye");
        self.child.wait().map(|status| (exchange, status)).map_err(|_| ended)
    }

    fn record_misbehaviour(
        &mut self,
        misbehaviour_kind: MisbehaviourKind,
        sent: &str,
        came: String,
        expected: &str,
    ) -> Misbehaviour {
        self.misbehaviour_kind = misbehaviour_kind;
        self.misbehaves(sent, came, &format!("{expected}{}", misbehaviour_kind.advice()))
    }

    /// Records a response that is not what was expected, and kills the process.
    pub(super) fn rejects(&mut self, exchange: &Exchange, expected: &str) -> Misbehaviour {
        self.misbehaves(&exchange.sent, exchange.came(), expected)
    }

    /// Records the misbehaviour and kills the process.
    pub(super) fn misbehaves(&mut self, sent: &str, came: String, expected: &str) -> Misbehaviour {
        self.end();
        let log = self.errors.last_lines();
        let misbehaviour = Misbehaviour { sent: shown(sent), came, expected: expected.to_owned(), log };
        self.ended = Some(Misbehaviour {
            came: format!("an adapter that was ended, since there was {}", misbehaviour.came),
            ..misbehaviour.clone()
        });
        misbehaviour
    }

    /// Handles a closed standard output: the process has exited, is about to, or will never respond again.
    fn closed(&mut self, sent: &str) -> Misbehaviour {
        let by_itself = self.ends_within(Duration::from_millis(500));
        self.end();
        let came = match self.child.wait() {
            Ok(status) if by_itself => format!("the end of the adapter ({status})"),
            _ => "the end of its standard output, from a process that still ran".to_owned(),
        };
        self.record_misbehaviour(MisbehaviourKind::Exit, sent, came, "a response")
    }

    /// Whether the process exits by itself within `time`. It is not reaped, so its pid is not recycled.
    fn ends_within(&self, time: Duration) -> bool {
        let deadline = Instant::now() + time;
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        loop {
            let pid = Pid::from_raw(self.group());
            match pid.map(|pid| waitid(WaitId::Pid(pid), options)) {
                Some(Ok(None)) if Instant::now() < deadline => thread::sleep(Duration::from_millis(2)),
                Some(Ok(None)) => return false,
                // It can no longer be waited for, so it has exited.
                _ => return true,
            }
        }
    }

    fn end(&mut self) {
        self.requests = None;
        if lock(&GROUPS).remove(&self.group()) {
            kill_group(self.group());
            let _ = self.child.wait();
            self.errors.wait(Duration::from_secs(1));
        }
    }

    fn describe(&mut self, heard: ReadOutcome) -> String {
        match heard {
            ReadOutcome::Line(line) => shown(&line),
            ReadOutcome::Bytes(line) => format!("a line that is not UTF-8, {}", shown(&line)),
            ReadOutcome::Unfinished(line) => format!("a line without its end, {}", shown(&line)),
            ReadOutcome::TooLong(line) => {
                format!("a line of more than {} bytes, {}", self.limits.line_bytes_max, shown(&line))
            }
            ReadOutcome::Closed(None) => "the end of its standard output".to_owned(),
            ReadOutcome::Closed(Some(error)) => format!("that its standard output cannot be read, {error}"),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.ended.is_none() && !thread::panicking() {
            // Try a graceful exit. It is killed either way, and there is nobody to report an error to.
            let _ = self.bye();
        }
        self.end();
    }
}

/// The result of reading a line from standard output.
enum ReadOutcome {
    Line(String),
    /// The displayable part of a line that is not UTF-8.
    Bytes(String),
    Unfinished(String),
    TooLong(String),
    /// End of output, with the error if there was one.
    Closed(Option<String>),
}

/// Reads and forwards lines until one is invalid or the output ends. The receiver is gone once the process is
/// killed.
fn hear(from: impl Read, bytes_max: usize, to: &SyncSender<ReadOutcome>) {
    let mut from = BufReader::new(from);
    loop {
        let mut line = Vec::new();
        let limit = u64::try_from(bytes_max).unwrap_or(u64::MAX).saturating_add(1);
        let result = from.by_ref().take(limit).read_until(b'\n', &mut line);
        let is_whole = line.pop_if(|last| *last == b'\n').is_some();
        let text =
            |line: &[u8]| String::from_utf8_lossy(&line[..line.len().min(EXCERPT_MAX * 4)]).into_owned();
        let (heard, is_last) = match result {
            Err(error) => (ReadOutcome::Closed(Some(error.to_string())), true),
            Ok(0) => (ReadOutcome::Closed(None), true),
            Ok(_) if !is_whole && line.len() > bytes_max => (ReadOutcome::TooLong(text(&line)), true),
            Ok(_) if !is_whole => (ReadOutcome::Unfinished(text(&line)), true),
            Ok(_) => match String::from_utf8(line) {
                Ok(line) => (ReadOutcome::Line(line), false),
                Err(error) => (ReadOutcome::Bytes(text(error.as_bytes())), true),
            },
        };
        if to.send(heard).is_err() || is_last {
            return;
        }
    }
}

/// The number of bytes of standard error to keep.
const ERRORS_MAX: usize = 8_192;
/// The number of lines of standard error to report.
const LOG_LINES_MAX: usize = 12;

/// The tail of standard error.
#[derive(Default)]
struct Errors {
    kept: Mutex<VecDeque<u8>>,
    is_done: AtomicBool,
}

impl Errors {
    fn read(&self, mut from: impl Read) {
        let mut chunk = [0; 4_096];
        loop {
            match from.read(&mut chunk) {
                Ok(0) => break,
                Ok(count) => {
                    let mut kept = lock(&self.kept);
                    kept.extend(&chunk[..count]);
                    let over = kept.len().saturating_sub(ERRORS_MAX);
                    kept.drain(..over);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => break,
            }
        }
        self.is_done.store(true, Ordering::Release);
    }

    /// Waits until all writers are gone, which is soon after the group is killed.
    fn wait(&self, time: Duration) {
        let deadline = Instant::now() + time;
        while !self.is_done.load(Ordering::Acquire) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn last_lines(&self) -> Vec<String> {
        let kept: Vec<u8> = lock(&self.kept).iter().copied().collect();
        let text = String::from_utf8_lossy(&kept);
        let lines: Vec<String> = text.lines().filter(|line| !line.trim().is_empty()).map(shown).collect();
        lines[lines.len().saturating_sub(LOG_LINES_MAX)..].to_vec()
    }
}

/// The number of characters of a line to show.
const EXCERPT_MAX: usize = 400;

/// Formats a line for a report, truncated and with control characters escaped.
pub(super) fn shown(line: &str) -> String {
    let clean = |c: char| if c.is_control() { c.escape_default().collect() } else { c.to_string() };
    let mut shown: String = line.chars().take(EXCERPT_MAX).map(clean).collect();
    if line.chars().nth(EXCERPT_MAX).is_some() {
        shown.push('…');
    }
    shown
}

/// Locks a mutex, ignoring poisoning. The data guarded here is always consistent.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
