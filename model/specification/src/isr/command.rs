//! `cargo spec isr`.

use clap::value_parser;

use super::{Bounds, BrokerId, Isr, Rule, Settings};
use crate::check::{Outcome, Search, usage};
use crate::collections::BitSet;
use crate::explain::{self, Switchable};
use crate::options::RuleSet;

const NODES_MAX: usize = 16;
const _: () = assert!(NODES_MAX <= BitSet::<BrokerId>::CAPACITY);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Whose rules to follow
    #[arg(long, default_value = "highwater")]
    rules: RuleSet,
    /// Switch a rule off. Bounds that are not given become those at which it matters
    #[arg(long, value_name = "RULE")]
    without: Vec<Rule>,
    /// Check only this invariant
    #[arg(long, value_name = "NAME")]
    property: Vec<String>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    bounds: GivenBounds,
    #[command(flatten)]
    search: Search,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Bounds")]
struct GivenBounds {
    /// Brokers
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=NODES_MAX as i64))]
    nodes: Option<u8>,
    /// min.insync.replicas at the start
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..))]
    min_isr: Option<u8>,
    /// Leader epochs, including the first
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..))]
    epochs: Option<u8>,
    /// Records produced
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..))]
    records: Option<u8>,
    /// Changes to the partition by the controller
    #[arg(long, value_name = "N")]
    changes: Option<u8>,
    /// Broker stops, clean or unclean
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..255))]
    crashes: Option<u8>,
    /// Changes of min.insync.replicas
    #[arg(long, value_name = "N")]
    min_isr_changes: Option<u8>,
    /// Fetch requests and responses in flight
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..))]
    fetches: Option<u8>,
    /// AlterPartition requests and responses in flight
    #[arg(long, value_name = "N")]
    proposals: Option<u8>,
    /// Brokers that have no replica at the start
    #[arg(long, value_name = "N")]
    spare: Option<u8>,
    /// Requests to start, change or cancel a reassignment
    #[arg(long, value_name = "N")]
    reassignments: Option<u8>,
}

impl Options {
    /// Bounds at which the chosen rules and settings matter.
    fn default_bounds(&self) -> Bounds {
        let two = Bounds { nodes: 2, changes: 5, ..Bounds::default() };
        match self.without.first() {
            Some(rule) => rule.bounds(),
            None if self.bounds.reassignments > Some(0) => Rule::RemovalEpoch.bounds(),
            None if self.settings.overlapping_crashes => Bounds { crashes: 2, ..two },
            None if self.rules == RuleSet::Kafka => Rule::RepeatedPartitionEpoch.bounds(),
            None if self.settings.unclean_election => Bounds { min_isr: 1, ..two },
            None if self.bounds.min_isr_changes > Some(0) => two,
            None if self.bounds.nodes.is_some_and(|nodes| nodes < 3) => Bounds::default(),
            // A crash makes this search take minutes.
            None => Bounds { crashes: 0, ..Bounds::default() },
        }
    }

    fn model(&self) -> Result<Isr, String> {
        let (given, default) = (&self.bounds, self.default_bounds());
        let nodes = given.nodes.map_or(default.nodes, usize::from);
        let bounds = Bounds {
            nodes,
            min_isr: given.min_isr.map_or(default.min_isr.min(nodes), usize::from),
            epochs: given.epochs.unwrap_or(default.epochs),
            records: given.records.unwrap_or(default.records),
            changes: given.changes.unwrap_or(default.changes),
            crashes: given.crashes.unwrap_or(default.crashes),
            min_isr_changes: given.min_isr_changes.unwrap_or(default.min_isr_changes),
            fetches: given.fetches.map_or(default.fetches, usize::from),
            proposals: given.proposals.map_or(default.proposals, usize::from),
            spare: given.spare.map_or(default.spare, usize::from),
            reassignments: given.reassignments.unwrap_or(default.reassignments),
        };
        if bounds.min_isr > nodes {
            return Err(format!("--min-isr {} is more than --nodes {nodes}", bounds.min_isr));
        }
        if bounds.min_isr + bounds.spare > nodes {
            return Err(format!(
                "--spare {} leaves fewer replicas than --min-isr {}",
                bounds.spare, bounds.min_isr
            ));
        }
        let mut model = Isr { bounds, settings: self.settings, ..Isr::default() };
        model.rules_off.extend(&self.without);
        if self.rules == RuleSet::Kafka {
            model.rules_off.extend(Rule::NOT_IN_KAFKA);
        }
        let names: Vec<_> = model.invariants().iter().map(|property| property.name).collect();
        match self.property.iter().find(|name| !names.contains(&name.as_str())) {
            Some(name) => {
                Err(format!("--property {name:?}: with these options, expected {}", names.join(", ")))
            }
            None => Ok(Isr { only: self.property.clone(), ..model }),
        }
    }

    pub(crate) fn run(self) -> Outcome {
        let model = self.model().map_err(usage)?;
        self.search
            .run(vec![(flags(model.bounds), model)], self.without.first().map(|rule| flags(rule.bounds())))
    }
}

fn flags(bounds: Bounds) -> String {
    let Bounds {
        nodes, min_isr, epochs, records, changes, crashes, min_isr_changes, fetches, proposals, ..
    } = bounds;
    let moves = match (bounds.spare, bounds.reassignments) {
        (0, 0) => String::new(),
        (spare, reassignments) => format!(" --spare {spare} --reassignments {reassignments}"),
    };
    format!(
        "--nodes {nodes} --min-isr {min_isr} --epochs {epochs} --records {records} --changes {changes} \
         --crashes {crashes} --min-isr-changes {min_isr_changes} --fetches {fetches} --proposals {proposals}{moves}"
    )
}

impl Switchable for Isr {
    fn rules_off(&self) -> Vec<explain::Rule> {
        let settings =
            [(self.settings.unclean_election, "election"), (self.settings.acks != super::Acks::All, "acks")];
        let settings = settings
            .into_iter()
            .filter(|(is_set, _)| *is_set)
            .filter_map(|(_, name)| explain::named("isr", name));
        self.rules_off.iter().map(|rule| explain::of_flag("isr", rule)).chain(settings).collect()
    }

    fn restored(&self, rule: Option<usize>) -> Self {
        let (mut model, mut places) = (self.clone(), 0..);
        let mut stays_off = || rule.is_some() && places.next() != rule;
        model.rules_off.retain(|_| stays_off());
        model.settings.unclean_election = self.settings.unclean_election && stays_off();
        if !stays_off() {
            model.settings.acks = super::Acks::All;
        }
        model
    }
}
