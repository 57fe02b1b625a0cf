//! Parsing of cluster steps.

use super::super::{Expectation, NodeRef, OfTopic, PartitionExpectation, Produce, ScenarioKind, Step};
use super::words::{OUTCOME_KEYWORDS, Words};
use crate::scenario::{Acks, Election, Topic};

pub(super) const SWITCH: [(&str, bool); 2] = [("on", true), ("off", false)];

/// `NAME on n1 n2 n3 [min-isr N] [unclean on|off]`.
pub(super) fn topic(words: &mut Words<'_>) -> Result<Topic, String> {
    let name = words.word("a topic name")?.to_owned();
    words.exactly("on")?;
    let replicas = words.nodes(&["min-isr", "unclean"])?;
    if replicas.is_empty() {
        return Err("found no node after on, expected the nodes that host the topic".to_owned());
    }
    let min_isr =
        if words.flag("min-isr") { words.number("the minimum number of in-sync replicas")? } else { 1 };
    let unclean = words.flag("unclean").then(|| words.choice("on or off", &SWITCH)).transpose()?;
    Ok(Topic { name, replicas, min_isr, unclean })
}

/// `5s`.
pub(super) fn seconds(word: &str) -> Result<u32, String> {
    let number = word.strip_suffix('s').and_then(|digits| digits.parse().ok());
    number.ok_or_else(|| format!("found {word:?}, expected whole seconds, such as 5s"))
}

/// `key=value`.
pub(super) fn setting(word: &str) -> Result<(String, String), String> {
    let (key, value) =
        word.split_once('=').ok_or_else(|| format!("found {word:?}, expected KEY=VALUE without spaces"))?;
    Ok((key.to_owned(), value.to_owned()))
}

/// `TOPIC [to NODE] [acks 0|1|all] VALUE… [fails|refused [NAME]|anyhow]`.
pub(super) fn produce(words: &mut Words<'_>) -> Result<Produce, String> {
    let topic = words.word("a topic name")?.to_owned();
    let to = words.flag("to").then(|| words.who()).transpose()?;
    let acks = match words.flag("acks").then(|| words.word("0, 1 or all")).transpose()? {
        None | Some("all") => Acks::All,
        Some("0") => Acks::None,
        Some("1") => Acks::Leader,
        Some(other) => return Err(format!("found acks {other}, expected 0, 1 or all")),
    };
    let (values, expected) = words.records(&OUTCOME_KEYWORDS)?;
    Ok(Produce { topic, to, acks, values, fate: expected })
}

/// `preferred|unclean TOPIC [refused NAME]`.
pub(super) fn elect(words: &mut Words<'_>) -> Result<Step, String> {
    let elections = [("preferred", Election::Preferred), ("unclean", Election::Unclean)];
    let election = words.choice("preferred or unclean", &elections)?;
    let topic = words.word("a topic name")?.to_owned();
    Ok(Step::Elect { topic, election, refused: refusal(words)? })
}

/// `TOPIC KEY=VALUE [refused NAME]`.
pub(super) fn configure(words: &mut Words<'_>) -> Result<Step, String> {
    let topic = words.word("a topic name")?.to_owned();
    let (key, value) = setting(words.word("KEY=VALUE")?)?;
    Ok(Step::Configure { topic, key, value, refused: refusal(words)? })
}

fn refusal(words: &mut Words<'_>) -> Result<Option<String>, String> {
    words.flag("refused").then(|| words.word("a Kafka error name").map(str::to_owned)).transpose()
}

/// `controller [[not] NODE]`, `held KIND NODE -> NODE`, `not held KIND NODE -> NODE [for Ns]`, or `TOPIC SIGHT [at NODE] [for Ns]`.
pub(super) fn expectation(words: &mut Words<'_>) -> Result<Expectation, String> {
    if words.flag("controller") {
        let not = words.flag("not");
        let node = words.maybe().map(str::parse::<NodeRef>).transpose()?;
        if not && node.is_none() {
            return Err("the step ends where a node name was expected".to_owned());
        }
        return Ok(Expectation::Controller { node, not });
    }
    if words.flag("held") {
        return super::steps::selector(words, ScenarioKind::Cluster).map(Expectation::Held);
    }
    if words.flag("not") {
        return not_held(words, ScenarioKind::Cluster);
    }
    let topic = words.word("controller, held, not held or a topic name")?.to_owned();
    let expectation = partition_expectation(words)?;
    let at = words.flag("at").then(|| words.node()).transpose()?;
    Ok(Expectation::Topic(OfTopic { topic, sight: expectation, at, for_seconds: how_long(words)? }))
}

/// The rest of `not held KIND NODE -> NODE [for Ns]`.
pub(super) fn not_held(words: &mut Words<'_>, about: ScenarioKind) -> Result<Expectation, String> {
    words.exactly("held")?;
    Ok(Expectation::NotHeld { post: super::steps::selector(words, about)?, for_seconds: how_long(words)? })
}

/// `[for Ns]`.
pub(super) fn how_long(words: &mut Words<'_>) -> Result<Option<u32>, String> {
    words.flag("for").then(|| seconds(words.word("a duration")?)).transpose()
}

fn partition_expectation(words: &mut Words<'_>) -> Result<PartitionExpectation, String> {
    const ENDS: [&str; 2] = ["at", "for"];
    Ok(match words.word("a condition on the topic")? {
        "leader" if words.flag("not") => PartitionExpectation::LeaderNot(words.who()?),
        "leader" => PartitionExpectation::Leader(words.who()?),
        "no" => words.exactly("leader").map(|()| PartitionExpectation::NoLeader)?,
        "led" => PartitionExpectation::Led,
        "isr" if words.flag("lacks") => PartitionExpectation::IsrLacks(words.node()?),
        "isr" => PartitionExpectation::Isr(words.nodes(&ENDS)?),
        "elr" => PartitionExpectation::Elr(words.nodes(&ENDS)?),
        "reads" => PartitionExpectation::Reads(words.content(&ENDS)?),
        "high-watermark" => PartitionExpectation::HighWatermark(words.number("an offset")?),
        "log-end" => PartitionExpectation::LogEnd(words.number("an offset")?),
        other => {
            return Err(format!(
                "found {other:?}, expected leader, no leader, led, isr, elr, reads, high-watermark, log-end, served, offsets, committed or assigned"
            ));
        }
    })
}
