//! Renders a trace as a story, with one lane per server and labels for the states of the paper's Figure 8.

use crate::check::Walk;
use crate::narration::{self, FAULTS_STOP, Narrator};
use crate::trace::{Event, Lane, LaneView, LogView, Mark, RecordView, Storyboard};
use crate::voting::NOBODY;

use super::Raft;
use super::action::Action;
use super::readable::{entry_text, value_of};
use super::state::{Entry, Kind, Message, Role, State};

impl Storyboard for Raft {
    #[inline]
    fn lanes(&self) -> Vec<Lane> {
        narration::lanes("n", self.bounds.nodes, &[])
    }

    #[inline]
    fn view(&self, state: &State) -> Vec<LaneView> {
        (0..usize::from(self.bounds.nodes)).map(|server| self.lane(state, server)).collect()
    }

    #[inline]
    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<Event> {
        Narrator::collect(self, before, after, |narrator| narrator.step(*action))
    }

    #[inline]
    fn landmarks(&self, walk: &Walk<Self>) -> Vec<(usize, String)> {
        let stages = figure_8(self, &narration::states(walk)).unwrap_or_default();
        stages.into_iter().map(|(at, stage)| (at, format!("Figure 8 ({stage})"))).collect()
    }
}

impl Raft {
    #[inline]
    fn lane(&self, state: &State, server: usize) -> LaneView {
        let (log, ballot, progress) = (state.logs[server], state.ballots[server], state.progress[server]);
        let peers = || (0..usize::from(self.bounds.nodes)).filter(move |&peer| peer != server);
        let of_peers = |what: &dyn Fn(usize) -> u8| {
            let known: Vec<String> = peers().map(|peer| format!("n{}:{}", peer + 1, what(peer))).collect();
            format!("{{{}}}", known.join(", "))
        };
        let mut fields = vec![("term".to_owned(), ballot.epoch.to_string())];
        if ballot.voted != NOBODY {
            fields.push(("voted".to_owned(), format!("n{}", ballot.voted)));
        }
        let role = match state.role(server) {
            Role::Follower => "follower",
            Role::Candidate => {
                let voters = (0..8).filter(|voter| progress.votes() >> voter & 1 != 0);
                let voters: Vec<String> = voters.map(|voter| format!("n{}", voter + 1)).collect();
                fields.push(("votes".to_owned(), format!("{{{}}}", voters.join(", "))));
                "candidate"
            }
            Role::Leader => {
                fields.push(("next".to_owned(), of_peers(&|peer| progress.next(peer))));
                fields.push(("match".to_owned(), of_peers(&|peer| progress.matched(peer))));
                "leader"
            }
        };
        let record = |index| {
            let entry = log.get(index);
            RecordView { epoch: entry.term().into(), value: value_of(entry).to_owned() }
        };
        LaneView {
            up: true,
            role: role.to_owned(),
            fields,
            log: Some(LogView {
                records: (1..=log.len()).map(record).collect(),
                high_watermark: Some(state.commit(server).into()),
                flushed: (state.unflushed(server) > 0).then(|| state.flushed(server).into()),
            }),
        }
    }
}

