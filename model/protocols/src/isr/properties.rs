//! The model's properties, and witnesses that they are not vacuous.

use crate::check::SpecProperty;
use crate::family::tables::{applicable, property};

use super::Isr;
use super::state::{
    GHOST_LEADER_TRUNCATED, GHOST_RECOVERED, GHOST_TRUNCATED, GHOST_TRUNCATED_BELOW_HIGH_WATERMARK, NOBODY,
    Node, REFUSED, State, members,
};

/// All properties, safety first.
pub(super) fn all() -> Vec<SpecProperty<Isr>> {
    applicable(&[
        property("strong-isr", "isr/safety/1")
            .summary("every running member of the controller's ISR holds all records below any presumed leader's high watermark")
            .always(strong_isr),
        property("candidate-completeness", "isr/safety/2")
            .summary("every member of the ISR and ELR holds all acknowledged records, unless it is down after an \
             unclean crash")
            .always(candidate_completeness),
        property("leader-completeness", "isr/safety/3")
            .summary("the leader of the newest epoch holds all acknowledged records")
            .always(leader_completeness),
        property("durability", "isr/safety/4")
            .summary("every acknowledged record is on the disk of a replica that may be elected")
            .always(durability),
        property("read-stability", "isr/safety/5")
            .summary("the leader of the newest epoch holds every record that a consumer may have read")
            .always(read_stability),
        property("log-matching", "isr/safety/6")
            .summary("logs with a record of the same offset and epoch are identical up to and including that record")
            .always(log_matching),
        property("replication-quorum-superset", "isr/safety/7")
            .summary("the replicas that the high watermark waits for include every replica that the controller may \
             elect")
            .always(replication_quorum_superset),
        property("no-truncation-below-high-watermark", "isr/safety/8")
            .summary("no follower truncates below its own high watermark")
            .always(|_, state: &State| state.ghost.stain & GHOST_TRUNCATED_BELOW_HIGH_WATERMARK == 0),
        property("leader-append-only", "isr/safety/9")
            .summary("no presumed leader truncates its log")
            .always(|_, state: &State| state.ghost.stain & GHOST_LEADER_TRUNCATED == 0),
        property("isr-unfenced", "isr/safety/10")
            .summary("no fenced broker is in the ISR")
            .always(|_, state: &State| state.controller.isr & state.controller.fenced == 0),
        property("converges", "isr/liveness/1")
            .summary("once faults stop, every replica ends up in the ISR with the same, fully committed log")
            .leads_to(|_, state: &State| state.ghost.stable != 0, converged),
        property("acknowledged", "isr/produce/1")
            .summary("a record is acknowledged")
            .sometimes(|_, state: &State| state.ghost.acknowledged != 0),
        property("failover", "isr/elect/1")
            .summary("a second leader commits its own record")
            .sometimes(failover),
        property("zombie", "isr/fetch/1")
            .summary("two replicas believe that they lead")
            .sometimes(|_, state: &State| state.nodes.iter().filter(|node| node.leads()).count() > 1),
        property("stale-high-watermark", "isr/isr/1")
            .summary("a new leader's high watermark is behind what was committed")
            .sometimes(stale_high_watermark),
        property("pending", "isr/commit/1")
            .summary("a leader's maximal ISR exceeds its committed one")
            .sometimes(|_, state: &State| state.nodes.iter().any(|node| node.maximal_isr() != node.isr())),
        property("truncated", "isr/truncate/1")
            .summary("a follower has truncated records")
            .sometimes(|_, state: &State| state.ghost.stain & GHOST_TRUNCATED != 0),
        property("refused", "isr/isr/3")
            .summary("the controller rejects an ineligible member")
            .sometimes(|_, state: &State| state.messages.iter().any(|message| message.kind() == REFUSED)),
        property("elr", "isr/elr/1")
            .summary("the ISR is empty and the ELR is not")
            .sometimes(|_, state: &State| state.controller.isr == 0 && state.controller.elr != 0),
        property("recovered", "isr/elr/2")
            .summary("a replica that crashed uncleanly is in the ISR again")
            .sometimes(|_, state: &State| state.ghost.stain & GHOST_RECOVERED != 0),
    ])
}

