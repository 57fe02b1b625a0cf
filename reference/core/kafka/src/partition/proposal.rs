//! A pending ISR change.

use super::AlterPartition;
use crate::{Instant, NodeId};

/// A proposal and its status.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Proposal {
    pub(super) request: AlterPartition,
    pub(super) status: ProposalStatus,
}

/// A proposal's status. While it may have been accepted, the high watermark also waits for its members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum ProposalStatus {
    /// The request has been sent to the controller.
    InFlight,
    /// The outcome is unknown. The request is retried at this time.
    Retrying(Instant),
    /// It was rejected with an error that implies newer metadata, which will show the outcome.
    AwaitsMetadata,
}

impl Proposal {
    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.request.isr.iter().any(|(member, _)| *member == id)
    }

    pub(super) fn retries_at(&self) -> Option<Instant> {
        match self.status {
            ProposalStatus::Retrying(at) => Some(at),
            ProposalStatus::InFlight | ProposalStatus::AwaitsMetadata => None,
        }
    }
}
