//! `metadata`: a shell for browsing a metadata log or snapshot, modelled on Kafka's `MetadataShell`.
//!
//! ```text
//! highwater metadata --snapshot 00000000000000000063-0000000002.checkpoint cat /image/topics/byName/orders/0
//! highwater metadata --directory /var/lib/kafka tree /image/cluster
//! highwater metadata --directory /var/lib/kafka
//! ```
//!
//! The image appears as a tree of directories and files, with the same names and contents as in Kafka 4.3.1:
//! `/image/{acls,clientQuotas,cluster,configs,delegationToken,features,producerIds,provenance,scram,topics}` and `/local`.
//! A command may follow the options. Without one, commands are read from standard input, with a line editor
//! if that is a terminal.
//!
//! # Where it differs from Kafka
//! - `--directory` takes a data directory or a metadata log directory, and loads its newest snapshot and the
//!   log after it. Kafka 4.3 reads a single file. A running broker is not disturbed.
//! - Everything in the files is shown, including uncommitted records, because the files do not say what is
//!   committed.
//! - The image is complete before the first command runs. Kafka's shell may answer before it has read
//!   everything.
//! - Any command except `exit` and `history` can follow the options. If it finds nothing, the exit code is 1
//!   rather than 0.
//! - `find` with wildcards prints the paths that they matched.
//!
//! # Not implemented
//! Access control, quotas, SCRAM and delegation tokens. Their directories are empty, and their records are
//! skipped with a warning.

mod command;
mod edit;
mod load;
mod tree;

use std::io::{self, BufRead, IsTerminal, Write};
use std::path::PathBuf;

use clap::Args;

use crate::input::Lines;
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::{ExitKind, ToolError};
use command::{Outcome, Shell};

/// The maximum length of a command.
const COMMAND_BYTES_MAX: usize = 1 << 20;

/// The arguments of `metadata`.
#[derive(Debug, Clone, Args)]
#[command(like_kafka("metadata"), args_override_self = true)]
pub struct MetadataArgs {
    /// A snapshot, or a segment of the metadata log that begins at offset 0
    #[arg(short, long, value_name = "FILE", required_unless_present = "directory")]
    pub snapshot: Option<PathBuf>,
    /// A data directory, or the metadata log directory inside it
    #[arg(short, long, value_name = "DIR", conflicts_with = "snapshot")]
    pub directory: Option<PathBuf>,
    /// The command to run; without one, commands are read from standard input
    #[arg(trailing_var_arg = true)]
    pub command: Vec<String>,
}

/// Runs the given command, or the commands on standard input.
pub fn run(args: &MetadataArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    let shell = open(args, err)?;
    if !args.command.is_empty() {
        return run_one(shell, &args.command, out);
    }
    if io::stdin().is_terminal() {
        return edit::run(shell, out);
    }
    run_lines(shell, &mut io::stdin().lock(), out)
}

/// Like [`run`] without a terminal, but reads `lines` instead of standard input.
pub fn run_with(
    args: &MetadataArgs,
    lines: &mut dyn BufRead,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    let shell = open(args, err)?;
    if args.command.is_empty() { run_lines(shell, lines, out) } else { run_one(shell, &args.command, out) }
}

fn open(args: &MetadataArgs, err: &mut dyn Write) -> Result<Shell, ToolError> {
    let loaded = match (&args.snapshot, &args.directory) {
        (Some(file), None) => load::file(file)?,
        (None, Some(directory)) => load::directory(directory)?,
        _ => {
            return Err(ToolError::Usage("give exactly one of --snapshot and --directory.".to_owned()));
        }
    };
    for warning in &loaded.warnings {
        writeln!(err, "{warning}")?;
    }
    Ok(Shell::new(tree::Tree { image: loaded.image, provenance: loaded.provenance }))
}

fn run_one(mut shell: Shell, words: &[String], out: &mut dyn Write) -> Result<ExitKind, ToolError> {
    Ok(match shell.run(words, out)? {
        Outcome::Done | Outcome::Exit => ExitKind::Success,
        Outcome::Failed => ExitKind::Problems,
    })
}

fn run_lines(mut shell: Shell, lines: &mut dyn BufRead, out: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let mut kind = ExitKind::Success;
    let unreadable = |error| ToolError::Refused(format!("cannot read standard input: {error}"));
    let mut lines = Lines::new(lines, COMMAND_BYTES_MAX);
    while let Some(line) = lines.next().map_err(unreadable)? {
        let line = highwater_text::decode(line).map_err(unreadable)?;
        match shell.run_line(&line, out)? {
            Outcome::Done => {}
            Outcome::Failed => kind = ExitKind::Problems,
            Outcome::Exit => break,
        }
    }
    Ok(kind)
}
