//! Messages between the replicas and the controller.

use std::fmt;

use highwater_core::NodeId;
use highwater_core::partition::{
    AlterPartition, AlterPartitionResult, PartitionFetch, PartitionFetched, PartitionState,
};
use highwater_model::isr::state::{epoch_of, value_of};

use crate::numbering::At;

/// The index that stands for the controller.
pub(crate) const CONTROLLER: u8 = highwater_model::isr::state::NOBODY;

/// A message. Replicas are identified by zero-based index.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Message {
    pub(crate) from: u8,
    /// [`CONTROLLER`] for a proposal.
    pub(crate) to: u8,
    pub(crate) body: Body,
}

/// A message's content.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Body {
    /// A follower's fetch request.
    Fetch {
        /// The sender's broker epoch.
        broker_epoch: u8,
        /// The request.
        fetch: PartitionFetch,
    },
    /// A fetch response, sent on the connection of the process that made the request.
    Fetched {
        /// The request.
        request: PartitionFetch,
        /// The response.
        response: PartitionFetched,
        /// The record in the response, or 0 for none.
        record: u8,
    },
    /// A leader's request to change the ISR.
    Alter(AlterPartition),
    /// The response to an ISR change request.
    Altered {
        /// The request.
        request: AlterPartition,
        /// The response.
        result: AlterPartitionResult,
    },
}

impl Message {
    /// Whether this is a fetch request or response. Only those count against the message bound.
    pub(crate) fn takes_room(&self) -> bool {
        matches!(self.body, Body::Fetch { .. } | Body::Fetched { .. })
    }
}

/// Formats a record as value and leader epoch: `x@2`.
pub(crate) fn record_name(record: u8) -> String {
    let value = ["x", "y", "z", "w"][usize::from(value_of(record))];
    format!("{value}@{}", epoch_of(record))
}

/// Formats a set as `{n1,n2}`.
pub(crate) fn set_name(members: &[NodeId]) -> String {
    let names: Vec<String> = members.iter().map(NodeId::to_string).collect();
    format!("{{{}}}", names.join(","))
}

/// Formats a partition's metadata.
pub(crate) fn partition_name(state: &PartitionState) -> String {
    let leader = state.leader.map_or("nobody".to_owned(), |leader| leader.to_string());
    let mut name = format!(
        "epoch={} leader={leader} version={} isr={}",
        state.leader_epoch,
        state.partition_epoch,
        set_name(&state.isr)
    );
    if !state.elr.is_empty() {
        name += &format!(" elr={}", set_name(&state.elr));
    }
    name
}

fn proposal_name(request: &AlterPartition) -> String {
    let member = |&(id, epoch): &(NodeId, i64)| match epoch {
        -1 => format!("{id}:?"),
        _ => format!("{id}:{epoch}"),
    };
    let members: Vec<String> = request.isr.iter().map(member).collect();
    format!(
        "epoch={} version={} isr={{{}}}",
        request.leader_epoch,
        request.partition_epoch,
        members.join(",")
    )
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.body {
            Body::Fetch { broker_epoch, fetch } => write!(
                f,
                "Fetch epoch={} offset={}{} broker={broker_epoch}",
                fetch.leader_epoch,
                fetch.offset,
                At(fetch.last_epoch)
            ),
            Body::Fetched { request, response, record } => {
                let position = format!("to-epoch={} offset={}", request.leader_epoch, request.offset);
                match (response.error, response.diverging) {
                    (Some(error), _) => write!(f, "FetchRefused {position} error={error:?}"),
                    (None, Some(end)) => {
                        write!(f, "Diverging {position} end={}{}", end.end, At(end.epoch))
                    }
                    (None, None) => {
                        let record = if *record == 0 { "-".to_owned() } else { record_name(*record) };
                        write!(f, "Records {position} [{record}] hw={}", response.high_watermark)
                    }
                }
            }
            Body::Alter(request) => write!(f, "AlterPartition {}", proposal_name(request)),
            Body::Altered { result: Ok(state), .. } => write!(f, "Altered {}", partition_name(state)),
            Body::Altered { request, result: Err(error) } => {
                write!(f, "AlterRefused {} error={error:?}", proposal_name(request))
            }
        }
    }
}
