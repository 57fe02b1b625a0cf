//! `highwater rules`, run outside the checkout.

use serde_json::{Value, json};

use crate::support::{command, contains, ends, scratch, text};

fn rules(arguments: &[&str]) -> String {
    let output = command(&[&["rules"], arguments].concat()).current_dir(scratch("empty")).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", text(&output));
    text(&output)
}

fn clauses(arguments: &[&str]) -> Vec<Value> {
    serde_json::from_str::<Value>(&rules(arguments)).unwrap()["clauses"].as_array().unwrap().clone()
}

#[test]
fn an_id_leads_to_its_text_rule_function_cases_and_flaws() {
    let [clause] = &clauses(&["kraft/commit/3", "--json"])[..] else { panic!("expected one clause") };
    assert_eq!(clause["page"], "specs/kraft.md");
    assert_eq!(clause["flaws"][0]["id"], "E41");
    let rule = json!([{"file": "model/protocols/src/kraft/rules.rs", "name": "commit-majority"}]);
    assert_eq!(clause["rules"], rule);

    let [file, name] = ["file", "name"].map(|key| clause["functions"][0][key].as_str().unwrap());
    let source = std::fs::read_to_string(format!("{}/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let body = source.split(&format!("fn {name}(")).nth(1).unwrap().split(" fn ").next().unwrap();
    contains(body, &[".commit_majority()"]);

    let parts = ["high watermark", "specs/kraft.md", "commit-majority", name, file, "KH-04", "E41"];
    contains(&rules(&["kraft/commit/3"]), &parts);
}

#[test]
fn a_prefix_lists_the_clauses_below_it() {
    let listed = rules(&["kraft/commit"]);
    contains(&listed, &["kraft/commit/1 ", "kraft/commit/5 "]);
    assert!(!listed.contains("kraft/vote/1 "), "{listed}");
    assert_eq!(rules(&["KRaft/commit/"]), listed);
    contains(&rules(&[]), &["kraft/vote/1 ", "zab/sync/16 ", "isr/truncate/1 "]);

    let sync = clauses(&["--json", "zab/sync"]);
    assert_eq!([&sync[8]["id"], &sync[9]["id"]], ["zab/sync/9", "zab/sync/10"]);
    assert_eq!(clauses(&["zab/sync/1", "--json"]), sync[..1]);
}

#[test]
fn an_unknown_id_gets_the_nearest_ids() {
    for typo in ["kraft/comit/3", "kraf/commit/3", "kraft/commit/33"] {
        contains(&ends(2, &["rules", typo]), &[&format!("no clause {typo}"), "nearest are kraft/commit/3, "]);
    }
}
