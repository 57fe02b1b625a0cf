//! Renders a trace of the ensemble as a story, with one lane per server and ZooKeeper's packet names.

use super::Zab;
use super::action::Action;
use super::rules::{Commits, EpochWrite, Forwarding};
use super::state::{
    History, Mode, Plan, SERVERS_MAX, Server, State, Zxid, counter_of, epoch_of, ghost, phase,
};
use crate::narration::{self, FAULTS_STOP, Narrator};
use crate::trace::{Event, Lane, LaneView, LogView, Mark, RecordView, Storyboard};

/// The name for a server index: `n1` for 0.
#[inline]
pub(super) fn server_name(index: usize) -> String {
    format!("n{}", index + 1)
}

/// `x`, `y` and `z` for an epoch's transactions in order, or `0` after the counter overflowed.
#[inline]
fn value_name(zxid: Zxid) -> &'static str {
    ["0", "x", "y", "z"][usize::from(counter_of(zxid))]
}

/// A zxid's label: `x@2` for the first transaction of epoch 2, or `-` for none.
#[inline]
pub(super) fn zxid_name(zxid: Zxid) -> String {
    if zxid == 0 { "-".to_owned() } else { format!("{}@{}", value_name(zxid), epoch_of(zxid)) }
}

#[inline]
fn names(zxids: impl Iterator<Item = Zxid>) -> String {
    zxids.map(zxid_name).collect::<Vec<_>>().join(" ")
}

impl Storyboard for Zab {
    #[inline]
    fn lanes(&self) -> Vec<Lane> {
        narration::lanes("n", self.bounds.servers, &[])
    }

    #[inline]
    fn view(&self, state: &State) -> Vec<LaneView> {
        state.servers[..usize::from(self.bounds.servers)].iter().map(|server| self.view_of(server)).collect()
    }

    #[inline]
    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<Event> {
        Narrator::collect(self, before, after, |narrator| {
            narrator.cause(*action);
            for server in 0..usize::from(self.bounds.servers) {
                narrator.effects(*action, server);
            }
            narrator.packets_sent(*action);
        })
    }
}

impl Zab {
    #[inline]
    fn view_of(&self, server: &Server) -> LaneView {
        let role = match server.phase {
            phase::LOOKING => "looking",
            phase::DISCOVERING if self.bounds.is_full_election() => "leader",
            phase::REGISTERED if self.bounds.is_full_election() => "follower",
            phase::DISCOVERING => "leading, discovery",
            phase::SYNCHRONISING => "leading, synchronisation",
            phase::ESTABLISHED => "leader",
            phase::REGISTERED | phase::ACCEPTED | phase::REPEATING => "learner, discovery",
            phase::SERVING => "follower",
            phase::GONE => "stopped",
            _ => "learner, synchronisation",
        };
        let mut fields = vec![("epoch".to_owned(), server.current.to_string())];
        if !self.bounds.is_full_election() {
            fields.push(("accepted".to_owned(), server.accepted.to_string()));
        }
        if server.leads() && server.epoch > server.accepted.max(server.current) {
            fields.push(("proposed".to_owned(), server.epoch.to_string()));
        }
        if server.learns() {
            fields.push(("leader".to_owned(), server_name(usize::from(server.leader - 1))));
        }
        if server.unlisted != 0 {
            let unlisted = (0..server.log.len()).filter(|index| server.unlisted >> index & 1 == 1);
            fields.push(("unlisted".to_owned(), names(unlisted.map(|index| server.log.get(index)))));
        }
        if server.claimed != 0 {
            fields.push(("claims".to_owned(), zxid_name(server.claimed)));
        }
        if self.bounds.is_full_election() && server.is_up() {
            fields.push(("round".to_owned(), server.ballot.round().to_string()));
            fields.push(("vote".to_owned(), format!("n{}", server.ballot.vote())));
        }
        let flushed = server.log.common(server.disk);
        let record = |zxid| RecordView { epoch: epoch_of(zxid).into(), value: value_name(zxid).to_owned() };
        LaneView {
            up: server.is_up(),
            role: role.to_owned(),
            fields,
            log: Some(LogView {
                records: server.log.zxids().map(record).collect(),
                high_watermark: (server.delivered > 0).then_some(server.delivered.into()),
                flushed: (flushed < server.log.len()).then_some(flushed.into()),
            }),
        }
    }

