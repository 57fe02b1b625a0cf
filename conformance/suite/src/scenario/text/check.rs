//! Validation of a scenario as a whole.

use std::collections::BTreeSet;

use super::super::{
    Action, Base, ClientAction, EnsembleExpectation, Expectation, Forged, Line, Member, MessageSelector,
    NodeRef, OfEnsemble, PartitionExpectation, ProbeStep, Scenario, ScenarioKind, Step, Usage,
};
use super::ParseError;
use crate::scenario::{Topic, application, live, voters};
use crate::wording::{names, names_or};

/// An error at a step, or with line 0 in the scenario as a whole.
pub(in crate::scenario) struct StepError(ParseError);

impl<T: Into<String>> From<T> for StepError {
    fn from(because: T) -> Self {
        Self(ParseError { line: 0, because: because.into() })
    }
}

impl StepError {
    /// The error at its own line, or at `line` if it has none.
    pub(in crate::scenario) fn or_at_line(self, line: usize) -> ParseError {
        if self.0.line == 0 { ParseError { line, ..self.0 } } else { self.0 }
    }
}

/// Checks the steps in order, and gives the first error its line.
pub(in crate::scenario) fn each_step<'a>(
    scenario: &'a Scenario,
    mut check: impl FnMut(&'a Step) -> Result<(), String>,
) -> Result<(), StepError> {
    let mut lines = scenario.steps.iter();
    lines.try_for_each(|Line { line, step }| {
        check(step).map_err(|because| StepError(ParseError { line: *line, because }))
    })
}

/// Rejects a scenario that is inconsistent as a whole.
pub(in crate::scenario) fn check(scenario: &Scenario) -> Result<(), StepError> {
    if scenario.title.is_empty() {
        return Err("no title; add one sentence that says what the scenario shows: title: …".into());
    }
    if scenario.members().is_empty() {
        let because =
            "no nodes; list them before the first step, as in quorum: n1 n2 n3 (or cluster: or ensemble:)";
        return Err(because.into());
    }
    let named =
        [("quorum", &scenario.quorum), ("cluster", &scenario.cluster), ("ensemble", &scenario.ensemble)];
    let mut named = named.iter().filter(|(_, nodes)| !nodes.is_empty()).map(|(key, _)| *key);
    if let (Some(one), Some(other)) = (named.next(), named.next()) {
        return Err(format!("found both {one}: and {other}:, expected only one").into());
    }
    if scenario.about() != ScenarioKind::Ensemble && !scenario.is_dynamic() && !scenario.observers.is_empty()
    {
        return Err("found observers:, which needs ensemble: or needs: voter-changes".into());
    }
    voters::check(scenario)?;
    each_step(scenario, |step| {
        if !scenario.is_live() && matches!(step, Step::Produce(produce) if produce.topic.is_empty()) {
            return Err("found propose, which needs both quorum: and needs: live".to_owned());
        }
        if !scenario.is_live() && matches!(step, Step::Live(_)) {
            return Err(format!("found \"{step}\", which needs both quorum: and needs: live"));
        }
        if let Step::Ask(ask) = step {
            ask.check()?;
        }
        known(scenario, &step.members())
    })?;
    match scenario.about() {
        ScenarioKind::Quorum if scenario.is_live() => live::check(scenario),
        ScenarioKind::Quorum => quorum(scenario),
        ScenarioKind::Cluster => cluster(scenario).and_then(|()| application::check(scenario)),
        ScenarioKind::Ensemble => ensemble(scenario),
    }?;
    size(scenario)?;
    super::misread::check(scenario)
}

/// Rejects a scenario that would take very long. The invariants are checked on whole logs after every step.
fn size(scenario: &Scenario) -> Result<(), StepError> {
    const WORK_MAX: usize = 10_000_000;
    let steps = scenario.steps.len();
    let records: usize = scenario.steps.iter().map(|line| super::misread::written(&line.step).len()).sum();
    if steps.saturating_mul(records) <= WORK_MAX {
        return Ok(());
    }
    Err(format!(
        "found {steps} steps that write {records} values, expected steps times values to be at most {WORK_MAX}, \
         since all values are checked after each step; split the scenario"
    )
    .into())
}

/// Checks that all these nodes belong to the scenario.
pub(in crate::scenario) fn known(scenario: &Scenario, nodes: &[Member]) -> Result<(), String> {
    let unknown = nodes.iter().find(|node| !scenario.members().contains(node));
    unknown.map_or(Ok(()), |node| Err(format!("found {node}, expected one of {}", names(scenario.members()))))
}

