//! What each action does.

use super::Zab;
use super::action::Action;
use super::rules::{Commits, EpochProposal, EpochWrite, FailedSync, Forwarding, RepeatedProposal, SyncFlush};
use super::state::{
    History, Mode, Plan, SERVERS_MAX, Server, State, Zxid, counter_of, epoch_of, ghost, phase, zxid,
};

impl Zab {
    /// The state after `action`, or `None` if it changes nothing.
    pub(super) fn step(&self, before: &State, action: Action) -> Option<State> {
        let mut state = *before;
        match action {
            Action::Elect { leader, follower } => self.elect(&mut state, leader.into(), follower.into()),
            Action::Join { leader, follower } => register(&mut state, leader.into(), follower.into()),
            Action::LeaderInfo { learner } => accept_epoch(&mut state, learner.into()),
            Action::AckEpoch { learner, snapshot } => self.ack_epoch(&mut state, learner.into(), snapshot),
            Action::Sync { learner } => self.open_sync(&mut state, learner.into()),
            Action::NewLeader { learner } => self.new_leader(&mut state, learner.into()),
            Action::AckNewLeader { learner } => self.ack_new_leader(&mut state, learner.into()),
            Action::UpToDate { learner } => self.up_to_date(&mut state, learner.into()),
            Action::Propose { leader } => self.propose(&mut state, leader.into()),
            Action::Proposal { learner } => self.proposal(&mut state, learner.into()),
            Action::Log { leader } => {
                flush_proposals(&mut state.servers[usize::from(leader)]);
                self.try_to_commit(&mut state, leader.into());
            }
            Action::Ack { learner } => {
                state.servers[usize::from(learner)].acked += 1;
                let leader = state.leader_of(learner.into());
                self.try_to_commit(&mut state, leader);
            }
            Action::Commit { learner } => self.commit(&mut state, learner.into()),
            Action::Disconnect { learner } => self.leave(&mut state.servers[usize::from(learner)]),
            Action::GiveUp { leader } => self.give_up(&mut state, leader.into()),
            Action::Restart { server } => {
                self.crash(&mut state, server.into());
                state.restarts += 1;
            }
            Action::CrashInSync { learner } => {
                let learner = usize::from(learner);
                let leader = state.servers[state.leader_of(learner)];
                if self.rules.epoch_write == EpochWrite::BeforeTransactions {
                    state.servers[learner].current = leader.epoch;
                } else {
                    state.servers[learner].disk = self.synchronised(&leader, &state.servers[learner]).disk;
                }
                self.crash(&mut state, learner);
                state.restarts += 1;
            }
            Action::Notify { from, to } => self.notify(&mut state, from.into(), to.into()),
            Action::Decide { server, leader } => self.decide(&mut state, server.into(), leader),
            Action::Abandon { server } => abandon(&mut state, server.into()),
            Action::Stabilise { stopped } => {
                state.stable = 1;
                if stopped != 0 {
                    let stopped = usize::from(stopped - 1);
                    if !self.bounds.is_full_election() {
                        self.give_up(&mut state, stopped);
                    }
                    state.servers[stopped] = Server { phase: phase::GONE, ..bytemuck::Zeroable::zeroed() };
                }
            }
        }
        (state != *before).then_some(state)
    }

    /// Whether the history of `server` is more recent than that of `leader`, whose current epoch was `current`.
    pub(super) fn is_ahead(&self, server: &Server, current: u8, leader: &Server) -> bool {
        if self.rules.vote_epoch {
            (server.current, server.last()) > (current, leader.last())
        } else {
            server.last() > leader.last()
        }
    }

    /// The epoch that `leader` proposes once `other` has registered with it.
    pub(super) fn next_epoch(&self, leader: &Server, other: &Server) -> u8 {
        let own = leader.accepted + 1;
        match self.rules.epoch_proposal {
            EpochProposal::BeyondAll => own.max(other.accepted + 1),
            EpochProposal::NotBelowAll if other.accepted > own => other.accepted + 1,
            EpochProposal::NotBelowAll => own,
        }
    }

    fn elect(&self, state: &mut State, leader: usize, follower: usize) {
        let epoch = self.next_epoch(&state.servers[leader], &state.servers[follower]);
        if state.acknowledged >> epoch & 1 == 1 {
            state.stain |= ghost::EPOCH_AGAIN;
        }
        let leading = &mut state.servers[leader];
        leading.phase = phase::DISCOVERING;
        leading.leader = leader as u8 + 1;
        leading.epoch = epoch;
        leading.summary = leading.current + 1;
        if self.rules.epoch_stored_first {
            leading.accepted = epoch;
        }
        if !self.rules.epoch_quorum {
            leading.phase = phase::SYNCHRONISING;
            leading.current = epoch;
        }
        register(state, leader, follower);
    }

