//! An adapter for a synchronous Raft core. Replace `toy_raft` with yours at the lines marked YOURS.
//! The adapter is the network and the clock: nothing happens between two requests.

mod protocol;
mod toy_raft;

use std::collections::BTreeMap;

use protocol::{Fault, refused, text};
use serde_json::{Value, json};
use toy_raft::{Message, Raft, Storage};

/// YOURS: declare only what is true of your core. Cases that need more are skipped.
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

#[derive(Default)]
struct Adapter {
    voters: Vec<String>,
    running: BTreeMap<String, Raft>,
    /// The storage of the nodes that are down.
    stopped: BTreeMap<String, Storage>,
    in_flight: BTreeMap<u64, Message>,
    last_id: u64,
}

fn main() -> std::io::Result<()> {
    let mut adapter = Adapter::default();
    protocol::serve("my-raft", CAPABILITIES, |act, request| adapter.handle(act, request))
}

impl Adapter {
    fn handle(&mut self, act: &str, request: &Value) -> Result<Value, Fault> {
        let name = || text(&request["node"]);
        match act {
            "build" => {
                let voters = request["quorum"].as_array().expect("a list").iter().map(text).collect();
                *self = Self { voters, ..Self::default() };
                for name in self.voters.clone() {
                    self.start(name, Storage::default()); // YOURS: empty storage
                }
            }
            "start" => {
                let storage = self.stopped.remove(&name()).ok_or_else(|| refused("this node is up"))?;
                self.start(name(), storage);
            }
            "kill" | "crash" => {
                let storage = self.node(&name())?.storage.clone(); // YOURS: a crash loses what was not flushed
                self.running.remove(&name());
                self.stopped.insert(name(), storage);
            }
            "expire" => self.node(&name())?.campaign(), // YOURS: the election timer runs out
            "beat" => self.node(&name())?.heartbeat(),  // YOURS: the heartbeat timer runs out
            "append" => {
                let accepted = self.node(&name())?.propose(Some(text(&request["value"]))); // YOURS
                accepted.then_some(()).ok_or_else(|| refused("this node does not lead"))?;
            }
            "deliver" | "duplicate" | "lose" => {
                let id = request["message"].as_u64().expect("a number");
                let message =
                    self.in_flight.get(&id).ok_or_else(|| refused("no such message is in flight"))?.clone();
                if act != "lose" {
                    self.node(&message.to)?.receive(message); // YOURS
                }
                if act != "duplicate" {
                    self.in_flight.remove(&id);
                }
            }
            "pending" => return Ok(self.in_flight.iter().map(describe).collect()),
            "view" => return Ok(self.running.get(&name()).map_or(Value::Null, view)),
            _ => return Err(Fault("unsupported", format!("this adapter has no {act}"))),
        }
        self.collect();
        Ok(Value::Null)
    }

    fn node(&mut self, name: &str) -> Result<&mut Raft, Fault> {
        self.running.get_mut(name).ok_or_else(|| refused(format!("{name} is down")))
    }

    fn start(&mut self, name: String, storage: Storage) {
        let node = Raft::new(&name, &self.voters, storage); // YOURS
        self.running.insert(name, node);
    }

    /// YOURS: finish all pending work of each node, persist its state, and take the messages that it sends.
    fn collect(&mut self) {
        for message in self.running.values_mut().flat_map(|node| node.outbox.drain(..)) {
            self.last_id += 1;
            self.in_flight.insert(self.last_id, message);
        }
    }
}

/// YOURS: the kind is "vote", "vote-answer", "records" (AppendEntries), "position" (its response) or "other".
fn describe((id, message): (&u64, &Message)) -> Value {
    let text = format!("term {}, index {}", message.term, message.index);
    json!({"id": id, "kind": message.kind, "from": message.from, "to": message.to, "text": text})
}

/// YOURS: an epoch is a term, and `committed` is the commit index. Only a client's entry has a value.
fn view(node: &Raft) -> Value {
    let log: Value =
        node.storage.log.iter().map(|entry| json!({"epoch": entry.term, "value": entry.value})).collect();
    json!({
        "role": if node.role == "follower" && node.leader.is_none() { "unattached" } else { node.role },
        "epoch": node.storage.term,
        "leader": node.leader,
        "voted": node.storage.voted,
        "log": log,
        "committed": node.commit,
    })
}
