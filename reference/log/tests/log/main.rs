//! The log: append, read, truncate, forget, recover.

#[path = "../support/mod.rs"]
mod support;

mod compaction;
mod files;
mod flushes;
mod foreign;
mod future;
mod locks;
mod model;
mod operations;
mod producers;
mod properties;
mod queued;
mod queued_reads;
#[cfg(target_os = "linux")]
mod ranges;
mod recorded;
mod recovery;
mod retention;
mod transactions;
