//! Writes the node's quorum events for `highwater validate`, in the JSON Lines of `specs/traces.md`.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use highwater_core::quorum::{Quorum, RoleName};
use highwater_core::{Epoch, LogView, NodeId, Offset};

/// The state that an event shows. A step that changes none of it is not written.
#[derive(Clone, Copy, PartialEq, Eq)]
struct State {
    role: &'static str,
    epoch: Epoch,
    voted: Option<NodeId>,
    log_end: Offset,
    last_epoch: Epoch,
    high_watermark: Offset,
}

impl State {
    fn of(quorum: &Quorum) -> Self {
        Self {
            role: match quorum.role() {
                RoleName::Leader => "leader",
                RoleName::Follower => "follower",
                RoleName::Candidate | RoleName::Prospective => "candidate",
                RoleName::Unattached | RoleName::Voted | RoleName::Resigned => "unattached",
                RoleName::Observer => "observer",
            },
            epoch: quorum.epoch(),
            voted: quorum.election().voted.map(|candidate| candidate.id),
            log_end: quorum.log().end(),
            last_epoch: quorum.log().last_epoch(),
            high_watermark: quorum.high_watermark().unwrap_or(0),
        }
    }
}

pub(super) struct TraceFile {
    path: PathBuf,
    file: File,
    events: u64,
    last: Option<State>,
}

impl TraceFile {
    /// Opens the file for appending, and records that the node has started.
    pub(super) fn open(path: PathBuf, quorum: &Quorum) -> Result<Self, String> {
        let file = resume(&path, &header(quorum)).map_err(|error| failed(&path, &error))?;
        let mut trace = Self { path, file, events: 0, last: None };
        trace.record(quorum)?;
        Ok(trace)
    }

    /// Writes the last step, unbuffered. This must precede the step's messages, so that no other node's trace gets ahead of this one.
    pub(super) fn record(&mut self, quorum: &Quorum) -> Result<(), String> {
        let state = State::of(quorum);
        let last = self.last.replace(state);
        if last == Some(state) {
            return Ok(());
        }
        self.events += 1;
        let (node, number) = (quorum.config().me.id.0, self.events);
        let State { role, epoch, high_watermark, .. } = state;
        let seen = if last.is_some() { "up" } else { "started" };
        let voted = state.voted.map(|id| format!(r#""voted":"n{}","#, id.0)).unwrap_or_default();
        let log = log_since(quorum.log(), last);
        let state =
            format!(r#"{{"role":"{role}","epoch":{epoch},{voted}{log},"high-watermark":{high_watermark}}}"#);
        let line = format!(r#"{{"node":"n{node}","number":{number},"seen":{{"{seen}":{state}}}}}"#) + "\n";
        self.file.write_all(line.as_bytes()).map_err(|error| failed(&self.path, &error))
    }
}

fn failed(path: &Path, error: &io::Error) -> String {
    format!("writing the trace {}: {error}", path.display())
}

fn header(quorum: &Quorum) -> String {
    let voters: Vec<String> = quorum.voters().ids().map(|id| format!("\"n{}\"", id.0)).collect();
    let (voters, pre_vote, node) = (voters.join(","), quorum.config().pre_vote, quorum.config().me.id.0);
    format!(
        r#"{{"highwater-trace":1,"quorum":[{voters}],"pre-vote":{pre_vote},"votes":true,"watched":["n{node}"]}}"#
    ) + "\n"
}

/// The fields `after` and `log`: the records since the last event, or all after a start or a truncation.
fn log_since(log: &LogView, last: Option<State>) -> String {
    let (end, epoch) = match last {
        Some(last) if log.holds(last.log_end, last.last_epoch) => (last.log_end, last.last_epoch),
        _ if log.start() == 0 => (0, 0),
        // The epoch before the log's start is not always known.
        _ => match log.extents(log.start(), log.start() + 1).first() {
            Some(first) if log.base_epoch() < 0 => (first.end, first.epoch),
            _ => (log.start(), log.base_epoch()),
        },
    };
    let extents = log.extents(end, log.end());
    let runs: Vec<String> = extents
        .iter()
        .map(|run| format!(r#"{{"epoch":{},"count":{}}}"#, run.epoch, run.end - run.base))
        .collect();
    format!(r#""after":{{"epoch":{},"end":{end}}},"log":[{}]"#, epoch.max(0), runs.join(","))
}

/// Opens a new file, or an existing one with this header. Truncates any partial line left by a kill.
fn resume(path: &Path, header: &str) -> io::Result<File> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).open(path)?;
    let mut length = file.metadata()?.len();
    let mut start = Vec::new();
    (&file).take(length.min(header.len() as u64)).read_to_end(&mut start)?;
    if !header.as_bytes().starts_with(&start) {
        return Err(io::Error::other("it is not a trace of this node and quorum. Use another file."));
    }
    while length > 0 {
        let mut byte = [0];
        file.read_exact_at(&mut byte, length - 1)?;
        if byte == *b"\n" {
            break;
        }
        length -= 1;
    }
    file.set_len(length)?;
    if length == 0 {
        file.write_all(header.as_bytes())?;
    }
    Ok(file)
}
