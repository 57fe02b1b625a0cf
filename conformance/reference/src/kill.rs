//! The kill matrix: every flaw in the reference's cores against every case. It needs the cargo feature
//! `flaws`.
//!
//! A suite that cannot fail proves nothing. A flaw is killed when a case fails with it, on an expectation or
//! an invariant. The case's demand does not matter, because whatever a target offers must work. An
//! inconclusive case kills nothing, since a broken target gives no verdict. The control, the unmodified
//! reference, must pass everything.
//!
//! `conformance/survivors.txt` lists the surviving flaws, each with a reason. It is a violation if an
//! unlisted flaw survives, if a listed flaw is killed, or if a case passes with a flaw that it names in
//! `kills:`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use highwater_conformance_suite::results::{Outcome, Report, Verdict};
use highwater_conformance_suite::selection::reasons;
use highwater_conformance_suite::suite::{Item, Observer, Options, Registry, Silent, run};

/// The known survivors.
pub const SURVIVORS: &str = include_str!("../survivors.txt");

/// A flaw of the reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flaw {
    /// Such as `A01`.
    pub id: &'static str,
    /// Such as `commit-old-epoch`.
    pub name: &'static str,
    /// The cores that it breaks.
    pub cores: Vec<&'static str>,
}

/// All flaws of the reference, sorted by id. A flaw may be in several cores. Empty without the feature
/// `flaws`.
#[cfg(not(feature = "flaws"))]
pub fn flaws() -> Vec<Flaw> {
    Vec::new()
}

/// All flaws of the reference, sorted by id. A flaw may be in several cores. Empty without the feature
/// `flaws`.
#[cfg(feature = "flaws")]
pub fn flaws() -> Vec<Flaw> {
    // The matrix shows the flaws of voter changes, snapshots and pre-vote apart.
    let part = |id: &str| if id.starts_with('F') { "reconfig" } else { "quorum" };
    let quorum = highwater_core::quorum::QUORUM_FLAWS.iter().map(|flaw| (flaw.id, flaw.name, part(flaw.id)));
    let partition = highwater_core::partition::FLAWS.iter().map(|flaw| (flaw.id, flaw.name, "partition"));
    let controller = highwater_core::controller::FLAWS.iter().map(|flaw| (flaw.id, flaw.name, "controller"));
    let zab = highwater_core::zab::FLAWS.iter().map(|flaw| (flaw.id, flaw.name, "zab"));
    let coordination = highwater_core::coordination::FLAWS.iter();
    let coordination = coordination.map(|flaw| (flaw.id, flaw.name, "coordination"));
    let mut flaws: BTreeMap<&str, Flaw> = BTreeMap::new();
    for (id, name, core) in quorum.chain(partition).chain(controller).chain(zab).chain(coordination) {
        flaws.entry(id).or_insert_with(|| Flaw { id, name, cores: Vec::new() }).cores.push(core);
    }
    flaws.into_values().collect()
}

/// The results of all cases for one flaw.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    /// The flaw.
    pub flaw: Flaw,
    /// The cases that fail with it, sorted by id.
    pub killers: Vec<String>,
    /// Where the first of them fails.
    pub first: Option<String>,
    /// The cases in which the target broke.
    pub broke: Vec<String>,
    /// The cases that claim to kill it, but do so neither here nor in the model.
    pub missed: Vec<String>,
}

/// The results of all cases for all flaws.
#[derive(Debug, Clone, PartialEq)]
pub struct Matrix {
    /// The results for the unmodified reference.
    pub control: Report,
    /// One row per flaw, sorted by id.
    pub rows: Vec<Row>,
}

