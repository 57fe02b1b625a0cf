//! The kill table: each flaw of the reference, and how many seeds it takes to violate an invariant.

use crate::numbered::numbered;
use crate::rules::{UnknownFlaw, flaws};
use crate::run::sweep;
use crate::scenario::{Profile, ScenarioOptions};
use crate::shrink::shrink;

/// A flaw that must be caught, with its profile and seed budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    /// The flaw's id.
    pub id: &'static str,
    /// The kind of world to search.
    pub profile: Profile,
    /// The budget: the number of seeds, starting at 0.
    pub seeds: u64,
}

/// A row of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The flaw searched for.
    pub target: Target,
    /// The flaw's name.
    pub name: &'static str,
    /// How it was caught, if it was.
    pub killed: Option<Killed>,
}

/// How a flaw was caught.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Killed {
    /// The tag of the violated invariant.
    pub invariant: &'static str,
    /// How many seeds were run.
    pub seeds: u64,
    /// Steps to the violation.
    pub steps: u64,
    /// The same after shrinking.
    pub steps_shrunk: u64,
    /// Faults and operations after shrinking.
    pub happenings: usize,
    /// Message faults after shrinking.
    pub mischief: usize,
}

/// The maximum number of runs for shrinking.
const SHRINK_RUNS: u32 = 1_000;

const fn target(id: &'static str, profile: Profile, seeds: u64) -> Target {
    Target { id, profile, seeds }
}

/// The flaws that simulation has to find.
pub const TARGETS: &[Target] = &[
    target("A01", Profile::Elections, 2_000),
    target("A02", Profile::Elections, 2_000),
    target("A03", Profile::Elections, 2_000),
    target("A06", Profile::Elections, 2_000),
    target("A07", Profile::Elections, 2_000),
    target("A08", Profile::Elections, 2_000),
    target("A11", Profile::Elections, 2_000),
    target("A14", Profile::Elections, 2_000),
    target("A15", Profile::Elections, 2_000),
    target("A17", Profile::Elections, 2_000),
    target("A20", Profile::Elections, 2_000),
    target("A23", Profile::Elections, 2_000),
    target("A24", Profile::Elections, 20_000),
    target("A30", Profile::Elections, 2_000),
    target("B01", Profile::Leaders, 2_000),
    target("B03", Profile::Unclean, 2_000),
    target("B06", Profile::Stale, 40_000),
    target("B07", Profile::Replicas, 2_000),
    target("B08", Profile::Leaders, 8_000),
    target("B11", Profile::Replicas, 2_000),
    target("B12", Profile::Leaders, 2_000),
    target("B14", Profile::Replicas, 2_000),
    target("B17", Profile::Stale, 4_000),
    target("B20", Profile::Tails, 2_000),
    target("B43", Profile::Stale, 40_000),
];

/// Searches for a flaw.
///
/// # Errors
/// If the flaw cannot be switched on.
pub fn kill(target: Target, threads: usize) -> Result<Row, UnknownFlaw> {
    fall(target, 0, target.seeds, threads)
}

/// Confirms a table's rows by rerunning only the last seed that each counts, which must catch the flaw as the
/// row says. This takes seconds, where a search from seed 0 takes minutes. A row that is missing or no longer
/// holds is `None`, and its flaw needs a new search.
///
/// # Errors
/// If a flaw cannot be switched on.
pub fn confirm(
    text: &str,
    threads: usize,
    go_on: &(dyn Fn() -> bool + Sync),
) -> Result<Vec<Option<Row>>, UnknownFlaw> {
    let confirmed = numbered(threads, |index| {
        let target = TARGETS.get(usize::try_from(index).ok()?).filter(|_| go_on())?;
        Some(still_falls(*target, text))
    });
    let mut rows: Vec<Option<Row>> = vec![None; TARGETS.len()];
    for (index, row) in confirmed {
        rows[index as usize] = row?;
    }
    Ok(rows)
}

fn still_falls(target: Target, text: &str) -> Result<Option<Row>, UnknownFlaw> {
    let begin = format!("| {} ", target.id);
    let Some(line) = text.lines().find(|line| line.starts_with(&begin)) else { return Ok(None) };
    let seeds = line.split('|').nth(4).and_then(|seeds| seeds.trim().parse::<u64>().ok());
    let Some(last) = seeds.filter(|seeds| *seeds <= target.seeds).and_then(|seeds| seeds.checked_sub(1))
    else {
        return Ok(None);
    };
    let row = fall(target, last, 1, 1)?;
    Ok(Some(row).filter(|row| line_of(row).trim_end() == line))
}

/// Runs up to `count` seeds starting at `from`, until the flaw is caught.
fn fall(target: Target, from: u64, count: u64, threads: usize) -> Result<Row, UnknownFlaw> {
    let options = ScenarioOptions {
        profile: Some(target.profile),
        flaw: Some(target.id.to_owned()),
        ..ScenarioOptions::default()
    };
    let sweep = sweep(from, count, threads, &options, &|| true)?;
    let name = flaws().find(|(id, _)| *id == target.id).map_or("", |(_, name)| name);
    let killed = sweep.failed.and_then(|(_, outcome)| {
        let shrunk = shrink(&outcome, SHRINK_RUNS)?;
        Some(Killed {
            invariant: outcome.violation.as_ref()?.invariant.tag(),
            seeds: from + sweep.seeds,
            steps: outcome.place.step,
            steps_shrunk: shrunk.outcome.place.step,
            happenings: shrunk.outcome.script.happenings.len(),
            mischief: shrunk.outcome.script.mischief.len(),
        })
    });
    Ok(Row { target, name, killed })
}

/// The table in Markdown, as it appears in `specs/simulation.md`.
pub fn table(rows: &[Row]) -> String {
    let mut text = String::from(
        "| flaw | worlds | budget of seeds | seeds needed | invariant | steps | steps shrunk | faults and operations left | messages left |\n\
         |---|---|---|---|---|---|---|---|---|\n",
    );
    text.extend(rows.iter().map(line_of));
    text
}

fn line_of(row: &Row) -> String {
    let (id, name, target) = (row.target.id, row.name, row.target);
    let (worlds, budget) = (target.profile.name(), target.seeds);
    match &row.killed {
        Some(Killed { invariant, seeds, steps, steps_shrunk, happenings: entries, mischief }) => format!(
            "| {id} {name} | {worlds} | {budget} | {seeds} | {invariant} | {steps} | {steps_shrunk} | {entries} | {mischief} |\n"
        ),
        None => format!("| {id} {name} | {worlds} | {budget} | SURVIVED | - | - | - | - | - |\n"),
    }
}

#[cfg(all(test, feature = "flaws"))]
mod tests {
    use super::*;

    #[test]
    fn row_holds_as_long_as_its_last_seed_kills_as_it_says() {
        let target = TARGETS[3];
        let row = kill(target, 1).expect("there is such a flaw");
        let line = line_of(&row);
        assert_eq!(still_falls(target, &format!("before\n{line}after\n")), Ok(Some(row.clone())));
        let seeds = row.killed.expect("it falls").seeds;
        let other = line.replace(&format!("| {seeds} |"), &format!("| {} |", seeds + 40));
        assert_eq!(still_falls(target, &other), Ok(None), "{other}");
        assert_eq!(still_falls(target, "no such line"), Ok(None));
    }
}
