//! A report of `check` as text.

use std::fmt::Write as _;

use bytesize::ByteSize;
use highwater_model::catalogue;
use highwater_model::check::{Cut, DEADLOCK, PropertyVerdict, Verdict};
use highwater_model::family::{PropertyReport, Report, RunReport};
use highwater_model::trace::text;
use indicatif::HumanCount;

use crate::output;

/// Formats one run for the terminal.
pub(super) fn format_run(run: &RunReport, represented: Option<u64>) -> String {
    let mut text = String::new();
    let switched = run.switched.as_deref().map_or(String::new(), |switched| format!("  ({switched})"));
    let granularity =
        if run.grain == "fine" { String::new() } else { format!("  granularity {}", run.grain) };
    let _ = writeln!(
        text,
        "{:<14} {:<9} {}{switched}{granularity}",
        run.model,
        run.search,
        match run.verdict {
            Verdict::Holds => "holds",
            Verdict::Violated => "VIOLATED",
            Verdict::Incomplete => "INCOMPLETE",
        }
    );
    let bounds = run.bounds.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>();
    let _ = writeln!(text, "  {}", bounds.join(" "));
    let _ = writeln!(
        text,
        "  {} {} of {} generated, depth {}, {:.1} s, {}, chance of a collision {:.0e}",
        HumanCount(run.unique),
        if run.symmetry { "orbits of states" } else { "states" },
        HumanCount(run.generated),
        run.depth,
        run.seconds,
        ByteSize(run.memory_bytes_peak),
        run.collision_probability,
    );
    if let Some(states) = represented {
        let _ = writeln!(text, "  the visited orbits represent {} states", HumanCount(states));
    }
    if let Some(cut) = run.cut {
        let _ = writeln!(text, "  {}", cut_reason(cut));
    }
    if let Some(level) = run.checkpoint {
        let _ = writeln!(text, "  add --resume to the same command to continue after level {level}");
    }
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
        let _ = writeln!(text, "  {mark} {:<34} {}{steps}", property.name, property.clause);
    }
    let unknown: Vec<&str> =
        run.properties.iter().filter(undecided).map(|property| property.name.as_str()).collect();
    if !unknown.is_empty() {
        let _ = writeln!(text, "  ? unknown {}: the search ended before deciding", unknown.join(", "));
    }
    let left_out = witnesses_left_out(run);
    if !left_out.is_empty() {
        let _ = writeln!(text, "  witnesses left out at these bounds: {}", left_out.join(", "));
    }
    let never: Vec<&str> =
        run.actions.iter().filter(|action| action.fired == 0).map(|action| action.name.as_str()).collect();
    if !never.is_empty() && run.verdict == Verdict::Holds {
        let _ = writeln!(text, "  never fired at these bounds: {}", never.join(", "));
    }
    if let Some(story) = &run.counterexample {
        text.push('\n');
        text.push_str(&text::render(story, &output::text_style()));
    }
    text.push('\n');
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
