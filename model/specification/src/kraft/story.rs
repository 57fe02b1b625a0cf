//! Shows a path with a lane for each node.

use std::fmt::{self, Display, Formatter};

use highwater_stateright::story::{Event, Lane, LaneKind, LaneView, LogView, Mark, RecordView, Story};

use super::properties::INVARIANTS;
use super::{Action, Body, Fetched, Message, Node, OffsetAndEpoch, ReplicaKey, Role, State, Value, VoterSet};

pub(super) fn redraw(start: &State, steps: &[(Action, State)], story: &mut Story) {
    let views = |state: &State| state.nodes.iter().map(|node| view(state, node)).collect();
    if let Some((_, clause, _)) = INVARIANTS.iter().find(|(name, ..)| *name == story.claim) {
        story.clause = (*clause).into();
    }
    story.lanes =
        start.nodes.iter().map(|node| Lane { name: node.key.to_string(), kind: LaneKind::Node }).collect();
    story.start.lanes = views(start);
    let mut before = start;
    for (step, (action, after)) in story.steps.iter_mut().zip(steps) {
        step.events = events(before, action, after);
        step.scene.lanes = views(after);
        step.scene.landmark = figure_8(before, action, after);
        before = after;
    }
}

/// Names the two steps of Raft's Figure 8 that the commit rule forbids.
fn figure_8(before: &State, action: &Action, after: &State) -> Option<String> {
    let (id, history) = (usize::from(action.node()), &after.history);
    let (node, last) = (&after.nodes[id], history.committed.last()?);
    let record = format!("{}@{}", last.value, last.epoch);
    if last.epoch == *history.committed_in.last()? {
        None
    } else if history.committed != before.history.committed {
        Some(format!(
            "Figure 8 (c): {} commits {record}, of an earlier epoch, because a majority has it",
            node.key
        ))
    } else {
        let overwrites =
            node.is_leader() && !before.nodes[id].is_leader() && !node.log.starts_with(&history.committed);
        overwrites
            .then(|| format!("Figure 8 (d): {} leads without {record}, and will overwrite it", node.key))
    }
}

fn events(before: &State, action: &Action, after: &State) -> Vec<Event> {
    let lane = usize::from(action.node());
    let (was, is) = (&before.nodes[lane], &after.nodes[lane]);
    let parts = |message: &Message| (message.from.id.into(), message.to.id.into(), message.to_string());
    let note = |mark, text: &str| Event::Note { lane, mark, text: text.into() };
    let mut events = match action {
        Action::Receive(message) | Action::Duplicate(message) => {
            let (from, to, text) = parts(message);
            vec![Event::Receive { from, to, text }]
        }
        Action::Lose(message) => {
            let (from, to, text) = parts(message);
            vec![Event::Lose { from, to, text }]
        }
        Action::Timeout(_) => vec![note(Mark::Timeout, &deed(action))],
        Action::Restart(_) | Action::LoseDisk(..) => vec![note(Mark::Restart, &deed(action))],
        Action::Append(..) | Action::ChangeVoters(..) => vec![note(Mark::Append, &deed(action))],
        _ if before.network == after.network => vec![note(Mark::Plain, &deed(action))],
        _ => Vec::new(),
    };
    if is.is_leader() && !was.is_leader() {
        events.push(note(Mark::Elected, &format!("is elected in epoch {}", is.epoch)));
    }
    if matches!(action, Action::Receive(_) | Action::Duplicate(_)) && !is.log.starts_with(&was.log) {
        let kept = was.log.iter().zip(&is.log).take_while(|(one, other)| one == other).count();
        events.push(note(Mark::Truncate, &format!("truncates its log at offset {kept}")));
    }
    if is.high_watermark != was.high_watermark && !matches!(action, Action::Restart(_) | Action::LoseDisk(..))
    {
        events.push(note(
            Mark::Commit,
            &format!("moves its high watermark from {} to {}", was.high_watermark, is.high_watermark),
        ));
    }
    if is.kafka.failed_to_start && !was.kafka.failed_to_start {
        events.push(note(Mark::Crash, "fails to start"));
    }
    let sent = after.network.difference(&before.network).map(parts);
    events.extend(sent.map(|(from, to, text)| Event::Send { from, to, text }));
    events
}

