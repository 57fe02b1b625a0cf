//! Assigns transition classes to the model's steps.

use std::cmp::Ordering;

use highwater_conformance_suite::explore::cluster::class::{
    Class, Content, Defect, Position, ReplicaStatus, Role,
};
use highwater_model::isr::state::{DIVERGING, NOBODY, end_of_epoch, members};
use highwater_model::isr::{Action, Bounds, Message, State};

use super::Transition;

fn role(state: &State, node: u8) -> Role {
    let (own, controller) = (&state.nodes[usize::from(node)], &state.controller);
    Role::of(own.leads(), own.epoch != 0, own.epoch < controller.epoch || controller.leader != node)
}

fn replica_status(state: &State, node: u8) -> ReplicaStatus {
    let controller = &state.controller;
    if controller.leader == node {
        ReplicaStatus::Leader
    } else if controller.isr >> node & 1 == 1 {
        ReplicaStatus::InSync
    } else if controller.elr >> node & 1 == 1 {
        ReplicaStatus::Eligible
    } else {
        ReplicaStatus::Outside
    }
}

fn compare(one: u8, other: u8) -> Ordering {
    one.count_ones().cmp(&other.count_ones())
}

fn fetch(state: &State, request: Message) -> Class {
    let (leader, from) = (&state.nodes[usize::from(request.to())], request.from());
    let (epoch, end) = end_of_epoch(&leader.log, leader.leo(), request.body);
    let matches = epoch == request.body && request.offset() <= end;
    Class::Fetch {
        role: role(state, request.to()),
        epoch: request.epoch().cmp(&leader.epoch),
        position: Position::of(matches, request.offset(), leader.high_watermark, leader.start, leader.leo()),
        member: leader.isr() >> from & 1 == 1,
        restarted: request.broker_epoch() < state.controller.broker_epochs[usize::from(from)],
    }
}

fn answer(state: &State, response: Message) -> Class {
    let follower = &state.nodes[usize::from(response.to())];
    Class::Answer {
        role: role(state, response.to()),
        epoch: response.epoch().cmp(&follower.epoch),
        content: match (response.kind(), response.body) {
            (DIVERGING, _) => Content::Divergence,
            (_, 0) => Content::Nothing,
            _ => Content::Records,
        },
        high_watermark: response.tail.cmp(&follower.high_watermark),
    }
}

fn alter(state: &State, request: Message) -> Class {
    let controller = &state.controller;
    let restarted =
        |node| ![0, controller.broker_epochs[usize::from(node)]].contains(&request.member_epoch(node));
    let fenced = (request.low() & controller.fenced != 0).then_some(Defect::MemberFenced);
    let defect = fenced.or(members(request.low()).any(restarted).then_some(Defect::MemberRestarted));
    Class::Alter { change: compare(request.low(), controller.isr), defect }
}

pub(super) fn classes(bounds: &Bounds, Transition { before, action, after, .. }: &Transition) -> Vec<Class> {
    let size = |isr: u8| isr.count_ones().cmp(&bounds.min_isr.into());
    let (own, message) =
        (|node: u8| &before.nodes[usize::from(node)], |slot: u8| before.messages[usize::from(slot)]);
    let mut classes = Vec::from_iter(match *action {
        Action::Produce { leader } => {
            Some(Class::Produce { role: role(before, leader), size: size(own(leader).isr()) })
        }
        Action::HandleFetch { slot } => Some(fetch(before, message(slot))),
        Action::HandleResponse { slot } => Some(answer(before, message(slot))),
        Action::HandleAlter { slot } => Some(alter(before, message(slot))),
        Action::Shrink { leader, follower } | Action::Expand { leader, follower } => {
            let (isr, inherited) = (own(leader).isr(), own(leader).high_watermark < own(leader).start);
            let change = compare(isr ^ 1 << follower, isr);
            Some(Class::Propose { role: role(before, leader), change, size: size(isr), inherited })
        }
        Action::ShutDown { node } | Action::Crash { node, .. } => Some(Class::End {
            standing: replica_status(before, node),
            clean: matches!(action, Action::ShutDown { .. }),
            uncommitted: own(node).high_watermark < own(node).leo(),
        }),
        Action::Restart { node } => Some(Class::Start {
            standing: replica_status(before, node),
            led: before.controller.leader != NOBODY,
        }),
        _ => None,
    });
    for (node, now) in (0..bounds.nodes).zip(&after.nodes) {
        let (from, to) = (replica_status(before, node), replica_status(after, node));
        if from != to {
            classes.push(Class::Move { from, to, size: size(after.controller.isr) });
        }
        if now.leads() && now.high_watermark > own(node).high_watermark {
            let proposed = (now.pending() != 0).then(|| compare(now.pending(), now.isr()));
            let inherited = own(node).high_watermark < now.start;
            classes.push(Class::Commit { role: role(after, node), proposed, inherited });
        }
    }
    classes
}
