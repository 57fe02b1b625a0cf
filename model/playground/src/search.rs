//! The shortest way from the end of a path to a violation.

use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use highwater_model::check::{DEADLOCK, Options, Stop};
use highwater_model::family::Usage;
use serde_json::{Value, json};

use crate::run::Path;

const SECONDS_MAX: u64 = 30;
const MEMORY_BYTES_MAX: u64 = 512 << 20;

/// Searches take turns, so that the memory limit holds for the whole process.
static TURN: Mutex<()> = Mutex::new(());

/// Searches for a violation of `property`, or else of any. `seconds` can only lower the time limit.
pub(crate) fn shortest(
    mut path: Path<'_>,
    property: Option<&str>,
    seconds: Option<u64>,
    cancel: &AtomicBool,
) -> Result<Value, Usage> {
    let stepper = &path.model.stepper;
    let mut wanted = stepper.properties();
    wanted.retain(|known| known.kind != "sometimes" && property.is_none_or(|name| name == known.name));
    let has_safety = wanted.iter().any(|known| known.kind == "always");
    let has_liveness = wanted.iter().any(|known| known.kind == "leads-to");
    if let (Some(name), false, false) = (property, has_safety, has_liveness) {
        return Err(Usage(format!("{name} is not a property that can be violated at these bounds")));
    }
    let time = Duration::from_secs(seconds.unwrap_or(SECONDS_MAX).min(SECONDS_MAX));
    let mut options = Options {
        time_max: Some(time),
        memory_bytes_max: Some(MEMORY_BYTES_MAX),
        cancel: Some(cancel),
        ..Options::default()
    };
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let from = path.steps.last().map(|step| step.after.clone());
    let mut search = |liveness, stop| {
        let searched = stepper.search(from.as_ref(), liveness, &Options { stop, ..options });
        options.time_max = options.time_max.map(|left| left.saturating_sub(searched.elapsed));
        searched
    };
    let stop = if property.is_some() { Stop::Decided(property.as_slice()) } else { Stop::FirstViolation };
    let (mut states, mut is_complete) = (0, true);
    for liveness in [has_safety.then_some(false), has_liveness.then_some(true)].into_iter().flatten() {
        let mut searched = search(liveness, stop);
        // A deadlock ends that search, but is no violation here.
        if property.is_none() && matches!(&searched.violations[..], [only] if only.property == DEADLOCK) {
            searched = search(liveness, Stop::Exhausted);
        }
        searched.violations.retain(|violation| wanted.iter().any(|known| known.name == violation.property));
        states = searched.unique.max(states);
        is_complete &= searched.cut.is_none() && searched.violations.is_empty();
        let paths = searched
            .violations
            .into_iter()
            .filter_map(|violation| Some((violation.property, violation.path?)));
        if let Some((property, (start, steps))) = paths.min_by_key(|(_, (_, steps))| steps.len()) {
            if from.is_none() {
                path.start = start;
            }
            for found in steps {
                path.take(|_, step| *step == found)?;
            }
            return Ok(
                json!({ "verdict": "violated", "states": states, "property": property, "run": path.run() }),
            );
        }
    }
    Ok(json!({ "verdict": if is_complete { "holds" } else { "incomplete" }, "states": states }))
}