    fn ack_epoch(&self, state: &mut State, learner: usize, snapshot: bool) {
        let leader = state.leader_of(learner);
        let (leading, at) = (state.servers[leader], state.servers[learner]);
        if at.phase == phase::ACCEPTED && leading.summary != 0 {
            if self.is_ahead(&at, leading.summary - 1, &leading) {
                self.leave(&mut state.servers[learner]);
                return;
            }
            // With at most three servers, the leader and one learner are a quorum.
            debug_assert!(self.bounds.is_quorum(2), "a quorum of more than two waits for more");
            state.acknowledged |= 1 << leading.epoch;
            let leading = &mut state.servers[leader];
            leading.summary = 0;
            leading.current = leading.epoch;
            if leading.phase == phase::DISCOVERING {
                leading.phase = phase::SYNCHRONISING;
            }
        }
        let mut plan = self.plan(&state.servers[leader], &at);
        if snapshot {
            plan = Plan { mode: Mode::Snap, from: 0, ..plan };
            state.snapshots += 1;
        }
        let at = &mut state.servers[learner];
        at.plan = plan.pack();
        at.phase = if self.opens_alone(plan) { phase::SYNCING } else { phase::SYNCED };
    }

    /// Plans how a leader synchronises a learner. The leader knows only the learner's last zxid.
    pub(super) fn plan(&self, leader: &Server, learner: &Server) -> Plan {
        let to = if leader.phase == phase::ESTABLISHED { leader.delivered } else { leader.log.len() };
        let history = leader.log.prefix(to);
        let last = learner.last();
        if last == history.last() {
            return Plan { mode: Mode::Diff, from: to, to };
        }
        if last > history.last() {
            return Plan { mode: Mode::Trunc, from: to, to };
        }
        let from = history.zxids().take_while(|zxid| *zxid <= last).count() as u8;
        let known = last == 0 || history.contains(last);
        let mode = if known || !self.rules.truncation {
            Mode::Diff
        } else if epoch_of(history.get(from)) == epoch_of(last) {
            Mode::Trunc
        } else {
            Mode::Snap
        };
        Plan { mode, from: if mode == Mode::Snap { 0 } else { from }, to }
    }

    /// Handles the first packet of a synchronisation on its own.
    fn open_sync(&self, state: &mut State, learner: usize) {
        let leader = state.servers[state.leader_of(learner)];
        let had = state.servers[learner].log;
        let at = &mut state.servers[learner];
        let plan = Plan::unpack(at.plan);
        match plan.mode {
            Mode::Diff => at.claimed = leader.log.prefix(plan.to).last(),
            Mode::Trunc => {
                at.log = cut(at.log, &leader, plan);
                at.disk = cut(at.disk, &leader, plan);
                at.claimed = 0;
            }
            Mode::Snap => at.log = leader.log.prefix(plan.to),
        }
        at.phase = phase::SYNCED;
        note_loss(state, learner, had);
    }

    /// The learner after synchronisation, with the new history in memory and on disk.
    pub(super) fn synchronised(&self, leader: &Server, learner: &Server) -> Server {
        let plan = Plan::unpack(learner.plan);
        let mut after = Server { claimed: 0, ..*learner };
        if plan.mode == Mode::Snap {
            after.log = leader.log.prefix(plan.to);
            after.disk = after.log;
            after.unlisted = 0;
            return after;
        }
        for index in (plan.from..plan.to).filter(|index| leader.unlisted >> index & 1 == 0) {
            if !self.rules.sync_listed {
                after.unlisted |= 1 << after.log.len();
            }
            after.log = after.log.with(leader.log.get(index));
            after.disk = after.disk.with(leader.log.get(index));
        }
        after
    }

    fn new_leader(&self, state: &mut State, learner: usize) {
        let leader = state.servers[state.leader_of(learner)];
        let before = state.servers[learner];
        let mut after = self.synchronised(&leader, &before);
        if self.rules.sync_flush != SyncFlush::BeforeAck {
            after.disk = before.disk;
        }
        if self.rules.epoch_write != EpochWrite::AtUpToDate {
            after.current = leader.epoch;
        }
        if after.current != before.current {
            after.vouched = 0;
        }
        after.phase = phase::READY;
        state.servers[learner] = after;
        note_loss(state, learner, before.log);
    }

