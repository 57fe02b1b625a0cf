//! The specification of a partition, with clean elections and a fixed `min.insync.replicas`, refines `proofs/isr.proof`.

use highwater_specification::isr::{
    Action, Bounds, Broker, Fetch, Fetched, Isr, Message, Outcome, Proposal, Record, Role, Rule, State,
};

use crate::evaluate::{Arguments, Value};
use crate::logs;
use crate::refinement::{Calls, Facts, Refinement, Refines, Universe, assert_refused};
use highwater_specification::collections::{BitSet, Map};

impl Refines for Isr {
    fn fixed(&self, name: &str, arguments: Arguments) -> Value {
        let [a, b, ..] = arguments;
        match name {
            "has_min_isr" => (a.count_ones() as usize >= self.bounds.min_isr).into(),
            "replicas" => (1 << self.bounds.nodes) - 1,
            "first_partition_epoch" | "unknown" => 0,
            "first_broker_epoch" => 1,
            "based_on" => a.to_le_bytes()[0].into(),
            "new_isr" => a.to_le_bytes()[1].into(),
            "broker_epoch_in" => a.to_le_bytes()[2 + b].into(),
            _ => logs::fixed(name, arguments),
        }
    }

    fn map(&self, state: &State) -> Facts {
        let (mut facts, controller) = (Facts::default(), &state.controller);
        facts.set("leader_epoch", &[], controller.leader_epoch);
        facts.set("partition_epoch", &[], partition_epoch(controller.partition_epoch));
        facts.set("isr", &[], set(&controller.isr));
        for (n, broker) in state.brokers.iter().enumerate() {
            facts.set("is_elected", &[n], controller.leader == Some(n));
            facts.set("in_elr", &[n], controller.elr.contains(&n));
            facts.set("fenced", &[n], controller.fenced.contains(&n));
            facts.set("broker_epoch", &[n], controller.broker_epochs[n]);
            map_broker(&mut facts, n, broker, self.fixed("replicas", Arguments::default()));
        }
        state.messages.iter().for_each(|message| map_message(&mut facts, state, message));
        facts
    }

    fn complete(&self, universe: &mut Universe<'_>) {
        logs::complete(universe);
    }

    fn calls(&self, before: &State, action: &Action, _: &State) -> Calls {
        let (names, n) = match *action {
            Action::Produce(n) => ("produce commit?", n),
            Action::SendFetch(n) => ("send_fetch", n),
            Action::ShrinkIsr { leader, .. } | Action::ExpandIsr { leader, .. } => ("propose", leader),
            Action::Elect(n) => ("elect", n),
            Action::Fence { broker, successor: None } => ("remove_from_isr? fence", broker),
            Action::Fence { broker, successor: Some(successor) } => {
                let isr = set(&before.controller.isr) & !(1 << broker);
                let between = partition_epoch(before.controller.partition_epoch) + 1;
                let remove = ("remove_from_isr", vec![broker, isr, between]);
                return vec![remove, ("fence", vec![broker]), ("elect", vec![successor])];
            }
            Action::Unfence(n) => ("unfence", n),
            Action::MakeLeader(n) => ("make_leader? update_leader? commit?", n),
            Action::MakeFollower(n) => ("make_follower", n),
            Action::ShutDown(n) => ("shut_down", n),
            Action::Crash { broker, .. } => ("shut_down lose_tail set_high_watermark?", broker),
            Action::Restart(n) => ("restart", n),
            Action::Receive(ref message) | Action::ReceiveRetry(ref message) => match message {
                Message::Fetch { fetch, .. } => ("send_diverging_epoch? send_records? commit?", fetch.leader),
                Message::FetchResponse { fetch, .. } => {
                    ("truncate? append_fetched? set_high_watermark?", fetch.follower)
                }
                Message::AlterPartition { proposal, broker_epochs } => {
                    ("reject? grant?", request(proposal, broker_epochs))
                }
                Message::AlterPartitionResponse { proposal, .. } => {
                    ("handle_rejected? handle_granted? commit?", proposal.leader)
                }
            },
            _ => return Calls::new(),
        };
        vec![(names, vec![n])]
    }

    fn initial_calls(&self) -> Calls {
        let followers = (1..self.bounds.nodes).map(|n| ("make_follower", vec![n]));
        [("elect make_leader", vec![0])].into_iter().chain(followers).collect()
    }
}

/// Leaves gaps, for the first election and for a change that is two actions of the proof.
fn partition_epoch(epoch: u8) -> Value {
    2 * Value::from(epoch) + 1
}

fn set(brokers: &BitSet<usize>) -> Value {
    brokers.iter().map(|n| 1 << n).sum()
}

fn log(records: &[Record]) -> Value {
    logs::log(records.iter().map(|record| (record.leader_epoch, record.value)))
}

/// A byte for the partition epoch, one for the ISR, and one for each broker's epoch.
fn request(proposal: &Proposal, broker_epochs: &Map<usize, u8, 3>) -> Value {
    let epochs: Value = broker_epochs.iter().map(|(n, &epoch)| Value::from(epoch) << (8 * n)).sum();
    partition_epoch(proposal.partition_epoch) | set(&proposal.isr) << 8 | epochs << 16
}

