//! Formatting of scenarios as text.

use std::fmt;

use super::super::{
    Content, Expectation, ExpectedOutcome, MessageSelector, OfTopic, PartitionExpectation, Produce,
    RequirementLevel, Scenario, ScenarioKind, Step,
};
use crate::scenario::{Acks, Election, Topic};
use crate::wording::{names, prefixed, when};

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let demand = match self.demand {
            RequirementLevel::Must => None,
            RequirementLevel::Should => Some("should"),
            RequirementLevel::Varies => Some("varies"),
        };
        let kind = match self.about() {
            ScenarioKind::Quorum => "quorum",
            ScenarioKind::Cluster => "cluster",
            ScenarioKind::Ensemble => "ensemble",
        };
        writeln!(f, "title: {}", self.title)?;
        header(f, "clauses", &self.clauses)?;
        header(f, "source", &self.source)?;
        header(f, "demand", demand)?;
        header(f, "needs", &self.needs)?;
        header(f, "kills", &self.kills)?;
        writeln!(f, "{kind}: {}", names(self.members()))?;
        header(f, "observers", &self.observers)?;
        header(f, "pre-vote", self.pre_vote.map(switch))?;
        header(f, "controllers", &self.controllers)?;
        header(f, "judge", (!self.judge.is_steps()).then_some("invariants"))?;
        self.topics.iter().try_for_each(|topic| writeln!(f, "topic: {topic}"))?;
        self.config.iter().try_for_each(|(key, value)| writeln!(f, "config: {key}={value}"))?;
        header(f, "within", self.within_seconds.map(|seconds| format!("{seconds}s")))?;
        header(f, "loses", &self.loses)?;
        writeln!(f)?;
        self.steps.iter().try_for_each(|line| writeln!(f, "{}", line.step))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill { node } => write!(f, "kill {node}"),
            Self::Crash { node } => write!(f, "crash {node}"),
            Self::Start { node } => write!(f, "start {node}"),
            Self::Wipe { node } => write!(f, "wipe {node}"),
            Self::Cut { from, to } => write!(f, "cut {from} -> {to}"),
            Self::Isolate { node } => write!(f, "isolate {node}"),
            Self::Heal { node } => write!(f, "heal{}", prefixed(" ", node)),
            Self::Expire { node } => write!(f, "expire {node}"),
            Self::Beat { node } => write!(f, "beat {node}"),
            Self::Campaign { node, loses } => write!(f, "campaign {node}{}", when(*loses, " loses")),
            Self::Deliver(selector) => write!(f, "deliver {selector}"),
            Self::Bring(selector) => write!(f, "bring {selector}"),
            Self::Drop(selector) => write!(f, "drop {selector}"),
            Self::Hold(selector) => write!(f, "hold {selector}"),
            Self::Copy(selector) => write!(f, "copy {selector}"),
            Self::Exchange { one, other } => write!(f, "exchange {one} -- {other}"),
            Self::Append { node, value, refused } => {
                write!(f, "append {node} {value}{}", when(*refused, " refused"))
            }
            Self::Replicate { leader, follower, until } => {
                write!(f, "replicate {leader} -> {follower}{}", prefixed(" until ", until))
            }
            Self::Resign { node } => write!(f, "resign {node}"),
            Self::Settle => write!(f, "settle"),
            Self::Stop { node } => write!(f, "stop {node}"),
            Self::Pause { node } => write!(f, "pause {node}"),
            Self::Resume { node } => write!(f, "resume {node}"),
            Self::Create(topic) => write!(f, "create {topic}"),
            Self::Produce(produce) if produce.topic.is_empty() => write!(f, "propose{produce}"),
            Self::Produce(produce) => write!(f, "produce {produce}"),
            Self::Elect { topic, election, refused } => {
                let how = match election {
                    Election::Preferred => "preferred",
                    Election::Unclean => "unclean",
                };
                write!(f, "elect {how} {topic}{}", prefixed(" refused ", refused))
            }
            Self::Delete { topic } => write!(f, "delete {topic}"),
            Self::Configure { topic, key, value, refused } => {
                write!(f, "configure {topic} {key}={value}{}", prefixed(" refused ", refused))
            }
            Self::Ask(ask) => write!(f, "ask {ask}"),
            Self::Forge { leader, follower, records } => {
                write!(f, "forge {leader} -> {follower}")?;
                records.iter().try_for_each(|record| write!(f, " {}@{}", record.value, record.epoch))
            }
            Self::ForgeNotification(notification) => write!(f, "forge {notification}"),
            Self::Client(action) => write!(f, "{action}"),
            Self::Expect(expectation) => write!(f, "expect {expectation}"),
            Self::Application(usage) => write!(f, "{usage}"),
            Self::Voters(step) => write!(f, "{step}"),
            Self::Live(step) => write!(f, "{step}"),
        }
    }
}

