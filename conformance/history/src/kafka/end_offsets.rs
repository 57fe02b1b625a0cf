//! How far a leader's log must reach when it serves a request.
//!
//! A deposed leader keeps responding until it hears of its successor, so real-time order alone proves nothing. An earlier
//! operation counts if it was at the same node, or in the same or an earlier leader epoch, or if the cluster has recovered.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::LATEST;
use super::log::Log;
use crate::operation::{Node, Time};

/// An offset below which everything was committed, and the operation that showed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EndOffset {
    pub(super) offset: i64,
    pub(super) witness: usize,
}

/// A request's start or a response's end.
struct Moment {
    time: Time,
    at: usize,
    node: Option<Node>,
    epoch: Option<i32>,
    /// What a response showed.
    shown: Option<i64>,
}

fn moments(log: &Log<'_>) -> Vec<Moment> {
    let mut all = Vec::new();
    for batch in &log.batches {
        if let (Some(one), Some((offset, _))) = (batch.acknowledged, batch.stored) {
            // A retry may be acknowledged in a later epoch than its records were appended in.
            let is_first = batch.attempts.iter().all(|other| other.at == one.at || other.start > one.ended());
            let epoch = log.entry(offset).and_then(|entry| entry.record.leader_epoch).filter(|_| is_first);
            all.push(Moment {
                time: one.ended(),
                at: one.at,
                node: one.node,
                epoch,
                shown: Some(offset + batch.len()),
            });
        }
    }
    for one in log.fetches() {
        let shown = one.op.high_watermark.or_else(|| one.op.records.last().map(|_| one.op.next()));
        all.extend(shown.map(|_| Moment {
            time: one.ended(),
            at: one.at,
            node: one.node,
            epoch: one.op.leader_epoch,
            shown,
        }));
    }
    for one in log.binding(&log.operations.lookups) {
        let (at, node, epoch) = (one.at, one.node, one.op.leader_epoch);
        all.push(Moment { time: one.start, at, node, epoch, shown: None });
        if one.op.timestamp == LATEST && one.op.offset.is_some() {
            all.push(Moment { time: one.ended(), at, node, epoch, shown: one.op.offset });
        }
    }
    for one in log.operations.fetches.iter().filter(|one| !one.is_ok()) {
        all.push(Moment {
            time: one.start,
            at: one.at,
            node: one.node,
            epoch: one.op.leader_epoch,
            shown: None,
        });
    }
    for one in log.operations.produces.iter().filter(|one| one.is_failed()) {
        all.push(Moment {
            time: one.start,
            at: one.at,
            node: one.node,
            epoch: one.op.leader_epoch,
            shown: None,
        });
    }
    // A request that starts in the microsecond in which another ends may have been sent first.
    all.sort_by_key(|moment| (moment.time, moment.shown.is_some()));
    all
}

/// The bounds for lookups, and for fetches and produces that were refused, by their position in the history.
pub(super) fn of(log: &Log<'_>) -> FxHashMap<usize, EndOffset> {
    let (mut overall, mut by_node) = (None, BTreeMap::<Node, EndOffset>::new());
    // Offsets increase with the epoch.
    let mut by_epoch = BTreeMap::<i32, EndOffset>::new();
    let mut bounds = FxHashMap::default();
    for Moment { time, at, node, epoch, shown } in moments(log) {
        let of_node = node.and_then(|node| by_node.get(&node).copied());
        let of_epoch = epoch.and_then(|epoch| by_epoch.range(..=epoch).next_back()).map(|(_, end)| *end);
        let Some(offset) = shown else {
            let bound = of_node.max(of_epoch).max(overall.filter(|_| log.faults.is_recovered(time)));
            bounds.extend(bound.map(|bound| (at, bound)));
            continue;
        };
        let end = EndOffset { offset, witness: at };
        overall = overall.max(Some(end));
        by_node.extend(node.filter(|_| of_node < Some(end)).map(|node| (node, end)));
        if let Some(epoch) = epoch.filter(|_| of_epoch < Some(end)) {
            while let Some((&later, _)) = by_epoch.range(epoch..).next().filter(|(_, other)| **other < end) {
                by_epoch.remove(&later);
            }
            by_epoch.insert(epoch, end);
        }
    }
    bounds
}
