//! Holds every message of KRaft in the proxies, and lets chosen ones pass.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_proxy::{Held, HeldId, Messages, Rule, RuleId};

use crate::held_messages::DELIVERING;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    PreVote,
    PreVoteResponse,
    Vote,
    VoteResponse,
    BeginQuorumEpoch,
    BeginQuorumEpochResponse,
    EndQuorumEpoch,
    Fetch,
    FetchResponse,
}

/// Each type with its message and conditions in a rule.
const RULES: [(Type, &str, &str); 9] = [
    (Type::PreVote, "Vote request", "pre-vote=yes"),
    (Type::PreVoteResponse, "Vote response", "pre-vote=yes"),
    (Type::Vote, "Vote request", "pre-vote!=yes"),
    (Type::VoteResponse, "Vote response", "pre-vote!=yes"),
    (Type::BeginQuorumEpoch, "BeginQuorumEpoch request", ""),
    (Type::BeginQuorumEpochResponse, "BeginQuorumEpoch response", ""),
    (Type::EndQuorumEpoch, "EndQuorumEpoch request", ""),
    (Type::Fetch, "Fetch request", "topic=__cluster_metadata"),
    (Type::FetchResponse, "Fetch response", "topic=__cluster_metadata"),
];

/// How long the nodes are left alone between two looks at their messages.
const TURN: Duration = Duration::from_millis(5);

impl Type {
    pub(super) fn is_response(self) -> bool {
        matches!(
            self,
            Self::PreVoteResponse | Self::VoteResponse | Self::BeginQuorumEpochResponse | Self::FetchResponse
        )
    }
}

/// A node that sends requests, and the one that responds. They have one connection, so a held message stops all others.
pub(super) type Link = (Member, Member);

/// What becomes of a held message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Delivered,
    /// Its connection closes, so that its sender sends whatever it has to say now.
    Lost,
    /// Lost, unless a response is held on its connection.
    Unwanted,
    Held,
}

impl Fate {
    /// For a message that is in nobody's way. Candidates ask again soon, and leaders and followers do not.
    pub(super) fn usual(message: Type) -> Self {
        match message {
            Type::PreVote | Type::Vote | Type::EndQuorumEpoch => Self::Unwanted,
            _ => Self::Held,
        }
    }
}

pub(super) struct Gate {
    messages: Messages,
    rules: BTreeMap<RuleId, (Type, Link)>,
    /// The last epoch and the end offset of each node's log, as its latest request gave them.
    log_ends: BTreeMap<Member, (u64, u64)>,
    /// The latest message that has been looked at.
    latest: Option<HeldId>,
}

impl Gate {
    pub(super) fn close(messages: Messages, nodes: &[Member]) -> Result<Self, Fault> {
        let mut rules = BTreeMap::new();
        let links = nodes.iter().flat_map(|client| nodes.iter().map(|server| (*client, *server)));
        for link @ (client, server) in links.filter(|(client, server)| client != server) {
            for (message, name, conditions) in RULES {
                let (from, to) = if message.is_response() { (server, client) } else { link };
                let rule = format!("hold all {name} from {from} to {to} {conditions}").parse::<Rule>();
                rules.insert(
                    messages.add(rule.map_err(|error| Fault::Broken(error.to_string()))?),
                    (message, link),
                );
            }
        }
        Ok(Self { messages, rules, log_ends: BTreeMap::new(), latest: None })
    }

    pub(super) fn open(&self) {
        self.messages.discard_all();
    }

    /// Decides the fate of each held message, oldest first, and returns the descriptions of those that arrived.
    pub(super) fn turn(&mut self, mut decide: impl FnMut(Type, Link) -> Fate) -> Vec<String> {
        std::thread::sleep(TURN);
        let (held, mut arrived) = (self.messages.held(), Vec::new());
        let types = held.iter().filter(|it| !it.is_lost).filter_map(|it| self.rules.get(&it.rule));
        let responding: Vec<Link> =
            types.filter(|(kind, _)| kind.is_response()).map(|(_, link)| *link).collect();
        for Held { id, rule, message, log_end, is_lost, .. } in held {
            let Some(&(kind, link)) = self.rules.get(&rule) else { continue };
            if let Some(log_end) = log_end.filter(|_| self.latest < Some(id) && !kind.is_response()) {
                self.note_log_end(link.0, log_end);
            }
            self.latest = self.latest.max(Some(id));
            match if is_lost { Fate::Lost } else { decide(kind, link) } {
                Fate::Delivered => arrived.extend(self.messages.deliver(id, DELIVERING).then_some(message)),
                Fate::Unwanted if responding.contains(&link) => {}
                Fate::Lost | Fate::Unwanted => self.messages.discard(id),
                Fate::Held => {}
            }
        }
        arrived
    }

    pub(super) fn log_end(&self, node: Member) -> Option<(u64, u64)> {
        self.log_ends.get(&node).copied()
    }

    pub(super) fn note_log_end(&mut self, node: Member, end: (u64, u64)) {
        self.log_ends.insert(node, end);
    }
}
