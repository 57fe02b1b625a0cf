//! A small Raft core that stands in for yours. It has no clock, threads or I/O.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone)]
pub struct Entry {
    pub term: u64,
    /// `None` in the no-op that a new leader appends.
    pub value: Option<String>,
}

/// What survives a restart.
#[derive(Clone, Default)]
pub struct Storage {
    pub term: u64,
    pub voted: Option<String>,
    pub log: Vec<Entry>,
}

#[derive(Clone, Default)]
pub struct Message {
    /// "vote", "vote-answer", "records" (AppendEntries) or "position" (its response).
    pub kind: &'static str,
    pub from: String,
    pub to: String,
    pub term: u64,
    pub index: usize,
    /// The term of the entry at `index`.
    log_term: u64,
    entry: Option<Entry>,
    commit: usize,
    ok: bool,
}

#[derive(Default)]
pub struct Raft {
    pub storage: Storage,
    /// "follower", "candidate" or "leader".
    pub role: &'static str,
    pub leader: Option<String>,
    pub commit: usize,
    pub outbox: Vec<Message>,
    name: String,
    peers: Vec<String>,
    votes: BTreeSet<String>,
    /// For each peer: how much of the log it has, and where the next message starts.
    progress: BTreeMap<String, (usize, usize)>,
}

impl Raft {
    pub fn new(name: &str, voters: &[String], storage: Storage) -> Self {
        let peers = voters.iter().filter(|voter| *voter != name).cloned().collect();
        Self { storage, role: "follower", name: name.to_owned(), peers, ..Self::default() }
    }

    pub fn campaign(&mut self) {
        if self.role == "leader" {
            return;
        }
        self.storage.term += 1;
        self.storage.voted = Some(self.name.clone());
        (self.role, self.leader, self.votes) = ("candidate", None, BTreeSet::new());
        let index = self.storage.log.len();
        for peer in self.peers.clone() {
            self.send("vote", peer, Message { index, log_term: self.term_at(index), ..Message::default() });
        }
        self.count_vote(self.name.clone());
    }

    pub fn heartbeat(&mut self) {
        if self.role == "leader" {
            self.peers.clone().into_iter().for_each(|peer| self.replicate(peer));
        }
    }

    /// Returns false if this node does not lead.
    pub fn propose(&mut self, value: Option<String>) -> bool {
        if self.role != "leader" {
            return false;
        }
        self.storage.log.push(Entry { term: self.storage.term, value });
        self.advance_commit();
        self.heartbeat();
        true
    }

    /// Returns whether to reset the election timer.
    pub fn receive(&mut self, message: Message) -> bool {
        if message.term > self.storage.term {
            (self.storage.term, self.storage.voted) = (message.term, None);
            (self.role, self.leader) = ("follower", None);
        }
        let current = message.term == self.storage.term;
        match message.kind {
            "vote" => {
                let end = self.storage.log.len();
                let up_to_date = (message.log_term, message.index) >= (self.term_at(end), end);
                let ok =
                    current && up_to_date && self.storage.voted.as_ref().is_none_or(|v| *v == message.from);
                if ok {
                    self.storage.voted = Some(message.from.clone());
                }
                self.send("vote-answer", message.from, Message { ok, ..Message::default() });
                return ok;
            }
            "records" if current => {
                self.append_entries(message);
                return true;
            }
            "vote-answer" if current && self.role == "candidate" && message.ok => {
                self.count_vote(message.from)
            }
            "position" if current && self.role == "leader" => self.track(message),
            _ => {}
        }
        false
    }

    pub fn term_at(&self, index: usize) -> u64 {
        index.checked_sub(1).map_or(0, |at| self.storage.log[at].term)
    }

    fn send(&mut self, kind: &'static str, to: String, body: Message) {
        self.outbox.push(Message { kind, from: self.name.clone(), to, term: self.storage.term, ..body });
    }

    fn count_vote(&mut self, voter: String) {
        self.votes.insert(voter);
        if self.votes.len() * 2 > self.peers.len() + 1 {
            (self.role, self.leader) = ("leader", Some(self.name.clone()));
            self.progress =
                self.peers.iter().map(|peer| (peer.clone(), (0, self.storage.log.len()))).collect();
            self.propose(None);
        }
    }

    fn replicate(&mut self, peer: String) {
        let (_, index) = self.progress[&peer];
        let (log_term, entry) = (self.term_at(index), self.storage.log.get(index).cloned());
        self.send(
            "records",
            peer,
            Message { index, log_term, entry, commit: self.commit, ..Message::default() },
        );
    }

    fn append_entries(&mut self, message: Message) {
        (self.role, self.leader) = ("follower", Some(message.from.clone()));
        let mut index = message.index;
        let ok = index <= self.storage.log.len() && self.term_at(index) == message.log_term;
        if ok {
            if let Some(entry) = message.entry {
                if self.storage.log.get(index).is_none_or(|own| own.term != entry.term) {
                    self.storage.log.truncate(index);
                    self.storage.log.push(entry);
                }
                index += 1;
            }
            self.commit = self.commit.max(message.commit.min(index));
        }
        self.send("position", message.from, Message { index, ok, ..Message::default() });
    }

    fn track(&mut self, Message { from, index, ok, .. }: Message) {
        let (matched, sent_from) = self.progress[&from];
        if ok && index > matched {
            self.progress.insert(from.clone(), (index, index));
            self.advance_commit();
            if index < self.storage.log.len() {
                self.replicate(from);
            }
        } else if !ok && index == sent_from && index > matched {
            self.progress.insert(from.clone(), (matched, index - 1));
            self.replicate(from);
        }
    }

    fn advance_commit(&mut self) {
        let mut ends: Vec<usize> = self.progress.values().map(|(matched, _)| *matched).collect();
        ends.push(self.storage.log.len());
        ends.sort_unstable();
        let on_majority = ends[(ends.len() - 1) / 2];
        if on_majority > self.commit && self.term_at(on_majority) == self.storage.term {
            self.commit = on_majority;
        }
    }
}
