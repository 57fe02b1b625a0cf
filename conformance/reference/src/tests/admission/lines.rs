//! Tests of JSON Lines traces, including what only that format can express.

use std::io::Cursor;

use serde_json::json;

use highwater_conformance_suite::admission::stream::{Lines, Verdict, check_lines};

pub(super) fn check(files: &[String]) -> Result<Verdict, String> {
    let open = |text: &String| Lines::open("file", Box::new(Cursor::new(text.clone())));
    check_lines(files.iter().map(open).collect::<Result<_, _>>()?)
}

/// Events have the form `NODE up|started ROLE EPOCH VOTE LOG
/// HIGH-WATERMARK;`. The log lists its records' epochs, and `-` means none.
fn file(push: bool, events: &str) -> String {
    let mut lines =
        vec![json!({"highwater-trace": 1, "quorum": ["n1", "n2", "n3000"], "votes": true, "push": push})];
    for event in events.split_terminator(';') {
        let words: Vec<&str> = event.split_whitespace().collect();
        let [node, seen, role, epoch, vote, log, high_watermark] = words[..] else { panic!("{event}") };
        let number = |word: &str| word.parse::<u64>().expect("a number");
        let log: Vec<_> =
            log.split(',').filter(|word| *word != "-").map(|word| json!({"epoch": number(word)})).collect();
        let state = json!({
            "role": role, "epoch": number(epoch), "voted": (vote != "-").then_some(vote),
            "log": log, "high-watermark": number(high_watermark),
        });
        let earlier = lines.iter().filter(|line| line["node"] == node).count();
        lines.push(json!({"node": node, "number": earlier + 1, "seen": {seen: state}}));
    }
    lines.iter().map(|line| line.to_string() + "\n").collect()
}

fn verdict(text: String) -> String {
    check(&[text]).map_or_else(|error| error, |verdict| verdict.to_string())
}

const VOTED: &str = "n1 up candidate 1 n1 - 0; n2 up unattached 1 n1 - 0;";
const REPLICATED: &str = "n1 up leader 1 n1 1,1 0; n2 up follower 1 n1 1 0;";

#[test]
fn the_last_event_breaks_the_named_clause() {
    let second = "n2 up candidate 2 n2 1 0; n3000 up unattached 2 n2 - 0; n2 up leader 2 n2 1,2 0;";
    for (clause, events) in [
        ("epoch/7", "n2 started unattached 0 - 1 0"),
        ("epoch/1", "n2 up unattached 2 - 1 0"),
        ("epoch/2", "n1 started unattached 1 n1 1,1 0; n1 up leader 1 n1 1,1 0"),
        ("vote/1", "n3000 up candidate 1 n3000 - 0; n2 up follower 1 n3000 1 0"),
        ("vote/2", "n3000 up candidate 2 n3000 - 0; n2 up unattached 2 n3000 1 0"),
        ("vote/4", "n2 up leader 2 n2 1,2 0"),
        ("vote/5", "n2 up candidate 2 n2 1 0; n3000 up unattached 2 - - 0; n2 up leader 2 n2 1,2 0"),
        ("safety/1", "n3000 up candidate 1 n3000 - 0; n3000 up leader 1 n3000 1 0"),
        ("safety/2", "n1 up leader 1 n1 1 0"),
        ("safety/4", &format!("{second} n1 up follower 2 - 1,1,2 0")),
        ("safety/6", "n1 up leader 1 n1 1,1 1; n3000 up follower 1 - - 1"),
        ("safety/7", "n1 up leader 1 n1 1,1 1; n1 up leader 1 n1 1,1 0"),
        ("safety/8", "n1 up leader 1 n1 1,1 1; n2 started follower 1 n1 - 0"),
        ("fetch/3", "n2 up follower 1 n1 - 0"),
        ("fetch/4", "n2 up follower 1 n1 1,1,1 0"),
        ("fetch/4", &format!("{second} n3000 up follower 2 n2 1,1 0")),
        ("commit/1", &format!("{second} n3000 up follower 2 n2 1 0; n2 up leader 2 n2 1,2 1")),
        ("commit/3", "n1 up leader 1 n1 1,1 2"),
        ("commit/5", "n2 up follower 1 n1 1 1"),
    ] {
        for push in [false, true] {
            let text = file(push, &format!("{VOTED}{REPLICATED}{events}"));
            let (last, said) = (text.lines().count(), verdict(text));
            assert!(said.contains(&format!("(file:{last}) breaks kraft/{clause}\n")), "{events}: {said}");
        }
    }
}