impl Narrator<'_, Raft, State> {
    #[inline]
    fn step(&mut self, action: Action) {
        let (model, before, after) = (self.model, self.before, self.after);
        match action {
            Action::Timeout(server) => {
                let text = format!("campaigns for term {}", after.term(server.into()));
                self.note(server, Mark::Timeout, text);
            }
            Action::AskVote(candidate, peer) => {
                let mut sent = *before;
                let request = model.vote_request(&mut sent, candidate.into(), peer.into());
                self.request(&sent, request);
            }
            Action::SendAppend(leader, peer) => {
                let request = model.append_request(before, leader.into(), peer.into());
                self.request(before, request);
            }
            Action::Heartbeat(leader, peer) => {
                let request = model.heartbeat(before, leader.into(), peer.into());
                self.request(before, request);
            }
            Action::Append(_) => {}
            Action::Deliver(message) => {
                let mut state = *before;
                state.withdraw(message);
                self.arrival(&state, message);
            }
            Action::Duplicate(message) => self.arrival(before, message),
            Action::Lose(message) => self.lose(message.from(), message.to(), &text_of(message)),
            Action::Restart(server) => {
                self.note(server, Mark::Crash, "crashes");
                self.note(server, Mark::Restart, "restarts as a follower");
                if after.term(server.into()) > before.term(server.into()) {
                    let text = format!("campaigns for term {}", after.term(server.into()));
                    self.note(server, Mark::Timeout, text);
                }
            }
            Action::PowerLoss(server) => {
                let lost = before.unflushed(server.into());
                let text = format!("loses power, with {lost} of its entries not on disk");
                self.note(server, Mark::Crash, text);
                self.note(server, Mark::Restart, "restarts as a follower");
            }
            Action::Flush(server) => self.note(server, Mark::Plain, "flushes its log"),
            Action::Stabilise => self.note(0_u8, Mark::Plain, FAULTS_STOP),
        }
        let restarted = matches!(action, Action::Restart(_) | Action::PowerLoss(_));
        for server in 0..usize::from(model.bounds.nodes) {
            self.changes(server, restarted);
        }
    }

    /// Narrates sending a request, and its response if that is part of the same step.
    #[inline]
    fn request(&mut self, state: &State, request: Message) {
        self.send(request.from(), request.to(), &text_of(request));
        if self.model.is_answered_at_once(state, request) {
            self.arrival(state, request);
        }
    }

    /// Narrates a message's arrival and the response. A rejection is also delivered.
    #[inline]
    fn arrival(&mut self, state: &State, message: Message) {
        let (from, to) = (message.from(), message.to());
        self.receive(from, to, &text_of(message));
        let mut handled = *state;
        let Some(reply) = self.model.receive(&mut handled, message) else { return };
        let at_once = !reply.parts().yes || self.model.bounds.atomic;
        if at_once || self.after.in_flight().any(|other| other == reply) {
            self.send(to, from, &text_of(reply));
        }
        if at_once {
            self.receive(to, from, &text_of(reply));
        }
    }

    /// Narrates the changes to a server's state.
    #[inline]
    fn changes(&mut self, server: usize, restarted: bool) {
        let (before, after) = (self.before, self.after);
        let term = after.term(server);
        match (before.role(server), after.role(server)) {
            (Role::Leader, Role::Follower) if !restarted => {
                self.note(server, Mark::Deposed, format!("steps down in term {term}"))
            }
            (Role::Candidate, Role::Follower) if !restarted && before.term(server) == term => {
                self.note(server, Mark::Plain, format!("gives up term {term}"))
            }
            (old, Role::Leader) if old != Role::Leader => {
                self.note(server, Mark::Elected, format!("leads term {term}"))
            }
            _ => {}
        }
        let (old, new) = (before.logs[server], after.logs[server]);
        let shared =
            (0..=old.len().min(new.len())).rev().find(|&index| old.prefix(index) == new.prefix(index));
        let shared = shared.unwrap_or(0);
        let texts = |log: super::state::Log| {
            let entries: Vec<String> =
                (shared + 1..=log.len()).map(|index| entry_text(log.get(index))).collect();
            entries.join(" ")
        };
        if shared < old.len() {
            self.note(server, Mark::Truncate, format!("drops {}", texts(old)));
        }
        if shared < new.len() {
            self.note(server, Mark::Append, format!("appends {}", texts(new)));
        }
        let (old, new) = (before.commit(server), after.commit(server));
        if new != old {
            self.note(server, Mark::Commit, narration::moves("commitIndex", old, new));
        }
    }
}