fn no_cluster_keys(scenario: &Scenario, kind: &str) -> Result<(), String> {
    if scenario.topics.is_empty() && scenario.loses.is_empty() && scenario.controllers.is_empty() {
        return Ok(());
    }
    Err(format!("found controllers:, topic: or loses: in {kind} scenario; they need cluster:"))
}

fn quorum(scenario: &Scenario) -> Result<(), StepError> {
    no_cluster_keys(scenario, "a quorum")?;
    let mut values: BTreeSet<&str> = BTreeSet::new();
    each_step(scenario, |step| {
        if step.is_of_clusters() || step.who().into_iter().any(|who| who.member().is_none()) {
            return Err(format!(
                "found \"{step}\", a cluster step, in a quorum scenario; use a quorum step, or list the nodes with cluster:"
            ));
        }
        match step {
            Step::Append { value, .. } => drop(values.insert(value)),
            Step::Ask(ask) => of_known(ask, |value| values.contains(value))?,
            Step::Forge { leader, follower, records } => forged(*leader, *follower, records)?,
            _ => {}
        }
        Ok(())
    })
}

/// Validates a forged response.
fn forged(leader: Member, follower: Member, records: &[Forged]) -> Result<(), String> {
    if leader == follower {
        return Err(format!(
            "found {leader} twice, expected a leader and a different node that fetches from it"
        ));
    }
    if records.is_empty() {
        return Err("found no record, expected at least one, such as x@current".to_owned());
    }
    let wrong = records.iter().find(|record| !matches!(record.epoch.base, Base::Zero | Base::Current));
    wrong.map_or(Ok(()), |record| {
        Err(format!("found the epoch {}, expected current, current+N or a number", record.epoch))
    })
}

fn ensemble(scenario: &Scenario) -> Result<(), StepError> {
    no_cluster_keys(scenario, "an ensemble")?;
    if scenario.pre_vote.is_some() {
        return Err("found pre-vote: in an ensemble scenario; it needs quorum:".into());
    }
    known(scenario, &scenario.observers)?;
    if scenario.observers.len() >= scenario.ensemble.len() {
        return Err("found only observers, expected at least one voting server".into());
    }
    each_step(scenario, |step| {
        if !step.is_for_ensembles() {
            return Err(format!(
                "found \"{step}\", expected an ensemble step; or list the nodes with quorum: or cluster:"
            ));
        }
        if let Step::ForgeNotification(notification) = step {
            notification.check()?;
        }
        let fits = |who: &NodeRef| match who {
            NodeRef::Node(_) | NodeRef::Leader | NodeRef::Former => true,
            NodeRef::Client(_) => step.is_for_clients(),
            NodeRef::Controller => false,
        };
        step.who().into_iter().find(|who| !fits(who)).map_or(Ok(()), |who| {
            Err(format!("found {who} in \"{step}\", expected a server: n1, n2, …, leader or former"))
        })
    })
}

fn cluster(scenario: &Scenario) -> Result<(), StepError> {
    known(scenario, &scenario.controllers)?;
    let mut topics: BTreeSet<&str> = BTreeSet::new();
    scenario.topics.iter().try_for_each(|topic| new_topic(scenario, &mut topics, topic))?;
    let (mut written, mut gone) = (BTreeSet::new(), BTreeSet::new());
    each_step(scenario, |step| {
        if let Some(who) = step.who().into_iter().find(|who| matches!(who, NodeRef::Client(_))) {
            return Err(format!("found {who}, expected a node: n1, n2, …, controller, leader or former"));
        }
        if step.is_of_quorums() && (*step != Step::Settle || scenario.judge.is_steps()) {
            return Err(format!(
                "found \"{step}\", a quorum step, in a cluster scenario; use a cluster step, or list the nodes with quorum:"
            ));
        }
        if let Step::Create(topic @ Topic { name, .. }) = step {
            if gone.contains(name) {
                return Err(format!("found the topic {name} again; give the new one a different name"));
            }
            new_topic(scenario, &mut topics, topic)?;
        }
        let Some(topic) = step.topic() else {
            // The quorum's log has no records that a probe could name.
            return if let Step::Ask(ask) = step { of_known(ask, |_| false) } else { Ok(()) };
        };
        // A probe may ask about Kafka's own topics, which no scenario creates.
        let is_internal = topic.starts_with("__") && matches!(step, Step::Ask(_));
        if !topics.contains(topic) && !is_internal {
            let known = names_or(&topics, "none; declare it in the header: topic: …");
            return Err(format!("found the topic {topic:?}, expected one that exists at this step: {known}"));
        }
        let mut write = |values: &[String]| {
            values.iter().find(|value| !written.insert((topic, (*value).clone()))).map_or(Ok(()), |twice| {
                Err(format!("found {twice} a second time in {topic}; give each record a unique value"))
            })
        };
        match step {
            Step::Delete { topic } => gone.extend(topics.remove(topic.as_str()).then_some(topic)),
            Step::Ask(ask) => of_known(ask, |value| written.contains(&(topic, value.to_owned())))?,
            Step::Produce(produce) => write(&produce.values)?,
            Step::Application(Usage { action: Action::Send { values, .. }, .. }) => write(values)?,
            _ => {}
        }
        Ok(())
    })?;
    let unknown = scenario.loses.iter().find(|topic| !topics.contains(topic.as_str()));
    unknown.map_or(Ok(()), |topic| Err(format!("found loses: {topic}, expected topic names").into()))
}

