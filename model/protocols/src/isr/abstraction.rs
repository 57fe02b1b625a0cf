//! The [abstraction](crate::check::Spec::abstraction) of a state. Each function argues why it loses no violation.

use bytemuck::Zeroable;

use super::Isr;
use super::state::{
    ALTER, DIVERGING, FETCH, Follower, GHOST_RECOVERED, GHOST_TRUNCATED, Message, NODES_MAX, RECORDS,
    RECORDS_MAX, REFUSED, State, UNCLEAN, value_of,
};
use super::step::{awaits_metadata, forget_leaders};

impl Isr {
    pub(super) fn abstract_state(&self, state: &mut State) {
        // Only witnesses read these.
        state.ghost.stain &= !(GHOST_TRUNCATED | GHOST_RECOVERED);
        raise_high_watermarks(state);
        for index in 0..self.bounds.nodes {
            // Nothing reads the old epoch of a replica that can only wait for a newer one.
            if awaits_metadata(state, index) {
                state.nodes[usize::from(index)].epoch = 0;
                self.follow_at_once(state, index);
            }
        }
        forget_leaders(state);
        for leader in 0..NODES_MAX {
            if state.nodes[leader].leads() {
                self.forget_followers(state, leader);
            }
        }
        if state.ghost.crashes == self.bounds.crashes {
            self.forget_crashes(state);
        }
        rename_values(state);
        state.sort_messages();
    }

    /// Forgets what a leader knows only in order to propose an ISR, once it never will.
    ///
    /// A follower's position then matters only if it can advance the high watermark. A fetch that brings neither side anything is
    /// dropped: its follower can send it again when it would.
    fn forget_followers(&self, state: &mut State, index: usize) {
        let (controller, mut leader) = (state.controller, state.nodes[index]);
        let is_current = leader.epoch == controller.epoch && usize::from(controller.leader) == index;
        let may_propose = is_current && self.may_change(state);
        if !may_propose || leader.start <= leader.high_watermark {
            leader.start = 0;
        }
        let is_refused = state
            .messages
            .iter()
            .any(|message| message.kind() == REFUSED && usize::from(message.to()) == index);
        if leader.partition_epoch < controller.partition_epoch && !is_refused {
            // It waits for newer metadata, whichever version it has. A pending removal has no effect until then.
            leader.partition_epoch = 0;
            if leader.maximal_isr() == leader.isr() {
                leader.isr_pending = leader.isr();
            }
        }
        let commits = |isr: u8| isr.count_ones() >= u32::from(self.min_isr());
        let counted = if commits(leader.isr()) { leader.maximal_isr() } else { 0 }
            | if is_current && commits(controller.isr) { controller.isr } else { 0 };
        let high_watermark = leader.high_watermark;
        let matters =
            |follower: usize, end: u8| may_propose || counted >> follower & 1 == 1 && end > high_watermark;
        for message in &mut state.messages {
            if message.kind() != FETCH || usize::from(message.to()) != index {
                continue;
            }
            let from = usize::from(message.from());
            let (sender, known) = (&state.nodes[from], Follower::unpack(leader.followers[from]));
            let told = Follower { leo: message.offset(), broker_epoch: message.broker_epoch() };
            let is_news = known != Some(told)
                && (matters(from, told.leo) || known.is_some_and(|known| matters(from, known.leo)));
            let is_awaited =
                sender.epoch == leader.epoch && controller.broker_epochs[from] == told.broker_epoch;
            if !is_news && (!is_awaited || sender.log == leader.log) {
                *message = Message::zeroed();
            }
        }
        for (follower, known) in leader.followers.iter_mut().enumerate() {
            if Follower::unpack(*known).is_some_and(|known| !matters(follower, known.leo)) {
                *known = 0;
            }
        }
        state.nodes[index] = leader;
    }

    /// Forgets the traces of crashes once there are no more.
    fn forget_crashes(&self, state: &mut State) {
        let may_restart = self.may_change(state);
        for index in 0..usize::from(self.bounds.nodes) {
            let (controller, bit) = (state.controller, 1 << index);
            if state.nodes[index].is_up() {
                // This only restricts further crashes.
                state.nodes[index].status &= !UNCLEAN;
                if controller.broker_epochs[index] > 1 {
                    reset_broker_epoch(state, index);
                }
            } else if (controller.isr | controller.elr) & bit == 0 && !may_restart {
                // It is gone for good, and only log matching reads its log. The last leader's log only grows, and stands in for a prefix.
                let log = state.nodes[index].log;
                let covers = |other: [u8; RECORDS_MAX]| {
                    log.iter().zip(other).all(|(&own, other)| own == 0 || own == other)
                };
                if state.nodes.get(usize::from(controller.leader)).is_some_and(|leader| {
                    leader.leads() && leader.epoch == controller.epoch && covers(leader.log)
                }) {
                    state.nodes[index].truncate(0);
                }
                state.nodes[index].status = 0;
                state.controller.fenced |= bit;
            }
        }
    }
}

