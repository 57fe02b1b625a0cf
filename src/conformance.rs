//! `highwater conformance`: runs the suite's cases on a target.

mod explore;
mod init;
mod interrupt;

use std::path::Path;
use std::time::Instant;

use comfy_table::{ContentArrangement, Table, presets};
use highwater_conformance_reference::kill;
use highwater_conformance_suite::explore::{Explored, Part, unfinished};
use highwater_conformance_suite::play;
use highwater_conformance_suite::random::{self, Plan, ScheduleKind};
use highwater_conformance_suite::report::{html, junit, terminal};
use highwater_conformance_suite::results::{CaseReport, Outcome, Report};
use highwater_conformance_suite::scenario::RequirementLevel;
use highwater_conformance_suite::selection;
use highwater_conformance_suite::suite::{self, Item, Observer, Options};

use self::interrupt::Collector;
use crate::arguments::{ConformanceArguments, ConformanceSubcommand, RandomOf};
use crate::output::{self, Exit, Failure, Sink};
use crate::progress::Line;
use crate::{input, searching, targets, witness};

/// Why a case has no verdict if a second interrupt ends the process.
const INTERRUPTED: &str = "not finished: the run was interrupted twice";

pub(crate) fn run(arguments: &ConformanceArguments) -> Result<Exit, Failure> {
    if let Some(ConformanceSubcommand::Init(arguments)) = &arguments.subcommand {
        return init::run(arguments);
    }
    if let Some(schedules) = arguments.random {
        return random(arguments, schedules);
    }
    let items = suite::all().map_err(Failure::usage)?;
    let (chosen, parts) = explore::select(arguments, &items)?;
    if arguments.list {
        output::print(&list(&chosen, &parts))?;
        return Ok(Exit::Holds);
    }
    if (arguments.witness || arguments.kill_matrix) && chosen.is_empty() {
        return Err(Failure::usage(
            "`witness` and `kill-matrix` take only written cases; name some, or none to use all",
        ));
    }
    if arguments.witness {
        return witness::run(&arguments.html, &chosen);
    }
    let options = options(arguments, &items)?;
    if arguments.kill_matrix {
        return kill_matrix(arguments, &chosen, &options);
    }
    let others = arguments.with.iter().map(|path| read_report(path)).collect::<Result<Vec<_>, _>>()?;
    if arguments.on.target.is_none() && !others.is_empty() {
        return show(arguments, others);
    }
    let mut target = targets::open(&arguments.on)?.with_threads(arguments.threads.map(usize::from));
    // Only the user knows whether copies of an adapter can run side by side.
    if let Some(copies) = arguments.copies {
        if !target.name.starts_with("exec:") {
            return Err(Failure::usage(
                "--copies is for --target exec:COMMAND; use --threads for other targets",
            ));
        }
        target.at_once = copies.into();
    }
    let mut plan = explore::plan(arguments, &target, parts)?;
    let sinks = Sinks::open(arguments)?;
    prepare()?;
    let cases = chosen.iter().map(|item| suite::unfinished(&target, item, &options, INTERRUPTED));
    let parts = plan.parts.iter().map(|part| unfinished(&target, &plan, &options, part, INTERRUPTED));
    let flaw = target.flaw.as_deref();
    let so_far = Report::of(&target.name, flaw, options.seed, options.strict, cases.chain(parts).collect());
    let collector = Collector::new(&target, so_far, others, sinks);
    let ran = suite::run(&target, &chosen, &options, &collector).and_then(|written| {
        if options.fail_fast && written.outcome == Outcome::Violated {
            plan.parts.clear();
        }
        let explored = highwater_conformance_suite::explore::run(&target, &plan, &options, &collector)?;
        Ok((explored.added_to(written), explored))
    });
    collector.finish(|sinks, others| {
        let (report, explored) = ran.map_err(|error| {
            Failure::usage(format!("--target {}: cannot be reached: {error}", target.name))
        })?;
        if !sinks.take_stdout() {
            output::print_styled(&terminal::render(&report))?;
        }
        let exit = exit(report.outcome);
        sinks.files.write(explore::shortest_failure(&report), explored)?;
        sinks.write(report, others)?;
        Ok(exit)
    })
}

