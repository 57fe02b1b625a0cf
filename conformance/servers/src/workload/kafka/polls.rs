//! Decides which node is asked for Metadata next, and about which topics.
//!
//! The scripts create hundreds of topics. Listing them all costs the brokers and the suite much time, and a script needs only its own
//! topic from one node.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_conformance_history::operation::{Node, Time};
use highwater_wire::Str;
use tokio::time::Instant;

/// Only the scripts create more topics.
const FEW_TOPICS: usize = 100;

/// After so many requests for the topics in use, a node is asked for all.
const NAMED_MAX: usize = 9;

/// For this many intervals after its last use, a topic is asked for. Each node has its turn within that time.
const IN_USE: u32 = 15;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Topics {
    All,
    Named(Vec<Str>),
}

/// A node's requests that have ended.
#[derive(Debug, Default)]
struct Polled {
    /// When the last was sent, and the last for all topics.
    requested: Time,
    listed: Time,
    /// How many have named their topics since then.
    named: usize,
    /// How many topics the node has. `None` if the last request failed.
    topics: Option<usize>,
    /// Whether a later one is waiting for its response.
    is_asked: bool,
}

#[derive(Debug, Default)]
pub(super) struct Polls {
    nodes: BTreeMap<Node, Polled>,
    /// Someone waits until each node has been asked for all topics since then.
    pub(super) wanted: Time,
    /// When the last turn began.
    polled: Option<Instant>,
    used: BTreeMap<Str, Instant>,
}

impl Polls {
    pub(super) fn note_use(&mut self, topic: &Str) {
        if self.nodes.values().any(|it| it.topics > Some(FEW_TOPICS)) {
            self.used.insert(topic.clone(), Instant::now());
        }
    }

    pub(super) fn has_listed(&self, node: Node, since: Time) -> bool {
        self.nodes.get(&node).is_some_and(|it| it.listed >= since)
    }

    /// What to ask a node for now. `None` if it is not its turn.
    pub(super) fn begin(&mut self, node: Node, interval: Duration) -> Option<Topics> {
        let topics = self.choose(node, interval)?;
        self.nodes.entry(node).and_modify(|it| it.is_asked = true);
        Some(topics)
    }

    /// With many topics the nodes are asked in turn, unless someone waits for all of them. One that does not respond loses its turn.
    fn choose(&mut self, node: Node, interval: Duration) -> Option<Topics> {
        let takes_turns = |it: &&Polled| it.topics > Some(FEW_TOPICS) && it.listed >= self.wanted;
        let Some(own) = self.nodes.get(&node).filter(takes_turns) else { return Some(Topics::All) };
        let is_earlier = |it: &Polled| !it.is_asked && it.topics.is_some() && it.requested < own.requested;
        if self.nodes.values().any(is_earlier) || self.polled.is_some_and(|then| then.elapsed() < interval) {
            return None;
        }
        self.polled = Some(Instant::now());
        self.used.retain(|_, at| at.elapsed() / IN_USE < interval);
        Some(if own.named < NAMED_MAX {
            Topics::Named(self.used.keys().cloned().collect())
        } else {
            Topics::All
        })
    }

    /// `topics` is how many the node has, if it has responded.
    pub(super) fn end(&mut self, node: Node, requested: Time, asked: &Topics, topics: Option<usize>) {
        let own = self.nodes.entry(node).or_default();
        (own.requested, own.topics, own.is_asked) = (requested, topics, false);
        match asked {
            Topics::All => (own.listed, own.named) = (requested, 0),
            Topics::Named(_) => own.named += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANY: usize = FEW_TOPICS + 1;

    /// Each node was last asked at the time of its number.
    fn polls(nodes: u8, topics: usize) -> Polls {
        let mut polls = Polls::default();
        (1..=nodes).for_each(|node| polls.end(node.into(), node.into(), &Topics::All, Some(topics)));
        polls
    }

    fn asked(mut polls: Polls) -> Vec<Node> {
        [3, 2, 1].into_iter().filter(|node| polls.begin(*node, Duration::MAX).is_some()).collect()
    }

    /// Lets the first node have a turn.
    fn turn(polls: &mut Polls, time: Time, interval: Duration) -> Topics {
        polls.polled = None;
        let asked = polls.begin(1, interval).unwrap();
        polls.end(1, time, &asked, Some(MANY));
        asked
    }

    #[test]
    fn nodes_with_many_topics_are_asked_in_turn_unless_someone_waits_for_all() {
        assert_eq!(asked(polls(3, FEW_TOPICS)), [3, 2, 1]);
        assert_eq!(asked(polls(3, MANY)), [1]);
        assert_eq!(asked(Polls { wanted: 4, ..polls(3, MANY) }), [3, 2, 1]);
    }

    #[test]
    fn node_that_hangs_loses_its_turn() {
        let mut polls = polls(3, MANY);
        polls.nodes.entry(1).or_default().is_asked = true;
        assert_eq!(asked(polls), [2]);
    }

    #[test]
    fn topics_in_use_are_named_between_full_lists() {
        let mut polls = polls(1, MANY);
        polls.note_use(&"t".into());
        for _ in 0..NAMED_MAX {
            assert_eq!(turn(&mut polls, 2, Duration::MAX), Topics::Named(vec!["t".into()]));
        }
        assert_eq!(turn(&mut polls, 3, Duration::MAX), Topics::All);
        assert_eq!(turn(&mut polls, 4, Duration::ZERO), Topics::Named(Vec::new()));
    }

    #[test]
    fn only_a_full_list_ends_a_wait() {
        let mut polls = polls(1, MANY);
        turn(&mut polls, 2, Duration::MAX);
        polls.wanted = 2;
        assert!(!polls.has_listed(1, 2));
        assert_eq!(turn(&mut polls, 2, Duration::MAX), Topics::All);
        assert!(polls.has_listed(1, 2));
    }
}
