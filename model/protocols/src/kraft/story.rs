//! Renders a trace of the quorum as a story.

use super::Kraft;
use super::action::Action;
use super::rules::{BeginQuorum, granularity};
use super::state::{Fields, Log, Message, Node, Record, State, kind, record_epoch, record_value, role};
use crate::check::Walk;
use crate::narration::{self, FAULTS_STOP, Narrator};
use crate::trace::{Event, Lane, LaneView, LogView, Mark, RecordView, Storyboard};
use crate::voting::NOBODY;

/// The name for a voter index: `n1` for 0.
#[inline]
pub(super) fn node_name(index: usize) -> String {
    format!("n{}", index + 1)
}

/// The name for a voter id: `n1` for 1, and `-` for nobody.
#[inline]
pub(super) fn voter_name(id: u8) -> String {
    if id == NOBODY { "-".to_owned() } else { format!("n{id}") }
}

/// `LC` for a LeaderChange record, and `x`, `y` and `z` for the client records in order.
#[inline]
pub(super) fn value_name(value: u8) -> &'static str {
    ["LC", "x", "y", "z"][usize::from(value)]
}

/// `x@2`: value and epoch.
#[inline]
pub(super) fn record_name(record: Record) -> String {
    format!("{}@{}", value_name(record_value(record)), record_epoch(record))
}

/// The label on a message's arrow.
#[inline]
fn message_text(fields: Fields) -> String {
    let Fields { epoch, offset, last, record, high_watermark, .. } = fields;
    match fields.kind {
        kind::VOTE_GRANTED => format!("VoteGranted epoch={epoch}"),
        kind::FETCH => format!("Fetch epoch={epoch} offset={offset} last-epoch={last}"),
        kind::RECORDS if record == 0 => {
            format!("Records epoch={epoch} offset={offset} [] hw={high_watermark}")
        }
        kind::RECORDS => {
            format!("Records epoch={epoch} offset={offset} [{}] hw={high_watermark}", record_name(record))
        }
        _ => format!(
            "Diverging epoch={epoch} offset={offset} end={record} last-epoch={last} hw={high_watermark}"
        ),
    }
}

#[inline]
fn vote_text(sender: &Node) -> String {
    let Node { asked: requested, asked_end, asked_last, .. } = sender;
    format!("Vote epoch={requested} end={asked_end} last-epoch={asked_last}")
}

#[inline]
fn begin_text(epoch: u8, leader: u8) -> String {
    format!("BeginQuorumEpoch epoch={epoch} leader={}", voter_name(leader))
}

#[inline]
fn end_text(epoch: u8, leader: u8) -> String {
    format!("EndQuorumEpoch epoch={epoch} leader={}", voter_name(leader))
}

impl Storyboard for Kraft {
    #[inline]
    fn lanes(&self) -> Vec<Lane> {
        narration::lanes("n", self.bounds.nodes, &[])
    }

    #[inline]
    fn view(&self, state: &State) -> Vec<LaneView> {
        (0..usize::from(self.bounds.nodes)).map(|index| self.view_of(state, index)).collect()
    }

    #[inline]
    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<Event> {
        Narrator::collect(self, before, after, |narrator| {
            narrator.causes(*action);
            for index in 0..usize::from(self.bounds.nodes) {
                narrator.effects(*action, index);
            }
            let sent = |message: &Message| !before.in_flight().any(|known| known == *message);
            for fields in after.in_flight().filter(sent).map(Message::fields) {
                narrator.send(fields.from, fields.to, &message_text(fields));
            }
        })
    }

    #[inline]
    fn landmarks(&self, walk: &Walk<Self>) -> Vec<(usize, String)> {
        self.figure_8(&narration::states(walk)).unwrap_or_default()
    }
}

impl Kraft {
    #[inline]
    fn view_of(&self, state: &State, index: usize) -> LaneView {
        let node = &state.nodes[index];
        let mut fields = vec![("epoch".to_owned(), node.ballot.epoch.to_string())];
        if node.ballot.voted != NOBODY {
            fields.push(("voted".to_owned(), voter_name(node.ballot.voted)));
        }
        if node.role == role::FOLLOWER {
            fields.push(("leader".to_owned(), voter_name(node.leader)));
        }
        let others = (0..usize::from(self.bounds.nodes)).filter(|other| *other != index);
        if node.role == role::CANDIDATE {
            let votes: Vec<String> = (0..usize::from(self.bounds.nodes))
                .filter(|other| node.progress.get(*other) > 0)
                .map(node_name)
                .collect();
            fields.push(("votes".to_owned(), votes.join(" ")));
        }
        if node.leads() {
            let fetched: Vec<String> =
                others.map(|other| format!("{}:{}", node_name(other), node.progress.get(other))).collect();
            fields.push(("fetched".to_owned(), fetched.join(" ")));
        }
        let records = node.log.records().map(|record| RecordView {
            epoch: record_epoch(record).into(),
            value: value_name(record_value(record)).to_owned(),
        });
        LaneView {
            up: node.role != role::GONE,
            role: role::NAMES[usize::from(node.role)].to_owned(),
            fields,
            log: Some(LogView {
                records: records.collect(),
                high_watermark: (node.high_watermark > 0).then_some(node.high_watermark.into()),
                flushed: (node.flushed < node.log.len()).then_some(node.flushed.into()),
            }),
        }
    }

