//! The JSON form of scenarios.

use serde_json::{Value, json};

use super::{Line, ParseError, Scenario, Step, text};

/// Parses a scenario.
pub(super) fn read(text: &str) -> Result<Scenario, ParseError> {
    let invalid = |error: serde_json::Error| ParseError {
        line: error.line(),
        because: format!("column {}: {error}; see specs/scenario.schema.json for the format", error.column()),
    };
    let scenario: Scenario = serde_json::from_str(text).map_err(invalid)?;
    let given: Value = serde_json::from_str(text).map_err(invalid)?;
    for (number, (given, line)) in
        (1..).zip(given["steps"].as_array().into_iter().flatten().zip(&scenario.steps))
    {
        if let Some(field) = ignored(given, line) {
            let because = format!(
                "step {number}: \"{field}\" is repeated, or is no field of \"{}\"; remove it",
                line.step
            );
            return Err(ParseError { line: 1, because });
        }
    }
    text::check(&scenario).map_err(|wrong| wrong.or_at_line(1))?;
    Ok(scenario)
}

/// A field that has no effect on a step. Serde passes over those of variants that have no fields or flattened ones, such as `"not": true`
/// beside `"see": "no-leader"`.
fn ignored<'a>(given: &'a Value, line: &Line) -> Option<&'a str> {
    if line.step == Step::Settle {
        return None;
    }
    let read = |step: Value| serde_json::from_value::<Line>(step).ok();
    let is_ambiguous = read(given.clone()).as_ref() != Some(line);
    let is_ignored = |(field, value): &(&String, &Value)| {
        let mut spoilt = given.clone();
        spoilt[field] = json!([[{"": []}]]);
        is_ambiguous && value.is_array() || read(spoilt).is_some()
    };
    given.as_object()?.iter().find(is_ignored).map(|(field, _)| field.as_str())
}
