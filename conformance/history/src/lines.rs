//! Reads and writes histories as JSON Lines.

use std::io::{self, Write};

use serde::{Deserialize, Serialize};

use crate::operation::{Operation, Protocol, Time};
use crate::violation::{self, Violation};
use crate::{History, Operations, kafka, zookeeper};

const VERSION: u32 = 1;
const FIRST_LINES: &str = r#"{"history":"kafka"} or {"history":"zookeeper"}"#;

/// The first line.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Header {
    history: String,
    #[serde(default = "version")]
    version: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    /// The clause whose anomaly the history was cut to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) only: Option<String>,
    /// What starts later is shown, and not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Time>,
}

fn version() -> u32 {
    VERSION
}

impl Header {
    pub(crate) fn new(protocol: &str) -> Self {
        Self { history: protocol.to_owned(), version: VERSION, description: None, only: None, until: None }
    }

    fn is_later<T>(&self, operation: &Operation<T>) -> bool {
        self.until.is_some_and(|until| operation.start > until)
    }

    /// The operations that the checks get.
    pub(crate) fn checked<'a, T>(&self, all: &'a [Operation<T>]) -> &'a [Operation<T>] {
        &all[..all.partition_point(|one| !self.is_later(one))]
    }
}

pub(crate) fn parse(text: &str) -> Result<History, String> {
    // Files that were joined may have a byte-order mark on any line.
    let lines = (1..).zip(text.lines().map(|line| line.trim_start_matches('\u{feff}').trim()));
    let mut lines = lines.filter(|(_, line)| !line.is_empty());
    let (number, first) = lines.next().ok_or_else(|| format!("found no lines; begin with {FIRST_LINES}"))?;
    let header: Header = serde_json::from_str(first)
        .map_err(|error| format!("{}; begin with {FIRST_LINES}", invalid(number, &error)))?;
    if header.version > VERSION {
        return Err(format!(
            "line {number}: found version {}, expected {VERSION}; use a newer Highwater",
            header.version
        ));
    }
    // Each client's file may begin with the same line.
    let (stated, lines): (Vec<_>, Vec<_>) =
        lines.filter(|(_, line)| *line != first).partition(|(_, line)| is_violation(line));
    let operations = match header.history.as_str() {
        kafka::Op::NAME => Operations::Kafka(operations(&header, &lines)?),
        zookeeper::Op::NAME => Operations::ZooKeeper(operations(&header, &lines)?),
        other => return Err(format!("line {number}: found {other:?}; begin with {FIRST_LINES}")),
    };
    let violation = |(number, line)| serde_json::from_str(line).map_err(|error| invalid(number, &error));
    Ok(History {
        header,
        operations,
        violations: stated.into_iter().map(violation).collect::<Result<_, _>>()?,
    })
}

fn is_violation(line: &str) -> bool {
    line.contains(violation::OP)
        && serde_json::from_str(line).is_ok_and(|fields: serde_json::Value| fields["op"] == violation::OP)
}

/// Parsing takes longer than the checks, so each core gets a part.
fn operations<T: Protocol>(header: &Header, lines: &[(usize, &str)]) -> Result<Vec<Operation<T>>, String> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let parts: Vec<_> = lines
            .chunks(lines.len() / cores + 1)
            .map(|part| scope.spawn(|| part.iter().copied().map(operation).collect::<Result<Vec<_>, _>>()))
            .collect();
        let mut all = Vec::with_capacity(lines.len());
        for part in parts {
            all.extend(part.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        if header.until.is_some() {
            all.sort_by_key(|one| header.is_later(one));
        }
        Ok(all)
    })
}

fn operation<T: Protocol>((number, line): (usize, &str)) -> Result<Operation<T>, String> {
    let operation: Operation<T> = serde_json::from_str(line).map_err(|error| invalid(number, &error))?;
    let is_fault = operation.op.as_fault().is_some();
    let checked = match operation.end {
        Some(end) if end < operation.start => {
            Err("`end` is before `start`; take both from one monotonic clock".to_owned())
        }
        None if operation.is_ok() && !is_fault => {
            Err("it is `ok`, but has no `end`; add the time of its response".to_owned())
        }
        _ if operation.client.is_empty() && !is_fault => {
            Err("it has no `client`; add the sender's name".to_owned())
        }
        _ => operation.op.validate(operation.outcome),
    };
    checked.map(|()| operation).map_err(|why| format!("line {number}: {why}"))
}

fn invalid(number: usize, error: &serde_json::Error) -> String {
    let text = error.to_string();
    let text = text.rsplit_once(" at line ").map_or(text.as_str(), |(message, _)| message);
    let advice = match text {
        _ if error.is_eof() => "; write each operation whole on one line, and remove a line that was cut off",
        _ if text.ends_with("expected u64") => "; times are whole microseconds",
        _ => "",
    };
    format!("line {number}: {}{advice}", text.replace("unknown variant", "found"))
}

pub(crate) fn write<T: Protocol>(
    header: &Header,
    violations: &[Violation],
    operations: &[Operation<T>],
    out: &mut dyn Write,
) -> io::Result<()> {
    write_lines([header], out)?;
    write_lines(violations, out)?;
    write_lines(operations, out)
}

fn write_lines(all: impl IntoIterator<Item: Serialize>, out: &mut dyn Write) -> io::Result<()> {
    let mut line = Vec::new();
    all.into_iter().try_for_each(|one| {
        line.clear();
        serde_json::to_writer(&mut line, &one)?;
        line.push(b'\n');
        out.write_all(&line)
    })
}
