//! Trials of a Zab server. The copy is taken through an election and a handshake with its current history.

#[cfg(all(test, feature = "flaws"))]
mod tests;

use highwater_conformance_suite::checks::zab::discovery::EnteredEpoch;
use highwater_conformance_suite::checks::zab::sync::Serving;
use highwater_conformance_suite::checks::zab::vote::Elected;
use highwater_conformance_suite::checks::{Observation, Violation};
use highwater_conformance_suite::scenario::{Member, State};
use highwater_conformance_suite::targets::ensemble::Notice;
use highwater_core::zab::{
    Effect, Input, Link, Notification, Packet, RoleName, Run, ServerState, Timer, Vote, Zab,
};
use highwater_core::{Instant, Rng, ServerId, Zxid};

use super::{Check, pick};
use crate::checks::coordination::session::SyncEffects;
use crate::checks::zab::broadcast::{
    Commit, ExcessAcks, ExhaustedCounter, IdleLearners, StaleFlushEffects, UnexpectedPacket,
};
use crate::checks::zab::discovery::{self, EpochReply, LeaderInfoEffects, NewEpoch, PeerLooksAgain};
use crate::checks::zab::observed::{Voters, bit, wide};
use crate::checks::zab::safety::TruncationOfDelivered;
use crate::checks::zab::sync::FirstAppend;
use crate::checks::zab::vote::Decision;

/// No server in a schedule has this id.
const NON_MEMBER: ServerId = ServerId(200);

/// A copy of a server, and the effects of its last input.
#[derive(Clone)]
struct CoreCopy {
    core: Zab,
    now: Instant,
    effects: Vec<Effect>,
    /// The completion of the last flush it requested.
    flush: Option<Input>,
    /// The smallest set of other voters that forms a quorum with it.
    peers: Vec<ServerId>,
}

pub(super) fn run(core: &Zab, now: Instant, rng: &mut Rng) -> Check {
    let (config, history) = (core.config(), core.history());
    let mut peers = config.participants.clone();
    peers.retain(|id| *id != config.me);
    // The completion of a flush already in progress cannot be fabricated.
    if peers.is_empty()
        || peers == config.participants
        || history.flushed() < history.last()
        || core.leader().is_none()
    {
        return Ok(());
    }
    peers.truncate(config.participants.len() / 2);
    let mut copy = CoreCopy { core: core.clone(), now, effects: Vec::new(), flush: None, peers };
    copy.give(Input::Resign);
    let trials: [fn(CoreCopy) -> Check; 6] =
        [ignores_outsiders, gives_up, joins, follows, establishes, broadcasts];
    pick(rng, &trials)(copy)
}

fn link(peer: ServerId) -> Link {
    Link(u64::MAX - u64::from(peer.0))
}

fn member(id: ServerId) -> Member {
    Member(id.0)
}

impl CoreCopy {
    /// Checks what was observed of the copy after `input`.
    fn check(&self, input: &str, observation: impl Observation) -> Check {
        observation.check().map_err(|it| {
            let found = format!("{}, in a copy of {} after {input}", it.found, self.node());
            Violation { found, ..it }.into()
        })
    }

    fn node(&self) -> Member {
        member(self.core.config().me)
    }

    fn voters(&self) -> Voters {
        Voters::new(self.core.config().participants.iter().copied().map(member))
    }

    /// The set of the voters among `servers`.
    fn voters_among(&self, servers: &[ServerId]) -> u64 {
        let voters = servers.iter().filter(|id| self.core.config().participants.contains(id));
        voters.fold(0, |set, id| set | bit(member(*id)))
    }

    /// How many voters there are among itself and `learners`.
    fn count(&self, learners: &[ServerId]) -> usize {
        self.voters().among(bit(self.node()) | self.voters_among(learners))
    }

    fn drain(&mut self) {
        self.effects.clear();
        while let Some(effect) = self.core.poll() {
            if let Effect::Flush { through, turn } = effect {
                self.flush = Some(Input::Flushed { through, turn });
            }
            self.effects.push(effect);
        }
    }

    fn give(&mut self, input: Input) {
        self.core.handle(self.now, input);
        self.drain();
    }

    fn end_flush(&mut self) {
        if let Some(flushed) = self.flush.take() {
            self.give(flushed);
        }
    }