/// Gives a broker epoch 1 again if nothing refers to an earlier one of its epochs. They are only compared with each other.
fn reset_broker_epoch(state: &mut State, index: usize) {
    let (current, id, mut reset) = (state.controller.broker_epochs[index], index as u8, *state);
    reset.controller.broker_epochs[index] = 1;
    for node in &mut reset.nodes {
        match Follower::unpack(node.followers[index]) {
            Some(known) if known.broker_epoch != current => return,
            Some(known) => node.followers[index] = Follower { broker_epoch: 1, ..known }.pack(),
            None => {}
        }
    }
    for message in &mut reset.messages {
        let (epoch, byte, shift) = match message.kind() {
            FETCH if message.from() == id => (message.broker_epoch(), &mut message.terms, 3),
            RECORDS | DIVERGING if message.to() == id => (message.broker_epoch(), &mut message.terms, 3),
            ALTER if message.member_epoch(id) != 0 => (message.member_epoch(id), &mut message.tail, 2 * id),
            _ => continue,
        };
        if epoch != current {
            return;
        }
        *byte ^= (current ^ 1) << shift;
    }
    *state = reset;
}

/// Tells every replica at once which of its records are acknowledged and were readable, so that responses need not.
///
/// The properties demand more of a higher high watermark, and one that is too high stays as it is. A leader also compares it with
/// a follower's position, but together with the start of its epoch, and only its own high watermark acknowledges records beyond that.
fn raise_high_watermarks(state: &mut State) {
    let committed = state.ghost.acknowledged & state.ghost.exposed;
    let is_committed = |record: u8| record != 0 && committed >> value_of(record) & 1 == 1;
    let mut known =
        state.nodes.map(|node| node.log.iter().take_while(|&&record| is_committed(record)).count() as u8);
    for message in &mut state.messages {
        let to = usize::from(message.to());
        match message.kind() {
            DIVERGING => {
                known[to] = known[to].min(message.low());
                message.tail = committed.count_ones() as u8;
            }
            RECORDS => {
                let end = message.offset() + u8::from(message.body != 0);
                let then = known[to] + u8::from(known[to] == message.offset() && is_committed(message.body));
                if message.tail.min(end) <= then {
                    *message =
                        if message.body == 0 { Message::zeroed() } else { Message { tail: 0, ..*message } };
                }
            }
            _ => {}
        }
    }
    for (node, known) in state.nodes.iter_mut().zip(known) {
        node.high_watermark = node.high_watermark.max(known);
    }
}

/// Numbers the values by the epochs of their records. One that is lost everywhere, and that no client saw, may be produced again.
fn rename_values(state: &mut State) {
    // The record of each value, from index 1.
    let mut records = [0; 8];
    let carried = state.messages.map(|message| if message.kind() == RECORDS { message.body } else { 0 });
    for log in [state.nodes[0].log, state.nodes[1].log, state.nodes[2].log, carried] {
        for record in log {
            records[usize::from(record & 7)] = record;
        }
    }
    let ghost = state.ghost;
    if records[..=usize::from(ghost.produced)].is_sorted_by(|one, other| one < other) {
        return;
    }
    let (mut names, mut renamed) =
        ([0; 8], super::Ghost { produced: 0, acknowledged: 0, exposed: 0, ..ghost });
    for value in 0..usize::from(ghost.produced) {
        let record = records[value + 1];
        if record != 0 {
            let rank = records.iter().filter(|other| (1..record).contains(*other)).count();
            names[value + 1] = record & !7 | (rank as u8 + 1);
            renamed.produced += 1;
            renamed.acknowledged |= (ghost.acknowledged >> value & 1) << rank;
            renamed.exposed |= (ghost.exposed >> value & 1) << rank;
        } else if (ghost.acknowledged | ghost.exposed) >> value & 1 == 1 {
            return;
        }
    }
    state.ghost = renamed;
    let carried = state
        .messages
        .iter_mut()
        .filter(|message| message.kind() == RECORDS)
        .map(|message| &mut message.body);
    for record in state.nodes.iter_mut().flat_map(|node| &mut node.log).chain(carried) {
        *record = names[usize::from(*record & 7)];
    }
}
