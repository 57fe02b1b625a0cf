//! Which batches a leader appends, and when it responds to their producers.

use std::time::Duration;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::partition::{Acks, PartitionError, Role};
use highwater_core::{NodeId, Offset};

use super::words::Words;

/// A produce request, and the replica when it arrived.
#[derive(Clone, Copy)]
pub(crate) struct ProduceRequest {
    pub(crate) acks: Acks,
    pub(crate) role: Role,
    pub(crate) isr_size: usize,
    pub(crate) min_isr: usize,
    pub(crate) log_end: Offset,
}

impl ProduceRequest {
    /// The error with which it must be rejected at once.
    pub(crate) fn rejection(&self) -> Option<PartitionError> {
        match self.acks {
            _ if self.role != Role::Leader => Some(PartitionError::NotLeaderOrFollower),
            Acks::All if self.isr_size < self.min_isr => Some(PartitionError::NotEnoughReplicas),
            _ => None,
        }
    }
}

/// A replica accepts or rejects a produce request.
pub(crate) struct Admission {
    pub(crate) node: NodeId,
    pub(crate) request: ProduceRequest,
    pub(crate) error: Option<PartitionError>,
    /// Its log end afterwards.
    pub(crate) log_end: Offset,
}

fn admits_only_as_leader_with_min_isr(&Admission { node, request, error, log_end }: &Admission) -> Outcome {
    let words = |error: Option<PartitionError>| error.map_or("no error".to_owned(), |error| error.words());
    ensure!(
        error == request.rejection() && (error.is_none() || log_end == request.log_end),
        "a batch to be appended by a leader with a large enough ISR, and by no other replica",
        "{node} responding to a producer with {} instead of {}, and going from log end {} to {log_end}",
        words(error),
        words(request.rejection()),
        request.log_end
    );
    Ok(())
}

/// A batch whose producer waits for a response.
#[derive(Clone, Copy)]
pub(crate) struct Write {
    pub(crate) acks: Acks,
    pub(crate) base: Offset,
    pub(crate) end: Offset,
    pub(crate) deadline: Duration,
}

impl Write {
    fn is_satisfied(&self, high_watermark: Offset) -> bool {
        self.acks != Acks::All || high_watermark >= self.end
    }
}

/// A replica responds to a producer whose batch it had to accept.
pub(crate) struct ProduceResponse {
    pub(crate) node: NodeId,
    /// `None` if no producer waits for this response.
    pub(crate) write: Option<Write>,
    pub(crate) result: Result<Offset, PartitionError>,
    pub(crate) high_watermark: Offset,
    /// Whether its log still has the batch as it was appended.
    pub(crate) has_batch: bool,
    /// Whether the leadership in which it accepted the batch has ended.
    pub(crate) was_deposed: bool,
    pub(crate) is_below_min_isr: bool,
    pub(crate) now: Duration,
}

fn responds_once(response: &ProduceResponse) -> Outcome {
    ensure!(
        response.write.is_some(),
        "one response for each producer that waits",
        "{} responding to no waiting producer with {}",
        response.node,
        response.result.words()
    );
    Ok(())
}

fn acknowledges_when_acks_is_satisfied(response: &ProduceResponse) -> Outcome {
    let ProduceResponse { node, write: Some(write), result, high_watermark, now, .. } = *response else {
        return Ok(());
    };
    let is_justified = match result {
        Ok(base) => base == write.base && response.has_batch && write.is_satisfied(high_watermark),
        Err(PartitionError::NotEnoughReplicas) => false,
        Err(PartitionError::NotEnoughReplicasAfterAppend) => response.is_below_min_isr,
        Err(PartitionError::NotLeaderOrFollower) => response.was_deposed,
        Err(PartitionError::RequestTimedOut) => write.acks == Acks::All && now >= write.deadline,
        Err(_) => true,
    };
    ensure!(
        is_justified,
        "an acknowledgement exactly when acks is satisfied",
        "{node} responding to the record at {}, {}, with {} at high watermark {high_watermark}",
        write.base,
        write.acks.words(),
        result.words()
    );
    Ok(())
}

/// A producer still waits after a step.
pub(crate) struct WaitingProducer {
    pub(crate) node: NodeId,
    pub(crate) write: Write,
    pub(crate) role: Role,
    pub(crate) high_watermark: Offset,
}

fn waits_only_for_commit(
    &WaitingProducer { node, write, role, high_watermark }: &WaitingProducer,
) -> Outcome {
    ensure!(
        role == Role::Leader && !write.is_satisfied(high_watermark),
        "a response once the record is committed or the leadership ends",
        "{node} leaving the producer of offset {} waiting",
        write.base
    );
    Ok(())
}

checks! {
    Admission: ["isr/produce/3" => admits_only_as_leader_with_min_isr];
    ProduceResponse: [
        "isr/produce/6" => responds_once,
        "isr/produce/1" => acknowledges_when_acks_is_satisfied,
    ];
    WaitingProducer: ["isr/produce/6" => waits_only_for_commit];
}
