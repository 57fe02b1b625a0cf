//! The queries of the page.

use std::sync::atomic::AtomicBool;

use highwater_model::family::Usage;
use highwater_model::trace::layout::Frame;
use highwater_model::trace::svg;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::run::Run;
use crate::setup::Setup;
use crate::{catalogue, compare, guides, search, view};

/// Twice the page's limit for a trace, whose quotes and line ends are escaped in a query.
pub(crate) const QUERY_BYTES_MAX: usize = 8 << 20;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum Query {
    Catalogue {},
    View { run: Run, at: usize },
    Follow { run: Run, setup: Box<Setup> },
    Search { run: Run, property: Option<String>, seconds: Option<u64> },
    Export { run: Run, format: Format },
    Import { text: String },
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Format {
    Scenario,
    Itf,
    Svg,
}

/// Answers a query with `{"ok": VALUE}` or `{"error": MESSAGE}`. Setting `cancel` ends a search as incomplete.
pub fn answer(query: &str, cancel: &AtomicBool) -> String {
    match evaluate(query, cancel) {
        Ok(value) => json!({ "ok": value }),
        Err(Usage(message)) => json!({ "error": message }),
    }
    .to_string()
}

fn evaluate(query: &str, cancel: &AtomicBool) -> Result<Value, Usage> {
    if query.len() > QUERY_BYTES_MAX {
        return Err(Usage(format!("a query has at most {QUERY_BYTES_MAX} bytes")));
    }
    match serde_json::from_str(query).map_err(|error| Usage(format!("not a valid query: {error}")))? {
        Query::Catalogue {} => Ok(json!({ "models": catalogue::models(), "guides": guides::all()? })),
        Query::View { run, at } => view::of(&run.replay(&run.setup.open()?)?, at),
        Query::Follow { run, setup } => {
            let model = setup.open()?;
            let (path, skipped) = compare::follow(&run.replay(&run.setup.open()?)?, &model)?;
            Ok(json!({ "run": path.run(), "skipped": skipped }))
        }
        Query::Search { run, property, seconds } => {
            search::shortest(run.replay(&run.setup.open()?)?, property.as_deref(), seconds, cancel)
        }
        Query::Export { run, format } => {
            let execution = run.replay(&run.setup.open()?)?.execution()?;
            Ok(Value::String(match format {
                Format::Scenario => execution.scenario()?,
                Format::Itf => execution.itf(),
                Format::Svg => {
                    svg::render_explained(&execution.story, &execution.explanation, &Frame::default())
                }
            }))
        }
        Query::Import { text } => Ok(json!(Run::of_trace(&text)?)),
    }
}
