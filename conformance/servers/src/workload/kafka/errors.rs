//! Holds current brokers to the errors that Kafka gives, in the responses to all clients and scripts.
//!
//! The history's check can forbid less, since a history may come from an old release, or from a client that reports its own errors.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_history::operation::Node;
use highwater_wire::{ApiKey, ErrorCode, messages as m};

use super::Shared;
use super::client::Failure;
use super::scripts::Request;
use crate::workload::recorder::lock;
use crate::workload::{FATAL_SECONDS, Requirement};

const RETRIABLE: Requirement = ("clients/errors/1", "an error that Kafka's clients retry for this request");

/// A coordinator translates the errors of its log, and of a verification.
const NEVER_FROM_COORDINATORS: &[ErrorCode] = &[
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::NETWORK_EXCEPTION,
];

/// A leader translates the errors of a verification.
const NEVER_FROM_LEADERS: &[ErrorCode] = &[
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
];

/// What the concurrent clients may cause, besides the errors that are retriable or refusals.
const CAUSED: &[ErrorCode] = &[
    ErrorCode::GROUP_ID_NOT_FOUND,
    ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
    ErrorCode::INVALID_TRANSACTION_TIMEOUT,
    ErrorCode::INVALID_TIMESTAMP,
];

/// The seconds in which each API has given each unexpected error.
#[derive(Debug, Default)]
pub(super) struct Unexpected(BTreeMap<(String, i16), BTreeSet<u64>>);

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Fine,
    Warning,
    Untranslated,
    Persistent,
}

impl Unexpected {
    /// Each violation is returned once.
    fn judge(&mut self, api: ApiKey, code: ErrorCode, is_valid: bool, second: u64) -> Verdict {
        let never = if api == ApiKey::Produce { NEVER_FROM_LEADERS } else { NEVER_FROM_COORDINATORS };
        // Their members also break the protocol.
        let is_of_members = matches!(
            api,
            ApiKey::JoinGroup
                | ApiKey::SyncGroup
                | ApiKey::Heartbeat
                | ApiKey::LeaveGroup
                | ApiKey::ConsumerGroupHeartbeat
        );
        let failure = Failure::Code(code);
        let is_explained = code.is_retriable()
            || failure.is_definite()
            || failure.is_unsupported()
            || CAUSED.contains(&code);
        let is_fatal = if is_of_members { code == ErrorCode::UNKNOWN_SERVER_ERROR } else { !is_explained };
        if !(never.contains(&code) || is_valid && is_fatal) {
            return Verdict::Fine;
        }
        let seconds = self.0.entry((format!("{api:?}"), code.0)).or_default();
        match (seconds.insert(second), seconds.len()) {
            (true, 1) if never.contains(&code) => Verdict::Untranslated,
            (true, 1) => Verdict::Warning,
            (true, FATAL_SECONDS) if is_fatal && !is_of_members => Verdict::Persistent,
            _ => Verdict::Fine,
        }
    }
}

/// Judges the response of a leader or a coordinator. `is_valid` is whether the request surely was.
pub(super) fn judge(shared: &Shared, node: Node, api: ApiKey, code: ErrorCode, is_valid: bool) {
    let context = &shared.context;
    if !code.is_error() || !shared.support().is_current || context.is_shared {
        return;
    }
    let second = context.recorder.now() / 1_000_000;
    let verdict = lock(&shared.unexpected).judge(api, code, is_valid, second);
    let found = || format!("n{node} responded to {api:?} with {}", Failure::Code(code));
    match verdict {
        Verdict::Fine => {}
        Verdict::Warning => context.statuses.note(format!("warning: {}", found())),
        Verdict::Untranslated => context.statuses.violate(RETRIABLE, found()),
        Verdict::Persistent => {
            let found = format!("{}. This API gave that error in {FATAL_SECONDS} different seconds", found());
            context.statuses.violate(RETRIABLE, found);
        }
    }
}

/// The first error in a response, if it is to a write or to a coordinator.
pub(super) fn error_in(response: &dyn Any) -> Option<ErrorCode> {
    fn of<R: Request<Response: Clone>>(response: &dyn Any) -> Option<ErrorCode> {
        Some(R::part(response.downcast_ref::<R::Response>()?.clone())?.0)
    }
    let all = [
        of::<m::ProduceRequest>,
        of::<m::JoinGroupRequest>,
        of::<m::SyncGroupRequest>,
        of::<m::HeartbeatRequest>,
        of::<m::LeaveGroupRequest>,
        of::<m::ConsumerGroupHeartbeatRequest>,
        of::<m::OffsetCommitRequest>,
        of::<m::OffsetFetchRequest>,
        of::<m::OffsetDeleteRequest>,
        of::<m::DeleteGroupsRequest>,
        of::<m::InitProducerIdRequest>,
        of::<m::AddPartitionsToTxnRequest>,
        of::<m::AddOffsetsToTxnRequest>,
        of::<m::TxnOffsetCommitRequest>,
        of::<m::EndTxnRequest>,
    ];
    all.into_iter().find_map(|read| read(response))
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Fine, Persistent, Untranslated, Warning};
    use super::*;

    fn verdicts<const N: usize>(api: ApiKey, code: ErrorCode, is_valid: bool, at: [u64; N]) -> [Verdict; N] {
        let mut unexpected = Unexpected::default();
        at.map(|second| unexpected.judge(api, code, is_valid, second))
    }

    #[test]
    fn untranslated_error_counts_at_once() {
        let code = ErrorCode::NETWORK_EXCEPTION;
        assert_eq!(verdicts(ApiKey::TxnOffsetCommit, code, false, [1, 2]), [Untranslated, Fine]);
        assert_eq!(verdicts(ApiKey::Produce, ErrorCode::NOT_COORDINATOR, true, [1]), [Untranslated]);
        assert_eq!(verdicts(ApiKey::Produce, ErrorCode::NOT_ENOUGH_REPLICAS, true, [1]), [Fine]);
    }

    #[test]
    fn fatal_error_counts_only_if_it_persists() {
        let (code, at) = (ErrorCode::UNKNOWN_SERVER_ERROR, [1, 1, 2, 3, 4, 9]);
        assert_eq!(
            verdicts(ApiKey::OffsetCommit, code, true, at),
            [Warning, Fine, Fine, Fine, Fine, Persistent]
        );
        assert!(!verdicts(ApiKey::OffsetCommit, code, false, at).contains(&Persistent));
        assert!(!verdicts(ApiKey::JoinGroup, code, true, at).contains(&Persistent));
    }
}
