//! A small Raft library that stands in for yours. Each node has a thread and its own timers.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::toy_raft::{Message, Raft, Storage};

const TICK: Duration = Duration::from_millis(20);

pub enum Outcome {
    Committed,
    NotLeader,
    InDoubt,
}

enum Input {
    Message(Message),
    Propose(String, Sender<Outcome>),
    Status(Sender<(bool, u64)>),
    Shutdown,
}

pub struct Node {
    inbox: Sender<Input>,
    thread: JoinHandle<Storage>,
}

impl Node {
    pub fn start(
        name: &str,
        voters: &[String],
        storage: Storage,
        send: impl Fn(Message) + Send + 'static,
        apply: impl Fn(String) + Send + 'static,
    ) -> Self {
        let (raft, (inbox, inputs)) = (Raft::new(name, voters, storage), channel());
        Self { inbox, thread: thread::spawn(move || run(raft, &inputs, send, apply)) }
    }

    pub fn shutdown(self) -> Storage {
        self.tell(Input::Shutdown);
        self.thread.join().expect("the node does not panic")
    }

    pub fn deliver(&self, message: Message) {
        self.tell(Input::Message(message));
    }

    /// Whether it leads, and its term.
    pub fn status(&self) -> Receiver<(bool, u64)> {
        let (reply, status) = channel();
        self.tell(Input::Status(reply));
        status
    }

    pub fn propose(&self, value: String) -> Receiver<Outcome> {
        let (reply, outcome) = channel();
        self.tell(Input::Propose(value, reply));
        outcome
    }

    fn tell(&self, input: Input) {
        self.inbox.send(input).expect("the node runs until its shutdown");
    }
}

fn run(mut raft: Raft, inputs: &Receiver<Input>, send: impl Fn(Message), apply: impl Fn(String)) -> Storage {
    let (mut next_tick, mut ticks_left, mut applied) = (Instant::now(), election_ticks(), 0);
    let mut waiting = BTreeMap::new();
    loop {
        // A reply fails only if its caller has stopped waiting.
        match inputs.recv_timeout(next_tick.saturating_duration_since(Instant::now())) {
            Ok(Input::Shutdown) => return raft.storage,
            Ok(Input::Status(reply)) => _ = reply.send((raft.role == "leader", raft.storage.term)),
            Ok(Input::Message(message)) => {
                ticks_left = if raft.receive(message) { election_ticks() } else { ticks_left }
            }
            Ok(Input::Propose(value, reply)) => match raft.propose(Some(value)) {
                true => _ = waiting.insert(raft.storage.log.len(), (raft.storage.term, reply)),
                false => _ = reply.send(Outcome::NotLeader),
            },
            Err(_) => {}
        }
        if Instant::now() >= next_tick {
            (next_tick, ticks_left) = (Instant::now() + TICK, ticks_left - 1);
            raft.heartbeat();
            if ticks_left == 0 {
                ticks_left = election_ticks();
                raft.campaign();
            }
        }
        raft.outbox.drain(..).for_each(&send);
        for entry in &raft.storage.log[applied..raft.commit] {
            entry.value.iter().cloned().for_each(&apply);
            applied += 1;
            if let Some((term, reply)) = waiting.remove(&applied) {
                _ = reply.send(if term == entry.term { Outcome::Committed } else { Outcome::InDoubt });
            }
        }
    }
}

fn election_ticks() -> u64 {
    8 + RandomState::new().hash_one(()) % 8
}
