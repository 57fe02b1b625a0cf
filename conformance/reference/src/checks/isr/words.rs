//! Formats requests and responses for findings.

use highwater_core::partition::{Acks, PartitionError, PartitionFetch, PartitionState, Role};
use highwater_core::{Epoch, EpochEnd, NodeId, Offset};

use super::replica::Located;
use crate::errors;

pub(super) fn names(nodes: &[NodeId]) -> String {
    format!("{{{}}}", nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(","))
}

pub(super) trait Words {
    fn words(&self) -> String;
}

impl Words for PartitionError {
    fn words(&self) -> String {
        errors::name(*self as i16)
    }
}

impl Words for PartitionFetch {
    fn words(&self) -> String {
        format!("a fetch from {}@{} in epoch {}", self.offset, self.last_epoch, self.leader_epoch)
    }
}

impl Words for PartitionState {
    fn words(&self) -> String {
        let (leader, isr, elr) = (names(self.leader.as_slice()), names(&self.isr), names(&self.elr));
        format!("leader {leader} in epoch {}, ISR {isr}, ELR {elr}", self.leader_epoch)
    }
}

impl Words for Role {
    fn words(&self) -> String {
        match self {
            Self::Leader => "leader".to_owned(),
            Self::Follower { leader } => format!("follower of {leader}"),
            Self::Leaderless => "replica without a leader".to_owned(),
            Self::Unassigned => "replica without a role".to_owned(),
        }
    }
}

impl Words for Acks {
    fn words(&self) -> String {
        let count = match self {
            Self::None => "0",
            Self::Leader => "1",
            Self::All => "all",
        };
        format!("acks={count}")
    }
}

impl Words for Located {
    fn words(&self) -> String {
        match self {
            Self::Within => "a match".to_owned(),
            Self::Diverging(end) => format!("a divergence at {}", end.words()),
            Self::Refused(error) => error.words(),
        }
    }
}

impl Words for Offset {
    fn words(&self) -> String {
        format!("offset {self}")
    }
}

impl Words for (Offset, Epoch) {
    fn words(&self) -> String {
        format!("offset {} of epoch {}", self.0, self.1)
    }
}

impl Words for EpochEnd {
    fn words(&self) -> String {
        (self.end, self.epoch).words()
    }
}

impl<T: Words> Words for Option<T> {
    fn words(&self) -> String {
        self.as_ref().map_or_else(|| "none".to_owned(), T::words)
    }
}

impl<T: Words> Words for Result<T, PartitionError> {
    fn words(&self) -> String {
        self.as_ref().map_or_else(Words::words, T::words)
    }
}
