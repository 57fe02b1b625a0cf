//! The controller's bounds, the rules that can be switched off, and their flags.

use clap::value_parser;

use super::{Action, BrokerSet, Down, Session, State, ZooKeeper};
use crate::check::{Outcome, Search};
use crate::explain::{self, Switchable};

/// A rule that can be switched off. Its alias is the flaw that results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Rule {
    #[value(alias = "B22")]
    ElectFromIsr,
    #[value(alias = "B23")]
    RequestFence,
    #[value(alias = "B24")]
    OwnEpoch,
    #[value(alias = "B25")]
    TreeFence,
    #[value(alias = "B30")]
    LeaderEpochBump,
    #[value(alias = "D11")]
    NodeOwner,
    #[value(alias = "D12")]
    ElectedAlready,
    #[value(alias = "D13")]
    NewSessionResigns,
    #[value(alias = "E33")]
    ExpiryDeletes,
    #[value(alias = "E36")]
    WinInOne,
    #[value(alias = "E37")]
    ElectionVersion,
    #[value(alias = "E38")]
    IsrVersion,
    #[value(alias = "E39")]
    BrokerEpoch,
}

impl ZooKeeper {
    pub(super) fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

/// What makes the states finite. `Options` describes the fields.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    pub brokers: u8,
    pub partitions: u8,
    pub epochs: u8,
    pub leader_epochs: u8,
    pub shrinks: u8,
    pub messages: u8,
    pub faults: u8,
    pub liveness: bool,
}

impl Bounds {
    /// The defaults. The missing rule matters at them.
    pub fn preset(without: Option<Rule>, liveness: bool) -> Self {
        let small = Self {
            brokers: 2,
            partitions: 1,
            epochs: 2,
            leader_epochs: 2,
            shrinks: 1,
            messages: 1,
            faults: 1,
            liveness,
        };
        match without {
            None if liveness => Self { faults: 2, ..small },
            None => Self { brokers: 3, ..small },
            Some(Rule::ElectedAlready | Rule::BrokerEpoch) => Self { liveness: true, ..small },
            Some(Rule::RequestFence) => Self { partitions: 2, leader_epochs: 1, shrinks: 0, ..small },
            Some(_) => small,
        }
    }

    /// Once faults have stopped, elections are not limited: they must end by themselves.
    pub(super) fn allow(&self, state: &State, action: &Action) -> bool {
        use Action::*;
        let stopped = state.history.faults_stopped;
        let may_fail = !stopped && state.history.faults < self.faults;
        match *action {
            CreateController { response_lost, .. } => {
                (stopped || state.history.elections < self.epochs) && (may_fail || !response_lost)
            }
            ElectLeader { partition, .. } => {
                stopped || state.partitions[partition].leader_epoch < self.leader_epochs
            }
            ShrinkIsr { partition, .. } => {
                // Each write that is not an election is a shrink.
                let znode = &state.partitions[partition];
                !stopped && znode.zk_version - znode.leader_epoch < self.shrinks
            }
            SendLeaderAndIsr { .. } => state.requests.len() < self.messages.into(),
            Disconnect(_) | Pause(_) | Crash(_) => may_fail,
            Expire(Session::Current(_)) => !stopped,
            // Progress must not depend on a restart.
            Connect(id) => !stopped || state.brokers[id].connection != Down,
            StopFaults => self.liveness,
            _ => true,
        }
    }
}

const BROKERS_MAX: usize = 100;
const _: () = assert!(BROKERS_MAX <= BrokerSet::CAPACITY);

/// The flags of `cargo spec zookeeper`.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Switch off a rule, named by itself or by its flaw, such as B25. The default bounds become ones at which it matters
    #[arg(long, visible_alias = "flaw", value_name = "RULE", ignore_case = true)]
    without: Option<Rule>,
    /// Brokers. Each is a replica of every partition
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=BROKERS_MAX as i64))]
    brokers: Option<u8>,
    /// Partitions
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=100))]
    partitions: Option<u8>,
    /// Elections of a controller
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=100))]
    epochs: Option<u8>,
    /// Leader epochs of each partition
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=100))]
    leader_epochs: Option<u8>,
    /// Times that a leader shrinks the ISR of each partition
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(0..=100))]
    shrinks: Option<u8>,
    /// LeaderAndIsr requests in flight
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=100))]
    messages: Option<u8>,
    /// Pauses, crashes and lost connections together
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(0..=100))]
    faults: Option<u8>,
    /// Let faults stop, and check that a controller and the leaders are then elected
    #[arg(long, conflicts_with_all = ["walks", "stateright"])]
    liveness: bool,
    #[command(flatten)]
    search: Search,
}

impl Options {
    pub(crate) fn run(self) -> Outcome {
        let preset = Bounds::preset(self.without, self.liveness);
        let bounds = Bounds {
            brokers: self.brokers.unwrap_or(preset.brokers),
            partitions: self.partitions.unwrap_or(preset.partitions),
            epochs: self.epochs.unwrap_or(preset.epochs),
            leader_epochs: self.leader_epochs.unwrap_or(preset.leader_epochs),
            shrinks: self.shrinks.unwrap_or(preset.shrinks),
            messages: self.messages.unwrap_or(preset.messages),
            faults: self.faults.unwrap_or(preset.faults),
            ..preset
        };
        let model = ZooKeeper { bounds, without: self.without };
        self.search.run(vec![(flags(bounds), model)], self.without.map(|_| flags(preset)))
    }
}

fn flags(bounds: Bounds) -> String {
    let Bounds { brokers, partitions, epochs, leader_epochs, shrinks, messages, faults, liveness } = bounds;
    let liveness = if liveness { " --liveness" } else { "" };
    format!(
        "--brokers {brokers} --partitions {partitions} --epochs {epochs} --leader-epochs {leader_epochs} \
         --shrinks {shrinks} --messages {messages} --faults {faults}{liveness}"
    )
}

impl Switchable for ZooKeeper {
    fn rules_off(&self) -> Vec<explain::Rule> {
        self.without.iter().map(|rule| explain::of_flag("zk-controller", rule)).collect()
    }

    fn restored(&self, _: Option<usize>) -> Self {
        Self { without: None, ..*self }
    }
}
