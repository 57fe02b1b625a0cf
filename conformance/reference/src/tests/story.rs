//! Stories of scenarios on the model and the reference.

use highwater_conformance_suite::play::{self, Played};
use highwater_conformance_suite::scenario::Member;
use highwater_model::trace::Story;
use highwater_model::trace::layout::Frame;
use highwater_model::trace::text::{self, TextStyle};
use highwater_model::trace::{html, svg};

use highwater_conformance_suite::play::cluster::{Outcome, PartitionReport, Produced, View};
use highwater_conformance_suite::play::{Act, Failure, Scene as Seen, Verdict};
use highwater_conformance_suite::results::story::*;
use highwater_conformance_suite::scenario::parse;
use highwater_conformance_suite::targets::cluster::{Acks, PartitionView, ReplicaView};

fn story_of(target: &str, flaw: Option<&str>, text: &str) -> Story {
    let target = crate::registry().open(target, flaw).expect("a target");
    let scenario = parse(text).expect("a scenario");
    let mut builder = target.builder().expect("a builder");
    let played = play::play(&scenario, builder.as_mut(), 1);
    tell(&target.subject("T-01", &scenario, "again"), &played)
}

const FIGURE_8: &str = "title: t\nclauses: kraft/commit/1\nquorum: n1 n2 n3\n\
    campaign n1; settle; append n1 x; kill n1; campaign n2; kill n2; start n1; campaign n1\n\
    expect n3 log lacks x; replicate n1 -> n3 until x; expect n1 committed lacks x\n";

#[test]
fn failure_is_reported_with_its_messages_and_what_became_of_nodes() {
    let story = story_of("model", Some("A01"), FIGURE_8);
    let transcript = text::render(&story, &TextStyle::default());
    for part in [
        "model with A01: T-01 is violated after 9 steps",
        "n1 → n2 vote: epoch 1",
        "★ n2 leads epoch 2",
        "✝ n1 is killed",
        "+ n1 is given x",
        "✗ lost",
        "✓ n1 moves its high watermark to 2",
        "⊘ n1 in epoch 3, committing offset 1 of epoch 1",
        "expected  older entries to be committed only with one of its own epoch (kraft/commit/1)",
        "again     again",
    ] {
        assert!(transcript.contains(part), "{part:?} is not in:\n{transcript}");
    }
    // An expectation that holds is not shown as a step.
    assert!(!transcript.contains("expect n3 log lacks x"), "{transcript}");
    assert!(svg::render(&story, &Frame::default()).contains("leads epoch 3"));
    assert!(html::render(&story).contains("leads epoch 3"));
}

#[test]
fn scenario_that_passes_is_reported_as_a_witness() {
    let story = story_of("reference", None, FIGURE_8);
    assert_eq!((story.kind.as_str(), story.summary.as_str()), ("sometimes", "t"));
}

#[test]
fn every_message_that_arrives_was_sent_before() {
    let story = story_of("model", None, FIGURE_8);
    let selector = highwater_model::trace::messages::MessageIndex::of(&story);
    for message in &selector.messages {
        assert!(message.sent.is_some(), "{message:?}");
    }
}

#[test]
fn cluster_is_reported_by_who_leads_and_what_clients_were_told() {
    let text = "title: t\ncluster: n1 n2\ntopic: t on n1 n2\nkill n1\nproduce t a\nexpect t reads is a\n";
    let scenario = parse(text).expect("a scenario");
    let [n1, n2] = [Member(1), Member(2)];
    let view = |leader: Member, epoch: u64, down: &[Member], mark: u64| {
        let partition =
            PartitionView { leader: Some(leader), leader_epoch: epoch, isr: vec![leader], elr: Vec::new() };
        let replica = ReplicaView { log_end: Some(mark), high_watermark: Some(mark) };
        let said = PartitionReport { partition: Some(partition), replica: Some(replica) };
        let running = [n1, n2].into_iter().filter(|member| !down.contains(member));
        let topics = [("t".to_owned(), running.map(|member| (member, said.clone())).collect())].into();
        View { down: down.iter().copied().collect(), topics, ..View::default() }
    };
    let scene = |step: &str, acts: Vec<Act>, view: View| Seen {
        step: step.to_owned(),
        acts,
        cluster: Some(view),
        ..Seen::default()
    };
    let produced = Act::Produced(Produced {
        topic: "t".to_owned(),
        to: None,
        acks: Acks::All,
        value: "a".to_owned(),
        outcome: Outcome::Acknowledged { offset: 0 },
        told: String::new(),
    });
    let failure = Failure {
        line: 6,
        step: "expect t reads is a".to_owned(),
        found: "nothing".to_owned(),
        expected: "a".to_owned(),
        invariant: Some("isr/safety/4".to_owned()),
    };
    let scenes = vec![
        scene("create t on n1 n2", Vec::new(), view(n1, 0, &[], 0)),
        scene("kill n1", Vec::new(), view(n2, 1, &[n1], 0)),
        scene("produce t a", vec![produced], view(n2, 1, &[n1], 1)),
        scene("expect t reads is a", Vec::new(), view(n2, 1, &[n1], 1)),
    ];
    let played = Played { verdict: Verdict::Fail(failure), scenes, events: Vec::new() };
    let target = crate::registry().open("model", None).expect("a target");
    let story = tell(&target.subject("T-02", &scenario, "again"), &played);
    let transcript = text::render(&story, &TextStyle::default());
    for part in [
        "★ n1 leads t in epoch 0",
        "✝ n1 is killed",
        "★ n2 leads t in epoch 1",
        "✓ clients a in t: acknowledged at offset 0",
        "✓ n2 moves the high watermark of t to 1",
        "⊘ clients found nothing",
        "(isr/safety/4)",
    ] {
        assert!(transcript.contains(part), "{part:?} is not in:\n{transcript}");
    }
    assert!(svg::render(&story, &Frame::default()).contains("leads t in epoch 1"));
}