    fn hear(&mut self, from: &[ServerId], packet: Packet) {
        for peer in from {
            self.give(Input::Packet { link: link(*peer), packet });
        }
    }

    fn after(&self, from: &[ServerId], packet: Packet) -> Self {
        let mut after = self.clone();
        after.hear(from, packet);
        after
    }

    /// Checks the outcome of an election in which only `voters` have voted, all for `candidate`.
    fn check_election(&self, input: &str, voters: &[ServerId], candidate: ServerId) -> Check {
        let Some(leader) = self.core.leader().map(member) else { return Ok(()) };
        let (node, round, all) = (self.node(), self.core.round(), &self.core.config().participants);
        self.check(
            input,
            Elected { node, leader, voters: &Vec::from_iter(all.iter().copied().map(member)) },
        )?;
        let heard = voters.iter().filter(|id| all.contains(id)).map(|from| Notice {
            from: member(*from),
            to: node,
            state: State::Looking,
            leader: member(candidate),
            round,
            epoch: self.core.epochs().current.into(),
            zxid: wide(self.core.history().last()),
        });
        let heard = &Vec::from_iter(heard);
        self.check(input, Decision { node, leader, round, voters: self.voters(), heard, voted_for: node })
    }

    /// Checks the epoch of a leader to which these learners have connected, each with its accepted epoch.
    fn check_new_epoch(&self, input: &str, learners: impl Iterator<Item = (ServerId, u32)>) -> Check {
        let learners = learners.filter(|(id, _)| *id != NON_MEMBER);
        let learners = &Vec::from_iter(learners.map(|(id, accepted)| (member(id), accepted.into())));
        let epoch = self.core.epochs().accepted.into();
        self.check(input, NewEpoch { leader: self.node(), epoch, voters: self.voters(), learners })
    }

    /// Gives a further copy a packet that makes a learner leave.
    fn try_unexpected(&self, name: &str, leader: &[ServerId], packet: Packet) -> Check {
        self.check(name, UnexpectedPacket { role: self.after(leader, packet).core.role() })
    }

    /// Makes `voters` vote for `leader`, which has the best history.
    fn vote(&mut self, voters: &[ServerId], leader: ServerId) {
        let epoch = self.core.epochs().current + u32::from(leader != self.core.config().me);
        let vote = Some(Vote { epoch, zxid: self.core.history().last(), leader });
        let notification = Notification { state: ServerState::Looking, vote, round: self.core.round() };
        for from in voters {
            self.give(Input::Notification { from: *from, notification });
        }
        self.core.expire(self.now, Timer::Conclude);
        self.drain();
    }

    /// Elects the first peer and connects to it.
    fn connect(&mut self) -> [ServerId; 1] {
        let to = self.peers[0];
        self.vote(&self.peers.clone(), to);
        self.give(Input::Connected { link: link(to), to });
        [to]
    }

    fn introduce(&mut self, learners: &[ServerId], accepted: u32) {
        for from in learners {
            let observer = self.core.config().observers.contains(from);
            self.hear(&[*from], Packet::LearnerInfo { from: *from, observer, accepted });
        }
    }

    /// Voters that are one short of a quorum, each listed twice, and all observers.
    fn minority(&self) -> Vec<ServerId> {
        [&self.peers[1..], &self.peers[1..], &self.core.config().observers].concat()
    }
}

fn ignores_outsiders(mut copy: CoreCopy) -> Check {
    for outsider in copy.core.config().observers.iter().copied().chain([NON_MEMBER]) {
        let mut after = copy.clone();
        after.vote(&copy.peers, outsider);
        after.check_election("votes for a server that is not a voter", &copy.peers, outsider)?;
    }
    let (voters, me) = ([&copy.minority()[..], &[NON_MEMBER]].concat(), copy.core.config().me);
    copy.vote(&voters, me);
    copy.check_election("repeated votes and votes of outsiders", &voters, me)
}

fn gives_up(copy: CoreCopy) -> Check {
    let from = copy.peers[0];
    for leader in [copy.core.config().me, from] {
        let mut after = copy.clone();
        after.vote(&copy.peers, leader);
        let notification =
            Notification { state: ServerState::Looking, vote: None, round: after.core.round() + 1 };
        after.give(Input::Notification { from, notification });
        copy.check("its election", PeerLooksAgain { peer: member(from), leader: after.core.leader() })?;
    }
    Ok(())
}

