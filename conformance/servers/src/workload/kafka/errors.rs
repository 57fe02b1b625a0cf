//! Holds all brokers to the errors that Kafka's consumer handles, and current ones to those that Kafka gives, in the responses to all
//! clients and scripts.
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
const HANDLED: Requirement = (
    "clients/errors/2",
    "an error that Kafka's Java consumer handles for this request. It throws at this one",
);

/// Kafka 4.0 to 4.4.0 give this, so it is only a warning.
const AS_IN_KAFKA: (ApiKey, ErrorCode) = (ApiKey::SyncGroup, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);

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

/// A consumer that gets one of these for a partition looks for its leader again.
const OF_REPLICAS: &[ErrorCode] = &[
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::REPLICA_NOT_AVAILABLE,
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::FENCED_LEADER_EPOCH,
    ErrorCode::UNKNOWN_LEADER_EPOCH,
    ErrorCode::OFFSET_NOT_AVAILABLE,
    ErrorCode::INCONSISTENT_TOPIC_ID,
];

/// What the concurrent clients may cause, besides the errors that are retriable or refusals.
const CAUSED: &[ErrorCode] = &[
    ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
    ErrorCode::INVALID_TRANSACTION_TIMEOUT,
    ErrorCode::INVALID_TIMESTAMP,
    ErrorCode::MEMBER_ID_REQUIRED,
    ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
    ErrorCode::INVALID_SESSION_TIMEOUT,
    ErrorCode::UNSUPPORTED_ASSIGNOR,
    ErrorCode::GROUP_MAX_SIZE_REACHED,
];

/// Whether Kafka's Java consumer throws at a retriable error. For these APIs it lists the errors that it retries, in `FetchCollector`,
/// `AbstractCoordinator`, `ConsumerCoordinator`, `CommitRequestManager` and `AbstractHeartbeatRequestManager`.
fn is_unhandled(api: ApiKey, code: ErrorCode) -> bool {
    use ErrorCode as E;
    let moves = matches!(code, E::NOT_COORDINATOR | E::COORDINATOR_NOT_AVAILABLE);
    let (loads, is_unknown) = (
        code == E::COORDINATOR_LOAD_IN_PROGRESS,
        matches!(code, E::UNKNOWN_TOPIC_OR_PARTITION | E::UNKNOWN_TOPIC_ID),
    );
    let is_handled = match api {
        ApiKey::Fetch => is_unknown || OF_REPLICAS.contains(&code),
        ApiKey::SyncGroup => moves,
        ApiKey::JoinGroup | ApiKey::ConsumerGroupHeartbeat => moves || loads,
        ApiKey::OffsetCommit => moves || loads || is_unknown || code == E::REQUEST_TIMED_OUT,
        _ => true,
    };
    code.is_retriable() && !is_handled
}

#[derive(Debug, Default)]
pub(super) struct Unexpected {
    /// The seconds in which each API has given each unexpected error.
    seconds: BTreeMap<(String, i16), BTreeSet<u64>>,
    /// The APIs that have had a response without an error.
    served: BTreeSet<ApiKey>,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Fine,
    Warning,
    Untranslated,
    Unhandled,
    Persistent,
    Withdrawn,
}

/// What is known of a request and of its broker.
#[derive(Clone, Copy, Default)]
struct Known {
    /// Whether the request surely was.
    is_valid: bool,
    /// Whether the broker has the APIs of Kafka 4.1, and only the suite uses it.
    is_current: bool,
    /// Whether the request's group surely exists.
    has_group: bool,
    /// Whether the sequence `read-errors` is being played.
    has_read_errors: bool,
}

impl Known {
    fn new(shared: &Shared, is_valid: bool) -> Self {
        Self {
            is_valid,
            is_current: shared.support().is_current && !shared.context.is_shared,
            has_group: false,
            has_read_errors: shared.context.statuses.has_read_errors(),
        }
    }
}

