//! `cargo spec`. It is an example, because `cargo install --git` refuses a repository with two packages that have binaries.

use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use highwater_specification::{proof, zookeeper};

/// Checks and proves the specifications of Kafka's elections
#[derive(Parser)]
#[command(name = "cargo spec", bin_name = "cargo spec")]
enum Command {
    /// The controllers' quorum, with pre-vote, voter changes and snapshots
    Kraft(highwater_specification::kraft::command::Options),
    /// A partition: replication, the ISR, and clean and unclean elections
    Isr(highwater_specification::isr::command::Options),
    /// A compacted partition: a deleted key that returns
    Compaction(highwater_specification::compaction::command::Options),
    /// Kafka's controller on ZooKeeper
    Zookeeper(zookeeper::Options),
    /// The election by ephemeral sequential znodes
    ZookeeperRecipe(zookeeper::recipe::Options),
    /// Prove safety for any number of nodes, epochs and records, with z3
    Prove(proof::Options),
}

fn main() -> std::io::Result<ExitCode> {
    let (report, code): (String, ExitCode) = match Command::parse() {
        Command::Kraft(options) => options.run().unwrap_or_else(|error| error.exit()),
        Command::Isr(options) => options.run().unwrap_or_else(|error| error.exit()),
        Command::Compaction(options) => options.run(),
        Command::Zookeeper(options) => options.run(),
        Command::ZookeeperRecipe(options) => options.run(),
        Command::Prove(options) => options.run(),
    };
    std::io::stdout().write_all(report.as_bytes())?;
    Ok(code)
}