fn joins(mut copy: CoreCopy) -> Check {
    let (leader, accepted, last) = (copy.connect(), copy.core.epochs().accepted, copy.core.history().last());
    for (proposed, name) in [
        (accepted, "LEADERINFO of its accepted epoch"),
        (accepted.saturating_sub(1), "LEADERINFO of an earlier epoch"),
    ] {
        for effect in copy.after(&leader, Packet::LeaderInfo { epoch: proposed }).effects {
            let current = match effect {
                Effect::Send { packet: Packet::AckEpoch { current, .. }, .. } => current.map(u64::from),
                Effect::Send { .. } => None,
                _ => continue,
            };
            copy.check(name, EpochReply { proposed: proposed.into(), accepted: accepted.into(), current })?;
        }
    }
    let epoch = accepted + 1;
    copy.hear(&leader, Packet::LeaderInfo { epoch });
    copy.check("LEADERINFO of a later epoch", LeaderInfoEffects(&copy.effects))?;
    let committed = copy.core.committed();
    if committed.counter > 1 {
        let through = Zxid { counter: committed.counter - 1, ..committed };
        let after = copy.after(&leader, Packet::Truncate { through }).core.history().last();
        copy.check("TRUNC of what it has delivered", TruncationOfDelivered { before: last, after })?;
    }
    for (next, early, name) in [
        (None, Packet::NewLeader { epoch }, "NEWLEADER before any history"),
        (
            Some(Packet::Diff { through: last }),
            Packet::NewLeader { epoch: epoch + 1 },
            "NEWLEADER of another epoch",
        ),
        (None, Packet::UpToDate, "UPTODATE before NEWLEADER"),
    ] {
        next.into_iter().for_each(|packet| copy.hear(&leader, packet));
        copy.try_unexpected(name, &leader, early)?;
    }
    Ok(())
}

fn follows(mut copy: CoreCopy) -> Check {
    let (leader, epoch, last) = (copy.connect(), copy.core.epochs().accepted + 1, copy.core.history().last());
    let one = |counter| Run::one(Zxid { epoch, counter });
    for packet in [
        Packet::LeaderInfo { epoch },
        Packet::Diff { through: last },
        Packet::NewLeader { epoch },
        Packet::UpToDate,
        Packet::Proposals(one(1)),
    ] {
        copy.hear(&leader, packet);
    }
    // It may insist on a snapshot.
    if copy.core.role() != RoleName::Following {
        return Ok(());
    }
    for (packet, name) in [
        (Packet::Proposals(one(3)), "a proposal after a gap"),
        (Packet::Proposals(Run { epoch: epoch + 1, ..one(1) }), "a proposal of a later epoch"),
        (Packet::Commits(one(2)), "the commit of a proposal that it lacks"),
        (Packet::Truncate { through: last }, "TRUNC while it serves"),
    ] {
        copy.try_unexpected(name, &leader, packet)?;
    }
    // It rejoins and gets the same proposal again, while the flush of the truncated one is still in progress.
    let stale = copy.flush.take();
    copy.give(Input::Resign);
    copy.connect();
    for packet in [
        Packet::LeaderInfo { epoch },
        Packet::Truncate { through: last },
        Packet::Proposals(one(1)),
        Packet::NewLeader { epoch },
    ] {
        copy.hear(&leader, packet);
    }
    copy.flush = stale;
    copy.end_flush();
    copy.check("a flush from before a truncation", StaleFlushEffects(&copy.effects))
}

