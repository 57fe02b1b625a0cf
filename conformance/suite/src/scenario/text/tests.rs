//! Tests of parsing, formatting and error messages.

use super::*;

const HEAD: &str = "title: t\nquorum: n1 n2 n3\n";
const CLUSTER: &str = "title: t\ncluster: n1 n2 n3\ntopic: t on n1 n2 n3 min-isr 2\n";
const ENSEMBLE: &str = "title: t\nensemble: n1 n2 n3\n";

fn error(head: &str, steps: &str) -> String {
    parse(&format!("{head}{steps}")).expect_err("it makes no sense").to_string()
}

/// Asserts that each text is refused after this head, with an error that contains the given words.
#[track_caller]
fn assert_errors(head: &str, cases: &[(&str, &str)]) {
    for (steps, expected) in cases {
        let error = error(head, steps);
        assert!(error.contains(expected), "{steps}: {error}");
    }
}

/// Parses a scenario, and asserts that it survives being written as text and as JSON.
#[track_caller]
fn round_trip(head: &str, steps: &str) -> Scenario {
    let text = format!("{head}{steps}");
    let scenario = parse(&text).expect("it makes sense");
    assert_eq!(scenario.to_string(), text);
    let json = serde_json::to_string(&scenario).expect("it can be written");
    assert_eq!(super::super::read(&json).expect("it can be read"), scenario, "{json}");
    scenario
}

#[test]
fn every_step_reads_as_it_is_written() {
    let steps = "kill n1\ncrash n1\nstart n1\nwipe n1\ncut n1 -> n2\nisolate n3\nheal\nheal n2\nexpire n1\ncampaign n1\n\
        campaign n2 loses\ndeliver vote n1 -> n2\nbeat n1\nbring records n1 -> n2\ndrop vote-answer n2 -> n1\nhold records n1 -> n3\ncopy position n3 -> n1\nexchange n1 -- n2\nappend n1 x\n\
        append n2 y refused\nreplicate n1 -> n2\nreplicate n1 -> n2 until x\nresign n1\nsettle\nexpect n1 leader\n\
        expect n1 not leader\nexpect n2 follows n1\nexpect n1 epoch 3\nexpect n1 voted n2\nexpect n1 voted nobody\n\
        expect n1 log is x y\nexpect n1 log is\nexpect n2 committed has x\nexpect n2 log lacks x y\nexpect logs agree\n\
        expect no leader\nexpect n1 log epochs 1 1 2\nexpect n1 log epochs\nforge n1 -> n2 x@current y@current+1 z@3\n";
    let head = "title: t\nclauses: kraft/commit/1 isr/ack/1\nsource: KIP-595\ndemand: should\nneeds: pull\nkills: A01\n\
        quorum: n1 n2 n3\npre-vote: on\njudge: invariants\n\n";
    let scenario = round_trip(head, steps);
    assert_eq!(scenario.steps.last().map(|line| line.line), Some(49));
}

#[test]
fn words_that_stand_for_two_steps_are_two_steps() {
    let scenario = parse(&format!("{HEAD}restart n1; cut n1 -- n2  # both\n")).expect("it makes sense");
    let steps: Vec<String> = scenario.steps.iter().map(|line| line.step.to_string()).collect();
    assert_eq!(steps, ["kill n1", "start n1", "cut n1 -> n2", "cut n2 -> n1"]);
}

#[test]
fn errors_name_line_and_cure() {
    assert_eq!(
        error(HEAD, "campain n1"),
        "line 3: found \"campain\", expected a step: add-voter, append, ask, beat, bring, campaign, commit, configure, connect, copy, crash, create, cut, delete, deliver, \
         drop, elect, exchange, expect, expire, forge, heal, hold, isolate, join, kill, locate, multi, offer, pass, pause, produce, propose, race, read, reconfigure, remove-voter, replicate, resign, restart, \
         resume, retry, send, set, settle, snapshot, start, stop, transfer, wipe"
    );
    assert_eq!(
        error(HEAD, "\nkill"),
        "line 4: the step ends where a node name was expected; write: kill NODE"
    );
    assert_eq!(
        error(HEAD, "kill n1 n2"),
        "line 3: found \"n2\", expected the end of the step; write: kill NODE"
    );
    assert_eq!(error(HEAD, "kill n4"), "line 3: found n4, expected one of n1 n2 n3");
    let cases = [
        ("deliver letter n1 -> n2", "found \"letter\", expected a message kind: vote,"),
        ("expect n1 log has", "found nothing after has, expected at least one value"),
        ("expect n1 log epochs 1 x", "found \"x\" among epochs, expected a number"),
        ("forge n1 -> n2 x", "found \"x\", expected a record with its epoch, such as x@current"),
        ("forge n1 -> n2", "line 3: found no record, expected at least one"),
        ("forge n1 -> n1 x@1", "found n1 twice, expected a leader and a different node"),
        ("forge n1 -> n2 x@end", "found the epoch end, expected current, current+N or a number"),
        ("cut n1 n2", "found \"n2\", expected \"->\" or \"--\""),
    ];
    assert_errors(HEAD, &cases);
    let cases = [
        ("quorum: n1\nsettle\n", "line 2: no title"),
        ("title: t\nquorum: n1 n1\n", "line 2: found a node twice"),
        ("title: t\nsettle\n", "no nodes; list them"),
        ("titel: t\n", "line 1: found titel:, expected title, clauses"),
    ];
    assert_errors("", &cases);
}

