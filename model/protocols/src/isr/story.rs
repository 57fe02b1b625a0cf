//! Replication as a story, with one lane per replica and one for the controller.

use crate::check::Walk;
use crate::narration::{self, FAULTS_STOP, Narrator};
use crate::trace::{Event, Lane, LaneKind, LaneView, LogView, Mark, RecordView, Storyboard};

use super::readable::{VALUES, record_name};
use super::state::{
    ALTER, DIVERGING, EMPTY, FETCH, Follower, Message, NOBODY, Node, RECORDS, State, epoch_of, members,
    value_of,
};
use super::{Acks, Action, Isr};

impl Storyboard for Isr {
    #[inline]
    fn lanes(&self) -> Vec<Lane> {
        narration::lanes("n", self.bounds.nodes, &[("controller", LaneKind::Service)])
    }

    #[inline]
    fn view(&self, state: &State) -> Vec<LaneView> {
        let mut views: Vec<LaneView> =
            (0..self.bounds.nodes).map(|index| replica(state, index, self.bounds.nodes)).collect();
        views.push(controller(state));
        views
    }

    #[inline]
    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<Event> {
        Narrator::collect(self, before, after, |narrator| narrator.step(action))
    }

    #[inline]
    fn landmarks(&self, walk: &Walk<Self>) -> Vec<(usize, String)> {
        let alone = |state: &State| state.controller.isr.count_ones() == 1 && self.bounds.nodes > 1;
        let zombies = |state: &State| state.nodes.iter().filter(|node| node.leads()).count() > 1;
        if let Some(stages) = unclean_loss(&narration::states(walk)) {
            return stages;
        }
        let landmarks = [
            narration::landmark(walk, "last replica standing", alone),
            narration::landmark(walk, "empty ISR", |state| state.controller.isr == 0),
            narration::landmark(walk, "zombie leader", zombies),
        ];
        landmarks.into_iter().flatten().collect()
    }
}

/// Whether a step elects a replica from outside the ISR and the ELR.
#[inline]
fn is_unclean(before: &State, after: &State) -> bool {
    let (was, leader) = (&before.controller, after.controller.leader);
    leader != NOBODY && leader != was.leader && (was.isr | was.elr) & 1 << leader == 0
}

/// Moves a write before the election that loses it by design, if the outcome is the same.
#[inline]
pub(super) fn write_first(model: &Isr, walk: &Walk<Isr>) -> Option<Walk<Isr>> {
    let states = narration::states(walk);
    let election = states.windows(2).position(|pair| {
        is_unclean(pair[0], pair[1])
            || model.rules.acks == Acks::Leader && pair[0].controller.epoch != pair[1].controller.epoch
    })?;
    let write =
        walk.steps[election..].iter().position(|(action, _)| matches!(action, Action::Produce { .. }))?;
    let (mut steps, mut state) = (walk.steps.clone(), walk.start);
    steps[election..=election + write].rotate_right(1);
    for (action, after) in &mut steps {
        state = crate::family::outcomes(model, &state, *action, false).pop()?;
        *after = state;
    }
    (walk.loop_to.is_none() && states.last() == Some(&&state)).then_some(Walk {
        start: walk.start,
        steps,
        loop_to: None,
    })
}

/// The stages in which an unclean election loses an acknowledged record, if one does.
#[inline]
fn unclean_loss(states: &[&State]) -> Option<Vec<(usize, String)>> {
    let (elected, leader, lost) =
        (1..states.len()).filter(|at| is_unclean(states[at - 1], states[*at])).find_map(|at| {
            let leader = states[at].controller.leader;
            let node = &states[at].nodes[usize::from(leader)];
            let lost = states[at].ghost.acknowledged & !node.values_below(node.leo());
            (lost != 0).then_some((at, leader, lost))
        })?;
    let acknowledged = states.iter().position(|state| state.ghost.acknowledged & lost == lost)?;
    let leads = (elected..states.len()).find(|at| states[*at].nodes[usize::from(leader)].leads());
    let (before, leader, lost) = (&states[elected - 1].controller, name(leader), value_names(lost));
    let eligible = set(before.isr | before.elr);
    let mut stages = vec![
        (
            acknowledged,
            format!(
                "Acknowledged: the producer is told that {lost} is written, and {leader} does not have it"
            ),
        ),
        (
            elected,
            format!(
                "Unclean election: {leader} is not in sync. A clean election would choose from {eligible}, or wait"
            ),
        ),
    ];
    stages.extend(
        leads.map(|at| {
            (at, format!("Lost: {leader} leads without {lost}, and its followers will truncate it"))
        }),
    );
    Some(stages)
}

