//! The follower role: building fetches and handling their responses.

use super::replica::Replica;
use super::{Comparison, Fence, PartitionFetch, PartitionFetched, Truncation};
use crate::{NO_EPOCH, NodeId};

/// Follows a leader in one leader epoch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Follower {
    pub(super) leader: NodeId,
    /// Whether it skips comparing its log with the leader's. Always false under the correct rules.
    pub(super) trusting: bool,
}

impl Follower {
    /// Starts following `leader`. `previous` is the leader this replica followed before.
    pub(super) fn new(replica: &mut Replica, leader: NodeId, previous: Option<NodeId>) -> Self {
        if replica.rules.truncation() == Truncation::ToHighWatermark {
            replica.truncate_to(replica.high_watermark);
        }
        let same = previous == Some(leader);
        Self { leader, trusting: same && replica.rules.comparison() == Comparison::NewLeaderOnly }
    }

    /// The next fetch: the log's end and the epoch of the record before it.
    pub(super) fn position(&self, replica: &Replica) -> PartitionFetch {
        let compared = !self.trusting && replica.rules.truncation() == Truncation::ByEpoch;
        PartitionFetch {
            leader_epoch: replica.state.leader_epoch,
            offset: replica.log.end(),
            last_epoch: if compared { replica.log.last_epoch() } else { NO_EPOCH },
        }
    }

    /// Handles a response if its request matches the current position.
    ///
    /// The whole position must match. After a truncation the log may have grown back to the same offset with
    /// different records, which a late response knows nothing about.
    pub(super) fn fetched(
        &self,
        replica: &mut Replica,
        leader: NodeId,
        request: &PartitionFetch,
        answer: &PartitionFetched,
    ) {
        let epoch = replica.state.leader_epoch;
        // Error responses carry no epoch, and with fencing off the epoch is not checked.
        let answered_in_it = answer.error.is_some()
            || answer.leader_epoch == epoch
            || replica.rules.fetch_fence() == Fence::Open;
        let is_awaited = leader == self.leader && *request == self.position(replica);
        let late = replica.rules.response_fence() == Fence::Open && request.offset == replica.log.end();
        if is_awaited && answered_in_it || late {
            replica.take_answer(answer);
        } else if is_awaited {
            let theirs = answer.leader_epoch;
            let reason =
                format_args!("a response from {leader} in epoch {theirs} to a fetch in epoch {epoch}");
            replica.invalid.set("isr/fetch/2", reason);
        }
    }
}
