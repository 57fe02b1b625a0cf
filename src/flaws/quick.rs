//! `highwater flaws --check --quick`: which flaws the searches of `check --quick` find.

use highwater_model::check::{Options, PropertyVerdict, Verdict};
use highwater_model::family::{Entry, Searches, Switch};
use serde_json::json;

use crate::output::{self, Exit, Failure, Sink};

/// The flaws that need larger bounds, by model. They count as missed, but do not fail the command.
const OUT_OF_REACH: &[(&str, &str)] = &[("kraft-voters", "F01"), ("raft-members", "F01")];

pub(super) fn check(
    entries: &[&dyn Entry],
    options: &Options<'_>,
    json: Option<&Sink>,
) -> Result<Exit, Failure> {
    let (mut rows, mut found, mut incomplete, mut unexpected) = (Vec::new(), 0_u32, 0, 0);
    for &entry in entries {
        let model = entry.name();
        for id in entry.card().flaws.iter().map(|flaw| flaw.id) {
            let (verdict, violated) = search(entry, id, options)?;
            let (word, detail) = match verdict {
                Verdict::Violated => {
                    found += 1;
                    ("found", violated.join(", "))
                }
                Verdict::Incomplete => {
                    incomplete += 1;
                    ("INCOMPLETE", "a search was cut short".to_owned())
                }
                Verdict::Holds if OUT_OF_REACH.contains(&(model, id)) => {
                    ("missed", "needs larger bounds".to_owned())
                }
                Verdict::Holds => {
                    unexpected += 1;
                    ("MISSED", "the quick bounds should find it".to_owned())
                }
            };
            if !json.is_some_and(Sink::is_stdout) {
                output::print(&format!("{word:<10} {model:<14} {id:<5} {detail}\n"))?;
            }
            rows.push(json!({"id": id, "model": model, "result": word.to_lowercase(), "violated": violated}));
        }
    }
    let total = rows.len() as u32;
    let (missed, percent) = (total - found - incomplete, 100.0 * f64::from(found) / f64::from(total));
    let summary = format!(
        "{total} flaws: {found} found ({percent:.1} %), {missed} missed ({unexpected} unexpectedly), {incomplete} incomplete\n\
         flaws that only a plain specification or the reference has are not counted, and `check` finds none of them\n"
    );
    let report = json!({"flaws": rows, "found": found, "missed": missed, "unexpected": unexpected, "incomplete": incomplete});
    output::report(json, &report, &summary)?;
    Ok(match (unexpected, incomplete) {
        (0, 0) => Exit::Holds,
        (0, _) => Exit::Incomplete,
        _ => Exit::Violated,
    })
}

/// Runs the quick searches with a flaw until one fails. Returns the verdict, and the properties that this one violates.
fn search(entry: &dyn Entry, id: &str, options: &Options<'_>) -> Result<(Verdict, Vec<String>), Failure> {
    let mut verdict = Verdict::Holds;
    for search in entry.plan_quick(&Switch::Flaw(id.to_owned()), Searches::Both)? {
        let run = search.run(options);
        match run.verdict {
            Verdict::Holds => {}
            Verdict::Incomplete => verdict = Verdict::Incomplete,
            Verdict::Violated => {
                let violated = run
                    .properties
                    .into_iter()
                    .filter(|property| property.verdict == PropertyVerdict::Violated);
                return Ok((Verdict::Violated, violated.map(|property| property.name).collect()));
            }
        }
    }
    Ok((verdict, Vec::new()))
}
