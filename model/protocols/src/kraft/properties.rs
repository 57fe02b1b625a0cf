//! The properties: invariants, witnesses and liveness.

use super::Kraft;
use super::rules::{Bounds, granularity};
use super::state::{Node, State, ghost, kind, record_epoch, role};
use crate::check::SpecProperty;
use crate::family::tables::{applicable, property};
use crate::voting::majority;

/// All properties. A witness is included only if the bounds allow it, and liveness only if faults stop.
pub(super) fn all(bounds: &Bounds) -> Vec<SpecProperty<Kraft>> {
    // With two voters, a second leader needs the first one's vote, so the first one knows about it.
    let leaders_overlap = bounds.epochs > 1 && bounds.nodes > 2;
    applicable(&[
        property("election-safety", "kraft/safety/1")
            .summary("at most one leader is ever elected in an epoch")
            .always(election_safety),
        property("leader-append-only", "kraft/safety/2")
            .summary("a leader never loses or replaces records of its own log while it leads")
            .always(|_, state: &State| state.stain & ghost::LEADER_LOG_CUT == 0),
        property("unique-record", "kraft/safety/3")
            .summary("an offset and an epoch identify one record")
            .always(unique_record),
        property("log-matching", "kraft/safety/4")
            .summary("logs with a record of the same offset and epoch are identical up to that record")
            .always(log_matching),
        property("leader-completeness", "kraft/safety/5")
            .summary("the leader of a later epoch holds every record that was committed before")
            .always(leader_completeness),
        property("state-machine-safety", "kraft/safety/6")
            .summary("the records below any voter's high watermark are the committed ones, and stay in its log")
            .always(state_machine_safety),
        property("high-watermark-monotone", "kraft/safety/7")
            .summary("a running voter's high watermark never decreases")
            .always(|_, state: &State| state.stain & ghost::HIGH_WATERMARK_BACK == 0),
        property("committed-durable", "kraft/safety/8")
            .summary("every record that a leader's high watermark has passed is on disk on a majority of the voters")
            .always(committed_durable),
        property("record-committed", "kraft/commit/3")
            .summary("a leader's high watermark passes its LeaderChange record")
            .sometimes(|_, state: &State| !state.committed.is_empty()),
        property("follower-learns-high-watermark", "kraft/commit/5")
            .summary("a follower's high watermark advances")
            .sometimes(|model, state| {
                live(model, state).any(|node| node.role == role::FOLLOWER && node.high_watermark > 0)
            }),
        property("leader-of-a-later-epoch", "kraft/safety/1")
            .summary("a leader is elected in epoch 2 or later")
            .only_if(bounds.epochs > 1)
            .sometimes(|model, state| live(model, state).any(|node| node.leads() && node.ballot.epoch >= 2)),
        property("two-leaders-of-different-epochs", "kraft/epoch/1")
            .summary("an old leader does not yet know that there is a new one")
            .only_if(leaders_overlap)
            .sometimes(|model, state| {
                let mut epochs = live(model, state).filter(|node| node.leads()).map(|node| node.ballot.epoch);
                epochs.next().is_some_and(|first| epochs.any(|other| other != first))
            }),
        property("older-record-committed-by-a-later-epoch", "kraft/commit/1")
            .summary("a record that its own leader never saw committed is committed by the leader of a later epoch")
            .only_if(leaders_overlap)
            .sometimes(committed_indirectly),
        property("truncation-ahead", "kraft/fetch/3")
            .summary("a follower is about to learn that its log has diverged, and to truncate it")
            .only_if(leaders_overlap && bounds.grain & granularity::ATOMIC_FETCH == 0)
            .sometimes(truncation_ahead),
        property("leader-resigned", "kraft/epoch/5")
            .summary("a leader has resigned")
            .only_if(bounds.faults > 0 && bounds.resignations + bounds.restarts > 0)
            .sometimes(|model, state| live(model, state).any(|node| node.role == role::RESIGNED)),
        property("unflushed-tail", "kraft/flush/1")
            .summary("a follower holds records that a crash would lose")
            .only_if(bounds.faults > 0 && bounds.restarts > 0)
            .sometimes(|model, state| {
                live(model, state).any(|node| node.role == role::FOLLOWER && node.flushed < node.log.len())
            }),
        property("leader-elected", "kraft/liveness/1")
            .summary("once the network is stable, all running voters eventually follow one leader")
            .only_if(bounds.stable_after > 0)
            .leads_to(|_, state: &State| state.is_stable(), followed_by_all),
        property("record-committed-eventually", "kraft/liveness/2")
            .summary("every record in a stable leader's log is eventually committed")
            .only_if(bounds.stable_after > 0)
            .leads_to(
                |model, state: &State| state.is_stable() && followed_by_all(model, state),
                all_committed,
            ),
    ])
}