#[test]
fn every_step_of_a_cluster_reads_as_it_is_written() {
    let steps = "kill controller\nstart former\nstop n1\npause n2\nresume n2\nisolate controller\ncut n1 -> n2\nheal\ncreate u on n1 n2\n\
        produce t a b\nproduce t acks 1 c fails\nproduce t to n2 acks 0 d anyhow\nproduce t e refused\n\
        produce t f refused NOT_ENOUGH_REPLICAS\nelect preferred t\nelect unclean t refused ELECTION_NOT_NEEDED\n\
        configure t min.insync.replicas=1\nconfigure t a=b refused INVALID_CONFIG\nexpect t leader n2\nexpect t leader not former\n\
        expect t no leader for 5s\nexpect t led\nexpect t isr n1 n2 at n3\nexpect t isr lacks n1\nexpect t elr\nexpect t elr n1\n\
        expect t reads is a b\nexpect t reads has a for 3s\nexpect t high-watermark 3 at n1\nexpect u log-end 0\n\
        expect controller\nexpect controller not former\nexpect controller n1\n\
        hold fetch n2 -> n1\ncopy alter-partition n1 -> n3\nexpect held fetch-answer n1 -> n2\ndeliver registration n2 -> n3\n\
        drop heartbeat-answer n3 -> n1\nexpect t reads is a at n2\nexpect not held fetch n2 -> n1\n\
        expect not held heartbeat n1 -> n3 for 2s\n";
    let head = "title: t\ncluster: n1 n2 n3\ncontrollers: n3\ntopic: t on n1 n2 n3 min-isr 2 unclean on\ntopic: w on n1\n\
        config: unclean.leader.election.enable=true\nwithin: 60s\nloses: t w\n\n";
    round_trip(head, steps);
}

#[test]
fn restart_of_the_controller_starts_whom_it_killed() {
    let scenario = parse(&format!("{CLUSTER}restart controller\n")).expect("it makes sense");
    let steps: Vec<String> = scenario.steps.iter().map(|line| line.step.to_string()).collect();
    assert_eq!(steps, ["kill controller", "start former"]);
}

#[test]
fn errors_of_clusters_name_line_and_cure() {
    assert_eq!(
        error(CLUSTER, "settle"),
        "line 4: found \"settle\", a quorum step, in a cluster scenario; use a cluster step, or list the nodes with quorum:"
    );
    assert_eq!(error(CLUSTER, "kill n4"), "line 4: found n4, expected one of n1 n2 n3");
    assert_eq!(
        error(CLUSTER, "expect u led"),
        "line 4: found the topic \"u\", expected one that exists at this step: t"
    );
    assert_eq!(
        error(CLUSTER, "produce t a; produce t b a"),
        "line 4: found a a second time in t; give each record a unique value"
    );
    let cases = [
        ("produce t acks 2 a", "found acks 2, expected 0, 1 or all; write: produce TOPIC"),
        ("produce t fails", "found no record, expected at least one value"),
        ("expect t follows n1", "found \"follows\", expected leader, no leader, led,"),
        ("expect not led", "found \"led\", expected \"held\""),
        ("expect t led for 5", "found \"5\", expected whole seconds, such as 5s"),
        ("create t on n1", "found the topic t a second time"),
        ("elect clean t", "found \"clean\", expected preferred or unclean"),
        ("configure t a", "found \"a\", expected KEY=VALUE"),
    ];
    assert_errors(CLUSTER, &cases);
    let cases = [
        ("title: t\ncluster: n1\nquorum: n1\n", "found both quorum: and cluster:"),
        ("title: t\ncluster: n1\ntopic: t n1\n", "line 3: found \"n1\", expected \"on\"; write: topic:"),
        ("title: t\ncluster: n1\ntopic: t on n2\n", "found n2, expected one of n1"),
        ("title: t\ncluster: n1\nloses: u\n", "found loses: u, expected topic names"),
        ("title: t\nquorum: n1\nkill controller\n", "line 3: found \"kill controller\", a cluster step"),
        ("title: t\nquorum: n1\ntopic: t on n1\n", "they need cluster:"),
        ("title: t\nquorum: n1\ncontrollers: n1\n", "they need cluster:"),
        ("title: t\ncluster: n1\ncontrollers: n2\n", "found n2, expected one of n1"),
    ];
    assert_errors("", &cases);
}