    /// The label for a synchronisation, without its first packet if that arrives separately.
    #[inline]
    fn sync_text(&self, leader: &Server, plan: Plan) -> String {
        let listed = (plan.from..plan.to).filter(|index| leader.unlisted >> index & 1 == 0);
        let sent = names(listed.map(|index| leader.log.get(index)));
        let epoch = leader.epoch;
        match (self.opens_alone(plan), plan.mode) {
            (false, mode) => format!("{} [{sent}] NEWLEADER epoch={epoch}", mode.name()),
            (true, Mode::Snap) => format!("NEWLEADER epoch={epoch}"),
            (true, _) => format!("[{sent}] NEWLEADER epoch={epoch}"),
        }
    }
}

/// The label for a synchronisation's first packet, when it arrives separately.
#[inline]
fn opening_text(leader: &Server, plan: Plan) -> String {
    let zxid = match plan.mode {
        Mode::Trunc if plan.from == 0 => 0,
        Mode::Trunc => leader.log.get(plan.from - 1),
        Mode::Diff => leader.log.prefix(plan.to).last(),
        Mode::Snap => return format!("SNAP [{}]", names(leader.log.prefix(plan.to).zxids())),
    };
    format!("{} {}", plan.mode.name(), zxid_name(zxid))
}

#[inline]
fn follower_info(server: &Server) -> String {
    format!("FOLLOWERINFO accepted={}", server.accepted)
}

#[inline]
fn leader_info(leader: &Server) -> String {
    format!("LEADERINFO epoch={}", leader.epoch)
}

#[inline]
fn ack_epoch(learner: &Server) -> String {
    let last = zxid_name(learner.last());
    match learner.phase {
        phase::REPEATING => format!("ACKEPOCH epoch=- last={last}"),
        _ => format!("ACKEPOCH epoch={} last={last}", learner.current),
    }
}

