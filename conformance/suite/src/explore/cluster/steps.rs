//! Scenario heads and steps used by the search and the generated tests.

use crate::scenario::{ExpectedOutcome, Judge, Member, NodeRef, Produce, Scenario, Step};
use crate::targets::cluster::{Acks, Election, Topic};

/// The topic under test.
pub const TOPIC: &str = "t";

/// How a topic may lose acknowledged records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// It must not lose any.
    Nothing,
    /// Through DeleteRecords, or an unclean election requested by a step.
    OnRequest,
    /// Also through automatic unclean elections.
    Unclean,
}

/// Builds a cluster whose last nodes are the controllers and whose first nodes host the topic.
pub fn head(nodes: u8, controllers: u8, replicas: u8, min_isr: u8, loss: Loss) -> Scenario {
    let (replicas, unclean) = ((1..=replicas).map(Member).collect(), Some(loss == Loss::Unclean));
    Scenario {
        title: "A schedule found by the search of clusters".to_owned(),
        cluster: (1..=nodes).map(Member).collect(),
        controllers: (1..=nodes)
            .filter(|node| controllers < nodes && node + controllers > nodes)
            .map(Member)
            .collect(),
        topics: vec![Topic { name: TOPIC.to_owned(), replicas, min_isr, unclean }],
        loses: if loss == Loss::Nothing { Vec::new() } else { vec![TOPIC.to_owned()] },
        judge: Judge::Invariants,
        ..Scenario::default()
    }
}

/// Produces the record with this number, accepting any outcome.
pub fn produce(to: Option<Member>, acks: Acks, number: usize) -> Step {
    let (topic, values) = (TOPIC.to_owned(), vec![format!("x{number}")]);
    Step::Produce(Produce { topic, to: to.map(NodeRef::Node), acks, values, fate: ExpectedOutcome::Anyhow })
}

/// Requests an election.
pub fn elect(election: Election) -> Step {
    Step::Elect { topic: TOPIC.to_owned(), election, refused: None }
}

/// Cuts a link in one direction.
pub fn cut(from: Member, to: Member) -> Step {
    Step::Cut { from: from.into(), to: to.into() }
}