    fn ack_new_leader(&self, state: &mut State, learner: usize) {
        let leader = state.leader_of(learner);
        let leading = state.servers[leader];
        let at = &mut state.servers[learner];
        at.phase = phase::JOINED;
        at.plan = 0;
        let has = at.log.len();
        let again = has > 0 && epoch_of(at.log.last()) == leading.epoch;
        at.received = match self.rules.forwarding {
            Forwarding::SinceSync => has,
            Forwarding::Overlapping => has - u8::from(again),
            Forwarding::SinceAck => leading.log.len().max(has),
        };
        at.acked = at.received;
        at.told = match self.rules.commits {
            Commits::SinceSync => has,
            Commits::SinceAck if leading.phase == phase::ESTABLISHED => leading.delivered.max(has),
            Commits::SinceAck => has,
        };
        if leading.phase == phase::SYNCHRONISING {
            let joined = state.learners(leader).filter(|index| state.servers[*index].phase == phase::JOINED);
            if self.bounds.is_quorum(1 + joined.count()) {
                establish(state, leader);
            }
        }
    }

    fn up_to_date(&self, state: &mut State, learner: usize) {
        let epoch = state.servers[state.leader_of(learner)].epoch;
        let at = &mut state.servers[learner];
        at.phase = phase::SERVING;
        at.delivered = at.log.len();
        if self.rules.sync_flush == SyncFlush::AtUpToDate {
            at.disk = at.log;
        }
        if self.rules.epoch_write == EpochWrite::AtUpToDate {
            at.current = epoch;
        }
        note_delivery(state, learner, epoch);
    }

    /// The zxid of an established leader's next transaction, if it may propose one.
    pub(super) fn next_zxid(&self, leader: &Server) -> Option<Zxid> {
        let last = leader.log.last();
        if epoch_of(last) < leader.epoch {
            return Some(zxid(leader.epoch, 1));
        }
        if counter_of(last) < self.bounds.counter {
            return Some(last + 1);
        }
        let overflows = !self.rules.counter_limit && epoch_of(last) < 7;
        overflows.then(|| zxid(epoch_of(last) + 1, 0))
    }

    fn propose(&self, state: &mut State, leader: usize) {
        let leading = &mut state.servers[leader];
        if let Some(zxid) = self.next_zxid(leading) {
            leading.log = leading.log.with(zxid);
            state.transactions += 1;
        }
    }

    fn proposal(&self, state: &mut State, learner: usize) {
        let leader = state.servers[state.leader_of(learner)];
        let at = &mut state.servers[learner];
        let zxid = leader.log.get(at.received);
        at.received += 1;
        if !at.log.contains(zxid) {
            at.log = at.log.with(zxid);
            // Flushing this also flushes earlier writes.
            at.disk = if at.disk.0 == at.log.prefix(at.disk.len()).0 { at.log } else { at.disk.with(zxid) };
        } else if self.rules.repeated_proposal == RepeatedProposal::Refused {
            state.stain |= ghost::STREAM_BROKEN;
            self.leave(&mut state.servers[learner]);
        }
    }

    /// Commits, in order, the leader's transactions that a quorum has on disk.
    fn try_to_commit(&self, state: &mut State, leader: usize) {
        loop {
            let leading = &state.servers[leader];
            let index = leading.delivered;
            let zxid = leading.log.get(index);
            let has = |learner: &usize| {
                let at = &state.servers[*learner];
                let follows = usize::from(at.leader) == leader + 1 && at.phase == phase::SERVING;
                let vouched = !self.rules.acks_end && at.current == leading.epoch && at.vouched > index;
                *learner != leader && (vouched || follows && at.acked > index && at.log.contains(zxid))
            };
            let holding = (0..SERVERS_MAX).filter(has).count() + usize::from(leading.disk.contains(zxid));
            if zxid == 0 || !self.bounds.is_quorum(holding) {
                return;
            }
            let epoch = leading.epoch;
            state.servers[leader].delivered += 1;
            note_delivery(state, leader, epoch);
        }
    }

    fn commit(&self, state: &mut State, learner: usize) {
        let leader = state.servers[state.leader_of(learner)];
        let at = &mut state.servers[learner];
        let zxid = leader.log.get(at.told);
        at.told += 1;
        let next = at.log.get(at.delivered);
        if next == zxid {
            at.delivered += 1;
            note_delivery(state, learner, leader.epoch);
        } else if !at.log.prefix(at.delivered).contains(zxid) {
            state.stain |= ghost::STREAM_BROKEN;
            // The learner continues if no transaction is awaiting a commit, and leaves if a different one is.
            if next != 0 {
                self.leave(&mut state.servers[learner]);
            }
        }
    }

