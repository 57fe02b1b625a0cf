use std::sync::atomic::AtomicBool;

use highwater_model::catalogue;
use highwater_model::family::FlawCard;
use serde_json::{Value, json};

fn answer(query: &Value) -> Value {
    serde_json::from_str(&highwater_playground::answer(&query.to_string(), &AtomicBool::new(false))).unwrap()
}

fn ask(query: &Value) -> Value {
    let mut answer = answer(query);
    assert_eq!(answer["error"], Value::Null, "{query}");
    answer["ok"].take()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn end_of(run: &Value) -> Value {
    ask(&json!({ "view": { "run": run, "at": items(&run["steps"]).len() } }))
}

fn violated(board: &Value) -> Vec<&str> {
    board["violated"].as_array().unwrap().iter().map(|property| property["name"].as_str().unwrap()).collect()
}

fn flaws() -> impl Iterator<Item = FlawCard> {
    catalogue().iter().flat_map(|entry| entry.card().flaws)
}

fn open(flaw: &FlawCard) -> Value {
    end_of(&json!({ "setup": { "model": flaw.model, "flaw": flaw.id } }))
}

fn assert_found(flaw: &FlawCard) {
    let (property, steps) = flaw.breaks[0];
    let run = &ask(&json!({ "search": { "run": open(flaw)["run"], "property": property } }))["run"];
    assert_eq!(items(&run["steps"]).len(), steps, "{flaw:?}");
    let view = end_of(run);
    assert!(violated(&view["board"]).contains(&property), "{flaw:?}");
    assert!(violated(&view["correct"]).is_empty(), "{flaw:?}");
    let text = ask(&json!({ "export": { "run": run, "format": "itf" } }));
    let imported = end_of(&ask(&json!({ "import": { "text": text } })));
    assert_eq!(imported["board"]["violated"], view["board"]["violated"], "{flaw:?}");
}

#[test]
fn every_flaw_opens_with_its_property() {
    for flaw in flaws() {
        let view = open(&flaw);
        assert!(items(&view["properties"]).contains(&json!(flaw.breaks[0].0)), "{flaw:?}");
        assert!(!items(&view["board"]["choices"]).is_empty(), "{flaw:?}");
    }
}

#[test]
fn search_finds_flaws_of_safety_and_of_liveness() {
    flaws().filter(|flaw| ["A03", "B25", "D10"].contains(&flaw.id)).for_each(|flaw| assert_found(&flaw));
}

#[test]
#[ignore = "searches for every flaw: .ci/run"]
fn search_finds_every_flaw() {
    flaws().for_each(|flaw| assert_found(&flaw));
}

#[test]
fn search_that_is_cut_short_does_not_hold() {
    let query = json!({ "search": { "run": { "setup": { "model": "kraft" } }, "seconds": 0 } });
    assert_eq!(ask(&query)["verdict"], "incomplete");
}

#[test]
fn exhausted_bounds_are_no_violation() {
    let setup =
        json!({ "model": "kraft", "bounds": { "nodes": 2, "faults": 0, "records": 0, "stable-after": 1 } });
    assert_eq!(ask(&json!({ "search": { "run": { "setup": setup } } }))["verdict"], "holds");
}

#[test]
fn stories_end_in_a_violation_only_under_a_flaw() {
    let catalogue = ask(&json!({ "catalogue": {} }));
    for guide in catalogue["guides"].as_array().unwrap() {
        let view = end_of(&guide["run"]);
        let is_flawed = guide["run"]["setup"]["flaw"].is_string();
        assert_eq!(!violated(&view["board"]).is_empty(), is_flawed, "{}", guide["id"]);
        assert!(!is_flawed || violated(&view["correct"]).is_empty(), "{}", guide["id"]);
        let scenario = ask(&json!({ "export": { "run": guide["run"], "format": "scenario" } }));
        assert!(scenario.as_str().unwrap().contains("judge: invariants"), "{scenario}");
    }
}

#[test]
fn random_correct_runs_violate_nothing() {
    let mut random = fastrand::Rng::with_seed(1);
    // The flaws lend their bounds, among them those of liveness.
    for flaw in flaws().step_by(12) {
        let mut run = open(&flaw)["run"].take();
        run["setup"]["flaw"] = Value::Null;
        for _ in 0..10 {
            let view = end_of(&run);
            assert!(
                violated(&view["board"]).is_empty() && view["explanation"]["forbidden"].is_null(),
                "{run}"
            );
            let Some(choice) = random.choice(items(&view["board"]["choices"])) else { break };
            run["steps"].as_array_mut().unwrap().push(choice["id"].clone());
        }
        let svg = ask(&json!({ "export": { "run": run, "format": "svg" } }));
        assert!(!svg.as_str().unwrap().contains("violate"), "{run}");
        assert_eq!(ask(&json!({ "follow": { "run": run, "setup": run["setup"] } }))["run"], run);
    }
}

#[test]
fn invalid_runs_are_refused() {
    for (run, message) in [
        (json!({ "setup": { "model": "kraft" } }), "there is no step 1"),
        (json!({ "setup": { "model": "kraft" }, "start": 1 }), "no initial state 1"),
        (json!({ "setup": { "model": "kraft", "from": "{}" } }), "not a state of kraft"),
        (json!({ "setup": { "model": "kraft", "flaw": "A01", "without": ["log-check"] } }), "only one of"),
        (json!({ "violated": true }), "unknown field"),
    ] {
        let answer = answer(&json!({ "view": { "run": run, "at": 1 } }));
        assert!(answer["error"].as_str().unwrap().contains(message), "{answer}");
    }
}
