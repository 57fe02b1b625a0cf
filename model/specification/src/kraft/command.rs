//! `cargo spec kraft`.

use std::process::ExitCode;

use clap::builder::{BoolishValueParser, PossibleValuesParser};
use clap::{ValueEnum, value_parser};
use highwater_stateright::story::Story;

use super::properties::INVARIANTS;
use super::{Action, Bounds, Difference, Flaw, Kraft, State, availability, story, symmetry};
use crate::check::{Search, Specification};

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

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Rules {
    Highwater,
    #[value(name = "kafka-4.3.1")]
    Kafka,
}

#[derive(Debug, clap::Args)]
pub struct Options {
    /// Whose rules to follow [default: highwater]
    #[arg(long, group = "switch")]
    rules: Option<Rules>,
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

/// Declares a flag for each field of [`Bounds`].
macro_rules! given_bounds {
    ($($name:ident: $kind:ty, $value:literal, $parser:expr, $help:literal;)*) => {
        #[derive(Debug, Default, PartialEq, clap::Args)]
        #[command(next_help_heading = "Bounds (the others are the flaw's, or else 3 nodes, 2 epochs, 1 message and 0)")]
        struct GivenBounds {
            $(#[arg(long, value_name = $value, value_parser = $parser, help = $help, hide_possible_values = true)] $name: Option<$kind>,)*
        }

        impl GivenBounds {
            fn over(&self, base: Bounds) -> Bounds {
                Bounds { $($name: self.$name.unwrap_or(base.$name),)* }
            }
        }

        fn flags(bounds: &Bounds) -> String {
            let values = [$((stringify!($name), u8::from(bounds.$name)),)*].into_iter().filter(|(_, value)| *value > 0);
            values.map(|(name, value)| format!("--{} {value}", name.replace('_', "-"))).collect::<Vec<_>>().join(" ")
        }
    };
}

given_bounds! {
    nodes: u8, "N", value_parser!(u8).range(1..=9), "Nodes";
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
    /// Runs each search until one does not pass. Returns the report and the exit code.
    ///
    /// # Errors
    /// If the bounds leave no voter.
    pub fn run(self) -> Result<(String, ExitCode), clap::Error> {
        let flaw = Flaw::ALL
            .iter()
            .find(|row| self.flaw.as_deref() == Some(row.0) || self.without.as_deref() == Some(row.2));
        let differences = match self.rules {
            Some(Rules::Kafka) => Difference::value_variants(),
            _ => self.difference.as_slice(),
        };
        let searches = match flaw.map(|row| row.3).or(self.difference.map(Difference::bounds)) {
            None if self.bounds == GivenBounds::default() => Bounds::DEFAULTS.to_vec(),
            base => vec![self.bounds.over(base.unwrap_or(Bounds::PLAIN))],
        };
        let (mut report, mut verdict) = (String::new(), ExitCode::SUCCESS);
        for bounds in searches {
            let Bounds { nodes, observers, .. } = bounds;
            if observers >= nodes {
                let problem = format!("--observers {observers} leaves no voter among --nodes {nodes}\n");
                return Err(clap::Error::raw(clap::error::ErrorKind::ValueValidation, problem));
            }
            let (flaw, differences, only) =
                (flaw.map(|row| row.1), differences.to_vec(), self.property.clone());
            let (text, code) = self.search.clone().run(Kraft { bounds, flaw, differences, only });
            report += &format!("bounds: {}\n{text}", flags(&bounds));
            verdict = code;
            if code != ExitCode::SUCCESS {
                break;
            }
        }
        Ok((report, verdict))
    }
}
