//! Finds the transactions that may have ended while one of their partitions had no leader.
//!
//! Kafka 4.3.1 writes no marker there, so the producer's next marker in that partition decides them.

use std::collections::BTreeMap;
use std::ops::Range;

use super::index::{Index, PartitionOperations, Seen, ok};
use super::{Metadata, Op};
use crate::operation::{NEVER, Time};

const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// A coordinator may act on new metadata this long before a client sees it.
const LAG: Time = 3_000_000;

/// When a node may have known no leader, and the response that shows it.
type Period<'a> = (Range<Time>, Seen<'a, Metadata>);

/// An epoch that nobody saw may have had no leader: a restarted coordinator acts before it serves clients.
fn periods<'a>(partition: &PartitionOperations<'a>) -> Vec<Period<'a>> {
    let mut all: Vec<_> = ok(&partition.metadata).collect();
    all.sort_by_key(|one| one.ended());

    let (mut periods, mut open, mut newest) = (Vec::<Period<'a>>::new(), BTreeMap::<_, usize>::new(), None);
    for one in all {
        if let Some(place) = open.remove(&one.node) {
            periods[place].0.end = one.ended();
        }
        let start = one.start.saturating_sub(LAG);
        if one.op.leader.is_none() {
            open.insert(one.node, periods.len());
            periods.push((start..NEVER, one));
        } else if newest.zip(one.op.leader_epoch).is_some_and(|(old, new)| new.saturating_sub(old) > 1) {
            periods.push((start..one.ended(), one));
        }
        newest = newest.max(one.op.leader_epoch);
    }
    periods
}

/// Sets each transaction's `leaderless`.
pub(super) fn mark<'a>(index: &mut Index<'a>) {
    if index.transactions.all.is_empty() {
        return;
    }
    let (mut found, mut of_offsets) = (BTreeMap::new(), Vec::new());
    let mut note = |write, (period, seen): &(Range<Time>, Seen<'a, Metadata>)| {
        let Some(one) = index.transactions.of(write).filter(|_| !write.is_failed()) else { return };
        if write.start <= period.end && one.completed_by.is_none_or(|time| time >= period.start) {
            found.entry((one.number, &seen.op.topic, seen.op.partition)).or_insert(seen.op);
        }
    };
    for ((topic, _), partition) in &index.partitions {
        let periods = periods(partition);
        let writes: Vec<_> =
            partition.produces.iter().filter(|one| one.line.op.transaction().is_some()).collect();
        for period in periods.iter().filter(|_| !writes.is_empty()) {
            let earlier = ok(&partition.fetches).filter(|one| one.ended() < period.1.start);
            let stable = earlier.filter_map(|one| one.stable_offset()).max().unwrap_or(0);
            let unstable = writes.iter().filter(|one| one.op.offset.is_none_or(|offset| offset >= stable));
            unstable.for_each(|write| note(write.line, period));
        }
        if *topic == OFFSETS_TOPIC {
            of_offsets.extend(periods);
        }
    }
    for write in index.registers_with_transactions().flat_map(|register| &register.writes) {
        of_offsets.iter().for_each(|period| note(write.line, period));
    }
    for ((number, ..), metadata) in found {
        index.transactions.all[number].leaderless.push(metadata);
    }
}

/// Whether the markers in this partition decide what a read returns.
pub(super) fn decides(partition: &Metadata, read: &Op) -> bool {
    match read {
        Op::FetchCommitted(read) => {
            (&read.fetch.topic, read.fetch.partition) == (&partition.topic, partition.partition)
        }
        Op::OffsetFetch(_) => partition.topic == OFFSETS_TOPIC,
        _ => false,
    }
}
