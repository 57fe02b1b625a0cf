//! Trials of a Zab server. The copy is taken through an election and a handshake with its current history.

use std::fmt;

use highwater_core::zab::{
    Effect, Input, Link, Notification, Packet, RoleName, Run, ServerState, Timer, Vote, Zab,
};
use highwater_core::{Instant, Rng, ServerId, Zxid};

use super::{Check, pick};

/// No server in a schedule has this id.
const STRANGER: ServerId = ServerId(200);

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

impl fmt::Display for CoreCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a copy of n{}", self.core.config().me.0)
    }
}

impl CoreCopy {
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

    fn sends(&self, fits: fn(&Packet) -> bool) -> bool {
        self.effects.iter().any(|effect| matches!(effect, Effect::Send { packet, .. } if fits(packet)))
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
    for outsider in copy.core.config().observers.iter().copied().chain([STRANGER]) {
        let mut after = copy.clone();
        after.vote(&copy.peers, outsider);
        demand!(
            after.core.leader().is_none(),
            "zab/vote/11",
            "only voters to be elected",
            "{copy} electing n{}",
            outsider.0
        );
    }
    copy.vote(&[&copy.minority()[..], &[STRANGER]].concat(), copy.core.config().me);
    demand!(
        copy.core.leader().is_none(),
        "zab/vote/7",
        "a quorum of voters",
        "{copy} elected by repeated votes or by outsiders"
    );
    Ok(())
}

fn gives_up(copy: CoreCopy) -> Check {
    let from = copy.peers[0];
    for leader in [copy.core.config().me, from] {
        let mut after = copy.clone();
        after.vote(&copy.peers, leader);
        let notification =
            Notification { state: ServerState::Looking, vote: None, round: after.core.round() + 1 };
        after.give(Input::Notification { from, notification });
        demand!(
            after.core.leader().is_none(),
            "zab/discovery/9",
            "it to look for a leader again",
            "{copy} waiting for n{}, which is in another round",
            from.0
        );
    }
    Ok(())
}

fn joins(mut copy: CoreCopy) -> Check {
    let (leader, accepted, last) = (copy.connect(), copy.core.epochs().accepted, copy.core.history().last());
    let again = copy.after(&leader, Packet::LeaderInfo { epoch: accepted });
    demand!(
        !again.sends(|it| matches!(it, Packet::AckEpoch { current: Some(_), .. })),
        "zab/discovery/4",
        "only the first to count",
        "{copy} acknowledging epoch {accepted} twice"
    );
    let older = copy.after(&leader, Packet::LeaderInfo { epoch: accepted.saturating_sub(1) });
    demand!(
        !older.sends(|_| true),
        "zab/discovery/4",
        "it to leave",
        "{copy} acknowledging an epoch before {accepted}"
    );
    let epoch = accepted + 1;
    copy.hear(&leader, Packet::LeaderInfo { epoch });
    demand!(
        matches!(copy.effects[..], [Effect::SaveAccepted { .. }, ..]),
        "zab/discovery/4",
        "it to be stored first",
        "{copy} acknowledging an epoch before it stores it"
    );
    let committed = copy.core.committed();
    if committed.counter > 1 {
        let cut = copy.after(
            &leader,
            Packet::Truncate { through: Zxid { counter: committed.counter - 1, ..committed } },
        );
        demand!(
            cut.core.history().last() == last,
            "zab/safety/3",
            "it to leave",
            "{copy} truncating what it has delivered"
        );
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
        demand!(
            copy.after(&leader, early).core.role() == RoleName::Looking,
            "zab/broadcast/8",
            "it to leave",
            "{copy} taking {name}"
        );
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
        demand!(
            copy.after(&leader, packet).core.role() == RoleName::Looking,
            "zab/broadcast/8",
            "it to leave",
            "{copy} taking {name}"
        );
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
    demand!(
        !copy.sends(|it| matches!(it, Packet::Acks(_))),
        "zab/broadcast/3",
        "a new flush",
        "{copy} acknowledging a proposal based on a flush from before a truncation"
    );
    Ok(())
}

fn establishes(mut copy: CoreCopy) -> Check {
    let (peers, minority, own, last) =
        (copy.peers.clone(), copy.minority(), copy.core.epochs(), copy.core.history().last());
    copy.vote(&peers, copy.core.config().me);
    let mut few = copy.clone();
    few.introduce(&[&minority[peers.len() - 1..], &[STRANGER]].concat(), own.accepted);
    demand!(
        few.core.epochs() == own,
        "zab/discovery/1",
        "a quorum of voters",
        "{copy} proposing an epoch to a minority"
    );
    copy.introduce(&peers[..1], own.accepted + 2);
    copy.introduce(&minority[peers.len() - 1..], own.accepted);
    let epoch = copy.core.epochs().accepted;
    demand!(
        epoch > own.accepted + 2,
        "zab/discovery/2",
        "a later one",
        "{copy} proposing epoch {epoch} to a learner that has accepted {}",
        own.accepted + 2
    );
    let promise = |current, last| Packet::AckEpoch { current, last };
    let fair = promise(Some(own.current), last);
    for (from, packet, whom) in [
        (&minority, fair, "a minority"),
        (&peers, promise(None, last), "learners that had accepted it before"),
        (&peers, promise(Some(own.current + 1), Zxid::ZERO), "learners of a later epoch"),
        (
            &peers,
            promise(Some(own.current), Zxid { counter: last.counter + 1, ..last }),
            "learners with a longer history",
        ),
    ] {
        demand!(
            copy.after(from, packet).core.epochs().current == own.current,
            "zab/discovery/5",
            "a quorum of first-time acknowledgements from voters that are not ahead",
            "{copy} entering its epoch with {whom}"
        );
    }
    copy.hear(&[&peers[..], &copy.core.config().observers].concat(), fair);
    for (from, epoch, whom) in [(&minority, epoch, "by a minority"), (&peers, epoch - 1, "for another epoch")]
    {
        demand!(
            copy.after(from, Packet::AckNewLeader { epoch }).core.established().is_none(),
            "zab/sync/13",
            "a quorum for its epoch",
            "{copy} serving once NEWLEADER is acknowledged {whom}"
        );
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
    let Ok(run) = copy.core.append(copy.now, 2) else {
        return Err(format!("{copy} does not lead after a handshake with a quorum (zab/sync/13)"));
    };
    let is_synced =
        |copy: &CoreCopy| copy.effects.iter().any(|effect| matches!(effect, Effect::Synced { .. }));
    copy.give(Input::Sync { token: 0 });
    let synced_at_once = is_synced(&copy);
    copy.end_flush();
    for (from, acked, what) in [
        (&copy.minority(), run, "from a minority"),
        (&peers, Run { last: run.last + 1, ..run }, "beyond its log"),
    ] {
        demand!(
            copy.after(from, Packet::Acks(acked)).core.committed() == last,
            "zab/broadcast/4",
            "them not to count",
            "{copy} committing based on acknowledgements {what}"
        );
    }
    copy.hear(&peers, Packet::Acks(run));
    demand!(
        synced_at_once || is_synced(&copy),
        "coordination/session/12",
        "a response",
        "{copy} leaving a sync waiting when everything is committed"
    );
    for _ in 0..2 * copy.core.config().sync_limit + 3 {
        copy.core.expire(copy.now, Timer::Beat);
        copy.hear(&learners, Packet::Ping { last });
    }
    demand!(
        copy.core.learners().count() == learners.len(),
        "zab/broadcast/6",
        "it to stay",
        "{copy} dropping a learner that responds to pings and has no outstanding acknowledgements"
    );
    demand!(
        copy.core.append(copy.now, u32::MAX - 1).is_err() && copy.core.established().is_none(),
        "zab/broadcast/2",
        "it to step down",
        "{copy} still leading after its counter is exhausted"
    );
    Ok(())
}