/// The records in a mask of values.
#[inline]
fn value_names(mask: u8) -> String {
    super::readable::value_names(mask).chars().map(String::from).collect::<Vec<_>>().join(" ")
}

#[inline]
fn name(node: u8) -> String {
    if node == NOBODY { "nobody".to_owned() } else { format!("n{}", node + 1) }
}

#[inline]
fn set(mask: u8) -> String {
    let names: Vec<String> = members(mask).map(name).collect();
    format!("{{{}}}", names.join(","))
}

#[inline]
fn replica(state: &State, index: u8, nodes: u8) -> LaneView {
    let node = &state.nodes[index as usize];
    let mut fields = Vec::new();
    let mut field = |name: &str, text: String| fields.push((name.to_owned(), text));
    if node.epoch != 0 {
        field("epoch", node.epoch.to_string());
    }
    if node.leads() {
        field("isr", set(node.isr()));
        if node.pending() != 0 {
            field("proposed", set(node.pending()));
        }
        field("partition epoch", node.partition_epoch.to_string());
        field("start", node.start.to_string());
        for other in (0..nodes).filter(|&other| other != index) {
            if let Some(known) = Follower::unpack(node.followers[other as usize]) {
                field(&format!("LEO of {}", name(other)), known.leo.to_string());
            }
        }
    }
    if node.status & super::state::TRUSTING != 0 {
        field("log check", "skipped".to_owned());
    }
    if node.is_unclean() {
        field("shutdown", "unclean".to_owned());
    }
    let role = match (node.is_up(), node.leads(), node.epoch) {
        (false, ..) => "down",
        (_, true, _) => "leader",
        (_, _, 0) => "unattached",
        _ => "follower",
    };
    let record = |&record: &u8| RecordView {
        epoch: u64::from(epoch_of(record)),
        value: VALUES[value_of(record) as usize].to_string(),
    };
    LaneView {
        up: node.is_up(),
        role: role.to_owned(),
        fields,
        log: Some(LogView {
            records: node.log[..node.leo() as usize].iter().map(record).collect(),
            high_watermark: Some(u64::from(node.high_watermark)),
            flushed: None,
        }),
    }
}

#[inline]
fn controller(state: &State) -> LaneView {
    let controller = &state.controller;
    let mut fields = Vec::new();
    let mut field = |name: &str, text: String| fields.push((name.to_owned(), text));
    field("epoch", controller.epoch.to_string());
    field("leader", name(controller.leader));
    field("isr", set(controller.isr));
    if controller.elr != 0 {
        field("elr", set(controller.elr));
    }
    if controller.fenced != 0 {
        field("fenced", set(controller.fenced));
    }
    field("partition epoch", controller.partition_epoch.to_string());
    if state.ghost.acknowledged != 0 {
        field("acknowledged", value_names(state.ghost.acknowledged));
    }
    if state.ghost.exposed != 0 {
        field("readable so far", value_names(state.ghost.exposed));
    }
    LaneView { up: true, role: String::new(), fields, log: None }
}

/// The label of a message, identical wherever it appears.
#[inline]
fn label(message: &Message) -> String {
    match message.kind() {
        FETCH => format!(
            "Fetch epoch={} offset={} last-epoch={} broker-epoch={}",
            message.epoch(),
            message.offset(),
            message.body,
            message.broker_epoch()
        ),
        RECORDS => {
            let records = if message.body == 0 { String::new() } else { record_name(message.body) };
            format!(
                "Records epoch={} offset={} [{records}] hw={}",
                message.epoch(),
                message.offset(),
                message.tail
            )
        }
        DIVERGING => format!(
            "Diverging epoch={} end={} last-epoch={} hw={}",
            message.epoch(),
            message.low(),
            message.high(),
            message.tail
        ),
        ALTER => {
            let brokers: Vec<String> = members(message.low())
                .map(|member| match message.member_epoch(member) {
                    0 => format!("{}:?", name(member)),
                    epoch => format!("{}:{epoch}", name(member)),
                })
                .collect();
            format!(
                "AlterPartition epoch={} version={} isr={{{}}}",
                message.epoch(),
                message.high(),
                brokers.join(",")
            )
        }
        _ => format!(
            "Ineligible epoch={} version={} isr={}",
            message.epoch(),
            message.high(),
            set(message.low())
        ),
    }
}