#[test]
fn kinds_of_messages_are_those_of_a_quorum_or_those_of_a_cluster() {
    let of_quorum = error(HEAD, "hold fetch n1 -> n2");
    assert!(
        of_quorum.contains("found \"fetch\", expected a message kind: vote,")
            && !of_quorum.contains("alter-partition")
    );
    let of_cluster = error(CLUSTER, "hold vote n1 -> n2\n");
    assert!(of_cluster.contains("found \"vote\", expected a message kind: fetch, fetch-answer, alter-"));
    let json = |nodes: &str, step: &str| {
        let text = format!(r#"{{"title": "t", {nodes}: ["n1", "n2"], "steps": [{step}]}}"#);
        super::super::read(&text).expect_err("not of these").to_string()
    };
    let hold = |kind: &str| format!(r#"{{"do": "hold", "kind": "{kind}", "from": "n1", "to": "n2"}}"#);
    assert!(json("\"quorum\"", &hold("fetch")).contains("\"hold fetch n1 -> n2\", a cluster step"));
    assert!(json("\"cluster\"", &hold("vote")).contains("\"hold vote n1 -> n2\", a quorum step"));
}

#[test]
fn every_probe_reads_as_it_is_written() {
    let steps = "produce t a b\nask n1 fetch t as=n2 epoch=current+1 offset=of:a -> UNKNOWN_LEADER_EPOCH\n\
        ask n1 fetch t offset=of:b+1 last-epoch=of:b-1 -> diverging epoch=of:a end=of:b\n\
        ask n1 fetch t as=n2 offset=end broker-epoch=current-1 -> nothing\nask n1 fetch t offset=-1 -> records a b\n\
        ask n1 end-offset t epoch=of:a current=current -> epoch=of:a end=of:b\n\
        ask n1 list-offsets t at=latest epoch=current -> epoch=current offset=end\n\
        ask n1 list-offsets t at=earliest -> epoch=0 offset=start\nask n2 metadata t -> leader=n1 epoch=current\n\
        ask n2 metadata t -> leader=nobody epoch=current\nask n1 delete-records t before=of:b -> done\n\
        ask controller alter-partition t from=n1 leader-epoch=current partition-epoch=current+1 broker-epoch=current isr=n1,n9 -> NOT_CONTROLLER\n\
        ask controller vote from=n3 epoch=current+1 last-epoch=current+2 end=5 -> granted\n\
        ask former pre-vote epoch=current last-epoch=0 end=end -> denied\n\
        ask controller quorum-fetch as=n2 epoch=current offset=0 last-epoch=0 -> snapshot\n\
        ask n1 begin-epoch from=n9 epoch=current+1 -> INCONSISTENT_VOTER_SET\nask n1 end-epoch from=n2 epoch=current -> done\n";
    round_trip(&format!("{CLUSTER}\n"), steps);
}

#[test]
fn errors_of_probes_name_line_and_cure() {
    let cases = [
        ("ask n1 fetsh t", "found \"fetsh\", expected a request: fetch, end-offset,"),
        ("ask n1 fetch t -> nothing", "found no offset=; write: fetch TOPIC [as=NODE]"),
        ("ask n1 fetch t offset=0 ofset=1 -> nothing", "found ofset=, which is not a valid key here"),
        ("ask n1 fetch t offset=0 offset=1 -> nothing", "expected each key once"),
        (
            "ask n1 fetch t offset=current -> nothing",
            "offset: found current, expected an offset: of:VALUE, start, end or a number",
        ),
        ("ask n1 fetch t offset=after -> nothing", "found \"after\", expected a number, or current"),
        ("ask n1 fetch t offset=0", "the step ends where -> was expected"),
        (
            "ask n1 fetch t offset=0 ->",
            "the step ends where a response was expected; write: a Kafka error name",
        ),
        ("ask n1 fetch t offset=0 -> granted twice", "found \"twice\", expected the end of the step"),
        (
            "ask n1 fetch t offset=of:z -> nothing",
            "line 4: found of:z, expected a record already written to that log",
        ),
        ("ask n1 fetch t as=n4 offset=0 -> nothing", "found n4, expected one of n1 n2 n3"),
        ("ask n1 fetch u offset=0 -> nothing", "found the topic \"u\""),
    ];
    assert_errors(CLUSTER, &cases);
    assert_errors(HEAD, &[("ask n1 fetch t offset=0 -> nothing", "a cluster step, in a quorum scenario")]);
    assert_errors(
        HEAD,
        &[("ask n1 vote epoch=current last-epoch=of:x end=0 -> denied", "found of:x, expected a record")],
    );
}

#[test]
fn every_step_of_an_ensemble_reads_as_it_is_written() {
    let steps = "kill n1\nstart former\nstop leader\npause n2\nresume n2\nisolate n3\nheal\ncut n1 -> n2\nkill c1\nstop c1\nisolate c1\nheal c1\n\
        connect c1\nconnect c1 to leader\noffer c1\nresign c1\nexpire c12\ncreate c1 /a\ncreate c1 /a/b x ephemeral sequential\nset c1 /a y version 3\n\
        set c1 /a y refused BADVERSION\ndelete c1 /a version 1 fails\nmulti c1 check /a version 2 & create /b x & delete /a anyhow\nhold exists c1\n\
        deliver exists c1\ndrop create-answer c1\nexpect n1 follower\nexpect n1 not leader\nexpect n1 follows n2\nexpect n1 epoch 3\nexpect no leader\n\
        expect leader\nexpect leader n3\nexpect leader not former\nexpect c1 leads\nexpect c1 waits for 2s\nexpect one leads\nexpect nobody leads\n\
        expect held exists c1\nexpect woken\nexpect woken c1 c2 for 1s\nexpect /a is x at n1\nexpect /a missing\nexpect /a children is b c at leader\n\
        expect trees agree\nhold proposal n3 -> n1\nhold flush n1 -> n1\ndeliver new-leader n3 -> n1\ndrop ack-new-leader n1 -> n3\n\
        expect held trunc n3 -> n1\nexpect not held snap n3 -> n1 for 2s\nexpect accepted-epoch 2 at n1\nexpect current-epoch 1\n\
        expect elected n3 at n1\nexpect looking at leader for 1s\nforge notification n1 -> n2 looking for n1\n\
        forge notification n1 -> n2 following n3 round=current-1 epoch=2 zxid=current+1\n";
    let head = "title: t\nclauses: zk-election/lead/1\nensemble: n1 n2 n3\nobservers: n3\nconfig: tickTime=500\nwithin: 20s\n\n";
    round_trip(head, steps);
}

#[test]
fn errors_in_scenarios_of_ensembles_name_line_and_cure() {
    assert_eq!(
        error(ENSEMBLE, "offer n1"),
        "line 3: found \"n1\", expected a client name: c1 to c99; write: offer CLIENT"
    );
    let cases = [
        ("create c1 a", "found \"a\", expected a node path, such as /a/b"),
        ("multi c1 create /a; settle", "found \"settle\", expected an ensemble step"),
        ("pause c1", "found c1 in \"pause c1\", expected a server"),
        ("kill controller", "expected a server: n1, n2, …, leader or former"),
        ("hold letter c1", "expected a client message kind: create, create-answer,"),
        ("hold letter c1", "or a server message kind: flush, notification,"),
        ("hold fetch n1 -> n2", "found \"fetch\", expected a client message kind"),
        ("copy proposal n3 -> n1", "line 3: found \"copy proposal n3 -> n1\", expected an ensemble step"),
        ("forge notification n1 -> n2 leads n1", "found \"leads\", expected looking, following or"),
        ("forge notification n1 -> n1 leading n1", "found n1 twice, expected two different servers"),
        ("forge notification n1 -> n2 leading n1 round=end", "found round=end, expected a number, current,"),
        ("expect c1 sleeps", "found \"sleeps\", expected leads or waits"),
    ];
    assert_errors(ENSEMBLE, &cases);
    let cases = [
        ("title: t\nquorum: n1\nobservers: n1\n", "found observers:, which needs ensemble:"),
        ("title: t\nensemble: n1\nobservers: n2\n", "found n2, expected one of n1"),
        ("title: t\nensemble: n1\nobservers: n1\n", "found only observers"),
    ];
    assert_errors("", &cases);
    assert_errors(HEAD, &[("offer c1", "found offer, an ensemble step")]);
    assert_errors(HEAD, &[("kill leader", "line 3: found \"kill leader\"")]);
}
