//! A report of `check` as text.

use std::fmt::Write as _;

use bytesize::ByteSize;
use highwater_model::catalogue;
use highwater_model::check::{Cut, DEADLOCK, PropertyVerdict, Verdict};
use highwater_model::family::{Execution, PropertyReport, Report, RunReport};
use highwater_model::trace::text;
use indicatif::HumanCount;

use crate::arguments::CheckArguments;
use crate::output;

/// How much is printed about a search that holds. Any other is printed in full.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// One line.
    Line,
    /// Also what the search never reached, since the user's bounds or start may be too narrow.
    Unreached,
    /// Statistics, and every property.
    Full,
}

impl Detail {
    pub(super) fn of(arguments: &CheckArguments) -> Self {
        let shape = &arguments.shape;
        if arguments.verbose || arguments.count_states || arguments.property.is_some() {
            Self::Full
        } else if !shape.bounds.given.is_empty()
            || shape.from.is_some()
            || shape.control.is_some()
            || !shape.without.is_empty()
        {
            Self::Unreached
        } else {
            Self::Line
        }
    }
}

/// Formats one run for the terminal.
pub(super) fn format_run(
    run: &RunReport,
    execution: Option<&Execution>,
    represented: Option<u64>,
    detail: Detail,
) -> String {
    let switched = run.switched.as_deref().map_or(String::new(), |switched| format!("  ({switched})"));
    let granularity =
        if run.grain == "fine" { String::new() } else { format!("  granularity {}", run.grain) };
    let verdict = match run.verdict {
        Verdict::Holds => "holds",
        Verdict::Violated => "VIOLATED",
        Verdict::Incomplete => "INCOMPLETE",
    };
    let heading = format!("{:<14} {:<9} {verdict}{switched}{granularity}", run.model, run.search);
    let is_full = detail == Detail::Full || run.verdict != Verdict::Holds;
    let bounds = run.bounds.iter().filter(|(_, value)| is_full || **value != 0);
    let bounds = bounds.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ");
    let unreached = if detail == Detail::Line { String::new() } else { unreached(run) };
    if !is_full {
        let states = HumanCount(run.unique).to_string();
        return format!("{heading} {states:>11} states {:>5.1} s  {bounds}\n{unreached}", run.seconds);
    }
    let story = execution.map_or(String::new(), |Execution { story, explanation, .. }| {
        format!("\n{}", text::render_explained(story, explanation, &output::text_style()))
    });
    format!("{heading}\n  {bounds}\n{}{}{unreached}{story}\n", statistics(run, represented), properties(run))
}

/// How far the search came.
fn statistics(run: &RunReport, represented: Option<u64>) -> String {
    let mut text = format!(
        "  {} distinct states{}, {} generated, depth {}, {:.1} s, {}, chance of a hash collision {:.0e}\n",
        HumanCount(run.unique),
        if run.symmetry { " (with symmetry)" } else { "" },
        HumanCount(run.generated),
        run.depth,
        run.seconds,
        ByteSize(run.memory_bytes_peak),
        run.collision_probability,
    );
    if let Some(states) = represented {
        let _ = writeln!(text, "  {} states without symmetry", HumanCount(states));
    }
    if let Some(cut) = run.cut {
        let _ = writeln!(text, "  {}", cut_reason(cut));
    }
    if let Some(level) = run.checkpoint {
        let _ = writeln!(text, "  add --resume to the same command to continue after level {level}");
    }
    text
}

/// The verdict on each property.
fn properties(run: &RunReport) -> String {
    let mut text = String::new();
    let undecided = |property: &&PropertyReport| property.verdict == PropertyVerdict::Unknown;
    for property in run.properties.iter().filter(|property| !undecided(property)) {
        let (mark, steps) = match (property.verdict, property.kind.as_str()) {
            (PropertyVerdict::Holds, "sometimes") => ("✓ seen  ", String::new()),
            (PropertyVerdict::Holds, _) => ("✓ holds ", String::new()),
            (_, "sometimes") => ("✗ NEVER ", String::new()),
            (_, _) => {
                ("✗ BROKEN", property.steps.map_or(String::new(), |steps| format!("  after {steps} steps")))
            }
        };
        let _ = writeln!(text, "  {mark} {:<34} {}{steps}", label(property), property.clause);
    }
    let unknown: Vec<&str> = run.properties.iter().filter(undecided).map(label).collect();
    if !unknown.is_empty() {
        let _ = writeln!(text, "  ? unknown {}: the search ended before deciding", unknown.join(", "));
    }
    text
}

/// A property's name, as what should hold.
fn label(property: &PropertyReport) -> &str {
    if property.name == DEADLOCK { "no deadlock" } else { &property.name }
}

/// The witnesses and actions that a complete search did not reach.
fn unreached(run: &RunReport) -> String {
    let mut text = String::new();
    let left_out = witnesses_left_out(run);
    if !left_out.is_empty() {
        let _ = writeln!(text, "  witnesses left out at these bounds: {}", left_out.join(", "));
    }
    let never: Vec<&str> =
        run.actions.iter().filter(|action| action.fired == 0).map(|action| action.name.as_str()).collect();
    if !never.is_empty() && run.verdict == Verdict::Holds {
        let _ = writeln!(text, "  never fired at these bounds: {}", never.join(", "));
    }
    text
}

/// The model's witnesses that a complete safety search does not report.
fn witnesses_left_out(run: &RunReport) -> Vec<&'static str> {
    let reports = |name: &str| run.properties.iter().any(|property| property.name == name);
    // Only a safety search that is not looking for a single witness reports on deadlock.
    let Some(entry) = catalogue()
        .iter()
        .find(|entry| entry.name() == run.model && run.verdict == Verdict::Holds && reports(DEADLOCK))
    else {
        return Vec::new();
    };
    let witnesses = entry.card().claims.into_iter().filter(|property| property.kind == "sometimes");
    witnesses.map(|property| property.name).filter(|name| !reports(name)).collect()
}

pub(super) fn cut_reason(cut: Cut) -> &'static str {
    match cut {
        Cut::Memory => {
            "out of memory: an incomplete search proves nothing; use smaller bounds, raise --memory, or for safety add --spill DIR"
        }
        Cut::Time => "out of time: an incomplete search proves nothing; use smaller bounds or raise --time",
        Cut::Interrupted => "interrupted: an incomplete search proves nothing",
        Cut::PeerLost => "a process that shared the search was lost: an incomplete search proves nothing",
    }
}

/// The last line, which summarises all runs.
pub(super) fn summary(report: &Report, planned: usize) -> String {
    let count = |verdict: Verdict| report.runs.iter().filter(|run| run.verdict == verdict).count();
    let skipped = planned - report.runs.len();
    let mut line = format!(
        "{} searches: {} hold, {} violated, {} incomplete",
        planned,
        count(Verdict::Holds),
        count(Verdict::Violated),
        count(Verdict::Incomplete),
    );
    if skipped > 0 {
        let _ = write!(line, ", {skipped} not begun");
    }
    line.push('\n');
    line
}
