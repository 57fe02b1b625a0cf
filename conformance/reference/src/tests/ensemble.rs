//! Scenarios of ensembles on the reference.

use crate::Reference;
use highwater_conformance_suite::play::play;
use highwater_conformance_suite::scenario::parse;

/// Plays these steps on the reference and returns the failure message, if any.
fn failure(steps: &str) -> Option<String> {
    super::play::failure_on_reference(&format!("title: t\nwithin: 5s\nensemble: n1 n2 n3\n{steps}"))
}

#[track_caller]
fn passes(steps: &str) {
    assert_eq!(failure(steps), None);
}

#[test]
fn what_is_held_on_a_connection_holds_what_follows_it() {
    let held = "connect c1 to n2\nhold proposal n3 -> n1\ncreate c1 /a x\nexpect held proposal n3 -> n1\n";
    passes(&format!("{held}expect /a missing at n1\nset c1 /a y\nexpect /a missing at n1 for 1s\n"));
    passes(&format!("{held}set c1 /a y\ndeliver proposal n3 -> n1\nexpect /a is y at n1\n"));
    // Dropping it closes the connection, and n1 reconnects.
    passes(&format!("{held}drop proposal n3 -> n1\nexpect /a is x at n1\n"));
}

#[test]
fn message_that_is_not_held_is_waited_for_and_missed() {
    let missed = failure("deliver snap n3 -> n1\n");
    let expected = "line 4: deliver snap n3 -> n1: found nothing of the kind held back, expected snap n3 -> n1; add a `hold` or `copy` step before it is \
                    sent, within 5 s";
    assert_eq!(missed.as_deref(), Some(expected));
    let sent = failure("hold ping n3 -> n1\nexpect not held ping n3 -> n1 for 2s\n");
    assert!(
        sent.is_some_and(
            |reported| reported.contains("found ping n3 -> n1 held back, expected none, for 2 s")
        )
    );
}

#[test]
fn flush_that_is_held_is_lost_with_the_machine_and_not_with_the_process() {
    // The others are paused, so only n3 has the write, in memory.
    let held = "connect c1 to n3\npause n1; pause n2\nhold flush n3 -> n3\ncreate c1 /a x fails\n";
    let end = "restart n1; restart n2; start n3\nexpect leader n3\n";
    passes(&format!("{held}kill n3\n{end}expect /a is x\n"));
    passes(&format!("{held}crash n3\n{end}expect /a missing\n"));
}

#[test]
fn link_that_is_cut_stops_one_way_and_goes_on_when_it_is_healed() {
    passes(
        "connect c1 to n2\ncut n3 -> n1\ncreate c1 /a x\nexpect /a missing at n1\nheal\nexpect /a is x at n1\n",
    );
    passes("isolate n3\nexpect leader not n3\nexpect n3 unattached\nheal\nexpect n3 follower\n");
}

#[test]
fn session_ends_with_its_client_and_takes_its_nodes() {
    let created = "create c1 /e x ephemeral\ncreate c2 /p x\n";
    passes(&format!("{created}stop c1\nexpect /e missing\nexpect /p is x\n"));
    passes(&format!("{created}kill c1\nexpect /e is x for 1s\nexpect /e missing\n"));
    passes(&format!("{created}expire c1\nexpect /e missing\ncreate c1 /f x ephemeral\n"));
}

#[test]
fn refusals_are_reported_by_their_names() {
    passes(
        "create c1 /a x\ncreate c1 /a x refused NODEEXISTS\nmulti c1 create /b x & delete /c refused NONODE\nexpect /b missing\n",
    );
    let found = failure("set c1 /a x\n");
    assert!(found.as_ref().is_some_and(|reported| reported.contains("found it refused NONODE")), "{found:?}");
}

#[test]
fn same_seed_is_the_same_play() {
    let case =
        highwater_conformance_suite::case::SOURCES.iter().find(|source| source.id == "ZB-32").expect("ZB-32");
    let scenario = parse(case.text).expect("it makes sense");
    let played = || play(&scenario, &mut Reference::default(), 7);
    assert_eq!(played(), played());
}

#[test]
fn schedule_passes_over_faults_that_zab_does_not_tolerate() {
    let steps = "judge: invariants\ncreate c1 /a x\nwipe n1; wipe n2; wipe n3; start n1\n";
    passes(steps);
    assert!(
        failure(&format!("{steps}expect /a missing")).is_some_and(|reported| reported.starts_with("line 7"))
    );
}

#[test]
fn second_snapshot_survives_the_discarding_of_the_first() {
    let first = "create c1 /a x\nhold flush n1 -> n1; wipe n1; expect held flush n1 -> n1\n";
    let second = "hold ping n3 -> n1; hold snap n3 -> n1; drop ping n3 -> n1; deliver snap n3 -> n1\n";
    passes(&format!("{first}{second}deliver flush n1 -> n1\nexpect /a is x at n1"));
}