impl Narrator<'_, Zab, State> {
    /// Narrates what triggered the step.
    #[inline]
    fn cause(&mut self, action: Action) {
        let before = self.before;
        let was = |server: u8| before.servers[usize::from(server)];
        match action {
            Action::Elect { leader, follower } | Action::Join { leader, follower } => {
                if matches!(action, Action::Elect { .. }) {
                    let text = format!("is elected with the vote of {}", server_name(follower.into()));
                    self.note(leader, Mark::Elected, text);
                } else {
                    let text = format!("finds the leader {}", server_name(leader.into()));
                    self.note(follower, Mark::Plain, text);
                }
                self.message(follower.into(), leader.into(), &follower_info(&was(follower)));
            }
            Action::LeaderInfo { learner } => self.learner_gets(learner, |leader, _| leader_info(leader)),
            Action::AckEpoch { learner, .. } => {
                self.leader_gets(learner, ack_epoch(&was(learner)));
                if self.after.servers[usize::from(learner)].phase == phase::LOOKING {
                    self.note(learner, Mark::Deposed, "is rejected: its history is more recent");
                }
            }
            Action::Sync { learner } => {
                self.learner_gets(learner, |leader, at| opening_text(leader, Plan::unpack(at.plan)))
            }
            Action::NewLeader { learner } | Action::CrashInSync { learner } => {
                let model = self.model;
                self.learner_gets(learner, |leader, at| model.sync_text(leader, Plan::unpack(at.plan)));
                if matches!(action, Action::CrashInSync { .. }) {
                    let epoch_first = model.rules.epoch_write == EpochWrite::BeforeTransactions;
                    let wrote = if epoch_first { "its current epoch" } else { "the transactions" };
                    self.note(learner, Mark::Crash, format!("crashes after writing {wrote}"));
                    self.note(learner, Mark::Restart, "restarts");
                }
            }
            Action::AckNewLeader { learner } => {
                let epoch = before.servers[before.leader_of(learner.into())].epoch;
                self.leader_gets(learner, format!("ACK epoch={epoch}"));
            }
            Action::UpToDate { learner } => self.learner_gets(learner, |_, _| "UPTODATE".to_owned()),
            Action::Propose { leader } => self.note(leader, Mark::Plain, "receives a client request"),
            Action::Proposal { learner } => {
                let proposal = |leader: &Server, at: &Server| proposal(leader.log.get(at.received));
                self.learner_gets(learner, proposal);
            }
            Action::Log { leader } => {
                let text = format!("has {} on disk", zxid_name(was(leader).log.last()));
                self.note(leader, Mark::Plain, text);
            }
            Action::Ack { learner } => {
                let leader = before.servers[before.leader_of(learner.into())];
                self.leader_gets(learner, format!("ACK {}", zxid_name(leader.log.get(was(learner).acked))));
            }
            Action::Commit { learner } => {
                self.learner_gets(learner, |leader, at| commit(leader.log.get(at.told)))
            }
            Action::Disconnect { learner } => self.note(learner, Mark::Timeout, "loses its leader"),
            Action::GiveUp { leader } => self.note(leader, Mark::Deposed, "stops leading"),
            Action::Restart { server } => {
                let (was, is) = (was(server), self.after.servers[usize::from(server)]);
                let lost = was.log.zxids().filter(|zxid| !is.log.contains(*zxid));
                let lost = names(lost);
                let text =
                    if lost.is_empty() { "crashes".to_owned() } else { format!("crashes, losing {lost}") };
                self.note(server, Mark::Crash, text);
                self.note(server, Mark::Restart, "restarts");
            }
            Action::Notify { from, to } => {
                let sender = was(from);
                let vote = format!("n{} round={}", sender.ballot.vote(), sender.ballot.round());
                let text = match sender.phase {
                    phase::LOOKING => format!("LOOKING vote={vote}"),
                    phase::REGISTERED => format!("FOLLOWING leader={vote}"),
                    _ => format!("LEADING leader={vote}"),
                };
                self.message(from.into(), to.into(), &text);
            }
            Action::Decide { server, leader } => {
                if usize::from(leader) == usize::from(server) + 1 {
                    self.note(server, Mark::Elected, "has the votes of a quorum, and leads");
                } else {
                    self.note(server, Mark::Plain, format!("follows n{leader}"));
                }
            }
            Action::Abandon { server } => {
                self.note(server, Mark::Timeout, "times out and looks for a leader again")
            }
            Action::Stabilise { stopped } => {
                if stopped != 0 {
                    self.note(stopped - 1, Mark::Crash, "stops for good");
                }
                self.note(u8::from(stopped == 1), Mark::Plain, FAULTS_STOP);
            }
        }
    }

    /// Narrates the step's effects on one server.
    #[inline]
    fn effects(&mut self, action: Action, server: usize) {
        let (was, is) = (self.before.servers[server], self.after.servers[server]);
        let crashed =
            matches!(action, Action::Restart { .. } | Action::CrashInSync { .. } | Action::Stabilise { .. });
        if was.learns()
            && is.phase == phase::LOOKING
            && matches!(
                action,
                Action::GiveUp { .. }
                    | Action::Restart { .. }
                    | Action::Proposal { .. }
                    | Action::Commit { .. }
            )
        {
            self.note(server, Mark::Timeout, "leaves its leader");
        }
        if was.accepted != is.accepted && is.is_up() {
            self.note(server, Mark::Plain, format!("accepts epoch {}", is.accepted));
        }
        if was.current != is.current && is.is_up() {
            self.note(server, Mark::Plain, format!("enters epoch {}", is.current));
        }
        if !crashed && !is.log.starts_with(was.log) {
            let kept = was.log.common(is.log);
            self.note(server, Mark::Truncate, format!("loses {}", tail(was.log, kept)));
        }
        let end = was.log.common(is.log);
        if !crashed && is.log.len() > end {
            self.note(server, Mark::Append, format!("appends {}", tail(is.log, end)));
        }
        if is.phase == phase::ESTABLISHED && was.phase != is.phase {
            self.note(server, Mark::Elected, format!("is established in epoch {}", is.epoch));
        }
        if is.delivered > was.delivered {
            let delivered = tail(is.log.prefix(is.delivered), was.delivered);
            self.note(server, Mark::Commit, format!("delivers {delivered}"));
        }
        let new_flags = self.after.stain & !self.before.stain;
        if new_flags & ghost::STREAM_BROKEN != 0 && was.learns() && was != is {
            self.note(server, Mark::Plain, "gets a packet that does not continue its log");
        }
    }

    /// Narrates the packets that this step sends and a later one delivers.
    #[inline]
    fn packets_sent(&mut self, action: Action) {
        if self.model.bounds.is_full_election() {
            return;
        }
        for learner in 0..SERVERS_MAX {
            let (was, is) = (self.before.servers[learner], self.after.servers[learner]);
            if !is.learns() {
                continue;
            }
            let leader = usize::from(is.leader - 1);
            let (led, leads) = (self.before.servers[leader], self.after.servers[leader]);
            let moved = was.phase != is.phase;
            match is.phase {
                phase::REGISTERED if moved => self.send(leader, learner, &leader_info(&leads)),
                phase::ACCEPTED | phase::REPEATING if moved => self.send(learner, leader, &ack_epoch(&is)),
                phase::SYNCING | phase::SYNCED if moved && was.phase != phase::SYNCING => {
                    let plan = Plan::unpack(is.plan);
                    if self.model.opens_alone(plan) {
                        self.send(leader, learner, &opening_text(&leads, plan));
                    }
                    self.send(leader, learner, &self.model.sync_text(&leads, plan));
                    if self.model.rules.forwarding != Forwarding::SinceAck {
                        for zxid in leads.log.zxids().skip(plan.to.into()) {
                            self.send(leader, learner, &proposal(zxid));
                        }
                    }
                }
                phase::READY if moved => self.send(learner, leader, &format!("ACK epoch={}", leads.epoch)),
                phase::JOINED if moved => {
                    self.send(leader, learner, "UPTODATE");
                    if self.model.rules.forwarding == Forwarding::Overlapping && is.received < is.log.len() {
                        self.send(leader, learner, &proposal(is.log.last()));
                    }
                }
                _ => {}
            }
            if matches!(action, Action::Proposal { .. }) && is.received > was.received {
                self.send(learner, leader, &format!("ACK {}", zxid_name(leads.log.get(was.received))));
            }
            // The leader's broadcasts to the learners that it forwards to.
            let forwards = |late: bool| is.phase >= if late { phase::JOINED } else { phase::SYNCING };
            if leads.log.len() > led.log.len()
                && forwards(self.model.rules.forwarding == Forwarding::SinceAck)
            {
                self.send(leader, learner, &proposal(leads.log.last()));
            }
            let commits = led.phase == phase::ESTABLISHED && leads.delivered > led.delivered;
            if commits && forwards(self.model.rules.commits == Commits::SinceAck) {
                for zxid in leads.log.prefix(leads.delivered).zxids().skip(led.delivered.into()) {
                    self.send(leader, learner, &commit(zxid));
                }
            }
        }
    }

    /// Narrates a learner receiving a packet from its leader.
    #[inline]
    fn learner_gets(&mut self, learner: u8, text: impl Fn(&Server, &Server) -> String) {
        let leader = self.before.leader_of(learner.into());
        let text = text(&self.before.servers[leader], &self.before.servers[usize::from(learner)]);
        self.receive(leader, learner, &text);
    }

    /// Narrates a leader receiving a packet from a learner.
    #[inline]
    fn leader_gets(&mut self, learner: u8, text: String) {
        self.receive(learner, self.before.leader_of(learner.into()), &text);
    }
}

#[inline]
fn proposal(zxid: Zxid) -> String {
    format!("PROPOSAL {}", zxid_name(zxid))
}

#[inline]
fn commit(zxid: Zxid) -> String {
    format!("COMMIT {}", zxid_name(zxid))
}

/// The transactions of `log` from `index` on.
#[inline]
fn tail(log: History, index: u8) -> String {
    names(log.zxids().skip(index.into()))
}
