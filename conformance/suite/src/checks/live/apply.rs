//! What state machines apply and what reads return.

use crate::checks::{Mismatch, Outcome};
use crate::scenario::{Member, Value};
use crate::{checks, ensure};

/// Maximum number of a list's records shown in a message.
const SHOWN_MAX: usize = 8;

/// Formats the tail of a list.
pub(crate) fn shown(list: &[Value]) -> String {
    match list.len().checked_sub(SHOWN_MAX) {
        Some(hidden @ 1..) => format!("[… {}]", list[hidden..].join(" ")),
        _ => format!("[{}]", list.join(" ")),
    }
}

/// A record in a node's list of applied records.
pub(crate) struct Applied<'a> {
    pub(crate) node: Member,
    pub(crate) list: &'a [Value],
    /// The record's index in the list.
    pub(crate) index: usize,
    /// The first record seen at that index, and the node that showed it.
    pub(crate) first_seen: Option<&'a (Value, Member)>,
    /// The records that were acknowledged before this one was proposed. `None` if it never was.
    pub(crate) acknowledged_before: Option<&'a [Value]>,
}

fn record_is_applied_once(&Applied { node, list, index, .. }: &Applied<'_>) -> Outcome {
    let value = &list[index];
    ensure!(
        !list[..index].contains(value),
        "each record once (does the adapter retry proposals, or keep a state machine that the library replays?)",
        "{node} applying {value} twice: {}",
        shown(&list[..=index])
    );
    Ok(())
}

fn nodes_apply_one_sequence(&Applied { node, list, index, first_seen, .. }: &Applied<'_>) -> Outcome {
    let (value, Some((known, first))) = (&list[index], first_seen) else { return Ok(()) };
    ensure!(
        value == known,
        "{known}, which {first} applied there",
        "{node} with {value} as record {}: {}",
        index + 1,
        shown(&list[..=index])
    );
    Ok(())
}

fn record_was_proposed(&Applied { node, list, index, acknowledged_before, .. }: &Applied<'_>) -> Outcome {
    ensure!(
        acknowledged_before.is_some(),
        "only proposed records (does `build` leave old storage, or the adapter list the library's own entries?)",
        "{node} applying {:?}, which nobody proposed",
        list[index]
    );
    Ok(())
}

fn acknowledged_records_come_first(applied: &Applied<'_>) -> Outcome {
    let (node, before, value) = (applied.node, &applied.list[..applied.index], &applied.list[applied.index]);
    for earlier in applied.acknowledged_before.unwrap_or_default() {
        ensure!(
            before.contains(earlier),
            "{earlier} first: it was acknowledged before {value} was proposed",
            "{node} applying {value} after {}, without {earlier}",
            shown(before)
        );
    }
    Ok(())
}

/// What a linearizable read has returned, and what had happened before it started.
pub(crate) struct Read<'a> {
    pub(crate) node: Member,
    pub(crate) list: &'a [Value],
    pub(crate) acknowledged: &'a [Value],
    /// The longest list that an earlier read returned.
    pub(crate) longest_read: &'a [(Value, Member)],
}

fn read_is_not_stale(&Read { node, list, acknowledged, longest_read }: &Read<'_>) -> Outcome {
    let expected = match (acknowledged.iter().find(|one| !list.contains(one)), longest_read.get(list.len())) {
        (Some(missing), _) => format!("{missing} in it, which was acknowledged before"),
        (None, Some((missing, _))) => format!("{missing} in it, which an earlier read returned"),
        (None, None) => return Ok(()),
    };
    Err(Mismatch::new(format!("a read at {node} that returns {}", shown(list)), expected))
}

checks! {
    Applied<'_>: [
        "live/apply/2" => record_is_applied_once,
        "live/apply/1" => nodes_apply_one_sequence,
        "live/apply/2" => record_was_proposed,
        "live/commit/1" => acknowledged_records_come_first,
    ];
    Read<'_>: ["live/read/1" => read_is_not_stale];
}