/// Runs random schedules instead of cases.
fn random(arguments: &ConformanceArguments, schedules: u32) -> Result<Exit, Failure> {
    let known = explore::known(arguments)?;
    let target = targets::open(&arguments.on)?;
    let sinks = Sinks::open(arguments)?;
    prepare()?;
    let plan = Plan {
        of: match arguments.of {
            RandomOf::Quorums => ScheduleKind::Quorums,
            RandomOf::Clusters => ScheduleKind::Clusters,
        },
        schedules,
        seed: arguments.on.seed,
        threads: arguments.threads.map_or(Options::default().threads, usize::from),
        shrink_max: arguments.shrink_runs,
    };
    let case = random::unfinished(&target, &plan, &known, INTERRUPTED);
    let so_far = Report::of(&target.name, target.flaw.as_deref(), plan.seed, true, vec![case]);
    let collector = Collector::new(&target, so_far, Vec::new(), sinks);
    let began = Instant::now();
    let ran = random::run_except(&target, &plan, &known, &|| !searching::interrupted());
    let seconds = began.elapsed().as_secs_f64();
    collector.finish(|sinks, _| {
        let (outcome, hits) =
            ran.map_err(|error| Failure::usage(format!("--target {}: {error}", target.name)))?;
        let report = random::report_except(&target, &plan, &known, &outcome, &hits, seconds);
        write_random(&sinks, &outcome, report, seconds)
    })
}

fn write_random(
    sinks: &Sinks,
    outcome: &random::Outcome,
    report: Report,
    seconds: f64,
) -> Result<Exit, Failure> {
    output::say(&format!(
        "{seconds:.1} s, {:.0} schedules per second",
        outcome.counts.schedules as f64 / seconds.max(1e-9)
    ));
    if !sinks.take_stdout() {
        let mut output = terminal::render(&report);
        if let (Some(found), None) = (&outcome.found, &sinks.files.scenario) {
            output = format!("{}\n{output}", found.scenario);
        }
        output::print_styled(&output)?;
    }
    // A schedule that failed is written even if it did not fail again.
    sinks.files.write(outcome.found.as_ref().and(report.cases.first()), Explored::default())?;
    let exit = exit(report.outcome);
    sinks.write(report, Vec::new())?;
    Ok(exit)
}

/// Makes Ctrl-C end the run as incomplete, and silences panics. A failed assertion in a target is reported as
/// a verdict instead.
pub(crate) fn prepare() -> Result<(), Failure> {
    searching::catch_interrupts()?;
    crate::panics::silence();
    Ok(())
}

/// The exit code for a run's outcome.
pub(crate) fn exit(outcome: Outcome) -> Exit {
    match outcome {
        Outcome::Holds => Exit::Holds,
        Outcome::Violated => Exit::Violated,
        Outcome::Incomplete => Exit::Incomplete,
    }
}

fn options(arguments: &ConformanceArguments, items: &[Item]) -> Result<Options, Failure> {
    let defaults = Options::default();
    let expected = match &arguments.expected_failures {
        None => defaults.expected,
        Some(path) => selection::expected_failures(&read(path, input::SMALL)?, items)
            .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?,
    };
    Ok(Options {
        seed: arguments.on.seed,
        strict: arguments.strict,
        fail_fast: arguments.fail_fast,
        threads: arguments.threads.map_or(defaults.threads, usize::from),
        expected,
        ..defaults
    })
}

pub(crate) fn read(path: &Path, limit_bytes: u64) -> Result<String, Failure> {
    input::read(path, limit_bytes)
        .map_err(|error| Failure::usage(format!("{}: cannot be read: {error}", path.display())))
}

fn read_report(path: &Path) -> Result<Report, Failure> {
    let refused = |error: String| {
        Failure::usage(format!(
            "--with {}: {error}; give a file that `highwater conformance --json FILE` wrote",
            path.display()
        ))
    };
    Report::from_json(&read(path, input::LARGE)?).map_err(refused)
}

/// Shows earlier runs. The worst outcome determines the exit code.
fn show(arguments: &ConformanceArguments, reports: Vec<Report>) -> Result<Exit, Failure> {
    let sinks = Sinks::open(arguments)?;
    if let Some(flag) =
        [("--json", &sinks.json), ("--junit", &sinks.junit)].iter().find(|(_, sink)| sink.is_some())
    {
        return Err(Failure::usage(format!("{} reports on a run, so it needs a --target", flag.0)));
    }
    for report in &reports {
        output::say_styled(&terminal::summary(report));
    }
    let worst = reports.iter().map(|report| report.outcome).max();
    sinks.write_page(&reports)?;
    Ok(worst.map_or(Exit::Incomplete, exit))
}

/// Where the reports go, opened before the run.
struct Sinks {
    json: Option<Sink>,
    junit: Option<Sink>,
    html: Option<Sink>,
    files: explore::Files,
}

