//! `highwater compare`: why Kafka left ZooKeeper, measured.
//!
//! Two clusters of the same brokers, one after the other: in one the controller leads a quorum (KRaft), in the other ZooKeeper elected it. Twice something happens to who decides.
//!
//! | experiment | who | what is looked at |
//! |---|---|---|
//! | death | the broker that is the controller, and leads every partition, is killed with SIGKILL | when others lead, and how many bytes that took |
//! | pause | who leads the quorum, or the ensemble, is stopped with SIGSTOP for a while | whose sessions end, and which partitions are led by others for it |
//!
//! # How
//! - All is real: processes, disks, sockets. Links between nodes go through doors, which count bytes. Nobody else looks at the cluster.
//! - **Death**: KRaft's nodes are broker and controller each. ZooKeeper has servers of its own, which all live on: the controller's death is nothing but that to them. This favours ZooKeeper.
//! - **Pause**: controllers, as servers of ZooKeeper, are processes of their own, so that no broker is paused.
//! - When a session was over and when there was a controller is read in the log of the quorum, or of the ensemble, once all is over: their leaders write the time to the millisecond.
//!   Which broker leads is asked of the brokers' metrics, again and again, a tenth of the time at most.
//! - A round begins with nothing: new directories, new processes.
//!
//! # What is ours, and what was Kafka's
//! The figures are of this implementation. Kafka's controller read and wrote a node of ZooKeeper's for each partition, from version 1.1 on many at a time, before that one after the other. Ours
//! asks for all states at once, and writes up to a thousand in a transaction. So its ZooKeeper mode is faster than Kafka's ever was; what is left is what the design takes: the new controller begins with nothing but
//! what it reads, and tells every broker everything.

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
pub use report::{Case, Death, Mode, Pause, PauseCase, Report};
pub use table::text;

use crate::ClusterError;
use measure::Measure;

/// Measures, with `program` as what nodes are started with. `tell` hears of each round.
///
/// # Errors
/// If a cluster does not start, or does not do what is waited for.
pub fn run(
    arguments: &CompareArguments,
    program: &Path,
    tell: &mut dyn FnMut(&str),
) -> Result<Report, ClusterError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime
        .map_err(|error| ClusterError::Failed(format!("cannot start the network threads: {error}")))?;
    let report = runtime.block_on(Measure::new(arguments, program)?.run(tell));
    runtime.shutdown_background();
    report
}