fn establishes(mut copy: CoreCopy) -> Check {
    let (peers, minority, own, last) =
        (copy.peers.clone(), copy.minority(), copy.core.epochs(), copy.core.history().last());
    copy.vote(&peers, copy.core.config().me);
    // The voters of the minority once each, and the observers.
    let others = &minority[peers.len() - 1..];
    let introduced = || others.iter().map(|id| (*id, own.accepted));
    let mut few = copy.clone();
    few.introduce(&[others, &[NON_MEMBER]].concat(), own.accepted);
    if few.core.epochs() != own {
        few.check_new_epoch("FOLLOWERINFO from a minority", introduced())?;
    }
    copy.introduce(&peers[..1], own.accepted + 2);
    copy.introduce(others, own.accepted);
    copy.check_new_epoch(
        "FOLLOWERINFO with a later epoch",
        introduced().chain([(peers[0], own.accepted + 2)]),
    )?;
    let (node, epoch, voters) = (copy.node(), copy.core.epochs().accepted, copy.voters().count());
    let longer = Zxid { counter: last.counter + 1, ..last };
    for (from, current, reported, name) in [
        (&minority, Some(own.current), last, "ACKEPOCH from a minority"),
        (&peers, None, last, "ACKEPOCH from learners that had accepted the epoch before"),
        (&peers, Some(own.current + 1), Zxid::ZERO, "ACKEPOCH from learners of a later epoch"),
        (&peers, Some(own.current), longer, "ACKEPOCH from learners with a longer history"),
    ] {
        let entered = copy.after(from, Packet::AckEpoch { current, last: reported }).core.epochs().current;
        if entered != own.current {
            let counts =
                discovery::counts(current.map(u64::from), wide(reported), (own.current.into(), wide(last)));
            let accepted = copy.count(if counts { from } else { &[] });
            copy.check(name, EnteredEpoch { node, epoch: entered.into(), voters, accepted })?;
        }
    }
    let learners = [&peers[..], &copy.core.config().observers].concat();
    copy.hear(&learners, Packet::AckEpoch { current: Some(own.current), last });
    for (from, acked, name) in [
        (&minority, epoch, "a minority acknowledged NEWLEADER"),
        (&peers, epoch - 1, "NEWLEADER of another epoch was acknowledged"),
    ] {
        if copy.after(from, Packet::AckNewLeader { epoch: acked }).core.established().is_some() {
            let synchronised = copy.count(if acked == epoch { from } else { &[] });
            copy.check(name, Serving { node, epoch: epoch.into(), voters, synchronised })?;
        }
    }
    Ok(())
}

fn broadcasts(mut copy: CoreCopy) -> Check {
    let (peers, own, last) = (copy.peers.clone(), copy.core.epochs(), copy.core.history().last());
    let learners = [&peers[..], &copy.core.config().observers].concat();
    copy.vote(&peers, copy.core.config().me);
    copy.introduce(&learners, own.accepted);
    copy.hear(&learners, Packet::AckEpoch { current: Some(own.current), last });
    copy.hear(&learners, Packet::AckNewLeader { epoch: copy.core.epochs().accepted });
    let appended = copy.core.append(copy.now, 2).ok();
    copy.check("a handshake with a quorum", FirstAppend(appended))?;
    let run = appended.expect("the check requires a run");
    copy.give(Input::Sync { token: 0 });
    let on_sync = copy.effects.clone();
    copy.end_flush();
    let minority = copy.minority();
    let committed = copy.after(&minority, Packet::Acks(run)).core.committed();
    if committed != last {
        let (leader, voters, acked) = (copy.node(), copy.voters(), copy.voters_among(&minority));
        let is_durable = &|zxid| zxid <= wide(copy.core.history().flushed());
        let commit = Commit { leader, zxid: wide(committed), voters, acked, is_durable };
        copy.check("acknowledgements from a minority", commit)?;
    }
    let committed = copy.after(&peers, Packet::Acks(Run { last: run.last + 1, ..run })).core.committed();
    copy.check("acknowledgements beyond its log", ExcessAcks { committed_before: last, committed })?;
    copy.hear(&peers, Packet::Acks(run));
    copy.check("acknowledgements from a quorum", SyncEffects(&[&on_sync[..], &copy.effects].concat()))?;
    for _ in 0..2 * copy.core.config().sync_limit + 3 {
        copy.core.expire(copy.now, Timer::Beat);
        copy.hear(&learners, Packet::Ping { last });
    }
    let (connected, kept) = (learners.len(), copy.core.learners().count());
    copy.check("pings, with no acknowledgement outstanding", IdleLearners { connected, kept })?;
    let appended = copy.core.append(copy.now, u32::MAX - 1).ok();
    copy.check("a very long append", ExhaustedCounter { appended, established: copy.core.established() })
}
