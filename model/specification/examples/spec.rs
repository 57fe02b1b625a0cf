//! `cargo spec`. It is an example, because `cargo install --git` refuses a repository with two packages that have binaries.

use std::io::Write;
use std::process::ExitCode;

use clap::Parser;

/// Checks and proves the specifications of Kafka's elections
#[derive(Parser)]
#[command(name = "cargo spec", bin_name = "cargo spec")]
enum Command {}

fn main() -> std::io::Result<ExitCode> {
    let (report, code): (String, ExitCode) = match Command::parse() {};
    std::io::stdout().write_all(report.as_bytes())?;
    Ok(code)
}