/// Checks that the records a probe refers to have already been written.
fn of_known(ask: &ProbeStep, is_known: impl Fn(&str) -> bool) -> Result<(), String> {
    let unknown = ask.values().into_iter().find(|value| !is_known(value));
    unknown.map_or(Ok(()), |value| {
        Err(format!("found of:{value}, expected a record already written to that log"))
    })
}

fn new_topic<'a>(
    scenario: &Scenario,
    topics: &mut BTreeSet<&'a str>,
    topic: &'a Topic,
) -> Result<(), String> {
    known(scenario, &topic.replicas)?;
    if topic.replicas.iter().collect::<BTreeSet<_>>().len() != topic.replicas.len() {
        return Err(format!("found a node twice in the topic {}; list each once", topic.name));
    }
    if !topics.insert(&topic.name) {
        return Err(format!("found the topic {} a second time; give each topic a unique name", topic.name));
    }
    Ok(())
}

impl Step {
    /// The nodes that the step names explicitly.
    pub fn members(&self) -> Vec<Member> {
        if let Some(selector) = self.selector() {
            return vec![selector.from, selector.to];
        }
        match self {
            Self::Campaign { node, .. }
            | Self::Expire { node }
            | Self::Beat { node }
            | Self::Append { node, .. }
            | Self::Resign { node } => vec![*node],
            Self::Exchange { one, other } => vec![*one, *other],
            Self::Replicate { leader, follower, .. } | Self::Forge { leader, follower, .. } => {
                vec![*leader, *follower]
            }
            Self::Create(topic) => topic.replicas.clone(),
            Self::Ask(ask) => ask.node.member().into_iter().chain(ask.question.members()).collect(),
            Self::ForgeNotification(notification) => {
                vec![notification.from, notification.to, notification.leader]
            }
            Self::Client(action) => action.member().into_iter().collect(),
            Self::Expect(expectation) => expectation.members(),
            _ => self.who().into_iter().filter_map(NodeRef::member).collect(),
        }
    }

    /// The nodes that the step may refer to by role.
    pub(in crate::scenario) fn who(&self) -> Vec<NodeRef> {
        match self {
            Self::Kill { node }
            | Self::Crash { node }
            | Self::Stop { node }
            | Self::Start { node }
            | Self::Wipe { node }
            | Self::Isolate { node }
            | Self::Pause { node }
            | Self::Resume { node } => vec![*node],
            Self::Cut { from, to } => vec![*from, *to],
            Self::Heal { node } => node.iter().copied().collect(),
            Self::Produce(produce) => produce.to.iter().copied().collect(),
            Self::Application(usage) => usage.who(),
            Self::Voters(step) => step.who(),
            Self::Live(step) => step.who(),
            Self::Ask(ask) => vec![ask.node],
            Self::Client(ClientAction::Connect { to: Some(to), .. }) => vec![*to],
            Self::Expect(Expectation::Ensemble(of)) => of.who(),
            _ => Vec::new(),
        }
    }

    /// The topic that the step names, which must exist.
    fn topic(&self) -> Option<&str> {
        match self {
            Self::Application(usage) => Some(&usage.topic),
            Self::Produce(produce) => Some(&produce.topic),
            Self::Elect { topic, .. } | Self::Configure { topic, .. } | Self::Delete { topic } => Some(topic),
            Self::Ask(ask) => ask.question.topic(),
            Self::Expect(Expectation::Topic(of)) => Some(&of.topic),
            _ => None,
        }
    }

    /// The message that the step refers to, if any.
    fn selector(&self) -> Option<&MessageSelector> {
        match self {
            Self::Deliver(selector)
            | Self::Bring(selector)
            | Self::Drop(selector)
            | Self::Hold(selector)
            | Self::Copy(selector)
            | Self::Expect(Expectation::Held(selector) | Expectation::NotHeld { post: selector, .. }) => {
                Some(selector)
            }
            _ => None,
        }
    }