#[test]
fn a_leader_that_pushes_may_lead_on_after_a_restart_with_its_whole_log() {
    for (push, log, expected) in
        [(true, "1,1", "admitted"), (true, "1", "kraft/safety/2"), (false, "1,1", "kraft/epoch/2")]
    {
        let said = verdict(file(push, &format!("{VOTED}{REPLICATED} n1 started leader 1 n1 {log} 0")));
        assert!(said.contains(expected), "{push} {log}: {said}");
    }
}

#[test]
fn a_kill_may_hide_one_step_but_not_a_wrong_one() {
    for (events, expected) in [
        (format!("{VOTED} n1 started unattached 1 n1 1 0"), "admitted"),
        (format!("{VOTED} n1 started unattached 1 n1 - 0; n2 up follower 1 n1 - 0"), "admitted"),
        (format!("{VOTED}{REPLICATED} n1 started unattached 1 n1 1,1,1 1"), "admitted"),
        (format!("{VOTED}{REPLICATED} n2 started follower 1 n1 1,1 0"), "admitted"),
        (format!("{VOTED}{REPLICATED} n1 started unattached 1 n1 1,1 2"), "refused"),
        ("n1 up candidate 1 n1 - 0; n1 started unattached 1 n1 1 0".to_owned(), "refused"),
        ("n1 started unattached 7 - - 0".to_owned(), "incomplete"),
    ] {
        let said = verdict(file(false, &events));
        assert!(said.starts_with(expected), "{events}: {said}");
    }
}

#[test]
fn a_high_watermark_is_traced_back_through_many_epochs() {
    let (mut events, mut log) = (String::new(), "-".to_owned());
    for epoch in 1..=24 {
        let known = if epoch > 2 { 2 } else { epoch - 1 };
        events += &format!("n1 up candidate {epoch} n1 {log} {known}; n2 up unattached {epoch} n1 {log} 0;");
        log += &format!(",{epoch}");
        events += &format!("n1 up leader {epoch} n1 {log} {known}; n2 up follower {epoch} n1 {log} 0;");
        events += &format!("n1 up leader {epoch} n1 {log} {};", epoch.min(2));
    }
    assert_eq!(verdict(file(false, &format!("{events} n3000 up follower 24 - 1,2,3,4,5 2"))), "admitted");
    assert!(
        verdict(file(false, &format!("{events} n3000 up follower 24 - 1,2,3,4,5 3"))).contains("commit/5")
    );
}

#[test]
fn only_the_last_line_may_be_torn() {
    let whole = file(false, VOTED);
    let last = whole.trim_end().rfind('\n').expect("lines");
    for end in last + 2..whole.len() - 1 {
        let said = check(&[whole[..end].to_owned()]);
        assert!(matches!(said, Ok(Verdict::Admitted { events: 1 })), "{end}: {said:?}");
        assert!(verdict(format!("{}\n", &whole[..end])).starts_with("file:3: EOF"));
    }
}

#[test]
fn a_missing_line_makes_the_trace_incomplete() {
    let text = file(false, &format!("{VOTED}{REPLICATED}"));
    let without_vote: String =
        text.split_inclusive('\n').filter(|line| !line.contains("unattached")).collect();
    assert!(verdict(without_vote).ends_with("file:4 is event 2 of n2, expected 1: an event is missing"));
}

#[test]
fn files_that_do_not_belong_together_are_an_error() {
    let one = file(false, VOTED);
    for (other, expected) in [
        (one.clone(), "n1 is traced twice"),
        (one.replace("n3000", "n3"), "differs from the first"),
        (one.replace("trace\":1", "trace\":2"), "expected a header"),
    ] {
        let error = check(&[one.clone(), other]).expect_err("no verdict");
        assert!(error.contains(expected), "{error}");
    }
}
