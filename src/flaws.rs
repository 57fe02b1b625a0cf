//! `highwater flaws`: the catalogue of flaws, and the kill matrix of the models.

mod quick;

use std::fmt::Write as _;
use std::path::Path;

use comfy_table::{ContentArrangement, Table, presets};
use highwater_model::catalogue;
use highwater_model::check::{Options, PropertyVerdict, Verdict};
use highwater_model::family::{self, Card, ControlReport, Entry, FlawReport};
use serde_json::{Value, json};

use crate::arguments::FlawsArguments;
use crate::output::{self, Exit, Failure, Sink};
use crate::{searching, specifications};

pub(crate) fn run(arguments: &FlawsArguments) -> Result<Exit, Failure> {
    let (model, json) = model_and_json(arguments);
    let json = json.map(Sink::open).transpose()?;
    let entries: Vec<&'static dyn Entry> = match model {
        Some(name) => vec![specifications::find_model(name)?],
        None => catalogue().to_vec(),
    };
    if arguments.quick {
        return quick::check(&entries, &searching::options(&arguments.resources)?, json.as_ref());
    }
    if arguments.check {
        return check(&entries, arguments, json.as_ref());
    }
    let cards: Vec<Card> = entries.iter().map(|entry| entry.card()).collect();
    let mut text = list(&cards);
    if model.is_none() {
        let commands = specifications::NAMES.map(|name| format!("`cargo spec {name} --help`"));
        let _ = writeln!(text, "in a checkout, {} list more", commands.join(" and "));
    }
    output::report(json.as_ref(), &list_json(&cards), &text)?;
    Ok(Exit::Holds)
}

/// In `flaws --json kraft`, the word after the flag names a model and not a file.
fn model_and_json(arguments: &FlawsArguments) -> (Option<&str>, Option<&Path>) {
    let (model, json) = (arguments.model.as_deref(), arguments.json.as_deref());
    match json.and_then(Path::to_str) {
        Some(name) if model.is_none() && family::find(name).is_ok() => (Some(name), Some(Path::new("-"))),
        _ => (model, json),
    }
}

fn list(cards: &[Card]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Dynamic).set_header([
        "id",
        "model",
        "flaw",
        "violates (steps)",
    ]);
    for flaw in cards.iter().flat_map(|card| &card.flaws) {
        let breaks =
            flaw.breaks.iter().map(|(property, steps)| format!("{property} {steps}")).collect::<Vec<_>>();
        let legal = if flaw.legal { " [legal loss]" } else { "" };
        table.add_row([
            flaw.id.to_owned(),
            flaw.model.to_owned(),
            format!("{}{legal}: {}", flaw.name, flaw.summary),
            breaks.join("\n"),
        ]);
    }
    let count = cards.iter().map(|card| card.flaws.len()).sum::<usize>();
    format!(
        "{table}\n{count} flaws; `highwater check MODEL --flaw ID` shows one, and specs/flaws/ describes each\n"
    )
}

fn list_json(cards: &[Card]) -> Value {
    let flaws: Vec<_> = cards
        .iter()
        .flat_map(|card| &card.flaws)
        .map(|flaw| {
            let breaks: Vec<_> = flaw
                .breaks
                .iter()
                .map(|(property, steps)| json!({"claim": property, "steps": steps}))
                .collect();
            json!({
                "id": flaw.id, "model": flaw.model, "name": flaw.name, "summary": flaw.summary,
                "rule": flaw.rule, "breaks": breaks, "keeps": flaw.keeps, "legal": flaw.legal,
                "source": flaw.source,
            })
        })
        .collect();
    json!({ "flaws": flaws })
}