    /// Whether the step is valid in an ensemble.
    fn is_for_ensembles(&self) -> bool {
        match self {
            Self::Kill { .. }
            | Self::Crash { .. }
            | Self::Stop { .. }
            | Self::Start { .. }
            | Self::Wipe { .. }
            | Self::Cut { .. }
            | Self::Isolate { .. }
            | Self::Heal { .. }
            | Self::Pause { .. }
            | Self::Resume { .. }
            | Self::ForgeNotification(_)
            | Self::Client(_) => true,
            Self::Hold(selector)
            | Self::Deliver(selector)
            | Self::Drop(selector)
            | Self::Expect(Expectation::Held(selector) | Expectation::NotHeld { post: selector, .. }) => {
                selector.kind.is_of(ScenarioKind::Ensemble)
            }
            Self::Expect(expectation) => matches!(
                expectation,
                Expectation::Role { .. }
                    | Expectation::Follows { .. }
                    | Expectation::Epoch { .. }
                    | Expectation::NoLeader
                    | Expectation::Ensemble(_)
            ),
            _ => false,
        }
    }

    /// Whether the step applies to an ensemble's clients as well as its servers.
    fn is_for_clients(&self) -> bool {
        matches!(self, Self::Kill { .. } | Self::Stop { .. } | Self::Isolate { .. } | Self::Heal { .. })
    }

    fn is_of_clusters(&self) -> bool {
        if let Some(selector) = self.selector() {
            return !selector.kind.is_of(ScenarioKind::Quorum) || matches!(self, Self::Expect(_));
        }
        self.topic().is_some()
            || matches!(
                self,
                Self::Stop { .. }
                    | Self::Pause { .. }
                    | Self::Resume { .. }
                    | Self::Create(_)
                    | Self::ForgeNotification(_)
                    | Self::Client(_)
                    | Self::Expect(
                        Expectation::Topic(_) | Expectation::Controller { .. } | Expectation::Ensemble(_)
                    )
            )
    }

    fn is_of_quorums(&self) -> bool {
        if let Some(selector) = self.selector() {
            return !selector.kind.is_of_clusters() || matches!(self, Self::Bring(_));
        }
        match self {
            Self::Expire { .. }
            | Self::Beat { .. }
            | Self::Campaign { .. }
            | Self::Exchange { .. }
            | Self::Append { .. }
            | Self::Replicate { .. }
            | Self::Forge { .. }
            | Self::Resign { .. }
            | Self::ForgeNotification(_)
            | Self::Client(_)
            | Self::Settle => true,
            Self::Expect(expectation) => {
                !matches!(expectation, Expectation::Topic(_) | Expectation::Controller { .. })
            }
            _ => false,
        }
    }
}

impl Expectation {
    /// The nodes that the expectation names.
    pub fn members(&self) -> Vec<Member> {
        match self {
            Self::Role { node, .. }
            | Self::Epoch { node, .. }
            | Self::Log { node, .. }
            | Self::LogEpochs { node, .. }
            | Self::Committed { node, .. } => vec![*node],
            Self::Follows { node, leader } => vec![*node, *leader],
            Self::Voted { node, candidate } => [Some(*node), *candidate].into_iter().flatten().collect(),
            Self::LogsAgree | Self::NoLeader => Vec::new(),
            Self::Held(selector) | Self::NotHeld { post: selector, .. } => vec![selector.from, selector.to],
            Self::Controller { node, .. } => node.iter().copied().filter_map(NodeRef::member).collect(),
            Self::Topic(of) => of.at.iter().copied().chain(of.sight.members()).collect(),
            Self::Ensemble(of) => of.who().into_iter().filter_map(NodeRef::member).collect(),
        }
    }
}

impl OfEnsemble {
    /// The servers that the expectation names.
    fn who(&self) -> Vec<NodeRef> {
        let named = match &self.prospect {
            EnsembleExpectation::Leader(who) => *who,
            EnsembleExpectation::LeaderNot(who) | EnsembleExpectation::Elected(who) => Some(*who),
            _ => None,
        };
        self.at.into_iter().chain(named).collect()
    }
}

impl PartitionExpectation {
    fn members(&self) -> Vec<Member> {
        match self {
            Self::Leader(who) | Self::LeaderNot(who) => who.member().into_iter().collect(),
            Self::Isr(nodes) | Self::Elr(nodes) => nodes.clone(),
            Self::IsrLacks(node) => vec![*node],
            Self::NoLeader | Self::Led | Self::Reads(_) | Self::HighWatermark(_) | Self::LogEnd(_) => {
                Vec::new()
            }
        }
    }
}