/// Plays `items` with each flaw.
///
/// # Errors
/// If the target cannot be opened, or this build has no flaws.
pub fn matrix(
    registry: &Registry,
    items: &[Item],
    options: &Options,
    observer: &dyn Observer,
) -> Result<Matrix, String> {
    let flaws = flaws();
    if flaws.is_empty() {
        return Err(
            "the kill matrix needs the flaws, which this build lacks; build them in with `cargo build --release --features flaws`".to_owned()
        );
    }
    let control = run(&registry.open("reference", None)?, items, options, observer)?;
    let mut rows = Vec::new();
    for flaw in flaws {
        if !observer.goes_on() {
            break;
        }
        // A quorum-only reference has no broker flaws, so those survive.
        let target = registry.open("reference", Some(flaw.id)).ok();
        let report = target.map(|target| run(&target, items, options, observer)).transpose()?;
        let mut row = Row::of(flaw, report.as_ref(), items);
        // Some kills show only on the model, so check there too.
        row.missed.retain(|id| !fails_on_model(registry, items, id, row.flaw.id, options));
        rows.push(row);
    }
    Ok(Matrix { control, rows })
}

fn fails_on_model(registry: &Registry, items: &[Item], id: &str, flaw: &str, options: &Options) -> bool {
    let Ok(model) = registry.open("model", Some(flaw)) else { return false };
    let item: Vec<Item> = items.iter().filter(|item| item.id == id).cloned().collect();
    let report = run(&model, &item, options, &Silent);
    report.is_ok_and(|report| report.totals.fail > 0)
}

impl Row {
    fn of(flaw: Flaw, report: Option<&Report>, items: &[Item]) -> Self {
        let cases = || report.into_iter().flat_map(|report| &report.cases);
        let is_killer =
            |case: &&highwater_conformance_suite::results::CaseReport| case.verdict == Verdict::Fail;
        let killers: Vec<String> = cases().filter(is_killer).map(|case| case.id.clone()).collect();
        let failure = cases().find(is_killer).and_then(|case| case.failure.as_ref());
        let first = failure.map(|failure| match &failure.invariant {
            Some(invariant) => format!("line {}: {invariant}", failure.line),
            None => format!("line {}: {}", failure.line, failure.step),
        });
        let broke = cases().filter(|case| case.verdict == Verdict::Inconclusive).map(|case| case.id.clone());
        let names = |item: &&Item| item.scenario.kills.iter().any(|id| id == flaw.id);
        let was_played =
            |item: &&Item| cases().any(|case| case.id == item.id && case.verdict != Verdict::Skip);
        let missed = items.iter().filter(names).filter(was_played).filter(|item| !killers.contains(&item.id));
        let missed = missed.map(|item| item.id.clone()).collect();
        Self { missed, broke: broke.collect(), killers, first, flaw }
    }

    /// Whether any case fails with the flaw.
    pub fn is_killed(&self) -> bool {
        !self.killers.is_empty()
    }
}

impl Matrix {
    /// Returns the violations, each with its fix. Each line of `survivors` has a flaw and the reason why no
    /// case kills it.
    ///
    /// # Errors
    /// If `survivors` is invalid.
    pub fn complaints(&self, survivors: &str) -> Result<Vec<String>, String> {
        let known = self.known(survivors)?;
        let mut complaints = Vec::new();
        if self.control.outcome != Outcome::Holds {
            complaints.push(
                "the reference fails without any flaw; see `highwater conformance --target reference`"
                    .to_owned(),
            );
        }
        for row in &self.rows {
            let id = row.flaw.id;
            match (row.is_killed(), known.contains_key(id)) {
                (false, false) => complaints.push(format!(
                    "{id} {} survives; write a case that fails with it, or say in conformance/survivors.txt why none can",
                    row.flaw.name
                )),
                (true, true) => complaints.push(format!(
                    "{id} is listed in conformance/survivors.txt, but {} kills it; remove the line",
                    row.killers.join(" ")
                )),
                _ => {}
            }
            for case in &row.missed {
                complaints
                    .push(format!("{case} should kill {id}, but passes with it; correct its `kills:` line"));
            }
        }
        Ok(complaints)
    }

    fn known(&self, survivors: &str) -> Result<BTreeMap<String, String>, String> {
        let all = flaws();
        reasons(survivors, |id| {
            let is_known = all.iter().any(|flaw| flaw.id == id);
            if is_known { Ok(()) } else { Err(format!("the reference has no flaw {id}; remove the line")) }
        })
    }