impl Narrator<'_, Isr, State> {
    #[inline]
    fn step(&mut self, action: &Action) {
        let handled = match *action {
            Action::HandleFetch { slot }
            | Action::HandleResponse { slot }
            | Action::HandleAlter { slot }
            | Action::HandleRefusal { slot } => Some(self.before.messages[slot as usize]),
            _ => None,
        };
        if let Some(message) = handled {
            self.receive(self.lane(message.from()), self.lane(message.to()), &label(&message));
        }
        self.narrate_cause(action);
        self.narrate_controller();
        for index in 0..self.controller_lane() {
            self.narrate_replica(index);
        }
        let fresh = self.after.ghost.acknowledged & !self.before.ghost.acknowledged;
        if fresh != 0 {
            let lane = handled.map_or(0, |message| self.lane(message.to()));
            let lane = if let Action::Produce { leader } = *action { self.addressee(leader) } else { lane };
            let lane = if let Action::Learn { node } = *action { self.lane(node) } else { lane };
            let names = value_names(fresh);
            let text = match self.model.rules.acks {
                Acks::None => format!("sends no response (acks=0), so {names} counts as acknowledged"),
                _ => format!("acknowledges {names} to the producer"),
            };
            self.note(lane, Mark::Commit, text);
        }
        self.narrate_network(handled);
    }

    /// Narrates the part of an action that no state change shows.
    #[inline]
    fn narrate_cause(&mut self, action: &Action) {
        match *action {
            Action::Produce { leader } if leader == NOBODY => {
                self.note(self.addressee(leader), Mark::Plain, "never receives a record that was sent")
            }
            Action::Shrink { leader, follower } => {
                let text = format!("finds {} lagging", name(follower));
                self.note(leader, Mark::Timeout, text);
            }
            Action::Expand { leader, follower } => {
                let text = format!("finds {} caught up", name(follower));
                self.note(leader, Mark::Plain, text);
            }
            Action::Learn { node } => self.narrate_metadata(node as usize),
            Action::HandleAlter { slot }
                if self.after.messages.contains(&self.before.messages[slot as usize]) =>
            {
                let text = "rejects the AlterPartition, but could still grant a copy of it";
                self.note(self.controller_lane(), Mark::Plain, text);
            }
            Action::Fence { node, .. } => {
                let again = self.after.controller.fenced & 1 << node == 0;
                let more = if again { " (it reconnects)" } else { "" };
                let text = format!("ends the session of {}{more}", name(node));
                self.note(self.controller_lane(), Mark::Expire, text);
            }
            Action::Unfence { node } => {
                let text = format!("unfences {} on its heartbeat", name(node));
                self.note(self.controller_lane(), Mark::Plain, text);
            }
            Action::ShutDown { node } => self.note(node, Mark::Crash, "shuts down cleanly"),
            Action::Crash { node, keep } => {
                let lost = self.before.nodes[node as usize].leo() - keep;
                let text = match lost {
                    0 => "crashes with its log intact".to_owned(),
                    1 => "crashes and loses a record".to_owned(),
                    lost => format!("crashes and loses {lost} records"),
                };
                self.note(node, Mark::Crash, text);
            }
            Action::Restart { node } => {
                let epoch = self.after.controller.broker_epochs[node as usize];
                let text = format!("starts with broker epoch {epoch}");
                self.note(node, Mark::Restart, text);
            }
            Action::Stabilise => self.note(self.controller_lane(), Mark::Plain, FAULTS_STOP),
            _ => {}
        }
    }

    #[inline]
    fn narrate_metadata(&mut self, node: usize) {
        let controller = &self.after.controller;
        let text = format!(
            "Metadata epoch={} leader={} isr={} version={}",
            controller.epoch,
            name(controller.leader),
            set(controller.isr),
            controller.partition_epoch
        );
        self.message(self.controller_lane(), node, &text);
    }

    #[inline]
    fn narrate_controller(&mut self) {
        let (before, after, lane) = (self.before.controller, self.after.controller, self.controller_lane());
        if before.isr != after.isr {
            self.note(lane, Mark::Plain, format!("sets the ISR to {}", set(after.isr)));
        }
        if before.elr != after.elr {
            self.note(lane, Mark::Plain, format!("sets the ELR to {}", set(after.elr)));
        }
        if before.leader != after.leader || before.epoch != after.epoch {
            if after.leader == NOBODY {
                self.note(lane, Mark::Deposed, "leaves the partition without a leader");
            } else {
                let how = if is_unclean(self.before, self.after) {
                    "in an unclean election"
                } else {
                    "in a clean election"
                };
                let text = format!("elects {} for epoch {} {how}", name(after.leader), after.epoch);
                self.note(lane, Mark::Elected, text);
            }
        }
    }

    #[inline]
    fn narrate_replica(&mut self, lane: usize) {
        let (before, after) = (self.before.nodes[lane], self.after.nodes[lane]);
        let crashed = before.is_up() && !after.is_up();
        self.narrate_role(lane, &before, &after, crashed);
        let (old, new) = (before.leo(), after.leo());
        if new > old {
            let text = format!("appends {}", record_name(after.log[old as usize]));
            self.note(lane, Mark::Append, text);
        }
        if new < old && !crashed {
            let cut: Vec<String> =
                before.log[new as usize..old as usize].iter().map(|&r| record_name(r)).collect();
            self.note(lane, Mark::Truncate, format!("truncates to {new}, dropping {}", cut.join(" ")));
        }
        if after.high_watermark > before.high_watermark {
            self.note(
                lane,
                Mark::Commit,
                narration::moves("high watermark", before.high_watermark, after.high_watermark),
            );
        }
    }

    #[inline]
    fn narrate_role(&mut self, lane: usize, before: &Node, after: &Node, crashed: bool) {
        if after.leads() && after.epoch != before.epoch {
            self.note(lane, Mark::Elected, format!("leads epoch {}", after.epoch));
        } else if before.leads() && !after.leads() && !crashed {
            self.note(lane, Mark::Deposed, format!("follows in epoch {}", after.epoch));
        } else if after.epoch > before.epoch {
            let leader = name(self.after.controller.leader_of(after.epoch));
            self.note(lane, Mark::Plain, format!("follows {leader} in epoch {}", after.epoch));
        }
    }

    /// Narrates new messages as sent, and those that vanished without being handled as lost.
    #[inline]
    fn narrate_network(&mut self, handled: Option<Message>) {
        let mut gone: Vec<Message> = present(self.before);
        let mut new: Vec<Message> = Vec::new();
        for message in present(self.after) {
            match gone.iter().position(|&old| old == message) {
                Some(at) => drop(gone.swap_remove(at)),
                None => new.push(message),
            }
        }
        if let Some(at) = gone.iter().position(|&message| Some(message) == handled) {
            gone.swap_remove(at);
        }
        for message in new {
            self.send(self.lane(message.from()), self.lane(message.to()), &label(&message));
        }
        gone.sort_unstable();
        for message in gone {
            self.lose(self.lane(message.from()), self.lane(message.to()), &label(&message));
        }
    }

    /// The lane that a record is sent to. One that reaches nobody was meant for the leader.
    #[inline]
    fn addressee(&self, receiver: u8) -> usize {
        self.lane(if receiver == NOBODY { self.before.controller.leader } else { receiver })
    }

    #[inline]
    fn controller_lane(&self) -> usize {
        self.model.bounds.nodes.into()
    }

    #[inline]
    fn lane(&self, node: u8) -> usize {
        if node == NOBODY { self.controller_lane() } else { node as usize }
    }
}

#[inline]
fn present(state: &State) -> Vec<Message> {
    state.messages.iter().copied().filter(|message| message.kind() != EMPTY).collect()
}