    /// Finds the stages of Raft's Figure 8, if a trace goes through all of them: (a) a leader has a record of
    /// its epoch, (b) another leader has a different record at that offset, (c) the first leads again and
    /// counts the old record as committed, (d) a voter without the record leads.
    #[inline]
    fn figure_8(&self, states: &[&State]) -> Option<Vec<(usize, String)>> {
        let nodes = usize::from(self.bounds.nodes);
        let position = |from: usize, found: &dyn Fn(&State) -> Option<usize>| {
            (from..states.len()).find_map(|at| found(states[at]).map(|node| (at, node)))
        };
        let old_record = |state: &State, index: usize| {
            let node = &state.nodes[index];
            let offset = node.high_watermark.checked_sub(1)?;
            let record = node.log.get(offset);
            (node.leads() && node.high_watermark <= node.epoch_start() && record != 0)
                .then_some((offset, record))
        };
        let (again, first) =
            position(0, &|state| (0..nodes).find(|index| old_record(state, *index).is_some()))?;
        let (offset, record) = old_record(states[again], first)?;
        let leads_without = |state: &State, index: usize, epoch: u8| {
            let node = &state.nodes[index];
            node.leads() && node.ballot.epoch > epoch && node.log.get(offset) != record
        };
        let written = |state: &State| {
            let node = &state.nodes[first];
            (node.leads() && node.ballot.epoch == record_epoch(record) && node.log.get(offset) == record)
                .then_some(first)
        };
        let (a, _) = position(0, &written)?;
        let other = |state: &State| {
            (0..nodes).find(|index| {
                leads_without(state, *index, record_epoch(record)) && state.nodes[*index].log.len() > offset
            })
        };
        let (b, second) = position(a, &other).filter(|(b, _)| *b < again)?;
        let epoch = states[again].nodes[first].ballot.epoch;
        let returned =
            |state: &State| (0..nodes).find(|index| leads_without(state, *index, epoch) && *index != first);
        let (d, last) = position(again, &returned)?;

        let again_or_not = if last == second { "leads again" } else { "leads" };
        let (first, second, last) = (node_name(first), node_name(second), node_name(last));
        let record = record_name(record);
        Some(vec![
            (a, format!("Figure 8 (a): {first} leads and has {record}, which is not on a majority")),
            (b, format!("Figure 8 (b): {second} leads a later epoch, with another record at that offset")),
            (
                again,
                format!("Figure 8 (c): {first} leads again, and counts {record} on a majority as committed"),
            ),
            (d, format!("Figure 8 (d): {last} {again_or_not} without {record}, and will overwrite it")),
        ])
    }
}

