//! `highwater conformance witness`: finds traces of the `isr` and `zab` models that match the cluster and
//! ensemble cases.

use std::path::PathBuf;

use highwater_conformance_suite::suite::Item;
use highwater_conformance_suite::witness::{self, Witness};
use highwater_model::trace::{html, text};

use crate::output::{self, Exit, Failure};

/// Searches for a trace for each case. For a single case, also shows the trace and can write it as a page. A
/// case with no trace and no documented reason is a violation.
pub(crate) fn run(page: &Option<PathBuf>, chosen: &[Item]) -> Result<Exit, Failure> {
    let [page] = output::open_all([("--html", page)])?;
    let reasons = witness::unwitnessed();
    let (witnessed, played): (Vec<&Item>, Vec<&Item>) =
        chosen.iter().partition(|item| witness::needs_witness(&item.scenario));
    let (mut lines, mut unexplained) = (Vec::new(), 0);
    let mut found: Vec<(&Item, Witness)> = Vec::new();
    for item in &witnessed {
        let id = item.id.as_str();
        lines.push(match (witness::of(&item.scenario), reasons.get(id)) {
            (Ok(witness), _) => {
                let line = format!("{id}: {} actions for {} moments", witness.actions(), witness.moments);
                found.push((item, witness));
                line
            }
            (Err(_), Some(reason)) => format!("{id}: none: {reason}"),
            (Err(why), None) => {
                unexplained += 1;
                format!("{id}: NONE, and conformance/unwitnessed.txt has no reason: {why}")
            }
        });
    }
    if !played.is_empty() {
        lines.push(format!(
            "{} quorum and candidate cases run directly on the model: highwater conformance --target model",
            played.len()
        ));
    }
    lines.push(format!(
        "{} of {} cluster and ensemble cases have a matching execution in the model isr or zab",
        found.len(),
        witnessed.len()
    ));

    let story = match (chosen, found.as_slice()) {
        ([_], [(item, witness)]) => Some(witness.story(&item.id, &item.scenario)),
        _ => None,
    };
    let witnessed =
        story.as_ref().map(|story| text::render(story, &output::text_style()) + "\n").unwrap_or_default();
    let witnessed = format!("{witnessed}{}\n", lines.join("\n"));
    match (&page, &story) {
        (None, _) => output::print_styled(&witnessed)?,
        (Some(page), Some(story)) => {
            page.write(&html::render(story))?;
            if !page.is_stdout() {
                output::print_styled(&witnessed)?;
            }
        }
        (Some(page), None) => {
            page.leave("a page shows one execution: name a single case that has one")?;
            output::print_styled(&witnessed)?;
        }
    }
    Ok(match (unexplained, found.len()) {
        (0, 0) => Exit::Incomplete,
        (0, _) => Exit::Holds,
        _ => Exit::Violated,
    })
}
