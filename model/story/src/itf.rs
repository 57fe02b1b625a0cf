//! The Informal Trace Format of Apalache and Quint (Apalache's ADR-015).
//!
//! A trace lists variables, and their values in each state. Integers are `{"#bigint": "1"}`. The format has no null, so
//! an absent value is the variant `None`, as in Quint.

use serde_json::{Map, Value, json};

use crate::explain::Explanation;
use crate::{Heading, Lane, LaneKind, LaneView, Scene, Step, Story, words};

/// The variable in which `quint run --mbt` names each step's action.
const ACTION: &str = "mbt::actionTaken";
const META: &str = "#meta";
/// A map with more keys is not drawn as a lane for each.
const LANES_MAX: usize = 8;

/// Writes `story` as a trace. Each field of a state is a variable. `origin` goes into the metadata as `highwater`.
pub fn render(story: &Story, explanation: &Explanation, origin: &Value) -> String {
    let state = |index: usize| {
        let mut state = json!({ META: { "index": index } });
        let step = index.checked_sub(1).map(|step| &story.steps[step]);
        if let Some(remark) = explanation.remark(index) {
            state[META]["forbidden"] = remark.into();
        }
        state[ACTION] = step.map_or("init", |step| &step.action).into();
        match &words::scene(story, index).state {
            Value::Object(fields) => fields.iter().for_each(|(name, value)| state[name] = encode(value)),
            other => state["state"] = encode(other),
        }
        state
    };
    let states: Vec<Value> = (0..=story.steps.len()).map(state).collect();
    let names = states[0].as_object().into_iter().flat_map(Map::keys).filter(|name| *name != META);
    let mut trace = json!({
        META: {
            "format": "ITF",
            "format-description": "https://apalache-mc.org/docs/adr/015adr-trace.html",
            "source": words::subject(story),
            "status": if words::ending(story) == words::Ending::Violation { "violation" } else { "ok" },
            "description": format!("{}. {}", words::outcome(story), explanation.summary.join(" ")).trim_end(),
        },
        "vars": names.collect::<Vec<_>>(),
        "states": states,
    });
    // Some readers take only strings as further metadata.
    if !origin.is_null() {
        trace[META]["highwater"] = origin.to_string().into();
    }
    if let Some(state) = story.loop_to {
        trace["loop"] = state.into();
    }
    format!("{trace:#}\n")
}

fn encode(value: &Value) -> Value {
    match value {
        Value::Null => json!({"tag": "None", "value": {"#tup": []}}),
        Value::Number(number) => json!({"#bigint": number.to_string()}),
        Value::Array(items) => items.iter().map(encode).collect(),
        Value::Object(fields) => fields.iter().map(|(name, value)| (name.clone(), encode(value))).collect(),
        Value::Bool(_) | Value::String(_) => value.clone(),
    }
}

/// A value as plain JSON: sets and tuples become arrays, and `Some` and `None` their content.
pub fn plain(value: &Value) -> Value {
    let Value::Object(fields) = value else {
        return value.as_array().map_or_else(|| value.clone(), |items| items.iter().map(plain).collect());
    };
    if let Some(number) = value["#bigint"].as_str().and_then(|digits| digits.parse::<i64>().ok()) {
        return number.into();
    }
    match (fields.get("#set").or(fields.get("#tup")), value["tag"].as_str()) {
        (Some(items), _) => plain(items),
        (_, Some("Some")) => plain(&value["value"]),
        (_, Some("None")) => Value::Null,
        _ => fields.iter().map(|(name, value)| (name.clone(), plain(value))).collect(),
    }
}

