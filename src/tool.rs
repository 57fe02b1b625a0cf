//! Runs the Kafka-style tools of `highwater-tool` on this process's streams.

use std::ffi::OsString;
use std::io::{self, BufWriter, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use highwater_tool::consume::{ConsumeArgs, run_until};
use highwater_tool::{ExitKind, ToolError};

use crate::output::{self, Exit, Failure};

/// The subcommands that imitate a tool of Kafka's.
const TOOLS: [&str; 14] = [
    "topics",
    "produce",
    "consume",
    "groups",
    "transactions",
    "configs",
    "acls",
    "quorum",
    "features",
    "elect",
    "reassign",
    "storage",
    "dump-log",
    "metadata",
];

/// How long `consume` may take to commit and leave its group after a signal.
const GRACE: Duration = Duration::from_secs(5);

/// Rewrites a tool's command line from the spellings of Kafka's parsers. Others stay as they are.
pub(crate) fn respelled(mut words: Vec<OsString>) -> Result<Vec<OsString>, clap::Error> {
    if let Some(name) = words.get(1).and_then(|word| TOOLS.into_iter().find(|tool| word == tool))
        && let Some(tool) = crate::arguments::command().find_subcommand(name)
    {
        let rest = highwater_tool::respell(tool, words.split_off(2))?;
        words.extend(rest);
    }
    Ok(words)
}

/// Runs `consume`, which on Ctrl-C or SIGTERM commits what it has printed and leaves its group.
pub(crate) fn consume(arguments: &ConsumeArgs) -> Result<Exit, Failure> {
    static STOP: AtomicBool = AtomicBool::new(false);
    let stop = || {
        STOP.store(true, Ordering::Relaxed);
        // The reader of the output, or a broker, may hang.
        std::thread::sleep(GRACE);
        output::complain("stopped before the consumer could commit and leave its group");
        std::process::exit(i32::from(Exit::Violated as u8));
    };
    ctrlc::set_handler(stop)
        .map_err(|error| Failure::usage(format!("cannot listen for signals: {error}")))?;
    run(|out, err| run_until(arguments, &STOP, out, err))
}

/// Runs a tool, and converts its result to an exit code.
pub(crate) fn run(
    tool: impl FnOnce(&mut dyn Write, &mut dyn Write) -> Result<ExitKind, ToolError>,
) -> Result<Exit, Failure> {
    let mut out = BufWriter::new(io::stdout().lock());
    let result = tool(&mut out, &mut io::stderr());
    let flushed = out.flush();
    ended(result.and_then(|exit| Ok(flushed.map(|()| exit)?)))
}

/// Runs an interactive tool, whose output appears line by line.
pub(crate) fn talk(
    tool: impl FnOnce(&mut dyn Write, &mut dyn Write) -> Result<ExitKind, ToolError>,
) -> Result<Exit, Failure> {
    ended(tool(&mut io::stdout(), &mut io::stderr()))
}

fn ended(result: Result<ExitKind, ToolError>) -> Result<Exit, Failure> {
    match result {
        Ok(ExitKind::Success) => Ok(Exit::Holds),
        Ok(ExitKind::Problems) => Ok(Exit::Violated),
        Err(error) => {
            let exit = match error.exit_code() {
                // The reader closed the pipe.
                0 => return Ok(Exit::Holds),
                1 => Exit::Violated,
                _ => Exit::Usage,
            };
            Err(Failure { message: error.to_string(), exit })
        }
    }
}