impl fmt::Display for MessageSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} -> {}", self.kind.word(), self.from, self.to)
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Role { node, role, not } => write!(f, "{node} {}{}", when(*not, "not "), role.word()),
            Self::Follows { node, leader } => write!(f, "{node} follows {leader}"),
            Self::Epoch { node, epoch } => write!(f, "{node} epoch {epoch}"),
            Self::Voted { node, candidate: Some(candidate) } => write!(f, "{node} voted {candidate}"),
            Self::Voted { node, candidate: None } => write!(f, "{node} voted nobody"),
            Self::Log { node, content } => write!(f, "{node} log {content}"),
            Self::LogEpochs { node, epochs } => write!(f, "{node} log epochs{}", prefixed(" ", epochs)),
            Self::Committed { node, content } => write!(f, "{node} committed {content}"),
            Self::LogsAgree => write!(f, "logs agree"),
            Self::NoLeader => write!(f, "no leader"),
            Self::Topic(of) => write!(f, "{of}"),
            Self::Ensemble(of) => write!(f, "{of}"),
            Self::Held(selector) => write!(f, "held {selector}"),
            Self::NotHeld { post: selector, for_seconds } => {
                write!(f, "not held {selector}{}", duration(*for_seconds))
            }
            Self::Controller { node, not } => {
                write!(f, "controller{}{}", when(*not, " not"), prefixed(" ", node))
            }
        }
    }
}

impl fmt::Display for OfTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}{}{}", self.topic, self.sight, prefixed(" at ", self.at), duration(self.for_seconds))
    }
}

impl fmt::Display for PartitionExpectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader(who) => write!(f, "leader {who}"),
            Self::LeaderNot(who) => write!(f, "leader not {who}"),
            Self::NoLeader => write!(f, "no leader"),
            Self::Led => write!(f, "led"),
            Self::Isr(nodes) => write!(f, "isr {}", names(nodes)),
            Self::IsrLacks(node) => write!(f, "isr lacks {node}"),
            Self::Elr(nodes) => write!(f, "elr{}", prefixed(" ", nodes)),
            Self::Reads(content) => write!(f, "reads {content}"),
            Self::HighWatermark(offset) => write!(f, "high-watermark {offset}"),
            Self::LogEnd(offset) => write!(f, "log-end {offset}"),
        }
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let min_isr = prefixed(" min-isr ", (self.min_isr != 1).then_some(self.min_isr));
        let unclean = prefixed(" unclean ", self.unclean.map(switch));
        write!(f, "{} on {}{min_isr}{unclean}", self.name, names(&self.replicas))
    }
}

impl fmt::Display for Produce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, to, acks, values, fate: expected } = self;
        let acks = match acks {
            Acks::None => " acks 0",
            Acks::Leader => " acks 1",
            Acks::All => "",
        };
        write!(f, "{topic}{}{acks}{}{expected}", prefixed(" to ", to), prefixed(" ", values))
    }
}

/// Writes a leading space unless the output is empty.
impl fmt::Display for ExpectedOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acknowledged => Ok(()),
            Self::Fails => write!(f, " fails"),
            Self::Anyhow => write!(f, " anyhow"),
            Self::Refused(name) => write!(f, " refused{}", prefixed(" ", name)),
        }
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (word, values) = match self {
            Self::Is(values) => ("is", values),
            Self::Has(values) => ("has", values),
            Self::Lacks(values) => ("lacks", values),
        };
        write!(f, "{word}{}", prefixed(" ", values))
    }
}

/// Writes a header line, unless it has no values.
fn header(
    f: &mut fmt::Formatter<'_>,
    key: &str,
    values: impl IntoIterator<Item: fmt::Display>,
) -> fmt::Result {
    let values = prefixed(" ", values);
    if values.is_empty() { Ok(()) } else { writeln!(f, "{key}:{values}") }
}

fn switch(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

/// `[for Ns]`, after a space.
pub(super) fn duration(seconds: Option<u32>) -> String {
    seconds.map_or_else(String::new, |seconds| format!(" for {seconds}s"))
}
