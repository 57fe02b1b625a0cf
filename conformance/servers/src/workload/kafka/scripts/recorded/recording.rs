//! The recordings that are built in. `specs/recordings.md` has their format.

use std::sync::LazyLock;

use highwater_client::codec::{DECOMPRESSED_MAX, decompress};
use highwater_core::batch::Codec;
use serde::Deserialize;
use serde_json::Value;

use super::layout::Layouts;

macro_rules! recordings {
    ($($name:ident: $subject:literal),*) => {$(
        pub(super) static $name: LazyLock<Recording> = LazyLock::new(|| {
            Recording::new($subject, include_bytes!(concat!("../../../../../recordings/", $subject, ".jsonl.gz")))
        });
    )*};
}

recordings!(GROUPS: "groups", TRANSACTIONS: "transactions", RECORDS: "records", TOPICS: "topics");

const VALID: &str = "a recording that is built in is valid";

pub(super) struct Recording {
    pub(super) subject: &'static str,
    pub(super) layouts: Layouts,
    /// One for each sequence. Parsed, they take many times the memory.
    lines: Vec<String>,
    /// What the report calls each, such as `groups-831`.
    pub(super) names: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Sequence {
    pub(super) seed: u32,
    /// How many steps come before the restart.
    pub(super) restart: usize,
    pub(super) steps: Vec<Exchange>,
}

/// A [`Sequence`] without its steps.
#[derive(Deserialize)]
struct Seeded {
    seed: u32,
}

/// A request, its response, or both.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Exchange {
    pub(super) api: String,
    pub(super) version: i16,
    #[serde(default)]
    pub(super) to: Receiver,
    pub(super) request: Option<Value>,
    pub(super) response: Option<Value>,
    /// The step whose request has waited for this response.
    pub(super) answers: Option<usize>,
    /// Whether the request is repeated until it gets this response.
    #[serde(default)]
    pub(super) repeats: bool,
    /// How long to wait after the response, for something that no request shows.
    #[serde(default)]
    pub(super) pause_ms: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Receiver {
    /// The only replica of the sequence's topics.
    #[default]
    Broker,
    /// Their coordinators.
    Group,
    Transaction,
}

impl Recording {
    fn new(subject: &'static str, file: &[u8]) -> Self {
        let bytes = decompress(Codec::Gzip, file, DECOMPRESSED_MAX).expect(VALID);
        let mut lines = str::from_utf8(&bytes).expect(VALID).lines();
        let layouts = serde_json::from_str(lines.next().expect(VALID)).expect(VALID);
        let lines = Vec::from_iter(lines.map(str::to_owned));
        let seeds = lines.iter().map(|line| serde_json::from_str::<Seeded>(line).expect(VALID).seed);
        Self { subject, layouts, names: seeds.map(|seed| format!("{subject}-{seed}")).collect(), lines }
    }

    pub(super) fn len(&self) -> usize {
        self.lines.len()
    }

    pub(super) fn sequence(&self, index: usize) -> Sequence {
        serde_json::from_str(&self.lines[index]).expect(VALID)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_has_layouts_and_each_late_response_a_request() {
        for recording in [&GROUPS, &TRANSACTIONS, &RECORDS, &TOPICS] {
            assert!(recording.len() >= super::super::SHARES);
            assert_eq!(std::collections::BTreeSet::from_iter(&recording.names).len(), recording.len());
            for Sequence { steps, restart, .. } in (0..recording.len()).map(|index| recording.sequence(index))
            {
                for (number, step) in steps.iter().enumerate() {
                    for side in ["Request", "Response"] {
                        recording.layouts.of(&format!("{}{side}", step.api), step.version).unwrap();
                    }
                    assert_ne!(step.request.is_some(), step.answers.is_some());
                    if let Some(earlier) = step.answers {
                        assert!(steps[earlier].response.is_none() && steps[earlier].api == step.api);
                        assert_eq!(earlier < restart, number < restart);
                    }
                }
            }
        }
    }
}
