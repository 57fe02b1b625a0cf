//! Renders a trace as a story, with one lane per node and the messages that each step stands for.

use super::readable::{set_text, voters_text};
use super::replication::Response;
use super::state::{Log, Node, Nodes, State, each, has, role};
use super::{Action, Machine, Protocol, Reconfig};
use crate::narration::{self, Narrator};
use crate::trace::{Event, Lane, LaneView, LogView, Mark, RecordView, Storyboard};

impl<P: Protocol> Storyboard for Reconfig<P> {
    fn lanes(&self) -> Vec<Lane> {
        narration::lanes("n", self.machine.bounds.nodes, &[])
    }

    fn view(&self, state: &State) -> Vec<LaneView> {
        each(self.machine.all()).map(|node| self.machine.lane(state, node)).collect()
    }

    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<Event> {
        Narrator::collect(&self.machine, before, after, |narrator| narrator.step(*action))
    }
}

impl Machine {
    #[inline]
    fn word(&self, kraft: &'static str, raft: &'static str) -> &'static str {
        if self.is_kraft { kraft } else { raft }
    }

    /// A record's label: its voter set, `x` for a client's record, or the name of a leader's first record.
    #[inline]
    fn value(&self, log: Log, offset: u8) -> String {
        match log.get(offset).voters() {
            Some(voters) => voters_text(voters),
            None if log.epoch_before(offset) >= log.get(offset).epoch() => "x".to_owned(),
            None => self.word("LC", "no-op").to_owned(),
        }
    }

    #[inline]
    fn records(&self, log: Log, from: u8, to: u8) -> String {
        let text = |offset| format!("{}@{}", self.value(log, offset), log.get(offset).epoch());
        (from..to.min(log.len())).map(text).collect::<Vec<_>>().join(" ")
    }

    #[inline]
    fn lane(&self, state: &State, node: usize) -> LaneView {
        let me = &state.nodes[node];
        let mut fields =
            vec![(self.word("epoch", "term"), me.epoch.to_string()), ("voters", voters_text(me.voters))];
        if me.snapshot > 0 {
            fields.push(("snapshot", format!("{} {}", me.snapshot, voters_text(me.snapshot_voters))));
        }
        if has(state.new_disks, node) {
            fields.push(("directory", format!("{}'", node + 1)));
        }
        if me.heard == 1 {
            fields.push(("leader", "heard".to_owned()));
        }
        if me.contacts != 0 {
            fields.push(("contacts", set_text(me.contacts, 0)));
        }
        let is_observer = !me.leads() && !has(me.voters.replicas(state.new_disks), node);
        let role =
            if is_observer { self.word("observer", "non-voter") } else { role::NAMES[usize::from(me.role)] };
        let record = |offset| RecordView {
            epoch: me.log.get(offset).epoch().into(),
            value: self.value(me.log, offset),
        };
        LaneView {
            up: true,
            role: role.to_owned(),
            fields: fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            log: Some(LogView {
                records: (0..me.log.len()).map(record).collect(),
                high_watermark: Some(me.commit.into()),
                flushed: None,
            }),
        }
    }
}

