//! `cargo spec compaction`.

use clap::value_parser;

use super::Compaction;
use crate::check::{Outcome, Search};
use crate::explain::{self, Switchable};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Rule {
    /// A follower copies its log again when it meets a gap (compaction/replica/6)
    Recopy,
    /// A leader keeps tombstones while a follower is behind (compaction/replica/6)
    KeepTombstones,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// highwater.replica.recopy.enable=true
    #[arg(long)]
    recopy: bool,
    /// Switch one half of that setting off
    #[arg(long, value_name = "RULE", requires = "recopy")]
    without: Option<Rule>,
    /// Check only that a key returns exactly when the leader has missed its tombstone
    #[arg(long)]
    cause: bool,
    /// Replicas
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u8).range(1..))]
    nodes: u8,
    /// Values and tombstones written
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u8).range(1..))]
    records: u8,
    #[command(flatten)]
    search: Search,
}

impl Options {
    pub(crate) fn run(self) -> Outcome {
        let model = Compaction {
            nodes: self.nodes.into(),
            records: self.records.into(),
            recopies: self.recopy && self.without != Some(Rule::Recopy),
            keeps_tombstones: self.recopy && self.without != Some(Rule::KeepTombstones),
            cause_only: self.cause,
        };
        let flags = |nodes, records| format!("--nodes {nodes} --records {records}");
        self.search.run(vec![(flags(self.nodes, self.records), model)], self.without.map(|_| flags(3, 3)))
    }
}

impl Switchable for Compaction {
    fn rules_off(&self) -> Vec<explain::Rule> {
        // Without --recopy both are off, and that is Kafka's protocol.
        let off = if self.recopies { Rule::KeepTombstones } else { Rule::Recopy };
        Vec::from_iter((self.recopies != self.keeps_tombstones).then(|| explain::of_flag("compaction", &off)))
    }

    fn restored(&self, _: Option<usize>) -> Self {
        Self { recopies: true, keeps_tombstones: true, ..*self }
    }
}
