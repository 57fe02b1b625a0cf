//! Translates a partition case into the moments that must occur, in order, on the model `isr`.

use std::collections::{BTreeMap, BTreeSet};

use highwater_model::family::Family;
use highwater_model::isr::state::{ALTER, FETCH, NOBODY, NODES_MAX, RECORDS_MAX};
use highwater_model::isr::{Action, Bounds, Election, Isr, Rules, State};

use crate::scenario::{
    Content, Expectation, ExpectedOutcome, Kind, Member, NodeRef, OfTopic, PartitionExpectation, Produce,
    Scenario, Step, Value,
};
use crate::targets::cluster::{self, Acks};

use super::search::{Goal, Stages};

/// The setting that allows unclean elections.
const UNCLEAN: &str = "unclean.leader.election.enable";

/// A moment to reach, and the non-spontaneous actions that are allowed on the way.
pub(super) struct Stage {
    leave: AllowedActions,
    moment: Condition,
}

/// The actions that the case's steps allow.
#[derive(Debug, Clone, Copy, Default)]
struct AllowedActions {
    /// This replica may stop without losing data.
    stops: Option<u8>,
    /// This replica may crash and lose the tail of its log.
    crashes: Option<u8>,
    /// This replica may start.
    starts: Option<u8>,
    /// A record may be produced, at this replica or at any leader.
    produces: Option<Option<u8>>,
    /// A leader may be elected even though there already is one.
    elects: bool,
    /// A mask of the replicas with disturbed links. They may be fenced or lag even while they are up.
    troubled: u8,
}

/// A condition that must hold.
#[derive(Debug, Clone)]
enum Condition {
    /// Whether the replica is running.
    Up(u8, bool),
    /// This many records have been produced, and the last is in a log.
    Produced(u8),
    /// This many records have been produced, and the last is or is not acknowledged.
    Acknowledged(u8, bool),
    /// This replica leads, according to itself and the controller. With `not`, another replica leads.
    Leads { node: u8, not: bool },
    /// Whether there is a leader.
    Led(bool),
    /// The controller's ISR, as a mask.
    Isr(u8),
    /// The controller's ISR lacks this replica.
    IsrLacks(u8),
    /// The eligible leader replicas, as a mask.
    Elr(u8),
    /// The high watermark of a replica, or of the leader.
    HighWatermark(Option<u8>, u8),
    /// The log end of a replica, or of the leader.
    LogEnd(Option<u8>, u8),
    /// What a consumer reads from a replica, or from the leader: exactly these values in order, all of these,
    /// or none of these.
    Reads(Option<u8>, Reading),
    /// Such a message is in flight.
    UnderWay { kind: u8, from: u8 },
}

/// What a consumer reads, with each value given by its number.
#[derive(Debug, Clone)]
enum Reading {
    Is(Vec<u8>),
    Has(u8),
    Lacks(u8),
}

impl Goal<Isr> for Stage {
    type Memory = ();

    fn holds(&self, state: &State, (): ()) -> bool {
        self.moment.holds(state)
    }

    fn may(&self, state: &State, action: &Action) -> bool {
        self.leave.covers(state, action)
    }
}

impl AllowedActions {
    /// Whether the action is spontaneous or allowed by the case.
    fn covers(self, state: &State, action: &Action) -> bool {
        let is_up = |node: u8| state.nodes[node as usize].is_up();
        let troubled = |node: u8| self.troubled & 1 << node != 0 || !is_up(node);
        match *action {
            Action::Fetch { .. }
            | Action::HandleFetch { .. }
            | Action::HandleResponse { .. }
            | Action::HandleAlter { .. }
            | Action::HandleRefusal { .. }
            | Action::Expand { .. }
            | Action::Learn { .. }
            | Action::Unfence { .. } => true,
            // A late message is as good as a lost one, and faults never need to stop.
            Action::Lose { .. } | Action::Stabilise => false,
            Action::Produce { leader } => {
                self.produces.is_some_and(|to| to.is_none_or(|to| to == leader)) && leader != NOBODY
            }
            Action::Shrink { follower, .. } => troubled(follower),
            Action::Fence { node, .. } => troubled(node),
            Action::Elect { .. } => self.elects || state.controller.leader == NOBODY,
            Action::ShutDown { node } => self.stops == Some(node) || self.crashes == Some(node),
            Action::Crash { node, keep } => {
                self.crashes == Some(node)
                    || self.stops == Some(node) && keep == state.nodes[node as usize].leo()
            }
            Action::Restart { node } => self.starts == Some(node),
        }
    }
}

