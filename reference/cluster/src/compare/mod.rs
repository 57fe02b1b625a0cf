//! `highwater compare`: why Kafka left ZooKeeper, measured.
//!
//! Runs two clusters of the same brokers, one after the other. In one the controller leads a quorum (KRaft);
//! in the other it is elected through ZooKeeper. There are two experiments.
//!
//! | experiment | fault | measured |
//! |---|---|---|
//! | death | the broker that is the controller, and leads every partition, is killed with SIGKILL | the time until other brokers lead, and the bytes sent |
//! | pause | the leader of the quorum or ensemble is stopped with SIGSTOP for a while | which sessions expire, and which partitions move as a result |
//!
//! # Method
//! - Processes, disks and sockets are real. Links between nodes go through proxies, which count bytes. Nothing else polls the cluster.
//! - **Death**: each KRaft node is both broker and controller. ZooKeeper has dedicated servers, which all survive the controller's death. This favours ZooKeeper.
//! - **Pause**: controllers, like ZooKeeper's servers, are separate processes, so that no broker is paused.
//! - The times of session expiry and controller election are read afterwards from the log of the quorum or ensemble, which has millisecond timestamps.
//!   Partition leaders come from polling the brokers' metrics, for at most a tenth of the time.
//! - Each round starts with new directories and new processes.
//!
//! # What is ours, and what was Kafka's
//! The figures are for this implementation. Kafka's controller read and wrote one znode per partition:
//! sequentially before version 1.1, pipelined since. Ours requests all states at once and writes up to a
//! thousand per transaction, so its ZooKeeper mode is faster than Kafka's ever was. The remaining cost is
//! inherent in the design: a new controller must read all state, and send all of it to every broker.

mod arguments;
mod journal;
mod measure;
mod metrics;
mod plot;
mod report;
mod stage;
mod table;

use std::path::Path;

pub use arguments::CompareArguments;
pub use plot::svg;
pub use report::{Case, ControllerFailover, Mode, Pause, PauseCase, Report};
pub use table::text;

use crate::ClusterError;
use measure::Measure;

/// Runs the experiments, starting nodes with `program`. Calls `tell` after each round.
///
/// # Errors
/// If a cluster does not start, or does not reach an expected state.
pub fn run(
    arguments: &CompareArguments,
    program: &Path,
    tell: &mut dyn FnMut(&str),
) -> Result<Report, ClusterError> {
    crate::run::block_on(Measure::new(arguments, program)?.run(tell))
}

// The former name.
#[doc(hidden)]
pub use ControllerFailover as Death;
