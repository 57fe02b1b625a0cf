//! Runs a tool on a command line, and captures its output.

use std::path::PathBuf;

use clap::{Args, Parser};
use highwater_tool::{ExitKind, ToolError};
use tempfile::TempDir;

/// The name of a log's first segment.
pub(crate) const LOG: &str = "00000000000000000000.log";

#[derive(Debug, Parser)]
struct Line<A: Args> {
    #[command(flatten)]
    args: A,
}

#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) kind: ExitKind,
}

pub(crate) fn parse<A: Args>(words: &[&str]) -> Result<A, clap::Error> {
    Line::try_parse_from(["tool"].iter().chain(words)).map(|line| line.args)
}

pub(crate) fn capture<A: Args>(
    words: &[&str],
    tool: impl FnOnce(&A, &mut Vec<u8>, &mut Vec<u8>) -> Result<ExitKind, ToolError>,
) -> Result<Output, ToolError> {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let kind = tool(&parse(words).unwrap_or_else(|error| panic!("{error}")), &mut out, &mut err)?;
    let text = |bytes| String::from_utf8(bytes).expect("text");
    Ok(Output { out: text(out), err: text(err), kind })
}

/// Writes these bytes to a file, and returns it with its temporary directory.
pub(crate) fn file(name: &str, bytes: &[u8]) -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join(name);
    std::fs::write(&path, bytes).expect("a file");
    (directory, path)
}
