//! The recipe's bounds, the rules that can be switched off, and their flags.

use clap::value_parser;

use super::{Action, Down, Recipe, State};
use crate::check::{Outcome, Search};
use crate::explain::{self, Switchable};

/// A rule that can be switched off. Its alias is the flaw that results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Rule {
    #[value(alias = "D01")]
    Fence,
    #[value(alias = "D02")]
    SessionOwnership,
    #[value(alias = "D07")]
    FindOwnOffer,
    #[value(alias = "D08")]
    ListAgain,
    #[value(alias = "D09")]
    PredecessorWatch,
    #[value(alias = "D10")]
    AtomicWatch,
    #[value(alias = "D17")]
    SetWatches,
    #[value(alias = "E30")]
    PredecessorByOrder,
    #[value(alias = "E31")]
    SequenceCounter,
    #[value(alias = "E32")]
    ExpiryDeletes,
    #[value(alias = "E34")]
    ExpiryDeposes,
    #[value(alias = "E35")]
    StopBeforeDelete,
}

impl Recipe {
    pub(super) fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

/// What makes the states finite. `Options` describes the fields.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    pub candidates: u8,
    pub offers: u8,
    pub storms: u8,
    pub liveness: bool,
}

impl Bounds {
    /// The defaults. The missing rule matters at them.
    pub fn preset(without: Option<Rule>, liveness: bool) -> Self {
        if liveness || matches!(without, Some(Rule::AtomicWatch | Rule::SetWatches)) {
            let needs_three =
                matches!(without, Some(Rule::ListAgain | Rule::PredecessorWatch | Rule::PredecessorByOrder));
            let size = if needs_three { 3 } else { 2 };
            return Self { candidates: size, offers: size, storms: 1, liveness: true };
        }
        Self { candidates: 3, offers: 4, storms: 1, liveness }
    }

    pub(super) fn allow(&self, state: &State, action: &Action) -> bool {
        use Action::*;
        let stopped = state.history.faults_stopped;
        match *action {
            // Once faults have stopped, each candidate may need one more offer.
            Create { response_lost, .. } if stopped => {
                !response_lost && state.offers.len() < usize::from(self.offers + self.candidates)
            }
            Create { .. } => state.offers.len() < self.offers.into(),
            StartZooKeeper { storm: true } => !stopped && state.history.storms < self.storms,
            Resign(_) | Disconnect(_) | Pause(_) | Crash(_) | ExpireSession(_) | StopZooKeeper => !stopped,
            // Progress must not depend on a restart.
            NewSession(id) => !stopped || state.candidates[id].connection != Down,
            StopFaults => self.liveness,
            _ => true,
        }
    }
}

/// The flags of `cargo spec zookeeper-recipe`.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Switch off a rule, named by itself or by its flaw, such as D01. The default bounds become ones at which it matters
    #[arg(long, visible_alias = "flaw", value_name = "RULE", ignore_case = true)]
    without: Option<Rule>,
    /// Candidates for leadership
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=100))]
    candidates: Option<u8>,
    /// Offers that all candidates together create
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=100))]
    offers: Option<u8>,
    /// Outages after which every session has expired
    #[arg(long, value_name = "N")]
    storms: Option<u8>,
    /// Let faults stop, and check that a candidate then leads
    #[arg(long, conflicts_with_all = ["walks", "stateright"])]
    liveness: bool,
    #[command(flatten)]
    search: Search,
}

impl Options {
    pub(crate) fn run(self) -> Outcome {
        let preset = Bounds::preset(self.without, self.liveness);
        let bounds = Bounds {
            candidates: self.candidates.unwrap_or(preset.candidates),
            offers: self.offers.unwrap_or(preset.offers),
            storms: self.storms.unwrap_or(preset.storms),
            ..preset
        };
        let model = Recipe { bounds, without: self.without };
        self.search.run(vec![(flags(bounds), model)], self.without.map(|_| flags(preset)))
    }
}

fn flags(bounds: Bounds) -> String {
    let Bounds { candidates, offers, storms, liveness } = bounds;
    let liveness = if liveness { " --liveness" } else { "" };
    format!("--candidates {candidates} --offers {offers} --storms {storms}{liveness}")
}

impl Switchable for Recipe {
    fn rules_off(&self) -> Vec<explain::Rule> {
        self.without.iter().map(|rule| explain::of_flag("zk-election", rule)).collect()
    }

    fn restored(&self, _: Option<usize>) -> Self {
        Self { without: None, ..*self }
    }
}