impl Condition {
    /// Whether the condition holds.
    fn holds(&self, state: &State) -> bool {
        let controller = &state.controller;
        let place = |at: Option<u8>| {
            let node = at.unwrap_or(controller.leader);
            let replica = state.nodes.get(node as usize).filter(|replica| replica.is_up())?;
            let leads = replica.leads() && replica.epoch == controller.epoch;
            (at.is_some() || leads).then_some(replica)
        };
        match self {
            Self::Up(node, up) => state.nodes[*node as usize].is_up() == *up,
            Self::Produced(count) => {
                state.ghost.produced == *count && state.nodes.iter().any(|replica| replica.holds(count - 1))
            }
            Self::Acknowledged(count, acknowledged) => {
                state.ghost.produced == *count
                    && (state.ghost.acknowledged & 1 << (count - 1) != 0) == *acknowledged
            }
            Self::Leads { node, not: false } => controller.leader == *node && place(None).is_some(),
            Self::Leads { node, not: true } => controller.leader != *node && place(None).is_some(),
            Self::Led(false) => controller.leader == NOBODY,
            Self::Led(true) => place(None).is_some(),
            Self::Isr(mask) => controller.isr == *mask,
            Self::IsrLacks(node) => controller.isr & 1 << node == 0,
            Self::Elr(mask) => controller.elr == *mask,
            Self::HighWatermark(at, offset) => {
                place(*at).is_some_and(|replica| replica.high_watermark == *offset)
            }
            Self::LogEnd(at, offset) => place(*at).is_some_and(|replica| replica.leo() == *offset),
            Self::Reads(at, reading) => place(*at).is_some_and(|replica| match reading {
                Reading::Is(values) => {
                    usize::from(replica.high_watermark) == values.len()
                        && values.iter().zip(replica.log).all(|(&value, record)| {
                            record != 0 && highwater_model::isr::state::value_of(record) == value
                        })
                }
                Reading::Has(mask) => mask & !replica.values_below(replica.high_watermark) == 0,
                Reading::Lacks(mask) => mask & replica.values_below(replica.high_watermark) == 0,
            }),
            Self::UnderWay { kind, from } => {
                state.messages.iter().any(|message| message.kind() == *kind && message.from() == *from)
            }
        }
    }
}

/// Translates a case to the model.
///
/// # Errors
/// What the model cannot express.
pub(super) fn plan(scenario: &Scenario) -> Result<(Isr, Stages<Stage>), String> {
    let topic = scenario.topics.first().ok_or("there is no topic at its beginning")?;
    if topic.replicas.len() > NODES_MAX {
        return Err(format!("{} replicas: the model has room for {NODES_MAX}", topic.replicas.len()));
    }
    let mut planner = Planner {
        topic,
        values: BTreeMap::new(),
        lost: BTreeSet::new(),
        troubled: 0,
        stages: Stages::new(),
        messages: false,
        stops: 0,
        unclean: false,
        leaderless: false,
    };
    for line in &scenario.steps {
        planner.stages.begin(line);
        planner.step(&line.step).map_err(|why| planner.stages.refusal(&why))?;
    }
    if planner.stages.moments == 0 {
        return Err(format!("none of its steps concerns {}", topic.name));
    }
    let records = planner.values.len();
    if records > RECORDS_MAX {
        return Err(format!("{records} records: the model has room for {RECORDS_MAX}"));
    }
    let unclean = planner.unclean
        || topic.unclean.unwrap_or_else(|| scenario.config.get(UNCLEAN).is_some_and(|value| value == "true"));
    let rules =
        Rules { election: if unclean { Election::Unclean } else { Election::default() }, ..Rules::default() };
    let bounds = Bounds {
        nodes: u8::try_from(topic.replicas.len()).unwrap_or(u8::MAX),
        epochs: highwater_model::isr::state::EPOCHS_MAX,
        records: u8::try_from(records).unwrap_or(u8::MAX),
        messages: if planner.messages { 3 } else { 1 },
        // The partition epoch has four bits.
        changes: 15,
        crashes: planner.stops,
        min_isr: topic.min_isr,
        unfence: 1,
        atomic_fetch: u8::from(!planner.messages),
        stabilise: 0,
    };
    Ok((Isr::new(bounds, rules), planner.stages))
}