fn view(state: &State, node: &Node) -> LaneView {
    let role = match node.role {
        Role::Unattached => "unattached",
        Role::Prospective { .. } => "prospective",
        Role::Candidate { .. } => "candidate",
        Role::Leader { .. } => "leader",
        Role::Resigned => "resigned",
        Role::Follower { .. } => "follower",
    };
    let mut fields = vec![
        ("epoch".into(), node.epoch.to_string()),
        ("voted".into(), node.voted.map_or("-".into(), |voted| voted.to_string())),
        ("voters".into(), set(&node.voters)),
    ];
    fields.extend((state.history.snapshots > 0).then(|| ("log-start".into(), node.log_start.to_string())));
    let records = node
        .log
        .iter()
        .map(|record| RecordView { epoch: record.epoch.into(), value: record.value.to_string() });
    let log = LogView {
        records: records.collect(),
        high_watermark: Some(node.high_watermark as u64),
        flushed: (node.flushed < node.log.len()).then_some(node.flushed as u64),
    };
    LaneView { up: !node.kafka.failed_to_start, role: role.into(), fields, log: Some(log) }
}

fn set(voters: &VoterSet) -> String {
    let names: Vec<_> = voters.iter().map(|voter| voter.to_string().replace('n', "")).collect();
    format!("{{{}}}", names.join(","))
}

/// What the node does.
fn deed(action: &Action) -> String {
    match action {
        Action::Timeout(_) => "times out".into(),
        Action::SendVoteRequest(_, to) => format!("sends a vote request to {to}"),
        Action::SendBeginQuorumEpoch(_, to) => format!("sends BeginQuorumEpoch to {to}"),
        Action::Resign(_) => "resigns".into(),
        Action::SendEndQuorumEpoch(_, to) => format!("sends EndQuorumEpoch to {to}"),
        Action::Append(_, data) => format!("appends {}", Value::Data(*data)),
        Action::SendFetch(_) => "fetches".into(),
        Action::ChangeVoters(_, voters) => format!("changes the voters to {}", set(voters)),
        Action::TakeSnapshot(_) => "takes a snapshot".into(),
        Action::Flush(_) => "flushes a record".into(),
        Action::Restart(_) => "crashes and restarts".into(),
        Action::LoseDisk(..) => "loses its disk".into(),
        Action::Receive(message) => format!("receives from {}: {message}", message.from),
        Action::Duplicate(message) => format!("receives a copy from {}: {message}", message.from),
        Action::Lose(message) => format!("never receives from {}: {message}", message.from),
    }
}

impl Display for Action {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "n{} {}", self.node() + 1, deed(self))
    }
}

impl Display for ReplicaKey {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "n{}{}", self.id + 1, "'".repeat(self.directory.into()))
    }
}

impl Display for OffsetAndEpoch {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{} last-epoch={}", self.offset, self.epoch)
    }
}

impl Display for Value {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::LeaderChange => write!(out, "LC"),
            Self::Data(data) => write!(out, "x{data}"),
            Self::Voters(voters) => write!(out, "{}", set(voters)),
        }
    }
}

impl Display for Message {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let epoch = self.epoch;
        let vote = |pre_vote: &bool| if *pre_vote { "PreVote" } else { "Vote" };
        match &self.body {
            Body::VoteRequest { pre_vote, log_end } => {
                write!(out, "{} epoch={epoch} end={log_end}", vote(pre_vote))
            }
            Body::VoteGranted { pre_vote } => write!(out, "{}Granted epoch={epoch}", vote(pre_vote)),
            Body::FetchRequest { position } => write!(out, "Fetch epoch={epoch} offset={position}"),
            Body::FetchResponse { position, fetched, high_watermark } => {
                write!(out, "FetchResponse epoch={epoch} offset={position} hw={high_watermark} ")?;
                match fetched {
                    Fetched::Records(None) => write!(out, "[]"),
                    Fetched::Records(Some(record)) => write!(out, "[{}@{}]", record.value, record.epoch),
                    Fetched::DivergingEpoch(end) => write!(out, "diverging={end}"),
                    Fetched::SnapshotId(id) => write!(out, "snapshot={id}"),
                }
            }
            Body::FetchSnapshotRequest { id } => write!(out, "FetchSnapshot epoch={epoch} id={id}"),
            Body::FetchSnapshotResponse { id, snapshot } => {
                write!(out, "FetchSnapshotResponse epoch={epoch} id={id} found={}", snapshot.is_some())
            }
            other => write!(out, "{other:?} epoch={epoch}"),
        }
    }
}
