//! Translates the fast model's parameters, states and steps into the specification's.

use clap::ValueEnum;
use highwater_protocols::isr::{self as fast, state as packed};
use highwater_specification::isr::*;
use stateright::Model;

pub(crate) fn specification(bounds: fast::Bounds, rules: fast::Rules) -> Isr {
    let acks = match rules.acks {
        fast::Acks::All => Acks::All,
        fast::Acks::Leader => Acks::Leader,
        fast::Acks::None => Acks::None,
    };
    let off = fast::RULES.iter().filter(|rule| {
        let mut without = rules;
        (rule.off)(&mut without);
        without == rules && rule.name != "acks"
    });
    Isr {
        bounds: Bounds {
            nodes: bounds.nodes.into(),
            min_isr: bounds.min_isr.into(),
            epochs: bounds.epochs,
            records: bounds.records,
            changes: bounds.changes,
            crashes: bounds.crashes,
            min_isr_changes: 0,
            fetches: bounds.messages.into(),
            proposals: packed::MESSAGES_MAX + 1,
            ..Bounds::default()
        },
        settings: Settings {
            acks,
            unclean_election: rules.election == fast::Election::Unclean,
            ..Settings::default()
        },
        rules_off: off.map(|rule| Rule::from_str(rule.name, false).unwrap()).collect(),
        only: Vec::new(),
    }
}

fn set<T: From<u8>, S: FromIterator<T>>(mask: u8) -> S {
    (0..8).filter(|bit| mask & 1 << bit != 0).map(T::from).collect()
}

fn id(node: u8) -> Option<BrokerId> {
    (node != packed::NOBODY).then_some(node.into())
}

fn record(byte: u8) -> Option<Record> {
    (byte != 0).then(|| Record { leader_epoch: packed::epoch_of(byte), value: packed::value_of(byte) })
}

fn broker(node: &fast::Node, controller: &fast::Controller, min_isr: usize) -> Broker {
    let role = match id(controller.leader_of(node.epoch)) {
        _ if !node.is_up() => Role::Down,
        _ if node.leads() => Role::Leader(Leader {
            leader_epoch: node.epoch,
            epoch_start_offset: node.start.into(),
            partition_epoch: node.partition_epoch,
            isr: set(node.isr()),
            pending_isr: (node.pending() != 0).then(|| set(node.pending())),
            min_isr,
            ..Leader::default()
        }),
        Some(leader) => Role::Follower {
            leader,
            leader_epoch: node.epoch,
            compares_logs: node.status & packed::TRUSTING == 0,
        },
        None => Role::Unattached,
    };
    let followers = node.followers.iter().enumerate().filter_map(|(id, &byte)| {
        let fast::Follower { leo, broker_epoch } = fast::Follower::unpack(byte)?;
        Some((id, FollowerState { log_end_offset: leo.into(), broker_epoch }))
    });
    Broker {
        role,
        log: node.log.into_iter().map_while(record).collect(),
        high_watermark: node.high_watermark.into(),
        followers: followers.collect(),
        unclean: node.is_unclean(),
    }
}

fn message(sent: &fast::Message) -> Option<Message> {
    let (from, to, leader_epoch) = (sent.from().into(), sent.to().into(), sent.epoch());
    let (broker_epoch, offset) = (sent.broker_epoch(), sent.offset().into());
    let fetch = |follower, leader| Fetch { follower, broker_epoch, leader, leader_epoch, offset };
    let response = |fetched| Message::FetchResponse {
        fetch: fetch(to, from),
        fetched,
        high_watermark: sent.tail.into(),
    };
    let proposal =
        |leader| Proposal { leader, leader_epoch, partition_epoch: sent.high(), isr: set(sent.low()) };
    let epochs = packed::members(sent.low()).map(|member| (member.into(), sent.member_epoch(member)));
    Some(match sent.kind() {
        packed::FETCH => Message::Fetch {
            fetch: fetch(from, to),
            last_fetched_epoch: sent.body,
            compares_logs: sent.tail == 0,
        },
        packed::RECORDS => response(Fetched::Records(record(sent.body))),
        packed::DIVERGING => {
            response(Fetched::Diverging { epoch: sent.high(), end_offset: sent.low().into() })
        }
        packed::ALTER => Message::AlterPartition {
            proposal: proposal(from),
            broker_epochs: epochs.filter(|&(_, epoch)| epoch != 0).collect(),
        },
        packed::REFUSED => {
            Message::AlterPartitionResponse { proposal: proposal(to), outcome: Outcome::IneligibleReplica }
        }
        _ => return None,
    })
}

