//! `cargo spec kraft`.

use clap::builder::{BoolishValueParser, PossibleValuesParser};
use clap::{ValueEnum, value_parser};
use highwater_stateright::story::Story;

use super::bounds::NODES_MAX;
use super::properties::INVARIANTS;
use super::{Action, Bounds, Difference, Flaw, Kraft, State, availability, story, symmetry};
use crate::check::{Outcome, Search, Specification, usage};
use crate::explain::{self, Switchable};
use crate::options::{Given, RuleSet, given_bounds};

impl Specification for Kraft {
    const NAME: &'static str = "kraft";

    fn representative(&self, state: &State) -> State {
        symmetry::representative(state)
    }

    fn redraw(&self, start: &State, steps: &[(Action, State)], story: &mut Story) {
        story::redraw(start, steps, story);
    }

    fn node_of(&self, action: &Action) -> Option<usize> {
        (!matches!(action, Action::Lose(_))).then(|| action.node().into())
    }

    /// Mostly, messages arrive, requests go where they change something, and timers expire when there is nothing else to do.
    fn weight(&self, state: &State, action: &Action, mut speed: impl FnMut(usize) -> f64) -> f64 {
        let mut request =
            || availability::useful_receiver(self, state, action).map_or(1e-4, |id| 30.0 * speed(id.into()));
        match action {
            Action::Receive(_) => 1000.0,
            Action::Lose(_) if state.network.len() == usize::from(self.bounds.messages) => 30.0,
            Action::SendVoteRequest(..)
            | Action::SendBeginQuorumEpoch(..)
            | Action::SendEndQuorumEpoch(..) => request(),
            // Replication also stalls at some offsets of some epochs, which leaves logs that diverge.
            Action::SendFetch(id) => {
                let node = &state.nodes[usize::from(*id)];
                request() * speed(1000 * usize::from(node.epoch) + node.log.len())
            }
            Action::Timeout(_) => 0.3,
            Action::Resign(_) | Action::Restart(_) | Action::LoseDisk(..) => 0.03,
            _ => 3.0,
        }
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Whose rules to follow [default: highwater]
    #[arg(long, group = "switch")]
    rules: Option<RuleSet>,
    /// Follow Kafka 4.3.1 in only one difference
    #[arg(long, group = "switch", value_name = "NAME")]
    difference: Option<Difference>,
    /// Switch a known bug on
    #[arg(long, group = "switch", value_name = "ID", value_parser = PossibleValuesParser::new(Flaw::ALL.iter().map(|row| row.0)))]
    flaw: Option<String>,
    /// Switch a rule off, as its first flaw does
    #[arg(long, group = "switch", value_name = "RULE", value_parser = rule_names())]
    without: Option<String>,
    /// Check only these invariants
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = INVARIANTS.map(|row| row.0))]
    property: Vec<String>,
    #[command(flatten)]
    bounds: GivenBounds,
    #[command(flatten)]
    search: Search,
}

fn rule_names() -> PossibleValuesParser {
    PossibleValuesParser::new(Flaw::ALL.iter().map(|row| row.2).collect::<std::collections::BTreeSet<_>>())
}

given_bounds! {
    "Bounds (the others are the flaw's, or else 3 nodes, 2 epochs, 1 message and 0)";
    nodes: u8, "N", value_parser!(u8).range(1..=NODES_MAX as i64), "Nodes";
    observers: u8, "N", value_parser!(u8), "How many of them are not voters at first";
    epochs: u8, "N", value_parser!(u8).range(1..=200), "The last epoch";
    messages: u8, "N", value_parser!(u8).range(1..), "Messages in flight at a time";
    records: u8, "N", value_parser!(u8), "Records that clients append";
    changes: u8, "N", value_parser!(u8), "Voter changes";
    snapshots: u8, "N", value_parser!(u8), "Snapshots taken";
    wipes: u8, "N", value_parser!(u8), "Nodes that lose their disk";
    pre_vote: bool, "0|1", BoolishValueParser::new(), "A pre-vote comes before each election";
    resignations: bool, "0|1", BoolishValueParser::new(), "Leaders resign and send EndQuorumEpoch, any number of times";
    restarts: bool, "0|1", BoolishValueParser::new(), "Nodes crash and restart, any number of times";
    late_flushes: bool, "0|1", BoolishValueParser::new(), "Records reach the disk some time after they are appended";
    duplicates: bool, "0|1", BoolishValueParser::new(), "Messages arrive any number of times";
}

impl Options {
    pub(crate) fn run(self) -> Outcome {
        let flaw = Flaw::ALL
            .iter()
            .find(|row| self.flaw.as_deref() == Some(row.0) || self.without.as_deref() == Some(row.2));
        let differences = match self.rules {
            Some(RuleSet::Kafka) => Difference::value_variants(),
            _ => self.difference.as_slice(),
        };
        let searches = match flaw.map(|row| row.3).or(self.difference.map(Difference::bounds)) {
            None if self.bounds == GivenBounds::default() => Bounds::DEFAULTS.to_vec(),
            base => vec![self.bounds.over(base.unwrap_or(Bounds::PLAIN))],
        };
        let mut models = Vec::new();
        for bounds in searches {
            let Bounds { nodes, observers, .. } = bounds;
            if observers >= nodes {
                return Err(usage(format!("--observers {observers} leaves no voter among --nodes {nodes}")));
            }
            let (flaw, differences, only) =
                (flaw.map(|row| row.1), differences.to_vec(), self.property.clone());
            models.push((GivenBounds::flags(&bounds), Kraft { bounds, flaw, differences, only }));
        }
        self.search.run(models, flaw.map(|row| GivenBounds::flags(&row.3)))
    }
}

impl Switchable for Kraft {
    fn rules_off(&self) -> Vec<explain::Rule> {
        let flaws = Flaw::ALL.iter().filter(|row| self.flaw == Some(row.1));
        let flaws =
            flaws.map(|row| explain::named("kraft", row.2).unwrap_or_else(|| explain::quoted(row.2, "")));
        let differences = self
            .differences
            .iter()
            .map(|one| explain::quoted(&explain::of_flag("kraft", one).name, one.clause()));
        differences.chain(flaws).collect()
    }

    fn restored(&self, rule: Option<usize>) -> Self {
        let (mut model, mut places) = (self.clone(), 0..);
        let mut stays_off = || rule.is_some() && places.next() != rule;
        model.differences.retain(|_| stays_off());
        model.flaw = self.flaw.filter(|_| stays_off());
        model
    }
}