impl Narrator<'_, Kraft, State> {
    /// Narrates what triggered the step.
    #[inline]
    fn causes(&mut self, action: Action) {
        let (before, after) = (self.before, self.after);
        match action {
            Action::FetchTimeout { node } => self.note(node, Mark::Timeout, "has a fetch timeout"),
            Action::ElectionTimeout { node } => self.note(node, Mark::Timeout, "has an election timeout"),
            Action::EndQuorumEpoch { node } => {
                let Node { leader, ballot, .. } = before.nodes[usize::from(node)];
                self.receive(leader - 1, node, &end_text(ballot.epoch, leader));
            }
            Action::RequestVote { voter, candidate } => self.vote(voter.into(), candidate.into()),
            Action::BeginQuorumEpoch { voter, epoch } => {
                let leader = before.leaders.get(epoch);
                self.receive(leader - 1, voter, &begin_text(epoch, leader));
            }
            Action::Fetch { node } => {
                if self.model.bounds.grain & granularity::ATOMIC_FETCH != 0 {
                    let leader = voter_name(before.nodes[usize::from(node)].leader);
                    self.note(node, Mark::Plain, format!("fetches from {leader} and gets the response"));
                }
            }
            Action::Deliver { message } | Action::Duplicate { message } => {
                let fields = message.fields();
                self.receive(fields.from, fields.to, &message_text(fields));
                if matches!(action, Action::Duplicate { .. }) {
                    self.note(fields.to, Mark::Plain, "may receive a copy of it later");
                }
            }
            Action::Lose { message } => {
                let fields = message.fields();
                self.lose(fields.from, fields.to, &message_text(fields));
            }
            Action::Append { node } => self.note(node, Mark::Plain, "receives a client record"),
            Action::Resign { node } => self.note(node, Mark::Deposed, "resigns"),
            Action::Restart { node, lost } => {
                let (was, is) = (&before.nodes[usize::from(node)], &after.nodes[usize::from(node)]);
                let text = if lost {
                    format!("stops, losing unflushed records: {}", tail(was.log, is.log.len()))
                } else {
                    "stops".to_owned()
                };
                self.note(node, Mark::Crash, text);
                let role = role::NAMES[usize::from(is.role)];
                let text = format!("restarts as {role} in epoch {}", is.ballot.epoch);
                self.note(node, Mark::Restart, text);
            }
            Action::Wipe { node } => {
                self.note(node, Mark::Crash, "loses its disk");
                let text = if after.nodes[usize::from(node)].role == role::GONE {
                    "restarts with a blank disk and a new directory id, so it abstains"
                } else {
                    "restarts with a blank disk under its old identity"
                };
                self.note(node, Mark::Restart, text);
            }
            Action::Stabilise { stopped } => {
                if stopped != NOBODY {
                    self.note(stopped - 1, Mark::Crash, "stops for good");
                }
                self.note(u8::from(stopped == 1), Mark::Plain, FAULTS_STOP);
            }
        }
    }

    #[inline]
    fn vote(&mut self, voter: usize, candidate: usize) {
        let (before, after) = (self.before, self.after);
        let sender = &before.nodes[candidate];
        let (was, is) = (&before.nodes[voter], &after.nodes[voter]);
        self.receive(candidate, voter, &vote_text(sender));
        let epoch = is.ballot.epoch;
        if sender.asked < was.ballot.epoch {
            return self.message(voter, candidate, &format!("VoteRejected epoch={epoch}"));
        }
        let granted = is.ballot.voted == candidate as u8 + 1;
        let text = if granted {
            format!("votes for {} in epoch {epoch}", node_name(candidate))
        } else {
            format!("does not vote for {}", node_name(candidate))
        };
        self.note(voter, Mark::Plain, text);
    }

    /// Narrates the step's effects on one voter.
    #[inline]
    fn effects(&mut self, action: Action, index: usize) {
        let (was, is) = (&self.before.nodes[index], &self.after.nodes[index]);
        let restarted = matches!(action, Action::Restart { .. } | Action::Wipe { .. });
        let epoch = is.ballot.epoch;
        if was.leads() && !is.leads() && !restarted && is.role != role::RESIGNED {
            self.note(index, Mark::Deposed, format!("learns of epoch {epoch} and steps down"));
        }
        if is.role == role::CANDIDATE && (was.role, was.ballot.epoch) != (is.role, epoch)
            || is.leads() && was.ballot.epoch != epoch
        {
            let role = if was.leads() && is.leads() { "stays leader" } else { "is a candidate" };
            self.note(index, Mark::Plain, format!("{role} in epoch {epoch}"));
        }
        if is.role == role::FOLLOWER && (was.role, was.ballot.epoch) != (is.role, epoch) {
            self.note(index, Mark::Plain, format!("follows {} in epoch {epoch}", voter_name(is.leader)));
        }
        let elected = is.leads() && !was.leads() && !restarted;
        if elected {
            self.note(index, Mark::Elected, format!("is elected leader of epoch {epoch}"));
        }
        if !is.log.starts_with(was.log) && !restarted {
            let kept = was.log.first_difference(is.log);
            self.note(index, Mark::Truncate, format!("truncates {} at offset {kept}", tail(was.log, kept)));
        } else if is.log.len() > was.log.len() {
            let end = was.log.len();
            self.note(index, Mark::Append, format!("appends {} at offset {end}", tail(is.log, end)));
        }
        if is.high_watermark != was.high_watermark && !restarted {
            let text = narration::moves("high watermark", was.high_watermark, is.high_watermark);
            self.note(index, Mark::Commit, text);
        }
        if is.asked > was.asked {
            self.broadcast(index, &vote_text(is));
        }
        if elected && self.model.rules.begin_quorum != BeginQuorum::Never {
            self.broadcast(index, &begin_text(epoch, index as u8 + 1));
        }
        if is.role == role::RESIGNED && was.leads() {
            self.broadcast(index, &end_text(epoch, index as u8 + 1));
        }
    }

    /// Narrates a voter sending to all others that still participate.
    #[inline]
    fn broadcast(&mut self, from: usize, text: &str) {
        for to in 0..usize::from(self.model.bounds.nodes) {
            if to != from && self.after.nodes[to].role != role::GONE {
                self.send(from, to, text);
            }
        }
    }
}

/// The records of `log` from `offset` on.
#[inline]
fn tail(log: Log, offset: u8) -> String {
    log.records().skip(offset.into()).map(record_name).collect::<Vec<_>>().join(" ")
}
