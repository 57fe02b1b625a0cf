//! A message-level adapter for noraft, based on the `highwater conformance init` starter.

#[path = "../../../starters/rust/protocol.rs"]
mod protocol;

use std::collections::BTreeMap;

use noraft::{Action, ClusterConfig, Log, LogEntries, LogPosition, Message, Node, NodeId, Role, Term};
use protocol::{Fault, refused, text};
use serde_json::{Value, json};

const CAPABILITIES: &[&str] = &[
    "quorum",
    "timers",
    "messages",
    "processes",
    "lost-tails",
    "votes",
    "push",
    "no-pre-vote",
    "opening-record",
    "eager-appends",
];

/// A voter's durable state, plus its node while it is running.
struct Voter {
    term: Term,
    voted: Option<NodeId>,
    log: Log,
    node: Option<Node>,
    /// The last leader it heard from, and the term. The library does not track this.
    heard: Option<(Term, NodeId)>,
}

#[derive(Default)]
struct Adapter {
    voters: BTreeMap<NodeId, Voter>,
    /// Record values by position. The library replicates only positions and leaves the records to its user.
    values: BTreeMap<LogPosition, String>,
    in_flight: BTreeMap<u64, (NodeId, Message)>,
    last_id: u64,
}

fn main() -> std::io::Result<()> {
    let mut adapter = Adapter::default();
    protocol::serve("noraft", CAPABILITIES, |act, request| adapter.handle(act, request))
}

fn id_of(name: &Value) -> NodeId {
    NodeId::new(text(name)[1..].parse().expect("n1 to n9"))
}

fn name_of(id: NodeId) -> String {
    format!("n{}", id.get())
}

impl Adapter {
    fn handle(&mut self, act: &str, request: &Value) -> Result<Value, Fault> {
        let id = || id_of(&request["node"]);
        match act {
            "build" => self
                .build(&request["quorum"].as_array().expect("a list").iter().map(id_of).collect::<Vec<_>>()),
            "start" => {
                let voter = self.voters.get_mut(&id()).filter(|voter| voter.node.is_none());
                let voter = voter.ok_or_else(|| refused("this node is up"))?;
                voter.node = Some(Node::restart(id(), voter.term, voter.voted, voter.log.clone()));
            }
            "kill" | "crash" => {
                self.node(id())?;
                self.voters.entry(id()).and_modify(|voter| (voter.node, voter.heard) = (None, None));
            }
            "expire" => self.node(id())?.handle_election_timeout(),
            "beat" => drop(self.node(id())?.heartbeat()),
            "append" => {
                let position = self.node(id())?.propose_command();
                if position.is_invalid() {
                    return Err(refused("this node does not lead"));
                }
                self.values.insert(position, text(&request["value"]));
            }
            "deliver" | "duplicate" | "lose" => {
                let number = request["message"].as_u64().expect("a number");
                let (to, message) = self
                    .in_flight
                    .get(&number)
                    .ok_or_else(|| refused("no such message is in flight"))?
                    .clone();
                if act != "lose" {
                    self.deliver(to, &message)?;
                }
                if act != "duplicate" {
                    self.in_flight.remove(&number);
                }
            }
            "pending" => return Ok(self.in_flight.iter().map(describe).collect()),
            "view" => return Ok(self.view(&self.voters[&id()]).unwrap_or_default()),
            _ => return Err(Fault("unsupported", format!("this adapter has no {act}"))),
        }
        self.collect();
        Ok(Value::Null)
    }

    fn build(&mut self, ids: &[NodeId]) {
        *self = Self::default();
        for &id in ids {
            let log = Log::new(ClusterConfig::new(), LogEntries::new(LogPosition::ZERO));
            let mut node = Node::start(id);
            // The others learn the configuration from the first leader.
            if id == ids[0] {
                node.create_cluster(ids);
            }
            self.voters
                .insert(id, Voter { term: Term::ZERO, voted: None, log, node: Some(node), heard: None });
        }
    }

    fn node(&mut self, id: NodeId) -> Result<&mut Node, Fault> {
        self.voters
            .get_mut(&id)
            .and_then(|voter| voter.node.as_mut())
            .ok_or_else(|| refused("this node is down"))
    }

    fn deliver(&mut self, to: NodeId, message: &Message) -> Result<(), Fault> {
        let node = self.node(to)?;
        node.handle_message(message).map_err(|error| Fault("broken", error.to_string()))?;
        if matches!(message, Message::AppendEntriesCall { .. }) && message.term() == node.current_term() {
            self.voters.entry(to).and_modify(|voter| voter.heard = Some((message.term(), message.from())));
        }
        Ok(())
    }

    /// Runs each node's pending actions, persisting before sending.
    fn collect(&mut self) {
        let mut sent = Vec::new();
        for voter in self.voters.values_mut() {
            let Some(node) = &mut voter.node else { continue };
            while let Some(action) = node.actions_mut().next() {
                match action {
                    Action::SetElectionTimeout => {}
                    Action::SaveCurrentTerm => voter.term = node.current_term(),
                    Action::SaveVotedFor => voter.voted = node.voted_for(),
                    Action::AppendLogEntries(entries) => {
                        assert!(voter.log.append_suffix(&entries), "a gap in the log")
                    }
                    Action::BroadcastMessage(message) => {
                        sent.extend(node.peers().map(|to| (to, message.clone())))
                    }
                    Action::SendMessage(to, message) => sent.push((to, message)),
                    Action::InstallSnapshot(_) => unreachable!("no log is compacted"),
                }
            }
        }
        for (to, mut message) in sent {
            // The library allows truncating a message, which lets the suite stop between two entries.
            if let Message::AppendEntriesCall { entries, .. } = &mut message {
                entries.truncate(1);
            }
            self.last_id += 1;
            self.in_flight.insert(self.last_id, (to, message));
        }
    }

    fn view(&self, voter: &Voter) -> Option<Value> {
        let node = voter.node.as_ref()?;
        let heard = voter.heard.filter(|(term, _)| *term == node.current_term()).map(|(_, leader)| leader);
        let (role, leader) = match node.role() {
            Role::Leader => ("leader", Some(node.id())),
            Role::Candidate => ("candidate", None),
            Role::Follower => (if heard.is_some() { "follower" } else { "unattached" }, heard),
        };
        let entry = |(position, _): (LogPosition, _)| json!({"epoch": position.term.get(), "value": self.values.get(&position)});
        Some(json!({
            "role": role,
            "epoch": node.current_term().get(),
            "leader": leader.map(name_of),
            "voted": node.voted_for().map(name_of),
            "log": node.log().entries().iter_with_positions().map(entry).collect::<Value>(),
            "committed": node.commit_index().get(),
        }))
    }
}

fn describe((id, (to, message)): (&u64, &(NodeId, Message))) -> Value {
    let kind = match message {
        Message::RequestVoteCall { .. } => "vote",
        Message::RequestVoteReply { .. } => "vote-answer",
        Message::AppendEntriesCall { .. } => "records",
        Message::AppendEntriesReply { .. } => "position",
    };
    let text = format!("term {}", message.term().get());
    json!({"id": id, "kind": kind, "from": name_of(message.from()), "to": name_of(*to), "text": text})
}
