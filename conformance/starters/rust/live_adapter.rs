//! An adapter for a Raft library with its own threads and timers. Replace `toy_library` with yours at the lines marked YOURS.
//! The replicated state machine is a list of strings. With an async library, keep a runtime here and call `block_on`.

mod protocol;
mod toy_library;
mod toy_raft;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::{Fault, refused, text};
use serde_json::{Value, json};
use toy_library::{Node, Outcome};
use toy_raft::{Message, Storage};

/// YOURS: leave out "links" if you cannot filter the library's messages.
const CAPABILITIES: &[&str] = &["live", "processes", "links"];

/// State shared between the nodes' threads and the adapter. Never wait for a node while holding its lock.
#[derive(Default)]
struct Network {
    running: BTreeMap<String, Node>,
    cuts: BTreeSet<(String, String)>,
}

#[derive(Default)]
struct Adapter {
    voters: Vec<String>,
    network: Arc<Mutex<Network>>,
    applied: BTreeMap<String, Arc<Mutex<Vec<String>>>>,
    /// The storage of the nodes that are down.
    stopped: BTreeMap<String, Storage>,
}

fn main() -> std::io::Result<()> {
    let mut adapter = Adapter::default();
    protocol::serve("my-raft", CAPABILITIES, |act, request| adapter.handle(act, request))
}

impl Adapter {
    fn handle(&mut self, act: &str, request: &Value) -> Result<Value, Fault> {
        let name = || text(&request["node"]);
        let link = || (text(&request["from"]), text(&request["to"]));
        match act {
            "build" => {
                let old = std::mem::take(&mut self.network.lock().unwrap().running);
                old.into_values().for_each(|node| drop(node.shutdown()));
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
            "kill" => {
                let node = self.network.lock().unwrap().running.remove(&name());
                let storage = node.ok_or_else(|| refused("this node is down"))?.shutdown(); // YOURS: keep the storage
                self.stopped.insert(name(), storage);
            }
            "cut" => _ = self.network.lock().unwrap().cuts.insert(link()),
            "heal" => _ = self.network.lock().unwrap().cuts.remove(&link()),
            "propose" => {
                // YOURS: submit the record once. Answer "refused" only if it can never be committed.
                let outcome = self.call(&name(), |node| node.propose(text(&request["value"])));
                let within = Duration::from_millis(request["within-ms"].as_u64().expect("a number"));
                match outcome.ok_or_else(|| refused("this node is down"))?.recv_timeout(within) {
                    Ok(Outcome::Committed) => {}
                    Ok(Outcome::NotLeader) => return Err(refused("this node does not lead")),
                    Ok(Outcome::InDoubt) | Err(_) => {
                        return Err(Fault("in-doubt", "not committed in time".into()));
                    }
                }
            }
            "status" => {
                let status = self.call(&name(), Node::status).map(|status| status.recv()); // YOURS
                if let Some(Ok((leads, term))) = status {
                    return Ok(
                        json!({"leads": leads, "term": term, "applied": *self.applied[&name()].lock().unwrap()}),
                    );
                }
            }
            _ => return Err(Fault("unsupported", format!("this adapter has no {act}"))),
        }
        Ok(Value::Null)
    }

    fn call<T>(&self, name: &str, call: impl FnOnce(&Node) -> T) -> Option<T> {
        self.network.lock().unwrap().running.get(name).map(call)
    }

    fn start(&mut self, name: String, storage: Storage) {
        let (network, applied) = (Arc::clone(&self.network), Arc::new(Mutex::new(Vec::new())));
        self.applied.insert(name.clone(), Arc::clone(&applied));
        // YOURS: the transport. It drops messages sent over a cut link.
        let send = move |message: Message| {
            let network = network.lock().unwrap();
            let is_cut = network.cuts.contains(&(message.from.clone(), message.to.clone()));
            if let Some(receiver) = network.running.get(&message.to).filter(|_| !is_cut) {
                receiver.deliver(message);
            }
        };
        let apply = move |value| applied.lock().unwrap().push(value);
        let node = Node::start(&name, &self.voters, storage, send, apply); // YOURS
        self.network.lock().unwrap().running.insert(name, node);
    }
}