fn map_broker(facts: &mut Facts, n: Value, broker: &Broker, replicas: Value) {
    facts.set("is_up", &[n], broker.is_up());
    facts.set("unclean", &[n], broker.unclean);
    facts.set("log", &[n], log(&broker.log));
    facts.set("high_watermark", &[n], broker.high_watermark);
    for (&m, follower) in broker.followers.iter() {
        facts.set("fetched", &[n, m], log(&broker.log[..follower.log_end_offset]));
        facts.set("fetched_by", &[n, m], follower.broker_epoch);
    }
    if let Role::Follower { leader_epoch, .. } = broker.role {
        facts.set("epoch", &[n], leader_epoch);
    }
    if let Some(leader) = broker.leader() {
        facts.set("leads", &[n], true);
        facts.set("epoch", &[n], leader.leader_epoch);
        facts.set("epoch_start", &[n], log(&broker.log[..leader.epoch_start_offset]));
        facts.set("known_partition_epoch", &[n], partition_epoch(leader.partition_epoch));
        facts.set("known_isr", &[n], set(&leader.isr));
        facts.set("pending_isr", &[n], set(leader.pending_isr.as_ref().unwrap_or(&leader.isr)));
    } else {
        facts.set("known_isr", &[n], replicas);
        facts.set("pending_isr", &[n], replicas);
    }
}

fn map_message(facts: &mut Facts, state: &State, message: &Message) {
    let mut send = |name, arguments: &[Value]| facts.set(name, arguments, true);
    match *message {
        Message::Fetch { fetch, last_fetched_epoch, .. } => {
            let position = logs::position(last_fetched_epoch, fetch.offset);
            send(
                "fetch_request",
                &[fetch.follower, fetch.broker_epoch.into(), fetch.leader_epoch.into(), position],
            );
        }
        Message::FetchResponse {
            fetch: Fetch { follower, leader_epoch: sent_in, offset, .. },
            fetched,
            ..
        } => {
            // A response lacks the last fetched epoch, but the follower's log is unchanged while it can still accept it.
            let broker = &state.brokers[follower];
            if !matches!(broker.role, Role::Follower { leader_epoch, .. } if leader_epoch == sent_in) {
                return;
            }
            let position = logs::position(broker.log.last().map_or(0, |record| record.leader_epoch), offset);
            let (name, contents) = match fetched {
                Fetched::Records(records) => ("records", log(records.as_slice())),
                Fetched::Diverging { epoch, end_offset } => {
                    ("diverging_epoch", logs::position(epoch, end_offset))
                }
            };
            send(name, &[follower, sent_in.into(), position, contents]);
        }
        Message::AlterPartition { ref proposal, ref broker_epochs } => {
            send("alter_partition", &[request(proposal, broker_epochs)]);
        }
        Message::AlterPartitionResponse { ref proposal, outcome } => match outcome {
            Outcome::Granted { partition_epoch: new } => {
                send("granted", &[proposal.partition_epoch, new].map(partition_epoch))
            }
            Outcome::IneligibleReplica => send("rejected", &[partition_epoch(proposal.partition_epoch)]),
        },
    }
}

fn two_replicas() -> Bounds {
    Bounds { nodes: 2, epochs: 2, records: 1, changes: 3, crashes: 1, ..Bounds::default() }
}

fn isr(bounds: Bounds) -> Isr {
    Isr { bounds, ..Isr::default() }
}

/// With the default settings, and with crashes that overlap but no election of the last known leader.
fn sample(nodes: usize, min_isr: usize, walks: u64) {
    let large =
        Bounds { epochs: 6, records: 6, changes: 16, crashes: 4, fetches: 4, proposals: 3, ..two_replicas() };
    let mut model = isr(Bounds { nodes, min_isr, ..large });
    for overlap in [false, true] {
        (model.settings.overlapping_crashes, model.settings.no_last_known_leader) = (overlap, overlap);
        Refinement::new::<Isr>(None).sample(&model, walks).unwrap();
    }
}

#[test]
fn every_step_is_a_step_of_the_proof() {
    let mut refinement = Refinement::new::<Isr>(None);
    refinement.search(&isr(two_replicas())).unwrap();
    refinement.search(&isr(Bounds { nodes: 3, changes: 1, crashes: 0, ..two_replicas() })).unwrap();
    refinement.assert_every_action_was_taken();
}

#[test]
fn sampled_steps_are_steps_of_the_proof() {
    for (nodes, min_isr) in [(3, 1), (3, 2), (5, 3)] {
        sample(nodes, min_isr, 100);
    }
}

#[test]
#[ignore = "slow, so only with --full: .ci/specifications"]
fn full_every_step_is_a_step_of_the_proof() {
    Refinement::new::<Isr>(None)
        .search(&isr(Bounds { nodes: 3, changes: 2, crashes: 0, ..two_replicas() }))
        .unwrap();
    sample(5, 2, 500);
}

#[test]
fn committing_without_a_proposed_member_is_no_step_of_the_proof() {
    let bounds = Bounds { min_isr: 1, epochs: 1, crashes: 0, ..two_replicas() };
    assert_refused(&Isr { rules_off: [Rule::MaximalIsr].into(), ..isr(bounds) }, "maximal-isr");
}
