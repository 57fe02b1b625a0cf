//! Tests which responses violate a rule, and which steps are invalid.

use super::offsets::Reported;
use super::*;
use crate::scenario::{parse, read};
use crate::targets::cluster::application::Position;

const N1: Member = Member(1);

fn clause<T>(result: Result<T, End>) -> Option<&'static str> {
    match result {
        Ok(_) | Err(End::NotYet { .. }) => None,
        Err(End::Broken(broken)) => Some(broken.invariant),
        Err(_) => Some("another end"),
    }
}

fn at(offset: i64, time: i64, epoch: i32) -> Position {
    Position { offset, time, epoch }
}

#[test]
fn only_retriable_errors_and_lost_connections_are_tried_again() {
    let describe = |why: &str| clause(tried::<()>(N1, "Produce", Err(Fault::InDoubt(why.to_owned()))));
    assert_eq!(describe("NOT_LEADER_OR_FOLLOWER: ask n2"), None);
    assert_eq!(describe("127.0.0.1:9092: the other side closed the connection"), None);
    assert_eq!(describe("UNKNOWN_SERVER_ERROR"), Some("clients/errors/1"));
    assert_eq!(describe("error 200"), Some("clients/errors/1"));
}

#[test]
fn end_offset_is_never_below_what_was_told_or_acknowledged() {
    let mut reported = Reported::default();
    assert_eq!(clause(reported.end(N1, 1, 2)), Some("clients/offsets/1"));
    assert_eq!(clause(reported.end(N1, 3, 2)), None);
    assert_eq!(clause(reported.end(N1, 2, 2)), Some("clients/offsets/1"));
}

#[test]
fn records_keep_their_times_and_epochs() {
    let mut reported = Reported::default();
    assert_eq!(clause(reported.records(&[at(0, 10, 1), at(1, 10, 2)])), None);
    assert_eq!(clause(reported.records(&[at(0, 11, 1)])), Some("clients/offsets/2"));
    assert_eq!(clause(reported.records(&[at(0, 10, 2)])), Some("clients/offsets/3"));
    assert_eq!(clause(reported.records(&[at(1, 10, 2), at(2, 12, 1)])), Some("clients/offsets/3"));
}

#[test]
fn lookup_gives_the_first_record_of_its_time() {
    let (mut reported, log) = (Reported::default(), [at(0, 10, 1), at(1, 20, 2), at(2, 20, 2)]);
    assert_eq!(clause(reported.lookup(N1, &log, 20, log[1])), None);
    assert_eq!(clause(reported.lookup(N1, &log, 20, log[2])), Some("clients/offsets/2"));
    assert_eq!(clause(reported.lookup(N1, &log, 20, at(1, 20, 1))), Some("clients/offsets/3"));
}

const HEAD: &str = "title: t\ncluster: n1\ntopic: t on n1\n";

#[test]
fn steps_are_written_back_as_text_and_as_json() {
    let steps = "send t a b\nsend t to leader c anyhow\nretry t c\njoin g t\ncommit g t 2\nlocate g t\nkill former\n\
                 expect t committed 2 by g\nexpect t assigned in g\nexpect t offsets hold\nexpect t served\n";
    let scenario = parse(&format!("{HEAD}{steps}")).expect("a scenario");
    assert!(scenario.to_string().ends_with(steps), "{scenario}");
    assert_eq!(read(&serde_json::to_string(&scenario).expect("JSON")), Ok(scenario));
}

#[test]
fn step_that_refers_to_nothing_is_refused() {
    for (steps, because) in [
        ("produce t a\nretry t a", "an earlier `send t`"),
        ("expect t assigned in g", "`join g t` before it"),
        ("produce t a\nsend t a", "a second time"),
        ("send t", "no record"),
        ("commit g u 1", "the topic \"u\""),
    ] {
        let error = parse(&format!("{HEAD}{steps}\n")).expect_err(steps);
        assert!(error.because.contains(because), "{steps}: {error}");
    }
}
