//! Measures the cost of checking a client history as the number of records grows.
//!
//! `cargo run --release -p highwater-conformance --example history -- [RECORDS…]`
#![expect(clippy::print_stdout, reason = "it reports to a terminal")]

use std::time::Instant;

use highwater_conformance::play::cluster::history::{Consumed, History, Outcome, Produced};
use highwater_conformance::play::invariant::Broken;
use highwater_conformance::targets::cluster::Acks;

fn main() -> Result<(), String> {
    let requested =
        std::env::args().skip(1).map(|word| word.parse().map_err(|error| format!("{word}: {error}")));
    let requested = requested.collect::<Result<Vec<u64>, String>>()?;
    let requested = if requested.is_empty() { vec![1_000, 10_000, 100_000, 1_000_000] } else { requested };
    for records in requested {
        let began = Instant::now();
        judge(records).map_err(|broken| format!("{}: {}", broken.invariant, broken.found))?;
        let seconds = began.elapsed().as_secs_f64();
        println!(
            "{records:>9} records sent, acknowledged and read: {seconds:.3} s, {:.2} us a record",
            seconds * 1e6 / records as f64
        );
    }
    Ok(())
}

fn judge(records: u64) -> Result<(), Broken> {
    let mut history = History::new(&[]);
    let mut read = Vec::new();
    for offset in 0..records {
        let value = format!("x{offset}");
        history.sends("t", &value);
        history.produced(&Produced {
            topic: "t".to_owned(),
            to: None,
            acks: Acks::All,
            value: value.clone(),
            outcome: Outcome::Acknowledged { offset },
            told: String::new(),
        })?;
        read.push((offset, value));
    }
    history.consumed(&Consumed { topic: "t".to_owned(), at: None, records: read })
}