impl Narrator<'_, Machine, State> {
    #[inline]
    fn step(&mut self, action: Action) {
        let (machine, before, after) = (self.model, self.before, self.after);
        match action {
            Action::Elect { node, votes } => self.election(node.into(), votes),
            Action::Append(node) | Action::Change(node, _) => self.changes(node.into()),
            Action::Fetch { follower, leader, answered } => {
                self.fetch(follower.into(), leader.into(), answered)
            }
            Action::Replicate { leader, follower, answered } => {
                self.replicate(leader.into(), follower.into(), answered)
            }
            Action::Restart(node) => {
                let voters = voters_text(after.nodes[usize::from(node)].voters);
                self.note(node, Mark::Crash, "crashes");
                self.note(node, Mark::Restart, format!("restarts with voters {voters}"));
            }
            Action::Timeout(node) => {
                for leader in each(before.leaders() & !after.leaders()) {
                    self.note(leader, Mark::Deposed, "has lost contact with its quorum, and steps down");
                }
                self.note(
                    node,
                    Mark::Timeout,
                    machine.word("has a fetch timeout", "has an election timeout"),
                );
                if after.nodes[usize::from(node)].forgot_vote == 1 {
                    self.note(node, Mark::Plain, "forgets its vote");
                }
            }
            Action::Depose { node, leader } => self.deposal(node.into(), leader.into()),
            Action::Snapshot(node) => {
                let Node { snapshot, snapshot_voters, .. } = after.nodes[usize::from(node)];
                let text = format!(
                    "takes a snapshot at offset {snapshot}, with voters {}",
                    voters_text(snapshot_voters)
                );
                self.note(node, Mark::Plain, text);
            }
            Action::Wipe(node) => {
                self.note(node, Mark::Crash, "loses its disk");
                self.note(node, Mark::Restart, format!("restarts empty, with directory id {}'", node + 1));
            }
            Action::Transfer { leader, successor } => {
                self.message(leader.into(), successor.into(), "TimeoutNow")
            }
            Action::AbortTransfer(node) => self.note(node, Mark::Timeout, "gives up the transfer"),
            Action::Read(node) => {
                let leader = &before.nodes[usize::from(node)];
                let text = format!(
                    "serves a read at index {}, while index {} is committed",
                    leader.commit,
                    before.committed.len()
                );
                self.note(node, Mark::Plain, text);
            }
        }
    }

    #[inline]
    fn election(&mut self, node: usize, votes: Nodes) {
        let (machine, candidate) = (self.model, &self.before.nodes[node]);
        let (word, epoch) = (machine.word("epoch", "term"), self.after.nodes[node].epoch);
        if candidate.leads() {
            self.note(node, Mark::Deposed, "steps down");
        }
        let voters = voters_text(machine.electorate(candidate));
        self.note(node, Mark::Timeout, format!("campaigns in {word} {epoch}, with voters {voters}"));
        let name =
            if machine.rules.pre_vote_is_no_vote { machine.word("Vote", "RequestVote") } else { "PreVote" };
        let forced = if candidate.role == role::SUCCESSOR { " transfer" } else { "" };
        for peer in each(votes) {
            self.message(node, peer, &format!("{name} {word}={epoch} {}{forced}", self.end(node)));
            self.deposed(peer);
            self.message(peer, node, "granted");
        }
        let peers: Vec<String> = each(votes).map(|peer| format!("n{}", peer + 1)).collect();
        let peers = if peers.is_empty() { "no other node".to_owned() } else { peers.join(" and ") };
        self.note(node, Mark::Elected, format!("leads {word} {epoch}, elected by {peers}"));
        self.changes(node);
    }

    #[inline]
    fn deposal(&mut self, node: usize, leader: usize) {
        let machine = self.model;
        let (word, epoch) = (machine.word("epoch", "term"), self.after.nodes[node].epoch);
        if machine.rules.pre_vote {
            for peer in each(machine.pre_votes(self.before, node)) {
                self.message(node, peer, &format!("PreVote {}", self.end(node)));
                self.message(peer, node, "granted");
            }
        }
        self.note(node, Mark::Timeout, format!("campaigns in {word} {epoch}"));
        if machine.is_kraft {
            self.message(node, leader, &format!("Vote epoch={epoch} {}", self.end(node)));
        } else {
            self.message(leader, node, &format!("AppendEntries term={}", self.before.nodes[leader].epoch));
            self.message(node, leader, &format!("rejected term={epoch}"));
        }
        self.deposed(leader);
    }

    #[inline]
    fn fetch(&mut self, follower: usize, leader: usize, answered: bool) {
        let (machine, server, client) =
            (self.model, &self.before.nodes[leader], &self.before.nodes[follower]);
        let offset = client.log.len();
        if client.epoch < server.epoch {
            self.message(leader, follower, &format!("BeginQuorumEpoch epoch={}", server.epoch));
            self.deposed(follower);
        }
        self.message(follower, leader, &format!("Fetch epoch={} {}", server.epoch, self.end(follower)));
        self.changes(leader);
        let response = machine.response(server, client);
        let text = match response {
            Response::Records => {
                let records = machine.records(server.log, offset, offset + 1);
                format!("Records [{records}] hw={}", self.after.nodes[leader].commit)
            }
            Response::Diverging { epoch, end } => format!("Diverging end={end} last-epoch={epoch}"),
            Response::Snapshot => {
                let (end, voters) = (server.snapshot, voters_text(server.snapshot_voters));
                format!("Snapshot end={end} last-epoch={} voters={voters}", server.log.epoch_before(end))
            }
        };
        self.transmit(leader, follower, &text, answered);
        if !answered {
            return;
        }
        if response == Response::Snapshot {
            let Node { log, snapshot, voters, .. } = self.after.nodes[follower];
            let kept = match machine.records(log, snapshot, log.len()) {
                records if records.is_empty() => records,
                records => format!(", keeps {records}"),
            };
            let text = format!("installs the snapshot{kept}, and has voters {}", voters_text(voters));
            self.note(follower, Mark::Append, text);
        } else {
            self.changes(follower);
        }
    }

    #[inline]
    fn replicate(&mut self, leader: usize, follower: usize, answered: bool) {
        let sender = &self.before.nodes[leader];
        let prev = Machine::agreed(sender, &self.before.nodes[follower]);
        let (entry, prev_term) =
            (self.model.records(sender.log, prev, prev + 1), sender.log.epoch_before(prev));
        let text = format!(
            "AppendEntries term={} prev={prev} prev-term={prev_term} [{entry}] commit={}",
            sender.epoch, sender.commit
        );
        self.message(leader, follower, &text);
        self.deposed(follower);
        self.changes(follower);
        let text = format!("success match={}", sender.log.len().min(prev + 1));
        self.transmit(follower, leader, &text, answered);
        if answered {
            self.changes(leader);
        }
    }

    /// Narrates a leader stepping down after it learns of a later epoch.
    #[inline]
    fn deposed(&mut self, node: usize) {
        if self.before.nodes[node].leads() && !self.after.nodes[node].leads() {
            self.note(node, Mark::Deposed, "steps down");
        }
    }

    /// Narrates the changes to a node's log and high watermark.
    #[inline]
    fn changes(&mut self, node: usize) {
        let (machine, old, new) = (self.model, &self.before.nodes[node], &self.after.nodes[node]);
        let shared = old.log.shared(new.log);
        if shared < old.log.len() {
            let text = format!("truncates {}", machine.records(old.log, shared, old.log.len()));
            self.note(node, Mark::Truncate, text);
        }
        if shared < new.log.len() {
            let text = format!("appends {}", machine.records(new.log, shared, new.log.len()));
            self.note(node, Mark::Append, text);
        }
        if new.commit > old.commit {
            let name = machine.word("high watermark", "commitIndex");
            self.note(node, Mark::Commit, narration::moves(name, old.commit, new.commit));
        }
        if old.leads() && !new.leads() && new.epoch == old.epoch {
            self.note(node, Mark::Deposed, "resigns, since its removal is committed");
        }
    }

    /// The end of a node's log, as it reports it.
    #[inline]
    fn end(&self, node: usize) -> String {
        let (epoch, offset) = self.model.log_end(&self.before.nodes[node]);
        format!(
            "{}={offset} last-{}={epoch}",
            self.model.word("end", "last-index"),
            self.model.word("epoch", "term")
        )
    }
}
