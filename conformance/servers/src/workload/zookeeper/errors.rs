//! Holds current servers to the errors that ZooKeeper gives for a valid request. The history takes any other for an unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_history::operation::{Operation, Outcome, Time};
use highwater_jute::ErrorCode;

use super::ZooKeeper;
use super::codec::error_name;
use super::scripts::{CURRENT, ZNODES};
use crate::workload::FATAL_SECONDS;

/// No client recovers from these, and no fault of a node or a link explains them.
const FATAL: [ErrorCode; 6] = [
    ErrorCode::SystemError,
    ErrorCode::RuntimeInconsistency,
    ErrorCode::DataInconsistency,
    ErrorCode::MarshallingError,
    ErrorCode::ApiError,
    ErrorCode::InvalidCallback,
];

impl ZooKeeper {
    pub(super) fn judge_errors(&self) {
        if self.requests.layout.release < CURRENT {
            return;
        }
        let statuses = &self.context.statuses;
        for (found, persists) in self.context.recorder.inspect(fatal_errors) {
            if persists {
                statuses.violate(ZNODES, found)
            } else {
                statuses.note(format!("warning: {found}"))
            }
        }
    }
}

/// Describes each fatal error, and says whether it came too often for a race.
fn fatal_errors<T>(operations: &[Operation<T>]) -> Vec<(String, bool)> {
    let mut seen = BTreeMap::<&str, (&Operation<T>, BTreeSet<Time>)>::new();
    let names = FATAL.map(|code| error_name(code.number()));
    // A multi that fails has RuntimeInconsistency among its results, and a known outcome.
    for one in operations.iter().filter(|one| one.outcome == Outcome::Unknown) {
        if let Some(error) = one.error.as_deref().filter(|error| names.iter().any(|name| name == error)) {
            seen.entry(error)
                .or_insert((one, BTreeSet::new()))
                .1
                .insert(one.end.unwrap_or(one.start) / 1_000_000);
        }
    }
    let describe = |(error, (first, seconds)): (&str, (&Operation<T>, BTreeSet<Time>))| {
        let (node, count) = (first.node.unwrap_or_default(), seconds.len());
        let found = format!("n{node} responded to a valid request of {} with {error}", first.client);
        match count {
            ..FATAL_SECONDS => (found, false),
            _ => (format!("{found}. The servers gave that error in {count} different seconds"), true),
        }
    };
    seen.into_iter().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(outcome: Outcome, error: &str, seconds: &[Time]) -> Vec<(String, bool)> {
        let at = |second: &Time| Operation {
            client: "writer2.1".to_owned(),
            start: 0,
            end: Some(second * 1_000_000),
            node: Some(2),
            outcome,
            error: Some(error.to_owned()),
            op: (),
        };
        fatal_errors(&Vec::from_iter(seconds.iter().map(at)))
    }

    #[test]
    fn fatal_error_counts_only_if_it_persists() {
        let first = "n2 responded to a valid request of writer2.1 with SystemError";
        assert_eq!(found(Outcome::Unknown, "SystemError", &[1, 1, 2, 3, 4]), [(first.to_owned(), false)]);
        let often = format!("{first}. The servers gave that error in 5 different seconds");
        assert_eq!(found(Outcome::Unknown, "SystemError", &[1, 2, 3, 4, 9]), [(often, true)]);
    }

    #[test]
    fn lost_connections_and_failed_multis_are_not_fatal() {
        assert_eq!(found(Outcome::Unknown, "ConnectionLoss", &[1, 2, 3, 4, 5]), []);
        assert_eq!(found(Outcome::Failed, "RuntimeInconsistency", &[1, 2, 3, 4, 5]), []);
    }
}
