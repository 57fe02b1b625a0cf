//! One search by several processes, on one machine or many, over [timely dataflow](https://github.com/TimelyDataflow/timely-dataflow).
//!
//! The search itself is in `highwater-model`, which knows only the trait [`Peers`]: payloads of states go to
//! other processes, and a *step* ends when every process has closed it and no payload is in flight. [`connect_processes`]
//! connects the processes and gives each a [`Flow`], which implements that trait on a dataflow.
//!
//! # Why a dataflow
//!
//! The search goes level by level, and may expand a level only once all its states are known, in every
//! process. Timely's progress tracking detects that. Payloads carry the step number as their timestamp; once
//! the frontier at the receiving operator has passed it, no more can be sent and none is in flight.
//!
//! The dataflow is one exchange and one operator. The search closes the loop: it takes states out, and puts
//! their successors in at the next timestamp. Because expansion is not an operator, the same search code also
//! runs in a single process without a dataflow. A process's threads share one table, so only states that
//! another process owns are sent.
//!
//! # What ends a search
//!
//! When a connection is lost, timely panics in its own threads, which aborts the process. So it is given
//! connections that never fail (`link.rs`): they record the loss and let timely shut down cleanly. The search
//! then ends as incomplete in all remaining processes.
//!
//! The dataflow itself would buffer any amount. Memory is bounded because the search goes by levels, takes in
//! payloads before it expands anything, and pauses while too much is waiting to be sent.
//!
//! # Limitations
//!
//! - Links are plain TCP, without encryption or authentication; use a trusted network. Processes check only
//!   that they run the same search.
//! - A lost process is not replaced. Resume the search from its last checkpoint, with any number of
//!   processes.

mod connect;
mod flow;
mod link;
mod packet;

pub use connect::{ConnectOptions, connect_processes};
pub use flow::{Flow, Lost};
pub use highwater_search::Peers;

// The former names.
#[doc(hidden)]
pub use {ConnectOptions as Meeting, connect_processes as meet};
