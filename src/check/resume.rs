//! Resumes a search without a rule that was begun at the default bounds, as earlier releases did.

use std::fs;
use std::path::Path;

use highwater_model::check::Options;
use highwater_model::family::{Entry, Planned, Request, Switch};
use serde_json::{Deserializer, Value};

use crate::arguments::CheckArguments;

/// The searches at the default bounds, if the checkpoint is of their first. Loading it reports a damaged or missing one.
pub(super) fn at_default_bounds(
    model: &dyn Entry,
    request: &Request,
    arguments: &CheckArguments,
) -> Option<Vec<Box<dyn Planned>>> {
    let is_bare = matches!(request.switch, Switch::Without(_)) && request.bounds.is_empty();
    let directory = arguments.saving.checkpoint.as_ref().filter(|_| arguments.saving.resume && is_bare)?;
    let saved = fs::read_dir(directory).ok()?.find_map(|entry| parameters(&entry.ok()?.path()))?;
    // With any bound given, the others are the defaults.
    let bound = saved
        .iter()
        .find_map(|(name, value)| Some((name.strip_prefix("--")?.to_owned(), value.parse().ok()?)))?;
    let planned = model.plan(&Request { bounds: vec![bound], ..request.clone() }).ok()?;
    let options = Options { symmetry: !arguments.no_symmetry, ..Options::default() };
    planned.first()?.charter(&options).0.iter().all(|parameter| saved.contains(parameter)).then_some(planned)
}

fn parameters(file: &Path) -> Option<Vec<(String, String)>> {
    let text =
        file.extension().filter(|kind| *kind == "manifest").and_then(|_| fs::read_to_string(file).ok())?;
    let mut manifest: Value = Deserializer::from_str(&text).into_iter().next()?.ok()?;
    serde_json::from_value(manifest.get_mut("charter")?.take()).ok()
}
