//! Short names for the errors that scripts about groups expect most often.

use highwater_wire::ErrorCode;

pub(super) const FENCED: ErrorCode = ErrorCode::FENCED_INSTANCE_ID;
pub(super) const FULL: ErrorCode = ErrorCode::GROUP_MAX_SIZE_REACHED;
pub(super) const ILLEGAL: ErrorCode = ErrorCode::ILLEGAL_GENERATION;
pub(super) const INCONSISTENT: ErrorCode = ErrorCode::INCONSISTENT_GROUP_PROTOCOL;
pub(super) const NOT_FOUND: ErrorCode = ErrorCode::GROUP_ID_NOT_FOUND;
pub(super) const REJOIN: ErrorCode = ErrorCode::REBALANCE_IN_PROGRESS;
pub(super) const STALE: ErrorCode = ErrorCode::STALE_MEMBER_EPOCH;
pub(super) const UNKNOWN: ErrorCode = ErrorCode::UNKNOWN_MEMBER_ID;