/// The label of a message, identical wherever it appears.
#[inline]
fn text_of(message: Message) -> String {
    let parts = message.parts();
    let (term, index, log_term) = (parts.term, parts.index, parts.log_term);
    match (parts.kind, parts.yes) {
        (Kind::VoteRequest, _) => format!("RequestVote term={term} last-index={index} last-term={log_term}"),
        (Kind::VoteReply, true) => format!("vote granted term={term}"),
        (Kind::VoteReply, false) => format!("vote refused term={term}"),
        (Kind::Append, _) => {
            let entry = match parts.entry {
                Entry::NONE => String::new(),
                entry => entry_text(entry),
            };
            format!(
                "AppendEntries term={term} prev={index} prev-term={log_term} [{entry}] commit={}",
                parts.commit
            )
        }
        (Kind::AppendReply, true) => format!("success term={term} match={index}"),
        (Kind::AppendReply, false) => format!("refused term={term} prev={index}"),
    }
}

/// The stages of the paper's Figure 8 in a trace. An old leader replicates its entry in a later term. The
/// leader of a term in between then overwrites the entry or, with the commit gate, cannot.
#[inline]
fn figure_8(model: &Raft, states: &[&State]) -> Option<Vec<(usize, char)>> {
    let nodes = usize::from(model.bounds.nodes);
    let majority = nodes / 2 + 1;
    // (c): S1 leads again, its entry of an earlier term is on a majority, and S5 holds a rival entry from
    // a term in between.
    let (at_c, first, fifth, index) = states.iter().enumerate().find_map(|(at, state)| {
        (0..nodes).filter(|&first| state.role(first) == Role::Leader).find_map(|first| {
            let log = state.logs[first];
            (1..=log.len()).find_map(|index| {
                let entry = log.get(index);
                let holders = (0..nodes).filter(|&server| state.logs[server].get(index) == entry).count();
                let between = entry.term() + 1..state.term(first);
                let fifth =
                    (0..nodes).find(|&server| between.contains(&state.logs[server].term_at(index)))?;
                (holders >= majority).then_some((at, first, fifth, index))
            })
        })
    })?;
    let at_c_state = states[at_c];
    let entry = at_c_state.logs[first].get(index);
    let rival = at_c_state.logs[fifth].get(index);
    // (a): the entry's own leader has it. That is S1 or, in a shorter story, another server. (b): S5
    // leads the rival's term and has the rival.
    let leads = |state: &State, server: usize, entry: Entry| {
        state.role(server) == Role::Leader
            && state.term(server) == entry.term()
            && state.logs[server].get(index) == entry
    };
    let at_a = states.iter().position(|state| (0..nodes).any(|server| leads(state, server, entry)))?;
    let at_b = states.iter().position(|state| leads(state, fifth, rival))?;
    let mut places = vec![(at_a, 'a'), (at_b, 'b'), (at_c, 'c')];
    // (d): S5 leads once more, and has the rival. (e): S1's own term reaches a majority first.
    let later = |found: &dyn Fn(&State) -> bool| {
        states.iter().enumerate().skip(at_c + 1).find(|(_, state)| found(state)).map(|(at, _)| at)
    };
    let at_d = later(&|state| {
        state.role(fifth) == Role::Leader
            && state.term(fifth) > at_c_state.term(first)
            && state.logs[fifth].get(index) == rival
    });
    let at_e = later(&|state| {
        let log = state.logs[first];
        state.role(first) == Role::Leader
            && (index + 1..=log.len()).any(|own| {
                let entry = log.get(own);
                let holders = (0..nodes).filter(|&server| state.logs[server].get(own) == entry).count();
                entry.term() == state.term(first) && holders >= majority
            })
    });
    match (at_d, at_e) {
        (Some(d), Some(e)) if e < d => places.push((e, 'e')),
        (Some(d), _) => places.push((d, 'd')),
        (None, Some(e)) => places.push((e, 'e')),
        (None, None) => {}
    }
    Some(places)
}
