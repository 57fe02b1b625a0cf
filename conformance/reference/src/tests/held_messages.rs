//! Held messages on the reference.

use super::play::failure_on_reference;

const HEAD: &str = "title: t\nwithin: 2s\ncluster: n1 n2 n3\ncontrollers: n3\ntopic: t on n1 n2 min-isr 2\n";

/// Plays these steps and returns the failure message, if any.
fn failure(steps: &str) -> Option<String> {
    failure_on_reference(&format!("{HEAD}{steps}"))
}

#[test]
fn nothing_that_was_held_cannot_be_delivered_and_says_so() {
    for step in ["deliver", "drop", "expect held"] {
        assert_eq!(
            failure(&format!("{step} alter-partition n1 -> n3\n")),
            Some(format!(
                "line 6: {step} alter-partition n1 -> n3: found nothing of the kind held back, expected alter-partition n1 -> n3; \
                     add a `hold` or `copy` step before it is sent, within 2 s"
            ))
        );
    }
    let unsaid = failure("hold alter-partition n1 -> n3\ndeliver alter-partition n1 -> n3\n");
    assert!(
        unsaid.is_some_and(|it| it.ends_with("expected alter-partition n1 -> n3 to be sent, within 2 s"))
    );
    let held_once = failure("hold fetch n2 -> n1\ndeliver fetch n2 -> n1\ndeliver fetch n2 -> n1\n");
    assert!(held_once.is_some_and(|it| it.starts_with("line 8") && it.contains("add a `hold`")));
}

#[test]
fn record_is_committed_once_the_fetch_that_was_held_arrives() {
    let held = "hold fetch n2 -> n1\nexpect held fetch n2 -> n1\nhold fetch n2 -> n1\nproduce t acks 1 x\n\
            deliver fetch n2 -> n1\nexpect held fetch n2 -> n1\nexpect t log-end 1 at n2\n";
    let waits = format!("{held}expect t high-watermark 0 at n1\n");
    assert_eq!(failure(&format!("{waits}deliver fetch n2 -> n1\nexpect t high-watermark 1 at n1\n")), None);
    // n2 retries on its own.
    assert_eq!(failure(&format!("{waits}drop fetch n2 -> n1\nexpect t high-watermark 1 at n1\n")), None);
    let early = failure(&format!("{held}expect t high-watermark 1 at n1 for 1s\n"));
    assert_eq!(early, None, "it asks again after a while, and that arrives");
}

#[test]
fn message_outlives_its_sender_and_reaches_nobody_who_is_down_or_was_not_asked() {
    let held = "hold fetch n2 -> n1\nexpect held fetch n2 -> n1\ncrash n2\n";
    assert_eq!(failure(&format!("{held}deliver fetch n2 -> n1\nstart n2\nexpect t isr n1 n2\n")), None);
    assert_eq!(
        failure(&format!("{held}kill n1\ndeliver fetch n2 -> n1\n")),
        Some("line 10: deliver fetch n2 -> n1: found n1 down, expected a node that is up".to_owned())
    );
    let answer = "hold fetch-answer n1 -> n2\nexpect held fetch-answer n1 -> n2\nkill n2; start n2\n";
    assert_eq!(
            failure(&format!("{answer}deliver fetch-answer n1 -> n2\n")),
            Some(
                "line 9: deliver fetch-answer n1 -> n2: found n2 has exited since it sent the request, expected a running recipient"
                    .to_owned()
            )
        );
}

#[test]
fn message_that_must_not_come_is_watched_for_and_reported() {
    let never = "hold alter-partition n1 -> n3\nexpect not held alter-partition n1 -> n3 for 2s\n";
    assert_eq!(failure(never), None);
    assert_eq!(failure("expect not held fetch n2 -> n1\n"), None);
    assert_eq!(
            failure("hold fetch n2 -> n1\nexpect not held fetch n2 -> n1 for 3s\n"),
            Some(
                "line 7: expect not held fetch n2 -> n1 for 3s: found fetch n2 -> n1 held back, expected none, for 3 s"
                    .to_owned()
            )
        );
}

#[test]
fn copy_of_what_arrives_is_held() {
    let copied = "copy heartbeat n1 -> n3\nexpect held heartbeat n1 -> n3\n";
    let twice = "deliver heartbeat n1 -> n3\nexpect held heartbeat n1 -> n3\n";
    assert_eq!(failure(copied), None);
    assert!(
        failure(&format!("{copied}{twice}"))
            .is_some_and(|reported| reported.starts_with("line 9: expect held"))
    );
}
