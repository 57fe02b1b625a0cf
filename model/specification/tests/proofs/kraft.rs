//! The specification of KRaft, with fixed voters and no lost disk, refines `proofs/kraft.proof`.

use highwater_specification::kraft::{
    self, Action, Body, Bounds, Fetched, Flaw, Kraft, Message, Node, OffsetAndEpoch, Record, Role, State,
};

use crate::evaluate::{Arguments, Value};
use crate::logs;
use crate::refinement::{Calls, Facts, Refinement, Refines, Universe, add, assert_refused};

impl Refines for Kraft {
    fn fixed(&self, name: &str, arguments: Arguments) -> Value {
        logs::fixed(name, arguments)
    }

    fn map(&self, state: &State) -> Facts {
        let mut facts = Facts::default();
        state.nodes.iter().for_each(|node| map_node(&mut facts, node));
        state.network.iter().for_each(|message| map_message(&mut facts, message));
        facts
    }

    fn complete(&self, universe: &mut Universe<'_>) {
        let voters = u32::from(self.bounds.nodes - self.bounds.observers);
        universe.insert(
            "majority",
            (0..1 << voters).filter(|set: &Value| set.count_ones() > voters / 2).collect(),
        );
        add(universe, "node", 0..self.bounds.nodes.into());
        logs::complete(universe);
    }

    fn calls(&self, before: &State, action: &Action, _: &State) -> Calls {
        let (n, mut calls) = (Value::from(action.node()), Calls::new());
        let names = match action {
            Action::Timeout(_) => "resign? become_candidate? become_leader? append? flush? commit?",
            Action::SendVoteRequest(..) => "send_vote_request?",
            Action::Resign(_) => "resign",
            Action::Append(..) => "append flush? commit?",
            Action::SendFetch(_) => "flush? send_fetch?",
            Action::TakeSnapshot(_) | Action::Flush(_) => "flush? commit?",
            Action::Restart(_) => "restart set_high_watermark?",
            Action::Receive(message) | Action::Duplicate(message) => {
                if message.epoch > before.nodes[n].epoch {
                    calls.push(("learn_epoch", vec![n, message.epoch.into()]));
                }
                handlers(&message.body)
            }
            _ => return calls,
        };
        calls.push((names, vec![n]));
        calls
    }
}

fn handlers(body: &Body) -> &'static str {
    match body {
        Body::VoteRequest { pre_vote: false, .. } => "grant_vote?",
        Body::VoteGranted { pre_vote: true } => "become_candidate?",
        Body::VoteGranted { pre_vote: false } => "become_leader? append? flush? commit?",
        Body::BeginQuorumEpoch | Body::EndQuorumEpoch => "learn_leader?",
        Body::FetchRequest { .. } => "send_snapshot_id? send_diverging_epoch? send_records? commit?",
        Body::FetchResponse { .. } => "fetch_snapshot? truncate? append_fetched? flush? set_high_watermark?",
        Body::FetchSnapshotRequest { .. } => "send_snapshot?",
        Body::FetchSnapshotResponse { .. } => "resign? install_snapshot? set_high_watermark?",
        _ => "",
    }
}

fn log(records: &[Record]) -> Value {
    logs::log(records.iter().map(|record| match record.value {
        kraft::Value::LeaderChange => (record.epoch, 0),
        kraft::Value::Data(data) => (record.epoch, data),
        kraft::Value::Voters(_) => panic!("the proof has fixed voters"),
    }))
}

fn at(position: &OffsetAndEpoch) -> Value {
    logs::position(position.epoch, position.offset)
}