struct Planner<'a> {
    topic: &'a cluster::Topic,
    /// The number of each produced value, in production order.
    values: BTreeMap<Value, u8>,
    /// The values that were refused and are in no log.
    lost: BTreeSet<Value>,
    troubled: u8,
    stages: Stages<Stage>,
    /// Whether individual messages matter.
    messages: bool,
    stops: u8,
    /// Whether the case requests an unclean election. If so, the model holds them spontaneously.
    unclean: bool,
    /// Whether the case last expected no leader and has started no node since. Records produced then are
    /// lost.
    leaderless: bool,
}

impl Planner<'_> {
    /// The model's number for a node, if it is a replica.
    fn replica(&self, member: Member) -> Option<u8> {
        let place = self.topic.replicas.iter().position(|&replica| replica == member)?;
        u8::try_from(place).ok()
    }

    /// The model's number for a node given by name, if it is a replica. Controller faults are not modelled:
    /// the model's controller never fails.
    fn who(&self, who: NodeRef) -> Option<u8> {
        self.replica(who.member()?)
    }

    fn mask(&self, members: &[Member]) -> Result<u8, String> {
        members.iter().try_fold(0, |mask, &member| {
            let node =
                self.replica(member).ok_or(format!("{member} is not a replica of {}", self.topic.name))?;
            Ok(mask | 1 << node)
        })
    }

    fn push(&mut self, leave: AllowedActions, moment: Condition) {
        self.stages.push(Stage { leave: AllowedActions { troubled: self.troubled, ..leave }, moment }, true);
    }

    fn step(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Kill { node } | Step::Stop { node } => self.ends(*node, false),
            Step::Crash { node } => self.ends(*node, true),
            Step::Start { node } => {
                if let Some(node) = self.who(*node) {
                    self.leaderless = false;
                    self.push(
                        AllowedActions { starts: Some(node), ..AllowedActions::default() },
                        Condition::Up(node, true),
                    );
                }
            }
            Step::Wipe { node } if self.who(*node).is_none() => {}
            Step::Wipe { .. } => return Err("the model's disks are not lost".into()),
            Step::Pause { node } | Step::Isolate { node } => {
                // The controller is not known, so it could be any replica.
                self.troubled |=
                    node.member().map_or(u8::MAX, |_| self.who(*node).map_or(0, |node| 1 << node));
            }
            Step::Cut { from, to } => {
                for who in [*from, *to] {
                    self.troubled |= self.who(who).map_or(0, |node| 1 << node);
                }
            }
            // Delayed messages may still be late.
            Step::Resume { .. } | Step::Heal { .. } => {}
            Step::Produce(produce) if produce.topic == self.topic.name => self.produce(produce)?,
            Step::Elect { topic, election, refused: None } if *topic == self.topic.name => {
                let moment = match election {
                    cluster::Election::Preferred => Condition::Leads { node: 0, not: false },
                    cluster::Election::Unclean => {
                        self.unclean = true;
                        Condition::Led(true)
                    }
                };
                self.leaderless = false;
                self.push(AllowedActions { elects: true, ..AllowedActions::default() }, moment);
            }
            Step::Voters(_) => {
                return Err("the model has no voters".into());
            }
            Step::Application(_) => {
                return Err("the model has no retries, groups or lookups".into());
            }
            Step::Configure { topic, refused: None, .. } if *topic == self.topic.name => {
                return Err("the model's topic stays as it is".into());
            }
            Step::Delete { topic } if *topic == self.topic.name => {
                return Err("the model's topic stays".into());
            }
            Step::Hold(selector) | Step::Copy(selector)
                if matches!(selector.kind, Kind::Fetch | Kind::FetchAnswer) =>
            {
                self.messages = true;
            }
            Step::Expect(Expectation::Topic(expectation)) if expectation.topic == self.topic.name => {
                let moment = self.condition(expectation)?;
                match expectation.sight {
                    PartitionExpectation::NoLeader => self.leaderless = true,
                    PartitionExpectation::Leader(_)
                    | PartitionExpectation::LeaderNot(_)
                    | PartitionExpectation::Led => self.leaderless = false,
                    _ => {}
                }
                self.push(AllowedActions::default(), moment);
            }
            Step::Expect(Expectation::Held(selector)) => {
                let kind = match selector.kind {
                    Kind::Fetch => FETCH,
                    Kind::AlterPartition => ALTER,
                    _ => return Ok(()),
                };
                if let Some(from) = self.replica(selector.from) {
                    self.push(AllowedActions::default(), Condition::UnderWay { kind, from });
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn ends(&mut self, node: NodeRef, crashes: bool) {
        if node.member().is_none() {
            // The controller could be any replica.
            self.troubled = u8::MAX;
        }
        let Some(node) = self.who(node) else { return };
        self.stops = self.stops.saturating_add(1);
        self.troubled |= 1 << node;
        let leave = match crashes {
            true => AllowedActions { crashes: Some(node), ..AllowedActions::default() },
            false => AllowedActions { stops: Some(node), ..AllowedActions::default() },
        };
        self.push(leave, Condition::Up(node, false));
    }

    fn produce(&mut self, produce: &Produce) -> Result<(), String> {
        let to = produce.to.and_then(|who| self.who(who));
        for value in &produce.values {
            if matches!(produce.fate, ExpectedOutcome::Refused(_))
                || produce.fate == ExpectedOutcome::Fails && self.leaderless
            {
                self.lost.insert(value.clone());
                continue;
            }
            let number = u8::try_from(self.values.len()).unwrap_or(u8::MAX);
            if self.values.insert(value.clone(), number).is_some() {
                return Err(format!("{value} is produced twice"));
            }
            let awaits_ack = produce.acks == Acks::All
                && matches!(produce.fate, ExpectedOutcome::Acknowledged | ExpectedOutcome::Fails);
            let leave =
                AllowedActions { produces: Some(to), troubled: self.troubled, ..AllowedActions::default() };
            self.stages.push(Stage { leave, moment: Condition::Produced(number + 1) }, !awaits_ack);
            if awaits_ack {
                self.push(
                    AllowedActions::default(),
                    Condition::Acknowledged(number + 1, produce.fate == ExpectedOutcome::Acknowledged),
                );
            }
        }
        Ok(())
    }

    fn condition(&self, expectation: &OfTopic) -> Result<Condition, String> {
        let at = expectation.at.and_then(|at| self.replica(at));
        let of = |who: NodeRef| self.who(who).ok_or_else(|| format!("{who} is not a replica in the model"));
        let small =
            |number: u64| u8::try_from(number).map_err(|_| format!("{number} is too many for the model"));
        Ok(match &expectation.sight {
            PartitionExpectation::Leader(who) => Condition::Leads { node: of(*who)?, not: false },
            PartitionExpectation::LeaderNot(who) => Condition::Leads { node: of(*who)?, not: true },
            PartitionExpectation::NoLeader => Condition::Led(false),
            PartitionExpectation::Led => Condition::Led(true),
            PartitionExpectation::Isr(members) => Condition::Isr(self.mask(members)?),
            PartitionExpectation::IsrLacks(member) => {
                Condition::IsrLacks(self.replica(*member).ok_or_else(|| format!("{member} is no replica"))?)
            }
            PartitionExpectation::Elr(members) => Condition::Elr(self.mask(members)?),
            PartitionExpectation::HighWatermark(offset) => Condition::HighWatermark(at, small(*offset)?),
            PartitionExpectation::LogEnd(offset) => Condition::LogEnd(at, small(*offset)?),
            PartitionExpectation::Reads(content) => Condition::Reads(at, self.reading(content)?),
        })
    }

    fn reading(&self, content: &Content) -> Result<Reading, String> {
        let number = |value: &Value| {
            self.values.get(value).copied().ok_or_else(|| format!("{value} was not produced before"))
        };
        let mask = |values: &[Value]| {
            values.iter().try_fold(0, |mask, value| Ok::<u8, String>(mask | 1 << number(value)?))
        };
        Ok(match content {
            Content::Is(values) => Reading::Is(values.iter().map(number).collect::<Result<_, _>>()?),
            Content::Has(values) => Reading::Has(mask(values)?),
            Content::Lacks(values) => {
                let there: Vec<Value> =
                    values.iter().filter(|value| !self.lost.contains(*value)).cloned().collect();
                Reading::Lacks(mask(&there)?)
            }
        })
    }
}
