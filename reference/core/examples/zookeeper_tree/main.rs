//! Compares our tree with the real ZooKeeper's. See `.ci/zookeeper-tree`.
//!
//! - `live HOST:PORT SEED COUNT` sends random requests from several clients to a new, empty server, and
//!   compares every response, stat, error and event with ours.
//! - `files DIRECTORY` replays the server's transaction logs on top of each of its snapshots, and compares
//!   the tree's digest after every transaction.

#![allow(clippy::print_stdout, clippy::print_stderr)]

#[path = "../../tests/coordination/requests.rs"]
mod requests;
#[path = "../../tests/coordination/world.rs"]
mod world;

mod files;
mod live;
mod wire;

use std::process::ExitCode;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["live", address, seed, count] => live::run(address, seed.parse()?, count.parse()?),
        ["files", directory] => files::run(directory.as_ref()),
        _ => Err("usage: zookeeper_tree live HOST:PORT SEED COUNT | files DIRECTORY".into()),
    }
}