fn map_node(facts: &mut Facts, node: &Node) {
    let n = node.key.id.into();
    facts.set("epoch", &[n], node.epoch);
    facts.set("knows_leader", &[n], node.leader.is_some());
    facts.set("leads", &[n], node.is_leader());
    facts.set("log", &[n], log(&node.log));
    facts.set("flushed", &[n], log(&node.log[..node.flushed]));
    facts.set("high_watermark", &[n], node.high_watermark);
    if let Some(candidate) = node.voted {
        facts.set("has_voted", &[n], true);
        facts.set("voted_for", &[n, candidate.id.into()], true);
    }
    match &node.role {
        Role::Candidate { granted } => {
            for voter in granted {
                facts.set("vote_granted", &[voter.id.into(), node.epoch.into(), n], *voter != node.key);
            }
        }
        Role::Leader { end_offsets } => {
            for (follower, &end) in end_offsets.iter() {
                facts.set("fetched", &[n, follower.id.into()], log(&node.log[..end]));
            }
        }
        Role::Follower { fetching_snapshot: Some(id), .. } => {
            facts.set("fetching_snapshot", &[n, at(id)], true)
        }
        _ => {}
    }
}

fn map_message(facts: &mut Facts, message: &Message) {
    let [from, to, epoch] = [message.from.id, message.to.id, message.epoch].map(Value::from);
    let mut send = |name, arguments: &[Value]| facts.set(name, arguments, true);
    match &message.body {
        Body::VoteRequest { pre_vote: false, log_end } => send("vote_request", &[from, epoch, at(log_end)]),
        Body::VoteGranted { pre_vote: false } => send("vote_granted", &[from, epoch, to]),
        Body::FetchRequest { position } => send("fetch_request", &[from, epoch, at(position)]),
        Body::FetchResponse { position, fetched, .. } => match fetched {
            Fetched::Records(records) => send("records", &[to, epoch, at(position), log(records.as_slice())]),
            Fetched::DivergingEpoch(end) => send("diverging_epoch", &[to, epoch, at(position), at(end)]),
            Fetched::SnapshotId(id) => send("snapshot_id", &[to, epoch, at(position), at(id)]),
        },
        Body::FetchSnapshotResponse { snapshot: Some(snapshot), .. } => {
            send("snapshot", &[epoch, log(&snapshot.records)])
        }
        _ => {}
    }
}

fn kraft(change: impl FnOnce(&mut Bounds)) -> Kraft {
    let mut bounds = Bounds::PLAIN;
    change(&mut bounds);
    Kraft::new(bounds)
}

fn with_every_feature(nodes: u8, observers: u8) -> Kraft {
    kraft(|to| {
        (to.nodes, to.observers, to.epochs, to.messages, to.records, to.snapshots) =
            (nodes, observers, 5, 4, 3, 2);
        [to.pre_vote, to.resignations, to.restarts, to.late_flushes, to.duplicates] = [true; 5];
    })
}

#[test]
fn every_step_is_a_step_of_the_proof() {
    let mut refinement = Refinement::new::<Kraft>(None);
    refinement.search(&kraft(|to| to.snapshots = 1)).unwrap();
    refinement
        .search(&kraft(|to| (to.nodes, to.pre_vote, to.restarts, to.late_flushes) = (2, true, true, true)))
        .unwrap();
    refinement.search(&kraft(|to| (to.epochs, to.resignations, to.duplicates) = (1, true, true))).unwrap();
    refinement.assert_every_action_was_taken();
}

#[test]
fn sampled_steps_are_steps_of_the_proof() {
    for (nodes, observers) in [(2, 1), (3, 0), (6, 1)] {
        Refinement::new::<Kraft>(None).sample(&with_every_feature(nodes, observers), 200).unwrap();
    }
}

#[test]
#[ignore = "slow, so only with --full: .ci/specifications"]
fn full_every_step_is_a_step_of_the_proof() {
    let mut refinement = Refinement::new::<Kraft>(None);
    refinement.search(&kraft(|to| to.epochs = 3)).unwrap();

    refinement.sample(&with_every_feature(5, 0), 1000).unwrap();
}

#[test]
fn committing_a_record_of_an_earlier_epoch_is_no_step_of_the_proof() {
    let mut flawed = kraft(|to| to.nodes = 2);
    flawed.flaw = Some(Flaw::CommitOldEpoch);
    assert_refused(&flawed, "commit-gate");
}