/// Runs the matrix. A survivor or a broken control is a violation. A search that is cut short is incomplete,
/// never a pass.
fn check(
    entries: &[&'static dyn Entry],
    arguments: &FlawsArguments,
    json: Option<&Sink>,
) -> Result<Exit, Failure> {
    let options = searching::options(&arguments.resources)?;
    let mut matrix = Matrix::default();
    let show = |line: String| if json.is_some_and(Sink::is_stdout) { Ok(()) } else { output::print(&line) };
    for entry in entries {
        let card = entry.card();
        for flaw in &card.flaws {
            let row = entry.check_flaw(flaw.id, &options)?;
            show(flaw_line(&row))?;
            matrix.flaws.push(row);
        }
        for (name, _) in &card.controls {
            let row = entry.check_control(name, &Options { ..options })?;
            show(control_line(&row))?;
            matrix.controls.push(row);
        }
        matrix.gaps.extend(gaps(&card));
    }
    output::report(json, &matrix.json(), &matrix.summary())?;
    Ok(matrix.exit())
}

/// The rules and the `always` and `leads-to` properties that no flaw breaks. Each needs such a flaw.
fn gaps(card: &Card) -> Vec<String> {
    let rules = card
        .rules
        .iter()
        .filter(|rule| !card.flaws.iter().any(|flaw| flaw.rule == rule.name))
        .map(|rule| format!("{}: no flaw breaks the rule {}", card.name, rule.name));
    let broken = |property: &str| {
        card.flaws.iter().any(|flaw| flaw.breaks.iter().any(|(broken, _)| *broken == property))
    };
    let properties = card
        .claims
        .iter()
        .filter(|property| property.kind != "sometimes" && !broken(property.name))
        .map(|property| format!("{}: no flaw breaks the property {}", card.name, property.name));
    rules.chain(properties).collect()
}

#[derive(Default)]
struct Matrix {
    flaws: Vec<FlawReport>,
    controls: Vec<ControlReport>,
    gaps: Vec<String>,
}

impl Matrix {
    fn exit(&self) -> Exit {
        let flaws = self.flaws.iter().map(|flaw| verdict(flaw.killed, flaw.incomplete));
        let controls = self.controls.iter().map(|control| verdict(control.green, control.incomplete));
        let rows: Vec<Verdict> = flaws.chain(controls).collect();
        if rows.contains(&Verdict::Violated) || !self.gaps.is_empty() {
            Exit::Violated
        } else if rows.contains(&Verdict::Incomplete) {
            Exit::Incomplete
        } else {
            Exit::Holds
        }
    }

    fn summary(&self) -> String {
        let mut text = String::new();
        for gap in &self.gaps {
            let _ = writeln!(text, "GAP       {gap}");
        }
        let survivors = self.flaws.iter().filter(|flaw| !flaw.killed).count();
        let red = self.controls.iter().filter(|control| !control.green).count();
        let _ = writeln!(
            text,
            "{} flaws: {} killed, {survivors} survived; {} controls: {} green, {red} red; {} gaps",
            self.flaws.len(),
            self.flaws.len() - survivors,
            self.controls.len(),
            self.controls.len() - red,
            self.gaps.len(),
        );
        text
    }

    fn json(&self) -> Value {
        json!({"flaws": self.flaws, "controls": self.controls, "gaps": self.gaps})
    }
}

/// A row with the expected result holds, even if a search that it did not need was cut short.
fn verdict(as_it_should_be: bool, incomplete: bool) -> Verdict {
    match (as_it_should_be, incomplete) {
        (true, _) => Verdict::Holds,
        (false, true) => Verdict::Incomplete,
        (false, false) => Verdict::Violated,
    }
}

fn flaw_line(row: &FlawReport) -> String {
    let verdict = match verdict(row.killed, row.incomplete) {
        Verdict::Holds => "killed",
        Verdict::Incomplete => "INCOMPLETE",
        Verdict::Violated => "SURVIVED",
    };
    let breaks = row.breaks.iter().map(|broken| match (broken.verdict, broken.steps) {
        (PropertyVerdict::Violated, Some(steps)) if steps == broken.steps_expected => {
            format!("{} ({steps})", broken.claim)
        }
        (PropertyVerdict::Violated, steps) => format!(
            "{} (in {} steps, expected {})",
            broken.claim,
            steps.map_or("?".to_owned(), |steps| steps.to_string()),
            broken.steps_expected
        ),
        (verdict, _) => format!("{} ({verdict:?}, expected a violation)", broken.claim),
    });
    let lost = row
        .keeps
        .iter()
        .filter(|kept| kept.verdict != PropertyVerdict::Holds)
        .map(|kept| format!("{} ({:?}, must hold)", kept.claim, kept.verdict));
    let reported = breaks.chain(lost).collect::<Vec<_>>().join(", ");
    format!("{verdict:<10} {:<14} {:<5} {reported}\n", row.model, row.id)
}

fn control_line(row: &ControlReport) -> String {
    let verdict = match verdict(row.green, row.incomplete) {
        Verdict::Holds => "green",
        Verdict::Incomplete => "INCOMPLETE",
        Verdict::Violated => "RED",
    };
    let broken =
        if row.violated.is_empty() { String::new() } else { format!(" breaks {}", row.violated.join(", ")) };
    format!("{verdict:<10} {:<14} control {}{broken}\n", row.model, row.name)
}
