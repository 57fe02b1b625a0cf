//! The model's message handlers without its network, for callers that deliver messages themselves.
//!
//! The checker's network drops stale messages and delivers rejections at once, but a test generator needs
//! exactly those messages.

use super::Raft;
use super::rules::{Bounds, Rules};
use super::state::{ENTRIES_MAX, Entry, Kind, Message, RECORDS_MAX, Role, State, TERMS_MAX};
use crate::family::Family;

/// The model's servers, numbered from 0.
#[derive(Debug, Clone)]
pub struct Servers {
    model: Raft,
    state: State,
}

/// The observable state of one server.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Server {
    /// Its term.
    pub term: u8,
    /// Whether it is a leader.
    pub leads: bool,
    /// Whether it is a candidate.
    pub campaigns: bool,
    /// The server it voted for.
    pub voted: Option<usize>,
    /// The term and value of each entry. A no-op has the value 0.
    pub log: Vec<(u8, u8)>,
    /// Its commit index.
    pub commit: u8,
}

impl Servers {
    /// Creates blank servers. Only the number of nodes is used from the bounds.
    pub fn new(bounds: Bounds, rules: Rules) -> Self {
        let model = Raft { forgets: false, ..Raft::new(bounds, rules) };
        Self { state: model.start, model }
    }

    /// One server.
    pub fn server(&self, server: usize) -> Server {
        let (state, log) = (&self.state, self.state.logs[server]);
        Server {
            term: state.term(server),
            leads: state.role(server) == Role::Leader,
            campaigns: state.role(server) == Role::Candidate,
            voted: usize::from(state.ballots[server].voted).checked_sub(1),
            log: (1..=log.len()).map(|index| (log.get(index).term(), log.get(index).value())).collect(),
            commit: state.commit(server),
        }
    }

    /// Fires the election timer. Does nothing and returns false if the state has no room for another term.
    pub fn time_out(&mut self, server: usize) -> bool {
        let room = self.state.term(server) < TERMS_MAX && self.state.logs[server].len() < ENTRIES_MAX;
        if room {
            self.model.time_out(&mut self.state, server);
        }
        room
    }

    /// Appends a record at a leader. Does nothing and returns false if its log is full.
    pub fn append(&mut self, leader: usize) -> bool {
        let length = self.state.logs[leader].len();
        if length < ENTRIES_MAX {
            let entry = Entry::new(self.state.term(leader), 1 + length % RECORDS_MAX);
            self.model.append_own(&mut self.state, leader, entry);
        }
        length < ENTRIES_MAX
    }

    /// Restarts a server, which loses its unflushed entries.
    pub fn restart(&mut self, server: usize) {
        self.state.logs[server] = self.state.logs[server].prefix(self.state.flushed(server));
        self.state.set_unflushed(server, 0);
        self.model.restart(&mut self.state, server);
    }

    /// A candidate's RequestVote, or a leader's next AppendEntries, for a peer.
    pub fn request(&mut self, server: usize, peer: usize) -> Message {
        match self.state.role(server) {
            Role::Leader => self.model.append_request(&self.state, server, peer),
            _ => self.model.vote_request(&mut self.state, server, peer),
        }
    }

    /// A leader's AppendEntries without an entry.
    pub fn heartbeat(&self, leader: usize, peer: usize) -> Message {
        self.model.heartbeat(&self.state, leader, peer)
    }

    /// Delivers a message and returns the response, including rejections.
    pub fn receive(&mut self, message: Message) -> Option<Message> {
        let answer = self.model.receive(&mut self.state, message);
        let (me, candidate) = (message.to(), message.from());
        let refusal = super::state::Parts::new(Kind::VoteReply, me, candidate, self.state.term(me));
        answer.or((message.kind() == Kind::VoteRequest).then(|| refusal.pack()))
    }

    /// The term that a message carries.
    pub fn term_of(message: Message) -> u8 {
        message.parts().term
    }
}
