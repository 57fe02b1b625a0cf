//! The meaning of the fixed symbols for logs and sets, which the proofs of KRaft and of the ISR share.
//!
//! A log or a batch has a byte for each record, the last record lowest. A set has a bit for each member.

use crate::evaluate::{Arguments, Value};
use crate::refinement::{Universe, add};

/// From the epoch and the value of each record.
pub(crate) fn log(records: impl IntoIterator<Item = (u8, u8)>) -> Value {
    records.into_iter().fold(0, |log, (epoch, value)| {
        assert!((1..16).contains(&epoch) && value < 16);
        log.checked_mul(256).expect("the log fits a value") + Value::from(epoch << 4 | value)
    })
}

pub(crate) fn position(epoch: u8, offset: usize) -> Value {
    Value::from(epoch) << 8 | offset
}

fn length(log: Value) -> u32 {
    (Value::BITS - log.leading_zeros()).div_ceil(8)
}

fn prefixes(log: Value) -> impl Iterator<Item = Value> {
    (0..=length(log)).map(move |dropped| log.unbounded_shr(8 * dropped))
}

fn end(log: Value) -> Value {
    position(log as u8 >> 4, length(log) as usize)
}

pub(crate) fn fixed(name: &str, [a, b, c, _]: Arguments) -> Value {
    match name {
        "no_epoch" | "empty" => 0,
        "prefix" => prefixes(b).any(|prefix| prefix == a).into(),
        "appended" => (length(a) + length(b) == length(c) && a << (8 * length(b)) | b == c).into(),
        "end" => end(a),
        "epoch_of" => a >> 8,
        "offset_of" => a & 255,
        "member" => b >> a & 1,
        _ => panic!("{name} has no meaning"),
    }
}

/// Guards quantify only over the prefixes of logs in the state, so other logs would change nothing.
pub(crate) fn complete(universe: &mut Universe<'_>) {
    let logs: Vec<_> = universe["log"].iter().copied().flat_map(prefixes).collect();
    add(universe, "position", logs.iter().copied().map(end));
    add(universe, "log", logs);
}
