//! Renders a trace of the cores as a story, with the model's lanes and the cores' actual events.

use highwater_core::zab::{Packet, RoleName};
use highwater_model::check::Walk;
use highwater_model::trace::{Event as StoryEvent, Lane, LaneView, Mark, Storyboard};

use super::ZabCores;
use super::server::{Event, Message, Server, id_of};
use super::state::State;
use super::step::{Action, members};

impl Storyboard for ZabCores {
    fn lanes(&self) -> Vec<Lane> {
        self.zab.lanes()
    }

    fn view(&self, state: &State) -> Vec<LaneView> {
        let views = self.zab.view(&self.picture(state)).into_iter();
        // The model tracks more about learners than a core exposes.
        let named = |(view, server): (LaneView, &Server)| LaneView { role: role_name(server), ..view };
        views.zip(self.all(state)).map(named).collect()
    }

    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<StoryEvent> {
        let mut events = Vec::new();
        let note =
            |lane: u8, mark, text: &str| StoryEvent::Note { lane: lane.into(), mark, text: text.to_owned() };
        match *action {
            Action::At { server, event } => {
                let (mark, text) = happened(event);
                events.push(note(server, mark, &text));
            }
            Action::Meet { set } => {
                let text =
                    if set.count_ones() > 1 { "takes part in an election" } else { "learns of a leader" };
                events.extend(members(set).map(|server| note(server, Mark::Plain, text)));
            }
            Action::Down { learner } => {
                let line = self.line(before, learner).expect("something arrives on it");
                let text = packet_text(self.messages.value(line.down[0]));
                events.push(StoryEvent::Receive { from: line.to.into(), to: learner.into(), text });
            }
            Action::Up { learner, .. } => {
                let line = self.line(before, learner).expect("something arrives on it");
                let text = packet_text(self.messages.value(line.up[0]));
                events.push(StoryEvent::Receive { from: learner.into(), to: line.to.into(), text });
            }
            Action::Break { learner } => {
                events.push(note(learner, Mark::Timeout, "the link to its leader breaks"));
            }
        }
        for (was, is) in self.all(before).zip(self.all(after)) {
            for (mark, text) in changes(was, is) {
                events.push(note(is.index, mark, &text));
            }
        }
        events
    }

    fn landmarks(&self, _: &Walk<Self>) -> Vec<(usize, String)> {
        Vec::new()
    }
}

impl ZabCores {
    /// Formats a state for display: the servers and the packets in flight.
    pub fn text(&self, state: &State) -> Vec<String> {
        let servers = self.all(state).map(|server| {
            let log: Vec<String> = server
                .core()
                .history()
                .runs()
                .iter()
                .map(|run| format!("{} to {}", run.begin(), run.end()))
                .collect();
            format!(
                "{} {} accepted={} current={} [{}] after {} committed={} flushed={} of {}",
                id_of(server.index),
                role_name(server),
                server.host.epochs.accepted,
                server.host.epochs.current,
                log.join(", "),
                server.core().history().base(),
                server.core().committed(),
                server.flushed(),
                server.logged()
            )
        });
        let lines =
            (0..self.bounds.servers).filter_map(|learner| Some((learner, self.line(state, learner)?)));
        let packets = lines.flat_map(|(learner, line)| {
            let text = move |from: u8, to: u8, message: &u64| {
                format!("{} -> {} {}", id_of(from), id_of(to), packet_text(self.messages.value(*message)))
            };
            let up = line.up.iter().map(move |message| text(learner, line.to, message));
            up.chain(line.down.iter().map(move |message| text(line.to, learner, message)))
        });
        servers.chain(packets).collect()
    }
}

fn role_name(server: &Server) -> String {
    format!("{:?}", server.core().role()).to_lowercase()
}

/// Describes the event that triggered a step.
fn happened(event: Event) -> (Mark, String) {
    match event {
        Event::Flushed => (Mark::Plain, "completes a flush".to_owned()),
        Event::Append => (Mark::Plain, "receives a client request".to_owned()),
        Event::Resign => (Mark::Timeout, "times out".to_owned()),
        Event::Restart { kept } => (Mark::Crash, format!("crashes, and restarts with {kept} transactions")),
        Event::Connected { to } => (Mark::Plain, format!("is connected to {}", id_of(to))),
        Event::Broken { .. } => (Mark::Plain, "loses a link".to_owned()),
    }
}

/// Describes how a step changed a server.
fn changes(was: &Server, is: &Server) -> Vec<(Mark, String)> {
    let mut changes = Vec::new();
    if was.core().role() != is.core().role() {
        let mark = match (was.core().role(), is.core().role()) {
            (_, RoleName::Leading) => Mark::Elected,
            (RoleName::Leading, _) => Mark::Deposed,
            _ => Mark::Plain,
        };
        let leader = is.core().leader().filter(|leader| *leader != id_of(is.index));
        let leader = leader.map(|leader| format!(" {leader}")).unwrap_or_default();
        changes.push((mark, format!("is {}{leader}", role_name(is))));
    }
    if was.host.epochs != is.host.epochs {
        let text = format!(
            "saves accepted epoch {}, current epoch {}",
            is.host.epochs.accepted, is.host.epochs.current
        );
        changes.push((Mark::Plain, text));
    }
    if !is.log().starts_with(was.log()) {
        changes.push((
            Mark::Truncate,
            format!("keeps {} of {} transactions", is.log().common(was.log()), was.logged()),
        ));
    } else if is.logged() > was.logged() {
        changes.push((
            Mark::Append,
            format!("has {} transactions, up to {}", is.logged(), is.core().history().last()),
        ));
    }
    if is.core().committed() != was.core().committed() {
        changes.push((Mark::Commit, format!("applies up to {}", is.core().committed())));
    }
    changes
}

/// Formats a packet with its ZooKeeper name and its fields.
fn packet_text(message: &Message) -> String {
    match message.packet {
        Packet::LearnerInfo { accepted, .. } => format!("FOLLOWERINFO accepted={accepted}"),
        Packet::LeaderInfo { epoch } => format!("LEADERINFO epoch={epoch}"),
        Packet::AckEpoch { current, last } => {
            let current = current.map_or("-".to_owned(), |current| current.to_string());
            format!("ACKEPOCH epoch={current} last={last}")
        }
        Packet::Diff { through } => format!("DIFF {through}"),
        Packet::Truncate { through } => format!("TRUNC {through}"),
        Packet::Snapshot { through } => format!("SNAP {through}"),
        Packet::Proposals(run) => format!("PROPOSAL {} to {}", run.begin(), run.end()),
        Packet::Commits(run) => format!("COMMIT {} to {}", run.begin(), run.end()),
        Packet::Informs(run) => format!("INFORM {} to {}", run.begin(), run.end()),
        Packet::NewLeader { epoch } => format!("NEWLEADER epoch={epoch}"),
        Packet::AckNewLeader { epoch } => format!("ACK of epoch {epoch}"),
        Packet::Acks(run) => format!("ACK {} to {}", run.begin(), run.end()),
        Packet::UpToDate => "UPTODATE".to_owned(),
        Packet::Ping { .. } => "PING".to_owned(),
    }
}