impl Unexpected {
    /// Each violation is returned once.
    fn judge(&mut self, api: ApiKey, code: ErrorCode, known: Known, second: u64) -> Verdict {
        let never = match api {
            ApiKey::Produce => NEVER_FROM_LEADERS,
            ApiKey::Fetch | ApiKey::FindCoordinator => &[],
            _ => NEVER_FROM_COORDINATORS,
        };
        let is_of_members = matches!(
            api,
            ApiKey::JoinGroup
                | ApiKey::SyncGroup
                | ApiKey::Heartbeat
                | ApiKey::LeaveGroup
                | ApiKey::ConsumerGroupHeartbeat
        );
        let failure = Failure::Code(code);
        // A broker may advertise an API that is switched off, and its clients are then left out. Every cluster serves records.
        let is_withdrawn = code == ErrorCode::UNSUPPORTED_VERSION
            && (matches!(api, ApiKey::Produce | ApiKey::Fetch) || self.served.contains(&api));
        let is_explained = code.is_retriable()
            || failure.is_definite()
            || failure.is_unsupported()
            || CAUSED.contains(&code)
            || code == ErrorCode::GROUP_ID_NOT_FOUND && !known.has_group;
        let is_unknown = code == ErrorCode::UNKNOWN_SERVER_ERROR;
        if is_unknown && known.has_read_errors {
            return Verdict::Fine;
        }
        // Kafka reads without a lock, so it may find a log corrupt while that is truncated.
        let is_corrupt = api == ApiKey::Fetch && code == ErrorCode::CORRUPT_MESSAGE;
        let is_fatal = !is_explained || is_corrupt;
        let first = if known.is_current && never.contains(&code) {
            Verdict::Untranslated
        } else if is_unhandled(api, code) && !is_corrupt {
            Verdict::Unhandled
        } else if known.is_current && known.is_valid && is_withdrawn {
            Verdict::Withdrawn
        } else if known.is_current && known.is_valid && is_fatal {
            Verdict::Warning
        } else {
            return Verdict::Fine;
        };
        // Members also break the protocol, and a consumer only logs that error of a Fetch.
        let may_persist = is_unknown && (is_of_members || api == ApiKey::Fetch);
        let seconds = self.seconds.entry((format!("{api:?}"), code.0)).or_default();
        match (seconds.insert(second), seconds.len()) {
            (true, 1) => first,
            (true, FATAL_SECONDS) if first == Verdict::Warning && !may_persist => Verdict::Persistent,
            _ => Verdict::Fine,
        }
    }
}

/// Judges the response of a broker. `is_valid` is whether the request surely was.
pub(super) fn judge(shared: &Shared, node: Node, api: ApiKey, code: ErrorCode, is_valid: bool) {
    if code.is_error() {
        report(shared, node, api, code, Known::new(shared, is_valid));
    } else {
        lock(&shared.unexpected).served.insert(api);
    }
}

/// For a member that is told that its KIP-848 group does not exist. A Java consumer throws at that.
pub(super) fn judge_missing_group(shared: &Shared, node: Node) {
    let known = Known { has_group: true, ..Known::new(shared, true) };
    report(shared, node, ApiKey::ConsumerGroupHeartbeat, ErrorCode::GROUP_ID_NOT_FOUND, known);
}

fn report(shared: &Shared, node: Node, api: ApiKey, code: ErrorCode, known: Known) {
    let context = &shared.context;
    let second = context.recorder.now() / 1_000_000;
    let verdict = lock(&shared.unexpected).judge(api, code, known, second);
    let found = || format!("n{node} responded to {api:?} with {}", Failure::Code(code));
    match verdict {
        Verdict::Fine => {}
        Verdict::Warning => context.statuses.note(format!("warning: {}", found())),
        Verdict::Untranslated => context.statuses.violate(RETRIABLE, found()),
        Verdict::Unhandled if (api, code) == AS_IN_KAFKA => {
            context
                .statuses
                .warn(HANDLED.0, format!("{}, at which a Java consumer throws (KAFKA-21468)", found()));
        }
        Verdict::Unhandled => context.statuses.violate(HANDLED, found()),
        Verdict::Withdrawn => {
            context.statuses.violate(RETRIABLE, format!("{}, although the cluster serves this API", found()));
        }
        Verdict::Persistent => {
            let found = format!("{}. This API gave that error in {FATAL_SECONDS} different seconds", found());
            context.statuses.violate(RETRIABLE, found);
        }
    }
}

