//! Case selection and expected failures.

mod profile;

use std::collections::BTreeMap;

pub use profile::Profile;

use crate::explore::PARTS;
use crate::results::group;
use crate::suite::{Expected, Item, is_within};

/// The id prefix and subject of each group of cases.
const GROUPS: &[(&str, &str)] = &[
    ("KE", "elections of the quorum"),
    ("KH", "commits and high watermarks of the quorum"),
    ("KP", "pre-vote"),
    ("KS", "snapshots"),
    ("KV", "voter changes"),
    ("LV", "Raft libraries that run their own timers"),
    ("DT", "divergence and truncation"),
    ("FE", "fencing"),
    ("IC", "clean elections from the in-sync replicas"),
    ("IU", "unclean elections"),
    ("PA", "acknowledgements"),
    ("CF", "controllers"),
    ("CL", "what Kafka's clients rely on"),
    ("ZE", "elections through a coordination service"),
    ("ZB", "the ensemble of a coordination service"),
    ("RQ", "requests of Kafka's clients"),
    ("ZR", "requests of ZooKeeper's clients"),
    ("generated", "tests generated from the models"),
    ("search", "search guided by model coverage"),
    ("workload", "concurrent clients under faults"),
    ("fuzz", "random inputs to single cores"),
];

/// Returns the subject of a group.
pub fn about(group: &str) -> &'static str {
    GROUPS.iter().find(|(name, _)| *name == group).map_or("", |(_, about)| about)
}

/// Returns the items that match one of `words` by id (`KH-01`), id prefix (`KH`) or clause (`kraft/commit/1`,
/// `kraft/commit`). Returns all items if there are no words.
///
/// # Errors
/// If a word matches nothing.
pub fn select(items: Vec<Item>, words: &[String]) -> Result<Vec<Item>, String> {
    for word in words {
        if !items.iter().any(|item| is_named(item, word)) {
            return Err(format!(
                "{word}: no case has this id, id prefix or clause; {}",
                nearest(&items, word)
            ));
        }
    }
    let wanted = |item: &Item| words.is_empty() || words.iter().any(|word| is_named(item, word));
    Ok(items.into_iter().filter(wanted).collect())
}

fn is_named(item: &Item, word: &str) -> bool {
    let id = item.id.to_ascii_lowercase();
    let word_lower = word.to_ascii_lowercase();
    let (own_group, is_group) = (group(&item.id).to_ascii_lowercase(), !word.contains('-'));
    id == word_lower
        || word.ends_with('-') && id.starts_with(&word_lower)
        || is_group && own_group.starts_with(&word_lower)
        || item.scenario.clauses.iter().any(|clause| is_within(clause, word))
}

fn nearest(items: &[Item], word: &str) -> String {
    let likeness = |id: &&str| {
        (strsim::normalized_levenshtein(&id.to_ascii_lowercase(), &word.to_ascii_lowercase()) * 1e6) as u64
    };
    let ids = items.iter().map(|item| item.id.as_str()).chain(PARTS.iter().map(|part| part.id));
    ids.rev().max_by_key(likeness).map_or_else(
        || "there are no cases".to_owned(),
        |id| format!("the nearest is {id}; `highwater conformance list` lists them all"),
    )
}

/// Parses a file of expected failures, with one `CASE-ID reason…` per line. A line that begins with `#` is a
/// comment.
///
/// # Errors
/// The first line that is invalid or names an unknown case.
pub fn expected_failures(text: &str, items: &[Item]) -> Result<Expected, String> {
    let known = |id: &str| items.iter().any(|item| item.id == id) || PARTS.iter().any(|part| part.id == id);
    reasons(text, |id| {
        if known(id) { Ok(()) } else { Err(format!("there is no case {id}; {}", nearest(items, id))) }
    })
}

/// Parses lines that each hold an id and a reason.
///
/// # Errors
/// The first line that lacks a reason, repeats an id, or has an id that `is_known` refuses.
pub fn reasons(
    text: &str,
    is_known: impl Fn(&str) -> Result<(), String>,
) -> Result<BTreeMap<String, String>, String> {
    let mut reasons = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (id, reason) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let refused = |because: String| Err(format!("line {number}: {because}"));
        if let Err(because) = is_known(id) {
            return refused(because);
        }
        if reason.trim().is_empty() {
            return refused(format!("found {id} without a reason; write {id} REASON"));
        }
        if reasons.insert(id.to_owned(), reason.trim().to_owned()).is_some() {
            return refused(format!("found {id} for the second time; keep one of the lines"));
        }
    }
    Ok(reasons)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    fn items() -> Vec<Item> {
        let item = |(id, clause): (&str, &str)| {
            let text = format!("title: t\nclauses: {clause}\nquorum: n1\n");
            let scenario = parse(&text).expect("a scenario");
            Item { id: id.to_owned(), scenario, text }
        };
        [("KE-01", "kraft/vote/1"), ("KH-01", "kraft/commit/1"), ("KH-02", "kraft/commit/12")]
            .map(item)
            .into()
    }

    fn named(words: &[&str]) -> Vec<String> {
        let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        select(items(), &words).expect("cases").into_iter().map(|item| item.id).collect()
    }

    #[test]
    fn cases_are_named_by_id_beginning_or_clause() {
        assert_eq!(named(&[]), ["KE-01", "KH-01", "KH-02"]);
        assert_eq!(named(&["KH"]), ["KH-01", "KH-02"]);
        assert_eq!(named(&["kh-02", "KE-01"]), ["KE-01", "KH-02"]);
        assert_eq!(named(&["kraft/commit/1"]), ["KH-01"]);
        assert_eq!(named(&["kraft/commit"]), ["KH-01", "KH-02"]);
    }

    #[test]
    fn word_that_names_no_case_is_refused_with_the_nearest() {
        let refusal = select(items(), &["KH-03".to_owned()]).expect_err("no case");
        assert!(refusal.contains("KH-03: no case"), "{refusal}");
        assert!(refusal.contains("the nearest is KH-01"), "{refusal}");
    }

    #[test]
    fn expected_failures_are_ids_with_reasons() {
        let expected = expected_failures("# known\n\nKH-01 a bug of ours, #12\n", &items()).expect("a file");
        assert_eq!(expected, Expected::from([("KH-01".to_owned(), "a bug of ours, #12".to_owned())]));
        let refusal = |text: &str| expected_failures(text, &items()).expect_err("no sense");
        assert!(
            refusal("KH-01 x\nKH-09 y").starts_with("line 2: there is no case KH-09; the nearest is KH-01")
        );
        assert!(refusal("KH-01").contains("without a reason"));
        assert!(refusal("KH-01 x\nKH-01 y").contains("for the second time"));
    }
}