pub(crate) fn state(model: &Isr, state: &fast::State) -> State {
    let (fast::State { controller, ghost, .. }, nodes) = (state, model.bounds.nodes);
    let min_isr = if model.rules_off.contains(&Rule::MinIsr) { 1 } else { model.bounds.min_isr };
    let mut messages: Vec<_> = state.messages.iter().filter_map(message).collect();
    messages.sort();
    let leader = id(controller.leader);
    State {
        brokers: state.nodes[..nodes].iter().map(|node| broker(node, controller, min_isr).into()).collect(),
        controller: Controller {
            leader,
            leader_epoch: controller.epoch,
            partition_epoch: controller.partition_epoch,
            isr: set(controller.isr),
            elr: set(controller.elr),
            last_known_leader: id(controller.leader_of(controller.epoch)).filter(|_| leader.is_none()),
            min_isr,
            fenced: set(controller.fenced),
            broker_epochs: controller.broker_epochs[..nodes].into(),
            ..Controller::default()
        },
        messages,
        history: History {
            produced: ghost.produced,
            acknowledged: set(ghost.acknowledged),
            read: set(ghost.exposed),
            truncated_below_high_watermark: ghost.stain & packed::GHOST_TRUNCATED_BELOW_HIGH_WATERMARK != 0,
            leader_truncated: ghost.stain & packed::GHOST_LEADER_TRUNCATED != 0,
            crashes: ghost.crashes,
            ..History::default()
        },
    }
}

fn action(before: &fast::State, action: fast::Action) -> Action {
    use fast::Action::*;
    let at = |slot: u8| message(&before.messages[usize::from(slot)]).unwrap();
    match action {
        Produce { leader } => id(leader).map_or(Action::LoseProduce, Action::Produce),
        Fetch { follower } => Action::SendFetch(follower.into()),
        HandleFetch { slot } | HandleResponse { slot } | HandleRefusal { slot } => Action::Receive(at(slot)),
        HandleAlter { slot } => Action::ReceiveRetry(at(slot)),
        Lose { slot } => Action::Lose(at(slot)),
        Shrink { leader, follower } => {
            Action::ShrinkIsr { leader: leader.into(), lagging: set(1 << follower) }
        }
        Expand { leader, follower } => Action::ExpandIsr { leader: leader.into(), follower: follower.into() },
        Learn { node } if node == before.controller.leader => Action::MakeLeader(node.into()),
        Learn { node } => Action::MakeFollower(node.into()),
        Fence { node, successor } => Action::Fence { broker: node.into(), successor: id(successor) },
        Unfence { node } => Action::Unfence(node.into()),
        Elect { node } => Action::Elect(node.into()),
        ShutDown { node } => Action::ShutDown(node.into()),
        Crash { node, keep } => Action::Crash { broker: node.into(), keep: keep.into() },
        Restart { node } => Action::Restart(node.into()),
        Stabilise => unreachable!("only the liveness search stabilises"),
    }
}

fn take(model: &Isr, state: &State, action: Action) -> State {
    let mut offered = Vec::new();
    model.actions(state, &mut offered);
    // The bounds leave out losses that are only delays.
    assert!(
        offered.contains(&action) || matches!(action, Action::Lose(_)),
        "{action:?} is not offered: {state:?}"
    );
    model
        .next_state(state, action.clone())
        .unwrap_or_else(|| panic!("{action:?} is disabled: {state:?} {model:?}"))
}

/// Asserts that a fast step is the specification's step of the same name, followed by what the fast model's
/// reductions do at once: the rest of an atomic fetch, heartbeats, metadata for followers, and losses.
pub(crate) fn assert_step(
    model: &Isr,
    atomic: bool,
    before: &fast::State,
    step: fast::Action,
    after: &fast::State,
) {
    let expected = state(model, after);
    let mut now = take(model, &state(model, before), action(before, step));
    while let Some(fetch @ (Message::Fetch { .. } | Message::FetchResponse { .. })) =
        now.messages.first().filter(|_| atomic)
    {
        now = take(model, &now, Action::Receive(fetch.clone()));
    }
    for &id in now.controller.fenced.difference(&expected.controller.fenced) {
        now = take(model, &now, Action::Unfence(id));
    }
    for (id, broker) in expected.brokers.iter().enumerate() {
        if now.brokers[id].role != broker.role {
            now = take(model, &now, Action::MakeFollower(id));
        }
    }
    let copies =
        |state: &State, message: &Message| state.messages.iter().filter(|&sent| sent == message).count();
    while let Some(extra) = now.messages.iter().find(|sent| copies(&now, sent) > copies(&expected, sent)) {
        now = take(model, &now, Action::Lose(extra.clone()));
    }
    // The fast model has no such variable.
    now.history.last_known_leader_lacked = Default::default();
    assert_eq!(now, expected, "{step:?} {model:?}");
}
