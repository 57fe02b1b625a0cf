//! One search by several processes, on one machine or many, over [timely dataflow](https://github.com/TimelyDataflow/timely-dataflow).
//!
//! The search itself is that of `highwater-model`, which knows only the trait [`Peers`]: parcels go to other processes, and a
//! *step* ends when everybody has closed it and nothing is on its way. [`meet`] connects the processes and gives each its
//! [`Flow`], which is that trait on a dataflow.
//!
//! # Why a dataflow
//!
//! The search goes level by level, and a level may be expanded only when all states of it are known, wherever they were found. That
//! is what timely's progress tracking tells: parcels carry the number of the step as their timestamp, and when the frontier at
//! the operator that takes them has passed it, no process can send any more and none is on its way.
//!
//! The dataflow is one exchange and one operator. Its loop is closed by the search, which takes states out of it and puts their
//! successors in, at the next timestamp. So expansion is not an operator, and the search can do without a dataflow: it is the same
//! code with one process and with many. Its threads share one table, as ever, and only what another process owns is sent:
//! threads of one process send each other nothing.
//!
//! # What ends a search
//!
//! Timely takes a lost connection for a reason to panic, in threads of its own, which aborts the process. So it is given connections
//! that never fail (`link.rs`): they note what was lost, and let timely come to an end in good order. The search then ends as
//! incomplete in all processes that are left.
//!
//! Memory is bounded by the levels, by parcels that are taken in before anything is expanded, and by a pause in expanding while too much
//! waits to be sent: the dataflow itself would take any amount.
//!
//! # What is not done
//!
//! - Links are plain TCP, without encryption or passwords: for networks that are trusted. All that is checked is that all processes
//!   search the same thing.
//! - A process that is lost is not replaced. The search goes on from its last checkpoint, in as many processes as there are then.

mod flow;
mod link;
mod meeting;
mod packet;

pub use flow::{Flow, Lost};
pub use highwater_search::Peers;
pub use meeting::{Meeting, meet};
