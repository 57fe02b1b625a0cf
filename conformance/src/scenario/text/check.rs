//! Validation of a scenario as a whole.

use std::collections::{BTreeMap, BTreeSet};

use super::super::{
    About, Action, Ask, Base, Deed, Expectation, Forged, Line, Member, OfEnsemble, Post, Produce, Prospect,
    Scenario, Sight, Step, Usage, Who,
};
use crate::targets::cluster::Topic;

/// The line number, if any, and the error message.
pub(in super::super) type Wrong = (Option<usize>, String);

/// Rejects a scenario that is inconsistent as a whole.
pub(in super::super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    if scenario.title.is_empty() {
        return Err((
            None,
            "no title; add one sentence that says what the scenario shows: title: …".to_owned(),
        ));
    }
    if scenario.members().is_empty() {
        return Err((
            None,
            "no nodes; list them before the first step, as in quorum: n1 n2 n3 (or cluster: or ensemble:)"
                .to_owned(),
        ));
    }
    let named =
        [("quorum", &scenario.quorum), ("cluster", &scenario.cluster), ("ensemble", &scenario.ensemble)];
    let mut named = named.iter().filter(|(_, nodes)| !nodes.is_empty()).map(|(key, _)| *key);
    if let (Some(one), Some(other)) = (named.next(), named.next()) {
        return Err((None, format!("found both {one}: and {other}:, expected only one")));
    }
    if scenario.about() != About::Ensemble && !scenario.is_dynamic() && !scenario.observers.is_empty() {
        return Err((None, "found observers:, which needs ensemble: or needs: voter-changes".to_owned()));
    }
    super::voters::check(scenario)?;
    for line in &scenario.steps {
        if !scenario.is_live() && matches!(&line.step, Step::Produce(produce) if produce.topic.is_empty()) {
            return Err((
                Some(line.line),
                "found propose, which needs both quorum: and needs: live".to_owned(),
            ));
        }
        if !scenario.is_live() && line.step.live_step().is_some() {
            let because = format!("found \"{}\", which needs both quorum: and needs: live", line.step);
            return Err((Some(line.line), because));
        }
        if let Step::Ask(ask) = &line.step {
            ask.check().map_err(|because| (Some(line.line), because))?;
        }
        for member in line.step.members() {
            known(scenario.members(), member).map_err(|because| (Some(line.line), because))?;
        }
    }
    match scenario.about() {
        About::Quorum if scenario.is_live() => super::live::check(scenario),
        About::Quorum => quorum(scenario),
        About::Cluster => cluster(scenario).and_then(|()| super::application::check(scenario)),
        About::Ensemble => ensemble(scenario),
    }
}

pub(super) fn known(members: &[Member], member: Member) -> Result<(), String> {
    if members.contains(&member) {
        return Ok(());
    }
    let known: Vec<String> = members.iter().map(Member::to_string).collect();
    Err(format!("found {member}, expected one of {}", known.join(" ")))
}