/// The leader of the newest epoch, once it knows that it leads.
fn true_leader(state: &State) -> Option<&Node> {
    let controller = &state.controller;
    let leader = state.nodes.get(controller.leader as usize)?;
    (leader.leads() && leader.epoch == controller.epoch).then_some(leader)
}

fn values(node: &Node) -> u8 {
    node.values_below(node.leo())
}

fn strong_isr(_: &Isr, state: &State) -> bool {
    state.nodes.iter().filter(|leader| leader.leads()).all(|leader| {
        let end = leader.high_watermark as usize;
        members(state.controller.isr)
            .map(|member| &state.nodes[member as usize])
            .filter(|member| member.is_up())
            .all(|member| member.log[..end] == leader.log[..end])
    })
}

fn candidate_completeness(_: &Isr, state: &State) -> bool {
    members(state.controller.isr | state.controller.elr)
        .map(|member| &state.nodes[member as usize])
        .filter(|member| member.is_up() || !member.is_unclean())
        .all(|member| state.ghost.acknowledged & !values(member) == 0)
}

fn leader_completeness(_: &Isr, state: &State) -> bool {
    true_leader(state).is_none_or(|leader| state.ghost.acknowledged & !values(leader) == 0)
}

fn durability(_: &Isr, state: &State) -> bool {
    let held = members(state.controller.isr | state.controller.elr)
        .fold(0, |held, member| held | values(&state.nodes[member as usize]));
    state.ghost.acknowledged & !held == 0
}

fn read_stability(_: &Isr, state: &State) -> bool {
    true_leader(state).is_none_or(|leader| state.ghost.exposed & !values(leader) == 0)
}

fn log_matching(_: &Isr, state: &State) -> bool {
    let matching = |a: &Node, b: &Node| {
        let last_same = (0..a.log.len()).rev().find(|&at| {
            a.log[at] != 0
                && b.log[at] != 0
                && super::state::epoch_of(a.log[at]) == super::state::epoch_of(b.log[at])
        });
        last_same.is_none_or(|at| a.log[..=at] == b.log[..=at])
    };
    let [a, b, c] = &state.nodes;
    matching(a, b) && matching(a, c) && matching(b, c)
}

fn replication_quorum_superset(model: &Isr, state: &State) -> bool {
    true_leader(state).is_none_or(|leader| {
        let mut quorum = state.controller.isr;
        if leader.isr().count_ones() >= u32::from(model.min_isr()) {
            quorum |= state.controller.elr;
        }
        quorum & !leader.maximal_isr() == 0
    })
}

fn failover(_: &Isr, state: &State) -> bool {
    true_leader(state).is_some_and(|leader| {
        let end = leader.high_watermark as usize;
        leader.epoch > 1
            && leader.log[..end].iter().any(|&record| super::state::epoch_of(record) == leader.epoch)
    })
}

fn stale_high_watermark(_: &Isr, state: &State) -> bool {
    true_leader(state).is_some_and(|leader| {
        state.ghost.acknowledged & !leader.values_below(leader.high_watermark) != 0
            && state.controller.leader != NOBODY
    })
}

/// Whether all replicas follow one leader, have the same log, and have their high watermark at its end.
fn converged(model: &Isr, state: &State) -> bool {
    let nodes = &state.nodes[..model.bounds.nodes as usize];
    let all = (1 << model.bounds.nodes) - 1;
    state.controller.isr == all
        && true_leader(state).is_some_and(|leader| {
            leader.isr() == all
                && nodes.iter().all(|node| {
                    node.is_up()
                        && node.epoch == leader.epoch
                        && node.log == leader.log
                        && node.high_watermark == node.leo()
                })
        })
}