impl Sinks {
    fn open(arguments: &ConformanceArguments) -> Result<Self, Failure> {
        let [json, junit, html, scenario, svg, coverage, corpus] = output::open_all([
            ("--json", &arguments.json),
            ("--junit", &arguments.junit),
            ("--html", &arguments.html),
            ("--scenario", &arguments.scenario),
            ("--svg", &arguments.svg),
            ("--coverage", &arguments.coverage),
            ("--corpus", &arguments.corpus),
        ])?;
        Ok(Self { json, junit, html, files: explore::Files { scenario, svg, coverage, corpus } })
    }

    fn take_stdout(&self) -> bool {
        [&self.json, &self.junit, &self.html].into_iter().flatten().any(Sink::is_stdout)
            || self.files.take_stdout()
    }

    fn write(&self, report: Report, others: Vec<Report>) -> Result<(), Failure> {
        if let Some(sink) = &self.json {
            sink.write(&report.json())?;
        }
        if let Some(sink) = &self.junit {
            sink.write(&junit::render(&report).map_err(Failure::usage)?)?;
        }
        let mut reports = others;
        reports.push(report);
        self.write_page(&reports)
    }

    fn write_page(&self, reports: &[Report]) -> Result<(), Failure> {
        let Some(sink) = &self.html else { return Ok(()) };
        sink.write(&html::render(reports).map_err(Failure::usage)?)
    }
}

fn list(items: &[Item], parts: &[Part]) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_header(["id", "demand", "title", "needs", "kills"]);
    for Item { id, scenario, .. } in items {
        let needs: Vec<&str> = play::needs(scenario).iter().map(|need| need.word()).collect();
        let demand = match scenario.demand {
            RequirementLevel::Must => "MUST",
            RequirementLevel::Should => "SHOULD",
            RequirementLevel::Varies => "VARIES",
        };
        let title = format!("{} [{}]", scenario.title, scenario.clauses.join(" "));
        table.add_row([id.clone(), demand.to_owned(), title, needs.join(" "), scenario.kills.join(" ")]);
    }
    let count = items.len();
    let cases = if count == 1 { "case" } else { "cases" };
    let ids: Vec<&str> = parts.iter().map(|part| part.id).collect();
    let parts = if ids.is_empty() {
        String::new()
    } else {
        format!("generated tests, searches, workloads and fuzzing: {}\n", ids.join(" "))
    };
    format!("{table}\n{parts}{count} {cases}; `highwater conformance --target TARGET ID` plays one\n")
}

/// Shows progress on standard error: one updating line on a terminal, otherwise plain lines if the run takes
/// long.
pub(crate) struct Watch {
    label: String,
    status: Line,
    began: Instant,
}

impl Watch {
    pub(crate) fn new(label: String) -> Self {
        Self { label, status: Line::new(), began: Instant::now() }
    }

    pub(crate) fn finish(&self) {
        self.status.clear();
    }
}

impl Observer for Watch {
    fn played(&self, case: &CaseReport, done: usize, total: usize) {
        self.progress(&format!("{done} of {total} cases  {} {}", case.id, case.verdict.word()));
    }

    fn progress(&self, line: &str) {
        self.status.update(self.began.elapsed(), format!("{}  {line}", self.label));
    }

    fn note(&self, text: &str) {
        self.status.clear();
        output::complain(text);
    }

    fn goes_on(&self) -> bool {
        !searching::interrupted()
    }
}

/// Plays every flaw of the reference against the cases.
fn kill_matrix(arguments: &ConformanceArguments, items: &[Item], options: &Options) -> Result<Exit, Failure> {
    let expected = arguments.check.as_deref().map(|path| read(path, input::MEDIUM)).transpose()?;
    prepare()?;
    let watch = Watch::new("kill matrix".to_owned());
    let matrix = kill::matrix(&targets::registry(), items, options, &watch);
    watch.finish();
    let matrix = matrix.map_err(Failure::usage)?;
    if searching::interrupted() {
        return Ok(Exit::Incomplete);
    }
    let survivors = |error: String| Failure::usage(format!("conformance/survivors.txt: {error}"));
    let table = matrix.table(kill::SURVIVORS).map_err(survivors)?;
    output::print(&table)?;
    let mut complaints = matrix.complaints(kill::SURVIVORS).map_err(survivors)?;
    if let (Some(text), Some(path)) = (expected, &arguments.check)
        && !text.contains(&table)
    {
        complaints.push(format!("{}: does not contain this table; update it", path.display()));
    }
    complaints.iter().for_each(|complaint| output::complain(complaint));
    Ok(if complaints.is_empty() { Exit::Holds } else { Exit::Violated })
}
