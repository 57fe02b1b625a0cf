//! Checks one event at a time.
//!
//! A rejected event may be offered again, so the checks record evidence idempotently, and the node is updated
//! only once all have passed.

mod commit;
mod election;
mod replication;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::logs::Logs;
use crate::rule::Rule;
use crate::{Document, Event, NodeName, Position, Role, Seen, State};

/// Why an event is not admitted.
pub(crate) enum Rejection {
    Broken(&'static Rule),
    /// The trace has too little information.
    Unknown(String),
}

impl Rejection {
    pub(crate) fn awaits_evidence(&self) -> bool {
        matches!(self, Self::Broken(rule) if rule.awaits_evidence)
    }
}

impl From<&'static Rule> for Rejection {
    fn from(rule: &'static Rule) -> Self {
        Self::Broken(rule)
    }
}

/// A node's state after its last admitted event. Fields that the event omitted are `None`.
#[derive(Clone, Copy)]
struct Node {
    number: u64,
    role: Role,
    epoch: u64,
    log: Option<Position>,
    high_watermark: Option<u64>,
    /// The last epoch that it led.
    led: Option<u64>,
    down: bool,
    wiped: bool,
}

const BLANK: Node = Node {
    number: 0,
    role: Role::Unattached,
    epoch: 0,
    log: Some(Position { epoch: 0, end: 0 }),
    high_watermark: Some(0),
    led: None,
    down: false,
    wiped: false,
};

impl Node {
    fn check_number(&self, event: &Event) -> Result<(), Rejection> {
        let (name, number, expected) = (event.node, event.number, self.number + 1);
        if number == expected || number == 1 && matches!(event.seen, Seen::Started(_)) {
            return Ok(());
        }
        Err(Rejection::Unknown(format!(
            "is event {number} of {name}, expected {expected}: an event is missing"
        )))
    }
}

/// The evidence about one epoch.
#[derive(Default)]
struct Epoch {
    ballots: FxHashMap<NodeName, election::Ballot>,
    /// The watched node that won it.
    leader: Option<NodeName>,
    /// That node's last log as leader.
    leader_log: Option<Position>,
    /// Whether a candidate was killed, perhaps just after it won.
    perhaps_won: bool,
    /// How far each voter held this epoch's records while it was in this epoch.
    held: FxHashMap<NodeName, u64>,
}

struct Step<'a> {
    name: NodeName,
    state: &'a State,
    before: Node,
    after: Node,
    started: bool,
}

impl Step<'_> {
    /// Whether the node was killed, so that its disk may be one step ahead of its events.
    fn hides_a_step(&self) -> bool {
        self.started && !self.before.down
    }

    fn keeps_epoch(&self) -> bool {
        self.before.epoch == self.after.epoch
    }

    fn was_leading(&self) -> bool {
        self.before.role == Role::Leader && self.keeps_epoch() && (!self.started || self.hides_a_step())
    }

    fn follows(&self) -> bool {
        matches!(self.after.role, Role::Follower | Role::Observer) || self.hides_a_step()
    }
}

pub(crate) struct Monitor {
    voters: FxHashSet<NodeName>,
    /// Voters that may have done anything that the rules allow.
    unwatched: FxHashSet<NodeName>,
    pre_vote: bool,
    push: bool,
    votes: bool,
    /// Whether events are in real-time order, so that the logs of different nodes can be compared at one
    /// instant.
    ordered: bool,
    nodes: FxHashMap<NodeName, Node>,
    epochs: FxHashMap<u64, Epoch>,
    latest_epoch: u64,
    logs: Logs,
    committed: commit::Committed,
}

impl Monitor {
    pub(crate) fn new(header: &Document, ordered: bool) -> Self {
        let voters: FxHashSet<NodeName> = header.quorum.iter().copied().collect();
        let watched = header.watched.as_ref().unwrap_or(&header.quorum).iter().copied().collect();
        Self {
            unwatched: &voters - &watched,
            voters,
            pre_vote: header.pre_vote,
            push: header.push,
            votes: header.votes,
            ordered,
            nodes: FxHashMap::default(),
            epochs: FxHashMap::default(),
            latest_epoch: 0,
            logs: Logs::new(),
            committed: commit::Committed::default(),
        }
    }

    pub(crate) fn take(&mut self, event: &Event) -> Result<(), Rejection> {
        let Event { node: name, number, .. } = *event;
        let unknown = |what| Err(Rejection::Unknown(what));
        let (before, started) = (self.node(name), matches!(event.seen, Seen::Started(_)));
        before.check_number(event)?;
        if self.unwatched.contains(&name) {
            return unknown(format!("is from {name}, which is not traced"));
        }
        let after = match &event.seen {
            Seen::Down => Node { down: true, ..before },
            Seen::Wiped => Node { wiped: true, ..BLANK },
            Seen::Started(state) | Seen::Up(state) => {
                let (Some(role), Some(epoch)) = (state.role, state.epoch) else {
                    return unknown("omits the role or the epoch".to_owned());
                };
                if role != Role::Observer && !self.voters.contains(&name) {
                    return unknown(format!("is from {name}, which is not a voter"));
                }
                if started && before.number == 0 && epoch > 0 {
                    return unknown(format!(
                        "starts {name} in epoch {epoch}; start recording at its first start"
                    ));
                }
                let (log, high_watermark) = (state.position(), state.high_watermark);
                let after = Node { role, epoch, log, high_watermark, down: false, ..before };
                self.check(&Step { name, state, before, after, started })?
            }
        };
        self.nodes.insert(name, Node { number, ..after });
        Ok(())
    }

    /// Checks only the number of an event after a refusal. A gap there may hide the missing evidence.
    pub(crate) fn skip(&mut self, event: &Event) -> Result<(), Rejection> {
        let node = self.nodes.entry(event.node).or_insert(BLANK);
        node.check_number(event)?;
        node.number = event.number;
        Ok(())
    }

    fn check(&mut self, step: &Step<'_>) -> Result<Node, Rejection> {
        self.check_epoch(step)?;
        self.check_vote(step)?;
        let leads = self.check_role(step)?;
        self.check_records(step, leads)?;
        self.check_log_change(step, leads)?;
        self.check_commit(step, leads)?;
        Ok(Node { led: if leads { Some(step.after.epoch) } else { step.before.led }, ..step.after })
    }

    fn node(&self, name: NodeName) -> Node {
        self.nodes.get(&name).copied().unwrap_or(BLANK)
    }

    fn epoch(&mut self, step: &Step<'_>) -> &mut Epoch {
        self.epochs.entry(step.after.epoch).or_default()
    }

    /// Whether this many watched voters form a majority together with the unwatched ones.
    fn is_majority(&self, watched: usize) -> bool {
        2 * (watched + self.unwatched.len()) > self.voters.len()
    }
}