    /// Closes a server's link to its leader, so that it starts looking again. Its process keeps running.
    pub(super) fn leave(&self, server: &mut Server) {
        if !self.rules.acks_end && server.phase == phase::SERVING {
            server.vouched = server.vouched.max(server.acked);
        }
        let in_sync = matches!(server.phase, phase::SYNCING | phase::SYNCED);
        let unwritten = self.rules.sync_flush == SyncFlush::AtUpToDate
            && matches!(server.phase, phase::READY | phase::JOINED);
        if unwritten || in_sync && self.rules.failed_sync == FailedSync::DiskCounts {
            server.log = server.disk;
        } else if server.phase >= phase::READY && self.rules.sync_flush == SyncFlush::InItsOwnTime {
            server.disk = server.log;
        }
        server.look();
    }

    /// Makes a server step down if it leads, which closes its links and flushes its proposals.
    fn give_up(&self, state: &mut State, leader: usize) {
        let learners: [bool; SERVERS_MAX] =
            std::array::from_fn(|index| state.learners(leader).any(|learner| learner == index));
        for (server, learns) in state.servers.iter_mut().zip(learners) {
            if learns {
                self.leave(server);
            }
        }
        let at = &mut state.servers[leader];
        flush_proposals(at);
        at.look();
    }

    /// Crashes a server, which loses its memory and its links.
    fn crash(&self, state: &mut State, server: usize) {
        let disk = state.servers[server].disk;
        self.give_up(state, server);
        let at = &mut state.servers[server];
        (at.log, at.disk, at.delivered, at.claimed, at.unlisted) = (disk, disk, 0, 0, 0);
    }
}

/// Registers a server with a leader, which gets its accepted epoch and sends the new one.
fn register(state: &mut State, leader: usize, follower: usize) {
    let at = &mut state.servers[follower];
    at.phase = phase::REGISTERED;
    at.leader = leader as u8 + 1;
}

fn accept_epoch(state: &mut State, learner: usize) {
    let epoch = state.servers[state.leader_of(learner)].epoch;
    let at = &mut state.servers[learner];
    at.phase = if epoch > at.accepted { phase::ACCEPTED } else { phase::REPEATING };
    at.accepted = epoch;
}

/// Truncates a log according to the plan.
fn cut(log: History, leader: &Server, plan: Plan) -> History {
    if plan.from == 0 { History::default() } else { log.truncated(leader.log.get(plan.from - 1)) }
}

/// Flushes a leader's own proposals. Only then does its disk match its memory.
fn flush_proposals(leader: &mut Server) {
    if !leader.leads() {
        return;
    }
    for zxid in leader.log.zxids() {
        if epoch_of(zxid) >= leader.epoch && !leader.disk.contains(zxid) {
            leader.disk = leader.disk.with(zxid);
        }
    }
}

/// Establishes a leader once a quorum has its history, which commits that history.
fn establish(state: &mut State, leader: usize) {
    let leading = &mut state.servers[leader];
    leading.phase = phase::ESTABLISHED;
    leading.delivered = leading.log.len();
    let epoch = leading.epoch;
    if state.established >> epoch & 1 == 1 {
        state.stain |= ghost::SECOND_LEADER;
    }
    state.established |= 1 << epoch;
    note_delivery(state, leader, epoch);
}

/// Updates the ghost history if this server has delivered more than any before it.
fn note_delivery(state: &mut State, server: usize, epoch: u8) {
    let at = &state.servers[server];
    let delivered = at.log.prefix(at.delivered);
    if delivered.len() > state.delivered.len() && delivered.starts_with(state.delivered) {
        state.delivered = delivered;
        state.delivered_in = epoch;
    }
}

/// Sets a ghost flag if a running server has lost delivered transactions from the history that it `had`.
fn note_loss(state: &mut State, server: usize, had: History) {
    let at = &mut state.servers[server];
    let kept = at.log.common(had);
    if kept < at.delivered {
        at.delivered = kept;
        state.stain |= ghost::TAKEN_BACK;
    }
}

/// Makes a server start looking again in a new round.
fn abandon(state: &mut State, server: usize) {
    super::election::begin_round(&mut state.servers[server], server);
}