/// The voters that still participate.
fn live<'a>(model: &Kraft, state: &'a State) -> impl Iterator<Item = &'a Node> {
    state.nodes[..usize::from(model.bounds.nodes)].iter().filter(|node| node.role != role::GONE)
}

fn election_safety(model: &Kraft, state: &State) -> bool {
    let mut led = 0u8;
    state.stain & ghost::SECOND_LEADER == 0
        && live(model, state).filter(|node| node.leads()).all(|node| {
            let epoch = 1 << node.ballot.epoch;
            let first = led & epoch == 0;
            led |= epoch;
            first
        })
}

/// Whether `holds` is true for every pair of voters, at each offset from where their logs first differ to the
/// end of the shorter one.
fn differing(model: &Kraft, state: &State, holds: fn(u8, u8) -> bool) -> bool {
    let nodes = &state.nodes[..usize::from(model.bounds.nodes)];
    nodes.iter().enumerate().all(|(at, left)| {
        nodes[at + 1..].iter().all(|right| {
            let end = left.log.len().min(right.log.len());
            (left.log.first_difference(right.log)..end)
                .all(|offset| holds(left.log.get(offset), right.log.get(offset)))
        })
    })
}

fn unique_record(model: &Kraft, state: &State) -> bool {
    differing(model, state, |left, right| left == right || record_epoch(left) != record_epoch(right))
}

fn log_matching(model: &Kraft, state: &State) -> bool {
    // After the first difference, equal epochs at an offset would have different prefixes.
    differing(model, state, |left, right| record_epoch(left) != record_epoch(right))
}

fn leader_completeness(model: &Kraft, state: &State) -> bool {
    live(model, state)
        .filter(|node| node.leads() && node.ballot.epoch > state.committed_in)
        .all(|node| node.log.starts_with(state.committed))
}

fn state_machine_safety(model: &Kraft, state: &State) -> bool {
    live(model, state).all(|node| {
        let applied = node.log.prefix(node.high_watermark);
        applied.len() == node.high_watermark && state.committed.starts_with(applied)
    })
}

fn committed_durable(model: &Kraft, state: &State) -> bool {
    // No protocol can help a lost disk, so it counts as holding the records.
    let nodes = &state.nodes[..usize::from(model.bounds.nodes)];
    let holding = (0..).zip(nodes).filter(|(index, node)| {
        state.wiped >> index & 1 == 1 || node.log.prefix(node.flushed).starts_with(state.committed)
    });
    holding.count() >= usize::from(majority(model.bounds.nodes))
}

fn committed_indirectly(model: &Kraft, state: &State) -> bool {
    // The first record's leader still leads that epoch and knows of no commit.
    let epoch = record_epoch(state.committed.get(0));
    live(model, state).any(|node| {
        node.leads() && node.ballot.epoch == epoch && node.high_watermark == 0 && state.committed_in > epoch
    })
}

fn truncation_ahead(_: &Kraft, state: &State) -> bool {
    state.in_flight().any(|message| {
        let fields = message.fields();
        let follower = &state.nodes[fields.to];
        fields.kind == kind::DIVERGING
            && follower.role == role::FOLLOWER
            && follower.ballot.epoch == fields.epoch
            && follower.log.len() == fields.offset
            && follower.log.len() > fields.record
    })
}

/// The leader that every live voter follows, if there is one.
fn common_leader<'a>(model: &Kraft, state: &'a State) -> Option<&'a Node> {
    let leader = live(model, state).find(|leader| {
        leader.leads()
            && live(model, state).all(|node| {
                node.ballot.epoch == leader.ballot.epoch
                    && node.leader == leader.leader
                    && (node.role == role::FOLLOWER || node.leads())
            })
    });
    leader.filter(|leader| leader.leader != crate::voting::NOBODY)
}

fn followed_by_all(model: &Kraft, state: &State) -> bool {
    common_leader(model, state).is_some()
}

fn all_committed(model: &Kraft, state: &State) -> bool {
    common_leader(model, state).is_some_and(|leader| leader.high_watermark == leader.log.len())
}
