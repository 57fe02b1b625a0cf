//! The models with their bounds, rules and flaws, for the page's menus.

use highwater_model::family::Card;
use serde_json::{Value, json};

pub(crate) fn models() -> Value {
    highwater_model::catalogue().iter().map(|entry| model(&entry.card())).collect()
}

fn model(card: &Card) -> Value {
    let bounds = card.bounds.iter().map(
        |bound| json!({ "name": bound.name, "summary": bound.summary, "min": bound.min, "max": bound.max }),
    );
    let rules = card
        .rules
        .iter()
        .map(|rule| json!({ "name": rule.name, "clause": rule.clause, "summary": rule.summary }));
    let flaws = card.flaws.iter().map(|flaw| {
        json!({
            "id": flaw.id,
            "name": flaw.name,
            "summary": flaw.summary,
            "rule": flaw.rule,
            "property": flaw.breaks.first().map(|(property, _)| property),
            "legal": flaw.legal,
            "source": flaw.source,
        })
    });
    json!({
        "name": card.name,
        "summary": card.summary,
        "bounds": bounds.collect::<Value>(),
        "rules": rules.collect::<Value>(),
        "flaws": flaws.collect::<Value>(),
    })
}
