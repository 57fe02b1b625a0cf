//! `check` with `--processes` or `--hosts`.

use bytesize::ByteSize;
use highwater_model::check::{Options, Peers};
use highwater_model::family::{Planned, Report};

use super::terminal::{Detail, format_run, summary};
use super::{SAFETY, Sinks, checkpoints, qualify, run_in, spill};
use crate::arguments::CheckArguments;
use crate::output::{self, Exit, Failure};
use crate::processes::ProcessGroup;
use crate::progress::Shown;
use crate::{explain, searching};

/// Runs only the safety search, across several processes. All of them produce the same report.
pub(super) fn run(
    arguments: &CheckArguments,
    planned: &[Box<dyn Planned>],
    company: ProcessGroup,
) -> Result<Exit, Failure> {
    let is_member = arguments.sharing.member.is_some();
    let Some(search) = planned.iter().find(|search| search.search() == SAFETY) else {
        return Err(Failure::usage(
            "the liveness search keeps the whole graph in one process; omit --processes or --hosts, or use --search safety",
        ));
    };
    let sinks = if is_member { Sinks::default() } else { Sinks::open(arguments)? };
    let neighbours = company.on_this_machine(&arguments.sharing);
    let options = searching::options(&arguments.resources)?;
    let options = Options {
        symmetry: !arguments.no_symmetry,
        threads: arguments.resources.threads.map_or((options.threads / neighbours).max(1), usize::from),
        memory_bytes_max: match arguments.resources.memory {
            Some(memory) => Some(memory.as_u64()),
            None => options.memory_bytes_max.map(|bytes| bytes / neighbours as u64),
        },
        ..options
    };
    let (checkpoints, spill) = (checkpoints(&arguments.saving)?, spill(&arguments.saving)?);
    let mut parameters = search.charter(&options);
    parameters.add("--checkpoint", if checkpoints.is_some() { "given" } else { "not given" });
    parameters.add("--no-abstraction", if arguments.no_abstraction { "given" } else { "not given" });
    parameters.add("--resume", if arguments.saving.resume { "given" } else { "not given" });
    // The child processes exit once this one leaves the flow, which is dropped first.
    let (_started, mut flow) = company.connect_processes(&arguments.sharing, &parameters)?;
    // Only one kind of search is distributed, so the label omits its name.
    let shown = if is_member { Shown::silent } else { Shown::new }(search.model().to_owned())
        .spilling(spill)
        .abstracting(!arguments.no_abstraction);
    let run = run_in(search.as_ref(), &options, &shown, Some(&mut flow), checkpoints);
    if is_member {
        // The parent process does all the reporting.
        return Ok(run.map_or_else(|failure| failure.exit, |run| run.verdict.into()));
    }
    let report = Report { runs: vec![run?] };
    let execution = explain::of_run(&report.runs[0]);
    if !sinks.takes_stdout() {
        output::print_styled(&format_run(&report.runs[0], execution.as_ref(), None, Detail::of(arguments)))?;
    }
    qualify(&report, planned, &sinks)?;
    if !sinks.takes_stdout() {
        output::print(&summary(&report, 1))?;
    }
    sinks.write(&report, &[execution], &[], 1)?;
    output::say(&format!("this process sent {} to the others", ByteSize(flow.sent_bytes())));
    if let Some(lost) = flow.lost() {
        output::complain(&lost.to_string());
    }
    if planned.iter().filter(|search| search.search() == SAFETY).count() > 1 {
        output::say(
            "only the first safety search was run; add --records 1 for a search that appends records",
        );
    }
    if planned.iter().any(|search| search.search() != SAFETY) {
        output::say(&format!(
            "liveness was not checked, since it needs a single process; run highwater check {} --search liveness",
            search.model()
        ));
    }
    Ok(report.verdict().into())
}