/// Reads any trace as a story of the kind `path`, whose states keep their values as they are. If some variables map
/// the same few keys, each key gets a lane.
///
/// # Errors
/// Says where the trace departs from the format.
pub fn read(trace: &Value) -> Result<Story, String> {
    let names = trace["vars"]
        .as_array()
        .and_then(|names| names.iter().map(Value::as_str).collect::<Option<Vec<_>>>());
    let mut names = names.ok_or("`vars` must be a list of names")?;
    names.retain(|name| !name.starts_with("mbt::") && *name != META);
    // A repeated name would multiply the work.
    let mut seen = std::collections::HashSet::new();
    names.retain(|name| seen.insert(*name));
    let listed = trace["states"].as_array().filter(|states| !states.is_empty());
    let listed = listed.ok_or("`states` must be a list of at least one state")?;
    let mut states = Vec::new();
    for (index, state) in listed.iter().enumerate() {
        let state = state.as_object().ok_or_else(|| format!("state {index} is not an object"))?;
        let mut values = Map::new();
        for name in &names {
            let value =
                state.get(*name).ok_or_else(|| format!("state {index} lacks the variable {name:.80}"))?;
            validate(value).map_err(|error| format!("state {index}, variable {name:.80}: {error}"))?;
            values.insert((*name).to_owned(), value.clone());
        }
        states.push(values);
    }
    let loop_to = trace.get("loop").filter(|state| !state.is_null()).map(|state| {
        let state = plain(state).as_u64().and_then(|state| usize::try_from(state).ok());
        state.filter(|state| *state < states.len()).ok_or("`loop` must be the index of a state")
    });
    let loop_to = loop_to.transpose()?;

    let fits = |keys: &Vec<String>| (1..=LANES_MAX).contains(&keys.len());
    let keys = states[0]
        .values()
        .map(|value| entries(value).map(|(key, _)| key).collect())
        .find(fits)
        .unwrap_or_default();
    let mut scenes = states.into_iter().map(|state| scene(state, &keys));
    let start = scenes.next().ok_or("there is no state")?;
    let step = |(scene, state): (Scene, &Value)| Step {
        action: state[ACTION].as_str().unwrap_or("step").to_owned(),
        events: Vec::new(),
        scene,
    };
    let steps = scenes.zip(&listed[1..]).map(step).collect();
    let nodes = keys.iter().map(|key| Lane { name: format!("{key:.80}"), kind: LaneKind::Node });
    let lanes = nodes.chain([Lane { name: "state".to_owned(), kind: LaneKind::Service }]).collect();
    Ok(Heading::of_path(trace[META]["source"].as_str().unwrap_or("trace")).over(lanes, start, steps, loop_to))
}

fn validate(value: &Value) -> Result<(), String> {
    match value {
        Value::Null => Err("null is not a value".to_owned()),
        Value::Number(number) if number.is_f64() => Err(format!("{number} is not an integer")),
        Value::Array(items) => items.iter().try_for_each(validate),
        Value::Object(fields) => fields.iter().try_for_each(|(name, inner)| {
            let is_valid = match name.as_str() {
                "#bigint" => {
                    inner.as_str().map(|text| text.strip_prefix('-').unwrap_or(text)).is_some_and(|digits| {
                        !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit())
                    })
                }
                "#set" | "#tup" => inner.is_array(),
                "#map" => inner.as_array().is_some_and(|pairs| {
                    pairs.iter().all(|pair| pair.as_array().is_some_and(|pair| pair.len() == 2))
                }),
                _ => true,
            };
            if is_valid { validate(inner) } else { Err(format!("a malformed {name}")) }
        }),
        _ => Ok(()),
    }
}

/// The entries of a map; none for any other value.
fn entries(value: &Value) -> impl Iterator<Item = (String, &Value)> {
    value["#map"].as_array().into_iter().flatten().map(|pair| (text(&pair[0]), &pair[1]))
}

fn scene(state: Map<String, Value>, keys: &[String]) -> Scene {
    let mut lanes =
        vec![LaneView { up: true, role: String::new(), fields: Vec::new(), log: None }; keys.len() + 1];
    for (name, value) in &state {
        let placed =
            entries(value).map(|(key, value)| Some((keys.iter().position(|known| *known == key)?, value)));
        let placed =
            placed.collect::<Option<Vec<_>>>().filter(|placed| (1..=keys.len()).contains(&placed.len()));
        for (lane, value) in placed.unwrap_or_else(|| vec![(keys.len(), value)]) {
            lanes[lane].fields.push((name.clone(), text(value)));
        }
    }
    Scene { landmark: None, lanes, state: state.into() }
}

/// A value on one line.
pub(crate) fn text(value: &Value) -> String {
    let join = |parts: &mut dyn Iterator<Item = String>| parts.collect::<Vec<_>>().join(", ");
    let items = |list: &Value| join(&mut list.as_array().into_iter().flatten().map(text));
    let fields = match value {
        Value::Null => return "none".to_owned(),
        Value::String(text) => return text.clone(),
        Value::Array(_) => return format!("[{}]", items(value)),
        Value::Bool(_) | Value::Number(_) => return value.to_string(),
        Value::Object(fields) => fields,
    };
    if let (Some(tag), Some(inner), 2) = (value["tag"].as_str(), fields.get("value"), fields.len()) {
        return match text(inner).as_str() {
            "()" => tag.to_owned(),
            inner => format!("{tag}({inner})"),
        };
    }
    match fields.iter().next().map(|(name, inner)| (name.as_str(), inner)) {
        Some(("#bigint" | "#unserializable", inner)) => text(inner),
        Some(("#set", inner)) => format!("{{{}}}", items(inner)),
        Some(("#tup", inner)) => format!("({})", items(inner)),
        Some(("#map", _)) => {
            format!("{{{}}}", join(&mut entries(value).map(|(key, value)| format!("{key}: {}", text(value)))))
        }
        _ => format!(
            "{{{}}}",
            join(&mut fields.iter().map(|(name, value)| format!("{name}: {}", text(value))))
        ),
    }
}