/// The error of each partition in a response to Fetch, or the first error in one to a write, or about or from a coordinator.
pub(super) fn errors_in(response: &dyn Any) -> Vec<ErrorCode> {
    fn of<R: Request<Response: Clone>>(response: &dyn Any) -> Option<ErrorCode> {
        Some(R::part(response.downcast_ref::<R::Response>()?.clone())?.0)
    }
    if let Some(fetched) = response.downcast_ref::<m::FetchResponse>() {
        // After an error of the whole response, a consumer opens another session and ignores the partitions.
        let topics = fetched.responses.iter().filter(|_| fetched.error_code == 0);
        let codes = topics.flat_map(|topic| &topic.partitions).map(|it| ErrorCode(it.error_code));
        return codes.filter(|code| code.is_error()).collect();
    }
    if let Some(found) = response.downcast_ref::<m::FindCoordinatorResponse>() {
        return vec![ErrorCode(found.coordinators.first().map_or(found.error_code, |it| it.error_code))];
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
    Vec::from_iter(all.into_iter().find_map(|read| read(response)))
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Fine, Persistent, Unhandled, Untranslated, Warning, Withdrawn};
    use super::*;

    fn verdicts<const N: usize>(api: ApiKey, code: ErrorCode, is_valid: bool, at: [u64; N]) -> [Verdict; N] {
        let mut unexpected = Unexpected::default();
        at.map(|second| {
            unexpected.judge(api, code, Known { is_valid, is_current: true, ..Known::default() }, second)
        })
    }

    #[test]
    fn untranslated_error_counts_at_once() {
        let code = ErrorCode::NETWORK_EXCEPTION;
        assert_eq!(verdicts(ApiKey::TxnOffsetCommit, code, false, [1, 2]), [Untranslated, Fine]);
        assert_eq!(verdicts(ApiKey::Produce, ErrorCode::NOT_COORDINATOR, true, [1]), [Untranslated]);
        assert_eq!(verdicts(ApiKey::Produce, ErrorCode::NOT_ENOUGH_REPLICAS, true, [1]), [Fine]);
    }

    #[test]
    fn error_at_which_a_consumer_throws_counts_on_any_broker() {
        let known = Known::default();
        let on_old_broker = |api, code| Unexpected::default().judge(api, code, known, 1);
        for (code, fatal, retried) in [
            (ErrorCode::LEADER_NOT_AVAILABLE, ApiKey::Fetch, ApiKey::Produce),
            (ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ApiKey::SyncGroup, ApiKey::JoinGroup),
            (ErrorCode::REQUEST_TIMED_OUT, ApiKey::JoinGroup, ApiKey::OffsetCommit),
            (ErrorCode::REQUEST_TIMED_OUT, ApiKey::ConsumerGroupHeartbeat, ApiKey::Heartbeat),
            (ErrorCode::KAFKA_STORAGE_ERROR, ApiKey::OffsetCommit, ApiKey::Fetch),
        ] {
            assert_eq!([fatal, retried].map(|api| on_old_broker(api, code)), [Unhandled, Fine], "{code}");
        }
    }

    #[test]
    fn fetch_fails_only_if_a_log_stays_corrupt() {
        let last = |code| verdicts(ApiKey::Fetch, code, true, [1, 2, 3, 4, 5]);
        assert_eq!(last(ErrorCode::CORRUPT_MESSAGE), [Warning, Fine, Fine, Fine, Persistent]);
        assert_eq!(last(ErrorCode::UNKNOWN_SERVER_ERROR), [Warning, Fine, Fine, Fine, Fine]);
        for code in [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::OFFSET_OUT_OF_RANGE] {
            assert_eq!(last(code), [Fine, Fine, Fine, Fine, Fine]);
        }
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
        assert!(verdicts(ApiKey::JoinGroup, ErrorCode::INVALID_GROUP_ID, true, at).contains(&Persistent));
        assert_eq!(verdicts(ApiKey::JoinGroup, ErrorCode::MEMBER_ID_REQUIRED, true, [1]), [Fine]);
    }

    #[test]
    fn read_errors_excuse_only_an_unknown_error() {
        let known = Known { is_valid: true, is_current: true, has_read_errors: true, ..Known::default() };
        let verdict = |code| Unexpected::default().judge(ApiKey::Produce, code, known, 1);
        assert_eq!(verdict(ErrorCode::UNKNOWN_SERVER_ERROR), Fine);
        assert_eq!(verdict(ErrorCode::NOT_COORDINATOR), Untranslated);
    }

    #[test]
    fn unsupported_version_counts_only_for_an_api_that_was_served() {
        let (mut unexpected, api) = (Unexpected::default(), ApiKey::ConsumerGroupHeartbeat);
        let (code, valid) =
            (ErrorCode::UNSUPPORTED_VERSION, Known { is_valid: true, is_current: true, ..Known::default() });
        assert_eq!(unexpected.judge(api, code, valid, 1), Fine);
        unexpected.served.insert(api);
        assert_eq!(unexpected.judge(api, code, Known { is_valid: false, ..valid }, 2), Fine);
        assert_eq!(unexpected.judge(api, code, valid, 3), Withdrawn);
    }

    #[test]
    fn missing_group_is_fatal_only_for_its_members() {
        let verdict = |has_group| {
            let known = Known { is_valid: true, is_current: true, has_group, ..Known::default() };
            Unexpected::default().judge(
                ApiKey::ConsumerGroupHeartbeat,
                ErrorCode::GROUP_ID_NOT_FOUND,
                known,
                1,
            )
        };
        assert_eq!([false, true].map(verdict), [Fine, Warning]);
    }

    #[test]
    fn error_of_a_coordinator_lookup_is_read_in_both_versions() {
        let one = m::FindCoordinatorResponse { error_code: -1, ..Default::default() };
        let entry = m::find_coordinator::response::Coordinator { error_code: -1, ..Default::default() };
        let batched = m::FindCoordinatorResponse { coordinators: vec![entry], ..Default::default() };
        assert_eq!([errors_in(&one), errors_in(&batched)], [[ErrorCode::UNKNOWN_SERVER_ERROR]; 2]);
    }
}