    /// Renders the Markdown table for `specs/conformance.md`.
    ///
    /// # Errors
    /// If `survivors` is invalid.
    pub fn table(&self, survivors: &str) -> Result<String, String> {
        let known = self.known(survivors)?;
        let mut text = String::from("| flaw | cores | killed by | where | and by |\n|---|---|---|---|---|\n");
        for row in &self.rows {
            let Flaw { id, name, cores } = &row.flaw;
            let cores = cores.join(", ");
            let _ = match (row.killers.split_first(), known.get(*id)) {
                (Some((first, others)), _) => {
                    let place = row.first.as_deref().unwrap_or("").replace('|', "\\|");
                    let others = if others.is_empty() { "-".to_owned() } else { others.join(" ") };
                    writeln!(text, "| {id} {name} | {cores} | {first} | {place} | {others} |")
                }
                (None, Some(reason)) => writeln!(text, "| {id} {name} | {cores} | survives | {reason} | - |"),
                (None, None) => writeln!(text, "| {id} {name} | {cores} | SURVIVES | - | - |"),
            };
        }
        let killed = self.rows.iter().filter(|row| row.is_killed()).count();
        let _ = writeln!(
            text,
            "\n{killed} of {} flaws are killed by {} cases.",
            self.rows.len(),
            self.control.totals.pass
        );
        Ok(text)
    }
}

#[cfg(all(test, feature = "flaws"))]
mod tests {
    use super::*;
    use highwater_conformance_suite::suite::all;

    fn of(text: &str) -> Matrix {
        let mut items = all().expect("cases");
        items.retain(|item| item.id == "KH-01");
        items[0].text = text.to_owned();
        items[0].scenario = highwater_conformance_suite::scenario::parse(text).expect("a scenario");
        matrix(&crate::registry(), &items, &Options::default(), &Silent).expect("a matrix")
    }

    const IDLE: &str = "title: t\nkills: A06\nquorum: n1 n2 n3\ncampaign n1\n";

    #[test]
    fn survivor_that_nobody_expects_is_complained_of() {
        let complaints = of(IDLE).complaints("").expect("complaints");
        assert!(
            complaints.iter().any(|text| text.starts_with("A01 commit-old-epoch survives")),
            "{complaints:?}"
        );
        assert!(
            complaints
                .contains(&"KH-01 should kill A06, but passes with it; correct its `kills:` line".to_owned())
        );
        // In any scenario, a leader elects itself alone with E40 and commits alone with E41.
        let dies = |flaw: &&Flaw| matches!(flaw.id, "E40" | "E41");
        assert_eq!(flaws().iter().filter(dies).count(), 2);
        let known: String =
            flaws().iter().filter(|flaw| !dies(flaw)).map(|flaw| format!("{} not yet\n", flaw.id)).collect();
        assert_eq!(of(IDLE).complaints(&known).expect("complaints").len(), 1);
    }

    #[test]
    fn flaw_that_dies_although_it_is_expected_to_survive_is_complained_of() {
        let text = highwater_conformance_suite::case::SOURCES
            .iter()
            .find(|source| source.id == "KH-01")
            .expect("KH-01")
            .text;
        let complaints = of(text).complaints("A01 no case yet").expect("complaints");
        assert!(
            complaints.contains(
                &"A01 is listed in conformance/survivors.txt, but KH-01 kills it; remove the line".to_owned()
            ),
            "{complaints:?}"
        );
        assert!(
            of(text)
                .complaints("A99 x")
                .expect_err("no flaw")
                .contains("line 1: the reference has no flaw A99")
        );
    }

    #[test]
    fn table_names_the_first_case_that_kills_and_where() {
        let text = highwater_conformance_suite::case::SOURCES
            .iter()
            .find(|source| source.id == "KH-01")
            .expect("KH-01")
            .text;
        let table = of(text).table("").expect("a table");
        assert!(table.contains("| A01 commit-old-epoch | quorum | KH-01 | line "), "{table}");
    }
}