fn quorum(scenario: &Scenario) -> Result<(), Wrong> {
    if !scenario.topics.is_empty() || !scenario.loses.is_empty() || !scenario.controllers.is_empty() {
        return Err((
            None,
            "found controllers:, topic: or loses: in a quorum scenario; they need cluster:".to_owned(),
        ));
    }
    let mut values: BTreeSet<&str> = BTreeSet::new();
    for Line { line, step } in &scenario.steps {
        if let Step::Append { value, .. } = step {
            values.insert(value);
        }
        let named = step.who().into_iter().all(|who| who.member().is_some());
        if step.is_of_clusters() || !named {
            return Err((
                Some(*line),
                format!("found {step:?}, a cluster step, in a quorum scenario; use a quorum step, or list the nodes with cluster:")
                    .replace(&format!("{step:?}"), &format!("\"{step}\"")),
            ));
        }
        if let Step::Ask(ask) = step {
            of_known(ask, |value| values.contains(value)).map_err(|because| (Some(*line), because))?;
        }
        if let Step::Forge { leader, follower, records } = step {
            forged(*leader, *follower, records).map_err(|because| (Some(*line), because))?;
        }
    }
    Ok(())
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

fn ensemble(scenario: &Scenario) -> Result<(), Wrong> {
    if !scenario.topics.is_empty() || !scenario.loses.is_empty() || !scenario.controllers.is_empty() {
        return Err((
            None,
            "found controllers:, topic: or loses: in an ensemble scenario; they need cluster:".to_owned(),
        ));
    }
    if scenario.pre_vote.is_some() {
        return Err((None, "found pre-vote: in an ensemble scenario; it needs quorum:".to_owned()));
    }
    scenario
        .observers
        .iter()
        .try_for_each(|member| known(&scenario.ensemble, *member))
        .map_err(|because| (None, because))?;
    if scenario.observers.len() >= scenario.ensemble.len() {
        return Err((None, "found only observers, expected at least one voting server".to_owned()));
    }
    for Line { line, step } in &scenario.steps {
        if !step.is_for_ensembles() {
            let because = format!(
                "found \"{step}\", expected an ensemble step; or list the nodes with quorum: or cluster:"
            );
            return Err((Some(*line), because));
        }
        if let Step::Rumour(rumour) = step {
            rumour.check().map_err(|because| (Some(*line), because))?;
        }
        for who in step.who() {
            let fits = match who {
                Who::Node(_) | Who::Leader | Who::Former => true,
                Who::Client(_) => step.is_for_clients(),
                Who::Controller => false,
            };
            if !fits {
                let because =
                    format!("found {who} in \"{step}\", expected a server: n1, n2, …, leader or former");
                return Err((Some(*line), because));
            }
        }
    }
    Ok(())
}

fn cluster(scenario: &Scenario) -> Result<(), Wrong> {
    scenario
        .controllers
        .iter()
        .try_for_each(|member| known(&scenario.cluster, *member))
        .map_err(|because| (None, because))?;
    let mut topics: BTreeSet<&str> = BTreeSet::new();
    for topic in &scenario.topics {
        new_topic(scenario, &mut topics, topic).map_err(|because| (None, because))?;
    }
    let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut gone = BTreeSet::new();
    let usages: Vec<Option<Usage>> = scenario.steps.iter().map(|line| line.step.usage()).collect();
    for (Line { line, step }, usage) in scenario.steps.iter().zip(&usages) {
        let at = |because| (Some(*line), because);
        if let Some(who) = step.who().into_iter().find(|who| matches!(who, Who::Client(_))) {
            return Err(at(format!("found {who}, expected a node: n1, n2, …, controller, leader or former")));
        }
        if step.is_of_quorums() && (*step != Step::Settle || scenario.judge.is_steps()) {
            return Err(at(format!(
                "found \"{step}\", a quorum step, in a cluster scenario; use a cluster step, or list the nodes with quorum:"
            )));
        }
        if let Step::Create(topic) = step {
            if gone.contains(&topic.name) {
                return Err(at(format!(
                    "found the topic {} again; give the new one a different name",
                    topic.name
                )));
            }
            new_topic(scenario, &mut topics, topic).map_err(at)?;
        }
        if let Some(topic) = step.topic()
            && !topics.contains(topic)
            // A probe may ask about Kafka's own topics, which no scenario creates.
            && !(topic.starts_with("__") && matches!(step, Step::Ask(_)))
        {
            let known: Vec<&str> = topics.iter().copied().collect();
            return Err(at(format!(
                "found the topic {topic:?}, expected one that exists at this step: {}",
                if known.is_empty() {
                    "none; declare it in the header: topic: …".to_owned()
                } else {
                    known.join(" ")
                }
            )));
        }
        if let Step::Delete { topic } = step {
            topics.remove(topic.as_str());
            gone.insert(topic);
        }
        if let Step::Ask(ask) = step {
            let sent = ask.question.topic().and_then(|topic| values.get(topic));
            of_known(ask, |value| sent.is_some_and(|sent| sent.contains(value))).map_err(at)?;
        }
        let written = match (step, usage) {
            (Step::Produce(Produce { topic, values, .. }), _)
            | (_, Some(Usage { topic, action: Action::Send { values, .. } })) => Some((topic, values)),
            _ => None,
        };
        if let Some((topic, new)) = written {
            let sent = values.entry(topic).or_default();
            if let Some(twice) = new.iter().find(|value| !sent.insert(value)) {
                return Err(at(format!(
                    "found {twice} a second time in {topic}; give each record a unique value"
                )));
            }
        }
    }
    if let Some(unknown) = scenario.loses.iter().find(|topic| !topics.contains(topic.as_str())) {
        return Err((None, format!("found loses: {unknown}, expected topic names")));
    }
    Ok(())
}

/// Checks that the records a probe refers to have already been written.
fn of_known(ask: &Ask, is_known: impl Fn(&str) -> bool) -> Result<(), String> {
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
    topic.replicas.iter().try_for_each(|member| known(&scenario.cluster, *member))?;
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
        match self {
            Self::Campaign { node, .. }
            | Self::Expire { node }
            | Self::Beat { node }
            | Self::Append { node, .. }
            | Self::Resign { node } => {
                vec![*node]
            }
            Self::Deliver(post)
            | Self::Bring(post)
            | Self::Drop(post)
            | Self::Hold(post)
            | Self::Copy(post) => post.members(),
            Self::Exchange { one, other } => vec![*one, *other],
            Self::Replicate { leader, follower, .. } | Self::Forge { leader, follower, .. } => {
                vec![*leader, *follower]
            }
            Self::Create(topic) => topic.replicas.clone(),
            Self::Ask(ask) => ask.node.member().into_iter().chain(ask.question.members()).collect(),
            Self::Rumour(rumour) => vec![rumour.from, rumour.to, rumour.leader],
            Self::Client(deed) => deed.member().into_iter().collect(),
            Self::Expect(expectation) => expectation.members(),
            _ => self.who().into_iter().filter_map(Who::member).collect(),
        }
    }

    /// The nodes that the step may refer to by role.
    pub(super) fn who(&self) -> Vec<Who> {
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
            Self::Configure { .. } => match self.usage() {
                Some(Usage { action: Action::Send { to, .. }, .. }) => to.into_iter().collect(),
                _ => (self.voter_step().map(|step| step.who()))
                    .or_else(|| self.live_step().map(|step| step.who()))
                    .unwrap_or_default(),
            },
            Self::Ask(ask) => vec![ask.node],
            Self::Client(Deed::Connect { to: Some(to), .. }) => vec![*to],
            Self::Expect(Expectation::Ensemble(of)) => of.who(),
            _ => Vec::new(),
        }
    }

    /// The topic that the step names, which must exist.
    fn topic(&self) -> Option<&str> {
        match self {
            _ if self.voter_step().is_some() => None,
            Self::Produce(produce) => Some(&produce.topic),
            Self::Elect { topic, .. } | Self::Configure { topic, .. } | Self::Delete { topic } => Some(topic),
            Self::Ask(ask) => ask.question.topic(),
            Self::Expect(Expectation::Topic(of)) => Some(&of.topic),
            _ => None,
        }
    }

    /// The message that the step refers to, if any.
    fn post(&self) -> Option<&Post> {
        match self {
            Self::Deliver(post)
            | Self::Bring(post)
            | Self::Drop(post)
            | Self::Hold(post)
            | Self::Copy(post)
            | Self::Expect(Expectation::Held(post) | Expectation::NotHeld { post, .. }) => Some(post),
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
            | Self::Rumour(_)
            | Self::Client(_) => true,
            Self::Hold(post) | Self::Deliver(post) | Self::Drop(post) => post.kind.is_of(About::Ensemble),
            Self::Expect(Expectation::Held(post) | Expectation::NotHeld { post, .. }) => {
                post.kind.is_of(About::Ensemble)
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
        if let Some(post) = self.post() {
            return !post.kind.is_of(About::Quorum) || matches!(self, Self::Expect(_));
        }
        if self.voter_step().is_some() {
            return false;
        }
        self.topic().is_some()
            || matches!(
                self,
                Self::Stop { .. }
                    | Self::Pause { .. }
                    | Self::Resume { .. }
                    | Self::Create(_)
                    | Self::Produce(_)
                    | Self::Elect { .. }
                    | Self::Configure { .. }
                    | Self::Rumour(_)
                    | Self::Client(_)
                    | Self::Expect(
                        Expectation::Topic(_) | Expectation::Controller { .. } | Expectation::Ensemble(_)
                    )
            )
    }

    fn is_of_quorums(&self) -> bool {
        if let Some(post) = self.post() {
            return !post.kind.is_of_clusters() || matches!(self, Self::Bring(_));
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
            | Self::Rumour(_)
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
            Self::Held(post) | Self::NotHeld { post, .. } => post.members(),
            Self::Controller { node, .. } => node.iter().copied().filter_map(Who::member).collect(),
            Self::Topic(of) => of.at.iter().copied().chain(of.sight.members()).collect(),
            Self::Ensemble(of) => of.who().into_iter().filter_map(Who::member).collect(),
        }
    }
}

impl OfEnsemble {
    /// The servers that the expectation names.
    fn who(&self) -> Vec<Who> {
        let named = match &self.prospect {
            Prospect::Leader(who) => *who,
            Prospect::LeaderNot(who) | Prospect::Elected(who) => Some(*who),
            _ => None,
        };
        self.at.into_iter().chain(named).collect()
    }
}

impl Post {
    fn members(&self) -> Vec<Member> {
        vec![self.from, self.to]
    }
}

impl Sight {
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
