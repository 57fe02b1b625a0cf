//! `highwater adapter`: tools for writing a conformance suite adapter.

use std::io;

use highwater_conformance_suite::adapter::{self, Limits};

use crate::arguments::{AdapterCheckArguments, AdapterSubcommand};
use crate::output::{self, Exit, Failure, Sink};
use crate::targets;

pub(crate) fn run(subcommand: &AdapterSubcommand) -> Result<Exit, Failure> {
    match subcommand {
        AdapterSubcommand::Check(arguments) => check(arguments),
        AdapterSubcommand::Serve { target } => serve(target),
    }
}

fn check(arguments: &AdapterCheckArguments) -> Result<Exit, Failure> {
    let sink = arguments.json.as_deref().map(Sink::open).transpose()?;
    // An interrupt must not leave the adapter's processes running.
    ctrlc::set_handler(|| {
        adapter::end_all();
        std::process::exit(130);
    })
    .map_err(|error| Failure::usage(format!("cannot listen for interrupts: {error}")))?;
    let time = arguments.time_limit;
    let limits = Limits { answer: time, hello: time.max(Limits::default().hello), ..Limits::default() };
    let report = adapter::check(&targets::tethered(&arguments.command).map_err(Failure::usage)?, limits);
    if let Some(sink) = &sink {
        let json = serde_json::to_string_pretty(&report).expect("a report is JSON");
        sink.write(&format!("{json}\n"))?;
    }
    if !sink.is_some_and(|sink| sink.is_stdout()) {
        output::print(&format!("{report}\n"))?;
    }
    Ok(if report.is_fine() { Exit::Holds } else { Exit::Violated })
}

fn serve(target: &str) -> Result<Exit, Failure> {
    let target = targets::registry().open(target, None).map_err(Failure::usage)?;
    let mut builder = target.builder().map_err(Failure::usage)?;
    match adapter::serve(&mut *builder, io::stdin().lock(), io::stdout().lock()) {
        Ok(()) => Ok(Exit::Holds),
        // The suite has closed its end.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Exit::Holds),
        Err(error) => Err(Failure { message: error.to_string(), exit: Exit::Violated }),
    }
}
