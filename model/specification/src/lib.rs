//! Kafka's elections, transactions and groups as plain Stateright models. See `specs/manual/specifications.md`.
//!
//! [`run`], which is `cargo spec`, is the whole API. The specifications are meant to be read and edited. The hidden
//! modules are public only for this crate's tests, and anything in them may change in any release.

#[doc(hidden)]
pub mod check;
#[doc(hidden)]
pub mod collections;
mod compaction;
mod explain;
mod groups;
#[doc(hidden)]
pub mod isr;
#[doc(hidden)]
pub mod kraft;
mod options;
mod partitions;
#[doc(hidden)]
pub mod proof;
mod transactions;
#[doc(hidden)]
pub mod walk;
#[doc(hidden)]
pub mod zookeeper;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;

/// Checks and proves the specifications of Kafka's protocols
#[derive(Parser)]
#[command(name = "cargo spec", bin_name = "cargo spec", no_binary_name = true)]
enum Command {
    /// The controllers' quorum, with pre-vote, voter changes and snapshots
    Kraft(kraft::command::Options),
    /// A partition: replication, the ISR, and clean and unclean elections
    Isr(isr::command::Options),
    /// A compacted partition: a deleted key that returns
    Compaction(compaction::command::Options),
    /// Transactions: zombie producers, delayed requests, and coordinators and leaders that change
    Transactions(options::Options<transactions::Transactions>),
    /// Consumer groups, classic and KIP-848, with offsets in transactions
    Groups(options::Options<groups::Groups>),
    /// Kafka's controller on ZooKeeper
    Zookeeper(zookeeper::Options),
    /// The election by ephemeral sequential znodes
    ZookeeperRecipe(zookeeper::recipe::Options),
    /// Prove safety for any number of nodes, epochs and records, with z3
    Prove(proof::Options),
}

/// Runs `cargo spec` with these arguments. Returns the report and the exit code.
///
/// # Errors
/// If the arguments are wrong or ask for help, or the JSON report cannot be written.
pub fn run(arguments: Vec<OsString>) -> Result<(String, ExitCode), clap::Error> {
    match Command::try_parse_from(arguments)? {
        Command::Kraft(options) => options.run(),
        Command::Isr(options) => options.run(),
        Command::Compaction(options) => options.run(),
        Command::Transactions(options) => options.run(),
        Command::Groups(options) => options.run(),
        Command::Zookeeper(options) => options.run(),
        Command::ZookeeperRecipe(options) => options.run(),
        Command::Prove(options) => Ok(options.run()),
    }
}

/// A guard: `require(condition)?` disables the action unless the condition holds.
fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}
